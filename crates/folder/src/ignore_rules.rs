//! The rules for paths that this device ignores: patterns as in a `.gitignore`.
//!
//! There are four sources, of which later ones take precedence: the built-in set (can be switched off),
//! `[folder] ignore` of the configuration, the file [`GROUP_FILE`], which is synced and applies to all
//! devices, and the file [`IGNORE_FILE`], which is never synced. Both files are read again before each full
//! scan. Patterns are text, but they are matched against names as bytes in any encoding. Other files of rules can ignore more.
//!
//! Rules are applied from the top of a path downwards, and the first ignored directory decides: a `!pattern` cannot re-include
//! anything below it, as with git. Patterns for the work tree do not apply to the objects, refs and reflogs in `.git`.

mod backup;
mod built_in;
mod compile;
mod dir_list;
mod edit;
#[cfg(any(test, fuzzing))]
pub mod fuzzing;
mod git_dirs;
mod git_syntax;
mod group_versions;
mod other_files;
mod pattern;
mod reading;
mod readings;
mod renames;
mod whole_dir;

use std::collections::BTreeSet;
use std::fs::File;
use std::hash::{DefaultHasher, Hash as _, Hasher as _};
use std::io::{self, Read as _};
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, PoisonError};

use ignore::Match;
use ignore::gitignore::Gitignore;
use p2p_sync_core::ids::ContentHash;
use p2p_sync_core::ignore::{FILE_MAX, IgnoreRules, MovedPattern, Naming, OwnVerdict};
use p2p_sync_core::rel_path::RelPath;
use p2p_sync_platform::ext::{MetadataExt as _, OsStrExt as _};

use self::built_in::BUILT_IN;
use self::compile::RulesBuilder;
pub use self::compile::check;
pub use self::edit::RuleFile;
pub use self::edit::change;
pub use self::git_dirs::register_git_dir;
pub use self::group_versions::GroupVersions;
pub use self::pattern::{Pattern, Place};
pub use self::readings::check_rule;
pub use self::whole_dir::pattern_of;
use crate::own_dir;
use crate::stignore;

/// The folder's own file of patterns, relative to the folder.
pub const IGNORE_FILE: &str = ".p2p-sync/ignore";

/// The patterns for all devices, at the top of the folder. This file itself is never ignored.
pub const GROUP_FILE: &str = p2p_sync_core::ignore::GROUP_FILE;

/// Why the rules cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum IgnoreError {
    /// The file of patterns cannot be read. Continuing without it could publish files that were meant to stay on this device.
    #[error("Cannot read {}", path.display())]
    Read {
        /// The file.
        path: PathBuf,
        /// The cause.
        #[source]
        source: io::Error,
    },
    /// The patterns together cannot be used.
    #[error("The ignore patterns cannot be used together: {0}")]
    Compile(String),
}

/// The sources of the rules.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RuleSource {
    built_in: bool,
    patterns: Vec<String>,
    folder: PathBuf,
    group_file: PathBuf,
    /// The copy of [`IGNORE_FILE`] that outlasts `.p2p-sync`.
    backup: Option<PathBuf>,
    /// The file from which `patterns` come; empty if there is none.
    configuration: PathBuf,
    withholds: bool,
}

/// The state of the sources from which rules were read.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
struct Sources {
    publishes_kept_back: bool,
    is_partial: bool,
    configuration: PathBuf,
    group_versions: Vec<ContentHash>,
    /// The content of the group's file in the folder, if the rules were read from there.
    group_file: Option<ContentHash>,
}

/// Compiled rules.
#[derive(Debug)]
pub struct Rules {
    matcher: Gitignore,
    /// The patterns of `matcher` that apply inside `.git`; `None` if all do.
    in_git: Option<Gitignore>,
    /// The written patterns that are not the group's.
    own: Gitignore,
    /// Matches the directories on whose paths patterns depend.
    anchored: Gitignore,
    /// The patterns that name entries, the decisive ones last.
    naming: Gitignore,
    /// The directories in or below which those are anchored.
    naming_anchors: BTreeSet<RelPath>,
    sources: Sources,
    git_dirs: BTreeSet<PathBuf>,
    /// The patterns of `matcher` in its order, then those that only `others` have.
    patterns: Vec<Pattern>,
    /// The patterns of `matcher` without the moved ones.
    written: Vec<Pattern>,
    moved: Vec<MovedPattern>,
    anchors: Vec<RelPath>,
    /// The rules under each other current version of the group's file.
    others: Vec<Self>,
    id: [u8; 32],
    problems: Vec<String>,
    /// The last path that was found to lie in no ignored directory. The next one mostly lies in the same directories.
    last_clear: Mutex<Option<RelPath>>,
}

