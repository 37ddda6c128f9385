//! The other devices that the user has paused. To the engine, a paused device is offline.
//!
//! They are JSON beside the list of folders: `{"version": 1, "devices": {ID: END}}`, where `END` is in milliseconds since 1970,
//! or `null`.

use std::collections::BTreeMap;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, Weak};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use p2p_sync_core::ids::DeviceId;
use p2p_sync_folder::{clock, word_file};
use p2p_sync_proto::v1;
use p2p_sync_proto::v1::device_pause_service_server::DevicePauseService;
use serde::{Deserialize, Serialize};
use tokio::sync::watch;
use tonic::{Request, Response, Status};

use super::rpc::FolderRpcs;
use super::{Device, FolderError, locked, registry};
use crate::control::{other_device, pause_end};
use crate::daemon::DaemonError;
use crate::sync::api::{StatusSnapshot, other_members};
use crate::sync::health::PausedDevices;
use p2p_sync_daemon_network::unchecked_peer_of;

const VERSION: u64 = 1;
/// Timers stop while the machine sleeps, so a timed pause reads the clock this often.
const CLOCK_CHECK: Duration = Duration::from_mins(1);

#[derive(Serialize, Deserialize)]
struct Stored {
    version: u64,
    devices: BTreeMap<String, Option<u64>>,
}

#[derive(Debug)]
pub(super) struct Pauses {
    /// Locked during a change.
    file: Mutex<PathBuf>,
    pub(super) devices: watch::Sender<PausedDevices>,
}

impl Pauses {
    pub(super) fn open(registry: &Path) -> Result<Self, DaemonError> {
        let path = registry::sibling(registry, "paused");
        match read(&path) {
            Ok(devices) => Ok(Self {
                file: Mutex::new(path),
                devices: watch::Sender::new(devices),
            }),
            Err(source) => Err(DaemonError::Overrides { path, source }),
        }
    }
}

fn read(path: &Path) -> io::Result<PausedDevices> {
    let bytes = match std::fs::read(path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(PausedDevices::new()),
        read => read?,
    };
    let entry = |(id, end): (String, Option<u64>)| {
        Some((
            DeviceId::from_hex(&id).ok()?,
            end.map(|ms| UNIX_EPOCH + Duration::from_millis(ms)),
        ))
    };
    serde_json::from_slice::<Stored>(&bytes)
        .ok()
        .filter(|stored| stored.version == VERSION)
        .and_then(|stored| stored.devices.into_iter().map(entry).collect())
        .ok_or_else(|| {
            io::Error::other("it is damaged or from a newer release; to resume all devices, delete it")
        })
}

fn write(path: &Path, devices: &PausedDevices) -> io::Result<()> {
    let devices = devices
        .iter()
        .map(|(id, end)| (id.to_hex(), end.map(clock::wall_ms)))
        .collect();
    word_file::write(
        path,
        serde_json::to_vec_pretty(&Stored {
            version: VERSION,
            devices,
        })?,
    )
}

impl Device {
    /// Drops the pauses that are over, and passes the others to the network.
    pub(super) fn apply_pauses(&self) {
        let _changing = locked(&self.pauses.file);
        self.pauses.devices.send_modify(|devices| {
            devices.retain(|_, end| end.is_none_or(|end| SystemTime::now() < end));
            self.hosts
                .set_paused(devices.keys().filter_map(unchecked_peer_of).collect());
        });
    }

    fn store_pauses(&self, change: impl FnOnce(&mut PausedDevices)) -> Result<(), DaemonError> {
        let path = locked(&self.pauses.file);
        let mut devices = self.pauses.devices.borrow().clone();
        change(&mut devices);
        write(&path, &devices).map_err(|source| DaemonError::Overrides {
            path: path.clone(),
            source,
        })?;
        self.pauses.devices.send_replace(devices);
        Ok(())
    }
}

/// Ends the pause of a member that this folder loses, unless another folder has it. Nothing would show that pause any more.
pub(super) async fn end_with_membership(
    device: Weak<Device>,
    mut status: watch::Receiver<Arc<StatusSnapshot>>,
) {
    let may_have = |status: &StatusSnapshot, id: &DeviceId| {
        status.engine.group.is_none() || other_members(&status.engine).any(|peer| peer.device == *id)
    };
    let mut before = status.borrow_and_update().clone();
    while status.changed().await.is_ok()
        && let Some(device) = device.upgrade()
    {
        let paused: Vec<DeviceId> = device.pauses.devices.borrow().keys().copied().collect();
        let was_member = |id: &DeviceId| other_members(&before.engine).any(|peer| peer.device == *id);
        let now = status.borrow_and_update().clone();
        for id in paused
            .into_iter()
            .filter(|id| was_member(id) && !may_have(&now, id))
        {
            if !device
                .folders()
                .iter()
                .any(|folder| may_have(&folder.last_status(), &id))
            {
                if let Err(error) =
                    tokio::task::block_in_place(|| device.store_pauses(|all| all.retain(|it, _| *it != id)))
                {
                    tracing::warn!(%error, "Cannot end the pause of a former member");
                }
                device.apply_pauses();
            }
        }
        before = now;
    }
}

/// Ends timed pauses for as long as the device exists.
pub(super) async fn expire(device: Weak<Device>, mut devices: watch::Receiver<PausedDevices>) {
    loop {
        let end = devices.borrow_and_update().values().flatten().min().copied();
        let left = end
            .and_then(|end| end.duration_since(SystemTime::now()).ok())
            .unwrap_or_default();
        tokio::select! {
            changed = devices.changed() => if changed.is_err() { return },
            () = tokio::time::sleep(left.min(CLOCK_CHECK)), if end.is_some() => match device.upgrade() {
                Some(device) => device.apply_pauses(),
                None => return,
            },
        }
    }
}

#[tonic::async_trait]
impl DevicePauseService for FolderRpcs {
    async fn set_device_pause(
        &self,
        request: Request<v1::SetDevicePauseRequest>,
    ) -> Result<Response<v1::SetDevicePauseResponse>, Status> {
        let (device, request) = (self.device()?, request.into_inner());
        let until = request
            .duration
            .filter(|_| request.paused)
            .map(pause_end)
            .transpose()?;
        let statuses = futures::future::join_all(device.folders().iter().map(|folder| folder.status())).await;
        let members = statuses.iter().flat_map(|status| other_members(&status.engine));
        let (id, name) = other_device(
            &request.device,
            members.map(|peer| (peer.device, peer.name.clone())).collect(),
        )?;
        let change = |devices: &mut PausedDevices| {
            devices.remove(&id);
            devices.extend(request.paused.then_some((id, until)));
        };
        tokio::task::block_in_place(|| device.store_pauses(change)).map_err(FolderError::from)?;
        device.apply_pauses();
        Ok(Response::new(v1::SetDevicePauseResponse {
            device_id: id.to_hex(),
            name,
            until: until.map(Into::into),
        }))
    }
}
