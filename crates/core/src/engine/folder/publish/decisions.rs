//! Decisions about [unaccepted entries](crate::engine::folder::unaccepted): by a user, or by a change of rights.

use std::collections::BTreeSet;

use crate::engine::context::{Context, Store};
use crate::engine::folder::Folder;
use crate::engine::folder::run_state::Phase;
use crate::engine::folder::unaccepted::UnacceptedFiles;
use crate::engine::global::GlobalState;
use crate::engine::global::draft::Draft;
use crate::engine::io::CommandError;
use crate::engine::io::NextStep;
use crate::rel_path::RelPath;

/// The number of earlier rejected versions that an accepted entry names; the valid ones must still fit its base.
const MAX_EARLIER: usize = 512;

/// Carries out these decisions in a folder.
pub(in crate::engine) struct Decisions<'a> {
    folder: &'a mut Folder,
    global: &'a GlobalState,
}

impl<'a> Decisions<'a> {
    pub(in crate::engine) const fn new(folder: &'a mut Folder, global: &'a GlobalState) -> Self {
        Self { folder, global }
    }

    /// Checks the entries again after a change of the members' rights.
    pub(in crate::engine) fn review(&mut self, cx: &mut Context<'_>) {
        let UnacceptedFiles { refused, held, .. } = &self.folder.unaccepted;
        for path in refused.iter().chain(held.iter()).cloned().collect::<Vec<_>>() {
            let is_unpublished = cx.store().installed(&path).is_some_and(|row| row.dots.is_empty());
            if is_unpublished && self.global.replica.may_write(&path) && !self.folder.work.is_busy(&path) {
                // The scan that follows a change of this device's role finds the file, and publishes it.
                self.folder.record_installed(&path, None, cx);
            }
            self.folder.update_need(&path, self.global, cx);
        }
    }

    /// Returns the held entries at and below a path that a decision applies to. An accepted entry needs the held directories
    /// above it, and the last dropped entry takes them along.
    pub(in crate::engine) fn held_within(
        &self,
        within: Option<&RelPath>,
        accept: bool,
        store: Store<'_>,
    ) -> Result<BTreeSet<RelPath>, CommandError> {
        let UnacceptedFiles { held, dropped, .. } = &self.folder.unaccepted;
        // The group's version of a dropped entry may never arrive.
        let stuck = dropped.iter().filter(|path| !self.folder.work.is_busy(path));
        let is_within = |path: &&RelPath| {
            let origin = || store.installed(path)?.copy_of;
            within.is_none_or(|top| path.is_within(top) || origin().as_ref() == Some(top))
        };
        let mut paths: BTreeSet<RelPath> = held.iter().chain(stuck).filter(is_within).cloned().collect();
        if paths.is_empty() {
            return Ok(paths);
        }
        for dir in within.into_iter().flat_map(RelPath::ancestors) {
            if held.contains(&dir)
                && (accept
                    || held
                        .iter()
                        .all(|path| !path.is_below(&dir) || paths.contains(path)))
            {
                paths.insert(dir);
            }
        }
        if self.folder.state.phase != Phase::Running || self.folder.state.is_suspended() {
            Err(CommandError::Blocked(
                "Cannot decide while sync is paused or starting",
                NextStep::Status,
            ))
        } else if accept && !paths.iter().all(|path| self.global.replica.may_write(path)) {
            Err(CommandError::NotAllowed)
        } else if (paths.iter())
            .any(|path| self.folder.unpublished.is_waiting(path) || self.folder.renames.covers(path))
        {
            Err(CommandError::Invalid(
                "A local change is not published yet; try again",
            ))
        } else {
            Ok(paths)
        }
    }

    /// Returns the next event that publishes held entries as this device's changes.
    pub(in crate::engine) fn draft_accepted(
        &mut self,
        paths: &mut BTreeSet<RelPath>,
        cx: &mut Context<'_>,
    ) -> Draft {
        let mut draft = Draft {
            seq: self.global.replica.own_log().size(),
            ..Draft::default()
        };
        while !draft.is_full()
            && let Some(path) = paths.pop_first()
        {
            let Some(have) = cx.store().installed(&path) else {
                continue;
            };
            // An event has one Put for a path, so a file and its conflict copy need two.
            if draft.written.contains(have.copy_of.as_ref().unwrap_or(&path)) {
                paths.insert(path);
                break;
            }
            let (mut base, earlier) =
                GlobalState::behind_rejected(&path, have.dots.clone(), |_| true, cx.store());
            // A member that holds an earlier version does not get the rejected events that lead from it to this one.
            base.extend(earlier.into_iter().rev().take(MAX_EARLIER));
            let row = self
                .global
                .put_again(&path, have, Some(base), &mut draft, cx.store());
            self.folder.record_installed(&path, Some(row), cx);
            draft.adopted.push(path);
        }
        draft
    }

    /// Lets the group's version replace a held entry.
    pub(in crate::engine) fn drop_held(&mut self, path: &RelPath, cx: &mut Context<'_>) {
        self.folder.unaccepted.dropped.insert(path.clone());
        self.folder.work.set(path, None);
        self.folder.update_need(path, self.global, cx);
    }
}
