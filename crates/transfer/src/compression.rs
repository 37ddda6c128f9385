//! zstd compression of the answers on a content or delta stream.
//!
//! A requester offers compression with its first request, which names the content [`OFFER`]. An older provider answers NotFound
//! and the stream stays plain, so negotiation costs no round trip. A newer one answers [`ACCEPT`], and frames all that follows:
//!
//! ```text
//! block*   kind u8 | len u32, little-endian | payload of `len` bytes
//!
//! kinds    1 Plain   bytes as they are; they do not enter the zstd context
//!          2 Zstd    the next part of the stream's zstd frame, flushed; its window is at most 2 MiB
//!          3 Reset   no payload: both ends drop the context, and the next Zstd block starts a new frame
//! ```
//!
//! The context belongs to one stream, and so to one folder and one member. No length on the wire sizes an allocation: blocks are
//! decompressed into the caller's buffer, whose size follows from its own request.

mod decode;
mod encode;
#[cfg(any(test, fuzzing))]
pub(crate) mod fuzzing;
mod link_speed;
#[cfg(test)]
mod tests;

use p2p_sync_core::content::CHUNK_SIZE;
use p2p_sync_core::ids::ContentHash;

pub(super) use self::decode::{AnswerReader, ReadError};
pub(super) use self::encode::{Budget, Encoded, Encoder};
use super::wire::{self, HEADER_LEN, delta};

/// A name that no content has.
const OFFER: ContentHash = ContentHash::new(*b"p2p-sync offers zstd blocks, v1.");
/// The offer on a content stream.
pub(super) const CONTENT_OFFER: wire::Request = wire::Request {
    content: OFFER,
    size: 1,
    want: wire::Want::Whole,
};
/// The offer on a delta stream.
pub(super) const DELTA_OFFER: delta::Request = delta::Request {
    content: OFFER,
    size: CHUNK_SIZE + 1,
    from: 0,
    len: 0,
    want: delta::Want::Held,
};
/// The answer that accepts the offer.
pub(super) const ACCEPT: [u8; HEADER_LEN] = [b'z', 1, 0, 0, 0];

/// The base-2 logarithm of zstd's window, which bounds the memory of both ends.
const WINDOW_LOG: u32 = 21;
const PLAIN: u8 = 1;
const ZSTD: u8 = 2;
const RESET: u8 = 3;
