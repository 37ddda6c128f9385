//! The mass-change guard: when one device deletes or rewrites many files, the others keep their copies until a user answers
//! (docs/internals/mass-changes.md).
//!
//! Every device derives the same mass change from the ledger: [`tracker`] splits a log into [`burst`]s, and [`selection`]
//! separates the mass change from unrelated work. A selected change is *pending* while it determines its path and no
//! [`answer`] covers it. Only pending changes are held, and [`restore`] publishes exactly their inverse.

mod answer;
mod burst;
pub(in crate::engine) mod change;
mod generated;
pub(in crate::engine) mod refetch;
mod relocation;
mod report;
pub(in crate::engine) mod restore;
mod selection;
mod tracker;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use self::burst::WINDOW_MS;
use self::change::{Change, Effect, Kind};
use self::refetch::Refetch;
use self::relocation::relocate;
use self::restore::Restoring;
use self::tracker::{Bounds, Tracker, decode_legacy};
use crate::engine::context::path_map::below;
use crate::engine::context::{Context, Store};
use crate::engine::folder::{Folder, Phase};
use crate::engine::io::{CommandError, CommandId, MassChange, Output, RestoreReport};
use crate::engine::merge::Merge;
use crate::fold::Version;
use crate::ids::{DeviceId, Dot, ShortId};
use crate::ledger::{Item, VerifiedEvent};
use crate::rel_path::RelPath;
use crate::time::BootInstant;
use crate::tree::Installed;

/// Setting: the bounds of the bursts; see [`tracker`].
const BURSTS: &str = "mass_bursts";
/// Setting of release a19c34f, which is converted at the first start.
const LEGACY: &str = "mass_changes";
/// The number of paths that the status names for each device.
const MAX_EXAMPLES: usize = 5;
/// The age up to which a joining device takes over a mass change that nobody has answered.
const RECENT_MS: u64 = 7 * 24 * 3_600 * 1_000;
/// The delay of a deferred evaluation for each change in its burst: several times the cost of evaluating it.
const DELAY_PER_CHANGE: Duration = Duration::from_micros(100);

/// The state of the guard.
#[derive(Debug, Default)]
pub(in crate::engine) struct MassChanges {
    /// The number of changes that is always allowed; `None` turns the guard off.
    limit: Option<usize>,
    stored: BTreeMap<ShortId, Bounds>,
    has_legacy_setting: bool,
    is_recovered: bool,
    trackers: BTreeMap<ShortId, Tracker>,
    /// When to evaluate the bursts that were too large to evaluate after their last event.
    pub(in crate::engine) evaluate_at: Option<BootInstant>,
    /// When a mass change last grew.
    pub(in crate::engine) grew_at: Option<BootInstant>,
    /// The files with a pending change, by log.
    pending: BTreeMap<ShortId, BTreeMap<RelPath, Kind>>,
    /// Whether all of `pending` is out of date.
    selection_changed: bool,
    /// Paths for which `pending` may be out of date.
    dirty: BTreeSet<RelPath>,
    /// Paths whose install is held here.
    waiting: BTreeMap<RelPath, ()>,
    /// Deletions that the user confirmed to the local guard, and when that expires.
    pub(in crate::engine) confirmed: Option<(BTreeSet<RelPath>, BootInstant)>,
    pub(in crate::engine) restoring: Option<Restoring>,
    pub(in crate::engine) refetches: Vec<Refetch>,
    /// Restores that members with release a19c34f asked for, with the number of events that each covers.
    pub(in crate::engine) requested: BTreeMap<DeviceId, u64>,
    pub(in crate::engine) reports: BTreeMap<CommandId, RestoreReport>,
}

impl MassChanges {
    pub(in crate::engine) fn new(limit: Option<usize>, settings: &BTreeMap<String, Vec<u8>>) -> Self {
        let setting = |name| settings.get(name).map_or(&[][..], Vec::as_slice);
        let mut stored = tracker::decode(setting(BURSTS));
        stored.extend(decode_legacy(setting(LEGACY)));
        Self {
            limit,
            stored,
            has_legacy_setting: settings.contains_key(LEGACY),
            ..Self::default()
        }
    }

    /// Sets the number of changes that is always allowed; `None` allows all, including those that are held.
    pub(in crate::engine) const fn set_limit(&mut self, limit: Option<usize>) {
        self.limit = limit;
        self.selection_changed = true;
    }

    /// Drops everything that belongs to the group that was left.
    pub(in crate::engine) fn clear(&mut self, cx: &mut Context<'_>) {
        if let Some(run) = &self.restoring {
            run.reply(Err(CommandError::NoGroup), cx);
        }
        for run in &self.refetches {
            cx.emit(Output::Reply {
                id: run.command,
                reply: Err(CommandError::NoGroup),
            });
        }
        *self = Self {
            limit: self.limit,
            is_recovered: true,
            ..Self::default()
        };
    }

