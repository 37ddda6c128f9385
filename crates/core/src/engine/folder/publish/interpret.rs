//! Interprets one change on disk, at the moment in which it is published.

use super::joiner::{is_moved_here, unsaved_files};
use super::move_sources::{keep_mode, without_lock_mode};
use super::reused::{moves_shared, publish_reused_dirs};
use crate::engine::context::{Context, Store};
use crate::engine::folder::Folder;
use crate::engine::folder::follow::deletions::withdraw_carried;
use crate::engine::folder::run_state::Phase;
use crate::engine::folder::unpublished::WaitsFor;
use crate::engine::folder::unpublished::change::{Change, entry_over};
use crate::engine::folder::work::Work;
use crate::engine::global::GlobalState;
use crate::engine::global::draft::Draft;
use crate::engine::io::Observed;
use crate::engine::replica::versions::Want;
use crate::file_set::WITHHELD;
use crate::file_set::sqlite::is_database_size;
use crate::ledger::{Item, Put, PutFlags};
use crate::rel_path::RelPath;
use crate::tree::Installed;

impl Folder {
    /// Interprets one change, and adds the resulting items to the draft.
    pub(in crate::engine::folder) fn take_change(
        &mut self,
        path: RelPath,
        mut change: Change,
        draft: &mut Draft,
        global: &GlobalState,
        cx: &mut Context<'_>,
    ) {
        let have = cx.store().installed(&path);
        if change.is_date_of_other(have.as_ref()) {
            return;
        }
        if change
            .after
            .as_ref()
            .is_some_and(|after| after.fingerprint == WITHHELD)
        {
            self.withhold(path, have, draft, global, cx);
            return;
        }
        let is_date = change.is_date();
        if let (Some(after), Some(have)) = (&mut change.after, &have) {
            after.entry = entry_over(have, after);
            if is_date
                && after.entry.mode == have.entry.mode
                && awaits_mode(&self.work, &path, have, global, cx.store())
            {
                return;
            }
        }
        if self
            .ignoring
            .is_report_ignored(&path, change.after.as_ref(), have.as_ref())
        {
            return;
        }
        if path.is_own() && have.as_ref().is_none_or(|have| have.copy_of.is_none()) {
            self.hidden_path_taken(path, change, draft, global, cx);
            return;
        }
        if change.after.is_none() && self.local_only.remove(&path) {
            self.work.retry_given_up();
        }
        if self.unpublished.awaits_join_choice(&path) && !change.import {
            if let Some(after) = change.after {
                self.unpublished
                    .insert(WaitsFor::JoinChoice, path, Change::import(after));
            } else {
                self.unpublished.remove(WaitsFor::JoinChoice, &path);
                draft.adopted.push(path);
            }
            return;
        }
        let (moves, is_running) = (&mut self.dir_moves, self.state.phase == Phase::Running);
        let joining = self.state.is_joining();
        let found_in = |dir: &RelPath| {
            if !joining {
                return Vec::new();
            }
            let mut files = unsaved_files(dir, self.unpublished.queue(), cx.store());
            files.extend(
                change
                    .after()
                    .map(|after| (path.clone(), after.entry.node.clone())),
            );
            files
        };
        moves.find_unapplied(
            &path,
            &mut draft.unapplied,
            is_running,
            found_in,
            &global.replica,
            cx.store(),
        );
        if let Some(after) = &change.after {
            publish_reused_dirs(self.split_followers().1, &path, after, draft, global, cx.store());
        }
        let brought = |after: &Observed| joining && have.is_none() && !after.entry.node.is_dir();
        let brought = !change.import && change.after.as_ref().is_some_and(brought);
        if self.is_known(&path, &change, have.as_ref(), draft, global, cx) {
            self.join.counts.same += u64::from(brought);
            draft.adopted.push(path);
            return;
        }
        if let Some(row) = self.scrub.withdraw_import(&path, &change, draft, global, cx) {
            self.replace_row(&path, Some(row), global, cx);
            return;
        }
        let deleted = have.as_ref().filter(|_| change.after.is_none());
        if self.reject(&path, &change, have.as_ref(), global, cx)
            || deleted.is_some_and(|have| self.hold_deletion((&path, have), draft, global, cx))
        {
            draft.adopted.push(path);
            return;
        }
        let file = change.after.as_ref().filter(|_| !change.is_dir());
        let is_replaced = |have: &&Installed| file.is_none_or(|file| file.entry.node != have.entry.node);
        if let Some(have) = have.as_ref().filter(is_replaced) {
            withdraw_carried(
                self.split_followers().1,
                &path,
                (have, file.is_some()),
                draft,
                global,
                cx.store(),
            );
        }
        match change.after {
            Some(after) if path.is_own() => {
                self.hidden_copy_changed(&path, have, after, draft, global, cx);
            }
            Some(after)
                if have.is_none()
                    && !change.import
                    && (joining || self.is_unseen(&path, global, cx.store()))
                    && !is_moved_here(self, &path, &after, draft, global, cx.store()) =>
            {
                self.joiner_entry(path, after, joining, draft, global, cx);
            }
            Some(after) if have.is_none() && self.renames.defer_copy(&path, &after, draft) => {}
            Some(after) => self.changed(path, have, (after, change.import), draft, global, cx),
            None if have.as_ref().is_some_and(Installed::is_set_aside) => {
                self.record_installed(&path, None, cx);
                draft.adopted.push(path);
            }
            None => {
                self.ignoring.note_hidden(&path, cx.store());
                self.vanished(&path, have, draft, global, cx);
                draft.adopted.push(path);
            }
        }
    }

