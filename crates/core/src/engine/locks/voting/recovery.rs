//! Lets a voter that lost its state vote again without granting any lock twice.
//!
//! Each lost promise either expires or is in some member's log. A lease expires, and an attempt to change the voters is published
//! or abandoned sooner still. A lock becomes durable only after its holder has recorded it. So the voter waits for longer than a
//! lease, then fetches the events of every member that may write, and takes the locks and the highest token from the ledger.
//! A restart begins the procedure again.

use std::collections::BTreeSet;

use super::Voting;
use crate::engine::context::Context;
use crate::engine::folder::Folder;
use crate::engine::folder::run_state::Phase;
use crate::engine::global::GlobalState;
use crate::engine::peers::Peers;
use crate::engine::replica::Replica;
use crate::engine::timers;
use crate::ids::DeviceId;
use crate::lock::{Voter, VoterState};
use crate::time::BootInstant;

/// A recovery in progress.
#[derive(Debug)]
pub(in crate::engine) struct Recovery {
    /// The hash of the set of voters.
    set: [u8; 32],
    /// When all forgotten leases have expired; `None` from then on.
    wait_until: Option<BootInstant>,
    /// The members whose events were fetched after that. They need not be online at the same time.
    heard: BTreeSet<DeviceId>,
}

impl Recovery {
    pub(in crate::engine) fn unheard<'a>(
        &'a self,
        replica: &'a Replica,
    ) -> impl Iterator<Item = (DeviceId, &'a str)> {
        let members = replica.group.iter().flat_map(|group| group.members());
        members
            .filter(move |(device, role, _)| {
                role.may_write() && **device != replica.me && !self.heard.contains(*device)
            })
            .map(|(device, _, name)| (*device, name))
    }
}

impl Voting {
    pub(in crate::engine) fn recovery_deadline(&self) -> Option<(BootInstant, &'static str)> {
        Some((self.recovery.as_ref()?.wait_until?, "recover the voter's state"))
    }

    /// Returns the current epoch and its set if this device is one of the voters but does not know its votes.
    fn forgotten_epoch(&self, global: &GlobalState) -> Option<(u64, [u8; 32])> {
        let group = global.replica.group.as_ref()?;
        let epoch = group.epoch_at(group.epoch())?;
        let forgot = match self.voter.as_ref().map(Voter::state) {
            Some(state) if state.set == epoch.set => state.forgot,
            Some(state) => !state.stands.contains(&epoch.set),
            None => !self.is_new || group.epoch() > 0,
        };
        (forgot && epoch.voters.contains(&global.replica.me)).then_some((group.epoch(), epoch.set))
    }

    /// Advances the recovery of this device's state as a voter, if it needs one.
    pub(in crate::engine) fn recover_voter(
        &mut self,
        global: &GlobalState,
        folder: &Folder,
        peers: &mut Peers,
        cx: &mut Context<'_>,
    ) {
        let replica = &global.replica;
        // With a forked log, another machine may be voting with the same key.
        let may_recover = matches!(folder.state.phase, Phase::Scanning { .. } | Phase::Running)
            && !replica.forks.forked(replica.me.short());
        let forgotten = self.forgotten_epoch(global);
        let Some((epoch, set)) = forgotten.filter(|_| may_recover) else {
            self.recovery = None;
            return;
        };
        self.recovery.take_if(|recovery| recovery.set != set);
        let recovery = self.recovery.get_or_insert_with(|| Recovery {
            set,
            wait_until: Some(cx.now.boot.after(timers::VOTER_RECOVERY)),
            heard: BTreeSet::new(),
        });
        if recovery.wait_until.is_some_and(|until| cx.now.boot < until) {
            return;
        }
        if recovery.wait_until.take().is_some() {
            peers.compare_again(global, cx.now.boot);
        }
        let current = peers.connected().filter(|(_, peer)| peer.caught_up);
        recovery.heard.extend(current.map(|(device, _)| *device));
        if recovery.unheard(replica).next().is_some() {
            return;
        }
        let state = VoterState {
            set,
            stands: self.take_voter(cx.now).state().stands.clone(),
            floor: global.locks.highest(epoch),
            ..VoterState::new(epoch, global.slots_in_ledger(cx.store()))
        };
        self.save_voter(&state, cx);
        self.voter = Some(Voter::new(state, cx.now.boot));
        self.recovery = None;
    }
}
