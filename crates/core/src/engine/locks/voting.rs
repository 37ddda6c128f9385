//! This device as a voter: the claims that it has granted, and its answers (docs/internals/locks.md).
//!
//! A voter's state is a setting, so it is durable before an answer is sent. A voter whose state is an old copy, or lost,
//! answers only that it forgot; it detects this because the folder's journal records how often the setting changed. Locks
//! that ended according to the ledger are dropped without a request, because the ledger then also contains the holder's last
//! write.

mod recovery;

use std::collections::BTreeMap;

use self::recovery::Recovery;
use crate::access::Role;
use crate::engine::codec;
use crate::engine::context::{Context, Store};
use crate::engine::folder::Folder;
use crate::engine::global::GlobalState;
use crate::engine::io::{OwnLogSize, Recovered};
use crate::ids::DeviceId;
use crate::ledger::{Item, Voters};
use crate::lock::reconfiguration::{Seal, take_over};
use crate::lock::{Answer, Claim, Known, Request, Resource, Slot, SlotId, Vote, Voted, Voter, VoterState};
use crate::time::Now;

/// Setting: this device's state as a voter, as [`VoterState::to_bytes`].
const VOTER: &str = "voter";
/// Setting: how often the state was written, as a CBOR uint.
const VOTES: &str = "votes";

/// This device's part as a voter.
#[derive(Debug, Default)]
pub(in crate::engine) struct Voting {
    /// The state from the store, until the start of the engine provides the time from which its leases count.
    recovered: Option<VoterState>,
    voter: Option<Voter>,
    /// Whether this device cannot have voted before: the group was founded here, or by a release without locks.
    is_new: bool,
    /// How often the voter's state was written.
    votes: u64,
    pub(in crate::engine) recovery: Option<Recovery>,
}

/// The voter's view of the ledger.
struct Ledger<'e> {
    global: &'e GlobalState,
    store: Store<'e>,
}

impl Known for Ledger<'_> {
    fn may_write(&self, device: &DeviceId, resources: &[Resource]) -> bool {
        self.global.replica.may_lock(device, resources)
    }

    fn may_choose_voters(&self, device: &DeviceId) -> bool {
        let group = self.global.replica.group.as_ref();
        group.is_some_and(|group| group.role(device) == Some(Role::Owner))
    }

    fn highest_number(&self, epoch: u64) -> u64 {
        self.global.locks.highest(epoch)
    }

    fn has_grant(&self, claim: &Claim) -> bool {
        self.global.held_claim(claim, self.store)
    }

    fn has_log(&self, device: &DeviceId, size: u64) -> bool {
        let log = self.global.replica.logs.get(&device.short());
        size == 0 || log.is_some_and(|log| log.size() >= size)
    }
}

impl Voting {
    /// Restores the state from the store; `in_group`: whether there is a group.
    pub(in crate::engine) fn recover(recovered: &Recovered, in_group: bool) -> Self {
        let bytes = recovered.settings.get(VOTER);
        let votes = recovered.settings.get(VOTES);
        Self {
            recovered: bytes.and_then(|bytes| VoterState::from_bytes(bytes).ok()),
            voter: None,
            recovery: None,
            is_new: in_group && bytes.is_none(),
            votes: votes.and_then(|votes| codec::decode(votes).ok()).unwrap_or(0),
        }
    }

    /// Returns whether the voter's state has been restored after the start. Requests before that would be answered without
    /// it.
    pub(in crate::engine) const fn is_started(&self) -> bool {
        self.recovered.is_none()
    }

    /// Returns how often the voter's state was written.
    const fn votes(&self) -> u64 {
        self.votes
    }

    /// Starts as a voter with the restored state. An old copy of it is not used, because the voter may have granted more
    /// since.
    pub(in crate::engine) fn start_voting(&mut self, global: &GlobalState, cx: &mut Context<'_>) {
        if global.replica.own_events_missing() > 0 || self.own_votes_missing(global) {
            let mut state = self.recovered.take().unwrap_or_else(first_state);
            state.forgot = true;
            // It may have voted in these sets since.
            state.stands.clear();
            // Otherwise the next start would treat this state as an old copy again.
            self.votes = self.votes.max(global.replica.expected_log.votes);
            self.save_voter(&state, cx);
            self.recovered = Some(state);
        }
        let recovered = self.recovered.take();
        self.voter = recovered.map(|state| Voter::new(state, cx.now.boot));
    }

    /// Starts as the voter of a group that this device has just founded.
    pub(in crate::engine) fn founded_as_voter(&mut self, cx: &mut Context<'_>) {
        *self = Self {
            is_new: true,
            ..Self::default()
        };
        self.save_voter(&first_state(), cx);
    }

