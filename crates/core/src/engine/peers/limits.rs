//! Rate limits on what a peer may send without a request: pushed events and forwarded announcements.
//!
//! Both are hints. Those beyond the rate are ignored, and pushes are still acknowledged. Nothing is lost: a little later
//! heads are compared with that peer, and missing events are pulled, in this device's order and at its pace. So a rate never
//! decides whether an event is valid, and a peer that stays within it causes no additional requests.
//!
//! A limited peer stays limited until that comparison: if single events were accepted as its budget grows, each would follow
//! a gap and start a pull of its own.
//!
//! Budgets need not survive a restart. They outlive a connection, so that reconnecting does not restore them, and are deleted
//! once they are full again.

use std::collections::BTreeMap;

use super::Peers;
use crate::engine::context::Context;
use crate::engine::global::GlobalState;
use crate::engine::io::Notification;
use crate::engine::timers;
use crate::ids::DeviceId;
use crate::ledger::SignedEvent;
use crate::time::BootInstant;

/// The rate of unrequested events from one sender that are checked: as many as a correct daemon publishes, which is one every
/// 50 ms. Checking one takes 42 µs plus the hashing of its body.
const PUSHES: Rate = Rate {
    per_second: 20,
    burst: 200,
};
/// The rate of announcements accepted from one neighbour. They concern all devices, so there are more of them; each costs one
/// look-up, and starts at most one comparison of heads every half second.
const ANNOUNCEMENTS: Rate = Rate {
    per_second: 100,
    burst: 1_000,
};

/// The growth and the maximum of a budget.
#[derive(Debug, Clone, Copy)]
struct Rate {
    per_second: u64,
    burst: u64,
}

/// The remainder of a budget, in thousandths: with whole units, growth over many short intervals would be rounded to nothing.
#[derive(Debug, Clone, Copy)]
struct Budget {
    left_milli: u64,
    at: BootInstant,
}

/// The budgets of one peer.
#[derive(Debug)]
struct Allowance {
    pushes: Budget,
    announcements: Budget,
    /// Until when all its pushes are ignored.
    paused: Option<BootInstant>,
    noticed: Option<BootInstant>,
}

/// The budgets of all peers, except those that are full.
#[derive(Debug, Default)]
pub(super) struct Limits {
    map: BTreeMap<DeviceId, Allowance>,
}

impl Budget {
    const fn whole(rate: Rate, at: BootInstant) -> Self {
        Self {
            left_milli: rate.burst * 1_000,
            at,
        }
    }

    fn grow(&mut self, rate: Rate, now: BootInstant) {
        let passed = u64::try_from(now.since(self.at).as_millis()).unwrap_or(u64::MAX);
        let grown = passed.saturating_mul(rate.per_second);
        self.left_milli = self.left_milli.saturating_add(grown).min(rate.burst * 1_000);
        self.at = now;
    }

    /// Takes up to `wanted` units, as far as available, and returns their number.
    fn take(&mut self, rate: Rate, wanted: usize, now: BootInstant) -> usize {
        self.grow(rate, now);
        let whole = usize::try_from(self.left_milli / 1_000).unwrap_or(usize::MAX);
        let taken = wanted.min(whole);
        self.left_milli -= taken as u64 * 1_000;
        taken
    }
}

impl Allowance {
    const fn whole(now: BootInstant) -> Self {
        Self {
            pushes: Budget::whole(PUSHES, now),
            announcements: Budget::whole(ANNOUNCEMENTS, now),
            paused: None,
            noticed: None,
        }
    }

    /// Returns whether the allowance equals a new one and can be deleted.
    fn is_whole(&self, now: BootInstant) -> bool {
        let whole = |mut budget: Budget, rate: Rate| {
            budget.grow(rate, now);
            budget.left_milli == rate.burst * 1_000
        };
        let noticed = self
            .noticed
            .is_some_and(|at| now.since(at) < timers::RATE_LIMIT_NOTICE);
        !noticed
            && !self.is_paused(now)
            && whole(self.pushes, PUSHES)
            && whole(self.announcements, ANNOUNCEMENTS)
    }

