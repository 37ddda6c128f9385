//! Decides when open renames are complete and allowed. They are released together, since they may be nested.

use std::collections::BTreeMap;

use super::detect::dir_inode;
use super::obstacle::{Obstacle, locked, waits_for};
use super::{Rename, RenameDeps, Renames, drop_reports, within};
use crate::engine::context::lock_queries::Grant;
use crate::engine::context::{Context, Store};
use crate::engine::folder::connections::Connections;
use crate::engine::folder::unpublished::change::Change;
use crate::engine::folder::unpublished::{Unpublished, WaitsFor};
use crate::engine::folder::work::Work;
use crate::engine::global::GlobalState;
use crate::engine::io::Output;
use crate::engine::replica::Replica;
use crate::engine::timers;
use crate::ledger::DirMove;
use crate::rel_path::RelPath;
use crate::time::BootInstant;

/// The maximum number of reports that are parked. A larger rename is published in parts.
const MAX_PARKED: usize = 1 << 18;

/// The next step for the open renames.
pub(in crate::engine) enum Release {
    Wait,
    /// The holders of these leases are to be asked to end them.
    Recall(Vec<Grant>),
    /// The renames from these old paths to these new ones are to be [closed](Renames::close).
    Ready(Vec<(RelPath, RelPath)>),
}

/// The state of the old path of a closed rename.
pub(in crate::engine::folder) enum OldPath {
    /// Its reports are published, or rejected like any others.
    Vacated,
    /// Another directory has taken it.
    Reused,
    /// It must be restored, because this device may not write the new path.
    ToRestore,
}

impl Renames {
    pub(in crate::engine::folder) fn next_release(
        &mut self,
        peers: &impl Connections,
        deps: &mut RenameDeps<'_>,
        global: &GlobalState,
        cx: &mut Context<'_>,
    ) -> Release {
        let (now, unpublished) = (cx.now.boot, &mut *deps.unpublished);
        self.deadline = None;
        if unpublished.queue().is_empty() && now >= self.last_report_at.after(timers::RENAME_RECALL) {
            self.parts.clear();
            self.copies.clear();
        }
        if self.is_empty()
            || deps.state.is_suspended()
            || !deps.state.takes_changes()
            || !deps.pace.may_publish()
        {
            return Release::Wait;
        }
        self.retry_held(unpublished, global, cx);
        let open = self.gathering();
        if open.is_empty() {
            return Release::Wait;
        }
        let waits = open
            .iter()
            .filter_map(|(from, rename)| self.gathers_until(from, rename, unpublished, cx));
        let due = waits.max().unwrap_or_default().max(deps.pace.next_at());
        if now < due {
            self.deadline = Some(due);
            return Release::Wait;
        }
        if self.rescan_stale(unpublished, deps.work, cx) {
            return Release::Wait;
        }
        let mut allowed: Vec<_> = open.into_iter().map(|(from, rename)| (from, rename.to)).collect();
        self.hold_forbidden(&mut allowed, unpublished, global, cx.store());
        let mut leases = global.locks_of_others(cx.store());
        leases.retain(|lease| {
            peers.is_connected(&lease.holder)
                && allowed.iter().any(|(from, to)| locked(lease, from, to).is_some())
        });
        let recalled = self.recalled_until.take();
        let until = recalled.unwrap_or(now.after(timers::RENAME_RECALL));
        if leases.is_empty() || now >= until {
            return Release::Ready(allowed);
        }
        (self.recalled_until, self.deadline) = (Some(until), Some(until));
        recalled.map_or(Release::Recall(leases), |_| Release::Wait)
    }

    /// Ends an open rename. Its reports stay parked until [`Self::unpark`].
    pub(in crate::engine::folder) fn close(
        &mut self,
        from: &RelPath,
        deps: &mut RenameDeps<'_>,
        replica: &Replica,
        store: Store<'_>,
    ) -> Option<OldPath> {
        let rename = self.remove(from)?;
        Some(if !replica.may_write(&rename.to) {
            OldPath::ToRestore
        } else if replica.may_write(from) && self.pair_up(from, &rename, deps, store) {
            OldPath::Reused
        } else {
            OldPath::Vacated
        })
    }

