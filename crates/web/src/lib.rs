//! The web UI, a client of the control API (`p2p_sync_daemon_api`). Its hidden items are internal to the daemon and may change in
//! any release.
//!
//! One server serves all folders. `OpenPage` (`syncctl open`) starts a temporary one on a free port of 127.0.0.1, which runs until
//! its last session ends; `access.rs` runs one at a fixed address, with a password.
//! Sessions outlast a clean restart of the daemon; each folder's last status and throughput samples do not.
//!
//! Any local user can connect to loopback, and browsers send the cookies of 127.0.0.1 to every port, so
//! neither the login URL nor the cookie is sufficient there. Such a session is bound to one local user, and the
//! kernel identifies the owner of each connection (`server.rs`). `guard.rs` and `origin.rs` protect against other
//! sites in the same browser.

mod access;
mod adding;
mod admin;
mod attention;
mod backlog;
mod bundle;
mod config;
mod conflicts;
mod connections;
mod controls;
mod dashboard;
mod device;
mod devices;
mod differences;
mod doctor;
mod facts;
mod files;
mod folders;
mod form_errors;
mod frame;
#[cfg(test)]
#[path = "../../../fuzz/replay.rs"]
mod fuzz_replay;
mod guard;
mod headers;
mod help;
mod icons;
mod ignoring;
mod invites;
mod leaving;
mod ledger_facts;
mod lifecycle;
mod limits;
mod lock_list;
mod lock_settings;
mod locks;
mod log;
mod login;
mod mass_change;
mod members;
mod merges;
mod messages;
mod missing;
mod new_device;
mod now;
mod offers;
mod origin;
mod other_device;
mod overriding;
mod overview;
mod parts;
mod password;
mod pausing;
mod query;
mod questions;
mod recovery;
mod routes;
mod samples;
mod server;
mod sessions;
mod settings;
mod site;
mod stopped;
mod storage;
mod sync_settings;
mod temporary;
mod throttle;
mod time;
mod tls;
mod ui;
mod views;

use std::io;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Instant;

use p2p_sync_daemon_api::caller::Caller;
use p2p_sync_daemon_api::status::{not_permitted, refused};
use p2p_sync_proto::v1::page_service_server::PageService;
use p2p_sync_proto::{FOLDER_METADATA, reason, v1};
use tokio::sync::watch;
use tonic::{Request, Response, Status};

use self::access::Fixed;
pub use self::access::WebAccess;
pub use self::config::Web;
#[doc(hidden)] // Internal.
pub use self::config::{Network, Origin};
use self::folders::Folders;
#[doc(hidden)] // Internal.
pub use self::folders::{Configuration, DeviceInfo, Ending, FolderSource, LastKnown, OfferInfo, Resumed};
#[doc(hidden)] // Internal.
pub use self::missing::IfMissing;
use self::sessions::{Sessions, TOKEN_LIFE};
#[doc(hidden)] // Internal.
pub use self::site::Site;
use self::temporary::Temporary;

/// The servers that accept links. A server is taken out under this lock, so that no token is issued for one that is ending.
#[derive(Debug, Clone, Default)]
#[doc(hidden)] // Internal.
pub struct WebUi(Arc<Mutex<Servers>>);

#[derive(Debug, Default)]
struct Servers {
    temporary: Option<Temporary>,
    /// The server at the fixed address, if it is for local browsers only.
    fixed: Option<Arc<Server>>,
}

/// Answers `OpenPage` on one control socket.
#[derive(Debug, Clone)]
#[doc(hidden)] // Internal.
pub struct Pages {
    web_ui: WebUi,
    folders: Folders,
    /// The folder that the socket is named after.
    bound: Option<String>,
    stopping: watch::Receiver<bool>,
}

/// The state of a running server.
#[derive(Debug)]
struct Server {
    address: SocketAddr,
    folders: Folders,
    sessions: Mutex<Sessions>,
    /// `None` for a temporary server.
    fixed: Option<Fixed>,
    /// Set on a former port of the temporary server, which only redirects.
    moved_to: Option<SocketAddr>,
    /// A random text by which a page notices a restart.
    instance: String,
}

impl Server {
    fn new(address: SocketAddr, folders: Folders, sessions: Sessions) -> io::Result<Self> {
        Ok(Self {
            address,
            folders,
            sessions: Mutex::new(sessions),
            fixed: None,
            moved_to: None,
            instance: sessions::secret()?,
        })
    }

    fn is_temporary(&self) -> bool {
        self.fixed.is_none() && self.moved_to.is_none()
    }

    fn web(&self) -> Option<&crate::config::Web> {
        self.fixed.as_ref().map(|fixed| &fixed.web)
    }

    fn sessions(&self) -> MutexGuard<'_, Sessions> {
        locked(&self.sessions)
    }
}

/// Nothing is left half done under these locks.
fn locked<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

impl Pages {
    /// All sockets of a device pass the same `web_ui`.
    pub fn of_device(
        web_ui: WebUi,
        folders: Arc<dyn FolderSource>,
        bound: Option<String>,
        stopping: watch::Receiver<bool>,
    ) -> Self {
        Self {
            web_ui,
            folders: Folders::Device(folders),
            bound,
            stopping,
        }
    }

    /// For a folder that runs without a device.
    pub fn of_folder(site: Arc<Site>, stopping: watch::Receiver<bool>) -> Self {
        Self {
            web_ui: WebUi::default(),
            stopping,
            folders: Folders::Only(site),
            bound: None,
        }
    }

    /// Returns a single-use link, for browsers of this user, to the first page under `base`.
    fn open(&self, uid: u32, base: &str) -> io::Result<String> {
        let secret = sessions::secret()?;
        let mut running = locked(&self.web_ui.0);
        let temporary = running.temporary.as_ref().map(|it| &it.server);
        let server = if let Some(server) = running.fixed.as_ref().or(temporary) {
            Arc::clone(server)
        } else {
            let stopping = self.stopping.clone();
            let started = Temporary::start(&self.web_ui, &self.folders, Sessions::default(), &[], stopping)?;
            Arc::clone(&running.temporary.insert(started).server)
        };
        server.sessions().issue(&secret, uid, Instant::now());
        Ok(format!("http://{}{base}/open?token={secret}", server.address))
    }
}

#[tonic::async_trait]
impl PageService for Pages {
    async fn open_page(
        &self,
        request: Request<v1::OpenPageRequest>,
    ) -> Result<Response<v1::OpenPageResponse>, Status> {
        let caller = request.extensions().get::<Caller>().ok_or_else(not_permitted)?;
        let named = request.metadata().get(FOLDER_METADATA);
        let named = named.map(|name| String::from_utf8_lossy(name.as_bytes()).into_owned());
        let list = self.folders.list().await?;
        let base = match (&self.folders, named.as_ref().or(self.bound.as_ref())) {
            (Folders::Device(_), Some(name)) => list.base(list.find(name)?),
            _ => String::new(),
        };
        let url = self
            .open(caller.uid, &base)
            .map_err(|error| refused(reason::IO, format!("Cannot start the web UI: {error}")))?;
        let valid_for = prost_types::Duration::try_from(TOKEN_LIFE).ok();
        Ok(Response::new(v1::OpenPageResponse { url, valid_for }))
    }
}