impl RuleSource {
    /// Creates the list of sources for a folder; `patterns` must have passed [`check`].
    #[must_use]
    pub fn new(built_in: bool, patterns: Vec<String>, folder: &Path) -> Self {
        Self {
            built_in,
            patterns,
            folder: folder.to_owned(),
            group_file: folder.join(GROUP_FILE),
            backup: None,
            configuration: PathBuf::new(),
            withholds: true,
        }
    }

    /// Keeps a copy of [`IGNORE_FILE`] at a path outside the folder. It is restored from there if it is lost.
    #[must_use]
    pub fn with_backup(self, path: PathBuf) -> Self {
        Self {
            backup: Some(path),
            ..self
        }
    }

    /// Names the configuration file of the patterns, so that its loss is not taken for an edit.
    #[must_use]
    pub fn with_configuration(self, configuration: PathBuf) -> Self {
        Self {
            configuration,
            ..self
        }
    }

    /// Sets [`IgnoreRules::withholds`].
    #[must_use]
    pub fn with_withholding(self, withholds: bool) -> Self {
        Self { withholds, ..self }
    }

    /// Returns the folder whose patterns these are.
    #[must_use]
    pub fn folder(&self) -> &Path {
        &self.folder
    }

    /// Records that the folder was restored, so that the patterns which it lacks do not count as removed by the user.
    ///
    /// # Errors
    /// Those of the file system.
    pub fn note_restore(&self) -> std::io::Result<()> {
        self.backup.as_deref().map_or(Ok(()), backup::start_generation)
    }

    /// Brings back the patterns that were added after the restored backup was made.
    pub fn recover_patterns(&self) -> std::io::Result<()> {
        self.backup
            .as_deref()
            .map_or(Ok(()), |copy| backup::recover(&self.file(), copy))
    }

    fn file(&self) -> PathBuf {
        own_dir::resolve(&self.folder, IGNORE_FILE)
    }

    /// Returns whether the built-in patterns are among them.
    #[must_use]
    pub const fn has_built_in(&self) -> bool {
        self.built_in
    }

    /// Returns a value that changes when a file of patterns does.
    #[must_use]
    pub fn stamp(&self) -> u64 {
        let mut hasher = DefaultHasher::new();
        stignore::current_header(&self.folder).hash(&mut hasher);
        let nested = self.nested_files().map(|(file, _)| self.folder.join(file));
        for file in [
            self.group_file.clone(),
            self.file(),
            self.folder.join(IGNORE_FILE),
        ]
        .into_iter()
        .chain(nested)
        {
            let meta = file.symlink_metadata().ok();
            let meta = meta.map(|meta| (meta.ino(), meta.len(), meta.ctime(), meta.ctime_nsec()));
            meta.hash(&mut hasher);
        }
        hasher.finish()
    }
}

impl Rules {
    /// Compiles one pattern that has passed [`check`]: to tell which paths it fits, whatever that is for.
    ///
    /// # Errors
    /// [`IgnoreError::Compile`].
    pub fn of(pattern: &str) -> Result<Self, IgnoreError> {
        let mut rules = RulesBuilder::default();
        rules.add(pattern, None, Place::Configuration);
        rules.build()
    }

    /// Returns these rules as a substitute for newer ones that cannot be read, so that new files are withheld.
    ///
    /// # Errors
    /// [`IgnoreError::Compile`].
    pub fn outdated(&self) -> Result<Self, IgnoreError> {
        let mut rules = self.following(&self.moved)?;
        rules.sources.is_partial = true;
        Ok(rules)
    }

    /// Returns the reasons why patterns were omitted or cannot match as meant, one sentence each.
    #[must_use]
    pub fn problems(&self) -> &[String] {
        &self.problems
    }

    /// Returns whether a path itself is ignored, provided that its parent directory is not.
    #[must_use]
    pub fn matches(&self, path: &RelPath, is_dir: bool) -> bool {
        self.matches_bytes(path.as_bytes(), is_dir) && !is_group_file(path.as_bytes())
    }