    /// Queues the reports of the closed renames.
    pub(in crate::engine::folder) fn unpark(&mut self, unpublished: &mut Unpublished, now: BootInstant) {
        for path in unpublished.unpark(now) {
            self.parts.remove(&path);
        }
    }

    fn gathering(&self) -> Vec<(RelPath, Rename)> {
        let open = self.open.iter().filter(|(_, rename)| rename.held.is_none());
        open.map(|(from, rename)| (from.clone(), rename.clone()))
            .collect()
    }

    /// Returns whether every installed entry at or below the old path of a rename has been reported.
    fn is_gathered(&mut self, from: &RelPath, unpublished: &Unpublished, store: Store<'_>) -> bool {
        let parked = unpublished.waiting(WaitsFor::Rename);
        let Some(rename) = self.open.get_mut(from) else {
            return true;
        };
        let is_reported = |path: &RelPath| {
            parked.contains_key(path) || store.installed(path).is_none_or(|row| row.is_set_aside())
        };
        while let Some(next) = store.ask(|view| view.next_installed_below(Some(from), rename.cursor.as_ref()))
        {
            if !is_reported(&next) {
                return false;
            }
            rename.cursor = Some(next);
        }
        is_reported(from)
    }

    /// Returns until when to wait for more reports of a rename; `None` if all have arrived.
    fn gathers_until(
        &mut self,
        from: &RelPath,
        rename: &Rename,
        unpublished: &Unpublished,
        cx: &mut Context<'_>,
    ) -> Option<BootInstant> {
        if unpublished.waiting(WaitsFor::Rename).len() >= MAX_PARKED
            || self.is_gathered(from, unpublished, cx.store())
        {
            return None;
        }
        let [quiet, latest] =
            [timers::RENAME_QUIET, timers::RENAME_QUIET_MAX].map(|wait| self.last_report_at.after(wait));
        // A scan reports deletions last.
        if unpublished.guard().is_scanning() {
            return Some(latest);
        }
        if cx.now.boot < quiet
            || rename.dir.is_none()
            || dir_inode(unpublished, from, cx.store()) != rename.dir
        {
            return Some(quiet);
        }
        // A directory that was moved back is never reported, so only the end of a look shows that nothing more will come.
        let look = &mut self.open.get_mut(from)?.look;
        let no = *look.get_or_insert_with(|| self.recheck.look(vec![from.clone()], cx));
        Some(if self.recheck.awaits(no) { latest } else { quiet })
    }

    /// Drops and rescans the deletions that overlap an install, since they could not be published with the rest of their rename.
    /// Returns whether there were any.
    fn rescan_stale(&mut self, unpublished: &mut Unpublished, work: &mut Work, cx: &mut Context<'_>) -> bool {
        let is_stale = |(path, change): &(&RelPath, &Change)| {
            change.after.is_none() && (work.is_busy(path) || change.is_outdated(path, work, cx.store()))
        };
        let stale = unpublished.waiting(WaitsFor::Rename).iter().filter(is_stale);
        let stale: Vec<RelPath> = stale.map(|(path, _)| path.clone()).collect();
        if stale.is_empty() {
            return false;
        }
        for path in &stale {
            unpublished.remove(WaitsFor::Rename, path);
        }
        self.open.values_mut().for_each(|rename| rename.cursor = None);
        self.last_report_at = cx.now.boot;
        self.deadline = Some(cx.now.boot.after(timers::RENAME_QUIET));
        let (busy, idle): (Vec<_>, Vec<_>) = stale.into_iter().partition(|path| work.is_busy(path));
        busy.into_iter()
            .for_each(|path| work.installs_mut().rescan_after(path));
        cx.emit(Output::Rescan(idle));
        true
    }

    /// Rescans the held renames that nothing forbids any more.
    fn retry_held(&mut self, unpublished: &mut Unpublished, global: &GlobalState, cx: &mut Context<'_>) {
        let version = global.rights_version();
        if std::mem::replace(&mut self.checked_at, version) == version {
            return;
        }
        let mut held = Vec::new();
        for (from, rename) in &mut self.open {
            held.extend(rename.held.take().map(|_| (from.clone(), rename.to.clone())));
        }
        self.hold_forbidden(&mut held, unpublished, global, cx.store());
        if !held.is_empty() {
            self.last_report_at = cx.now.boot;
            cx.emit(Output::Rescan(
                held.into_iter().flat_map(|(from, to)| [to, from]).collect(),
            ));
        }
    }

