//! The temporary server, on a random port of 127.0.0.1, and the ports that it had before the daemon restarted.
//!
//! **A session never continues on its old port.** While the daemon was down, another local user could have listened there and left a
//! script running in that origin. The old port therefore only redirects the browser to the new one, which is another origin.

use std::io;
use std::net::Ipv4Addr;
use std::sync::Arc;
use std::time::Instant;

use tokio::net::TcpListener;
use tokio::sync::watch;
use tokio::task::{JoinHandle, JoinSet};

use super::WebUi;
use crate::auth::Server;
use crate::auth::sessions::Sessions;
use crate::server;
use crate::state::{Device, locked};

/// A background tab finds the server after this many restarts.
const MAX_FORMER_PORTS: usize = 4;

#[derive(Debug)]
pub(crate) struct Temporary {
    pub(crate) server: Arc<Server>,
    /// Its own port, followed by those that redirect to it.
    pub(crate) ports: Vec<u16>,
    pub(crate) task: JoinHandle<JoinSet<()>>,
    /// Dropping this stops the redirects.
    _redirects: watch::Sender<bool>,
}

fn listen(port: u16) -> io::Result<TcpListener> {
    let listener = std::net::TcpListener::bind((Ipv4Addr::LOCALHOST, port))?;
    listener.set_nonblocking(true)?;
    TcpListener::from_std(listener)
}

impl Temporary {
    pub(crate) fn start(
        web_ui: &WebUi,
        device: &Device,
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
                ..Server::new(listener.local_addr()?, device.clone(), Sessions::default())?
            };
            ports.push(old.address.port());
            tokio::spawn(server::run(
                listener,
                Arc::new(old),
                web_ui.clone(),
                redirects.subscribe(),
            ));
        }
        let server = Arc::new(Server::new(address, device.clone(), sessions)?);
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
    pub(crate) fn resume(
        &self,
        device: &Device,
        mut sessions: Sessions,
        ports: &[u16],
        stopping: watch::Receiver<bool>,
    ) -> io::Result<()> {
        if !sessions.is_over(Instant::now()) {
            let mut servers = locked(&self.0);
            servers.temporary = Some(Temporary::start(self, device, sessions, ports, stopping)?);
        }
        Ok(())
    }
}
