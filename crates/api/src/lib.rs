//! The daemon's control API, as seen by a client in the same process.
//!
//! The web UI calls the daemon's gRPC services through [`client::Client`], and transfers files through [`files::Files`]. It cannot
//! reach the engine or the event loop in any other way. The crate is internal to the daemon and may change in any release.

pub mod argument;
pub mod backlog;
pub mod caller;
pub mod client;
pub mod files;
pub mod folder;
pub mod matches;
pub mod rule_files;
pub mod status;
pub mod walk;

pub use caller::Reach;
pub use files::Pick;
