//! The file browser's access to a folder. These calls pass open files, compiled rules, or listings that exceed a gRPC message.

use std::any::Any;
use std::fmt::Debug;
use std::fs::File;
use std::io;
use std::sync::Arc;
use std::time::SystemTime;

use icu_normalizer::DecomposingNormalizerBorrowed;
use p2p_sync_core::ids::{ContentHash, ShortId};
use p2p_sync_core::rel_path::RelPath;
use p2p_sync_core::tree::{Entry, Fingerprint, Node};
use p2p_sync_folder::ignore_rules::Rules;
use p2p_sync_folder::installer::Incoming;
use p2p_sync_proto::v1;
use tonic::Status;

use crate::rule_files::RuleEdit;

/// Listings from the ledger, versions, uploads and the ignore files. A directory of `None` is the whole folder.
#[tonic::async_trait]
pub trait Files: Debug + Send + Sync {
    /// Lists the children of a directory that may not be on this device.
    async fn list_missing(&self, dir: Option<RelPath>) -> Result<Vec<Listed>, Status>;

    /// Returns the place of each path, which is given with whether it is a directory. Ignored and unknown ones have none.
    async fn places(&self, paths: Vec<(RelPath, bool)>) -> Result<Vec<v1::Place>, Status>;

    /// Lists up to [`MAX_MATCHES`] paths below a directory.
    async fn search(&self, dir: Option<RelPath>, filter: NameFilter) -> Result<Vec<Listed>, Status>;

    /// Lists the children that a directory had before a time.
    async fn list_before(&self, dir: Option<RelPath>, time: SystemTime) -> Result<Vec<Listed>, Status>;

    /// Lists deletions below a directory with their authors, newest first. Without a filter, a subdirectory stands for the entries
    /// deleted with it.
    async fn list_deleted(
        &self,
        dir: Option<RelPath>,
        filter: NameFilter,
        skip: usize,
        limit: usize,
    ) -> Result<Vec<(Deleted, v1::Device)>, Status>;

    async fn preview_restore(&self, dir: Option<RelPath>, time: SystemTime)
    -> Result<RestorePreview, Status>;

    /// Opens a version, or else the current one. A version of over `max_size` bytes is described but not retrieved.
    async fn open_version(
        &self,
        path: RelPath,
        pick: Option<Pick>,
        max_size: u64,
    ) -> Result<OpenVersion, Status>;

    async fn begin_upload(&self, request: UploadRequest) -> Result<Upload, WriteError>;

    async fn finish_upload(&self, upload: Upload) -> Result<Uploaded, WriteError>;

    async fn make_directory(&self, path: RelPath) -> Result<(), WriteError>;

    /// Moves synced files or directories, none of which contains another. Never replaces an entry.
    async fn rename(&self, moves: Vec<(RelPath, RelPath)>) -> Result<(), WriteError>;

    /// Describes what [`delete`](Self::delete) would remove, or fails as it would.
    async fn preview_delete(&self, paths: Vec<RelPath>) -> Result<DeletePreview, WriteError>;

    /// Moves synced files or directories to the old versions, unless one has changed since the preview with this `state`.
    async fn delete(&self, paths: Vec<RelPath>, state: String) -> Result<(), WriteError>;

    /// Waits for a limited time until the ledger has this node at a path. Returns whether it does.
    async fn wait_until_published(&self, path: RelPath, node: Node) -> Result<bool, Status>;

    /// Returns the text of the group's ignore file, or of this device's.
    async fn rule_text(&self, of_group: bool) -> Result<String, Status>;

    /// Returns the rules from all sources before and after an edit, without saving it.
    async fn preview_rules(&self, edit: RuleEdit) -> Result<(Arc<Rules>, Rules), Status>;

    /// Fails unless the file still has the old text. Returns once the new rules apply.
    async fn save_rules(&self, edit: RuleEdit) -> Result<(), Status>;
}

#[derive(Debug)]
pub struct DeletePreview {
    /// Includes symbolic links.
    pub files: u64,
    pub bytes: u64,
    /// Differs whenever an entry does.
    pub state: String,
}

/// Why a file or directory was not written. The strings are messages for the user.
#[derive(Debug)]
pub enum WriteError {
    Refused(Status),
    /// Another device has the lock, or this device must take it first.
    Lock(String),
    Exists(String),
    Disk(io::Error),
}

/// The selection of a version of a path.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Pick {
    /// The newest that is not current.
    Newest,
    /// The one with this id, or an unambiguous beginning of it.
    Id(String),
    /// The one that stood there before this time.
    Before(SystemTime),
}

/// Bounds the memory of a search; nobody pages through more.
pub const MAX_MATCHES: usize = 200_000;

#[derive(Debug)]
pub struct Listed {
    pub path: RelPath,
    /// `None` for a directory that exists because of its contents, and for a search result that is installed.
    pub entry: Option<Entry>,
}

/// A path that was deleted, not moved.
#[derive(Debug)]
pub struct Deleted {
    pub path: RelPath,
    /// The last version before the deletion, and its id.
    pub entry: Entry,
    pub version: String,
    /// The log and number of the event that deleted it.
    pub by: ShortId,
    pub seq: u64,
    pub time_ms: u64,
    /// When the deletion of a directory's contents began.
    pub began_ms: u64,
}

