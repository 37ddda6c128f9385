//! Turns Syncthing's order of precedence into git's.
//!
//! In Syncthing, the first line that matches a path or a directory above it decides. In git, the last pattern that matches the
//! path itself does, unless a directory above it is ignored. Reversing the lines therefore ignores all that Syncthing ignores, and
//! more in two cases:
//!
//! * A later line ignores a directory above what a `!` line keeps. If the `!` line names that directory, it is kept and its other
//!   entries are ignored. Otherwise the line gets a note.
//! * A later line matches below a directory that a `!` line keeps. Exactly those matches are kept too. `!dir/**` would be
//!   shorter, but would override the built-in patterns and the group's rules in that directory.

use std::collections::{BTreeMap, BTreeSet};

use ignore::gitignore::{Gitignore, GitignoreBuilder};

use super::glob::{Glob, Part};

/// The maximum length of a pattern that is composed of two others, in bytes.
const MAX_COMPOSED: usize = 1000;
pub(super) const TOO_MANY: &str = "there are too many patterns";

/// A line with a pattern.
#[derive(Debug)]
pub(super) struct PatternLine {
    /// Its file, number and text.
    pub(super) place: String,
    /// `false` for `!`.
    pub(super) ignores: bool,
    pub(super) globs: Vec<Glob>,
    /// How the translation differs.
    pub(super) note: Option<String>,
}

/// Limits for the result.
#[derive(Debug, Clone, Copy)]
pub(super) struct Budget {
    pub(super) patterns: usize,
    pub(super) bytes: usize,
}

impl Budget {
    /// Subtracts a pattern; returns `None` if it does not fit.
    fn spend(&mut self, pattern: &str) -> Option<()> {
        self.patterns = self.patterns.checked_sub(1)?;
        self.bytes = self.bytes.checked_sub(pattern.len() + 2)?;
        Some(())
    }

    /// Subtracts all patterns if they fit together; returns whether they do.
    pub(super) fn spend_all<'a>(&mut self, patterns: impl IntoIterator<Item = &'a String>) -> bool {
        let mut left = *self;
        let fits = patterns.into_iter().all(|pattern| left.spend(pattern).is_some());
        if fits {
            *self = left;
        }
        fits
    }
}

impl PatternLine {
    /// Stands in for lines that are unknown.
    pub(super) fn everything(place: &str, why: &str) -> Self {
        Self {
            place: place.to_owned(),
            ignores: true,
            globs: vec![Glob::everything()],
            note: Some(format!(
                "{why}, so everything is ignored that no earlier line keeps"
            )),
        }
    }

    /// Returns the place and cause if this line ignores everything only because its meaning is unknown.
    pub(super) fn why_unusable(&self) -> Option<String> {
        let (why, _effect) = self.note.as_ref()?.rsplit_once(", so ")?;
        (self.ignores && self.globs.contains(&Glob::everything())).then(|| format!("{}: {why}", self.place))
    }

    pub(super) fn patterns(&self) -> Vec<String> {
        let sign = if self.ignores { "" } else { "!" };
        self.globs
            .iter()
            .map(|glob| format!("{sign}{}", glob.text()))
            .collect()
    }

    fn matcher(&self) -> Option<Gitignore> {
        let mut builder = GitignoreBuilder::new("");
        for glob in &self.globs {
            builder.add_line(None, &glob.text()).ok()?;
        }
        builder.build().ok()
    }
}

