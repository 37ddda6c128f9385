//! Binds the state directory to its folder.
//!
//! The folder's random id is stored in `.p2p-sync/root-id` and in the state directory. If the ids differ or
//! the folder has none, it is the wrong folder or its disk is not mounted. Its missing files must never look
//! like deletions, so the daemon refuses to start and writes nothing there. `--rebind` accepts the folder:
//! the store forgets the installed entries, and the engine compares every file as it does when joining. A
//! crash during a rebind leaves the old id in the state directory, so the next start refuses again.
//!
//! A device that has never shared a group accepts any folder, because no other device has files that this
//! could delete. Only a daemon that can keep running without the folder waits for it if it [has vanished](check_not_vanished).
//!
//! A folder restored from a backup or snapshot has the right id. The state records the journal's newest stamp
//! ([`FolderStamp`]); a folder without that stamp is rebound automatically.
//!
//! So is a folder that was moved to another disk while the daemon ran, since its journal missed the last stamp.
//!
//! If `.p2p-sync` was deleted (`git clean -x`), the id is lost. The folder is rebound automatically if its
//! inode and creation time show that it is still the same directory.
//!
//! A store that is older than the folder's journal is also rebound ([`engine`]). If the store is missing, the
//! journal still names the group: with its old key the device rejoins it, and with a new key `status` reports
//! the problem.
//!
//! A folder that was taken out of the daemon, a copied folder or state, and a state from an earlier run keep their records. The
//! engine is told of the [`GAP`], so that it publishes no missing file as deleted.

use std::path::{Path, PathBuf};

use p2p_sync_core::engine::{EngineConfig, Fact, GAP, Input, OwnLogSize, SyncEngine, Write};
use p2p_sync_folder::clock;
use p2p_sync_folder::journal::{Age, FolderStamp, JournalService, OwnLog};
use p2p_sync_folder::root_dir::{RootDir, fingerprint_of};
use p2p_sync_folder::stignore;
use p2p_sync_folder::vfs::ROOT_ID;
use p2p_sync_folder::word_file::{read, write};
use tracing::warn;

use super::{DaemonError, STORE};
use crate::config::Settings;
use crate::config::paths::states;
use crate::sync::missing::has_entries;
use p2p_sync_daemon_store::{Compare, Store};

/// Refuses a folder that is not the one the state was made with, before anything is written to it.
pub(super) fn check(settings: &Settings) -> Result<(), DaemonError> {
    if known(settings)?.is_none() || settings.rebind || is_present(settings) || never_synced(settings)? {
        return Ok(());
    }
    Err(DaemonError::OtherFolder {
        folder: settings.folder.clone(),
        state_dir: settings.state_dir.clone(),
    })
}

/// Refuses a missing or empty directory in place of a folder that had files, even one that was never shared.
pub(crate) fn check_not_vanished(settings: &Settings) -> Result<(), DaemonError> {
    let path = settings.state_dir.join(STORE);
    let had_files = || {
        Store::open(&path)?
            .view()
            .map(|view| !view.installed_after(None, 1).is_empty())
    };
    let is_there = settings.rebind || has_entries(&settings.folder) || is_present(settings);
    // The start reports a database that cannot be read.
    if is_there || known(settings)?.is_none() || !path.exists() || !had_files().unwrap_or(false) {
        return Ok(());
    }
    Err(DaemonError::OtherFolder {
        folder: settings.folder.clone(),
        state_dir: settings.state_dir.clone(),
    })
}

/// Returns whether the directory at the folder's path is the one that the state belongs to.
pub(crate) fn is_present(settings: &Settings) -> bool {
    let (state_dir, folder) = (&settings.state_dir, &settings.folder);
    if states::is_read_only(state_dir) {
        return states::recognises(state_dir, folder).unwrap_or_else(|| has_synced_files(state_dir, folder));
    }
    match states::id_of_folder(folder) {
        None => states::is_same_directory(state_dir, folder),
        found => found == states::id_of_state(state_dir),
    }
}

