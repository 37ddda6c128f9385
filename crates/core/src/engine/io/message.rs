//! Messages between devices about the ledger. Content is sent on separate streams.

use std::sync::Arc;

use crate::ids::{ContentHash, DeviceId, EventId, GroupId, ShortId};
use crate::ledger::SignedEvent;
use crate::lock;
use crate::rel_path::RelPath;

/// A request to a peer; each results in exactly one [`Response`] or fails.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Request {
    /// Compares heads. The digest is the SHA-256 over the sorted (device, size, id16) of the accepted part of each log.
    /// Members only.
    Heads {
        /// The digest.
        digest: [u8; 32],
    },
    /// Requests all events beyond the given heads, in an order that respects `seen`. Members only.
    Pull {
        /// The heads of the requester's logs, sorted; a log without a head has size 0. A head of size `u64::MAX` means that
        /// no events of the log are wanted. For logs that forked, or may have, earlier heads are included too.
        have: Vec<Head>,
        /// The maximum size of the events in the response, in bytes.
        max_bytes: u32,
    },
    /// Sends new events of the sender's, in log order. A hint: events that do not fit are pulled. Members only.
    Push {
        /// At most [`MAX_PUSH_BYTES`] in total.
        events: Vec<SignedEvent>,
    },
    /// Reports that the sender holds all contents named by these heads, but for what it ignores. The digest is computed as in
    /// [`Request::Heads`]. Members only.
    InSync {
        /// The digest.
        digest: [u8; 32],
        /// Whether it ignores whole directories. Daemons that do not know this field never say so.
        leaves_out: bool,
    },
    /// Reports how much of the content named by these heads the sender lacks; for display only. Daemons that do not know this
    /// request read it as [`Request::Heads`], and the digest is the same. Members only.
    Lacking {
        /// The digest.
        digest: [u8; 32],
        /// The amount that is missing.
        lacks: Lacks,
    },
    /// Asks which of these files the recipient has in its folder; answered by [`Response::Holds`]. Members only.
    Holds {
        /// The kind and id of the question (`peers/holders/wire.rs`).
        digest: [u8; 32],
        /// From one to [`MAX_FILES_ASKED`] files.
        files: Vec<FileAt>,
    },
    /// Sends a lock request to a voter; answered by [`Response::Lock`]. Members only.
    Lock(lock::Request),
    /// Announces that the sender wants to write these resources. A device that has a lease on one of them, and nothing to
    /// publish there, releases it. Members only.
    Recall {
        /// From one to [`Claim::MAX_RESOURCES`](lock::Claim::MAX_RESOURCES) resources.
        resources: Vec<lock::Resource>,
    },
    /// Requests a nonce, to redeem an invite. Open to all devices.
    JoinHello,
    /// Redeems an invite. Open to all devices.
    JoinRedeem(Box<Redeem>),
    /// Asks to be admitted as a new device on the local network; granted only with `--trust-lan`. Open to all devices.
    JoinTrustLan {
        /// The asking device's name, for display.
        name: String,
    },
    /// Requests the names of a device on the local network and of its group. Open to nearby devices.
    JoinWho,
    /// Asks to be admitted by the receiving device's user, with a commitment to the sender's nonce. Open to nearby devices.
    JoinAsk {
        /// The group.
        group: GroupId,
        /// The asking device's name, for display.
        name: String,
        /// The hash of the sender's nonce, which fixes the nonce before the sender knows the receiver's.
        commitment: [u8; 32],
    },
    /// Reveals the sender's nonce; repeated to learn whether the sender was admitted. Open to nearby devices.
    JoinReveal {
        /// Fresh random bytes from the sender.
        nonce: [u8; 32],
    },
    /// Proves the sender's membership to a peer that does not know of it yet, with the admin events from genesis to the
    /// sender's Grant. Open to all devices.
    Present {
        /// At most [`MAX_PRESENT_BYTES`] in total.
        events: Vec<SignedEvent>,
    },
}

impl Request {
    /// Returns whether a device that is not a member may send this request.
    #[must_use]
    pub const fn is_join(&self) -> bool {
        match self {
            Self::JoinHello
            | Self::JoinRedeem(_)
            | Self::JoinTrustLan { .. }
            | Self::JoinWho
            | Self::JoinAsk { .. }
            | Self::JoinReveal { .. }
            | Self::Present { .. } => true,
            Self::Heads { .. }
            | Self::Pull { .. }
            | Self::Push { .. }
            | Self::InSync { .. }
            | Self::Lacking { .. }
            | Self::Holds { .. }
            | Self::Lock(_)
            | Self::Recall { .. } => false,
        }
    }
}

