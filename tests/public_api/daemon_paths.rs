//! The released paths of `p2p_sync_daemon`.

items! {
    p2p_sync_daemon { arrivals checksums choice_query config configured control daemon demo error_chain
        free_space history_query identity ignore_rules in_use installer journal ledger_query logging manual
        memory network notices paths progress relay root_dir scanner service_manager speed_limits store
        transfer typed_address user_program vfs volume watcher worktree }
    p2p_sync_daemon::arrivals { tell }
    p2p_sync_daemon::checksums { Checksums }
    p2p_sync_daemon::choice_query { Amount Held LeaveStep MAX_NAMED Obstacle Part Parts TakenIn }
    p2p_sync_daemon::config { Cli ConfigError DEFAULT_PORT EXIT_CONFIG Layer MaxSize Modes Settings Subcommand
        print_first_start }
    p2p_sync_daemon::configured { Reloader options }
    p2p_sync_daemon::control { Accepted Access Approved AtHand Backend COMMAND_QUEUE ChoiceCommand
        ConflictCommand ControlCommand ControlError ControlService ControlSocket Dropped EventRef FollowPart
        HistoryPage JoinStep Joined JournalSummary LedgerCommand MAX_INVITE_USES NOTIFICATION_QUEUE Obstacle
        PairingCommand PathVersion Pick ProveTarget Proven QuarantineCommand QuarantinePage QuarantinePlace
        Quarantined Reach ReplyTo RestoreProblem RestoreStep ServeError SocketError StatusSnapshot VerifyStep
        VersionPart Warning WhyAnswer refuse_waiting }
    p2p_sync_daemon::daemon { Changeable Changer Daemon DaemonError Options refuse_callers }
    p2p_sync_daemon::demo { DemoError run }
    p2p_sync_daemon::free_space { NoRoom Reserve SharedReserve Size size_of }
    p2p_sync_daemon::history_query { Accepted AtHand Conflict ConflictChoice ConflictPage ConflictVersion
        ConflictsWanted Dropped HistoryPage NewFile OwnFile PathVersion Pick QuarantinePage QuarantinePlace
        Quarantined RestoreProblem RestoreStep VersionPart }
    p2p_sync_daemon::identity { FILE IdentityError load_or_create random32 }
    p2p_sync_daemon::ignore_rules { GROUP_FILE IGNORE_FILE IgnoreError Pattern Place RuleSource Rules change
        check pattern_of }
    p2p_sync_daemon::in_use { InUse Purpose Using }
    p2p_sync_daemon::installer { Believed Displaced InstallBatch InstallToken Installer InstallerError Kept
        KeptFile KnownFile Modes Purged Recovery RestoreJob RestoreOutcome Retention SizeLimit Survey removal
        }
    p2p_sync_daemon::journal { Age FolderStamp Intent IntentAction JournalError JournalService MAX_IN_USE
        MAX_IN_USE_BYTES OwnLog Renewal Stamp StampError Summary Tx }
    p2p_sync_daemon::ledger_query { EventRef FollowPart JudgedEvent LedgerEvent LedgerOrder LedgerPage
        LedgerPlace LedgerQuery ProveTarget Proven VerifyStep }
    p2p_sync_daemon::logging { Log check print_error print_usage start }
    p2p_sync_daemon::manual { completions write }
    p2p_sync_daemon::memory { Allocator give_back give_back_now_and_then }
    p2p_sync_daemon::network { ADDRESSES_PROTOCOL Around COMMAND_QUEUE CONTENT_PROTOCOL ConvertError
        DELTA_PROTOCOL Duplex EVENT_QUEUE Ends ForwardError IdentityError JOIN_PROTOCOL LAN_PROTOCOL
        LEDGER_PROTOCOL MAX_JOIN_REQUEST MAX_JOIN_RESPONSE MAX_LEDGER_REQUEST MAX_LEDGER_RESPONSE
        NetworkCommand NetworkConfig NetworkError NetworkEvent NetworkHandle NetworkService OpenError
        REGATE_PATIENCE REQUEST_TIMEOUT StreamOpener device_of forward peer_of }
    p2p_sync_daemon::notices { tell }
    p2p_sync_daemon::paths { DEFAULT_FOLDER Environment PathsError SocketPlace }
    p2p_sync_daemon::progress { Amount DeviceProgress Elsewhere FileProgress Holds Progress Speed }
    p2p_sync_daemon::relay { RelayError run }
    p2p_sync_daemon::root_dir { Modes PathError ROOT_ID ROOT_ID_LEN RootDir fingerprint_of is_dir
        is_dir_fingerprint is_dir_print lstat_at print_of }
    p2p_sync_daemon::scanner { Below DirWatch FullScan InstalledIndex Modes ScanError ScanReport Scanner }
    p2p_sync_daemon::service_manager { alive alive_interval alive_ticks ready reloading remark status stopping
        }
    p2p_sync_daemon::speed_limits { Both Choice Direction Held LOWEST Limits LimitsNow Named Report Rule Rules
        Speed WeekMinute Whom }
    p2p_sync_daemon::store { AuditEnd AuditStep CodecError Compare Counts LedgerEnd LedgerFile LedgerReader
        RowError Store StoreError StoreView StoreWriter }
    p2p_sync_daemon::transfer { BoxStream ByteStream Coming ContentIndex FetchEvent FetchHandle FetchTiming
        Fetcher Going OpenError OpenFolderError Provider ServeError StreamSource TransferStats WireError }
    p2p_sync_daemon::typed_address { AddressError DEFAULT_PORT parse_address }
    p2p_sync_daemon::user_program { clear_umask }
    p2p_sync_daemon::vfs { FileSystem Handle Modes PathError ROOT_ID ROOT_ID_LEN Root Stat is_dir_fingerprint
        }
    p2p_sync_daemon::volume { Volume }
    p2p_sync_daemon::watcher { FileWatcher Hint Hints }
    p2p_sync_daemon::worktree { Believed Displaced InstallBatch InstallToken Kept KeptFile Modes Purged
        Recovery RestoreJob RestoreOutcome Retention SizeLimit Worktree WorktreeError }
}

