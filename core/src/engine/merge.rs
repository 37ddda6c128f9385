//! Derives the wanted tree from the versions in the ledger (docs/internals/merge.md): applies items to path states, names
//! conflict copies, and determines what each path needs.

mod bylines;
mod judge;

use std::collections::BTreeSet;
use std::sync::Arc;

use self::bylines::Bylines;
pub use self::judge::version_of;
use super::locks::Locks;
use super::reconcile::Need;
use super::replica::Replica;
use super::{Context, Folder, Notification, Parts, Store};
use crate::file_set::WITHHELD;
use crate::fold::names::{self, Here, Words};
use crate::fold::{PathState, Version, behind};
use crate::ids::{ContentHash, Dot, EventId, ShortId};
use crate::ledger::{Item, LogState, VerifiedEvent};
use crate::rel_path::RelPath;
use crate::tree::{Entry, Installed, Node};

/// The replica and the locks, from which the wanted tree is derived.
#[derive(Debug)]
pub(super) struct Merge {
    pub(super) replica: Replica,
    pub(super) locks: Locks,
    /// Whether the folder's file system keeps modes, so that a file can be made read-only.
    pub(super) keeps_modes: bool,
}

/// A directory that no version describes.
pub(super) const IMPLIED_DIR: Entry = Entry {
    node: Node::Dir,
    mode: 0o755,
    mtime_ns: 0,
};

/// Returns the author of a version.
pub(super) fn author_of(dot: Option<Dot>) -> Option<ShortId> {
    dot.map(|dot| dot.device)
}

/// The entry that is wanted at a path.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Want {
    pub(super) entry: Entry,
    /// The heads with this kind and content; empty for an implied directory.
    pub(super) dots: Vec<Dot>,
    /// The version that was chosen.
    pub(super) dot: Option<Dot>,
    pub(super) copy_of: Option<RelPath>,
}

impl Want {
    /// Returns whether an entry on disk satisfies this.
    pub(super) fn is_met_by(&self, entry: &Entry) -> bool {
        if self.dot.is_none() {
            entry.node.is_dir()
        } else {
            *entry == self.entry || (entry.mtime_ns == 0 && self.is_but_for_date(entry))
        }
    }

    /// Returns whether an installed entry satisfies this.
    pub(super) fn is_met_by_installed(&self, have: &Installed) -> bool {
        let (date, wanted) = (have.entry.mtime_ns, self.entry.mtime_ns);
        // The wanted date was set, but the file system stored another one.
        let has_had_it = date != 0 && self.dot.is_some_and(|dot| have.dots.contains(&dot));
        let has_date = wanted == 0 || date == wanted || has_had_it;
        match self.dot {
            Some(_) if self.entry.node.is_dir() => has_date && self.is_but_for_date(&have.entry),
            _ => self.is_met_by(&have.entry),
        }
    }

    /// Returns whether both are directories that differ at most in their dates.
    pub(super) fn is_but_for_date(&self, entry: &Entry) -> bool {
        self.entry.node.is_dir() && entry.node.is_dir() && entry.mode == self.entry.mode
    }

    pub(super) fn content(&self) -> Option<ContentHash> {
        self.entry.node.content()
    }
}

impl Store<'_> {
    /// Returns the versions of a path among `dots`.
    fn named_versions(self, path: &RelPath, dots: &[Dot]) -> Vec<Version> {
        let version = |dot: &Dot| self.version(path, *dot);
        dots.iter().filter_map(version).collect()
    }

    /// Adds the directories above `path` up to and including the first with a live version: only they can become implied, or
    /// cease to be. A conflict copy with the name of such a directory gets another name.
    fn add_ancestors(self, path: &RelPath, refresh: &mut BTreeSet<RelPath>) {
        for dir in path.ancestors() {
            let live = self.is_live(&dir);
            refresh.insert(dir.clone());
            if live {
                break;
            }
            refresh.extend(self.copy_origin(&dir));
        }
    }

    /// Returns whether something live below `path` prevents the path from having its own entry, because that is no directory.
    fn is_crowded(self, state: &PathState, path: &RelPath) -> bool {
        let dir = state.winner().and_then(Version::node).is_some_and(Node::is_dir);
        !dir && self.has_live_below(path)
    }

    /// Returns the first name of a version's copy that is neither a live path nor another path's copy; the last one contains the
    /// id of the event, so nothing else has it. `named` are the names already given to copies of this path: dots alone do not
    /// distinguish them, since branches of a log have events with the same number.
    fn name_copy(
        self,
        path: &RelPath,
        (dot, event): (Dot, EventId),
        words: Option<&Words>,
        named: &[(RelPath, Dot)],
    ) -> RelPath {
        let is_free = |name: &RelPath| {
            let real = self.is_live(name) || self.has_live_below(name);
            let origin = self.copy_origin(name);
            let taken = named.iter().any(|(other, _)| other == name);
            !real && !taken && origin.is_none_or(|origin| origin == *path)
        };
        let in_words = words.and_then(|words| names::name_in_words(path, words));
        let [plain, short, long] = names::copy_names(path, dot, &event.to_hex());
        let mut preferred = in_words.into_iter().chain([plain, short]);
        preferred.find(is_free).unwrap_or(long)
    }
}