/// The effect of a restore by time on files and links.
#[derive(Debug, Default)]
pub struct RestorePreview {
    pub recreated: u64,
    pub reverted: u64,
    /// Some of the paths, and whether each exists now.
    pub examples: Vec<(RelPath, bool)>,
    /// Paths that a lock, the role or another entry keeps from being restored.
    pub failed: u64,
    /// Some of those paths, each with the reason.
    pub problems: Vec<(RelPath, String)>,
    /// Whether anything changes, including directories.
    pub has_effect: bool,
    /// Identifies the changes, and the versions by other devices that they replace.
    pub plan: String,
}

/// A version that is a regular file.
#[derive(Debug)]
pub struct OpenVersion {
    /// `None` if it is empty or was not retrieved.
    pub file: Option<File>,
    pub size: u64,
    pub content: ContentHash,
    /// Keeps the file in the temporary directory.
    pub guard: Box<dyn Any + Send + Sync>,
}

/// Words that a file name must all contain, ignoring case and accents.
#[derive(Debug, Clone, Default)]
pub struct NameFilter(Vec<String>);

impl NameFilter {
    const MAX_WORDS: usize = 8;

    pub fn new(text: &str) -> Self {
        // A wildcard separates words, so that `*.jpg` finds what users expect.
        let words = text
            .split(|c: char| c.is_whitespace() || c == '*')
            .filter(|word| !word.is_empty());
        let words = words.take(Self::MAX_WORDS);
        Self(words.map(fold).collect())
    }

    pub const fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub fn matches(&self, path: &RelPath) -> bool {
        if self.is_empty() {
            return true;
        }
        let name = fold(&String::from_utf8_lossy(path.file_name()));
        self.0.iter().all(|word| name.contains(word.as_str()))
    }

    /// Returns ASCII text that every match contains, unless its path has other characters than ASCII.
    pub fn ascii_part(&self) -> &str {
        let parts = self.0.iter().flat_map(|word| word.split(|c: char| !c.is_ascii()));
        parts.max_by_key(|part| part.len()).unwrap_or_default()
    }
}

/// Returns lower-case text without accents. Names from macOS store them as separate characters, and others do not.
fn fold(text: &str) -> String {
    let lower = text.to_lowercase();
    let decomposed = DecomposingNormalizerBorrowed::new_nfd().normalize(&lower);
    let mut folded = String::with_capacity(decomposed.len());
    for c in decomposed.chars() {
        match c {
            '\u{300}'..='\u{36f}' => {}
            // Unicode does not decompose these.
            '\u{df}' => folded.push_str("ss"),
            '\u{e6}' => folded.push_str("ae"),
            '\u{153}' => folded.push_str("oe"),
            '\u{fe}' => folded.push_str("th"),
            '\u{f0}' | '\u{111}' => folded.push('d'),
            '\u{127}' => folded.push('h'),
            '\u{131}' => folded.push('i'),
            '\u{142}' => folded.push('l'),
            '\u{f8}' => folded.push('o'),
            // Phones and office programs substitute these as the user types.
            '\u{2018}' | '\u{2019}' => folded.push('\''),
            '\u{201c}'..='\u{201e}' => folded.push('"'),
            '\u{2013}' | '\u{2014}' => folded.push('-'),
            c => folded.push(c),
        }
    }
    folded
}

#[derive(Debug, Clone)]
pub struct UploadRequest {
    pub path: RelPath,
    pub size: u64,
    pub mtime_ns: i64,
    /// Whether an existing file becomes an old version. Otherwise the upload gets a numbered name.
    pub replaces: bool,
}

/// An upload that was permitted. Dropping it leaves nothing behind.
#[derive(Debug)]
pub struct Upload {
    pub request: UploadRequest,
    /// The file that it may replace.
    pub replaced: Option<Fingerprint>,
    pub incoming: Incoming,
}

#[derive(Debug)]
pub enum Uploaded {
    Created(RelPath),
    Replaced,
    /// The path already has this content.
    Unchanged,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_filter_matches_all_words_in_the_name_in_any_case_and_with_any_accents() {
        let filter = NameFilter::new(" \u{dc}BERsicht *24* ");
        assert_eq!(
            fold("\u{141}\u{f3}d\u{17a} Stra\u{df}e \u{152}uf"),
            "lodz strasse oeuf"
        );
        assert_eq!(fold("Anna\u{2019}s \u{201e}A\u{2013}Z\u{201c}"), "anna's \"a-z\"");
        assert_eq!(filter.ascii_part(), "ubersicht");
        for (path, matches) in [
            ("a/2024 \u{fc}bersicht.txt", true),
            ("24/\u{dc}bersicht.txt", false),
            ("24 ubersicht", true),
            ("24 U\u{308}bersicht", true),
            ("24 obersicht", false),
        ] {
            assert_eq!(filter.matches(&RelPath::parse(path).unwrap()), matches, "{path}");
        }
    }
}
