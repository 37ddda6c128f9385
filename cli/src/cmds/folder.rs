//! `syncctl folder`.

use std::path::Path;

use p2p_sync_proto::v1;
use serde::Serialize;

use crate::args::{FolderCommand, NewFolder};
use crate::client::Folders;
use crate::confirm::confirm;
use crate::folders::{self, CHANGE_TIMEOUT};
use crate::joining::join_at;
use crate::output::{Stop, counted, escape, prose, shell, short};
use crate::view::folder::{FolderJson, ListJson, mode_name, render};
use crate::view::role;
use crate::{CALL_TIMEOUT, Session, last_copies, queries, roles};

pub(crate) async fn run(session: &mut Session<'_>, command: Option<FolderCommand>) -> Result<(), Stop> {
    match command.unwrap_or(FolderCommand::List) {
        FolderCommand::List => list(session).await,
        FolderCommand::Add {
            directory,
            new,
            reuse_phrase,
        } => add(session, &directory, new, reuse_phrase).await,
        FolderCommand::Remove { name, yes } => {
            let selected = session.global.folder.replace(name.clone());
            // A folder that has failed cannot list its locks, and must still be removable.
            let locks = queries::count_own_locks(session).await.unwrap_or_default();
            let hinted = session.out.folder.replace(name.clone());
            let last_copies = last_copies::warn(session).await;
            session.out.folder = hinted;
            session.global.folder = selected;
            // Scripts have always removed folders without `--yes`.
            if session.input.is_terminal && last_copies.is_some_and(|it| it.total > 0) {
                confirm(session, yes, "Stop syncing this folder?")?;
            }
            let folder = folders::remove(session, name).await?;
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
        FolderCommand::Eject { name } => {
            let folder = folders::eject(session, name).await?;
            show(session, &folder, || {
                format!(
                    "Closed {}; its disk can be unmounted\n\
                     Sync resumes when the disk is mounted again, or with: syncctl --folder {} resume",
                    escape(&folder.path),
                    folder.name
                )
            })
        }
        FolderCommand::Move { name, directory } => {
            let path = folders::absolute(session, &directory);
            let request =
                async |mut client: Folders| client.move_folder(v1::MoveFolderRequest { name, path }).await;
            let folder = folders::call(session, CHANGE_TIMEOUT, request)
                .await?
                .folder
                .unwrap_or_default();
            show(session, &folder, || {
                format!("{} is now at {}", folder.name, escape(&folder.path))
            })
        }
        FolderCommand::Share { name, device, role } => {
            let role = roles::of_invite(role).into();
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
            let ticket = folders::call(session, CALL_TIMEOUT, request).await?.ticket;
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
            folders::call(session, CALL_TIMEOUT, request).await?;
            let json = serde_json::json!({ "schema": "p2psync.folder-decline/1", "offer": offer });
            session
                .out
                .answer(&json, || format!("Declined {}", prose(&offer)))
        }
    }
}

async fn add(
    session: &mut Session<'_>,
    directory: &Path,
    new: NewFolder,
    reuse_phrase: bool,
) -> Result<(), Stop> {
    let phrase = reuse_phrase
        .then(|| crate::phrase::read_phrase(session))
        .transpose()?;
    let added = folders::add(session, directory, new, None, phrase).await?;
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

fn show(session: &mut Session<'_>, folder: &v1::Folder, text: impl FnOnce() -> String) -> Result<(), Stop> {
    #[derive(Serialize)]
    struct Json {
        schema: &'static str,
        folder: FolderJson,
    }
    let (schema, folder) = ("p2psync.folder/1", folder.into());
    session.out.answer(&Json { schema, folder }, text)
}

async fn share(session: &mut Session<'_>, request: v1::ShareFolderRequest) -> Result<(), Stop> {
    let name = request.name.to_ascii_lowercase();
    let selected = session.global.folder.replace(name.clone());
    crate::recorded::before_sharing(session).await?;
    session.global.folder = selected;
    let shared = folders::call(session, CHANGE_TIMEOUT, async |mut client| {
        client.share_folder(request).await
    })
    .await?;
    session.global.folder = Some(name.clone());
    crate::recorded::warn(session).await;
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

async fn list(session: &mut Session<'_>) -> Result<(), Stop> {
    let list = folders::fetch(session, false).await?;
    let problems = crate::queries::problem_counts(session, &list).await;
    session
        .out
        .answer(&ListJson::from(&list), || render(&list, &problems))
}