    /// Rebuilds the bursts of the previous run, unless that is done.
    pub(in crate::engine) fn recover(&mut self, merge: &Merge, cx: &mut Context<'_>) {
        if std::mem::replace(&mut self.is_recovered, true) {
            return;
        }
        for (name, bounds) in &self.stored {
            if let Some((log, limit)) = merge.replica.logs.get(name).zip(self.limit) {
                self.trackers
                    .insert(*name, Tracker::replay(bounds, log, limit, cx.store()));
            }
        }
        if std::mem::take(&mut self.has_legacy_setting) {
            cx.pending.set_setting(LEGACY, None);
            cx.pending.set_setting(BURSTS, tracker::encode(&self.stored));
        }
        self.selection_changed = true;
    }

    fn save(&mut self, cx: &mut Context<'_>) {
        let bounds = self
            .trackers
            .iter()
            .map(|(log, tracker)| (*log, tracker.bounds()));
        let bounds = bounds.filter(|(_, bounds)| !bounds.bursts.is_empty()).collect();
        if self.stored != bounds {
            cx.pending.set_setting(BURSTS, tracker::encode(&bounds));
            self.stored = bounds;
        }
    }

    pub(in crate::engine) fn deadline(&self) -> Option<(BootInstant, &'static str)> {
        let evaluate = self.evaluate_at.map(|at| (at, "evaluate a mass change"));
        let restore = self.restoring.as_ref().and_then(|run| run.wake_at);
        let refetches = self.refetches.iter().filter_map(|run| run.give_up_at);
        evaluate
            .into_iter()
            .chain(refetches.map(|at| (at, "report files that did not come back")))
            .chain(restore.map(|at| (at, "continue a restore")))
            .min()
    }

    /// Ends the wait of a path whose need has changed. Returns the directories that waited only for it.
    pub(in crate::engine) fn forget(&mut self, path: &RelPath) -> Vec<RelPath> {
        self.mark_dirty(path);
        self.stop_waiting(path)
    }

    fn stop_waiting(&mut self, path: &RelPath) -> Vec<RelPath> {
        let mut free = Vec::new();
        if self.waiting.remove(path).is_some() {
            for dir in path.ancestors() {
                if below(&self.waiting, &dir).next().is_some() {
                    break;
                }
                free.extend(self.waiting.remove(&dir).map(|()| dir));
            }
        }
        free
    }

    fn mark_dirty(&mut self, path: &RelPath) {
        if self
            .trackers
            .values()
            .any(|tracker| tracker.relocated.changes.contains_key(path))
            || self
                .trackers
                .values()
                .flat_map(Tracker::bursts)
                .any(|burst| burst.selected.contains(path))
        {
            self.dirty.insert(path.clone());
        }
    }

    pub(in crate::engine::folder) fn is_waiting(&self, path: &RelPath) -> bool {
        self.waiting.contains_key(path)
    }

    /// Records deletions that the user confirmed to the local guard, so that the other devices need not ask again.
    pub(super) fn note_confirmed(&mut self, paths: BTreeSet<RelPath>, now: BootInstant) {
        self.confirmed = Some((paths, now.after(Duration::from_millis(WINDOW_MS))));
    }

    /// Runs the deferred evaluations.
    pub(in crate::engine) fn evaluate(&mut self, store: Store<'_>) {
        self.evaluate_at = None;
        let Some(limit) = self.limit else { return };
        for tracker in self.trackers.values_mut() {
            self.selection_changed |= tracker.open.evaluate(limit, store);
        }
    }

    /// Returns whether a version of a path is part of an unanswered mass change.
    fn is_mass(&self, path: &RelPath, dot: Dot) -> bool {
        let tracker = self.trackers.get(&dot.device);
        (tracker.and_then(|tracker| tracker.change(path))).is_some_and(|change| change.first == dot)
    }

    fn effect(&self, change: &Change, path: &RelPath, store: Store<'_>) -> Effect {
        change.effect(path, |dot| self.is_mass(path, dot), store)
    }

    /// Returns a log's pending change of a file or directory, with the entry to restore as `before`.
    pub(in crate::engine) fn current(
        &self,
        log: ShortId,
        path: &RelPath,
        store: Store<'_>,
    ) -> Option<Change> {
        let change = self.trackers.get(&log)?.change(path);
        let mut change = change.filter(|change| self.effect(change, path, store) == Effect::Current)?;
        let state = store.path_state(path).unwrap_or_default();
        if let Some(edit) = change.beaten_edit(&state, |dot| self.is_mass(path, dot)) {
            (change.before, change.before_path) = (edit, path.clone());
        }
        Some(change)
    }

