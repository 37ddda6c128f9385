//! Checks and compiles patterns.

use std::collections::BTreeSet;
use std::ops::Range;
use std::path::PathBuf;
use std::sync::Mutex;

use ignore::gitignore::{Gitignore, GitignoreBuilder};
use p2p_sync_core::ignore::Naming;
use p2p_sync_core::rel_path::RelPath;

use super::git_dirs::{self, applies_in_git};
use super::{IgnoreError, Pattern, Place, Rules, Sources, git_syntax, renames};
use crate::saved_text;

/// The maximum number of patterns from one source; many patterns hardly slow down matching, but they do slow down compiling.
pub(super) const PATTERNS_MAX: usize = 1000;
/// The maximum length of one pattern in bytes.
const PATTERN_MAX: usize = 1024;

/// Checks whether a pattern can be used.
///
/// # Errors
/// The reason why it cannot be used, for display.
pub fn check(pattern: &str) -> Result<(), String> {
    if git_syntax::without_spaces(pattern).is_empty() {
        return Err("the pattern is empty".to_owned());
    }
    if pattern.starts_with('#') {
        return Err(format!(
            "{pattern:?} is a comment; write \\# for a name that begins with #"
        ));
    }
    if pattern.contains(['\n', '\0']) {
        return Err(format!("{pattern:?} contains a line break or a NUL"));
    }
    if pattern.len() > PATTERN_MAX {
        return Err(format!("the pattern is longer than {PATTERN_MAX} bytes"));
    }
    builder()
        .add_line(None, &git_syntax::translate(pattern))
        .map(drop)
        .map_err(|e| format!("{pattern:?} is not a valid pattern: {}", reason(&e)))
}

fn builder() -> GitignoreBuilder {
    let mut builder = GitignoreBuilder::new("");
    builder.allow_unclosed_class(false);
    builder
}

/// Returns the reason without the pattern, which is displayed next to it.
fn reason(error: &ignore::Error) -> String {
    match error {
        ignore::Error::Glob { err, .. } => err.clone(),
        other => other.to_string(),
    }
}

#[derive(Debug, Default)]
pub(super) struct Building {
    git_dirs: BTreeSet<PathBuf>,
    caseless: Range<usize>,
    patterns: Vec<Pattern>,
    /// The numbers of the patterns that are not moved ones.
    written: Vec<usize>,
    /// The number of patterns so far from each kind of [`Place`].
    counts: [usize; 4],
    problems: Vec<String>,
}

impl Building {
    /// The patterns in the `caseless` lines of this device's file ignore names in any letter case.
    pub(super) fn new(git_dirs: BTreeSet<PathBuf>, caseless: Range<usize>) -> Self {
        Self {
            git_dirs,
            caseless,
            ..Self::default()
        }
    }

    /// Adds the lines of a file.
    pub(super) fn add_lines(&mut self, text: Vec<u8>, place: impl Fn(usize) -> Place) {
        let text = saved_text::to_utf8(text);
        for (number, line) in text.split(|b| *b == b'\n').enumerate() {
            self.add_line(line, place(number + 1));
        }
    }

    fn add_line(&mut self, line: &[u8], place: Place) {
        let line = line.strip_suffix(b"\r").unwrap_or(line);
        match std::str::from_utf8(line) {
            Ok(text) if git_syntax::without_spaces(text).is_empty() || text.starts_with('#') => {}
            Ok(text) => self.add(text, place),
            Err(_) => self
                .problems
                .push(format!("{place}: not UTF-8; save the file as UTF-8")),
        }
    }

    pub(super) fn add(&mut self, pattern: &str, place: Place) {
        let count = &mut self.counts[match place {
            Place::BuiltIn => 0,
            Place::Configuration => 1,
            Place::Group(_) => 2,
            Place::Device(_) => 3,
        }];
        *count += 1;
        if *count <= PATTERNS_MAX {
            let before = self.patterns.len();
            self.add_moved(pattern, place);
            self.written.extend(before..self.patterns.len());
        } else if *count == PATTERNS_MAX + 1 {
            self.problems.push(format!(
                "{place}: only the first {PATTERNS_MAX} patterns are used, so new files are withheld"
            ));
        }
    }

