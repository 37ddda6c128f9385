//! The installer: the only component that changes the user's files.
//!
//! A batch of jobs is processed in groups. First, every new entry is created in a *slot*, a temporary file named after the
//! install, with its mode and time, and all slots are made durable together. Then all intents are written to the journal with one
//! fsync. Only then is the folder changed, in the order of the jobs. The entry at the path must be the one that the engine
//! expects. It is never overwritten but exchanged with the slot (or, where nothing is expected, the slot is renamed without
//! replacing). The entry that came out of the exchange is checked again: if a user saved the file in that instant, the user's
//! bytes go back to the path. Finally, the changed directories are made durable together.
//!
//! The results go to the engine and from there to the store. Once they are stored, [`Installer::finish`] moves the replaced files
//! to `.p2p-sync/versions/<day>/` and closes the intents; [`Installer::finish_late`] retries the files that could not be moved. A
//! program that still has a replaced file open may continue to write to it; [`Installer::check_displaced`] detects this and puts
//! the file beside its path, where the scanner finds it as a new one.
//!
//! A crash loses none of the user's data: [`Installer::recover`] examines each open intent with its path and its slot, and
//! completes the install, undoes it, or keeps both sides. A read-only directory that was made writable for an install may stay
//! writable.

mod activity;
mod attributes;
mod change;
mod displaced;
mod file_sets;
mod finish_retry;
mod incoming;
mod leftovers;
mod letting_go;
mod local_copies;
mod meta;
mod mode_copies;
mod names;
mod recover;
mod replaced;
mod restore;
mod served;
mod session;
mod slots;
mod stage;
mod untracked;
mod versions;

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::path::Path;
use std::sync::{Arc, Mutex, OnceLock};

use p2p_sync_core::engine::{
    InstallContext, InstallJob, InstallOutcome, InstallResult, OwnLogSize, RecoveredInstall,
};
use p2p_sync_core::ids::ContentHash;
use p2p_sync_core::rel_path::RelPath;
use p2p_sync_core::tree::Fingerprint;
use p2p_sync_platform::fs::FileType;

pub use self::displaced::Displaced;
use self::displaced::{Collisions, Watched};
use self::finish_retry::FinishRetry;
pub use self::incoming::Incoming;
pub use self::letting_go::{KnownFile, Survey, removal};
pub use self::restore::{RestoreJob, RestoreOutcome};
pub use self::served::FileServer;
use self::session::Session;
use self::slots::OwnDirs;
pub use self::untracked::untracked_move;
use self::versions::Keep;
pub use self::versions::{
    Kept, KeptFile, Maintained, Maintenance, PathHistory, Prune, Purged, Retention, SizeLimit, Usage,
};
pub use self::versions::{SavedFiles, Saves};
use crate::free_space::{Reserve, SharedReserve};
use crate::in_use::InUse;
use crate::journal::{Intent, IntentAction, JournalError, JournalService, OwnLog, Tx};
use crate::own_dir;
pub use crate::vfs::Modes;
use crate::vfs::{PathError, Root, lstat_at, times};
use crate::volume::Volume;

/// The number of jobs that share one journal fsync: large enough to make its cost negligible, small enough that recovery after a
/// crash has little to examine.
const GROUP_MAX: usize = 512;

