//! The gRPC services of one folder.

use p2p_sync_proto::conflict::MAX_CONTENT;
use p2p_sync_proto::v1;
use tonic::service::Routes;

use crate::control::choosing::SelectionRpcs;
use crate::control::ignoring::matches::MatchCounter;
use crate::control::quarantine::QuarantineRpcs;
use crate::control::samba::{OutdatedRpcs, SambaRpcs};
use crate::control::scrub::ScrubRpcs;
use crate::control::service::Rpcs;
use crate::control::tree::TreeRpcs;

/// The size limit of a request with a file's content: that content, and tonic's usual limit for the rest.
const MAX_SETTLING: usize = MAX_CONTENT + (4 << 20);
/// The size limit of a list of open files: a million of them.
const MAX_REPORT: usize = 256 << 20;

/// Returns the routes, and the names that the health service reports on. The empty name means the whole server.
pub(super) fn services(rpcs: &Rpcs, samba: SambaRpcs) -> (Routes, Vec<&'static str>) {
    let conflicts = v1::conflict_service_server::ConflictServiceServer::new(rpcs.clone());
    let samba = v1::samba_service_server::SambaServiceServer::new(samba);
    // The health service does not know availability and rewind. The device serves the pages.
    let availability = v1::availability_service_server::AvailabilityServiceServer::new(rpcs.clone());
    let mut routes = Routes::new(conflicts.max_decoding_message_size(MAX_SETTLING))
        .add_service(samba.max_decoding_message_size(MAX_REPORT))
        .add_service(availability)
        .add_service(v1::rewind_service_server::RewindServiceServer::new(rpcs.clone()));
    let mut names = vec![
        "",
        v1::samba_service_server::SERVICE_NAME,
        v1::page_service_server::SERVICE_NAME,
    ];
    names.push(v1::conflict_service_server::SERVICE_NAME);
    macro_rules! register {
        ($($module:ident::$server:ident => $handler:expr,)*) => {$(
            routes = routes.add_service(v1::$module::$server::new($handler));
            names.push(v1::$module::SERVICE_NAME);
        )*};
    }
    register! {
        choose_service_server::ChooseServiceServer => rpcs.clone(),
        control_service_server::ControlServiceServer => rpcs.clone(),
        doctor_service_server::DoctorServiceServer => rpcs.clone(),
        guard_service_server::GuardServiceServer => rpcs.clone(),
        ignore_match_service_server::IgnoreMatchServiceServer => MatchCounter(rpcs.client.clone()),
        ignore_service_server::IgnoreServiceServer => rpcs.clone(),
        invite_service_server::InviteServiceServer => rpcs.clone(),
        ledger_service_server::LedgerServiceServer => rpcs.clone(),
        limit_service_server::LimitServiceServer => rpcs.clone(),
        lock_service_server::LockServiceServer => rpcs.clone(),
        member_service_server::MemberServiceServer => rpcs.clone(),
        merge_service_server::MergeServiceServer => rpcs.clone(),
        overview_service_server::OverviewServiceServer => rpcs.clone(),
        own_save_service_server::OwnSaveServiceServer => rpcs.clone(),
        progress_service_server::ProgressServiceServer => rpcs.clone(),
        quarantine_service_server::QuarantineServiceServer => QuarantineRpcs(rpcs.client.clone()),
        recorded_file_service_server::RecordedFileServiceServer => rpcs.clone(),
        outdated_service_server::OutdatedServiceServer => OutdatedRpcs(rpcs.client.clone()),
        recovery_renewal_service_server::RecoveryRenewalServiceServer => rpcs.clone(),
        recovery_service_server::RecoveryServiceServer => rpcs.clone(),
        scrub_service_server::ScrubServiceServer => ScrubRpcs(rpcs.client.clone()),
        selection_service_server::SelectionServiceServer => SelectionRpcs(rpcs.client.clone()),
        transfer_service_server::TransferServiceServer => rpcs.clone(),
        tree_service_server::TreeServiceServer => TreeRpcs::new(rpcs.client.clone()),
        undo_service_server::UndoServiceServer => rpcs.undo.clone(),
        vault_service_server::VaultServiceServer => rpcs.vaults.clone(),
        version_service_server::VersionServiceServer => rpcs.clone(),
        wait_service_server::WaitServiceServer => rpcs.waits.clone(),
    }
    (routes, names)
}
