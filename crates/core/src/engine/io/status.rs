//! Reports for display: the folder's status, why a path is not in sync, and mass changes.

use std::time::Duration;

use super::error::CommandError;
use super::locks::LockReport;
use super::pairing::JoinRequest;
use crate::access::Role;
use crate::ids::{DeviceId, GroupId};
use crate::ledger::Person;
use crate::rel_path::RelPath;

/// The activity of the engine, for display.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum FolderState {
    /// Waiting for a group or for the group's ledger.
    #[default]
    Starting,
    /// The first scan is in progress.
    Scanning,
    /// Something is still to be fetched, installed or published.
    Syncing,
    /// Nothing is left to do.
    InSync,
    /// Paused by the user.
    Paused,
    /// This device is no longer a member; its folder is left as it is.
    Removed,
}

/// A snapshot for `status` and `peers`.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Status {
    /// This device.
    pub device: Option<DeviceId>,
    /// The group.
    pub group: Option<GroupId>,
    /// This device's role.
    pub role: Option<Role>,
    /// What the engine is doing.
    pub state: FolderState,
    /// Files, directories and links in the folder.
    pub files_total: u64,
    /// Paths that differ from what the ledger wants.
    pub files_needed: u64,
    /// Bytes of content still to be fetched for them.
    pub bytes_needed: u64,
    /// Conflict copies in the folder.
    pub conflicts: u64,
    /// Events in all logs.
    pub events: u64,
    /// Members, including this device, and connected devices that are not members; in order of their ids.
    pub peers: Vec<PeerStatus>,
    /// The devices that were removed or have left, for their names.
    pub former_members: Vec<PeerStatus>,
    /// Files of a joiner that are held until the user chooses; 0: none.
    pub join_held: u64,
    /// Deletions that are held until the user confirms them or has the files restored; 0: none.
    pub deletions_held: u64,
    /// Devices that deleted or rewrote many files within minutes, until somebody has answered.
    pub mass_changes: Vec<MassChange>,
    /// Paths that cannot be brought into the wanted state, with the reason; at most 100.
    pub stuck: Vec<(RelPath, String)>,
    /// How many such paths there are.
    pub stuck_count: u64,
    /// How a joiner's files compare with the group's; `None` unless some are held.
    pub join: Option<JoinCounts>,
    /// Events of this device's own log that it lacks because an old copy of its state was restored; 0: none.
    pub own_events_missing: u64,
    /// Nearby devices that ask to join; at most 8, in order of their ids.
    pub join_requests: Vec<JoinRequest>,
    /// Changes in this run that were not published because this device's role does not allow them.
    pub rejected: u64,
    /// Members whose logs forked: two machines share one key, or an old copy of a state was restored.
    pub forked: Vec<DeviceId>,
    /// Whether the recovery key's secret is still stored on this device, because nobody has written down its words.
    pub recovery_unread: bool,
    /// The group to which the folder belonged when this device's state was lost; set until the user decides.
    pub former_group: Option<GroupId>,
    /// Why the ticket with which the device was started was refused; set until the user decides.
    pub refused: Option<CommandError>,
}

/// Deletions and rewrites by one device that wait for an answer.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct MassChange {
    /// The device; if it is this one, the others wait.
    pub device: DeviceId,
    /// How many there are.
    pub count: u64,
    /// Some of the paths.
    pub examples: Vec<RelPath>,
}

/// How the files that a joiner already had compare with the group's.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct JoinCounts {
    /// Equal to the group's current version.
    pub same: u64,
    /// Equal to an older version of the group's; replaced.
    pub old: u64,
    /// At paths unknown to the group; published.
    pub new: u64,
    /// Different from every version of the group's; held.
    pub differing: u64,
}

/// One device in [`Status::peers`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PeerStatus {
    /// The peer.
    pub device: DeviceId,
    /// Its name; empty if unknown.
    pub name: String,
    /// The person whose device it is, if known.
    pub person: Option<Person>,
    /// Its role; `None` if it is not a member.
    pub role: Option<Role>,
    /// Whether it is connected.
    pub connected: bool,
    /// The address of the connection.
    pub address: Option<String>,
    /// Whether it is on the local network.
    pub near: bool,
    /// Whether it has reported that it holds all content named by this device's heads, but for what it ignores.
    pub in_sync: bool,
    /// Whether it has reported that it leaves out whole directories.
    pub leaves_out: bool,
}