/// Why the installer cannot work.
#[derive(Debug, thiserror::Error)]
pub enum InstallerError {
    /// A file operation failed.
    #[error(transparent)]
    Io(#[from] PathError),
    /// The journal failed.
    #[error("Cannot write to the journal")]
    Journal(#[from] JournalError),
    /// The folder is not the one that was opened, or has moved.
    #[error("The folder was moved, replaced or unmounted")]
    RootChanged,
}

/// The results of a batch of jobs.
#[derive(Debug)]
pub struct InstallBatch {
    /// One result for each job, in the order of the jobs.
    pub results: Vec<InstallResult>,
    /// To be passed to [`Installer::finish`] when the store has the results.
    pub token: InstallToken,
}

/// The result of recovery after a crash.
#[derive(Debug)]
pub struct Recovery {
    /// Changes on disk that the store may not contain, in order.
    pub installs: Vec<RecoveredInstall>,
    /// Files with a user's data that were put beside their path.
    pub displaced: Vec<Displaced>,
    /// To be passed to [`Installer::finish`] when the store has the installs.
    pub token: InstallToken,
}

/// Installs whose results are not yet stored. If the token is dropped, recovery handles them after the next start.
#[derive(Debug, Default)]
#[must_use = "pass it to Installer::finish when the store has the results"]
pub struct InstallToken {
    entries: Vec<Unfinished>,
}

/// An install whose result is not yet stored.
#[derive(Debug)]
struct Unfinished {
    tx: Tx,
    path: RelPath,
    /// The replaced entry in the slot, which is to be kept as a version.
    displaced: Option<Fingerprint>,
    /// The content of the replaced entry, if known.
    content: Option<ContentHash>,
    /// The day in whose index of old versions the entry is already listed.
    noted_on: Option<u32>,
}

/// The entries that the engine believes to be in the folder.
pub trait Believed: Send + Sync {
    /// Returns the content of the file at a path if it is expected to have this fingerprint.
    fn content(&self, path: &RelPath, fingerprint: &Fingerprint) -> Option<ContentHash>;
}

/// Points of an install at which tests can intervene.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Step {
    Flushed,
    Staged,
    Logged,
    Checked,
    Aside,
    Changed,
    PutBack,
    Synced,
}

#[cfg(test)]
type Hook = Box<dyn FnMut(Step, &RelPath) + Send>;

/// Installs into one folder.
pub struct Installer {
    root: Root,
    own: OwnDirs,
    names: names::NameTrials,
    journal: Arc<JournalService>,
    modes: Modes,
    reserve: SharedReserve,
    root_id: String,
    in_use: InUse,
    watched: Mutex<Watched>,
    finish_retry: Mutex<FinishRetry>,
    collisions: Mutex<Collisions>,
    /// The [`closed_dirs`](Self::closed_dirs), with their modes.
    closed: Mutex<BTreeMap<RelPath, u32>>,
    believed: OnceLock<Box<dyn Believed>>,
    file_server: OnceLock<Arc<dyn FileServer>>,
    leftovers_go: bool,
    #[cfg(test)]
    hook: Mutex<Option<Hook>>,
    /// Simulates a file system without `RENAME_EXCHANGE`.
    #[cfg(test)]
    plain: bool,
    /// Simulates a disk that refuses to change modes and times in the folder.
    #[cfg(test)]
    refuses_meta: bool,
    /// Simulates a disk that fails to write temporary files.
    #[cfg(test)]
    refuses_sync: bool,
}

impl std::fmt::Debug for Installer {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Installer")
            .field("root", &self.root)
            .finish_non_exhaustive()
    }
}

impl Installer {
    /// Opens the folder and creates the daemon's own directories in it.
    ///
    /// # Errors
    /// [`InstallerError::Io`].
    pub fn new(root: &Path, journal: Arc<JournalService>, modes: Modes) -> Result<Self, InstallerError> {
        Self::on(Root::open(root)?, journal, modes)
    }

    /// Like [`new`](Self::new), for a folder that is already open.
    ///
    /// # Errors
    /// [`InstallerError::Io`].
    pub fn on(root: Root, journal: Arc<JournalService>, modes: Modes) -> Result<Self, InstallerError> {
        let own = OwnDirs::open(&root)?;
        let volume = match root.is_read_only() {
            true => Volume::infer(root.dir()).map_err(PathError::of("read", root.path()))?,
            false => {
                Volume::probe(root.dir(), &own.tmp.get()).map_err(PathError::of("write to", root.path()))?
            }
        };
        let root = root.with_volume(volume);
        let root_id = root.read_root_id()?;
        Ok(Self {
            root,
            own,
            names: names::NameTrials::default(),
            journal,
            modes,
            reserve: Reserve::Bytes(0).into(),
            root_id,
            in_use: InUse::default(),
            watched: Mutex::default(),
            finish_retry: Mutex::default(),
            collisions: Mutex::default(),
            closed: Mutex::default(),
            believed: OnceLock::new(),
            file_server: OnceLock::new(),
            leftovers_go: false,
            #[cfg(test)]
            hook: Mutex::new(None),
            #[cfg(test)]
            plain: false,
            #[cfg(test)]
            refuses_meta: false,
            #[cfg(test)]
            refuses_sync: false,
        })
    }

