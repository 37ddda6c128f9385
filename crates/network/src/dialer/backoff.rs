//! The retry back-off of a dial target.

use std::time::Duration;

use libp2p::PeerId;
use p2p_sync_daemon_support::backoff::next_wait;
use tokio::time::Instant;

/// The first wait between two attempts.
pub(super) const BACKOFF_MIN: Duration = Duration::from_secs(1);
/// The longest wait between two attempts: how late a device that comes back is noticed at worst.
pub(super) const BACKOFF_MAX: Duration = Duration::from_secs(60);
/// The longest wait before a peer is dialled again that does not count this device as a member. It bounds how late this
/// device learns that it was admitted again, if no member dials it.
const UNWELCOME_MAX: Duration = Duration::from_secs(30 * 60);
/// Attempts at one target that may be under way at a time: one, and one for what became known meanwhile.
const MAX_UNDER_WAY: u8 = 2;
/// Reports of others make a target due at most this often.
const HINT_INTERVAL: Duration = Duration::from_secs(10);
/// Connections that one attempt makes come within this time of each other.
const ONE_ATTEMPT: Duration = Duration::from_secs(12);

/// The state of one target.
#[derive(Debug)]
pub(super) struct Backoff {
    pub(super) due: Instant,
    pub(super) delay: Duration,
    longest: Duration,
    /// Dials and lookups that have not ended.
    under_way: u8,
    /// Whether to try again while an attempt is under way, which may never be answered.
    is_urgent: bool,
    /// The peer that answered last, and when.
    won: Option<(PeerId, Instant)>,
    hinted: Option<Instant>,
}

impl Backoff {
    pub(super) const fn new(due: Instant) -> Self {
        Self {
            due,
            delay: BACKOFF_MIN,
            longest: BACKOFF_MAX,
            under_way: 0,
            is_urgent: false,
            won: None,
            hinted: None,
        }
    }

    /// Returns whether the next attempt waits for nothing but its time.
    pub(super) const fn is_waiting(&self) -> bool {
        self.under_way == 0 || (self.is_urgent && self.under_way < MAX_UNDER_WAY)
    }

    /// There is a new reason to try, at this time.
    pub(super) fn reset(&mut self, due: Instant) {
        self.due = self.due.min(due);
        self.welcome();
        self.is_urgent = true;
    }

    /// The peer does not want this device: from now on it is left alone for longer each time, however well it is reached.
    pub(super) const fn unwelcome(&mut self) {
        self.longest = UNWELCOME_MAX;
    }

    pub(super) const fn welcome(&mut self) {
        self.longest = BACKOFF_MAX;
        self.delay = BACKOFF_MIN;
    }

    pub(super) fn is_welcome(&self) -> bool {
        self.longest == BACKOFF_MAX
    }

    /// Another member reports a possible reason to try again. An attempt under way is completed first, and reports
    /// count only now and then, since they need not be true.
    pub(super) fn hint(&mut self, due: Instant) {
        if self
            .hinted
            .is_none_or(|last| due.duration_since(last) >= HINT_INTERVAL)
        {
            self.hinted = Some(due);
            self.due = self.due.min(due);
        }
    }

    pub(super) const fn started(&mut self) {
        self.under_way = self.under_way.saturating_add(1);
        self.is_urgent = false;
    }

    /// Something that was started has ended; returns whether nothing else is under way.
    pub(super) const fn ended(&mut self) -> bool {
        self.under_way = self.under_way.saturating_sub(1);
        self.under_way == 0
    }

    /// Records who answered; returns whether he had answered this very attempt before.
    pub(super) fn answered(&mut self, peer: PeerId, now: Instant) -> bool {
        self.ended();
        let is_second = self
            .won
            .is_some_and(|(won, at)| won == peer && now.duration_since(at) < ONE_ATTEMPT);
        if !is_second {
            self.won = Some((peer, now));
        }
        is_second
    }

    pub(super) fn postpone(&mut self, now: Instant, jitter: &mut Jitter) {
        self.due = now + jitter.around(self.delay);
        self.delay = next_wait(self.delay, self.longest);
    }
}

/// SplitMix64 (Steele et al. 2014): enough to keep devices out of step.
#[derive(Debug, Clone, Copy)]
pub(super) struct Jitter(pub(super) u64);

impl Jitter {
    /// Returns between three quarters and all of `delay`.
    fn around(&mut self, delay: Duration) -> Duration {
        self.0 = self.0.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mut mixed = self.0;
        mixed = (mixed ^ (mixed >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        let quarter = delay / 4;
        let permille = u32::try_from((mixed >> 32) % 1000).unwrap_or(0);
        delay - quarter * permille / 1000
    }
}
