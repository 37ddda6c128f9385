//! `syncctl folder`, and `syncctl join --path`.

use std::path::Path;
use std::time::Duration;

use p2p_sync_platform::ext::OsStrExt as _;
use p2p_sync_proto::socket_path::real_path;
use p2p_sync_proto::v1;
use serde::Serialize;

use super::{invite, join};
use crate::args::{FolderCommand, Mode, NewFolder};
use crate::client::{self, Folders};
use crate::exit::Failure;
use crate::layout::{WIDTH, table};
use crate::output::{JsonPath, Stop, counted, escape, prose, shell, short};
use crate::view::{StatusJson, folder_state, role};
use crate::{CALL_TIMEOUT, Session};

/// Adding, moving and removing wait for a folder to start or stop.
const CHANGE_TIMEOUT: Duration = Duration::from_secs(60);

#[derive(Debug, Serialize)]
pub(super) struct FolderJson {
    name: String,
    #[serde(flatten)]
    path: JsonPath,
    mode: &'static str,
    default: bool,
    status: Option<StatusJson>,
}

impl From<&v1::Folder> for FolderJson {
    fn from(folder: &v1::Folder) -> Self {
        Self {
            name: folder.name.clone(),
            path: JsonPath::new(&folder.path),
            mode: mode_name(folder.mode()),
            default: folder.is_default,
            status: folder.status.clone().map(StatusJson::from),
        }
    }
}

const fn mode_name(mode: v1::FolderMode) -> &'static str {
    match mode {
        v1::FolderMode::Unspecified | v1::FolderMode::SendReceive => "send-receive",
        v1::FolderMode::SendOnly => "send-only",
        v1::FolderMode::ReceiveOnly => "receive-only",
    }
}

const fn mode_to_proto(mode: Mode) -> v1::FolderMode {
    match mode {
        Mode::SendReceive => v1::FolderMode::SendReceive,
        Mode::SendOnly => v1::FolderMode::SendOnly,
        Mode::ReceiveOnly => v1::FolderMode::ReceiveOnly,
    }
}

async fn call<T>(
    session: &Session<'_>,
    timeout: Duration,
    call: impl AsyncFnOnce(Folders) -> Result<tonic::Response<T>, tonic::Status>,
) -> Result<T, Failure> {
    let answer = async {
        Ok(call(Folders::new(session.device_channel().await?))
            .await?
            .into_inner())
    };
    // The daemon puts the remedies on further lines.
    session.in_time(timeout, answer).await.map_err(|mut failure| {
        if let Some((first, remedies)) = failure.message.clone().split_once('\n') {
            failure.message = first.to_owned();
            failure.hint = Some(remedies.lines().map(prose).collect::<Vec<_>>().join("\n"));
        }
        failure
    })
}

pub(crate) async fn run(session: &mut Session<'_>, command: Option<FolderCommand>) -> Result<(), Stop> {
    match command.unwrap_or(FolderCommand::List) {
        FolderCommand::List => list(session).await,
        FolderCommand::Add { directory, new } => {
            let added = add(session, &directory, new, None).await?;
            let folder = added.folder.unwrap_or_default();
            let (name, path) = (&folder.name, escape(&folder.path));
            show(session, &folder, || match added.is_resumed {
                true => format!(
                    "Resumed syncing {path} as {name} ({})\n\
                     If files are missing, their deletion waits for your decision: syncctl --folder {name} status",
                    mode_name(folder.mode())
                ),
                false => format!(
                    "Syncing {path} as {name}\n\n\
                     Share it with a new device:    syncctl --folder {name} invite create\n\
                     Share it with a known device:  syncctl folder share {name} DEVICE"
                ),
            })
        }
        FolderCommand::Remove { name } => {
            let selected = session.global.folder.replace(name.clone());
            // A folder that has failed cannot list its locks, and must still be removable.
            let locks = super::locks::count_own(session).await.unwrap_or_default();
            session.global.folder = selected;
            let folder = remove(session, name).await?;
            let name = &folder.name;
            show(session, &folder, || {
                let mut text = format!(
                    "Stopped syncing {}; its files were kept\nTo resume: syncctl folder add {} --name {name}",
                    escape(&folder.path),
                    shell(&folder.path)
                );
                if locks > 0 {
                    text += &format!(
                        "\nThis device still holds {} there; resume and unlock, or break from another device",
                        counted(locks, "lock", "locks")
                    );
                }
                text
            })
        }
        FolderCommand::Move { name, directory } => {
            let path = absolute(session, &directory);
            let request =
                async |mut client: Folders| client.move_folder(v1::MoveFolderRequest { name, path }).await;
            let folder = call(session, CHANGE_TIMEOUT, request)
                .await?
                .folder
                .unwrap_or_default();
            show(session, &folder, || {
                format!("{} is now at {}", folder.name, escape(&folder.path))
            })
        }
        FolderCommand::Share { name, device, role } => {
            let role = invite::to_proto(role).into();
            share(session, v1::ShareFolderRequest { name, device, role }).await
        }
        FolderCommand::Accept {
            offer,
            directory,
            new,
            exclude_all,
        } => {
            let request =
                async |mut client: Folders| client.get_offer(v1::GetOfferRequest { name: offer }).await;
            let ticket = call(session, CALL_TIMEOUT, request).await?.ticket;
            join_at(
                session,
                &directory,
                new,
                ticket,
                v1::JoinChoice::Unspecified,
                exclude_all,
            )
            .await
        }
        FolderCommand::Decline { offer } => {
            let name = offer.clone();
            let request =
                async |mut client: Folders| client.decline_offer(v1::DeclineOfferRequest { name }).await;
            call(session, CALL_TIMEOUT, request).await?;
            let json = serde_json::json!({ "schema": "p2psync.folder-decline/1", "offer": offer });
            session
                .out
                .answer(&json, || format!("Declined {}", prose(&offer)))
        }
    }
}

