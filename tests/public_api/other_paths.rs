//! The released paths of the other library crates.

items! {
    p2p_sync_folder { acl checksums clock error_chain file_lock free_space ignore_rules in_use installer
        journal lock_files root_dir saved_text scanner vfs volume word_file }
    p2p_sync_folder::acl { names set_permissions share }
    p2p_sync_folder::checksums { Checksums }
    p2p_sync_folder::clock { now wall_ms }
    p2p_sync_folder::file_lock { FileLock }
    p2p_sync_folder::free_space { NoRoom Reserve SharedReserve Size size_of }
    p2p_sync_folder::ignore_rules { GROUP_FILE IGNORE_FILE IgnoreError Pattern Place RuleSource Rules change
        check pattern_of }
    p2p_sync_folder::in_use { InUse Purpose Using }
    p2p_sync_folder::installer { Believed Displaced InstallBatch InstallToken Installer InstallerError Kept
        KeptFile KnownFile Modes Purged Recovery RestoreJob RestoreOutcome Retention SizeLimit Survey removal
        }
    p2p_sync_folder::journal { Age FolderStamp Intent IntentAction JournalError JournalService MAX_IN_USE
        MAX_IN_USE_BYTES OwnLog Renewal Stamp StampError Summary Tx }
    p2p_sync_folder::lock_files { document_of is_lock_file lock_files_of }
    p2p_sync_folder::root_dir { Modes PathError ROOT_ID ROOT_ID_LEN RootDir fingerprint_of is_dir
        is_dir_fingerprint lstat_at }
    p2p_sync_folder::saved_text { to_utf8 }
    p2p_sync_folder::scanner { Below DirWatch FullScan InstalledIndex Modes ScanError ScanReport Scanner }
    p2p_sync_folder::vfs { FileSystem Handle Modes PathError ROOT_ID ROOT_ID_LEN Root Stat is_dir_fingerprint
        }
    p2p_sync_folder::volume { Volume }
    p2p_sync_folder::word_file { read write }
    p2p_sync_item_messages { ToDevice path_policy person_to_proto policy_to_proto role_to_proto
        scopes_to_proto time what }
    p2p_sync_manual { Manual SettingsPage Shell WriteError write_completions }
    p2p_sync_proto { DESCRIPTORS conflict home_path method peer reason socket_path v1 words }
    p2p_sync_proto::conflict { Comparison MAX_CONTENT comparisons own_file split_name }
    p2p_sync_proto::home_path { expand }
    p2p_sync_proto::method { METHODS Method }
    p2p_sync_proto::peer { v1 }
    p2p_sync_proto::peer::v1 { AcceptedResponse Ack AddressesRequest AddressesResponse ChallengeResponse
        EventAnnounced EventsResponse FileAt GossipMessage Head HeadsRequest HeadsResponse HereResponse
        HoldsResponse InSyncRequest JoinAskRequest JoinHelloRequest JoinRedeemRequest JoinRequest JoinResponse
        JoinRevealRequest JoinTrustLanRequest JoinWhoRequest Lacks LanRequest LanResponse LedgerRequest
        LedgerResponse LockAcquire LockBusy LockGranted LockRecall LockRefusal LockRelease LockRenew
        LockReported LockRequest LockResponse LockSeal LockStand LockToken LockUnseal LogSize MemberAddresses
        PresentRequest PullRequest PushRequest RefuseReason Refused RemovedResponse Same SeenRequest
        SeenResponse SignedEvent }
    p2p_sync_proto::reason { ALREADY_IN_GROUP AMBIGUOUS BAD_ADDRESS BAD_PATH BAD_TICKET BEHIND BUSY
        BYTES_NOT_AT_HAND CALLER_NOT_PERMITTED CALLER_READS_ONLY CANNOT_RUN CHANGED_MEANWHILE DOMAIN
        FOLDER_FAILED INTERNAL INVALID_ARGUMENT INVITER_MAY_NOT_ADMIT INVITER_UNREACHABLE INVITE_EXPIRED
        INVITE_UNKNOWN INVITE_USED_UP IO JOIN_TURNED_DOWN LEDGER_DAMAGED LOCKED NAME_AMBIGUOUS NOT_APPROVED
        NOT_MERGED NOT_PROVABLE NO_ADDRESS NO_CONFLICT NO_GROUP NO_QUORUM NO_RECOVERY NO_SUCH_DIRECTORY
        NO_SUCH_EVENT NO_SUCH_INVITE NO_SUCH_LOCK NO_SUCH_MEMBER NO_SUCH_NAME NO_SUCH_REQUEST NO_SUCH_VERSION
        OUTRANKED PATH_IGNORED ROLE_TOO_LOW SAME_VOTERS STATE_OLD STOPPING TIMEOUT VOTER_UNFIT
        VOTER_UNREACHABLE WRONG_CODE WRONG_RECOVERY }
    p2p_sync_proto::socket_path { COMMON_NAME MAX_LEN RuntimeEnv SYSTEM_SOCKET fits folder_hash
        folder_socket_name real_path }
    p2p_sync_proto::v1 { AcceptQuarantinedRequest AcceptQuarantinedResponse AcquireLockRequest
        AcquireLockResponse Amount ApproveJoinRequest ApproveJoinResponse AtHand BreakLockRequest
        BreakLockResponse CancelItem ChangeIgnorePatternsRequest ChangeIgnorePatternsResponse ChangeRejected
        ChangeRoleRequest ChangeRoleResponse ConfirmDeletesRequest ConfirmDeletesResponse Conflict
        ConflictCopied ConflictVersion ConnectPeerRequest ConnectPeerResponse CreateInviteRequest
        CreateInviteResponse DelItem Denied Device DeviceProgress DiscardItem DropQuarantinedRequest
        DropQuarantinedResponse Elsewhere Event EventItem EventKind EventOrder EventSeen FileProgress
        FolderPart FolderState FolderStatus FollowEventsRequest FollowEventsResponse FollowHeartbeat
        FollowProgressRequest FollowProgressResponse FollowStarted ForgetRecoveryRequest
        ForgetRecoveryResponse GenesisItem GetEventRequest GetEventResponse GetHistoryRequest
        GetHistoryResponse GetJournalRequest GetJournalResponse GetLimitsRequest GetLimitsResponse
        GetProgressRequest GetProgressResponse GetStatusRequest GetStatusResponse GrantItem Heartbeat Holds
        IgnorePattern IgnoreSource IgnoreVerdict Invite InviteItem InviteState JoinByNameRequest
        JoinByNameResponse JoinChoice JoinCode JoinCounts JoinRequest JoinRequested JoinResponse JoinedByName
        LanDevice LeaveObstacle LeaveOutRequest LeaveOutResponse LeaveRequest LeaveResponse LedgerFault Limits
        LimitsNow LimitsOf ListConflictsRequest ListConflictsResponse ListEventsRequest ListEventsResponse
        ListIgnorePatternsRequest ListIgnorePatternsResponse ListInvitesRequest ListInvitesResponse
        ListJoinRequestsRequest ListJoinRequestsResponse ListLanRequest ListLanResponse ListLocksRequest
        ListLocksResponse ListMembersRequest ListMembersResponse ListPartsRequest ListPartsResponse
        ListPeersRequest ListPeersResponse ListPoliciesRequest ListPoliciesResponse ListQuarantineRequest
        ListQuarantineResponse ListVotersRequest ListVotersResponse Lock LockBreakItem LockEndItem
        LockGrantItem LockPolicy LockedPath LogHead MassChange Member MemberAdded MemberRemoved
        MergeConflictRequest MergeConflictResponse NameItem OpenPageRequest OpenPageResponse OtherItem OwnFile
        PartHeld PathCause PathPolicy PathPublished PathStuck PathSynced PathUse PathUses PathVersion
        PauseRequest PauseResponse Peer PeerConnected PeerCounts PeerDisconnected PeerMisbehaved PeerState
        PersonItem Progress ProveItemRequest ProveItemResponse PutItem Quarantined ReadVersionRequest
        ReadVersionResponse RefuseJoinRequest RefuseJoinResponse ReleaseLockRequest ReleaseLockResponse
        RemoveMemberRequest RemoveMemberResponse RenameDeviceRequest RenameDeviceResponse RescanRequest
        RescanResponse RestoreProblem RestoreRequest RestoreResponse ResumeRequest ResumeResponse ReviewedItem
        RevokeInviteRequest RevokeInviteResponse RevokeItem Role SetLimitsRequest SetLimitsResponse
        SetPersonRequest SetPersonResponse SetPolicyRequest SetPolicyResponse SetVotersRequest
        SetVotersResponse SettleConflictRequest SettleConflictResponse ShowRecoveryRequest
        ShowRecoveryResponse SpeedLimit Status StuckPath TakeInRequest TakeInResponse TestIgnoredRequest
        TestIgnoredResponse UseRecoveryRequest UseRecoveryResponse VerifyLedgerRequest VerifyLedgerResponse
        VersionKind Voter VotersItem Warning WatchRequest WatchResponse WhyRequest WhyResponse }
    p2p_sync_proto::v1::choose_service_client { ChooseServiceClient }
    p2p_sync_proto::v1::choose_service_server { ChooseService ChooseServiceServer }
    p2p_sync_proto::v1::conflict_service_client { ConflictServiceClient }
    p2p_sync_proto::v1::conflict_service_server { ConflictService ConflictServiceServer }
    p2p_sync_proto::v1::control_service_client { ControlServiceClient }
    p2p_sync_proto::v1::control_service_server { ControlService ControlServiceServer }
    p2p_sync_proto::v1::ignore_service_client { IgnoreServiceClient }
    p2p_sync_proto::v1::ignore_service_server { IgnoreService IgnoreServiceServer }
    p2p_sync_proto::v1::invite_service_client { InviteServiceClient }
    p2p_sync_proto::v1::invite_service_server { InviteService InviteServiceServer }
    p2p_sync_proto::v1::ledger_service_client { LedgerServiceClient }
    p2p_sync_proto::v1::ledger_service_server { LedgerService LedgerServiceServer }
    p2p_sync_proto::v1::limit_service_client { LimitServiceClient }
    p2p_sync_proto::v1::limit_service_server { LimitService LimitServiceServer }
    p2p_sync_proto::v1::lock_service_client { LockServiceClient }
    p2p_sync_proto::v1::lock_service_server { LockService LockServiceServer }
    p2p_sync_proto::v1::member_service_client { MemberServiceClient }
    p2p_sync_proto::v1::member_service_server { MemberService MemberServiceServer }
    p2p_sync_proto::v1::page_service_client { PageServiceClient }
    p2p_sync_proto::v1::page_service_server { PageService PageServiceServer }
    p2p_sync_proto::v1::progress_service_client { ProgressServiceClient }
    p2p_sync_proto::v1::progress_service_server { ProgressService ProgressServiceServer }
    p2p_sync_proto::v1::quarantine_service_client { QuarantineServiceClient }
    p2p_sync_proto::v1::quarantine_service_server { QuarantineService QuarantineServiceServer }
    p2p_sync_proto::v1::recovery_service_client { RecoveryServiceClient }
    p2p_sync_proto::v1::recovery_service_server { RecoveryService RecoveryServiceServer }
    p2p_sync_proto::words { counted device_text escape escape_line folder_state is_nobody_whole is_relayed
        lack left listed names number relay role short size span speed standing state way }
    p2p_sync_texts { Hunk Merged Stands diff hunks is_text merge }
}