/// Returns the patterns in git's order, and the notes.
pub(super) fn translate(lines: Vec<PatternLine>, mut budget: Budget) -> (Vec<String>, Vec<String>) {
    let mut lines = effective(lines, &mut budget);
    // The patterns of each line, and the directories that it ignores although a `!` line keeps something in them.
    let mut patterns: Vec<Vec<String>> = lines.iter().map(PatternLine::patterns).collect();
    let mut opened: BTreeMap<usize, BTreeSet<Glob>> = BTreeMap::new();
    let has_exceptions = lines.iter().any(|line| !line.ignores);
    let matchers: Vec<_> = lines
        .iter()
        .filter(|_| has_exceptions)
        .map(PatternLine::matcher)
        .collect();
    let mut notes = Vec::new();
    for (index, line) in lines.iter().enumerate().filter(|(_, line)| !line.ignores) {
        let later = lines[index..].iter().filter(|line| line.ignores);
        let later: Vec<&Glob> = later.flat_map(|line| &line.globs).collect();
        let mut below = BTreeSet::new();
        for kept in &line.globs {
            let dirs = parents(kept);
            if dirs.is_none() {
                notes.push((
                    index,
                    "it does not apply inside directories that a later line ignores",
                ));
            }
            for (path, dir) in dirs.unwrap_or_default() {
                let matches =
                    |matcher: &Gitignore| matcher.matched_path_or_any_parents(&path, true).is_ignore();
                let first = matchers
                    .iter()
                    .position(|matcher| matcher.as_ref().is_some_and(matches));
                let Some(first) = first.filter(|first| *first > index && lines[*first].ignores) else {
                    continue;
                };
                let dirs = opened.entry(first).or_default();
                if dirs.contains(&dir) || budget.spend_all(&opening(&dir)) {
                    dirs.insert(dir);
                } else {
                    notes.push((
                        index,
                        "there are too many patterns, so its directory stays ignored",
                    ));
                }
            }
            let matches = later.iter().flat_map(|ignored| matches_below(kept, ignored));
            for glob in matches {
                if below.len() > budget.patterns {
                    break;
                }
                below.insert(format!("!{}", glob.text()));
            }
        }
        if below.iter().all(|pattern| pattern.len() <= MAX_COMPOSED) && budget.spend_all(&below) {
            patterns[index].extend(below);
        } else {
            notes.push((
                index,
                "there are too many patterns, so later lines still apply inside it",
            ));
        }
    }
    for (index, dirs) in opened {
        patterns[index].extend(dirs.iter().flat_map(opening));
    }
    for (index, note) in notes {
        lines[index].note.get_or_insert_with(|| note.to_owned());
    }
    let notes = lines.into_iter();
    let notes = notes.filter_map(|line| Some(format!("{}: {}", line.place, line.note?)));
    (patterns.into_iter().rev().flatten().collect(), notes.collect())
}

/// Returns the lines that can have an effect. If they exceed the budget, the rest is replaced by one that ignores everything.
fn effective(lines: Vec<PatternLine>, budget: &mut Budget) -> Vec<PatternLine> {
    let mut kept = Vec::new();
    for line in lines {
        let is_last = line.globs.contains(&Glob::everything());
        if !budget.spend_all(&line.patterns()) {
            kept.push(PatternLine::everything(&line.place, TOO_MANY));
            break;
        }
        kept.push(line);
        if is_last {
            break;
        }
    }
    // These could only override patterns from other sources.
    while kept.pop_if(|line| !line.ignores).is_some() {}
    kept
}

/// Returns the paths and patterns of the directories above a pattern's matches, if they are always the same.
fn parents(glob: &Glob) -> Option<Vec<(String, Glob)>> {
    let (_, dirs) = glob.0.split_last()?;
    let names: Vec<String> = dirs.iter().map(Part::literal).collect::<Option<_>>()?;
    let parent = |depth| (names[..depth].join("/"), Glob(dirs[..depth].to_vec()));
    Some((1..=dirs.len()).map(parent).collect())
}

/// Returns the patterns that keep a directory but ignore its entries.
fn opening(dir: &Glob) -> [String; 2] {
    let dir = dir.text();
    [format!("!{dir}/"), format!("{dir}/*")]
}

/// Returns patterns for what `ignored` matches below the matches of `kept`.
fn matches_below(kept: &Glob, ignored: &Glob) -> Vec<Glob> {
    let (kept, ignored) = (&kept.0[..], &ignored.0[..]);
    let Some(name) = kept.last() else {
        return Vec::new();
    };
    let is_name = |part: &&Part| **part != Part::AnyDirs;
    let mut from_root = kept
        .iter()
        .take_while(is_name)
        .zip(ignored.iter().take_while(is_name));
    if !from_root.all(|(one, other)| one.may_overlap(other)) {
        return Vec::new();
    }
    let has_any_depth = kept.iter().chain(ignored).any(|part| *part == Part::AnyDirs);
    // Each part of `ignored` that can match the kept directory itself is followed by one that matches below it.
    let rest = |at: usize| match &ignored[at] {
        // A name with an extension is taken for a file; otherwise every `!*.jpg` would repeat all later lines.
        Part::AnyDirs => (!name.has_extension()).then(|| &ignored[at..]),
        part => {
            (part.may_overlap(name) && (has_any_depth || at + 1 == kept.len())).then(|| &ignored[at + 1..])
        }
    };
    let rests = (0..ignored.len() - 1).filter_map(rest);
    rests.map(|rest| Glob([kept, rest].concat())).collect()
}
