//! Sets the mode and time of an entry in the folder.

use p2p_sync_core::engine::{InstallContext, InstallOutcome};
use p2p_sync_core::tree::{Entry, Fingerprint, Node};
use p2p_sync_platform::Errno;
use p2p_sync_platform::fs::{Mode, OFlags};

use super::{CHANGED, Spot, Stop, existing_spot};
use crate::installer::session::Session;
use crate::installer::{Effect, Installer, Step, meta};
use crate::journal::Intent;
use crate::vfs::{Handle, Modes};

impl Installer {
    pub(super) fn set_meta(
        &self,
        intent: &Intent,
        entry: &Entry,
        session: &mut Session<'_>,
    ) -> Result<Effect, Stop> {
        let spot = existing_spot(&intent.path, session)?;
        let Some(now) = spot
            .fingerprint(&self.root)
            .map_err(Stop::io("inspect the path"))?
        else {
            return Err(CHANGED);
        };
        if !meta::is_expected(intent.expect.as_ref(), Some(&now)) {
            return Err(CHANGED);
        }
        self.at(Step::Checked, &intent.path);
        let is_linked = || {
            spot.dir
                .stat_at(spot.name())
                .is_ok_and(|stat| !stat.is_dir() && stat.links > 1)
        };
        // The owner gets the permissions of any of the file's names, and other users only those of all.
        let linked = (session.context.reverted.contains(&intent.path) && is_linked()).then(|| Entry {
            mode: ((now.mode | entry.mode) & 0o700) | (now.mode & entry.mode & 0o077),
            mtime_ns: now.mtime_ns,
            node: entry.node.clone(),
        });
        if linked
            .as_ref()
            .is_some_and(|kept| meta::has_meta(self.modes, kept, &now))
        {
            return Ok(Effect::of(InstallOutcome::Done(Some(now))));
        }
        let entry = linked.as_ref().unwrap_or(entry);
        let is_local = entry.node.is_dir() && self.modes == Modes::Exec;
        let result = match is_local || session.context.unchanged_modes.contains(&intent.path) {
            true => set_dir(&spot, None, entry.mtime_ns, &now),
            false => set_entry_meta(self, &spot, entry, &now, session.context),
        };
        let fingerprint = match result {
            Ok(fingerprint) => fingerprint,
            Err(Errno::NOENT | Errno::LOOP | Errno::NOTDIR | Errno::STALE) => return Err(CHANGED),
            Err(e) => return Err(Stop::Io("set permissions and modification time", e.into())),
        };
        session.touch_itself(&intent.path);
        let date_ns = match entry.node {
            // Changing the mode alone updates the change time, and the scanner would take the date for one that was set
            // explicitly.
            Node::Dir => spot.dir.stat_at(spot.name()).map_or(0, |stat| stat.mtime_ns),
            Node::File { .. } | Node::Link { .. } => 0,
        };
        Ok(Effect {
            date_ns,
            ..Effect::of(InstallOutcome::Done(Some(fingerprint)))
        })
    }
}

/// Sets the mode and time of an entry through a file descriptor, so that no other entry is affected. Returns the new fingerprint
/// of that inode, even if the path has been replaced meanwhile.
///
/// # Errors
/// [`Errno::STALE`] if the entry no longer matches `expect` (apart from the change time), because a user changed it.
pub(in crate::installer) fn set_entry_meta(
    installer: &Installer,
    spot: &Spot<'_>,
    entry: &Entry,
    expect: &Fingerprint,
    context: &InstallContext,
) -> Result<Fingerprint, Errno> {
    #[cfg(test)]
    if installer.refuses_meta {
        return Err(Errno::IO);
    }
    match &entry.node {
        Node::Link { .. } => {
            if installer.volume().has_link_times {
                meta::set_link(&spot.dir, spot.name(), entry.mtime_ns)?;
            }
            same_inode(expect, spot.dir.stat_at(spot.name())?.fingerprint())
        }
        Node::Dir => set_dir(
            spot,
            Some(meta::dir_mode(installer.modes, entry.mode)),
            entry.mtime_ns,
            expect,
        ),
        Node::File { .. } => match spot.dir.open_file(spot.name()) {
            Ok(file) => set_open_file(
                installer,
                &file,
                entry,
                expect,
                context.locked.contains(spot.path),
            ),
            Err(Errno::ACCESS) => set_unreadable(installer, spot, entry, expect),
            Err(e) => Err(e),
        },
    }
}

fn set_dir(
    spot: &Spot<'_>,
    mode: Option<Mode>,
    date_ns: i64,
    expect: &Fingerprint,
) -> Result<Fingerprint, Errno> {
    let dir = spot.dir.open_dir(spot.name())?;
    same_inode(expect, dir.stat()?.fingerprint())?;
    if let Some(mode) = mode {
        meta::set_dir(&dir, mode)?;
    }
    if date_ns != 0 {
        meta::set_time(&dir, date_ns)?;
    }
    Ok(dir.stat()?.fingerprint())
}

fn same_inode(expect: &Fingerprint, now: Fingerprint) -> Result<Fingerprint, Errno> {
    if now.ino == expect.ino {
        Ok(now)
    } else {
        Err(Errno::STALE)
    }
}

fn set_open_file(
    installer: &Installer,
    file: &Handle,
    entry: &Entry,
    expect: &Fingerprint,
    is_locked: bool,
) -> Result<Fingerprint, Errno> {
    let stat = file.stat()?;
    if !meta::is_moved(expect, &stat.fingerprint()) {
        return Err(Errno::STALE);
    }
    let mode = meta::with_lock(
        meta::changed_mode(installer.modes, stat.mode, entry.mode),
        is_locked,
    );
    if stat.links > 1 && meta::only_takes_write(stat.mode, mode) && expect.mtime_ns == entry.mtime_ns {
        // Write access was removed for another hard link of the file, and would be lost for this one too.
        return Ok(stat.fingerprint());
    }
    meta::set_file(file, mode, entry.mtime_ns)?;
    Ok(file.stat()?.fingerprint())
}

/// Makes a file that its owner cannot read readable for the instant in which it is opened.
fn set_unreadable(
    installer: &Installer,
    spot: &Spot<'_>,
    entry: &Entry,
    expect: &Fingerprint,
) -> Result<Fingerprint, Errno> {
    let pinned = spot.dir.open(spot.name(), OFlags::PATH)?;
    let stat = pinned.stat()?;
    if !meta::is_moved(expect, &stat.fingerprint()) {
        return Err(Errno::STALE);
    }
    let mode = Mode::from_raw_mode(stat.mode & 0o777);
    let file = pinned.open_for_owner(mode)?;
    let mode = meta::changed_mode(installer.modes, mode.as_raw_mode(), entry.mode);
    meta::set_file(&file, mode, entry.mtime_ns)?;
    Ok(file.stat()?.fingerprint())
}