// Variants.
items! {
    p2p_sync_folder::free_space::Reserve { Bytes Default Percent }
    p2p_sync_folder::ignore_rules::IgnoreError { Compile Read }
    p2p_sync_folder::ignore_rules::Place { BuiltIn Configuration Device Group }
    p2p_sync_folder::in_use::Purpose { Change Hash Lock Serve }
    p2p_sync_folder::installer::InstallerError { Io Journal RootChanged }
    p2p_sync_folder::installer::Modes { Exec Full }
    p2p_sync_folder::installer::RestoreOutcome { ContentMissing Done Failed }
    p2p_sync_folder::installer::SizeLimit { Bytes Percent }
    p2p_sync_folder::journal::Age { Newer Older Same }
    p2p_sync_folder::journal::IntentAction { Move Put Recorded Remove Restore SetMeta }
    p2p_sync_folder::journal::JournalError { Broken InUse Io NotInFolder Random }
    p2p_sync_folder::journal::StampError { Journal State }
    p2p_sync_folder::root_dir::Modes { Exec Full }
    p2p_sync_folder::scanner::Below { All Changed }
    p2p_sync_folder::scanner::Modes { Exec Full }
    p2p_sync_folder::scanner::ScanError { Io OwnDirGone RootChanged }
    p2p_sync_folder::vfs::Modes { Exec Full }
    p2p_sync_texts::Stands { After Before Both }
}

