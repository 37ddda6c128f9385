//! Preserves what is not synced when a file is replaced or a directory is renamed entry by entry: owner, group, access control
//! lists and extended attributes.
//!
//! A rename never gives anybody access to a file. A directory whose restrictions cannot be reproduced is closed instead, or
//! gets no files.

use std::collections::BTreeMap;
use std::io;
use std::sync::{MutexGuard, PoisonError};

use p2p_sync_core::engine::InstallContext;
use p2p_sync_core::rel_path::RelPath;
use p2p_sync_platform::Errno;
use p2p_sync_platform::fs::{
    Mode, access, copy_access_lists, copy_attributes, copy_labels, set_group, set_owner,
};

use super::{Installer, Modes, meta};
use crate::vfs::Handle;

/// The maximum number of closed directories that are reported.
const MAX_CLOSED: usize = 20;

/// What keeps users out of a directory, apart from its synced permissions.
#[derive(Debug, PartialEq, Eq)]
struct Restrictions {
    list: Vec<u8>,
    /// The owning group, if it matters and is not the folder's.
    group: Option<u32>,
    /// Whether local permissions exclude the group.
    is_private: bool,
}

/// Returns the permissions without those that depend on membership in the owning group.
const fn without_group(bits: u32) -> u32 {
    let common = (bits >> 3) & bits & 0o7;
    (bits & !0o77) | (common << 3) | common
}

impl Installer {
    /// Returns the directories that were closed in this run because their restrictions could not be preserved, and whose
    /// permissions nobody has changed since.
    #[must_use]
    pub fn closed_dirs(&self) -> Vec<RelPath> {
        let mut closed = self.closed();
        closed.retain(|path, mode| matches!(self.root.lstat(path), Ok(Some(stat)) if stat.mode == *mode));
        closed.keys().cloned().collect()
    }

