//! Paths below the folder. They are byte strings and are never normalised.
//!
//! A path consists of one or more components of 1–255 bytes joined by `/`; no component is `.` or `..` or contains a NUL. It has
//! at most [`RelPath::MAX_LEN`] bytes and [`RelPath::MAX_DEPTH`] components. Paths are ordered by bytes, so a directory sorts
//! before its contents.

use std::fmt;
use std::sync::Arc;

/// The directory in the folder that belongs to the daemon and is never synced.
pub const OWN_DIR: &[u8] = b".p2p-sync";

/// Why bytes are not a valid path of the folder.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum RelPathError {
    /// The path is empty or too long.
    #[error("A path must be 1 to 4096 bytes long")]
    Length,
    /// The path has too many components.
    #[error("A path can have at most 256 components")]
    Depth,
    /// A component is empty, too long, `.`, `..`, or contains a NUL.
    #[error("A path component must be 1 to 255 bytes long, contain no NUL, and not be . or ..")]
    Component,
}

/// A path of the folder. Clones share its bytes: the engine keeps each path in many places.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct RelPath(Arc<[u8]>);

impl RelPath {
    /// The maximum length of a path in bytes.
    pub const MAX_LEN: usize = 4096;
    /// The maximum number of components of a path.
    pub const MAX_DEPTH: usize = 256;
    /// The maximum length of a component in bytes; the limit of Linux file systems.
    pub const MAX_COMPONENT: usize = 255;

    /// Parses a path.
    ///
    /// # Errors
    /// One of [`RelPathError`].
    pub fn parse(bytes: impl Into<Vec<u8>>) -> Result<Self, RelPathError> {
        let bytes = bytes.into();
        Self::check(&bytes, 0)?;
        Ok(Self(bytes.into()))
    }

    /// Checks a path whose components before the offset `from` are valid.
    fn check(bytes: &[u8], from: usize) -> Result<(), RelPathError> {
        let is_slash = |byte: &u8| *byte == b'/';
        let is_bad = |name: &[u8]| matches!(name, b"" | b"." | b"..") || name.len() > Self::MAX_COMPONENT;
        if bytes.is_empty() || bytes.len() > Self::MAX_LEN {
            Err(RelPathError::Length)
        } else if bytes[from..].contains(&0) || bytes[from..].split(is_slash).any(is_bad) {
            Err(RelPathError::Component)
        } else if bytes.len() > 2 * Self::MAX_DEPTH && bytes.split(is_slash).count() > Self::MAX_DEPTH {
            Err(RelPathError::Depth)
        } else {
            Ok(())
        }
    }

    /// Returns the bytes.
    #[must_use]
    pub fn as_bytes(&self) -> &[u8] {
        &self.0
    }

    /// Returns the components from the top.
    pub fn components(&self) -> impl DoubleEndedIterator<Item = &[u8]> {
        self.0.split(|b| *b == b'/')
    }

    /// Returns the last component.
    #[must_use]
    pub fn file_name(&self) -> &[u8] {
        self.components().next_back().unwrap_or(&self.0)
    }

    /// Returns the parent directory; `None` at the top of the folder.
    #[must_use]
    pub fn parent(&self) -> Option<Self> {
        let slash = self.0.iter().rposition(|b| *b == b'/')?;
        Some(Self(self.0[..slash].into()))
    }

    /// Returns the ancestors of this path, nearest first.
    pub fn ancestors(&self) -> impl Iterator<Item = Self> {
        std::iter::successors(self.parent(), Self::parent)
    }

    /// Returns this path with one more component.
    ///
    /// # Errors
    /// [`RelPathError`] if the result is not a valid path.
    pub fn join(&self, name: &[u8]) -> Result<Self, RelPathError> {
        let bytes = [&self.0[..], b"/", name].concat();
        Self::check(&bytes, self.0.len() + 1)?;
        Ok(Self(bytes.into()))
    }

    /// Returns this path with another last component.
    ///
    /// # Errors
    /// [`RelPathError`] if the result is not a valid path.
    pub fn with_file_name(&self, name: &[u8]) -> Result<Self, RelPathError> {
        match self.parent() {
            Some(parent) => parent.join(name),
            None => Self::parse(name),
        }
    }