    /// Sets the source of the contents of replaced files, so that old versions can be found by content without hashing them. To
    /// be called before anything is recovered or installed.
    pub fn set_believed(&self, believed: Box<dyn Believed>) {
        // A second call is ignored: the source is already set.
        let _ = self.believed.set(believed);
    }

    /// Returns the detected properties of the folder's file system.
    #[must_use]
    pub const fn volume(&self) -> Volume {
        self.root.volume()
    }

    /// Returns where the folder is.
    #[must_use]
    pub fn folder(&self) -> &Path {
        self.root.path()
    }

    /// Returns the store of old versions.
    #[must_use]
    pub fn kept(&self) -> Arc<Kept> {
        Arc::clone(&self.own.kept)
    }

    /// Sets how much space must stay free when contents are copied. Without it, they are copied wherever there is room.
    #[must_use]
    pub fn with_reserve(self, reserve: impl Into<SharedReserve>) -> Self {
        Self {
            reserve: reserve.into(),
            ..self
        }
    }

    /// Returns the random id of this folder, 64 hexadecimal digits.
    #[must_use]
    pub fn root_id(&self) -> &str {
        &self.root_id
    }

    /// Returns whether the journal has failed, so that no install can begin.
    #[must_use]
    pub fn journal_failed(&self) -> bool {
        self.journal.failure().is_some()
    }

    /// Records in the journal how many events this device has created.
    ///
    /// # Errors
    /// [`InstallerError`].
    pub fn note_own_log(&self, log: OwnLog, size: OwnLogSize) -> Result<(), InstallerError> {
        Ok(self.journal.note_own_log(log, size)?)
    }

    /// Brings paths into the wanted states, in order. Results that report success are durable. Blocks.
    pub fn install(&self, jobs: &[InstallJob]) -> InstallBatch {
        self.install_with(jobs, &InstallContext::default())
    }

    /// Like [`install`](Self::install), with what the engine knows about the directories of the jobs.
    pub fn install_with(&self, jobs: &[InstallJob], context: &InstallContext) -> InstallBatch {
        let mut batch = InstallBatch {
            results: Vec::with_capacity(jobs.len()),
            token: InstallToken::default(),
        };
        let is_untracked = |job: &InstallJob| job.untracked_source().is_some();
        let is_flush = |job: &InstallJob| job.content_to_flush().is_some();
        let runs = jobs.chunk_by(|a, b| is_untracked(a) == is_untracked(b) && is_flush(a) == is_flush(b));
        for group in runs.flat_map(|run| run.chunks(GROUP_MAX)) {
            if group.first().is_some_and(is_untracked) {
                self.move_untracked(group, &mut batch);
            } else if group.first().is_some_and(is_flush) {
                batch.results.extend(self.flush_fetched(group));
            } else {
                local_copies::WithCopies(self).install_group(group, context, &mut batch);
            }
        }
        batch
    }

    /// Moves a slot without a known fingerprint to the versions. If it was taken from a path a moment ago, it is watched there,
    /// because a program may have it open.
    fn keep_unknown(&self, slot: &str, tx: Tx, path: Option<&RelPath>) -> io::Result<()> {
        let stat = lstat_at(&self.own.tmp.get(), slot.as_bytes())?;
        let fingerprint = stat.map(|stat| stat.fingerprint()).unwrap_or_default();
        let item = Keep {
            slot,
            tx,
            path,
            fingerprint,
            content: None,
            noted_on: None,
        };
        let kept = self.own.kept.keep(&self.own.tmp.get(), &[item])?;
        for place in kept.places {
            if let (Some(version), Some(path)) = (place?, path)
                && FileType::from_raw_mode(fingerprint.mode) == FileType::RegularFile
            {
                self.watch(tx, path.clone(), version, fingerprint);
            }
        }
        Ok(())
    }

    /// Removes the temporary files that an earlier run left, except complete or partial contents, whose hashes are returned:
    /// these need not be fetched again, and [`drop_content`](Self::drop_content) removes those that are not needed.
    ///
    /// # Errors
    /// [`InstallerError::Io`].
    pub fn sweep_tmp(&self) -> Result<Vec<ContentHash>, InstallerError> {
        let path = own_dir::resolve(self.root.path(), ".p2p-sync/tmp");
        Ok(self.sweep().map_err(PathError::of("clean", path))?)
    }