fn absolute(session: &Session<'_>, directory: &Path) -> Vec<u8> {
    let path = session.environment.current_dir.join(directory);
    real_path(&path).unwrap_or(path).as_os_str().as_bytes().to_vec()
}

fn show(session: &mut Session<'_>, folder: &v1::Folder, text: impl FnOnce() -> String) -> Result<(), Stop> {
    #[derive(Serialize)]
    struct Json {
        schema: &'static str,
        folder: FolderJson,
    }
    let (schema, folder) = ("p2psync.folder/1", folder.into());
    session.out.answer(&Json { schema, folder }, text)
}

/// Adds a folder. `join` is the ticket or device name with which it will join a group.
async fn add(
    session: &mut Session<'_>,
    directory: &Path,
    new: NewFolder,
    join: Option<&str>,
) -> Result<v1::AddFolderResponse, Failure> {
    let mode = new.mode.map_or(v1::FolderMode::Unspecified, mode_to_proto);
    let ticket = join.filter(|join| super::pairing::lan_name(join).is_none());
    let request = v1::AddFolderRequest {
        path: absolute(session, directory),
        name: new.name.unwrap_or_default(),
        mode: mode.into(),
        ticket: ticket.unwrap_or_default().to_owned(),
        for_join: join.is_some(),
    };
    let added = call(session, CHANGE_TIMEOUT, async |mut client| {
        client.add_folder(request).await
    })
    .await?;
    if added.has_stignore && !session.out.json {
        session.note("The patterns of .stignore apply on this device; see: syncctl ignore list");
    }
    for problem in &added.stignore_problems {
        session.warn(&prose(problem));
    }
    Ok(added)
}

async fn remove(session: &Session<'_>, name: String) -> Result<v1::Folder, Failure> {
    let request = async |mut client: Folders| client.remove_folder(v1::RemoveFolderRequest { name }).await;
    Ok(call(session, CHANGE_TIMEOUT, request)
        .await?
        .folder
        .unwrap_or_default())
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
    let path = absolute(session, directory);
    // An earlier attempt that timed out may have added it.
    let is_meant = |folder: &v1::Folder| {
        folder.path == path
            && new
                .name
                .as_ref()
                .is_none_or(|name| name.eq_ignore_ascii_case(&folder.name))
            && new.mode.is_none_or(|mode| mode_to_proto(mode) == folder.mode())
    };
    let mut folders = fetch(session, true).await?.folders.into_iter();
    let (folder, is_added) = match folders.find(is_meant) {
        Some(folder) => (folder, false),
        None => {
            let added = add(session, directory, new, Some(&ticket)).await?;
            (added.folder.unwrap_or_default(), true)
        }
    };
    if !session.out.json {
        session.note(&format!("Folder: {} ({})", escape(&folder.path), folder.name));
    }
    session.global.folder = Some(folder.name.clone());
    session.out.folder = Some(folder.name.clone());
    let joined = if exclude_all {
        join::excluding_all(session, ticket, choice, is_added).await
    } else {
        join::redeem(session, Some(ticket), choice, false, is_added).await
    };
    // After a time-out the daemon may still be joining.
    if is_added && matches!(&joined, Err(Stop::Failed(failure)) if failure.grpc.is_some()) {
        session.out.folder = None;
        remove(session, folder.name).await?;
    }
    joined
}

