//! Joins a group, for `syncctl join` and `syncctl folder accept`.

use std::path::Path;

use p2p_sync_proto::v1;

use crate::args::NewFolder;
use crate::folders;
use crate::output::{Stop, escape};
use crate::view::join::show;
use crate::{Client, JOIN_TIMEOUT, Session, lan, queries};

/// Joins by a ticket or a name on the local network. `is_added`: whether the folder was added for this join.
pub(crate) async fn redeem(
    session: &mut Session<'_>,
    ticket: Option<String>,
    choice: v1::JoinChoice,
    dry_run: bool,
    is_added: bool,
) -> Result<(), Stop> {
    if let Some(name) = ticket.as_deref().and_then(lan::lan_name) {
        return match name {
            _ if dry_run => lan::list_lan(session).await,
            "" => lan::list_lan(session).await,
            name => lan::join(session, name, choice).await,
        };
    }
    if ticket.is_some() && !dry_run && !session.out.json && session.err_width().is_some() {
        session.note("Contacting the group; if no member is reachable, this fails after a minute");
    }
    let request = v1::JoinRequest {
        ticket: ticket.unwrap_or_default(),
        choice: choice.into(),
        dry_run,
    };
    let mut joined = session
        .call(JOIN_TIMEOUT, async |mut client: Client| {
            client.join(request).await
        })
        .await?;
    // A removed folder is still a member, but its user has just joined it again.
    joined.already_member &= !is_added;
    show(session, &joined, dry_run)
}

/// Joins in the opt-in mode of selective sync. The mode is set first, so that no download can begin.
pub(crate) async fn excluding_all(
    session: &mut Session<'_>,
    ticket: String,
    choice: v1::JoinChoice,
    is_added: bool,
) -> Result<(), Stop> {
    if lan::lan_name(&ticket) == Some("") {
        return lan::list_lan(session).await;
    }
    let is_changed = queries::set_opt_in(session, true).await?;
    let joined = redeem(session, Some(ticket), choice, false, is_added).await;
    match &joined {
        // After a time-out the daemon may still be joining.
        Err(Stop::Failed(failure)) if is_changed && failure.grpc.is_some() => {
            let reset = queries::set_opt_in(session, false).await;
            if reset.is_err() {
                session.warn(
                    "This folder still excludes everything; to undo that, run in it: syncctl include .",
                );
            }
        }
        Ok(()) if !session.out.json => {
            session.note("Only included directories are downloaded; add one: syncctl include DIRECTORY");
        }
        _ => {}
    }
    joined
}

/// Joins a group in the folder at `directory`. A folder that is added for this is removed again if the join fails.
pub(crate) async fn join_at(
    session: &mut Session<'_>,
    directory: &Path,
    new: NewFolder,
    ticket: String,
    choice: v1::JoinChoice,
    exclude_all: bool,
) -> Result<(), Stop> {
    let path = folders::absolute(session, directory);
    // An earlier attempt that timed out may have added it.
    let is_meant = |folder: &v1::Folder| {
        folder.path == path
            && new
                .name
                .as_ref()
                .is_none_or(|name| name.eq_ignore_ascii_case(&folder.name))
            && new
                .mode
                .is_none_or(|mode| folders::mode_to_proto(mode) == folder.mode())
    };
    let mut folders = folders::fetch(session, true).await?.folders.into_iter();
    let (folder, is_added) = match folders.find(is_meant) {
        Some(folder) => (folder, false),
        None => {
            let added = folders::add(session, directory, new, Some(&ticket), None).await?;
            (added.folder.unwrap_or_default(), true)
        }
    };
    if !session.out.json {
        session.note(&format!("Folder: {} ({})", escape(&folder.path), folder.name));
    }
    session.global.folder = Some(folder.name.clone());
    session.out.folder = Some(folder.name.clone());
    let joined = if exclude_all {
        excluding_all(session, ticket, choice, is_added).await
    } else {
        redeem(session, Some(ticket), choice, false, is_added).await
    };
    // After a time-out the daemon may still be joining.
    if is_added && matches!(&joined, Err(Stop::Failed(failure)) if failure.grpc.is_some()) {
        session.out.folder = None;
        folders::remove(session, folder.name).await?;
    }
    joined
}
