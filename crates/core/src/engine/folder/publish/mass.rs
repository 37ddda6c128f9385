//! The mass-change guard (docs/internals/mass-changes.md).
//!
//! A [`burst`] collects the contents that one log removed from the tree, and [`selection`] separates a mass change from unrelated
//! work. Every mass change gets a [`listing`]. If it has no [`excuse`], a [`tracker`] also makes it a question: its [`losses`] are
//! held until an [`answer`] covers them. [`restore`] publishes exactly their inverse.

mod answer;
mod burst;
pub(in crate::engine) mod change;
mod excuse;
mod listing;
pub(in crate::engine) mod losses;
pub(in crate::engine) mod refetch;
mod relocation;
pub(in crate::engine) mod restore;
mod selection;
mod tracker;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use self::burst::{Burst, WINDOW_MS};
use self::change::Kind;
use self::listing::{LISTED_MS, Listings};
use self::losses::Losses;
use self::refetch::Refetch;
use self::restore::Restoring;
use self::tracker::{OPEN, Tracker, decode_rows, encode_rows, rows};
use crate::engine::context::path_map::below;
use crate::engine::context::{Context, Store};
use crate::engine::folder::Folder;
use crate::engine::folder::run_state::Phase;
use crate::engine::io::{CommandError, CommandId, DELETE_GUARD, MassChange, RestoreReport};
use crate::engine::merge::Merge;
use crate::engine::replica::Replica;
use crate::fold::Version;
use crate::ids::{DeviceId, ShortId};
use crate::ledger::{Item, VerifiedEvent};
use crate::rel_path::RelPath;
use crate::time::BootInstant;
use crate::tree::Installed;

/// The settings with the bounds of the bursts, with the listings, and with the holds of release a19c34f.
const STORED: [&str; 3] = ["mass_bursts", "mass_listings", "mass_changes"];
/// The number of paths that the status names for each device.
const MAX_EXAMPLES: usize = 5;
/// The delay of a deferred evaluation for each change in its burst: several times the cost of evaluating it.
const DELAY_PER_CHANGE: Duration = Duration::from_micros(100);

/// What a burst reads.
#[derive(Clone, Copy)]
struct Env<'a> {
    limit: usize,
    replica: &'a Replica,
    store: Store<'a>,
}

impl<'a> Env<'a> {
    fn new(limit: Option<usize>, merge: &'a Merge, store: Store<'a>) -> Self {
        let (limit, replica) = (limit.unwrap_or(DELETE_GUARD), &merge.replica);
        Self {
            limit,
            replica,
            store,
        }
    }
}

/// The state of the guard.
#[derive(Debug, Default)]
pub(in crate::engine) struct MassChanges {
    /// The number of changes that is always allowed; `None` turns the questions off.
    pub(in crate::engine) limit: Option<usize>,
    /// The values of [`STORED`].
    stored: [Option<Vec<u8>>; 3],
    is_recovered: bool,
    /// The changes that await an answer.
    pub(in crate::engine) held: Losses,
    pub(in crate::engine) listings: BTreeMap<ShortId, Listings>,
    /// When to evaluate the bursts that were not evaluated after their last event.
    pub(in crate::engine) evaluate_at: Option<BootInstant>,
    /// When a held change last grew.
    pub(in crate::engine) grew_at: Option<BootInstant>,
    /// Whether all of `held` is out of date, and otherwise the paths for which it may be.
    selection_changed: bool,
    dirty: BTreeSet<RelPath>,
    /// Paths whose install is held here.
    pub(in crate::engine) waiting: BTreeMap<RelPath, ()>,
    /// Locally changed files that git can recreate.
    pub(in crate::engine) tracked: BTreeSet<RelPath>,
    /// Deletions by this device that need no further answer, and when that expires.
    pub(in crate::engine) confirmed: Option<(BTreeSet<RelPath>, BootInstant)>,
    pub(in crate::engine) restoring: Option<Restoring>,
    /// The listed change that is being restored, unless the held ones are.
    pub(in crate::engine) undoing: Option<Losses>,
    pub(in crate::engine) refetches: Vec<Refetch>,
    /// Restores that members with release a19c34f asked for, with the number of events that each covers.
    pub(in crate::engine) requested: BTreeMap<DeviceId, u64>,
    pub(in crate::engine) reports: BTreeMap<CommandId, RestoreReport>,
}

impl MassChanges {
    pub(in crate::engine) fn new(limit: Option<usize>, settings: &BTreeMap<String, Vec<u8>>) -> Self {
        let stored = STORED.map(|name| settings.get(name).cloned());
        Self {
            limit,
            stored,
            ..Self::default()
        }
    }

    /// Sets the number of changes that is always allowed; `None` allows all, including those that are held.
    pub(in crate::engine) const fn set_limit(&mut self, limit: Option<usize>) {
        (self.limit, self.selection_changed) = (limit, true);
    }

