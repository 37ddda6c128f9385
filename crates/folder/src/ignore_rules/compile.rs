//! Checks and compiles patterns.

use std::collections::BTreeSet;
use std::fmt::Display;
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::sync::Mutex;

use ignore::gitignore::{Gitignore, GitignoreBuilder};
use p2p_sync_core::ignore::Naming;
use p2p_sync_core::rel_path::RelPath;

use super::git_dirs::applies_in_git;
use super::readings::{self, Root};
use super::{IgnoreError, Pattern, Place, Rules, Sources, as_path, dir_list, git_syntax, renames};
use crate::{saved_text, stignore};

/// The maximum number of patterns from one source; many patterns hardly slow down matching, but they do slow down compiling.
pub(super) const PATTERNS_MAX: usize = 1000;
/// The same for the files of all subdirectories together.
const NESTED_PATTERNS_MAX: usize = 5000;
/// The maximum length of one pattern in bytes.
const PATTERN_MAX: usize = 1024;
/// Ends each problem that leaves the rules incomplete.
pub(super) const WITHHOLDS: &str = "; new files are withheld until this is corrected";

/// Checks whether a pattern is valid in git's syntax.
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
pub(super) struct RulesBuilder<'a> {
    /// The folder, if lines may name it by its full path.
    pub(super) folder: Option<&'a Path>,
    pub(super) git_dirs: BTreeSet<PathBuf>,
    /// The lines of this device's file that disregard letter case.
    pub(super) caseless: Range<usize>,
    patterns: Vec<Pattern>,
    /// The numbers of the patterns that are not moved ones.
    written: Vec<usize>,
    /// The number of patterns so far from each kind of [`Place`].
    counts: [usize; 4],
    problems: Vec<String>,
    is_partial: bool,
}

/// Returns the numbered lines of a file.
pub(super) fn lines(bytes: Vec<u8>) -> Vec<(String, usize)> {
    let text = String::from_utf8_lossy(&saved_text::to_utf8(bytes)).into_owned();
    let lines = text.split(if text.contains('\n') { '\n' } else { '\r' });
    let lines = lines.map(|line| line.strip_suffix('\r').unwrap_or(line).to_owned());
    lines.zip(1..).collect()
}

impl<'a> RulesBuilder<'a> {
    pub(super) fn new(folder: Option<&'a Path>, git_dirs: BTreeSet<PathBuf>) -> Self {
        Self {
            folder,
            git_dirs,
            ..Self::default()
        }
    }

    pub(super) const fn is_empty(&self) -> bool {
        self.patterns.is_empty() && self.problems.is_empty()
    }

    /// Notes that rules are missing. Such problems are listed first.
    pub(super) fn unusable(&mut self, why: impl Display) {
        self.is_partial = true;
        let at = self.problems.partition_point(|it| it.ends_with(WITHHOLDS));
        self.problems.insert(at, format!("{why}{WITHHOLDS}"));
    }

    /// Adds the lines of a file, which apply below `dir`.
    pub(super) fn add_lines(&mut self, text: Vec<u8>, dir: Option<&RelPath>, place: impl Fn(usize) -> Place) {
        for (line, number) in lines(text) {
            // An indented comment is a name to git.
            if !readings::is_comment(&line) || (check(&line).is_ok() && !readings::is_garbled(&line)) {
                self.add(&line, dir, place(number));
            }
        }
    }

    /// Adds the translation of a `.stignore`.
    pub(super) fn add_translated(&mut self, file: stignore::Changed) {
        for text in &file.patterns {
            let place = Place::File(stignore::STIGNORE.into(), 0);
            self.push(Pattern::exact(text, place, true), true);
        }
        self.problems.extend(file.notes);
        for why in file.unusable {
            self.unusable(why);
        }
    }

