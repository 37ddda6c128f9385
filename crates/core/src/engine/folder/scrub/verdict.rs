//! Decides what becomes of suspect bytes: the second step of the [screen](super::screen).

use super::Scrub;
use super::findings::{Finding, FindingStage};
use super::screen::Suspect;
use super::screen::evidence::unmatched;
use crate::engine::context::{Context, Store};
use crate::engine::folder::unpublished::Unpublished;
use crate::engine::folder::unpublished::change::Change;
use crate::engine::folder::work::Work;
use crate::engine::global::GlobalState;
use crate::engine::global::draft::Draft;
use crate::engine::io::Observed;
use crate::engine::io::scrub::{DamageKind, ScrubError};
use crate::engine::replica::versions::Want;
use crate::fold::Origin;
use crate::ids::ContentHash;
use crate::ledger::Item;
use crate::rel_path::RelPath;
use crate::tree::{Entry, Fingerprint, Installed};

/// What becomes of a file with suspect bytes.
pub(in crate::engine::folder) enum Remedy {
    /// This row is to be recorded. The path then needs the intact version.
    Repair(Installed),
    /// The bytes are to be published as an import, which can only become a conflict copy.
    KeepBoth(Observed),
}

impl Scrub {
    /// Takes the suspects whose substitutes no longer wait to be published.
    pub(in crate::engine::folder) fn take_settled(
        &mut self,
        unpublished: &Unpublished,
    ) -> Vec<(RelPath, Suspect)> {
        self.suspects
            .extract_if(.., |path, _| !unpublished.is_waiting(path))
            .collect()
    }

    /// Decides on a suspect; `None` if its substitute was not recorded, or the list of findings is full.
    pub(in crate::engine::folder) fn judge(
        &mut self,
        path: &RelPath,
        suspect: Suspect,
        global: &GlobalState,
        cx: &mut Context<'_>,
    ) -> Option<Remedy> {
        let Suspect {
            mut finding,
            observed,
        } = suspect;
        let row = cx.store().installed(path);
        let row = row.filter(|row| row.fingerprint == unmatched(observed.fingerprint))?;
        if finding.kind != DamageKind::Uncertain || !may_keep_both(path, &row, global, cx.store()) {
            cx.keep_manifest(&observed);
            return self
                .mark_damaged(path, row, finding, observed.fingerprint)
                .map(Remedy::Repair);
        }
        finding.stage = FindingStage::KeptBoth;
        self.findings.insert(path, finding);
        Some(Remedy::KeepBoth(observed))
    }

    /// Withdraws suspect bytes that were queued as an import if that is no longer safe, such as under a lock that was
    /// granted meanwhile. Returns the row to record for their repair.
    pub(in crate::engine::folder) fn withdraw_import(
        &mut self,
        path: &RelPath,
        change: &Change,
        draft: &Draft,
        global: &GlobalState,
        cx: &mut Context<'_>,
    ) -> Option<Installed> {
        let finding = self.findings.get(path).filter(|_| change.import).cloned();
        let (mut finding, after) = finding.zip(change.after())?;
        let is_suspect = after.entry.node.content() == Some(finding.found);
        let row = cx.store().installed(path).filter(|_| is_suspect)?;
        let is_locking = draft.items.iter().any(|item| {
            matches!(item, Item::LockGrant(lock) if lock.resources.iter().any(|resource| resource.covers(path)))
        });
        if !is_locking && may_keep_both(path, &row, global, cx.store()) {
            return None;
        }
        finding.stage = FindingStage::Pending;
        cx.keep_manifest(after);
        self.mark_damaged(path, row, finding, after.fingerprint)
    }

    /// Adds a finding, and returns a row with the suspect content. Once that is recorded, the intact content is fetched and the
    /// file becomes an old version. The row keeps its versions: an edit that a user makes before the repair is based on them.
    fn mark_damaged(
        &mut self,
        path: &RelPath,
        row: Installed,
        finding: Finding,
        fingerprint: Fingerprint,
    ) -> Option<Installed> {
        let node = finding.node(finding.found);
        self.findings.insert(path, finding).then_some(Installed {
            entry: Entry { node, ..row.entry },
            fingerprint,
            ..row
        })
    }

