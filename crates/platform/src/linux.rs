//! The Linux back end.

pub(crate) mod acl;
pub(crate) mod attributes;
pub(crate) mod clock;
pub(crate) mod fs;
pub(crate) mod locks;
pub(crate) mod mounts;
pub(crate) mod net;
pub(crate) mod process;
pub(crate) mod route;
pub(crate) mod socket_owner;
pub(crate) mod terminal;
pub(crate) mod users;
pub(crate) mod volume;
pub(crate) mod watch;

use std::os::fd::{AsFd, AsRawFd as _};

pub use rustix::io::Errno;

pub(crate) mod ext {
    pub use std::os::fd::{AsFd, BorrowedFd, OwnedFd};
    pub use std::os::unix::ffi::{OsStrExt, OsStringExt};
    pub use std::os::unix::fs::{
        DirBuilderExt, FileExt, FileTypeExt, MetadataExt, OpenOptionsExt, PermissionsExt, chown, symlink,
    };
    pub use std::os::unix::process::CommandExt;
}

/// Returns a path that leads to an open file, even if it has no name.
fn path_of(file: impl AsFd) -> String {
    format!("/proc/self/fd/{}", file.as_fd().as_raw_fd())
}
