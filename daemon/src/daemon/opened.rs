//! The first startup step: opens the on-disk state and runs crash recovery.

use std::path::PathBuf;
use std::sync::{Arc, Mutex};

use p2p_sync_core::engine::RecoveredInstall;
use p2p_sync_core::ids::ContentHash;
use p2p_sync_folder::free_space::SharedReserve;
use p2p_sync_folder::in_use::InUse;
use p2p_sync_folder::installer::{InstallToken, Installer};
use p2p_sync_folder::journal::{FolderStamp, JournalService};
use tracing::{debug, warn};

use super::binding::{self, Bound};
use super::{DaemonError, STORE};
use crate::config::Settings;
use crate::sync::adapters::StoreBeliefs;
use p2p_sync_daemon_store::Store;

/// Folder, journal and store, opened and recovered.
pub(super) struct Opened {
    pub(super) reserve: SharedReserve,
    pub(super) journal: Arc<JournalService>,
    pub(super) in_use: InUse,
    pub(super) journal_recovered: Vec<PathBuf>,
    pub(super) installer: Arc<Installer>,
    pub(super) store: Store,
    pub(super) stamp: FolderStamp,
    pub(super) bound: Bound,
    pub(super) installs: Vec<RecoveredInstall>,
    pub(super) recovery_token: InstallToken,
    /// Contents that an earlier run had fetched, or begun to.
    pub(super) left: Vec<ContentHash>,
}

impl Opened {
    pub(super) fn open(settings: &Settings) -> Result<Self, DaemonError> {
        let journal = Arc::new(JournalService::new(&settings.folder)?);
        let mut journal_recovered: Vec<PathBuf> = journal.check_for_recovery()?.into_iter().collect();
        journal_recovered.sort();
        let reserve = SharedReserve::from(settings.min_free);
        let in_use = InUse::default();
        let installer = Installer::new(&settings.folder, journal.clone(), settings.modes)?
            .with_reserve(reserve.clone())
            .with_leftovers(settings.default_ignores)
            .with_in_use(in_use.clone());
        let installer = Arc::new(installer);
        let mut store = Store::open(&settings.state_dir.join(STORE))?;
        if let Some(setting) = store.unknown_setting()? {
            let state_dir = settings.state_dir.clone();
            return Err(DaemonError::LaterRelease { state_dir, setting });
        }
        let stamp = FolderStamp::new(&settings.state_dir, journal.clone());
        let bound = binding::bind(settings, installer.root_id(), &stamp, &mut store)?;
        installer.set_believed(Box::new(StoreBeliefs(Mutex::new(store.pooled_view()))));
        let recovery = installer.recover()?;
        for displaced in &recovery.displaced {
            warn!(
                "A program wrote to a replaced file; its data is in a copy with \"(displaced\" in its name"
            );
            debug!(kept_at = %displaced.kept_at, "Path of the displaced copy");
        }
        // The event loop drops those that turn out not to be wanted.
        let left = installer.sweep_tmp()?;
        Ok(Self {
            reserve,
            journal,
            in_use,
            journal_recovered,
            installer,
            store,
            stamp,
            bound,
            installs: recovery.installs,
            recovery_token: recovery.token,
            left,
        })
    }
}
