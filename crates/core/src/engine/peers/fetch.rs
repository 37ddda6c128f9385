//! Starts the next fetches and installs, and chooses the members to ask for each content.

use super::Peers;
use crate::engine::context::{Context, Store};
use crate::engine::folder::Folder;
use crate::engine::folder::reconcile::waits_for_answer;
use crate::engine::folder::run_state::Phase;
use crate::engine::folder::work::ready::Class;
use crate::engine::folder::work::similar::similar;
use crate::engine::folder::work::{MAX_QUEUED, NeedStage, Queued};
use crate::engine::global::GlobalState;
use crate::engine::io::{FetchJob, Output, SEND_ONLY_DIFFERS};
use crate::engine::replica::versions::Want;
use crate::file_set::IN_USE;
use crate::ids::{ContentHash, DeviceId};
use crate::rel_path::RelPath;
use crate::time::Now;
use crate::tree::{Installed, Node};

impl Peers {
    /// Starts all fetches and installs that are possible now.
    pub(in crate::engine) fn schedule_work(
        &self,
        global: &GlobalState,
        folder: &mut Folder,
        cx: &mut Context<'_>,
    ) {
        if folder.state.paused || folder.state.halted || folder.state.phase == Phase::Removed {
            folder.work.fetching.cancel_all();
        }
        if folder.state.phase != Phase::Running
            || folder.state.is_suspended()
            || folder.waits_for_late_changes()
        {
            return;
        }
        folder.work.unblock();
        folder.work.look_again();
        folder.work.release_sets(cx.store());
        folder.work.retry_appeared(cx.now);
        folder.start_incoming_moves(global, cx);
        self.schedule_puts(global, folder, cx);
        // A move may have waited for a parent that cannot be installed now.
        if folder.work.queue.is_empty() && folder.work.incoming_moves.has_complete() {
            folder.start_incoming_moves(global, cx);
            self.schedule_puts(global, folder, cx);
        }
        folder.work.cancel_unneeded();
        folder.schedule_removes(global, cx.store());
        if folder.work.is_empty() && !folder.work.failed.is_empty() {
            let failed = std::mem::take(&mut folder.work.failed);
            folder.work.unused.extend(failed);
        }
        folder.work.drop_unused(cx);
        // Files installed before the comparison has ended durably would be taken for another group's after a crash.
        if folder.work.installing.is_empty() && !folder.join.is_releasing() {
            folder.start_installs(global, cx);
            folder.work.drop_unused(cx);
        }
    }

    /// Starts puts of every class, each as far as its window allows.
    fn schedule_puts(&self, global: &GlobalState, folder: &mut Folder, cx: &mut Context<'_>) {
        let mut jobs = Vec::new();
        folder.work.classify_recent();
        let may_fetch = folder.work.queue.len() < MAX_QUEUED;
        for class in Class::ALL {
            while let Some(path) = folder.work.next_put(class, may_fetch) {
                // A directory gets its mode before a file overtakes the queue and is installed in it.
                for dir in folder.work.take_ready_ancestors(&path) {
                    self.start_put(dir, Class::Local, &mut jobs, global, folder, cx);
                }
                self.start_put(path.clone(), class, &mut jobs, global, folder, cx);
                if folder.work.ready_puts.contains(class, &path) {
                    break;
                }
            }
        }
        if !jobs.is_empty() {
            cx.emit_now(Output::Fetch(jobs));
        }
    }

    fn start_put(
        &self,
        path: RelPath,
        class: Class,
        jobs: &mut Vec<FetchJob>,
        global: &GlobalState,
        folder: &mut Folder,
        cx: &mut Context<'_>,
    ) {
        // The file of a removal may have been moved here while the path waited for its window.
        if folder.work.stage(&path) == Some(NeedStage::Installing) {
            return;
        }
        if folder.awaits_rename(&path) || folder.ignoring.holds(&path) {
            return folder.work.set_stage(&path, NeedStage::Parked);
        }
        if let Some(reason) = waits_for_answer(&folder.unpublished, &path) {
            return folder.work.wait_for_answer(path, reason);
        }
        let Some(want) = global.want(&path, cx.store()) else {
            return folder.update_need(&path, global, cx);
        };
        if !global.may_install(&path, cx.store()) {
            return folder.work.wait_for_answer(path, SEND_ONLY_DIFFERS);
        }
        let have = cx.store().installed(&path);
        if folder.mass.hold_if_pending(
            &path,
            have.as_ref(),
            &folder.dir_moves,
            &mut folder.work,
            cx.store(),
        ) {
            return;
        }
        if global.has_busy_writer(&path, have.as_ref(), cx.now, cx.store()) {
            return folder.work.park(&path, Some(IN_USE.to_owned()), cx.now);
        }
        if !folder.work.waits_for_set(&path, cx.store()) {
            jobs.extend(self.schedule_put(path, class, (&want, have.as_ref()), global, folder, cx.store()));
        }
    }