async fn share(session: &mut Session<'_>, request: v1::ShareFolderRequest) -> Result<(), Stop> {
    let name = request.name.to_ascii_lowercase();
    let shared = call(session, CHANGE_TIMEOUT, async |mut client| {
        client.share_folder(request).await
    })
    .await?;
    let (role, device) = (role(shared.role()), shared.device.unwrap_or_default());
    let json = serde_json::json!({
        "schema": "p2psync.folder-share/1",
        "folder": name,
        "device": { "id": device.id, "name": device.name },
        "role": role,
    });
    session.out.answer(&json, || {
        format!(
            "Offered {name} to {} ({}) as {}\nTo accept, run there: syncctl folder accept {name} --path DIR",
            escape(device.name.as_bytes()),
            short(&device.id),
            role.unwrap_or_default()
        )
    })
}

pub(super) async fn fetch(
    session: &Session<'_>,
    without_status: bool,
) -> Result<v1::ListFoldersResponse, Failure> {
    let request = v1::ListFoldersRequest { without_status };
    call(session, CALL_TIMEOUT, async |mut client| {
        client.list_folders(request).await
    })
    .await
}

async fn list(session: &mut Session<'_>) -> Result<(), Stop> {
    let list = fetch(session, false).await?;
    session.out.answer(&ListJson::from(&list), || render(&list))
}

#[derive(Debug, Serialize)]
struct ListJson {
    schema: &'static str,
    folders: Vec<FolderJson>,
    offers: Vec<serde_json::Value>,
}

impl From<&v1::ListFoldersResponse> for ListJson {
    fn from(list: &v1::ListFoldersResponse) -> Self {
        let offers = list.offers.iter().map(|offer| {
            let device = offer.device.clone().unwrap_or_default();
            serde_json::json!({ "name": offer.name, "device": { "id": device.id, "name": device.name } })
        });
        Self {
            schema: "p2psync.folders/1",
            folders: list.folders.iter().map(FolderJson::from).collect(),
            offers: offers.collect(),
        }
    }
}

/// Returns all folders if the command line selects none of several, or the daemon has none.
pub(super) async fn unselected(session: &Session<'_>) -> Result<Option<v1::ListFoldersResponse>, Failure> {
    match session
        .in_time(CALL_TIMEOUT, session.connect(client::Ambiguity::List))
        .await
    {
        Err(failure) if failure.reason == p2p_sync_proto::reason::FOLDER_AMBIGUOUS => {
            fetch(session, false).await.map(Some)
        }
        result => result.map(|_| None),
    }
}

/// Shows `syncctl status` for all folders. Its JSON extends that of the default folder, which scripts may expect.
pub(super) fn show_status(session: &mut Session<'_>, list: &v1::ListFoldersResponse) -> Result<(), Stop> {
    #[derive(Serialize)]
    struct Json {
        #[serde(flatten)]
        default: StatusJson,
        folders: Vec<FolderJson>,
    }
    let (all, text) = (ListJson::from(list), || render(list));
    let default = list.folders.iter().find(|folder| folder.is_default);
    match default.and_then(|folder| folder.status.clone()) {
        Some(status) => {
            let (default, folders) = (status.into(), all.folders);
            session.out.answer(&Json { default, folders }, text)
        }
        None => session.out.answer(&all, text),
    }
}

