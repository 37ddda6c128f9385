//! Wire formats of p2p-sync: the control API ([`v1`]) and the messages between daemons (`peer`), with the conventions
//! that client and server share.
//!
//! The supported API is [`v1`], [`reason`] and the constants; the other modules may change in any release.
//! The `.proto` files also mark the read-only methods (`method`).
//!
//! The messages are generated from `p2psync/`; domain types are converted to and from them by hand at the edge of the
//! daemon.

pub mod action;
mod annotation;
mod availability;
pub mod bursts;
pub mod conflict;
mod erased;
pub mod findings;
mod health;
pub mod home_path;
mod lock;
mod merge;
pub mod method;
pub mod phrase;
pub mod reason;
mod rewind;
pub mod socket_path;
pub mod vault;
pub mod when;
pub mod words;

/// The control API, package `p2psync.v1`.
#[allow(
    clippy::all,
    clippy::use_self,
    clippy::semicolon_if_nothing_returned,
    clippy::uninlined_format_args,
    reason = "generated; which of these fire depends on the generator"
)]
pub mod v1 {
    tonic::include_proto!("p2psync.v1");
}

/// The messages between daemons, package `p2psync.peer`.
pub mod peer {
    /// Version 1.
    #[allow(
        clippy::all,
        clippy::use_self,
        clippy::semicolon_if_nothing_returned,
        clippy::uninlined_format_args,
        reason = "generated; which of these fire depends on the generator"
    )]
    pub mod v1 {
        tonic::include_proto!("p2psync.peer.v1");
    }
}

/// The encoded descriptors of all packages, for gRPC reflection.
pub const DESCRIPTORS: &[u8] = include_bytes!(concat!(env!("OUT_DIR"), "/p2psync_descriptor.bin"));

/// The size of the chunks that `TreeService.ReadChunk` returns.
pub const CHUNK_SIZE: u64 = 1 << 20;

/// The most chunks in one call of `TreeService.ReadChunks`. Together they may have [`CHUNK_SIZE`] bytes.
pub const MAX_CHUNKS_PER_CALL: usize = 64;

/// The request metadata that selects a folder by its name.
pub const FOLDER_METADATA: &str = "p2p-sync-folder";