/// Returns whether a directory has at least half of the synced files, with their sizes and dates. This identifies a
/// read-only folder where nothing else does.
pub(crate) fn has_synced_files(state_dir: &Path, folder: &Path) -> bool {
    const PAGE: usize = 1024;
    let Ok(root) = RootDir::open(folder) else {
        return false;
    };
    let path = state_dir.join(STORE);
    // A database that cannot be read is rebuilt, and then takes no missing file for a deletion.
    let Some(Ok(view)) = path.exists().then(|| Store::open(&path)?.view()) else {
        return true;
    };
    let (mut after, mut balance) = (None, 0_i64);
    loop {
        let mut rows = view.installed_after(after.as_ref(), PAGE);
        for (path, row) in rows
            .iter()
            .filter(|(_, row)| !row.entry.node.is_dir() && !row.is_set_aside())
        {
            let (found, known) = (root.lstat(path).ok().flatten(), row.fingerprint);
            let found = found.as_ref().map(fingerprint_of);
            let is_same =
                found.is_some_and(|found| (found.size, found.mtime_ns) == (known.size, known.mtime_ns));
            balance += if is_same { 1 } else { -1 };
        }
        let Some((last, _)) = rows.pop() else {
            return balance >= 0;
        };
        after = Some(last);
    }
}

/// Returns whether this device never was in a group with another.
fn never_synced(settings: &Settings) -> Result<bool, DaemonError> {
    let path = settings.state_dir.join(STORE);
    Ok(path.exists() && Store::open(&path)?.load()?.was_always_alone())
}

/// The relation between the folder and the state that it is opened with.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Bound {
    /// The one that it left.
    AsLeft,
    /// The same as it was at some time before, put back from a backup or a snapshot.
    PutBack,
    /// The same, moved to another path while it was being synced.
    Moved,
    /// The same without what the daemon kept in it.
    Bare,
    /// Another one.
    Other,
}

/// Notes that the state belongs to the folder with this name; with `--rebind` makes it so.
pub(super) fn bind(
    settings: &Settings,
    root_id: &str,
    stamp: &FolderStamp,
    store: &mut Store,
) -> Result<Bound, DaemonError> {
    let known = known(settings)?;
    let is_other = known.as_deref().is_some_and(|known| known != root_id);
    let is_old = !is_other && stamp.is_older()?;
    let is_same = states::is_same_directory(&settings.state_dir, &settings.folder);
    let is_bare = is_other && !settings.rebind && is_same;
    let is_unsynced = states::is_unsynced(&settings.state_dir);
    // A folder that is added or joined again may be any old copy.
    let is_moved = !is_unsynced
        && settings.join.is_none()
        && states::last_path(&settings.state_dir).is_some_and(|last| last != settings.folder);
    if settings.rebind || (is_old && is_moved) {
        warn!(folder = %settings.folder.display(), "Rebinding the folder; comparing all files");
    } else if is_old {
        warn!(folder = %settings.folder.display(), "The folder was restored from a backup; comparing all files");
    } else if is_bare {
        warn!("The directory .p2p-sync was deleted, along with all old versions; comparing all files");
    }
    if settings.rebind || is_old || is_bare {
        forget_folder(settings, is_old, store)?;
    }
    if is_unsynced
        || stamp.age()? == Some(Age::Newer)
        || states::was_copied(&settings.state_dir, &settings.folder)
    {
        store.write(&[Write::Setting(GAP, Some(Vec::new()))])?;
    }
    // Before the state stops looking new, so that a crash cannot skip it.
    if is_unsynced || known.as_deref() != Some(root_id) {
        stignore::import(&settings.folder).map_err(DaemonError::Stignore)?;
    }
    if known.as_deref() != Some(root_id) {
        let path = place(settings);
        write(&path, root_id).map_err(|source| DaemonError::MakeDir { path, source })?;
    }
    states::record(&settings.state_dir, &settings.folder).map_err(|source| DaemonError::MakeDir {
        path: settings.state_dir.clone(),
        source,
    })?;
    stamp.keep()?;
    Ok(if is_bare {
        Bound::Bare
    } else if is_other {
        Bound::Other
    } else if is_old && is_moved {
        Bound::Moved
    } else if is_old {
        Bound::PutBack
    } else {
        Bound::AsLeft
    })
}

/// Drops the records of the folder's entries, so that the engine compares every file.
fn forget_folder(settings: &Settings, is_old: bool, store: &mut Store) -> Result<(), DaemonError> {
    let unwritable = |source| DaemonError::MakeDir {
        path: settings.state_dir.clone(),
        source,
    };
    settings.rule_source().note_restore().map_err(unwritable)?;
    if is_old {
        settings.rule_source().recover_patterns().map_err(unwritable)?;
    }
    Ok(store.forget_folder(Compare::Now)?)
}

