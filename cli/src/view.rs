//! Text and JSON representations shared by several commands.

pub(crate) mod folder;
pub(crate) mod join;
pub(crate) mod lock;
pub(crate) mod member;
pub(crate) mod policy;
pub(crate) mod progress;
pub(crate) mod reach;
pub(crate) mod vault;
pub(crate) mod version;

use p2p_sync_proto::findings::Code;
use p2p_sync_proto::v1;
pub(crate) use p2p_sync_proto::words::{device_text, folder_state, listed, role};
use serde::Serialize;

use crate::text::{JsonPath, or_null};
use crate::view::version::MergeJson;

/// `p2psync.status/1`.
#[derive(Debug, Serialize)]
pub(crate) struct StatusJson {
    schema: &'static str,
    version: String,
    device: DeviceJson,
    #[serde(serialize_with = "or_null_owned")]
    group: String,
    role: Option<&'static str>,
    started_at: Option<String>,
    folder: FolderStatusJson,
    peers: PeerCountsJson,
    listen_addresses: Vec<String>,
    events: u64,
    bytes_in: u64,
    bytes_out: u64,
    limits: Option<LimitsNowJson>,
    warnings: Vec<WarningJson>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    merges: Vec<MergeJson>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) vault: Option<serde_json::Value>,
}

/// The speeds in force.
#[derive(Debug, Serialize)]
struct LimitsNowJson {
    upload: Option<u64>,
    download: Option<u64>,
    of_devices: bool,
}

#[derive(Debug, Serialize)]
pub(crate) struct DeviceJson {
    #[serde(serialize_with = "or_null_owned")]
    id: String,
    name: String,
    #[serde(serialize_with = "or_null_owned")]
    peer_id: String,
    #[serde(serialize_with = "or_null_owned")]
    person: String,
}

#[derive(Debug, Serialize)]
struct FolderStatusJson {
    #[serde(flatten)]
    path: JsonPath,
    state: &'static str,
    files_total: u64,
    files_needed: u64,
    bytes_needed: u64,
    conflicts: u64,
    join_held: u64,
    deletions_held: u64,
    stuck: Vec<StuckJson>,
    stuck_total: u64,
    unread: u64,
    join: Option<JoinCountsJson>,
    rejected: u64,
    mass_changes: Vec<MassChangeJson>,
    applied_mass_changes: Vec<MassChangeJson>,
    left_out: Vec<JsonPath>,
    #[serde(skip_serializing_if = "Option::is_none")]
    paused_until: Option<String>,
    #[serde(serialize_with = "or_null_owned")]
    failure: String,
}

/// Many deletions and rewrites by one device.
#[derive(Debug, Serialize)]
struct MassChangeJson {
    device: String,
    count: u64,
    examples: Vec<JsonPath>,
    deletions: u64,
    rewrites: u64,
    held: u64,
    change: Option<u64>,
    time: Option<String>,
}

impl MassChangeJson {
    fn new(change: v1::MassChange) -> Self {
        Self {
            device: change.device.unwrap_or_default().id,
            count: change.count,
            examples: change.examples.iter().map(|path| JsonPath::new(path)).collect(),
            deletions: change.deletions,
            rewrites: change.rewrites,
            held: change.held,
            change: change.change,
            time: change.time.map(|time| time.to_string()),
        }
    }
}

#[derive(Debug, Serialize)]
struct StuckJson {
    #[serde(flatten)]
    path: JsonPath,
    reason: String,
}

/// What a joiner's files turned out to be.
#[derive(Debug, Serialize)]
pub(crate) struct JoinCountsJson {
    same: u64,
    old: u64,
    new: u64,
    differing: u64,
}

#[derive(Debug, Serialize)]
struct PeerCountsJson {
    connected: u32,
    total: u32,
}

#[derive(Debug, Serialize)]
struct WarningJson {
    code: String,
    message: String,
}

