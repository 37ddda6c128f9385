//! Adds, removes and moves folders while the daemon runs.
//!
//! The registry is written after a folder has started and before one is stopped. After a crash in between, repeating the
//! command finishes it, because a folder finds its state by its id.

use std::io::ErrorKind;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use super::refusals::{copy_by_hand, copy_refusal, other_group_refusal};
use p2p_sync_core::engine::FolderMode;
use p2p_sync_core::ids::{DeviceId, GroupId};
use p2p_sync_daemon_web::IfMissing;
use p2p_sync_proto::socket_path::real_path;
use tokio::sync::MutexGuard;
use tokio::task::block_in_place;
use tokio::time::timeout;

use super::plan::{self, Origin, Plan};
use super::rebinding::{another_folder, check_download, check_not_replaced, removed_at};
use super::registry::{Contents, Entry, Removed};
use super::{Device, Folder, FolderError, START_PATIENCE, initial_rules, last_failure, locked, phrase};
use crate::config::Settings;
use crate::config::folders::{check_name, name_of_path};
use crate::config::paths::states;
use crate::daemon::has_synced_files;
use crate::sync::api::{ControlError, other_members};
use crate::sync::missing::has_entries;
use p2p_sync_daemon_support::systemd;

/// How long a folder may take to stop before a command gives up on it.
const STOP_PATIENCE: Duration = Duration::from_secs(30);

/// How long a change waits for the previous one, which can hang on a disk.
const CHANGE_PATIENCE: Duration = Duration::from_secs(45);

/// A request to add a folder.
#[derive(Debug)]
pub(crate) struct Addition {
    pub(crate) path: PathBuf,
    pub(crate) name: Option<String>,
    /// `None`: as when the folder last ran, else in both directions.
    pub(crate) mode: Option<FolderMode>,
    /// Whether the folder is about to join a group.
    pub(crate) is_for_join: bool,
    /// That group, if it is known.
    pub(crate) group: Option<GroupId>,
    /// Patterns for this device that apply from the first scan.
    pub(crate) ignore: Vec<String>,
    pub(crate) if_missing: IfMissing,
    /// The public key of a recovery phrase to use instead of a new one.
    pub(crate) recovery_key: Option<DeviceId>,
}

pub(super) fn refused<T>(why: String) -> Result<T, FolderError> {
    Err(FolderError::Refused(why))
}

pub(super) fn resolve(path: &Path) -> Result<PathBuf, FolderError> {
    if !path.is_absolute() {
        return refused(format!("{} is not a full path", path.display()));
    }
    let real = real_path(path).map_err(|error| plan::unreachable(path, error))?;
    match real.to_str() {
        Some(text) if !text.contains(char::is_control) => Ok(real),
        _ => refused(format!(
            "Cannot sync {real:?}: the path must be UTF-8 without control characters"
        )),
    }
}

/// Returns the state that belongs to a directory, and that of a removed folder in `group`.
fn earlier_states(
    settings: &Settings,
    removed: &[Removed],
    path: &Path,
    group: Option<GroupId>,
) -> (Option<PathBuf>, Option<PathBuf>) {
    let mut known = removed
        .iter()
        .map(|removed| &removed.state_dir)
        .chain([&settings.state_dir]);
    let own = states::by_id(&settings.folders.states, path)
        .or_else(|| known.find(|state| states::belongs_to(state, path)).cloned());
    // Only the state that wrote this device's log in a group may continue it (I18).
    let group = group.map(|group| group.to_hex());
    let of_group = removed
        .iter()
        .find(|removed| Some(&removed.group) == group.as_ref() && removed.state_dir.exists());
    (own, of_group.map(|removed| removed.state_dir.clone()))
}

impl Device {
    /// Returns the state that an addition would resume, if that may have other members or was one-way. Changes nothing.
    pub(super) fn resumed_state(&self, addition: &Addition) -> Result<Option<PathBuf>, FolderError> {
        let settings = locked(&self.settings).clone();
        let contents = locked(&self.registry).contents().clone();
        let (own, of_group) = earlier_states(
            &settings,
            &contents.removed,
            &resolve(&addition.path)?,
            addition.group,
        );
        let own = own.filter(|own| match contents.unshared.contains(own) {
            true => plan::last_mode(own) != Some(FolderMode::SendReceive),
            // A join to another group is refused later, as is a state that is in use.
            false => !addition.is_for_join,
        });
        Ok(of_group
            .or(own)
            .filter(|state| self.folders().iter().all(|it| it.plan.state_dir() != state)))
    }

