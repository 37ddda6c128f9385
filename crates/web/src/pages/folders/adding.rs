//! Adds a directory as a new folder, or joins another device's folder in it, as `syncctl folder add` and `join` do.

use std::collections::BTreeMap;
use std::ffi::OsStr;
use std::path::Path;

use maud::{Markup, html};
use p2p_sync_daemon_api::caller::require_own_user;
use p2p_sync_platform::ext::OsStrExt as _;
use p2p_sync_proto::words::{escape, listed};
use p2p_sync_proto::{phrase, v1};
use tonic::Status;

use super::directory::{folder_path, path_field};
use super::{bundle, existing, initial_rules, missing, nearby};
use crate::auth::{Visitor, as_user};
use crate::http::{Query, Reply};
use crate::paths::{ADD, JOIN, JOIN_HERE};
use crate::sections::facts::MODES;
use crate::sections::ignore_rules::NOT_WITHDRAWN;
use crate::state::folders::{LABEL, base_of};
use crate::state::{Folders, List, group};
use crate::ui;

/// Returns the fields of a new folder.
pub(super) fn fields(entered: &Query, is_join: bool) -> Markup {
    let hint = if is_join {
        "It is created if it is missing. Files that are already in it are shared with the folder's members."
    } else {
        "It is created if it is missing. A new folder is not shared until you invite a device."
    };
    let chosen = mode_of(entered).max(1);
    html! {
        (path_field("Directory on this device", entered, hint))
        label for="name" { "Label (optional)" }
        input id="name" name="name" type="text" value=(entered.text("name")) autocomplete="off" autocapitalize="none"
            spellcheck="false";
        (direction(chosen))
        (initial_rules::initial_field(entered))
        @if is_join && !entered.text("path").is_empty() { (existing::consent(&entered.text("path"))) }
        @if !is_join {
            details open[!entered.text("phrase").is_empty()] {
                summary { "Use a recovery phrase that you already have" }
                label for="phrase" { "Recovery phrase" }
                textarea id="phrase" name="phrase" rows="3" autocomplete="off" autocapitalize="none" spellcheck="false" {
                    (entered.text("phrase"))
                }
                p.hint { "All 24 words, which are not stored. Anyone who has them can take control of this folder too." }
            }
        }
    }
}

fn phrase_of(form: &Query) -> Result<Option<[u8; 32]>, Status> {
    let text = Some(form.text("phrase")).filter(|text| !text.is_empty());
    let read = text.map(|text| phrase::read(&text)).transpose();
    read.map_err(|why| Status::invalid_argument(format!("Invalid recovery phrase: {why}.")))
}

pub(super) fn direction(chosen: i32) -> Markup {
    html! {
        fieldset {
            legend { "Direction" }
            @for (mode, label, about) in MODES { (ui::radio("mode", i32::from(mode), i32::from(mode) == chosen, label, about)) }
        }
    }
}

/// Asks before a directory syncs with its former members again. The first form's preselected direction could publish the
/// private files of a receive-only folder, or overwrite those of a send-only one.
fn confirm_resuming(
    visitor: &Visitor,
    request: &v1::AddFolderRequest,
    form: &Query,
    last: v1::FolderMode,
    members: &Markup,
) -> Reply {
    const TITLE: &str = "Sync this folder again";
    // Only a one-way direction is certain to be a choice.
    let suggested = match request.mode() {
        chosen @ (v1::FolderMode::SendOnly | v1::FolderMode::ReceiveOnly) => chosen,
        _ => last,
    };
    let fields = html! {
        p {
            "This folder was synced before. " strong { (escape(&request.path)) } " will sync with its members, if it has any, "
            "including the changes made since."
            @if let Some((_, label, _)) = MODES.iter().find(|(mode, ..)| *mode == last) { " Its direction was " strong { (label) } "." }
        }
        (members)
        @if !form.text("ignore").is_empty() {
            (ui::notice(&ui::warning(NOT_WITHDRAWN)))
            p { "To start without that history, move the files to a new directory, leave out " code { ".p2p-sync" } ", and add that." }
        }
        @for name in ["path", "name", "ignore", "unmatched", existing::CONSENT, bundle::REMAINING, nearby::CHOSEN] { input type="hidden" name=(name) value=(form.text(name)); }
        input type="hidden" name="ticket" value=(request.ticket);
        input type="hidden" name="resume" value="1";
        (direction(suggested.into()))
        (ui::submit("Sync again", "/"))
    };
    let form = visitor.form(if request.for_join { JOIN } else { ADD }, &fields);
    ui::dialog_page(TITLE, "", None, &form)
}

