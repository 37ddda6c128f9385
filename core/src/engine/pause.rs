//! Pausing, indefinitely or until a time.
//!
//! The setting [`PAUSED`] exists while the folder is paused. Its value is empty, or `version u8 = 1 | end u64` with the end in
//! little-endian milliseconds since 1970. Earlier releases ignore the value and stay paused.

use std::collections::BTreeMap;
use std::time::Duration;

use super::{CommandId, Context, Folder, Output, Parts, Phase, Reply, StateView, SyncEngine};
use crate::time::{BootInstant, Now};

const PAUSED: &str = "paused";
const VERSION: u8 = 1;
/// The longest time between two looks at the wall clock, which can be set while the folder is paused.
const CHECK_INTERVAL: Duration = Duration::from_secs(60);

/// The end of a timed pause.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct PauseEnd {
    wall_ms: u64,
    check_at: BootInstant,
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

impl SyncEngine {
    /// Pauses until a wall-clock time in milliseconds since 1970, replacing any other pause. Replies once that is durable.
    pub fn pause_until(&mut self, id: CommandId, wall_ms: u64, now: Now, view: &dyn StateView) {
        self.with(now, view, |parts, cx| {
            parts.folder.paused = true;
            parts.folder.pause_end = Some(PauseEnd {
                wall_ms,
                check_at: now.boot,
            });
            parts.folder.save_pause(cx);
            let reply = Ok(Reply::Done);
            cx.emit(Output::Reply { id, reply });
        });
    }

    /// Returns whether the user has paused the folder. The shell then serves no content.
    #[must_use]
    pub const fn is_paused(&self) -> bool {
        self.parts.folder.paused
    }

    /// Returns the end of a timed pause, in milliseconds since 1970.
    #[must_use]
    pub fn paused_until(&self) -> Option<u64> {
        self.parts.folder.pause_end.map(|end| end.wall_ms)
    }
}

impl Folder {
    pub(super) fn save_pause(&self, cx: &mut Context<'_>) {
        let timed = |end: PauseEnd| [&[VERSION][..], &end.wall_ms.to_le_bytes()].concat();
        let value = self.paused.then(|| self.pause_end.map(timed).unwrap_or_default());
        cx.pending.set_setting(PAUSED, value);
    }

    pub(super) fn pause_deadline(&self) -> Option<(BootInstant, &'static str)> {
        self.pause_end.map(|end| (end.check_at, "end a timed pause"))
    }
}

impl Parts {
    /// Pauses indefinitely, or resumes.
    pub(super) fn set_paused(&mut self, paused: bool, cx: &mut Context<'_>) {
        let folder = &mut self.folder;
        if folder.pause_end.take().is_none() && folder.paused == paused {
            return;
        }
        folder.paused = paused;
        folder.save_pause(cx);
        if paused {
            return;
        }
        // Results of the scan were not compared while the folder was paused.
        if folder.phase == (Phase::Scanning { joining: true }) {
            folder.ask_scan(cx);
        }
        // Members that were refused content meanwhile ask again when they hear that this device is in sync.
        self.peers.announce_again();
    }

    /// Resumes if a timed pause is over.
    pub(super) fn end_timed_pause(&mut self, cx: &mut Context<'_>) {
        let Some(end) = &mut self.folder.pause_end else {
            return;
        };
        match end.wall_ms.saturating_sub(cx.now.wall_ms) {
            0 => self.set_paused(false, cx),
            left => end.check_at = cx.now.boot.after(Duration::from_millis(left).min(CHECK_INTERVAL)),
        }
    }
}
