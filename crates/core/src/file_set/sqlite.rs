//! Recognises SQLite databases and their sidecar files, by name and first bytes (<https://sqlite.org/fileformat.html>).
//!
//! SQLCipher encrypts a database's header, but not those of its sidecars. So a sidecar is recognised by its own signature.

use std::collections::BTreeSet;

use crate::rel_path::RelPath;

/// The first bytes of a database.
pub const MAGIC: &[u8; 16] = b"SQLite format 3\0";
/// The smallest page size; all others are multiples of it.
const MIN_PAGE: u64 = 512;
/// The version number at the start of a WAL index, in the byte order of the machine.
const INDEX_VERSION: u32 = 3_007_000;

/// The number of first bytes that recognition uses.
pub const HEAD_BYTES: usize = MIN_PAGE as usize;
/// So many random bytes have 221 different values on average, with a standard deviation of 5. Text has fewer than 100.
const MIN_CIPHERTEXT_VALUES: usize = 180;

/// Returns whether a database can have this size. Most other files are ruled out without reading them.
#[must_use]
pub const fn is_database_size(size: u64) -> bool {
    size > 0 && size.is_multiple_of(MIN_PAGE)
}

/// A file that SQLite keeps beside a database.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Sidecar {
    /// The write-ahead log, with commits that the database file may lack.
    Wal,
    /// The shared-memory index of the write-ahead log.
    Shm,
    /// The rollback journal, with the original pages of an unfinished transaction.
    Journal,
}

impl Sidecar {
    /// All kinds.
    pub const ALL: [Self; 3] = [Self::Wal, Self::Shm, Self::Journal];

    /// Returns the text that SQLite appends to the database's name.
    #[must_use]
    pub const fn suffix(self) -> &'static [u8] {
        match self {
            Self::Wal => b"-wal",
            Self::Shm => b"-shm",
            Self::Journal => b"-journal",
        }
    }

    /// Returns the kind and the database that a path's name suggests. [`Self::is_confirmed`] decides.
    #[must_use]
    pub fn by_name(path: &RelPath) -> Option<(Self, RelPath)> {
        Self::ALL.into_iter().find_map(|kind| {
            let database = path.as_bytes().strip_suffix(kind.suffix())?;
            Some((kind, RelPath::parse(database).ok()?))
        })
    }

    /// Returns the path of this sidecar of a database; `None` if it would be too long.
    #[must_use]
    pub fn of(self, database: &RelPath) -> Option<RelPath> {
        RelPath::parse([database.as_bytes(), self.suffix()].concat()).ok()
    }

    /// Returns whether a file begins with the signature of this kind.
    #[must_use]
    pub fn has_magic(self, head: &[u8]) -> bool {
        match self {
            Self::Wal => matches!(head, [0x37, 0x7f, 0x06, 0x82 | 0x83, ..]),
            Self::Shm => {
                head.starts_with(&INDEX_VERSION.to_le_bytes())
                    || head.starts_with(&INDEX_VERSION.to_be_bytes())
            }
            Self::Journal => head.starts_with(&[0xd9, 0xd5, 0x05, 0xf9, 0x20, 0xa1, 0x63, 0xd7]),
        }
    }

    /// Returns whether a file with a sidecar's name is one, given its first bytes and up to [`HEAD_BYTES`] of the database
    /// (`None`: absent). Only a sidecar that has no signature at the moment depends on the database.
    #[must_use]
    pub fn is_confirmed(self, head: &[u8], database: Option<&[u8]>) -> bool {
        let is_database = |database: &[u8]| {
            // The first transaction of a new database writes the header last.
            database.starts_with(MAGIC)
                || looks_encrypted(database)
                || (is_blank(database) && !head.is_empty())
        };
        self.has_magic(head) || (is_blank(head) && database.is_some_and(is_database))
    }
}

/// Returns whether a file's first bytes are as varied as those of an encrypted page.
fn looks_encrypted(head: &[u8]) -> bool {
    head.iter().collect::<BTreeSet<_>>().len() >= MIN_CIPHERTEXT_VALUES
}

/// Returns whether a file's signature is not written yet, or was erased.
#[must_use]
pub fn is_blank(head: &[u8]) -> bool {
    head.iter().take(8).all(|byte| *byte == 0)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_alone_does_not_make_a_sidecar() {
        for database in [None, Some(&b""[..]), Some(b"Rome, Paris"), Some(MAGIC)] {
            assert!(!Sidecar::Journal.is_confirmed(b"Dear diary", database));
            assert_eq!(
                Sidecar::Journal.is_confirmed(b"", database),
                database == Some(MAGIC)
            );
        }
        assert_eq!(Sidecar::by_name(&RelPath::parse("a/-wal").unwrap()), None);
    }

    #[test]
    fn the_sidecars_of_an_encrypted_database_are_recognised() {
        let mut encrypted = [0; HEAD_BYTES];
        blake3::Hasher::new().finalize_xof().fill(&mut encrypted);
        let text = b"Rome, Paris ".repeat(50);
        for database in [&encrypted[..], &text] {
            assert!(Sidecar::Wal.is_confirmed(&[0x37, 0x7f, 0x06, 0x82, 0], Some(database)));
            assert!(!Sidecar::Wal.is_confirmed(b"Dear diary", Some(database)));
        }
        assert!(Sidecar::Wal.is_confirmed(b"", Some(&encrypted)));
        assert!(!Sidecar::Wal.is_confirmed(b"", Some(&text)));
    }

    #[test]
    fn a_log_is_recognised_before_its_database_arrives() {
        assert!(Sidecar::Wal.is_confirmed(&[0x37, 0x7f, 0x06, 0x82, 0], None));
    }
}
