//! Reads a committed state of a SQLite database while a program writes to it. The database file is never locked: each read is
//! validated afterwards, and discarded if it may be torn.
//!
//! With a write-ahead log, the file is copied first and the log's commits are applied to the copy. A checkpoint during the copy
//! writes only pages that are in the log, so the result is consistent unless the log was restarted. Without a log, the file must
//! be unchanged during the read, at a time when no transaction is half written.

use std::io;
use std::sync::atomic::{AtomicBool, Ordering};

use p2p_sync_core::content::{CHUNK_SIZE, Manifest, ManifestHasher};
use p2p_sync_core::file_set::sqlite::{MAGIC, Sidecar};
use p2p_sync_core::rel_path::RelPath;
use p2p_sync_core::tree::Fingerprint;
use p2p_sync_platform::ext::FileExt as _;

use super::locks::{Lock, Range};
use super::wal::Wal;
use super::{IN_TRANSACTION, LOCKED, has_hot_journal, head, open_sidecar};
use crate::vfs::{Handle, Root, times};

/// The bytes that SQLite locks exclusively while it writes to the database file.
pub(super) const SHARED_BYTES: Range = (0x4000_0002, 510);
/// The last of the readers' locks in the WAL index. While it is held, writers append to the log instead of restarting it.
const READER_BYTE: Range = (127, 1);
/// The offset of the header byte that is 2 in WAL mode.
const WRITE_VERSION: u64 = 18;

/// The result of reading a database.
#[derive(Debug)]
pub(crate) enum Reading {
    /// A committed state that the database file has by itself.
    File(Manifest, Fingerprint),
    /// A committed state that includes the log. The fingerprint never matches, because the file alone does not have this content.
    Logged(Manifest, Fingerprint),
    /// The file may contain part of a transaction, for this reason.
    MidWrite(&'static str),
    /// The database changed during the read.
    Unstable,
}

/// Returns the fingerprint of a database with its log. It matches no file, and has the time of the last write to either: commits
/// do not touch the database file, and backup tools skip a file whose size and time are unchanged.
pub(super) fn logged(file: Fingerprint, log: Fingerprint) -> Fingerprint {
    Fingerprint {
        mtime_ns: file.mtime_ns.max(log.mtime_ns),
        ctime_ns: 0,
        ..file
    }
}

/// Returns why the file of a database without a log may contain part of a transaction; `None` if it cannot.
pub(super) fn unfinished_write(
    root: &Root,
    path: &RelPath,
    file: &Handle,
) -> io::Result<Option<&'static str>> {
    if has_hot_journal(root, path)? {
        return Ok(Some(IN_TRANSACTION));
    }
    if !Lock::Shared.is_blocked(file, SHARED_BYTES) {
        return Ok(None);
    }
    // The lock's holder may be writing without a journal, or merely keep its lock between transactions.
    let is_wal_mode = if head(file)? == MAGIC {
        let mut version = [0];
        file.read_at(&mut version, WRITE_VERSION)?;
        version == [2]
    } else {
        open_sidecar(root, path, Sidecar::Wal)?.is_some()
    };
    Ok((!is_wal_mode && !has_ended_in_journal(root, path, file)?).then_some(LOCKED))
}

/// Returns whether a journal was deactivated after the last write to its database, which is the last step of a transaction. An
/// older journal was left by another connection, and says nothing about that write.
fn has_ended_in_journal(root: &Root, path: &RelPath, file: &Handle) -> io::Result<bool> {
    let written = file.stat()?.fingerprint().mtime_ns;
    let Some(journal) = open_sidecar(root, path, Sidecar::Journal)? else {
        return Ok(false);
    };
    let ended = journal.stat()?.fingerprint().mtime_ns;
    // Equal times in whole seconds do not show the order.
    let is_later = ended > written || (ended == written && ended % times::SECOND != 0);
    Ok(is_later && !has_hot_journal(root, path)?)
}

/// A database in the folder.
#[derive(Debug)]
pub(crate) struct Database<'a> {
    pub(crate) root: &'a Root,
    pub(crate) path: &'a RelPath,
    pub(crate) stop: &'a AtomicBool,
}