/// Lists the members that have sent [`Request::InSync`] to the sender, so that in a large group they need not all report to each
/// other. An empty list says only that the sender accepts summaries. Members only.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Summary {
    /// The digest that they reported.
    pub digest: [u8; 32],
    /// The members.
    pub devices: Vec<ShortId>,
}

/// A file in the folder, by its path and its content.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct FileAt {
    /// Where it is.
    pub path: RelPath,
    /// What is in it.
    pub content: ContentHash,
}

/// How much of the group's folder a device still lacks.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Lacks {
    /// Paths that are not yet in the wanted state.
    pub paths: u64,
    /// Bytes of content that are still to be fetched.
    pub bytes: u64,
    /// Bytes that were fetched but not installed yet.
    pub here: u64,
}

/// The proof that a device holds an invite's key.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Redeem {
    /// The group the ticket names.
    pub group: GroupId,
    /// The invite's public key.
    pub invite: [u8; 32],
    /// The joining device's name, for display.
    pub name: String,
    /// Signature by the invite key over the listener's nonce, the group and the device; proves that the key is held now.
    pub nonce_sig: [u8; 64],
    /// Signature by the invite key over the group and the device: becomes part of the Grant.
    pub grant_sig: [u8; 64],
}

/// How a device identifies itself to others on the local network.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Here {
    /// Its group.
    pub group: GroupId,
    /// The name with which the group was founded; empty while the device does not have the genesis event.
    pub group_name: String,
    /// The device's name.
    pub device_name: String,
}

/// A response to a [`Request`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Response {
    /// The heads are equal.
    Same,
    /// The responder's heads: log sizes and the id16 of each log's last event, sorted.
    Heads(Vec<Head>),
    /// Events, and whether there are more.
    Events {
        /// In an order that respects `seen`.
        events: Vec<SignedEvent>,
        /// Whether the requester should pull again.
        more: bool,
        /// Devices whose logs, according to the requester's heads, have branches that the responder lacks: none of their
        /// events are sent until the requester includes earlier heads. Sorted.
        forked: Vec<ShortId>,
    },
    /// The request was received.
    Ack,
    /// A voter's answer.
    Lock(lock::Voted),
    /// Which of the files the responder has in its folder, in the order of the request (`peers/holders/wire.rs`).
    Holds(Vec<bool>),
    /// The names of the responder and its group.
    Here(Here),
    /// The nonce for [`Redeem::nonce_sig`], or for the digits of [`Request::JoinAsk`].
    Challenge {
        /// Fresh random bytes from the responder.
        nonce: [u8; 32],
    },
    /// Admitted: the signed admin events from genesis to the new device's Grant.
    Accepted {
        /// In an order that respects `seen`.
        events: Vec<SignedEvent>,
    },
    /// Sent to a device that presents its Grant but is no longer a member: the events that ended its grants, and the admin
    /// events that prove their authors' membership.
    Removed {
        /// In the order of their hybrid clocks.
        events: Vec<SignedEvent>,
    },
    /// Not admitted, or not a member.
    Refused(RefuseReason),
}

/// A position in a log, which stands for all events up to it; in [`Response::Heads`] the newest.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Head {
    /// The author.
    pub device: ShortId,
    /// The number of events up to this position.
    pub size: u64,
    /// First 16 bytes of the id of the last of them.
    pub id16: [u8; 16],
}

/// Why a peer was refused.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RefuseReason {
    /// The requester is not a member of this group.
    NotMember,
    /// The ticket is of another group.
    OtherGroup,
    /// No such invite, or its signatures are wrong.
    BadInvite,
    /// The invite has expired.
    Expired,
    /// The invite was redeemed the maximum number of times.
    UsedUp,
    /// The device may not admit others, or does not trust the local network.
    MayNotAdmit,
    /// The device cannot answer now; the request can be repeated later.
    Busy,
    /// There is no open request to join from this device.
    NotAsked,
}

/// A broadcast over gossip: a hint of at most 8 KiB, never relied on.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum GossipMessage {
    /// A new event exists; devices that lack it pull.
    EventAnnounced {
        /// The author.
        author: DeviceId,
        /// Its position in the author's log.
        seq: u64,
        /// Its id.
        id: EventId,
        /// Its signed header, without body.
        header: Arc<[u8]>,
        /// The author's signature.
        signature: [u8; 64],
    },
}

/// Files in one [`Request::Holds`]: few enough that their look-up delays nothing else.
pub const MAX_FILES_ASKED: usize = 256;
/// Bytes of events in one [`Request::Push`].
pub const MAX_PUSH_BYTES: usize = 1 << 20;
/// Bytes of events in one [`Request::Present`].
pub const MAX_PRESENT_BYTES: usize = 64 << 10;
/// Bytes of events in one page of [`Response::Events`]; one event may be larger than a page (8 KiB + 1 MiB).
pub const MAX_PAGE_BYTES: usize = 1 << 20;
