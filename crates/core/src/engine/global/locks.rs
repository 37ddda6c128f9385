//! The locks in the ledger: which are held, and how writes relate to them (docs/internals/merge.md).
//!
//! The path state of a file contains what its locks decide about writes; for directories, whose locks are few, this module
//! holds it. A lock that arrives is compared with the events that its holder had not seen, that is, those not in its past,
//! however long ago they arrived. An item about a lock is a **mention** of each path that it names, whether it counts or not,
//! so that all such items are found again when the rights of a device turn out to be different (`global::lock_events`).
//!
//! A lock ends when its holder releases it; a lease also when any device that may write there reports that it lapsed; and any
//! lock when it is broken: by an admin of the path, or, after the time that the holder gave, by any device that may write
//! there.

use std::cell::{RefCell, RefMut};
use std::collections::{BTreeMap, BTreeSet};

use super::GlobalState;
use crate::encoding::ShapeError;
use crate::engine::codec;
use crate::engine::context::lock_queries::Grant;
use crate::engine::context::{Context, Store};
use crate::engine::io::Recovered;
use crate::engine::replica::locks::{Before, LockFact};
use crate::fold::{Fence, Fences, Standing};
use crate::ids::{DeviceId, Dot, ShortId};
use crate::ledger::{LockGrant, LogState};
use crate::lock::{Claim, Resource, Token};
use crate::rel_path::RelPath;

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
pub(in crate::engine) struct Locks {
    /// The items that granted the valid locks that have not ended.
    pub(in crate::engine) held: BTreeSet<Dot>,
    /// Those of `held` whose files are read-only on this device.
    pub(in crate::engine) read_only: BTreeSet<Dot>,
    /// The locks that decide about writes at and below a directory.
    pub(in crate::engine) trees: BTreeMap<RelPath, Fences>,
    /// Whether there has ever been a lock, valid or not.
    pub(in crate::engine) any: bool,
    /// The greatest token of any valid lock.
    pub(in crate::engine) top: Token,
    /// A cache of the grants in `held`. Most lock operations list them all, and each is in an event of its own.
    grants: RefCell<BTreeMap<Dot, Grant>>,
}

type Stored = (Token, BTreeSet<Dot>, Vec<(RelPath, Vec<Fence>)>, BTreeSet<Dot>);

codec::fields! { Fence { grant: Dot, token: Token, holder: DeviceId, ends: Vec<Dot> } }

impl Locks {
    /// Restores the locks from the stored state.
    pub(in crate::engine) fn recover(recovered: &Recovered) -> Self {
        let bytes = recovered.settings.get(LOCKS);
        bytes
            .and_then(|bytes| Self::from_bytes(bytes).ok())
            .unwrap_or_default()
    }

    /// Returns the locks on a path as a directory, and on the directories above it.
    pub(in crate::engine) fn above(&self, path: &RelPath) -> Vec<&Fences> {
        if self.trees.is_empty() {
            return Vec::new();
        }
        let dirs = std::iter::once(path.clone()).chain(path.ancestors());
        dirs.filter_map(|dir| self.trees.get(&dir)).collect()
    }

    /// Returns the directories that are or were locked. Only users lock directories.
    pub(in crate::engine) fn directories(&self) -> impl Iterator<Item = &RelPath> {
        self.trees.keys()
    }

    /// Returns whether the lock of this item is valid and has not ended.
    pub(in crate::engine) fn is_held(&self, dot: Dot) -> bool {
        self.held.contains(&dot)
    }

    /// Returns whether another device holds a lock.
    pub(in crate::engine) fn any_of_others(&self, me: ShortId) -> bool {
        self.held.iter().any(|dot| dot.device != me)
    }

    /// Returns the greatest number of a valid lock of this epoch; 0: none.
    pub(in crate::engine) const fn highest(&self, epoch: u64) -> u64 {
        if self.top.epoch == epoch { self.top.n } else { 0 }
    }

    fn to_bytes(&self) -> Vec<u8> {
        let trees = self.trees.iter();
        let trees = trees.map(|(path, fences)| (path.clone(), fences.as_slice().to_vec()));
        codec::encode::<Stored>(&(
            self.top,
            self.held.clone(),
            trees.collect(),
            self.read_only.clone(),
        ))
    }

