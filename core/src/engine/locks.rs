//! The locks in the ledger: which are held, and how writes relate to them (docs/internals/merge.md).
//!
//! The path state of a file contains what its locks decide about writes; for directories, whose locks are few, this module
//! holds it. A lock that arrives is compared with the events that its holder had not seen, that is, those not in its past,
//! however long ago they arrived. An item about a lock is a **mention** of each path that it names, whether it counts or not,
//! so that all such items are found again when the rights of a device turn out to be different ([`judge`]).
//!
//! A lock ends when its holder releases it; a lease also when any device that may write there reports that it lapsed; and any
//! lock when it is broken: by an admin of the path, or, after the time that the holder gave, by any device that may write
//! there.

mod judge;
mod policy;
mod read_only;
mod removed;

use std::collections::{BTreeMap, BTreeSet};

pub(super) use self::judge::Fact;
pub(super) use self::read_only::WRITE_BITS;
use super::{Context, Merge, Parts, Recovered, Replica, Store};
use crate::access::Role;
use crate::encoding::{self, Decoder, ShapeError, array_len, array_of, bytes_of, infallible};
use crate::fold::{Fence, Fences, Past, Standing};
use crate::ids::{DeviceId, Dot, ShortId};
use crate::ledger::{EndReason, Item, LockGrant, LogState, VerifiedEvent, read_dot, write_dot};
use crate::lock::{Claim, Resource, Token};
use crate::rel_path::RelPath;
use crate::time::Hlc;

/// Setting: the locks that are held, and those that decide about directories. CBOR:
///
/// ```text
/// [epoch uint, n uint, [dot…], [[path bstr, [[dot, epoch uint, n uint, holder bstr32, [dot…]]…]]…], [dot…]]
/// dot = [device bstr8, seq uint, item uint]
/// ```
///
/// The last list contains other devices' locks whose files are read-only here; states of earlier releases lack it.
const LOCKS: &str = "locks";

/// The locks of the ledger.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub(super) struct Locks {
    /// The items that granted the valid locks that have not ended.
    held: BTreeSet<Dot>,
    /// Those of `held` whose files are read-only on this device.
    read_only: BTreeSet<Dot>,
    /// The locks that decide about writes at and below a directory.
    trees: BTreeMap<RelPath, Fences>,
    /// Whether there has ever been a lock, valid or not.
    any: bool,
    /// The greatest token of any valid lock.
    top: Token,
}

impl Locks {
    /// Restores the locks from the stored state.
    pub(super) fn recover(recovered: &Recovered) -> Self {
        let bytes = recovered.settings.get(LOCKS);
        bytes
            .and_then(|bytes| Self::from_bytes(bytes).ok())
            .unwrap_or_default()
    }

    /// Returns the locks on a path as a directory, and on the directories above it.
    pub(super) fn above(&self, path: &RelPath) -> Vec<&Fences> {
        if self.trees.is_empty() {
            return Vec::new();
        }
        let dirs = std::iter::once(path.clone()).chain(path.ancestors());
        dirs.filter_map(|dir| self.trees.get(&dir)).collect()
    }

    /// Returns the directories that are or were locked. Only users lock directories.
    pub(super) fn directories(&self) -> impl Iterator<Item = &RelPath> {
        self.trees.keys()
    }

    /// Returns whether the lock of this item is valid and has not ended.
    pub(super) fn is_held(&self, place: Dot) -> bool {
        self.held.contains(&place)
    }

    /// Returns whether another device holds a lock.
    pub(super) fn any_of_others(&self, me: ShortId) -> bool {
        self.held.iter().any(|place| place.device != me)
    }

    /// Returns the greatest number of a valid lock of this epoch; 0: none.
    pub(super) const fn highest(&self, epoch: u64) -> u64 {
        if self.top.epoch == epoch { self.top.n } else { 0 }
    }

