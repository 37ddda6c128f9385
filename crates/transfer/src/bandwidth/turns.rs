//! The rate limiter's scheduling for one direction. Time is passed in.
//!
//! A stream reserves a few bytes, a **slice**, and is told when it may transfer them. Slices are scheduled
//! back to back, and a stream requests the next after using the last. So streams take turns, and unused
//! bandwidth goes to the others. The streams of one device share that device's slice.
//!
//! A late stream can catch up by at most [`CATCH_UP`], which is also the largest burst after a pause.

use std::collections::{BTreeMap, HashMap};
use std::time::Duration;

use p2p_sync_core::ids::DeviceId;

use super::speed::Speed;

/// Time that a late stream can make up for; longer than a busy machine takes to wake a task.
const CATCH_UP: Duration = Duration::from_millis(100);
/// What a slice takes at the speed of the limit.
const SLICE_TIME: Duration = Duration::from_millis(20);
/// Bytes of a slice: less would cost more in headers, and more would make others wait.
const SLICE: std::ops::RangeInclusive<u64> = 2 << 10..=256 << 10;
/// After this time without asking, a stream counts as unused.
const UNUSED: Duration = Duration::from_secs(2);

/// Names a stream.
pub(super) type StreamId = u64;

/// When the next bytes may pass under one limit.
#[derive(Debug, Clone, Copy, Default)]
struct Pace {
    free_at: Duration,
}

impl Pace {
    /// Returns from when on the next bytes may pass.
    fn next(&self, now: Duration) -> Duration {
        self.free_at.max(now.saturating_sub(CATCH_UP))
    }

    /// Takes the next `bytes`; returns from when on they may pass.
    fn take(&mut self, speed: Speed, bytes: u64, now: Duration) -> Duration {
        let start = self.next(now);
        let nanos = u128::from(bytes) * 1_000_000_000 / u128::from(speed.bytes());
        self.free_at = start + Duration::from_nanos(u64::try_from(nanos).unwrap_or(u64::MAX));
        start
    }
}

/// Returns what passes at a speed in a time.
fn bytes_in(speed: Speed, time: Duration) -> u64 {
    let bytes = u128::from(speed.bytes()) * time.as_micros() / 1_000_000;
    u64::try_from(bytes).unwrap_or(u64::MAX)
}

fn slice_at(speed: Speed) -> u64 {
    bytes_in(speed, SLICE_TIME).clamp(*SLICE.start(), *SLICE.end())
}

/// Bytes that may pass, and from when on.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Slice {
    pub(super) bytes: usize,
    pub(super) at: Duration,
}

#[derive(Debug, Default)]
struct OfDevice {
    pace: Pace,
    /// When each stream asked last.
    streams: BTreeMap<StreamId, Duration>,
}

/// The turns of all streams in one direction.
#[derive(Debug, Default)]
pub(super) struct Turns {
    all: Pace,
    devices: HashMap<DeviceId, OfDevice>,
}

impl Turns {
    /// Gives a stream its next slice, under the limit of all and that of its device.
    pub(super) fn next(
        &mut self,
        (device, stream): (DeviceId, StreamId),
        (of_all, of_device): (Option<Speed>, Option<Speed>),
        now: Duration,
    ) -> Slice {
        let own = self.devices.entry(device).or_default();
        own.streams.insert(stream, now);
        let in_use = own
            .streams
            .values()
            .filter(|asked| now.saturating_sub(**asked) < UNUSED);
        let sharing = in_use.count().max(1) as u64;
        let slice = match (of_all, of_device) {
            (None, None) => {
                let bytes = usize::try_from(*SLICE.end()).unwrap_or(usize::MAX);
                return Slice { bytes, at: now };
            }
            (Some(speed), None) | (None, Some(speed)) => slice_at(speed),
            (Some(all), Some(own_speed)) => {
                // While it waits for its turn among all, a device that has a limit of its own must not lose that time.
                let due = self.all.next(now).saturating_sub(own.pace.next(now));
                let due = bytes_in(own_speed, due).min(slice_at(all));
                due.max(slice_at(own_speed.min(all)))
            }
        };
        let slice = (slice / sharing).max(1);
        let by_all = of_all.map(|speed| self.all.take(speed, slice, now));
        let by_device = of_device.map(|speed| own.pace.take(speed, slice, now));
        Slice {
            bytes: usize::try_from(slice).unwrap_or(usize::MAX),
            at: by_all.max(by_device).unwrap_or(now),
        }
    }

    /// Forgets a stream that has ended.
    pub(super) fn ended(&mut self, device: DeviceId, stream: StreamId, now: Duration) {
        let Some(own) = self.devices.get_mut(&device) else {
            return;
        };
        own.streams.remove(&stream);
        // One that opens stream after stream must not get the burst each time.
        self.devices
            .retain(|_, own| !own.streams.is_empty() || own.pace.free_at > now.saturating_sub(CATCH_UP));
    }
}

#[cfg(test)]
mod tests;
