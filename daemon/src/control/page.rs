//! The web UI, for browsers on this machine.
//!
//! It is off until `OpenPage` is called (`syncctl open`). A server then listens on a free port of 127.0.0.1
//! until the last session ends. All queries and actions are in-process RPCs ([`Rpcs`]). Its only state is the
//! sessions and the throughput samples, which are not persisted.
//!
//! Any local user can connect to loopback, and browsers send the cookies of 127.0.0.1 to every port, so
//! neither the login URL nor the cookie is sufficient. Each session is bound to one local user, and the
//! kernel identifies the owner of each connection (`page/owner.rs`). `page/guard.rs` protects against other
//! sites in the same browser.

mod conflicts;
mod differences;
mod files;
mod frame;
mod guard;
mod locks;
mod log;
mod mass_change;
mod members;
mod merges;
mod now;
mod owner;
mod parts;
mod query;
mod questions;
mod routes;
mod samples;
mod server;
mod sessions;
mod time;

use std::io;
use std::net::{Ipv4Addr, SocketAddrV4};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Instant;

use p2p_sync_proto::v1::page_service_server::PageService;
use p2p_sync_proto::{reason, v1};
use tonic::{Request, Response, Status};

use self::samples::Samples;
use self::sessions::{Sessions, TOKEN_LIFE};
use super::caller::Caller;
use super::service::Rpcs;
use super::status::{not_permitted, refused};

/// Answers `OpenPage`.
#[derive(Debug, Clone)]
pub(super) struct Pages {
    rpcs: Rpcs,
    /// The page while it is served. Its server takes it away under this lock, so that no token is made for one that ends.
    served: Arc<Mutex<Option<Arc<Site>>>>,
}

/// A page that is served.
#[derive(Debug)]
struct Site {
    rpcs: Rpcs,
    address: SocketAddrV4,
    sessions: Mutex<Sessions>,
    samples: Mutex<Samples>,
}

impl Site {
    fn sessions(&self) -> MutexGuard<'_, Sessions> {
        locked(&self.sessions)
    }
}

/// Nothing is left half done under these locks.
fn locked<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

impl Pages {
    pub(super) fn new(rpcs: Rpcs) -> Self {
        Self {
            rpcs,
            served: Arc::default(),
        }
    }

    /// Returns an address that opens the page once, for browsers of this user.
    fn open(&self, uid: u32) -> io::Result<String> {
        let secret = sessions::secret()?;
        let mut served = locked(&self.served);
        let site = match &*served {
            Some(site) => Arc::clone(site),
            None => self.start(&mut served)?,
        };
        site.sessions().issue(&secret, uid, Instant::now());
        Ok(format!("http://{}/open?token={secret}", site.address))
    }

    fn start(&self, served: &mut Option<Arc<Site>>) -> io::Result<Arc<Site>> {
        let listener = std::net::TcpListener::bind((Ipv4Addr::LOCALHOST, 0))?;
        listener.set_nonblocking(true)?;
        let port = listener.local_addr()?.port();
        let site = Arc::new(Site {
            rpcs: self.rpcs.clone(),
            address: SocketAddrV4::new(Ipv4Addr::LOCALHOST, port),
            sessions: Mutex::default(),
            samples: Mutex::default(),
        });
        let listener = tokio::net::TcpListener::from_std(listener)?;
        tracing::info!(address = %site.address, "Web UI started");
        *served = Some(Arc::clone(&site));
        tokio::spawn(server::run(listener, Arc::clone(&site), Arc::clone(&self.served)));
        Ok(site)
    }
}

#[tonic::async_trait]
impl PageService for Pages {
    async fn open_page(
        &self,
        request: Request<v1::OpenPageRequest>,
    ) -> Result<Response<v1::OpenPageResponse>, Status> {
        let caller = request.extensions().get::<Caller>().ok_or_else(not_permitted)?;
        let url = self
            .open(caller.uid)
            .map_err(|error| refused(reason::IO, format!("Cannot start the web UI: {error}")))?;
        let valid_for = prost_types::Duration::try_from(TOKEN_LIFE).ok();
        Ok(Response::new(v1::OpenPageResponse { url, valid_for }))
    }
}
