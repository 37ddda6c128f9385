//! Fingerprints with explicit unknowns.
//!
//! [`Fingerprint`] is public and stored, and has 0 for a value that is not known. The engine reads those zeros only through [`Stat`].

use super::Fingerprint;

/// A [`Fingerprint`] whose unknown values are `None`.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct Stat {
    /// Unknown for a directory that recovery has recorded and no scan has seen, and for an ignored directory or link.
    pub(crate) ino: Option<u64>,
    pub(crate) size: u64,
    pub(crate) mtime_ns: i64,
    /// Unknown if it proves nothing: the file was read right after a write, is a database with its log, or has been moved since.
    /// A directory has none, except that the scanner reports the creation time of a new one here.
    pub(crate) ctime_ns: Option<i64>,
    /// Unknown for an entry that is not examined, because it is ignored or untracked. A known mode includes the file type.
    pub(crate) mode: Option<u32>,
}

impl Fingerprint {
    pub(crate) const fn stat(&self) -> Stat {
        Stat {
            ino: if self.ino == 0 { None } else { Some(self.ino) },
            size: self.size,
            mtime_ns: self.mtime_ns,
            ctime_ns: if self.ctime_ns == 0 {
                None
            } else {
                Some(self.ctime_ns)
            },
            mode: if self.mode == 0 { None } else { Some(self.mode) },
        }
    }

    /// Makes the change time unknown, and returns it.
    pub(crate) const fn take_ctime(&mut self) -> Option<i64> {
        let known = self.stat().ctime_ns;
        self.ctime_ns = 0;
        known
    }
}

impl From<Stat> for Fingerprint {
    fn from(stat: Stat) -> Self {
        Self {
            ino: stat.ino.unwrap_or(0),
            size: stat.size,
            mtime_ns: stat.mtime_ns,
            ctime_ns: stat.ctime_ns.unwrap_or(0),
            mode: stat.mode.unwrap_or(0),
        }
    }
}
