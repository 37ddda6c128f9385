//! Queries about this device's vault (see [`replica::vault`](crate::engine::replica::vault)).

use crate::engine::SyncEngine;
use crate::engine::coordinator::Parts;
use crate::engine::io::{CommandError, StateView};
use crate::engine::replica::vault::{OTHER_GROUP, VaultAccess, VaultErasure};
use crate::ids::GroupId;

impl SyncEngine {
    /// Returns who may read a group's vault.
    ///
    /// # Errors
    /// [`CommandError`] unless this device is a member of that group and has the ledger.
    pub fn vault_access(&self, group: GroupId, view: &dyn StateView) -> Result<VaultAccess, CommandError> {
        let Parts {
            folder,
            global,
            joining,
            ..
        } = &self.parts;
        match folder.state.group_to_change(global) {
            Ok(current) if current.id != group => Err(OTHER_GROUP),
            Ok(_) => {
                let store = self.store(view);
                let unrecorded = joining.unrecorded_phrases(&global.replica, store);
                (global.replica.vault_access(&unrecorded, store)).ok_or(CommandError::CatchingUp)
            }
            Err(CommandError::NotAllowed) => Err(CommandError::Invalid("This device is no longer a member")),
            Err(error) => Err(error),
        }
    }

    /// Returns what must be erased from the vault.
    #[must_use]
    pub fn vault_erasure(&self, view: &dyn StateView) -> VaultErasure {
        (self.parts.purges).vault_erasure(&self.parts.global, &self.parts.folder, self.store(view))
    }
}
