//! Starts the next fetches and installs.
//!
//! The scheduler takes ready paths from [`Work`](crate::engine::folder::work::Work), and checks each against the other parts of
//! the folder. A path is then queued for an install, fetched first, or parked.

use super::interim_modes;
use super::last_copies::{LastCopies, left_out_target};
use crate::engine::context::{Context, Store};
use crate::engine::folder::Folder;
use crate::engine::folder::connections::Connections;
use crate::engine::folder::leftovers::LEFTOVER;
use crate::engine::folder::run_state::Phase;
use crate::engine::folder::unaccepted::QUARANTINE_HELD;
use crate::engine::folder::work::explain::{DELETION_HELD, JOIN_HELD};
use crate::engine::folder::work::ready::Class;
use crate::engine::folder::work::{NeedStage, Queued};
use crate::engine::global::GlobalState;
use crate::engine::io::{FetchJob, Output, SEND_ONLY_DIFFERS};
use crate::engine::replica::versions::Want;
use crate::ids::ContentHash;
use crate::rel_path::RelPath;
use crate::time::Now;
use crate::tree::{Installed, Node};

/// One round of scheduling.
pub(in crate::engine) struct Scheduler<'a, C> {
    folder: &'a mut Folder,
    global: &'a GlobalState,
    connections: &'a C,
}

impl<'a, C: Connections> Scheduler<'a, C> {
    pub(in crate::engine) const fn new(
        folder: &'a mut Folder,
        global: &'a GlobalState,
        connections: &'a C,
    ) -> Self {
        Self {
            folder,
            global,
            connections,
        }
    }

    /// Starts all fetches and installs that are possible now.
    pub(in crate::engine) fn run(mut self, cx: &mut Context<'_>) {
        let (folder, global) = (&mut *self.folder, self.global);
        if folder.state.paused || folder.state.halted || folder.state.phase == Phase::Removed {
            folder.work.fetching_mut().cancel_all();
        }
        // The first scan of a large folder takes long, and clients do not wait for it.
        let is_recorded = matches!(
            folder.state.phase,
            Phase::Running | Phase::Scanning { joining: false }
        );
        if is_recorded && !folder.state.is_suspended() {
            interim_modes::start(folder, global, cx);
        }
        if folder.state.phase != Phase::Running
            || folder.state.is_suspended()
            || folder.selection.awaits_room
            || folder.waits_for_late_changes()
        {
            return;
        }
        folder.work.unblock();
        folder.reconciler.busy_writers.prune(&folder.work);
        folder.work.installs_mut().requeue_obstructed();
        folder.reconciler.set_order.release(&mut folder.work, cx.store());
        folder.work.retry_appeared(cx.now);
        folder.start_incoming_moves(global, cx);
        self.release_last_copies(cx);
        self.schedule_puts(cx);
        // A move may have waited for a parent that cannot be installed now.
        if self.folder.work.installs().queue_len() == 0 && self.folder.reconciler.moves.has_complete() {
            self.folder.start_incoming_moves(global, cx);
            self.schedule_puts(cx);
        }
        self.folder.work.cancel_unneeded();
        self.schedule_removals(cx.now, cx.store());
        let folder = self.folder;
        if folder.work.is_empty() {
            folder.work.temp_files_mut().discard_kept();
            folder.unaccepted.forget_deletions();
        }
        folder.work.drop_unused(cx);
        // Installs wait until the end of a join's comparison is durable. Otherwise, after a crash, the installed files would be
        // taken for another group's.
        if !folder.work.installs().is_running() && !folder.join.is_releasing() {
            folder.start_installs(global, cx);
            folder.work.drop_unused(cx);
        }
    }

    /// Starts puts of every class, each as far as its window allows.
    fn schedule_puts(&mut self, cx: &mut Context<'_>) {
        let mut jobs = Vec::new();
        let may_fetch = self.folder.work.prepare_puts();
        for class in Class::ALL {
            while let Some(path) = self.folder.work.next_put(class, may_fetch) {
                // A directory gets its mode before a file overtakes the queue and is installed in it.
                for dir in self.folder.work.ready_puts_mut().take_ancestors(&path) {
                    self.try_put(dir, Class::Local, &mut jobs, cx);
                }
                self.try_put(path.clone(), class, &mut jobs, cx);
                if self.folder.work.ready_puts_mut().contains(class, &path) {
                    break;
                }
            }
        }
        if !jobs.is_empty() {
            cx.emit_now(Output::Fetch(jobs));
        }
    }

    /// Starts a put unless it has to wait. A new fetch is added to `jobs`.
    fn try_put(&mut self, path: RelPath, class: Class, jobs: &mut Vec<FetchJob>, cx: &mut Context<'_>) {
        let (folder, global) = (&mut *self.folder, self.global);
        // The file of a removal may have been moved here while the path waited for its window.
        if folder.work.stage(&path) == Some(NeedStage::Installing) {
            return;
        }
        if folder.awaits_rename(&path) || folder.ignoring.holds(&path) {
            return folder.work.hold_back(&path);
        }
        if let Some(reason) = waits_for_answer(folder, &path) {
            return folder.work.wait_for_answer(path, reason);
        }
        let Some(want) = global.want(&path, cx.store()) else {
            return folder.update_need(&path, global, cx);
        };
        let (work, store) = (&mut folder.work, cx.store());
        if folder.unaccepted.obstructs(&path, Some(&want), store) {
            return work.hold_back(&path);
        }
        if !want.entry.node.is_dir() && folder.leftovers.is_any_below(&path) {
            return work.wait_for_answer(path, LEFTOVER);
        }
        if !global.may_install(&path, store) {
            return work.wait_for_answer(path, SEND_ONLY_DIFFERS);
        }
        let have = store.installed(&path);
        if folder
            .mass
            .hold_if_pending(&path, have.as_ref(), &folder.dir_moves, work, store)
        {
            return;
        }
        // The next save replaces the version that a busy file's conflict copy would show.
        let is_there = |origin: &&RelPath| store.installed(origin).is_some_and(|row| row.dots == want.dots);
        let file = want.copy_of.as_ref().filter(is_there).unwrap_or(&path);
        if let Some(wait) = global.busy_for(file, cx.now, store) {
            return (folder.reconciler.busy_writers).wait(&path, wait, work, cx.now.boot);
        }
        if !folder.reconciler.set_order.hold(&path, work, store) {
            jobs.extend(self.start_put(path, class, &want, have.as_ref(), store));
        }
    }

