//! Adds a directory as a new folder, or joins another device's folder in it, as `syncctl folder add` and `join` do.

use std::collections::BTreeMap;
use std::ffi::OsStr;
use std::path::{Component, Path};

use maud::{Markup, html};
use p2p_sync_daemon_api::caller::require_own_user;
use p2p_sync_platform::ext::OsStrExt as _;
use p2p_sync_proto::socket_path::real_path;
use p2p_sync_proto::words::{escape, listed};
use p2p_sync_proto::{phrase, v1};
use tonic::{Request, Status};

use super::{bundle, initial_rules, missing};
use crate::auth::{Visitor, as_user};
use crate::http::{Query, Refusal, Reply, page_of};
use crate::paths::{ADD, JOIN, JOIN_HERE};
use crate::sections::facts::MODES;
use crate::sections::ignore_rules::NOT_WITHDRAWN;
use crate::state::folders::{LABEL, base_of};
use crate::state::{Folders, List, group};
use crate::ui;

pub(crate) const SUGGESTIONS: &str = "/add/suggestions";

/// Directory entries that are read, and directories that are offered, to complete a path.
const MAX_SCANNED: usize = 5_000;
const MAX_SUGGESTED: usize = 50;

/// Returns the form's path, in which a leading `~/` is the home directory of the daemon's user.
fn path_of(form: &Query) -> Vec<u8> {
    let path = form.get("path").unwrap_or_default().trim_ascii();
    match (path.strip_prefix(b"~/"), directories::BaseDirs::new()) {
        (Some(rest), Some(dirs)) => [dirs.home_dir().as_os_str().as_bytes(), b"/", rest].concat(),
        _ => path.to_vec(),
    }
}

/// Returns the form's path for a folder. Hidden directories of the home are refused: an upload there could configure hooks, or
/// make another program run code.
pub(super) fn folder_path(form: &Query) -> Result<Vec<u8>, Status> {
    let path = path_of(form);
    let home = directories::BaseDirs::new();
    if home.is_some_and(|dirs| is_hidden_in(dirs.home_dir(), Path::new(OsStr::from_bytes(&path)))) {
        return Err(Status::invalid_argument(
            "Hidden directories of the home directory hold the settings of programs, and cannot be synced from the browser. \
             Use syncctl folder add.",
        ));
    }
    Ok(path)
}

fn is_hidden_in(home: &Path, path: &Path) -> bool {
    let (Ok(home), Ok(path)) = (real_path(home), real_path(path)) else {
        return path.components().any(|part| part == Component::ParentDir);
    };
    let below = path.strip_prefix(home);
    below.is_ok_and(|below| below.as_os_str().as_bytes().starts_with(b"."))
}

/// Returns the field for a local directory, which the script completes.
pub(super) fn path_field(label: &str, entered: &Query, hint: &str) -> Markup {
    html! {
        label for="path" { (label) }
        input id="path" name="path" type="text" value=(entered.text("path")) placeholder="~/Documents" required
            autocomplete="off" autocapitalize="none" spellcheck="false" list="directories" aria-describedby="path-hint" data-suggest;
        datalist id="directories" {}
        p.hint id="path-hint" { (hint) }
    }
}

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
        @for name in ["path", "name", "ignore", "unmatched", bundle::REMAINING] { input type="hidden" name=(name) value=(form.text(name)); }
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

fn ticket_field(entered: &Query) -> Markup {
    html! {
        label for="ticket" { "Invite" }
        textarea id="ticket" name="ticket" rows="3" placeholder="p2ps1\u{2026}" required autocapitalize="none"
            spellcheck="false" aria-describedby="ticket-hint" { (entered.text("ticket")) }
        p.hint id="ticket-hint" { "Create it on the other device, with Add a device or under Members. That device must be online." }
    }
}

/// Accepts a ticket with line breaks, and one that was copied with its command.
fn ticket_of(form: &Query) -> Result<String, Status> {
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
    let mut error = None;
    if let Some(form) = form {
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
        @if is_join { (ticket_field(entered)) }
        fieldset id="destination" { (fields(entered, is_join)) }
        (ui::submit(button, "/"))
    };
    ui::dialog_page(title, "", error.as_ref(), &visitor.form(path, &fields))
}

/// Serves [`JOIN_HERE`].
pub(super) async fn join_here(
    folders: &Folders,
    folder: &v1::Folder,
    visitor: &Visitor,
    form: Option<&Query>,
) -> Reply {
    let mut error = None;
    if let Some(form) = form {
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
            join(folders, &folder.name, ticket_of(form)?, patterns)
                .await
                .map(|()| added(folder))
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
        (ticket_field(form.unwrap_or(&Query::default())))
        (initial_rules::initial_field(form.unwrap_or(&Query::default())))
        (ui::submit("Join", &visitor.at("/")))
    };
    let view = ui::dialog(
        "Sync this folder with another device",
        error.as_ref(),
        &visitor.form(JOIN_HERE, &fields),
    );
    Reply::view("Join a folder", "/", view)
}