functions! {
    p2p_sync_folder::checksums::Checksums { hash matches }
    p2p_sync_folder::file_lock::FileLock { acquire }
    p2p_sync_folder::free_space::Reserve { of parse }
    p2p_sync_folder::free_space::SharedReserve { get set }
    p2p_sync_folder::ignore_rules::RuleSource { has_built_in new read }
    p2p_sync_folder::ignore_rules::Rules { decider matches of patterns problems whole_dirs }
    p2p_sync_folder::in_use::InUse { lasting now }
    p2p_sync_folder::installer::Installer { change_for_user check_displaced drop_content end_recovery finish
        finish_late folder free install is_taken journal_failed kept new note_in_use note_own_log on
        open_content provide read_up_to recover restore root_id set_believed stands survey sweep_tmp volume
        with_in_use with_leftovers }
    p2p_sync_folder::installer::Kept { all complete content_of forget has_grown link_text of_path path purge
        purge_but with_content }
    p2p_sync_folder::installer::KeptFile { is_link }
    p2p_sync_folder::installer::KnownFile { removal }
    p2p_sync_folder::journal::FolderStamp { end is_older keep new renew }
    p2p_sync_folder::journal::JournalService { abandoned age begin_installs check_for_recovery clear done
        end_recovery failure is_open last_own_log log_activity new next_tx note_own_log on open_installs
        own_log recorded refuse renew_stamp stamp summary was_clean was_damaged was_rebooted }
    p2p_sync_folder::journal::Renewal { changed new renew }
    p2p_sync_folder::journal::Stamp { from_hex to_hex }
    p2p_sync_folder::journal::Tx { aside of_name slot to_hex }
    p2p_sync_folder::root_dir::RootDir { fd full is_root lstat open open_dir open_file open_parent path
        read_root_id same_device }
    p2p_sync_folder::scanner::Scanner { check_root is_gone is_watched new on read_again scan_all scan_paths
        set_rules set_told with_checksums with_in_use with_volume }
    p2p_sync_folder::vfs::Handle { names of }
    p2p_sync_folder::vfs::Root { full instant is_bare is_root look_for_room look_in lstat of open open_dir
        open_file open_parent path read_root_id same_device volume with_volume }
    p2p_sync_folder::volume::Volume { of_type probe }
    p2p_sync_manual::Manual { write }
    p2p_sync_manual::SettingsPage { write }
    p2p_sync_proto::method::Method { name of_path }
    p2p_sync_proto::socket_path::RuntimeEnv { directory }
}

