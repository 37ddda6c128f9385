//! The time during which the holder of a lock may rely on it.

use std::collections::BTreeMap;
use std::time::Duration;

use super::quorum;
use crate::ids::DeviceId;
use crate::time::BootInstant;

/// A granted lock: the time until which its holder may act on it, and a renewal in progress.
///
/// A voter measures the time to live from the moment it accepted the claim or its renewal, and the holder from before it sent the
/// request. The holder stops earlier by three per cent and half a second, so that the clocks may differ by half of that.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Lease {
    ttl: Duration,
    /// The end of the lease; `None` if it lasts until it is released or broken.
    until: Option<BootInstant>,
    /// The number of renewals begun so far.
    rounds: u32,
    round: Option<Round>,
}

/// A request to all voters of one epoch.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
struct Round {
    sent: BootInstant,
    durable: bool,
    /// Whether each voter has granted the request.
    asked: BTreeMap<DeviceId, bool>,
}

/// The percentage of the time to live that is reserved for differences between clock rates.
const GUARD_PERCENT: u32 = 3;
/// An additional reserve for late timers.
const GUARD: Duration = Duration::from_millis(500);

impl Lease {
    /// Creates a lease whose claim was sent at `started` at the earliest.
    #[must_use]
    pub fn new(started: BootInstant, ttl: Duration) -> Self {
        Self {
            ttl,
            until: Some(believed_until(started, ttl)),
            rounds: 0,
            round: None,
        }
    }

    /// Creates a lease for a durable lock that is in the ledger. Until it is confirmed again, its holder must not act on it,
    /// because it may have been broken meanwhile.
    #[must_use]
    pub const fn unproven(ttl: Duration, now: BootInstant) -> Self {
        Self {
            ttl,
            until: Some(now),
            rounds: 0,
            round: None,
        }
    }

    /// Begins a renewal at these voters, either to make the lock durable or for another time to live; to be called before
    /// anything is sent. Returns the number of the renewal, since an answer to an earlier one would prove too little.
    pub fn renew(&mut self, voters: &[DeviceId], durable: bool, now: BootInstant) -> u32 {
        self.rounds += 1;
        self.round = Some(Round {
            sent: now,
            durable,
            asked: voters.iter().map(|voter| (*voter, false)).collect(),
        });
        self.rounds
    }

    /// Handles a voter's confirmation of the renewal with this number. Returns whether a majority has now confirmed it.
    ///
    /// A majority that still has the slots cannot have granted the lock to another device. So the confirmation is valid even
    /// after the lease has expired.
    pub fn handle_granted(&mut self, voter: &DeviceId, number: u32) -> bool {
        let Some(round) = self.round.as_mut().filter(|_| number == self.rounds) else {
            return false;
        };
        if let Some(granted) = round.asked.get_mut(voter) {
            *granted = true;
        }
        let count = round.asked.values().filter(|granted| **granted).count();
        if count < quorum(round.asked.len()) {
            return false;
        }
        let until = (!round.durable).then(|| believed_until(round.sent, self.ttl));
        self.until = match (self.until, until) {
            (None, _) | (_, None) => None,
            (Some(known), Some(until)) => Some(known.max(until)),
        };
        self.round = None;
        true
    }

    /// Handles a suspension of the device or an unreliable clock: the lock must not be relied on until it is renewed.
    pub fn handle_doubt(&mut self, now: BootInstant) {
        self.until = Some(now);
        self.round = None;
    }

    /// Returns whether the holder may act on the lock.
    #[must_use]
    pub fn holds(&self, now: BootInstant) -> bool {
        self.until.is_none_or(|until| now < until)
    }

    /// Returns until when the holder may act on the lock; `None` if until it is released or broken.
    #[must_use]
    pub const fn until(&self) -> Option<BootInstant> {
        self.until
    }
}

fn believed_until(sent: BootInstant, ttl: Duration) -> BootInstant {
    let guard = ttl * GUARD_PERCENT / 100 + GUARD;
    sent.after(ttl.saturating_sub(guard))
}

#[cfg(test)]
mod tests {
    use super::*;

    const TTL: Duration = Duration::from_mins(1);

    fn at(ms: u64) -> BootInstant {
        BootInstant::from_millis(ms)
    }

    fn voters() -> Vec<DeviceId> {
        (1..=3).map(|voter| DeviceId::new([voter; 32])).collect()
    }

    #[test]
    fn a_lease_is_believed_a_little_shorter_than_its_voters_keep_it() {
        let lease = Lease::new(at(1_000), TTL);
        assert!(lease.holds(at(58_699)) && !lease.holds(at(58_700)));
        assert!(!Lease::new(at(1_000), Duration::from_millis(400)).holds(at(1_000)));
    }

    #[test]
    fn a_renewal_counts_from_before_it_was_sent_and_needs_a_majority() {
        let mut lease = Lease::new(at(0), TTL);
        let first = lease.renew(&voters(), false, at(20_000));
        assert!(!lease.handle_granted(&voters()[0], first) && !lease.handle_granted(&voters()[0], first));
        assert!(!lease.handle_granted(&DeviceId::new([9; 32]), first));
        assert_eq!(lease.until(), Some(at(57_700)));
        assert!(lease.handle_granted(&voters()[2], first));
        assert_eq!(lease.until(), Some(at(77_700)));
        assert!(!lease.handle_granted(&voters()[1], first));
    }

    #[test]
    fn an_answer_to_an_earlier_renewal_proves_nothing_for_a_later_one() {
        let mut lease = Lease::new(at(0), TTL);
        let first = lease.renew(&voters(), false, at(20_000));
        let second = lease.renew(&voters(), true, at(40_000));
        assert!(!lease.handle_granted(&voters()[0], first) && !lease.handle_granted(&voters()[1], first));
        assert!(!lease.handle_granted(&voters()[0], second));
        assert_eq!(lease.until(), Some(at(57_700)));
    }

    #[test]
    fn a_durable_lock_is_believed_without_a_clock_until_there_is_doubt() {
        let grant = |lease: &mut Lease, now| {
            let number = lease.renew(&voters(), true, at(now));
            !lease.handle_granted(&voters()[0], number) && lease.handle_granted(&voters()[1], number)
        };
        let mut lease = Lease::new(at(0), TTL);
        assert!(grant(&mut lease, 10) && lease.holds(at(u64::MAX)));
        lease.handle_doubt(at(500));
        assert!(!lease.holds(at(500)));
        assert!(grant(&mut lease, 600) && lease.holds(at(u64::MAX)));
        let mut again = Lease::unproven(TTL, at(500));
        assert!(!again.holds(at(500)));
        assert!(grant(&mut again, 600) && again.holds(at(u64::MAX)));
    }
}
