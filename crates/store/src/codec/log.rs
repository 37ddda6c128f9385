//! Logs: `logs.state`.

use std::collections::BTreeMap;

use p2p_sync_core::ids::{DeviceId, EventId, ShortId};
use p2p_sync_core::ledger::{Left, LogState};
use p2p_sync_core::merkle::Peaks;
use p2p_sync_core::time::Hlc;

use super::CodecError;
use super::cbor::{Reader, Writer};

/// Returns `logs.state`.
pub(crate) fn write_log(log: &LogState) -> Vec<u8> {
    let mut out = Writer::new();
    out.bytes(log.author.as_bytes());
    out.bytes(log.name.as_bytes());
    out.array(usize::from(log.left.is_some()) * 2);
    if let Some(left) = log.left {
        out.bytes(left.log.as_bytes());
        out.uint(left.size);
    }
    out.uint(log.peaks.size());
    out.array(log.peaks.hashes().len());
    log.peaks.hashes().iter().for_each(|peak| out.bytes(peak));
    out.bytes(log.last_id.as_bytes());
    out.uint(log.hlc.bits());
    out.array(log.seen.len());
    for (device, next_seq) in &log.seen {
        out.bytes(device.as_bytes());
        out.uint(*next_seq);
    }
    out.finish()
}

/// Reads `logs.state`.
pub(crate) fn read_log(bytes: &[u8]) -> Result<LogState, CodecError> {
    let mut input = Reader::new(bytes)?;
    let author = DeviceId::new(input.fixed()?);
    let name = ShortId::new(input.fixed()?);
    let left = match input.array()? {
        0 => None,
        2 => Some(Left {
            log: ShortId::new(input.fixed()?),
            size: input.uint()?,
        }),
        _ => return Err(CodecError::Shape),
    };
    let size = input.uint()?;
    let peaks = input.list(Reader::fixed)?;
    let log = LogState {
        author,
        name,
        left,
        peaks: Peaks::from_parts(size, peaks).ok_or(CodecError::Shape)?,
        last_id: EventId::new(input.fixed()?),
        hlc: Hlc::from_bits(input.uint()?),
        seen: {
            let seen = input.list(|r| Ok((ShortId::new(r.fixed()?), r.uint()?)))?;
            BTreeMap::from_iter(seen)
        },
    };
    input.end(log)
}
