//! Requests to the daemon that several commands make.

use p2p_sync_proto::v1::overview_service_client::OverviewServiceClient;
use p2p_sync_proto::v1::selection_service_client::SelectionServiceClient;
use p2p_sync_proto::v1::web_service_client::WebServiceClient;
use p2p_sync_proto::{FOLDER_METADATA, findings, v1};

use crate::client::{Channel, Locks, MAX_RESPONSE, Vaults};
use crate::exit::{Exit, Failure};
use crate::output::Stop;
use crate::{CALL_TIMEOUT, Client, Session};

/// Asks for the status.
pub(crate) async fn status(session: &Session<'_>) -> Result<v1::Status, Failure> {
    let call = async |mut client: crate::Client| client.get_status(v1::GetStatusRequest {}).await;
    let response = session.call(CALL_TIMEOUT, call).await?;
    response
        .status
        .ok_or_else(|| Failure::new(Exit::Protocol, "EMPTY_STATUS", "The daemon sent an empty status"))
}

/// Asks for the folder's vault on this device.
pub(crate) async fn vault(session: &Session<'_>) -> Result<Option<v1::Vault>, Failure> {
    let call = async |channel: Channel| Vaults::new(channel).get_vault(v1::GetVaultRequest {}).await;
    Ok(session.call_on(CALL_TIMEOUT, call).await?.vault)
}

/// Asks for the overview of a named folder, or of the selected one.
pub(crate) async fn overview(
    session: &Session<'_>,
    folder: Option<&str>,
) -> Result<v1::GetOverviewResponse, Failure> {
    let mut request = tonic::Request::new(v1::GetOverviewRequest {});
    let Some(name) = folder.and_then(|name| name.parse().ok()) else {
        let call = async |channel: Channel| OverviewServiceClient::new(channel).get_overview(request).await;
        return session.call_on(CALL_TIMEOUT, call).await;
    };
    request.metadata_mut().insert(FOLDER_METADATA, name);
    let call = async {
        let mut client = OverviewServiceClient::new(session.device_channel().await?);
        Ok(client.get_overview(request).await?.into_inner())
    };
    session.in_time(CALL_TIMEOUT, call).await
}

/// Returns the findings in a status, for a folder whose overview is unavailable.
pub(crate) fn findings_in(status: &v1::Status) -> Vec<v1::Finding> {
    let mut all: Vec<_> = status.warnings.iter().map(findings::of_warning).collect();
    findings::sort(&mut all);
    all
}

/// Returns the number of each folder's problems. A failed folder, which may not answer, is not asked.
pub(crate) async fn problem_counts(session: &Session<'_>, list: &v1::ListFoldersResponse) -> Vec<u64> {
    let mut counts = Vec::new();
    for folder in list.folders.iter().filter(|_| !session.out.json) {
        let status = folder.status.clone().unwrap_or_default();
        let all = match status.folder.as_ref().map(v1::FolderStatus::state) {
            Some(v1::FolderState::Failed) => Vec::new(),
            _ => overview(session, Some(&folder.name))
                .await
                .map_or_else(|_| findings_in(&status), |it| it.findings),
        };
        counts.push(findings::Kind::Problem.count(&all));
    }
    counts
}

/// Asks for the web UI's fixed address.
pub(crate) async fn web_access(session: &Session<'_>) -> Result<v1::WebAccess, Failure> {
    let call = async {
        let mut client = WebServiceClient::new(session.device_channel().await?);
        let response = client.get_web_access(v1::GetWebAccessRequest {}).await?;
        Ok(response.into_inner().access.unwrap_or_default())
    };
    session.in_time(CALL_TIMEOUT, call).await
}

/// Asks for all devices.
pub(crate) async fn peers(session: &Session<'_>) -> Result<Vec<v1::Peer>, Failure> {
    Ok(peers_and_relays(session).await?.peers)
}

pub(crate) async fn peers_and_relays(session: &Session<'_>) -> Result<v1::ListPeersResponse, Failure> {
    let call = async |mut client: Client| client.list_peers(v1::ListPeersRequest {}).await;
    session.call(CALL_TIMEOUT, call).await
}

pub(crate) async fn voters(session: &Session<'_>) -> Result<v1::ListVotersResponse, Failure> {
    let call = async |channel: Channel| Locks::new(channel).list_voters(v1::ListVotersRequest {}).await;
    session.call_on(CALL_TIMEOUT, call).await
}

/// Makes `devices` the voters; with `None`, the group chooses them automatically.
pub(crate) async fn set_voters(
    session: &Session<'_>,
    devices: Option<Vec<String>>,
    force: bool,
) -> Result<v1::ListVotersResponse, Failure> {
    /// What the daemon may take: it asks the new voters, and then those before.
    const SET_TIMEOUT: std::time::Duration = std::time::Duration::from_secs(35);
    let automatic = devices.is_none();
    let request = v1::SetVotersRequest {
        devices: devices.unwrap_or_default(),
        force,
        automatic,
    };
    let call = async |channel: Channel| Locks::new(channel).set_voters(request).await;
    let result = session.call_on(SET_TIMEOUT, call).await;
    let response = result.map_err(|failure| match failure.reason == p2p_sync_proto::reason::NO_QUORUM {
        true => failure.hint(
            "start a majority of the present voters: syncctl voters list\nif they are lost, repeat this command with --force",
        ),
        false => failure,
    })?;
    Ok(response.voters.unwrap_or_default())
}

/// Returns those of these devices that are voters and will not be replaced automatically; none if that is unknown.
pub(crate) async fn voters_among(session: &Session<'_>, devices: &[v1::Device]) -> Vec<v1::Device> {
    let known = voters(session).await.unwrap_or_default();
    let mut remaining = known.voters.iter().filter(|voter| !voter.removed);
    if remaining.clone().count() > known.voters.len() / 2 && remaining.all(|voter| voter.reachable) {
        return Vec::new();
    }
    let voters = known.voters.into_iter().filter_map(|voter| voter.device);
    let is_named = |voter: &v1::Device| devices.iter().any(|device| device.id == voter.id);
    voters.filter(is_named).collect()
}

pub(crate) async fn locks(session: &Session<'_>) -> Result<v1::ListLocksResponse, Stop> {
    let call = async |channel: Channel| {
        Locks::new(channel)
            .max_decoding_message_size(MAX_RESPONSE)
            .list_locks(v1::ListLocksRequest {})
            .await
    };
    Ok(session.call_on(CALL_TIMEOUT, call).await?)
}

/// Returns the number of locks that this device holds.
pub(crate) async fn count_own_locks(session: &Session<'_>) -> Result<u64, Stop> {
    let all = locks(session).await?;
    Ok(all.locks.iter().filter(|lock| lock.mine).count() as u64)
}

/// Starts or ends opt-in mode; returns whether that was a change.
pub(crate) async fn set_opt_in(session: &Session<'_>, opt_in: bool) -> Result<bool, Failure> {
    let call = async |channel: Channel| {
        let mut client = SelectionServiceClient::new(channel);
        client.set_opt_in(v1::SetOptInRequest { opt_in }).await
    };
    Ok(session.call_on(CALL_TIMEOUT, call).await?.changed)
}
