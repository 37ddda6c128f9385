//! The mass-change guard (docs/internals/mass-changes.md).
//!
//! A [`burst`] collects the contents that one log removed from the tree, and separates a mass change from unrelated
//! work. Every mass change gets a [`listing`]. If it has no [`excuse`], a [`tracker`] also makes it a question: its [`losses`] are
//! held until an [`answer`] covers them. [`restore`] publishes exactly their inverse.

mod answer;
mod burst;
mod change;
mod excuse;
mod hold;
mod listing;
mod losses;
mod refetch;
mod relocation;
pub(in crate::engine) mod report;
pub(in crate::engine) mod restore;
mod tracker;
mod window;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use self::burst::Burst;
use self::listing::{LISTED_MS, Listings};
use self::losses::Losses;
use self::refetch::Refetch;
use self::restore::Restoring;
use self::tracker::{OPEN, Tracker, decode_rows, encode_rows, rows};
use self::window::WINDOW_MS;
use super::ignoring::Ignoring;
use super::own_events::{SourceCheck, UNDO};
use super::pace::Pace;
use super::run_state::RunState;
use super::unpublished::Unpublished;
use super::work::Work;
use crate::engine::context::{Context, Store};
use crate::engine::global::GlobalState;
use crate::engine::io::{CommandError, DELETE_GUARD, LookNo};
use crate::engine::replica::Replica;
use crate::engine::replica::dir_moves::DirMoves;
use crate::engine::timers;
use crate::ids::{ContentHash, ShortId};
use crate::ledger::{Item, VerifiedEvent};
use crate::rel_path::RelPath;
use crate::time::BootInstant;

/// The settings with the bounds of the bursts, with the listings, and with the holds of release a19c34f.
const STORED: [&str; 3] = ["mass_bursts", "mass_listings", "mass_changes"];

/// The inputs of a burst.
#[derive(Clone, Copy)]
struct Env<'a> {
    limit: usize,
    replica: &'a Replica,
    store: Store<'a>,
}

impl<'a> Env<'a> {
    fn new(limit: Option<usize>, global: &'a GlobalState, store: Store<'a>) -> Self {
        let (limit, replica) = (limit.unwrap_or(DELETE_GUARD), &global.replica);
        Self {
            limit,
            replica,
            store,
        }
    }
}

/// The other parts that the guard uses.
pub(in crate::engine) struct MassDeps<'a> {
    pub(super) state: &'a RunState,
    pub(super) pace: &'a Pace,
    pub(super) unpublished: &'a Unpublished,
    pub(super) dir_moves: &'a DirMoves,
    pub(super) ignoring: &'a Ignoring,
    pub(super) work: &'a mut Work,
}

/// The state of the guard.
#[derive(Debug, Default)]
pub(in crate::engine) struct MassChanges {
    /// The number of changes that is always allowed; `None` turns the questions off.
    limit: Option<usize>,
    /// The values of [`STORED`].
    stored: [Option<Vec<u8>>; 3],
    is_recovered: bool,
    /// The changes that await an answer.
    held: Losses,
    listings: BTreeMap<ShortId, Listings>,
    /// When to evaluate the bursts that were not evaluated after their last event.
    evaluate_at: Option<BootInstant>,
    /// When a held change last grew.
    grew_at: Option<BootInstant>,
    /// Whether all of `held` is out of date, and otherwise the paths for which it may be.
    selection_changed: bool,
    dirty: BTreeSet<RelPath>,
    /// Paths whose install is held here.
    waiting: BTreeMap<RelPath, ()>,
    /// Locally changed files that git can recreate.
    tracked: BTreeSet<RelPath>,
    /// The current rewind, until it has published an event.
    rewind: Option<crate::ledger::Rewind>,
    /// Whether all that the first scan of this run found is published.
    has_caught_up: bool,
    /// Deletions by this device that need no further answer, and when that expires.
    confirmed: Option<(BTreeSet<RelPath>, BootInstant)>,
    restoring: Option<Restoring>,
    /// See [`Fact::KeptByMembers`](crate::engine::Fact::KeptByMembers).
    kept_by_members: BTreeMap<RelPath, ContentHash>,
    sources: SourceCheck<UNDO>,
    /// The listed change that is being restored, unless the held ones are.
    undoing: Option<Losses>,
    refetches: Vec<Refetch>,
}

impl MassChanges {
    pub(super) fn new(limit: Option<usize>, settings: &BTreeMap<String, Vec<u8>>) -> Self {
        let stored = STORED.map(|name| settings.get(name).cloned());
        Self {
            limit,
            stored,
            selection_changed: true,
            ..Self::default()
        }
    }

    pub(in crate::engine) fn looked(&mut self, no: LookNo) {
        self.sources.looked(no);
    }

    /// Returns whether questions are enabled.
    pub(super) const fn asks(&self) -> bool {
        self.limit.is_some()
    }

    /// Drops everything that belongs to the group that was left.
    pub(super) fn clear(&mut self, cx: &mut Context<'_>) {
        let old = std::mem::take(self);
        (self.limit, self.is_recovered) = (old.limit, true);
        let refetches = old.refetches.iter().map(|run| run.command());
        for id in refetches.chain(old.restoring.map(|run| run.command())) {
            cx.reply(id, Err(CommandError::NoGroup));
        }
    }

