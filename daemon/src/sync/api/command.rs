//! The public commands of a running folder, and their answers.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::sync::Arc;
use std::time::SystemTime;

use p2p_sync_core::access::{Role, Scopes};
use p2p_sync_core::engine::{
    JoinChoice, LanDevice, LockCommand, LockReply, MembersCommand, PairCode, Reply, WhyReport,
};
use p2p_sync_core::ids::{DeviceId, GroupId};
use p2p_sync_core::ledger::Person;
use p2p_sync_core::rel_path::RelPath;
use p2p_sync_core::ticket::Ticket;
use p2p_sync_folder::ignore_rules::Rules;
use p2p_sync_folder::in_use::Purpose;
use tokio::sync::mpsc;

use super::history::{
    Accepted, ConflictChoice, ConflictPage, ConflictsWanted, Dropped, HistoryPage, OwnFile, Pick,
    QuarantinePage, QuarantinePlace, RestoreStep, VersionPart,
};
use super::ledger::{
    EventRef, FollowPart, JudgedEvent, LedgerPage, LedgerQuery, ProveTarget, Proven, VerifyStep,
};
use super::selection::{LeaveStep, Parts, TakenIn};
use super::{ControlError, ReplyTo};
use p2p_sync_daemon_transfer::bandwidth::{Choice, Report as LimitsReport};

/// A user's command. Exactly one answer is sent to each `reply`.
#[derive(Debug)]
pub(crate) enum ControlCommand {
    /// Make a snapshot of now for `status`.
    Refresh {
        /// When it is made.
        reply: ReplyTo<()>,
    },
    /// Make an invite and a ticket for it with this device's addresses.
    CreateInvite {
        /// The role that it grants; never owner.
        role: Role,
        /// When it ends; `None`: never.
        expires: Option<SystemTime>,
        /// The number of times it may be redeemed, 1 to [`MAX_INVITE_USES`].
        max_uses: u32,
        /// The paths that it lets write.
        scopes: Scopes,
        /// The person whose devices it admits, if it names one.
        person: Option<Person>,
        /// The ticket.
        reply: ReplyTo<Ticket>,
    },
    /// Ask or change something about members.
    Members {
        /// The command.
        command: MembersCommand,
        /// The engine's reply.
        reply: ReplyTo<Reply>,
    },
    /// Ask or change something about locks.
    Lock {
        /// The command.
        command: LockCommand,
        /// The outcome. A lock is released at once if its requester has gone.
        reply: ReplyTo<LockReply>,
    },
    /// Redeem a ticket; answered when the device is in the group, or cannot be.
    Join {
        /// The ticket, already known to be well formed.
        ticket: Ticket,
        /// The choice for differing files; `None`: hold them if there are many.
        choice: Option<JoinChoice>,
        /// The group and the role.
        reply: ReplyTo<Joined>,
    },
    /// Pair by name on the local network.
    Pairing(PairingCommand),
    /// Decide about the files that a join left held.
    ResolveJoin {
        /// The choice.
        choice: JoinChoice,
        /// Done.
        reply: ReplyTo<()>,
    },
    /// Scan the folder or what lies below a path; answered when it is under way.
    Rescan {
        /// `None`: the whole folder.
        path: Option<RelPath>,
        /// Done.
        reply: ReplyTo<()>,
    },
    /// Publish the deletions that are held, or bring the files back; answered when it is under way.
    ConfirmDeletes {
        /// Whether to bring the files back.
        restore: bool,
        /// Done.
        reply: ReplyTo<()>,
    },
    /// Let the mass changes of a device through, or bring the files back; answered when it is under way.
    ReviewChanges {
        /// The device that made them.
        device: DeviceId,
        /// Whether to bring the files back.
        restore: bool,
        /// Done.
        reply: ReplyTo<()>,
    },
    /// Report what blocks or delays a path.
    Why {
        /// The path that is asked about.
        path: RelPath,
        /// The report.
        reply: ReplyTo<WhyAnswer>,
    },
    /// Pause or resume changes of the folder and publishing.
    SetPaused {
        /// Whether to pause or to resume.
        paused: bool,
        /// Done.
        reply: ReplyTo<()>,
    },
    /// Leave the group.
    Leave {
        /// The group that this device is alone in.
        reply: ReplyTo<GroupId>,
    },
    /// Keep dialling an address; answered at once.
    ConnectPeer {
        /// The address, in a form that [`p2p_sync_daemon_support::address::parse_address`] accepts.
        address: String,
        /// Done.
        reply: ReplyTo<()>,
    },
    /// Report the ignore patterns in use.
    IgnoreRules {
        /// The patterns.
        reply: ReplyTo<Arc<Rules>>,
    },
    /// Report how fast contents may travel, after changes if there are some.
    Limits {
        /// The changes, in order.
        choices: Vec<Choice>,
        /// The limits.
        reply: ReplyTo<LimitsReport>,
    },
    /// Report the content of the crash journal.
    GetJournal {
        /// The journal.
        reply: ReplyTo<JournalSummary>,
    },
    /// List the known versions of a path.
    GetHistory {
        /// The path.
        path: RelPath,
        /// Versions to leave out, newest first.
        skip: usize,
        /// Versions wanted at most.
        limit: usize,
        /// The versions.
        reply: ReplyTo<HistoryPage>,
    },
    /// Read a version, wherever its bytes are.
    ReadVersion {
        /// Of which path.
        path: RelPath,
        /// The version to read.
        pick: Pick,
        /// The version and its bytes; closed when it is complete. A closed receiver cancels it.
        parts: mpsc::Sender<Result<VersionPart, ControlError>>,
    },
    /// Ask or decide about what is in quarantine.
    Quarantine(QuarantineCommand),
    /// Ask or decide about conflicts.
    Conflict(ConflictCommand),
    /// Ask or decide which directories this device holds.
    Choice(ChoiceCommand),
    /// Read the ledger.
    Ledger(LedgerCommand),
    /// Put versions at their paths as edits of this device's.
    Restore {
        /// The path; with a time also everything below it. `None`: the whole folder.
        path: Option<RelPath>,
        /// The version.
        pick: Pick,
        /// Its progress. A closed receiver cancels it.
        steps: mpsc::Sender<Result<RestoreStep, ControlError>>,
    },
}

