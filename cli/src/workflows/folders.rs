//! Lists, adds and removes the daemon's folders.

use std::path::Path;
use std::time::Duration;

use p2p_sync_platform::ext::OsStrExt as _;
use p2p_sync_proto::socket_path::real_path;
use p2p_sync_proto::v1::eject_service_client::EjectServiceClient;
use p2p_sync_proto::v1::recovery_reuse_service_client::RecoveryReuseServiceClient;
use p2p_sync_proto::{findings, v1};

use crate::args::{Mode, NewFolder};
use crate::client::{self, CALL_TIMEOUT, Daemon, Folders, queries};
use crate::exit::Failure;
use crate::text::program::SYNCCTL;
use crate::text::prose;
use crate::ui::Ui;
use crate::workflows::lan;

/// Adding, moving and removing wait for a folder to start or stop.
pub(crate) const CHANGE_TIMEOUT: Duration = Duration::from_secs(60);

pub(crate) const fn mode_to_proto(mode: Mode) -> v1::FolderMode {
    match mode {
        Mode::SendReceive => v1::FolderMode::SendReceive,
        Mode::SendOnly => v1::FolderMode::SendOnly,
        Mode::ReceiveOnly => v1::FolderMode::ReceiveOnly,
    }
}

pub(crate) async fn call<T>(
    daemon: &Daemon,
    timeout: Duration,
    call: impl AsyncFnOnce(Folders) -> Result<tonic::Response<T>, tonic::Status>,
) -> Result<T, Failure> {
    let answer = async {
        Ok(call(Folders::new(daemon.device_channel().await?))
            .await?
            .into_inner())
    };
    daemon.in_time(timeout, answer).await.map_err(with_remedies)
}

/// The daemon puts the remedies on further lines.
pub(crate) fn with_remedies(mut failure: Failure) -> Failure {
    if let Some((first, remedies)) = failure.message.clone().split_once('\n') {
        failure.message = first.to_owned();
        failure.hint = Some(remedies.lines().map(prose).collect::<Vec<_>>().join("\n"));
    }
    failure
}

pub(crate) fn absolute(daemon: &Daemon, directory: &Path) -> Vec<u8> {
    let path = daemon.environment.current_dir.join(directory);
    real_path(&path).unwrap_or(path).as_os_str().as_bytes().to_vec()
}

/// Adds a folder. `join` is the ticket or device name with which it will join a group.
pub(crate) async fn add(
    daemon: &Daemon,
    ui: &mut Ui<'_>,
    directory: &Path,
    new: NewFolder,
    join: Option<&str>,
    phrase: Option<[u8; 32]>,
) -> Result<v1::AddFolderResponse, Failure> {
    let mode = new.mode.map_or(v1::FolderMode::Unspecified, mode_to_proto);
    let ticket = join.filter(|join| lan::lan_name(join).is_none());
    let request = v1::AddFolderRequest {
        path: absolute(daemon, directory),
        name: new.name.unwrap_or_default(),
        mode: mode.into(),
        ticket: ticket.unwrap_or_default().to_owned(),
        for_join: join.is_some(),
    };
    let added = match phrase {
        Some(secret) => add_with_phrase(daemon, ui, request, secret).await?,
        None => {
            call(daemon, CHANGE_TIMEOUT, async |mut client| {
                client.add_folder(request).await
            })
            .await?
        }
    };
    if added.has_stignore && !ui.json {
        ui.note(&format!(
            "The patterns of .stignore apply on this device; see: {SYNCCTL} ignore list"
        ));
    }
    for problem in &added.stignore_problems {
        ui.warn(&prose(problem));
    }
    Ok(added)
}

async fn add_with_phrase(
    daemon: &Daemon,
    ui: &mut Ui<'_>,
    folder: v1::AddFolderRequest,
    secret: [u8; 32],
) -> Result<v1::AddFolderResponse, Failure> {
    let request = v1::AddFolderWithPhraseRequest {
        folder: Some(folder),
        secret: secret.into(),
    };
    let answer = async {
        let mut client = RecoveryReuseServiceClient::new(daemon.device_channel().await?);
        Ok(client.add_folder_with_phrase(request).await?.into_inner())
    };
    let answer = daemon
        .in_time(CHANGE_TIMEOUT, answer)
        .await
        .map_err(with_remedies)?;
    if !ui.json {
        ui.note(&p2p_sync_proto::phrase::reuse_text(answer.also_opens));
    }
    Ok(answer.added.unwrap_or_default())
}

pub(crate) async fn remove(daemon: &Daemon, name: String) -> Result<v1::Folder, Failure> {
    let request = async |mut client: Folders| client.remove_folder(v1::RemoveFolderRequest { name }).await;
    Ok(call(daemon, CHANGE_TIMEOUT, request)
        .await?
        .folder
        .unwrap_or_default())
}

pub(crate) async fn eject(daemon: &Daemon, ui: &mut Ui<'_>, name: String) -> Result<v1::Folder, Failure> {
    let answer = async {
        let mut client = EjectServiceClient::new(daemon.device_channel().await?);
        let ejected = client.eject_folder(v1::EjectFolderRequest { name }).await?;
        Ok(ejected.into_inner())
    };
    let ejected = daemon.in_time(CHANGE_TIMEOUT, answer).await?;
    if ejected.may_have_unsent {
        ui.warn("The last changes may be only on this disk; they are sent when sync resumes");
    }
    Ok(ejected.folder.unwrap_or_default())
}

pub(crate) async fn fetch(daemon: &Daemon, without_status: bool) -> Result<v1::ListFoldersResponse, Failure> {
    let request = v1::ListFoldersRequest { without_status };
    call(daemon, CALL_TIMEOUT, async |mut client| {
        client.list_folders(request).await
    })
    .await
}

/// Returns all folders if the command line selects none of several, or the daemon has none.
pub(crate) async fn unselected(daemon: &Daemon) -> Result<Option<v1::ListFoldersResponse>, Failure> {
    match daemon
        .in_time(CALL_TIMEOUT, daemon.connect(client::Ambiguity::List))
        .await
    {
        Err(failure) if failure.reason == p2p_sync_proto::reason::FOLDER_AMBIGUOUS => {
            fetch(daemon, false).await.map(Some)
        }
        result => result.map(|_| None),
    }
}

/// Returns the number of each folder's problems. A failed folder, which may not answer, is not asked.
pub(crate) async fn problem_counts(daemon: &Daemon, ui: &Ui<'_>, list: &v1::ListFoldersResponse) -> Vec<u64> {
    let mut counts = Vec::new();
    for folder in list.folders.iter().filter(|_| !ui.json) {
        let status = folder.status.clone().unwrap_or_default();
        let all = match status.folder.as_ref().map(v1::FolderStatus::state) {
            Some(v1::FolderState::Failed) => Vec::new(),
            _ => queries::overview(daemon, Some(&folder.name))
                .await
                .map_or_else(|_| queries::findings_in(&status), |it| it.findings),
        };
        counts.push(findings::Kind::Problem.count(&all));
    }
    counts
}
