//! Sends signals to a running daemon.

use std::fs;

use anyhow::{Context, Result};
use rustix::process::{Pid, Signal, kill_process};

use super::Device;

impl Device {
    /// Holds the daemon (SIGSTOP), as a machine that sleeps or a network that is cut; the kernel keeps its connections.
    ///
    /// # Errors
    /// Fails if it is not running.
    pub fn hold(&self) -> Result<()> {
        self.signal(Signal::STOP)
    }

    /// Lets a daemon that was held go on (SIGCONT).
    ///
    /// # Errors
    /// Fails if it is not running.
    pub fn let_go(&self) -> Result<()> {
        self.signal(Signal::CONT)
    }

    /// Has the daemon read its configuration anew (SIGHUP).
    ///
    /// # Errors
    /// Fails if it is not running.
    pub fn reload(&self) -> Result<()> {
        self.signal(Signal::HUP)
    }

    /// Writes the configuration file that the daemon reads at its next start or reload.
    ///
    /// # Errors
    /// Fails if it cannot be written.
    pub fn configure(&self, text: &str) -> Result<()> {
        let dir = self.home.path().join("home/.config/p2p-sync");
        fs::create_dir_all(&dir).context("Making the directory of the configuration")?;
        fs::write(dir.join("config.toml"), text).context("Writing the configuration")
    }

    pub(super) fn signal(&self, signal: Signal) -> Result<()> {
        let child = self.daemon.as_ref();
        let child = child.with_context(|| format!("{} is not running", self.name))?;
        kill_process(Pid::from_child(child), signal).context("Sending a signal")
    }
}
