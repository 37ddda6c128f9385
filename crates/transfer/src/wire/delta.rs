//! The format of a delta stream, byte by byte; all integers little-endian.
//!
//! ```text
//! requester → provider   preamble   magic "p2pd" (4) | version u8 = 1
//! provider → requester   hello      version u8 = 1
//! requester → provider   request*   kind u8 | content (32) | size u64 | from u64 | len u32          53 bytes each
//! provider → requester   answer*    kind u8 | count u32 | payload                                   5 bytes + payload
//!
//! request kinds   1 Coarse    the coarse pieces of the `len` bytes at `from`; at most 64 MiB
//!                 2 Fine      their fine pieces; at most 16 MiB
//!                 3 Bytes     the bytes themselves; they lie in one chunk
//!                 4 Held      which chunks the provider has; `from` and `len` are 0
//! answer kinds    1 Pieces    payload: `count` pieces of 8 bytes, which together are as long as what was asked for
//!                 2 Bytes     payload: `count` bytes
//!                 3 NotFound  no payload, count = 0
//!                 4 Held      payload: `count` bytes; bit i % 8 of byte i / 8 stands for chunk i
//! ```
//!
//! Answers come in the order of the requests, one each. Contents have more than one chunk. For pieces see
//! [`p2p_sync_core::delta`]. Answers may be [compressed](crate::compression).

#[cfg(any(test, fuzzing))]
pub(crate) mod fuzzing;

use p2p_sync_core::content::{CHUNK_SIZE, chunk_count};
use p2p_sync_core::delta::{Grain, Piece};
use p2p_sync_core::ids::ContentHash;

use super::{HEADER_LEN, MAX_CHUNKS, WireError, read_u64};

/// The first message of the requester.
pub(crate) const PREAMBLE: [u8; 5] = *b"p2pd\x01";
/// Bytes of one request.
pub(crate) const REQUEST_LEN: usize = 53;
/// Bytes whose coarse pieces are listed in one answer: a slow disk reads them in a few seconds.
pub(crate) const MAX_COARSE: u64 = 64 << 20;
/// Bytes whose fine pieces are listed in one answer.
pub(crate) const MAX_FINE: u64 = 16 << 20;

/// What is asked of a part of a content.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Want {
    /// Its pieces.
    Pieces(Grain),
    /// Its bytes.
    Bytes,
    /// Which chunks there are.
    Held,
}

/// One request.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Request {
    pub(crate) content: ContentHash,
    pub(crate) size: u64,
    pub(crate) from: u64,
    pub(crate) len: u32,
    pub(crate) want: Want,
}

impl Request {
    /// Returns the 53 bytes.
    pub(crate) fn encode(&self) -> [u8; REQUEST_LEN] {
        let mut bytes = [0; REQUEST_LEN];
        bytes[0] = match self.want {
            Want::Pieces(Grain::Coarse) => 1,
            Want::Pieces(Grain::Fine) => 2,
            Want::Bytes => 3,
            Want::Held => 4,
        };
        bytes[1..33].copy_from_slice(self.content.as_bytes());
        bytes[33..41].copy_from_slice(&self.size.to_le_bytes());
        bytes[41..49].copy_from_slice(&self.from.to_le_bytes());
        bytes[49..].copy_from_slice(&self.len.to_le_bytes());
        bytes
    }

    /// Reads 53 bytes.
    ///
    /// # Errors
    /// [`WireError::Kind`] or [`WireError::Range`].
    pub(crate) fn decode(bytes: &[u8; REQUEST_LEN]) -> Result<Self, WireError> {
        let want = match bytes[0] {
            1 => Want::Pieces(Grain::Coarse),
            2 => Want::Pieces(Grain::Fine),
            3 => Want::Bytes,
            4 => Want::Held,
            kind => return Err(WireError::Kind(kind)),
        };
        let mut content = [0; 32];
        content.copy_from_slice(&bytes[1..33]);
        let (size, from) = (read_u64(&bytes[33..41]), read_u64(&bytes[41..49]));
        let len = u32::from_le_bytes([bytes[49], bytes[50], bytes[51], bytes[52]]);
        let request = Self {
            content: ContentHash::new(content),
            size,
            from,
            len,
            want,
        };
        if request.is_possible() {
            Ok(request)
        } else {
            Err(WireError::Range)
        }
    }

