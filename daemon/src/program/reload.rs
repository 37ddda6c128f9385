//! Reloads the configuration.
//!
//! A reload is all or nothing. After an error nothing changes, and the log and `systemctl status` show the reason.
//! Otherwise all settings that can change in a running daemon take effect, and the keys that need a restart are listed.

use std::sync::Arc;

use p2p_sync_folder::error_chain;
use tracing::{error, info, warn};

use crate::config::{Cli, Settings, reloads};
use crate::device::Device;
use p2p_sync_daemon_support::systemd;

/// Reloads the configuration of a running daemon.
#[derive(Debug)]
pub(crate) struct Reloader {
    cli: Cli,
    /// What the daemon was started with: what needs a restart still holds.
    started: Settings,
    now: Settings,
    device: Arc<Device>,
}

impl Reloader {
    /// Takes what the daemon was started with.
    pub(crate) fn new(cli: Cli, settings: Settings, device: Arc<Device>) -> Self {
        Self {
            cli,
            started: settings.clone(),
            now: settings,
            device,
        }
    }

    /// Reads and applies the configuration, and reports the outcome to the log and the service manager.
    pub(crate) async fn reload(&mut self) {
        systemd::reloading();
        let remark = match self.read().await {
            Ok(()) => {
                let waiting = self.needing_restart();
                if !waiting.is_empty() {
                    warn!("Restart the daemon to apply these settings: {waiting}");
                }
                (!waiting.is_empty()).then(|| format!("needs a restart for {waiting}"))
            }
            Err(why) => {
                error!("Cannot reload the configuration; keeping the previous settings: {why}");
                Some(format!("configuration not reloaded: {why}"))
            }
        };
        systemd::remark(remark);
        systemd::ready();
    }

    async fn read(&mut self) -> Result<(), String> {
        let next = Settings::resolve(&self.cli).map_err(|error| error_chain(&error))?;
        // A wrong value may come from the daemon's environment, which cannot change while it runs.
        let known = &self.started.passed_over;
        let wrong = next.passed_over.iter().filter(|wrong| !known.contains(wrong));
        let wrong: Vec<&str> = wrong.map(String::as_str).collect();
        if !wrong.is_empty() {
            return Err(wrong.join("\n"));
        }
        self.device.reload(&next).await?;
        let mut changed = next.differences(&self.now);
        changed.retain(|key| reloads(key));
        info!(changed = changed.join(" "), "The configuration was reloaded");
        self.now = next;
        Ok(())
    }

    fn needing_restart(&self) -> String {
        let mut keys = self.now.differences(&self.started);
        keys.retain(|key| !reloads(key));
        keys.join(", ")
    }
}
