//! Joins a group, for `syncctl join` and `syncctl folder accept`.

use std::path::Path;
use std::time::Duration;

use p2p_sync_proto::v1;
use p2p_sync_proto::v1::ignore_match_service_client::IgnoreMatchServiceClient;
use p2p_sync_proto::words::counted;

use crate::args::NewFolder;
use crate::client::{CALL_TIMEOUT, Channel, Client, Daemon, queries};
use crate::exit::Stop;
use crate::text::escape;
use crate::text::program::{self, SYNCCTL};
use crate::ui::Ui;
use crate::ui::confirm::{confirm, may_ask};
use crate::view::join::show;
use crate::workflows::{folders, lan, part};

/// A join dials every address of the ticket and gets the group's history; the daemon itself gives up after 120 s.
const JOIN_TIMEOUT: Duration = Duration::from_secs(130);

/// Asks a user on a terminal before a folder that is not shared sends its files to the group of a ticket.
pub(crate) async fn confirm_sharing(daemon: &Daemon, ui: &mut Ui<'_>, ticket: &str) -> Result<(), Stop> {
    if !may_ask(ui) || lan::lan_name(ticket) == Some("") {
        return Ok(());
    }
    let status = queries::status(daemon).await?;
    let folder = status.folder.unwrap_or_default();
    let listed = folders::fetch(daemon, true).await.unwrap_or_default().folders;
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
    let found = daemon.call_on(CALL_TIMEOUT, call).await?;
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
    confirm(ui, complete && files == 0, &question)
}

/// Joins by a ticket or a name on the local network. `is_added`: whether the folder was added for this join.
pub(crate) async fn redeem(
    daemon: &Daemon,
    ui: &mut Ui<'_>,
    ticket: Option<String>,
    choice: v1::JoinChoice,
    dry_run: bool,
    is_added: bool,
) -> Result<(), Stop> {
    if let Some(name) = ticket.as_deref().and_then(lan::lan_name) {
        return match name {
            _ if dry_run => lan::list_lan(daemon, ui).await,
            "" => lan::list_lan(daemon, ui).await,
            name => lan::join(daemon, ui, name, choice).await,
        };
    }
    if ticket.is_some() && !dry_run && !ui.json && ui.err_width().is_some() {
        ui.note("Contacting the group; if no member is reachable, this fails after a minute");
    }
    let request = v1::JoinRequest {
        ticket: ticket.unwrap_or_default(),
        choice: choice.into(),
        dry_run,
    };
    let mut joined = daemon
        .call(JOIN_TIMEOUT, async |mut client: Client| {
            client.join(request).await
        })
        .await?;
    // A removed folder is still a member, but its user has just joined it again.
    joined.already_member &= !is_added;
    show(ui, &joined, dry_run)
}

/// Joins in the opt-in mode of selective sync. The mode is set first, so that no download can begin.
pub(crate) async fn excluding_all(
    daemon: &Daemon,
    ui: &mut Ui<'_>,
    ticket: String,
    choice: v1::JoinChoice,
    is_added: bool,
) -> Result<(), Stop> {
    if lan::lan_name(&ticket) == Some("") {
        return lan::list_lan(daemon, ui).await;
    }
    let is_changed = queries::set_opt_in(daemon, true).await?;
    let joined = redeem(daemon, ui, Some(ticket), choice, false, is_added).await;
    match &joined {
        // After a time-out the daemon may still be joining.
        Err(Stop::Failed(failure)) if is_changed && failure.grpc.is_some() => {
            let reset = queries::set_opt_in(daemon, false).await;
            if reset.is_err() {
                ui.warn(&format!(
                    "This folder still excludes everything; to undo that, run in it: {SYNCCTL} include ."
                ));
            }
        }
        Ok(()) if !ui.json => {
            ui.note(&format!(
                "Only included directories are downloaded; add one: {SYNCCTL} include DIRECTORY"
            ));
        }
        _ => {}
    }
    joined
}

/// Joins a group in the folder at `directory`. A folder that is added for this is removed again if the join fails.
pub(crate) async fn join_at(
    daemon: &Daemon,
    ui: &mut Ui<'_>,
    directory: &Path,
    new: NewFolder,
    ticket: String,
    choice: v1::JoinChoice,
    exclude_all: bool,
) -> Result<(), Stop> {
    let path = folders::absolute(daemon, directory);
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
    let mut folders = folders::fetch(daemon, true).await?.folders.into_iter();
    let (folder, is_added) = match folders.find(is_meant) {
        Some(folder) => (folder, false),
        None => {
            let added = folders::add(daemon, ui, directory, new, Some(&ticket), None).await?;
            (added.folder.unwrap_or_default(), true)
        }
    };
    if !ui.json {
        ui.note(&format!("Folder: {} ({})", escape(&folder.path), folder.name));
    }
    let daemon = &daemon.in_folder(&folder.name);
    program::select(Some(folder.name.clone()));
    let confirmed = confirm_sharing(daemon, ui, &ticket).await;
    let (is_declined, is_listing) = (confirmed.is_err(), lan::lan_name(&ticket) == Some(""));
    let joined = match confirmed {
        Ok(()) if exclude_all => excluding_all(daemon, ui, ticket, choice, is_added).await,
        Ok(()) => redeem(daemon, ui, Some(ticket), choice, false, is_added).await,
        declined => declined,
    };
    // After a time-out the daemon may still be joining.
    if is_added && (is_declined || matches!(&joined, Err(Stop::Failed(failure)) if failure.grpc.is_some())) {
        program::select(None);
        folders::remove(daemon, folder.name).await?;
    }
    match joined {
        Ok(()) if !is_listing => part::check_join(daemon, ui).await,
        other => other,
    }
}
