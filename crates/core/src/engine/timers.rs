//! The engine's timeouts, delays and intervals, and the order that they must keep.
//!
//! The lock protocol's own are in [`crate::lock`]. Rules that compare the timestamps of events or files keep their
//! windows beside them.

use std::time::Duration;

use crate::lock::LEASE;

// Publishing and moves

/// The minimum time between two events of this device: at most 20 per second.
pub(super) const PUBLISH_INTERVAL: Duration = Duration::from_millis(50);
/// The longest time between two steps of a save through a file server. Nothing tells them from a real creation or deletion.
pub(super) const SAVE_STEP: Duration = Duration::from_secs(2);
/// How long after the last report a moved file waits for its old path to be reported missing.
pub(super) const MOVE_SOURCE_QUIET: Duration = Duration::from_secs(2);
/// The longest wait while reports keep coming; renames in a scan that takes longer are published as copies.
pub(super) const MOVE_SOURCE_MAX: Duration = Duration::from_secs(30);
/// Roughly how long a vanished entry may take to appear at another path.
pub(super) const VANISHED_EXPIRY: Duration = Duration::from_secs(30);
/// How long changes wait after a directory was replaced by another: the old one may be about to be reported at a new path.
pub(super) const REPLACED_DIR_DELAY: Duration = Duration::from_millis(400);
/// How long after its last report a rename is published although some of its old entries were not reported missing.
pub(super) const RENAME_QUIET: Duration = Duration::from_secs(2);
/// The same while the old path itself has not been scanned: the scanner may be hashing a large file.
pub(super) const RENAME_QUIET_MAX: Duration = Duration::from_mins(5);
/// How long a rename waits for a connected device to end its lease.
pub(super) const RENAME_RECALL: Duration = Duration::from_secs(5);
/// How long a version waits for others that are still arriving, so that related files are carried in one event.
pub(super) const CARRY_BATCH: Duration = Duration::from_secs(3);
/// How long an author leaves the carrying to the device that made the move, while that is connected.
pub(super) const CARRY_FALLBACK: Duration = Duration::from_secs(10);
/// The time between two attempts to carry versions to their new paths.
pub(super) const CARRY_RETRY: Duration = Duration::from_millis(500);

// Fetching and installing

/// The first delay before a failed path is retried; doubles up to [`INSTALL_RETRY_MAX`].
pub(super) const INSTALL_RETRY_MIN: Duration = Duration::from_millis(200);
/// The longest delay before a failed path is retried.
pub(super) const INSTALL_RETRY_MAX: Duration = Duration::from_secs(60);
/// The longest delay before a small file that a program has open is retried.
pub(super) const IN_USE_RETRY: Duration = Duration::from_secs(3);
/// A file counts as being written for this long after its last save.
pub(super) const WRITER_PAUSE: Duration = Duration::from_secs(5);
/// How long the status reports that an edit went into a hidden directory.
pub(super) const FILE_NOTICE: Duration = Duration::from_hours(24);
/// The first delay before peers are asked again for a content that none of them had, with no sign that one has it now; doubles up
/// to 64 times that.
pub(super) const SOURCE_RETRY: Duration = Duration::from_secs(10);
/// The same where two machines have one key: each request may reach either of them, and the answer that one lacks the content
/// does not cover its twin. The delay doubles with every fourth request, up to eight times that.
pub(super) const TWIN_RETRY: Duration = Duration::from_secs(1);
/// How long a move waits for its next event. No message says that the mover has stopped in the middle.
pub(super) const DIR_MOVE_NEXT_EVENT: Duration = Duration::from_secs(30);

// Pausing, ignoring, scrubbing and purging

/// The longest time between two checks of the wall clock, which can be set during a timed pause.
pub(super) const PAUSE_CLOCK_CHECK: Duration = Duration::from_secs(60);
/// The pause between two batches of paths to which new ignore rules are applied, so that other work gets its turn.
pub(super) const IGNORE_BATCH_INTERVAL: Duration = Duration::from_millis(5);
/// The time between two saves of the record of kept-back entries, after a burst of saves.
pub(super) const KEPT_BACK_SAVE: Duration = Duration::from_secs(30);
/// How often the position of a scheduled scrub is stored.
pub(super) const SCRUB_SAVE: Duration = Duration::from_secs(60);
/// How long a scrub's report waits for the verdicts on its files; a lock can delay them indefinitely.
pub(super) const SCRUB_VERDICT_WAIT: Duration = Duration::from_secs(10);
/// The delay before a purge that had to wait is checked again; it doubles up to [`PURGE_RETRY_MAX`].
pub(super) const PURGE_RETRY_MIN: Duration = Duration::from_millis(500);
pub(super) const PURGE_RETRY_MAX: Duration = Duration::from_secs(60);

