//! The `p2p_sync_daemon` program and its subcommands. It is not an API; to embed the daemon, use [`crate::node`].

pub(crate) mod demo;
mod entry;
pub(crate) mod manual;
pub(crate) mod relay;
mod reload;
mod restart;
pub(crate) mod salvage;
mod signals;
pub(crate) mod vault;

use std::sync::Arc;

use futures::FutureExt as _;
use p2p_sync_daemon_web::Ending;
use tokio::sync::watch;

pub use self::entry::main;
pub(crate) use self::reload::Reloader;
use self::restart::Invocation;
pub(crate) use self::signals::Signals;
use crate::config::{Cli, Settings};
use crate::daemon::DaemonError;
pub(crate) use crate::device::overrides::overridden_settings;
pub(crate) use crate::device::owner::check_owner;
pub(crate) use crate::device::runtime;
use crate::device::{Device, Program, last_failure};
use p2p_sync_daemon_support::logging::Log;
use p2p_sync_daemon_support::systemd;

/// The device of the daemon program, with its sockets and its reports to systemd.
#[derive(Debug)]
pub(crate) struct Service {
    device: Arc<Device>,
    ending: watch::Receiver<Option<Ending>>,
    invocation: Invocation,
}

impl Service {
    /// Starts the folders in the background. Must be called on a [`runtime`].
    ///
    /// # Errors
    /// The list of folders cannot be used.
    pub(crate) fn launch(cli: &Cli, settings: Settings, log: Log) -> Result<(Self, Reloader), DaemonError> {
        let (invocation, (sender, ending)) = (Invocation::current(), watch::channel(None));
        let program = Program {
            cli: cli.clone(),
            log,
            ending: sender,
            is_restarted: restart::is_restarted(),
            waits_for_folder: std::env::var_os("P2P_SYNC_WAIT_FOR_FOLDER").is_some_and(|value| value == "1"),
        };
        let device = Device::launch(settings.clone(), cli.rebind, Some(program))?;
        let reloader = Reloader::new(cli.clone(), settings, Arc::clone(&device));
        Ok((
            Self {
                device,
                ending,
                invocation,
            },
            reloader,
        ))
    }

    /// Waits for the folders, then serves the control socket.
    ///
    /// # Errors
    /// The only folder cannot start, or the socket cannot be used.
    pub(crate) async fn started(&self) -> Result<(), DaemonError> {
        self.device.started().await
    }

    /// Stops everything in order.
    ///
    /// # Errors
    /// The only folder had failed.
    pub(crate) async fn stop(self) -> Result<(), DaemonError> {
        systemd::stopping();
        self.device.stop().await
    }

    /// Stops after a grace period for sending the last changes, which ends early when `hurry` completes.
    ///
    /// # Errors
    /// The only folder had failed.
    pub(crate) async fn shut_down(self, hurry: impl Future<Output = ()>) -> Result<(), DaemonError> {
        systemd::stopping();
        tokio::select! {
            biased;
            () = hurry => {}
            () = self.device.run_grace_periods() => {}
        }
        self.stop().await
    }

    /// Runs until a signal or the web UI ends the daemon, and shuts it down. A restart does not return.
    ///
    /// # Errors
    /// The only folder had failed, or the program cannot be started again.
    pub(crate) async fn run(
        mut self,
        signals: &mut Signals,
        reloader: &mut Reloader,
    ) -> Result<(), DaemonError> {
        let ending = tokio::select! {
            () = signals.wait(reloader) => None,
            asked = self.ending.wait_for(Option::is_some) => asked.ok().and_then(|ending| *ending),
        };
        if ending != Some(Ending::Restart) {
            return self.shut_down(signals.wait_for_stop()).await;
        }
        // systemd is not told that the daemon stops: it would wait for the process to exit. A signal cancels the restart.
        tracing::info!("Restarting");
        tokio::select! {
            () = signals.wait_for_stop() => return self.stop().await,
            () = self.device.run_grace_periods() => {}
        }
        let stopped = self.device.stop().await;
        if signals.wait_for_stop().now_or_never().is_some() {
            return stopped;
        }
        Err(DaemonError::Loop(format!(
            "Cannot restart: {}",
            self.invocation.repeat()
        )))
    }
}

/// Records why the daemon is not running, for `syncctl`. `folder` is `None` if the configuration is invalid.
pub(crate) fn record_failure(folder: Option<&std::path::Path>, error: &dyn std::error::Error) {
    last_failure::record(folder, error);
}