fn added(folder: &v1::Folder) -> Reply {
    Reply::done(
        format!("{}/", base_of(&folder.name)),
        format!("Syncing {}.", escape(&folder.path)),
    )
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
        name: folders.service()?.name_for(&label)?,
        mode: mode_of(form),
        for_join: ticket.is_some(),
        ticket: ticket.unwrap_or_default(),
    };
    let patterns = initial_rules::initial_patterns(visitor, form, &request.path).await?;
    let is_meant = |folder: &&v1::Folder| is_at(folder, &request);
    if let Some(folder) = list.folders.iter().find(is_meant).filter(|_| request.for_join) {
        let name = list.label(folder);
        if request.mode != folder.mode {
            let mode = MODES
                .iter()
                .find(|(mode, ..)| *mode == folder.mode())
                .map_or("", |(_, label, _)| label);
            return Err(Status::failed_precondition(format!(
                "This directory is already synced as {name}. To join with it, choose \"{mode}\"."
            )));
        }
        join(folders, &folder.name, request.ticket, patterns).await?;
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
        return Ok(added(folder));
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
        return Ok(added(&folder));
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
            .service()?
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
            .service()?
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
    let (service, label) = (folders.service()?, form.text("name"));
    let (ticket, has_label) = (request.ticket.clone(), label != request.name);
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
        if ticket.is_empty() {
            return Ok(());
        }
        join(&folders, &folder.name, ticket, Vec::new()).await
    };
    if let Err(error) = finish.await {
        let request = v1::RemoveFolderRequest { name: folder.name };
        service.remove_folder(Request::new(request)).await?;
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
        .service()?
        .edit_settings(&folder.name, as_user(visitor, change), false)
        .await
}

/// Adds the ignore rules first, so that the new group never learns of their files.
async fn join(folders: &Folders, name: &str, ticket: String, patterns: Vec<String>) -> Result<(), Status> {
    add_rules(folders, name, patterns).await?;
    if let Ok(device) = folders.service()
        && device.defer_join(name, &ticket)?
    {
        return Ok(());
    }
    let request = Request::new(v1::JoinRequest {
        ticket,
        ..v1::JoinRequest::default()
    });
    folders
        .call(
            name,
            |site| async move { site.rpcs.join(request).await.map(drop) },
        )
        .await
}

async fn add_rules(folders: &Folders, name: &str, add: Vec<String>) -> Result<(), Status> {
    if add.is_empty() {
        return Ok(());
    }
    let request = Request::new(v1::ChangeIgnorePatternsRequest {
        add,
        ..Default::default()
    });
    folders
        .call(name, |site| async move {
            site.rpcs.change_ignore_patterns(request).await.map(drop)
        })
        .await
}

/// Returns the options that complete a path, for those who may add folders.
pub(crate) async fn suggestions(visitor: &Visitor, query: &Query) -> Result<Reply, Refusal> {
    require_own_user(&as_user(visitor, ()), "list directories")?;
    let (typed, path) = (query.text("path"), path_of(query));
    let names = tokio::task::spawn_blocking(move || completions(&path))
        .await
        .unwrap_or_default();
    let parent = typed.rfind('/').map_or("", |end| &typed[..=end]);
    let options = html! { @for name in names { option value={ (parent) (name) } {} } };
    Ok(Reply::Raw(page_of(&options)))
}

/// Lists the directories whose absolute paths complete the last part of `path`. Hidden ones need their dot.
fn completions(path: &[u8]) -> Vec<String> {
    let Some(end) = path
        .iter()
        .rposition(|byte| *byte == b'/')
        .filter(|_| path.starts_with(b"/"))
    else {
        return Vec::new();
    };
    let (parent, start) = path.split_at(end + 1);
    let start = String::from_utf8_lossy(start).to_lowercase();
    let entries = std::fs::read_dir(OsStr::from_bytes(parent)).into_iter().flatten();
    let entries = entries.take(MAX_SCANNED).flatten();
    let mut names: Vec<String> = entries
        .filter(|entry| entry.file_type().is_ok_and(|kind| kind.is_dir()))
        .filter_map(|entry| entry.file_name().into_string().ok())
        .filter(|name| {
            name.to_lowercase().starts_with(&start) && name.starts_with('.') == start.starts_with('.')
        })
        .collect();
    names.sort();
    names.truncate(MAX_SUGGESTED);
    names
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_visible_directories_complete_an_absolute_path() {
        let home = tempfile::tempdir().unwrap();
        for name in ["Photos", "plans", ".private", "Work"] {
            std::fs::create_dir(home.path().join(name)).unwrap();
        }
        std::fs::write(home.path().join("photo.jpg"), "").unwrap();
        let complete = |rest: &str| completions(format!("{}/{rest}", home.path().display()).as_bytes());
        assert_eq!(complete(""), ["Photos", "Work", "plans"]);
        assert_eq!(complete("p"), ["Photos", "plans"]);
        assert_eq!(complete("."), [".private"]);
        assert!(complete("missing/").is_empty() && completions(b"src/").is_empty());
    }

    #[test]
    fn hidden_directories_of_the_home_are_recognized_through_links() {
        let home = tempfile::tempdir().unwrap();
        let at = |path: &str| home.path().join(path);
        std::fs::create_dir(at(".config")).unwrap();
        std::fs::create_dir(at("Work")).unwrap();
        std::os::unix::fs::symlink(".config", at("settings")).unwrap();
        for path in [
            ".config/p2p-sync",
            ".ssh",
            "settings/new",
            "Work/../.config",
            "new/../.config",
        ] {
            assert!(is_hidden_in(home.path(), &at(path)), "{path}");
        }
        assert!(!is_hidden_in(home.path(), &at("Work/.notes")));
    }

    #[test]
    fn a_pasted_ticket_may_have_its_command_and_line_breaks() {
        let ticket = |text: &str| ticket_of(&Query::parse(format!("ticket={text}").as_bytes()));
        assert_eq!(ticket("+syncctl+join+p2ps1ab%0D%0Acd").unwrap(), "p2ps1abcd");
        assert!(ticket("+").is_err());
    }
}
