//! Files and directories.

use std::fs::{File, OpenOptions};
use std::io;
use std::num::NonZeroU64;
use std::os::fd::{AsFd, BorrowedFd, OwnedFd};
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::Path;

use rustix::fs::{
    Advice, Dir, FallocateFlags, ResolveFlags, SeekFrom, StatxAttributes, StatxFlags, Timespec, Timestamps,
};
pub use rustix::fs::{AtFlags, Mode, OFlags, RenameFlags, Stat as RawStat};
use rustix::io::Errno;

use crate::fs::{Birth, DirEntry, FileType, Status};

/// The maximum number of attempts for an `openat2` that concurrent renames interrupt (EAGAIN).
const RESOLVE_TRIES: u32 = 64;
/// A second in nanoseconds.
const SECOND: i64 = 1_000_000_000;

/// Opens a directory, following links.
pub fn open_dir(path: &Path) -> Result<OwnedFd, Errno> {
    rustix::fs::open(
        path,
        OFlags::RDONLY | OFlags::DIRECTORY | OFlags::CLOEXEC,
        Mode::empty(),
    )
}

/// Opens a file for reading; never blocks on a FIFO, and fails if the last component is a link.
pub fn open_unfollowed(path: &Path) -> io::Result<File> {
    let flags = (OFlags::NOFOLLOW | OFlags::NONBLOCK).bits().cast_signed();
    OpenOptions::new().read(true).custom_flags(flags).open(path)
}

/// Opens or creates a name with exactly these flags.
pub fn open_at(dir: impl AsFd, name: impl AsRef<[u8]>, flags: OFlags, mode: Mode) -> Result<OwnedFd, Errno> {
    rustix::fs::openat(dir, name.as_ref(), flags, mode)
}

/// Opens a relative path without following a link, leaving the directory or entering a mount. [`Errno::NOSYS`] makes the caller
/// open one component at a time.
pub fn open_beneath(dir: BorrowedFd<'_>, piece: &[u8], flags: OFlags) -> Result<OwnedFd, Errno> {
    let flags = flags | OFlags::CLOEXEC | OFlags::NOFOLLOW;
    let resolve = ResolveFlags::BENEATH
        | ResolveFlags::NO_SYMLINKS
        | ResolveFlags::NO_MAGICLINKS
        | ResolveFlags::NO_XDEV;
    for _ in 0..RESOLVE_TRIES {
        match rustix::fs::openat2(dir, piece, flags, Mode::empty(), resolve) {
            Err(Errno::AGAIN | Errno::INTR) => {}
            other => return other,
        }
    }
    Err(Errno::AGAIN)
}

/// Opens a file for reading that was opened with [`OFlags::PATH`] and has this mode, after granting its owner read permission.
pub fn open_for_owner(pinned: impl AsFd, mode: Mode) -> Result<OwnedFd, Errno> {
    let link = super::path_of(&pinned);
    rustix::fs::chmod(&link, mode | Mode::RUSR)?;
    rustix::fs::open(
        &link,
        OFlags::RDONLY | OFlags::NONBLOCK | OFlags::CLOEXEC,
        Mode::empty(),
    )
}

/// Returns the status of an open file.
pub fn stat(file: impl AsFd) -> Result<Status, Errno> {
    Ok(status_of(&rustix::fs::fstat(file)?))
}

/// Returns the status of a name.
pub fn stat_at(dir: impl AsFd, name: &[u8]) -> Result<Status, Errno> {
    Ok(status_of(&raw_stat_at(dir, name)?))
}

/// Returns the status of a path, following links.
pub fn stat_path(path: &Path) -> Result<Status, Errno> {
    Ok(status_of(&rustix::fs::stat(path)?))
}

/// Like [`stat_at`], in the system's own format.
pub fn raw_stat_at(dir: impl AsFd, name: &[u8]) -> Result<RawStat, Errno> {
    rustix::fs::statat(dir, name, AtFlags::SYMLINK_NOFOLLOW)
}

