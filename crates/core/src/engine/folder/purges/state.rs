//! The stored list of purges.
//!
//! ```text
//! [version = 1, [[event bstr32, author bstr32, log bstr8, seq, hlc, path bstr, keep [bstr32 …], stage, erased at ms, files,
//!                 confirmed [device bstr32 …]] …]]
//! ```

use std::collections::BTreeSet;

use crate::encoding::{self, Decoder, ShapeError, array_len, array_of, bytes_of, infallible};
use crate::engine::purging::PurgeStage;
use crate::ids::{DeviceId, EventId, ShortId};
use crate::ledger::Annotation as _;
use crate::ledger::annotation::purge::{Purge, read_ids, write_ids};
use crate::time::Hlc;

const VERSION: u64 = 1;
/// The stages by their stored numbers.
const STAGES: [PurgeStage; 5] = [
    PurgeStage::Pending,
    PurgeStage::Held,
    PurgeStage::Approved,
    PurgeStage::Rejected,
    PurgeStage::Erased,
];

/// A purge and its progress.
#[derive(Debug)]
pub(in crate::engine) struct Order {
    pub(in crate::engine) id: EventId,
    pub(in crate::engine) author: DeviceId,
    pub(super) log: ShortId,
    pub(super) seq: u64,
    pub(in crate::engine) hlc: Hlc,
    pub(in crate::engine) purge: Purge,
    pub(in crate::engine) stage: PurgeStage,
    /// When it was carried out, by this device's clock.
    pub(in crate::engine) erased_at_ms: u64,
    /// The number of files whose versions it erased here without approval.
    pub(in crate::engine) files: u64,
    pub(in crate::engine) confirmed: BTreeSet<DeviceId>,
}

pub(in crate::engine) fn encode(orders: &[Order]) -> Vec<u8> {
    encoding::to_vec(|e| {
        infallible(e.array(2));
        infallible(e.u64(VERSION));
        infallible(e.array(orders.len() as u64));
        for order in orders {
            infallible(e.array(11));
            infallible(e.bytes(order.id.as_bytes()));
            infallible(e.bytes(order.author.as_bytes()));
            infallible(e.bytes(order.log.as_bytes()));
            infallible(e.u64(order.seq));
            infallible(e.u64(order.hlc.bits()));
            order.purge.write(e);
            infallible(e.u8(order.stage as u8));
            infallible(e.u64(order.erased_at_ms));
            infallible(e.u64(order.files));
            write_ids(e, order.confirmed.iter().map(DeviceId::as_bytes));
        }
    })
}

pub(super) fn decode(bytes: &[u8]) -> Result<Vec<Order>, ShapeError> {
    let d = &mut Decoder::new(bytes);
    array_of(d, 2)?;
    if d.u64()? != VERSION {
        return Err(ShapeError::new());
    }
    let orders = (0..array_len(d)?).map(|_| {
        array_of(d, 11)?;
        Ok(Order {
            id: EventId::new(bytes_of(d)?),
            author: DeviceId::new(bytes_of(d)?),
            log: ShortId::new(bytes_of(d)?),
            seq: d.u64()?,
            hlc: Hlc::from_bits(d.u64()?),
            purge: Purge::read(d)?,
            stage: *STAGES.get(usize::from(d.u8()?)).ok_or_else(ShapeError::new)?,
            erased_at_ms: d.u64()?,
            files: d.u64()?,
            confirmed: read_ids(d, DeviceId::new)?,
        })
    });
    orders.collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn encoding_is_stable() {
        let bytes = [
            &b"\x82\x01\x81\x8b\x58\x20"[..],
            &[1; 32],
            b"\x58\x20",
            &[2; 32],
            b"\x48LLLLLLLL\x03\x05\x41a\x81\x58\x20",
            &[3; 32],
            b"\x04\x06\x07\x81\x58\x20",
            &[4; 32],
        ]
        .concat();
        let orders = decode(&bytes).unwrap();
        let order = &orders[0];
        assert_eq!(
            (order.author, order.stage),
            (DeviceId::new([2; 32]), PurgeStage::Erased)
        );
        assert_eq!(
            (order.seq, order.hlc.bits(), order.erased_at_ms, order.files),
            (3, 5, 6, 7)
        );
        assert_eq!(encode(&orders), bytes);
        assert!((0..bytes.len()).all(|len| decode(&bytes[..len]).is_err()));
    }
}