    /// Queues a put whose content is available locally, and fetches the content of any other.
    fn start_put(
        &mut self,
        path: RelPath,
        class: Class,
        want: &Want,
        have: Option<&Installed>,
        store: Store<'_>,
    ) -> Option<FetchJob> {
        let is_installed = have.is_some_and(|have| have.entry.node == want.entry.node);
        let (content, size) = match want.entry.node {
            Node::File { content, size } if size > 0 && !is_installed => (content, size),
            _ => {
                self.folder.work.enqueue(Queued::new(path));
                return None;
            }
        };
        // If a move failed because of a file above the path, the content is fetched instead, so that the source of the move is
        // not blocked while the path waits.
        let is_obstructed = self.folder.work.was_refused(&path) && store.is_below_file(&path);
        if have.is_none()
            && !is_obstructed
            && !self.is_being_renamed(&content)
            && let move_from @ Some(_) = self.folder.work.move_source(&content, &path)
        {
            self.folder.work.enqueue(Queued {
                move_from,
                ..Queued::new(path)
            });
            return None;
        }
        let installed = have.and_then(|have| have.entry.node.content());
        let work = &mut self.folder.work;
        let mut job = work.start_fetch(path, class, (content, size), installed, store)?;
        (job.from, job.sure) = self.connections.sources(want, self.global);
        Some(job)
    }

    /// Returns whether a file that could be the source of a move is part of an unpublished rename, and so not at its path.
    fn is_being_renamed(&self, content: &ContentHash) -> bool {
        let Folder { work, renames, .. } = &*self.folder;
        !renames.is_empty() && work.removals_of(content).any(|path| renames.covers(path))
    }

    /// Queues the ready removals that need not wait.
    fn schedule_removals(&mut self, now: Now, store: Store<'_>) {
        let folder = &mut *self.folder;
        folder.successors.release(&mut folder.work);
        let limit = folder.work.prepare_removals();
        while let Some(path) = folder.work.next_removal(limit) {
            if folder.awaits_rename(&path) || folder.unaccepted.obstructs(&path, None, store) {
                folder.work.hold_back(&path);
                continue;
            }
            let work = &mut folder.work;
            if folder.leftovers.contains(&path) || folder.leftovers.is_any_below(&path) {
                work.set_lingering(&path, true);
                continue;
            }
            if folder.unaccepted.holds(&path) {
                work.wait_for_answer(path, QUARANTINE_HELD);
                continue;
            }
            if !self.global.may_install(&path, store) {
                work.wait_for_answer(path, SEND_ONLY_DIFFERS);
                continue;
            }
            if let Some(wait) = self.global.busy_for(&path, now, store) {
                folder.reconciler.busy_writers.wait(&path, wait, work, now.boot);
                continue;
            }
            let have = store.installed(&path);
            let waits = folder
                .mass
                .hold_if_pending(&path, have.as_ref(), &folder.dir_moves, work, store)
                || folder.reconciler.set_order.hold(&path, work, store)
                || work.waits_for_origin(&path, have.as_ref())
                || (have.as_ref()).is_some_and(|have| folder.successors.hold(&path, have, work, store));
            if waits {
                continue;
            }
            let target = have.and_then(|have| {
                let moved_to = folder.successors.moved_to(&path, store);
                let target = left_out_target(&path, &have, moved_to, (folder, self.global), store)?;
                Some((target, have.entry.node.size()))
            });
            if !(folder.reconciler.last_copies).hold(&path, target, &mut folder.work, now) {
                folder.work.enqueue(Queued::new(path));
            }
        }
    }

    /// Continues the removals that waited for the members to confirm a copy.
    fn release_last_copies(&mut self, cx: &mut Context<'_>) {
        let folder = &mut *self.folder;
        for (path, unconfirmed) in folder.reconciler.last_copies.take_answered() {
            if folder.work.stage(&path) != Some(NeedStage::Parked) {
                continue;
            }
            if let Some(target) = &unconfirmed {
                folder.selection.admitted.insert(target.clone());
                folder.update_need(target, self.global, cx);
            }
            match unconfirmed {
                Some(target) if !folder.work.needs(&target) => {
                    LastCopies::keep(&path, &mut folder.work, cx.now);
                }
                _ => folder.work.resume(&path),
            }
        }
    }
}

/// Returns which answer of the user a path waits for.
fn waits_for_answer(folder: &Folder, path: &RelPath) -> Option<&'static str> {
    if folder.unpublished.awaits_join_choice(path) {
        Some(JOIN_HELD)
    } else if folder.unaccepted.holds(path) {
        Some(QUARANTINE_HELD)
    } else if folder.unpublished.guard().holds(path) {
        Some(DELETION_HELD)
    } else {
        None
    }
}
