//! Chooses one of a daemon's folders, and names it in every request.

use std::ffi::OsStr;
use std::path::Path;
use std::time::Duration;

use p2p_sync_platform::ext::OsStrExt as _;
use p2p_sync_proto::{FOLDER_METADATA, reason, v1};
use tonic::metadata::AsciiMetadataValue;
use tonic::service::Interceptor;
use tonic::service::interceptor::InterceptedService;
use tonic::{Request, Status, transport};

use super::{Folders, time_is_up};
use crate::exit::{Exit, Failure};
use crate::text::escape;

/// A connection to the daemon on which calls go to the selected folder.
pub(crate) type Channel = InterceptedService<transport::Channel, Selection>;

/// The name of a folder; `None` leaves the choice to the socket.
#[derive(Debug, Clone)]
pub(crate) struct Selection(Option<AsciiMetadataValue>);

impl Interceptor for Selection {
    fn call(&mut self, mut request: Request<()>) -> Result<Request<()>, Status> {
        if let Some(name) = &self.0 {
            request.metadata_mut().insert(FOLDER_METADATA, name.clone());
        }
        Ok(request)
    }
}

/// What a command does if nothing selects one of several folders.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Ambiguity {
    /// It fails and lists them.
    Fail,
    /// It reads the default folder, if there is one.
    UseDefault,
    /// It shows all folders. The connection fails as with `Fail`, also if there is no folder.
    List,
    /// It acts on all folders. The connection fails as with `Fail`, also beside `./sync_folder`.
    All,
}

pub(super) fn unselected(connection: &transport::Channel) -> Channel {
    InterceptedService::new(connection.clone(), Selection(None))
}

pub(super) fn select(connection: &transport::Channel, folder: &v1::Folder) -> Result<Channel, Failure> {
    let invalid = |_| {
        Failure::new(
            Exit::Protocol,
            "BAD_FOLDER",
            "The daemon sent an invalid folder name",
        )
    };
    let name = folder.name.parse().map_err(invalid)?;
    Ok(InterceptedService::new(connection.clone(), Selection(Some(name))))
}

pub(super) fn path_of(folder: &v1::Folder) -> &Path {
    Path::new(OsStr::from_bytes(&folder.path))
}

pub(super) async fn list(
    connection: &transport::Channel,
    timeout: Duration,
) -> Result<v1::ListFoldersResponse, Failure> {
    let mut client = Folders::new(unselected(connection));
    let call = client.list_folders(v1::ListFoldersRequest { without_status: true });
    let list = tokio::time::timeout(timeout, call).await;
    Ok(list.map_err(|_| time_is_up(timeout))??.into_inner())
}

/// Selects a folder when the command line names none.
pub(super) fn default(
    connection: &transport::Channel,
    list: &v1::ListFoldersResponse,
    ambiguity: Ambiguity,
) -> Result<Channel, Failure> {
    let default = list.folders.iter().find(|folder| folder.is_default);
    let is_clear = list.is_folder_socket || list.folders.len() == 1 || ambiguity == Ambiguity::UseDefault;
    match default {
        Some(folder) if is_clear => select(connection, folder),
        None if list.folders.is_empty() && ambiguity != Ambiguity::List => Err(Failure::new(
            Exit::NoInput,
            reason::NO_SUCH_FOLDER,
            "The daemon syncs no folder",
        )
        .hint("add one: syncctl folder add PATH")),
        _ => {
            let text = "The daemon syncs several folders; choose one with --folder, or run this inside it";
            Err(Failure::new(Exit::Usage, reason::FOLDER_AMBIGUOUS, text).hint(choices(list)))
        }
    }
}

pub(super) fn unknown(name: &str, list: &v1::ListFoldersResponse) -> Failure {
    let text = format!("There is no folder named {name}");
    let hint = Some(choices(list)).filter(|choices| !choices.is_empty());
    Failure::new(Exit::NoInput, reason::NO_SUCH_FOLDER, text)
        .hint(hint.unwrap_or_else(|| "add one: syncctl folder add PATH".to_owned()))
}

fn choices(list: &v1::ListFoldersResponse) -> String {
    let line = |folder: &v1::Folder| {
        format!(
            "--folder {} for {}",
            escape(folder.name.as_bytes()),
            escape(&folder.path)
        )
    };
    list.folders.iter().map(line).collect::<Vec<_>>().join("\n")
}