    /// Rebuilds the bursts of the previous run, unless that is done.
    pub(in crate::engine) fn recover(&mut self, global: &GlobalState, cx: &Context<'_>) {
        if std::mem::replace(&mut self.is_recovered, true) {
            return;
        }
        let (env, logs) = (Env::new(self.limit, global, cx.store()), &global.replica.logs);
        let [bursts, listings, legacy] = self.stored.each_ref().map(|it| it.as_deref().unwrap_or_default());
        let legacy = rows(legacy).map(|(log, [from, _count])| (log, [from, OPEN, 0]));
        for (name, bounds) in decode_rows(tracker::FORMAT, bursts).chain(legacy) {
            if let Some(log) = logs.get(&name) {
                self.held
                    .trackers
                    .entry(name)
                    .or_default()
                    .replay(bounds, log, env);
            }
        }
        for (name, stored) in listing::decode(listings) {
            let size = logs.get(&name).map_or(0, crate::ledger::LogState::size);
            let listings = Listings::recover(stored, name, size, cx.now.wall_ms, env);
            self.listings.insert(name, listings);
        }
        self.selection_changed = true;
    }

    fn save(&mut self, cx: &mut Context<'_>) {
        let trackers = self.held.trackers.iter();
        let bursts = trackers.flat_map(|(log, tracker)| tracker.bounds().map(|bounds| (*log, bounds)));
        let values = [
            encode_rows(tracker::FORMAT, bursts),
            listing::encode(&self.listings),
            None,
        ];
        for ((name, value), stored) in STORED.into_iter().zip(values).zip(&mut self.stored) {
            if *stored != value {
                stored.clone_from(&value);
                cx.pending.set_setting(name, value);
            }
        }
    }

    pub(super) fn deadline(&self) -> Option<(BootInstant, &'static str)> {
        let evaluate = self.evaluate_at.map(|at| (at, "evaluate a mass change"));
        let restore = self.restoring.as_ref().and_then(Restoring::deadline);
        let refetches = self.refetches.iter().filter_map(Refetch::deadline);
        let refetches = refetches.map(|at| (at, "report files that did not come back"));
        refetches
            .chain(evaluate)
            .chain(restore.map(|at| (at, "continue a restore")))
            .min()
    }

    /// Returns the changes that the restore in progress undoes.
    fn target(&self) -> &Losses {
        self.undoing.as_ref().unwrap_or(&self.held)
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
    fn is_evaluated(&self) -> bool {
        self.held.trackers.values().all(|it| it.open.deferred() == 0)
    }

    fn bursts(&self) -> impl Iterator<Item = &Burst> {
        self.held.trackers.values().flat_map(Tracker::bursts)
    }

    /// Records deletions by this device that the other devices need not ask about.
    pub(in crate::engine) fn note_confirmed(&mut self, paths: BTreeSet<RelPath>, now: BootInstant) {
        self.confirmed = Some((paths, now.after(Duration::from_millis(WINDOW_MS))));
    }

    /// Runs the deferred evaluations.
    fn evaluate(&mut self, global: &GlobalState, cx: &mut Context<'_>) {
        self.evaluate_at = None;
        let env = Env::new(self.limit, global, cx.store());
        for tracker in self.held.trackers.values_mut() {
            self.selection_changed |= tracker.open.evaluate(env);
        }
        self.listings
            .values_mut()
            .for_each(|it| it.evaluate(cx.now.wall_ms, env));
        self.save(cx);
    }

    /// Passes a work event of `log` to the guard, after it was applied to the fold. `is_new_member` is true while a device without
    /// files catches up.
    pub(super) fn track(
        &mut self,
        event: &VerifiedEvent,
        log: ShortId,
        is_new_member: bool,
        global: &GlobalState,
        cx: &mut Context<'_>,
    ) {
        let (group, header, now) = (global.replica.group.as_ref(), &event.header, cx.now);
        let is_alone = group.is_none_or(|group| group.members().count() < 2);
        // The history from before a device joined may contain mass changes that nobody was asked about.
        let is_history = is_new_member
            && global.replica.rebuild.is_none()
            && (now.wall_ms.saturating_sub(header.hlc.wall_ms()) > LISTED_MS
                || group.is_none_or(|group| !group.had_second_device(header.hlc)));
        let env = Env::new(self.limit, global, cx.store());
        if self.listings.contains_key(&log)
            || self.held.trackers.contains_key(&log)
            || !(is_alone || is_history)
        {
            let listings = self.listings.entry(log);
            let listings = listings.or_insert_with(|| Listings::replay(Vec::new(), log, (0, 0), env));
            listings.add(event, log, now.wall_ms, env);
            let mut deferred = listings.window.deferred();
            let has_reverts =
                (1..=env.limit).contains(&(deferred as usize)) && listings.window.has_many_reverts();
            if self.limit.is_some() {
                let tracker = self.held.trackers.entry(log).or_default();
                self.selection_changed |= tracker.add(event, log, env);
                let open = &tracker.open;
                deferred = deferred.max(open.deferred());
                if open
                    .last_selected
                    .is_some_and(|(_, seq)| open.deferred() > 0 || seq == header.seq)
                {
                    self.grew_at = Some(now.boot);
                }
            }
            if deferred as usize > env.limit || has_reverts || self.grew_at == Some(now.boot) {
                self.evaluate_at
                    .get_or_insert(now.boot.after(timers::MASS_DELAY_PER_CHANGE * deferred));
            }
        }
        let paths = || event.body.items.iter().filter_map(Item::path);
        paths().for_each(|path| self.mark_dirty(path));
        let is_relocated = |path| {
            self.held
                .trackers
                .values()
                .any(|it| it.relocated.old_paths.contains(path))
        };
        self.selection_changed |=
            !self.held.pending.is_empty() && (!event.dir_moves().is_empty() || paths().any(is_relocated));
        self.apply_answers(event, log, global, cx.store());
        self.save(cx);
    }
}
