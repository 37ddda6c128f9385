//! The stored record of which release has processed which events.
//!
//! ```text
//! [version = 1, reader [tag …], sizes [[log bstr8, size] …], skipped [[log bstr8, seq] …],
//!  advertised [[device bstr32, hlc, [tag …]] …]]
//! ```

use std::collections::{BTreeMap, BTreeSet};

use crate::encoding::ShapeError;
use crate::engine::codec;
use crate::engine::codec::Format;
use crate::ids::{DeviceId, ShortId};
use crate::ledger::annotation::Capabilities;
use crate::time::Hlc;

/// The record. It is saved in the same batch as every event that has an annotation or is critical, so any such event beyond
/// `sizes` was stored by a release that keeps no record.
#[derive(Debug, Default, PartialEq, Eq)]
pub(in crate::engine) struct UpgradeRecord {
    /// The capabilities of the release that saved the record.
    pub(in crate::engine) reader: Capabilities,
    /// The sizes of the logs at that time.
    pub(in crate::engine) sizes: BTreeMap<ShortId, u64>,
    /// Events that were not applied because of an unknown critical item or kind.
    pub(in crate::engine) skipped: BTreeSet<(ShortId, u64)>,
    /// The newest advertisement of each device.
    pub(super) advertised: BTreeMap<DeviceId, (Hlc, Capabilities)>,
}

type Stored = (
    Format<1>,
    Capabilities,
    BTreeMap<ShortId, u64>,
    BTreeSet<(ShortId, u64)>,
    Vec<(DeviceId, Hlc, Capabilities)>,
);

impl UpgradeRecord {
    pub(super) fn to_bytes(&self) -> Vec<u8> {
        let advertised = self.advertised.iter();
        let advertised = advertised.map(|(device, (hlc, tags))| (*device, *hlc, tags.clone()));
        codec::encode::<Stored>(&(
            Format,
            self.reader.clone(),
            self.sizes.clone(),
            self.skipped.clone(),
            advertised.collect(),
        ))
    }

    pub(super) fn from_bytes(bytes: &[u8]) -> Result<Self, ShapeError> {
        let (_, reader, sizes, skipped, advertised) = codec::decode::<Stored>(bytes)?;
        let advertised = advertised
            .into_iter()
            .map(|(device, hlc, tags)| (device, (hlc, tags)));
        Ok(Self {
            reader,
            sizes,
            skipped,
            advertised: advertised.collect(),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn encoding_is_stable_and_truncation_is_detected() {
        let log = ShortId::new(*b"LLLLLLLL");
        let advertisement = (Hlc::from_bits(7), Capabilities([25].into()));
        let record = UpgradeRecord {
            reader: Capabilities([24].into()),
            sizes: [(log, 3)].into(),
            skipped: [(log, 2)].into(),
            advertised: [(DeviceId::new([9; 32]), advertisement)].into(),
        };
        let head = b"\x85\x01\x81\x18\x18\x81\x82\x48LLLLLLLL\x03\x81\x82\x48LLLLLLLL\x02\x81\x83\x58\x20";
        let bytes = [&head[..], &[9; 32], b"\x07\x81\x18\x19"].concat();
        assert_eq!(record.to_bytes(), bytes);
        assert_eq!(UpgradeRecord::from_bytes(&bytes).ok(), Some(record));
        assert!((0..bytes.len()).all(|len| UpgradeRecord::from_bytes(&bytes[..len]).is_err()));
    }
}
