//! Connects the vault service to the engine and to the status.

use std::time::SystemTime;

use p2p_sync_core::engine::purging::{PurgeReport, PurgeStage};
use p2p_sync_core::engine::{
    Command, CommandError, FolderCommand, FolderState, Input, PeerStatus, Reply, Status,
};
use p2p_sync_core::ids::DeviceId;
use p2p_sync_proto::words::escape;

use super::{EventLoop, LoopError, Waiting};
use crate::sync::api::{VaultCommand, Warning, other_members};
use crate::sync::vault::{self, FolderFacts, Vault};
use p2p_sync_daemon_transfer::vault::VAULT;

impl EventLoop {
    pub(crate) fn vault(&self) -> Vault {
        self.services.vault.clone()
    }
}

/// A caller that has gone needs no reply.
pub(super) fn command(this: &mut EventLoop, command: VaultCommand) -> Result<(), LoopError> {
    match command {
        VaultCommand::Set(location, reply) => {
            this.submit(Command::SetVault(location.map(Into::into)), Waiting::Done(reply))?
        }
        VaultCommand::Access(group, reply) => {
            let _ = reply.send(
                this.services
                    .view
                    .together(|view| this.engine.vault_access(group, view)),
            );
        }
        VaultCommand::Import(group, events, to) => {
            let count = |reply| match reply {
                Reply::Count(count) => count,
                _ => 0,
            };
            let send = move |reply: Result<Reply, CommandError>| drop(to.send(reply.map(count)));
            this.submit(
                FolderCommand::ImportVault(group, events).into(),
                Waiting::Then(Box::new(send)),
            )?;
        }
        VaultCommand::Read(group, is_online) => this.input(Input::VaultRead { group, is_online })?,
        VaultCommand::Erasure(reply) => {
            let erasure = this
                .services
                .view
                .together(|view| this.engine.vault_erasure(view));
            // A failed read ends the loop here, so the answer is never incomplete.
            this.drain()?;
            let _ = reply.send(Ok(erasure));
        }
        VaultCommand::Erased(purges) => this.input(Input::VaultErased(purges))?,
    }
    Ok(())
}

/// Returns the vault as one of the devices that may have a version.
pub(super) fn as_holder(this: &EventLoop) -> Option<PeerStatus> {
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