impl Database<'_> {
    /// Makes one attempt, and writes the state to `copy`. A database with a log cannot be read without one.
    pub(super) fn read(&self, copy: Option<&Handle>) -> io::Result<Reading> {
        let file = self.root.open_file(self.path)?;
        match (Wal::open(self.root, self.path)?, copy) {
            (Some(wal), Some(copy)) => self.read_logged(&file, &wal, copy),
            (Some(_), None) => Ok(Reading::Unstable),
            (None, _) => self.read_file(&file, copy),
        }
    }

    /// Keeps the log from being restarted until the result is dropped, as any reader does. Writers are not blocked.
    pub(super) fn pin_log(&self) -> Option<Handle> {
        let index = open_sidecar(self.root, self.path, Sidecar::Shm).ok()??;
        Lock::Shared.try_take(&index, READER_BYTE).then_some(index)
    }

    fn read_logged(&self, file: &Handle, wal: &Wal, copy: &Handle) -> io::Result<Reading> {
        // The times are read first: a later commit then gives the next snapshot a later time.
        let fingerprint = logged(file.stat()?.fingerprint(), wal.file.stat()?.fingerprint());
        self.each_chunk(file, |chunk, at| copy.write_all_at(chunk, at))?;
        let applied = wal.apply(copy);
        let is_same_log = Wal::open(self.root, self.path)?.is_some_and(|now| now.header == wal.header);
        if !is_same_log || self.fingerprint()?.is_none_or(|now| now.ino != fingerprint.ino) {
            return Ok(Reading::Unstable);
        }
        applied?;
        // A commit that other devices have must survive a power cut here.
        wal.file.sync_if_it_can()?;
        Ok(Reading::Logged(self.hash(copy, None)?, fingerprint))
    }

    fn read_file(&self, file: &Handle, copy: Option<&Handle>) -> io::Result<Reading> {
        let (now, before) = (times::now_ns(self.root), file.stat()?.fingerprint());
        if let Some(why) = unfinished_write(self.root, self.path, file)? {
            return Ok(Reading::MidWrite(why));
        }
        let manifest = self.hash(file, copy)?;
        let fingerprint = times::remembered(before, now);
        // Writes within one clock tick do not show in the file's times, so a recent file is compared byte by byte.
        let is_stable = fingerprint == before
            || (unfinished_write(self.root, self.path, file)?.is_none()
                && Wal::open(self.root, self.path)?.is_none()
                && self.hash(file, None)?.content() == manifest.content());
        let is_stable =
            is_stable && self.fingerprint()? == Some(before) && Wal::open(self.root, self.path)?.is_none();
        Ok(if is_stable {
            Reading::File(manifest, fingerprint)
        } else {
            Reading::Unstable
        })
    }

    pub(super) fn fingerprint(&self) -> io::Result<Option<Fingerprint>> {
        Ok(self.root.lstat(self.path)?.map(|stat| stat.fingerprint()))
    }

    fn hash(&self, file: &Handle, copy: Option<&Handle>) -> io::Result<Manifest> {
        let mut hasher = ManifestHasher::new();
        self.each_chunk(file, |chunk, at| {
            hasher.update(chunk);
            copy.map_or(Ok(()), |copy| copy.write_all_at(chunk, at))
        })?;
        Ok(hasher.finish())
    }

    fn each_chunk(
        &self,
        file: &Handle,
        mut take: impl FnMut(&[u8], u64) -> io::Result<()>,
    ) -> io::Result<()> {
        let size = file.stat()?.size;
        let (mut buffer, mut at) = (vec![0; size.min(CHUNK_SIZE) as usize], 0);
        while at < size {
            if self.stop.load(Ordering::Relaxed) {
                return Err(io::ErrorKind::Interrupted.into());
            }
            let count = file.read_at(&mut buffer, at)?;
            if count == 0 {
                break;
            }
            take(&buffer[..count], at)?;
            at += count as u64;
        }
        Ok(())
    }
}