    pub(super) fn add(&mut self, line: &str, dir: Option<&RelPath>, place: Place) {
        let count = &mut self.counts[match place {
            Place::BuiltIn => return self.push(Pattern::exact(line, place, false), true),
            Place::Configuration => 0,
            Place::Group(_) => 1,
            Place::Device(_) => 2,
            Place::File(..) => 3,
        }];
        *count += 1;
        let max = if dir.is_some() {
            NESTED_PATTERNS_MAX
        } else {
            PATTERNS_MAX
        };
        if *count == max + 1 {
            return self.unusable(format_args!("{place}: only the first {max} patterns are used"));
        } else if *count > max {
            return;
        }
        let is_caseless = matches!(place, Place::Device(line) if self.caseless.contains(&line));
        let mut pattern = Pattern::exact(git_syntax::without_spaces(line), place, is_caseless);
        let folder = self
            .folder
            .map(|it| dir.map_or_else(|| it.to_owned(), |dir| it.join(as_path(dir.as_bytes()))));
        let is_own = matches!(pattern.place, Place::Configuration | Place::Device(_));
        let root = folder.as_deref().map(|folder| Root { folder, is_own });
        match readings::read(&pattern.text, root) {
            Ok(readings) => pattern.readings = readings,
            Err(why) if readings::is_ignoring(line) => {
                self.unusable(format_args!("{}: {why}", pattern.place));
            }
            Err(why) => self.problems.push(format!("{}: {why}", pattern.place)),
        }
        if let Some(dir) = dir {
            pattern
                .readings
                .iter_mut()
                .for_each(|it| *it = renames::below(dir, it));
        }
        // A line that is valid to git keeps that meaning, even if it is unusable as meant.
        if !readings::is_garbled(line) && pattern.globs().any(|it| check(&it).is_ok()) {
            self.push(pattern, true);
        }
    }

    pub(super) fn push(&mut self, pattern: Pattern, is_written: bool) {
        self.written.extend(is_written.then_some(self.patterns.len()));
        self.patterns.push(pattern);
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
            builder.case_insensitive(pattern.is_caseless).map_err(failed)?;
            for text in select(pattern) {
                // One spelling of a usable pattern can be invalid, and so can a part such as half of a class with a slash.
                let _ = builder.add_line(Some(number.to_string().into()), &git_syntax::translate(&text));
            }
        }
        builder.build().map_err(failed)
    }

    pub(super) fn build(self) -> Result<Rules, IgnoreError> {
        let mut hasher = blake3::Hasher::new();
        for pattern in &self.patterns {
            for glob in pattern.globs() {
                hasher.update(git_syntax::translate(&glob).as_bytes());
                hasher.update(if pattern.is_caseless { b"\0\n" } else { b"\n" });
            }
        }
        let is_for_git = |it: &Pattern| applies_in_git(it.meant(), &it.place);
        let differs = !self.patterns.iter().all(is_for_git);
        if differs {
            // Earlier releases ignored more with the same patterns. A new id makes the engine fetch those files.
            hasher
                .update(b"\0*.git")
                .update(&dir_list::encode(&self.git_dirs));
        }
        let names = |it: &Pattern| !it.is_exception() && it.naming() != Naming::Contents;
        let anchors = |is_wanted: fn(&Pattern) -> bool| -> BTreeSet<RelPath> {
            let wanted = self.patterns.iter().filter(|it| is_wanted(it));
            wanted.filter_map(|it| renames::anchor_of(it.meant())).collect()
        };
        let matcher = |numbers: &[usize], is_wanted: fn(&Pattern) -> bool| {
            self.matcher(numbers, |it| Vec::from_iter(it.globs().filter(|_| is_wanted(it))))
        };
        let all: Vec<usize> = (0..self.patterns.len()).collect();
        let mut by_naming = all.clone();
        by_naming.sort_by_cached_key(|number| {
            let it = &self.patterns[*number];
            // A built-in temporary name stays one under a user's wildcard.
            (
                !it.meant().contains(['*', '?']),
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
                _ => it.globs().flat_map(|it| renames::dir_patterns(&it)).collect(),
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
                is_partial: self.is_partial,
                ..Sources::default()
            },
            git_dirs: self.git_dirs,
            moved: Vec::new(),
            others: Vec::new(),
            patterns: self.patterns,
            id: *hasher.finalize().as_bytes(),
            problems: self.problems,
            last_clear: Mutex::default(),
        })
    }
}
