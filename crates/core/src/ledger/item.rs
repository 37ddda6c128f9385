//! Items: the contents of an event. Each is a CBOR array `[tag, …]` with an exact length for its tag.
//!
//! | tag | item | fields after the tag |
//! |---|---|---|
//! | 0 | Genesis | name text, recovery key bstr32 |
//! | 1 | Grant | device bstr32, role uint, name text, via: null (by an owner or admin) or [invite bstr32, sig bstr64], scopes, flags uint, [person text] |
//! | 2 | Invite | key bstr32, role uint, expires_ms uint/null, max_uses uint, scopes, [person text] |
//! | 3 | Revoke | device bstr32, keep: null (until the device has seen it) or an array of at most 8 [size uint, root bstr32], reason text |
//! | 5 | InviteCancel | key bstr32 |
//! | 7 | Name | name text: the author's display name |
//! | 9 | Person | device bstr32, person text/null: the device's user |
//! | 10 | Voters | epoch uint, nonce bstr16, voters [bstr32 …], seals: null (forced) or [[voter bstr32, sig bstr64, slots bstr: [`slots_to_bytes`](crate::lock::slots_to_bytes)] …]; at most 5 of both |
//! | 11 | Policy | path bstr/null (the whole folder), policy uint (0 auto, 1 required, 2 off) |
//! | 16 | Put | path bstr, kind uint (0 file, 1 dir, 2 link), mode uint, mtime_ns int, size uint, content bstr (BLAKE3 or link text, empty for a directory), base dots, flags uint, moved_from bstr/null |
//! | 17 | Del | path bstr, base dots, moved_to bstr/null |
//! | 18 | Discard | path bstr, drop dots |
//! | 19 | LockGrant | epoch uint, n uint, nonce bstr16, ttl_ms uint, durable bool, resources (at most 64 bstr, see [`Resource`](crate::lock::Resource)), votes (at most 5 [voter bstr32, sig bstr64]), until_ms uint/null, note text |
//! | 20 | LockEnd | grant dot, reason uint (0 released, 1 lapsed) |
//! | 21 | LockBreak | grant dot, reason text |
//! | 22 | Reviewed | device bstr32, size uint, restore bool: the answer about the mass changes in its first `size` events |
//! | 23 | Byline | name text, UTC offset int: in events with files, the author's name and its offset in minutes at that time |
//!
//! `dots` is an array of dots. A dot is `[device bstr8, seq uint, item uint]`. `scopes` is an array of at most 32 paths in byte
//! order; an empty one means the whole folder. Flags of a Put: 1 import, 2 metadata; of a Grant: 1 archive, 2 voter, 4 admit. A
//! size and a root identify a log up to an event. A person is a tag of 1 to 64 bytes; one in brackets is optional, and the array
//! is shorter without it. An item with an unknown tag below 128 is stored and ignored; one of 128 or above is critical.
//!
//! Earlier releases do not know the tags from 22 on and accept any fields behind them. So an item whose fields are not as above
//! is ignored like an unknown one: to refuse it would keep its author's log from devices of this release only.

mod admin;
mod byline;
mod lock;
mod policy;
mod voters;

pub use self::admin::{Genesis, Grant, GrantVia, Invite, Keep, LogHead, Revoke};
pub(crate) use self::admin::{MAX_NAME, MAX_REASON};
pub use self::byline::Byline;
pub(crate) use self::lock::MAX_NOTE;
pub use self::lock::{EndReason, LockBreak, LockEnd, LockGrant};
pub use self::policy::Policy;
pub use self::voters::{SealedSlots, Voters};
use super::person::Person;
use crate::encoding::{
    self, Decoder, Encoder, ShapeError, array_len, array_of, bytes_of, infallible, optional,
};
use crate::ids::{ContentHash, DeviceId, Dot, ShortId};
use crate::rel_path::RelPath;
use crate::tree::{Entry, Node};

const TAG_GENESIS: u64 = 0;
const TAG_GRANT: u64 = 1;
const TAG_INVITE: u64 = 2;
const TAG_REVOKE: u64 = 3;
const TAG_CANCEL: u64 = 5;
const TAG_NAME: u64 = 7;
const TAG_PERSON: u64 = 9;
const TAG_VOTERS: u64 = 10;
const TAG_POLICY: u64 = 11;
const TAG_PUT: u64 = 16;
const TAG_DEL: u64 = 17;
const TAG_DISCARD: u64 = 18;
const TAG_LOCK_GRANT: u64 = 19;
const TAG_LOCK_END: u64 = 20;
const TAG_LOCK_BREAK: u64 = 21;
const TAG_REVIEWED: u64 = 22;
const TAG_BYLINE: u64 = 23;
/// Items with a tag from this one on are ignored if their fields are not as documented.
const FIRST_LENIENT_TAG: u64 = TAG_REVIEWED;
/// Tags from this one on must be understood by every device that folds the event.
const FIRST_CRITICAL_TAG: u64 = 128;