impl Merge {
    /// Applies an authorised item to the state of its path.
    fn apply_item(
        &self,
        event: &VerifiedEvent,
        (dot, log): (Dot, &LogState),
        item: &Item,
        state: &mut PathState,
        cx: &mut Context<'_>,
    ) {
        if let Item::Discard { path, drop } = item {
            state.discard(&cx.store().named_versions(path, drop));
            return;
        }
        let (Some(path), Some(mut version)) = (item.path(), version_of(event, dot, item)) else {
            return;
        };
        let base = cx.store().named_versions(path, &version.base);
        version.standing = self.standing_of(dot, log, path, &state.fences);
        if self.replica.needed_lock(dot, log, path) {
            version.require_lock(&base);
        }
        version.origins = Version::origins_of(version.entry.as_ref(), &base);
        let replaced_by = version.node().and_then(|node| cx.store().replaced(path, node));
        let order = version.order();
        cx.pending.set_version(path, dot, Some(version.clone()));
        let behind = behind(&base, |dot| cx.store().version(path, *dot));
        for node in state.apply(version, &base, &behind, replaced_by).replaced {
            if cx.store().replaced(path, &node).is_none_or(|known| known < order) {
                cx.pending.set_replaced(path, node, Some(order));
            }
        }
    }

    fn rename_copies(
        &self,
        path: &RelPath,
        old: &[(RelPath, Dot)],
        new: &[(RelPath, Dot)],
        affected: &mut BTreeSet<RelPath>,
        (bylines, cx): (&mut Bylines, &mut Context<'_>),
    ) {
        for (name, dot) in old.iter().filter(|copy| !new.contains(copy)) {
            for name in bylines.names_up_to(path, *dot, name, cx.store()) {
                cx.pending.set_copy_name(&name, None);
            }
            affected.insert(name.clone());
        }
        for (name, dot) in new {
            for name in bylines.names_up_to(path, *dot, name, cx.store()) {
                cx.pending.set_copy_name(&name, Some(path.clone()));
            }
            affected.insert(name.clone());
            if !old.iter().any(|(known, _)| known == name) {
                cx.notify(Notification::ConflictCopy {
                    path: name.clone(),
                    origin: path.clone(),
                });
            }
        }
    }

    /// Returns the entry that is wanted at a path.
    pub(super) fn want(&self, path: &RelPath, store: Store<'_>) -> Option<Want> {
        if let Some(want) = self.want_own(path, store) {
            return Some(want);
        }
        let origin = store.copy_origin(path)?;
        let state = store.path_state(&origin)?;
        let (_, dot) = state.shown.iter().find(|(name, _)| name == path)?;
        let entry = state.head(*dot)?.entry.clone()?;
        let dots = state.heads_with(Some(&entry.node));
        Some(Want {
            entry,
            dots,
            dot: Some(*dot),
            copy_of: Some(origin),
        })
    }

    fn want_own(&self, path: &RelPath, store: Store<'_>) -> Option<Want> {
        let state = store.path_state(path).unwrap_or_default();
        let below = store.is_crowded(&state, path);
        match names::resolve(&state, below).here {
            Here::Nothing => None,
            Here::ImpliedDir => Some(Want {
                entry: IMPLIED_DIR,
                dots: Vec::new(),
                dot: None,
                copy_of: None,
            }),
            Here::Version(version) => {
                let mut entry = version.entry.clone()?;
                self.take_write_bits(path, &state, &mut entry);
                let dots = state.heads_with(Some(&entry.node));
                Some(Want {
                    entry,
                    dots,
                    dot: Some(version.dot),
                    copy_of: None,
                })
            }
        }
    }
}

impl Folder {
    /// Names the conflict copies of paths whose heads changed, and of all paths that depend on them.
    pub(super) fn refresh_touched(
        &mut self,
        touched: Vec<(RelPath, bool)>,
        merge: &Merge,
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
            self.refresh(&path, merge, &mut bylines, cx);
        }
    }

