//! Decides when a connection is probed, and when it is dead. It does no IO.
//!
//! The socket ([`super::line`]) reports signs of life, and the multiplexer reports the use of streams and sends the probes. An
//! idle connection is probed rarely. One that is in use is probed every [`Timing::busy`], so a dead link is noticed within
//! [`Timing::patience`] when there is something to send.
//!
//! Any incoming byte answers a probe: on a slow link the real answer waits behind queued data. For the same reason the receiver
//! of a transfer probes too. Its probes may be all that the sender receives.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::task::Waker;
use std::time::Duration;

use tokio::time::Instant;

/// Stream bytes within [`Timing::busy`] that count as a transfer. A short, completed exchange needs no probe.
const TRANSFER: usize = 4 << 10;
/// The idle interval grows with the number of connections, up to [`MAX_IDLE`], to keep a device's total traffic low.
const IDLE_PER_CONNECTION: Duration = Duration::from_secs(4);
const MIN_IDLE: Duration = Duration::from_secs(60);
/// Below the four minutes after which the strictest common NATs forget a TCP connection.
const MAX_IDLE: Duration = Duration::from_secs(200);
/// The listener waits this much longer, so that normally only the dialer probes.
const LISTENER_DELAY: Duration = Duration::from_secs(5);

/// The intervals of a connection.
#[derive(Debug, Clone, Copy)]
pub(super) struct Timing {
    /// The time between probes while streams are in use.
    pub(super) busy: Duration,
    /// How long a connection in use may be silent: longer than a radio link takes to repeat what it lost.
    pub(super) patience: Duration,
}

pub(super) const TIMING: Timing = Timing {
    busy: Duration::from_secs(7),
    patience: Duration::from_secs(20),
};

/// Returns how long one of `connections` connections may be silent before it is probed.
pub(super) fn idle_interval(connections: usize, is_dialer: bool) -> Duration {
    let scaled = IDLE_PER_CONNECTION.saturating_mul(u32::try_from(connections).unwrap_or(u32::MAX));
    let delay = if is_dialer { Duration::ZERO } else { LISTENER_DELAY };
    scaled.clamp(MIN_IDLE, MAX_IDLE) + delay
}

/// The [`Pulse`] of one connection, shared by its socket, its multiplexer and its streams.
#[derive(Debug, Clone)]
pub(super) struct SharedPulse(Arc<Mutex<Pulse>>);

impl SharedPulse {
    pub(super) fn new(timing: Timing) -> Self {
        Self(Arc::new(Mutex::new(Pulse::new(timing, Instant::now()))))
    }

    pub(super) fn lock(&self) -> MutexGuard<'_, Pulse> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// A connection's signs of life.
#[derive(Debug)]
pub(super) struct Pulse {
    timing: Timing,
    last: Instant,
    /// Whether the kernel refused the last write.
    is_blocked: bool,
    /// The task that sends probes. There is none during the handshake and while closing, when any silence counts.
    prober: Option<Waker>,
    /// When the oldest unanswered probe was sent.
    probed: Option<Instant>,
    usage: Option<Usage>,
}

/// The use of streams in the current interval.
#[derive(Debug)]
struct Usage {
    since: Instant,
    bytes: usize,
    /// Whether nothing has arrived since the last write.
    is_unanswered: bool,
}

impl Pulse {
    const fn new(timing: Timing, now: Instant) -> Self {
        Self {
            timing,
            last: now,
            is_blocked: false,
            prober: None,
            probed: None,
            usage: None,
        }
    }

    pub(super) const fn received(&mut self, now: Instant) {
        (self.last, self.probed) = (now, None);
        if let Some(usage) = &mut self.usage {
            usage.is_unanswered = false;
        }
    }

    /// Records that the kernel took bytes. It does so on a dead link too until its queue is full, so only a write that follows a
    /// blocked one is a sign of life.
    pub(super) const fn sent(&mut self, now: Instant) {
        if self.is_blocked {
            (self.last, self.probed) = (now, None);
        }
        self.is_blocked = false;
    }

    pub(super) const fn blocked(&mut self) {
        self.is_blocked = true;
    }

    /// Records that bytes were written to a stream, or read from one.
    pub(super) fn used(&mut self, bytes: usize, is_write: bool, now: Instant) {
        if let (None, Some(prober)) = (&self.usage, &self.prober) {
            prober.wake_by_ref();
        }
        let usage = self.usage.get_or_insert(Usage {
            since: now,
            bytes: 0,
            is_unanswered: false,
        });
        usage.bytes = usage.bytes.saturating_add(bytes);
        usage.is_unanswered |= is_write;
    }

    /// Returns whether the caller must send a probe now. `prober` is woken when [`Self::next_check`] moves closer.
    pub(super) fn take_probe(&mut self, idle: Duration, prober: &Waker, now: Instant) -> bool {
        self.prober
            .get_or_insert_with(|| prober.clone())
            .clone_from(prober);
        let busy = self.timing.busy;
        let usage = self.usage.take_if(|usage| usage.since + busy <= now);
        let is_due = usage.is_some_and(|usage| usage.is_unanswered || usage.bytes >= TRANSFER)
            || (self.probed.is_none() && self.last + idle <= now);
        if is_due {
            self.probed.get_or_insert(now);
        }
        is_due
    }