    fn closed(&self) -> MutexGuard<'_, BTreeMap<RelPath, u32>> {
        self.closed.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns the former path of an entry, if the disk can have local attributes.
    pub(super) fn origin<'c>(&self, path: &RelPath, context: &'c InstallContext) -> Option<&'c RelPath> {
        self.root.dir().kernel().and(context.origins.get(path))
    }

    pub(super) fn open_origin(&self, origin: Option<&RelPath>) -> Option<Handle> {
        self.root.open_dir(Some(origin?)).ok()
    }

    /// Sets the mode and time of a new file, and copies the attributes of the file at `old` as far as that is permitted.
    pub(super) fn prepare_file(
        &self,
        new: &Handle,
        old: Option<&RelPath>,
        mode: Mode,
        mtime_ns: i64,
    ) -> Result<(), Errno> {
        let file = old.and_then(|path| self.root.open_file(path).ok());
        let Some((from, to)) = file.as_ref().and_then(Handle::kernel).zip(new.kernel()) else {
            return meta::set_file(new, mode, mtime_ns);
        };
        // The mode limits the access control list, and only the owner may set either.
        let copied = copy_attributes(from, to);
        meta::set_file(new, mode, mtime_ns)?;
        let chown = || {
            let (was, is) = (access(from)?, access(to)?);
            // The fixed mode excludes others, so a file that everybody could read needs the folder's group.
            let is_shared = self.modes == Modes::Exec && p2p_sync_platform::fs::stat(from)?.mode & 0o004 != 0;
            if was.group != is.group && !is_shared {
                set_group(to, was.group)?;
            }
            if was.owner != is.owner {
                set_owner(to, was.owner)?;
            }
            Ok(())
        };
        if let Err(error) = copied.and(chown()) {
            tracing::debug!(?old, %error, "Cannot preserve the attributes of a file");
        }
        Ok(())
    }

    /// Gives the directory for `path` the attributes of the one that it continues. `mode` is given if the group may have
    /// changed its permissions.
    pub(super) fn carry_dir(
        &self,
        old: &Handle,
        new: &Handle,
        path: &RelPath,
        mode: Option<Mode>,
    ) -> Result<(), Errno> {
        let (from, to) = old.kernel().zip(new.kernel()).ok_or(Errno::NOTSUP)?;
        let (was, is, old_bits) = (access(from)?, access(to)?, old.stat()?.mode);
        let bits = match mode.filter(|_| self.modes == Modes::Full) {
            Some(mode) => mode.as_raw_mode() | (old_bits & 0o7000),
            None => (old_bits & 0o7777) | 0o500,
        };
        let has_group = was.group == is.group || set_group(to, was.group).is_ok();
        // A list has an entry for the owning group, which must not apply to another one.
        let has_lists = (has_group || was.list.is_empty()) && copy_access_lists(from, to).is_ok();
        let has_labels = copy_labels(from, to).is_ok();
        let safe = match (has_lists, has_group) {
            (true, true) => bits,
            (true, false) => without_group(bits),
            (false, _) => bits & !0o77,
        };
        if safe != bits {
            return self.close(new, path, safe);
        }
        meta::set_dir(new, Mode::from_raw_mode(bits))?;
        let has_owner = was.owner == is.owner || set_owner(to, was.owner).is_ok();
        let kept = [
            ("owner", has_owner),
            ("group", has_group),
            ("ACL", has_lists),
            ("extended attributes", has_labels),
            ("setgid or sticky bit", bits & 0o7000 & !new.stat()?.mode == 0),
        ];
        for (what, _) in kept.into_iter().filter(|(_, is_kept)| !is_kept) {
            tracing::warn!(%path, "Cannot preserve the {what} of a renamed directory");
        }
        Ok(())
    }

    /// Restricts an existing directory that receives the entries of a restricted one, as in a swap. It may still hold its former
    /// entries, so it loses none of its own restrictions.
    pub(super) fn restrict_dir(&self, origin: &RelPath, dir: &Handle, path: &RelPath) -> io::Result<()> {
        let Ok(old) = self.root.open_dir(Some(origin)) else {
            return Ok(());
        };
        let bits = dir.stat()?.mode & 0o7777;
        let grants_no_more = bits & 0o77 & !without_group(old.stat()?.mode) == 0;
        let takes_group = |was: &Restrictions| {
            was.group
                .zip(dir.kernel())
                .is_none_or(|(group, fd)| set_group(fd, group).is_ok())
        };
        match (self.restrictions(&old)?, self.restrictions(dir)?) {
            (was, is) if was.is_none() || was == is || bits.trailing_zeros() >= 6 => return Ok(()),
            (Some(was), _) if was.list.is_empty() && grants_no_more => return Ok(()),
            (Some(was), None) if takes_group(&was) => {
                self.carry_dir(&old, dir, path, Some(Mode::from_raw_mode(bits)))?;
            }
            _ if self.modes == Modes::Exec => self.close(dir, path, bits & !0o77)?,
            // Closing a recorded directory would be published as a change of its permissions.
            _ => {
                return Err(io::Error::other(format!(
                    "give {origin} and {path} the same group and ACL until their files have moved"
                )));
            }
        }
        Ok(dir.sync_if_it_can()?)
    }

    /// Returns the restrictions of a directory, if it has others than the folder.
    fn restrictions(&self, dir: &Handle) -> Result<Option<Restrictions>, Errno> {
        let Some((fd, root)) = dir.kernel().zip(self.root.dir().kernel()) else {
            return Ok(None);
        };
        let (own, usual, bits) = (access(fd)?, access(root)?, dir.stat()?.mode);
        let has_list = !own.list.is_empty() && own.list != usual.list;
        let group_matters = has_list || without_group(bits) != bits;
        let found = Restrictions {
            group: (group_matters && own.group != usual.group).then_some(own.group),
            is_private: self.modes == Modes::Exec && bits & 0o050 != 0o050,
            list: own.list,
        };
        Ok((has_list || found.group.is_some() || found.is_private).then_some(found))
    }

    fn close(&self, dir: &Handle, path: &RelPath, bits: u32) -> Result<(), Errno> {
        meta::set_dir_strictly(dir, Mode::from_raw_mode(bits & 0o777))?;
        tracing::warn!(%path, "Closed a renamed directory because its group or ACL cannot be preserved");
        let mut closed = self.closed();
        if closed.len() < MAX_CLOSED {
            closed.insert(path.clone(), dir.stat()?.mode);
        }
        Ok(())
    }
}
