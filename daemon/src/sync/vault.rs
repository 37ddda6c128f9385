//! Syncs the folder with its vault in the background (docs/internals/vault.md).
//!
//! The durable setting decides whether a task runs. The task has a thread of its own, which nobody waits for: storage on a
//! network can block for ever.

pub(crate) mod archive;
pub(crate) mod credentials;
mod location;
mod source;
mod task;
mod worker;

use std::collections::BTreeMap;
use std::fs::DirBuilder;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, RwLock};
use std::time::SystemTime;

use p2p_sync_core::engine::VaultSetting;
use p2p_sync_core::ids::{DeviceId, GroupId};
use p2p_sync_platform::ext::DirBuilderExt as _;
use p2p_sync_proto::words::{counted, span};
use p2p_sync_vault::{Archive, Error, Shaper, Site, Storage, Writer};
use tokio::sync::oneshot;
use tracing::warn;

pub(crate) use self::location::{LocationError, Place};
pub(crate) use self::source::{Local, count_files};
pub(crate) use self::task::Request;
use self::task::Task;
use crate::sync::adapters::vault::VaultContents;
use crate::sync::api::{Warning, warning};
use crate::sync::handle::LoopHandle;
use crate::sync::health::{VaultReport, VaultState};
use p2p_sync_daemon_store::StoreView;

/// The directory of the index, in the state directory.
const INDEX_DIR: &str = "vault";

/// The facts about the folder on which the result of an update depends.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct FolderFacts {
    /// The durable bytes of this device's events, and of all others'.
    pub(crate) ledger: (u64, u64),
    /// The files that are still to be downloaded.
    pub(crate) needed: u64,
    /// Why the folder is not scanned now; updates then start only on request.
    pub(crate) halt: Option<String>,
    /// Which files the ledger may lack.
    pub(crate) unread: Option<String>,
    /// Whether the vault may be read without a request; that need not wait for a scan.
    pub(crate) may_read: bool,
    /// The names of the other members.
    pub(crate) members: BTreeMap<DeviceId, String>,
    /// The purges that wait to be erased from the vault.
    pub(crate) purges: usize,
}

/// A cloneable handle to the vault service of one run of a folder.
#[derive(Debug, Clone)]
pub(crate) struct Vault {
    shared: Arc<Shared>,
    task: Arc<Mutex<Option<Task>>>,
}

struct Shared {
    folder: PathBuf,
    state_dir: PathBuf,
    index_dir: PathBuf,
    contents: Arc<VaultContents>,
    shaper: Shaper,
    secret: [u8; 32],
    handle: LoopHandle,
    /// `None` once the folder has stopped, so that a blocked task does not keep its store open.
    local: RwLock<Option<Local>>,
    facts: Mutex<FolderFacts>,
}

impl std::fmt::Debug for Shared {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "Vault({})", self.folder.display())
    }
}

impl Vault {
    pub(crate) fn new(
        (folder, state_dir): (&Path, &Path),
        secret: [u8; 32],
        handle: LoopHandle,
        local: Local,
        (contents, shaper): (Arc<VaultContents>, Shaper),
    ) -> Self {
        let shared = Shared {
            folder: folder.to_owned(),
            state_dir: state_dir.to_owned(),
            contents,
            shaper,
            index_dir: state_dir.join(INDEX_DIR),
            secret,
            handle,
            local: RwLock::new(Some(local)),
            facts: Mutex::new(FolderFacts {
                halt: Some("the folder is starting".to_owned()),
                ..FolderFacts::default()
            }),
        };
        let vault = Self {
            shared: Arc::new(shared),
            task: Arc::default(),
        };
        if let Ok(setting) = vault.shared.read(|view| VaultSetting::stored(view)) {
            vault.switch(setting);
        }
        vault
    }

    /// Starts or ends the task if the durable setting has changed.
    pub(crate) fn follow_setting(&self, view: &StoreView) {
        let setting = VaultSetting::stored(view);
        let is_followed = lock(&self.task).as_ref().map(|task| &task.setting) == setting.as_ref();
        if !is_followed && !view.failed() {
            self.switch(setting);
        }
    }

    /// Also deletes the indexes of former vaults, which hold keys, and their credentials.
    fn switch(&self, setting: Option<VaultSetting>) {
        let mut task = lock(&self.task);
        *task = None;
        if setting.is_none() {
            credentials::delete(&self.shared.state_dir);
        }
        let name = setting.as_ref().map(index_name);
        for entry in std::fs::read_dir(&self.shared.index_dir)
            .into_iter()
            .flatten()
            .flatten()
        {
            let is_own = name
                .as_ref()
                .is_some_and(|name| entry.file_name().to_string_lossy().starts_with(name));
            if !is_own && let Err(error) = std::fs::remove_file(entry.path()) {
                warn!(path = %entry.path().display(), %error, "Cannot delete the index of a former vault");
            }
        }
        let start = |(setting, name)| {
            Task::start(
                self.shared.clone(),
                setting,
                &self.shared.index_dir.join::<String>(name),
            )
        };
        *task = setting.zip(name).map(start);
    }

    /// Ends the task, and waits until it no longer reads the store.
    pub(crate) fn close(&self) {
        lock(&self.task).take();
        self.shared
            .local
            .write()
            .unwrap_or_else(PoisonError::into_inner)
            .take();
    }