    /// Returns when to call [`Self::take_probe`] again.
    pub(super) fn next_check(&self, idle: Duration) -> Option<Instant> {
        let busy = self.usage.as_ref().map(|usage| usage.since + self.timing.busy);
        let idle = self.probed.is_none().then(|| self.last + idle);
        busy.into_iter().chain(idle).min()
    }

    /// Records that no more probes follow, because the connection is being closed.
    pub(super) fn closing(&mut self, now: Instant) {
        if self.prober.take().is_some() && self.probed.is_none() {
            self.last = now;
        }
    }

    /// Returns when the connection is dead unless it gives a sign of life; `None` while no answer is expected.
    pub(super) fn end(&self) -> Option<Instant> {
        let Timing { busy, patience } = self.timing;
        let silent = self.last + patience;
        match self.probed {
            Some(probed) => Some(silent.max(probed + patience.saturating_sub(busy))),
            None => self.prober.is_none().then_some(silent),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SECOND: Duration = Duration::from_secs(1);

    /// Runs a connection for up to an hour, calling `each_second` before each check. Returns the seconds of its probes and of its
    /// death. Probes are answered before second `dies_at`.
    fn run(dies_at: u32, mut each_second: impl FnMut(&mut Pulse, u32, Instant)) -> (Vec<u32>, Option<u32>) {
        let start = Instant::now();
        let (mut pulse, mut probes) = (Pulse::new(TIMING, start), Vec::new());
        for second in 0..3_600 {
            let now = start + SECOND * second;
            each_second(&mut pulse, second, now);
            let is_checked = pulse.next_check(MAX_IDLE).is_some_and(|at| at <= now);
            if pulse.take_probe(MAX_IDLE, Waker::noop(), now) {
                assert!(is_checked);
                probes.push(second);
                if second < dies_at {
                    pulse.received(now);
                }
            }
            if pulse.end().is_some_and(|end| end <= now) {
                return (probes, Some(second));
            }
        }
        (probes, None)
    }

    #[test]
    fn an_idle_connection_is_probed_rarely_and_dies_when_a_probe_is_unanswered() {
        let (probes, death) = run(u32::MAX, |_, _, _| {});
        assert_eq!((probes.len(), death), (17, None));
        assert_eq!(run(210, |_, _, _| {}), (vec![200, 400], Some(413)));
    }

    #[test]
    fn a_dead_link_is_noticed_20_seconds_after_a_write() {
        let write = |pulse: &mut Pulse, second, now| {
            if second >= 160 {
                pulse.used(50, true, now);
                pulse.sent(now);
            }
        };
        assert_eq!(run(155, write).1, Some(180));
    }

    #[test]
    fn a_short_exchange_needs_no_probe() {
        let exchange = |pulse: &mut Pulse, second, now| {
            if second % 60 == 0 {
                pulse.used(50, true, now);
                pulse.received(now);
                pulse.used(50, false, now);
            }
        };
        assert_eq!(run(u32::MAX, exchange), (vec![], None));
    }

    #[test]
    fn a_receiver_probes_during_a_transfer_and_notices_when_it_breaks_off() {
        let receive = |pulse: &mut Pulse, second, now| {
            if second <= 30 {
                pulse.received(now);
                pulse.used(2_000, false, now);
            }
        };
        assert_eq!(run(0, receive), (vec![7, 15, 23, 31], Some(50)));
    }

    #[test]
    fn a_send_queue_that_moves_is_a_sign_of_life() {
        let send = |pulse: &mut Pulse, second, now| {
            pulse.used(2_000, true, now);
            if second % 19 == 0 && second < 200 {
                pulse.sent(now);
            }
            pulse.blocked();
        };
        assert_eq!(run(0, send).1, Some(210));
    }

    #[test]
    fn any_silence_counts_during_the_handshake_and_while_closing() {
        let start = Instant::now();
        let mut pulse = Pulse::new(TIMING, start);
        assert_eq!(pulse.end(), Some(start + TIMING.patience));
        assert!(!pulse.take_probe(MAX_IDLE, Waker::noop(), start));
        assert_eq!(pulse.end(), None);
        pulse.closing(start + 60 * SECOND);
        pulse.closing(start + 70 * SECOND);
        assert_eq!(pulse.end(), Some(start + 60 * SECOND + TIMING.patience));
    }

    #[test]
    fn the_idle_interval_grows_with_the_number_of_connections() {
        let seconds = [1, 20, 49, usize::MAX].map(|count| idle_interval(count, true).as_secs());
        assert_eq!(seconds, [60, 80, 196, 200]);
        assert!(idle_interval(1, false) > idle_interval(1, true));
    }
}