/// The maximum number of dots in one item.
pub(crate) const MAX_DOTS: u64 = 1024;
/// The permission bits that are synchronised.
pub(crate) const MODE_BITS: u32 = 0o777;

/// An item of an event.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Item {
    /// Creates a group; its author is the first owner.
    Genesis(Genesis),
    /// Makes a device a member.
    Grant(Grant),
    /// Allows any device with the corresponding secret to become a member.
    Invite(Invite),
    /// Ends a device's grants.
    Revoke(Revoke),
    /// Ends an invite.
    Cancel {
        /// The invite's public key.
        key: [u8; 32],
    },
    /// Sets the name of its author.
    Name(String),
    /// Sets the person to whom a device belongs.
    Person {
        /// The device.
        device: DeviceId,
        /// The person; `None` for no particular one.
        person: Option<Person>,
    },
    /// Replaces the devices that grant locks.
    Voters(Voters),
    /// Sets the rule for locks at a path, and below it where no other rule is set.
    Policy {
        /// The path; `None` for the whole folder.
        path: Option<RelPath>,
        /// The new rule for locks.
        policy: Policy,
    },
    /// Writes an entry at a path.
    Put(Put),
    /// Deletes the entry at a path.
    Del {
        /// The deleted path.
        path: RelPath,
        /// The versions that this replaces.
        base: Vec<Dot>,
        /// The new path of the entry, if it was moved.
        moved_to: Option<RelPath>,
    },
    /// Discards versions of a path, which need not be shown any more.
    Discard {
        /// The path whose versions are discarded.
        path: RelPath,
        /// The discarded versions.
        drop: Vec<Dot>,
    },
    /// Records that its author holds a lock.
    LockGrant(LockGrant),
    /// Records the end of a lock.
    LockEnd(LockEnd),
    /// Ends a lock regardless of its holder.
    LockBreak(LockBreak),
    /// Records that a user has answered about the mass changes of a device.
    Reviewed {
        /// The device that deleted or rewrote many files.
        device: DeviceId,
        /// The number of events in its log that the answer is about.
        size: u64,
        /// Whether the files are to be as they were before.
        restore: bool,
    },
    /// Names the author of the files in an event, for people.
    Byline(Byline),
    /// An item of a kind that this daemon does not know.
    Unknown {
        /// Its tag.
        tag: u64,
    },
}

/// A version of a path.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Put {
    /// The path that was written.
    pub path: RelPath,
    /// The new entry.
    pub entry: Entry,
    /// The versions that this replaces.
    pub base: Vec<Dot>,
    /// How the version was created.
    pub flags: PutFlags,
    /// The previous path of the entry, if it was moved.
    pub moved_from: Option<RelPath>,
}

/// How a Put was created.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct PutFlags {
    /// A file of a joining device with unknown history; never wins against a Put without this flag.
    pub import: bool,
    /// Only the mode or the modification time changed.
    pub metadata: bool,
}

impl Item {
    /// Returns the path that this item concerns, if any.
    #[must_use]
    pub const fn path(&self) -> Option<&RelPath> {
        match self {
            Self::Put(put) => Some(&put.path),
            Self::Del { path, .. } | Self::Discard { path, .. } => Some(path),
            _ => None,
        }
    }

    /// Returns whether this item concerns a lock.
    #[must_use]
    pub const fn is_of_lock(&self) -> bool {
        matches!(self, Self::LockGrant(_) | Self::LockEnd(_) | Self::LockBreak(_))
    }

    /// Returns the item that granted the lock, if this item ends one.
    #[must_use]
    pub const fn ended_lock(&self) -> Option<Dot> {
        match self {
            Self::LockEnd(end) => Some(end.grant),
            Self::LockBreak(broken) => Some(broken.grant),
            _ => None,
        }
    }

    /// Returns whether a device that does not know this item must not fold its event.
    #[must_use]
    pub const fn is_unknown_critical(&self) -> bool {
        matches!(self, Self::Unknown { tag } if *tag >= FIRST_CRITICAL_TAG)
    }

    /// Returns the deterministic encoding.
    #[must_use]
    pub fn to_bytes(&self) -> Vec<u8> {
        encoding::to_vec(|e| self.write(e))
    }

