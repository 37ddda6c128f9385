//! The crash-recovery journal: the operations on the user's files that were in progress when the daemon stopped.
//!
//! It owns `<folder>/.p2p-sync/journal` and a lock on `<folder>/.p2p-sync/lock`, which prevents a second daemon from using the
//! folder. The installer writes an [`Intent`] for each install and waits until it is durable before it changes a path of the
//! user. Other paths that are in use for longer than a moment are recorded too, so that they are examined first after a crash
//! (`journal/activity.rs` describes what is written when). The file format is described in `journal/record.rs`.
//!
//! A crash loses nothing that was acknowledged: an intent is durable before its install, and if a `Done` is lost with the last
//! few records, recovery merely examines a path that is already in its recorded state. A torn last record is truncated, since no
//! operation was started on the basis of it. A damaged record followed by valid ones means a damaged disk; then the set to
//! recover is `{"."}`, which means everything. After a failed write, the journal refuses all operations until the daemon is
//! restarted, because it is unknown which part reached the disk. Only a write that failed for lack of space is undone and can be
//! retried (`journal/fault.rs`).

mod activity;
mod fault;
mod own_log;
mod record;
mod remembered;
mod replay;
mod stamp;

use std::collections::{BTreeMap, BTreeSet};
use std::ffi::OsStr;
use std::io::Read;
use std::path::{Path, PathBuf};
use std::sync::{Mutex, MutexGuard, PoisonError};

use p2p_sync_core::rel_path::OWN_DIR;
use p2p_sync_platform::Errno;
use p2p_sync_platform::ext::OsStrExt;
use p2p_sync_platform::fs::{Mode, OFlags};

pub use self::activity::{MAX_IN_USE, MAX_IN_USE_BYTES};
pub use self::own_log::OwnLog;
use self::own_log::OwnLogs;
pub use self::record::{Intent, IntentAction, Tx};
use self::record::{Record, append};
pub use self::remembered::{FolderStamp, Renewal, StampError};
use self::replay::{Found, replay};
pub use self::stamp::{Age, Stamp};
use crate::file_lock::FileLock;
use crate::own_dir;
use crate::vfs::{Handle, PathError, Root};

/// The size in bytes from which on the journal is rewritten with only the records that are still needed.
const ROTATE_BYTES: u64 = 1 << 20;
/// The maximum size of a journal in bytes; a larger one was not written by this program.
const MAX_JOURNAL_BYTES: u64 = 1 << 30;

const JOURNAL: &str = "journal";
const JOURNAL_NEW: &str = "journal.new";
const LOCK: &str = "lock";

/// Why the journal cannot work.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum JournalError {
    /// Another daemon uses this folder.
    #[error("Another daemon is already running on {}", .0.display())]
    InUse(PathBuf),
    /// A path of an in-use set is not relative to the folder.
    #[error("{} is not a path inside the folder", .0.display())]
    NotInFolder(PathBuf),
    /// A file operation failed.
    #[error(transparent)]
    Io(#[from] PathError),
    /// An earlier write failed.
    #[error("An earlier journal write failed; check the disk and restart the daemon")]
    Broken,
    /// The system provides no random bytes.
    #[error("Cannot get random bytes")]
    Random(#[source] getrandom::Error),
}

/// The contents of a journal.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Summary {
    /// Paths in use, relative to the folder.
    pub in_use: Vec<PathBuf>,
    /// The number of installs that were begun and not finished.
    pub open_installs: u64,
    /// The size of the file in bytes.
    pub size_bytes: u64,
}

/// The journal of one folder.
#[derive(Debug)]
pub struct JournalService {
    dir: Handle,
    dir_path: PathBuf,
    boot_id: [u8; 16],
    found: Found,
    state: Mutex<State>,
    #[cfg(test)]
    planned: Mutex<Option<fault::Planned>>,
    _lock: Option<FileLock>,
}

#[derive(Debug)]
struct State {
    file: Handle,
    /// The newest stamp in the journal.
    stamp: Stamp,
    len: u64,
    compact_len: u64,
    /// Why nothing is accepted any more; `None` while the journal works.
    broken: Option<String>,
    clean: bool,
    recover: BTreeSet<Vec<u8>>,
    in_use: BTreeSet<Vec<u8>>,
    open: BTreeMap<Tx, Intent>,
    own_logs: OwnLogs,
    next_tx: u64,
}