// Variants.
items! {
    p2p_sync_daemon::choice_query::Held { No Partly Yes }
    p2p_sync_daemon::config::ConfigError { Mistakes Paths Read Ticket Value }
    p2p_sync_daemon::config::MaxSize { Bytes Percent }
    p2p_sync_daemon::config::Modes { Exec Full }
    p2p_sync_daemon::config::Subcommand { Completions Demo Manual Relay }
    p2p_sync_daemon::control::AtHand { Folder No NotNeeded Versions }
    p2p_sync_daemon::control::ChoiceCommand { LeaveOut List TakeIn }
    p2p_sync_daemon::control::ConflictCommand { List Merge Settle }
    p2p_sync_daemon::control::ControlCommand { Choice ConfirmDeletes Conflict ConnectPeer CreateInvite
        GetHistory GetJournal IgnoreRules Join Leave Ledger Limits Lock Members Pairing Quarantine ReadVersion
        Refresh Rescan ResolveJoin Restore ReviewChanges SetPaused Why }
    p2p_sync_daemon::control::ControlError { BadAddress Changed Changing Choosing Command CopyMissing Failed
        Ignored Internal Io Ledger LedgerBusy LedgerDamaged LeftOutAbove MayNotWrite NoConflict NoDirectory
        NoSuchEvent NoVersion NotAtHand NotChanged NotIgnored NotMerged NotProvable NotReady Read Restoring
        Stopping TakenAway TimedOut TooMany Write }
    p2p_sync_daemon::control::EventRef { At Id }
    p2p_sync_daemon::control::FollowPart { Event Heartbeat Started }
    p2p_sync_daemon::control::JoinStep { Code Joined }
    p2p_sync_daemon::control::LedgerCommand { Follow Get List Prove Verify }
    p2p_sync_daemon::control::Obstacle { Ignored Unreadable }
    p2p_sync_daemon::control::PairingCommand { Approve GivenUp Join List Refuse }
    p2p_sync_daemon::control::Pick { Before Id Newest }
    p2p_sync_daemon::control::ProveTarget { Item Path }
    p2p_sync_daemon::control::QuarantineCommand { Accept Drop List }
    p2p_sync_daemon::control::Reach { Everything Nothing Reads }
    p2p_sync_daemon::control::ServeError { Reflection Socket Transport }
    p2p_sync_daemon::control::SocketError { Activation ForeignDirectory InUse Io NoSuchGroup NotASocket
        TooLong }
    p2p_sync_daemon::control::VersionPart { Data Version }
    p2p_sync_daemon::daemon::DaemonError { DeviceId Identity Ignore Installer Journal Loop MakeDir Network
        OtherFolder OtherFormat Scan Socket Stamp Store Thread Transfer }
    p2p_sync_daemon::demo::DemoError { Different Io Refused Start Stopped }
    p2p_sync_daemon::free_space::Reserve { Bytes Default Percent }
    p2p_sync_daemon::history_query::AtHand { Folder No NotNeeded Versions }
    p2p_sync_daemon::history_query::ConflictsWanted { After Of }
    p2p_sync_daemon::history_query::NewFile { Content Same Version }
    p2p_sync_daemon::history_query::Pick { Before Id Newest }
    p2p_sync_daemon::history_query::VersionPart { Data Version }
    p2p_sync_daemon::identity::IdentityError { Damaged Exposed Open Random Read Write }
    p2p_sync_daemon::ignore_rules::IgnoreError { Compile Read }
    p2p_sync_daemon::ignore_rules::Place { BuiltIn Configuration Device Group }
    p2p_sync_daemon::in_use::Purpose { Change Hash Lock Serve }
    p2p_sync_daemon::installer::InstallerError { Io Journal RootChanged }
    p2p_sync_daemon::installer::Modes { Exec Full }
    p2p_sync_daemon::installer::RestoreOutcome { ContentMissing Done Failed }
    p2p_sync_daemon::installer::SizeLimit { Bytes Percent }
    p2p_sync_daemon::journal::Age { Newer Older Same }
    p2p_sync_daemon::journal::IntentAction { Move Put Recorded Remove Restore SetMeta }
    p2p_sync_daemon::journal::JournalError { Broken InUse Io NotInFolder Random }
    p2p_sync_daemon::journal::StampError { Journal State }
    p2p_sync_daemon::ledger_query::EventRef { At Id }
    p2p_sync_daemon::ledger_query::FollowPart { Event Heartbeat Started }
    p2p_sync_daemon::ledger_query::LedgerOrder { Arrival Clock }
    p2p_sync_daemon::ledger_query::ProveTarget { Item Path }
    p2p_sync_daemon::network::ConvertError { Id Length Malformed Path TooLarge UnknownKind Unsorted
        WrongEventId WrongProtocol }
    p2p_sync_daemon::network::ForwardError { Listen Network }
    p2p_sync_daemon::network::NetworkCommand { Announce Dial Disconnect Forget Gossip Members Request Respond
        SeekLan Shutdown }
    p2p_sync_daemon::network::NetworkError { Gossip Identity Noise Random Streams }
    p2p_sync_daemon::network::NetworkEvent { Connected Disconnected Gossip LanPeer ListenFailed Listening
        NotListening Request Response Stream }
    p2p_sync_daemon::network::OpenError { Identity Io NotConnected TimedOut }
    p2p_sync_daemon::paths::PathsError { Home NoHome Resolve SocketTooLong }
    p2p_sync_daemon::paths::SocketPlace { Named Own }
    p2p_sync_daemon::progress::Elsewhere { Alone Everywhere NobodyHere NotYet Unknown }
    p2p_sync_daemon::progress::Holds { All Away Chosen Lacks Unknown }
    p2p_sync_daemon::relay::RelayError { Forward Identity Place Signals StateDir }
    p2p_sync_daemon::root_dir::Modes { Exec Full }
    p2p_sync_daemon::scanner::Below { All Changed }
    p2p_sync_daemon::scanner::Modes { Exec Full }
    p2p_sync_daemon::scanner::ScanError { Io OwnDirGone RootChanged }
    p2p_sync_daemon::speed_limits::Choice { ExemptLan Reset Rule }
    p2p_sync_daemon::speed_limits::Direction { Download Upload }
    p2p_sync_daemon::speed_limits::Named { Member Nobody }
    p2p_sync_daemon::speed_limits::Whom { All Device Each }
    p2p_sync_daemon::store::AuditEnd { Done Replaced Stopped }
    p2p_sync_daemon::store::CodecError { Cbor Format Path Shape }
    p2p_sync_daemon::store::Compare { Now WithPeers }
    p2p_sync_daemon::store::RowError { Codec Manifest Sql Type }
    p2p_sync_daemon::store::StoreError { EventConflict Foreign Io Locked Migrate Newer NoWal Open Read Refused
        Thread Write }
    p2p_sync_daemon::transfer::FetchEvent { Failed Fetched Misbehaved Stale }
    p2p_sync_daemon::transfer::OpenError { Failed NotConnected }
    p2p_sync_daemon::transfer::ServeError { Replaced Stream Thread TimedOut Wire }
    p2p_sync_daemon::transfer::WireError { Kind Mismatch Preamble Range }
    p2p_sync_daemon::typed_address::AddressError { Empty Host Ip LinkLocal Multiaddr Port }
    p2p_sync_daemon::vfs::Modes { Exec Full }
    p2p_sync_daemon::watcher::Hint { CaughtUp Overflow Paths }
    p2p_sync_daemon::worktree::Modes { Exec Full }
    p2p_sync_daemon::worktree::RestoreOutcome { ContentMissing Done Failed }
    p2p_sync_daemon::worktree::SizeLimit { Bytes Percent }
    p2p_sync_daemon::worktree::WorktreeError { Io Journal RootChanged }
}

