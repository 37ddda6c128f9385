//! Delta matching: finds the bytes of a new version in older versions, at any offset.
//!
//! Both devices split their data into pieces by content-defined chunking, so an insertion changes only the
//! pieces around it. The sender lists its [`Piece`]s, 8 bytes each; the receiver looks them up in its older
//! versions ([`PieceIndex`]) and requests the missing ones. To keep the lists short, both split coarsely
//! first, and finely only where the coarse pieces do not match.
//!
//! A rebuilt chunk is verified against its hash like any received chunk. Pieces therefore need no strong
//! hash: a collision only causes one chunk to be sent in full.
//!
//! The piece boundaries are part of the wire protocol.

use std::ops::Range;

/// How finely bytes are cut.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Grain {
    /// Pieces of some 80 KiB.
    Coarse,
    /// Pieces of some 2 KiB.
    Fine,
}

impl Grain {
    /// Returns the greatest length of a piece.
    #[must_use]
    pub const fn max_len(self) -> usize {
        match self {
            Self::Coarse => 256 << 10,
            Self::Fine => 16 << 10,
        }
    }

    /// Returns the smallest length of a piece; only the last one can be shorter.
    #[must_use]
    pub const fn min_len(self) -> usize {
        match self {
            Self::Coarse => 16 << 10,
            Self::Fine => 256,
        }
    }

    /// Returns the bound below which the rolling hash makes a cut: once in 2^16 or 2^11 bytes.
    const fn bound(self) -> u64 {
        match self {
            Self::Coarse => 1 << (64 - 16),
            Self::Fine => 1 << (64 - 11),
        }
    }

    /// Returns the length of the first piece of `bytes`, which must hold at least [`max_len`](Self::max_len) bytes or all that
    /// there are.
    #[must_use]
    pub fn cut(self, bytes: &[u8]) -> usize {
        let end = bytes.len().min(self.max_len());
        let (min, bound) = (self.min_len(), self.bound());
        if end <= min {
            return end;
        }
        let mut from = min;
        // Fine cuts are so close that most stretches have one.
        while self == Self::Coarse
            && let Some(stretch) = bytes[from - WINDOW..end].first_chunk()
            && !has_cut(stretch, bound)
        {
            from += STRETCH;
        }
        let mut hash = hash_before(bytes, from);
        for (at, byte) in bytes[from..end].iter().enumerate() {
            if hash < bound {
                return from + at;
            }
            hash = roll(hash, *byte);
        }
        end
    }
}

/// The bytes before a cut on which it depends: each moves the hash of those before it by a bit.
const WINDOW: usize = 64;

/// Bytes that are passed over at once if there is no cut in them.
const STRETCH: usize = 2048;

/// Returns whether there is a cut in a stretch, given with the window before it. Each step of a hash waits for the one before, so
/// both halves are hashed side by side.
fn has_cut(bytes: &[u8; WINDOW + STRETCH], bound: u64) -> bool {
    const HALF: usize = STRETCH / 2;
    let (mut first, mut second) = (hash_before(bytes, WINDOW), hash_before(bytes, WINDOW + HALF));
    for at in WINDOW..WINDOW + HALF {
        if first < bound {
            return true;
        }
        first = roll(first, bytes[at]);
        if second < bound {
            return true;
        }
        second = roll(second, bytes[at + HALF]);
    }
    false
}

fn hash_before(bytes: &[u8], at: usize) -> u64 {
    bytes[at - WINDOW..at]
        .iter()
        .fold(0, |hash, byte| roll(hash, *byte))
}

fn roll(hash: u64, byte: u8) -> u64 {
    (hash << 1).wrapping_add(GEAR[usize::from(byte)])
}

