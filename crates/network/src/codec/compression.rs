//! zstd compression of responses.
//!
//! A requester offers it by appending [`Options`] to its message, which older daemons skip as an unknown field. The response
//! may then have [`COMPRESSED`] set in its length; its bytes are the message's length (u32, little-endian) and one zstd frame.

use std::io;

use prost::Message;

/// The bit of a frame's length that marks it as compressed.
pub(super) const COMPRESSED: u32 = 1 << 31;
/// Shorter messages are sent as they are.
const MIN_LEN: usize = 512;
/// The fastest regular level: pages consist largely of hashes, on which higher ones gain little.
const LEVEL: i32 = 1;

/// The fields that a request can have besides its own.
#[derive(Clone, PartialEq, Message)]
pub(super) struct Options {
    #[prost(bool, tag = "100")]
    pub(super) accepts_zstd: bool,
}

/// Returns the compressed form of a message, if that is shorter.
pub(super) fn compress(message: &[u8]) -> Option<Vec<u8>> {
    let len = u32::try_from(message.len())
        .ok()
        .filter(|_| message.len() >= MIN_LEN)?;
    let frame = zstd::bulk::compress(message, LEVEL).ok()?;
    Some([&len.to_le_bytes()[..], &frame[..]].concat()).filter(|bytes| bytes.len() < message.len())
}

/// Returns the message in a compressed frame; fails before allocating if it is longer than `max`.
pub(super) fn decompress(bytes: &[u8], max: usize) -> io::Result<Vec<u8>> {
    let invalid = || {
        io::Error::new(
            io::ErrorKind::InvalidData,
            "Invalid or oversized compressed frame",
        )
    };
    let (len, frame) = bytes.split_first_chunk().ok_or_else(invalid)?;
    let len = usize::try_from(u32::from_le_bytes(*len))
        .ok()
        .filter(|len| *len <= max);
    let mut message = vec![0; len.ok_or_else(invalid)?];
    match zstd::bulk::decompress_to_buffer(frame, &mut message[..]) {
        Ok(len) if len == message.len() => Ok(message),
        Ok(_) | Err(_) => Err(invalid()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_frame_cannot_expand_beyond_its_stated_length_or_the_bound() {
        let message = vec![7; 10_000];
        let mut bytes = compress(&message).unwrap();
        assert_eq!(decompress(&bytes, 10_000).unwrap(), message);
        assert!(decompress(&bytes, 9_999).is_err());
        for wrong in [9_999_u32, 10_001] {
            bytes[..4].copy_from_slice(&wrong.to_le_bytes());
            assert!(decompress(&bytes, 1 << 20).is_err());
        }
        assert!(decompress(&[1], 10).is_err());
    }
}
