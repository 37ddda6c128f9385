//! The signals that the daemon handles, registered before it starts, so that none is missed.

use std::io;

use p2p_sync_platform::process::{FILE_TOO_LARGE_SIGNAL, is_hangup_ignored};
use p2p_sync_platform::terminal::has_terminal;
use tokio::signal::unix::{Signal, SignalKind, signal};

use super::Reloader;

/// SIGTERM and SIGINT stop the daemon, SIGHUP has it read its configuration anew; SIGXFSZ is caught so that a file that
/// grows beyond the system's limit for it is an error at that file and not the daemon's end.
#[derive(Debug)]
pub(crate) struct Signals {
    terminate: Signal,
    interrupt: Signal,
    /// `None`: whoever started the daemon had it ignored, as `nohup` does.
    hangup: Option<Signal>,
    _file_too_large: Signal,
    /// Whether the daemon was started on a terminal.
    on_terminal: bool,
}

impl Signals {
    pub(crate) fn listen() -> io::Result<Self> {
        let hangup = (!is_hangup_ignored()).then(|| signal(SignalKind::hangup()));
        Ok(Self {
            terminate: signal(SignalKind::terminate())?,
            interrupt: signal(SignalKind::interrupt())?,
            hangup: hangup.transpose()?,
            _file_too_large: signal(SignalKind::from_raw(FILE_TOO_LARGE_SIGNAL))?,
            on_terminal: has_terminal(),
        })
    }

    /// Returns when the program is to stop. It has no configuration to reload, so SIGHUP ends it, too.
    pub(crate) async fn wait_for_end(mut self) {
        self.next_is_hangup().await;
    }

    /// Returns when the daemon is to stop; until then reloads the configuration when asked to.
    pub(crate) async fn wait(&mut self, reloader: &mut Reloader) {
        while self.next_is_hangup().await {
            // The same signal says that the terminal was closed, and with it everything that runs there ends.
            if self.on_terminal && !has_terminal() {
                return;
            }
            reloader.reload().await;
        }
    }

    /// Waits for SIGTERM or SIGINT. A SIGHUP stays pending.
    pub(crate) async fn wait_for_stop(&mut self) {
        tokio::select! {
            _ = self.terminate.recv() => {}
            _ = self.interrupt.recv() => {}
        }
    }

    /// Waits for the next signal; returns whether it is SIGHUP.
    async fn next_is_hangup(&mut self) -> bool {
        let hangup = async {
            match &mut self.hangup {
                Some(signal) => signal.recv().await,
                None => std::future::pending().await,
            }
        };
        tokio::select! {
            _ = self.terminate.recv() => false,
            _ = self.interrupt.recv() => false,
            _ = hangup => true,
        }
    }
}