    /// Returns the removed, shared folder that was at a path and is not there now.
    pub(super) fn missing_at(&self, path: &Path) -> Result<Option<Removed>, FolderError> {
        let (settings, path) = (locked(&self.settings).clone(), resolve(path)?);
        let removed = locked(&self.registry).contents().removed.clone();
        let is_free = earlier_states(&settings, &removed, &path, None).0.is_none()
            && self.folders().iter().all(|it| it.plan.path() != path);
        Ok(removed_at(&removed, &path).filter(|_| is_free).cloned())
    }

    /// Returns the new folder, and whether it continues an earlier state.
    pub(crate) async fn add(
        self: &Arc<Self>,
        mut addition: Addition,
    ) -> Result<(Arc<Folder>, bool), FolderError> {
        let _changing = self.begin_change().await?;
        let patterns = std::mem::take(&mut addition.ignore);
        initial_rules::check(&patterns)?;
        let (recovery_key, is_for_join) = (addition.recovery_key, addition.is_for_join);
        let (mut plan, rebind) = block_in_place(|| self.plan_addition(addition))?;
        if recovery_key.is_some() {
            block_in_place(|| phrase::check_is_new(&plan, is_for_join))?;
            plan.settings.recovery_key = recovery_key;
        }
        if !patterns.is_empty() {
            block_in_place(|| initial_rules::write(&plan, &patterns))?;
        }
        self.start_added(plan, rebind).await
    }

    /// Starts a planned folder, and lists it in the registry. Also returns whether it continues an earlier state.
    pub(super) async fn start_added(
        self: &Arc<Self>,
        plan: Plan,
        rebind: bool,
    ) -> Result<(Arc<Folder>, bool), FolderError> {
        let (entry, is_resumed) = (plan.entry(), states::id_of_state(plan.state_dir()).is_some());
        // Another daemon or an earlier release may have stopped syncing it.
        block_in_place(|| plan::mark_unsynced(plan.state_dir()))?;
        block_in_place(|| plan.forget_mode_override())?;
        if !is_resumed {
            self.copy_defaults(&plan)?;
        }
        let folder = self.start_folder(plan, rebind).await?;
        let stored = self.change_registry(|contents| {
            contents
                .removed
                .retain(|removed| removed.state_dir != entry.state_dir);
            contents.unshared.remove(&entry.state_dir);
            contents
                .folders
                .retain(|known| known.state_dir != entry.state_dir);
            contents.folders.push(entry);
        });
        if let Err(error) = stored {
            self.stop_folder(&folder).await?;
            return Err(error);
        }
        tracing::info!(name = folder.plan.name, path = %folder.plan.path().display(), "Added a folder");
        Ok((folder, is_resumed))
    }