    /// Returns whether this path is below `dir` (and not `dir` itself).
    #[must_use]
    pub fn is_below(&self, dir: &Self) -> bool {
        self.0.len() > dir.0.len() && self.0.starts_with(&dir.0) && self.0[dir.0.len()] == b'/'
    }

    /// Returns whether this path is `dir` or below it.
    #[must_use]
    pub fn is_within(&self, dir: &Self) -> bool {
        self == dir || self.is_below(dir)
    }

    /// Returns this path after `from` was renamed to `to`; `None` if it is not within `from`, or would become too long.
    #[must_use]
    pub fn rebased(&self, from: &Self, to: &Self) -> Option<Self> {
        let rest = self.is_within(from).then(|| &self.0[from.0.len()..])?;
        Self::parse([&to.0, rest].concat()).ok()
    }

    /// Returns whether this path is in the daemon's own directory.
    #[must_use]
    pub fn is_own(&self) -> bool {
        self.components().next() == Some(OWN_DIR)
    }

    /// Returns the bounds of a range scan for everything below this path: `self/`, and the smallest bytes after all paths below
    /// it, which are excluded.
    #[must_use]
    pub fn below_range(&self) -> (Vec<u8>, Vec<u8>) {
        let mut from = self.0.to_vec();
        from.push(b'/');
        let mut to = self.0.to_vec();
        to.push(b'/' + 1);
        (from, to)
    }
}

/// Returns whether a character controls a terminal, breaks a line or changes the direction of the text after it.
fn is_unprintable(c: char) -> bool {
    c.is_control()
        || matches!(c, '\u{61c}' | '\u{200e}' | '\u{200f}' | '\u{2028}'..='\u{202e}' | '\u{2066}'..='\u{2069}')
}

impl fmt::Display for RelPath {
    /// Writes valid UTF-8 unchanged, and control characters, backslashes and other bytes as `\xNN`.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for chunk in self.0.utf8_chunks() {
            for c in chunk.valid().chars() {
                if is_unprintable(c) || c == '\\' {
                    let mut buffer = [0; 4];
                    for b in c.encode_utf8(&mut buffer).bytes() {
                        write!(f, "\\x{b:02x}")?;
                    }
                } else {
                    write!(f, "{c}")?;
                }
            }
            for b in chunk.invalid() {
                write!(f, "\\x{b:02x}")?;
            }
        }
        Ok(())
    }
}

impl fmt::Debug for RelPath {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "\"{self}\"")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_clean_relative_paths_are_read() {
        for good in ["a", "a/b", ".hidden", "...", "a b/c\u{e9}", "x/.p2p-sync"] {
            assert!(RelPath::parse(good).is_ok(), "{good}");
        }
        assert!(RelPath::parse(vec![0xff, 0xfe]).is_ok());
        for bad in ["", "/", "/a", "a/", "a//b", ".", "..", "a/./b", "a/../b", "a\0b"] {
            assert!(RelPath::parse(bad).is_err(), "{bad:?}");
        }
        assert!(RelPath::parse("a".repeat(256)).is_err());
        assert!(RelPath::parse("a/".repeat(256) + "a").is_err());
        assert!(RelPath::parse("a/".repeat(255) + "a").is_ok());
    }

    #[test]
    fn a_directory_sorts_before_its_contents() {
        let dir = RelPath::parse("a").unwrap();
        let child = dir.join(b"b").unwrap();
        assert!(dir < child && child.is_below(&dir) && !dir.is_below(&dir));
        assert!(!RelPath::parse("ab").unwrap().is_below(&dir));
        let (from, to) = dir.below_range();
        assert!(child.as_bytes() >= &from[..] && child.as_bytes() < &to[..]);
    }

    #[test]
    fn odd_bytes_print_as_escapes() {
        assert_eq!(
            RelPath::parse(b"a\xffb\n".to_vec()).unwrap().to_string(),
            "a\\xffb\\x0a"
        );
    }
}