// Mass changes

/// The delay of a deferred evaluation for each change in its burst: several times the cost of evaluating it.
pub(super) const MASS_DELAY_PER_CHANGE: Duration = Duration::from_micros(100);
/// How long nothing must be fetched or installed before the missing files count as failed; covers the first retries.
pub(super) const REFETCH_TIMEOUT: Duration = Duration::from_secs(2);
/// How long a restore waits for the mass change to stop growing and for other devices' leases to end or lapse.
pub(super) const RESTORE_WAIT_MAX: Duration = Duration::from_secs(65);
/// A restore starts when the mass change has not grown for this long, and checks leases at this interval.
pub(super) const RESTORE_QUIET: Duration = Duration::from_secs(1);

// Merging conflicts

/// The delay before the first turn, in case a program is about to save again.
pub(super) const MERGE_FIRST_TURN: Duration = Duration::from_secs(2);
/// The length of a turn, for a merge by lines and by program.
pub(super) const MERGE_TURN: [Duration; 2] = [Duration::from_secs(2), Duration::from_secs(5)];
/// The longest delay between two checks of a file that is locked or not synced yet.
pub(super) const MERGE_RETRY_MAX: Duration = Duration::from_secs(16);
/// The time that the caller and the scanner have to write and report a change, before another may replace it.
pub(super) const MERGE_WRITE_TIMEOUT: Duration = Duration::from_mins(2);
/// The minimum time between two merges of one file by this device. Programs that write it on two devices would never stop.
pub(super) const MERGE_COOLDOWN: Duration = Duration::from_secs(20);

// Leases

/// The shortest and longest time that a save waits for voters. In between it is four times their last response time.
pub(super) const LEASE_VOTE_MIN: Duration = Duration::from_millis(50);
pub(super) const LEASE_VOTE_MAX: Duration = Duration::from_millis(300);
/// The assumed response time of a voter that has not answered yet.
pub(super) const VOTER_INITIAL_RTT: Duration = Duration::from_millis(75);
/// How long saves do not wait for a voter that has repeatedly answered late.
pub(super) const SLOW_VOTER_BACKOFF: Duration = Duration::from_mins(1);
/// How long a save waits for another device's lease, which ends within 60 s unless it is renewed; clocks may differ in speed
/// by five per cent.
pub(super) const LEASE_LAPSE: Duration = Duration::from_secs(63);
/// The time before another device's lease is requested again; doubled each time, up to `LEASE_RETRY_MAX`.
pub(super) const LEASE_RETRY_MIN: Duration = Duration::from_millis(250);
pub(super) const LEASE_RETRY_MAX: Duration = Duration::from_secs(5);
/// How long a lease is held after the last save.
pub(super) const LEASE_IDLE: Duration = Duration::from_secs(30);
/// Leases that would end within this time end together with the first one, in one event.
pub(super) const LEASE_END_BATCH: Duration = Duration::from_secs(5);

// Locks

/// How long to wait for missing events and content after the voters granted a lock.
pub(super) const LOCK_SYNC_TIMEOUT: Duration = Duration::from_secs(10);
/// How long to wait for the event of a conflicting lock that a voter reported.
pub(super) const LOCK_CONFLICT_TIMEOUT: Duration = Duration::from_secs(2);
/// How long to wait for pending changes to be published before their lock is released.
pub(super) const UNLOCK_PUBLISH_TIMEOUT: Duration = Duration::from_secs(10);
/// The minimum time for a request while another device has a lease, which that device ends on request.
pub(super) const LOCK_RECALL: Duration = Duration::from_secs(3);
/// How long a moved lock is held at both paths. Some editors save by renaming the file and writing a new one.
pub(super) const LOCK_MOVE_OVERLAP: Duration = Duration::from_secs(2);

// Voters

