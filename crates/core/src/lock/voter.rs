//! The state and answers of one voter (docs/internals/locks.md).
//!
//! [`VoterState`] must be durable before an answer is sent. The end times of leases are stored separately, by the boot clock, and
//! start from the beginning when the daemon restarts. A voter that may have lost part of its state answers only
//! [`Answer::Forgot`] until the engine has recovered it or the epoch changes.

mod state;

use std::collections::BTreeMap;

use self::state::note_set;
pub(super) use self::state::write_slots;
pub use self::state::{Sealed, Slot, SlotId, VoterState, slots_from_bytes, slots_to_bytes};
use super::claim::{Claim, Nonce, Token};
use super::reconfiguration::Report;
use super::resource::Resource;
use crate::ids::{DeviceId, ShortId};
use crate::time::BootInstant;

/// A request to a voter. The requesting device is known from the connection.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Request {
    /// Grant a claim.
    Acquire(Claim),
    /// Keep a granted claim for another lease, or durably.
    Renew {
        /// The epoch of the voters asked; the claim may be from an earlier one.
        epoch: u64,
        /// The granted claim.
        claim: Claim,
        /// Whether the lock is to last until it is released or broken.
        durable: bool,
    },
    /// Release a claim.
    Release {
        /// The epoch of the voters asked.
        epoch: u64,
        /// The nonce of the claim to release.
        nonce: Nonce,
        /// Its token.
        token: Token,
        /// The number of events of the holder's log that the next holder must have.
        last: u64,
    },
    /// Agree to be a voter in a new set. A device that never agreed, or has lost the record of it, does not vote in that set.
    Stand {
        /// The hash of the next set of voters.
        next: [u8; 32],
    },
    /// Stop granting locks, and hand over to a new set of voters.
    Seal {
        /// The epoch that ends.
        epoch: u64,
        /// The hash of the next set of voters.
        next: [u8; 32],
    },
    /// Continue as a voter, because the handover was cancelled.
    Unseal {
        /// The hash of the cancelled set of voters.
        next: [u8; 32],
    },
}

/// The answer of a voter.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Answer {
    /// The claim is granted. The answer must be signed, and sent with the state of the voter's logs for the resources.
    Granted,
    /// Another device holds a conflicting lock.
    Busy {
        /// The device that holds the lock.
        holder: DeviceId,
        /// The token of that lock.
        token: Token,
        /// The locked files and directories.
        resources: Vec<Resource>,
    },
    /// The token is not above those of released claims, or is too far above the known ones.
    Stale {
        /// The next token must be just above this number.
        floor: u64,
    },
    /// The voter belongs to another epoch.
    WrongEpoch {
        /// The voter's own epoch.
        epoch: u64,
    },
    /// The voter is sealed for another set of voters.
    Sealed {
        /// The hash of the next set of voters.
        next: [u8; 32],
    },
    /// The voter is sealed; its report.
    Reported(Report),
    /// The requesting device lacks the permission.
    Denied,
    /// An event that the voter needs has not arrived yet.
    NotYet,
    /// The voter has no free slots, or too many to hand over.
    Full,
    /// The voter has lost its state and has not recovered it yet.
    Forgot,
    /// The claim is not here: it expired, or never arrived. The next holder of the resources at this voter may lack the last
    /// event of this holder.
    Gone,
    /// The request was executed: the claim is released, or the request to stand or to unseal is done.
    Done,
}

/// An [`Answer`] with the data that accompanies a granted claim or a report.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Voted {
    /// The voter's answer.
    pub answer: Answer,
    /// The signature of the [`Vote`](super::Vote) or [`Seal`](super::reconfiguration::Seal).
    pub sig: Option<[u8; 64]>,
    /// The logs with events about the granted resources, in order, and how many of their events the voter has; with a report, all
    /// logs.
    pub has: Vec<(ShortId, u64)>,
}

impl From<Answer> for Voted {
    fn from(answer: Answer) -> Self {
        Self {
            answer,
            sig: None,
            has: Vec::new(),
        }
    }
}

