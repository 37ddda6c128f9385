//! Chooses the lock voters unless an owner did (docs/internals/locks.md, "Automatic voters").
//!
//! **Every automatic change is an ordinary sealed handover by an owner, never a forced one**, so it keeps locks exclusive and
//! older releases follow it. Changes that merely improve the set are at least [`SETTLE`] apart.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::time::Duration;

use super::presence::Presence;
use super::{Choice, VotersError};
use crate::access::{Rank, Role};
use crate::engine::group::Group;
use crate::engine::holding::NO_COMMAND;
use crate::engine::{CommandError, CommandId, Context, LockReply, Parts, StateView, SyncEngine};
use crate::ids::DeviceId;
use crate::ledger::Annotation as _;
use crate::ledger::annotation::Capabilities;
use crate::time::{BootInstant, Now};

/// The number of automatic voters in a group that is large enough.
const WANTED: usize = 3;
/// The observed time for which a voter must be absent, and a set must have served, before a voter is replaced by a better one.
/// It outlasts a weekend.
const SETTLE: Duration = Duration::from_hours(3 * 24);
/// The least time between two reviews of the set. They need no timer: a connected device compares heads every minute.
const REVIEW_INTERVAL: Duration = Duration::from_secs(5);
/// The longest period between two observations that counts; in a longer one the machine was suspended.
const MAX_PERIOD: Duration = Duration::from_secs(90);
/// The delay after an attempt, and after each from the [`QUICK_ATTEMPTS`]th on. An attempt can suspend locking for seconds.
const RETRY: Duration = Duration::from_secs(30);
const SLOW_RETRY: Duration = Duration::from_hours(6);
const QUICK_ATTEMPTS: u32 = 3;
/// The least unsaved observed time for which the record is saved when a connection changes, and when the daemon stops.
const SAVE_ON_CHANGE: Duration = Duration::from_hours(1);
const SAVE_ON_STOP: Duration = Duration::from_mins(1);

/// The observations and retry state behind automatic changes.
#[derive(Debug, Default)]
pub(super) struct Automatic {
    /// How long a device must have been online to become a voter; `None`: this engine does not manage the voters.
    probation: Option<Duration>,
    presence: Presence,
    observed_at: Option<BootInstant>,
    review_at: BootInstant,
    retry_at: BootInstant,
    /// The attempts since the voters or the connected members last changed.
    attempts: u32,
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

impl Parts {
    /// Accounts for the time up to a change of the connections; call it before the change.
    pub(in crate::engine) fn connections_changing(&mut self, cx: &mut Context<'_>) {
        self.observe_presence(cx.now.boot);
        let automatic = &mut self.choosing.automatic;
        automatic.presence.save_after(SAVE_ON_CHANGE, cx);
        automatic.attempts = 0;
        automatic.retry_at = automatic.retry_at.min(cx.now.boot.after(RETRY));
    }

    /// Saves the observations before the daemon stops.
    pub(in crate::engine) fn save_presence(&mut self, cx: &mut Context<'_>) {
        self.observe_presence(cx.now.boot);
        self.choosing.automatic.presence.save_after(SAVE_ON_STOP, cx);
    }

    fn observe_presence(&mut self, now: BootInstant) {
        let since = self.choosing.automatic.observed_at.replace(now);
        let (Some(since), Some(group), Some(_)) = (
            since,
            &self.merge.replica.group,
            self.choosing.automatic.probation,
        ) else {
            return;
        };
        let others = group
            .members()
            .filter(|(device, ..)| **device != self.merge.replica.me);
        let others: Vec<_> = others
            .map(|(device, ..)| (*device, self.is_online(device)))
            .collect();
        if others.iter().any(|(_, is_online)| *is_online) {
            let period = now.since(since).min(MAX_PERIOD);
            self.choosing.automatic.presence.add(period, &others);
        }
    }

    /// Returns how long a device was online. This one misses its own downtime, so it ranks below a member that is always there.
    fn time_online(&self, device: &DeviceId) -> Duration {
        let presence = &self.choosing.automatic.presence;
        if *device == self.merge.replica.me {
            presence.observed / 10 * 9
        } else {
            presence.of(device).online
        }
    }