    /// Decodes an item from bytes that passed [`encoding::check`] as part of a body.
    ///
    /// # Errors
    /// [`ShapeError`] if the fields of a known tag are not as documented.
    pub fn from_bytes(bytes: &[u8]) -> Result<Self, ShapeError> {
        let mut d = Decoder::new(bytes);
        let len = array_len(&mut d)?;
        let tag = d.u64()?;
        match Self::read_fields(tag, len, &mut d) {
            Err(_) if tag >= FIRST_LENIENT_TAG => Ok(Self::Unknown { tag }),
            read => read,
        }
    }

    fn read_fields(tag: u64, len: u64, d: &mut Decoder<'_>) -> Result<Self, ShapeError> {
        let fields = match tag {
            TAG_GENESIS | TAG_PERSON | TAG_POLICY | TAG_DISCARD | TAG_LOCK_END | TAG_LOCK_BREAK
            | TAG_BYLINE => 2,
            TAG_GRANT => 6,
            TAG_INVITE => 5,
            TAG_REVOKE | TAG_DEL | TAG_REVIEWED => 3,
            TAG_CANCEL | TAG_NAME => 1,
            TAG_VOTERS => 4,
            TAG_PUT | TAG_LOCK_GRANT => 9,
            _ => return Ok(Self::Unknown { tag }),
        };
        let is_tagged = matches!(tag, TAG_GRANT | TAG_INVITE) && len == fields + 2;
        if len != fields + 1 && !is_tagged {
            return Err(ShapeError::new());
        }
        Self::read(tag, d, is_tagged)
    }

    fn read(tag: u64, d: &mut Decoder<'_>, is_tagged: bool) -> Result<Self, ShapeError> {
        Ok(match tag {
            TAG_GENESIS => Self::Genesis(admin::read_genesis(d)?),
            TAG_GRANT => Self::Grant(admin::read_grant(d, is_tagged)?),
            TAG_INVITE => Self::Invite(admin::read_invite(d, is_tagged)?),
            TAG_REVOKE => Self::Revoke(admin::read_revoke(d)?),
            TAG_CANCEL => Self::Cancel { key: bytes_of(d)? },
            TAG_NAME => Self::Name(admin::read_name(d)?),
            TAG_PERSON => Self::Person {
                device: DeviceId::new(bytes_of(d)?),
                person: optional(d, admin::read_person)?,
            },
            TAG_VOTERS => Self::Voters(voters::read_voters(d)?),
            TAG_POLICY => {
                let (path, policy) = policy::read_policy(d)?;
                Self::Policy { path, policy }
            }
            TAG_PUT => Self::Put(read_put(d)?),
            TAG_DEL => Self::Del {
                path: read_path(d)?,
                base: read_dots(d)?,
                moved_to: optional(d, read_path)?,
            },
            TAG_DISCARD => Self::Discard {
                path: read_path(d)?,
                drop: read_dots(d)?,
            },
            TAG_LOCK_GRANT => Self::LockGrant(lock::read_grant(d)?),
            TAG_LOCK_END => Self::LockEnd(lock::read_end(d)?),
            TAG_LOCK_BREAK => Self::LockBreak(lock::read_break(d)?),
            TAG_REVIEWED => Self::Reviewed {
                device: DeviceId::new(bytes_of(d)?),
                size: d.u64()?,
                restore: d.bool()?,
            },
            TAG_BYLINE => Self::Byline(byline::read_byline(d)?),
            _ => Self::Unknown { tag },
        })
    }

    fn write(&self, e: &mut Encoder<'_>) {
        match self {
            Self::Genesis(genesis) => admin::write_genesis(e, genesis),
            Self::Grant(grant) => admin::write_grant(e, grant),
            Self::Invite(invite) => admin::write_invite(e, invite),
            Self::Revoke(revoke) => admin::write_revoke(e, revoke),
            Self::Cancel { key } => admin::write_cancel(e, key),
            Self::Name(name) => admin::write_name(e, name),
            Self::Person { device, person } => admin::write_person(e, device, person.as_ref()),
            Self::Voters(item) => voters::write_voters(e, item),
            Self::Policy { path, policy } => policy::write_policy(e, path.as_ref(), *policy),
            Self::Put(put) => write_put(e, put),
            Self::Del { path, base, moved_to } => {
                header(e, TAG_DEL, 3);
                infallible(e.bytes(path.as_bytes()));
                write_dots(e, base);
                write_path_or_null(e, moved_to.as_ref());
            }
            Self::Discard { path, drop } => {
                header(e, TAG_DISCARD, 2);
                infallible(e.bytes(path.as_bytes()));
                write_dots(e, drop);
            }
            Self::LockGrant(grant) => lock::write_grant(e, grant),
            Self::LockEnd(end) => lock::write_end(e, end),
            Self::LockBreak(broken) => lock::write_break(e, broken),
            Self::Reviewed {
                device,
                size,
                restore,
            } => {
                header(e, TAG_REVIEWED, 3);
                infallible(e.bytes(device.as_bytes()));
                infallible(e.u64(*size));
                infallible(e.bool(*restore));
            }
            Self::Byline(byline) => byline::write_byline(e, byline),
            Self::Unknown { tag } => header(e, *tag, 0),
        }
    }
}

