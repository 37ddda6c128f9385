//! The calls to the device that only the web UI makes.

use std::collections::BTreeMap;

use std::sync::Arc;

use p2p_sync_daemon_web::{Configuration, DeviceInfo, Ending, FolderSource, FolderUi, OfferInfo, Resumed};
use p2p_sync_proto::v1;
use p2p_sync_proto::v1::device_pause_service_server::DevicePauseServiceServer;
use p2p_sync_proto::v1::eject_service_server::EjectServiceServer;
use p2p_sync_proto::v1::folder_service_server::FolderServiceServer;
use p2p_sync_proto::v1::recovery_reuse_service_server::RecoveryReuseServiceServer;
use p2p_sync_proto::v1::vault_recovery_service_server::VaultRecoveryServiceServer;
use tonic::service::Routes;

use super::rpc::{FolderRpcs, MODES, addition};
use super::{locked, plan};
use crate::config::folders::{check_name, name_for};
use crate::config::{Scope, form_fields};
use p2p_sync_daemon_network::{Reach, is_relayed};
use p2p_sync_daemon_support::address::host_port;

fn last_mode(state_dir: &std::path::Path) -> v1::FolderMode {
    let last = plan::last_mode(state_dir);
    let known = MODES.iter().find(|(mode, _)| Some(*mode) == last);
    known.map_or(v1::FolderMode::Unspecified, |(_, mode)| *mode)
}

#[tonic::async_trait]
impl FolderSource for FolderRpcs {
    fn routes(&self) -> Routes {
        Routes::new(FolderServiceServer::new(self.clone()))
            .add_service(DevicePauseServiceServer::new(self.clone()))
            .add_service(VaultRecoveryServiceServer::new(self.clone()))
            .add_service(RecoveryReuseServiceServer::new(self.clone()))
            .add_service(EjectServiceServer::new(self.clone()))
    }

    fn fields(&self) -> Vec<p2p_sync_daemon_web::Field> {
        form_fields()
    }

    fn settings(&self, name: &str) -> Result<BTreeMap<String, String>, tonic::Status> {
        Ok(self.device()?.editable_settings(name)?)
    }

    async fn edit_settings(
        &self,
        name: &str,
        changes: tonic::Request<BTreeMap<String, String>>,
        may_prune: bool,
    ) -> Result<(), tonic::Status> {
        crate::control::require_own_user(&changes, "change a folder's mode, retention or addresses")?;
        let (device, name) = (self.device()?, name.to_owned());
        super::rpc::detached(
            async move { device.edit_settings(&name, changes.into_inner(), may_prune).await },
        )
        .await
    }

    async fn device_settings(&self) -> Result<(BTreeMap<String, String>, v1::WebAccess), tonic::Status> {
        let device = self.device()?;
        let values = locked(&device.overridden).editable(Scope::Device);
        Ok((values, device.web_access.describe().await))
    }

    async fn edit_device(
        &self,
        changes: tonic::Request<BTreeMap<String, String>>,
        password: Option<String>,
    ) -> Result<(), tonic::Status> {
        crate::control::require_own_user(
            &changes,
            "change the device's name, network settings or remote access",
        )?;
        let device = self.device()?;
        super::rpc::detached(async move { device.edit_device(changes.into_inner(), password).await }).await
    }

    fn configuration(&self, request: tonic::Request<()>) -> Result<Configuration, tonic::Status> {
        // Hooks may contain secrets.
        crate::control::require_own_user(&request, "read the configuration")?;
        Ok(self.device()?.configuration())
    }

    fn messages(&self, request: tonic::Request<()>) -> Result<Vec<String>, tonic::Status> {
        crate::control::require_own_user(&request, "read the diagnostic messages")?;
        Ok(self
            .device()?
            .program
            .as_ref()
            .map(|it| it.log.recent())
            .unwrap_or_default())
    }

    async fn end(&self, request: tonic::Request<Ending>) -> Result<(), tonic::Status> {
        crate::control::require_own_user(&request, "restart or stop p2p-sync")?;
        Ok(self.device()?.end(request.into_inner()).await?)
    }

