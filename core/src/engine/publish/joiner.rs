//! Classifies a joining device's files: old copies of the group's files, new files, and files awaiting a decision.

use super::{Change, Draft, Local};
use crate::engine::{
    BatchNo, CommandError, CommandId, Context, Folder, JoinChoice, JoinCounts, Merge, Observed, Output,
    Parts, Phase, Reply,
};
use crate::rel_path::RelPath;
use crate::tree::Installed;

/// The maximum number of files of unknown origin that a joiner publishes without asking.
const MAX_UNASKED_IMPORTS: usize = 100;

/// Setting: the counts so far, [`JoinCounts::same`], `old` and `new` as u64, little-endian.
pub(in crate::engine) const JOIN_COUNTS: &str = "join_counts";

/// Reads what [`Folder::keep_join_counts`] wrote.
pub(super) fn read_counts(bytes: &[u8]) -> JoinCounts {
    let mut numbers = bytes.chunks_exact(8).map(|chunk| {
        let mut eight = [0; 8];
        eight.copy_from_slice(chunk);
        u64::from_le_bytes(eight)
    });
    let mut next = || numbers.next().unwrap_or_default();
    JoinCounts {
        same: next(),
        old: next(),
        new: next(),
        differing: 0,
    }
}

impl Local {
    /// Returns the joiner's files, counted by kind, while some are held.
    pub(in crate::engine) fn join_counts(&self) -> Option<JoinCounts> {
        let differing = self.held.len() as u64;
        (differing > 0).then_some(JoinCounts {
            differing,
            ..self.counts
        })
    }
}

impl super::Local {
    /// Returns whether files that were held wait to be published.
    pub(in crate::engine) const fn is_releasing(&self) -> bool {
        self.releasing
    }
}

impl Folder {
    /// Classifies a joiner's file or, if `joining` is not set, one that was ignored until now: as an old copy, a file of unknown
    /// origin, or one that the group never had.
    pub(super) fn joiner_entry(
        &mut self,
        path: RelPath,
        after: Observed,
        joining: bool,
        draft: &mut Draft,
        merge: &Merge,
        cx: &mut Context<'_>,
    ) {
        let want = merge.want(&path, cx.store());
        let same = want.as_ref().filter(|want| want.entry.node == after.entry.node);
        let (dots, copy_of) = match same {
            Some(want) => (want.dots.clone(), want.copy_of.clone()),
            None => (cx.store().versions_with(&path, &after.entry.node), None),
        };
        if same.is_some() || !dots.is_empty() {
            if !after.entry.node.is_dir() {
                let counts = &mut self.local.counts;
                let count = if same.is_some() {
                    &mut counts.same
                } else {
                    &mut counts.old
                };
                *count += 1;
            }
            cx.keep_manifest(&after);
            let installed = Installed {
                entry: after.entry,
                fingerprint: after.fingerprint,
                dots,
                copy_of,
            };
            self.record_installed(&path, Some(installed), cx);
            draft.adopted.push(path);
        } else if want.is_none() && !cx.store().has_history(&path) {
            self.local.counts.new += u64::from(!after.entry.node.is_dir());
            self.changed(path, None, (after, false), draft, merge, cx);
        } else if after.entry.node.is_dir() {
            // A directory of any origin counts as the wanted directory there, or is removed if it is empty.
            let installed = Installed {
                entry: after.entry,
                fingerprint: after.fingerprint,
                dots: Vec::new(),
                copy_of: None,
            };
            self.record_installed(&path, Some(installed), cx);
            draft.adopted.push(path);
        } else if joining {
            self.note_lookalike(&path, &after, want.as_ref(), cx.now.wall_ms);
            self.local.held.insert(path, after);
        } else {
            self.changed(path, None, (after, true), draft, merge, cx);
        }
    }

