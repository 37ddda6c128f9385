//! Lists a folder's members.

use std::collections::BTreeMap;

use p2p_sync_proto::v1;
use tonic::Status;

use super::{Folders, Site, empty};

/// Lists current and former members.
pub(crate) async fn members(site: &Site) -> Result<Vec<v1::Member>, Status> {
    let listed = site.rpcs.member().list_members(empty()).await?;
    Ok(listed.into_inner().members)
}

/// Names former members, whom the history knows only by a short id.
pub(crate) async fn name_former(site: &Site, mut devices: Vec<&mut v1::Device>) {
    devices.retain(|device| device.name.is_empty() && !device.id.is_empty());
    if devices.is_empty() {
        return;
    }
    let members = members(site).await.unwrap_or_default();
    for device in devices {
        if let Some(known) = members
            .iter()
            .flat_map(|it| &it.device)
            .find(|it| it.id.starts_with(&device.id))
        {
            device.name.clone_from(&known.name);
        }
    }
}

/// Returns the other members of a folder by id, without waiting for it.
pub(crate) fn peers_by_id(folders: &Folders, folder: &v1::Folder) -> BTreeMap<String, v1::Peer> {
    let peers = folders.site(&folder.name).map(|site| site.peers());
    let peers = peers.into_iter().flatten();
    peers
        .filter(|peer| peer.role() != v1::Role::Unspecified && peer.state() != v1::PeerState::ThisDevice)
        .filter_map(|peer| Some((peer.device.as_ref()?.id.clone(), peer)))
        .collect()
}

pub(crate) fn other_devices(site: &Site) -> Vec<v1::Device> {
    let peers = site.peers().into_iter();
    peers
        .filter(|peer| peer.health.is_some())
        .filter_map(|peer| peer.device)
        .collect()
}
