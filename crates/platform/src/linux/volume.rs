//! The type and capacity of file systems.

use std::os::fd::AsFd;
use std::path::Path;

use rustix::fs::{StatVfs, StatVfsMountFlags};
use rustix::io::Errno;

use crate::fs::{Space, Traits};

/// `statfs` numbers of file systems whose files can be changed without this kernel: on a server, by another machine, or beneath
/// the mount.
const SHARED: [u32; 15] = [
    FUSE,
    0x6969,      // NFS
    0xff53_4d42, // CIFS
    0xfe53_4d42, // SMB 2 and later
    0x517b,      // SMB
    0x0102_1997, // 9P
    0x786f_4256, // VirtualBox
    0x00c3_6400, // Ceph
    0x0bd0_0bd0, // Lustre
    0x5346_414f, // AFS
    0x6b41_4653, // AFS of the kernel
    0x7375_7245, // Coda
    0x0116_1970, // GFS2
    0x7461_636f, // OCFS2
    0xbacb_acbc, // VMware
];
/// File systems served by user programs, including virtiofs.
const FUSE: u32 = 0x6573_5546;
/// `statfs` numbers of file systems whose inode numbers may change after a mount, or when the kernel has evicted a file from its
/// cache.
const RENUMBERED: [u32; 7] = [
    FUSE,
    0x4d44,      // FAT
    0x2011_bab0, // exFAT
    0xff53_4d42, // CIFS
    0xfe53_4d42, // SMB 2 and later
    0x517b,      // SMB
    0x786f_4256, // VirtualBox
];
/// File systems whose open files are all known to this kernel: ext4, XFS, Btrfs, ZFS, F2FS, bcachefs, tmpfs and overlayfs.
const LOCAL: [u32; 8] = [
    0xef53,
    0x5846_5342,
    0x9123_683e,
    0x2fc1_2fc1,
    0xf2f5_2010,
    0xca45_1a4e,
    0x0102_1994,
    0x794c_7630,
];

/// Returns the type number of an open file's file system; 0 if it is not available.
pub fn kind(file: impl AsFd) -> u32 {
    // The numbers have 32 bits, whatever the kernel's type for them is.
    rustix::fs::fstatfs(file).map_or(0, |stat| stat.f_type as u32)
}

/// Returns the properties of the file systems with a type number.
#[must_use]
pub fn traits(kind: u32) -> Traits {
    Traits {
        is_shared: SHARED.contains(&kind),
        has_link_times: kind != FUSE,
        keeps_inodes: !RENUMBERED.contains(&kind),
        tracks_open_files: LOCAL.contains(&kind),
        uploads_late: kind == FUSE,
    }
}

/// Returns the capacity of an open file's file system.
pub fn space(file: impl AsFd) -> Result<Space, Errno> {
    Ok(space_of(&rustix::fs::fstatvfs(file)?))
}

/// Returns the capacity of a path's file system.
pub fn space_at(path: &Path) -> Result<Space, Errno> {
    Ok(space_of(&rustix::fs::statvfs(path)?))
}

fn space_of(stat: &StatVfs) -> Space {
    let bytes = |blocks: u64| blocks.saturating_mul(stat.f_frsize);
    Space {
        total: bytes(stat.f_blocks),
        free: bytes(stat.f_bfree),
        available: bytes(stat.f_bavail),
        is_read_only: stat.f_flag.contains(StatVfsMountFlags::RDONLY),
        is_out_of_inodes: stat.f_files > 0 && stat.f_favail == 0,
    }
}