/// How long a voter that has lost its state abstains: a lease, with a wide margin for clock drift.
pub(super) const VOTER_RECOVERY: Duration = Duration::from_secs(LEASE.as_secs() * 5 / 4);
/// How long to wait for the new voters, and then for the previous ones.
pub(super) const VOTER_CHANGE_TIMEOUT: Duration = Duration::from_secs(10);
/// The time before a voter that did not agree is asked again.
pub(super) const VOTER_ASK_RETRY: Duration = Duration::from_millis(500);
/// The time before a voter is notified again that a set was abandoned.
pub(super) const VOTER_UNSEAL_RETRY: Duration = Duration::from_secs(5);
/// The least time between two reviews of the set. They need no timer: a connected device compares heads every minute.
pub(super) const VOTER_REVIEW: Duration = Duration::from_secs(5);
/// The delay after repeated attempts to change the voters automatically.
pub(super) const VOTER_CHANGE_SLOW_RETRY: Duration = Duration::from_hours(6);
/// The same after each of the first attempts. An attempt can suspend locking for seconds.
pub(super) const VOTER_CHANGE_RETRY: Duration = Duration::from_secs(30);
/// The observed time for which a voter must be absent, and a set must have served, before a voter is replaced by a better one.
/// It outlasts a weekend.
pub(super) const VOTER_SETTLE: Duration = Duration::from_hours(3 * 24);
/// The longest period between two observations that counts; in a longer one the machine was suspended.
pub(super) const PRESENCE_PERIOD_MAX: Duration = Duration::from_secs(90);
/// The least unsaved observed time for which the record is saved when a connection changes, and when the daemon stops.
pub(super) const PRESENCE_SAVE_ON_CHANGE: Duration = Duration::from_hours(1);
pub(super) const PRESENCE_SAVE_ON_STOP: Duration = Duration::from_mins(1);
/// When this much time has been observed, all totals are halved, so that old habits fade.
pub(super) const PRESENCE_WINDOW: Duration = Duration::from_hours(14 * 24);

// Peers

/// How long after a start the engine waits for members that are not connected. A peer that was connected before dials again after
/// a second.
pub(super) const CONNECT_TIMEOUT: Duration = Duration::from_secs(3);
/// How long a connected member may take to answer. While its events arrive, the device is not in sync anyway.
pub(super) const ANSWER_TIMEOUT: Duration = Duration::from_secs(10);
/// The time between two comparisons of heads with a random neighbour while nothing happens.
pub(super) const HEADS_ROUND: Duration = Duration::from_secs(60);
/// The time between the last change and the comparison of heads with a neighbour.
pub(super) const HEADS_QUIET: Duration = Duration::from_secs(5);
/// The delay before a peer that did not answer gets another request.
pub(super) const HEADS_RETRY: Duration = Duration::from_secs(2);
/// The delay before this device asks for the heads of a peer whose own request showed that they differ.
pub(super) const HEADS_AFTER_MISMATCH: Duration = Duration::from_millis(50);
/// As [`HEADS_ROUND`], for a device whose log forked. Also the time after which heads are compared with all peers that may lack a
/// branch: a request or push to such a device reaches only one of the machines that share its key.
pub(super) const FORKED_ROUND: Duration = Duration::from_secs(5);
/// The time between gossip about an unknown event and the request to the neighbour that sent it; the push usually arrives
/// earlier.
pub(super) const GOSSIP_GRACE: Duration = Duration::from_millis(500);
/// The delay before a peer that sent nothing usable gets another request.
pub(super) const PEER_PENALTY: Duration = Duration::from_secs(60);
/// The time between limiting a peer and comparing heads with it, after which it may push again.
pub(super) const RATE_LIMIT_PAUSE: Duration = Duration::from_secs(2);
/// The time between two notifications that a peer is limited, which may last for days.
pub(super) const RATE_LIMIT_NOTICE: Duration = Duration::from_secs(60);
/// The time between two progress reports to a peer: short enough for a bar, and negligible next to the content.
pub(super) const PROGRESS_REPORT: Duration = Duration::from_secs(1);
/// How long the collector waits for the remaining members before it sends an incomplete summary.
pub(super) const SUMMARY_COLLECT: Duration = Duration::from_secs(2);
/// How long a device that is in sync waits for the next summary before it reports to the unconfirmed peers itself.
pub(super) const SUMMARY_FALLBACK: Duration = Duration::from_secs(5);
/// How long a member's question about copies stays open; well below the network's time limit.
pub(super) const COPIES_LONG_POLL: Duration = Duration::from_secs(10);
/// How long files are asked about again while none of them arrives or is repaired.
pub(super) const COPIES_TIMEOUT: Duration = Duration::from_secs(10);
/// The time before they are asked about again.
pub(super) const COPIES_RETRY: Duration = Duration::from_millis(250);
/// The pause between two batches of files to ask about, so that other work gets its turn.
pub(super) const COPIES_BATCH_INTERVAL: Duration = Duration::from_millis(1);

// Joining and leaving

