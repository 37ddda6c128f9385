//! Installs: groups queued paths, turns each into a job, and handles the outcomes.

use std::collections::BTreeSet;

use super::interim_modes;
use super::old_ends::{moved_saves, resume_emptied};
use crate::engine::context::{Context, Store};
use crate::engine::folder::work::dates::with_date_in_time;
use crate::engine::folder::work::installs::Installing;
use crate::engine::folder::work::origins::origins;
use crate::engine::folder::work::prefetch::temporary_content;
use crate::engine::folder::work::waiting::must_wait;
use crate::engine::folder::work::{NeedStage, Queued, Work, content_of};
use crate::engine::folder::{Folder, taken_back};
use crate::engine::global::{GlobalState, IMPLIED_DIR};
use crate::engine::io::{
    InstallAction, InstallContext, InstallJob, InstallOutcome, InstallResult, Notification, Output,
};
use crate::engine::replica::versions::{Want, author_of};
use crate::file_set::IN_USE;
use crate::ids::ContentHash;
use crate::rel_path::RelPath;
use crate::tree::stat::Stat;
use crate::tree::{Fingerprint, Installed};

/// The reason why a directory cannot be removed that contains files which this device may not publish.
const BLOCKED: &str = "the directory contains files that this device is not allowed to publish";

impl Folder {
    pub(super) fn start_installs(&mut self, global: &GlobalState, cx: &mut Context<'_>) {
        let group = self.work.installs_mut().take_queued();
        let removes = |queued: &Queued| self.work.removes(&queued.path);
        let (removals, mut put): (Vec<Queued>, Vec<Queued>) = group.into_iter().partition(removes);
        // Directories are installed before their entries, but entries are removed before their directory becomes something else.
        put.sort_by(|a, b| a.path.cmp(&b.path));
        let inside = |queued: &Queued| put.iter().any(|other| queued.path.is_below(&other.path));
        let (first, last): (Vec<Queued>, Vec<Queued>) = removals.into_iter().partition(inside);
        let mut jobs = Vec::new();
        for queued in first.into_iter().chain(put).chain(last) {
            jobs.extend(self.install_job(queued, global, cx));
        }
        if !jobs.is_empty() {
            self.renames.note_install_dirs(&jobs, cx.store());
            let mut context = self.install_context(&jobs, cx.store());
            context.locked = global.locked_among(&jobs, cx.store());
            context.moved_saves = moved_saves(&jobs, global, cx.store());
            context.local_copies = (self.unaccepted).local_copies(&jobs, &mut self.work, global, cx.store());
            // A file that was found at a join has no version either.
            context.reverted.retain(|path| !global.replica.may_write(path));
            cx.emit(Output::Install(jobs, context.into()));
        }
    }

    pub(super) fn install_context(&self, jobs: &[InstallJob], store: Store<'_>) -> InstallContext {
        let origins = origins(&self.work, &self.dir_moves, jobs, store);
        let keeps_mode = |job: &&InstallJob| {
            let (entry, before) = match &job.action {
                InstallAction::SetMeta { entry } => (entry, Some(&job.path)),
                InstallAction::Put { entry, .. } => (entry, origins.get(&job.path)),
                InstallAction::Move { .. } | InstallAction::Remove => return false,
            };
            let row = || store.installed(before?);
            entry.node.is_dir() && row().is_some_and(|row| row.entry.mode == entry.mode)
        };
        let above: BTreeSet<RelPath> = jobs.iter().flat_map(|job| job.path.ancestors()).collect();
        // A job that replaces an entry finds out by that entry whether it is in the right directory. That would outdate a
        // waiting report of the directory, so the inode decides then.
        let adding = jobs.iter().filter(|job| job.expect.is_none());
        let receiving: BTreeSet<RelPath> = adding.flat_map(|job| job.path.ancestors()).collect();
        // A scan has shown that a directory whose deletion awaits confirmation was not renamed.
        let dirs = above
            .into_iter()
            .filter(|dir| !self.unpublished.guard().holds(dir))
            .filter_map(|dir| {
                let row = store
                    .installed(&dir)
                    .filter(|row| row.entry.node.is_dir() && !row.is_set_aside())?;
                let ino = if receiving.contains(&dir) || self.unpublished.is_waiting(&dir) {
                    row.fingerprint.ino
                } else {
                    InstallContext::ANY_INODE
                };
                (!dir.is_own()).then_some((dir, ino))
            });
        let (mut changed_modes, mut reverted) = (BTreeSet::new(), BTreeSet::new());
        for job in jobs {
            if let InstallAction::SetMeta { entry } = &job.action
                && let Some(row) = store.installed(&job.path)
            {
                if row.dots.is_empty() {
                    reverted.insert(job.path.clone());
                } else if row.entry.mode != entry.mode {
                    changed_modes.insert(job.path.clone());
                }
            }
        }
        InstallContext {
            changed_modes,
            reverted,
            dirs: dirs.collect(),
            unchanged_modes: jobs
                .iter()
                .filter(keeps_mode)
                .map(|job| job.path.clone())
                .collect(),
            origins,
            ..InstallContext::default()
        }
    }