    fn is_in_ignored_dir(&self, path: &RelPath) -> bool {
        let mut last_clear = self.last_clear.lock().unwrap_or_else(PoisonError::into_inner);
        let clear = last_clear.as_ref().map_or(&[][..], RelPath::as_bytes);
        let shared = clear
            .iter()
            .zip(path.as_bytes())
            .take_while(|(a, b)| a == b)
            .count();
        // A directory is one of both if they share its name and the slash behind it.
        let mut others = above(path.as_bytes()).filter(|dir| dir.len() >= shared);
        let is_ignored = others.any(|dir| self.matches_bytes(dir, true));
        if !is_ignored {
            *last_clear = Some(path.clone());
        }
        is_ignored
    }

    fn matches_bytes(&self, path: &[u8], is_dir: bool) -> bool {
        self.matched(path, is_dir).is_ignore()
            || self.others.iter().any(|other| other.matches_bytes(path, is_dir))
    }

    fn matched(&self, path: &[u8], is_dir: bool) -> Match<&Pattern> {
        let found = self.last_match(&self.matcher, path, is_dir);
        match &self.in_git {
            Some(in_git) if found.is_ignore() && self.is_synced_git_history(as_path(path)) => {
                self.last_match(in_git, path, is_dir)
            }
            _ => found,
        }
    }

    fn last_match(&self, matcher: &Gitignore, path: &[u8], is_dir: bool) -> Match<&Pattern> {
        let numbered = |path: &[u8]| {
            let found = matcher.matched(as_path(path), is_dir);
            let number = found
                .inner()
                .and_then(|glob| glob.from()?.to_str()?.parse::<usize>().ok());
            (found, number)
        };
        let as_named = numbered(path);
        // A Mac writes accents as separate characters.
        let text = str::from_utf8(path).ok().filter(|text| !text.is_ascii());
        let composed = text
            .and_then(readings::composed)
            .map(|text| numbered(text.as_bytes()));
        let composed = composed.filter(|(found, number)| found.is_ignore() && *number > as_named.1);
        let (found, number) = composed.unwrap_or(as_named);
        // Built-in patterns come first, so no user's pattern matches if one of them is the last.
        let applies =
            |it: &&Pattern| !is_dir || it.place != Place::BuiltIn || built_in::matches_dirs(&it.text);
        let pattern = number
            .and_then(|number| self.patterns.get(number))
            .filter(applies);
        pattern.map_or(Match::None, |pattern| found.map(|_| pattern))
    }

    /// Returns whether a pattern spells out the path of a directory to name entries below it.
    pub(crate) fn names_entries_in(&self, dir: &RelPath) -> bool {
        self.naming_anchors.contains(dir) || self.others.iter().any(|other| other.names_entries_in(dir))
    }

    /// Returns whether these rules were read from the same patterns and group versions as others.
    #[must_use]
    pub fn is_same_as(&self, other: &Self) -> bool {
        (self.id, &self.sources) == (other.id, &other.sources)
            && (&self.patterns, &self.problems) == (&other.patterns, &other.problems)
    }

    /// Returns the patterns in use; later ones take precedence.
    #[must_use]
    pub fn patterns(&self) -> &[Pattern] {
        &self.patterns
    }

    /// Returns the directories that this device's own patterns name, each by a pattern that ignores nothing else.
    pub fn whole_dirs(&self) -> impl Iterator<Item = RelPath> {
        let own = |pattern: &&Pattern| matches!(pattern.place, Place::Device(_));
        let own = self.patterns.iter().filter(own);
        own.filter_map(|pattern| whole_dir::dir_of(&pattern.text))
    }

    /// Returns the pattern that decides about a path, if one does: because of it, the path or a directory above it is ignored, or the
    /// path is not ignored in spite of another pattern.
    #[must_use]
    pub fn decider(&self, path: &RelPath, is_dir: bool) -> Option<&Pattern> {
        if is_group_file(path.as_bytes()) {
            return None;
        }
        if let Some(other) = self.others.iter().find(|other| other.is_ignored(path, is_dir)) {
            return other.decider(path, is_dir);
        }
        let above = above(path.as_bytes()).map(|dir| self.matched(dir, true));
        let ignored = above.into_iter().find(Match::is_ignore);
        let found = ignored.unwrap_or_else(|| self.matched(path.as_bytes(), is_dir));
        found.inner().copied()
    }
}

