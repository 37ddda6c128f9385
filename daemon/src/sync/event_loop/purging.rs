//! Passes purges between the control service, the engine and the old versions.

use std::hash::{DefaultHasher, Hash as _, Hasher as _};
use std::sync::{Arc, Weak};

use p2p_sync_core::engine::Command;
use p2p_sync_proto::words::counted;

use super::{EventLoop, LoopError, Waiting};
use crate::sync::api::{ControlError, PurgeCommand, VersionsBackend, Warning, warning};
use crate::sync::tasks::versions::OldVersions;

impl EventLoop {
    pub(crate) fn versions_backend(&self) -> Weak<dyn VersionsBackend> {
        Arc::<OldVersions>::downgrade(&self.services.versions)
    }

    /// A caller that has gone needs no reply.
    pub(super) fn purge_command(&mut self, command: PurgeCommand) -> Result<(), LoopError> {
        match command {
            PurgeCommand::Preview(path, reply)
                if self.services.versions.has_changed(&path, &self.services.view) =>
            {
                let _ = reply.send(Ok(None));
            }
            PurgeCommand::Preview(path, reply) => {
                let preview = self.engine.preview_purge(&path, &self.services.view);
                let _ = reply.send(preview.map(Some).map_err(ControlError::from));
            }
            PurgeCommand::List(reply) => {
                let _ = reply.send(Ok(self.engine.purges()));
            }
            PurgeCommand::Order(path, reply) => self.submit(Command::Purge(path), Waiting::Done(reply))?,
            PurgeCommand::Review {
                ids: purges,
                approve,
                reply,
            } => {
                self.submit(Command::ReviewPurges { purges, approve }, Waiting::Done(reply))?;
            }
        }
        Ok(())
    }

    /// Returns a number that changes whenever a purge is ordered, or carried out on any device.
    pub(super) fn purge_mark(&self) -> u64 {
        let mut hasher = DefaultHasher::new();
        for purge in self.engine.purges() {
            (purge.id.as_bytes(), purge.stage as u8, purge.confirmed.len()).hash(&mut hasher);
        }
        hasher.finish()
    }

    pub(super) fn purge_warning(&self) -> Option<Warning> {
        let held = self.engine.held_purges() as u64;
        (held > 0).then(|| {
            warning!(
                PURGES_HELD,
                "{} your approval before old versions are erased here; review with: syncctl purge",
                counted(held, "purge needs", "purges need")
            )
        })
    }
}