    /// Turns a queued path into a job for the entry that is wanted now.
    fn install_job(
        &mut self,
        queued: Queued,
        global: &GlobalState,
        cx: &mut Context<'_>,
    ) -> Option<InstallJob> {
        let have = cx.store().installed(&queued.path);
        let wanted = self.work.stage(&queued.path) == Some(NeedStage::Queued)
            && !self.awaits_rename(&queued.path)
            && !self.ignoring.pins(&queued.path)
            && !(self.unaccepted).pins(&queued.path, have.as_ref(), global, cx.store())
            && global.may_install(&queued.path, cx.store())
            && (queued.fetched.is_none() || global.busy_for(&queued.path, cx.now, cx.store()).is_none());
        let want = global
            .want_with(&queued.path, queued.fetched, cx.store())
            .filter(|_| wanted);
        let want = want.map(|want| with_date_in_time(&self.work, &queued.path, want, have.as_ref()));
        let same = matches!((&want, &have), (Some(w), Some(h)) if w.entry.node == h.entry.node);
        let content = want
            .as_ref()
            .filter(|w| !same && w.entry.node.size() > 0)
            .and_then(Want::content);
        let source = queued.move_from.as_ref();
        let source = source.and_then(|from| cx.store().installed(from));
        let movable = have.is_none()
            && content.is_some()
            && source
                .as_ref()
                .is_some_and(|source| source.entry.node.content() == content);
        // A path with an outdated content has to fetch the wanted one before it can wait for another path: that path may in turn
        // wait until the wanted content is safe here.
        let at_hand = content.is_none() || content == queued.fetched;
        let usable = at_hand || movable;
        if let Some(want) = &want
            && at_hand
            && must_wait(&self.work, &queued, want, have.as_ref(), cx.store())
        {
            self.work.installs_mut().add_obstructed(queued);
            return None;
        }
        let displaced = have.as_ref().filter(|_| wanted && !same);
        let endangered = displaced
            .filter(|have| have.entry.node.size() > 0)
            .and_then(|have| have.entry.node.content());
        if let Some(content) = endangered.filter(|content| self.work.removals_of(content).next().is_none()) {
            self.work.unpack_takers(&content);
        }
        // A content in the temporary directory is safe; moving a file there instead would drop its temporary file, which other
        // jobs of this group need. And a path that gets another file is never left empty if its current content can be copied: a
        // program that opened the path in that moment would create an empty file.
        let gets_file = want.as_ref().is_some_and(|want| !want.entry.node.is_dir());
        let taker = endangered
            .filter(|content| !self.work.temp_files().has_users(content))
            .and_then(|content| self.taker_of(&content, &queued.path, global, cx.store()))
            .filter(|taker| !gets_file || self.work.is_stuck(taker));
        if let Some(content) = endangered
            && usable
            && taker.is_none()
            && self.work.must_stay(&content, &queued.path)
        {
            self.work.block(content, queued);
            return None;
        }
        if let Some(content) = endangered.filter(|_| usable && taker.is_none())
            && (self.unaccepted).awaits_return(&queued.path, &content, &self.work, cx.store())
        {
            self.work.installs_mut().add_obstructed(queued);
            return None;
        }
        let Queued {
            path,
            fetched,
            move_from,
        } = queued;
        let temp_files = self.work.temp_files_mut();
        let keep = fetched.is_some_and(|content| temp_files.must_copy(&content));
        let released = fetched.filter(|content| temp_files.release(content));
        temp_files.discard(released.filter(|content| content_of(&want) != Some(*content) || same));
        let nothing = want.is_none() && have.is_none();
        if !wanted || !usable || nothing {
            for again in [Some(path), move_from].into_iter().flatten() {
                if self.work.is_busy(&again) {
                    continue;
                }
                self.work.set_stage(&again, NeedStage::Parked);
                self.update_need(&again, global, cx);
            }
            return None;
        }
        if let Some(unused) = move_from
            .as_ref()
            .filter(|from| !movable && !self.work.is_busy(from))
        {
            self.work.set_stage(unused, NeedStage::Parked);
            self.update_need(unused, global, cx);
        }
        if let Some(taker) = taker
            && let Some(have) = &have
        {
            let unused = released.filter(|content| content_of(&want) == Some(*content));
            self.work.temp_files_mut().discard(unused);
            return rescue(&mut self.work, &path, have, taker, global, cx.store());
        }
        let move_from = move_from.filter(|_| movable);
        let want = want.map(|want| keep_linked_mode(want, move_from.as_ref(), cx.store()));
        let expect = have.as_ref().map(|have| have.fingerprint);
        let action = action_for(want.as_ref(), move_from.clone().zip(source), same, keep);
        self.work.begin_install(path.clone(), want, move_from);
        Some(InstallJob { path, expect, action })
    }

