//! The released paths of `p2p_sync_core`.

items! {
    p2p_sync_core { access content delta encoding engine fold ids ignore ledger lock merkle rel_path signature
        ticket time tree }
    p2p_sync_core::access { AdminEvent Branch Deed Fork GrantChange GrantDeed GrantFlags History Kept
        LiveGrant LogPoint Position Rank Rights Role RoleChange Scopes ScopesError Span Writable dominates
        evaluate level }
    p2p_sync_core::content { CHUNK_SIZE ChunkHash Manifest ManifestError ManifestHasher chunk_count chunk_len
        hash_chunk }
    p2p_sync_core::delta { Cutter Grain Piece PieceIndex Segment locate unused }
    p2p_sync_core::encoding { EncodingError MAX_ARRAY MAX_DEPTH MAX_ELEMENTS ShapeError check }
    p2p_sync_core::engine { Batch BatchNo COMPARE COMPARE_NOW Cause Command CommandError CommandId Cut
        DELETE_GUARD EngineConfig FetchFailure FetchJob FileAt FolderState FoundBy GossipMessage Head Here
        Holders InboundId Input InstallAction InstallJob InstallOutcome InstallResult InviteReport JoinChoice
        JoinCounts JoinRequest Lacks LanDevice LocalChange LockCommand LockReply LockReport LookNo
        MAX_FILES_ASKED MAX_PAGE_BYTES MAX_PRESENT_BYTES MAX_PUSH_BYTES MassChange MemberReport MembersCommand
        MembersReply Membership Notification Observed Output OwnLogName OwnLogNotes OwnLogSize PairCode
        PairCommand PairError PairReply PeerStatus Recovered RecoveredInstall RecoverySecret Redeem
        RefuseReason RefusedBy Removal Reply Request RequestFailed RequestId Response ScanNo StateView Status
        StoredEvent SyncEngine Taken Verdict VoterReport VotersError VotersReport Vouch WhyReport Write
        version_of }
    p2p_sync_core::fold { Applied Fence Fences Operation Origin Past PathState Rebuilt Said Standing Version
        WriteOrder behind names set }
    p2p_sync_core::fold::names { Here Resolution Words all_copy_names copy_names name_in_words names_up_to
        resolve }
    p2p_sync_core::fold::set { Outcome fold_set heads }
    p2p_sync_core::ids { ContentHash DeviceId Dot EventId GroupId IdError ShortId }
    p2p_sync_core::ignore { IgnoreNothing IgnoreRules }
    p2p_sync_core::ledger { Body BodyError Byline EndReason EventError EventKind FORMAT_VERSION Genesis Grant
        GrantVia Header Invite Item ItemProof Keep Left LockBreak LockEnd LockGrant LogError LogHead LogState
        MAX_BODY MAX_HEADER MAX_ITEMS Person PersonError Policy Put PutFlags Revoke SealedSlots Seen
        SignedEvent VerifiedEvent Voters audit proof }
    p2p_sync_core::ledger::audit { Audit Depth Fault Row Wrong }
    p2p_sync_core::ledger::proof { MAX_PROOF MakeError Member ProofError Sighting Source Statement Step
        VERSION check make }
    p2p_sync_core::lock { Answer AskNo Attempt Certificate CertificateError Claim Electorate Known Lease
        LockError LockManager LockNo LockOutput MAX_VOTERS Nonce Progress Request Resource ResourceError
        Sealed Slot SlotId Token Vote Voted Voter VoterState Wanted quorum reconfiguration slots_from_bytes
        slots_to_bytes succession }
    p2p_sync_core::lock::reconfiguration { Next Report Seal Succession SuccessionError take_over }
    p2p_sync_core::lock::succession { Next Report Seal Succession SuccessionError take_over }
    p2p_sync_core::merkle { Hash InclusionPath Peaks consistency_proof empty_root inclusion_proof leaf_hash
        node_hash root verify_consistency verify_inclusion }
    p2p_sync_core::rel_path { OWN_DIR RelPath RelPathError }
    p2p_sync_core::signature { ARE_FORGEABLE key_pair }
    p2p_sync_core::ticket { MAX_ADDRESSES MAX_ADDRESS_LEN MAX_TEXT_LEN PREFIX Ticket TicketError is_meant }
    p2p_sync_core::time { BootInstant Hlc Now }
    p2p_sync_core::tree { Entry Fingerprint Installed Node }
}