/// Times that one invite may be redeemed: a classroom, not the internet.
pub(crate) const MAX_INVITE_USES: u32 = 1_000;

/// The group that was joined.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Joined {
    /// The group.
    pub group: GroupId,
    /// This device's role in it.
    pub role: Role,
}

/// The state of a path, from the engine and from the scanner.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct WhyAnswer {
    /// The engine's.
    pub report: WhyReport,
    /// Why the scanner skips it; takes precedence over the engine's report.
    pub obstacle: Option<Obstacle>,
    /// Remaining entries of a directory that is to be removed.
    pub blockers: Vec<RelPath>,
}

/// The reason why the scanner skips a path.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Obstacle {
    /// It is ignored by its name or a pattern.
    Ignored,
    /// It is unreadable, or of a kind that is not synced.
    Unreadable(String),
}

/// The content of the crash journal.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub(crate) struct JournalSummary {
    /// Whether the last run stopped cleanly; a first run counts as clean.
    pub last_stop_clean: bool,
    /// Paths that were in use when the last run crashed, and were looked at first; relative to the folder; `.` is all of it.
    pub recovered: Vec<PathBuf>,
    /// Paths in use now, relative to the folder.
    pub in_use: Vec<PathBuf>,
    /// The purposes of each of them.
    pub uses: BTreeMap<PathBuf, BTreeSet<Purpose>>,
    /// Installs begun and not finished.
    pub open_installs: u64,
    /// Bytes of the journal file.
    pub size_bytes: u64,
}

/// A user's command about pairing by name.
#[derive(Debug)]
pub(crate) enum PairingCommand {
    /// List the devices of the local network that can be asked.
    List {
        /// The devices.
        reply: ReplyTo<Vec<LanDevice>>,
    },
    /// Ask to be let in.
    Join {
        /// Of a group or a device.
        name: String,
        /// The choice for differing files; `None`: hold them if there are many.
        choice: Option<JoinChoice>,
        /// Its progress. A closed receiver cancels the join at the next
        /// [`PairingCommand::GivenUp`].
        steps: mpsc::Sender<Result<JoinStep, ControlError>>,
    },
    /// The caller of a [`PairingCommand::Join`] or [`PairingCommand::List`] went away.
    GivenUp,
    /// Let a device in.
    Approve {
        /// Its id or the beginning of it.
        device: String,
        /// The digits that it shows.
        code: String,
        /// Its role.
        role: Role,
        /// The person whose device it is, if there is one.
        person: Option<Person>,
        /// The admitted device.
        reply: ReplyTo<Approved>,
    },
    /// Turn a device down.
    Refuse {
        /// Its id or the beginning of it.
        device: String,
        /// Done.
        reply: ReplyTo<()>,
    },
}

