//! Converts the arguments for roles and scopes, for requests.

use std::ffi::OsString;

use p2p_sync_proto::v1;

use crate::args::{InviteRole, RoleName};
use crate::output::Stop;
use crate::{Session, place};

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

/// Returns paths as they were typed as paths below the folder.
pub(crate) async fn scopes(session: &mut Session<'_>, typed: &[OsString]) -> Result<Vec<Vec<u8>>, Stop> {
    let mut paths = Vec::new();
    for path in typed {
        paths.push(place::of(session, path).await?);
    }
    Ok(paths)
}