    /// Names a path's conflict copies, and updates the needs of the path and of the copies.
    fn refresh(&mut self, path: &RelPath, merge: &Merge, bylines: &mut Bylines, cx: &mut Context<'_>) {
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
                self.merging.copies_changed(path, &state.shown, &shown);
                merge.rename_copies(path, &state.shown, &shown, &mut affected, (bylines, cx));
                let state = PathState {
                    shown,
                    ..Arc::unwrap_or_clone(state)
                };
                cx.pending.set_path_state(path, Some(state));
            }
        }
        for name in affected {
            self.update_need(&name, merge, cx);
        }
    }

    /// Compares the wanted entry of a path with the installed one, and records the difference as a need.
    pub(super) fn update_need(&mut self, path: &RelPath, merge: &Merge, cx: &mut Context<'_>) {
        self.ignoring.note_path(path, merge, cx.store());
        let need = self.find_need(path, merge, cx);
        let is_settled = need.is_none();
        let needed = self.work.needs(path);
        let have = need.and_then(|_| cx.store().installed(path));
        match have {
            Some(have) if merge.may_claim(path, Some(&have), cx.store()) => {
                self.wait_to_claim(path, have, cx);
            }
            _ => self.set_need(path, need, cx),
        }
        if needed && !self.work.needs(path) {
            self.look_at_dates_above(path, merge, cx);
        }
        self.look_after_edit(path, is_settled, merge, cx);
    }

    fn find_need(&mut self, path: &RelPath, merge: &Merge, cx: &mut Context<'_>) -> Option<Need> {
        let want = merge.want(path, cx.store());
        if want.is_none() {
            self.forget_held_deletion(path, cx);
        }
        let have = cx.store().installed(path);
        let ignored = self.is_ignored(path, want.as_ref(), have.as_ref());
        let receives = merge.replica.mode.receives();
        match (want, have) {
            (_, have) if ignored => {
                if let Some(have) = have {
                    self.set_aside(path, have, cx);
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
                    .skips(path, &want, have.as_ref(), merge, cx.store()) =>
            {
                None
            }
            (None, Some(_)) if self.local.holds_deletion(path) => None,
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
                self.adopt(path, &want, have, &merge.replica, cx);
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

    /// Records the installed entry of a path, and updates the counts.
    pub(super) fn record_installed(
        &mut self,
        path: &RelPath,
        installed: Option<Installed>,
        cx: &mut Context<'_>,
    ) {
        if installed.is_some() {
            self.local.forget_local_only(path);
            self.ignoring.seen(path);
        }
        let old = cx.store().installed(path);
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
            self.scrub.findings.installed(path, content(&installed));
        }
        if let Some((old, new)) = old.as_ref().zip(installed.as_ref()) {
            self.ignoring.note_replaced_row(path, old, new, cx.now.boot);
        }
        cx.pending.set_installed(path, installed);
    }

    /// Records the need of a path, or that it has none.
    pub(super) fn set_need(&mut self, path: &RelPath, need: Option<Need>, cx: &mut Context<'_>) {
        let needed = need.is_some();
        if !needed {
            self.selection.settled(path);
            self.ignoring.seen(path);
        }
        for dir in self.mass.forget(path) {
            self.work.let_go(&dir);
        }
        if self.work.set(path, need) != needed {
            cx.pending.set_need(path, needed);
        }
    }
}

impl Parts {
    /// Applies the items of a work event to the paths that its author may write; the author's log already ends with the event.
    /// Items for other paths are recorded as mentions, since the author's rights can change retroactively.
    pub(super) fn apply_work(&mut self, event: &VerifiedEvent, log: &LogState, cx: &mut Context<'_>) {
        let author = event.header.author;
        self.folder.note_edits(event, log, &self.merge.replica);
        let Some(group) = &self.merge.replica.group else {
            return;
        };
        let writable = group.writable_at(&author, log.name, event.header.seq);
        let mut written = BTreeSet::new();
        let mut touched: Vec<(RelPath, bool)> = Vec::new();
        let mut denied: Option<RelPath> = None;
        for (i, item) in (0..).zip(&event.body.items) {
            let dot = Dot {
                device: log.name,
                seq: event.header.seq,
                item: i,
            };
            if let Item::Reviewed { .. } = item {
                continue;
            }
            let Some(path) = item.path() else {
                touched.extend(self.apply_lock_item(event, dot, item, log, cx));
                continue;
            };
            let second = !matches!(item, Item::Discard { .. }) && !written.insert(path.clone());
            let named = self
                .merge
                .replica
                .localize(item, log, event.header.seq, cx.store());
            let Some(item) = named.filter(|_| !second) else {
                continue;
            };
            let may = writable.covers(path);
            if !may || matches!(&item, Item::Discard { .. }) {
                cx.pending.set_mention(path, dot, true);
            }
            if !may {
                denied.get_or_insert_with(|| path.clone());
            }
            if may {
                let mut state = cx.store().path_state_to_change(path);
                let was_live = state.is_live(path);
                self.merge.apply_item(event, (dot, log), &item, &mut state, cx);
                self.folder.note_edit(log, &item, path, &state, cx.store());
                cx.pending.set_path_state(path, Some(state));
                touched.push((path.clone(), was_live));
            }
        }
        if !self.merge.replica.was_applied_before(&event.header) {
            self.folder.follow_renames(event, log, &self.merge, cx);
        }
        self.folder.refresh_touched(touched, &self.merge, cx);
        self.track_mass_changes(event, log.name, cx);
        self.folder.look_behind_moves(event, &self.merge, cx);
        if denied.is_some() && author != self.merge.replica.me {
            cx.notify(Notification::Denied {
                device: author,
                path: denied,
            });
        }
    }
}