    /// Returns an empty path that lacks a content and has no file above it, so that the file at `from` can be moved there.
    fn taker_of(
        &self,
        content: &ContentHash,
        from: &RelPath,
        global: &GlobalState,
        store: Store<'_>,
    ) -> Option<RelPath> {
        self.work.in_want_of(content, from).filter(|taker| {
            store.installed(taker).is_none()
                && !self.awaits_rename(taker)
                && !store.is_below_file(taker)
                && global.want(taker, store).and_then(|want| want.content()) == Some(*content)
        })
    }

    /// Handles the outcomes of a group of installs.
    pub(in crate::engine) fn installs_done(
        &mut self,
        results: Vec<InstallResult>,
        global: &GlobalState,
        cx: &mut Context<'_>,
    ) {
        let (installing, mut rescan) = self.work.installs_mut().end_group();
        for (mut job, mut result) in installing.into_iter().zip(results) {
            debug_assert_eq!(job.path, result.path, "results come in the order of the jobs");
            if let Some(content) = temporary_content(&job.path) {
                self.mass.restore_flushed(content, result.outcome, &mut self.work);
                continue;
            }
            if let Some(mode) = self.outdated.end_job(&job.path) {
                if interim_modes::end(self, (&job.path, mode), &result.outcome, global, cx) {
                    rescan.insert(job.path);
                }
                continue;
            }
            if let Some(want) = job.want.as_mut().filter(|_| result.date_ns != 0) {
                want.entry.mtime_ns = result.date_ns;
            }
            if !job.is_unrecorded {
                for (dir, fingerprint) in std::mem::take(&mut result.made) {
                    self.reconciler.resume_unmoved(&dir, &mut self.work);
                    self.made_dir(&dir, fingerprint, global, cx);
                }
            }
            let is_rename = !self.work.installs().renaming().is_empty();
            if let Some(from) = job.move_from.take_if(|_| is_rename) {
                self.dir_renamed(&from, &result, global, cx);
                rescan.extend([from, job.path]);
                continue;
            }
            let (path, is_gone) = (job.path.clone(), result.outcome == InstallOutcome::Gone);
            let is_other = is_gone
                || matches!(
                    result.outcome,
                    InstallOutcome::Changed | InstallOutcome::NotEmpty(_)
                );
            self.install_done(job, result.outcome, &mut rescan, global, cx);
            // No scan reports what is at an ignored path instead of a withdrawn entry.
            if is_other
                && let Some(row) = cx.store().installed(&path)
                && self.ignoring.is_ignored(&path, None, Some(&row))
                && taken_back::is_due(&path, &row, global, cx.store())
            {
                self.replace_row(&path, (!is_gone).then(|| row.set_aside()), global, cx);
            }
        }
        if !rescan.is_empty() {
            cx.emit(Output::Rescan(rescan.into_iter().collect()));
        }
        self.work.installs_mut().start_unrecorded(cx);
    }