    /// Returns the plan, and whether its state belongs to another directory so far.
    pub(super) fn plan_addition(&self, addition: Addition) -> Result<(Plan, bool), FolderError> {
        let (settings, folders) = (locked(&self.settings).clone(), self.folders());
        let path = resolve(&addition.path)?;
        let others: Vec<&Plan> = folders.iter().map(|folder| &folder.plan).collect();
        plan::check_place(&path, &settings, &others, None)?;
        let is_named = addition.name.is_some();
        let name = addition.name.unwrap_or_else(|| name_of_path(&path));
        check_name(&name).map_err(FolderError::Refused)?;
        if let Some(other) = others.iter().find(|other| other.name == name) {
            let place = other.path().display();
            return refused(format!(
                "{place} is already named {name}; choose another name with --name"
            ));
        }
        let is_in_group = |folder: &&Arc<Folder>| {
            addition.group.is_some() && folder.last_status().engine.group == addition.group
        };
        if let Some(other) = folders.iter().find(is_in_group) {
            let (name, place) = (&other.plan.name, other.plan.path().display());
            return refused(format!(
                "This device already syncs that folder as {name} ({place})"
            ));
        }
        let Contents {
            removed, unshared, ..
        } = locked(&self.registry).contents().clone();
        let is_own = |state: &Path| states::belongs_to(state, &path);
        let (own, of_group) = earlier_states(&settings, &removed, &path, addition.group);
        if let Some(other) = others.iter().find(|other| is_own(other.state_dir())) {
            return Err(copy_refusal(&path, &other.name));
        }
        if own.is_none() {
            check_not_replaced(&path, &folders)?;
        }
        let missing = removed_at(&removed, &path).filter(|_| own.is_none() && !addition.is_for_join);
        if missing.is_some() && addition.if_missing == IfMissing::Refuse && !is_named {
            return refused(format!(
                "The folder that was synced at {} is missing. Mount its disk and try again\n\
                 To download it again, add it in the web UI, or join it with a new ticket\n\
                 To start an unrelated folder there, pass --name",
                path.display()
            ));
        }
        // A resumed state would publish the directory to its former group before the join is refused.
        let may_be_shared = own.as_ref().is_some_and(|own| !unshared.contains(own));
        if addition.is_for_join && of_group.is_none() && may_be_shared {
            let parent = own
                .filter(|own| states::is_read_only(own))
                .map(|own| own.join(states::READ_ONLY));
            return Err(other_group_refusal(&path, parent.as_ref().unwrap_or(&path)));
        }
        let continued = missing
            .filter(|_| matches!(addition.if_missing, IfMissing::Download | IfMissing::Compare))
            .map(|it| it.state_dir.clone());
        let state_dir = of_group.or_else(|| continued.clone()).or_else(|| own.clone());
        let rebind = state_dir != own;
        let mode = match (addition.mode, &state_dir) {
            (None, Some(state_dir)) => plan::last_mode(state_dir).ok_or_else(|| {
                let place = path.display();
                FolderError::Refused(format!(
                    "The mode in which {place} was last synced is unknown to this release; choose one with --mode"
                ))
            })?,
            (mode, _) => mode.unwrap_or_default(),
        };
        if let Some(state_dir) = continued.filter(|_| addition.if_missing == IfMissing::Download) {
            check_download(&state_dir, &path, mode)?;
        }
        plan::prepare_new(&path, mode)?;
        let entry = Entry {
            name,
            state_dir: state_dir.unwrap_or_else(|| states::unused(&settings.folders.states, &path)),
            path,
            mode: mode.to_string(),
            is_primary: false,
        };
        Ok((Plan::added(&settings, &entry, false), rebind))
    }

    /// Stops syncing a folder, and keeps its files and its state.
    pub(crate) async fn remove(&self, name: &str) -> Result<(), FolderError> {
        let _changing = self.begin_change().await?;
        let folder = self.changeable_folder(name)?;
        self.end_offers(&folder).await?;
        let (plan, status) = (&folder.plan, folder.last_status());
        // Just after a join, the events that name the members have not arrived yet.
        let is_joining = status.engine.group.is_some() && status.engine.role.is_none();
        let is_shared = is_joining || other_members(&status.engine).next().is_some();
        let removed = status.engine.group.filter(|_| is_shared).map(|group| Removed {
            state_dir: plan.state_dir().to_owned(),
            group: group.to_hex(),
            label: plan.label().to_owned(),
            members: other_members(&status.engine)
                .map(|it| (it.device.to_hex(), it.name.clone()))
                .collect(),
        });
        let is_loaded = folder.current().is_some_and(|run| run.applied.is_some());
        let unshared = (is_loaded && !is_shared).then(|| plan.state_dir().to_owned());
        // Adding it again marks it too, so a failing disk need not prevent the removal.
        let _unwritable = block_in_place(|| plan::mark_unsynced(plan.state_dir()));
        self.change_registry(|contents| {
            forget(contents, plan);
            contents.removed.extend(removed);
            contents.unshared.extend(unshared);
        })?;
        tracing::info!(name = plan.name, "Removed a folder");
        self.stop_folder(&folder).await
    }