/// Makes the engine from the store. If the folder's journal knows of more own events than the store, the store is an
/// old copy that was put back: its records of the folder are outdated, so that every file is compared, once the missing
/// events have been taken back from the peers.
pub(super) fn engine(
    settings: &Settings,
    config: &EngineConfig,
    journal: &JournalService,
    store: &mut Store,
) -> Result<SyncEngine, DaemonError> {
    let recovered = store.load()?;
    if !recovered.is_readable() {
        return Err(DaemonError::OtherFormat {
            state_dir: settings.state_dir.clone(),
        });
    }
    let view = store.view()?;
    let tell = |engine: &mut SyncEngine, fact| engine.handle(Input::Fact(fact), clock::now(), &view);
    let mut engine = SyncEngine::new(config.clone(), recovered);
    let Some(log) = engine.own_log_name().map(OwnLog::from) else {
        if !settings.rebind {
            for fact in find_group(&engine, journal)? {
                tell(&mut engine, fact);
            }
        }
        return Ok(engine);
    };
    if settings.rebind {
        tell(&mut engine, Fact::NoPeersForRebuild);
        journal.note_own_log(log, engine.own_log_size())?;
        if let Some(wall_ms) = states::lost_at_ms(&settings.state_dir) {
            tell(&mut engine, Fact::FolderLost(wall_ms));
        }
    }
    let made = journal.own_log(&log)?;
    if made.events <= engine.own_seq() {
        // It may still have voted since. Its events are here, and what comes after them is no business of the journal's.
        tell(&mut engine, Fact::OwnLog(OwnLogSize { events: 0, ..made }));
        return Ok(engine);
    }
    tell(&mut engine, Fact::OwnLog(made));
    let missing = engine.own_events_missing();
    warn!(
        made = made.events,
        missing, "The database is an old copy without this device's latest events; comparing all files"
    );
    let compare = if missing > 0 {
        Compare::WithPeers
    } else {
        Compare::Now
    };
    store.forget_folder(compare)?;
    engine = SyncEngine::new(config.clone(), store.load()?);
    if missing > 0 {
        tell(&mut engine, Fact::OwnLog(made));
    }
    Ok(engine)
}

/// Returns the facts about the group that the folder's journal names, for an engine whose store knows of none. A
/// group of this device alone is lost with its store.
fn find_group(engine: &SyncEngine, journal: &JournalService) -> Result<Vec<Fact>, DaemonError> {
    let last = journal.last_own_log()?;
    let Some((log, made)) = last.filter(|(_, made)| made.members > 1) else {
        return Ok(Vec::new());
    };
    if log.device == engine.device().short() {
        warn!(group = %log.group, "The database is missing; the ledger will be downloaded from other members");
        Ok(vec![Fact::StoreLost(log.group), Fact::OwnLog(made)])
    } else {
        warn!(group = %log.group, "The folder belonged to a group, but this device's state is missing; see: syncctl status");
        Ok(vec![Fact::KeyLost(log.group)])
    }
}

fn known(settings: &Settings) -> Result<Option<String>, DaemonError> {
    let path = place(settings);
    read(&path).map_err(|source| DaemonError::MakeDir { path, source })
}

fn place(settings: &Settings) -> PathBuf {
    settings.state_dir.join(ROOT_ID)
}

/// Makes a directory, if it is missing, that only its owner can read.
pub(crate) fn make_private_dir(path: &Path) -> Result<(), DaemonError> {
    make_dir(path, 0o700)
}

/// Creates a missing folder. The system service's are open to its group where the parent's default ACL overrides the umask.
pub(crate) fn make_folder_dir(path: &Path) -> Result<(), DaemonError> {
    let is_shared =
        p2p_sync_daemon_support::systemd::sandboxed_unit().is_some_and(|unit| !unit.contains('@'));
    make_dir(path, if is_shared { 0o770 } else { 0o700 })
}

fn make_dir(path: &Path, mode: u32) -> Result<(), DaemonError> {
    use p2p_sync_platform::ext::DirBuilderExt;
    std::fs::DirBuilder::new()
        .recursive(true)
        .mode(mode)
        .create(path)
        .map_err(|source| DaemonError::MakeDir {
            path: path.to_owned(),
            source,
        })
}
