//! Reads the system clocks to produce the time that is passed to the engine.

use std::time::SystemTime;

use p2p_sync_core::time::{BootInstant, Now};
use p2p_sync_platform::clock::since_boot;

/// Returns the current time: the time since boot, which includes suspended time so that deadlines stay valid while a laptop is
/// closed, and the wall clock.
#[must_use]
pub fn now() -> Now {
    let ms = u64::try_from(since_boot().as_millis()).unwrap_or(u64::MAX);
    Now {
        boot: BootInstant::from_millis(ms),
        wall_ms: wall_ms(SystemTime::now()),
    }
}

/// Returns the milliseconds since 1970 UTC; 0 for earlier times.
#[must_use]
pub fn wall_ms(time: SystemTime) -> u64 {
    let since = time.duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default();
    u64::try_from(since.as_millis()).unwrap_or(u64::MAX)
}
