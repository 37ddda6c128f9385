//! The daemon's folders and offers, as text and JSON.

use p2p_sync_proto::findings::Code;
use p2p_sync_proto::v1;
use serde::Serialize;

use crate::exit::Stop;
use crate::text::layout::{WIDTH, table};
use crate::text::{JsonPath, counted, escape, prose, short};
use crate::ui::Ui;
use crate::view::{StatusJson, folder_state};

#[derive(Debug, Serialize)]
pub(crate) struct FolderJson {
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

pub(crate) const fn mode_name(mode: v1::FolderMode) -> &'static str {
    match mode {
        v1::FolderMode::Unspecified | v1::FolderMode::SendReceive => "send-receive",
        v1::FolderMode::SendOnly => "send-only",
        v1::FolderMode::ReceiveOnly => "receive-only",
    }
}

#[derive(Debug, Serialize)]
pub(crate) struct FoldersJson {
    schema: &'static str,
    folders: Vec<FolderJson>,
    offers: Vec<serde_json::Value>,
}

impl From<&v1::ListFoldersResponse> for FoldersJson {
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

/// Shows `syncctl status` for all folders. Its JSON extends that of the default folder, which scripts may expect.
pub(crate) fn show_status(
    ui: &mut Ui<'_>,
    list: &v1::ListFoldersResponse,
    problems: &[u64],
) -> Result<(), Stop> {
    #[derive(Serialize)]
    struct AllStatusJson {
        #[serde(flatten)]
        default: StatusJson,
        folders: Vec<FolderJson>,
    }
    let (all, text) = (FoldersJson::from(list), || render(list, problems));
    let default = list.folders.iter().find(|folder| folder.is_default);
    match default.and_then(|folder| folder.status.clone()) {
        Some(status) => {
            let (default, folders) = (status.into(), all.folders);
            ui.answer(&AllStatusJson { default, folders }, text)
        }
        None => ui.answer(&all, text),
    }
}

/// `problems` has a count for each folder.
pub(crate) fn render(list: &v1::ListFoldersResponse, problems: &[u64]) -> String {
    let row = |(folder, problems): (&v1::Folder, &u64)| {
        let status = folder.status.clone().unwrap_or_default();
        let peers = status.peers.unwrap_or_default();
        let mut state = match status
            .folder
            .as_ref()
            .map(v1::FolderStatus::state)
            .unwrap_or_default()
        {
            v1::FolderState::InSync if peers.total == 0 => "not shared yet".to_owned(),
            v1::FolderState::InSync if peers.connected == 0 && status.has_warning(Code::DEVICE_PAUSED) => {
                "peers paused".to_owned()
            }
            v1::FolderState::InSync if peers.connected == 0 => "peers offline".to_owned(),
            state => folder_state(state).replace('_', " "),
        };
        if *problems > 0 {
            state += &format!(", {}", counted(*problems, "problem", "problems"));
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
        .chain(list.folders.iter().zip(problems).map(row))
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
    let troubled = list.folders.iter().zip(problems).find(|(_, count)| **count > 0);
    if let Some(folder) = failed.or(troubled.map(|(folder, _)| folder)) {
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

pub(crate) fn render_offers(list: &v1::ListFoldersResponse) -> String {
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
        .assert_eq(&render(&list, &[0; 3]));
        list.folders.truncate(2);
        list.folders[1].path = "/home/anna/Documents/Customers/Northern region/Contracts".into();
        expect_test::expect![[r"
            FOLDER  STATE           PEERS
            sync    not shared yet  none
              /home/anna/Sync
            work    peers offline   0/2 online
              /home/anna/Documents/Customers/Northern region/Contracts
        "]]
        .assert_eq(&render(&list, &[0; 3]));
    }
}