/// Converts a status from the system's own format.
#[allow(clippy::useless_conversion, reason = "some machines count names with 32 bits")]
#[must_use]
pub fn status_of(stat: &RawStat) -> Status {
    Status {
        dev: stat.st_dev,
        ino: stat.st_ino,
        links: u64::from(stat.st_nlink),
        mode: stat.st_mode,
        size: u64::try_from(stat.st_size).unwrap_or(0),
        allocated: u64::try_from(stat.st_blocks).unwrap_or(0).saturating_mul(512),
        mtime_ns: nanos(stat.st_mtime, stat.st_mtime_nsec),
        ctime_ns: nanos(stat.st_ctime, stat.st_ctime_nsec),
    }
}

/// Returns the identity of a path, following links; `None` where the file system has no creation times.
#[must_use]
pub fn birth(path: &Path) -> Option<Birth> {
    let flags = StatxFlags::INO | StatxFlags::BTIME;
    let stat = rustix::fs::statx(rustix::fs::CWD, path, AtFlags::empty(), flags).ok()?;
    let has_birth = StatxFlags::from_bits_retain(stat.stx_mask).contains(StatxFlags::BTIME);
    has_birth.then_some(Birth {
        ino: stat.stx_ino,
        secs: stat.stx_btime.tv_sec,
        nanos: stat.stx_btime.tv_nsec,
    })
}

/// Returns the creation time of a name in nanoseconds since 1970; `None` where the file system has no creation times.
pub fn birth_ns_at(dir: impl AsFd, name: &[u8]) -> Option<i64> {
    let stat = rustix::fs::statx(dir, name, AtFlags::SYMLINK_NOFOLLOW, StatxFlags::BTIME).ok()?;
    let has_birth = StatxFlags::from_bits_retain(stat.stx_mask).contains(StatxFlags::BTIME);
    has_birth.then(|| nanos(stat.stx_btime.tv_sec, stat.stx_btime.tv_nsec))
}

/// Returns whether the file system encrypts an open file or directory.
pub fn is_encrypted(file: impl AsFd) -> bool {
    let flags = AtFlags::EMPTY_PATH | AtFlags::STATX_DONT_SYNC;
    let stat = rustix::fs::statx(file, "", flags, StatxFlags::empty());
    stat.is_ok_and(|stat| stat.stx_attributes.contains(StatxAttributes::ENCRYPTED))
}

/// Lists a directory, without `.` and `..`.
pub fn entries(dir: impl AsFd) -> Result<impl Iterator<Item = Result<DirEntry, Errno>>, Errno> {
    let entries = Dir::read_from(dir)?.map(|entry| {
        entry.map(|entry| DirEntry {
            name: entry.file_name().to_bytes().to_vec(),
            file_type: match entry.file_type() {
                rustix::fs::FileType::Unknown => None,
                known => Some(FileType::from_raw_mode(known.as_raw_mode())),
            },
        })
    });
    Ok(entries.filter(|entry| {
        !entry
            .as_ref()
            .is_ok_and(|entry| entry.name == b"." || entry.name == b"..")
    }))
}

/// Truncates a file, or extends it with zeros.
pub fn truncate(file: impl AsFd, len: u64) -> Result<(), Errno> {
    rustix::fs::ftruncate(file, len)
}

/// Makes a file, or the names in a directory, durable.
pub fn sync(file: impl AsFd) -> Result<(), Errno> {
    rustix::fs::fsync(file)
}

/// Makes the contents of a file durable.
pub fn sync_data(file: impl AsFd) -> Result<(), Errno> {
    rustix::fs::fdatasync(file)
}

/// Makes the whole file system of an open file durable.
pub fn sync_file_system(file: impl AsFd) -> Result<(), Errno> {
    rustix::fs::syncfs(file)
}

/// Creates a directory.
pub fn make_dir(dir: impl AsFd, name: &[u8], mode: Mode) -> Result<(), Errno> {
    rustix::fs::mkdirat(dir, name, mode)
}

/// Creates a symbolic link.
pub fn make_link(dir: impl AsFd, name: &[u8], target: &[u8]) -> Result<(), Errno> {
    rustix::fs::symlinkat(target, dir, name)
}

/// Returns the target of a symbolic link.
pub fn read_link(dir: impl AsFd, name: &[u8]) -> Result<Vec<u8>, Errno> {
    Ok(rustix::fs::readlinkat(dir, name, Vec::new())?.into_bytes())
}

