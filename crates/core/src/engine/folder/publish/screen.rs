//! Keeps damaged bytes from being published (docs/internals/scrubbing.md).
//!
//! Invariant I34: bytes that changed with no sign of a write are never published as an edit, and never dropped.
//!
//! A suspect report is handled in two steps. First the intact content is substituted in it, so that a rename or mode change
//! that came with it is published as usual. Then the suspect bytes get their verdict: the file is recorded as what it is, which
//! makes the path need the intact version, or the bytes are published as an import, which can only be a conflict copy.
//!
//! Between the steps the recorded fingerprint does not match the file. So no install replaces it, and after a crash the next
//! scan finds it again.

mod evidence;
mod identity;

use std::collections::BTreeMap;

use self::evidence::{Evidence, classify, has_unexplained_change_time, may_hide_write, unmatched};
use self::identity::{former_fingerprint, recorded_file};
use crate::engine::context::{Context, Store};
use crate::engine::folder::Folder;
use crate::engine::folder::run_state::Phase;
use crate::engine::folder::scrub::findings::{Finding, Stage};
use crate::engine::folder::unpublished::WaitsFor;
use crate::engine::folder::unpublished::change::{Change, entry_over};
use crate::engine::io::{FoundBy, LocalChange, Observed, Output};
use crate::engine::merge::Merge;
use crate::engine::merge::draft::Draft;
use crate::engine::replica::versions::Want;
use crate::engine::scrub::{DamageKind, ScrubError, Timestamps};
use crate::file_set::WITHHELD;
use crate::fold::Origin;
use crate::ids::ContentHash;
use crate::ledger::Item;
use crate::rel_path::RelPath;
use crate::tree::{Entry, Fingerprint, Installed};

/// The files between the two steps.
pub(in crate::engine) type Suspects = BTreeMap<RelPath, Suspect>;

#[derive(Debug)]
pub(in crate::engine) struct Suspect {
    pub(in crate::engine::folder) finding: Finding,
    /// The report before the substitution.
    observed: Observed,
}

impl Folder {
    /// Handles changes that the scanner found, without publishing suspect bytes.
    pub(in crate::engine) fn screened_changes(&mut self, changes: Vec<LocalChange>, cx: &mut Context<'_>) {
        self.screened_with_evidence(changes, &|_, _| None, &|_| false, cx);
    }

    /// Like [`Self::screened_changes`], with all [`Evidence`].
    pub(in crate::engine) fn screened_with_evidence(
        &mut self,
        mut changes: Vec<LocalChange>,
        written_at: &dyn Fn(&RelPath, &RelPath) -> Option<i64>,
        is_linked: &dyn Fn(&RelPath) -> bool,
        cx: &mut Context<'_>,
    ) {
        changes.retain(|change| !self.work.dir_renames.outdates(change));
        let evidence = Evidence {
            written_at,
            is_linked,
        };
        if self.state.takes_changes() && self.scrub.timestamps.is_some() {
            for change in &mut changes {
                self.screen(change, evidence, cx);
            }
        }
        self.local_changes(changes, cx);
    }