    fn install_done(
        &mut self,
        job: Installing,
        outcome: InstallOutcome,
        rescan: &mut BTreeSet<RelPath>,
        global: &GlobalState,
        cx: &mut Context<'_>,
    ) {
        let Installing {
            path,
            want,
            move_from,
            is_unrecorded,
        } = job;
        // This includes installs that were undone: entries that the scanner saw in the middle of one are neither there nor the
        // user's. A job that never opened its directory must not outdate the reports that it waits for.
        let has_begun =
            !matches!(&outcome, InstallOutcome::Failed(reason) if reason == InstallContext::DIR_CHANGED);
        for path in std::iter::once(&path).chain(&move_from).filter(|_| has_begun) {
            self.work.installs_mut().note_done(path, cx.now.boot);
        }
        if is_unrecorded {
            if let (Some(from), InstallOutcome::Done(_)) = (&move_from, outcome) {
                self.work.untracked_moved(from);
                self.move_ignored_rows(from, &path, cx);
                // The path may result from concurrent moves, of which neither gave the patterns this name.
                if let Some((old, new)) = from.parent().zip(path.parent()) {
                    self.ignoring.follow_rename(&old, &new, cx);
                }
            } else if let Some(from) = &move_from {
                self.reconciler.unmoved.insert(path.clone(), from.clone());
            }
            rescan.extend(std::iter::once(path).chain(move_from));
            return;
        }
        let is_done = matches!(outcome, InstallOutcome::Done(_));
        if !is_done && let Some(content) = content_of(&want) {
            self.work.temp_files_mut().keep(content);
        }
        let left = move_from.as_ref().or(want.is_none().then_some(&path));
        let left = left.filter(|_| is_done).cloned();
        let mut blocked = false;
        let reason = match outcome {
            InstallOutcome::Done(fingerprint) => {
                self.reconciler.resume_unmoved(&path, &mut self.work);
                self.installed(&path, want.zip(fingerprint), move_from.as_ref(), cx);
                None
            }
            InstallOutcome::Gone if want.is_none() && cx.store().stands_at_origin(&path) => {
                self.installed(&path, None, None, cx);
                None
            }
            InstallOutcome::Changed | InstallOutcome::Gone => {
                rescan.insert(path.clone());
                rescan.extend(move_from.clone());
                Some(None)
            }
            InstallOutcome::ContentMissing => Some(None),
            InstallOutcome::NotEmpty(holds) => {
                self.move_untracked(&holds, global, cx.store());
                let origin = want.as_ref().and_then(|want| want.copy_of.as_ref());
                let may_not_discard =
                    path.is_own() && origin.is_some_and(|origin| !global.replica.may_write(origin));
                blocked = may_not_discard || self.local_only.is_any_within(&holds);
                if self.work.note_not_empty(&path, blocked) {
                    self.update_dirs_above(&path, global, cx);
                }
                rescan.insert(path.clone());
                Some(Some(self.ignoring.why_not_empty(&holds)))
            }
            InstallOutcome::Failed(reason) if reason == IN_USE => Some(Some(reason)),
            InstallOutcome::Failed(reason) if reason == InstallContext::DIR_CHANGED => {
                self.find_changed_dir(&path, cx);
                Some(Some(reason))
            }
            InstallOutcome::Failed(reason) => {
                cx.notify(Notification::PathStuck {
                    path: path.clone(),
                    reason: reason.clone(),
                });
                Some(Some(reason))
            }
        };
        for path in [Some(path), move_from].into_iter().flatten() {
            self.work.set_stage(&path, NeedStage::Parked);
            match &reason {
                None => self.update_need(&path, global, cx),
                Some(_) if blocked => self.work.give_up_for_now(&path, BLOCKED),
                Some(reason) => self.work.park(&path, reason.clone(), cx.now),
            }
        }
        if let Some(left) = left {
            resume_emptied(&mut self.work, &left);
        }
    }

    /// Requests a scan if the watcher has missed the change of a directory above a path. Only a full scan finds a new name
    /// anywhere, and subjects a deletion to the mass-delete guard.
    fn find_changed_dir(&mut self, path: &RelPath, cx: &mut Context<'_>) {
        let is_reported = |dir: RelPath| self.unpublished.is_waiting(&dir) || self.renames.covers(&dir);
        if self.work.was_refused(path) && !self.awaits_scan && !path.ancestors().any(is_reported) {
            self.ask_scan(cx);
        }
    }