    async fn refill(&self, name: tonic::Request<String>) -> Result<(), tonic::Status> {
        crate::control::require_own_user(&name, "download a folder again")?;
        let (device, name) = (self.device()?, name.into_inner());
        super::rpc::detached(async move { device.refill(&name).await }).await
    }

    async fn adopt(&self, request: tonic::Request<v1::MoveFolderRequest>) -> Result<(), tonic::Status> {
        crate::control::require_own_user(&request, "move folders")?;
        let (device, request) = (self.device()?, request.into_inner());
        let to = super::rpc::path_of(request.path);
        super::rpc::detached(async move { device.adopt(&request.name, &to).await }).await
    }

    fn missing_at(&self, path: tonic::Request<Vec<u8>>) -> Result<Option<Resumed>, tonic::Status> {
        crate::control::require_own_user(&path, "add folders")?;
        let (device, path) = (self.device()?, super::rpc::path_of(path.into_inner()));
        tokio::task::block_in_place(|| {
            let missing = device.missing_at(&path)?;
            Ok(missing.map(|it| (last_mode(&it.state_dir), it.members)))
        })
    }

    fn defaults(&self) -> Result<BTreeMap<String, String>, tonic::Status> {
        Ok(self.device()?.defaults()?)
    }

    async fn edit_defaults(
        &self,
        changes: tonic::Request<BTreeMap<String, String>>,
    ) -> Result<(), tonic::Status> {
        crate::control::require_own_user(&changes, "change the defaults for new folders")?;
        Ok(self.device()?.edit_defaults(changes.into_inner()).await?)
    }

    async fn add_ignoring(
        &self,
        request: tonic::Request<v1::AddFolderRequest>,
        patterns: Vec<String>,
        if_missing: p2p_sync_daemon_web::IfMissing,
        phrase: Option<[u8; 32]>,
    ) -> Result<(v1::Folder, Option<Vec<String>>), tonic::Status> {
        crate::control::require_own_user(&request, "add folders")?;
        let mut addition = addition(request.into_inner())?;
        addition.ignore = patterns;
        addition.if_missing = if_missing;
        let also_opens = phrase
            .map(|it| self.reuse_phrase(&mut addition, &it))
            .transpose()?;
        Ok((self.add(addition).await?.folder.unwrap_or_default(), also_opens))
    }

    fn resumed_mode(
        &self,
        request: tonic::Request<v1::AddFolderRequest>,
    ) -> Result<Option<Resumed>, tonic::Status> {
        crate::control::require_own_user(&request, "add folders")?;
        let (device, addition) = (self.device()?, addition(request.into_inner())?);
        tokio::task::block_in_place(|| {
            Ok(device.resumed_state(&addition)?.map(|state| {
                let registry = locked(&device.registry);
                let removed = registry
                    .contents()
                    .removed
                    .iter()
                    .rfind(|it| it.state_dir == state);
                (
                    last_mode(&state),
                    removed.map(|it| it.members.clone()).unwrap_or_default(),
                )
            }))
        })
    }

    fn name_for(&self, label: &str) -> Result<String, tonic::Status> {
        if label.is_empty() || check_name(label).is_ok() {
            return Ok(label.to_owned());
        }
        let device = self.device()?;
        Ok(plan::unique(&name_for(label), |name| device.folder(name).is_ok()))
    }

    async fn offer(
        &self,
        request: v1::ShareFolderRequest,
    ) -> Result<(v1::ShareFolderResponse, bool), tonic::Status> {
        self.share(request, true).await
    }

    fn defer_join(&self, name: &str, ticket: &str) -> Result<bool, tonic::Status> {
        let device = self.device()?;
        Ok(device.defer_join(&*device.folder(name)?, ticket)?)
    }

    fn public_addresses(&self, name: &str) -> Result<Vec<String>, tonic::Status> {
        let status = self.device()?.folder(name)?.last_status();
        Ok(public(&status.to_proto().listen_addresses))
    }

