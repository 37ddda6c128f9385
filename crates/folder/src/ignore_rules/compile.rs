//! Checks and compiles patterns.

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::sync::Mutex;

use ignore::gitignore::{Gitignore, GitignoreBuilder};
use p2p_sync_core::rel_path::RelPath;

use super::git_dirs::{self, applies_in_git};
use super::{IgnoreError, Pattern, Place, Rules, git_syntax, renames};
use crate::saved_text;

/// The maximum number of patterns from all sources; many patterns hardly slow down matching, but they do slow down compiling.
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
            "{pattern:?} is a comment; write \"\\\\#\" for a name that begins with #"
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

fn matcher_of(patterns: impl Iterator<Item = String>) -> Result<Gitignore, IgnoreError> {
    let mut builder = builder();
    for pattern in patterns {
        // Only part of a valid pattern can be invalid, such as half of a class with a slash.
        let _ = builder.add_line(None, &git_syntax::translate(&pattern));
    }
    builder.build().map_err(|e| IgnoreError::Compile(e.to_string()))
}

/// Returns the reason without the pattern, which is displayed next to it.
fn reason(error: &ignore::Error) -> String {
    match error {
        ignore::Error::Glob { err, .. } => err.clone(),
        other => other.to_string(),
    }
}

#[derive(Debug)]
pub(super) struct Building {
    builder: GitignoreBuilder,
    in_git: GitignoreBuilder,
    git_dirs: BTreeSet<PathBuf>,
    patterns: Vec<Pattern>,
    written: Vec<Pattern>,
    hasher: blake3::Hasher,
    count: usize,
    problems: Vec<String>,
}

impl Building {
    pub(super) fn new(git_dirs: BTreeSet<PathBuf>) -> Self {
        Self {
            builder: builder(),
            in_git: builder(),
            git_dirs,
            patterns: Vec::new(),
            written: Vec::new(),
            hasher: blake3::Hasher::new(),
            count: 0,
            problems: Vec::new(),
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
        if self.count == PATTERNS_MAX {
            self.problems.push(format!(
                "{place}: only the first {PATTERNS_MAX} patterns are used"
            ));
        }
        self.count += 1;
        if self.count > PATTERNS_MAX {
            return;
        }
        let before = self.patterns.len();
        self.compile(pattern, place);
        self.written.extend_from_slice(&self.patterns[before..]);
    }

    pub(super) fn compile(&mut self, pattern: &str, place: Place) {
        let translated = git_syntax::translate(pattern);
        let added = check(pattern).and_then(|()| {
            let number = PathBuf::from(self.patterns.len().to_string());
            if applies_in_git(pattern, place) {
                self.in_git
                    .add_line(Some(number.clone()), &translated)
                    .map_err(|e| reason(&e))?;
            }
            let result = self.builder.add_line(Some(number), &translated);
            result.map(drop).map_err(|e| reason(&e))
        });
        match added {
            Ok(()) => {
                let text = git_syntax::without_spaces(pattern).to_owned();
                self.patterns.push(Pattern { text, place });
                self.hasher.update(translated.as_bytes());
                self.hasher.update(b"\n");
            }
            Err(why) => self.problems.push(format!("{place}: {why}")),
        }
    }

    pub(super) fn build(mut self) -> Result<Rules, IgnoreError> {
        let matcher = self
            .builder
            .build()
            .map_err(|e| IgnoreError::Compile(e.to_string()))?;
        let differs = self
            .patterns
            .iter()
            .any(|pattern| !applies_in_git(&pattern.text, pattern.place));
        let in_git = differs
            .then(|| self.in_git.build())
            .transpose()
            .map_err(|e| IgnoreError::Compile(e.to_string()))?;
        if differs {
            // Earlier releases ignored more with the same patterns. A new id makes the engine fetch those files.
            self.hasher
                .update(b"\0*.git")
                .update(&git_dirs::encode(&self.git_dirs));
        }
        let anchors = self
            .patterns
            .iter()
            .filter_map(|pattern| renames::anchor_of(&pattern.text));
        let anchors: BTreeSet<RelPath> = anchors.collect();
        let own = self
            .written
            .iter()
            .filter(|pattern| !matches!(pattern.place, Place::Group(_)));
        let users = self
            .patterns
            .iter()
            .filter(|pattern| pattern.place != Place::BuiltIn);
        Ok(Rules {
            matcher,
            own: matcher_of(own.map(|pattern| pattern.text.clone()))?,
            anchored: matcher_of(users.flat_map(|pattern| renames::dir_patterns(&pattern.text)))?,
            withholds: true,
            in_git,
            git_dirs: self.git_dirs,
            written: self.written,
            moved: Vec::new(),
            anchors: anchors.into_iter().collect(),
            others: Vec::new(),
            group_versions: Vec::new(),
            group_file: None,
            patterns: self.patterns,
            id: *self.hasher.finalize().as_bytes(),
            problems: self.problems,
            last_clear: Mutex::default(),
        })
    }
}
