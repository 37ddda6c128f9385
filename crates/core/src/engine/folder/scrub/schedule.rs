//! When the next scheduled scrub is due, and how far the current one has come.
//!
//! ```text
//! [version = 1, start of the interval in ms since 1970, last path read bstr / null]
//! ```

use std::collections::BTreeMap;
use std::time::Duration;

use crate::encoding::ShapeError;
use crate::engine::codec::Format;
use crate::engine::context::Context;
use crate::engine::{codec, timers};
use crate::rel_path::RelPath;
use crate::time::BootInstant;

const SETTING: &str = "scrub";

#[derive(Debug, Default)]
pub(in crate::engine) struct Schedule {
    /// `None`: no scrubs are scheduled.
    pub(in crate::engine) interval: Option<Duration>,
    /// When the last scrub ended, or scheduling began.
    since_ms: Option<u64>,
    cursor: Option<RelPath>,
    saved_at: Option<BootInstant>,
}

type Stored = (Format<1>, u64, Option<RelPath>);

impl Schedule {
    pub(super) fn recover(settings: &BTreeMap<String, Vec<u8>>) -> Self {
        let stored = settings.get(SETTING).and_then(|bytes| decode(bytes).ok());
        stored.unwrap_or_default()
    }

    pub(super) fn reset(&mut self) {
        (self.since_ms, self.cursor) = (None, None);
    }

    /// Returns the path after which an interrupted scrub continues.
    pub(super) fn cursor(&self) -> Option<RelPath> {
        self.cursor.clone()
    }

    /// Returns the time until the next scrub.
    pub(super) fn due_in(&mut self, cx: &mut Context<'_>) -> Option<Duration> {
        let interval = self.interval?;
        // A start in the future was recorded by a wrong clock, and could postpone the scrub for years.
        if self.since_ms.is_none_or(|since| since > cx.now.wall_ms) {
            self.restart(cx);
        }
        Some(interval.saturating_sub(Duration::from_millis(cx.now.wall_ms - self.since_ms?)))
    }

    /// Begins a new interval.
    pub(super) fn restart(&mut self, cx: &mut Context<'_>) {
        (self.since_ms, self.cursor) = (Some(cx.now.wall_ms), None);
        self.save(cx);
    }

    /// Records that all files up to this path have been checked.
    pub(super) fn note_progress(&mut self, cursor: Option<&RelPath>, cx: &mut Context<'_>) {
        let is_due = self
            .saved_at
            .is_none_or(|at| at.after(timers::SCRUB_SAVE) <= cx.now.boot);
        if is_due && cursor.is_some() {
            self.cursor = cursor.cloned();
            self.save(cx);
        }
    }

    fn save(&mut self, cx: &mut Context<'_>) {
        self.saved_at = Some(cx.now.boot);
        cx.pending.set_setting(SETTING, Some(self.encode()));
    }

    fn encode(&self) -> Vec<u8> {
        codec::encode::<Stored>(&(Format, self.since_ms.unwrap_or_default(), self.cursor()))
    }
}

fn decode(bytes: &[u8]) -> Result<Schedule, ShapeError> {
    let (_, since_ms, cursor) = codec::decode::<Stored>(bytes)?;
    Ok(Schedule {
        since_ms: Some(since_ms),
        cursor,
        ..Schedule::default()
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn encoding_is_stable() {
        let bytes = b"\x83\x01\x07\x41a";
        let mut schedule = decode(bytes).unwrap();
        assert_eq!(
            (schedule.since_ms, schedule.cursor()),
            (Some(7), RelPath::parse("a").ok())
        );
        assert_eq!(schedule.encode(), bytes);
        schedule.cursor = None;
        assert_eq!(schedule.encode(), b"\x83\x01\x07\xf6");
        assert!((0..bytes.len()).all(|len| decode(&bytes[..len]).is_err()));
    }
}
