//! Rate limits for sign-in attempts.
//!
//! An attempt counts before its password is checked, so parallel requests gain nothing. Each client's delay doubles with its
//! failures. A budget shared by all clients bounds guessing from many addresses, and the CPU time for hashing. Clients that have
//! signed in before are exempt from the budget, so strangers cannot lock them out.

use std::collections::{BTreeMap, VecDeque};
use std::net::IpAddr;
use std::time::{Duration, Instant};

use crate::http::connections;

/// Attempts of one client before the first delay: enough for typing mistakes.
const FREE_ATTEMPTS: u32 = 5;
const FIRST_DELAY: Duration = Duration::from_secs(30);
const MAX_DELAY: Duration = Duration::from_mins(15);
/// How long a client's failures are remembered after its last attempt.
const MEMORY: Duration = Duration::from_hours(24);
/// Clients with failures; the least recent one is forgotten first.
const MAX_CLIENTS: usize = 1024;
/// Remembered clients that have signed in.
const MAX_KNOWN: usize = 32;
/// The shared budget allows this many attempts at once, and one more per [`INTERVAL`].
const BURST: u32 = 30;
const INTERVAL: Duration = Duration::from_secs(5);

#[derive(Debug, Default)]
pub(crate) struct Throttle {
    /// The number of attempts since the last success, and the time of the latest.
    clients: BTreeMap<IpAddr, (u32, Instant)>,
    known: VecDeque<IpAddr>,
    /// When the shared budget is full again.
    refilled: Option<Instant>,
}

impl Throttle {
    /// Counts an attempt, or returns how long the client must wait.
    pub(crate) fn admit(&mut self, client: IpAddr, now: Instant) -> Result<(), Duration> {
        let client = connections::client_key(client);
        self.clients.retain(|_, (_, last)| now < *last + MEMORY);
        let (attempts, last) = self.clients.get(&client).copied().unwrap_or((0, now));
        if let Some(excess) = attempts.checked_sub(FREE_ATTEMPTS) {
            let delay = FIRST_DELAY.saturating_mul(2_u32.saturating_pow(excess));
            wait_until(last + delay.min(MAX_DELAY), now)?;
        }
        if !self.known.contains(&client) {
            let refilled = self.refilled.map_or(now, |at| at.max(now)) + INTERVAL;
            wait_until(refilled, now + INTERVAL * BURST)?;
            self.refilled = Some(refilled);
        }
        self.clients.insert(client, (attempts.saturating_add(1), now));
        if self.clients.len() > MAX_CLIENTS
            && let Some((&oldest, _)) = self.clients.iter().min_by_key(|(_, (_, last))| *last)
        {
            self.clients.remove(&oldest);
        }
        Ok(())
    }

    /// Records that the client knew the password.
    pub(crate) fn succeeded(&mut self, client: IpAddr) {
        let client = connections::client_key(client);
        self.clients.remove(&client);
        self.known.retain(|known| *known != client);
        self.known.push_front(client);
        self.known.truncate(MAX_KNOWN);
    }
}

fn wait_until(time: Instant, now: Instant) -> Result<(), Duration> {
    if now < time { Err(time - now) } else { Ok(()) }
}

#[cfg(test)]
mod tests {
    use std::net::Ipv4Addr;

    use super::*;

    fn client(number: u32) -> IpAddr {
        Ipv4Addr::from_bits(number).into()
    }

    #[test]
    fn the_delay_doubles_up_to_a_limit_and_ends_with_a_success() {
        let (mut throttle, mut now) = (Throttle::default(), Instant::now());
        for _ in 0..FREE_ATTEMPTS {
            throttle.admit(client(1), now).unwrap();
        }
        for seconds in [30, 60, 120, 240, 480].into_iter().chain([900; 40]) {
            let delay = Duration::from_secs(seconds);
            assert_eq!(throttle.admit(client(1), now), Err(delay));
            now += delay;
            throttle.admit(client(1), now).unwrap();
        }
        throttle.admit(client(2), now).unwrap();
        throttle.succeeded(client(1));
        throttle.admit(client(1), now).unwrap();
    }

    #[test]
    fn many_addresses_share_a_budget_that_spares_known_clients() {
        let (mut throttle, mut now) = (Throttle::default(), Instant::now());
        throttle.succeeded(client(0));
        let admitted = (1..1000).filter(|n| throttle.admit(client(*n), now).is_ok());
        assert_eq!(admitted.count(), BURST as usize);
        assert_eq!(throttle.admit(client(1000), now), Err(INTERVAL));
        throttle.admit(client(0), now).unwrap();
        for number in 1000..2100 {
            now += INTERVAL;
            throttle.admit(client(number), now).unwrap();
        }
        assert_eq!(throttle.clients.len(), MAX_CLIENTS);
    }
}
