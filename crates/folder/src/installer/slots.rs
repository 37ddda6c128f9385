//! The daemon's own directories in the folder: `tmp` (verified contents and install slots), `versions` (replaced files) and
//! `conflicts` (conflict copies that cannot be placed beside their path).

use std::io::{self, Seek as _, Write as _};
use std::ops::Range;
use std::sync::Arc;
use std::time::{SystemTime, UNIX_EPOCH};

use p2p_sync_core::content::CHUNK_SIZE;
use p2p_sync_core::rel_path::OWN_DIR;
use p2p_sync_platform::Errno;
use p2p_sync_platform::ext::{BorrowedFd, OsStrExt};
use p2p_sync_platform::fs::{Mode, OFlags, RenameFlags, clone_file, next_data, next_hole, stat};

use super::versions::{Kept, versions_path};
use crate::own_dir;
use crate::vfs::{Handle, PathError, ROOT_ID, ROOT_ID_LEN, Root, lstat_at};
use crate::work_dir::{WorkDir, make_dir};

/// The length in bytes that every file system accepts for a name; eCryptfs, which encrypts names, allows no more.
pub(super) const SHORT_NAME: usize = 143;
/// The file that makes git ignore a directory.
const GIT_IGNORE: &str = ".gitignore";

/// The daemon's own directories, kept open.
#[derive(Debug)]
pub(super) struct OwnDirs {
    pub(super) tmp: WorkDir,
    pub(super) kept: Arc<Kept>,
}

impl OwnDirs {
    /// Opens the directories, and creates missing ones and the root id.
    pub(super) fn open(root: &Root) -> Result<Self, PathError> {
        let own_path = own_dir::resolve(root.path(), std::ffi::OsStr::from_bytes(OWN_DIR));
        let own = make_dir(root.own_parent(), OWN_DIR).map_err(PathError::of("make", &own_path))?;
        let own = Arc::new(own);
        let make = |name| WorkDir::open(&own, name).map_err(PathError::of("make", own_path.join(name)));
        let versions = make("versions")?;
        let versions_path = versions_path(root.path());
        let kept =
            Kept::open(versions_path.clone(), versions).map_err(PathError::of("read", versions_path))?;
        let dirs = Self {
            tmp: make("tmp")?,
            kept: Arc::new(kept),
        };
        make("conflicts")?;
        make_git_ignore(&own).map_err(PathError::of("write", own_path.join(GIT_IGNORE)))?;
        make_root_id(&own).map_err(PathError::of("write", own_path.join(ROOT_ID)))?;
        root.own_parent()
            .sync_if_it_can()
            .map_err(PathError::of("sync", root.path()))?;
        Ok(dirs)
    }
}

/// Creates a directory in the user's part of the folder. It must have its final mode at once, because the scan after a crash
/// would take another mode for an edit; the daemon therefore runs with an empty umask. Only permission bits are passed: the
/// set-group bit is inherited from the parent directory, `mkdir` sets no other, and a sandbox may refuse a call that names it.
pub(super) fn new_dir(dir: &Handle, name: &[u8], mode: Mode) -> Result<(), Errno> {
    dir.make_dir(name, mode & (Mode::RWXU | Mode::RWXG | Mode::RWXO))
}

/// Makes git ignore the directory, which it would otherwise add to commits and remove with `git clean` or `git stash -u`.
fn make_git_ignore(own: &Handle) -> io::Result<()> {
    match own.open(GIT_IGNORE, OFlags::WRONLY | OFlags::CREATE | OFlags::EXCL) {
        Ok(file) => (&file).write_all(b"*\n"),
        Err(Errno::EXIST) => Ok(()),
        Err(e) => Err(e.into()),
    }
}

fn make_root_id(own: &Handle) -> io::Result<()> {
    if lstat_at(own, ROOT_ID.as_bytes())?.is_some() {
        return Ok(());
    }
    let mut id = [0; ROOT_ID_LEN / 2];
    own.random(&mut id).map_err(io::Error::other)?;
    let text = data_encoding::HEXLOWER.encode(&id) + "\n";
    let new = "root-id.new";
    let file = own.open(new, OFlags::WRONLY | OFlags::CREATE | OFlags::TRUNC)?;
    (&file).write_all(text.as_bytes())?;
    file.sync()?;
    own.rename(new, own, ROOT_ID)?;
    Ok(own.sync_if_it_can()?)
}