    fn is_paused(&self, now: BootInstant) -> bool {
        self.paused.is_some_and(|until| now < until)
    }
}

impl Limits {
    /// Returns a peer's allowance. Called only for members, so there are never more entries than the group has devices.
    fn of(&mut self, device: DeviceId, now: BootInstant) -> &mut Allowance {
        if !self.map.contains_key(&device) {
            self.map.retain(|_, allowance| !allowance.is_whole(now));
        }
        self.map.entry(device).or_insert_with(|| Allowance::whole(now))
    }
}

impl Peers {
    /// Truncates pushed events to those within the sender's rate.
    pub(in crate::engine) fn limit_pushed(
        &mut self,
        from: DeviceId,
        events: &mut Vec<SignedEvent>,
        cx: &mut Context<'_>,
    ) {
        let allowance = self.limits.of(from, cx.now.boot);
        let taken = if allowance.is_paused(cx.now.boot) {
            0
        } else {
            allowance.pushes.take(PUSHES, events.len(), cx.now.boot)
        };
        if taken < events.len() {
            events.truncate(taken);
            if !allowance.is_paused(cx.now.boot) {
                allowance.paused = Some(cx.now.boot.after(timers::RATE_LIMIT_PAUSE));
            }
            self.beyond_rate(from, cx);
        }
    }

    /// Returns whether an announcement is within the rate of the neighbour that forwarded it.
    pub(super) fn may_announce(
        &mut self,
        from: DeviceId,
        global: &GlobalState,
        cx: &mut Context<'_>,
    ) -> bool {
        if !global.replica.is_member(&from) {
            return false;
        }
        let allowance = self.limits.of(from, cx.now.boot);
        let taken = allowance.announcements.take(ANNOUNCEMENTS, 1, cx.now.boot);
        if taken == 0 {
            self.beyond_rate(from, cx);
        }
        taken > 0
    }

    /// Schedules a comparison of heads with a limited peer, and notifies users at most once per [`timers::RATE_LIMIT_NOTICE`].
    fn beyond_rate(&mut self, device: DeviceId, cx: &mut Context<'_>) {
        self.ask_at(&device, cx.now.boot.after(timers::RATE_LIMIT_PAUSE));
        let allowance = self.limits.of(device, cx.now.boot);
        if allowance
            .noticed
            .is_none_or(|at| cx.now.boot.since(at) >= timers::RATE_LIMIT_NOTICE)
        {
            allowance.noticed = Some(cx.now.boot);
            cx.notify(Notification::PeerLimited { device });
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(ms: u64) -> BootInstant {
        BootInstant::from_millis(ms)
    }

    fn device(n: u8) -> DeviceId {
        DeviceId::new([n; 32])
    }

    #[test]
    fn a_budget_gives_its_burst_at_once_and_its_rate_from_then_on() {
        let mut budget = Budget::whole(PUSHES, at(0));
        assert_eq!(budget.take(PUSHES, 1_000, at(0)), 200);
        let taken: usize = (1..=10_000).map(|ms| budget.take(PUSHES, 1, at(ms))).sum();
        assert_eq!(taken, 200);
        assert_eq!(budget.take(PUSHES, 1_000, at(u64::MAX)), 200);
    }

    #[test]
    fn a_clock_that_stands_still_gives_nothing() {
        let mut budget = Budget::whole(PUSHES, at(5));
        budget.take(PUSHES, 200, at(5));
        assert_eq!(budget.take(PUSHES, 1, at(5)), 0);
        assert_eq!(budget.take(PUSHES, 1, at(0)), 0);
    }

    #[test]
    fn budgets_that_are_whole_again_are_forgotten() {
        let mut limits = Limits::default();
        for n in 0..100 {
            let now = at(u64::from(n) * 1_000);
            limits.of(device(n), now).pushes.take(PUSHES, 40, now);
        }
        assert!(limits.map.len() <= 3, "{}", limits.map.len());
        let now = at(1_000_000);
        limits.of(device(7), now).noticed = Some(now);
        limits.of(device(8), at(1_059_999));
        assert_eq!(limits.map.len(), 2);
        limits.of(device(9), at(1_060_000));
        assert_eq!(limits.map.len(), 1);
    }
}
