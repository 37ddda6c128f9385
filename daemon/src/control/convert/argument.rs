//! Validates request arguments, so that no malformed value gets past the API.

use std::time::{Duration, SystemTime};

use p2p_sync_core::access::{Role, Scopes};
use p2p_sync_core::engine::JoinChoice;
use p2p_sync_core::ledger::Person;
use p2p_sync_core::ticket::Ticket;
pub(in crate::control) use p2p_sync_daemon_api::argument::rel_path;
use p2p_sync_proto::action::{here, suggest};
use p2p_sync_proto::{reason, v1};
use tonic::Status;

use crate::control::status::{bad_argument, invalid};
use crate::sync::api::{InviteTerms, MAX_INVITE_USES};
use p2p_sync_daemon_support::address::parse_address;

/// Bytes of a multiaddress as text; far more than any that can be dialled.
const MAX_ADDRESS_LEN: usize = 1_024;

/// Reads the terms of an invite that is made `now`.
pub(in crate::control) fn invite_terms(
    request: &v1::CreateInviteRequest,
    now: SystemTime,
) -> Result<InviteTerms, Status> {
    let role = role(request.role)?.unwrap_or(Role::Editor);
    if role == Role::Owner {
        return Err(suggest(
            bad_argument("A device cannot join as an owner"),
            [here("promote it afterwards", "member role DEVICE owner")],
        ));
    }
    let expires = match &request.valid_for {
        None => None,
        Some(text) => {
            let valid_for = Duration::try_from(*text)
                .map_err(|_| bad_argument("The invite's expiry time is in the past"))?;
            if valid_for.is_zero() {
                return Err(bad_argument("The invite's lifetime must be greater than zero"));
            }
            let end = now
                .checked_add(valid_for)
                .ok_or_else(|| bad_argument("The invite's expiry time is too far in the future"))?;
            Some(end)
        }
    };
    if request.max_uses > MAX_INVITE_USES {
        return Err(bad_argument(format!(
            "An invite can be used at most {MAX_INVITE_USES} times"
        )));
    }
    Ok(InviteTerms {
        role,
        expires,
        max_uses: request.max_uses.max(1),
        scopes: scopes(request.scopes.clone())?,
        person: person(&request.person)?,
    })
}

/// Reads a ticket.
pub(in crate::control) fn ticket(text: &str) -> Result<Ticket, Status> {
    Ticket::parse(text).map_err(|e| invalid(reason::BAD_TICKET, e.to_string()))
}

/// Reads a choice; `None` if there is none.
pub(in crate::control) fn join_choice(code: i32) -> Result<Option<JoinChoice>, Status> {
    match v1::JoinChoice::try_from(code) {
        Ok(v1::JoinChoice::Unspecified) => Ok(None),
        Ok(v1::JoinChoice::KeepBoth) => Ok(Some(JoinChoice::KeepBoth)),
        Ok(v1::JoinChoice::PreferGroup) => Ok(Some(JoinChoice::PreferGroup)),
        Err(_) => Err(bad_argument("Unknown join choice")),
    }
}

/// Reads the paths at and below which a device may write.
pub(in crate::control) fn scopes(paths: Vec<Vec<u8>>) -> Result<Scopes, Status> {
    if paths.len() > Scopes::MAX {
        let text = format!("A role can be limited to at most {} paths", Scopes::MAX);
        return Err(bad_argument(text));
    }
    let read = |path| {
        rel_path(path)?.ok_or_else(|| {
            invalid(
                reason::BAD_PATH,
                "To give access to the whole folder, omit the path",
            )
        })
    };
    let paths = paths.into_iter().map(read).collect::<Result<_, _>>()?;
    Scopes::new(paths).map_err(|e| bad_argument(e.to_string()))
}

/// Reads an address to dial, as people type it.
pub(in crate::control) fn address(text: &str) -> Result<String, Status> {
    let bad = |why: String| invalid(reason::BAD_ADDRESS, format!("Invalid address: {why}"));
    if text.len() > MAX_ADDRESS_LEN {
        return Err(bad(format!("{text:.100}… is too long")));
    }
    let parsed = parse_address(text).map_err(|error| bad(error.to_string()))?;
    Ok(parsed.to_string())
}

/// Reads a role; `None` if none is named.
pub(in crate::control) fn role(code: i32) -> Result<Option<Role>, Status> {
    match v1::Role::try_from(code) {
        Ok(v1::Role::Unspecified) => Ok(None),
        Ok(v1::Role::Viewer) => Ok(Some(Role::Viewer)),
        Ok(v1::Role::Editor) => Ok(Some(Role::Editor)),
        Ok(v1::Role::Admin) => Ok(Some(Role::Admin)),
        Ok(v1::Role::Owner) => Ok(Some(Role::Owner)),
        Err(_) => Err(bad_argument("Unknown role")),
    }
}

/// Reads the person of a device; `None` if there is none.
pub(in crate::control) fn person(text: &str) -> Result<Option<Person>, Status> {
    if text.is_empty() {
        return Ok(None);
    }
    let person = Person::parse(text).map_err(|e| bad_argument(e.to_string()))?;
    Ok(Some(person))
}