impl JournalService {
    /// Opens or creates the journal of the folder `sync_dir` and locks the folder for this process.
    ///
    /// # Errors
    /// [`JournalError::InUse`] if another daemon has it, [`JournalError::Io`], [`JournalError::Random`].
    pub fn new(sync_dir: &Path) -> Result<Self, JournalError> {
        Self::on(&Root::open(sync_dir)?)
    }

    /// Like [`new`](Self::new), for a folder that is already open.
    ///
    /// # Errors
    /// As for [`new`](Self::new).
    pub fn on(root: &Root) -> Result<Self, JournalError> {
        let dir_path = own_dir::resolve(root.path(), OsStr::from_bytes(OWN_DIR));
        let dir = open_own_dir(root, &dir_path)?;
        let lock = lock_folder(&dir, &dir_path, root.path())?;
        let bytes = read_journal(&dir, &dir_path)?;
        let boot_id = p2p_sync_platform::clock::boot_id();
        let (found, replay) = replay(bytes.as_deref(), boot_id);
        let stamp = Stamp::after(found.stamps.last(), &dir)?;
        let mut first_tx = [0; 8];
        dir.random(&mut first_tx).map_err(JournalError::Random)?;
        let file = open_journal(&dir, &dir_path, replay.good_len)?;
        let service = Self {
            dir,
            dir_path,
            boot_id,
            state: Mutex::new(State {
                file,
                stamp,
                len: replay.good_len,
                compact_len: 0,
                broken: None,
                clean: false,
                recover: replay.recover,
                in_use: BTreeSet::new(),
                open: replay.open,
                own_logs: replay.own_logs,
                next_tx: u64::from_le_bytes(first_tx) >> 1,
            }),
            found,
            #[cfg(test)]
            planned: Mutex::new(None),
            _lock: lock,
        };
        service.open_run()?;
        Ok(service)
    }

    /// Returns the log that was last written to in a folder, without locking the folder or changing its journal.
    #[must_use]
    pub fn read_last_own_log(sync_dir: &Path) -> Option<OwnLog> {
        let root = Root::open(sync_dir).ok()?;
        let dir_path = own_dir::resolve(root.path(), OsStr::from_bytes(OWN_DIR));
        let bytes = read_journal(&open_own_dir(&root, &dir_path).ok()?, &dir_path).ok()?;
        let (_, replay) = replay(bytes.as_deref(), p2p_sync_platform::clock::boot_id());
        Some(replay.own_logs.last()?.0)
    }

    /// Records that recovery is complete and nothing is in use: writes the clean marker, unless installs are still in progress.
    ///
    /// # Errors
    /// [`JournalError::Io`], [`JournalError::Broken`].
    pub fn clear(&self) -> Result<(), JournalError> {
        let mut state = self.lock()?;
        state.recover.clear();
        state.in_use.clear();
        state.clean = state.open.values().all(Intent::is_recorded);
        self.rewrite(&mut state)
    }

    /// Returns an identifier for a new install.
    ///
    /// # Errors
    /// [`JournalError::Broken`].
    pub fn next_tx(&self) -> Result<Tx, JournalError> {
        let mut state = self.lock()?;
        state.next_tx = state.next_tx.wrapping_add(1);
        Ok(Tx(state.next_tx))
    }

    /// Makes these intents durable, with one fsync for all.
    ///
    /// # Errors
    /// [`JournalError::Io`], [`JournalError::Broken`].
    pub fn begin_installs(&self, intents: &[Intent]) -> Result<(), JournalError> {
        if intents.is_empty() {
            return Ok(());
        }
        let mut state = self.lock()?;
        let records: Vec<_> = intents.iter().cloned().map(Record::Install).collect();
        self.append(&mut state, &records, Sync::Now)?;
        state.open.extend(intents.iter().map(|i| (i.tx, i.clone())));
        Ok(())
    }

