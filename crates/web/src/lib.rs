//! The web UI, a client of the control API (`p2p_sync_daemon_api`).
//!
//! One server serves all folders. `OpenPage` (`syncctl open`) starts a temporary one on a free port of 127.0.0.1, which runs until
//! its last session ends; `server/access.rs` runs one at a fixed address, with a password.
//! Sessions outlast a clean restart of the daemon; each folder's last status and throughput samples do not.
//!
//! Any local user can connect to loopback, and browsers send the cookies of 127.0.0.1 to every port, so
//! neither the login URL nor the cookie is sufficient there. Such a session is bound to one local user, and the
//! kernel identifies the owner of each connection (`server.rs`). `auth/guard.rs` and `auth/origin.rs` protect against
//! other sites in the same browser.

mod auth;
#[cfg(test)]
#[path = "../../../fuzz/replay.rs"]
mod fuzz_replay;
mod http;
mod pages;
mod paths;
mod routes;
mod sections;
mod server;
mod state;
mod time;
mod ui;

pub use self::http::config::Web;
pub use self::http::config::{Network, Origin};
pub use self::server::access::WebAccess;
pub use self::server::{WebUi, links::Pages};
pub use self::state::folders::{
    Configuration, DeviceInfo, Ending, FolderSource, IfMissing, LastKnown, OfferInfo, Resumed,
};
pub use self::state::site::FolderUi;
pub use self::ui::setting::{Field, Group, Input, Quantity, Setting};
