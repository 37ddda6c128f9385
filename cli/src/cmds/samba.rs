//! `syncctl samba` and `unlock --outdated`.

use std::ffi::OsString;

use p2p_sync_platform::users::{user_id, user_name};
use p2p_sync_proto::v1;
use p2p_sync_proto::v1::outdated_service_client::OutdatedServiceClient;
use p2p_sync_proto::words::counted;
use serde::Serialize;

use crate::args::SambaCommand;
use crate::exit::{Exit, Failure};
use crate::output::Stop;
use crate::{CALL_TIMEOUT, Session, place, samba};

#[derive(Debug, Serialize)]
struct Json<'a> {
    schema: &'static str,
    name: &'a str,
    definition: &'a str,
}

#[derive(Debug, Serialize)]
struct UnlockedJson {
    schema: &'static str,
    count: u64,
}

pub(crate) async fn unlock_outdated(session: &mut Session<'_>, typed: &OsString) -> Result<(), Stop> {
    let request = v1::UnlockOutdatedRequest {
        path: place::of(session, typed).await?,
    };
    let call = async |channel| OutdatedServiceClient::new(channel).unlock_outdated(request).await;
    let count = session.call_on(CALL_TIMEOUT, call).await?.count;
    if count == 0 {
        let failure = Failure::new(
            Exit::No,
            "NOT_OUTDATED",
            "No outdated file is read-only at this path",
        );
        return Err(failure
            .hint("list such files, and locks: syncctl status; syncctl locks")
            .into());
    }
    let json = UnlockedJson {
        schema: "p2psync.unlock-outdated/1",
        count,
    };
    let files = counted(count, "outdated file", "outdated files");
    session.out.answer(&json, || {
        format!("Unlocked {files}; a save will conflict with the newer version")
    })
}

pub(crate) async fn run(session: &mut Session<'_>, command: SambaCommand) -> Result<(), Stop> {
    match command {
        SambaCommand::Config { name } => config(session, name).await,
        SambaCommand::Run if user_id() == 0 => samba::bridge::run(session).await,
        SambaCommand::Run => {
            let failure = Failure::new(
                Exit::NoPerm,
                "NEEDS_ROOT",
                "Only root can list Samba's open files",
            );
            Err(failure
                .hint("start the service: sudo systemctl enable --now p2p-sync-samba")
                .into())
        }
    }
}

async fn config(session: &mut Session<'_>, name: Option<String>) -> Result<(), Stop> {
    let status = samba::status(session).await?;
    let user = user_name(status.uid).filter(|_| status.uid != 0).ok_or_else(|| {
        let message = "SMB clients act as the daemon's user, which must have a name and must not be root";
        Failure::new(Exit::No, "SAMBA_OWNER", message)
            .hint("use the system service: sudo systemctl enable --now p2p-sync")
    })?;
    let path = str::from_utf8(&status.path)
        .ok()
        .filter(|path| is_literal(path))
        .ok_or_else(|| {
            let message =
                "smb.conf cannot express the folder's path; avoid %, \\, quotes and repeated spaces";
            Failure::new(Exit::Data, "SAMBA_SHARE", message)
        })?;
    let name = name
        .as_deref()
        .or_else(|| path.rsplit('/').next())
        .unwrap_or_default();
    let is_reserved =
        ["global", "globals", "homes", "printers", "ipc$"].contains(&name.to_lowercase().as_str());
    if is_reserved || !is_literal(name) || name.contains(|c| "[]/:|<>+=;,*?".contains(c)) {
        let failure = Failure::new(
            Exit::Usage,
            "SAMBA_SHARE",
            format!("{name:?} is not a valid share name"),
        );
        return Err(failure
            .hint("choose another: syncctl samba config --name projects")
            .into());
    }
    let definition = &samba::shares::definition(name, path, &user);
    let json = Json {
        schema: "p2psync.samba-config/1",
        name,
        definition,
    };
    session.out.answer(&json, || definition.clone())
}

/// Returns whether Samba reads a value as it is written.
fn is_literal(value: &str) -> bool {
    !value.split(' ').any(str::is_empty) && !value.contains(|c: char| c.is_control() || "%\\\"".contains(c))
}
