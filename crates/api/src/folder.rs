//! The services of one run of a folder.

use std::fmt::Debug;
use std::path::PathBuf;

use futures::stream::BoxStream;
use p2p_sync_core::access::Role;
use p2p_sync_core::ids::{DeviceId, ShortId};
use p2p_sync_core::rel_path::RelPath;
use p2p_sync_proto::v1;
use p2p_sync_proto::v1::availability_service_server::AvailabilityService;
use p2p_sync_proto::v1::choose_service_server::ChooseService;
use p2p_sync_proto::v1::conflict_service_server::ConflictService;
use p2p_sync_proto::v1::control_service_server::ControlService;
use p2p_sync_proto::v1::doctor_service_server::DoctorService;
use p2p_sync_proto::v1::guard_service_server::GuardService;
use p2p_sync_proto::v1::ignore_service_server::IgnoreService;
use p2p_sync_proto::v1::invite_service_server::InviteService;
use p2p_sync_proto::v1::ledger_service_server::LedgerService;
use p2p_sync_proto::v1::limit_service_server::LimitService;
use p2p_sync_proto::v1::lock_service_server::LockService;
use p2p_sync_proto::v1::member_service_server::MemberService;
use p2p_sync_proto::v1::merge_service_server::MergeService;
use p2p_sync_proto::v1::overview_service_server::OverviewService;
use p2p_sync_proto::v1::own_save_service_server::OwnSaveService;
use p2p_sync_proto::v1::progress_service_server::ProgressService;
use p2p_sync_proto::v1::recorded_file_service_server::RecordedFileService;
use p2p_sync_proto::v1::recovery_renewal_service_server::RecoveryRenewalService;
use p2p_sync_proto::v1::recovery_service_server::RecoveryService;
use p2p_sync_proto::v1::rewind_service_server::RewindService;
use p2p_sync_proto::v1::transfer_service_server::TransferService;
use p2p_sync_proto::v1::version_service_server::VersionService;
use tokio::runtime::Handle;
use tokio::task::JoinSet;
use tonic::Status;

use crate::backlog::{BacklogQuery, Backlogs};
use crate::files::Files;
use crate::rule_files::RuleFiles;

/// The responses of a streaming RPC.
pub type Responses<T> = BoxStream<'static, Result<T, Status>>;

/// The gRPC services that `syncctl` calls, without the socket, and the calls that exist only in process.
pub trait FolderApi:
    ChooseService<LeaveOutStream = Responses<v1::LeaveOutResponse>>
    + ConflictService
    + ControlService<
        WatchStream = Responses<v1::WatchResponse>,
        ReadVersionStream = Responses<v1::ReadVersionResponse>,
        RestoreStream = Responses<v1::RestoreResponse>,
        JoinByNameStream = Responses<v1::JoinByNameResponse>,
    > + DoctorService
    + GuardService<
        RestoreChangesStream = Responses<v1::RestoreChangesResponse>,
        OverrideChangesStream = Responses<v1::OverrideChangesResponse>,
    > + IgnoreService
    + InviteService
    + LedgerService<
        FollowEventsStream = Responses<v1::FollowEventsResponse>,
        VerifyLedgerStream = Responses<v1::VerifyLedgerResponse>,
    > + LimitService
    + LockService
    + MemberService
    + MergeService
    + ProgressService<FollowProgressStream = Responses<v1::FollowProgressResponse>>
    + RecordedFileService
    + RecoveryService
    + RecoveryRenewalService
    + OverviewService
    + TransferService
    + VersionService
    + OwnSaveService
    + RewindService<RewindStream = Responses<v1::RewindResponse>>
    + AvailabilityService
    + Files
    + Queries
    + RuleFiles
    + Debug
{
}

/// The kind of a folder's failure, which decides the remedies that the web UI offers.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Failure {
    /// Nothing is at the folder's path.
    Gone,
    /// The directory at its path is not known to be the folder.
    Replaced,
    /// A backup was copied over it, and the user must confirm that it is complete.
    Restored,
    /// Sync resumes by itself once the cause is fixed.
    Temporary,
}

/// What is synced on this device, without conflict copies.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct LocalSize {
    pub files: u64,
    pub directories: u64,
    pub bytes: u64,
    /// The files and bytes that were shared before a rule of the group ignored them. They are not among the above.
    pub group_ignored: (u64, u64),
}

/// Read-only queries that have no RPC. Those that are not `async` read the last published status, so they answer even if the
/// folder hangs.
#[tonic::async_trait]
pub trait Queries {
    fn last_status(&self) -> v1::Status;

    fn last_peers(&self) -> v1::ListPeersResponse;

    /// Returns why the folder has failed, if it is one of the known kinds. The status has the text.
    fn failure(&self) -> Option<Failure>;

    fn root(&self) -> PathBuf;

    fn device_name(&self) -> String;

    fn role(&self) -> Option<Role>;

    fn is_receive_only(&self) -> bool;

    fn is_send_only(&self) -> bool;

    /// Returns the first of the deletions that await confirmation.
    fn held_deletions(&self) -> Vec<RelPath>;

    /// Returns whether deleted files are kept forever.
    fn keeps_deleted(&self) -> bool;

    /// Returns the state of this device's vault for the folder, if it has one.
    fn vault(&self) -> Option<v1::Vault>;

    /// Returns the service that adds and removes it.
    fn vaults(&self) -> &dyn v1::vault_service_server::VaultService;

    /// Returns the devices that have asked to join.
    fn joining_devices(&self) -> Vec<DeviceId>;

    /// Returns the device that writes a log of the ledger.
    fn author(&self, log: ShortId) -> Option<v1::Device>;

    /// Waits, without a time limit, until the event loop has published a new status, or has stopped or failed.
    async fn wait_for_status(&self);

    /// Returns the role of an invite that names none, as a [`v1::Role`].
    async fn default_role(&self) -> i32;

    /// Like `Why`, but without the merge and the holders, which are too slow to find for each row of a listing.
    async fn path_state(&self, path: RelPath) -> Result<v1::WhyResponse, Status>;

    /// Reads every path, unless all members have confirmed every event.
    async fn backlogs(&self, query: BacklogQuery) -> Result<Backlogs, Status>;

    /// Reads every path.
    async fn local_size(&self) -> Result<LocalSize, Status>;

    /// Returns the sizes of the held mass changes that `ConfirmDeletes` would answer for this device name.
    async fn held_counts(&self, device: &str) -> Result<Vec<u64>, Status>;
}

/// Runs `work` on a folder's runtime, so that it ends with the folder's run. Dropping the future cancels it.
pub async fn run_on<T: Send + 'static>(
    runtime: &Handle,
    work: impl Future<Output = T> + Send + 'static,
) -> Result<T, Status> {
    let mut task = JoinSet::new();
    task.spawn_on(work, runtime);
    let done = task.join_next().await.and_then(Result::ok);
    done.ok_or_else(crate::status::stopping)
}
