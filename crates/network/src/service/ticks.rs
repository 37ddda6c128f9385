//! Times the network's housekeeping: every second while something happens, and less often when idle.

use std::time::{Duration, SystemTime};

use tokio::time::Instant;

const ACTIVE: Duration = Duration::from_secs(1);
const IDLE: Duration = Duration::from_secs(5);
/// The interval of an idle device that has no other members and no connections.
const ALONE: Duration = Duration::from_secs(20);
/// Short ticks after an event. They cover the first searches through relays and the closing of replaced connections.
const ACTIVE_TICKS: u32 = 15;
/// The wall clock gains at least this much on the monotonic clock, which stops, in a suspension that peers may have noticed.
const SUSPENSION: Duration = Duration::from_secs(5);

#[derive(Debug)]
pub(super) struct Ticks {
    /// `None` before the first tick.
    last: Option<Instant>,
    /// A reading of both clocks.
    clocks: (Instant, SystemTime),
    active_left: u32,
}

impl Ticks {
    pub(super) const fn new(now: Instant, wall: SystemTime) -> Self {
        Self {
            last: None,
            clocks: (now, wall),
            active_left: ACTIVE_TICKS,
        }
    }

    pub(super) fn next(&self, is_alone: bool) -> Instant {
        let idle = if is_alone { ALONE } else { IDLE };
        let interval = if self.active_left > 0 { ACTIVE } else { idle };
        self.last.map_or(self.clocks.0, |last| last + interval)
    }

    pub(super) const fn note_activity(&mut self) {
        self.active_left = ACTIVE_TICKS;
    }

    /// Records a tick; returns whether the machine may have been suspended since the last one.
    pub(super) fn tick(&mut self, now: Instant, wall: SystemTime) -> bool {
        let (then, wall_then) = std::mem::replace(&mut self.clocks, (now, wall));
        self.last = Some(now);
        self.active_left = self.active_left.saturating_sub(1);
        (wall.duration_since(wall_then)).is_ok_and(|passed| passed > now.duration_since(then) + SUSPENSION)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ticks_slow_down_when_idle_and_notice_a_suspension() {
        let (start, wall) = (Instant::now(), SystemTime::now());
        let mut ticks = Ticks::new(start, wall);
        let mut now = start;
        for _ in 0..ACTIVE_TICKS {
            assert!(ticks.next(false) <= now + ACTIVE);
            now = ticks.next(false);
            assert!(!ticks.tick(now, wall + (now - start)));
        }
        assert_eq!(ticks.next(false), now + IDLE);
        assert_eq!(ticks.next(true), now + ALONE);
        ticks.note_activity();
        assert_eq!(ticks.next(false), now + ACTIVE);
        assert!(ticks.tick(now + ACTIVE, wall + Duration::from_secs(600)));
        assert!(!ticks.tick(now + IDLE, wall), "the clock was set back");
    }
}
