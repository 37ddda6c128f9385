//! The override of a send-only folder: publishes the installed entries over everything that differs (docs/internals/modes.md).
//!
//! It uses ordinary Puts, Dels and Discards, so every release applies it, and the other devices keep what it replaces as old
//! versions. A crash may leave it half done; the remaining paths still differ.

use std::collections::BTreeSet;

use crate::engine::context::{Context, Store};
use crate::engine::folder::Folder;
use crate::engine::folder::purges::Purges;
use crate::engine::folder::run_state::Phase;
use crate::engine::folder::work::Work;
use crate::engine::global::GlobalState;
use crate::engine::global::draft::Draft;
use crate::engine::io::NextStep;
use crate::engine::io::{CommandError, OverrideOutcome, OverrideReport};
use crate::ids::{ContentHash, Dot};
use crate::ledger::{Item, MAX_DOTS, Put, PutFlags};
use crate::rel_path::RelPath;
use crate::tree::Installed;

impl Folder {
    /// Returns what an override does at a path that differs.
    fn override_outcome(
        &self,
        path: &RelPath,
        purged: &BTreeSet<ContentHash>,
        global: &GlobalState,
        store: Store<'_>,
    ) -> OverrideOutcome {
        let (want, have) = (global.want(path, store), store.installed(path));
        let origin = want.as_ref().and_then(|want| want.copy_of.as_ref());
        let is_copy = origin.is_some() && (have.is_none() || path.is_own());
        let target = origin.filter(|_| is_copy).unwrap_or(path);
        let is_changing = self.unpublished.is_waiting(path)
            || self.renames.covers(path)
            || self.unpublished.is_unfinished(path, false)
            || have.as_ref().is_some_and(Installed::is_set_aside);
        let content = have.as_ref().and_then(|have| have.entry.node.content());
        if !global.replica.may_write(target) {
            OverrideOutcome::Skipped("this device has no write access to it")
        } else if self.unpublished.awaits_join_choice(path) || self.unpublished.guard().covers(path) {
            OverrideOutcome::Skipped("it awaits confirmation")
        } else if content.is_some_and(|content| self.scrub.has_finding(path, content)) {
            OverrideOutcome::Skipped("it may be damaged")
        } else if content.is_some_and(|content| purged.contains(&content)) {
            OverrideOutcome::Skipped("its content was purged; delete or edit it")
        } else if is_changing {
            OverrideOutcome::Skipped("a local change is not published yet; try again")
        } else if global
            .open_lock_of_other(target, store)
            .is_some_and(|lock| lock.item.durable)
        {
            OverrideOutcome::Skipped("another device has locked it")
        } else if store.is_live(target)
            && global.lacks_lock(target, &store.path_state(target).unwrap_or_default())
        {
            OverrideOutcome::Skipped("it requires a lock")
        } else if is_copy || have.is_none() {
            OverrideOutcome::Deleted
        } else if want.is_some() {
            OverrideOutcome::Replaced
        } else {
            OverrideOutcome::Restored
        }
    }

    /// Returns the paths at which a send-only folder differs from the group, and what an override does there.
    pub(in crate::engine) fn differences(
        &self,
        purges: &Purges,
        global: &GlobalState,
        store: Store<'_>,
    ) -> OverrideReport {
        let (differing, purged) = (self.work.all_needed(), purges.contents(store));
        differing
            .filter(|path| !global.may_install(path, store))
            .map(|path| (path.clone(), self.override_outcome(&path, &purged, global, store)))
            .collect()
    }

    /// Adds the item to a draft that gives the group this device's entry at a path, or its absence.
    pub(in crate::engine::folder) fn override_path(
        &mut self,
        path: RelPath,
        draft: &mut Draft,
        global: &GlobalState,
        cx: &mut Context<'_>,
    ) {
        let have = cx.store().installed(&path).filter(|_| !path.is_own());
        let copy = global
            .want(&path, cx.store())
            .and_then(|want| Some((want.copy_of?, want.dots)));
        let base = override_base(&self.work, &path, cx.store());
        match (have, copy) {
            (Some(have), _) => {
                let entry = global.published_entry(&path, Some(&have), &have.entry, cx.store());
                let installed = Installed {
                    dots: vec![draft.next_dot(global.replica.own_log().name)],
                    copy_of: None,
                    ..have
                };
                self.record_installed(&path, Some(installed), cx);
                draft.add(Item::Put(Put {
                    path,
                    entry,
                    base,
                    flags: PutFlags::default(),
                    moved_from: None,
                }));
            }
            // The copy may show this device's own version, which the override of its origin brings back.
            (None, Some((origin, _))) if self.work.needs(&origin) => {}
            (None, Some((path, mut drop))) => {
                drop.sort();
                drop.truncate(usize::try_from(MAX_DOTS).unwrap_or(usize::MAX));
                draft.add(Item::Discard { path, drop });
            }
            (None, None) if base.is_empty() => {}
            (None, None) => draft.add(Item::Del {
                path,
                base,
                moved_to: None,
            }),
        }
    }

    pub(in crate::engine) fn check_may_override(&self, global: &GlobalState) -> Result<(), CommandError> {
        if global.replica.mode.receives() {
            return Err(CommandError::Invalid(
                "Only a send-only folder can override the changes of other devices",
            ));
        }
        self.state.check_may_answer(false, global)?;
        if self.state.is_suspended() {
            return Err(CommandError::Blocked(
                "Cannot override while sync is paused or stopping",
                NextStep::Resume,
            ));
        }
        if self.state.phase != Phase::Running || self.join.is_releasing() {
            return Err(CommandError::Blocked(
                "Cannot override until the folder has been scanned",
                NextStep::Status,
            ));
        }
        Ok(())
    }
}

/// Returns the versions that an override of a path replaces: all but the conflict copies that are in this folder.
fn override_base(work: &Work, path: &RelPath, store: Store<'_>) -> Vec<Dot> {
    let state = store.path_state(path).unwrap_or_default();
    let copies = state.shown.iter().filter(|(name, _)| !work.needs(name));
    let installed = copies.filter_map(|(name, _)| store.installed(name));
    let kept: Vec<Dot> = installed.flat_map(|copy| copy.dots).collect();
    let mut base: Vec<Dot> = state.standing().map(|version| version.dot).collect();
    base.retain(|dot| !kept.contains(dot));
    base.sort();
    base.truncate(usize::try_from(MAX_DOTS).unwrap_or(usize::MAX));
    base
}
