//! The times within which changes count together.

use crate::time::Hlc;

pub(super) const HOUR_MS: u64 = 3_600_000;
/// The time within which the changes of one device count together for a question.
pub(super) const WINDOW_MS: u64 = HOUR_MS / 6;
/// After a pause of this length a program is taken to have finished.
pub(super) const PAUSE_MS: u64 = 10_000;

pub(super) fn elapsed_ms(from: Hlc, to: Hlc) -> u64 {
    to.wall_ms().saturating_sub(from.wall_ms())
}
