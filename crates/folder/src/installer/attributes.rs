//! Preserves the extended attributes (`user.*`) and the access control list of a file when a new version replaces it.

use std::os::fd::BorrowedFd;

use p2p_sync_core::rel_path::RelPath;
use p2p_sync_core::tree::Fingerprint;
use rustix::fs::{XattrFlags, fgetxattr, flistxattr, fsetxattr};
use rustix::io::Errno;

use super::Installer;
use crate::vfs::{Handle, is_dir_fingerprint};

/// The maximum size of all names, and of one value, in bytes; the kernel's limit.
const MAX: usize = 64 << 10;
/// The attribute that contains the access control list.
const ACL: &[u8] = b"system.posix_acl_access";
/// The prefix of user-defined attributes.
const TAG: &[u8] = b"user.";

impl Installer {
    /// Copies the attributes of the file at the path to the new file that is to replace it. The mode must be set afterwards,
    /// because it limits the access control list. Attributes that are unreadable or that the disk does not accept are omitted.
    pub(super) fn carry_attributes(&self, path: &RelPath, expect: Option<&Fingerprint>, new: &Handle) {
        if expect.is_none_or(is_dir_fingerprint) {
            return;
        }
        let Ok(old) = self.root.open_file(path) else {
            return;
        };
        let both = old.kernel().zip(new.kernel());
        if let Some(Err(error)) = both.map(|(old, new)| carry(old, new)) {
            tracing::debug!(%path, %error, "Cannot preserve the attributes of a file");
        }
    }
}

fn carry(old: BorrowedFd<'_>, new: BorrowedFd<'_>) -> Result<(), Errno> {
    let mut names = vec![0; MAX];
    let len = match flistxattr(old, &mut names[..]) {
        Ok(0) | Err(Errno::NOTSUP) => return Ok(()),
        len => len?,
    };
    let mut value = vec![0; MAX];
    for name in names[..len].split(|byte| *byte == 0) {
        if name == ACL || name.starts_with(TAG) {
            let len = fgetxattr(old, name, &mut value[..])?;
            fsetxattr(new, name, &value[..len], XattrFlags::empty())?;
        }
    }
    Ok(())
}
