//! Replaces one set of voters by another, so that there are never two majorities at the same time (docs/internals/locks.md).
//!
//! An owner asks the voters to hand over to a set that the owner chose. A voter that agrees is **sealed**: it grants, keeps and
//! releases nothing more, and signs a report of its slots. The seals of a majority form a [`Succession`]. Then no claim of the
//! old epoch can be granted any more, and every claim that was granted is in at least one of the reports, so the new voters start
//! with the union of all reported slots.
//!
//! A seal is valid only for one set, one owner and one attempt. An owner who lets the voters continue discards the seals, which
//! are of no use to anybody else.

use std::collections::{BTreeMap, BTreeSet};

use ed25519_dalek::SigningKey;
use sha2::{Digest, Sha256};

use super::claim::Nonce;
use super::quorum;
use super::voter::{Slot, SlotId, VoterState, write_slots};
use crate::encoding::{self, infallible};
use crate::ids::{DeviceId, GroupId};
use crate::signature;

const NEXT_CONTEXT: &[u8] = b"p2p-sync/voters/1\0";
const SEAL_CONTEXT: &[u8] = b"p2p-sync/lockseal/1\0";

/// The next set of voters.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Next {
    /// The epoch of the set.
    pub epoch: u64,
    /// The voters, sorted: one, three or five.
    pub voters: Vec<DeviceId>,
    /// The owner who chose them.
    pub owner: DeviceId,
    /// Distinguishes the attempts of the owner.
    pub nonce: Nonce,
}

/// The state of a voter when it was sealed.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Report {
    /// The epoch that ends.
    pub epoch: u64,
    /// The next set of voters: [`Next::hash`].
    pub next: [u8; 32],
    /// The voter's slots.
    pub slots: BTreeMap<SlotId, Slot>,
}

/// A voter's signed statement that it is sealed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Seal {
    /// The voter that stops granting locks.
    pub voter: DeviceId,
    /// Its state when it was sealed.
    pub report: Report,
    /// Its signature over [`Report::message`].
    pub sig: [u8; 64],
}

/// The next set of voters, with the seals of the previous one.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Succession {
    /// The next set.
    pub next: Next,
    /// The seals of a majority of the previous voters.
    pub seals: Vec<Seal>,
}

/// Why a set of voters is not a valid successor.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum SuccessionError {
    /// The voters are not one, three or five different devices in order.
    #[error("There must be one, three or five different lock voters")]
    Voters,
    /// The epoch is not the next one.
    #[error("The change of lock voters is out of sequence")]
    Epoch,
    /// A seal is not from a voter, is the second of its voter, or is for a different set.
    #[error("The change of lock voters has an invalid signature")]
    Seal,
    /// There are fewer seals than a majority.
    #[error("The change of lock voters was not signed by a majority of the previous voters")]
    Quorum,
}

impl Next {
    /// Returns the hash that identifies the set: SHA-256 over a context, the group, and CBOR `[epoch uint, owner bstr32, nonce
    /// bstr16, voters [bstr32 …]]`.
    #[must_use]
    pub fn hash(&self, group: &GroupId) -> [u8; 32] {
        let fields = encoding::to_vec(|e| {
            infallible(e.array(4));
            infallible(e.u64(self.epoch));
            infallible(e.bytes(self.owner.as_bytes()));
            infallible(e.bytes(&self.nonce.0));
            infallible(e.array(self.voters.len() as u64));
            for voter in &self.voters {
                infallible(e.bytes(voter.as_bytes()));
            }
        });
        let hasher = Sha256::new().chain_update(NEXT_CONTEXT);
        hasher
            .chain_update(group.as_bytes())
            .chain_update(fields)
            .finalize()
            .into()
    }

    /// Returns whether there is a valid number of voters, sorted and without duplicates.
    #[must_use]
    pub fn is_well_formed(&self) -> bool {
        matches!(self.voters.len(), 1 | 3 | 5) && self.voters.is_sorted_by(|a, b| a < b)
    }
}

impl Report {
    /// Returns the message that the voter signs: a context, the group, and CBOR `[epoch uint, next bstr32, slots]`, as in
    /// [`slots_to_bytes`](super::slots_to_bytes).
    #[must_use]
    pub fn message(&self, group: &GroupId) -> Vec<u8> {
        let fields = encoding::to_vec(|e| {
            infallible(e.array(3));
            infallible(e.u64(self.epoch));
            infallible(e.bytes(&self.next));
            write_slots(e, &self.slots);
        });
        [SEAL_CONTEXT, group.as_bytes(), &fields].concat()
    }
}

impl Seal {
    /// Signs a report.
    #[must_use]
    pub fn sign(key: &SigningKey, group: &GroupId, report: Report) -> Self {
        Self {
            voter: DeviceId::new(key.verifying_key().to_bytes()),
            sig: signature::sign(key, &report.message(group)),
            report,
        }
    }

    /// Returns whether this is a valid seal by a voter of `epoch` for the set with the hash `next`.
    #[must_use]
    pub fn holds(&self, group: &GroupId, epoch: u64, next: &[u8; 32]) -> bool {
        let named = |(id, slot): (&SlotId, &Slot)| *id == slot.claim.id();
        self.report.epoch == epoch
            && self.report.next == *next
            && self.report.slots.iter().all(named)
            && signature::holds(self.voter.as_bytes(), &self.sig, &self.report.message(group))
    }
}

impl Succession {
    /// Checks that this set is a valid successor of `voters` of `epoch`, and returns the initial state of each new voter.
    ///
    /// # Errors
    /// One of [`SuccessionError`].
    pub fn check(
        &self,
        group: &GroupId,
        epoch: u64,
        voters: &[DeviceId],
    ) -> Result<VoterState, SuccessionError> {
        if !self.next.is_well_formed() {
            return Err(SuccessionError::Voters);
        }
        if epoch.checked_add(1) != Some(self.next.epoch) {
            return Err(SuccessionError::Epoch);
        }
        let next = self.next.hash(group);
        let mut sealed = BTreeSet::new();
        for seal in &self.seals {
            let counts = voters.contains(&seal.voter) && sealed.insert(seal.voter);
            if !counts || !seal.holds(group, epoch, &next) {
                return Err(SuccessionError::Seal);
            }
        }
        if sealed.len() < quorum(voters.len()) {
            return Err(SuccessionError::Quorum);
        }
        let reported = self.seals.iter().map(|seal| &seal.report.slots);
        Ok(take_over(self.next.epoch, reported))
    }
}

/// Returns the initial state of each voter of an epoch: all slots that any voter of the previous one reported. Every granted
/// claim is held by a majority of the previous voters, but perhaps by only one of those with a seal.
pub fn take_over<'a>(
    epoch: u64,
    reported: impl IntoIterator<Item = &'a BTreeMap<SlotId, Slot>>,
) -> VoterState {
    let mut slots: BTreeMap<SlotId, Slot> = BTreeMap::new();
    for (id, slot) in reported.into_iter().flatten() {
        let known = slots.entry(*id).or_insert_with(|| slot.clone());
        known.durable |= slot.durable;
    }
    VoterState::new(epoch, slots)
}

#[cfg(test)]
mod tests;