    /// Removes the temporary files of a content that is no longer needed, complete or not.
    ///
    /// # Errors
    /// [`InstallerError`]; a missing file is no error.
    pub fn drop_content(&self, content: &ContentHash) -> Result<(), InstallerError> {
        let hex = content.to_hex();
        for name in [format!("{hex}.part"), hex] {
            match self.own.tmp.get().remove(&name) {
                Ok(()) | Err(p2p_sync_platform::Errno::NOENT) => {}
                Err(error) => {
                    let path = own_dir::resolve(self.root.path(), ".p2p-sync/tmp").join(name);
                    return Err(PathError::of("remove", path)(error).into());
                }
            }
        }
        Ok(())
    }

    fn sweep(&self) -> io::Result<Vec<ContentHash>> {
        let mut contents = Vec::new();
        for name in self.own.tmp.get().names()? {
            let text = std::str::from_utf8(&name).unwrap_or_default();
            match Tx::of_name(text) {
                Some(tx) if self.journal.is_open(tx) => {}
                // If part of the journal was lost, a slot may contain the only copy of a user's data.
                Some(tx) if self.journal.was_damaged() => {
                    self.keep_unknown(text, tx, None)?;
                }
                Some(_) => stage::remove_tmp(&self.own.tmp.get(), &name)?,
                None => match ContentHash::from_hex(text.strip_suffix(".part").unwrap_or(text)) {
                    Ok(content) => contents.push(content),
                    Err(_) => stage::remove_tmp(&self.own.tmp.get(), &name)?,
                },
            }
        }
        Ok(contents)
    }

    /// Processes one group; `put` is the journal action of its `Put` jobs.
    fn install_group(
        &self,
        jobs: &[InstallJob],
        put: IntentAction,
        context: &InstallContext,
        batch: &mut InstallBatch,
    ) {
        if jobs.len() > served::GROUP_MAX && self.sharing_server().is_some() {
            let parts = jobs.chunks(served::GROUP_MAX);
            return parts.for_each(|part| self.install_group(part, put, context, batch));
        }
        let _using = self.use_paths(jobs);
        let mut session = Session::with_context(self, context);
        let staged = self.stage_group(jobs, put, context);
        session.served = self.watch_served(staged.iter().flatten());
        let mut effects = Vec::with_capacity(jobs.len());
        for (job, staged) in jobs.iter().zip(&staged) {
            let (effect, content) = match staged {
                Ok(intent) => {
                    let content = self.hold_slot(intent);
                    let effect = self.change(intent, &mut session);
                    let content = self.settle_slot(intent, content, effect.displaced);
                    (effect, content)
                }
                Err(outcome) => (Effect::of(outcome.clone()), None),
            };
            effects.push((effect, content, session.take_made()));
            self.at(Step::Changed, &job.path);
        }
        let _sealed = std::mem::take(&mut session.served);
        let failed = session.make_durable();
        let now_ns = times::now_ns(&self.root);
        let mut closed = Vec::new();
        let mut unused = Vec::new();
        for ((job, staged), (mut effect, content, made)) in jobs.iter().zip(staged).zip(effects) {
            self.at(Step::Synced, &job.path);
            let done = matches!(effect.outcome, InstallOutcome::Done(_));
            let undurable = if done {
                failed_for(&job.path, &failed)
            } else {
                None
            };
            if let Some(why) = undurable {
                // The intent stays open: recovery will determine the actual state on disk.
                effect.outcome = InstallOutcome::Failed(why);
                if let (Ok(intent), Some(content)) = (&staged, content) {
                    self.own.kept.release_slot(intent.tx, content);
                }
            } else if let Ok(intent) = staged {
                if done || effect.displaced.is_some() {
                    batch.token.entries.push(Unfinished {
                        tx: intent.tx,
                        path: intent.path,
                        displaced: effect.displaced,
                        content,
                        noted_on: None,
                    });
                } else if effect.unused && intent.staged.is_some() {
                    unused.push(intent);
                } else if !effect.stuck {
                    closed.push(intent.tx);
                }
            }
            batch.results.push(InstallResult {
                path: job.path.clone(),
                outcome: match effect.outcome {
                    InstallOutcome::Done(fingerprint) => InstallOutcome::Done(
                        fingerprint.map(|fingerprint| times::installed(fingerprint, now_ns)),
                    ),
                    other => other,
                },
                made,
                date_ns: effect.date_ns,
            });
        }
        if let Err(error) = self.journal.done(&closed) {
            tracing::warn!(%error, "Cannot mark file updates as complete in the journal");
        }
        self.take_back(&unused);
    }

