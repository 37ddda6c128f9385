//! Chooses the lock voters unless an owner did (docs/internals/locks.md, "Automatic voters").
//!
//! **Every automatic change is an ordinary sealed handover by an owner, never a forced one**, so it keeps locks exclusive and
//! older releases follow it. Changes that merely improve the set are at least [`timers::VOTER_SETTLE`] apart.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::time::Duration;

use super::presence::Presence;
use super::{Choice, Election};
use crate::access::{Rank, Role};
use crate::engine::context::Context;
use crate::engine::folder::Folder;
use crate::engine::global::GlobalState;
use crate::engine::io::{CommandError, CommandId, LockReply, VotersError};
use crate::engine::peers::Peers;
use crate::engine::replica::group::Group;
use crate::engine::timers;
use crate::ids::DeviceId;
use crate::time::BootInstant;

/// The number of automatic voters in a group that is large enough.
const WANTED: usize = 3;

/// The observations and retry state behind automatic changes.
#[derive(Debug, Default)]
pub(in crate::engine) struct Automatic {
    /// How long a device must have been online to become a voter; `None`: this engine does not manage the voters.
    pub(in crate::engine) probation: Option<Duration>,
    pub(in crate::engine) presence: Presence,
    observed_at: Option<BootInstant>,
    pub(in crate::engine) review_at: BootInstant,
    pub(in crate::engine) retry_at: BootInstant,
    /// The attempts since the voters or the connected members last changed.
    pub(in crate::engine) attempts: u32,
}

impl Automatic {
    pub(super) fn recover(settings: &BTreeMap<String, Vec<u8>>) -> Self {
        Self {
            presence: Presence::recover(settings),
            ..Self::default()
        }
    }

    /// Returns the state for another group.
    pub(super) fn reset(&self) -> Self {
        Self {
            probation: self.probation,
            ..Self::default()
        }
    }
}

/// Returns the seniority of an owner; `None` for other devices.
fn rank<'a>(group: &'a Group, device: &DeviceId) -> Option<&'a Rank> {
    let grants = group.current_grants(device);
    let owner = grants.filter(|grant| grant.role == Role::Owner);
    owner.map(|grant| &grant.rank).min()
}

impl Election {
    /// Accounts for the time up to a change of the connections; call it before the change.
    pub(in crate::engine) fn connections_changing(
        &mut self,
        global: &GlobalState,
        peers: &Peers,
        cx: &mut Context<'_>,
    ) {
        self.observe_presence(cx.now.boot, global, peers);
        let automatic = &mut self.automatic;
        automatic.presence.save_after(timers::PRESENCE_SAVE_ON_CHANGE, cx);
        automatic.attempts = 0;
        automatic.retry_at = automatic
            .retry_at
            .min(cx.now.boot.after(timers::VOTER_CHANGE_RETRY));
    }

    /// Saves the observations before the daemon stops.
    pub(in crate::engine) fn save_presence(
        &mut self,
        global: &GlobalState,
        peers: &Peers,
        cx: &mut Context<'_>,
    ) {
        self.observe_presence(cx.now.boot, global, peers);
        self.automatic
            .presence
            .save_after(timers::PRESENCE_SAVE_ON_STOP, cx);
    }

    pub(in crate::engine) fn observe_presence(
        &mut self,
        now: BootInstant,
        global: &GlobalState,
        peers: &Peers,
    ) {
        let since = self.automatic.observed_at.replace(now);
        let (Some(since), Some(group), Some(_)) = (since, &global.replica.group, self.automatic.probation)
        else {
            return;
        };
        let others = group
            .members()
            .filter(|(device, ..)| **device != global.replica.me);
        let others: Vec<_> = others
            .map(|(device, ..)| (*device, peers.is_online(device, global)))
            .collect();
        if others.iter().any(|(_, is_online)| *is_online) {
            let period = now.since(since).min(timers::PRESENCE_PERIOD_MAX);
            self.automatic.presence.add(period, &others);
        }
    }

    /// Returns how long a device was online. This one misses its own downtime, so it ranks below a member that is always there.
    fn time_online(&self, device: &DeviceId, global: &GlobalState) -> Duration {
        let presence = &self.automatic.presence;
        if *device == global.replica.me {
            presence.observed / 10 * 9
        } else {
            presence.of(device).online
        }
    }

    /// Returns up to `most` online members for the next set, preferring the present voters, then `favourite`, then those most
    /// often online. The set has an odd size; an unsuitable device is chosen only if there is no other.
    pub(in crate::engine) fn pick_voters(
        &self,
        group: &Group,
        most: usize,
        favourite: Option<DeviceId>,
        is_allowed: impl Fn(&DeviceId) -> bool,
        global: &GlobalState,
        peers: &Peers,
    ) -> Vec<DeviceId> {
        let voters = group.voters(group.epoch()).unwrap_or_default();
        let mut pool = peers.online_members(global);
        pool.push(global.replica.me);
        pool.retain(is_allowed);
        let merit = |device: &DeviceId| {
            let is_favourite = favourite == Some(*device);
            (
                voters.contains(device),
                is_favourite,
                global.replica.is_suitable(group, device),
            )
        };
        pool.sort_by_cached_key(|device| Reverse((merit(device), self.time_online(device, global))));
        let good = pool
            .iter()
            .filter(|device| merit(device) != (false, false, false));
        let count = good.count().min(most).max(1);
        pool.truncate(if count % 2 == 0 { count - 1 } else { count });
        pool
    }