fn header(e: &mut Encoder<'_>, tag: u64, fields: u64) {
    infallible(e.array(fields + 1));
    infallible(e.u64(tag));
}

fn write_put(e: &mut Encoder<'_>, put: &Put) {
    header(e, TAG_PUT, 9);
    infallible(e.bytes(put.path.as_bytes()));
    let (kind, size, content): (u8, u64, &[u8]) = match &put.entry.node {
        Node::File { content, size } => (0, *size, content.as_bytes()),
        Node::Dir => (1, 0, &[]),
        Node::Link { target } => (2, 0, target),
    };
    infallible(e.u8(kind));
    infallible(e.u32(put.entry.mode));
    infallible(e.i64(put.entry.mtime_ns));
    infallible(e.u64(size));
    infallible(e.bytes(content));
    write_dots(e, &put.base);
    infallible(e.u8(u8::from(put.flags.import) | u8::from(put.flags.metadata) << 1));
    write_path_or_null(e, put.moved_from.as_ref());
}

fn read_put(d: &mut Decoder<'_>) -> Result<Put, ShapeError> {
    let path = read_path(d)?;
    let kind = d.u8()?;
    let mode = d.u32()?;
    let mtime_ns = d.i64()?;
    let size = d.u64()?;
    let content = d.bytes()?;
    let node = match kind {
        0 => Node::File {
            content: ContentHash::from_slice(content).map_err(|_| ShapeError::new())?,
            size,
        },
        1 if size == 0 && content.is_empty() => Node::Dir,
        2 if size == 0 && (1..=Node::MAX_TARGET).contains(&content.len()) && !content.contains(&0) => {
            Node::Link {
                target: content.to_vec(),
            }
        }
        _ => return Err(ShapeError::new()),
    };
    if mode & !MODE_BITS != 0 {
        return Err(ShapeError::new());
    }
    let base = read_dots(d)?;
    let flags = d.u8()?;
    if flags > 3 {
        return Err(ShapeError::new());
    }
    let moved_from = optional(d, read_path)?;
    let flags = PutFlags {
        import: flags & 1 != 0,
        metadata: flags & 2 != 0,
    };
    Ok(Put {
        path,
        entry: Entry { node, mode, mtime_ns },
        base,
        flags,
        moved_from,
    })
}

pub(crate) fn read_path(d: &mut Decoder<'_>) -> Result<RelPath, ShapeError> {
    let path = RelPath::parse(d.bytes()?).map_err(|_| ShapeError::new())?;
    if path.is_own() {
        Err(ShapeError::new())
    } else {
        Ok(path)
    }
}

fn write_path_or_null(e: &mut Encoder<'_>, path: Option<&RelPath>) {
    match path {
        Some(path) => infallible(e.bytes(path.as_bytes())),
        None => infallible(e.null()),
    }
}

fn read_dots(d: &mut Decoder<'_>) -> Result<Vec<Dot>, ShapeError> {
    let len = array_len(d)?;
    if len > MAX_DOTS {
        return Err(ShapeError::new());
    }
    (0..len).map(|_| read_dot(d)).collect()
}

pub(crate) fn read_dot(d: &mut Decoder<'_>) -> Result<Dot, ShapeError> {
    array_of(d, 3)?;
    Ok(Dot {
        device: ShortId::new(bytes_of(d)?),
        seq: d.u64()?,
        item: d.u32()?,
    })
}

fn write_dots(e: &mut Encoder<'_>, dots: &[Dot]) {
    infallible(e.array(dots.len() as u64));
    for dot in dots {
        write_dot(e, dot);
    }
}

pub(crate) fn write_dot(e: &mut Encoder<'_>, dot: &Dot) {
    infallible(e.array(3));
    infallible(e.bytes(dot.device.as_bytes()));
    infallible(e.u64(dot.seq));
    infallible(e.u32(dot.item));
}

#[cfg(test)]
mod tests;