fields! {
    p2p_sync_folder::free_space::NoRoom { free needed reserved }
    p2p_sync_folder::ignore_rules::Pattern { place text }
    p2p_sync_folder::installer::Displaced { kept_at path }
    p2p_sync_folder::installer::InstallBatch { results token }
    p2p_sync_folder::installer::KeptFile { content kept_at_ms mode mtime_ns path place size tx }
    p2p_sync_folder::installer::KnownFile { content fingerprint path }
    p2p_sync_folder::installer::Purged { bytes files }
    p2p_sync_folder::installer::Recovery { displaced installs token }
    p2p_sync_folder::installer::RestoreJob { entry path }
    p2p_sync_folder::installer::Retention { keep max_size }
    p2p_sync_folder::installer::Survey { changed dirs gone known strange }
    p2p_sync_folder::journal::Intent { action expect from new path staged tx }
    p2p_sync_folder::journal::OwnLog { device group }
    p2p_sync_folder::journal::Summary { in_use open_installs size_bytes }
    p2p_sync_folder::root_dir::PathError { action path source }
    p2p_sync_folder::scanner::ScanReport { files lacks lock_files problems retry stopped }
    p2p_sync_folder::vfs::PathError { action path source }
    p2p_sync_folder::vfs::Stat { ctime_ns dev ino links mode mtime_ns size }
    p2p_sync_folder::volume::Volume { has_link_times ignores_case is_shared keeps_inodes keeps_modes
        notes_changes syncs_at_once }
    p2p_sync_manual::Manual { command more see_also }
    p2p_sync_manual::SettingsPage { about description file name see_also }
    p2p_sync_manual::WriteError { path source }
    p2p_sync_proto::conflict::Comparison { from from_ancestor to }
    p2p_sync_proto::method::Method { path reads }
    p2p_sync_proto::socket_path::RuntimeEnv { runtime_directory temp_dir uid xdg_runtime_dir }
    p2p_sync_texts::Hunk { first lines }
    p2p_sync_texts::Merged { text touching }
}