    pub(crate) fn is_set(&self) -> bool {
        lock(&self.task).is_some()
    }

    pub(crate) fn observe(&self, facts: FolderFacts) {
        let state = |it: &FolderFacts| (it.may_read, it.halt.is_none(), it.members.len(), it.purges);
        let now = state(&facts);
        let before = state(&std::mem::replace(&mut lock(&self.shared.facts), facts));
        if let Some(task) = lock(&self.task).as_ref().filter(|_| now != before) {
            task.send(Request::Wake);
        }
    }

    pub(crate) fn report(&self) -> Option<VaultReport> {
        let facts = lock(&self.shared.facts).clone();
        let mut report = lock(&self.task).as_ref()?.report(&facts);
        report.downloads = self.shared.contents.state();
        Some(report)
    }

    pub(crate) fn has_pending_purges(&self) -> bool {
        lock(&self.shared.facts).purges > 0
    }

    /// Starts a job; `None` without a vault.
    pub(crate) fn request<T>(
        &self,
        job: impl FnOnce(oneshot::Sender<T>) -> Request,
    ) -> Option<oneshot::Receiver<T>> {
        let (reply, answer) = oneshot::channel();
        lock(&self.task).as_ref()?.send(job(reply));
        Some(answer)
    }

    /// Makes the task use the credentials that were just stored.
    pub(crate) fn reopen(&self) {
        if let Some(task) = &*lock(&self.task) {
            task.send(Request::Reopen);
        }
    }

    /// Checks a place, and prepares it for the group. Returns whether it is on the folder's file system. Blocks.
    pub(crate) fn prepare(&self, place: &Place, group: GroupId) -> Result<bool, LocationError> {
        let is_same_disk = place.prepare(&self.shared.folder, group, &self.shared.secret)?;
        credentials::store(&self.shared.state_dir, place).map(|()| is_same_disk)
    }
}

fn index_name(setting: &VaultSetting) -> String {
    format!("{}.sqlite", setting.added_ms)
}

fn open_writer(
    state_dir: &Path,
    setting: &VaultSetting,
    secret: &[u8; 32],
    storage: Arc<dyn Storage>,
) -> Result<Writer, Error> {
    let dir = state_dir.join(INDEX_DIR);
    // Opening the index reports a failure.
    let _ = DirBuilder::new().mode(0o700).create(&dir);
    let index = (&*dir.join(index_name(setting)), &*setting.location);
    Writer::open(storage, (setting.group, secret), index)
}

/// Creates the index of a recovered folder, with the keys that its phrase has opened.
pub(crate) fn inherit(
    state_dir: &Path,
    setting: &VaultSetting,
    secret: &[u8; 32],
    (site, archive): (&Site, &Archive),
) -> Result<(), Error> {
    open_writer(state_dir, setting, secret, site.storage(setting.group, secret))?.learn(archive)
}

/// An offline vault is normal, until the backup is stale.
pub(crate) fn warnings(report: &VaultReport, now: SystemTime) -> Vec<Warning> {
    let mut warnings = Vec::new();
    if let VaultState::Failed(why) = &report.state {
        warnings.push(warning!(VAULT_FAILED, "Cannot update the vault. {why}"));
    } else if let Some(why) = &report.lack_of_space {
        warnings.push(warning!(
            VAULT_FAILED,
            "Some files do not fit into the vault. {why}"
        ));
    }
    if report.is_stale(now) {
        let age = now.duration_since(report.complete_at.unwrap_or(report.added_at));
        let age = span(age.unwrap_or_default().as_secs());
        warnings.push(warning!(VAULT_STALE, "No complete backup to the vault for {age}"));
    }
    let unreadable = match (report.locked, report.waiting) {
        (0, 0) => None,
        (0, _) => Some("earlier changes are missing there"),
        _ => Some("their writer does not know this device yet, has removed it, or runs a later release"),
    };
    if let Some(why) = unreadable {
        warnings.push(warning!(
            VAULT_UNREADABLE,
            "The vault has changes that this device cannot apply: {why}"
        ));
    }
    if report.damaged > 0 {
        let objects = counted(
            report.damaged,
            "damaged or missing object",
            "damaged or missing objects",
        );
        warnings.push(warning!(VAULT_DAMAGED, "Found {objects} in the vault"));
    }
    warnings
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    #[test]
    fn a_week_without_a_complete_backup_or_a_day_with_a_change_is_a_warning_but_being_offline_is_not() {
        let day = |days: u64| SystemTime::UNIX_EPOCH + Duration::from_secs(days * 24 * 3600);
        let mut report = VaultReport::new(p2p_sync_vault::Location::decode(b"/usb"), day(1));
        report.state = VaultState::Offline(day(1));
        let codes =
            |report: &VaultReport, now| Vec::from_iter(warnings(report, day(now)).iter().map(|it| it.code));
        assert_eq!(
            [codes(&report, 8), codes(&report, 9)],
            [vec![], vec!["VAULT_STALE"]]
        );
        report.complete_at = Some(day(5));
        assert_eq!(
            [codes(&report, 12), codes(&report, 13)],
            [vec![], vec!["VAULT_STALE"]]
        );
        report.behind_since = Some(day(6));
        assert_eq!(
            [codes(&report, 7), codes(&report, 8)],
            [vec![], vec!["VAULT_STALE"]]
        );
    }
}