    /// Like [`Self::mark_damaged`], for a file whose bytes the disk cannot return.
    pub(super) fn mark_unreadable(
        &mut self,
        path: &RelPath,
        fingerprint: Fingerprint,
        cx: &Context<'_>,
    ) -> Option<Installed> {
        let row = cx.store().installed(path)?;
        let recorded = row.entry.node.content()?;
        let earlier = self.findings.pending(path);
        let expected = earlier.map_or(recorded, |earlier| earlier.expected);
        let finding = Finding {
            kind: DamageKind::Unreadable,
            stage: FindingStage::Pending,
            expected,
            // Stands for the unknown bytes; no version has it.
            found: ContentHash::of(&[b"unreadable ".as_slice(), expected.as_bytes()].concat()),
            size: row.entry.node.size(),
            ino: fingerprint.ino,
            at_ms: cx.now.wall_ms,
        };
        self.mark_damaged(path, row, finding, fingerprint)
    }

    /// Reports a joiner's file that differs from the wanted one in content only. Nothing is recorded about it, as after a
    /// rebuild of the database, so both are kept.
    pub(in crate::engine::folder) fn note_lookalike(
        &mut self,
        path: &RelPath,
        after: &Observed,
        want: Option<&Want>,
        now_ms: u64,
    ) {
        let size = after.entry.node.size();
        let want =
            want.filter(|want| (want.entry.node.size(), want.entry.mtime_ns) == (size, after.entry.mtime_ns));
        if let (Some(expected), Some(found)) = (want.and_then(Want::content), after.entry.node.content())
            && self.timestamps.is_some()
        {
            let finding = Finding {
                kind: DamageKind::Uncertain,
                stage: FindingStage::KeptBoth,
                expected,
                found,
                size,
                ino: after.fingerprint.ino,
                at_ms: now_ms,
            };
            self.findings.insert(path, finding);
        }
    }

    /// Returns the row by which the scanner takes the suspect bytes at a path for an edit of the intact version.
    pub(in crate::engine::folder) fn accept_damage(
        &mut self,
        path: &RelPath,
        work: &Work,
        global: &GlobalState,
        store: Store<'_>,
    ) -> Result<Installed, ScrubError> {
        let found = self.findings.get(path).cloned().zip(store.installed(path));
        let Some((finding, mut row)) = found.filter(|(finding, row)| {
            let is_there = row.entry.node.content() == Some(finding.found) && !work.is_busy(path);
            is_there && work.needs(path) && finding.kind != DamageKind::Unreadable
        }) else {
            return Err(ScrubError::NotDamaged(path.clone()));
        };
        if !global.replica.may_write(path) {
            return Err(ScrubError::NotAllowed(path.clone()));
        }
        row.entry.node = finding.node(finding.expected);
        if let Some(want) = global
            .want(path, store)
            .filter(|want| want.entry.node == row.entry.node)
        {
            row.dots.extend(want.dots);
            row.dots.sort_unstable();
            row.dots.dedup();
        }
        // The scanner now finds an ordinary edit, even after a crash.
        row.fingerprint.take_ctime();
        self.findings.remove(path);
        Ok(row)
    }
}

/// Returns whether suspect bytes can become a conflict copy: this device may write the path, another can supply the intact
/// version, and an import would lose. It would win under this device's own lock, and against a deletion or an older import.
fn may_keep_both(path: &RelPath, row: &Installed, global: &GlobalState, store: Store<'_>) -> bool {
    let replica = &global.replica;
    let mut members = replica.group.iter().flat_map(|group| group.members());
    let state = store.path_state(path).unwrap_or_default();
    let would_win = state.winner().is_some_and(|winner| {
        let is_plain = |origin: &Origin| origin.plain;
        let is_import = winner.import && winner.base.is_empty();
        winner.entry.is_none()
            || is_import
            || (!winner.origins.is_empty() && !winner.origins.iter().any(is_plain))
    });
    members.any(|(device, ..)| *device != replica.me)
        && !would_win
        && row.copy_of.is_none()
        && replica.may_write(path)
        && global.open_fences(path, store).is_empty()
        && !global.lacks_lock(path, &state)
}