    /// Substitutes the content in a suspect report.
    fn screen(&mut self, change: &mut LocalChange, evidence: Evidence<'_>, cx: &Context<'_>) {
        let is_file =
            |after: &&Observed| after.entry.node.content().is_some() && after.fingerprint != WITHHELD;
        let Some(after) = change.after.as_ref().filter(is_file) else {
            return;
        };
        let path = &change.path;
        if self.work.is_busy(path) || self.work.is_outdated(path, change.seen_at) {
            // The report will be discarded.
            return;
        }
        let have = cx.store().installed(path);
        let is_unchanged = |have: &Installed| entry_over(have, after) == have.entry;
        if have.as_ref().is_some_and(is_unchanged) {
            return;
        }
        let finding = self.known_damage(path, after, cx.store()).or_else(|| {
            let before = recorded_file((path, after), have.as_ref(), &self.vanished, cx.store())
                .filter(|(_, row)| !self.has_waiting_edit(path, after, row, cx.store()))?;
            self.new_damage(change, &before, evidence, cx)
        });
        if let Some(finding) = finding
            .clone()
            .filter(|finding| finding.stage == Stage::Published)
        {
            self.scrub.findings.insert(path, finding);
            return;
        }
        let Some(finding) = finding else {
            self.scrub.suspects.remove(path);
            if self.scrub.findings.pending(path).is_some() {
                // A user has overwritten the damaged file, or it is readable again.
                self.scrub.findings.remove(path);
            }
            return;
        };
        let mut substitute = Observed {
            entry: after.entry.clone(),
            fingerprint: unmatched(after.fingerprint),
            manifest: None,
        };
        // If nothing else has changed, the report repeats the row, which may itself have suspect content.
        let is_only_content = |have: &Installed| {
            let entry = entry_over(have, after);
            let is_same_file = have.fingerprint.ino == finding.ino;
            is_same_file && (entry.mode, entry.mtime_ns) == (have.entry.mode, have.entry.mtime_ns)
        };
        substitute.entry.node = match have.filter(is_only_content) {
            Some(have) => have.entry.node,
            None => finding.node(finding.expected),
        };
        let suspect = Suspect {
            finding,
            observed: after.clone(),
        };
        self.scrub.suspects.insert(path.clone(), suspect);
        change.after = Some(substitute);
    }

    /// Returns the finding for bytes that are already known to be suspect, at this path or before a rename.
    fn known_damage(&self, path: &RelPath, after: &Observed, store: Store<'_>) -> Option<Finding> {
        let (ino, content) = (after.fingerprint.ino, after.entry.node.content()?);
        let (findings, suspects) = (&self.scrub.findings, &self.scrub.suspects);
        let mut undecided = suspects.values().map(|suspect| &suspect.finding);
        // Once the bytes have the name of a conflict copy, a user who renames them has chosen them.
        let is_in_place = |at: &RelPath| {
            self.work.needs(at) && store.installed(at).is_some_and(|row| row.fingerprint.ino == ino)
        };
        let known = undecided
            .find(|finding| (finding.ino, finding.found) == (ino, content))
            .or_else(|| findings.pending(path).filter(|finding| finding.found == content))
            .or_else(|| findings.of_inode(ino, content, is_in_place))?;
        Some(Finding {
            stage: Stage::Pending,
            ino,
            ..known.clone()
        })
    }

    /// Returns whether an edit of a reported file has passed the screen since its row was written. An outdated report was not
    /// screened, so it proves nothing.
    fn has_waiting_edit(&self, path: &RelPath, after: &Observed, row: &Installed, store: Store<'_>) -> bool {
        let waiting = self
            .unpublished
            .report(path)
            .filter(|change| !change.is_outdated(path, &self.work, store));
        waiting.and_then(Change::after).is_some_and(|waiting| {
            waiting.fingerprint.ino == after.fingerprint.ino && waiting.entry.node != row.entry.node
        })
    }