    /// Records a directory that an install created only for its entries, so that it is removed with them: if a scan found it
    /// empty, it would be taken for a new directory of the user.
    fn made_dir(
        &mut self,
        dir: &RelPath,
        fingerprint: Fingerprint,
        global: &GlobalState,
        cx: &mut Context<'_>,
    ) {
        let have = cx.store().installed(dir);
        let is_described = global
            .want(dir, cx.store())
            .is_some_and(|want| want.dot.is_some());
        match have {
            // Its deletion awaits confirmation.
            Some(have) if have.entry.node.is_dir() => {}
            None if !is_described => {}
            Some(_) | None => return,
        }
        let installed = Installed {
            entry: IMPLIED_DIR,
            fingerprint,
            dots: Vec::new(),
            copy_of: None,
        };
        self.unpublished.forget_date(dir);
        self.replace_row(dir, Some(installed), global, cx);
    }

    /// Like `made_dir`, for the unrecorded directories above an install that a crash interrupted. The scan adds their inodes.
    pub(in crate::engine) fn recover_made_dirs(
        &mut self,
        path: &RelPath,
        global: &GlobalState,
        cx: &mut Context<'_>,
    ) {
        const S_IFDIR: u32 = 0o040_000;
        let fingerprint = Fingerprint::from(Stat {
            mode: Some(S_IFDIR | IMPLIED_DIR.mode),
            ..Stat::default()
        });
        for dir in path.ancestors().filter(|dir| !dir.is_own()) {
            if cx.store().installed(&dir).is_none() {
                self.made_dir(&dir, fingerprint, global, cx);
            }
        }
    }

    pub(super) fn installed(
        &mut self,
        path: &RelPath,
        now_there: Option<(Want, Fingerprint)>,
        move_from: Option<&RelPath>,
        cx: &mut Context<'_>,
    ) {
        let removed = now_there.is_none();
        if let Some(content) = now_there.as_ref().and_then(|(want, _)| want.content()) {
            self.work.temp_files_mut().note_installed(&content);
            self.unaccepted.note_installed(content);
        }
        let author = now_there.as_ref().and_then(|(want, _)| author_of(want.dot));
        if let Some(from) = move_from {
            self.record_installed(from, None, cx);
        }
        let installed = now_there.map(|(want, fingerprint)| Installed {
            entry: want.entry,
            fingerprint,
            dots: want.dots,
            copy_of: want.copy_of,
        });
        self.unpublished.forget_date(path);
        self.record_installed(path, installed, cx);
        // An eviction is not a change that arrived from the group.
        if self.selection.is_removing() {
            return;
        }
        cx.notify(Notification::PathSynced {
            path: path.clone(),
            removed,
            author,
        });
    }
}

/// Returns the action that installs a wanted entry, by a move if it has a source. `is_same` is true if only its metadata differs.
fn action_for(
    want: Option<&Want>,
    source: Option<(RelPath, Installed)>,
    is_same: bool,
    keep: bool,
) -> InstallAction {
    match (want.map(|want| want.entry.clone()), source) {
        (None, _) => InstallAction::Remove,
        (Some(entry), Some((from, source))) => InstallAction::Move {
            from,
            from_expect: source.fingerprint,
            entry,
        },
        (Some(entry), None) if is_same => InstallAction::SetMeta { entry },
        (Some(entry), None) => InstallAction::Put { entry, keep },
    }
}

/// Lets a file with other hard links keep its mode while it is moved from a path. A second install then changes the mode of that
/// name alone.
fn keep_linked_mode(mut want: Want, from: Option<&RelPath>, store: Store<'_>) -> Want {
    if let Some(row) = from.and_then(|from| store.installed(from))
        && row.entry.mode != want.entry.mode
        && store
            .files_with_inode(row.fingerprint.ino)
            .iter()
            .any(|(name, _)| Some(name) != from)
    {
        want.entry.mode = row.entry.mode;
    }
    want
}

/// Moves a file that is about to be replaced or removed to another path that lacks its content, since it may be the only
/// copy.
fn rescue(
    work: &mut Work,
    path: &RelPath,
    have: &Installed,
    taker: RelPath,
    global: &GlobalState,
    store: Store<'_>,
) -> Option<InstallJob> {
    let want = keep_linked_mode(global.want(&taker, store)?, Some(path), store);
    let action = InstallAction::Move {
        from: path.clone(),
        from_expect: have.fingerprint,
        entry: want.entry.clone(),
    };
    work.begin_install(taker.clone(), Some(want), Some(path.clone()));
    Some(InstallJob {
        path: taker,
        expect: None,
        action,
    })
}