    /// Moves a folder's directory, or follows one that its user has moved.
    pub(super) async fn relocate(
        self: &Arc<Self>,
        name: &str,
        to: &Path,
    ) -> Result<Arc<Folder>, FolderError> {
        let _changing = self.begin_change().await?;
        let folder = self.folder(name)?;
        let old = folder.plan.clone();
        // This changes no path, so it also works for a declared folder.
        let status = folder.last_status();
        let is_stopped =
            status.failure.is_some() || status.engine.state == p2p_sync_core::engine::FolderState::Paused;
        let is_replaced = (is_stopped || states::is_read_only(old.state_dir())) && to == old.path();
        if !is_replaced {
            self.changeable_folder(name)?;
        }
        let (to, is_there) = block_in_place(|| self.check_move(&old, to, is_replaced))?;
        self.stop_folder(&folder).await?;
        let entry = Entry {
            path: to.clone(),
            ..old.entry()
        };
        let mut rebind = false;
        let moved = block_in_place(|| {
            if !is_there {
                rename(&old, &to)?;
            } else if states::is_read_only(old.state_dir()) {
                rebind = accept_read_only(&old, &to)?;
            } else if is_replaced {
                rebind = accept_replacement(&old)?;
            }
            if is_replaced {
                return Ok(());
            }
            let stored = self.change_registry(|contents| {
                forget(contents, &old);
                contents.folders.push(entry.clone());
            });
            if stored.is_err() && !is_there {
                let _reported_by_the_start = std::fs::rename(&to, old.path());
            }
            stored
        });
        let plan = match moved {
            Ok(()) if !is_replaced => Plan::added(&locked(&self.settings), &entry, old.is_primary),
            _ => old,
        };
        let folder = self.start_listed(plan, rebind && moved.is_ok())?;
        let _slow = timeout(START_PATIENCE, folder.started()).await;
        moved.map(|()| folder)
    }

    /// Returns the real target, and whether the folder is there already.
    fn check_move(&self, plan: &Plan, to: &Path, is_replaced: bool) -> Result<(PathBuf, bool), FolderError> {
        let (to, folders) = (resolve(to)?, self.folders());
        let others = folders.iter().map(|folder| &folder.plan);
        let others: Vec<&Plan> = others.filter(|other| other.name != plan.name).collect();
        let id = states::id_of_state(plan.state_dir());
        let settings = locked(&self.settings).clone();
        plan::check_place(&to, &settings, &others, id.as_deref())?;
        if self.is_of_another_folder(plan, &to) {
            return refused(another_folder(&to));
        }
        if is_replaced || states::is_read_only(plan.state_dir()) {
            return Ok((to, true));
        }
        let is_at = |path: &Path| states::belongs_to(plan.state_dir(), path);
        let (name, from, place) = (plan.label(), plan.path().display(), to.display());
        if to.starts_with(plan.path()) && is_at(plan.path()) {
            return refused(format!("Cannot move {name} into itself; it is at {from}"));
        }
        if is_at(&to) {
            return plan::prepare(&to).map(|()| (to, true));
        }
        if !is_at(plan.path()) && has_entries(&to) {
            return Err(unrecognized(plan, &to));
        }
        if !is_at(plan.path()) {
            return refused(format!(
                "The folder {name} is neither at {from} nor at {place}. Choose the directory that it was moved to, or connect its disk"
            ));
        }
        if has_entries(&to) {
            return refused(format!(
                "Cannot move {name} to {place}: the directory is not empty"
            ));
        }
        plan::prepare(&to).map(|()| (to, false))
    }

    pub(super) fn changeable_folder(&self, name: &str) -> Result<Arc<Folder>, FolderError> {
        let folder = self.folder(name)?;
        if folder.plan.origin == Origin::Declared {
            let file = locked(&self.settings).file.clone().unwrap_or_default();
            return refused(format!(
                "{} is declared in {}; edit [folders.{0}] there and reload the daemon",
                folder.plan.name,
                file.display()
            ));
        }
        Ok(folder)
    }

