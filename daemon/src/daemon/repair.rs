//! Checks the database before a start, and rebuilds it if it is damaged (docs/internals/self-healing.md).

use std::path::Path;
use std::sync::atomic::AtomicBool;

use p2p_sync_core::engine::{Backup, Batch, DELETE_GUARD, EngineConfig, Rebuilder, Taken};
use p2p_sync_core::ids::{DeviceId, ShortId};
use p2p_sync_core::signature::key_pair;
use p2p_sync_folder::journal::{JournalService, OwnLog};
use p2p_sync_folder::vfs::Modes;
use p2p_sync_folder::{clock, error_chain};
use tracing::warn;

use super::{DaemonError, STORE, binding};
use crate::config::Settings;
use p2p_sync_daemon_store::{Salvage, Store, StoreError, read_backup, suffixed};
use p2p_sync_daemon_support::identity;

/// A database up to this size is checked at every start. Larger ones are checked in the background.
const CHECK_AT_START_BYTES: u64 = 8 << 20;

/// Rebuilds the database if it is damaged or was deleted. A large one is checked only if `is_suspect`. Call it before
/// [`FolderRun::start`](super::FolderRun::start); it blocks.
///
/// # Errors
/// [`DaemonError::Unrecoverable`] if events are lost and no member or vault may have them; any other if the rebuild fails.
pub(crate) fn repair(settings: &Settings, is_suspect: bool) -> Result<(), DaemonError> {
    let path = settings.state_dir.join(STORE);
    let backup = read_backup(&path);
    let size = |path: &Path| path.metadata().map_or(0, |meta| meta.len());
    let size = match size(&path) {
        0 => 0,
        file => file + size(&suffixed(&path, "-wal")),
    };
    if (size == 0 && backup.is_none()) || (size > CHECK_AT_START_BYTES && !is_suspect) {
        return Ok(());
    }
    if size == 0 {
        // The empty database that the check creates would be accepted with any folder.
        binding::check(settings)?;
    }
    match (check(&path, backup.is_some()), backup) {
        (Err(source), _) if source.is_damage() => {
            warn!(error = %error_chain(&source), "The database is damaged; rebuilding it");
            if !rebuild(settings, &path)? {
                return Err(DaemonError::Unrecoverable { path, source });
            }
        }
        (Ok(false), Some(backup)) => {
            warn!("The database is missing or empty; restoring the settings from their backup");
            if settings.rebind || !rebuild(settings, &path)? {
                Store::open(&path)?.write(&backup.local_choices())?;
            }
        }
        // The start reports other errors.
        _ => {}
    }
    Ok(())
}

/// Returns whether the database, which is sound, has a group.
fn check(path: &Path, has_backup: bool) -> Result<bool, StoreError> {
    let store = Store::open(path)?;
    let recovered = store.load()?;
    if recovered.is_readable() {
        store.ledger().open()?.check(&AtomicBool::new(false))?;
    } else if has_backup {
        // Without a backup it may be a ledger of an earlier format.
        return Err(StoreError::Damaged {
            finding: "the list of members is unreadable".to_owned(),
        });
    }
    Ok(recovered.settings.contains_key(Taken::SETTING))
}

/// Replaces the database. Returns `false`, and changes nothing, if lost events could never come back.
fn rebuild(settings: &Settings, path: &Path) -> Result<bool, DaemonError> {
    binding::check(settings)?;
    let (secret, _) = identity::load_or_create(&settings.state_dir)?;
    let me = DeviceId::new(key_pair(&secret).verifying_key().to_bytes()).short();
    let salvage = Salvage::open(path)?;
    let Some((backup, has_peers)) = former_state(settings, &salvage, me)? else {
        return Ok(false);
    };
    let (limit, keeps_modes) = (
        settings.delete_guard.then_some(DELETE_GUARD),
        settings.modes == Modes::Full,
    );
    let config = EngineConfig {
        delete_guard: limit,
        mass_guard: limit,
        keeps_modes,
        enforces_locks: keeps_modes,
        ..EngineConfig::passive(secret, identity::random32()?, settings.name.clone())
    };
    let has_vault = backup.has_vault();
    let mut rebuilder = Rebuilder::new(config, backup);
    let new = salvage.create_replacement()?;
    let view = new.view()?;
    let write = |batch: Option<Batch>| match batch {
        _ if view.failed() => Err(StoreError::Refused),
        Some(batch) => new.write(&batch.writes),
        None => Ok(()),
    };
    salvage.events(|events| write(view.together(|view| rebuilder.add(events, clock::now(), view))))?;
    let has_source = has_peers || (has_vault && !rebuilder.is_complete());
    if !has_source && !rebuilder.is_complete() {
        return Ok(false);
    }
    write(rebuilder.finish(has_source, clock::now(), &view))?;
    drop(view);
    salvage.replace_with(new)?;
    Ok(true)
}

/// Combines the backup, the damaged database and the folder's journal. Also returns whether the group has other members;
/// `None` if no source names a group of this device.
fn former_state(
    settings: &Settings,
    salvage: &Salvage,
    me: ShortId,
) -> Result<Option<(Backup, bool)>, DaemonError> {
    binding::make_folder_dir(&settings.folder)?;
    let journal = JournalService::new(&settings.folder)?;
    let last = journal.last_own_log()?.map(|(log, _)| Backup::empty(log.group));
    let Some(mut backup) = salvage.backup().or(last) else {
        return Ok(None);
    };
    salvage.note_logs(&mut backup)?;
    let own = journal.own_log(&OwnLog::from((backup.group(), me)))?;
    backup.note_log(me, own.events);
    let has_peers = match own.members {
        0 if backup.authors().all(|author| author != me) => return Ok(None),
        0 => backup.authors().count() > 1,
        members => members > 1,
    };
    Ok(Some((backup, has_peers)))
}