/// The information that a voter needs from the ledger.
pub trait Known {
    /// Returns whether `device` may change all of `resources`.
    fn may_write(&self, device: &DeviceId, resources: &[Resource]) -> bool;
    /// Returns whether `device` may choose voters.
    fn may_choose_voters(&self, device: &DeviceId) -> bool;
    /// Returns the greatest number of a valid lock of this epoch; 0 if there is none.
    fn highest_number(&self, epoch: u64) -> u64;
    /// Returns whether the lock of this claim is recorded, and not ended.
    fn has_grant(&self, claim: &Claim) -> bool;
    /// Returns whether this many events of a device's log have arrived.
    fn has_log(&self, device: &DeviceId, size: u64) -> bool;
}

/// A voter.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Voter {
    state: VoterState,
    /// The end times of the slots that are not durable.
    ends: BTreeMap<SlotId, BootInstant>,
}

impl Voter {
    /// The maximum difference between a new token and the greatest known one, so that no device can use up all numbers.
    pub const MAX_STEP: u64 = 65_536;
    /// The maximum number of durable slots of one holder: as many as a person could still review.
    pub const MAX_DURABLE: usize = 1_000;
    /// The maximum number of slots of one holder: the durable ones, and enough leases for the files that one person edits. With
    /// more, a single editor could fill up the voter.
    pub const MAX_OF_HOLDER: usize = Self::MAX_DURABLE + 64;
    /// The maximum number of sets of voters for which it stands, or for which it must not be sealed: more than are requested
    /// within the lifetime of a request.
    pub const MAX_SETS: usize = 16;
    /// The maximum size of its slots in bytes for a handover, so that three reports fit into one event.
    pub const MAX_REPORT: usize = 256 << 10;
    /// The maximum total number of slots, which take some megabytes.
    pub const MAX_SLOTS: usize = 10_000;

    /// Restores a voter from its stored state. Every lease starts from the beginning, because it is unknown how long the daemon
    /// was stopped.
    #[must_use]
    pub fn new(state: VoterState, now: BootInstant) -> Self {
        let mut voter = Self {
            state,
            ends: BTreeMap::new(),
        };
        for slot in voter.state.slots.values().filter(|slot| !slot.durable) {
            voter.ends.insert(slot.claim.id(), now.after(slot.claim.ttl));
        }
        voter
    }

    /// Restores a voter from its parts, without a restart.
    #[must_use]
    pub const fn from_parts(state: VoterState, ends: BTreeMap<SlotId, BootInstant>) -> Self {
        Self { state, ends }
    }

    /// Answers a request of the device `from`. If the state changes, it must be durable before the answer is sent.
    pub fn handle_request(
        &mut self,
        from: &DeviceId,
        request: &Request,
        known: &impl Known,
        now: BootInstant,
    ) -> Answer {
        if let Request::Stand { next } = request {
            return self.stand(from, *next, known);
        }
        if self.state.forgot {
            return Answer::Forgot;
        }
        self.expire(now);
        match request {
            // This request was handled above.
            Request::Stand { .. } => Answer::Denied,
            Request::Acquire(claim) => self.acquire(from, claim, known, now),
            Request::Renew {
                epoch,
                claim,
                durable,
            } => self.renew(from, *epoch, claim, *durable, known, now),
            Request::Release {
                epoch,
                nonce,
                token,
                last,
            } => self.release(*epoch, (*from, *nonce), *token, *last, known),
            Request::Seal { epoch, next } => self.seal(from, *epoch, *next, known),
            Request::Unseal { next } => self.unseal(from, *next, known),
        }
    }

    /// Makes this device a voter of another set, with the slots taken over from the previous one. If it did not agree to stand
    /// for that set, it must not vote in it, because it may already have done so and lost the record.
    pub fn enter(&mut self, epoch: u64, set: [u8; 32], slots: BTreeMap<SlotId, Slot>, now: BootInstant) {
        let mut stands = std::mem::take(&mut self.state.stands);
        let stood = stands.contains(&set);
        stands.retain(|other| *other != set);
        let state = VoterState {
            set,
            stands,
            unsealed: std::mem::take(&mut self.state.unsealed),
            forgot: !stood,
            ..VoterState::new(epoch, slots)
        };
        *self = Self::new(state, now);
    }