functions! {
    p2p_sync_daemon::checksums::Checksums { hash matches }
    p2p_sync_daemon::choice_query::Amount { add }
    p2p_sync_daemon::config::Modes { as_str }
    p2p_sync_daemon::config::Settings { any_port resolve resolve_in summary to_file }
    p2p_sync_daemon::configured::Reloader { new reload }
    p2p_sync_daemon::control::Access { current reach }
    p2p_sync_daemon::control::ControlService { new }
    p2p_sync_daemon::control::ControlSocket { admits bind from_systemd open_to path }
    p2p_sync_daemon::control::StatusSnapshot { all_warnings starting }
    p2p_sync_daemon::daemon::Changer { change }
    p2p_sync_daemon::daemon::Daemon { changer control device is_fresh notifications socket start status }
    p2p_sync_daemon::daemon::Options { changeable }
    p2p_sync_daemon::free_space::Reserve { of parse }
    p2p_sync_daemon::free_space::SharedReserve { get set }
    p2p_sync_daemon::ignore_rules::RuleSource { has_built_in new read }
    p2p_sync_daemon::ignore_rules::Rules { decider matches of patterns problems whole_dirs }
    p2p_sync_daemon::in_use::InUse { lasting now }
    p2p_sync_daemon::installer::Installer { change_for_user check_displaced drop_content end_recovery finish
        finish_late folder free install is_taken journal_failed kept new note_in_use note_own_log on
        open_content provide read_up_to recover restore root_id set_believed stands survey sweep_tmp volume
        with_in_use with_leftovers }
    p2p_sync_daemon::installer::Kept { all complete content_of forget has_grown link_text of_path path purge
        purge_but with_content }
    p2p_sync_daemon::installer::KeptFile { is_link }
    p2p_sync_daemon::installer::KnownFile { removal }
    p2p_sync_daemon::journal::FolderStamp { end is_older keep new renew }
    p2p_sync_daemon::journal::JournalService { abandoned age begin_installs check_for_recovery clear done
        end_recovery failure is_open last_own_log log_activity new next_tx note_own_log on open_installs
        own_log recorded refuse renew_stamp stamp summary was_clean was_damaged was_missing was_rebooted }
    p2p_sync_daemon::journal::Renewal { changed new renew }
    p2p_sync_daemon::journal::Stamp { from_hex to_hex }
    p2p_sync_daemon::journal::Tx { aside of_name slot to_hex }
    p2p_sync_daemon::logging::Log { show }
    p2p_sync_daemon::network::NetworkService { doors new run set_around_forwarded with_address_book
        with_port_mapping with_relaying with_relays }
    p2p_sync_daemon::network::StreamOpener { open open_delta }
    p2p_sync_daemon::paths::Environment { absolute current default_folder real_path relay_dir runtime
        state_dir user_config var }
    p2p_sync_daemon::paths::SocketPlace { named own }
    p2p_sync_daemon::progress::Amount { percent }
    p2p_sync_daemon::progress::FileProgress { percent }
    p2p_sync_daemon::progress::Progress { is_moving }
    p2p_sync_daemon::root_dir::RootDir { fd full is_root lstat open open_dir open_file open_parent path
        read_root_id same_device }
    p2p_sync_daemon::scanner::Scanner { check_root is_gone is_watched new on read_again scan_all scan_paths
        set_rules set_told with_checksums with_in_use with_volume }
    p2p_sync_daemon::speed_limits::Direction { BOTH as_str }
    p2p_sync_daemon::speed_limits::Limits { add_device device_lines }
    p2p_sync_daemon::speed_limits::Rule { at changes limits parse }
    p2p_sync_daemon::speed_limits::Speed { bytes parse }
    p2p_sync_daemon::store::LedgerFile { open }
    p2p_sync_daemon::store::LedgerReader { end event events_with_id extent id_and_clock logs next_arrived page
        rows winner }
    p2p_sync_daemon::store::Store { forget_folder ledger load open view }
    p2p_sync_daemon::store::StoreView { author_bytes counts failed has_several_versions installed_children
        installed_in manifest next_with_history partial paths_with_content paths_with_copies unsettled
        unsettled_of }
    p2p_sync_daemon::store::StoreWriter { clear_partial close is_behind partial put_manifest refuse
        set_partial settle submit }
    p2p_sync_daemon::transfer::FetchHandle { cancel_all fetch peer_came peer_gone }
    p2p_sync_daemon::transfer::Fetcher { run with_device with_interval }
    p2p_sync_daemon::transfer::Provider { new with_checksums with_in_use }
    p2p_sync_daemon::transfer::TransferStats { bytes_in bytes_out coming content_in going }
    p2p_sync_daemon::vfs::Handle { names of }
    p2p_sync_daemon::vfs::Root { full instant is_bare is_root look_for_room look_in lstat of open open_dir
        open_file open_parent path read_root_id same_device volume with_volume }
    p2p_sync_daemon::volume::Volume { of_type probe }
    p2p_sync_daemon::watcher::FileWatcher { catch_up degraded is_complete is_unfinished scan_begins scan_ended
        start waiting watch watched }
    p2p_sync_daemon::watcher::Hints { next }
    p2p_sync_daemon::worktree::Kept { all complete content_of forget has_grown link_text of_path path purge
        with_content }
    p2p_sync_daemon::worktree::KeptFile { is_link }
    p2p_sync_daemon::worktree::Worktree { check_displaced drop_content finish finish_late install
        journal_failed kept new note_own_log open_content recover restore root_id set_believed stands
        sweep_tmp }
}

