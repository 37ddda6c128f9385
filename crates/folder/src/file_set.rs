//! File sets on disk: recognising their members, reading a live SQLite database, and detecting programs that use a file.
//! [`p2p_sync_core::file_set`] has the rules.

pub(crate) mod database;
#[cfg(any(test, fuzzing))]
pub mod fuzzing;
pub(crate) mod locks;
pub(crate) mod snapshots;
pub(crate) mod wal;

use std::io;

use p2p_sync_core::file_set::Role;
use p2p_sync_core::file_set::git::GitDir;
use p2p_sync_core::file_set::sqlite::{HEAD_BYTES, MAGIC, Sidecar, is_database_size};
use p2p_sync_core::rel_path::RelPath;
use p2p_sync_platform::ext::FileExt as _;
use p2p_sync_platform::fs::FileType;

use self::database::{SHARED_BYTES, unfinished_write};
use self::locks::Lock;
pub use self::snapshots::{find_snapshot, list_snapshots};
use crate::vfs::{Handle, Root};

pub(crate) const IN_TRANSACTION: &str =
    "The database is in a transaction and is sent when that ends; if its program crashed, open it once";
pub(crate) const LOCKED: &str = "A program has locked the database exclusively, so its file may contain an unfinished transaction. \
     It is sent when the program releases or closes it; in WAL mode, every commit is sent";
pub(crate) const NO_SNAPSHOT: &str = "Cannot take a snapshot of the database";

/// Returns whether a problem of a scan means that a database may have commits that are not published yet.
#[must_use]
pub fn is_unsent_database(problem: &str) -> bool {
    [IN_TRANSACTION, LOCKED].contains(&problem) || problem.starts_with(NO_SNAPSHOT)
}

/// Returns the first bytes of a file, enough for its signature.
pub(crate) fn head(file: &Handle) -> io::Result<Vec<u8>> {
    let mut bytes = vec![0; MAGIC.len()];
    let count = file.read_at(&mut bytes, 0)?;
    bytes.truncate(count);
    Ok(bytes)
}

/// Opens the regular file at a path; `None` if there is none.
pub(crate) fn open_regular(root: &Root, path: &RelPath) -> io::Result<Option<Handle>> {
    if root
        .lstat(path)?
        .is_none_or(|stat| stat.file_type() != FileType::RegularFile)
    {
        return Ok(None);
    }
    match root.open_file(path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        other => other.map(Some),
    }
}

/// Returns the first bytes of the regular file at a path; `None` if there is none that can be read.
pub(crate) fn head_at(root: &Root, path: &RelPath) -> Option<Vec<u8>> {
    head(&open_regular(root, path).ok()??).ok()
}

/// Opens a sidecar of a database; `None` if there is none.
pub(crate) fn open_sidecar(root: &Root, database: &RelPath, kind: Sidecar) -> io::Result<Option<Handle>> {
    kind.of(database)
        .map_or(Ok(None), |path| open_regular(root, &path))
}

/// Returns as many first bytes of a file as the recognition of its sidecars needs; `None` if there is no file that can be read.
fn database_head(root: &Root, path: &RelPath) -> Option<Vec<u8>> {
    let file = open_regular(root, path).ok()??;
    if !is_database_size(file.stat().ok()?.size) {
        return head(&file).ok();
    }
    let mut bytes = vec![0; HEAD_BYTES];
    file.read_exact_at(&mut bytes, 0).ok()?;
    Some(bytes)
}

/// Returns whether an open file of this size is a SQLite database. One without a readable header, such as an encrypted one, is
/// recognised while it has a sidecar or SQLite's lock.
pub(crate) fn is_database(root: &Root, path: &RelPath, file: &Handle, size: u64) -> io::Result<bool> {
    if !is_database_size(size) {
        return Ok(false);
    }
    let has = |kind: Sidecar| {
        kind.of(path)
            .is_some_and(|sidecar| is_companion(root, &sidecar, || head_at(root, &sidecar)))
    };
    // Other programs lock whole files; SQLite locks only bytes at 1 GiB.
    let has_lock =
        || Lock::Exclusive.is_blocked(file, SHARED_BYTES) && !Lock::Exclusive.is_blocked(file, (0, 1));
    Ok(head(file)? == MAGIC || Sidecar::ALL.into_iter().any(has) || has_lock())
}

/// Returns whether a path has a database whose file alone is not its last committed state.
#[must_use]
pub fn is_incomplete_database(root: &Root, path: &RelPath) -> bool {
    let check = |file: Handle| -> io::Result<bool> {
        Ok(is_database(root, path, &file, file.stat()?.size)?
            && (wal::Wal::open(root, path)?.is_some() || unfinished_write(root, path, &file)?.is_some()))
    };
    let file = open_regular(root, path).ok().flatten();
    file.is_some_and(|file| check(file).unwrap_or(true))
}

/// Returns whether a rollback journal says that the database file may contain half a transaction.
pub(crate) fn has_hot_journal(root: &Root, database: &RelPath) -> io::Result<bool> {
    let journal = open_sidecar(root, database, Sidecar::Journal)?;
    journal.map_or(Ok(false), |journal| {
        Ok(Sidecar::Journal.has_magic(&head(&journal)?))
    })
}

/// Returns the role of a path in a git directory.
pub(crate) fn git_role(root: &Root, path: &RelPath) -> Option<Role> {
    GitDir::member(path, |entry| matches!(root.lstat(entry), Ok(Some(_)))).map(|(_, role)| role)
}

/// Returns whether a file at a path is a [`Role::Companion`]. `own_head` returns its first bytes, or `None` if it is no file; the
/// disk is read only for names that companions have.
pub(crate) fn is_companion(root: &Root, path: &RelPath, own_head: impl FnOnce() -> Option<Vec<u8>>) -> bool {
    if let Some((kind, database)) = Sidecar::by_name(path) {
        return own_head()
            .is_some_and(|head| kind.is_confirmed(&head, database_head(root, &database).as_deref()));
    }
    GitDir::has_companion_name(path) && git_role(root, path) == Some(Role::Companion) && own_head().is_some()
}

/// Returns whether a program of any user holds a record lock on a file; `None` if the file cannot be opened.
#[must_use]
pub fn is_locked(root: &Root, path: &RelPath) -> Option<bool> {
    let file = open_regular(root, path).ok()??;
    Some(Lock::Exclusive.is_blocked(&file, locks::WHOLE))
}
