//! Events: their contents, encoding and verification (docs/internals/ledger.md).

pub(crate) mod annotation;
pub mod audit;
mod event;
#[cfg(any(test, fuzzing))]
pub mod fuzzing;
mod grant;
mod item;
mod log;
mod person;
pub mod proof;
#[cfg(any(test, fuzzing))]
mod samples;

pub(crate) use annotation::Annotation;
pub use annotation::{DirMove, Restore, Rewind};
pub use event::{
    Body, BodyError, EventError, EventKind, FORMAT_VERSION, Header, ItemProof, MAX_BODY, MAX_HEADER,
    MAX_ITEMS, Seen, SignedEvent, VerifiedEvent,
};
pub(crate) use grant::grant_message;
pub use item::{
    Byline, EndReason, Genesis, Grant, GrantVia, Invite, Item, Keep, LockBreak, LockEnd, LockGrant, LogHead,
    Policy, Put, PutFlags, Revoke, SealedSlots, Voters,
};
pub(crate) use item::{MAX_DOTS, MAX_NAME, MAX_NOTE, MAX_REASON, read_dot, read_path, write_dot};
pub use log::{Left, LogError, LogState};
pub use person::{Person, PersonError};