    fn to_bytes(&self) -> Vec<u8> {
        encoding::to_vec(|e| {
            infallible(e.array(5));
            infallible(e.u64(self.top.epoch));
            infallible(e.u64(self.top.n));
            infallible(e.array(self.held.len() as u64));
            self.held.iter().for_each(|dot| write_dot(e, dot));
            infallible(e.array(self.trees.len() as u64));
            for (path, fences) in &self.trees {
                infallible(e.array(2));
                infallible(e.bytes(path.as_bytes()));
                infallible(e.array(fences.as_slice().len() as u64));
                for fence in fences.as_slice() {
                    infallible(e.array(5));
                    write_dot(e, &fence.grant);
                    infallible(e.u64(fence.token.epoch));
                    infallible(e.u64(fence.token.n));
                    infallible(e.bytes(fence.holder.as_bytes()));
                    infallible(e.array(fence.ends.len() as u64));
                    fence.ends.iter().for_each(|end| write_dot(e, end));
                }
            }
            infallible(e.array(self.read_only.len() as u64));
            self.read_only.iter().for_each(|dot| write_dot(e, dot));
        })
    }

    fn from_bytes(bytes: &[u8]) -> Result<Self, ShapeError> {
        let d = &mut Decoder::new(bytes);
        let parts = array_len(d)?;
        if !matches!(parts, 4 | 5) {
            return Err(ShapeError::new());
        }
        let top = Token {
            epoch: d.u64()?,
            n: d.u64()?,
        };
        let held = read_list(d, read_dot)?;
        let trees = read_list(d, |d| {
            array_of(d, 2)?;
            let path = RelPath::parse(d.bytes()?).map_err(|_| ShapeError::new())?;
            let fences = Fences::from_vec(read_list(d, read_fence)?);
            Ok((path, fences.ok_or(ShapeError::new())?))
        })?;
        let read_only = if parts == 5 {
            read_list(d, read_dot)?
        } else {
            Vec::new()
        };
        Ok(Self {
            held: held.into_iter().collect(),
            read_only: read_only.into_iter().collect(),
            trees: trees.into_iter().collect(),
            any: true,
            top,
        })
    }
}

fn read_fence(d: &mut Decoder<'_>) -> Result<Fence, ShapeError> {
    array_of(d, 5)?;
    Ok(Fence {
        grant: read_dot(d)?,
        token: Token {
            epoch: d.u64()?,
            n: d.u64()?,
        },
        holder: DeviceId::new(bytes_of(d)?),
        ends: read_list(d, read_dot)?,
    })
}

fn read_list<T>(
    d: &mut Decoder<'_>,
    mut read: impl FnMut(&mut Decoder<'_>) -> Result<T, ShapeError>,
) -> Result<Vec<T>, ShapeError> {
    let len = array_len(d)?;
    (0..len).map(|_| read(d)).collect()
}

/// A lock as its holder recorded it, valid or not.
#[derive(Debug, Clone)]
pub(super) struct Grant {
    pub(super) place: Dot,
    pub(super) hlc: Hlc,
    pub(super) holder: DeviceId,
    pub(super) item: LockGrant,
}

impl Grant {
    fn fence(&self, ends: Vec<Dot>) -> Fence {
        Fence {
            grant: self.place,
            token: self.item.token,
            holder: self.holder,
            ends,
        }
    }
}

/// The past of an item in the last event of a log.
struct Before<'l> {
    log: &'l LogState,
    place: Dot,
}

impl Past for Before<'_> {
    fn has(&self, place: Dot) -> bool {
        if place.device == self.log.name {
            (place.seq, place.item) < (self.place.seq, self.place.item)
        } else {
            self.log.has_seen(place.device, place.seq)
        }
    }
}