    /// Records that the store has the outcome of these installs, although the replaced files are still watched. From now on the
    /// path belongs to the user, and recovery does not change it. The record survives a crash of the daemon immediately, and a
    /// crash of the machine some time later; until then, recovery examines the path again. Installs that are already recorded are
    /// skipped.
    ///
    /// # Errors
    /// [`JournalError::Io`], [`JournalError::Broken`].
    pub fn recorded(&self, txs: &[Tx]) -> Result<(), JournalError> {
        let mut state = self.lock()?;
        let known = txs.iter().filter_map(|tx| state.open.get(tx));
        let recorded: Vec<Intent> = known
            .filter(|intent| !intent.is_recorded())
            .map(|intent| Intent {
                action: IntentAction::Recorded,
                new: None,
                from: None,
                ..intent.clone()
            })
            .collect();
        if recorded.is_empty() {
            return Ok(());
        }
        let records: Vec<_> = recorded.iter().cloned().map(Record::Install).collect();
        self.append(&mut state, &records, Sync::Later)?;
        state
            .open
            .extend(recorded.into_iter().map(|intent| (intent.tx, intent)));
        Ok(())
    }

    /// Closes installs whose outcome is stored; becomes durable some time later.
    ///
    /// # Errors
    /// [`JournalError::Io`], [`JournalError::Broken`].
    pub fn done(&self, txs: &[Tx]) -> Result<(), JournalError> {
        self.close(txs, Sync::Later)
    }

    /// Closes installs that had no effect; durable on return.
    ///
    /// # Errors
    /// [`JournalError::Io`], [`JournalError::Broken`].
    pub fn abandoned(&self, txs: &[Tx]) -> Result<(), JournalError> {
        self.close(txs, Sync::Now)
    }

    fn close(&self, txs: &[Tx], sync: Sync) -> Result<(), JournalError> {
        let mut state = self.lock()?;
        let records: Vec<_> = txs
            .iter()
            .filter(|tx| state.open.remove(tx).is_some())
            .map(|tx| Record::Done(*tx))
            .collect();
        if records.is_empty() {
            return Ok(());
        }
        self.append(&mut state, &records, sync)
    }

    /// Returns the installs that the last run left open, in their original order.
    #[must_use]
    pub fn open_installs(&self) -> &[Intent] {
        &self.found.installs
    }

    /// Returns whether an install is currently open.
    #[must_use]
    pub fn is_open(&self, tx: Tx) -> bool {
        let state = self.state.lock().unwrap_or_else(PoisonError::into_inner);
        state.open.contains_key(&tx)
    }

    /// Returns the current contents of the journal, for display.
    #[must_use]
    pub fn summary(&self) -> Summary {
        let state = self.state.lock().unwrap_or_else(PoisonError::into_inner);
        let path = |bytes: &Vec<u8>| PathBuf::from(OsStr::from_bytes(bytes));
        Summary {
            in_use: state.in_use.iter().map(path).collect(),
            open_installs: state.open.len() as u64,
            size_bytes: state.len,
        }
    }

    /// Returns whether the last run was shut down properly with nothing in progress; also `true` if there was none.
    #[must_use]
    pub fn was_clean(&self) -> bool {
        self.found.clean
    }

    /// Returns whether records in the middle of the journal were damaged.
    #[must_use]
    pub fn was_damaged(&self) -> bool {
        self.found.damaged
    }

    /// Returns whether the machine was rebooted since the last run; also `true` if a sandbox hides the boot id.
    #[must_use]
    pub fn was_rebooted(&self) -> bool {
        self.found.rebooted
    }