/// Warns about the members that are in no other folder: the user may believe that they were removed everywhere.
fn former_members(folders: &Folders, list: &List, members: &BTreeMap<String, String>) -> Markup {
    let known: BTreeMap<_, _> = list
        .folders
        .iter()
        .flat_map(|it| group::peers_by_id(folders, it))
        .collect();
    let name = |(_, name): (&String, &String)| escape(name.as_bytes());
    let unknown = listed(
        members
            .iter()
            .filter(|(id, _)| !known.contains_key(*id))
            .map(name)
            .collect(),
    );
    html! {
        @if let Some(all) = listed(members.iter().map(name).collect()) { p { "It was last shared with " strong { (all) } "." } }
        @if let Some(names) = unknown {
            (ui::notice(&ui::warning(&format!("You share no other folder with {names}. Removing a device from those did not remove it from this one."))))
            p { "To start without these members, move the files to a new directory, leave out " code { ".p2p-sync" } ", and add that." }
            label.check { input type="checkbox" required; "Send this folder's files to " (names) }
        }
    }
}

pub(super) fn mode_of(form: &Query) -> i32 {
    i32::try_from(form.number("mode")).unwrap_or(i32::MAX)
}

/// Returns the field for an invite, or for one of the nearby devices that were `found` or chosen before.
fn ticket_field(entered: &Query, found: &[String]) -> Markup {
    if !found.is_empty() {
        return nearby::choice(found);
    } else if nearby::chosen(entered).is_some() {
        return nearby::choice(&[entered.text(nearby::CHOSEN)]);
    }
    html! {
        label for="ticket" { "Invite" }
        textarea id="ticket" name="ticket" rows="3" placeholder="p2ps1\u{2026}" required autocapitalize="none"
            spellcheck="false" aria-describedby="ticket-hint" { (entered.text("ticket")) }
        p.hint id="ticket-hint" { "Create it on the other device, with Add a device or under Devices. That device must be online." }
    }
}

/// Accepts a ticket with line breaks, and one that was copied with its command. It is empty for a nearby device.
fn ticket_of(form: &Query) -> Result<String, Status> {
    if nearby::chosen(form).is_some() {
        return Ok(String::new());
    }
    let text = form.text("ticket");
    let ticket: String = text
        .trim_start_matches("syncctl join")
        .split_whitespace()
        .collect();
    if ticket.is_empty() {
        return Err(Status::invalid_argument(
            "Enter the invite from the other device.",
        ));
    }
    Ok(ticket)
}

