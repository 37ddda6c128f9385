//! Requests to the daemon that several commands make.

use p2p_sync_proto::v1::overview_service_client::OverviewServiceClient;
use p2p_sync_proto::v1::progress_service_client::ProgressServiceClient;
use p2p_sync_proto::v1::samba_service_client::SambaServiceClient;
use p2p_sync_proto::v1::selection_service_client::SelectionServiceClient;
use p2p_sync_proto::v1::web_service_client::WebServiceClient;
use p2p_sync_proto::{FOLDER_METADATA, findings, v1};

use crate::client::{CALL_TIMEOUT, Channel, Client, Daemon, Locks, MAX_RESPONSE, Vaults};
use crate::exit::{Exit, Failure, Stop};
use crate::text::program::SYNCCTL;

/// Asks for the status.
pub(crate) async fn status(daemon: &Daemon) -> Result<v1::Status, Failure> {
    let call = async |mut client: Client| client.get_status(v1::GetStatusRequest {}).await;
    let response = daemon.call(CALL_TIMEOUT, call).await?;
    response
        .status
        .ok_or_else(|| Failure::new(Exit::Protocol, "EMPTY_STATUS", "The daemon sent an empty status"))
}

/// Asks for the folder's vault on this device.
pub(crate) async fn vault(daemon: &Daemon) -> Result<Option<v1::Vault>, Failure> {
    let call = async |channel: Channel| Vaults::new(channel).get_vault(v1::GetVaultRequest {}).await;
    Ok(daemon.call_on(CALL_TIMEOUT, call).await?.vault)
}

/// Asks for the overview of a named folder, or of the selected one.
pub(crate) async fn overview(
    daemon: &Daemon,
    folder: Option<&str>,
) -> Result<v1::GetOverviewResponse, Failure> {
    let mut request = tonic::Request::new(v1::GetOverviewRequest {});
    let Some(name) = folder.and_then(|name| name.parse().ok()) else {
        let call = async |channel: Channel| OverviewServiceClient::new(channel).get_overview(request).await;
        return daemon.call_on(CALL_TIMEOUT, call).await;
    };
    request.metadata_mut().insert(FOLDER_METADATA, name);
    let call = async {
        let mut client = OverviewServiceClient::new(daemon.device_channel().await?);
        Ok(client.get_overview(request).await?.into_inner())
    };
    daemon.in_time(CALL_TIMEOUT, call).await
}

/// Returns the findings in a status, for a folder whose overview is unavailable.
pub(crate) fn findings_in(status: &v1::Status) -> Vec<v1::Finding> {
    let mut all: Vec<_> = status.warnings.iter().map(findings::of_warning).collect();
    findings::sort(&mut all);
    all
}

/// Asks for the web UI's fixed address.
pub(crate) async fn web_access(daemon: &Daemon) -> Result<v1::WebAccess, Failure> {
    let call = async {
        let mut client = WebServiceClient::new(daemon.device_channel().await?);
        let response = client.get_web_access(v1::GetWebAccessRequest {}).await?;
        Ok(response.into_inner().access.unwrap_or_default())
    };
    daemon.in_time(CALL_TIMEOUT, call).await
}

/// Asks for all devices.
pub(crate) async fn peers(daemon: &Daemon) -> Result<Vec<v1::Peer>, Failure> {
    Ok(peers_and_relays(daemon).await?.peers)
}

pub(crate) async fn peers_and_relays(daemon: &Daemon) -> Result<v1::ListPeersResponse, Failure> {
    let call = async |mut client: Client| client.list_peers(v1::ListPeersRequest {}).await;
    daemon.call(CALL_TIMEOUT, call).await
}

pub(crate) async fn voters(daemon: &Daemon) -> Result<v1::ListVotersResponse, Failure> {
    let call = async |channel: Channel| Locks::new(channel).list_voters(v1::ListVotersRequest {}).await;
    daemon.call_on(CALL_TIMEOUT, call).await
}

/// Makes `devices` the voters; with `None`, the group chooses them automatically.
pub(crate) async fn set_voters(
    daemon: &Daemon,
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
    let result = daemon.call_on(SET_TIMEOUT, call).await;
    let response = result.map_err(|failure| match failure.reason == p2p_sync_proto::reason::NO_QUORUM {
        true => failure.hint(
            format!("start a majority of the present voters: {SYNCCTL} voters list\nif they are lost, repeat this command with --force"),
        ),
        false => failure,
    })?;
    Ok(response.voters.unwrap_or_default())
}

/// Returns those of these devices that are voters and will not be replaced automatically; none if that is unknown.
pub(crate) async fn voters_among(daemon: &Daemon, devices: &[v1::Device]) -> Vec<v1::Device> {
    let known = voters(daemon).await.unwrap_or_default();
    let mut remaining = known.voters.iter().filter(|voter| !voter.removed);
    if remaining.clone().count() > known.voters.len() / 2 && remaining.all(|voter| voter.reachable) {
        return Vec::new();
    }
    let voters = known.voters.into_iter().filter_map(|voter| voter.device);
    let is_named = |voter: &v1::Device| devices.iter().any(|device| device.id == voter.id);
    voters.filter(is_named).collect()
}

pub(crate) async fn locks(daemon: &Daemon) -> Result<v1::ListLocksResponse, Stop> {
    let call = async |channel: Channel| {
        Locks::new(channel)
            .max_decoding_message_size(MAX_RESPONSE)
            .list_locks(v1::ListLocksRequest {})
            .await
    };
    Ok(daemon.call_on(CALL_TIMEOUT, call).await?)
}

/// Returns the number of locks that this device holds.
pub(crate) async fn count_own_locks(daemon: &Daemon) -> Result<u64, Stop> {
    let all = locks(daemon).await?;
    Ok(all.locks.iter().filter(|lock| lock.mine).count() as u64)
}

/// Starts or ends opt-in mode; returns whether that was a change.
pub(crate) async fn set_opt_in(daemon: &Daemon, opt_in: bool) -> Result<bool, Failure> {
    let call = async |channel: Channel| {
        let mut client = SelectionServiceClient::new(channel);
        client.set_opt_in(v1::SetOptInRequest { opt_in }).await
    };
    Ok(daemon.call_on(CALL_TIMEOUT, call).await?.changed)
}

pub(crate) async fn progress(daemon: &Daemon) -> Result<v1::Progress, Failure> {
    let call = async |channel: Channel| {
        let mut client = ProgressServiceClient::new(channel);
        client.get_progress(v1::GetProgressRequest {}).await
    };
    let response = daemon.call_on(CALL_TIMEOUT, call).await?;
    Ok(response.progress.unwrap_or_default())
}

/// Subscribes to the progress.
pub(crate) async fn follow_progress(
    channel: Channel,
) -> Result<tonic::Streaming<v1::FollowProgressResponse>, Failure> {
    let mut client = ProgressServiceClient::new(channel);
    let response = client.follow_progress(v1::FollowProgressRequest {}).await?;
    Ok(response.into_inner())
}

pub(crate) async fn samba_status(daemon: &Daemon) -> Result<v1::GetSambaStatusResponse, Failure> {
    let call = async |channel| {
        SambaServiceClient::new(channel)
            .get_samba_status(v1::GetSambaStatusRequest {})
            .await
    };
    daemon.call_on(CALL_TIMEOUT, call).await
}