    /// Removes a claim whose lock was ended or broken according to the ledger.
    pub fn remove(&mut self, id: &SlotId) {
        let Some(slot) = self.state.slots.remove(id) else {
            return;
        };
        self.ends.remove(id);
        self.raise(slot.claim.token);
    }

    /// Returns the state that must be durable.
    #[must_use]
    pub const fn state(&self) -> &VoterState {
        &self.state
    }

    /// Returns the end times of the leases.
    #[must_use]
    pub const fn ends(&self) -> &BTreeMap<SlotId, BootInstant> {
        &self.ends
    }

    fn acquire(&mut self, from: &DeviceId, claim: &Claim, known: &impl Known, now: BootInstant) -> Answer {
        if let Some(refusal) = self.why_closed(claim.token.epoch) {
            return refusal;
        }
        let allowed =
            claim.holder == *from && claim.is_well_formed() && known.may_write(from, &claim.resources);
        if !allowed {
            return Answer::Denied;
        }
        let id = claim.id();
        match self.state.slots.get(&id) {
            Some(slot) if slot.claim == *claim => return Answer::Granted,
            Some(_) => return Answer::Denied,
            None => {}
        }
        let blocking = self
            .state
            .slots
            .values()
            .filter(|slot| slot.claim.conflicts_with(claim));
        if let Some(slot) = blocking.max_by_key(|slot| slot.claim.token) {
            return Answer::Busy {
                holder: slot.claim.holder,
                token: slot.claim.token,
                resources: slot.claim.resources.clone(),
            };
        }
        if claim.token.n <= self.state.floor {
            return Answer::Stale {
                floor: self.state.floor,
            };
        }
        if let Some(floor) = self.known_far_below(claim.token, known) {
            return Answer::Stale { floor };
        }
        let own = self
            .state
            .slots
            .keys()
            .filter(|(holder, _)| holder == from)
            .count();
        if own >= Self::MAX_OF_HOLDER || self.state.slots.len() >= Self::MAX_SLOTS {
            return Answer::Full;
        }
        self.ends.insert(id, now.after(claim.ttl));
        let slot = Slot {
            claim: claim.clone(),
            durable: false,
        };
        self.state.slots.insert(id, slot);
        Answer::Granted
    }

    fn renew(
        &mut self,
        from: &DeviceId,
        epoch: u64,
        claim: &Claim,
        durable: bool,
        known: &impl Known,
        now: BootInstant,
    ) -> Answer {
        if let Some(refusal) = self.why_closed(epoch) {
            return refusal;
        }
        if claim.holder != *from || (durable && !claim.durable) {
            return Answer::Denied;
        }
        // This is checked first, because a slot that is granted again below must not last longer than it would otherwise.
        if durable && !known.has_grant(claim) {
            return Answer::NotYet;
        }
        let id = claim.id();
        if !self.state.slots.contains_key(&id) {
            // A claim of an earlier epoch that was not taken over cannot be compared by its number.
            if claim.token.epoch != self.state.epoch {
                return Answer::Stale {
                    floor: self.state.floor,
                };
            }
            let answer = self.acquire(from, claim, known, now);
            if answer != Answer::Granted {
                return answer;
            }
        }
        self.keep(&id, claim, durable, now)
    }

    /// Renews an existing slot, or makes it durable.
    fn keep(&mut self, id: &SlotId, claim: &Claim, durable: bool, now: BootInstant) -> Answer {
        let kept = self
            .state
            .slots
            .values()
            .filter(|slot| slot.durable && slot.claim.holder == id.0);
        let full = kept.count() >= Self::MAX_DURABLE;
        let Some(slot) = self.state.slots.get_mut(id).filter(|slot| slot.claim == *claim) else {
            return Answer::Denied;
        };
        if durable && !slot.durable {
            if full {
                return Answer::Full;
            }
            slot.durable = true;
        }
        if slot.durable {
            self.ends.remove(id);
        } else {
            self.ends.insert(*id, now.after(claim.ttl));
        }
        Answer::Granted
    }

