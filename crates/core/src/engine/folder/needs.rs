//! Compares the wanted entry of a path with the installed one, and records what the path needs.

use std::collections::BTreeSet;
use std::sync::Arc;

use super::publish::withdrawing;
use super::work::Need;
use super::{Folder, taken_back};
use crate::engine::context::Context;
use crate::engine::global::rejected::Unaccepted;
use crate::engine::global::{Bylines, GlobalState};
use crate::engine::io::{Observed, Output};
use crate::engine::replica::Replica;
use crate::engine::replica::versions::Want;
use crate::file_set::WITHHELD;
use crate::fold::{PathState, names};
use crate::ids::{Dot, EventId};
use crate::rel_path::RelPath;
use crate::tree::Installed;

impl Folder {
    /// Names the conflict copies of paths whose heads changed, and of all paths that depend on them.
    pub(in crate::engine) fn refresh_touched(
        &mut self,
        touched: Vec<(RelPath, bool)>,
        global: &GlobalState,
        cx: &mut Context<'_>,
    ) {
        let mut refresh = BTreeSet::new();
        for (path, was_live) in touched {
            let live = cx.store().is_live(&path);
            if live != was_live {
                cx.store().add_ancestors(&path, &mut refresh);
                refresh.extend(cx.store().copy_origin(&path));
            }
            refresh.insert(path);
        }
        let mut bylines = Bylines::default();
        for path in refresh {
            self.refresh(&path, global, &mut bylines, cx);
        }
    }

    /// Names a path's conflict copies, and updates the needs of the path and of the copies.
    fn refresh(&mut self, path: &RelPath, global: &GlobalState, bylines: &mut Bylines, cx: &mut Context<'_>) {
        self.leasing.unbar(path);
        let mut affected = BTreeSet::from([path.clone()]);
        if let Some(state) = cx.store().path_state(path) {
            let below = cx.store().is_crowded(&state, path);
            let copies: Vec<(Dot, EventId)> = names::resolve(&state, below)
                .copies
                .iter()
                .map(|version| (version.dot, version.event))
                .collect();
            let mut shown: Vec<(RelPath, Dot)> = Vec::new();
            for (dot, event) in copies {
                let words = bylines.words_of(dot, cx.store());
                let name = cx.store().name_copy(path, (dot, event), words.as_ref(), &shown);
                shown.push((name, dot));
            }
            if shown != state.shown {
                self.auto_merge.copies_changed(path, &state.shown, &shown);
                let is_new = |(_, dot): &(RelPath, Dot)| state.shown.iter().all(|(_, known)| known != dot);
                if shown.iter().any(is_new) && !self.auto_merge.rules.needs_ancestor(path) {
                    self.followers.note_conflict(path);
                }
                global.rename_copies(path, &state.shown, &shown, &mut affected, (bylines, cx));
                let state = PathState {
                    shown,
                    ..Arc::unwrap_or_clone(state)
                };
                cx.pending.set_path_state(path, Some(state));
            }
        }
        for name in affected {
            self.update_need(&name, global, cx);
        }
    }

    /// Compares the wanted entry of a path with the installed one, and records the difference as a need.
    pub(in crate::engine) fn update_need(
        &mut self,
        path: &RelPath,
        global: &GlobalState,
        cx: &mut Context<'_>,
    ) {
        self.ignoring.note_path(path, global, cx.store());
        let need = self.find_need(path, global, cx);
        let is_settled = need.is_none();
        self.ignoring.note_need(path, !is_settled, cx);
        let needed = self.work.needs(path);
        let have = need.and_then(|_| cx.store().installed(path));
        let unaccepted = (have.as_ref())
            .and_then(|have| global.unaccepted(path, have, &self.unaccepted.lost_here, cx.store()));
        self.unaccepted.note(path, unaccepted, &mut self.work);
        let is_doomed = matches!(need, Some(Need::Remove { .. })) && global.replica.mode.receives();
        let doomed = have.as_ref().filter(|_| is_doomed && unaccepted.is_none());
        self.leftovers.note(path, doomed, &mut self.work, cx.store());
        let is_held = self.unaccepted.holds(path) || self.leftovers.contains(path);
        let is_outdated = have.is_some() && !is_held;
        self.outdated
            .note(path, is_outdated && matches!(need, Some(Need::Put { .. })));
        match (have, unaccepted) {
            (Some(have), Some(Unaccepted::Repeat { .. })) => self.wait_to_claim(path, have, cx),
            (Some(have), _) if global.may_claim(path, &have, cx.store()) => {
                self.wait_to_claim(path, have, cx);
            }
            _ if is_held => self.set_need(path, need.map(Need::without_content), cx),
            _ => self.set_need(path, need, cx),
        }
        if needed && !self.work.needs(path) {
            self.update_dirs_above(path, global, cx);
        }
        let (followers, deps) = self.split_followers();
        followers.check(path, is_settled, deps, global, cx);
        if let Some(from) = self.unpublished.take_returned(path, cx.store()) {
            self.update_need(&from, global, cx);
        }
    }

