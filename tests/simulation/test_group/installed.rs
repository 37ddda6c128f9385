//! The results of scripted installs.

use p2p_sync_core::engine::{FolderCommand, InstallAction, InstallJob, Reply};
use p2p_sync_core::tree::Fingerprint;

/// What an install leaves at its path.
pub(super) fn fingerprint_after(job: &InstallJob, ino: usize) -> Option<Fingerprint> {
    let (entry, ino) = match &job.action {
        InstallAction::Remove => return None,
        InstallAction::Put { entry, .. } => (entry, ino as u64),
        InstallAction::SetMeta { entry } => (entry, job.expect.map_or(0, |fingerprint| fingerprint.ino)),
        InstallAction::Move {
            entry, from_expect, ..
        } => (entry, from_expect.ino),
    };
    let mtime_ns = entry.mtime_ns;
    Some(Fingerprint {
        ino,
        size: entry.node.size(),
        mtime_ns,
        ctime_ns: mtime_ns,
        mode: entry.mode,
    })
}

impl super::TestGroup {
    /// Discards the leftovers of a device; returns their number.
    pub(crate) fn discard_leftovers(&mut self, index: usize) -> u64 {
        self.command(index, FolderCommand::ResolveLeftovers { keep: false });
        match self.reply(index) {
            Ok(Reply::Count(count)) => count,
            _ => 0,
        }
    }
}