    fn is_possible(&self) -> bool {
        let len = u64::from(self.len);
        let fits = match self.want {
            Want::Pieces(grain) => (1..=max_listed(grain)).contains(&len),
            Want::Bytes => len > 0 && self.from % CHUNK_SIZE + len <= CHUNK_SIZE,
            Want::Held => self.from == 0 && len == 0,
        };
        let is_large = self.size > CHUNK_SIZE && self.size.div_ceil(CHUNK_SIZE) <= MAX_CHUNKS;
        let end = self.from.checked_add(len);
        fits && is_large && end.is_some_and(|end| end <= self.size)
    }

    /// Reads an answer's header and returns the bytes of its payload; `None` if the provider does not have it.
    ///
    /// # Errors
    /// [`WireError::Kind`], or [`WireError::Mismatch`] if it is no answer to this request.
    pub(crate) fn read_header(&self, header: &[u8; HEADER_LEN]) -> Result<Option<usize>, WireError> {
        let count = u32::from_le_bytes([header[1], header[2], header[3], header[4]]);
        let units = usize::try_from(count).map_err(|_| WireError::Mismatch)?;
        match (header[0], self.want) {
            (1, Want::Pieces(grain)) if units <= max_pieces(grain) => Ok(Some(units * Piece::ENCODED_LEN)),
            (2, Want::Bytes) if count == self.len => Ok(Some(units)),
            (3, _) if count == 0 => Ok(None),
            (4, Want::Held) if u64::from(count) == chunk_count(self.size).div_ceil(8) => Ok(Some(units)),
            (1..=4, _) => Err(WireError::Mismatch),
            (kind, _) => Err(WireError::Kind(kind)),
        }
    }

    /// Reads the payload of an answer to a request for pieces.
    ///
    /// # Errors
    /// [`WireError::Mismatch`] if they are not the pieces of so many bytes.
    pub(crate) fn read_pieces(&self, payload: &[u8]) -> Result<Vec<Piece>, WireError> {
        let mut pieces = Vec::with_capacity(payload.len() / Piece::ENCODED_LEN);
        let mut total = 0;
        for word in payload.as_chunks().0 {
            let piece = Piece::decode(*word);
            if piece.is_empty() {
                return Err(WireError::Mismatch);
            }
            total += piece.len();
            pieces.push(piece);
        }
        if total == u64::from(self.len) {
            Ok(pieces)
        } else {
            Err(WireError::Mismatch)
        }
    }
}

/// Returns how many bytes' pieces one answer may list.
pub(crate) const fn max_listed(grain: Grain) -> u64 {
    match grain {
        Grain::Coarse => MAX_COARSE,
        Grain::Fine => MAX_FINE,
    }
}

fn max_pieces(grain: Grain) -> usize {
    usize::try_from(max_listed(grain)).unwrap_or(usize::MAX) / grain.min_len() + 1
}

/// An answer's header.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Answer {
    /// So many pieces follow.
    Pieces(u32),
    /// So many bytes follow.
    Bytes(u32),
    /// So many bytes of a bitmap follow.
    Held(u32),
    NotFound,
}