    /// Adds a pattern that does not count as written.
    pub(super) fn add_moved(&mut self, pattern: &str, place: Place) {
        let text = git_syntax::without_spaces(pattern).to_owned();
        match check(pattern) {
            Ok(()) => self.patterns.push(Pattern { text, place }),
            Err(why) => self.problems.push(format!("{place}: {why}")),
        }
    }

    fn is_caseless(&self, pattern: &Pattern) -> bool {
        matches!(pattern.place, Place::Device(line) if self.caseless.contains(&line))
            && !pattern.is_exception()
    }

    /// Compiles the texts that `select` derives from the patterns with these numbers. Each glob has that number as its source.
    fn matcher<T: IntoIterator<Item = String>>(
        &self,
        numbers: &[usize],
        select: impl Fn(&Pattern) -> T,
    ) -> Result<Gitignore, IgnoreError> {
        let failed = |error: ignore::Error| IgnoreError::Compile(error.to_string());
        let mut builder = builder();
        for number in numbers {
            let pattern = &self.patterns[*number];
            builder
                .case_insensitive(self.is_caseless(pattern))
                .map_err(failed)?;
            for text in select(pattern) {
                // Only part of a valid pattern can be invalid, such as half of a class with a slash.
                let _ = builder.add_line(Some(number.to_string().into()), &git_syntax::translate(&text));
            }
        }
        builder.build().map_err(failed)
    }

    pub(super) fn build(self) -> Result<Rules, IgnoreError> {
        let mut hasher = blake3::Hasher::new();
        for pattern in &self.patterns {
            hasher.update(git_syntax::translate(&pattern.text).as_bytes());
            hasher.update(if self.is_caseless(pattern) { b"\0\n" } else { b"\n" });
        }
        let is_for_git = |it: &Pattern| applies_in_git(&it.text, it.place);
        let differs = !self.patterns.iter().all(is_for_git);
        if differs {
            // Earlier releases ignored more with the same patterns. A new id makes the engine fetch those files.
            hasher
                .update(b"\0*.git")
                .update(&git_dirs::encode(&self.git_dirs));
        }
        let names = |it: &Pattern| !it.is_exception() && it.naming() != Naming::Contents;
        let anchors = |is_wanted: fn(&Pattern) -> bool| -> BTreeSet<RelPath> {
            let wanted = self.patterns.iter().filter(|it| is_wanted(it));
            wanted.filter_map(|it| renames::anchor_of(&it.text)).collect()
        };
        let matcher = |numbers: &[usize], is_wanted: fn(&Pattern) -> bool| {
            self.matcher(numbers, |it| is_wanted(it).then(|| it.text.clone()))
        };
        let all: Vec<usize> = (0..self.patterns.len()).collect();
        let mut by_naming = all.clone();
        by_naming.sort_by_cached_key(|number| {
            let it = &self.patterns[*number];
            // A built-in temporary name stays one under a user's wildcard.
            (
                !it.text.contains(['*', '?']),
                it.place == Place::BuiltIn && it.text.contains('*'),
                it.naming(),
            )
        });
        Ok(Rules {
            matcher: matcher(&all, |_| true)?,
            in_git: differs.then(|| matcher(&all, is_for_git)).transpose()?,
            own: matcher(&self.written, |it| !matches!(it.place, Place::Group(_)))?,
            naming: matcher(&by_naming, names)?,
            anchored: self.matcher(&all, |it| match it.place {
                Place::BuiltIn => Vec::new(),
                _ => renames::dir_patterns(&it.text),
            })?,
            anchors: anchors(|_| true).into_iter().collect(),
            naming_anchors: anchors(names)
                .iter()
                .flat_map(|dir| dir.ancestors().chain([dir.clone()]))
                .collect(),
            written: self
                .written
                .iter()
                .map(|number| self.patterns[*number].clone())
                .collect(),
            sources: Sources {
                is_partial: self.counts.iter().any(|count| *count > PATTERNS_MAX),
                ..Sources::default()
            },
            git_dirs: self.git_dirs,
            caseless: self.caseless,
            moved: Vec::new(),
            others: Vec::new(),
            patterns: self.patterns,
            id: *hasher.finalize().as_bytes(),
            problems: self.problems,
            last_clear: Mutex::default(),
        })
    }
}