/// Serves [`ADD`] and [`JOIN`]. A refused form is shown again with what was entered.
pub(crate) async fn answer(
    folders: &Folders,
    list: &List,
    visitor: &Visitor,
    path: &str,
    form: Option<&Query>,
) -> Reply {
    let is_join = path == JOIN;
    let (mut error, mut found) = (None, Vec::new());
    if form.is_some_and(|form| form.get(nearby::SEARCH).is_some()) {
        let is_running = |it: &&v1::Folder| folders.site(&it.name).is_some_and(|site| site.is_running());
        match nearby::search(folders, list.folders.iter().find(is_running)).await {
            Ok(values) => found = values,
            Err(status) => error = Some(status),
        }
    } else if let Some(form) = form {
        let added = async {
            let ticket = is_join.then(|| ticket_of(form)).transpose()?;
            add(folders, list, visitor, form, ticket).await
        };
        match added.await {
            Ok(reply) => return reply,
            Err(status) => error = Some(status),
        }
    }
    let empty = Query::default();
    let entered = form.unwrap_or(&empty);
    let (title, button) = if is_join {
        ("Join a folder", "Join")
    } else {
        ("Add a folder", "Add folder")
    };
    let fields = html! {
        @if is_join { (ticket_field(entered, &found)) }
        fieldset id="destination" { (fields(entered, is_join)) }
        (ui::submit(button, "/"))
    };
    let forms = html! { @if is_join && found.is_empty() { (nearby::search_form(visitor, path)) } (visitor.form(path, &fields)) };
    ui::dialog_page(title, "", error.as_ref(), &forms)
}

/// Serves [`JOIN_HERE`].
pub(super) async fn join_here(
    folders: &Folders,
    folder: &v1::Folder,
    visitor: &Visitor,
    form: Option<&Query>,
) -> Reply {
    let (mut error, mut found) = (None, Vec::new());
    if form.is_some_and(|form| form.get(nearby::SEARCH).is_some()) {
        match nearby::search(folders, Some(folder)).await {
            Ok(values) => found = values,
            Err(status) => error = Some(status),
        }
    } else if let Some(form) = form {
        let joined = async {
            let patterns = initial_rules::initial_patterns(visitor, form, &folder.path).await?;
            if bundle::is_in(form) {
                // The rules are for this directory, whichever of the folders is joined in it.
                let notice = (!patterns.is_empty())
                    .then(|| format!("Added the ignore rules to {}.", escape(&folder.path)));
                add_rules(folders, &folder.name, patterns).await?;
                let here = form
                    .with("path", &String::from_utf8_lossy(&folder.path))
                    .with("mode", &folder.mode.to_string());
                return Ok(bundle::start(visitor, &here, notice.unwrap_or_default()));
            }
            let ticket = ticket_of(form)?;
            let here = form.with("path", &escape(&folder.path));
            existing::check(&here, &folder.path, folder.mode(), &patterns).await?;
            join(folders, &folder.name, form, ticket, patterns)
                .await
                .map(|()| added(folder, form))
        };
        match joined.await {
            Ok(reply) => return reply,
            Err(status) => error = Some(status),
        }
    }
    let fields = html! {
        p {
            "The files in " strong { (escape(&folder.path)) }
            @if folder.mode() == v1::FolderMode::ReceiveOnly { " are not sent, because this folder is receive-only." }
            @else { " will be shared with the members of the folder that you join." }
        }
        (ticket_field(form.unwrap_or(&Query::default()), &found))
        (initial_rules::initial_field(form.unwrap_or(&Query::default())))
        @if error.is_some() { (existing::consent(&escape(&folder.path))) }
        (ui::submit("Join", &visitor.at("/")))
    };
    let view = ui::dialog(
        "Sync this folder with another device",
        error.as_ref(),
        &html! { @if found.is_empty() { (nearby::search_form(visitor, JOIN_HERE)) } (visitor.form(JOIN_HERE, &fields)) },
    );
    Reply::view("Join a folder", "/", view)
}

fn added(folder: &v1::Folder, form: &Query) -> Reply {
    if nearby::chosen(form).is_some() {
        return Reply::done(
            base_of(&folder.name) + nearby::PAIRING,
            "Sent a join request.".to_owned(),
        );
    }
    Reply::done(
        format!("{}/", base_of(&folder.name)),
        format!("Syncing {}.", escape(&folder.path)),
    )
}

fn other_mode(folder: &v1::Folder, name: &str) -> Status {
    let mode = MODES.iter().find(|(mode, ..)| *mode == folder.mode());
    let mode = mode.map_or("", |(_, label, _)| label);
    Status::failed_precondition(format!(
        "This directory is already synced as {name}. To join with it, choose \"{mode}\"."
    ))
}

