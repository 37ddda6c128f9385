//! The requests of the jobs in `history`, and the checks before they write.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use futures::future::BoxFuture;
use p2p_sync_core::access::Role;
use p2p_sync_core::engine::{
    Cause, Command, CommandError, FetchFailure, FolderCommand, FolderState, InstallJob, PeerStatus, Reply,
    StateView as _,
};
use p2p_sync_core::ids::{ContentHash, DeviceId, ShortId};
use p2p_sync_core::rel_path::RelPath;
use p2p_sync_daemon_transfer::Holdings;
use p2p_sync_folder::installer::RestoreJob;
use p2p_sync_proto::action::see;
use tokio::sync::oneshot;

use super::EventLoop;
use crate::sync::api::history::Content;
use crate::sync::api::{ControlError, other_members, own_reply};
use crate::sync::handle::LoopHandle;
use crate::sync::history::{Driver, Outcomes};
use crate::sync::tasks::install::DiskCommand;

impl LoopHandle {
    /// Fails if versions cannot be restored on this device.
    pub(crate) async fn may_restore(&self) -> Result<(), ControlError> {
        self.read(EventLoop::may_not_restore).await?.map_or(Ok(()), Err)
    }

    /// Fails if a change of a path would not be published.
    pub(crate) async fn may_write(&self, path: RelPath) -> Result<(), ControlError> {
        self.read(move |this| this.may_not_accept(&path))
            .await?
            .map_or(Ok(()), Err)
    }

    pub(crate) async fn keeps_versions(&self) -> Result<bool, ControlError> {
        self.read(|this| !this.services.changing.now.retention().keep.is_zero())
            .await
    }

    /// Returns the name of another device, or its short id.
    pub(crate) async fn device_name(&self, device: DeviceId) -> Result<String, ControlError> {
        self.read(move |this| this.name_of(device)).await
    }

    /// Asks the connected members which of these contents they have. Returns all other members, and their answers within `limit`.
    pub(crate) async fn find_holders(
        &self,
        contents: BTreeSet<Content>,
        limit: Duration,
    ) -> Result<(Vec<PeerStatus>, BTreeMap<DeviceId, Holdings>), ControlError> {
        let asked = self.read(move |this| {
            let status = this.engine.status();
            let members: Vec<_> = other_members(&status)
                .cloned()
                .chain(super::vault::vault_as_peer(this))
                .collect();
            let connected = members.iter().filter(|it| it.connected).map(|it| it.device);
            let answers = this
                .transfers
                .fetcher
                .find_holders(contents, connected.collect(), limit);
            (members, answers)
        });
        let (members, answers) = asked.await?;
        Ok((members, self.reply(answers).await?))
    }

    /// Has the installer change the folder as its user. The inner error concerns all jobs.
    pub(crate) async fn change_files(&self, jobs: Vec<InstallJob>) -> Result<Outcomes, ControlError> {
        self.call(|this, reply| {
            this.services.to_disk(DiskCommand::Change { jobs, reply });
            Ok(())
        })
        .await
    }

    /// Reports paths that a job has changed to the scanner.
    pub(crate) fn scan_paths(&self, paths: Vec<RelPath>) {
        self.post(|this| {
            this.services.rescan(paths);
            Ok(())
        });
    }

    /// Accepts or releases the held entries of removed devices at and below a path, or all; returns their paths.
    pub(crate) async fn decide_held(
        &self,
        within: Option<RelPath>,
        accept: bool,
    ) -> Result<Vec<RelPath>, ControlError> {
        self.command_for_paths(FolderCommand::DecideHeld { within, accept })
            .await
    }
}

impl Driver for LoopHandle {
    fn pin(&self, content: ContentHash, size: u64) -> oneshot::Receiver<Result<(), FetchFailure>> {
        let (reply, fetched) = oneshot::channel();
        self.post(move |this| {
            this.transfers.wanted.add(content, reply);
            this.transfers.fetch_for_task(&this.engine, content, size);
            Ok(())
        });
        fetched
    }

