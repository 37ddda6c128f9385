//! The operating system interface of p2p-sync. The other crates make no system-specific call themselves.
//!
//! Each public module defines its portable types and lists the items that a back end must supply. Linux is the only back end;
//! `docs/internals/platform.md` describes what a port needs.

#[cfg(target_os = "linux")]
mod linux;
#[cfg(target_os = "linux")]
use linux as sys;

#[cfg(not(target_os = "linux"))]
compile_error!("p2p-sync has no back end for this system; see docs/internals/platform.md");

pub mod fs;
pub mod locks;

pub use sys::Errno;

pub mod acl {
    //! Access control lists, for permissions that modes cannot express.
    pub use crate::sys::acl::{names, set_permissions, share};
}

pub mod clock {
    //! Clocks that the standard library lacks.
    pub use crate::sys::clock::{boot_id, since_boot, thread_time};
}

pub mod ext {
    //! Extensions of standard types: paths as bytes, open handles, positioned IO, modes, inodes and process groups.
    pub use crate::sys::ext::{
        AsFd, BorrowedFd, CommandExt, DirBuilderExt, FileExt, FileTypeExt, MetadataExt, OpenOptionsExt,
        OsStrExt, OsStringExt, OwnedFd, PermissionsExt, chown, symlink,
    };
}

pub mod mounts {
    //! The table of mounted file systems.
    pub use crate::sys::mounts::{MountTable, Mounts, private_dir_above};
}

pub mod net {
    //! Socket options, local sockets, and the kernel's socket and routing tables.
    pub use crate::sys::net::{
        LocalListener, PortClaim, has_listener, is_writable, keep_across_exec, limit_unsent, listen_locally,
        set_keepalive, set_user_timeout, take_passed_listener,
    };
    pub use crate::sys::route::default_router;
    pub use crate::sys::socket_owner::socket_owner;
}

pub mod process {
    //! This process, its children, and other processes.
    pub use crate::sys::process::{
        FILE_TOO_LARGE_SIGNAL, Process, deleted_current_dir, host_name, is_hangup_ignored, is_open_elsewhere,
        kill_group, name_of, open_below, open_file_below, open_files_of, open_for_writing,
        set_thread_priority, set_umask, unshare_umask, wait_for_exit,
    };
}

pub mod terminal {
    //! Terminals and pipes.
    pub use crate::sys::terminal::{HiddenInput, has_terminal, is_reader_gone, size};
}

pub mod users {
    //! Users and groups.
    pub use crate::sys::users::{group_id, groups_of, real_ids, user_id, user_name};
}

pub mod watch {
    //! Notifications of file system changes. Directory events have the portable types of `notify`.
    pub use crate::sys::watch::{
        DirWatcher, INSTANCE_LIMIT, Mark, OpenWatch, OpenWatchSet, ReleaseWatch, WATCH_LIMIT,
    };
}