    /// Returns whether a member can be trusted with a vote: it may write, its key is on one machine, and its release recovers a
    /// lost voter state.
    fn is_suitable(&self, group: &Group, device: &DeviceId) -> bool {
        let replica = &self.merge.replica;
        group.role(device).is_some_and(Role::may_write)
            && !replica.forks.forked(device.short())
            && replica
                .members_lacking(Capabilities::TAG)
                .all(|old| old != *device)
    }

    /// Returns up to `most` online members for the next set, preferring the present voters, then `favourite`, then those most
    /// often online. The set has an odd size; an unsuitable device is chosen only if there is no other.
    fn pick_voters(
        &self,
        group: &Group,
        most: usize,
        favourite: Option<DeviceId>,
        is_allowed: impl Fn(&DeviceId) -> bool,
    ) -> Vec<DeviceId> {
        let voters = group.voters(group.epoch()).unwrap_or_default();
        let mut pool = self.online_members();
        pool.push(self.merge.replica.me);
        pool.retain(is_allowed);
        let merit = |device: &DeviceId| {
            let is_favourite = favourite == Some(*device);
            (
                voters.contains(device),
                is_favourite,
                self.is_suitable(group, device),
            )
        };
        pool.sort_by_cached_key(|device| Reverse((merit(device), self.time_online(device))));
        let good = pool
            .iter()
            .filter(|device| merit(device) != (false, false, false));
        let count = good.count().min(most).max(1);
        pool.truncate(if count % 2 == 0 { count - 1 } else { count });
        pool
    }

    /// Starts a change of the voters if this device is the owner in charge and one is due.
    pub(in crate::engine) fn review_voters(&mut self, cx: &mut Context<'_>) {
        let now = cx.now.boot;
        let Some(group) = &self.merge.replica.group else {
            return;
        };
        let automatic = &mut self.choosing.automatic;
        if automatic.presence.enter_epoch(group.epoch()) {
            (automatic.attempts, automatic.retry_at) = (0, now);
        }
        let mut voters = group
            .epoch_at(group.epoch())
            .into_iter()
            .flat_map(|epoch| &epoch.voters);
        if now >= automatic.review_at {
            automatic.review_at = now.after(REVIEW_INTERVAL);
            self.observe_presence(now);
        } else if voters.all(|voter| group.is_member(voter)) {
            return;
        }
        let is_occupied = self.choosing.is_busy() || self.leaving.is_active() || self.folder.stopping;
        if is_occupied || now < self.choosing.automatic.retry_at {
            return;
        }
        let Some(choice) = self.due_choice() else { return };
        // A refusal means that too few of the devices concerned are online.
        if self.start_choice(NO_COMMAND, choice, cx).is_ok() {
            let automatic = &mut self.choosing.automatic;
            automatic.attempts = automatic.attempts.saturating_add(1);
            let is_quick = automatic.attempts < QUICK_ATTEMPTS;
            automatic.retry_at = now.after(if is_quick { RETRY } else { SLOW_RETRY });
        }
    }