    fn unpin(&self, content: ContentHash) {
        self.post(move |this| {
            this.unpin(content);
            Ok(())
        });
    }

    fn restore(&self, jobs: Vec<RestoreJob>) -> BoxFuture<'_, Result<Outcomes, ControlError>> {
        Box::pin(self.call(|this, reply| {
            this.services.to_disk(DiskCommand::Restore { jobs, reply });
            Ok(())
        }))
    }

    fn roles(&self, events: Vec<(ShortId, u64)>) -> BoxFuture<'_, Result<Vec<Option<Role>>, ControlError>> {
        Box::pin(self.read(|this| {
            events
                .into_iter()
                .map(|(log, seq)| this.engine.role_at(log, seq))
                .collect()
        }))
    }

    fn cause(&self, path: RelPath) -> BoxFuture<'_, Result<Cause, ControlError>> {
        Box::pin(async {
            own_reply(self.command(Command::Why { path }).await?, |reply| match reply {
                Reply::Why(report) => Some(report.cause),
                _ => None,
            })
        })
    }
}

impl EventLoop {
    pub(super) fn name_of(&self, device: DeviceId) -> String {
        let status = self.services.status.borrow();
        let peer = status.engine.known_devices().find(|peer| peer.device == device);
        let name = peer.map(|peer| peer.name.clone()).filter(|name| !name.is_empty());
        name.unwrap_or_else(|| device.short().to_hex())
    }

    /// Returns why versions cannot be restored on this device; `None` if they can.
    pub(super) fn may_not_restore(&self) -> Option<ControlError> {
        if let Err(error) = self.engine.mode().check_sends() {
            return Some(error.into());
        }
        let status = self.engine.status();
        match status.role {
            None => Some(CommandError::NoGroup.into()),
            Some(role) if !role.may_write() => Some(CommandError::NotAllowed.into()),
            // Until the first scan is over a change could be taken for an old copy.
            Some(_) if matches!(status.state, FolderState::Starting | FolderState::Scanning) => {
                Some(ControlError::NotReady)
            }
            Some(_) => None,
        }
    }

    /// Returns why directories cannot be left out now; `None` if they can.
    pub(super) fn may_not_choose(&self) -> Option<ControlError> {
        let status = self.engine.status();
        match status.state {
            _ if status.role.is_none() => Some(CommandError::NoGroup.into()),
            FolderState::Starting | FolderState::Scanning => Some(ControlError::NotReady),
            _ => None,
        }
    }

    /// Returns why a change of a path would not be published; `None` if it would.
    pub(super) fn may_not_accept(&self, path: &RelPath) -> Option<ControlError> {
        if let Err(error) = self.engine.mode().check_sends() {
            return Some(error.into());
        }
        self.path_refusal(path).or_else(|| self.may_not_restore())
    }

    /// Returns the part of [`Self::may_not_accept`] that depends on the path.
    pub(super) fn path_refusal(&self, path: &RelPath) -> Option<ControlError> {
        let path = path.clone();
        if !self.engine.may_write(&path)
            && let role @ Some(_) = self.engine.status().role
        {
            return Some(ControlError::MayNotWrite { path, role });
        }
        if self.engine.is_excluded(&path) && self.services.view.installed(&path).is_none() {
            let excluded = path
                .ancestors()
                .find(|dir| self.engine.selection().excluded().contains(dir));
            let itself = self.engine.selection().excluded().get(&path).cloned();
            return Some(match excluded.or(itself).or_else(|| path.parent()) {
                Some(above) => ControlError::LeftOutAbove { path, above },
                None => ControlError::from(CommandError::Invalid(
                    "This device syncs only included directories",
                ))
                .suggest(see("choose")),
            });
        }
        self.ignore
            .is_ignored(&path, false)
            .then_some(ControlError::Ignored { path })
    }
}