    fn find_need(&mut self, path: &RelPath, global: &GlobalState, cx: &mut Context<'_>) -> Option<Need> {
        let want = global.want(path, cx.store());
        // A joining device reads deletions that were settled long ago.
        let is_implied =
            want.as_ref().is_some_and(|it| it.dot.is_none()) && !self.unpublished.is_first_sync();
        super::revived::note(&mut self.revived, path, is_implied, cx);
        if want.is_none() && self.unpublished.forget_held_deletion(path, cx.store()) {
            self.record_installed(path, None, cx);
        }
        let have = cx.store().installed(path);
        let is_due = |row| taken_back::is_due(path, row, global, cx.store());
        let ignored = self.ignoring.is_ignored(path, want.as_ref(), have.as_ref());
        let receives = global.replica.mode.receives();
        match (want, have) {
            (_, have) if ignored && !have.iter().any(is_due) => {
                self.overtaken
                    .extend(withdrawing::overtaken(path, global, cx.store()).map(|_| path.clone()));
                if let Some(have) = have.filter(|have| !have.is_set_aside()) {
                    if let Some(job) = global.give_bits_back(path, &have, cx.store()) {
                        self.work.installs_mut().add_unrecorded(job);
                    }
                    self.record_installed(path, Some(have.set_aside()), cx);
                }
                None
            }
            (want, Some(have)) if have.fingerprint == WITHHELD => {
                self.follow_withheld(path, want, cx);
                None
            }
            (None, None) => None,
            (Some(want), have)
                if self
                    .selection
                    .skips(path, &want, have.as_ref(), global, cx.store()) =>
            {
                None
            }
            (None, Some(_)) if self.unpublished.guard().holds(path) => None,
            // The user put this file at the path of a conflict copy that this device may not discard. The copy was removed, so
            // the file can stay.
            (None, Some(have)) if path.is_own() && have.copy_of.is_none() => {
                self.record_installed(path, None, cx);
                None
            }
            (None, Some(have)) => Some(Need::Remove {
                content: have.entry.node.content(),
            }),
            (Some(want), Some(have)) if want.is_met_by_installed(&have) => {
                self.adopt(path, &want, have, &global.replica, cx);
                self.orphans.extend(
                    want.copy_of
                        .filter(|origin| !global.locks.above(origin).is_empty()),
                );
                None
            }
            (Some(want), Some(have))
                if want.is_but_for_date(&have.entry) && (!receives || self.work.needs_below(path)) =>
            {
                None
            }
            // An implied directory is created by the installs below it. Created on its own, it would reappear while a user
            // deletes it file by file.
            (Some(want), None) if want.dot.is_none() => None,
            (Some(want), have) => {
                let same = have.is_some_and(|have| have.entry.node == want.entry.node);
                let bytes = if same || !receives {
                    0
                } else {
                    want.entry.node.size()
                };
                let content = want.content().filter(|_| bytes > 0);
                Some(Need::Put { bytes, content })
            }
        }
    }

    /// Records the installed entry as being of the wanted versions.
    ///
    /// Exception: a conflict copy is not recorded as a version with the same bytes that this device's user made elsewhere. The
    /// user may have moved the copy there, and the deletion here, not reported yet, would then discard the new version.
    fn adopt(
        &mut self,
        path: &RelPath,
        want: &Want,
        have: Installed,
        replica: &Replica,
        cx: &mut Context<'_>,
    ) {
        let made_here = |dot: &Dot| replica.is_own(dot.device) && !have.dots.contains(dot);
        if have.copy_of.is_some() && want.copy_of.is_some() && want.dots.iter().any(made_here) {
            return;
        }
        if have.dots != want.dots || have.copy_of != want.copy_of {
            let installed = Installed {
                dots: want.dots.clone(),
                copy_of: want.copy_of.clone(),
                ..have
            };
            self.record_installed(path, Some(installed), cx);
        }
    }

