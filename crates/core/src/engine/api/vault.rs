//! Adds and removes this device's vault (see [`replica::vault`](crate::engine::replica::vault)).

use crate::engine::SyncEngine;
use crate::engine::context::Context;
use crate::engine::coordinator::Parts;
use crate::engine::io::{CommandError, CommandId, Output, Reply, StateView};
use crate::engine::replica::vault::{VaultAccess, VaultSetting};
use crate::ids::GroupId;
use crate::time::Now;

/// Commands and questions about the vault.
#[derive(Debug)]
#[non_exhaustive]
pub enum VaultInput<'a> {
    /// Sets the location, or with `None` removes it. The reply follows once that is durable.
    Set {
        id: CommandId,
        location: Option<&'a [u8]>,
    },
    /// Asks who may read a group's vault. It fails unless this device is a member of that group and has the ledger.
    Access {
        group: GroupId,
        result: &'a mut Result<VaultAccess, CommandError>,
    },
}

impl VaultInput<'_> {
    pub(super) fn apply(self, engine: &mut SyncEngine, now: Now, view: &dyn StateView) {
        match self {
            Self::Set { id, location } => engine.with(now, view, |parts, cx| {
                let reply = set(parts, location, cx);
                cx.emit(Output::Reply { id, reply });
            }),
            Self::Access { group, result } => {
                let Parts { folder, global, .. } = &engine.parts;
                *result = match folder.state.group_to_change(global) {
                    Ok(current) if current.id != group => Err(CommandError::Invalid(
                        "The folder is in another group than when its vault was added; repeat: syncctl vault add DIR",
                    )),
                    Ok(_) => {
                        (global.replica.vault_access(engine.store(view))).ok_or(CommandError::CatchingUp)
                    }
                    Err(CommandError::NotAllowed) => {
                        Err(CommandError::Invalid("This device is no longer a member"))
                    }
                    Err(error) => Err(error),
                };
            }
        }
    }
}

fn set(parts: &mut Parts, location: Option<&[u8]>, cx: &mut Context<'_>) -> Result<Reply, CommandError> {
    parts.global.replica.vault = match location {
        Some(location) => {
            let group = parts.folder.state.group_to_change(&parts.global)?.id;
            parts.folder.unsent.clear(cx);
            Some(VaultSetting {
                group,
                location: location.into(),
                added_ms: cx.now.wall_ms,
            })
        }
        None => None,
    };
    parts.global.replica.save_vault(cx);
    Ok(Reply::Done)
}
