//! Decides whether the rename of an ignored entry publishes it.

use crate::rel_path::RelPath;

const TEMPORARY_WORDS: [&[u8]; 7] = [
    b"tmp",
    b"tmpfile",
    b"temp",
    b"temporary",
    b"part",
    b"partial",
    b"incomplete",
];

/// How a pattern names the entries that it ignores. If several patterns match, the greatest counts.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Naming {
    /// Only by their directory: `DIR/`, `DIR/*` or `DIR/**`.
    Contents,
    /// `.*`, which matches private files as well as the temporary files of most programs.
    Dotfile,
    /// A built-in pattern for files.
    BuiltIn,
    /// Six random characters, or a wildcard beside a word such as `tmp`.
    Temporary,
    /// `*.EXT`, which matches private files such as `id.key` as well as unfinished ones such as `a.mkv.dl`.
    Ending,
    /// Any other pattern, such as `.env*` or `Private/`.
    Private,
}

impl Naming {
    /// Classifies a user's pattern.
    #[must_use]
    pub fn of(pattern: &str) -> Self {
        let name = pattern
            .trim_end_matches('/')
            .rsplit('/')
            .next()
            .unwrap_or_default();
        let extension = name.trim_start_matches(['.', '?']).strip_prefix("*.");
        match name {
            "*" | "**" if !pattern.ends_with('/') => Self::Contents,
            ".*" => Self::Dotfile,
            _ if name.contains("??????") => Self::Temporary,
            _ if name.contains(['*', '?']) && has_temporary_word(name.as_bytes()) => Self::Temporary,
            _ if matches!(extension, Some("new" | "download")) => Self::Temporary,
            _ if extension.is_some_and(|extension| !extension.contains('*')) => Self::Ending,
            _ => Self::Private,
        }
    }

    /// Returns whether the name is a program's, so that the entry is not private under any other.
    #[must_use]
    pub const fn is_temporary(self) -> bool {
        matches!(self, Self::Contents | Self::BuiltIn | Self::Temporary)
    }

    /// Returns whether a rename publishes an entry that is named in this way at `from`.
    #[must_use]
    pub fn is_ended_by(self, from: &RelPath, to: &RelPath) -> bool {
        let (old, new) = (from.file_name(), to.file_name());
        // `id.key.bak` keeps the name `id.key`, whereas `a.out` loses the name `a.o`.
        let mut rests = (0..new.len()).filter_map(|at| new[at..].strip_prefix(old));
        let loses_name = rests.all(|rest| rest.first().is_some_and(u8::is_ascii_alphabetic));
        match self {
            Self::Contents => true,
            Self::Dotfile => {
                // rsync and others write `.NAME.XXXXXX`, with at least six random characters.
                let suffix = old.get(1..).and_then(|name| name.strip_prefix(new));
                let is_random = suffix.is_some_and(|suffix| suffix.len() > 6);
                loses_name && (is_random || old.starts_with(b".tmp") || has_temporary_word(old))
            }
            Self::BuiltIn | Self::Temporary => loses_name,
            Self::Ending => {
                let ending = old.strip_prefix(new).and_then(|rest| rest.strip_prefix(b"."));
                ending.is_some_and(|ending| !ending.contains(&b'.'))
            }
            Self::Private => false,
        }
    }
}

fn has_temporary_word(name: &[u8]) -> bool {
    let mut words = name.split(|byte| !byte.is_ascii_alphabetic());
    words.any(|word| {
        TEMPORARY_WORDS
            .iter()
            .any(|known| word.eq_ignore_ascii_case(known))
    })
}
