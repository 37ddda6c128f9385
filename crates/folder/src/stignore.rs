//! Translates Syncthing's `.stignore` into this device's own ignore patterns (docs/internals/stignore.md).
//!
//! The result ignores every file that Syncthing would ignore. Where no pattern is exact, it ignores more, and a note names the
//! line. It is a block at the top of [`IGNORE_FILE`], so the user's own patterns override it:
//!
//! ```text
//! # Translated from .stignore (HASH)
//! # Note: .stignore:3: …
//! # Letter case is disregarded in this block, except after !
//! PATTERNS
//! # End of .stignore
//! ```
//!
//! `HASH` identifies the translation, so that edits of the block survive until `.stignore` itself changes.

#[cfg(any(test, fuzzing))]
pub(crate) mod fuzzing;
mod glob;
mod order;
mod syntax;
mod systems;

use std::collections::BTreeSet;
use std::fs::{self, File, Permissions};
use std::io::{self, Read as _};
use std::ops::Range;
use std::path::{Path, PathBuf};

use p2p_sync_platform::ext::PermissionsExt as _;

use self::order::{Budget, PatternLine, TOO_MANY};
use crate::ignore_rules::IGNORE_FILE;
use crate::own_dir;
use crate::{saved_text, word_file};

pub(crate) const STIGNORE: &str = ".stignore";
const HEADER: &str = "# Translated from .stignore";
const NOTE: &str = "# Note: ";
/// Syncthing disregards letter case on Windows and macOS.
const CASELESS: &str = "# Letter case is disregarded in this block, except after !";
const FOOTER: &str = "# End of .stignore";
/// The files that Syncthing never syncs, whatever its patterns say.
const SYNCTHING_FILES: [&str; 3] = ["/.stignore", "/.stfolder", "/.stversions"];
/// Its downloads.
pub(crate) const TEMPORARIES: [&str; 2] = [".syncthing.*", "~syncthing~*"];
/// The maximum size of a file that is read.
const MAX_FILE: u64 = 1 << 20;
/// The maximum number of files, including `.stignore`.
const MAX_FILES: usize = 64;
/// The maximum number of notes; a further one counts the rest.
const MAX_NOTES: usize = 20;
/// What the block and the user's own lines may take together. The rest of the rules' limits is left for later patterns and
/// for the notes.
const BUDGET: Budget = Budget {
    patterns: 800,
    bytes: 48 << 10,
};
/// What the lines of all files may expand to while they are read. It exceeds [`BUDGET`], so it only cuts off unused lines.
const READ_BUDGET: Budget = Budget {
    patterns: 2_000,
    bytes: 192 << 10,
};
/// The total size from which no further file is included.
const MAX_TOTAL: usize = 4 << 20;

/// Adds the translation of the folder's `.stignore`, if there is one, to this device's patterns. `.p2p-sync` must exist.
///
/// # Errors
/// [`IGNORE_FILE`] cannot be read or written. A `.stignore` that cannot be read is no error: everything is ignored.
pub fn import(folder: &Path) -> io::Result<()> {
    let Some((new_header, lines)) = read_lines(folder) else {
        return Ok(());
    };
    let path = own_dir::resolve(folder, IGNORE_FILE);
    let old = match fs::read(&path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Vec::new(),
        read => saved_text::to_utf8(read?),
    };
    let (header, own) = without_block(&old);
    let budget = Budget {
        patterns: BUDGET.patterns.saturating_sub(own.len()),
        bytes: BUDGET.bytes.saturating_sub(own.concat().len()),
    };
    if header == Some(new_header.as_bytes()) {
        return Ok(());
    }
    let (patterns, mut notes) = order::translate(lines, budget);
    if notes.len() > MAX_NOTES {
        let more = notes.split_off(MAX_NOTES).len();
        notes.push(format!(
            "{STIGNORE}: {more} more lines were not translated exactly"
        ));
    }
    tracing::info!(
        patterns = patterns.len(),
        "Translated {STIGNORE} into {IGNORE_FILE}"
    );
    let mut block = vec![new_header];
    for note in notes {
        tracing::warn!("{note}");
        block.push(format!("{NOTE}{note}"));
    }
    block.push(CASELESS.to_owned());
    block.extend(patterns);
    block.extend(
        SYNCTHING_FILES
            .into_iter()
            .chain(TEMPORARIES)
            .chain([FOOTER, ""])
            .map(str::to_owned),
    );
    word_file::write(&path, [block.join("\n").into_bytes(), own.concat()].concat())?;
    let _unsupported = fs::set_permissions(&path, Permissions::from_mode(0o644));
    Ok(())
}

