//! Pausing, indefinitely or until a time.
//!
//! The setting [`PAUSED`] exists while the folder is paused. Its value is empty, or `version u8 = 1 | end u64` with the end in
//! little-endian milliseconds since 1970. Earlier releases ignore the value and stay paused.

use std::collections::BTreeMap;

use super::RunState;
use crate::engine::context::Context;
use crate::time::BootInstant;

const PAUSED: &str = "paused";
const VERSION: u8 = 1;

/// The end of a timed pause.
#[derive(Debug, Clone, Copy, Default)]
pub(in crate::engine) struct PauseEnd {
    pub(in crate::engine) wall_ms: u64,
    pub(in crate::engine) check_at: BootInstant,
}

/// Returns whether the folder was left paused, and until when.
pub(super) fn recover(settings: &BTreeMap<String, Vec<u8>>) -> (bool, Option<PauseEnd>) {
    let value = settings.get(PAUSED);
    let end = value.and_then(|value| value.strip_prefix(&[VERSION])?.try_into().ok());
    let end = end.map(|bytes| PauseEnd {
        wall_ms: u64::from_le_bytes(bytes),
        ..PauseEnd::default()
    });
    (value.is_some(), end)
}

impl RunState {
    pub(in crate::engine) fn save_pause(&self, cx: &mut Context<'_>) {
        let timed = |end: PauseEnd| [&[VERSION][..], &end.wall_ms.to_le_bytes()].concat();
        let value = self.paused.then(|| self.pause_end.map(timed).unwrap_or_default());
        cx.pending.set_setting(PAUSED, value);
    }

    pub(in crate::engine::folder) fn pause_deadline(&self) -> Option<(BootInstant, &'static str)> {
        self.pause_end.map(|end| (end.check_at, "end a timed pause"))
    }

    /// Pauses until a time in milliseconds since 1970, replacing any other pause.
    pub(in crate::engine) fn pause_until(&mut self, wall_ms: u64, cx: &mut Context<'_>) {
        let check_at = cx.now.boot;
        (self.paused, self.pause_end) = (true, Some(PauseEnd { wall_ms, check_at }));
        self.save_pause(cx);
    }
}