// Variants.
items! {
    p2p_sync_core::access::Deed { Cancel Grant Invite Revoke }
    p2p_sync_core::access::Kept { Points UntilSeen }
    p2p_sync_core::access::Role { Admin Editor Owner Viewer }
    p2p_sync_core::access::RoleChange { Cancel Grant Invite Revoke }
    p2p_sync_core::access::ScopesError { Order TooMany }
    p2p_sync_core::content::ManifestError { Count Root }
    p2p_sync_core::delta::Grain { Coarse Fine }
    p2p_sync_core::encoding::EncodingError { Kind Limit NotShortest Text Trailing Truncated }
    p2p_sync_core::engine::Cause { Deleted DeletionHeld Fetching InSync Installing JoinHeld Leased NeedsLock
        NoSource Parked Publishing Queued Starting Unknown Waiting }
    p2p_sync_core::engine::Command { ConfirmDeletes CreateInvite Join Leave Lock Members Pair Rescan
        ResolveJoin ReviewChanges SetPaused WhoHolds Why }
    p2p_sync_core::engine::CommandError { AlreadyInGroup BadTicket Busy CatchingUp Invalid Lock Locked NoGroup
        NoInvite NoLock NoMember NoRecovery NotAllowed Outranked OwnEventsMissing Pair Refused Unreachable
        Voters WrongRecovery }
    p2p_sync_core::engine::Cut { Event Number }
    p2p_sync_core::engine::FetchFailure { Disk NoSource }
    p2p_sync_core::engine::FolderState { InSync Paused Removed Scanning Starting Syncing }
    p2p_sync_core::engine::FoundBy { Look Scan Watcher }
    p2p_sync_core::engine::GossipMessage { EventAnnounced }
    p2p_sync_core::engine::Input { Command Connected Disconnected FetchFailed Fetched Gossip IgnoreRules
        Installed LanPeer LocalChanges Looked Parts Persisted Request Response ScanFailed ScanFinished Start
        Stop Unfinished }
    p2p_sync_core::engine::InstallAction { Move Put Remove SetMeta }
    p2p_sync_core::engine::InstallOutcome { Changed ContentMissing Done Failed Gone NotEmpty }
    p2p_sync_core::engine::JoinChoice { KeepBoth PreferGroup }
    p2p_sync_core::engine::LockCommand { Acquire Break DocumentClosed DocumentOpened List ListPolicies
        ListVoters Release SetPolicy SetVoters }
    p2p_sync_core::engine::LockReply { Ended Held List Policies Voters }
    p2p_sync_core::engine::MembersCommand { CancelInvite ChangeRole ForgetRecovery List ListInvites Remove
        Rename SetPerson ShowRecovery UseRecovery }
    p2p_sync_core::engine::MembersReply { Invites Members Recovery Removed }
    p2p_sync_core::engine::Notification { ChangeRejected ConflictCopy Denied JoinRequested MemberAdded
        MemberRemoved PathPublished PathStuck PathSynced PeerConnected PeerDisconnected PeerLimited
        PeerMisbehaved UpgradeNeeded }
    p2p_sync_core::engine::Output { Announce Dial DropContent Fetch Gossip Install Look Members Notify Persist
        Reply Request Rescan Respond Scan SeekLan Undial Vouch }
    p2p_sync_core::engine::PairCommand { Approve Cancel Join List Refuse }
    p2p_sync_core::engine::PairError { Ambiguous BadAnswer Busy GivenUp MayNotAdmit NoSuchName NoSuchRequest
        NotUnique TimeIsUp TurnedDown WrongCode }
    p2p_sync_core::engine::PairReply { Approved Code Found }
    p2p_sync_core::engine::RefuseReason { BadInvite Busy Expired MayNotAdmit NotAsked NotMember OtherGroup
        UsedUp }
    p2p_sync_core::engine::Reply { Done Holders Invited Joined Left Lock Members Pair Why }
    p2p_sync_core::engine::Request { Heads Holds InSync JoinAsk JoinHello JoinRedeem JoinReveal JoinTrustLan
        JoinWho Lacking Lock Present Pull Push Recall }
    p2p_sync_core::engine::Response { Accepted Ack Challenge Events Heads Here Holds Lock Refused Removed Same
        }
    p2p_sync_core::engine::VotersError { Contended Count Refused Same TooManyLocks Unreachable }
    p2p_sync_core::engine::Write { CopyName Event Forget Installed Log Manifest Mention Need PathState
        Replaced Setting Version }
    p2p_sync_core::fold::Operation { Discard Write }
    p2p_sync_core::fold::Said { Discard Write }
    p2p_sync_core::fold::names::Here { ImpliedDir Nothing Version }
    p2p_sync_core::ids::IdError { Hex Length }
    p2p_sync_core::ledger::BodyError { Mismatch }
    p2p_sync_core::ledger::EndReason { Lapsed Released }
    p2p_sync_core::ledger::EventError { Body Encoding Shape Signature TooLarge Version }
    p2p_sync_core::ledger::EventKind { Admin Genesis Unknown Work }
    p2p_sync_core::ledger::GrantVia { Author Invite }
    p2p_sync_core::ledger::Item { Byline Cancel Del Discard Genesis Grant Invite LockBreak LockEnd LockGrant
        Name Person Policy Put Reviewed Revoke Unknown Voters }
    p2p_sync_core::ledger::Keep { Heads UntilSeen }
    p2p_sync_core::ledger::LogError { Clock Gap Known PrevRoot SeenBack }
    p2p_sync_core::ledger::Policy { Auto Off Required }
    p2p_sync_core::ledger::audit::Depth { Fast Full }
    p2p_sync_core::ledger::audit::Wrong { Column Event Log LogEnd Missing NotAdmitted NotFounded SecondGenesis
        SeenLater SeenMissing SeenOther Twice }
    p2p_sync_core::ledger::proof::MakeError { Damaged Forked NoSuchItem NotAllowed Source }
    p2p_sync_core::ledger::proof::ProofError { Encoding Event Item Log NotAProof OtherGroup Past Power Role
        Shape Signature TooLarge Unused Version }
    p2p_sync_core::lock::Answer { Busy Denied Done Forgot Full Gone Granted NotYet Reported Sealed Stale
        WrongEpoch }
    p2p_sync_core::lock::CertificateError { Claim Quorum Signature Voter }
    p2p_sync_core::lock::LockError { Behind Busy Contended Denied Lapsed NoQuorum Sealed Unfit }
    p2p_sync_core::lock::LockOutput { Ask Failed Granted Held Released }
    p2p_sync_core::lock::Progress { Granted Refused Waiting }
    p2p_sync_core::lock::Request { Acquire Release Renew Seal Stand Unseal }
    p2p_sync_core::lock::ResourceError { Own Path }
    p2p_sync_core::lock::reconfiguration::SuccessionError { Epoch Quorum Seal Voters }
    p2p_sync_core::lock::succession::SuccessionError { Epoch Quorum Seal Voters }
    p2p_sync_core::rel_path::RelPathError { Component Depth Length }
    p2p_sync_core::ticket::TicketError { Addresses Damaged Encoding Prefix Version }
    p2p_sync_core::tree::Node { Dir File Link }
}