/// Renames an entry atomically. Without flags it replaces the target; [`Errno::INVAL`] means that a flag is not supported.
pub fn rename(
    from: impl AsFd,
    name: impl AsRef<[u8]>,
    to: impl AsFd,
    new: impl AsRef<[u8]>,
    flags: RenameFlags,
) -> Result<(), Errno> {
    if flags.is_empty() {
        rustix::fs::renameat(from, name.as_ref(), to, new.as_ref())
    } else {
        rustix::fs::renameat_with(from, name.as_ref(), to, new.as_ref(), flags)
    }
}

/// Creates a hard link.
pub fn hard_link(from: impl AsFd, name: &[u8], to: impl AsFd, new: &[u8]) -> Result<(), Errno> {
    rustix::fs::linkat(from, name, to, new, AtFlags::empty())
}

/// Removes a name; with [`AtFlags::REMOVEDIR`], an empty directory.
pub fn remove(dir: impl AsFd, name: impl AsRef<[u8]>, flags: AtFlags) -> Result<(), Errno> {
    rustix::fs::unlinkat(dir, name.as_ref(), flags)
}

/// Sets the permissions.
pub fn set_mode(file: impl AsFd, mode: Mode) -> Result<(), Errno> {
    rustix::fs::fchmod(file, mode)
}

/// Sets the modification time in nanoseconds since 1970, and keeps the access time.
pub fn set_time(file: impl AsFd, mtime_ns: i64) -> Result<(), Errno> {
    rustix::fs::futimens(&file, &times(&rustix::fs::fstat(&file)?, mtime_ns))
}

/// Like [`set_time`], for a symbolic link.
pub fn set_link_time(dir: impl AsFd, name: &[u8], mtime_ns: i64) -> Result<(), Errno> {
    let link = raw_stat_at(&dir, name)?;
    rustix::fs::utimensat(dir, name, &times(&link, mtime_ns), AtFlags::SYMLINK_NOFOLLOW)
}

/// Makes `to` share the blocks of `from`, where the file system supports it.
pub fn clone_file(to: impl AsFd, from: impl AsFd) -> Result<(), Errno> {
    rustix::fs::ioctl_ficlone(to, from)
}

/// Seeks to the first data at or after an offset. [`Errno::NXIO`] means that only a hole is left.
pub fn next_data(file: impl AsFd, at: u64) -> Result<u64, Errno> {
    rustix::fs::seek(file, SeekFrom::Data(at))
}

/// Seeks to the first hole at or after an offset; the end of the file counts as one.
pub fn next_hole(file: impl AsFd, at: u64) -> Result<u64, Errno> {
    rustix::fs::seek(file, SeekFrom::Hole(at))
}

/// Deallocates a range, which then reads as zeros. The length of the file stays.
pub fn punch_hole(file: impl AsFd, offset: u64, len: u64) -> Result<(), Errno> {
    rustix::fs::fallocate(
        file,
        FallocateFlags::PUNCH_HOLE | FallocateFlags::KEEP_SIZE,
        offset,
        len,
    )
}

/// Drops the clean pages of a range from the page cache, and starts writing the dirty ones. `None` extends to the end.
pub fn evict(file: impl AsFd, offset: u64, len: Option<NonZeroU64>) -> Result<(), Errno> {
    rustix::fs::fadvise(file, offset, len, Advice::DontNeed)
}

fn nanos(secs: i64, nanos: impl TryInto<i64>) -> i64 {
    secs.saturating_mul(1_000_000_000)
        .saturating_add(nanos.try_into().unwrap_or(0))
}

/// Returns the times to set so that a file keeps its access time. It is passed explicitly instead of omitted, because FUSE file
/// systems with libfuse 2 (`exfat-fuse`, `bindfs`) receive either both times or none, and the call succeeds in either case.
#[allow(clippy::useless_conversion, reason = "some machines have other types")]
fn times(now: &RawStat, mtime_ns: i64) -> Timestamps {
    let timespec = |ns: i64| Timespec {
        tv_sec: ns.div_euclid(SECOND),
        tv_nsec: ns.rem_euclid(SECOND),
    };
    Timestamps {
        last_access: timespec(nanos(now.st_atime, now.st_atime_nsec)),
        last_modification: timespec(mtime_ns),
    }
}