    /// Drops everything that belongs to the group that was left.
    pub(in crate::engine) fn clear(&mut self, cx: &mut Context<'_>) {
        let old = std::mem::take(self);
        (self.limit, self.is_recovered) = (old.limit, true);
        let refetches = old.refetches.iter().map(|run| run.command);
        for id in refetches.chain(old.restoring.and_then(|run| run.command)) {
            cx.reply(id, Err(CommandError::NoGroup));
        }
    }

    /// Rebuilds the bursts of the previous run, unless that is done.
    pub(in crate::engine) fn recover(&mut self, merge: &Merge, cx: &Context<'_>) {
        if std::mem::replace(&mut self.is_recovered, true) {
            return;
        }
        let (env, logs) = (Env::new(self.limit, merge, cx.store()), &merge.replica.logs);
        let [bursts, listings, legacy] = self.stored.each_ref().map(|it| it.as_deref().unwrap_or_default());
        let legacy = rows(legacy).map(|(log, [from, _count])| (log, [from, OPEN, 0]));
        for (name, bounds) in decode_rows(bursts).chain(legacy) {
            if let Some(log) = logs.get(&name) {
                self.held
                    .trackers
                    .entry(name)
                    .or_default()
                    .replay(bounds, log, env);
            }
        }
        for (name, (start, all)) in listing::decode(listings) {
            let size = logs.get(&name).map_or(0, crate::ledger::LogState::size);
            let mut listings = Listings::replay(all, name, (start, size), env);
            listings.record(cx.now.wall_ms);
            self.listings.insert(name, listings);
        }
        self.selection_changed = true;
    }

    fn save(&mut self, cx: &mut Context<'_>) {
        let trackers = self.held.trackers.iter();
        let bursts = trackers.flat_map(|(log, tracker)| tracker.bounds().map(|bounds| (*log, bounds)));
        let values = [encode_rows(bursts), listing::encode(&self.listings), None];
        for ((name, value), stored) in STORED.into_iter().zip(values).zip(&mut self.stored) {
            if *stored != value {
                stored.clone_from(&value);
                cx.pending.set_setting(name, value);
            }
        }
    }

    pub(in crate::engine) fn deadline(&self) -> Option<(BootInstant, &'static str)> {
        let evaluate = self.evaluate_at.map(|at| (at, "evaluate a mass change"));
        let restore = self.restoring.as_ref().and_then(|run| run.wake_at);
        let refetches = self.refetches.iter().filter_map(|run| run.give_up_at);
        let refetches = refetches.map(|at| (at, "report files that did not come back"));
        refetches
            .chain(evaluate)
            .chain(restore.map(|at| (at, "continue a restore")))
            .min()
    }

    /// Returns the changes that the restore in progress undoes.
    pub(in crate::engine) fn target(&self) -> &Losses {
        self.undoing.as_ref().unwrap_or(&self.held)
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
        let is_moved_here = |tracker: &Tracker| tracker.relocated.changes.contains_key(path);
        if self.held.trackers.values().any(is_moved_here)
            || self.bursts().any(|it| it.selected.contains(path))
        {
            self.dirty.insert(path.clone());
        }
    }

    /// Returns whether it is known which changes are held.
    pub(in crate::engine) fn is_evaluated(&self) -> bool {
        self.held.trackers.values().all(|it| it.open.deferred() == 0)
    }

    fn bursts(&self) -> impl Iterator<Item = &Burst> {
        self.held.trackers.values().flat_map(Tracker::bursts)
    }

    pub(in crate::engine::folder) fn is_waiting(&self, path: &RelPath) -> bool {
        self.waiting.contains_key(path)
    }

    /// Records deletions by this device that the other devices need not ask about.
    pub(in crate::engine) fn note_confirmed(&mut self, paths: BTreeSet<RelPath>, now: BootInstant) {
        self.confirmed = Some((paths, now.after(Duration::from_millis(WINDOW_MS))));
    }

    /// Runs the deferred evaluations.
    pub(in crate::engine) fn evaluate(&mut self, merge: &Merge, cx: &mut Context<'_>) {
        self.evaluate_at = None;
        let env = Env::new(self.limit, merge, cx.store());
        for tracker in self.held.trackers.values_mut() {
            self.selection_changed |= tracker.open.evaluate(env);
        }
        self.listings
            .values_mut()
            .for_each(|it| it.evaluate(cx.now.wall_ms, env));
        self.save(cx);
    }

    /// Returns whether a file's change is pending, or follows a mass change and has not been evaluated yet.
    pub(in crate::engine::folder) fn holds(&self, path: &RelPath) -> bool {
        self.held.pending.values().any(|files| files.contains_key(path))
            || self.bursts().any(|burst| burst.unevaluated.contains(path))
    }

    /// Returns whether a file's rewrite awaits an answer, as of the last applied event.
    pub(in crate::engine::folder) fn is_rewrite_pending(&self, path: &RelPath, store: Store<'_>) -> bool {
        let logs = self.held.trackers.keys();
        let mut changes = logs.filter_map(|log| self.held.current(*log, path, store));
        changes.any(|change| change.kind == Kind::Rewrite && !change.before.node.is_dir())
    }

