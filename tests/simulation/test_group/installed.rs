//! The results of scripted installs.

use p2p_sync_core::engine::{CommandId, FolderInput};
use p2p_sync_core::engine::{InstallAction, InstallJob};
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
        let (now, device) = (self.now(), &mut self.devices[index]);
        let (id, keep, mut count) = (CommandId(u64::MAX - 1), false, Ok(0));
        let result = &mut count;
        let input = FolderInput::ResolveLeftovers { id, keep, result };
        device.engine.handle(input, now, device.store.durable());
        self.drain(index);
        self.settle();
        count.unwrap_or(0)
    }
}
