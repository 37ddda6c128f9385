//! The stored record of which release has processed which events.
//!
//! ```text
//! [version = 1, reader [tag …], sizes [[log bstr8, size] …], skipped [[log bstr8, seq] …],
//!  advertised [[device bstr32, hlc, [tag …]] …]]
//! ```

use std::collections::{BTreeMap, BTreeSet};

use crate::encoding::{self, Decoder, Encoder, ShapeError, array_len, array_of, bytes_of, infallible};
use crate::ids::{DeviceId, ShortId};
use crate::ledger::Annotation;
use crate::ledger::annotation::Capabilities;
use crate::time::Hlc;

const VERSION: u64 = 1;

/// The record. It is saved in the same batch as every event that has an annotation or is critical, so any such event beyond
/// `sizes` was stored by a release that keeps no record.
#[derive(Debug, Default, PartialEq, Eq)]
pub(in crate::engine) struct Record {
    /// The capabilities of the release that saved the record.
    pub(in crate::engine) reader: Capabilities,
    /// The sizes of the logs at that time.
    pub(in crate::engine) sizes: BTreeMap<ShortId, u64>,
    /// Events that were not applied because of an unknown critical item or kind.
    pub(in crate::engine) skipped: BTreeSet<(ShortId, u64)>,
    /// The newest advertisement of each device.
    pub(super) advertised: BTreeMap<DeviceId, (Hlc, Capabilities)>,
}

impl Record {
    pub(super) fn to_bytes(&self) -> Vec<u8> {
        encoding::to_vec(|e| {
            infallible(e.array(5));
            infallible(e.u64(VERSION));
            self.reader.write(e);
            write_positions(e, self.sizes.iter().map(|(log, size)| (*log, *size)));
            write_positions(e, self.skipped.iter().copied());
            infallible(e.array(self.advertised.len() as u64));
            for (device, (hlc, capabilities)) in &self.advertised {
                infallible(e.array(3));
                infallible(e.bytes(device.as_bytes()));
                infallible(e.u64(hlc.bits()));
                capabilities.write(e);
            }
        })
    }

    pub(super) fn from_bytes(bytes: &[u8]) -> Result<Self, ShapeError> {
        let d = &mut Decoder::new(bytes);
        array_of(d, 5)?;
        if d.u64()? != VERSION {
            return Err(ShapeError::new());
        }
        let mut record = Self {
            reader: Capabilities::read(d)?,
            sizes: read_positions(d)?,
            skipped: read_positions(d)?,
            advertised: BTreeMap::new(),
        };
        for _ in 0..array_len(d)? {
            array_of(d, 3)?;
            let (device, hlc) = (DeviceId::new(bytes_of(d)?), Hlc::from_bits(d.u64()?));
            record.advertised.insert(device, (hlc, Capabilities::read(d)?));
        }
        Ok(record)
    }
}

fn write_positions(e: &mut Encoder<'_>, positions: impl ExactSizeIterator<Item = (ShortId, u64)>) {
    infallible(e.array(positions.len() as u64));
    for (log, number) in positions {
        infallible(e.array(2));
        infallible(e.bytes(log.as_bytes()));
        infallible(e.u64(number));
    }
}

fn read_positions<C: FromIterator<(ShortId, u64)>>(d: &mut Decoder<'_>) -> Result<C, ShapeError> {
    let positions = (0..array_len(d)?).map(|_| {
        array_of(d, 2)?;
        Ok((ShortId::new(bytes_of(d)?), d.u64()?))
    });
    positions.collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn encoding_is_stable_and_truncation_is_detected() {
        let log = ShortId::new(*b"LLLLLLLL");
        let advertisement = (Hlc::from_bits(7), Capabilities([25].into()));
        let record = Record {
            reader: Capabilities([24].into()),
            sizes: [(log, 3)].into(),
            skipped: [(log, 2)].into(),
            advertised: [(DeviceId::new([9; 32]), advertisement)].into(),
        };
        let head = b"\x85\x01\x81\x18\x18\x81\x82\x48LLLLLLLL\x03\x81\x82\x48LLLLLLLL\x02\x81\x83\x58\x20";
        let bytes = [&head[..], &[9; 32], b"\x07\x81\x18\x19"].concat();
        assert_eq!(record.to_bytes(), bytes);
        assert_eq!(Record::from_bytes(&bytes).ok(), Some(record));
        assert!((0..bytes.len()).all(|len| Record::from_bytes(&bytes[..len]).is_err()));
    }
}
