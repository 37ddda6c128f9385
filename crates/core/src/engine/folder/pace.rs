//! Limits the rate of this device's events.

use crate::engine::context::Context;
use crate::engine::io::BatchNo;
use crate::engine::timers;
use crate::time::BootInstant;

/// When this device may publish its next event.
#[derive(Debug, Default)]
pub(in crate::engine) struct Pace {
    published_at: Option<BootInstant>,
    /// The earliest time of the next event.
    delayed_until: BootInstant,
    published_in: BatchNo,
    /// All batches up to this one are durable.
    persisted: BatchNo,
}

impl Pace {
    /// Returns whether this device's last event is durable.
    pub(super) fn may_publish(&self) -> bool {
        self.published_in <= self.persisted
    }

    pub(super) fn next_at(&self) -> BootInstant {
        self.published_at
            .map_or(BootInstant::default(), |at| at.after(timers::PUBLISH_INTERVAL))
            .max(self.delayed_until)
    }

    /// Delays the next event, unless it was delayed before.
    pub(super) fn delay(&mut self, until: BootInstant) {
        if self.published_at.unwrap_or_default() >= self.delayed_until {
            self.delayed_until = until;
        }
    }

    /// Records an event that is part of the open batch.
    pub(in crate::engine) fn published(&mut self, cx: &Context<'_>) {
        self.published_at = Some(cx.now.boot);
        self.published_in = cx.pending.open();
    }

    pub(in crate::engine) const fn persisted(&mut self, no: BatchNo) {
        self.persisted = no;
    }

    /// Lets the next event be published at once.
    pub(in crate::engine) fn hurry(&mut self) {
        *self = Self {
            persisted: self.persisted,
            ..Self::default()
        };
    }
}