    pub(in crate::engine) fn trackers_of(
        &self,
        device: DeviceId,
        merge: &Merge,
    ) -> impl Iterator<Item = (ShortId, &Tracker)> {
        let logs = merge
            .replica
            .logs
            .values()
            .filter(move |log| log.author == device);
        logs.filter_map(|log| Some((log.name, self.trackers.get(&log.name)?)))
    }

    pub(in crate::engine) fn pending_of(
        &self,
        device: DeviceId,
        merge: &Merge,
    ) -> impl Iterator<Item = (ShortId, &RelPath, Kind)> {
        self.trackers_of(device, merge).flat_map(|(log, _)| {
            let files = self.pending.get(&log).into_iter().flatten();
            files.map(move |(path, kind)| (log, path, *kind))
        })
    }

    /// Returns whether a file's change is pending, or follows a mass change and has not been evaluated yet.
    fn holds(&self, path: &RelPath) -> bool {
        self.pending.values().any(|files| files.contains_key(path))
            || self
                .trackers
                .values()
                .flat_map(Tracker::bursts)
                .any(|burst| burst.unevaluated.contains(path))
    }

    /// Returns whether a pending rewrite was moved to a path, while this device still holds the former file at the old one.
    fn holds_source_of(&self, path: &RelPath, store: Store<'_>) -> bool {
        let mut moved = (self.trackers.values()).filter_map(|tracker| tracker.relocated.changes.get(path));
        moved.any(|change| {
            let held = store.installed(&change.before_path);
            held.is_some_and(|held| held.entry.node == change.before.node)
        })
    }

    /// Returns whether an unanswered mass change replaced this file's content at some path.
    fn endangers(&self, have: &Installed) -> bool {
        let logs = self.pending.iter().filter(|(_, files)| !files.is_empty());
        let mut bursts = logs
            .filter_map(|(log, _)| self.trackers.get(log))
            .flat_map(Tracker::bursts);
        have.entry
            .node
            .content()
            .is_some_and(|content| bursts.any(|burst| burst.lost.contains(&content)))
    }

    /// Returns whether a file's rewrite awaits an answer, as of the last applied event.
    pub(super) fn is_rewrite_pending(&self, path: &RelPath, store: Store<'_>) -> bool {
        let mut changes = self
            .trackers
            .keys()
            .filter_map(|log| self.current(*log, path, store));
        changes.any(|change| change.kind == Kind::Rewrite && !change.before.node.is_dir())
    }

    /// Returns whether the change of a path is part of a mass change that no user has answered, or may turn out to be.
    pub(super) fn is_unanswered(&self, path: &RelPath) -> bool {
        self.holds(path)
            || self
                .trackers
                .values()
                .any(|tracker| tracker.change(path).is_some())
    }

    fn update_pending(&mut self, path: &RelPath, store: Store<'_>) {
        for log in self.trackers.keys() {
            let change = self
                .current(*log, path, store)
                .filter(|change| !change.before.node.is_dir());
            let files = self.pending.entry(*log).or_default();
            match change {
                Some(change) => files.insert(path.clone(), change.kind),
                None => files.remove(path),
            };
        }
    }

    /// Recomputes all pending changes, and drops the closed bursts that have none.
    fn rebuild_pending(&mut self, store: Store<'_>) {
        if self.limit.is_none() {
            self.trackers.clear();
        }
        self.pending.clear();
        let bursts = self.trackers.values().flat_map(Tracker::bursts);
        let relocated = self
            .trackers
            .values()
            .flat_map(|tracker| tracker.relocated.changes.keys());
        let paths: Vec<RelPath> = bursts
            .flat_map(|burst| &burst.selected)
            .chain(relocated)
            .cloned()
            .collect();
        for path in &paths {
            self.update_pending(path, store);
        }
        // A restore in progress still needs the directories of its bursts.
        for (log, tracker) in self.trackers.iter_mut().filter(|_| self.restoring.is_none()) {
            let is_pending = |path: &RelPath| {
                self.pending
                    .get(log)
                    .is_some_and(|files| files.contains_key(path))
            };
            if !tracker.relocated.changes.keys().any(is_pending) {
                tracker
                    .closed
                    .retain(|(burst, _)| burst.selected.iter().any(is_pending));
            }
        }
    }
}