/// Reads the folder's `.stignore` and its includes, if it exists. Also returns the header of their translation.
fn read_lines(folder: &Path) -> Option<(String, Vec<PatternLine>)> {
    match folder.join(STIGNORE).symlink_metadata() {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return None,
        _ => {}
    }
    let mut reader = Reader {
        folder: folder.canonicalize().unwrap_or_else(|_| folder.to_owned()),
        files: BTreeSet::new(),
        lines: Vec::new(),
        size: 0,
        budget: Some(READ_BUDGET),
    };
    reader.include(Path::new(STIGNORE), STIGNORE);
    let hash = blake3::hash(format!("{:?}", reader.lines).as_bytes()).to_hex();
    Some((format!("{HEADER} ({})", &hash[..12]), reader.lines))
}

/// Returns a text that changes with the patterns of `.stignore`.
pub(crate) fn current_header(folder: &Path) -> Option<String> {
    Some(read_lines(folder)?.0)
}

/// A `.stignore` that has changed or appeared since a device's patterns got their block.
#[derive(Debug, Default)]
pub(crate) struct Changed {
    pub(crate) patterns: Vec<String>,
    pub(crate) notes: Vec<String>,
    /// The place and cause of each line for which [`import`] would ignore everything, and so stop shared files too.
    pub(crate) unusable: Vec<String>,
}

pub(crate) fn untranslated(folder: &Path, own: &[u8]) -> Option<Changed> {
    let (header, lines) = read_lines(folder)?;
    if without_block(&saved_text::to_utf8(own.to_vec())).0 == Some(header.as_bytes()) {
        return None;
    }
    let unusable = lines.iter().filter_map(PatternLine::why_unusable).collect();
    let usable = lines.into_iter().filter(|line| line.why_unusable().is_none());
    let (patterns, notes) = order::translate(usable.collect(), BUDGET);
    Some(Changed {
        patterns,
        notes,
        unusable,
    })
}

/// Returns the notes that are still in this device's patterns; `None` if those contain no translation.
#[must_use]
pub fn imported(folder: &Path) -> Option<Vec<String>> {
    let text = saved_text::to_utf8(read_file(&own_dir::resolve(folder, IGNORE_FILE)).ok()?);
    let text = String::from_utf8_lossy(&text);
    let mut lines = text.lines();
    lines.find(|line| line.starts_with(HEADER))?;
    let block = lines.take_while(|line| *line != FOOTER);
    let notes = block.filter_map(|line| line.strip_prefix(NOTE));
    Some(notes.take(MAX_NOTES + 1).map(str::to_owned).collect())
}

/// Returns a device's patterns without the translated ones, if those include a `!` pattern. Line numbers are kept.
pub(crate) fn without_translation(text: &[u8]) -> Option<Vec<u8>> {
    let exceptions = |text: &[u8]| text.windows(2).filter(|pair| pair == b"\n!").count();
    let own = without_block(text).1;
    let removed = text.split_inclusive(|byte| *byte == b'\n').count() - own.len();
    let own = [vec![b'\n'; removed], own.concat()].concat();
    (exceptions(&own) < exceptions(text)).then_some(own)
}

/// Returns the numbers of the lines of a device's patterns that disregard letter case.
pub(crate) fn caseless_lines(text: &[u8]) -> Range<usize> {
    let text = saved_text::to_utf8(text.to_vec());
    let mut lines = text.split(|byte| *byte == b'\n').zip(1..);
    let mut find = |wanted: &str| {
        let found = lines.find(|(line, _)| line.trim_ascii_end() == wanted.as_bytes());
        found.map_or(usize::MAX, |(_, number)| number)
    };
    find(CASELESS)..find(FOOTER)
}

/// Returns the header of the block, and the lines outside it. A block without its footer counts as the user's own.
fn without_block(text: &[u8]) -> (Option<&[u8]>, Vec<&[u8]>) {
    let mut lines: Vec<&[u8]> = text.split_inclusive(|byte| *byte == b'\n').collect();
    let Some(start) = lines.iter().position(|line| line.starts_with(HEADER.as_bytes())) else {
        return (None, lines);
    };
    let header = lines[start].trim_ascii_end();
    let is_footer = |line: &&[u8]| line.trim_ascii_end() == FOOTER.as_bytes();
    if let Some(length) = lines[start..].iter().position(is_footer) {
        lines.drain(start..=start + length);
    }
    (Some(header), lines)
}

