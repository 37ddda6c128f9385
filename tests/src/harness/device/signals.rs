//! Sends signals to a running daemon.

use std::fs;
use std::path::PathBuf;

use anyhow::{Context, Result};
use rustix::process::{Pid, Signal, WaitId, WaitIdOptions, kill_process, waitid};

use super::Device;

impl Device {
    /// Stops the daemon as a service manager does, with one SIGTERM.
    ///
    /// # Errors
    /// Fails if it does not exit successfully.
    pub fn shut_down(&mut self) -> Result<()> {
        let status = self.terminate()?;
        anyhow::ensure!(status.success(), "{status}{}", self.log_tail());
        Ok(())
    }

    /// Holds the daemon (SIGSTOP), as a machine that sleeps or a network that is cut; the kernel keeps its connections.
    ///
    /// # Errors
    /// Fails if it is not running.
    pub fn hold(&self) -> Result<()> {
        self.signal(Signal::STOP)?;
        let child = self.daemon.as_ref().context("It is running")?;
        let options = WaitIdOptions::STOPPED | WaitIdOptions::EXITED | WaitIdOptions::NOWAIT;
        waitid(WaitId::Pid(Pid::from_child(child)), options).context("Waiting for the daemon to be held")?;
        Ok(())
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
        let path = self.config_path();
        fs::create_dir_all(path.with_file_name("")).context("Making the directory of the configuration")?;
        fs::write(path, text).context("Writing the configuration")
    }

    /// Returns the path of that file.
    #[must_use]
    pub fn config_path(&self) -> PathBuf {
        self.home.path().join("home/.config/p2p-sync/config.toml")
    }

    pub(super) fn signal(&self, signal: Signal) -> Result<()> {
        let child = self.daemon.as_ref();
        let child = child.with_context(|| format!("{} is not running", self.name))?;
        kill_process(Pid::from_child(child), signal).context("Sending a signal")
    }
}
