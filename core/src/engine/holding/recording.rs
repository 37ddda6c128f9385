//! From the voters' grant to the record in the ledger: all events that the voters reported for a file must be present first
//! (the *quorum read*).

use std::collections::BTreeMap;

use crate::engine::Peers;
use crate::engine::{Context, Folder, Merge, Parts, Replica, Store};
use crate::ids::{DeviceId, Dot, ShortId};
use crate::ledger::{EventKind, Item, LockGrant, LogState};
use crate::lock::{LockError, LockNo, Resource};
use crate::rel_path::RelPath;

impl Replica {
    /// Returns a log of which a voter has events that are missing here.
    pub(in crate::engine) fn missing(&self, has: &BTreeMap<ShortId, u64>) -> Option<ShortId> {
        let size = |log: &ShortId| self.logs.get(log).map_or(0, LogState::size);
        let lacking = has.iter().find(|(log, wanted)| size(log) < **wanted);
        lacking.map(|(log, _)| *log)
    }
}

impl Folder {
    /// Returns `Some` if the locked files in the folder are not as the ledger wants them; the inner value is the author of
    /// the missing version, if known.
    fn missing_author(
        &self,
        resource: &Resource,
        replica: &Replica,
        store: Store<'_>,
    ) -> Option<Option<DeviceId>> {
        if self.waits_in(resource) {
            return Some(Some(replica.me));
        }
        if !replica.mode.receives() {
            // The other devices' versions will never arrive here.
            return None;
        }
        let missing = self.missing_copy(resource.path(), store);
        let winner = || {
            let path = self.work.needed_in(resource)?;
            let state = store.path_state(&path).unwrap_or_default();
            Some(state.winner().map(|winner| winner.dot))
        };
        let dot = missing.map(Some).or_else(winner)?;
        let log = dot.and_then(|dot| replica.logs.get(&dot.device));
        Some(log.map(|log| log.author))
    }

    /// Fetches the files that a lock waits for before all others.
    fn prioritize_locked(&mut self, resource: &Resource, store: Store<'_>) {
        // This runs for every input until the lock is recorded, so a large tree is walked only when it has new needs.
        if self
            .work
            .needed_in(resource)
            .is_some_and(|first| !self.work.is_urgent(&first))
        {
            self.work.prioritize_below(resource.path());
        }
        for (copy, _) in &store.path_state(resource.path()).unwrap_or_default().shown {
            self.work.prioritize(copy);
        }
    }

    /// Returns the version of a missing conflict copy of a path. The holder of a lock must have the copies too: one that
    /// another device deletes meanwhile is restored.
    pub(in crate::engine) fn missing_copy(&self, path: &RelPath, store: Store<'_>) -> Option<Dot> {
        let state = store.path_state(path)?;
        let mut shown = state.shown.iter();
        let missing = shown.find(|(name, _)| self.work.needs(name));
        missing.map(|(_, dot)| *dot)
    }
}

impl Peers {
    /// Compares heads with the voters if they reported events that this device lacks.
    pub(in crate::engine) fn catch_up(
        &mut self,
        voters: impl IntoIterator<Item = DeviceId>,
        has: &BTreeMap<ShortId, u64>,
        merge: &Merge,
        cx: &mut Context<'_>,
    ) {
        if merge.replica.missing(has).is_some() {
            voters
                .into_iter()
                .for_each(|voter| self.ask_heads(voter, merge, cx));
        }
    }
}

impl Parts {
    /// Records the granted locks for which all events and content that the voters reported are present, and gives up those
    /// that have waited too long.
    pub(super) fn record_granted(&mut self, cx: &mut Context<'_>) {
        let open = self
            .holding
            .wishes
            .iter()
            .filter(|(_, wish)| wish.granted.is_some());
        let open: Vec<LockNo> = open.map(|(lock, _)| *lock).collect();
        for lock in open {
            let Some(wish) = self.holding.wishes.get(&lock) else {
                continue;
            };
            let Some(granted) = &wish.granted else { continue };
            self.folder.prioritize_locked(&wish.resource, cx.store());
            let behind = match self.merge.replica.missing(&granted.has) {
                Some(log) => Some(
                    self.merge
                        .replica
                        .group
                        .as_ref()
                        .and_then(|group| group.device(log)),
                ),
                None => self
                    .folder
                    .missing_author(&wish.resource, &self.merge.replica, cx.store()),
            };
            let error = match behind {
                None if self.may_hold().is_ok() => {
                    self.record_lock(lock, cx);
                    continue;
                }
                // By the time it could be recorded, another device may have the lock.
                None => LockError::Lapsed,
                Some(device) => LockError::Behind { device },
            };
            if cx.now.boot >= granted.until {
                if let Some(wish) = self.holding.wishes.get_mut(&lock) {
                    wish.granted = None;
                }
                self.holding
                    .manager
                    .release_lock(lock, 0, Some(error), cx.now.boot);
            }
        }
    }

    fn record_lock(&mut self, lock: LockNo, cx: &mut Context<'_>) {
        let Some(wish) = self.holding.wishes.get_mut(&lock) else {
            return;
        };
        let Some(granted) = wish.granted.take() else {
            return;
        };
        let until_ms = wish.until_ms;
        let item = LockGrant::new(granted.certificate, until_ms, wish.note.clone());
        let item = Item::LockGrant(item);
        let log = self.merge.replica.own_log();
        let place = Dot {
            device: log.name,
            seq: log.size(),
            item: 0,
        };
        if let Some(wish) = self.holding.wishes.get_mut(&lock) {
            wish.place = Some(place);
        }
        self.holding.own.insert(place, lock);
        self.holding.note_expiry(place, until_ms, cx.now);
        self.publish(EventKind::Work, vec![item], cx);
        self.holding.manager.recorded(lock, cx.now.boot);
    }
}
