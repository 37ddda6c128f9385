//! The stored list of purges.
//!
//! ```text
//! [version = 1, [[event bstr32, author bstr32, log bstr8, seq, hlc, path bstr, keep [bstr32 …], stage, erased at ms, files,
//!                 confirmed [device bstr32 …]] …]]
//! ```

use std::collections::BTreeSet;

use crate::encoding::ShapeError;
use crate::engine::codec;
use crate::engine::codec::Format;
use crate::engine::io::purging::PurgeStage;
use crate::ids::{DeviceId, EventId, ShortId};
use crate::ledger::annotation::purge::{MAX_IDS, Purge};
use crate::time::Hlc;

/// A purge and its progress.
#[derive(Debug, Clone)]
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

type Stored = (Format<1>, Vec<Order>);

codec::numbered! { PurgeStage { Pending = 0, Held = 1, Approved = 2, Rejected = 3, Erased = 4 } }
codec::fields! {
    Order {
        id: EventId,
        author: DeviceId,
        log: ShortId,
        seq: u64,
        hlc: Hlc,
        purge: Purge,
        stage: PurgeStage,
        erased_at_ms: u64,
        files: u64,
        confirmed: BTreeSet<DeviceId>
    }
}

pub(super) fn encode(orders: &[Order]) -> Vec<u8> {
    // Earlier releases refuse longer lists.
    let bounded = orders.iter().map(|order| Order {
        confirmed: order.confirmed.iter().take(MAX_IDS).copied().collect(),
        ..order.clone()
    });
    codec::encode::<Stored>(&(Format, bounded.collect()))
}

pub(super) fn decode(bytes: &[u8]) -> Result<Vec<Order>, ShapeError> {
    Ok(codec::decode::<Stored>(bytes)?.1)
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