    fn lock(&self) -> Result<MutexGuard<'_, State>, JournalError> {
        let state = self.state.lock().unwrap_or_else(PoisonError::into_inner);
        if state.broken.is_some() {
            Err(JournalError::Broken)
        } else {
            Ok(state)
        }
    }

    fn open_run(&self) -> Result<(), JournalError> {
        let mut state = self.lock()?;
        if self.found.damaged {
            self.rewrite(&mut state)
        } else {
            let open = self.open_record(&state);
            self.append(&mut state, &[open], Sync::Now)?;
            sync_dir(&self.dir, &self.dir_path)
                .inspect_err(|error| state.broken = Some(crate::error_chain(error)))
        }
    }

    const fn open_record(&self, state: &State) -> Record {
        Record::Open {
            stamp: state.stamp,
            boot_id: self.boot_id,
        }
    }

    fn append(&self, state: &mut State, records: &[Record], sync: Sync) -> Result<(), JournalError> {
        let mut bytes = Vec::new();
        if state.clean {
            append(&mut bytes, &self.open_record(state));
            state.clean = false;
        }
        records.iter().for_each(|r| append(&mut bytes, r));
        self.write(state, &bytes, sync)?;
        state.len += bytes.len() as u64;
        if state.len > ROTATE_BYTES.max(2 * state.compact_len) {
            // The caller adds installs to the state only after this function returns; everything else is in the state already.
            let pending = records.iter().filter(|r| matches!(r, Record::Install(_)));
            return match self.rewrite_with(state, pending) {
                // The old file is still complete, and the next record triggers another attempt.
                Err(error) if state.broken.is_none() => {
                    tracing::warn!(error = %crate::error_chain(&error), "Cannot compact the journal");
                    Ok(())
                }
                other => other,
            };
        }
        Ok(())
    }

    fn rewrite(&self, state: &mut State) -> Result<(), JournalError> {
        self.rewrite_with(state, std::iter::empty())
    }

    fn rewrite_with<'a>(
        &self,
        state: &mut State,
        pending: impl Iterator<Item = &'a Record>,
    ) -> Result<(), JournalError> {
        let mut bytes = Vec::new();
        append(&mut bytes, &self.open_record(state));
        state
            .own_logs
            .records()
            .for_each(|record| append(&mut bytes, &record));
        let named = state.named();
        if state.clean {
            append(&mut bytes, &Record::Clean);
        } else if !named.is_empty() {
            append(&mut bytes, &Record::InUse(named.into_iter().collect()));
        }
        state
            .open
            .values()
            .for_each(|i| append(&mut bytes, &Record::Install(i.clone())));
        pending.for_each(|r| append(&mut bytes, r));
        let replaced = self.replace(state, &bytes)?;
        state.file = replaced;
        state.len = bytes.len() as u64;
        state.compact_len = state.len;
        Ok(())
    }
}

/// When an appended record must be durable.
#[derive(Clone, Copy)]
enum Sync {
    Now,
    Later,
}

fn open_own_dir(root: &Root, path: &Path) -> Result<Handle, JournalError> {
    match root.own_parent().make_dir(OWN_DIR, Mode::RWXU) {
        Ok(()) | Err(Errno::EXIST) => {}
        Err(e) => return Err(PathError::of("make", path)(e).into()),
    }
    let dir = root
        .own_parent()
        .open_dir(OWN_DIR)
        .map_err(PathError::of("open", path))?;
    sync_dir(root.own_parent(), root.path())?;
    Ok(dir)
}

/// Locks the folder for this process; on simulated disks, where there are no other daemons, there is nothing to lock.
fn lock_folder(dir: &Handle, dir_path: &Path, sync_dir: &Path) -> Result<Option<FileLock>, JournalError> {
    let path = dir_path.join(LOCK);
    let file = dir
        .open(LOCK, OFlags::RDWR | OFlags::CREATE)
        .map_err(PathError::of("open", &path))?;
    if file.kernel().is_none() {
        return Ok(None);
    }
    let locked = file.into_file().and_then(FileLock::acquire);
    match locked.map_err(PathError::of("lock", path))? {
        Some(lock) => Ok(Some(lock)),
        None => Err(JournalError::InUse(sync_dir.to_owned())),
    }
}

fn read_journal(dir: &Handle, dir_path: &Path) -> Result<Option<Vec<u8>>, JournalError> {
    let file = match dir.open_file(JOURNAL) {
        Ok(file) => file,
        Err(Errno::NOENT) => return Ok(None),
        Err(e) => return Err(PathError::of("open", dir_path.join(JOURNAL))(e).into()),
    };
    let mut bytes = Vec::new();
    let read = (&file).take(MAX_JOURNAL_BYTES).read_to_end(&mut bytes);
    read.map_err(PathError::of("read", dir_path.join(JOURNAL)))?;
    Ok(Some(bytes))
}

/// Opens the journal for appending after its last valid record.
fn open_journal(dir: &Handle, dir_path: &Path, good_len: u64) -> Result<Handle, JournalError> {
    let path = dir_path.join(JOURNAL);
    let file = dir
        .open(JOURNAL, OFlags::WRONLY | OFlags::APPEND | OFlags::CREATE)
        .map_err(PathError::of("open", &path))?;
    file.truncate(good_len).map_err(PathError::of("cut", &path))?;
    Ok(file)
}

fn sync_dir(dir: &Handle, path: &Path) -> Result<(), JournalError> {
    Ok(dir.sync_if_it_can().map_err(PathError::of("sync", path))?)
}

#[cfg(test)]
mod tests;