impl Folder {
    /// Updates the pending changes, and resumes the installs that are no longer held.
    pub(in crate::engine) fn update_holds(&mut self, merge: &Merge, cx: &mut Context<'_>) {
        let dirty = std::mem::take(&mut self.mass.dirty);
        if std::mem::take(&mut self.mass.selection_changed) {
            relocate(
                &mut self.mass.trackers,
                &self.local.dir_moves,
                &merge.replica,
                cx.store(),
            );
            self.mass.rebuild_pending(cx.store());
            self.mass.save(cx);
        } else {
            let questions =
                |mass: &MassChanges| mass.pending.values().filter(|files| !files.is_empty()).count();
            let before = questions(&self.mass);
            for path in dirty {
                self.mass.update_pending(&path, cx.store());
                if self.mass.is_waiting(&path) {
                    for path in self.mass.stop_waiting(&path).into_iter().chain([path]) {
                        self.work.let_go(&path);
                    }
                }
            }
            if questions(&self.mass) == before {
                return;
            }
        }
        // The scheduler holds again whatever is still pending.
        for path in std::mem::take(&mut self.mass.waiting).into_keys() {
            self.work.let_go(&path);
        }
    }

    /// Suspends the install at a path if it would apply a pending change; returns whether it did.
    pub(in crate::engine) fn hold_if_pending(
        &mut self,
        path: &RelPath,
        have: Option<&Installed>,
        store: Store<'_>,
    ) -> bool {
        let is_guarded = match have {
            None => {
                self.mass.holds(path)
                    && (!self.local.dir_moves.vacated(path, store).is_empty()
                        || self.mass.holds_source_of(path, store))
            }
            Some(have) if have.copy_of.is_some() => false,
            Some(have) if have.entry.node.is_dir() => below(&self.mass.waiting, path).next().is_some(),
            // A file in a moved directory may be the last copy of one whose change is pending under the new name.
            Some(have) => {
                self.mass.holds(path) || (self.local.dir_moves.covers(path) && self.mass.endangers(have))
            }
        };
        let is_held = is_guarded && {
            let state = store.path_state(path).unwrap_or_default();
            state.winner().and_then(Version::node) != have.map(|have| &have.entry.node)
        };
        if is_held {
            self.work.hold_back(path);
            self.mass.waiting.insert(path.clone(), ());
        }
        is_held
    }

    /// Returns the mass changes that await an answer.
    pub(in crate::engine) fn mass_changes(&self, merge: &Merge) -> Vec<MassChange> {
        let changes = self.mass.pending.iter().filter(|(_, files)| !files.is_empty());
        let changes = changes.filter_map(|(log, files)| {
            Some(MassChange {
                device: merge.replica.logs.get(log)?.author,
                count: files.len() as u64,
                examples: files.keys().take(MAX_EXAMPLES).cloned().collect(),
            })
        });
        changes.collect()
    }

    /// Passes a work event of `log` to the guard, after it was applied to the fold.
    pub(in crate::engine) fn track_mass_changes(
        &mut self,
        event: &VerifiedEvent,
        log: ShortId,
        merge: &Merge,
        cx: &mut Context<'_>,
    ) {
        let Some(limit) = self.mass.limit else {
            return;
        };
        let group = merge.replica.group.as_ref();
        let is_alone = group.is_none_or(|group| group.members().count() < 2);
        // The history from before a device joined may contain mass changes that nobody was asked about.
        let is_history = self.phase == Phase::CatchingUp
            && self.installed_count == 0
            && merge.replica.rebuild.is_none()
            && (cx.now.wall_ms.saturating_sub(event.header.hlc.wall_ms()) > RECENT_MS
                || group.is_none_or(|group| !group.had_second_device(event.header.hlc)));
        let mass = &mut self.mass;
        if mass.trackers.contains_key(&log) || !(is_alone || is_history) {
            let tracker = mass.trackers.entry(log).or_default();
            let changed = tracker.add(event, log, limit, cx.store());
            let is_deferred = !tracker.open.unevaluated.is_empty();
            if is_deferred {
                let count = u32::try_from(tracker.open.changes.len()).unwrap_or(u32::MAX);
                mass.evaluate_at
                    .get_or_insert(cx.now.boot.after(DELAY_PER_CHANGE * count));
            }
            if tracker
                .open
                .last_selected
                .is_some_and(|(_, seq)| is_deferred || seq == event.header.seq)
            {
                mass.grew_at = Some(cx.now.boot);
            }
            mass.selection_changed |= changed;
        }
        event
            .body
            .items
            .iter()
            .filter_map(Item::path)
            .for_each(|path| mass.mark_dirty(path));
        let is_relocated = |path: &RelPath| {
            let mut trackers = mass.trackers.values();
            trackers.any(|tracker| tracker.relocated.old_paths.contains(path))
        };
        let mut paths = event.body.items.iter().filter_map(Item::path);
        mass.selection_changed |=
            !mass.pending.is_empty() && (!event.dir_moves().is_empty() || paths.any(is_relocated));
        self.apply_answers(event, log, limit, merge, cx);
        self.mass.save(cx);
    }
}
