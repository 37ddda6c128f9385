//! The outputs of the engine.

use std::collections::{BTreeMap, BTreeSet};

#[cfg(doc)]
use super::Input;
use super::merges::{MergePlan, MergeRecord};
use super::purging::PurgeJob;
use super::scrub::{Damage, ScrubJob, ScrubReport};
use super::{
    Batch, CommandError, CommandId, FetchJob, GossipMessage, InboundId, InstallContext, InstallJob, LookNo,
    Notification, Reply, Request, RequestId, Response, ScanNo, Summary,
};
use crate::ids::{ContentHash, DeviceId, GroupId};
use crate::rel_path::RelPath;

/// Everything that the engine asks of the shell.
#[derive(Debug)]
pub enum Output {
    /// Make these writes durable, atomically and in the order of batches; then send [`Input::Persisted`].
    Persist(Batch),
    /// Send a request to a peer; the result is an [`Input::Response`].
    Request {
        /// The recipient.
        to: DeviceId,
        /// The id that the response contains.
        id: RequestId,
        /// The request.
        request: Request,
    },
    /// Send a response to a peer.
    Respond {
        /// Which request.
        id: InboundId,
        /// The answer.
        response: Response,
    },
    /// Broadcast to the group.
    Gossip(GossipMessage),
    /// The devices that may use the members' protocols from now on, without this one; all others can use only the join
    /// protocol. Connections to devices whose membership changed must be reopened.
    Members(BTreeSet<DeviceId>),
    /// What to announce on the local network (with `--trust-lan`): this device's group, or that it has none.
    Announce {
        /// `None` while waiting for a group.
        group: Option<GroupId>,
    },
    /// Dial every known device of the local network now, members or not, to find one that can let this device in.
    SeekLan,
    /// Keep dialling this address (from a ticket or a command).
    Dial {
        /// A multiaddress.
        address: String,
    },
    /// Do not dial this address any more.
    Undial {
        /// A multiaddress.
        address: String,
    },
    /// Fetch these contents into the temporary directory: from this device's own files if possible, else from the listed
    /// peers in turn. Each content results in exactly one [`Input::Fetched`] or [`Input::FetchFailed`].
    Fetch(Vec<FetchJob>),
    /// Delete these complete temporary files; they are no longer needed.
    DropContent(Vec<ContentHash>),
    /// Bring these paths into the given state, in this order; results in one [`Input::Installed`].
    Install(Vec<InstallJob>, Box<InstallContext>),
    /// Scan the whole folder from its beginning, then send [`Input::ScanFinished`] with this number.
    Scan(ScanNo),
    /// Examine these paths, and everything below them, again.
    Rescan(Vec<RelPath>),
    /// Examine these paths, and everything below them, again; then send [`Input::Looked`], but not while one of them is due
    /// to be examined once more.
    Look {
        /// The number to use in the input.
        no: LookNo,
        /// The paths to examine.
        paths: Vec<RelPath>,
    },
    /// Answer a user's command.
    Reply {
        /// Which command.
        id: CommandId,
        /// The answer.
        reply: Result<Reply, CommandError>,
    },
    /// Report something in the log and in `watch`.
    Notify(Notification),
    /// Copy these changed pages of the record of kept-back entries to where they outlast the store; remove an empty one. It comes
    /// before all other outputs, and those below it come after them.
    KeptBack(BTreeMap<u8, Vec<u8>>),
    /// Send a summary to a peer. Summaries may be lost: without them, large groups only send more messages.
    Summary(DeviceId, Summary),
    /// Cancel or reorder fetches that are in progress.
    FetchChanges(FetchChanges),
    /// Carry out a merge; results in one [`Input::MergeFinished`].
    Merge(Box<MergePlan>),
    /// Log a merge or its undo, which was published here or has arrived.
    Merged(Box<MergeRecord>),
    /// Hash files; results in one [`Input::ScrubChecked`]. Each scrub has one job at a time; members that check for copies cause
    /// jobs too.
    Scrub(ScrubJob),
    /// Log damage that was found, or whose state has changed.
    Damage(Damage),
    /// Log the report of a scheduled scrub.
    Scrubbed(ScrubReport),
    /// Erase old versions; results in one [`Input::Purged`].
    Purge(PurgeJob),
}

/// Changes to fetches that [`Output::Fetch`] has started.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct FetchChanges {
    /// Contents to stop fetching, with their sizes. Keep the partial files. Each still needs its one result, which is
    /// [`Input::FetchFailed`] with any reason unless it is complete.
    pub cancelled: Vec<(ContentHash, u64)>,
    /// Contents to fetch before all others.
    pub urgent: Vec<ContentHash>,
    /// Small contents that were just saved. They wait neither for a backlog nor for urgent contents.
    pub recent: Vec<ContentHash>,
}