    fn set_nickname(&self, device: &str, nickname: &str) -> Result<(), tonic::Status> {
        Ok(self.device()?.change_registry(|contents| {
            contents.nicknames.insert(device.to_owned(), nickname.to_owned());
            contents.nicknames.retain(|_, it| !it.is_empty());
        })?)
    }

    fn check_limit(&self, rule: &str) -> Result<(), String> {
        p2p_sync_daemon_transfer::bandwidth::Rule::parse(rule).map(drop)
    }

    fn info(&self) -> Option<DeviceInfo> {
        let device = self.device.upgrade()?;
        let folders = device.folders().into_iter();
        let stored = locked(&device.registry).contents().clone();
        let keys = |test: fn(&&super::registry::SentOffer) -> bool| {
            stored
                .sent
                .iter()
                .filter(test)
                .map(|it| it.invite.clone())
                .collect()
        };
        Some(DeviceInfo {
            queued: keys(|it| it.queued.is_some()),
            declined: keys(|it| it.is_declined),
            offered_to: device
                .recipients()
                .into_iter()
                .map(|(offer, name)| {
                    (
                        offer.invite,
                        v1::Device {
                            id: offer.device,
                            name,
                            ..v1::Device::default()
                        },
                    )
                })
                .collect(),
            offers: stored
                .offers
                .into_iter()
                .map(|it| {
                    let accepted = folders
                        .clone()
                        .find(|folder| Some(folder.plan.state_dir()) == it.accepted.as_deref());
                    (
                        it.name,
                        OfferInfo {
                            label: it.label,
                            role: it.role,
                            accepted: accepted.map(|folder| folder.plan.name.clone()),
                            failure: it.failure,
                        },
                    )
                })
                .collect(),
            nicknames: stored.nicknames,
            withdrawn: folders
                .clone()
                .filter_map(|it| {
                    Some((
                        it.plan.name.clone(),
                        stored.withdrawn.get(it.plan.state_dir())?.clone(),
                    ))
                })
                .collect(),
            removed: stored
                .removed
                .into_iter()
                .map(|it| (it.label, it.members.into_keys().collect()))
                .collect(),
            retention: folders
                .clone()
                .map(|it| (it.plan.name.clone(), it.settings.borrow().retention().keep))
                .collect(),
            last_known: folders
                .clone()
                .filter_map(|it| Some((it.plan.name.clone(), locked(&it.last_known).clone()?)))
                .collect(),
            labels: folders
                .map(|it| (it.plan.name.clone(), it.plan.label().to_owned()))
                .collect(),
            theme: locked(&device.overridden).theme.clone(),
            id: device.hosts.id.to_hex(),
            started_at: Some(device.started_at),
        })
    }

    fn folder_ui(&self, name: &str) -> Option<Arc<FolderUi>> {
        Some(self.device.upgrade()?.folder(name).ok()?.current()?.served.ui)
    }
}

/// Returns the direct addresses on the Internet. IPv6 ones are left out, since most routers block connections to them.
fn public(addresses: &[String]) -> Vec<String> {
    let parsed = addresses.iter().filter_map(|text| text.parse().ok());
    let public = parsed.filter(|it| !is_relayed(it) && Reach::of(it) == Some(Reach::Public));
    public.map(|it| host_port(&it)).collect()
}

#[cfg(test)]
mod tests {
    #[test]
    fn only_a_direct_public_ipv4_address_counts_as_reachable() {
        let peer = libp2p::PeerId::random();
        let hosts = [
            "ip4/192.168.1.20",
            "ip4/100.101.2.3",
            "ip6/2001:db8::7",
            "ip4/203.0.113.5",
        ];
        let mut addresses = hosts.map(|host| format!("/{host}/tcp/7/p2p/{peer}")).to_vec();
        addresses.push(format!("/ip4/203.0.113.9/tcp/1/p2p/{peer}/p2p-circuit"));
        assert_eq!(super::public(&addresses), ["203.0.113.5:7"]);
    }
}
