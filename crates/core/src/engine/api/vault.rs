//! Adds and removes this device's vault (see [`replica::vault`](crate::engine::replica::vault)), and imports its events.

use std::collections::BTreeSet;

use crate::engine::SyncEngine;
use crate::engine::context::Context;
use crate::engine::coordinator::Parts;
use crate::engine::io::{CommandError, CommandId, Output, Reply, StateView};
use crate::engine::replica::vault::{VaultAccess, VaultErasure, VaultSetting};
use crate::ids::{EventId, GroupId};
use crate::ledger::SignedEvent;
use crate::time::Now;

const OTHER_GROUP: CommandError = CommandError::Invalid(
    "The folder is in another group than when its vault was added; repeat: syncctl vault add",
);

/// Commands and questions about the vault.
#[derive(Debug)]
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
    /// Applies a page of the vault's events, sorted by their hybrid clocks; an empty page ends the import. The result counts the
    /// events that lack an earlier one. Any that the store lacks afterwards may be accepted later, so offer them again.
    Import {
        group: GroupId,
        events: &'a [SignedEvent],
        result: &'a mut Result<u64, CommandError>,
    },
    /// Reports that all readable events of the vault were offered and its contents can be fetched, or that reading it failed.
    Read { group: GroupId, is_online: bool },
    /// Asks what must be erased from the vault.
    Erasure { result: &'a mut VaultErasure },
    /// Reports that the contents of these purges are gone from the vault, so that they can be confirmed.
    Erased { purges: &'a BTreeSet<EventId> },
}

impl VaultInput<'_> {
    pub(super) fn apply(self, engine: &mut SyncEngine, now: Now, view: &dyn StateView) {
        match self {
            Self::Set { id, location } => engine.with(now, view, |parts, cx| {
                let reply = set(parts, location, cx);
                cx.emit(Output::Reply { id, reply });
            }),
            Self::Access { group, result } => {
                let Parts {
                    folder,
                    global,
                    joining,
                    ..
                } = &engine.parts;
                *result = match folder.state.group_to_change(global) {
                    Ok(current) if current.id != group => Err(OTHER_GROUP),
                    Ok(_) => {
                        let store = engine.store(view);
                        let unrecorded = joining.unrecorded_phrases(&global.replica, store);
                        (global.replica.vault_access(&unrecorded, store)).ok_or(CommandError::CatchingUp)
                    }
                    Err(CommandError::NotAllowed) => {
                        Err(CommandError::Invalid("This device is no longer a member"))
                    }
                    Err(error) => Err(error),
                };
            }
            Self::Import {
                group,
                events,
                result,
            } => engine.with(now, view, |parts, cx| {
                *result = match parts.global.replica.has_vault_of(group) {
                    true => Ok(parts.import(events, cx)),
                    false => Err(OTHER_GROUP),
                };
            }),
            Self::Read { group, is_online } => engine.with(now, view, |parts, cx| {
                if parts.global.replica.has_vault_of(group) {
                    parts.vault_read(is_online, cx);
                }
            }),
            Self::Erasure { result } => {
                let Parts {
                    purges,
                    global,
                    folder,
                    ..
                } = &engine.parts;
                *result = purges.vault_erasure(global, folder, engine.store(view));
            }
            Self::Erased { purges } => engine.with(now, view, |parts, _| {
                parts.purges.gone_from_vault.extend(purges);
            }),
        }
    }
}

fn set(parts: &mut Parts, location: Option<&[u8]>, cx: &mut Context<'_>) -> Result<Reply, CommandError> {
    parts.global.replica.vault = match location {
        Some(location) => {
            let group = parts.folder.state.group_to_change(&parts.global)?.id;
            parts.folder.unsent.clear(cx);
            // Adding it again only replaces its credentials.
            let known = parts
                .global
                .replica
                .vault
                .as_ref()
                .filter(|it| it.group == group && *it.location == *location);
            Some(VaultSetting {
                group,
                location: location.into(),
                added_ms: known.map_or(cx.now.wall_ms, |it| it.added_ms),
            })
        }
        None => None,
    };
    parts.global.replica.save_vault(cx);
    parts.vault_changed(cx);
    Ok(Reply::Done)
}
