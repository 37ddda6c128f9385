//! The `p2p_sync_daemon` program and its subcommands. It is not an API; to embed the daemon, use [`crate::node`].

pub mod demo;
pub mod manual;
pub mod relay;
mod reload;
pub mod salvage;
mod signals;

use std::sync::Arc;

pub use self::reload::Reloader;
pub use self::signals::Signals;
use crate::config::{Cli, Settings};
use crate::daemon::DaemonError;
#[doc(hidden)] // Internal.
pub use crate::device::overrides::overridden_settings;
pub use crate::device::owner::check_owner;
pub use crate::device::runtime;
use crate::device::{Device, last_failure};
use crate::support::logging::Log;

/// The device of the daemon program, with its sockets and its reports to systemd.
#[derive(Debug)]
pub struct Service(Arc<Device>);

impl Service {
    /// Starts the folders in the background. Must be called on a [`runtime`].
    ///
    /// # Errors
    /// The list of folders cannot be used.
    pub fn launch(cli: &Cli, settings: Settings, log: Log) -> Result<(Self, Reloader), DaemonError> {
        let device = Device::launch(settings.clone(), cli.rebind, true)?;
        let reloader = Reloader::of_device(cli.clone(), settings, log, Arc::clone(&device));
        Ok((Self(device), reloader))
    }

    /// Waits for the folders, then serves the control socket.
    ///
    /// # Errors
    /// The only folder cannot start, or the socket cannot be used.
    pub async fn started(&self) -> Result<(), DaemonError> {
        self.0.started().await
    }

    /// Stops everything in order.
    ///
    /// # Errors
    /// The only folder had failed.
    pub async fn stop(self) -> Result<(), DaemonError> {
        self.0.stop().await
    }

    /// Stops after a grace period for sending the last changes, which ends early when `hurry` completes.
    ///
    /// # Errors
    /// The only folder had failed.
    pub async fn shut_down(self, hurry: impl Future<Output = ()>) -> Result<(), DaemonError> {
        crate::support::systemd::stopping();
        tokio::select! {
            biased;
            () = hurry => {}
            () = self.0.run_grace_periods() => {}
        }
        self.stop().await
    }
}

/// Records why the daemon is not running, for `syncctl`. `folder` is `None` if the configuration is invalid.
pub fn record_failure(folder: Option<&std::path::Path>, error: &dyn std::error::Error) {
    last_failure::record(folder, error);
}
