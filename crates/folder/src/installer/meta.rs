//! Modes and times of installed entries.

use p2p_sync_core::tree::{Entry, Fingerprint};
use p2p_sync_platform::Errno;
use p2p_sync_platform::fs::Mode;

use crate::acl;
use crate::vfs::times::SECOND;
use crate::vfs::{Handle, Modes, is_dir_fingerprint};

/// The owner's execute bit.
const OWNER_EXEC: u32 = 0o100;
const WRITE: u32 = 0o222;
/// The mode bits other than the permissions. Directories inherit the set-group bit from their parent.
const BEYOND: Mode = Mode::SUID.union(Mode::SGID).union(Mode::SVTX);

/// Returns the mode of a file with these permission bits in its entry.
pub(super) const fn file_mode(modes: Modes, mode: u32) -> Mode {
    let bits = match modes {
        Modes::Full => mode & 0o777,
        Modes::Exec if mode & OWNER_EXEC != 0 => 0o770,
        Modes::Exec => 0o660,
    };
    Mode::from_raw_mode(bits)
}

/// Returns the mode of a directory. Its owner can always read it, or it could not be scanned.
pub(super) const fn dir_mode(modes: Modes, mode: u32) -> Mode {
    let bits = match modes {
        Modes::Full => mode & 0o777 | 0o500,
        Modes::Exec => 0o2770,
    };
    Mode::from_raw_mode(bits)
}

/// Returns the new mode of a file that has mode `old` and whose entry has `mode`.
pub(super) const fn changed_mode(modes: Modes, old: u32, mode: u32) -> Mode {
    // The owner and the group get back what a lock has removed.
    let old = if old & WRITE == 0 && mode & WRITE != 0 {
        old | (old & 0o440) >> 1
    } else {
        old
    };
    let bits = match modes {
        Modes::Full => mode & 0o777,
        Modes::Exec if (old ^ mode) & OWNER_EXEC == 0 => old & 0o777,
        Modes::Exec if mode & OWNER_EXEC != 0 => old & 0o777 | 0o110,
        Modes::Exec => old & 0o777 & !0o111,
    };
    Mode::from_raw_mode(bits)
}

/// Removes the write permissions if a file is locked.
pub(super) const fn with_lock(mode: Mode, is_locked: bool) -> Mode {
    if is_locked {
        Mode::from_raw_mode(mode.as_raw_mode() & !WRITE)
    } else {
        mode
    }
}

/// Returns whether a new mode differs from the old one only in that all write permissions are removed.
pub(super) fn only_takes_write(old: u32, new: Mode) -> bool {
    let (old, new) = (old & 0o777, new.as_raw_mode());
    old != new && old & !0o222 == new
}

/// Sets the mode and times of an open file. Attributes that the file system cannot store, or that belong to another user, are
/// left unchanged: the scanner takes them from the ledger.
pub(super) fn set_file(file: &Handle, mode: Mode, mtime_ns: i64) -> Result<(), Errno> {
    file.set_mode(mode).or_else(cannot_keep)?;
    set_time(file, mtime_ns)
}

/// Sets the times of an open entry, if the file system can store them.
pub(super) fn set_time(file: &Handle, mtime_ns: i64) -> Result<(), Errno> {
    file.set_time(mtime_ns).or_else(cannot_keep)
}

/// Sets the times of a link by its name.
pub(super) fn set_link(dir: &Handle, name: &[u8], mtime_ns: i64) -> Result<(), Errno> {
    dir.set_link_time(name, mtime_ns).or_else(cannot_keep)
}

/// Sets the mode of an open directory, if the file system can store it.
pub(super) fn set_dir(dir: &Handle, mode: Mode) -> Result<(), Errno> {
    set_dir_strictly(dir, mode).or_else(cannot_keep)
}

/// Sets the permissions of an open directory, and preserves its other bits. Makes no call if nothing changes: a sandbox
/// (`RestrictSUIDSGID=`) refuses every call that names the set-group bit.
pub(super) fn set_dir_strictly(dir: &Handle, mode: Mode) -> Result<(), Errno> {
    let now = Mode::from_raw_mode(dir.stat()?.mode);
    let wanted = mode | now & BEYOND;
    if now == wanted {
        return Ok(());
    }
    match (dir.set_mode(wanted), dir.kernel()) {
        (Err(Errno::PERM), Some(fd)) if wanted.intersects(BEYOND) => {
            acl::set_permissions(fd, mode.as_raw_mode() & 0o777)
        }
        (other, _) => other,
    }
}

fn cannot_keep(e: Errno) -> Result<(), Errno> {
    if matches!(e, Errno::PERM | Errno::NOTSUP | Errno::INVAL) {
        Ok(())
    } else {
        Err(e)
    }
}

/// Returns whether the entry at a path is the expected one.
pub(super) fn is_expected(expect: Option<&Fingerprint>, now: Option<&Fingerprint>) -> bool {
    match (expect, now) {
        (None, None) => true,
        (Some(expect), Some(now)) if is_dir_fingerprint(expect) => expect.mode == now.mode,
        (Some(expect), Some(now)) => expect == now,
        (None, Some(_)) | (Some(_), None) => false,
    }
}

/// Returns whether this is the expected entry after a rename, which updates the change time.
pub(super) fn is_moved(expect: &Fingerprint, now: &Fingerprint) -> bool {
    is_expected(
        Some(expect),
        Some(&Fingerprint {
            ctime_ns: expect.ctime_ns,
            ..*now
        }),
    )
}

/// Returns whether a file still has the same bytes; directories and links are recognised by their inode.
pub(super) const fn is_untouched(before: &Fingerprint, now: &Fingerprint) -> bool {
    before.ino == now.ino && before.size == now.size && before.mtime_ns == now.mtime_ns
}

/// Returns the fingerprint to report for an entry that was installed as `staged` and now has the fingerprint `now`. A mode that a
/// user set since must not be reported as the installed one, because it would never be published then.
pub(super) fn as_installed(staged: &Fingerprint, now: Fingerprint) -> Fingerprint {
    if is_untouched(staged, &now) && staged.mode == now.mode {
        now
    } else {
        *staged
    }
}

/// Returns whether an entry still has its mode `old`, or the one that its new entry requires. Any other mode was set by a user.
pub(super) fn is_mode_of_ours(modes: Modes, entry: &Entry, old: u32, now: u32) -> bool {
    let new = changed_mode(modes, old & 0o777, entry.mode).as_raw_mode();
    now == old || now & 0o777 == new || (entry.mode & WRITE == 0 && now & 0o777 == new & !WRITE)
}

/// Returns whether a file has the requested time, as precisely as its disk stores it: some store whole seconds or steps of two
/// seconds.
pub(super) const fn is_time(kept_ns: i64, wanted_ns: i64) -> bool {
    let lacks = wanted_ns.saturating_sub(kept_ns);
    lacks == 0 || (kept_ns % SECOND == 0 && 0 < lacks && lacks < 2 * SECOND)
}

/// Returns whether an entry on disk already has the wanted mode and time.
pub(super) fn has_meta(modes: Modes, entry: &Entry, now: &Fingerprint) -> bool {
    let mode = changed_mode(modes, now.mode & 0o777, entry.mode).as_raw_mode();
    now.mode & 0o777 == mode && is_time(now.mtime_ns, entry.mtime_ns)
}
