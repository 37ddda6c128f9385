//! The annotation that records the undo of a mass change: `[27, device bstr32, from uint, size uint]`.

use super::Annotation;
use crate::encoding::{Decoder, Encoder, ShapeError, bytes_of, infallible};
use crate::ids::DeviceId;
use crate::ledger::VerifiedEvent;

/// Marks the Puts of its event as the inverse of a mass change. A `Reviewed` item in the same event completes the restore,
/// although its `restore` field is `false`: on `true`, release a19c34f would roll back unrelated work.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Restore {
    /// The device that made the mass change.
    pub device: DeviceId,
    /// The first event of its log with a change that was asked about.
    pub from: u64,
    /// The number of events in its log that the answer covers.
    pub size: u64,
}

impl Annotation for Restore {
    const TAG: u64 = 27;
    const FIELDS: u64 = 3;

    fn write(&self, e: &mut Encoder<'_>) {
        infallible(e.bytes(self.device.as_bytes()));
        infallible(e.u64(self.from));
        infallible(e.u64(self.size));
    }

    fn read(d: &mut Decoder<'_>) -> Result<Self, ShapeError> {
        Ok(Self {
            device: DeviceId::new(bytes_of(d)?),
            from: d.u64()?,
            size: d.u64()?,
        })
    }
}

impl VerifiedEvent {
    /// Returns the restore that the event is part of, whether or not its author was allowed to make it.
    #[must_use]
    pub fn restore(&self) -> Option<Restore> {
        self.annotations().pop()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn encoding_is_stable() {
        let restore = Restore {
            device: DeviceId::new([7; 32]),
            from: 3,
            size: 5,
        };
        let bytes = [&b"\x84\x18\x1b\x58\x20"[..], &[7; 32], b"\x03\x05"].concat();
        assert_eq!(restore.encode(), bytes);
        assert_eq!(Restore::decode(&bytes), Some(restore));
        assert_eq!(Restore::decode(b"\x84\x18\x1b\x41a\x03\x05"), None);
    }
}