    /// Returns the change that the present voters need, if this device is to make it.
    fn due_choice(&self) -> Option<Choice> {
        let group = self.group_to_change().ok()?;
        let me = self.merge.replica.me;
        let own_rank = rank(group, &me)?;
        let is_senior = |device: &DeviceId| {
            rank(group, device).is_some_and(|rank| rank < own_rank) && self.is_suitable(group, device)
        };
        // A device that has not compared heads may be a restored backup, and two owners would block each other's seals.
        let online = self.online_members();
        let is_current = !online.is_empty() && online.iter().all(|device| self.peers.has_caught_up(device));
        if !is_current || online.iter().any(is_senior) || self.merge.replica.forks.forked(me.short()) {
            return None;
        }
        let voters = group.voters(group.epoch())?;
        let is_automatic = group.has_automatic_voters();
        let probation = self.choosing.automatic.probation.filter(|_| is_automatic);
        let is_gone = |voter: &DeviceId| {
            group.departure(voter).is_some() || probation.is_some() && !group.is_member(voter)
        };
        let next = if voters.iter().any(is_gone) {
            let is_there = |voter: &DeviceId| !group.is_member(voter) || self.is_online(voter);
            (voters.iter().all(is_there)).then(|| self.pick_voters(group, voters.len(), None, |_| true))?
        } else {
            let is_most_senior = !group.members().any(|(device, ..)| is_senior(device));
            self.better_voters(group, voters, probation?, is_most_senior)?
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
    ) -> Option<Vec<DeviceId>> {
        let is_spare = |device: &DeviceId| {
            !voters.contains(device)
                && self.time_online(device) >= probation
                && self.is_suitable(group, device)
        };
        if voters.len() < WANTED {
            let next = self.pick_voters(group, WANTED, None, |device| {
                voters.contains(device) || is_spare(device)
            });
            return (next.len() == WANTED).then_some(next);
        }
        let presence = &self.choosing.automatic.presence;
        if presence.epoch_age < SETTLE {
            return None;
        }
        let spare = self.pick_voters(group, 1, None, is_spare).pop()?;
        let is_long_gone = |voter: &DeviceId| presence.of(voter).absent >= SETTLE;
        let worst =
            (voters.iter_mut()).min_by_key(|voter| (!is_long_gone(voter), self.time_online(voter)))?;
        // Owners that are online at different times disagree about the others, so only one of them compares.
        let is_outdone = is_most_senior && self.time_online(worst) < self.time_online(&spare) / 2;
        if !is_long_gone(worst) && !is_outdone {
            return None;
        }
        *worst = spare;
        Some(voters)
    }

    /// Starts a change to a set without this device, which is about to leave.
    pub(in crate::engine) fn replace_own_vote(
        &mut self,
        successor: Option<DeviceId>,
        cx: &mut Context<'_>,
    ) -> Result<(), CommandError> {
        let group = self.group_to_change()?;
        let most = group.voters(group.epoch()).map_or(1, |voters| voters.len());
        let choice = Choice {
            voters: self.pick_voters(group, most, successor, |device| *device != self.merge.replica.me),
            is_forced: false,
            is_automatic: group.has_automatic_voters(),
        };
        self.start_choice(NO_COMMAND, choice, cx)?;
        self.choose(cx);
        Ok(())
    }

    /// Starts a change to the best set that is online, marked as automatic; returns the reply if none is needed.
    fn choose_automatically(
        &mut self,
        id: CommandId,
        is_forced: bool,
        cx: &mut Context<'_>,
    ) -> Result<Option<LockReply>, CommandError> {
        let group = self.group_to_change()?;
        if group.role(&self.merge.replica.me) != Some(Role::Owner) {
            return Err(CommandError::NotAllowed);
        }
        let voters = self.pick_voters(group, WANTED, None, |_| true);
        let present = group.voters(group.epoch()).unwrap_or_default();
        let is_done = group.has_automatic_voters() && present.len() >= voters.len() && !is_forced;
        let choice = Choice {
            voters,
            is_forced,
            is_automatic: true,
        };
        match (!is_done).then(|| self.start_choice(id, choice, cx)) {
            None | Some(Err(CommandError::Voters(VotersError::Same))) => {
                self.voters_report().map(LockReply::Voters).map(Some)
            }
            Some(started) => started.map(|()| None),
        }
    }
}

impl SyncEngine {
    /// Lets this device, while it is an owner, choose the lock voters unless an owner has set them. A member becomes a voter only
    /// after it has been online for `probation` in total.
    pub const fn manage_voters(&mut self, probation: Duration) {
        self.parts.choosing.automatic.probation = Some(probation);
    }

    /// Returns the group to automatic voters, starting with the best members that are online. The reply is that of
    /// [`LockCommand::SetVoters`](crate::engine::LockCommand::SetVoters).
    pub fn set_automatic_voters(&mut self, id: CommandId, is_forced: bool, now: Now, view: &dyn StateView) {
        self.with(now, view, |parts, cx| {
            if let Some(reply) = parts.choose_automatically(id, is_forced, cx).transpose() {
                cx.reply_lock(id, reply);
            }
        });
    }
}