    /// Stops syncing a companion. One that this device published is deleted from the ledger: a device with an older release would
    /// apply the stale log to every later version of the database. Another device's may still be in use there.
    fn withhold(
        &mut self,
        path: RelPath,
        have: Option<Installed>,
        draft: &mut Draft,
        global: &GlobalState,
        cx: &mut Context<'_>,
    ) {
        let Some(have) = have else { return };
        if have.dots.iter().all(|dot| global.replica.is_own(dot.device)) && global.replica.may_write(&path) {
            self.vanished(&path, Some(have), draft, global, cx);
        } else {
            self.record_installed(
                &path,
                Some(Installed {
                    fingerprint: WITHHELD,
                    ..have
                }),
                cx,
            );
        }
        draft.adopted.push(path);
    }

    /// Returns whether a change needs no event: the disk has the recorded entry, or the wanted one. Records the latter, and
    /// discards the versions that were there before.
    fn is_known(
        &mut self,
        path: &RelPath,
        change: &Change,
        have: Option<&Installed>,
        draft: &mut Draft,
        global: &GlobalState,
        cx: &mut Context<'_>,
    ) -> bool {
        let Some(after) = &change.after else {
            return have.is_none();
        };
        let is_same = |have: &&Installed| {
            have.entry == after.entry
                || global.has_bits_back(path, have, &after.entry, cx.store())
                // A new date or mode is no decision about a held entry.
                || ((self.unaccepted.holds(path) || self.leftovers.contains(path)) && have.entry.node == after.entry.node)
        };
        if let Some(have) = have.filter(is_same) {
            if have.entry.node.is_dir() && have.fingerprint.ino != after.fingerprint.ino {
                self.vanished.insert(path, have);
            }
            if have.fingerprint != after.fingerprint {
                let installed = Installed {
                    entry: after.entry.clone(),
                    fingerprint: after.fingerprint,
                    ..have.clone()
                };
                self.record_installed(
                    path,
                    Some(global.with_bits_on_disk(path, installed, cx.store())),
                    cx,
                );
            }
            return true;
        }
        if have.is_none() && self.vanished.file(path, after).is_some() {
            // Other devices that moved the file here as well need to know that this user did: a new file at its old path is a
            // different one.
            return false;
        }
        // The files of a large rename imply their directories from its first event on, but only a version records their move.
        let is_moved = || draft.dir_moves.iter().any(|moved| path.is_within(&moved.to));
        let needs_version = || have.is_none() && is_moved() && !draft.written.contains(path);
        let Some(want) = global
            .want(path, cx.store())
            .filter(|want| want.is_met_by(&after.entry) && (want.dot.is_some() || !needs_version()))
        else {
            return false;
        };
        cx.keep_manifest(after);
        if let Some(have) = have {
            global.give_up(path, have, &want.dots, draft, cx.store());
        }
        let origin = want.copy_of.as_ref().unwrap_or(path);
        draft
            .found
            .extend(want.dots.iter().map(|dot| (origin.clone(), *dot)));
        let installed = Installed {
            entry: after.entry.clone(),
            fingerprint: after.fingerprint,
            dots: want.dots,
            copy_of: want.copy_of,
        };
        self.record_installed(path, Some(installed), cx);
        true
    }