    fn from_bytes(bytes: &[u8]) -> Result<Self, ShapeError> {
        let without_read_only =
            |_| codec::decode(bytes).map(|(top, held, trees)| (top, held, trees, BTreeSet::new()));
        let (top, held, trees, read_only) = codec::decode::<Stored>(bytes).or_else(without_read_only)?;
        let trees = trees
            .into_iter()
            .map(|(path, fences)| Some((path, Fences::from_vec(fences)?)));
        Ok(Self {
            held,
            read_only,
            trees: trees.collect::<Option<_>>().ok_or_else(ShapeError::new)?,
            any: true,
            top,
            grants: RefCell::default(),
        })
    }
}

impl GlobalState {
    /// Returns how a write that arrives relates to the locks on its path; `log` is its author's log, with its event as the
    /// last.
    pub(super) fn standing_of(&self, dot: Dot, log: &LogState, path: &RelPath, own: &Fences) -> Standing {
        let above = self.locks.above(path);
        if own.as_slice().is_empty() && above.is_empty() {
            return Standing::default();
        }
        let fences = above.into_iter().chain([own]);
        Standing::judge(&log.author, &Before { log, dot }, fences)
    }

    /// Records an item about a lock as a mention of the lock's paths.
    pub(in crate::engine) fn mention_lock(&mut self, lock: &LockGrant, dot: Dot, cx: &mut Context<'_>) {
        if !std::mem::replace(&mut self.locks.any, true) {
            self.save_locks(cx);
        }
        for resource in &lock.resources {
            cx.pending.set_mention(resource.path(), dot, true);
        }
    }

    /// Returns the newest lock on a path that has not ended: the item that granted it, and its holder. There are several if
    /// voters violated the protocol, or if there is one on the path and one above it.
    pub(in crate::engine) fn open_fences(&self, path: &RelPath, store: Store<'_>) -> Vec<(Dot, DeviceId)> {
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
    pub(in crate::engine) fn held_locks(&self, store: Store<'_>) -> Vec<Grant> {
        self.held_grants(store).values().cloned().collect()
    }

    /// Returns whether the lock of a claim is held.
    pub(in crate::engine) fn held_claim(&self, claim: &Claim, store: Store<'_>) -> bool {
        self.held_grants(store).values().any(|grant| {
            (grant.holder, grant.item.nonce) == claim.id()
                && grant.item.certificate(grant.holder).claim == *claim
        })
    }

    fn held_grants(&self, store: Store<'_>) -> RefMut<'_, BTreeMap<Dot, Grant>> {
        let (held, mut grants) = (&self.locks.held, self.locks.grants.borrow_mut());
        if !grants.keys().eq(held) {
            let mut known = std::mem::take(&mut *grants);
            let grant = |dot: &Dot| Some((*dot, known.remove(dot).or_else(|| store.read_grant(*dot))?));
            *grants = held.iter().filter_map(grant).collect();
        }
        grants
    }

    pub(in crate::engine) fn save_locks(&self, cx: &mut Context<'_>) {
        cx.pending.set_setting(LOCKS, Some(self.locks.to_bytes()));
    }

    /// Evaluates the locks on exactly this resource again, and stores what they decide about writes.
    pub(in crate::engine) fn fence_again(&mut self, resource: &Resource, cx: &mut Context<'_>) {
        let mut fences = Fences::default();
        let path = resource.path();
        for fact in self.replica.facts_at(path, cx.store()) {
            if fact.grant.item.resources.contains(resource) {
                fences.add(fact.grant.fence(self.replica.cuts_after(&fact.grant)));
                for (end, _) in &fact.ends {
                    fences.end(fact.grant.dot, *end);
                }
            }
        }
        if !resource.is_subtree() {
            let mut state = cx.store().path_state_to_change(path);
            state.fences = fences;
            cx.pending.set_path_state(path, Some(state));
        } else if fences.as_slice().is_empty() {
            self.locks.trees.remove(path);
        } else {
            self.locks.trees.insert(path.clone(), fences);
        }
    }

    /// Returns the valid locks that cover a path.
    pub(super) fn facts_on(&self, path: &RelPath, store: Store<'_>) -> Vec<LockFact> {
        if !self.locks.any {
            return Vec::new();
        }
        let mut facts = Vec::new();
        for dir in std::iter::once(path.clone()).chain(path.ancestors()) {
            let here = self.replica.facts_at(&dir, store).into_iter().filter(|fact| {
                let mut at = fact.grant.item.resources.iter().filter(|r| *r.path() == dir);
                at.any(|resource| resource.covers(path))
            });
            facts.extend(here);
        }
        facts.sort_by_key(|fact| fact.grant.dot);
        facts.dedup_by_key(|fact| fact.grant.dot);
        facts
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
            grants: RefCell::default(),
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