    /// Returns whether the change of a path is part of a mass change that no user has answered, or may turn out to be.
    pub(in crate::engine::folder) fn is_unanswered(&self, path: &RelPath) -> bool {
        self.holds(path) || self.held.trackers.values().any(|it| it.change(path).is_some())
    }
}

impl Folder {
    /// Updates the pending changes, and resumes the installs that are no longer held.
    pub(in crate::engine) fn update_holds(&mut self, merge: &Merge, cx: &mut Context<'_>) {
        let mass = &mut self.mass;
        let (dirty, questions) = (std::mem::take(&mut mass.dirty), mass.held.pending.len());
        if std::mem::take(&mut mass.selection_changed) {
            mass.held.trackers.retain(|_, _| mass.limit.is_some());
            mass.held.rebuild(&self.dir_moves, merge, cx.store());
            // A restore in progress still needs the directories of its bursts.
            for (log, tracker) in mass.held.trackers.iter_mut().filter(|_| mass.restoring.is_none()) {
                let is_pending = |path| mass.held.pending.get(log).is_some_and(|it| it.contains_key(path));
                if !tracker.relocated.changes.keys().any(is_pending) {
                    let files = mass.held.pending.get(log);
                    tracker.closed.retain(|(burst, _)| {
                        files.is_some_and(|it| burst.selected.iter().any(|path| it.contains_key(path)))
                    });
                }
            }
            mass.save(cx);
        } else {
            for path in dirty {
                mass.held.update(&path, cx.store());
                if mass.is_waiting(&path) {
                    for path in mass.stop_waiting(&path).into_iter().chain([path]) {
                        self.work.let_go(&path);
                    }
                }
            }
            if mass.held.pending.len() == questions {
                return;
            }
        }
        // The scheduler holds again whatever is still pending.
        for path in std::mem::take(&mut mass.waiting).into_keys() {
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
        let mass = &self.mass;
        let is_guarded = match have {
            // The former content may still be at the path from which the file was moved.
            None => {
                let mut contents = mass
                    .held
                    .pending
                    .values()
                    .filter_map(|files| files.get(path)?.content);
                contents.any(|content| store.view.path_with_content(&content).is_some())
                    || (mass.holds(path) && !self.dir_moves.vacated(path, store).is_empty())
            }
            Some(have) if have.copy_of.is_some() => false,
            Some(have) if have.entry.node.is_dir() => below(&mass.waiting, path).next().is_some(),
            Some(have) => {
                mass.holds(path)
                    || have
                        .entry
                        .node
                        .content()
                        .is_some_and(|it| mass.held.contents.contains(&it))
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
        let changes = self.mass.held.pending.iter().filter_map(|(log, files)| {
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
        let (group, header, now) = (merge.replica.group.as_ref(), &event.header, cx.now);
        let is_alone = group.is_none_or(|group| group.members().count() < 2);
        // The history from before a device joined may contain mass changes that nobody was asked about.
        let is_history = self.state.phase == Phase::CatchingUp
            && self.installed_count == 0
            && merge.replica.rebuild.is_none()
            && (now.wall_ms.saturating_sub(header.hlc.wall_ms()) > LISTED_MS
                || group.is_none_or(|group| !group.had_second_device(header.hlc)));
        let mass = &mut self.mass;
        let env = Env::new(mass.limit, merge, cx.store());
        if mass.listings.contains_key(&log)
            || mass.held.trackers.contains_key(&log)
            || !(is_alone || is_history)
        {
            let listings = mass.listings.entry(log);
            let listings = listings.or_insert_with(|| Listings::replay(Vec::new(), log, (0, 0), env));
            listings.add(event, log, now.wall_ms, env);
            let mut deferred = listings.window.deferred();
            if mass.limit.is_some() {
                let tracker = mass.held.trackers.entry(log).or_default();
                mass.selection_changed |= tracker.add(event, log, env);
                let open = &tracker.open;
                deferred = deferred.max(open.deferred());
                if open
                    .last_selected
                    .is_some_and(|(_, seq)| open.deferred() > 0 || seq == header.seq)
                {
                    mass.grew_at = Some(now.boot);
                }
            }
            if deferred as usize > env.limit || mass.grew_at == Some(now.boot) {
                mass.evaluate_at
                    .get_or_insert(now.boot.after(DELAY_PER_CHANGE * deferred));
            }
        }
        let paths = || event.body.items.iter().filter_map(Item::path);
        paths().for_each(|path| mass.mark_dirty(path));
        let is_relocated = |path| {
            mass.held
                .trackers
                .values()
                .any(|it| it.relocated.old_paths.contains(path))
        };
        mass.selection_changed |=
            !mass.held.pending.is_empty() && (!event.dir_moves().is_empty() || paths().any(is_relocated));
        mass.apply_answers(event, log, merge, cx.store());
        mass.save(cx);
    }
}
