//! Joins a group, for `syncctl join` and `syncctl folder accept`.

use std::path::Path;

use p2p_sync_proto::v1;
use p2p_sync_proto::v1::ignore_match_service_client::IgnoreMatchServiceClient;
use p2p_sync_proto::words::counted;

use crate::args::NewFolder;
use crate::client::Channel;
use crate::confirm::{confirm, may_ask};
use crate::folders;
use crate::output::{Stop, escape};
use crate::view::join::show;
use crate::{CALL_TIMEOUT, Client, JOIN_TIMEOUT, Session, lan, queries};

/// Asks a user on a terminal before a folder that is not shared sends its files to the group of a ticket.
pub(crate) async fn confirm_sharing(session: &mut Session<'_>, ticket: &str) -> Result<(), Stop> {
    if !may_ask(session) || lan::lan_name(ticket) == Some("") {
        return Ok(());
    }
    let status = queries::status(session).await?;
    let folder = status.folder.unwrap_or_default();
    let listed = folders::fetch(session, true).await.unwrap_or_default().folders;
    let sends_nothing = |it: &v1::Folder| it.path == folder.path && it.mode() == v1::FolderMode::ReceiveOnly;
    let is_member = status.peers.is_some_and(|it| it.total > 0) && folder.state() != v1::FolderState::Removed;
    if is_member || listed.iter().any(sends_nothing) {
        return Ok(());
    }
    let request = v1::CountMatchesRequest {
        patterns: Vec::new(),
        with_unignored: true,
    };
    let call = async |channel: Channel| {
        IgnoreMatchServiceClient::new(channel)
            .count_matches(request)
            .await
    };
    let found = session.call_on(CALL_TIMEOUT, call).await?;
    let v1::PatternMatches { files, complete, .. } = found.unignored.unwrap_or_default();
    let names: Vec<String> = found.unignored_paths.iter().map(|path| escape(path)).collect();
    let question = format!(
        "{} has {}{}, such as {}. To keep them private, cancel and join in another directory with --path DIR.\n\
         Share them with all members of the group?",
        escape(&folder.path),
        if complete { "" } else { "at least " },
        counted(files, "file", "files"),
        names.join(", ")
    );
    confirm(session, complete && files == 0, &question)
}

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
    let confirmed = confirm_sharing(session, &ticket).await;
    let is_declined = confirmed.is_err();
    let joined = match confirmed {
        Ok(()) if exclude_all => excluding_all(session, ticket, choice, is_added).await,
        Ok(()) => redeem(session, Some(ticket), choice, false, is_added).await,
        declined => declined,
    };
    // After a time-out the daemon may still be joining.
    if is_added && (is_declined || matches!(&joined, Err(Stop::Failed(failure)) if failure.grpc.is_some())) {
        session.out.folder = None;
        folders::remove(session, folder.name).await?;
    }
    joined
}