    /// Returns the change that the present voters need, if this device is to make it.
    pub(in crate::engine) fn due_choice(
        &self,
        global: &GlobalState,
        folder: &Folder,
        peers: &Peers,
    ) -> Option<Choice> {
        let group = folder.state.group_to_change(global).ok()?;
        let me = global.replica.me;
        let own_rank = rank(group, &me)?;
        let is_senior = |device: &DeviceId| {
            rank(group, device).is_some_and(|rank| rank < own_rank)
                && global.replica.is_suitable(group, device)
        };
        // A device that has not compared heads may be a restored backup, and two owners would block each other's seals.
        let online = peers.online_members(global);
        let is_current = !online.is_empty() && online.iter().all(|device| peers.has_caught_up(device));
        if !is_current || online.iter().any(is_senior) || global.replica.forks.forked(me.short()) {
            return None;
        }
        let voters = group.voters(group.epoch())?;
        let is_automatic = group.has_automatic_voters();
        let probation = self.automatic.probation.filter(|_| is_automatic);
        let is_gone = |voter: &DeviceId| {
            group.departure(voter).is_some() || self.automatic.probation.is_some() && !group.is_member(voter)
        };
        let next = if voters.iter().any(is_gone) {
            let is_there = |voter: &DeviceId| !group.is_member(voter) || peers.is_online(voter, global);
            (voters.iter().all(is_there))
                .then(|| self.pick_voters(group, voters.len(), None, |_| true, global, peers))?
        } else {
            let is_most_senior = !group.members().any(|(device, ..)| is_senior(device));
            self.better_voters(group, voters, probation?, is_most_senior, global, peers)?
        };
        Some(Choice {
            voters: next,
            is_forced: false,
            is_automatic,
        })
    }

    /// Returns a larger or more available set of voters, if there is one.
    fn better_voters(
        &self,
        group: &Group,
        mut voters: Vec<DeviceId>,
        probation: Duration,
        is_most_senior: bool,
        global: &GlobalState,
        peers: &Peers,
    ) -> Option<Vec<DeviceId>> {
        let is_spare = |device: &DeviceId| {
            !voters.contains(device)
                && self.time_online(device, global) >= probation
                && global.replica.is_suitable(group, device)
        };
        if voters.len() < WANTED {
            let next = self.pick_voters(
                group,
                WANTED,
                None,
                |device| voters.contains(device) || is_spare(device),
                global,
                peers,
            );
            return (next.len() == WANTED).then_some(next);
        }
        let presence = &self.automatic.presence;
        if presence.epoch_age < timers::VOTER_SETTLE {
            return None;
        }
        let spare = self.pick_voters(group, 1, None, is_spare, global, peers).pop()?;
        let is_long_gone = |voter: &DeviceId| presence.of(voter).absent >= timers::VOTER_SETTLE;
        let worst = (voters.iter_mut())
            .min_by_key(|voter| (!is_long_gone(voter), self.time_online(voter, global)))?;
        // Owners that are online at different times disagree about the others, so only one of them compares.
        let is_outdone =
            is_most_senior && self.time_online(worst, global) < self.time_online(&spare, global) / 2;
        if !is_long_gone(worst) && !is_outdone {
            return None;
        }
        *worst = spare;
        Some(voters)
    }

    /// Starts a change to the best set that is online, marked as automatic; returns the reply if none is needed.
    pub(in crate::engine) fn choose_automatically(
        &mut self,
        id: CommandId,
        is_forced: bool,
        global: &GlobalState,
        folder: &Folder,
        peers: &Peers,
        cx: &mut Context<'_>,
    ) -> Result<Option<LockReply>, CommandError> {
        let group = folder.state.group_to_change(global)?;
        if group.role(&global.replica.me) != Some(Role::Owner) {
            return Err(CommandError::NotAllowed);
        }
        let voters = self.pick_voters(group, WANTED, None, |_| true, global, peers);
        let present = group.voters(group.epoch()).unwrap_or_default();
        let is_done = group.has_automatic_voters() && present.len() >= voters.len() && !is_forced;
        let choice = Choice {
            voters,
            is_forced,
            is_automatic: true,
        };
        match (!is_done).then(|| self.start_choice(id, choice, global, folder, peers, cx)) {
            None | Some(Err(CommandError::Voters(VotersError::Same))) => {
                peers.voters_report(global).map(LockReply::Voters).map(Some)
            }
            Some(started) => started.map(|()| None),
        }
    }
}
