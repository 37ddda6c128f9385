//! Locks on documents that an office program of this device has open.
//!
//! These are explicit locks, because only those make files read-only on other devices. A reserved note
//! ([`users_note`]) distinguishes them from a user's locks, even after a restart. A user's own lock replaces them.

use std::time::Duration;

use super::{LockReply, LockReport, Wish};
use crate::engine::group::Group;
use crate::engine::locks::Grant;
use crate::engine::{CommandError, CommandId, Context, Parts, Replica};
use crate::ledger::Policy;
use crate::lock::Resource;
use crate::rel_path::RelPath;
use crate::tree::Node;

/// The note of these locks, as other devices show it.
const NOTE: &str = "[open in an office program]";

/// Returns the note for a lock that a user requested: the same text, unless it is [`NOTE`], which loses its brackets.
pub(super) fn users_note(note: String) -> String {
    if note == NOTE {
        NOTE.trim_matches(['[', ']']).to_owned()
    } else {
        note
    }
}

impl LockReport {
    /// Returns whether the lock was acquired by [`DocumentOpened`](super::LockCommand::DocumentOpened).
    #[must_use]
    pub fn is_of_document(&self) -> bool {
        self.durable && self.note == NOTE
    }
}

impl Grant {
    /// Like [`LockReport::is_of_document`].
    pub(in crate::engine) fn is_of_document(&self) -> bool {
        self.item.durable && self.item.note == NOTE
    }
}

impl Wish {
    /// Takes the locks on documents that this device has open out of these, if the wish is a user's: they give way to it.
    pub(super) fn take_documents(&self, locks: &mut Vec<LockReport>) -> Vec<LockReport> {
        let gives_way = |lock: &mut LockReport| self.note != NOTE && lock.is_own && lock.is_of_document();
        locks.extract_if(.., gives_way).collect()
    }
}

impl Replica {
    /// Returns whether another member may write to a path, connected or not.
    fn has_other_editor(&self, resource: &Resource) -> bool {
        let one = std::slice::from_ref(resource);
        let mut members = self.group.iter().flat_map(Group::members);
        members.any(|(device, ..)| *device != self.me && self.may_lock(device, one))
    }
}

impl Parts {
    pub(super) fn document_opened(
        &mut self,
        id: CommandId,
        path: RelPath,
        until_ms: u64,
        cx: &mut Context<'_>,
    ) -> Result<Option<LockReply>, CommandError> {
        if self.merge.replica.policy(&path) == Policy::Off {
            return Err(CommandError::Invalid("Automatic locking is off for this path"));
        }
        let want = self.merge.want(&path, cx.store());
        if !want.is_some_and(|want| matches!(want.entry.node, Node::File { .. })) {
            return Err(CommandError::Invalid("No such file in the synced folder"));
        }
        let resource = Resource::file(path).map_err(|_| CommandError::NotAllowed)?;
        if !self.merge.replica.has_other_editor(&resource) {
            return Err(CommandError::Invalid(
                "No other device has write access to this path",
            ));
        }
        let wish = Wish::new(id, resource, Some(until_ms), NOTE.to_owned());
        self.acquire_lock(wish, Duration::ZERO, cx)
    }

    pub(super) fn document_closed(
        &mut self,
        id: CommandId,
        path: &RelPath,
        cx: &mut Context<'_>,
    ) -> Result<(), CommandError> {
        let is_meant = |lock: &LockReport| {
            let mut paths = lock.resources.iter().map(Resource::path);
            lock.is_own && lock.is_of_document() && paths.any(|locked| locked == path)
        };
        self.release_lock(id, is_meant, cx)
    }
}