    /// Publishes a new or changed entry.
    pub(super) fn changed(
        &mut self,
        path: RelPath,
        have: Option<Installed>,
        (mut after, import): (Observed, bool),
        draft: &mut Draft,
        global: &GlobalState,
        cx: &mut Context<'_>,
    ) {
        cx.keep_manifest(&after);
        let origin = global.discard_copy(have.as_ref(), draft, cx.store());
        let is_copy = origin.is_some();
        let moved_from = origin.or_else(|| {
            draft
                .vanished
                .get(&(after.fingerprint.ino, after.entry.node.clone()))
                .cloned()
        });
        if !global.keeps_modes && have.is_none() {
            keep_mode(&self.vanished, &path, &mut after, draft, cx.store());
        }
        let entry = without_lock_mode(&self.vanished, &path, &mut after, draft, global, cx.store());
        let moved_from = moved_from.or_else(|| self.vanished.take_file(&path, &after));
        let mut base = Vec::new();
        let mut metadata = false;
        let pending = self
            .auto_merge
            .take_pending(&path, have.as_ref(), &after.entry.node);
        if let Some((note, _)) = &pending {
            base = global.base_of_merge(note, cx.store());
            draft.annotate(note);
        } else if !is_copy && !import {
            let state = cx.store().path_state(&path).unwrap_or_default();
            base = moves_shared(&self.unpublished, have.as_ref(), &after, &state, cx.store());
            metadata = have
                .as_ref()
                .is_some_and(|have| have.entry.node == after.entry.node);
            let is_database = !metadata && moved_from.is_none() && is_database_size(after.entry.node.size());
            // A file that was moved here does not continue this one. A full scan reports its old path last.
            if let Some(have) = have
                .as_ref()
                .filter(|_| is_database && state.standing().count() > 1)
                && cx.store().recorded_elsewhere(&path, &after).is_none()
            {
                global.discard_continued_save(&path, have, &state, draft, cx.store());
            }
            base = global.base_of(&path, have.as_ref(), base, &state, cx.store());
        }
        if let Some(have) = have
            .as_ref()
            .filter(|have| have.fingerprint.ino != after.fingerprint.ino)
        {
            self.vanished.insert(&path, have);
        }
        let dot = draft.next_dot(global.replica.own_log().name);
        let flags = PutFlags { import, metadata };
        let mut entry = global.published_entry(&path, have.as_ref(), &entry, cx.store());
        if let Some((_, Some(mode))) = pending.filter(|_| !global.keeps_modes) {
            entry.mode = mode;
        }
        let installed = Installed {
            entry: after.entry,
            fingerprint: after.fingerprint,
            dots: vec![dot],
            copy_of: None,
        };
        self.record_installed(&path, Some(installed), cx);
        draft.written.insert(path.clone());
        draft.add(Item::Put(Put {
            path,
            entry,
            base,
            flags,
            moved_from,
        }));
    }

    /// Publishes a deletion.
    fn vanished(
        &mut self,
        path: &RelPath,
        have: Option<Installed>,
        draft: &mut Draft,
        global: &GlobalState,
        cx: &mut Context<'_>,
    ) {
        if global.discard_copy(have.as_ref(), draft, cx.store()).is_none() {
            let state = cx.store().path_state(path).unwrap_or_default();
            let base = global.base_of(path, have.as_ref(), Vec::new(), &state, cx.store());
            if !base.is_empty() {
                let moved_to = draft.moved.get(path).cloned();
                match have {
                    Some(have) if moved_to.is_none() => self.vanished.insert(path, &have),
                    have => draft.moved_rows.extend(have.map(|have| (path.clone(), have))),
                }
                draft.written.insert(path.clone());
                draft.add(Item::Del {
                    path: path.clone(),
                    base,
                    moved_to,
                });
            }
        }
        self.record_installed(path, None, cx);
    }

    /// Returns whether an entry without an installed row was made while the group's version was ignored or excluded here.
    fn is_unseen(&self, path: &RelPath, global: &GlobalState, store: Store<'_>) -> bool {
        let filled = || global.want(path, store).is_some_and(|want| want.dot.is_some());
        let not_reached = self.ignoring.is_walking() && !self.work.needs(path) && filled();
        self.ignoring.is_unscanned(path) || not_reached || (self.selection.excludes(path) && filled())
    }
}

/// Returns whether another device's mode is still to be installed on a directory. A date is published with the installed
/// mode, and would undo that one. It may not even have been set: after a `chown`, the scanner cannot tell.
fn awaits_mode(work: &Work, dir: &RelPath, have: &Installed, global: &GlobalState, store: Store<'_>) -> bool {
    let has_other_mode =
        |want: Want| want.dot.is_some() && want.entry.node.is_dir() && want.entry.mode != have.entry.mode;
    global.replica.mode.receives() && work.needs(dir) && global.want(dir, store).is_some_and(has_other_mode)
}