functions! {
    p2p_sync_core::access::AdminEvent { has has_seen }
    p2p_sync_core::access::GrantFlags { bits from_bits }
    p2p_sync_core::access::History { add add_branch add_fork branch deeds event events first_seen fork logs
        new note_seen reach role_changes }
    p2p_sync_core::access::LiveGrant { is_current is_live_at level }
    p2p_sync_core::access::Rights { current device devices grants live_at role role_at steps writable
        writable_at }
    p2p_sync_core::access::Role { as_str code from_code may_give may_write }
    p2p_sync_core::access::Scopes { MAX covers from_sorted new paths whole within }
    p2p_sync_core::access::Span { OPEN contains }
    p2p_sync_core::access::Writable { covers }
    p2p_sync_core::content::Manifest { chunks content new of_chunks size }
    p2p_sync_core::content::ManifestHasher { finish new update }
    p2p_sync_core::delta::Cutter { end new push }
    p2p_sync_core::delta::Grain { cut max_len min_len }
    p2p_sync_core::delta::Piece { ENCODED_LEN decode encode is_empty len of }
    p2p_sync_core::delta::PieceIndex { new }
    p2p_sync_core::delta::Segment { push_to range within }
    p2p_sync_core::encoding::ShapeError { new }
    p2p_sync_core::engine::CommandError { is_passing }
    p2p_sync_core::engine::LockReport { is_of_document }
    p2p_sync_core::engine::OwnLogNotes { issued new }
    p2p_sync_core::engine::PairCode { parse }
    p2p_sync_core::engine::Recovered { is_readable was_always_alone }
    p2p_sync_core::engine::RecoverySecret { as_bytes from_slice new }
    p2p_sync_core::engine::Request { is_join }
    p2p_sync_core::engine::SyncEngine { device expect_own_log guard_mass_changes handle_fs_event handle_input
        handle_network_event handle_timeout held_deletions ignores_by is_fetching is_installing is_joining
        is_telling lacked_by lacking local_backlog may_write name new own_events_missing own_locked own_locks
        own_log_name own_log_size own_seq paths_lacking poll_output poll_timeout reconfigure return_to_group
        role_at set_refused set_utc_offset status uses_content verdict was_in_group }
    p2p_sync_core::engine::Taken { SETTING of read }
    p2p_sync_core::fold::Fences { add as_slice end from_vec }
    p2p_sync_core::fold::PathState { apply copies discard head heads_with is_live standing winner }
    p2p_sync_core::fold::Rebuilt { new take }
    p2p_sync_core::fold::Standing { FENCED meet }
    p2p_sync_core::fold::Version { node order origins_of require_lock }
    p2p_sync_core::fold::names::Words { of }
    p2p_sync_core::ids::ContentHash { of }
    p2p_sync_core::ids::DeviceId { short }
    p2p_sync_core::ids::EventId { as_group id16 }
    p2p_sync_core::ids::ShortId { devices label }
    p2p_sync_core::ledger::Body { from_bytes to_bytes }
    p2p_sync_core::ledger::EventKind { code from_code is_unknown_critical }
    p2p_sync_core::ledger::Header { from_bytes to_bytes }
    p2p_sync_core::ledger::Item { ended_lock from_bytes is_of_lock is_unknown_critical path to_bytes }
    p2p_sync_core::ledger::ItemProof { holds }
    p2p_sync_core::ledger::LockGrant { certificate new }
    p2p_sync_core::ledger::LogState { begin_branch check_next empty has_seen note_seen push size }
    p2p_sync_core::ledger::Person { as_str parse }
    p2p_sync_core::ledger::Policy { ALL }
    p2p_sync_core::ledger::SignedEvent { id is_empty item_proof len read_stored sign verify }
    p2p_sync_core::ledger::Voters { new next succession }
    p2p_sync_core::ledger::audit::Audit { events expect finish logs new }
    p2p_sync_core::lock::Attempt { TIMEOUT claim deadline handle_answer handle_lost new progress started }
    p2p_sync_core::lock::Certificate { check }
    p2p_sync_core::lock::Claim { MAX_BYTES MAX_RESOURCES MAX_TTL conflicts_with from_bytes id is_well_formed
        to_bytes vote_message }
    p2p_sync_core::lock::Lease { handle_doubt handle_granted holds new renew unproven until }
    p2p_sync_core::lock::LockManager { RELEASE_TIMEOUT acquire_lock forget granted_until handle_answer
        handle_refused handle_timeout holds new poll_output poll_timeout recorded release_lock replace_voters
        resume voter_connected }
    p2p_sync_core::lock::Resource { covers file is_subtree overlaps parse path subtree to_bytes }
    p2p_sync_core::lock::Vote { holds sign }
    p2p_sync_core::lock::Voter { MAX_DURABLE MAX_OF_HOLDER MAX_REPORT MAX_SETS MAX_SLOTS MAX_STEP ends enter
        from_parts new remove state }
    p2p_sync_core::lock::VoterState { from_bytes new to_bytes }
    p2p_sync_core::lock::reconfiguration::Next { hash is_well_formed }
    p2p_sync_core::lock::reconfiguration::Report { message }
    p2p_sync_core::lock::reconfiguration::Seal { holds sign }
    p2p_sync_core::lock::reconfiguration::Succession { check }
    p2p_sync_core::lock::succession::Next { hash is_well_formed }
    p2p_sync_core::lock::succession::Report { message }
    p2p_sync_core::lock::succession::Seal { holds sign }
    p2p_sync_core::lock::succession::Succession { check }
    p2p_sync_core::merkle::InclusionPath { finish new push }
    p2p_sync_core::merkle::Peaks { from_parts hashes push root size }
    p2p_sync_core::rel_path::RelPath { MAX_COMPONENT MAX_DEPTH MAX_LEN ancestors as_bytes below_range
        components file_name is_below is_own join parent with_file_name }
    p2p_sync_core::ticket::Ticket { parse to_short }
    p2p_sync_core::time::BootInstant { after as_millis from_millis since }
    p2p_sync_core::time::Hlc { LAST_DATE bits from_bits may_follow may_follow_unknown next wall_ms }
    p2p_sync_core::tree::Installed { is_set_aside }
    p2p_sync_core::tree::Node { MAX_TARGET content is_dir size }
}