    pub(super) fn held_changed(&mut self, path: RelPath, after: Option<Observed>, draft: &mut Draft) {
        match after {
            Some(after) => {
                self.local.held.insert(path, after);
            }
            None => {
                self.local.held.remove(&path);
                draft.adopted.push(path);
            }
        }
    }

    pub(super) fn keep_join_counts(&mut self, cx: &mut Context<'_>) {
        let JoinCounts { same, old, new, .. } = self.local.counts;
        let bytes = [same, old, new].iter().flat_map(|n| n.to_le_bytes()).collect();
        cx.pending.set_setting(JOIN_COUNTS, Some(bytes));
    }
}

impl Parts {
    /// Handles the end of a full scan.
    pub(in crate::engine) fn scan_finished(&mut self, cx: &mut Context<'_>) {
        let joins_paused = self.folder.rests() && self.folder.phase == (Phase::Scanning { joining: true });
        if joins_paused || !self.folder.takes_changes() {
            // Nothing was compared; the folder is scanned again when it is resumed or the group's events have arrived.
            self.folder.scan_failed();
            return;
        }
        if !self.folder.ignoring_scanned() {
            return;
        }
        self.folder.judge_deletions(&self.merge, cx);
        self.folder.work.retry_given_up();
        let Phase::Scanning { joining } = self.folder.phase else {
            return;
        };
        // The rules for joiners apply to everything that the scan found, so nothing may stay in the queue beyond this phase.
        while joining && !self.folder.local.queue.is_empty() {
            let before = self.folder.local.queue.len();
            self.folder.local.published_at = None;
            self.folder.local.published_in = BatchNo(0);
            self.publish_local(cx);
            if self.folder.local.queue.len() == before {
                break;
            }
        }
        if joining {
            self.folder.forget_joiners_dates(&self.merge.replica, cx.store());
        }
        self.folder.phase = Phase::Running;
        if joining && self.folder.local.held.len() <= MAX_UNASKED_IMPORTS {
            self.release_held(JoinChoice::KeepBoth, cx);
        }
    }

    /// Publishes the held files, or lets the group's versions replace them.
    fn release_held(&mut self, choice: JoinChoice, cx: &mut Context<'_>) {
        for (path, after) in std::mem::take(&mut self.folder.local.held) {
            match choice {
                JoinChoice::KeepBoth => {
                    self.folder.local.queue.insert(
                        path,
                        Change {
                            after: Some(after),
                            seen_at: None,
                            import: true,
                            claims: false,
                        },
                    );
                }
                JoinChoice::PreferGroup => {
                    cx.keep_manifest(&after);
                    let installed = Installed {
                        entry: after.entry,
                        fingerprint: after.fingerprint,
                        dots: Vec::new(),
                        copy_of: None,
                    };
                    self.folder.record_installed(&path, Some(installed), cx);
                    self.folder.update_need(&path, &self.merge, cx);
                }
            }
        }
        self.joining.compared();
        self.folder.local.releasing = true;
        self.note_released(cx);
    }

    /// Ends the release once all files that were held are published.
    pub(in crate::engine) fn note_released(&mut self, cx: &mut Context<'_>) {
        let waits = |local: &super::Local| {
            let mut all = local.queue.values().chain(local.behind_installs.values());
            all.any(|change| change.import)
        };
        if self.folder.local.releasing && (self.folder.phase == Phase::Removed || !waits(&self.folder.local))
        {
            self.folder.local.releasing = false;
            self.forget_joining(cx);
        }
    }

    /// Handles the user's choice about held files.
    pub(in crate::engine) fn resolve_join(
        &mut self,
        id: CommandId,
        choice: JoinChoice,
        cx: &mut Context<'_>,
    ) {
        let reply = if self.folder.local.held.is_empty() {
            Err(CommandError::Invalid(
                "No files await a choice between the local and the group's version",
            ))
        } else {
            self.release_held(choice, cx);
            Ok(Reply::Done)
        };
        cx.emit(Output::Reply { id, reply });
    }
}
