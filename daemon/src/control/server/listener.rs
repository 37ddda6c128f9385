//! Accepts connections, and recreates the socket if its file is deleted, for example by a cleaner of `/tmp`.

use std::io;
use std::time::Duration;

use tokio::net::{UnixListener, UnixStream};
use tokio::time::{Instant, timeout_at};

use super::{Access, ControlSocket};
use p2p_sync_daemon_support::backoff::next_wait;

/// The time between two checks that the socket's file exists, while the socket is in use.
const CHECK_INTERVAL: Duration = Duration::from_secs(2);
/// Without connections that time doubles up to this, so that an idle daemon rarely wakes.
const MAX_CHECK_INTERVAL: Duration = Duration::from_secs(30);

/// Dropping it removes the socket.
pub(super) struct Listener {
    socket: ControlSocket,
    access: Access,
    /// `None` until the socket, or its replacement, is registered with the runtime.
    registered: Option<UnixListener>,
    check_at: Instant,
    interval: Duration,
    has_warned: bool,
}

impl Listener {
    pub(super) fn new(socket: ControlSocket, access: Access) -> io::Result<Self> {
        let registered = Some(UnixListener::from_std(socket.listener()?)?);
        Ok(Self {
            socket,
            access,
            registered,
            check_at: Instant::now(),
            interval: CHECK_INTERVAL,
            has_warned: false,
        })
    }

    pub(super) async fn accept(&mut self) -> io::Result<UnixStream> {
        loop {
            let listener = match &mut self.registered {
                Some(listener) => listener,
                none => none.insert(UnixListener::from_std(self.socket.listener()?)?),
            };
            if let Ok(accepted) = timeout_at(self.check_at, listener.accept()).await {
                self.interval = CHECK_INTERVAL;
                self.check_at = self.check_at.min(Instant::now() + CHECK_INTERVAL);
                return accepted.map(|(stream, _)| stream);
            }
            self.check();
        }
    }

    fn check(&mut self) {
        self.check_at = Instant::now() + self.interval;
        self.interval = next_wait(self.interval, MAX_CHECK_INTERVAL);
        let restored = self.socket.restore(&self.access);
        match &restored {
            Ok(true) => {
                tracing::info!("Recreated the control socket, which had been deleted");
                self.registered = None;
            }
            Err(error) if !self.has_warned => {
                tracing::warn!(
                    error = p2p_sync_folder::error_chain(error),
                    "Cannot recreate the deleted control socket"
                );
            }
            Ok(false) | Err(_) => {}
        }
        self.has_warned = restored.is_err();
    }
}
