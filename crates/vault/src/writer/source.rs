//! The writer's view of its folder.

use std::collections::HashMap;

use p2p_sync_core::content::Manifest;
use p2p_sync_core::engine::{VaultAccess, VaultErasure};
use p2p_sync_core::ids::{ContentHash, EventId};
use p2p_sync_core::ledger::SignedEvent;
use p2p_sync_core::rel_path::RelPath;

use super::Step;
use crate::Error;

/// The folder that is backed up. All reads may be repeated.
pub trait Source: Sync {
    /// Returns who may read the vault. The answer must reflect every event that an earlier call has returned.
    ///
    /// # Errors
    /// [`Error::Folder`] or [`Error::Cancelled`], here and below.
    fn access(&self) -> Result<VaultAccess, Error>;
    /// Returns what must be erased from the vault, and whether anything may be.
    fn erasure(&self) -> Result<VaultErasure, Error>;
    /// Returns the date of each event by its number: the time after which the folder's past tree includes it.
    fn dates(&self) -> Result<HashMap<u64, u64>, Error>;
    /// Returns the current files, or at least those that changed since an earlier snapshot or are at the paths in `also`.
    fn snapshot(&self, since: Option<Cursor>, also: &[RelPath]) -> Result<Snapshot, Error>;
    /// Returns a page of the durable events that arrived after a number, each with its own; empty at the end.
    fn events(&self, after: u64) -> Result<Vec<(u64, SignedEvent)>, Error>;
    /// Returns the last durable event, and whether the ledger still has an earlier one under the same number.
    fn position(&self, earlier: Option<Cursor>) -> Result<(Option<Cursor>, bool), Error>;
    /// Returns whether an event is durable in the ledger.
    fn has_event(&self, id: EventId) -> Result<bool, Error>;
    /// Offers a page of unverified events, and returns how many lack an earlier one. The accepted ones are durable afterwards. An
    /// empty page ends the import.
    fn import(&self, events: &[SignedEvent]) -> Result<u64, Error>;
    /// Returns the manifest of a content of several chunks, if this device has it.
    fn manifest(&self, content: ContentHash) -> Option<Manifest>;
    /// Returns a verified chunk; `None` if this device lacks it or keeps it back.
    fn chunk(&self, content: Content, index: u64) -> Option<Vec<u8>>;
    /// Reports the bytes of a step that are done, and their total. An error ends the update.
    fn progress(&self, step: Step, done: u64, total: u64) -> Result<(), Error>;
}

/// The last event of a snapshot: its number in order of arrival, and its id.
pub type Cursor = (u64, EventId);

/// The files of a folder after one event.
#[derive(Debug)]
pub struct Snapshot {
    /// That event.
    pub cursor: Cursor,
    /// The number of the event since which `files` has all changes; 0 if it has all files.
    pub since: u64,
    /// The current files and conflict copies.
    pub files: Vec<File>,
    /// Why the ledger may lack files of the folder, so that no backup of it is complete.
    pub gap: Option<String>,
}

/// A version of a file.
#[derive(Debug, Clone)]
pub struct File {
    /// Its path; for a conflict copy, that of the original.
    pub path: RelPath,
    /// The hash of its bytes.
    pub content: ContentHash,
    /// Their number.
    pub size: u64,
}

impl File {
    pub(super) const fn bytes(&self) -> Content {
        Content {
            hash: self.content,
            size: self.size,
        }
    }
}

/// The bytes of a file that are to be uploaded.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub struct Content {
    /// Their hash.
    pub hash: ContentHash,
    /// Their number.
    pub size: u64,
}