/// How long a join may take before its command fails.
pub(super) const JOIN_TIMEOUT: Duration = Duration::from_secs(60);
/// How long a join continues after a device did not know the invite, if the ticket contains only one address.
pub(super) const UNKNOWN_INVITE: Duration = Duration::from_secs(10);
/// The time between two requests to the devices of a ticket.
pub(super) const HELLO_RETRY: Duration = Duration::from_secs(2);
/// The time between two dials of the ticket's devices. A device that is busy with other joins closes the connection, after
/// which the network's own backoff would outlast the join.
pub(super) const DIAL_RETRY: Duration = Duration::from_secs(8);
/// The delay before heads are compared with a device that has accepted this one as a member.
pub(super) const HEADS_AFTER_WELCOME: Duration = Duration::from_millis(200);
/// The same for the device that has just admitted this one.
pub(super) const HEADS_AFTER_JOIN: Duration = Duration::from_millis(500);
/// How long the local network must have been quiet before a group is founded on it.
pub(super) const LAN_QUIET: Duration = Duration::from_secs(3);
/// How long to wait for another device to found the group that it should found.
pub(super) const LAN_WAIT: Duration = Duration::from_secs(20);
/// How long a new member may take to fetch the ledger and advertise before it is reported as outdated.
pub(super) const JOIN_GRACE: Duration = Duration::from_mins(5);
/// How long after a new connection the departure waits. The network service passes members' addresses on every five seconds,
/// and a device that has just joined may know no other member's.
pub(super) const LEAVE_INTRODUCTIONS: Duration = Duration::from_secs(8);
/// How long a step of leaving may make no progress before the command fails.
pub(super) const LEAVE_TIMEOUT: Duration = Duration::from_secs(20);
/// The time between two checks of the progress, and between two requests for a confirmation.
pub(super) const LEAVE_POLL: Duration = Duration::from_secs(1);

// Pairing

/// How long devices are collected before a name counts as found: others may have the same name.
pub(super) const PAIR_SEARCH_MIN: Duration = Duration::from_secs(3);
/// How long devices are collected if none matches the name.
pub(super) const PAIR_SEARCH_MAX: Duration = Duration::from_secs(8);
/// The time between two searches, and between two requests whether this device was admitted.
pub(super) const PAIR_RETRY: Duration = Duration::from_secs(1);
/// How long the asker waits for the other device's user; `syncctl` gives up earlier.
pub(super) const PAIR_TIMEOUT: Duration = Duration::from_secs(600);
/// How long a request is valid.
pub(super) const PAIR_REQUEST_EXPIRY: Duration = Duration::from_secs(600);
/// How long a request stays open after its device last repeated it: the user may have given up, or the device be gone.
pub(super) const PAIR_REQUEST_SILENCE: Duration = Duration::from_secs(30);
/// The time per further request: 28 in the life of one code, which gives an attacker that repeats its requests until the
/// digits match a chance of 1 in 35 000.
pub(super) const PAIR_REQUEST_INTERVAL: Duration = Duration::from_secs(30);
/// The time per further answer to a search for this device's name.
pub(super) const PAIR_NAME_INTERVAL: Duration = Duration::from_millis(100);

const fn is_shorter(a: Duration, b: Duration) -> bool {
    a.as_nanos() < b.as_nanos()
}

const _: () = {
    // Nobody gives up on another device's lease, or votes against it, while it may still be valid.
    assert!(is_shorter(LEASE, LEASE_LAPSE));
    assert!(is_shorter(LEASE_LAPSE, RESTORE_WAIT_MAX));
    assert!(is_shorter(LEASE_LAPSE, VOTER_RECOVERY));
    // The device that made a move carries a version before its author steps in.
    assert!(is_shorter(
        CARRY_BATCH.saturating_add(CARRY_RETRY),
        CARRY_FALLBACK
    ));
    // A file is retried before its restore counts as failed.
    assert!(is_shorter(INSTALL_RETRY_MIN, REFETCH_TIMEOUT));
    // The collector's summary arrives before the others report for themselves.
    assert!(is_shorter(SUMMARY_COLLECT, SUMMARY_FALLBACK));
    // An idle device wakes often enough not to seem suspended.
    assert!(is_shorter(HEADS_ROUND, PRESENCE_PERIOD_MAX));
    // A request is repeated before it expires.
    assert!(is_shorter(PAIR_RETRY, PAIR_REQUEST_SILENCE));
    assert!(is_shorter(DIAL_RETRY, JOIN_TIMEOUT));
    assert!(is_shorter(VOTER_ASK_RETRY, VOTER_CHANGE_TIMEOUT));
    assert!(is_shorter(COPIES_RETRY, COPIES_TIMEOUT));
    // `clamp` panics if its bounds are reversed.
    assert!(is_shorter(LEASE_VOTE_MIN, LEASE_VOTE_MAX));
    assert!(is_shorter(PURGE_RETRY_MIN, PURGE_RETRY_MAX));
    assert!(is_shorter(MERGE_FIRST_TURN, MERGE_RETRY_MAX));
};