impl Answer {
    /// Returns the 5 bytes.
    pub(crate) fn header(self) -> [u8; HEADER_LEN] {
        let (kind, count) = match self {
            Self::Pieces(count) => (1, count),
            Self::Bytes(count) => (2, count),
            Self::NotFound => (3, 0),
            Self::Held(count) => (4, count),
        };
        let [a, b, c, d] = count.to_le_bytes();
        [kind, a, b, c, d]
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    const SIZE: u64 = 300 * CHUNK_SIZE + 1;

    fn request(want: Want, from: u64, len: u32) -> Request {
        Request {
            content: ContentHash::new([0xab; 32]),
            size: SIZE,
            from,
            len,
            want,
        }
    }

    #[test]
    fn frames_have_the_documented_bytes() {
        assert_eq!(PREAMBLE, [0x70, 0x32, 0x70, 0x64, 0x01]);
        let bytes = request(Want::Bytes, CHUNK_SIZE, 0x0102);
        let mut golden = vec![3];
        golden.extend([0xab; 32]);
        golden.extend([0x01, 0x00, 0xc0, 0x12, 0, 0, 0, 0]);
        golden.extend([0, 0, 0x10, 0, 0, 0, 0, 0, 2, 1, 0, 0]);
        assert_eq!(bytes.encode().to_vec(), golden);
        assert_eq!(Answer::Pieces(3).header(), [1, 3, 0, 0, 0]);
        assert_eq!(Answer::Bytes(3).header(), [2, 3, 0, 0, 0]);
        assert_eq!(Answer::NotFound.header(), [3, 0, 0, 0, 0]);
        assert_eq!(Answer::Held(3).header(), [4, 3, 0, 0, 0]);
    }

    #[test]
    fn what_cannot_be_asked_for_is_refused() {
        let (coarse, fine) = (Want::Pieces(Grain::Coarse), Want::Pieces(Grain::Fine));
        let (most_coarse, most_fine) = (MAX_COARSE as u32, MAX_FINE as u32);
        for possible in [
            request(coarse, 1, most_coarse),
            request(fine, SIZE - MAX_FINE, most_fine),
            request(Want::Bytes, CHUNK_SIZE + 1, CHUNK_SIZE as u32 - 1),
            request(Want::Held, 0, 0),
        ] {
            assert_eq!(Request::decode(&possible.encode()), Ok(possible));
        }
        let small = Request {
            size: CHUNK_SIZE,
            ..request(fine, 0, 1)
        };
        for bad in [
            request(coarse, 0, most_coarse + 1),
            request(fine, 0, most_fine + 1),
            request(fine, SIZE - MAX_FINE + 1, most_fine),
            request(fine, u64::MAX, 2),
            request(fine, 0, 0),
            request(Want::Bytes, CHUNK_SIZE + 1, CHUNK_SIZE as u32),
            request(Want::Held, 0, 1),
            small,
        ] {
            assert_eq!(Request::decode(&bad.encode()), Err(WireError::Range), "{bad:?}");
        }
    }

    #[test]
    fn an_answer_must_be_one_to_its_request() {
        let (bytes, fine) = (
            request(Want::Bytes, 0, 7),
            request(Want::Pieces(Grain::Fine), 0, 7),
        );
        assert_eq!(bytes.read_header(&Answer::Bytes(7).header()), Ok(Some(7)));
        assert_eq!(bytes.read_header(&Answer::NotFound.header()), Ok(None));
        assert_eq!(fine.read_header(&Answer::Pieces(2).header()), Ok(Some(16)));
        let held = request(Want::Held, 0, 0);
        assert_eq!(held.read_header(&Answer::Held(38).header()), Ok(Some(38)));
        assert_eq!(
            held.read_header(&Answer::Held(37).header()),
            Err(WireError::Mismatch)
        );
        for answer in [Answer::Bytes(8), Answer::Pieces(7)] {
            assert_eq!(bytes.read_header(&answer.header()), Err(WireError::Mismatch));
        }
        assert_eq!(
            fine.read_header(&Answer::Pieces(u32::MAX).header()),
            Err(WireError::Mismatch)
        );
        assert_eq!(fine.read_header(&[9; 5]), Err(WireError::Kind(9)));

        let pieces = [Piece::of(b"abc"), Piece::of(b"defg")];
        let payload: Vec<u8> = pieces.iter().flat_map(|piece| piece.encode()).collect();
        assert_eq!(fine.read_pieces(&payload).as_deref(), Ok(&pieces[..]));
        assert_eq!(fine.read_pieces(&payload[..8]), Err(WireError::Mismatch));
        assert_eq!(
            fine.read_pieces(&[&payload[..], &[0; 8]].concat()),
            Err(WireError::Mismatch)
        );
    }

    proptest! {
        #[test]
        fn any_bytes_are_read_or_refused(
            head in any::<[u8; 32]>(), tail in any::<[u8; 21]>(), kind in 0u8..6, header in any::<[u8; 5]>(),
        ) {
            let mut bytes = [0; REQUEST_LEN];
            bytes[..32].copy_from_slice(&head);
            bytes[32..].copy_from_slice(&tail);
            bytes[0] = kind;
            if let Ok(request) = Request::decode(&bytes) {
                prop_assert_eq!(request.encode(), bytes);
                let _ = request.read_header(&header);
            }
        }
    }
}