    fn release(&mut self, epoch: u64, id: SlotId, token: Token, last: u64, known: &impl Known) -> Answer {
        // The slots that were reported at sealing return with the next epoch: a claim released now would never be released there.
        if let Some(refusal) = self.why_closed(epoch) {
            return refusal;
        }
        if !known.has_log(&id.0, last) {
            return Answer::NotYet;
        }
        match self.state.slots.get(&id) {
            Some(slot) if slot.claim.token != token => return Answer::Denied,
            Some(_) => self.remove(&id),
            None => {
                // A request to acquire the same claim that is still on its way must not be granted when it arrives.
                if self.known_far_below(token, known).is_none() {
                    self.raise(token);
                }
                return Answer::Gone;
            }
        }
        Answer::Done
    }

    fn stand(&mut self, from: &DeviceId, next: [u8; 32], known: &impl Known) -> Answer {
        // The device was already in this set, and may have lost the record of claims that it granted.
        if self.state.set == next || !known.may_choose_voters(from) {
            return Answer::Denied;
        }
        note_set(&mut self.state.stands, next);
        Answer::Done
    }

    fn seal(&mut self, from: &DeviceId, epoch: u64, next: [u8; 32], known: &impl Known) -> Answer {
        if epoch != self.state.epoch {
            return Answer::WrongEpoch {
                epoch: self.state.epoch,
            };
        }
        if !known.may_choose_voters(from) {
            return Answer::Denied;
        }
        // The seals for this set were discarded, or will be if they arrive now.
        if self.state.unsealed.contains(&next) {
            return Answer::Denied;
        }
        if slots_to_bytes(&self.state.slots).len() > Self::MAX_REPORT {
            return Answer::Full;
        }
        let wanted = Sealed { next, by: *from };
        let sealed = *self.state.sealed.get_or_insert(wanted);
        if sealed != wanted {
            return Answer::Sealed { next: sealed.next };
        }
        Answer::Reported(Report {
            epoch,
            next,
            slots: self.state.slots.clone(),
        })
    }

    fn unseal(&mut self, from: &DeviceId, next: [u8; 32], known: &impl Known) -> Answer {
        let may = match self.state.sealed {
            // Only the device that has the seals can discard them.
            Some(sealed) if sealed.next == next => sealed.by == *from,
            _ => known.may_choose_voters(from),
        };
        if !may {
            return Answer::Denied;
        }
        if self.state.sealed.is_some_and(|sealed| sealed.next == next) {
            self.state.sealed = None;
        }
        note_set(&mut self.state.unsealed, next);
        Answer::Done
    }

    /// Returns the reason why claims of this epoch cannot be granted, kept or released here.
    const fn why_closed(&self, epoch: u64) -> Option<Answer> {
        if epoch != self.state.epoch {
            return Some(Answer::WrongEpoch {
                epoch: self.state.epoch,
            });
        }
        match self.state.sealed {
            Some(sealed) => Some(Answer::Sealed { next: sealed.next }),
            None => None,
        }
    }

    /// Returns the greatest known number, if the token is too far above it.
    fn known_far_below(&self, token: Token, known: &impl Known) -> Option<u64> {
        let highest = self.state.floor.max(known.highest_number(self.state.epoch));
        (token.n > highest.saturating_add(Self::MAX_STEP)).then_some(highest)
    }

    /// Removes the leases that have expired.
    fn expire(&mut self, now: BootInstant) {
        let over: Vec<SlotId> = self
            .ends
            .iter()
            .filter(|(_, end)| **end <= now)
            .map(|(id, _)| *id)
            .collect();
        for id in over {
            self.remove(&id);
        }
    }

    fn raise(&mut self, token: Token) {
        if token.epoch == self.state.epoch {
            self.state.floor = self.state.floor.max(token.n);
        }
    }
}

#[cfg(test)]
mod tests;