    /// Holds the renames that a lock forbids, and those that overlap a held one; leaves the others in `renames`.
    fn hold_forbidden(
        &mut self,
        renames: &mut Vec<(RelPath, RelPath)>,
        unpublished: &mut Unpublished,
        global: &GlobalState,
        store: Store<'_>,
    ) {
        let locks = global.locks_of_others(store);
        loop {
            let before = renames.len();
            renames.retain(|(from, to)| {
                let Some(Obstacle::Held(reason)) = self.obstacle(from, to, &locks, global, store) else {
                    return true;
                };
                self.hold(from, to, reason, unpublished, store);
                false
            });
            if renames.len() == before {
                return;
            }
        }
    }

    /// Holds an open rename, and the moves of files into its directory: their old paths would otherwise be published as deleted.
    fn hold(
        &mut self,
        from: &RelPath,
        to: &RelPath,
        reason: String,
        unpublished: &mut Unpublished,
        store: Store<'_>,
    ) {
        // A file that comes from another renamed directory is not paired.
        let parked = unpublished.waiting(WaitsFor::Rename).iter();
        let gone = parked.filter(|(path, change)| change.after.is_none() && !path.is_within(from));
        let gone: BTreeMap<u64, RelPath> = gone
            .filter_map(|(path, _)| Some((store.installed(path)?.fingerprint.ino, path.clone())))
            .collect();
        for path in within(unpublished.waiting(WaitsFor::Rename), to) {
            let file = unpublished
                .observed(&path)
                .filter(|after| !after.entry.node.is_dir());
            let source = (unpublished.pairs().source(&path)).or_else(|| gone.get(&file?.fingerprint.ino));
            let is_new = |source: &&RelPath| !source.is_within(from) && !self.open.contains_key(*source);
            if let Some(source) = source.filter(|source| path != *to && is_new(source)).cloned() {
                self.insert(source.clone(), path, None).held = Some(waits_for(&source, from));
                unpublished.take_report(&source, |other| self.covers(other));
                unpublished.remove(WaitsFor::Rename, &source);
            }
        }
        drop_reports(unpublished, [from, to]);
        if let Some(rename) = self.open.get_mut(from) {
            (rename.held, rename.cursor, rename.look) = (Some(reason), None, None);
        }
    }

    /// Pairs the files at both ends of a rename, and marks its changes as parts of it. Returns whether another
    /// directory has taken the old path.
    fn pair_up(
        &mut self,
        from: &RelPath,
        rename: &Rename,
        deps: &mut RenameDeps<'_>,
        store: Store<'_>,
    ) -> bool {
        let to = &rename.to;
        let old_paths = within(deps.unpublished.waiting(WaitsFor::Rename), from);
        self.note_moved_copies(&old_paths, from, to, deps, store);
        let unpublished = &mut *deps.unpublished;
        let is_dir_move = rename.dir.is_some() && dir_inode(unpublished, from, store) != rename.dir;
        for old in &old_paths {
            let parked = unpublished.waiting(WaitsFor::Rename);
            let is_gone = parked.get(old).is_some_and(|change| change.after.is_none());
            let is_file = |new: &RelPath| {
                parked
                    .get(new)
                    .is_some_and(|change| change.after.is_some() && !change.is_dir())
            };
            if let Some(new) = old.rebased(from, to).filter(|new| is_gone && is_file(new)) {
                unpublished.pair(old.clone(), new);
            }
        }
        if is_dir_move {
            let moved = DirMove {
                from: from.clone(),
                to: to.clone(),
            };
            for path in within(unpublished.waiting(WaitsFor::Rename), to) {
                self.parts.entry(path).or_insert_with(|| moved.clone());
            }
            self.parts
                .extend(old_paths.into_iter().map(|path| (path, moved.clone())));
        }
        is_dir_move && dir_inode(unpublished, from, store).is_some()
    }
}