/// A step of a join by name.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum JoinStep {
    /// The digits can be typed there.
    Code {
        /// The device that was asked.
        asked: LanDevice,
        /// The digits.
        code: PairCode,
    },
    /// This device is in; the last step.
    Joined(Joined),
}

/// A device that was let in.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Approved {
    /// The device that was admitted.
    pub device: DeviceId,
    /// Its name.
    pub name: String,
    /// Its role.
    pub role: Role,
}

/// A user's command about the quarantine.
#[derive(Debug)]
pub(crate) enum QuarantineCommand {
    /// List its versions.
    List {
        /// The place before the first version; `None`: from the start.
        after: Option<QuarantinePlace>,
        /// Versions wanted at most.
        limit: usize,
        /// The versions.
        reply: ReplyTo<QuarantinePage>,
    },
    /// Put one at its path as an edit of this device's.
    Accept {
        /// The path; `None`: all held entries.
        path: Option<RelPath>,
        /// The version's id or the beginning of it; `None`: the newest.
        version: Option<String>,
        /// The version. A closed receiver cancels it.
        reply: ReplyTo<Accepted>,
    },
    /// Forget the bytes of one, or of all of a path.
    Drop {
        /// The path; `None`: all held entries.
        path: Option<RelPath>,
        /// The version's id or the beginning of it; `None`: all.
        version: Option<String>,
        /// The dropped versions.
        reply: ReplyTo<Dropped>,
    },
}

/// A user's command about conflicts.
#[derive(Debug)]
pub(crate) enum ConflictCommand {
    /// List them.
    List(ConflictsWanted, ReplyTo<ConflictPage>),
    /// Have the program for the file put the versions together; answers what it is called, and what ends the conflict. `None`:
    /// there is none, or nothing for it.
    Merge(RelPath, ReplyTo<Option<(String, ConflictChoice)>>),
    /// End one; answers which files copies became.
    Settle(ConflictChoice, ReplyTo<Vec<OwnFile>>),
}

/// A user's command about the directories that this device holds.
#[derive(Debug)]
pub(crate) enum ChoiceCommand {
    /// List a directory of the group's folder; `None`: the folder itself.
    List(Option<RelPath>, ReplyTo<Parts>),
    /// Remove directories from this device; reports its progress. A closed receiver stops nothing.
    LeaveOut(Vec<RelPath>, mpsc::Sender<Result<LeaveStep, ControlError>>),
    /// Have directories come back.
    TakeIn(Vec<RelPath>, ReplyTo<TakenIn>),
}

/// A question about the ledger. Exactly one answer goes to each `reply`.
#[derive(Debug)]
pub(crate) enum LedgerCommand {
    /// A page of events.
    List {
        /// The filter.
        query: LedgerQuery,
        /// The page, and whose ledger it is.
        reply: ReplyTo<(LedgerPage<JudgedEvent>, GroupId)>,
    },
    /// One event.
    Get {
        /// The event to show.
        event: EventRef,
        /// The event, and whose ledger it is in.
        reply: ReplyTo<(JudgedEvent, GroupId)>,
    },
    /// Events as they arrive.
    Follow {
        /// The sender of the events. A closed receiver ends it.
        parts: mpsc::Sender<Result<FollowPart, ControlError>>,
    },
    /// Check everything again.
    Verify {
        /// Or only the chains.
        fast: bool,
        /// Its progress. A closed receiver cancels it.
        steps: mpsc::Sender<Result<VerifyStep, ControlError>>,
    },
    /// Make a proof.
    Prove {
        /// The change to prove.
        target: ProveTarget,
        /// The proof.
        reply: ReplyTo<Proven>,
    },
}