    /// Starts in a group that was not founded here, or not with the present state: if this device is one of its voters, it
    /// may have voted before, and must not vote until it has recovered its state.
    pub(in crate::engine) fn joined_as_voter(&mut self, cx: &mut Context<'_>) {
        let mut state = first_state();
        state.forgot = true;
        *self = Self::default();
        self.save_voter(&state, cx);
    }

    /// Stores the voter's state.
    fn save_voter(&mut self, state: &VoterState, cx: &mut Context<'_>) {
        self.votes += 1;
        let votes = codec::encode(&self.votes);
        cx.pending.set_setting(VOTER, Some(state.to_bytes()));
        cx.pending.set_setting(VOTES, Some(votes));
    }

    /// Enters the newest set of voters, if this device belongs to it.
    fn enter_set(&mut self, voter: &mut Voter, global: &GlobalState, cx: &mut Context<'_>) {
        let Some(group) = &global.replica.group else {
            return;
        };
        let number = group.epoch();
        let Some(epoch) = group.epoch_at(number) else {
            return;
        };
        if epoch.set == voter.state().set || !epoch.voters.contains(&global.replica.me) {
            return;
        }
        let (set, item) = (epoch.set, epoch.dot.and_then(|dot| group.item(dot)));
        let slots = match item {
            Some(Item::Voters(Voters {
                seals: Some(seals), ..
            })) => {
                let reported = seals.iter().map(|seal| &seal.slots);
                let mut slots = take_over(number, reported).slots;
                // No later event would remove locks that have since ended, or those of removed devices.
                slots.retain(|_, Slot { claim, .. }| {
                    global.replica.may_lock(&claim.holder, &claim.resources)
                        && !global.replica.is_claim_over(claim, cx.store())
                });
                slots
            }
            // The previous voters did not report their locks; those in the ledger must not be granted to other devices.
            _ => global.slots_in_ledger(cx.store()),
        };
        voter.enter(number, set, slots, cx.now.boot);
        self.save_voter(voter.state(), cx);
    }

    /// Drops a lock that has ended according to the ledger.
    pub(in crate::engine) fn drop_slot(&mut self, id: &SlotId, cx: &mut Context<'_>) {
        let Some(mut voter) = self.voter.take() else {
            return;
        };
        if voter.state().slots.contains_key(id) {
            voter.remove(id);
            self.save_voter(voter.state(), cx);
        }
        self.voter = Some(voter);
    }

    fn take_voter(&mut self, now: Now) -> Voter {
        if let Some(voter) = self.voter.take() {
            return voter;
        }
        let mut state = first_state();
        state.forgot = !self.is_new;
        Voter::new(state, now.boot)
    }

    /// Handles a request to this device as a voter.
    pub(in crate::engine) fn vote(
        &mut self,
        from: &DeviceId,
        request: &Request,
        global: &GlobalState,
        folder: &Folder,
        cx: &mut Context<'_>,
    ) -> Voted {
        if let Some(refusal) = folder.state.why_no_voter(request, global) {
            return Voted::from(refusal);
        }
        let mut voter = self.take_voter(cx.now);
        self.enter_set(&mut voter, global, cx);
        let answer = voter.handle_request(
            from,
            request,
            &Ledger {
                global,
                store: cx.store(),
            },
            cx.now.boot,
        );
        if matches!(
            answer,
            Answer::Granted | Answer::Done | Answer::Gone | Answer::Reported(_)
        ) {
            self.save_voter(voter.state(), cx);
        }
        self.voter = Some(voter);
        let Some(group) = global.replica.group.as_ref().map(|group| group.id) else {
            return Voted::from(answer);
        };
        match (request, answer) {
            (Request::Acquire(claim), answer @ Answer::Granted) => Voted {
                sig: Some(Vote::sign(&global.replica.key, &group, claim).sig),
                has: global.log_sizes_for(&claim.resources, cx.store()),
                answer,
            },
            (_, Answer::Reported(report)) => Voted {
                sig: Some(Seal::sign(&global.replica.key, &group, report.clone()).sig),
                has: global.replica.sizes(),
                answer: Answer::Reported(report),
            },
            (_, answer) => Voted::from(answer),
        }
    }

    /// Returns the size of this device's log, including events that are not durable yet.
    pub(in crate::engine) fn own_log_size(&self, global: &GlobalState) -> OwnLogSize {
        OwnLogSize {
            events: global.replica.own_seq(),
            members: global.replica.members_count(),
            votes: self.votes(),
        }
    }

    /// Returns whether this device voted more often than its state records; `false` if it has always been the only member, since
    /// no other device can have a lock then.
    fn own_votes_missing(&self, global: &GlobalState) -> bool {
        global.replica.expected_log.votes > self.votes() && !global.replica.was_always_alone()
    }
}

fn first_state() -> VoterState {
    VoterState::new(0, BTreeMap::new())
}