/// A random number for each byte, by the generator SplitMix64.
static GEAR: [u64; 256] = {
    let mut table = [0; 256];
    let mut state: u64 = 0;
    let mut at = 0;
    while at < table.len() {
        state = state.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mut word = state;
        word = (word ^ (word >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        word = (word ^ (word >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        table[at] = word ^ (word >> 31);
        at += 1;
    }
    table
};

/// The length of a piece, in the lower 24 bits, and 40 bits of the BLAKE3 hash of its bytes.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Piece(u64);

const LEN_BITS: u32 = 24;

impl Piece {
    /// The bytes of a piece on the wire.
    pub const ENCODED_LEN: usize = 8;

    /// Returns the piece with these bytes, at most [`Grain::max_len`].
    #[must_use]
    pub fn of(bytes: &[u8]) -> Self {
        let mut hash = [0; 8];
        hash.copy_from_slice(&blake3::hash(bytes).as_bytes()[..8]);
        let len = bytes.len() as u64 & ((1 << LEN_BITS) - 1);
        Self(u64::from_le_bytes(hash) << LEN_BITS | len)
    }

    /// Returns its length.
    #[must_use]
    pub const fn len(self) -> u64 {
        self.0 & ((1 << LEN_BITS) - 1)
    }

    /// Returns whether it has no bytes, which no piece of a content has.
    #[must_use]
    pub const fn is_empty(self) -> bool {
        self.len() == 0
    }

    /// Returns the little-endian bytes.
    #[must_use]
    pub const fn encode(self) -> [u8; Self::ENCODED_LEN] {
        self.0.to_le_bytes()
    }

    /// Reads what [`encode`](Self::encode) gave.
    #[must_use]
    pub const fn decode(bytes: [u8; Self::ENCODED_LEN]) -> Self {
        Self(u64::from_le_bytes(bytes))
    }
}

/// Cuts bytes that come in portions.
#[derive(Debug)]
pub struct Cutter {
    grain: Grain,
    /// Bytes whose piece may go on with those that come next.
    rest: Vec<u8>,
}

impl Cutter {
    /// Makes a cutter that has got nothing yet.
    #[must_use]
    pub const fn new(grain: Grain) -> Self {
        Self {
            grain,
            rest: Vec::new(),
        }
    }

    /// Takes the next bytes and adds the pieces that end in them.
    pub fn push(&mut self, bytes: &[u8], pieces: &mut Vec<Piece>) {
        self.rest.extend_from_slice(bytes);
        self.cut(self.grain.max_len(), pieces);
    }

    /// Adds the last pieces, and is as new again.
    pub fn end(&mut self, pieces: &mut Vec<Piece>) {
        self.cut(1, pieces);
    }

    fn cut(&mut self, enough: usize, pieces: &mut Vec<Piece>) {
        let mut at = 0;
        while self.rest.len() - at >= enough {
            let len = self.grain.cut(&self.rest[at..]);
            pieces.push(Piece::of(&self.rest[at..at + len]));
            at += len;
        }
        self.rest.drain(..at);
    }
}

/// The pieces of older versions, and where they are.
#[derive(Debug, Default)]
pub struct PieceIndex(Vec<(Piece, u64)>);

impl PieceIndex {
    /// Makes an index of pieces with their offsets.
    #[must_use]
    pub fn new(mut pieces: Vec<(Piece, u64)>) -> Self {
        pieces.sort_unstable();
        pieces.dedup_by_key(|(piece, _)| *piece);
        Self(pieces)
    }

    fn find(&self, piece: Piece) -> Option<u64> {
        let at = self.0.binary_search_by_key(&piece, |(piece, _)| *piece).ok()?;
        Some(self.0[at].1)
    }
}

/// Consecutive bytes of the new version.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Segment {
    /// Where they are in the new version.
    pub at: u64,
    /// How many they are.
    pub len: u64,
    /// Where the older versions have them, if they do.
    pub old: Option<u64>,
}

impl Segment {
    /// Returns where the bytes are in the new version.
    #[must_use]
    pub const fn range(&self) -> Range<u64> {
        self.at..self.at + self.len
    }

    /// Returns the part of it that lies in a range of the new version.
    #[must_use]
    pub fn within(&self, range: &Range<u64>) -> Option<Self> {
        let at = self.at.max(range.start);
        let end = (self.at + self.len).min(range.end);
        (at < end).then(|| Self {
            at,
            len: end - at,
            old: self.old.map(|old| old + (at - self.at)),
        })
    }

    /// Adds to a list, as one with its last if they are consecutive in both versions.
    pub fn push_to(self, segments: &mut Vec<Self>) {
        if let Some(last) = segments.last_mut()
            && last.range().end == self.at
            && last.old.map(|old| old + last.len) == self.old
        {
            last.len += self.len;
        } else {
            segments.push(self);
        }
    }
}

/// Looks up the pieces of the new version that begin at `at`, and adds what becomes of them to `segments`.
pub fn locate(at: u64, pieces: &[Piece], index: &PieceIndex, segments: &mut Vec<Segment>) {
    let mut at = at;
    for piece in pieces {
        let len = piece.len();
        let old = index.find(*piece);
        Segment { at, len, old }.push_to(segments);
        at += len;
    }
}

/// Returns what is left of `ranges` of the older versions when the bytes that `segments` take from there are left out. The ranges
/// are in order.
#[must_use]
pub fn unused(ranges: &[Range<u64>], segments: &[Segment]) -> Vec<Range<u64>> {
    let taken = segments.iter().filter_map(|segment| {
        let old = segment.old?;
        Some((old, old + segment.len))
    });
    let mut taken: Vec<(u64, u64)> = taken.collect();
    taken.sort_unstable();
    let mut left = Vec::new();
    let mut next = taken.into_iter().peekable();
    for range in ranges {
        let mut from = range.start;
        while let Some((start, end)) = next.next_if(|(start, _)| *start < range.end) {
            if from < start {
                left.push(from..start);
            }
            from = from.max(end);
        }
        if from < range.end {
            left.push(from..range.end);
        }
    }
    left
}

#[cfg(test)]
mod tests;