fields! {
    p2p_sync_core::access::AdminEvent { author hlc id log role_changes seen seq }
    p2p_sync_core::access::Branch { device from of }
    p2p_sync_core::access::Fork { device from of }
    p2p_sync_core::access::GrantChange { device flags invite role scopes }
    p2p_sync_core::access::GrantDeed { device flags invite role scopes }
    p2p_sync_core::access::GrantFlags { admit archive voter }
    p2p_sync_core::access::History { founder recovery }
    p2p_sync_core::access::LiveGrant { device ended_by ends flags invite place rank role scopes spans }
    p2p_sync_core::access::LogPoint { log size }
    p2p_sync_core::access::Span { from to }
    p2p_sync_core::delta::Segment { at len old }
    p2p_sync_core::engine::Batch { no writes }
    p2p_sync_core::engine::EngineConfig { automatic_locks delete_guard keeps_modes lan_pairing name secret
        seed trust_lan }
    p2p_sync_core::engine::FetchJob { bases content from similar size sure }
    p2p_sync_core::engine::FileAt { content path }
    p2p_sync_core::engine::Head { device id16 size }
    p2p_sync_core::engine::Here { device_name group group_name }
    p2p_sync_core::engine::Holders { asked elsewhere here }
    p2p_sync_core::engine::InstallJob { action expect path }
    p2p_sync_core::engine::InstallResult { date_ns made outcome path }
    p2p_sync_core::engine::InviteReport { by expires_ms is_open key max_uses person role scopes uses }
    p2p_sync_core::engine::JoinCounts { differing new old same }
    p2p_sync_core::engine::JoinRequest { code device name }
    p2p_sync_core::engine::Lacks { bytes here paths }
    p2p_sync_core::engine::LanDevice { device here }
    p2p_sync_core::engine::LocalChange { after found_by path seen_at }
    p2p_sync_core::engine::LockReport { durable holder is_confirmed is_own note place resources since_ms token
        until_ms }
    p2p_sync_core::engine::MassChange { count device examples }
    p2p_sync_core::engine::MemberReport { device ended_by events flags granted_by name person reason
        removed_by role scopes }
    p2p_sync_core::engine::Membership { flags role scopes }
    p2p_sync_core::engine::Observed { entry fingerprint manifest }
    p2p_sync_core::engine::OwnLogSize { events members votes }
    p2p_sync_core::engine::PeerStatus { address connected device in_sync leaves_out name near person role }
    p2p_sync_core::engine::Recovered { admin_events copies_count installed_count logs needs settings }
    p2p_sync_core::engine::RecoveredInstall { before moved_from now path }
    p2p_sync_core::engine::Redeem { grant_sig group invite name nonce_sig }
    p2p_sync_core::engine::Removal { cut reason with_admitted }
    p2p_sync_core::engine::Status { bytes_needed conflicts deletions_held device events files_needed
        files_total forked former_group group join join_held join_requests mass_changes own_events_missing
        peers recovery_unread refused rejected role state stuck stuck_count }
    p2p_sync_core::engine::StoredEvent { author event id kind log seq }
    p2p_sync_core::engine::Verdict { is_unauthorized role unauthorized }
    p2p_sync_core::engine::VoterReport { device is_member is_reached }
    p2p_sync_core::engine::VotersReport { chosen_by epoch is_forced voters }
    p2p_sync_core::engine::Vouch { files id }
    p2p_sync_core::engine::WhyReport { author behind cause copies copy_of locks needs_lock path paused present
        removal }
    p2p_sync_core::fold::Applied { is_head replaced }
    p2p_sync_core::fold::Fence { ends grant holder token }
    p2p_sync_core::fold::Origin { dot order plain token }
    p2p_sync_core::fold::PathState { fenced fences heads shown }
    p2p_sync_core::fold::Rebuilt { known replaced state }
    p2p_sync_core::fold::Standing { fenced knew token }
    p2p_sync_core::fold::Version { base dot entry event hlc import origins standing }
    p2p_sync_core::fold::set::Outcome { copies fenced heads winner }
    p2p_sync_core::ids::Dot { device item seq }
    p2p_sync_core::ledger::Body { items seed }
    p2p_sync_core::ledger::Byline { name utc_offset }
    p2p_sync_core::ledger::Genesis { name recovery }
    p2p_sync_core::ledger::Grant { device flags name person role scopes via }
    p2p_sync_core::ledger::Header { author body_len body_root hlc kind n_items prev_root seen seq wall_ms }
    p2p_sync_core::ledger::Invite { expires_ms key max_uses person role scopes }
    p2p_sync_core::ledger::ItemProof { item path salt }
    p2p_sync_core::ledger::Left { log size }
    p2p_sync_core::ledger::LockBreak { grant reason }
    p2p_sync_core::ledger::LockEnd { grant reason }
    p2p_sync_core::ledger::LockGrant { durable nonce note resources token ttl until_ms votes }
    p2p_sync_core::ledger::LogHead { root size }
    p2p_sync_core::ledger::LogState { author hlc last_id left name peaks seen }
    p2p_sync_core::ledger::Put { base entry flags moved_from path }
    p2p_sync_core::ledger::PutFlags { import metadata }
    p2p_sync_core::ledger::Revoke { device keep reason }
    p2p_sync_core::ledger::SealedSlots { sig slots voter }
    p2p_sync_core::ledger::Seen { device id16 next_seq }
    p2p_sync_core::ledger::SignedEvent { body header signature }
    p2p_sync_core::ledger::VerifiedEvent { body header id signed }
    p2p_sync_core::ledger::Voters { epoch nonce seals voters }
    p2p_sync_core::ledger::audit::Fault { device seq what }
    p2p_sync_core::ledger::audit::Row { author body header id kind seq short signature }
    p2p_sync_core::ledger::proof::Member { device flags name role scopes }
    p2p_sync_core::ledger::proof::Sighting { event member wall_ms }
    p2p_sync_core::ledger::proof::Statement { author chain dot event group hlc item log_size seen_by wall_ms }
    p2p_sync_core::ledger::proof::Step { by event item wall_ms }
    p2p_sync_core::lock::Certificate { claim votes }
    p2p_sync_core::lock::Claim { durable holder nonce resources token ttl }
    p2p_sync_core::lock::Electorate { epoch group highest voters }
    p2p_sync_core::lock::Sealed { by next }
    p2p_sync_core::lock::Slot { claim durable }
    p2p_sync_core::lock::Token { epoch n }
    p2p_sync_core::lock::Vote { sig voter }
    p2p_sync_core::lock::Voted { answer has sig }
    p2p_sync_core::lock::VoterState { epoch floor forgot sealed set slots stands unsealed }
    p2p_sync_core::lock::Wanted { durable resources wait_until }
    p2p_sync_core::lock::reconfiguration::Next { epoch nonce owner voters }
    p2p_sync_core::lock::reconfiguration::Report { epoch next slots }
    p2p_sync_core::lock::reconfiguration::Seal { report sig voter }
    p2p_sync_core::lock::reconfiguration::Succession { next seals }
    p2p_sync_core::lock::succession::Next { epoch nonce owner voters }
    p2p_sync_core::lock::succession::Report { epoch next slots }
    p2p_sync_core::lock::succession::Seal { report sig voter }
    p2p_sync_core::lock::succession::Succession { next seals }
    p2p_sync_core::ticket::Ticket { addresses group secret }
    p2p_sync_core::time::Now { boot wall_ms }
    p2p_sync_core::tree::Entry { mode mtime_ns node }
    p2p_sync_core::tree::Fingerprint { ctime_ns ino mode mtime_ns size }
    p2p_sync_core::tree::Installed { copy_of dots entry fingerprint }
}