    /// Returns a finding if a file's content differs from its row with no sign of a write, or with no sign but its change time.
    fn new_damage(
        &self,
        change: &LocalChange,
        (from, row): &(RelPath, Installed),
        evidence: Evidence<'_>,
        cx: &Context<'_>,
    ) -> Option<Finding> {
        let (after, timestamps) = (change.after.as_ref()?, self.scrub.timestamps?);
        let (recorded, found) = (row.entry.node.content()?, after.entry.node.content()?);
        let earlier = self.scrub.findings.pending(from);
        let expected = earlier.map_or(recorded, |earlier| earlier.expected);
        let now_ns = i64::try_from(cx.now.wall_ms).ok()?.saturating_mul(1_000_000);
        let is_rewritten = *from == change.path
            && row.fingerprint == after.fingerprint
            && match change.found_by {
                // Without change times, a full scan reads the files that may have been written since the previous
                // scan. Elsewhere it has read this file only because an install was not yet in its index.
                FoundBy::Scan if timestamps == Timestamps::NoChangeTime => true,
                FoundBy::Scan | FoundBy::Watcher => may_hide_write(&after.fingerprint, now_ns),
                FoundBy::Look => false,
            };
        if found == recorded || found == expected || is_rewritten {
            return None;
        }
        let written_at = || (evidence.written_at)(&change.path, from);
        let before = former_fingerprint(row, after.fingerprint);
        // Where the watcher sees writes, a change time without one is evidence against an edit.
        let was_unwatched = if row.is_set_aside() {
            // The fingerprint lacks the mode, a change of which would explain the time.
            row.entry.mode == after.entry.mode
        } else {
            matches!(self.state.phase, Phase::Scanning { .. })
        };
        let shows_write = was_unwatched
            && *from == change.path
            && earlier.is_none()
            && has_unexplained_change_time(&before, &after.fingerprint, timestamps)
            && !(evidence.is_linked)(from);
        Some(Finding {
            kind: classify((&before, &after.fingerprint), timestamps, now_ns, written_at)?,
            stage: if shows_write {
                Stage::Published
            } else {
                Stage::Pending
            },
            expected,
            found,
            size: after.entry.node.size(),
            ino: after.fingerprint.ino,
            at_ms: cx.now.wall_ms,
        })
    }

    /// Gives a verdict on the suspects whose substitutes have been recorded. Must run before installs are scheduled.
    pub(in crate::engine) fn settle_suspects(&mut self, merge: &Merge, cx: &mut Context<'_>) {
        let suspects = &mut self.scrub.suspects;
        let ready: Vec<_> = suspects
            .extract_if(.., |path, _| !self.unpublished.is_waiting(path))
            .collect();
        for (path, suspect) in ready {
            let (mut finding, observed) = (suspect.finding, suspect.observed);
            let row = cx.store().installed(&path);
            let Some(row) = row.filter(|row| row.fingerprint == unmatched(observed.fingerprint)) else {
                continue;
            };
            if finding.kind != DamageKind::Uncertain || !may_keep_both(&path, &row, merge, cx.store()) {
                cx.keep_manifest(&observed);
                self.mark_damaged(&path, row, finding, observed.fingerprint, merge, cx);
                continue;
            }
            finding.stage = Stage::KeptBoth;
            self.scrub.findings.insert(&path, finding);
            self.unpublished
                .insert(WaitsFor::Event, path, Change::import(observed));
        }
    }

    /// Repairs a file whose suspect bytes were queued as an import if that is no longer safe, such as under a lock that was
    /// granted meanwhile. Returns whether it did.
    pub(super) fn withdraw_import(
        &mut self,
        path: &RelPath,
        change: &Change,
        draft: &Draft,
        merge: &Merge,
        cx: &mut Context<'_>,
    ) -> bool {
        let finding = self.scrub.findings.get(path).filter(|_| change.import).cloned();
        let (Some(mut finding), Some(after)) = (finding, &change.after) else {
            return false;
        };
        let is_suspect = after.entry.node.content() == Some(finding.found);
        let Some(row) = cx.store().installed(path).filter(|_| is_suspect) else {
            return false;
        };
        let is_locking = draft.items.iter().any(|item| {
            matches!(item, Item::LockGrant(lock) if lock.resources.iter().any(|resource| resource.covers(path)))
        });
        if !is_locking && may_keep_both(path, &row, merge, cx.store()) {
            return false;
        }
        finding.stage = Stage::Pending;
        cx.keep_manifest(after);
        self.mark_damaged(path, row, finding, after.fingerprint, merge, cx);
        true
    }