impl Before<'_> {
    /// Adds the item as an end of a lock, unless its log already has one. An end in another log does not make it redundant,
    /// because a removal may keep that one from reaching every member.
    fn end(&self, fences: &mut Fences, grant: Dot) {
        let mut same = fences.as_slice().iter().filter(|fence| fence.grant == grant);
        let is_earlier = |end: &Dot| end.device == self.place.device && self.has(*end);
        if !same.any(|fence| fence.ends.iter().any(is_earlier)) {
            fences.end(grant, self.place);
        }
    }
}

impl Replica {
    /// Applies a lock to the versions of a path that its holder had not seen; returns the path, and whether it was live, if
    /// its state changed.
    fn meet_lock(
        &self,
        path: &RelPath,
        token: Token,
        before: &Before<'_>,
        cx: &mut Context<'_>,
    ) -> Option<(RelPath, bool)> {
        let mut versions = cx.store().versions_of(path);
        let mut met = false;
        for (dot, version) in &mut versions {
            met |= version.standing.meet(token, before.has(*dot));
        }
        let was_live = cx.store().is_live(path);
        (met && self.put_together(path, versions, &[], cx)).then(|| (path.clone(), was_live))
    }

    /// Returns whether a grant proves a lock: its author may write there, and a majority of the voters granted it.
    fn counts_as_grant(&self, grant: &Grant) -> bool {
        let Some(group) = &self.group else { return false };
        let Dot { device: log, seq, .. } = grant.place;
        let writable = group.writable_at(&grant.holder, log, seq);
        let mut all = grant.item.resources.iter();
        let may = all.all(|resource| writable.covers(resource.path()));
        let certificate = grant.item.certificate(grant.holder);
        let voters = group.voters(grant.item.token.epoch);
        may && voters.is_some_and(|voters| certificate.check(&group.id, &voters).is_ok())
    }

    /// Returns the numbers of an event's items about locks that its author's rights do not allow.
    pub(super) fn unauthorized_locks(&self, log: ShortId, event: &VerifiedEvent) -> Vec<u32> {
        let author = event.header.author;
        let is_unauthorized = |number: u32, item: &Item| {
            let place = Dot {
                device: log,
                seq: event.header.seq,
                item: number,
            };
            match item {
                Item::LockGrant(item) => !self.counts_as_grant(&Grant {
                    place,
                    hlc: event.header.hlc,
                    holder: author,
                    item: item.clone(),
                }),
                item => {
                    let role = self
                        .group
                        .as_ref()
                        .and_then(|group| group.role_at(&author, log, place.seq));
                    item.is_of_lock() && role.is_none()
                }
            }
        };
        let items = (0..).zip(&event.body.items);
        items
            .filter_map(|(number, item)| is_unauthorized(number, item).then_some(number))
            .collect()
    }

    /// Returns whether the author of an item may end the lock with it.
    fn counts_as_end(&self, grant: &Grant, author: &DeviceId, place: Dot, hlc: Hlc, item: &Item) -> bool {
        let Some(group) = &self.group else { return false };
        let writable = group.writable_at(author, place.device, place.seq);
        let covers = |resource: &Resource| writable.covers(resource.path());
        let resources = &grant.item.resources;
        match item {
            Item::LockEnd(end) => {
                let lapsed = end.reason == EndReason::Lapsed && !grant.item.durable;
                *author == grant.holder || (lapsed && resources.iter().any(covers))
            }
            Item::LockBreak(_) => {
                let is_over = grant.item.until_ms.is_some_and(|until| hlc.wall_ms() >= until);
                let role = group.role_at(author, place.device, place.seq);
                let may = is_over || role.is_some_and(|role| role >= Role::Admin);
                may && resources.iter().all(covers)
            }
            _ => false,
        }
    }
}

impl Merge {
    /// Returns how a write that arrives relates to the locks on its path; `log` is its author's log, with its event as the
    /// last.
    pub(super) fn standing_of(&self, place: Dot, log: &LogState, path: &RelPath, own: &Fences) -> Standing {
        let above = self.locks.above(path);
        if own.as_slice().is_empty() && above.is_empty() {
            return Standing::default();
        }
        let fences = above.into_iter().chain([own]);
        Standing::judge(&log.author, &Before { log, place }, fences)
    }

