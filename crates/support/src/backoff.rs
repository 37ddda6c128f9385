//! Exponential back-off between attempts that fail.

use std::time::Duration;

/// Returns the wait that follows `wait` if the next attempt fails, too: twice as long, and at most `longest`.
pub fn next_wait(wait: Duration, longest: Duration) -> Duration {
    wait.saturating_mul(2).min(longest)
}