/// Returns the directories above a path, from the top.
fn above(path: &[u8]) -> impl Iterator<Item = &[u8]> {
    let slashes = path.iter().enumerate().filter(|(_, b)| **b == b'/');
    slashes.map(|(at, _)| &path[..at])
}

fn as_path(path: &[u8]) -> &Path {
    Path::new(std::ffi::OsStr::from_bytes(path))
}

fn is_group_file(path: &[u8]) -> bool {
    path == GROUP_FILE.as_bytes()
}

impl IgnoreRules for Rules {
    fn is_ignored(&self, path: &RelPath, is_dir: bool) -> bool {
        let bytes = path.as_bytes();
        let is_ignored = self.is_in_ignored_dir(path) || self.matches_bytes(bytes, is_dir);
        is_ignored && !is_group_file(bytes)
    }

    fn own_verdict(&self, path: &RelPath, is_dir: bool) -> OwnVerdict {
        if self.is_listed_git_history(as_path(path.as_bytes())) {
            return OwnVerdict::Allowed;
        }
        let mut above = above(path.as_bytes()).map(|dir| self.last_match(&self.own, dir, true));
        let own = || self.last_match(&self.own, path.as_bytes(), is_dir);
        match above.find(Match::is_ignore).unwrap_or_else(own) {
            Match::Ignore(_) => OwnVerdict::Ignored,
            Match::None => OwnVerdict::Unmatched,
            Match::Whitelist(_) => OwnVerdict::Allowed,
        }
    }

    fn naming(&self, path: &RelPath, is_dir: bool) -> Naming {
        let naming = match self.last_match(&self.naming, path.as_bytes(), is_dir).inner() {
            Some(pattern) => pattern.naming(),
            // A directory has the name of a built-in pattern for files, which outranks the pattern that ignores it.
            None if self.naming.matched(as_path(path.as_bytes()), is_dir).is_ignore() => Naming::Private,
            None => Naming::Contents,
        };
        self.others
            .iter()
            .map(|other| other.naming(path, is_dir))
            .fold(naming, Ord::max)
    }

    fn has_user_patterns(&self) -> bool {
        self.patterns.iter().any(|it| it.place != Place::BuiltIn)
    }

    fn is_partial(&self) -> bool {
        self.sources.is_partial
    }

    fn configuration(&self) -> &[u8] {
        self.sources.configuration.as_os_str().as_bytes()
    }

    fn withholds(&self) -> bool {
        !self.sources.publishes_kept_back
    }

    fn is_anchor(&self, dir: &RelPath) -> bool {
        self.last_match(&self.anchored, dir.as_bytes(), true).is_ignore()
            || self.others.iter().any(|other| other.is_anchor(dir))
    }

    fn leaves_out(&self) -> bool {
        self.whole_dirs().next().is_some()
    }

    fn has_group_version(&self, content: &ContentHash) -> bool {
        self.sources.group_versions.contains(content)
    }

    fn group_file(&self) -> Option<(ContentHash, bool)> {
        let file = self.sources.group_file?;
        Some((
            file,
            self.sources.group_versions.iter().any(|other| *other != file),
        ))
    }

    fn anchors(&self) -> &[RelPath] {
        &self.anchors
    }

    fn after_rename(&self, from: &RelPath, to: &RelPath) -> Vec<MovedPattern> {
        self.patterns_after_rename(from, to)
    }

    fn moved(&self) -> &[MovedPattern] {
        &self.moved
    }

    fn with_moved(&self, moved: &[MovedPattern]) -> Option<Arc<dyn IgnoreRules>> {
        let rules = (self.moved != moved).then(|| self.following(moved))?.ok()?;
        Some(Arc::new(rules))
    }

    fn id(&self) -> [u8; 32] {
        self.id
    }
}

/// Reads a file; returns no bytes if it does not exist.
fn read_bounded(path: &Path) -> io::Result<Vec<u8>> {
    let file = match File::open(path) {
        Ok(file) => file,
        Err(e) if e.kind() == io::ErrorKind::NotFound => return Ok(Vec::new()),
        Err(e) => return Err(e),
    };
    let mut bytes = Vec::new();
    file.take(FILE_MAX + 1).read_to_end(&mut bytes)?;
    if bytes.len() as u64 > FILE_MAX {
        let text = format!("the file is larger than {FILE_MAX} bytes");
        return Err(io::Error::new(io::ErrorKind::FileTooLarge, text));
    }
    Ok(bytes)
}

#[cfg(test)]
mod tests;