pub(super) fn render(list: &v1::ListFoldersResponse) -> String {
    let row = |folder: &v1::Folder| {
        let status = folder.status.clone().unwrap_or_default();
        let peers = status.peers.unwrap_or_default();
        let mut state = match status
            .folder
            .as_ref()
            .map(v1::FolderStatus::state)
            .unwrap_or_default()
        {
            v1::FolderState::InSync if peers.total == 0 => "not shared yet".to_owned(),
            v1::FolderState::InSync if peers.connected == 0 => "peers offline".to_owned(),
            state => folder_state(state).replace('_', " "),
        };
        if !status.warnings.is_empty() {
            state += &format!(
                ", {}",
                counted(status.warnings.len() as u64, "warning", "warnings")
            );
        }
        let devices = match peers.total {
            0 => "none".to_owned(),
            total => format!("{}/{total} online", peers.connected),
        };
        let path = match mode_name(folder.mode()) {
            "send-receive" => escape(&folder.path),
            mode => format!("{} ({mode})", escape(&folder.path)),
        };
        vec![folder.name.clone(), state, devices, path]
    };
    let header = ["FOLDER", "STATE", "PEERS", "PATH"].map(str::to_owned).to_vec();
    let rows: Vec<_> = std::iter::once(header)
        .chain(list.folders.iter().map(row))
        .collect();
    let mut text = match list.folders.len() {
        0 => "No folder is synced; add one with: syncctl folder add PATH\n".to_owned(),
        _ => format!("{}\n", fitted(&rows).trim_end()),
    };
    let first = |test: fn(&v1::Status) -> bool| {
        list.folders
            .iter()
            .find(|folder| folder.status.as_ref().is_some_and(test))
    };
    let failed = first(|status| {
        status
            .folder
            .as_ref()
            .is_some_and(|folder| !folder.failure.is_empty())
    });
    if let Some(folder) = failed.or_else(|| first(|status| !status.warnings.is_empty())) {
        text += &format!("\nFor details: syncctl --folder {} status\n", folder.name);
    }
    text + &render_offers(list)
}

/// Aligns the rows of folders. If that is too wide, each path gets a line of its own below its row.
fn fitted(rows: &[Vec<String>]) -> String {
    let text = table(rows);
    if text
        .lines()
        .all(|line| textwrap::core::display_width(line) <= WIDTH)
    {
        return text;
    }
    let (paths, cells): (Vec<_>, Vec<_>) = rows
        .iter()
        .filter_map(|row| row.split_last())
        .map(|(path, cells)| (path, cells.to_vec()))
        .unzip();
    let narrow = table(&cells);
    let lines = narrow.lines().zip(paths).enumerate();
    let lines = lines.map(|(number, (line, path))| match number {
        0 => format!("{line}\n"),
        _ => format!("{line}\n  {path}\n"),
    });
    lines.collect()
}

pub(super) fn render_offers(list: &v1::ListFoldersResponse) -> String {
    let lines = list.offers.iter().map(|offer| {
        let (name, device) = (prose(&offer.name), offer.device.clone().unwrap_or_default());
        format!(
            "\n{} ({}) offers the folder {name}\n  Accept:   syncctl folder accept {name} --path DIR\n  \
             Decline:  syncctl folder decline {name}\n",
            escape(device.name.as_bytes()),
            short(&device.id)
        )
    });
    lines.collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn folder(name: &str, path: &str, state: v1::FolderState, total: u32) -> v1::Folder {
        let mut status = crate::tests::sample_status();
        status.warnings.clear();
        status.folder.get_or_insert_default().set_state(state);
        let peers = status.peers.get_or_insert_default();
        (peers.connected, peers.total) = (0, total);
        v1::Folder {
            name: name.to_owned(),
            path: path.into(),
            status: Some(status),
            ..v1::Folder::default()
        }
    }

    #[test]
    fn the_list_fits_80_columns() {
        let mut list = v1::ListFoldersResponse {
            folders: vec![
                folder("sync", "/home/anna/Sync", v1::FolderState::InSync, 0),
                folder("work", "/home/anna/Work", v1::FolderState::InSync, 2),
                folder("club", "/home/anna/Club", v1::FolderState::Removed, 1),
            ],
            ..Default::default()
        };
        expect_test::expect![[r"
            FOLDER  STATE           PEERS       PATH
            sync    not shared yet  none        /home/anna/Sync
            work    peers offline   0/2 online  /home/anna/Work
            club    removed         0/1 online  /home/anna/Club
        "]]
        .assert_eq(&render(&list));
        list.folders.truncate(2);
        list.folders[1].path = "/home/anna/Documents/Customers/Northern region/Contracts".into();
        expect_test::expect![[r"
            FOLDER  STATE           PEERS
            sync    not shared yet  none
              /home/anna/Sync
            work    peers offline   0/2 online
              /home/anna/Documents/Customers/Northern region/Contracts
        "]]
        .assert_eq(&render(&list));
    }
}