    /// Records the suspect content as installed, so that the intact one is fetched and the file becomes an old version. The
    /// row keeps its versions: an edit that a user makes before the repair is based on them.
    fn mark_damaged(
        &mut self,
        path: &RelPath,
        row: Installed,
        finding: Finding,
        fingerprint: Fingerprint,
        merge: &Merge,
        cx: &mut Context<'_>,
    ) {
        let node = finding.node(finding.found);
        if self.scrub.findings.insert(path, finding) {
            let damaged = Installed {
                entry: Entry { node, ..row.entry },
                fingerprint,
                ..row
            };
            self.record_installed(path, Some(damaged), cx);
            self.update_need(path, merge, cx);
        }
    }

    /// Handles a file whose bytes the disk cannot return.
    pub(in crate::engine::folder) fn mark_unreadable(
        &mut self,
        path: &RelPath,
        fingerprint: Fingerprint,
        merge: &Merge,
        cx: &mut Context<'_>,
    ) {
        let Some(row) = cx.store().installed(path) else {
            return;
        };
        let Some(recorded) = row.entry.node.content() else {
            return;
        };
        let earlier = self.scrub.findings.pending(path);
        let expected = earlier.map_or(recorded, |earlier| earlier.expected);
        let finding = Finding {
            kind: DamageKind::Unreadable,
            stage: Stage::Pending,
            expected,
            // Stands for the unknown bytes; no version has it.
            found: ContentHash::of(&[b"unreadable ".as_slice(), expected.as_bytes()].concat()),
            size: row.entry.node.size(),
            ino: fingerprint.ino,
            at_ms: cx.now.wall_ms,
        };
        self.mark_damaged(path, row, finding, fingerprint, merge, cx);
    }

    /// Reports a joiner's file that differs from the wanted one in content only. Nothing is recorded about it, as after a
    /// rebuild of the database, so both are kept.
    pub(super) fn note_lookalike(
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
            && self.scrub.timestamps.is_some()
        {
            let finding = Finding {
                kind: DamageKind::Uncertain,
                stage: Stage::KeptBoth,
                expected,
                found,
                size,
                ino: after.fingerprint.ino,
                at_ms: now_ms,
            };
            self.scrub.findings.insert(path, finding);
        }
    }

    /// Has the suspect bytes at a path published as an edit of the intact version.
    pub(in crate::engine) fn accept_damage(
        &mut self,
        path: &RelPath,
        merge: &Merge,
        cx: &mut Context<'_>,
    ) -> Result<(), ScrubError> {
        let found = self
            .scrub
            .findings
            .get(path)
            .cloned()
            .zip(cx.store().installed(path));
        let Some((finding, mut row)) = found.filter(|(finding, row)| {
            let is_there = row.entry.node.content() == Some(finding.found) && !self.work.is_busy(path);
            is_there && self.work.needs(path) && finding.kind != DamageKind::Unreadable
        }) else {
            return Err(ScrubError::NotDamaged(path.clone()));
        };
        if !merge.replica.may_write(path) {
            return Err(ScrubError::NotAllowed(path.clone()));
        }
        row.entry.node = finding.node(finding.expected);
        if let Some(want) = merge
            .want(path, cx.store())
            .filter(|want| want.entry.node == row.entry.node)
        {
            row.dots.extend(want.dots);
            row.dots.sort_unstable();
            row.dots.dedup();
        }
        // The scanner now finds an ordinary edit, even after a crash.
        row.fingerprint.ctime_ns = 0;
        self.scrub.findings.remove(path);
        self.record_installed(path, Some(row), cx);
        self.update_need(path, merge, cx);
        cx.emit(Output::Rescan(vec![path.clone()]));
        Ok(())
    }
}

/// Returns whether suspect bytes can become a conflict copy: this device may write the path, another can supply the intact
/// version, and an import would lose. It would win under this device's own lock, and against a deletion or an older import.
fn may_keep_both(path: &RelPath, row: &Installed, merge: &Merge, store: Store<'_>) -> bool {
    let replica = &merge.replica;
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
        && merge.open_fences(path, store).is_empty()
        && !merge.lacks_lock(path, &state)
}
