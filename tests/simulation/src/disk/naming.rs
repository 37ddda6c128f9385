//! How a simulated disk compares, stores and restricts names.

use icu_normalizer::DecomposingNormalizerBorrowed;
use rustix::io::Errno;

use super::Habits;

/// How a disk treats canonically equivalent names, such as the NFC and NFD forms of `é`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Normalization {
    /// They are different names.
    None,
    /// They name one entry, which keeps its spelling (APFS, ZFS with `normalization`).
    Preserving,
    /// They name one entry, which is stored as NFD (HFS+).
    Decomposing,
}

/// Whether a disk has the name rules of Windows: it strips trailing dots and spaces, and refuses `\ : * ? " < > |` and invalid
/// UTF-8.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Restriction {
    /// It takes any bytes.
    None,
    /// Creating an invalid name fails; looking it up finds nothing.
    OnCreation,
    /// Looking it up fails too.
    OnLookup,
}

impl Habits {
    /// Returns the name that a new entry gets.
    pub(super) fn stored(&self, mut name: &[u8]) -> Vec<u8> {
        while let ([rest @ .., b'.' | b' '], true) = (name, self.restriction != Restriction::None) {
            name = rest;
        }
        match self.normalization {
            Normalization::Decomposing => decomposed(name),
            Normalization::None | Normalization::Preserving => name.to_vec(),
        }
    }

    /// Returns whether two stored names refer to the same entry.
    pub(super) fn is_same_name(&self, a: &[u8], b: &[u8]) -> bool {
        let is_same = |a: &[u8], b: &[u8]| a == b || (!self.minds_case && a.eq_ignore_ascii_case(b));
        match self.normalization {
            Normalization::Preserving => is_same(&decomposed(a), &decomposed(b)),
            Normalization::None | Normalization::Decomposing => is_same(a, b),
        }
    }

    /// Fails if no entry can have this stored name.
    pub(super) fn check_name(&self, name: &[u8]) -> Result<(), Errno> {
        if self.restriction == Restriction::None {
            Ok(())
        } else if std::str::from_utf8(name).is_err() {
            Err(Errno::ILSEQ)
        } else if name.is_empty() || name.iter().any(|byte| br#"\:*?"<>|"#.contains(byte)) {
            Err(Errno::INVAL)
        } else {
            Ok(())
        }
    }
}

fn decomposed(name: &[u8]) -> Vec<u8> {
    let nfd = |text| {
        DecomposingNormalizerBorrowed::new_nfd()
            .normalize(text)
            .into_owned()
    };
    std::str::from_utf8(name).map_or_else(|_| name.to_vec(), |text| nfd(text).into_bytes())
}
