//! The control service: the gRPC API `p2psync.v1` on a Unix socket, the same API in process for the web UI, and the metrics endpoint.
//!
//! The service is stateless. A handler reads the published `StatusSnapshot`, calls `history` or the ledger reader directly, or
//! calls a method of the event loop's `LoopHandle`. Events are streamed from the notification channel to subscribers. A crash
//! loses only the calls in progress.
//!
//! The rights of a caller are determined once per connection, from the kernel's credentials of the peer ([`Access`]);
//! every rpc, health and reflection included, is refused to others with `PERMISSION_DENIED` (`control/caller.rs`).
//! Errors become statuses in one place (`control/status.rs`).

mod actions;
mod authority;
mod availability;
mod backlog;
mod caller;
mod choosing;
mod client;
mod conflicts;
mod convert;
mod deadline;
mod devices;
mod doctor;
mod health;
mod history;
mod ignoring;
mod in_process;
mod ledger;
mod limits;
mod locks;
mod mass_changes;
mod members;
mod merges;
pub(crate) mod metrics;
mod modes;
mod naming;
mod pairing;
mod permission;
mod progress;
mod quarantine;
mod recovery;
mod request;
mod rewind;
mod samba;
mod scrub;
mod server;
mod service;
mod socket;
mod status;
mod ticket_addresses;
mod transfers;
mod tree;
mod undo;
mod vault;
mod versions;
mod waiting;
mod watch;

pub(crate) use caller::require_own_user;
pub(crate) use caller::{Access, Reach};
pub(crate) use client::Readers;
pub(crate) use convert::summary;
pub(crate) use merges::describe as describe_merge;
pub(crate) use naming::invite_id;
pub(crate) use naming::other_device;
pub(crate) use server::{ControlService, Router, RunServices, Served, Target, refuse_waiting, serve_folders};
pub(crate) use socket::{ControlSocket, SocketError};
pub(crate) use status::{from_error, with_reason};
pub(crate) use transfers::pause_end;
pub(crate) use vault::location_status;
