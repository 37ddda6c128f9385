//! A pattern, and where it comes from.

use std::sync::Arc;

use p2p_sync_core::ignore::Naming;

use super::{GROUP_FILE, IGNORE_FILE, built_in, readings};
use crate::stignore;

/// Where a pattern comes from.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Place {
    /// The built-in set.
    BuiltIn,
    /// `[folder] ignore` of the configuration.
    Configuration,
    /// This line of [`GROUP_FILE`].
    Group(usize),
    /// This line of [`IGNORE_FILE`].
    Device(usize),
    /// Another file in the folder, and the line; 0 for a translated pattern.
    File(Arc<str>, usize),
}

impl std::fmt::Display for Place {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Self::BuiltIn => f.write_str("built in"),
            Self::Configuration => f.write_str("[folder] ignore"),
            Self::Group(line) => write!(f, "{GROUP_FILE}:{line}"),
            Self::Device(line) => write!(f, "{IGNORE_FILE}:{line}"),
            Self::File(name, 0) => f.write_str(name),
            Self::File(name, line) => write!(f, "{name}:{line}"),
        }
    }
}

/// A pattern that is in use.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Pattern {
    /// As it was written.
    pub text: String,
    /// Where.
    pub place: Place,
    /// Its meanings from the folder's root, the intended one last.
    pub(super) readings: Vec<String>,
    pub(super) is_caseless: bool,
}

impl Pattern {
    /// Creates a pattern that means what it says. A `!` pattern always heeds letter case.
    pub(super) fn exact(text: &str, place: Place, is_caseless: bool) -> Self {
        Self {
            text: text.to_owned(),
            place,
            readings: vec![text.to_owned()],
            is_caseless: is_caseless && !text.starts_with('!'),
        }
    }

    /// Returns the pattern as its author meant it, from the folder's root.
    #[must_use]
    pub fn meant(&self) -> &str {
        self.readings.last().unwrap_or(&self.text)
    }

    /// Returns all that the pattern matches, in git's syntax.
    pub(super) fn globs(&self) -> impl Iterator<Item = String> {
        self.readings.iter().flat_map(|reading| match self.place {
            Place::BuiltIn => vec![reading.clone()],
            _ => readings::spellings(reading),
        })
    }

    pub(super) fn is_exception(&self) -> bool {
        self.text.starts_with('!')
    }

    pub(super) fn naming(&self) -> Naming {
        match self.place {
            Place::BuiltIn if !built_in::matches_dirs(&self.text) => Naming::BuiltIn,
            _ if stignore::TEMPORARIES.contains(&self.text.as_str()) => Naming::Temporary,
            _ => Naming::of(self.meant()),
        }
    }
}
