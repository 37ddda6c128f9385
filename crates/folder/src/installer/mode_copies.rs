//! Changes of permissions for which `chmod` will not do: the entry belongs to another user, as is common on a NAS, or the mode
//! would also reach the file's other hard links.

use std::io;

use p2p_sync_core::engine::{InstallContext, InstallJob, InstallOutcome};
use p2p_sync_core::rel_path::RelPath;
use p2p_sync_core::tree::{Entry, Fingerprint, Node};
use p2p_sync_platform::fs::access;
use p2p_sync_platform::users::user_id;

use super::{Installer, Modes, meta, slots, stage};

const FOREIGN_DIR: &str = "Cannot change the permissions of a directory that belongs to another user";

impl Installer {
    /// Stages a copy of such a file with its new mode, to replace it as an edit would. Returns `None` if the job needs
    /// no copy, and fails for a directory.
    pub(super) fn stage_mode_copy(
        &self,
        slot: &str,
        job: &InstallJob,
        entry: &Entry,
        context: &InstallContext,
    ) -> Result<Option<Fingerprint>, InstallOutcome> {
        let is_change = context.changed_modes.contains(&job.path) && self.volume().keeps_modes;
        let Some(old) = job.expect.filter(|_| is_change) else {
            return Ok(None);
        };
        let (mode, significant) = match entry.node {
            // Locks remove write permissions, and are not worth a copy.
            Node::File { .. } => (meta::changed_mode(self.modes, old.mode, entry.mode), 0o555),
            Node::Dir if self.modes == Modes::Full => (meta::dir_mode(self.modes, entry.mode), 0o777),
            Node::Dir | Node::Link { .. } => return Ok(None),
        };
        let owner = |file: &crate::vfs::Handle| Some(access(file.kernel()?).ok()?.owner);
        let Ok(file) = self.root.open_file(&job.path) else {
            return Ok(None);
        };
        let changed = (mode.as_raw_mode() ^ old.mode) & 0o777;
        // Some file systems map the daemon's user to another id.
        let is_foreign =
            changed & significant != 0 && user_id() != 0 && owner(&file) != owner(&self.own.tmp.get());
        let is_linked = changed != 0
            && !meta::only_takes_write(old.mode, mode)
            && file.stat().is_ok_and(|stat| !stat.is_dir() && stat.links > 1);
        if !is_foreign && !is_linked {
            return Ok(None);
        }
        if entry.node.is_dir() {
            let why = format!(
                "{FOREIGN_DIR}; its owner must run chmod {:o} on it",
                mode.as_raw_mode()
            );
            return Err(InstallOutcome::Failed(why));
        }
        let failed = |error| {
            InstallOutcome::Failed(format!("Cannot copy the file to change its permissions: {error}"))
        };
        self.stage_copy(slot, (&job.path, old), entry, failed).map(Some)
    }

    /// Stages a copy of a file of the folder, if it has the expected fingerprint, with the mode and date of an entry.
    pub(super) fn stage_copy(
        &self,
        slot: &str,
        (path, expect): (&RelPath, Fingerprint),
        entry: &Entry,
        failed: impl FnOnce(io::Error) -> InstallOutcome,
    ) -> Result<Fingerprint, InstallOutcome> {
        let tmp = &self.own.tmp.get();
        let copy = || -> io::Result<Option<Fingerprint>> {
            let file = self.root.open_file(path)?;
            let has_room = |data| tmp.kernel().map_or(Ok(()), |fd| self.reserve.check(fd, data));
            let copy = slots::copy(tmp, &file, slot, has_room)?;
            self.prepare_file(
                &copy,
                Some(path),
                meta::file_mode(self.modes, entry.mode),
                entry.mtime_ns,
            )?;
            let is_same = meta::is_expected(Some(&expect), Some(&file.stat()?.fingerprint()));
            Ok(is_same.then_some(copy.stat()?.fingerprint()))
        };
        let outcome = match copy() {
            Ok(Some(staged)) => return Ok(staged),
            Ok(None) => InstallOutcome::Changed,
            Err(error) if error.kind() == io::ErrorKind::NotFound => InstallOutcome::Changed,
            Err(error) => failed(error),
        };
        // The cleanup at the next start removes what remains.
        let _ = stage::remove_tmp(tmp, slot.as_bytes());
        Err(outcome)
    }
}