/// Adds the folder of a form with [`fields`], and redeems the ticket in it.
pub(super) async fn add(
    folders: &Folders,
    list: &List,
    visitor: &Visitor,
    form: &Query,
    ticket: Option<String>,
) -> Result<Reply, Status> {
    let label = form.text("name");
    let request = v1::AddFolderRequest {
        path: folder_path(form)?,
        name: folders.service().name_for(&label)?,
        mode: mode_of(form),
        for_join: ticket.is_some(),
        ticket: ticket.unwrap_or_default(),
    };
    let patterns = initial_rules::initial_patterns(visitor, form, &request.path).await?;
    let is_meant = |folder: &&v1::Folder| is_at(folder, &request);
    if let Some(folder) = list.folders.iter().find(is_meant).filter(|_| request.for_join) {
        let name = list.label(folder);
        if request.mode != folder.mode {
            return Err(other_mode(folder, &name));
        }
        existing::check(form, &request.path, request.mode(), &patterns).await?;
        join(folders, &folder.name, form, request.ticket, patterns).await?;
        if !(label.is_empty() || label.eq_ignore_ascii_case(&folder.name) || label == name)
            && let Err(error) = set_label(folders, visitor, folder, label).await
        {
            return Ok(Reply::done(
                format!("{}/", base_of(&folder.name)),
                ui::warning(&format!(
                    "Joined, but the label is still {name}. {}",
                    error.message()
                )),
            ));
        }
        return Ok(added(folder, form));
    }
    if list.has_label(&label) && !list.folders.iter().any(|it| is_meant(&it)) {
        return Err(Status::already_exists(format!(
            "Another folder is already called {label}; choose another label"
        )));
    }
    // The questions are about earlier folders, for which the daemon refuses a phrase.
    let phrase = phrase_of(form)?;
    if phrase.is_none()
        && let Some(question) = question(folders, list, visitor, form, &request, !patterns.is_empty()).await?
    {
        return Ok(question);
    }
    if request.for_join {
        require_own_user(&as_user(visitor, ()), "add folders")?;
        existing::check(form, &request.path, request.mode(), &patterns).await?;
    }
    // In a task, so that a closed tab does not leave a folder that was added but never joined.
    let task = tokio::spawn(add_and_join(
        folders.clone(),
        visitor.clone(),
        request,
        form.clone(),
        patterns,
    ));
    let (folder, also_opens) = task
        .await
        .map_err(|error| Status::internal(error.to_string()))??;
    let Some(names) = also_opens else {
        return Ok(added(&folder, form));
    };
    let labels = names
        .iter()
        .filter_map(|name| Some(list.label(list.find(name).ok()?)));
    let notice = format!(
        "Syncing {}.\n{}.",
        escape(&folder.path),
        phrase::reuse_text(labels.collect())
    );
    Ok(Reply::done(format!("{}/", base_of(&folder.name)), notice))
}

fn is_at(folder: &v1::Folder, request: &v1::AddFolderRequest) -> bool {
    Path::new(OsStr::from_bytes(&folder.path)) == Path::new(OsStr::from_bytes(&request.path))
}