/// Renames without ever replacing; on file systems that do not support this, links and unlinks.
pub(super) fn rename_new(from: &Handle, old: &[u8], to: &Handle, new: &[u8]) -> Result<(), Errno> {
    match from.rename_with(old, to, new, RenameFlags::NOREPLACE) {
        Err(Errno::INVAL | Errno::NOSYS | Errno::NOTSUP) => rename_plainly(from, old, to, new),
        other => other,
    }
}

/// Renames without replacing on a file system that has no such operation. A hard link is created only if the name is free. But
/// directories cannot have hard links, some file systems have none at all, and on some (`sshfs`, `mergerfs`) the link has another
/// inode number, by which the file could not be recognised. In these cases, a file that another program creates in the same
/// instant may be replaced.
fn rename_plainly(from: &Handle, old: &[u8], to: &Handle, new: &[u8]) -> Result<(), Errno> {
    let inode = |dir: &Handle, name| Ok(dir.stat_at(name)?.ino);
    let known = inode(from, old)?;
    match from.add_name(old, to, new) {
        Ok(()) if inode(to, new) == Ok(known) => return from.remove(old),
        Ok(()) => to.remove(new)?,
        Err(Errno::PERM | Errno::NOTSUP | Errno::NOSYS | Errno::MLINK) => {}
        Err(e) => return Err(e),
    }
    match inode(to, new) {
        Err(Errno::NOENT) => from.rename(old, to, new),
        Ok(_) => Err(Errno::EXIST),
        Err(e) => Err(e),
    }
}

/// Returns the first `max` bytes of a name at most, without splitting a UTF-8 character, because some file systems accept only
/// valid text.
pub(super) fn cut(name: &[u8], max: usize) -> &[u8] {
    let mut end = max.min(name.len());
    while end < name.len() && end > 0 && name[end] & 0xc0 == 0x80 {
        end -= 1;
    }
    &name[..end]
}

/// Copies a file to a new name in `tmp`. Shares its blocks where the file system supports it; otherwise checks for space
/// with `room`, and preserves holes.
pub(super) fn copy(
    tmp: &Handle,
    from: &Handle,
    to: &str,
    room: impl FnOnce(u64) -> io::Result<()>,
) -> io::Result<Handle> {
    let to = create(tmp, to)?;
    let shared = to.kernel().zip(from.kernel());
    if shared.is_none_or(|(to, from)| clone_file(to, from).is_err()) {
        let data = data_ranges(from)?;
        room(data.iter().map(|range| range.end - range.start).sum())?;
        copy_data(from, &to, &data)?;
    }
    Ok(to)
}

fn data_ranges(from: &Handle) -> io::Result<Vec<Range<u64>>> {
    let size = from.stat()?.size;
    // A source tree has thousands of small equal files without holes, which must not cost a flush each.
    if size < CHUNK_SIZE && !kernel(from).and_then(stat).is_ok_and(|it| it.allocated < size) {
        return Ok(std::iter::once(0..size).collect());
    }
    // ZFS before 2.2.2 reports recently written data as a hole.
    from.sync_data()?;
    let (mut at, mut ranges) = (0, Vec::new());
    while at < size {
        let start = match kernel(from).and_then(|file| next_data(file, at)) {
            Ok(start) => start,
            // Only a hole is left.
            Err(Errno::NXIO) => break,
            // This file system does not report holes.
            Err(Errno::INVAL | Errno::NOTSUP) => at,
            Err(e) => return Err(e.into()),
        };
        at = kernel(from)
            .and_then(|file| next_hole(file, start))
            .unwrap_or(size);
        ranges.push(start..at);
    }
    Ok(ranges)
}

fn copy_data(mut from: &Handle, mut to: &Handle, ranges: &[Range<u64>]) -> io::Result<()> {
    for range in ranges {
        from.seek(io::SeekFrom::Start(range.start))?;
        to.seek(io::SeekFrom::Start(range.start))?;
        io::copy(&mut io::Read::take(from, range.end - range.start), &mut to)?;
    }
    Ok(to.truncate(from.stat()?.size)?)
}

/// Returns the descriptor for finding data and holes, which only the kernel can report.
fn kernel(file: &Handle) -> Result<BorrowedFd<'_>, Errno> {
    file.kernel().ok_or(Errno::NOTSUP)
}

/// Creates an empty file in `tmp`.
pub(super) fn create(tmp: &Handle, name: &str) -> io::Result<Handle> {
    Ok(tmp.open(name, OFlags::RDWR | OFlags::CREATE | OFlags::EXCL)?)
}

/// Returns the UTC day as `yyyymmdd`.
pub(super) fn day_name(now: SystemTime) -> String {
    let (y, m, d, _) = civil(now);
    format!("{y:04}{m:02}{d:02}")
}

