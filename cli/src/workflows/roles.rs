//! Converts the arguments for roles and scopes, for requests.

use std::ffi::OsString;

use p2p_sync_proto::v1;

use crate::args::{InviteRole, RoleName};
use crate::client::{Daemon, place, queries};
use crate::exit::Stop;
use crate::ui::Ui;
use crate::ui::confirm::ask;

pub(crate) fn to_proto(role: RoleName) -> v1::Role {
    match role {
        RoleName::Viewer => v1::Role::Viewer,
        RoleName::Editor => v1::Role::Editor,
        RoleName::Admin => v1::Role::Admin,
        RoleName::Owner => v1::Role::Owner,
    }
}

pub(crate) fn of_invite(role: Option<InviteRole>) -> v1::Role {
    role.map_or(v1::Role::Unspecified, |role| to_proto(role.into()))
}

/// Returns the role of a new device. If none is given, an owner on a terminal is asked whose device it is.
pub(crate) async fn of_newcomer(
    daemon: &Daemon,
    ui: &mut Ui<'_>,
    given: Option<InviteRole>,
) -> Result<v1::Role, Stop> {
    let may_ask = given.is_none() && ui.input.is_terminal && ui.is_terminal && !ui.json;
    if may_ask && queries::status(daemon).await?.role() == v1::Role::Owner {
        let answer = ask(
            ui,
            "Is the new device your own? If so, it can invite others too. [y/N] ",
        )?;
        if matches!(answer.to_ascii_lowercase().as_str(), "y" | "yes") {
            return Ok(v1::Role::Admin);
        }
    }
    Ok(of_invite(given))
}

/// Returns paths as they were typed as paths below the folder.
pub(crate) async fn scopes(daemon: &Daemon, typed: &[OsString]) -> Result<Vec<Vec<u8>>, Stop> {
    let mut paths = Vec::new();
    for path in typed {
        paths.push(place::of(daemon, path).await?);
    }
    Ok(paths)
}
