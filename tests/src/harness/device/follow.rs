//! Runs long-lived and interactive `syncctl` commands.

use std::fs::File;
use std::io::{ErrorKind, Write};
use std::path::Path;
use std::process::{Child, Command, Stdio};

use anyhow::{Context, Result};
use rustix::pty;

use super::{Ctl, Device};

impl Device {
    /// Starts `syncctl` with its output in a pipe, for a command that goes on by itself. The caller ends it, or the
    /// daemon's end does.
    ///
    /// # Errors
    /// Fails if the program cannot be started.
    pub fn spawn_ctl<'a>(&self, args: impl IntoIterator<Item = &'a str>) -> Result<Child> {
        let mut command = self.isolated(&self.binaries.syncctl);
        let command = command.arg("--socket").arg(self.socket()).args(args);
        command
            .stdin(Stdio::null())
            .stdout(Stdio::piped())
            .stderr(Stdio::null())
            .spawn()
            .context("Starting syncctl")
    }

    /// Starts `syncctl` on a terminal. Returns the process, and the end of the terminal at which a user sits.
    ///
    /// # Errors
    /// Fails if there is no pseudo-terminal, or the program cannot be started.
    pub fn spawn_on_terminal<'a>(&self, args: impl IntoIterator<Item = &'a str>) -> Result<(Child, File)> {
        let flags = pty::OpenptFlags::RDWR | pty::OpenptFlags::NOCTTY | pty::OpenptFlags::CLOEXEC;
        let user = pty::openpt(flags)?;
        pty::unlockpt(&user)?;
        let terminal = pty::ioctl_tiocgptpeer(&user, flags)?;
        let mut command = self.isolated(&self.binaries.syncctl);
        let command = command.arg("--socket").arg(self.socket()).args(args);
        let command = command
            .stdin(terminal.try_clone()?)
            .stdout(terminal.try_clone()?)
            .stderr(terminal);
        Ok((command.spawn().context("Starting syncctl")?, user.into()))
    }

    /// Runs `syncctl` as somebody does who stands in this directory, whatever comes of it.
    ///
    /// # Errors
    /// Fails only if the program cannot be run.
    pub fn ctl_in<'a>(&self, dir: &Path, args: impl IntoIterator<Item = &'a str>) -> Result<Ctl> {
        let mut command = self.isolated(&self.binaries.syncctl);
        let command = command.arg("--socket").arg(self.socket()).args(args);
        let output = command.current_dir(dir).output().context("Running syncctl")?;
        Ok(Ctl::of(&output))
    }

    /// Runs `syncctl` with this text on its standard input, which is no terminal, whatever comes of it.
    ///
    /// # Errors
    /// Fails only if the program cannot be run.
    pub fn ctl_with_input<'a>(&self, args: impl IntoIterator<Item = &'a str>, input: &str) -> Result<Ctl> {
        let mut command = self.isolated(&self.binaries.syncctl);
        let command = command.arg("--socket").arg(self.socket()).args(args);
        Ctl::with_input(command, input)
    }
}

impl Ctl {
    /// Runs a program with this text on its standard input, which it need not read.
    ///
    /// # Errors
    /// Fails only if the program cannot be run.
    pub fn with_input(command: &mut Command, input: &str) -> Result<Self> {
        let command = command.stdin(Stdio::piped()).stdout(Stdio::piped());
        let mut child = command
            .stderr(Stdio::piped())
            .spawn()
            .context("Starting a program")?;
        let mut stdin = child.stdin.take().context("The input is a pipe")?;
        match stdin.write_all(input.as_bytes()) {
            Err(error) if error.kind() != ErrorKind::BrokenPipe => return Err(error).context("Typing"),
            _ => drop(stdin),
        }
        Ok(Self::of(&child.wait_with_output().context("Running a program")?))
    }
}