fn read_file(path: &Path) -> io::Result<Vec<u8>> {
    if !path.metadata()?.is_file() {
        return Err(io::Error::other("it is not a regular file"));
    }
    let mut bytes = Vec::new();
    File::open(path)?.take(MAX_FILE + 1).read_to_end(&mut bytes)?;
    if bytes.len() as u64 > MAX_FILE {
        return Err(io::Error::other("it is larger than 1 MiB"));
    }
    Ok(bytes)
}

/// Collects the lines of `.stignore` and the files that it includes, in Syncthing's order.
struct Reader {
    /// The real path.
    folder: PathBuf,
    files: BTreeSet<PathBuf>,
    lines: Vec<PatternLine>,
    /// The size of `files`.
    size: usize,
    /// `None` once it is exceeded.
    budget: Option<Budget>,
}

impl Reader {
    /// Adds a line. The first that exceeds the budget is replaced by one that ignores everything.
    fn push(&mut self, line: PatternLine) {
        let mut patterns = line.patterns();
        // A line without patterns takes memory too.
        patterns.resize(patterns.len().max(1), String::new());
        self.budget.take_if(|budget| !budget.spend_all(&patterns));
        self.lines.push(match self.budget {
            Some(_) => line,
            None => PatternLine::everything(&line.place, TOO_MANY),
        });
    }

    /// Adds a file, given relative to the folder. `place` is the line that names it.
    fn include(&mut self, file: &Path, place: &str) {
        let name = shortened(&file.to_string_lossy());
        match self.read(file) {
            Ok(text) => self.add_lines(&text, file, &name),
            Err(error) => {
                let why = format!("cannot read {name}: {error}");
                self.push(PatternLine::everything(place, &why));
            }
        }
    }

    /// Returns no text for a file that was included before, since its lines have matched already.
    fn read(&mut self, file: &Path) -> io::Result<String> {
        let path = self.folder.join(file).canonicalize()?;
        // Whoever can write to the folder must not get a copy of any other file that the daemon can read.
        if !path.starts_with(&self.folder) {
            return Err(io::Error::other("it is outside the folder"));
        }
        if self.files.contains(&path) {
            return Ok(String::new());
        }
        if self.files.len() >= MAX_FILES || self.size >= MAX_TOTAL {
            return Err(io::Error::other("too many files are included"));
        }
        let bytes = read_file(&path)?;
        self.size += bytes.len();
        self.files.insert(path);
        let text = String::from_utf8_lossy(&saved_text::to_utf8(bytes)).into_owned();
        match text.contains('\0') {
            true => Err(io::Error::other("it is not UTF-8")),
            false if text.contains('\n') => Ok(text),
            false => Ok(text.replace('\r', "\n")),
        }
    }

    fn add_lines(&mut self, text: &str, file: &Path, name: &str) {
        let mut escape = None;
        for (index, line) in text.lines().enumerate() {
            if self.budget.is_none() {
                return;
            }
            // Files that were concatenated have byte-order marks inside.
            let line = line.trim_matches(|c: char| c.is_whitespace() || c == '\u{feff}');
            let place = format!("{name}:{}", index + 1);
            if line.is_empty() || line.starts_with("//") {
                continue;
            }
            if let Some(included) = line.strip_prefix("#include") {
                let dir = file.parent().unwrap_or(Path::new(""));
                let included = included.trim().replace('\\', "/");
                self.include(&dir.join(included.trim_start_matches('/')), &place);
            } else if let Some(rest) = line.strip_prefix("#escape") {
                let value = rest.trim().strip_prefix('=').map(str::trim);
                match value.and_then(|value| value.parse().ok()) {
                    Some(character) => escape = Some(character),
                    None => self.push(PatternLine::everything(&place, "#escape needs one character")),
                }
            } else {
                let place = format!("{place}: {}", shortened(line));
                self.push(systems::parse(line, escape, place));
            }
        }
    }
}

/// Returns the start of a text, without control characters, for a note.
fn shortened(text: &str) -> String {
    let printable = text.chars().map(|c| if c.is_control() { '?' } else { c });
    printable.take(60).collect()
}

#[cfg(test)]
mod tests;