    pub(super) async fn begin_change(&self) -> Result<MutexGuard<'_, ()>, FolderError> {
        let guard = timeout(CHANGE_PATIENCE, self.changing.lock())
            .await
            .or_else(|_| {
                refused(
                    "Another change to the folders has not finished; check their disks and try again"
                        .to_owned(),
                )
            })?;
        if *self.stopping.borrow() {
            return Err(ControlError::Stopping.into());
        }
        Ok(guard)
    }

    pub(super) fn change_registry(&self, change: impl FnOnce(&mut Contents)) -> Result<(), FolderError> {
        block_in_place(|| locked(&self.registry).change(change))?;
        self.publish_retired();
        Ok(())
    }

    /// Starts a new folder, and takes it out again if it cannot start.
    async fn start_folder(self: &Arc<Self>, plan: Plan, rebind: bool) -> Result<Arc<Folder>, FolderError> {
        let folder = self.register(plan);
        let started = async {
            folder.start(self, rebind, true)?;
            timeout(START_PATIENCE, folder.started())
                .await
                .unwrap_or(Ok(()))?;
            self.serve_folder_socket(&folder)
        };
        if let Err(error) = started.await {
            self.stop_folder(&folder).await?;
            return Err(error.into());
        }
        Ok(folder)
    }

    /// Starts a folder that stays listed, as failed, if it cannot run.
    pub(super) fn start_declared(self: &Arc<Self>, plan: Plan) -> Result<Arc<Folder>, FolderError> {
        self.start_listed(plan, false)
    }

    pub(super) fn start_listed(
        self: &Arc<Self>,
        plan: Plan,
        rebind: bool,
    ) -> Result<Arc<Folder>, FolderError> {
        let folder = self.register(plan);
        folder.start(self, rebind, false)?;
        self.try_folder_socket(&folder);
        Ok(folder)
    }

    pub(super) async fn stop_folder(&self, folder: &Arc<Folder>) -> Result<(), FolderError> {
        self.folders
            .send_modify(|folders| folders.retain(|other| !Arc::ptr_eq(other, folder)));
        let stopped = timeout(STOP_PATIENCE, folder.stop()).await;
        if let Some(place) = locked(&folder.place).take() {
            self.hosts.release(&place);
        }
        if let Some(metrics) = &self.metrics {
            metrics.detach(folder.plan.path());
        }
        if self.is_service() {
            systemd::folder_status(&folder.plan.name, None);
            last_failure::clear(folder.plan.path());
        }
        let name = &folder.plan.name;
        let hangs = |_| {
            FolderError::Refused(format!(
                "{name} has not stopped yet; check its disk, then restart the daemon"
            ))
        };
        stopped.map(drop).map_err(hangs)
    }
}

/// Takes a folder out of the registry, and keeps the configuration from bringing it back.
pub(super) fn forget(contents: &mut Contents, plan: &Plan) {
    contents
        .folders
        .retain(|entry| entry.state_dir != plan.state_dir());
    if plan.origin == Origin::Configured {
        contents
            .folders
            .iter_mut()
            .for_each(|entry| entry.is_primary = false);
        contents.replaced = Some(plan.path().to_owned());
    }
}

/// Checks the new place of a read-only folder, and returns whether that is another directory. Naming the old path confirms
/// whatever has replaced the folder there; any other path could be a typing error, which must not publish its files.
fn accept_read_only(plan: &Plan, to: &Path) -> Result<bool, FolderError> {
    if states::recognises(plan.state_dir(), to) == Some(true) {
        return Ok(false);
    }
    if has_entries(to) && (to == plan.path() || has_synced_files(plan.state_dir(), to)) {
        return Ok(true);
    }
    refused(format!(
        "{} lacks most of the files of {}\nThe folder is read-only, so first mount it there, or copy it with: cp -aT",
        to.display(),
        plan.name
    ))
}

/// Checks the directory at a failed folder's own path, and returns whether it must be rebound: a copy may lack `.p2p-sync`.
fn accept_replacement(plan: &Plan) -> Result<bool, FolderError> {
    let (state, path) = (plan.state_dir(), plan.path());
    if states::belongs_to(state, path) || states::is_same_directory(state, path) {
        return Ok(false);
    }
    if !has_entries(path) {
        return refused(format!(
            "{} is missing or empty; is its disk mounted?",
            path.display()
        ));
    }
    if states::id_of_folder(path).is_none() && has_synced_files(state, path) {
        return Ok(true);
    }
    Err(unrecognized(plan, path))
}

fn unrecognized(plan: &Plan, path: &Path) -> FolderError {
    let (path, label) = (path.to_owned(), plan.label().to_owned());
    FolderError::Unrecognized { path, label }
}

fn rename(plan: &Plan, to: &Path) -> Result<(), FolderError> {
    std::fs::rename(plan.path(), to).map_err(|error| match error.kind() {
        ErrorKind::CrossesDevices | ErrorKind::ResourceBusy => copy_by_hand(plan, to),
        _ => plan::unreachable(to, error),
    })
}