/// Returns what must be asked first, if a folder was at this path before.
async fn question(
    folders: &Folders,
    list: &List,
    visitor: &Visitor,
    form: &Query,
    request: &v1::AddFolderRequest,
    has_rules: bool,
) -> Result<Option<Reply>, Status> {
    if form.get("resume").is_none()
        && let Some((last, members)) = folders
            .service()
            .resumed_mode(as_user(visitor, request.clone()))?
        && !(request.for_join && request.mode() == last && !has_rules)
    {
        return Ok(Some(confirm_resuming(
            visitor,
            request,
            form,
            last,
            &former_members(folders, list, &members),
        )));
    }
    // A folder that was never shared resumes too, with all that it has scanned.
    let own_dir = Path::new(OsStr::from_bytes(&request.path)).join(".p2p-sync/versions");
    if form.get("resume").is_none()
        && has_rules
        && !request.for_join
        && !list.folders.iter().any(|it| is_at(it, request))
        && tokio::task::spawn_blocking(move || own_dir.exists())
            .await
            .unwrap_or(true)
    {
        return Ok(Some(confirm_resuming(
            visitor,
            request,
            form,
            v1::FolderMode::SendReceive,
            &html! {},
        )));
    }
    if form.get(missing::CHOICE).is_none()
        && !request.for_join
        && let Some((last, members)) = folders
            .service()
            .missing_at(as_user(visitor, request.path.clone()))?
    {
        return Ok(Some(
            missing::confirm_adding(visitor, &request.path, form, last, &members).await,
        ));
    }
    Ok(None)
}

/// Removes the folder again if it cannot get its label or join.
async fn add_and_join(
    folders: Folders,
    visitor: Visitor,
    request: v1::AddFolderRequest,
    form: Query,
    patterns: Vec<String>,
) -> Result<(v1::Folder, Option<Vec<String>>), Status> {
    let (service, label) = (folders.service(), form.text("name"));
    let (ticket, has_label) = (
        request.for_join.then(|| request.ticket.clone()),
        label != request.name,
    );
    let (folder, also_opens) = service
        .add_ignoring(
            as_user(&visitor, request),
            patterns,
            missing::choice(&form),
            phrase_of(&form)?,
        )
        .await?;
    let finish = async {
        if has_label {
            set_label(&folders, &visitor, &folder, label).await?;
        }
        match ticket {
            Some(ticket) => join(&folders, &folder.name, &form, ticket, Vec::new()).await,
            None => Ok(()),
        }
    };
    if let Err(error) = finish.await {
        let request = v1::RemoveFolderRequest { name: folder.name };
        folders.rpcs.folder().remove_folder(request).await?;
        return Err(error);
    }
    Ok((folder, also_opens))
}

pub(super) async fn set_label(
    folders: &Folders,
    visitor: &Visitor,
    folder: &v1::Folder,
    label: String,
) -> Result<(), Status> {
    let change = [(LABEL.to_owned(), label)].into();
    folders
        .service()
        .edit_settings(&folder.name, as_user(visitor, change), false)
        .await
}

/// Adds the ignore rules first, so that the new group never learns of their files.
async fn join(
    folders: &Folders,
    name: &str,
    form: &Query,
    ticket: String,
    patterns: Vec<String>,
) -> Result<(), Status> {
    add_rules(folders, name, patterns).await?;
    if let Some(device) = nearby::chosen(form) {
        return folders
            .call(name, |site| async move {
                site.shared.pairing.start(&site.rpcs, device).await
            })
            .await;
    }
    if folders.service().defer_join(name, &ticket)? {
        return Ok(());
    }
    let request = v1::JoinRequest {
        ticket,
        ..v1::JoinRequest::default()
    };
    folders
        .call(name, |site| async move {
            site.rpcs.control().join(request).await.map(drop)
        })
        .await
}

async fn add_rules(folders: &Folders, name: &str, add: Vec<String>) -> Result<(), Status> {
    if add.is_empty() {
        return Ok(());
    }
    let request = v1::ChangeIgnorePatternsRequest {
        add,
        ..Default::default()
    };
    folders
        .call(name, |site| async move {
            site.rpcs.ignore().change_ignore_patterns(request).await.map(drop)
        })
        .await
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_pasted_ticket_may_have_its_command_and_line_breaks() {
        let ticket = |text: &str| ticket_of(&Query::parse(format!("ticket={text}").as_bytes()));
        assert_eq!(ticket("+syncctl+join+p2ps1ab%0D%0Acd").unwrap(), "p2ps1abcd");
        assert!(ticket("+").is_err());
    }
}
