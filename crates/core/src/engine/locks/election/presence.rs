//! How much of the time each member is online, as far as this device has observed it.
//!
//! Time counts only while this device runs and is connected to a member. The record is saved when a connection changes or the
//! daemon stops, so an idle group writes nothing; a crash loses recent observations, which only delays a change of voters.
//!
//! ```text
//! [version = 1, observed ms, epoch, observed ms in that epoch, [[device bstr32, online ms, absent ms] …]]
//! ```

use std::collections::BTreeMap;
use std::time::Duration;

use crate::encoding::ShapeError;
use crate::engine::codec::Format;
use crate::engine::context::Context;
use crate::engine::{codec, timers};
use crate::ids::DeviceId;

/// Setting: the record.
const PRESENCE: &str = "presence";

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) struct Uptime {
    pub(super) online: Duration,
    /// The observed time since it was last online.
    pub(super) absent: Duration,
}

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(in crate::engine) struct Presence {
    pub(super) observed: Duration,
    epoch: u64,
    /// The observed time since the voters last changed.
    pub(super) epoch_age: Duration,
    members: BTreeMap<DeviceId, Uptime>,
    unsaved: Duration,
}

type Stored = (Format<1>, Presence);

codec::fields! { Uptime { online: Duration, absent: Duration } }
codec::fields! {
    Presence {
        observed: Duration,
        epoch: u64,
        epoch_age: Duration,
        members: BTreeMap<DeviceId, Uptime>;
        unsaved
    }
}

impl Presence {
    pub(super) fn recover(settings: &BTreeMap<String, Vec<u8>>) -> Self {
        let bytes = settings.get(PRESENCE);
        bytes
            .and_then(|bytes| Self::decode(bytes).ok())
            .unwrap_or_default()
    }

    pub(super) fn of(&self, device: &DeviceId) -> Uptime {
        self.members.get(device).copied().unwrap_or_default()
    }

    /// Starts the age of an epoch; returns whether it is a new one.
    pub(in crate::engine) fn enter_epoch(&mut self, epoch: u64) -> bool {
        let is_new = std::mem::replace(&mut self.epoch, epoch) != epoch;
        if is_new {
            self.epoch_age = Duration::ZERO;
        }
        is_new
    }

    /// Adds a period; `members` lists all other members, each with whether it was online.
    pub(super) fn add(&mut self, period: Duration, members: &[(DeviceId, bool)]) {
        self.observed = self.observed.saturating_add(period);
        self.epoch_age = self.epoch_age.saturating_add(period);
        self.unsaved = self.unsaved.saturating_add(period);
        let divisor = if self.observed >= timers::PRESENCE_WINDOW {
            2
        } else {
            1
        };
        self.observed /= divisor;
        let update = |(device, is_online): &(DeviceId, bool)| {
            let mut times = self.of(device);
            if *is_online {
                (times.online, times.absent) = (times.online.saturating_add(period), Duration::ZERO);
            } else {
                times.absent = times.absent.saturating_add(period);
            }
            times.online /= divisor;
            (*device, times)
        };
        self.members = members.iter().map(update).collect();
    }

    /// Saves the record if at least this much observed time is unsaved.
    pub(super) fn save_after(&mut self, least: Duration, cx: &mut Context<'_>) {
        if self.unsaved >= least {
            self.unsaved = Duration::ZERO;
            cx.pending.set_setting(PRESENCE, Some(self.encode()));
        }
    }

    fn encode(&self) -> Vec<u8> {
        codec::encode::<Stored>(&(Format, self.clone()))
    }

    fn decode(bytes: &[u8]) -> Result<Self, ShapeError> {
        Ok(codec::decode::<Stored>(bytes)?.1)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn encoding_is_stable() {
        let bytes = [
            &b"\x85\x01\x02\x03\x04\x81\x83\x58\x20"[..],
            &[1; 32],
            b"\x05\x06",
        ]
        .concat();
        let presence = Presence::decode(&bytes).unwrap();
        let member = &presence.members[&DeviceId::new([1; 32])];
        assert_eq!(
            [
                presence.observed,
                presence.epoch_age,
                member.online,
                member.absent
            ],
            [2, 4, 5, 6].map(Duration::from_millis)
        );
        assert_eq!(presence.encode(), bytes);
        assert!((0..bytes.len()).all(|len| Presence::decode(&bytes[..len]).is_err()));
    }
}
