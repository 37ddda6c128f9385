//! The blobs in the store's rows, byte by byte.
//!
//! Each blob is one format byte ([`FORMAT`], 0) followed by the CBOR items below, one after the other, with nothing
//! after the last. Integers and lengths are in CBOR's shortest form; ids are byte strings of their fixed length.
//!
//! ```text
//! Dot       = device bstr8, seq uint, item uint
//! Dots      = array header n, n × Dot               the 3n items are not nested
//! Node      = 0, content bstr32, size uint            a file
//!           | 1                                       a directory
//!           | 2, target bstr                          a symbolic link
//! Entry     = Node, mode uint, mtime_ns int
//! Token     = epoch uint, n uint
//! Body      = event bstr32, hlc uint, flags uint, token Token and knew Token if flags & 8, Entry if flags & 4, Dots,
//!             array header n, n × Origin
//!             flags: 1 import, 4 a Put, 8 written where a lock was known, 16 fenced
//! Origin    = Dot, flags uint, Token if flags & 2, hlc uint, event bstr32
//!             flags: 1 plain, 2 written under a lock
//! Fence     = grant Dot, Token, holder bstr32, ends Dots
//!
//! versions.data   = 0x00, Body                        the dot is the row's key
//! paths.state     = 0x00, heads: array header n, n × (Dot, Body), copies: array header m, m × (name bstr, Dot),
//!                   and, unless there are none: what is fenced: array header k, k × (Dot, Body), locks: array header l, l × Fence
//! installed.data  = 0x00, Entry, ino uint, size uint, mtime_ns int, ctime_ns int, mode uint,
//!                   Dots, copy_of bstr | null
//! logs.state      = 0x00, author bstr32, name bstr8, array header 0 | array header 2, (left log bstr8, at size uint),
//!                   size uint, array header n, n × peak bstr32, last_id bstr32, hlc uint,
//!                   array header m, m × (device bstr8, next_seq uint)
//! manifests.chunks = n × 32 bytes, without format byte: the manifest's own hash tells whether they are right
//! ```
//!
//! Keys, compared as bytes: a path is its bytes; a dot ([`dot_key`]) is device 8 B, seq 8 B, item 4 B, both
//! big-endian, so that rows sort as dots do; a node ([`node_key`]) is the BLAKE3 hash of the Node items
//! above; `versions.node` and `installed.content` ([`prefix`]) are the first 8 bytes, big-endian, of a node
//! key and of a content: indexes stay small, and lookups compare the whole value.

mod cbor;
mod entry;
mod key;
mod log;
#[cfg(test)]
mod tests;
mod version;

use p2p_sync_core::rel_path::RelPathError;

pub(super) use self::entry::{read_installed, write_installed};
pub(super) use self::key::{dot_key, node_key, prefix, read_dot_key};
pub(super) use self::log::{read_log, write_log};
pub(super) use self::version::{read_path_state, read_version, write_path_state, write_version};

/// First byte of every blob.
const FORMAT: u8 = 0;

/// The error of a row that this daemon did not write.
#[derive(Debug, thiserror::Error)]
pub enum CodecError {
    /// The format byte is missing or of another daemon's.
    #[error("A database row has an unknown format")]
    Format,
    /// The bytes are cut short or are not the documented items.
    #[error("A database row is damaged")]
    Cbor(#[from] minicbor::decode::Error),
    /// The items are there, but their values or lengths make no sense.
    #[error("A database row contains invalid values")]
    Shape,
    /// A path is none.
    #[error("A database row contains an invalid path")]
    Path(#[from] RelPathError),
}
