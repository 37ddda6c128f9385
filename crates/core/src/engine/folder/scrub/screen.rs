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

pub(super) mod evidence;
mod identity;

use std::collections::BTreeMap;

use self::evidence::{classify, has_unexplained_change_time, is_only_redated, may_hide_write, unmatched};
use self::identity::{former_fingerprint, recorded_file};
use super::findings::{Finding, FindingStage};
use super::{Scrub, ScrubDeps};
use crate::engine::context::{Context, Store};
use crate::engine::folder::run_state::Phase;
use crate::engine::folder::unpublished::change::{Change, entry_over};
use crate::engine::io::scrub::Timestamps;
use crate::engine::io::{FoundBy, LocalChange, Observed, WriteEvidence};
use crate::file_set::WITHHELD;
use crate::rel_path::RelPath;
use crate::tree::Installed;

/// The files between the two steps.
pub(in crate::engine) type Suspects = BTreeMap<RelPath, Suspect>;

#[derive(Debug)]
pub(in crate::engine) struct Suspect {
    pub(super) finding: Finding,
    /// The report before the substitution.
    pub(super) observed: Observed,
}

impl Scrub {
    /// Substitutes the intact content in the reports of files that changed with no sign of a write.
    pub(in crate::engine::folder) fn screen(
        &mut self,
        changes: &mut [LocalChange],
        evidence: &dyn WriteEvidence,
        deps: ScrubDeps<'_>,
        cx: &Context<'_>,
    ) {
        if self.timestamps.is_some() {
            for change in changes {
                self.screen_one(change, evidence, deps, cx);
            }
        }
    }

    pub(in crate::engine) fn is_suspect(&self, path: &RelPath) -> bool {
        self.suspects.contains_key(path)
    }

    /// Substitutes the content in a suspect report.
    fn screen_one(
        &mut self,
        change: &mut LocalChange,
        evidence: &dyn WriteEvidence,
        deps: ScrubDeps<'_>,
        cx: &Context<'_>,
    ) {
        let is_file =
            |after: &&Observed| after.entry.node.content().is_some() && after.fingerprint != WITHHELD;
        let Some(after) = change.after.as_ref().filter(is_file) else {
            return;
        };
        let path = &change.path;
        if deps.work.is_busy(path) || deps.work.installs().is_outdated(path, change.seen_at) {
            // The report will be discarded.
            return;
        }
        let have = cx.store().installed(path);
        let is_unchanged = |have: &Installed| entry_over(have, after) == have.entry;
        if have.as_ref().is_some_and(is_unchanged) {
            return;
        }
        let finding = self.known_damage(path, after, deps, cx.store()).or_else(|| {
            let before = recorded_file((path, after), have.as_ref(), deps.vanished, cx.store())
                .filter(|(_, row)| !has_waiting_edit(deps, path, after, row, cx.store()))?;
            self.new_damage(change, &before, evidence, deps, cx)
        });
        if let Some(finding) = finding
            .clone()
            .filter(|finding| finding.stage == FindingStage::Published)
        {
            self.findings.insert(path, finding);
            return;
        }
        let Some(finding) = finding else {
            self.suspects.remove(path);
            if self.findings.pending(path).is_some() {
                // A user has overwritten the damaged file, or it is readable again.
                self.findings.remove(path);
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
        self.suspects.insert(path.clone(), suspect);
        change.after = Some(substitute);
    }

    /// Returns the finding for bytes that are already known to be suspect, at this path or before a rename.
    fn known_damage(
        &self,
        path: &RelPath,
        after: &Observed,
        deps: ScrubDeps<'_>,
        store: Store<'_>,
    ) -> Option<Finding> {
        let (ino, content) = (after.fingerprint.ino, after.entry.node.content()?);
        let (findings, suspects) = (&self.findings, &self.suspects);
        let mut undecided = suspects.values().map(|suspect| &suspect.finding);
        // Once the bytes have the name of a conflict copy, a user who renames them has chosen them.
        let is_in_place = |at: &RelPath| {
            deps.work.needs(at) && store.installed(at).is_some_and(|row| row.fingerprint.ino == ino)
        };
        let known = undecided
            .find(|finding| (finding.ino, finding.found) == (ino, content))
            .or_else(|| findings.pending(path).filter(|finding| finding.found == content))
            .or_else(|| findings.of_inode(ino, content, is_in_place))?;
        Some(Finding {
            stage: FindingStage::Pending,
            ino,
            ..known.clone()
        })
    }

    /// Returns a finding if a file's content differs from its row with no sign of a write, or with no sign but its change time.
    fn new_damage(
        &self,
        change: &LocalChange,
        (from, row): &(RelPath, Installed),
        evidence: &dyn WriteEvidence,
        deps: ScrubDeps<'_>,
        cx: &Context<'_>,
    ) -> Option<Finding> {
        let (after, timestamps) = (change.after.as_ref()?, self.timestamps?);
        let (recorded, found) = (row.entry.node.content()?, after.entry.node.content()?);
        let earlier = self.findings.pending(from);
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
        let written_at = || evidence.written_at(&change.path, from);
        let before = former_fingerprint(row, after.fingerprint);
        // Where the watcher sees writes, a change time without one is evidence against an edit.
        let was_unwatched = if row.is_set_aside() {
            // The fingerprint lacks the mode, a change of which would explain the time.
            row.entry.mode == after.entry.mode
        } else {
            matches!(deps.state.phase, Phase::Scanning { .. })
        };
        // The watcher misses writes on a network share, and those through another hard link.
        let is_redated = !was_unwatched
            && timestamps == Timestamps::Reliable
            && *from == change.path
            && is_only_redated((&before, &after.fingerprint), |since| {
                evidence.touched_at(from, since)
            })
            && !evidence.is_linked(from);
        let mut now = after.fingerprint;
        if is_redated {
            now.mtime_ns = before.mtime_ns;
        }
        let shows_write = was_unwatched
            && *from == change.path
            && earlier.is_none()
            && has_unexplained_change_time(&before, &after.fingerprint, timestamps)
            && !evidence.is_linked(from);
        Some(Finding {
            kind: classify((&before, &now), timestamps, now_ns, written_at)?,
            stage: if shows_write {
                FindingStage::Published
            } else {
                FindingStage::Pending
            },
            expected,
            found,
            size: after.entry.node.size(),
            ino: after.fingerprint.ino,
            at_ms: cx.now.wall_ms,
        })
    }
}

/// Returns whether an edit of a reported file has passed the screen since its row was written. An outdated report was not
/// screened, so it proves nothing.
fn has_waiting_edit(
    deps: ScrubDeps<'_>,
    path: &RelPath,
    after: &Observed,
    row: &Installed,
    store: Store<'_>,
) -> bool {
    let waiting = deps
        .unpublished
        .report(path)
        .filter(|change| !change.is_outdated(path, deps.work, store));
    waiting.and_then(Change::after).is_some_and(|waiting| {
        waiting.fingerprint.ino == after.fingerprint.ino && waiting.entry.node != row.entry.node
    })
}
