//! Keys of rows and of indexes.

use p2p_sync_core::ids::{Dot, ShortId};
use p2p_sync_core::tree::Node;

use super::CodecError;
use super::cbor::Writer;

/// Returns the key of a version within its path.
pub(crate) fn dot_key(dot: Dot) -> [u8; 20] {
    let mut key = [0; 20];
    key[..8].copy_from_slice(dot.device.as_bytes());
    key[8..16].copy_from_slice(&dot.seq.to_be_bytes());
    key[16..].copy_from_slice(&dot.item.to_be_bytes());
    key
}

/// Reads [`dot_key`] back.
pub(crate) fn read_dot_key(key: &[u8]) -> Result<Dot, CodecError> {
    let (device, rest) = key.split_first_chunk::<8>().ok_or(CodecError::Shape)?;
    let (seq, rest) = rest.split_first_chunk::<8>().ok_or(CodecError::Shape)?;
    let item: [u8; 4] = rest.try_into().map_err(|_| CodecError::Shape)?;
    Ok(Dot {
        device: ShortId::new(*device),
        seq: u64::from_be_bytes(*seq),
        item: u32::from_be_bytes(item),
    })
}

/// Returns the bytes that identify a node.
pub(crate) fn node_key(node: &Node) -> [u8; 32] {
    let mut out = Writer::without_format();
    out.node(node);
    *blake3::hash(&out.finish()).as_bytes()
}

/// Returns the first 8 bytes of a hash, as an index holds them.
pub(crate) fn prefix(hash: &[u8; 32]) -> i64 {
    let mut first = [0; 8];
    first.copy_from_slice(&hash[..8]);
    i64::from_be_bytes(first)
}