    /// Records an item about a lock as a mention of the lock's paths.
    fn mention_lock(&mut self, lock: &LockGrant, place: Dot, cx: &mut Context<'_>) {
        if !std::mem::replace(&mut self.locks.any, true) {
            self.save_locks(cx);
        }
        for resource in &lock.resources {
            cx.pending.set_mention(resource.path(), place, true);
        }
    }

    /// Returns the newest lock on a path that has not ended: the item that granted it, and its holder. There are several if
    /// voters violated the protocol, or if there is one on the path and one above it.
    pub(super) fn open_fences(&self, path: &RelPath, store: Store<'_>) -> Vec<(Dot, DeviceId)> {
        if !self.locks.any {
            return Vec::new();
        }
        let state = store.path_state(path).unwrap_or_default();
        let above = self.locks.above(path).into_iter();
        let fences = above.chain([&state.fences]).flat_map(Fences::as_slice);
        let open = fences.filter(|fence| self.locks.is_held(fence.grant));
        open.map(|fence| (fence.grant, fence.holder)).collect()
    }

    /// Returns the locks that are held.
    pub(super) fn held_locks(&self, store: Store<'_>) -> Vec<Grant> {
        let held = self.locks.held.iter();
        held.filter_map(|place| store.read_grant(*place)).collect()
    }

    /// Returns whether the lock of a claim is held.
    pub(super) fn held_claim(&self, claim: &Claim, store: Store<'_>) -> bool {
        let is_holders = |log: &ShortId| {
            self.replica
                .logs
                .get(log)
                .is_some_and(|log| log.author == claim.holder)
        };
        let own = self.locks.held.iter().filter(|place| is_holders(&place.device));
        let mut grants = own.filter_map(|place| store.read_grant(*place));
        grants.any(|grant| grant.item.certificate(grant.holder).claim == *claim)
    }

    fn save_locks(&self, cx: &mut Context<'_>) {
        cx.pending.set_setting(LOCKS, Some(self.locks.to_bytes()));
    }
}

impl Parts {
    /// Applies an item about a lock; returns the paths whose state changed, with whether each was live.
    pub(super) fn apply_lock_item(
        &mut self,
        event: &VerifiedEvent,
        place: Dot,
        item: &Item,
        log: &LogState,
        cx: &mut Context<'_>,
    ) -> Vec<(RelPath, bool)> {
        if let Item::LockGrant(item) = item {
            let grant = Grant {
                place,
                hlc: event.header.hlc,
                holder: event.header.author,
                item: item.clone(),
            };
            return self.apply_grant(&grant, log, cx);
        }
        let before = Before { log, place };
        let ended = item.ended_lock();
        if let Some(ended) =
            ended.and_then(|dot| self.merge.replica.lock_named(dot, log, place.seq, cx.store()))
            && before.has(ended.place)
        {
            self.apply_end(&ended, &event.header.author, item, &before, cx);
        }
        Vec::new()
    }

    fn apply_grant(&mut self, grant: &Grant, log: &LogState, cx: &mut Context<'_>) -> Vec<(RelPath, bool)> {
        self.merge.mention_lock(&grant.item, grant.place, cx);
        if !self.merge.replica.counts_as_grant(grant) {
            return Vec::new();
        }
        self.merge.locks.held.insert(grant.place);
        self.merge.locks.top = self.merge.locks.top.max(grant.item.token);
        let mut touched = Vec::new();
        let fence = grant.fence(self.merge.replica.cuts_after(grant));
        let before = Before {
            log,
            place: grant.place,
        };
        for resource in &grant.item.resources {
            let mut paths = BTreeSet::new();
            if resource.is_subtree() {
                let tree = self.merge.locks.trees.entry(resource.path().clone()).or_default();
                tree.add(fence.clone());
                let stretches = self.merge.replica.unseen_by(log);
                cx.store().collect_paths(&stretches, resource, &mut paths);
            } else {
                let path = resource.path();
                let mut state = cx.store().path_state_to_change(path);
                state.fences.add(fence.clone());
                cx.pending.set_path_state(path, Some(state));
                paths.insert(path.clone());
            }
            for path in paths {
                touched.extend(self.merge.replica.meet_lock(&path, grant.item.token, &before, cx));
            }
        }
        self.forget_breaks(grant, cx);
        self.lock_begins(grant, cx);
        self.merge.save_locks(cx);
        touched
    }