    /// Records the installed entry of a path, and updates the path's need.
    pub(in crate::engine) fn replace_row(
        &mut self,
        path: &RelPath,
        row: Option<Installed>,
        global: &GlobalState,
        cx: &mut Context<'_>,
    ) {
        self.record_installed(path, row, cx);
        self.update_need(path, global, cx);
    }

    /// Records the installed entry of a path, and updates the counts.
    pub(in crate::engine) fn record_installed(
        &mut self,
        path: &RelPath,
        installed: Option<Installed>,
        cx: &mut Context<'_>,
    ) {
        if let Some(row) = &installed {
            self.vanished.note_recorded(row);
            self.local_only.remove(path);
            self.ignoring.note_installed(path, row);
            self.ignoring.seen(path);
        }
        let old = cx.store().installed(path);
        let dir_inode = |row: &Option<Installed>| {
            Some(
                row.as_ref()
                    .filter(|row| row.entry.node.is_dir())?
                    .fingerprint
                    .ino,
            )
        };
        if dir_inode(&installed).is_some_and(|ino| Some(ino) != dir_inode(&old)) {
            self.renames.note_recorded_dir(path, cx);
        }
        let count = |i: &Option<Installed>| u64::from(i.is_some());
        let copies = |i: &Option<Installed>| u64::from(i.as_ref().is_some_and(|i| i.copy_of.is_some()));
        self.installed_count =
            self.installed_count + count(&installed) - count(&old).min(self.installed_count);
        self.copies_count = self.copies_count + copies(&installed) - copies(&old).min(self.copies_count);
        for known in [&old, &installed].into_iter().flatten() {
            self.work.may_be_here(known.entry.node.content());
        }
        let content = |known: &Option<Installed>| known.as_ref().and_then(|known| known.entry.node.content());
        if content(&old) != content(&installed) {
            self.work.note_replaced(path);
        }
        self.scrub.note_installed(path, old.as_ref(), installed.as_ref());
        cx.pending.set_installed(path, installed);
    }

    /// Records an observed entry as being of no version. It is replaced by whatever is wanted at its path.
    pub(in crate::engine) fn record_unversioned(
        &mut self,
        path: &RelPath,
        after: &Observed,
        cx: &mut Context<'_>,
    ) {
        let installed = Installed {
            entry: after.entry.clone(),
            fingerprint: after.fingerprint,
            dots: Vec::new(),
            copy_of: None,
        };
        self.record_installed(path, Some(installed), cx);
    }

    /// Records the need of a path, or that it has none.
    fn set_need(&mut self, path: &RelPath, need: Option<Need>, cx: &mut Context<'_>) {
        let needed = need.is_some();
        if !needed {
            self.selection.settled(path);
            self.ignoring.seen(path);
        }
        for dir in self.mass.forget(path) {
            self.work.resume(&dir);
        }
        if self.work.set(path, need) != needed {
            cx.pending.set_need(path, needed);
        }
    }

    /// Updates the directories above a path that needs nothing any more, since they may have waited for it with their dates.
    pub(super) fn update_dirs_above(&mut self, path: &RelPath, global: &GlobalState, cx: &mut Context<'_>) {
        for dir in path.ancestors() {
            if self.work.needs(&dir) || self.work.needs_below(&dir) {
                break;
            }
            let want = global
                .want(&dir, cx.store())
                .filter(|want| want.entry.mtime_ns != 0);
            if want.is_some() {
                self.update_need(&dir, global, cx);
            }
        }
    }

    /// Keeps the row of a withheld companion equal to the ledger, so that nothing is fetched or installed for it.
    fn follow_withheld(&mut self, path: &RelPath, want: Option<Want>, cx: &mut Context<'_>) {
        let row = want.map(|want| Installed {
            entry: want.entry,
            fingerprint: WITHHELD,
            dots: want.dots,
            copy_of: want.copy_of,
        });
        self.work
            .temp_files_mut()
            .discard(row.as_ref().and_then(|row| row.entry.node.content()));
        self.record_installed(path, row, cx);
        // The scanner checks that the path is still a companion's, and reports a log that is missing here.
        cx.emit(Output::Rescan(vec![path.clone()]));
    }
}