/// Returns the UTC time as `yyyymmdd-hhmmss`.
pub(super) fn stamp(now: SystemTime) -> String {
    let (y, m, d, s) = civil(now);
    format!(
        "{y:04}{m:02}{d:02}-{:02}{:02}{:02}",
        s / 3600,
        s / 60 % 60,
        s % 60
    )
}

/// Returns year, month, day and second of the day; see Howard Hinnant, "chrono-compatible low-level date algorithms".
fn civil(now: SystemTime) -> (u64, u64, u64, u64) {
    let secs = now.duration_since(UNIX_EPOCH).map_or(0, |d| d.as_secs());
    let days = secs / 86_400 + 719_468;
    let (era, of_era) = (days / 146_097, days % 146_097);
    let year = (of_era - of_era / 1460 + of_era / 36_524 - of_era / 146_096) / 365;
    let of_year = of_era - (365 * year + year / 4 - year / 100);
    let shifted = (5 * of_year + 2) / 153;
    let day = of_year - (153 * shifted + 2) / 5 + 1;
    let month = if shifted < 10 { shifted + 3 } else { shifted - 9 };
    (
        year + era * 400 + u64::from(month <= 2),
        month,
        day,
        secs % 86_400,
    )
}

#[cfg(test)]
mod tests {
    use std::fs::File;
    use std::os::unix::fs::{FileExt, MetadataExt};
    use std::time::Duration;

    use super::*;

    #[test]
    fn a_copy_has_the_same_bytes_and_holes() {
        check_copy(64 << 20, &[5 << 20, 40 << 20]);
        check_copy(250_000, &[]);
        check_copy(4, &[0]);
    }

    fn check_copy(size: u64, data: &[u64]) {
        let dir = tempfile::tempdir().unwrap();
        let tmp = Handle::from(File::open(dir.path()).unwrap());
        let from = create(&tmp, "from").unwrap().into_file().unwrap();
        from.set_len(size).unwrap();
        for &at in data {
            from.write_all_at(b"data", at).unwrap();
        }
        let copied = copy(&tmp, &tmp.open_file("from").unwrap(), "to", |_| Ok(())).unwrap();
        let read = |name: &str| std::fs::read(dir.path().join(name)).unwrap();
        assert!(read("from") == read("to"));
        let blocks = |file: &File| file.metadata().unwrap().blocks();
        assert!(
            blocks(&copied.into_file().unwrap()) <= blocks(&from),
            "it has no holes"
        );
    }

    #[test]
    fn without_a_way_to_spare_what_is_there_files_and_directories_are_renamed_all_the_same() {
        let dir = tempfile::tempdir().unwrap();
        let at = Handle::from(File::open(dir.path()).unwrap());
        let path = |name: &str| dir.path().join(name);
        std::fs::write(path("file"), "text").unwrap();
        std::fs::create_dir(path("dir")).unwrap();
        for name in ["file", "dir"] {
            let inode = std::fs::metadata(path(name)).unwrap().ino();
            rename_plainly(&at, name.as_bytes(), &at, b"new").unwrap();
            assert!(!path(name).exists());
            assert_eq!(std::fs::metadata(path("new")).unwrap().ino(), inode);
            std::fs::write(path("other"), "stays").unwrap();
            let taken = rename_plainly(&at, b"new", &at, b"other");
            assert_eq!(taken, Err(Errno::EXIST));
            assert_eq!(std::fs::read(path("other")).unwrap(), b"stays");
            std::fs::rename(path("new"), path("done")).unwrap();
            if name == "file" {
                std::fs::remove_file(path("done")).unwrap();
            }
        }
    }

    #[test]
    fn a_new_directory_has_its_mode_at_once() {
        let dir = tempfile::tempdir().unwrap();
        let parent = Handle::from(File::open(dir.path()).unwrap());
        for mode in [0o700, 0o750, 0o755] {
            let name = format!("{mode:o}");
            new_dir(&parent, name.as_bytes(), Mode::from_raw_mode(mode)).unwrap();
            let made = std::fs::metadata(dir.path().join(&name)).unwrap().mode();
            assert_eq!(made & 0o777, mode);
        }
    }

    #[test]
    fn days_are_named_by_the_calendar() {
        for (secs, day) in [
            (0, "19700101-000000"),
            (951_782_400, "20000229-000000"),
            (1_795_355_999, "20261122-135959"),
            (4_107_542_399, "21000228-235959"),
        ] {
            assert_eq!(stamp(UNIX_EPOCH + Duration::from_secs(secs)), day);
        }
    }
}
