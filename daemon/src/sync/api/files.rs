//! Requests of the file browser: listings from the ledger, reading versions, and uploads.

use std::any::Any;
use std::fs::File;
use std::io;
use std::time::SystemTime;

use p2p_sync_core::engine::LockReport;
use p2p_sync_core::ids::{ContentHash, ShortId};
use p2p_sync_core::rel_path::RelPath;
use p2p_sync_core::tree::{Entry, Fingerprint};
use p2p_sync_folder::installer::Incoming;
use tokio::sync::oneshot;

use super::history::Pick;
use super::{ControlError, ReplyTo};

pub(crate) type UploadReply<T> = oneshot::Sender<Result<T, UploadError>>;

/// A directory of `None` is the whole folder.
#[derive(Debug)]
pub(crate) enum FilesCommand {
    /// List the children of a directory that may not be on this device.
    Missing(Option<RelPath>, ReplyTo<Vec<Listed>>),
    /// List up to [`MAX_MATCHES`] paths below a directory.
    Search(Option<RelPath>, NameFilter, ReplyTo<Vec<Listed>>),
    /// List the children that a directory had before a time.
    Before(Option<RelPath>, SystemTime, ReplyTo<Vec<Listed>>),
    /// Describe a path of the group's tree, now or before a time.
    Entry {
        path: RelPath,
        before: Option<SystemTime>,
        follows_renames: bool,
        reply: ReplyTo<Listed>,
    },
    /// List all children of a directory of the group's tree, now or before a time.
    Children(Option<RelPath>, Option<SystemTime>, ReplyTo<Vec<Listed>>),
    /// List deletions below a directory, newest first.
    Deleted {
        dir: Option<RelPath>,
        filter: NameFilter,
        skip: usize,
        limit: usize,
        reply: ReplyTo<Vec<Deleted>>,
    },
    PreviewRestore(Option<RelPath>, SystemTime, ReplyTo<RestorePreview>),
    /// Open a version, or else the current one; one that is larger than so many bytes is described but not retrieved.
    Open(RelPath, Option<Pick>, u64, ReplyTo<OpenVersion>),
    BeginUpload(UploadRequest, UploadReply<Upload>),
    FinishUpload(Box<Upload>, UploadReply<Uploaded>),
    MakeDirectory(RelPath, UploadReply<()>),
}

/// Bounds the memory of a search; nobody pages through more.
pub(crate) const MAX_MATCHES: usize = 200_000;

#[derive(Debug)]
pub(crate) struct Listed {
    pub(crate) path: RelPath,
    /// `None` for a directory that exists because of its contents, and for a search result that is installed.
    pub(crate) entry: Option<Entry>,
}

/// A path that was deleted, not moved.
#[derive(Debug)]
pub(crate) struct Deleted {
    pub(crate) path: RelPath,
    /// The last version before the deletion, and its id.
    pub(crate) entry: Entry,
    pub(crate) version: String,
    pub(crate) by: ShortId,
    pub(crate) time_ms: u64,
    /// When the deletion of a directory's contents began.
    pub(crate) began_ms: u64,
}

/// The effect of a restore by time on files and links.
#[derive(Debug, Default)]
pub(crate) struct RestorePreview {
    pub(crate) recreated: u64,
    pub(crate) reverted: u64,
    /// Some of the paths, and whether each exists now.
    pub(crate) examples: Vec<(RelPath, bool)>,
    /// Paths that stay as they are because another device has locked them.
    pub(crate) locked: u64,
    /// Some of those paths, each with the reason.
    pub(crate) problems: Vec<(RelPath, String)>,
    /// Whether anything changes, including directories.
    pub(crate) has_effect: bool,
}

/// A version that is a regular file.
#[derive(Debug)]
pub(crate) struct OpenVersion {
    /// `None` if it is empty or was not retrieved.
    pub(crate) file: Option<File>,
    pub(crate) size: u64,
    pub(crate) content: ContentHash,
    /// Keeps the file in the temporary directory.
    pub(crate) guard: Box<dyn Any + Send + Sync>,
}

/// Words that a file name must all contain, ignoring case.
#[derive(Debug, Clone, Default)]
pub(crate) struct NameFilter(Vec<String>);

impl NameFilter {
    const MAX_WORDS: usize = 8;

    pub(crate) fn new(text: &str) -> Self {
        let words = text.split_whitespace().take(Self::MAX_WORDS);
        Self(words.map(str::to_lowercase).collect())
    }

    pub(crate) const fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(crate) fn matches(&self, path: &RelPath) -> bool {
        if self.is_empty() {
            return true;
        }
        let name = String::from_utf8_lossy(path.file_name()).to_lowercase();
        self.0.iter().all(|word| name.contains(word.as_str()))
    }

    /// Returns ASCII text that every match contains.
    pub(crate) fn ascii_part(&self) -> &str {
        let parts = self.0.iter().flat_map(|word| word.split(|c: char| !c.is_ascii()));
        parts.max_by_key(|part| part.len()).unwrap_or_default()
    }
}

#[derive(Debug, Clone)]
pub(crate) struct UploadRequest {
    pub(crate) path: RelPath,
    pub(crate) size: u64,
    pub(crate) mtime_ns: i64,
    /// Whether an existing file becomes an old version. Otherwise the upload gets a numbered name.
    pub(crate) replaces: bool,
}

/// An upload that was permitted. Dropping it leaves nothing behind.
#[derive(Debug)]
pub(crate) struct Upload {
    pub(crate) request: UploadRequest,
    /// The file that it may replace.
    pub(crate) replaced: Option<Fingerprint>,
    pub(crate) incoming: Incoming,
}

#[derive(Debug)]
pub(crate) enum Uploaded {
    Created(RelPath),
    Replaced,
    /// The path already has this content.
    Unchanged,
}

#[derive(Debug, thiserror::Error)]
pub(crate) enum UploadError {
    #[error(transparent)]
    Refused(#[from] ControlError),
    #[error("{0} is locked by another device")]
    Locked(RelPath, Box<LockReport>),
    #[error("{0} must be locked before it is changed")]
    NeedsLock(RelPath),
    #[error("{0} already exists")]
    Exists(RelPath),
    #[error(transparent)]
    Disk(#[from] io::Error),
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_filter_matches_all_words_in_the_name_in_any_case() {
        let filter = NameFilter::new(" \u{dc}BERsicht 24 ");
        assert_eq!(filter.ascii_part(), "bersicht");
        for (path, matches) in [
            ("a/2024 \u{fc}bersicht.txt", true),
            ("24/\u{dc}bersicht.txt", false),
            ("24 ubersicht", false),
        ] {
            assert_eq!(filter.matches(&RelPath::parse(path).unwrap()), matches, "{path}");
        }
    }
}
