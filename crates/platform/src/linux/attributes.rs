//! Extended attributes.

use std::os::fd::BorrowedFd;

use rustix::fs::{XattrFlags, fgetxattr, flistxattr, fsetxattr};
use rustix::io::Errno;

/// The maximum size of all names, and of one value, in bytes; the kernel's limit.
const MAX: usize = 64 << 10;
/// The attribute that contains the access control list.
const ACL: &[u8] = b"system.posix_acl_access";
/// The prefix of user-defined attributes.
const TAG: &[u8] = b"user.";

/// Copies the user-defined attributes and the access control list of a file.
pub fn copy_attributes(old: BorrowedFd<'_>, new: BorrowedFd<'_>) -> Result<(), Errno> {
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