    fn apply_end(
        &mut self,
        ended: &Grant,
        author: &DeviceId,
        item: &Item,
        before: &Before<'_>,
        cx: &mut Context<'_>,
    ) {
        self.merge.mention_lock(&ended.item, before.place, cx);
        if !self
            .merge
            .replica
            .counts_as_end(ended, author, before.place, before.log.hlc, item)
        {
            return;
        }
        self.note_break(ended, author, item, cx);
        self.merge.locks.held.remove(&ended.place);
        self.drop_ended_lock(ended, cx);
        let waiting = ended.item.resources.iter();
        let waiting = waiting.flat_map(|resource| self.folder.work.all_needed_in(resource));
        let waiting: Vec<RelPath> = waiting.cloned().collect();
        for resource in &ended.item.resources {
            let path = resource.path();
            if resource.is_subtree() {
                let tree = self.merge.locks.trees.get_mut(path);
                tree.into_iter()
                    .for_each(|fences| before.end(fences, ended.place));
            } else if let Some(state) = cx.store().path_state(path) {
                let mut state = std::sync::Arc::unwrap_or_clone(state);
                before.end(&mut state.fences, ended.place);
                cx.pending.set_path_state(path, Some(state));
            }
        }
        // This device's changes there may become the current version now.
        waiting
            .iter()
            .for_each(|path| self.folder.update_need(path, &self.merge, cx));
        self.lock_ends(ended, cx);
        self.merge.save_locks(cx);
    }

    /// Removes a lock that has ended from this device's state as a voter and as a holder.
    fn drop_ended_lock(&mut self, grant: &Grant, cx: &mut Context<'_>) {
        self.voting.drop_slot(&(grant.holder, grant.item.nonce), cx);
        if grant.holder == self.merge.replica.me {
            self.holding.forget_lock(grant.place, &mut self.folder, cx);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::golden;

    fn dot(seq: u64) -> Dot {
        Dot {
            device: ShortId::new([5; 8]),
            seq,
            item: 1,
        }
    }

    #[test]
    fn locks_are_written_as_ever() {
        let fence = Fence {
            grant: dot(6),
            token: Token { epoch: 2, n: 7 },
            holder: DeviceId::new([8; 32]),
            ends: vec![dot(9)],
        };
        let docs = RelPath::parse("docs").unwrap();
        let locks = Locks {
            held: [dot(3), dot(4)].into(),
            read_only: [dot(4)].into(),
            trees: [(docs, Fences::from_vec(vec![fence]).unwrap())].into(),
            any: true,
            top: Token { epoch: 2, n: 10 },
        };
        let bytes = locks.to_bytes();
        golden::assert_setting(LOCKS, &bytes);
        assert_eq!(Locks::from_bytes(&bytes).unwrap(), locks);
    }

    #[test]
    fn locks_of_a_daemon_before_files_were_read_only_are_read() {
        let locks = Locks {
            held: [dot(3)].into(),
            any: true,
            ..Locks::default()
        };
        let mut bytes = locks.to_bytes();
        bytes[0] -= 1;
        assert_eq!(bytes.pop(), Some(0x80));
        assert_eq!(Locks::from_bytes(&bytes).unwrap(), locks);
    }
}
