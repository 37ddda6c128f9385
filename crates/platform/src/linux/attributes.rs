//! Ownership and extended attributes.

use std::os::fd::BorrowedFd;

use rustix::fs::{Gid, Uid, XattrFlags, fchown, fgetxattr, flistxattr, fremovexattr, fsetxattr, fstat};
use rustix::io::Errno;

/// The maximum size of all names, and of one value, in bytes; the kernel's limit.
const MAX: usize = 64 << 10;
/// The attribute that contains the access control list.
const ACL: &[u8] = b"system.posix_acl_access";
/// The attribute that contains the list which a directory's new entries inherit.
const DEFAULT_ACL: &[u8] = b"system.posix_acl_default";
/// The prefix of user-defined attributes.
const TAG: &[u8] = b"user.";
/// The attributes in which Samba and `SELinux` keep their permissions.
const LABELS: [&[u8]; 2] = [b"security.NTACL", b"security.selinux"];

/// What decides access to an entry, apart from its mode.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Access {
    /// The id of the owner.
    pub owner: u32,
    /// The id of the owning group.
    pub group: u32,
    /// The entries of the access control list that the mode does not show, for comparison.
    pub list: Vec<u8>,
}

/// Returns who has access to an open entry.
pub fn access(fd: BorrowedFd<'_>) -> Result<Access, Errno> {
    let stat = fstat(fd)?;
    Ok(Access {
        owner: stat.st_uid,
        group: stat.st_gid,
        list: super::acl::beyond_mode(&read(fd, ACL)?.unwrap_or_default()),
    })
}

/// Sets the owner of an open entry.
pub fn set_owner(fd: BorrowedFd<'_>, owner: u32) -> Result<(), Errno> {
    fchown(fd, Some(Uid::from_raw(owner)), None)
}

/// Sets the owning group of an open entry.
pub fn set_group(fd: BorrowedFd<'_>, group: u32) -> Result<(), Errno> {
    fchown(fd, None, Some(Gid::from_raw(group)))
}

/// Copies the user-defined attributes and the access control list of a file.
pub fn copy_attributes(old: BorrowedFd<'_>, new: BorrowedFd<'_>) -> Result<(), Errno> {
    copy_all(old, new, |name| name == ACL || name.starts_with(TAG))
}

/// Copies the user-defined attributes and the security labels of an entry.
pub fn copy_labels(old: BorrowedFd<'_>, new: BorrowedFd<'_>) -> Result<(), Errno> {
    copy_all(old, new, |name| name.starts_with(TAG) || LABELS.contains(&name))
}

/// Gives a directory exactly the access control lists of another one.
pub fn copy_access_lists(old: BorrowedFd<'_>, new: BorrowedFd<'_>) -> Result<(), Errno> {
    copy(old, new, DEFAULT_ACL).and_then(|()| copy(old, new, ACL))
}

/// Copies as many of the selected attributes as possible, and returns the first error.
fn copy_all(old: BorrowedFd<'_>, new: BorrowedFd<'_>, selects: impl Fn(&[u8]) -> bool) -> Result<(), Errno> {
    let mut names = vec![0; MAX];
    let len = match flistxattr(old, &mut names[..]) {
        Ok(0) | Err(Errno::NOTSUP) => return Ok(()),
        len => len?,
    };
    let mut result = Ok(());
    for name in names[..len].split(|byte| *byte == 0).filter(|name| selects(name)) {
        result = result.and(copy(old, new, name));
    }
    result
}

fn copy(old: BorrowedFd<'_>, new: BorrowedFd<'_>, name: &[u8]) -> Result<(), Errno> {
    match read(old, name)? {
        value if value == read(new, name)? => Ok(()),
        Some(value) => fsetxattr(new, name, &value, XattrFlags::empty()),
        None => fremovexattr(new, name),
    }
}

fn read(fd: BorrowedFd<'_>, name: &[u8]) -> Result<Option<Vec<u8>>, Errno> {
    let mut value = vec![0; MAX];
    match fgetxattr(fd, name, &mut value[..]) {
        Err(Errno::NODATA | Errno::NOTSUP | Errno::NOSYS) => Ok(None),
        len => Ok(Some(value[..len?].to_vec())),
    }
}