/// The reason why a path does not have its wanted entry.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Cause {
    /// The path is neither in the ledger nor in the scanned part of the folder.
    Unknown,
    /// The path was deleted, in the ledger and here.
    Deleted,
    /// The path has its wanted entry.
    InSync,
    /// There is no group yet, or its ledger is not complete.
    Starting,
    /// A local change is about to be published.
    Publishing,
    /// A local change waits to be published until another device has finished changing the file.
    Leased {
        /// The longest remaining wait.
        retry_in: Duration,
    },
    /// The path was changed here without the required lock.
    NeedsLock,
    /// The path waits for its turn.
    Waiting,
    /// The content is being fetched.
    Fetching {
        /// Bytes of it.
        size: u64,
        /// The connected members that are asked, best first.
        from: Vec<DeviceId>,
    },
    /// No connected member has the content.
    NoSource {
        /// Bytes of it.
        size: u64,
        /// The time until they are asked again.
        retry_in: Option<Duration>,
    },
    /// The content is here, and the path waits for earlier installs.
    Queued,
    /// The path is being installed.
    Installing,
    /// The install failed, or the file changed in the meantime.
    Parked {
        /// The reason, once the path has failed often enough to report it.
        reason: Option<String>,
        /// The time until the next attempt.
        retry_in: Option<Duration>,
    },
    /// The path vanished unobserved, together with many others; the user has to say whether the deletion was intended.
    DeletionHeld,
    /// The file was here before the group was joined and differs from the group's; the user has to choose.
    JoinHeld,
}

/// The state of a path, for `syncctl why`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct WhyReport {
    /// The path that was asked about.
    pub path: RelPath,
    /// The reason why it does not have its wanted entry.
    pub cause: Cause,
    /// Whether it is to be removed.
    pub removal: bool,
    /// Whether an entry is recorded as installed there.
    pub present: bool,
    /// Whether the folder is paused.
    pub paused: bool,
    /// The member that wrote the wanted version.
    pub author: Option<DeviceId>,
    /// The locks on it or on a directory above it.
    pub locks: Vec<LockReport>,
    /// Whether its changes only take effect once this device has locked it.
    pub needs_lock: bool,
    /// The names of its conflict copies.
    pub copies: Vec<RelPath>,
    /// The path that this is a conflict copy of.
    pub copy_of: Option<RelPath>,
    /// Connected members that have not confirmed that they have all events known here.
    pub behind: Vec<DeviceId>,
}

/// The changes of one device that await confirmation.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct MassCounts {
    /// The number of deleted files.
    pub deletions: u64,
    /// The number of rewritten files.
    pub rewrites: u64,
}

/// The result of a restore for one file, or the expected result in a preview.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum RestoreOutcome {
    /// The deleted file comes back.
    Undeleted,
    /// The file gets its previous content back.
    Reverted,
    /// The previous content comes back as a conflict copy, because the file may contain newer work.
    KeptBoth,
    /// The file was changed again, and that change stays.
    Superseded,
    /// A device that still had the file has moved it to this path.
    Moved(RelPath),
    /// The device changed the file at about the same time, but not as part of the mass change.
    Unrelated,
    /// This device ignores or withholds the file, so it would not serve a version that it published.
    Ignored,
    /// The file cannot come back.
    Failed(RestoreFailure),
    /// No member has the previous content, so the file gets the newest earlier one.
    Earlier,
}

/// The reason why a file cannot be restored.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum RestoreFailure {
    /// Neither a folder nor an old version on a connected device has the content.
    #[error("no connected device has its content")]
    NoSource,
    /// The content could not be stored.
    #[error("{0}")]
    Disk(String),
    /// The path is outside this device's role.
    #[error("this device's role does not allow writing it")]
    NotAllowed,
    /// Another device holds a lock on the path.
    #[error("another device has locked it")]
    Locked,
    /// The path's policy requires a lock.
    #[error("it must be locked first")]
    NeedsLock,
    /// Deleting a conflict copy discards its version, which has no inverse.
    #[error("its deleted conflict copy is not restored; find it in the file's history")]
    ConflictCopy,
    /// The file waits for something else, such as the rest of its repository.
    #[error("it is still waiting")]
    Waiting,
}

/// The files that a restore concerns.
pub type RestoreReport = Vec<(RelPath, RestoreOutcome)>;

impl Status {
    /// Returns the present and former members and the connected devices; for one id, the entry with its name comes first.
    pub fn known_devices(&self) -> impl Iterator<Item = &PeerStatus> + Clone {
        self.former_members.iter().chain(&self.peers)
    }
}
