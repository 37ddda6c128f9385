//! The temporary server, on a random port of 127.0.0.1, and the ports that it had before the daemon restarted.
//!
//! **A session never continues on its old port.** While the daemon was down, another local user could have listened there and left a
//! script running in that origin. The old port therefore only redirects the browser to the new one, which is another origin.

use std::io;
use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Arc;
use std::time::Instant;

use axum::body::Body;
use axum::http::header::{HOST, SET_COOKIE};
use axum::http::request::Parts;
use axum::http::{Method, Response, StatusCode};
use maud::html;
use tokio::net::TcpListener;
use tokio::sync::watch;
use tokio::task::{JoinHandle, JoinSet};

use super::folders::Folders;
use super::guard::{self, Refusal};
use super::headers::{cookie, only};
use super::login::local_path;
use super::routes::{header, to};
use super::sessions::Sessions;
use super::{Server, WebUi, frame, locked, server};
use crate::config::Origin;

/// A background tab finds the server after this many restarts.
const MAX_FORMER_PORTS: usize = 4;

#[derive(Debug)]
pub(super) struct Temporary {
    pub(super) server: Arc<Server>,
    /// Its own port, followed by those that redirect to it.
    pub(super) ports: Vec<u16>,
    pub(super) task: JoinHandle<JoinSet<()>>,
    /// Dropping this stops the redirects.
    _redirects: watch::Sender<bool>,
}

fn listen(port: u16) -> io::Result<TcpListener> {
    let listener = std::net::TcpListener::bind((Ipv4Addr::LOCALHOST, port))?;
    listener.set_nonblocking(true)?;
    TcpListener::from_std(listener)
}

impl Temporary {
    pub(super) fn start(
        web_ui: &WebUi,
        folders: &Folders,
        sessions: Sessions,
        former_ports: &[u16],
        stopping: watch::Receiver<bool>,
    ) -> io::Result<Self> {
        // These come first, so that the new port is none of them.
        let former = former_ports.iter().take(MAX_FORMER_PORTS);
        let former: Vec<_> = former.filter_map(|port| listen(*port).ok()).collect();
        let listener = listen(0)?;
        let address = listener.local_addr()?;
        let (mut ports, redirects) = (vec![address.port()], watch::Sender::new(false));
        for listener in former {
            let old = Server {
                moved_to: Some(address),
                ..Server::new(listener.local_addr()?, folders.clone(), Sessions::default())?
            };
            ports.push(old.address.port());
            tokio::spawn(server::run(
                listener,
                Arc::new(old),
                web_ui.clone(),
                redirects.subscribe(),
            ));
        }
        let server = Arc::new(Server::new(address, folders.clone(), sessions)?);
        tracing::info!(%address, "Web UI started");
        Ok(Self {
            task: tokio::spawn(server::run(
                listener,
                Arc::clone(&server),
                web_ui.clone(),
                stopping,
            )),
            server,
            ports,
            _redirects: redirects,
        })
    }
}

impl WebUi {
    /// Starts the temporary server with the sessions of the daemon's last run, if any is still valid.
    pub(super) fn resume(
        &self,
        folders: &Folders,
        mut sessions: Sessions,
        ports: &[u16],
        stopping: watch::Receiver<bool>,
    ) -> io::Result<()> {
        if !sessions.is_over(Instant::now()) {
            let mut servers = locked(&self.0);
            servers.temporary = Some(Temporary::start(self, folders, sessions, ports, stopping)?);
        }
        Ok(())
    }
}

/// Answers a request to a former port. It grants nothing: the new server checks the cookie and the local user.
pub(super) fn redirect(
    old: SocketAddr,
    new: SocketAddr,
    head: &Parts,
    origin: &Origin,
    target: &str,
) -> Result<Response<Body>, Refusal> {
    if head.method != Method::GET {
        let page = only(&head.headers, "referer").and_then(|url| url.strip_prefix(&origin.to_string()));
        let content = html! {
            p { "p2p-sync has restarted since that page was loaded, so your last action was not carried out." }
            p { a.button href=(local_path(page.unwrap_or_default())) { "Go back and try again" } }
        };
        let mut response = frame::plain("Nothing was changed", &content);
        *response.status_mut() = StatusCode::CONFLICT;
        return Ok(response);
    }
    let mut response = to(&format!("http://{new}{}", local_path(target)))?;
    // Cookies are named after their port, but sent to all. One that the browser has for the new port may be a newer session.
    let mut moved = head.headers.clone();
    moved.insert(HOST, header(&new.to_string())?);
    if let (Some(id), None) = (cookie(&head.headers, old), cookie(&moved, new)) {
        let copy = guard::set_cookie(new, &moved, origin, id, None);
        response.headers_mut().insert(SET_COOKIE, header(&copy)?);
    }
    Ok(response)
}