    /// Makes the paths ready whose retry is due.
    pub(in crate::engine) fn work_timeout(&self, now: Now, folder: &mut Folder) {
        folder.work.incoming_moves.timeout(now.boot);
        while let Some((at, path)) = folder.work.retry.first().cloned() {
            if at > now.boot {
                break;
            }
            folder.work.retry.pop_first();
            let parked = folder.work.stage(&path) == Some(NeedStage::Parked);
            let alone = folder.work.unsourced.contains(&path) && self.connected().next().is_none();
            // The retry may have been scheduled for another reason, before the path was suspended.
            if parked && !alone && !folder.work.given_up.contains(&path) {
                folder.work.make_ready(&path);
            }
        }
    }

    /// Returns the connected members to ask for a content: its author first, then the members that are in sync, then the others;
    /// and the number of those in the first two kinds.
    pub(in crate::engine) fn sources(&self, want: &Want, global: &GlobalState) -> (Vec<DeviceId>, usize) {
        let author = global.replica.author_device(want);
        let mut peers: Vec<(bool, bool, DeviceId)> = self
            .connected()
            .filter(|(device, _)| global.replica.is_member(device))
            .map(|(device, peer)| (Some(*device) != author, !peer.in_sync, *device))
            .collect();
        peers.sort();
        let sure = peers
            .iter()
            .filter(|(is_other, lacks_some, _)| !is_other || !lacks_some);
        let sure = sure.count();
        (peers.into_iter().map(|(.., device)| device).collect(), sure)
    }

    /// Queues a put that was ready in `class`, or returns the job that fetches it. If the window is full, the path is ready again.
    fn schedule_put(
        &self,
        path: RelPath,
        class: Class,
        (want, have): (&Want, Option<&Installed>),
        global: &GlobalState,
        folder: &mut Folder,
        store: Store<'_>,
    ) -> Option<FetchJob> {
        let Node::File { content, size } = want.entry.node else {
            folder.work.enqueue(Queued {
                path,
                fetched: None,
                move_from: None,
            });
            return None;
        };
        if size == 0 || have.is_some_and(|have| have.entry.node == want.entry.node) {
            folder.work.enqueue(Queued {
                path,
                fetched: None,
                move_from: None,
            });
            return None;
        }
        // If a move failed because of a file above the path, the content is fetched instead, so that the source of the move is
        // not blocked while the path waits.
        let in_the_way = folder.work.was_refused(&path) && store.is_below_file(&path);
        if have.is_none()
            && !in_the_way
            && !folder.is_being_renamed(&content)
            && let Some(from) = folder.work.move_source(&content, &path)
        {
            folder.work.enqueue(Queued {
                path,
                fetched: None,
                move_from: Some(from),
            });
            return None;
        }
        let work = &mut folder.work;
        let class = match class {
            Class::Recent => class,
            _ => work.fetch_class(&path, size),
        };
        let is_new = !work.is_fetching(&content);
        if is_new && !work.fetching.admits(class, size) {
            work.ready_puts.insert(work.fetch_class(&path, size), path);
            return None;
        }
        let overtaken = folder.work.overtake(&path, content, size);
        let installed = have.and_then(|have| have.entry.node.content());
        let bases: Vec<ContentHash> = overtaken.into_iter().chain(installed).collect();
        let similar = bases.is_empty().then(|| similar(&path, size, store)).flatten();
        folder.work.set_stage(&path, NeedStage::Fetching);
        folder.work.fetching.add(content, size, class, Some(path));
        if !is_new {
            return None;
        }
        let (from, sure) = self.sources(want, global);
        Some(FetchJob {
            content,
            size,
            from,
            sure,
            bases,
            similar,
        })
    }
}
