//! Connects the vault service to the engine and to the status.

use std::collections::BTreeSet;
use std::time::SystemTime;

use p2p_sync_core::engine::purging::{PurgeReport, PurgeStage};
use p2p_sync_core::engine::{
    Command, FolderCommand, FolderState, Input, PeerStatus, Status, VaultAccess, VaultErasure,
};
use p2p_sync_core::ids::{DeviceId, EventId, GroupId};
use p2p_sync_core::ledger::SignedEvent;
use p2p_sync_proto::words::escape;

use super::EventLoop;
use crate::sync::api::{ControlError, Warning, other_members};
use crate::sync::handle::LoopHandle;
use crate::sync::vault::{self, FolderFacts};
use p2p_sync_daemon_transfer::vault::VAULT;

impl LoopHandle {
    /// Stores the vault's location, or with `None` removes it.
    pub(crate) async fn set_vault(&self, location: Option<Vec<u8>>) -> Result<(), ControlError> {
        self.command(Command::SetVault(location)).await.map(drop)
    }

    /// Returns who may read a group's vault.
    pub(crate) async fn vault_access(&self, group: GroupId) -> Result<VaultAccess, ControlError> {
        let access = self.read(move |this| {
            this.services
                .view
                .together(|view| this.engine.vault_access(group, view))
        });
        Ok(access.await??)
    }

    /// Applies a page of the vault's events, and counts those that lack an earlier one.
    pub(crate) async fn import_from_vault(
        &self,
        group: GroupId,
        events: Vec<SignedEvent>,
    ) -> Result<u64, ControlError> {
        self.command_for_count(FolderCommand::ImportVault(group, events))
            .await
    }

    /// Reports that the vault was read completely, or is offline.
    pub(crate) fn report_vault_read(&self, group: GroupId, is_online: bool) {
        self.post(move |this| this.input(Input::VaultRead { group, is_online }));
    }

    /// Returns what must be erased from the vault.
    pub(crate) async fn vault_erasure(&self) -> Result<VaultErasure, ControlError> {
        self.run(|this| {
            let erasure = this
                .services
                .view
                .together(|view| this.engine.vault_erasure(view));
            // A failed read ends the loop here, so the answer is never incomplete.
            this.drain().map(|()| erasure)
        })
        .await
    }

    pub(crate) fn report_vault_erased(&self, purges: BTreeSet<EventId>) {
        self.post(|this| this.input(Input::VaultErased(purges)));
    }
}

/// Returns the vault as one of the devices that may have a version.
pub(super) fn vault_as_peer(this: &EventLoop) -> Option<PeerStatus> {
    this.services.vault.is_set().then(|| PeerStatus {
        device: VAULT,
        name: p2p_sync_proto::vault::HOLDER.to_owned(),
        person: None,
        role: None,
        connected: this.transfers.vault.source().is_some(),
        address: None,
        near: false,
        in_sync: false,
        leaves_out: false,
    })
}

/// Tells the service about the folder, and returns its warnings.
pub(super) fn observe(
    this: &EventLoop,
    status: &Status,
    has_failed: bool,
    author_bytes: &[(DeviceId, u64)],
) -> Vec<Warning> {
    let service = &this.services.vault;
    let members = other_members(status).filter(|_| service.is_set());
    let halt = match status.state {
        _ if has_failed => Some("sync has stopped"),
        FolderState::Starting => Some("the folder is starting"),
        FolderState::Scanning => Some("the folder is being scanned"),
        FolderState::Paused => Some("sync is paused"),
        FolderState::Syncing | FolderState::InSync | FolderState::Removed => None,
    };
    let awaits_vault =
        |it: &&PurgeReport| it.stage == PurgeStage::Erased && it.waiting.contains(&this.engine.device());
    service.observe(FolderFacts {
        ledger: FolderFacts::ledger_of(author_bytes, this.engine.device()),
        needed: status.files_needed,
        halt: halt.map(str::to_owned),
        unread: service.is_set().then(|| unrecorded(this)).flatten(),
        may_read: !has_failed && !this.engine.is_paused(),
        purges: this.engine.purges().iter().filter(awaits_vault).count(),
        members: members.map(|it| (it.device, it.name.clone())).collect(),
    });
    service
        .report()
        .map_or_else(Vec::new, |report| vault::warnings(&report, SystemTime::now()))
}

/// Describes the files of the folder that the ledger lacks, or has only in an earlier version.
fn unrecorded(this: &EventLoop) -> Option<String> {
    let unpublished = || match this.unfinished.first() {
        _ if !this.engine.has_unpublished_files() => None,
        Some(path) => Some(format!("{} is still being written", escape(path.as_bytes()))),
        None => Some("some local changes are not published yet".to_owned()),
    };
    this.scan_problems.unread(&this.engine).or_else(unpublished)
}