    /// Closes installs whose slots were never moved to the folder, and only then removes the slots. Recovery takes an open intent
    /// without a slot as completed, and would treat an entry that a user put at the path earlier as an edit of the installed one.
    fn take_back(&self, unused: &[Intent]) {
        let txs: Vec<Tx> = unused.iter().map(|intent| intent.tx).collect();
        match self.journal.abandoned(&txs) {
            Ok(()) => unused.iter().for_each(|intent| self.unstage(intent)),
            // Recovery removes the slots.
            Err(error) => tracing::warn!(%error, "Cannot mark file updates as complete in the journal"),
        }
    }

    fn check_root(&self) -> Result<(), InstallerError> {
        if self.root.is_root(&self.root_id)? {
            Ok(())
        } else {
            Err(InstallerError::RootChanged)
        }
    }

    /// Makes the slots and intents of a group durable. An error replaces the intent of a job that cannot continue.
    fn stage_group(
        &self,
        jobs: &[InstallJob],
        put: IntentAction,
        context: &InstallContext,
    ) -> Vec<Result<Intent, InstallOutcome>> {
        let refusal = self.check_root().err().map(|error| crate::error_chain(&error));
        let read_only = || {
            self.root
                .is_read_only()
                .then(|| "The folder is read-only".to_owned())
        };
        if let Some(why) = refusal.or_else(read_only) {
            return vec![Err(InstallOutcome::Failed(why)); jobs.len()];
        }
        let flush = |job| {
            self.withhold_companion(job, put)
                .and_then(|()| self.flush_content(job))
        };
        let flushed: Vec<_> = jobs.iter().map(flush).collect();
        let stage = |(job, flushed): (_, Result<(), _>)| flushed.and_then(|()| self.stage(job, put, context));
        let mut staged: Vec<_> = jobs.iter().zip(flushed).map(stage).collect();
        self.sync_slots(&mut staged);
        jobs.iter().for_each(|job| self.at(Step::Staged, &job.path));
        let intents: Vec<_> = staged.iter().flatten().cloned().collect();
        if let Err(error) = self.journal.begin_installs(&intents) {
            // After a failed fsync, the intents may still be read at the next start. Recovery takes an open intent without a slot
            // as completed, and would treat a file that the user never had as deleted by them. So the slots stay, and recovery
            // removes them.
            if !self.journal_failed() {
                intents.iter().for_each(|intent| self.unstage(intent));
            }
            let failed = InstallOutcome::Failed(crate::error_chain(&error));
            staged
                .iter_mut()
                .filter(|s| s.is_ok())
                .for_each(|s| *s = Err(failed.clone()));
        }
        jobs.iter().for_each(|job| self.at(Step::Logged, &job.path));
        staged
    }

    #[cfg(test)]
    fn at(&self, step: Step, path: &RelPath) {
        let mut hook = self.hook.lock().unwrap();
        if let Some(hook) = hook.as_mut() {
            hook(step, path);
        }
    }

    #[cfg(not(test))]
    #[expect(clippy::unused_self, reason = "tests step in here")]
    fn at(&self, _step: Step, _path: &RelPath) {}
}

/// The effect of one install.
#[derive(Debug)]
struct Effect {
    outcome: InstallOutcome,
    /// The replaced entry in the slot, which is to be kept as a version.
    displaced: Option<Fingerprint>,
    /// Whether a user's data is still in the slot, so that the intent must stay open.
    stuck: bool,
    /// Whether the slot was never moved to the folder, so that it is removed when its intent is closed.
    unused: bool,
    /// As in [`InstallResult`].
    date_ns: i64,
}

impl Effect {
    const fn of(outcome: InstallOutcome) -> Self {
        Self {
            outcome,
            displaced: None,
            stuck: false,
            unused: false,
            date_ns: 0,
        }
    }
}

fn failed_for(path: &RelPath, failed: &BTreeSet<Option<RelPath>>) -> Option<String> {
    let hit = failed.contains(&path.parent()) || failed.contains(&Some(path.clone()));
    hit.then(|| "Cannot flush the change to disk".to_owned())
}

#[cfg(test)]
mod tests;