fields! {
    p2p_sync_daemon::choice_query::Amount { bytes files }
    p2p_sync_daemon::choice_query::LeaveStep { done freed obstacles obstacles_total removed stayed
        stayed_total }
    p2p_sync_daemon::choice_query::Obstacle { path reason }
    p2p_sync_daemon::choice_query::Part { amount dir held }
    p2p_sync_daemon::choice_query::Parts { dirs free loose }
    p2p_sync_daemon::choice_query::TakenIn { amount free still_out }
    p2p_sync_daemon::config::Cli { check_config command config join listen map_port name no_lan_pairing
        no_mdns no_relay peer print_config rebind relay socket state_dir sync_dir trust_lan }
    p2p_sync_daemon::config::Layer { control daemon folder ledger limit lock network notify version versions }
    p2p_sync_daemon::config::Settings { arrived_command author_quota automatic_locks default_ignores
        delete_guard document_locks file folder group ignore join keep_deleted keep_versions lan_pairing
        listen listen_is_default log map_port max_versions mdns merge_texts merge_with min_free modes name
        notes notify_command passed_over peers read_only_group relay relays scan_interval socket speed_limits
        state_dir trust_lan }
    p2p_sync_daemon::control::Accepted { unchanged version }
    p2p_sync_daemon::control::Access { group own_uid read_only_group }
    p2p_sync_daemon::control::Approved { device name role }
    p2p_sync_daemon::control::Backend { commands notifications status }
    p2p_sync_daemon::control::Dropped { bytes files versions }
    p2p_sync_daemon::control::HistoryPage { more versions }
    p2p_sync_daemon::control::Joined { group role }
    p2p_sync_daemon::control::JournalSummary { in_use last_stop_clean open_installs recovered size_bytes uses
        }
    p2p_sync_daemon::control::PathVersion { at_hand author conflict current entry id moved role_then seq
        time_ms void }
    p2p_sync_daemon::control::Proven { event group item proof }
    p2p_sync_daemon::control::QuarantinePage { items next }
    p2p_sync_daemon::control::Quarantined { event path version }
    p2p_sync_daemon::control::RestoreProblem { not_at_hand path reason }
    p2p_sync_daemon::control::RestoreStep { done failed problems restored unchanged version }
    p2p_sync_daemon::control::StatusSnapshot { author_bytes author_quota bytes_in bytes_out engine failure
        folder left_out limits listen name progress started_at unreadable unreadable_count version warnings
        was_bare was_put_back watcher_degraded }
    p2p_sync_daemon::control::VerifyStep { checked done faults faults_total total }
    p2p_sync_daemon::control::Warning { code message }
    p2p_sync_daemon::control::WhyAnswer { blockers obstacle report }
    p2p_sync_daemon::daemon::Changeable { author_quota automatic_locks document_locks ignore lan_pairing
        min_free peers retention speed_limits }
    p2p_sync_daemon::daemon::Options { author_quota automatic_locks control_group control_read_only_group
        delete_guard document_locks fallback_port folder ignore join keep_deleted lan_pairing listen map_port
        mdns merge_texts merge_with min_free modes name peers rebind relay relays retention scan_interval
        socket speed_limits state_dir trust_lan }
    p2p_sync_daemon::free_space::NoRoom { free needed reserved }
    p2p_sync_daemon::history_query::Accepted { unchanged version }
    p2p_sync_daemon::history_query::Conflict { path versions }
    p2p_sync_daemon::history_query::ConflictChoice { file give_up own path seen }
    p2p_sync_daemon::history_query::ConflictPage { conflicts more }
    p2p_sync_daemon::history_query::ConflictVersion { ancestor copy version }
    p2p_sync_daemon::history_query::Dropped { bytes files versions }
    p2p_sync_daemon::history_query::HistoryPage { more versions }
    p2p_sync_daemon::history_query::OwnFile { path version }
    p2p_sync_daemon::history_query::PathVersion { at_hand author conflict current entry id moved role_then seq
        time_ms void }
    p2p_sync_daemon::history_query::QuarantinePage { items next }
    p2p_sync_daemon::history_query::Quarantined { event path version }
    p2p_sync_daemon::history_query::RestoreProblem { not_at_hand path reason }
    p2p_sync_daemon::history_query::RestoreStep { done failed problems restored unchanged version }
    p2p_sync_daemon::ignore_rules::Pattern { place text }
    p2p_sync_daemon::installer::Displaced { kept_at path }
    p2p_sync_daemon::installer::InstallBatch { results token }
    p2p_sync_daemon::installer::KeptFile { content kept_at_ms mode mtime_ns path place size tx }
    p2p_sync_daemon::installer::KnownFile { content fingerprint path }
    p2p_sync_daemon::installer::Purged { bytes files }
    p2p_sync_daemon::installer::Recovery { displaced installs token }
    p2p_sync_daemon::installer::RestoreJob { entry path }
    p2p_sync_daemon::installer::Retention { keep max_size }
    p2p_sync_daemon::installer::Survey { changed dirs gone known strange }
    p2p_sync_daemon::journal::Intent { action expect from new path staged tx }
    p2p_sync_daemon::journal::OwnLog { device group }
    p2p_sync_daemon::journal::Summary { in_use open_installs size_bytes }
    p2p_sync_daemon::ledger_query::JudgedEvent { event read verdict }
    p2p_sync_daemon::ledger_query::LedgerEvent { arrival stored }
    p2p_sync_daemon::ledger_query::LedgerPlace { id key }
    p2p_sync_daemon::ledger_query::LedgerQuery { after device limit newest_first order path since_ms }
    p2p_sync_daemon::ledger_query::Proven { event group item proof }
    p2p_sync_daemon::ledger_query::VerifyStep { checked done faults faults_total total }
    p2p_sync_daemon::network::NetworkConfig { fallback_port listen mdns secret trust_lan }
    p2p_sync_daemon::network::NetworkHandle { commands ends events streams }
    p2p_sync_daemon::paths::Environment { current_dir host_name uid vars }
    p2p_sync_daemon::progress::Amount { bytes_done bytes_to_go pace paths_done paths_to_go }
    p2p_sync_daemon::progress::DeviceProgress { device holds }
    p2p_sync_daemon::progress::FileProgress { done pace path size to }
    p2p_sync_daemon::progress::Progress { devices elsewhere files folder held unpublished }
    p2p_sync_daemon::progress::Speed { bytes_per_second left }
    p2p_sync_daemon::root_dir::PathError { action path source }
    p2p_sync_daemon::scanner::ScanReport { files lacks lock_files problems retry stopped }
    p2p_sync_daemon::speed_limits::Held { is_chosen now rule }
    p2p_sync_daemon::speed_limits::Limits { all devices each exempt_lan }
    p2p_sync_daemon::speed_limits::LimitsNow { all of_devices }
    p2p_sync_daemon::speed_limits::Report { all devices each exempts_lan }
    p2p_sync_daemon::store::AuditStep { checked faults total }
    p2p_sync_daemon::store::Counts { copies events files installed needs }
    p2p_sync_daemon::store::LedgerEnd { first group logs }
    p2p_sync_daemon::transfer::Coming { here size }
    p2p_sync_daemon::transfer::FetchTiming { hello retry stall }
    p2p_sync_daemon::transfer::Going { reached size }
    p2p_sync_daemon::transfer::OpenFolderError { path source }
    p2p_sync_daemon::vfs::PathError { action path source }
    p2p_sync_daemon::vfs::Stat { ctime_ns dev ino links mode mtime_ns size }
    p2p_sync_daemon::volume::Volume { has_link_times ignores_case is_shared keeps_inodes keeps_modes
        notes_changes syncs_at_once }
    p2p_sync_daemon::worktree::Displaced { kept_at path }
    p2p_sync_daemon::worktree::InstallBatch { results token }
    p2p_sync_daemon::worktree::KeptFile { content kept_at_ms mode mtime_ns path place size tx }
    p2p_sync_daemon::worktree::Purged { bytes files }
    p2p_sync_daemon::worktree::Recovery { displaced installs token }
    p2p_sync_daemon::worktree::RestoreJob { entry path }
    p2p_sync_daemon::worktree::Retention { keep max_size }
}