impl From<v1::Status> for StatusJson {
    fn from(status: v1::Status) -> Self {
        let role = role(status.role());
        let peers = status.peers.unwrap_or_default();
        Self {
            schema: "p2psync.status/1",
            version: status.version,
            device: status.device.unwrap_or_default().into(),
            group: status.group_id,
            role,
            started_at: status.started_at.map(|t| t.to_string()),
            folder: status.folder.unwrap_or_default().into(),
            peers: PeerCountsJson {
                connected: peers.connected,
                total: peers.total,
            },
            listen_addresses: status.listen_addresses,
            events: status.events,
            bytes_in: status.bytes_in,
            bytes_out: status.bytes_out,
            limits: status.limits.map(|limits| LimitsNowJson {
                upload: limits.upload,
                download: limits.download,
                of_devices: limits.of_devices,
            }),
            merges: status.merges.iter().map(MergeJson::of).collect(),
            vault: None,
            warnings: status
                .warnings
                .into_iter()
                .map(|w| WarningJson {
                    code: w.code,
                    message: w.message,
                })
                .collect(),
        }
    }
}

impl From<v1::Device> for DeviceJson {
    fn from(device: v1::Device) -> Self {
        Self {
            id: device.id,
            name: device.name,
            peer_id: device.peer_id,
            person: device.person,
        }
    }
}

impl From<v1::StuckPath> for StuckJson {
    fn from(stuck: v1::StuckPath) -> Self {
        Self {
            path: JsonPath::new(&stuck.path),
            reason: stuck.reason,
        }
    }
}

impl From<v1::JoinCounts> for JoinCountsJson {
    fn from(counts: v1::JoinCounts) -> Self {
        Self {
            same: counts.same,
            old: counts.old,
            new: counts.new,
            differing: counts.differing,
        }
    }
}

impl From<v1::FolderStatus> for FolderStatusJson {
    fn from(folder: v1::FolderStatus) -> Self {
        Self {
            state: folder_state(folder.state()),
            path: JsonPath::new(&folder.path),
            paused_until: folder.paused_until.map(|time| time.to_string()),
            files_total: folder.files_total,
            files_needed: folder.files_needed,
            bytes_needed: folder.bytes_needed,
            conflicts: folder.conflicts,
            join_held: folder.join_held,
            unread: folder.unread,
            deletions_held: folder.deletions_held,
            mass_changes: folder.mass_changes.into_iter().map(MassChangeJson::new).collect(),
            applied_mass_changes: folder
                .applied_mass_changes
                .into_iter()
                .map(MassChangeJson::new)
                .collect(),
            left_out: folder.left_out.iter().map(|dir| JsonPath::new(dir)).collect(),
            stuck: folder.stuck.into_iter().map(StuckJson::from).collect(),
            stuck_total: folder.stuck_total,
            join: folder.join.map(JoinCountsJson::from),
            rejected: folder.rejected,
            failure: folder.failure,
        }
    }
}

pub(crate) fn is_ejected(status: &v1::Status) -> bool {
    status.has_warning(Code::FOLDER_EJECTED)
}

/// Returns a peer's state as JSON spells it.
pub(crate) fn peer_state(state: v1::PeerState) -> &'static str {
    match state {
        v1::PeerState::Unspecified => "unknown",
        v1::PeerState::ThisDevice => "this_device",
        v1::PeerState::Connected => "connected",
        v1::PeerState::Disconnected => "disconnected",
        v1::PeerState::Stranger => "stranger",
    }
}

#[expect(clippy::ptr_arg, reason = "serde passes the field's own type")]
fn or_null_owned<S: serde::Serializer>(text: &String, to: S) -> Result<S::Ok, S::Error> {
    or_null(text, to)
}

/// What the daemon says where there is no limit.
pub(crate) const NO_LIMIT: &str = "none";

/// Returns a speed in the units in which lines are sold.
pub(crate) fn speed_limit(bytes_per_second: Option<u64>) -> String {
    bytes_per_second.map_or_else(|| NO_LIMIT.to_owned(), p2p_sync_proto::words::rate_limit)
}
