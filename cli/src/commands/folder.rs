//! `syncctl folder`.

use std::path::Path;

use p2p_sync_proto::v1;
use serde::Serialize;

use crate::args::{FolderCommand, NewFolder};
use crate::client::{CALL_TIMEOUT, Daemon, Folders, queries};
use crate::exit::Stop;
use crate::text::program;
use crate::text::{counted, escape, prose, shell, short};
use crate::ui::confirm::confirm;
use crate::ui::{Ui, phrase};
use crate::view::folder::{FolderJson, FoldersJson, mode_name, render};
use crate::view::role;
use crate::workflows::folders::{self, CHANGE_TIMEOUT};
use crate::workflows::joining::join_at;
use crate::workflows::{last_copies, recorded, roles};

pub(crate) async fn run(
    daemon: &Daemon,
    ui: &mut Ui<'_>,
    command: Option<FolderCommand>,
) -> Result<(), Stop> {
    match command.unwrap_or(FolderCommand::List) {
        FolderCommand::List => list(daemon, ui).await,
        FolderCommand::Add {
            directory,
            new,
            reuse_phrase,
        } => add(daemon, ui, &directory, new, reuse_phrase).await,
        FolderCommand::Remove { name, yes } => remove(daemon, ui, name, yes).await,
        FolderCommand::Eject { name } => {
            let folder = folders::eject(daemon, ui, name).await?;
            show(ui, &folder, || {
                format!(
                    "Closed {}; its disk can be unmounted\n\
                     Sync resumes when the disk is mounted again, or with: syncctl --folder {} resume",
                    escape(&folder.path),
                    folder.name
                )
            })
        }
        FolderCommand::Move { name, directory } => {
            let path = folders::absolute(daemon, &directory);
            let request =
                async |mut client: Folders| client.move_folder(v1::MoveFolderRequest { name, path }).await;
            let folder = folders::call(daemon, CHANGE_TIMEOUT, request)
                .await?
                .folder
                .unwrap_or_default();
            show(ui, &folder, || {
                format!("{} is now at {}", folder.name, escape(&folder.path))
            })
        }
        FolderCommand::Share { name, device, role } => {
            let role = roles::of_invite(role).into();
            share(daemon, ui, v1::ShareFolderRequest { name, device, role }).await
        }
        FolderCommand::Accept {
            offer,
            directory,
            new,
            exclude_all,
        } => {
            let request =
                async |mut client: Folders| client.get_offer(v1::GetOfferRequest { name: offer }).await;
            let ticket = folders::call(daemon, CALL_TIMEOUT, request).await?.ticket;
            let choice = v1::JoinChoice::Unspecified;
            join_at(daemon, ui, &directory, new, ticket, choice, exclude_all).await
        }
        FolderCommand::Decline { offer } => {
            let name = offer.clone();
            let request =
                async |mut client: Folders| client.decline_offer(v1::DeclineOfferRequest { name }).await;
            folders::call(daemon, CALL_TIMEOUT, request).await?;
            let json = serde_json::json!({ "schema": "p2psync.folder-decline/1", "offer": offer });
            ui.answer(&json, || format!("Declined {}", prose(&offer)))
        }
    }
}

async fn add(
    daemon: &Daemon,
    ui: &mut Ui<'_>,
    directory: &Path,
    new: NewFolder,
    reuse_phrase: bool,
) -> Result<(), Stop> {
    let phrase = reuse_phrase.then(|| phrase::read_phrase(ui)).transpose()?;
    let added = folders::add(daemon, ui, directory, new, None, phrase).await?;
    let folder = added.folder.unwrap_or_default();
    let (name, path) = (&folder.name, escape(&folder.path));
    show(ui, &folder, || match added.is_resumed {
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

async fn remove(daemon: &Daemon, ui: &mut Ui<'_>, name: String, yes: bool) -> Result<(), Stop> {
    let selected = daemon.in_folder(&name);
    // A folder that has failed cannot list its locks, and must still be removable.
    let locks = queries::count_own_locks(&selected).await.unwrap_or_default();
    let hinted = program::select(Some(name.clone()));
    let last_copies = last_copies::warn(&selected, ui).await;
    program::select(hinted);
    // Scripts have always removed folders without `--yes`.
    if ui.input.is_terminal && last_copies.is_some_and(|it| it.total > 0) {
        confirm(ui, yes, "Stop syncing this folder?")?;
    }
    let folder = folders::remove(daemon, name).await?;
    let name = &folder.name;
    show(ui, &folder, || {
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

fn show(ui: &mut Ui<'_>, folder: &v1::Folder, text: impl FnOnce() -> String) -> Result<(), Stop> {
    #[derive(Serialize)]
    struct ChangedFolderJson {
        schema: &'static str,
        folder: FolderJson,
    }
    let (schema, folder) = ("p2psync.folder/1", folder.into());
    ui.answer(&ChangedFolderJson { schema, folder }, text)
}

async fn share(daemon: &Daemon, ui: &mut Ui<'_>, request: v1::ShareFolderRequest) -> Result<(), Stop> {
    let name = request.name.to_ascii_lowercase();
    let selected = daemon.in_folder(&name);
    recorded::before_sharing(&selected, ui).await?;
    let shared = folders::call(daemon, CHANGE_TIMEOUT, async |mut client| {
        client.share_folder(request).await
    })
    .await?;
    recorded::warn(&selected, ui).await;
    let (role, device) = (role(shared.role()), shared.device.unwrap_or_default());
    let json = serde_json::json!({
        "schema": "p2psync.folder-share/1",
        "folder": name,
        "device": { "id": device.id, "name": device.name },
        "role": role,
    });
    ui.answer(&json, || {
        format!(
            "Offered {name} to {} ({}) as {}\nTo accept, run there: syncctl folder accept {name} --path DIR",
            escape(device.name.as_bytes()),
            short(&device.id),
            role.unwrap_or_default()
        )
    })
}

async fn list(daemon: &Daemon, ui: &mut Ui<'_>) -> Result<(), Stop> {
    let list = folders::fetch(daemon, false).await?;
    let problems = folders::problem_counts(daemon, ui, &list).await;
    ui.answer(&FoldersJson::from(&list), || render(&list, &problems))
}
