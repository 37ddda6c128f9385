//! rsync, pushing to its own daemon without encryption.

use std::fs;
use std::net::TcpStream;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use tempfile::TempDir;

use super::contender::Contender;
use crate::harness::{PATIENCE, Usage, free_port, wait_until};

/// The option with which rsync runs.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Variant {
    Plain,
    Fsync,
    Compress,
}

/// An rsync daemon that serves the folders of all devices but the first.
pub(super) struct Rsync {
    home: TempDir,
    port: u16,
    variant: Variant,
    daemon: Child,
    /// How many folders the first is pushed to.
    targets: usize,
    /// What this process's children had used before.
    before: Usage,
}

/// Starts the daemon.
pub(super) fn start(below: &Path, variant: Variant) -> Result<Rsync> {
    let home = TempDir::new_in(below).context("Making a directory")?;
    for dir in ["a", "b"] {
        fs::create_dir(home.path().join(dir)).context("Making a directory")?;
    }
    let config = home.path().join("rsyncd.conf");
    let target = home.path().join("b");
    // Started by root, the daemon would write as nobody.
    let user = if rustix::process::geteuid().is_root() {
        "uid = 0\ngid = 0\n"
    } else {
        ""
    };
    let text = format!(
        "use chroot = no\nmunge symlinks = no\nreverse lookup = no\n{user}[b]\npath = {}\nread only = no\n",
        target.display()
    );
    fs::write(&config, text).context("Writing rsync's configuration")?;
    let port = free_port()?;
    let daemon = Command::new("rsync")
        .args(["--daemon", "--no-detach", "--address=127.0.0.1"])
        .args([format!("--port={port}"), format!("--config={}", config.display())])
        .stdin(Stdio::null())
        .stdout(Stdio::null())
        .spawn()
        .context("Starting rsync; is it installed?")?;
    let rsync = Rsync {
        home,
        port,
        variant,
        daemon,
        targets: 0,
        before: Usage::of(std::process::id())?,
    };
    wait_until("rsync to listen", Duration::from_secs(20), || {
        Ok(TcpStream::connect(("127.0.0.1", port)).map_err(|error| error.to_string()))
    })?;
    Ok(rsync)
}

impl Contender for Rsync {
    fn name(&self) -> &'static str {
        match self.variant {
            Variant::Plain => "rsync daemon",
            Variant::Fsync => "rsync --fsync",
            Variant::Compress => "rsync -z",
        }
    }

    fn folders(&self) -> Vec<PathBuf> {
        let targets = (0..self.targets).map(|number| format!("b/{number}"));
        let names = ["a".to_owned()].into_iter().chain(targets);
        names.map(|name| self.home.path().join(name)).collect()
    }

    fn staging(&self) -> &Path {
        self.home.path()
    }

    fn usages(&self) -> Result<Vec<Usage>> {
        // The time of a connection's process counts as the daemon's only when that has ended.
        let daemon = self.daemon.id();
        wait_until("rsync's connection to end", PATIENCE, || {
            let children = fs::read_to_string(format!("/proc/{daemon}/task/{daemon}/children"));
            let children = children.unwrap_or_default();
            Ok(children.is_empty().then_some(()).ok_or(children))
        })?;
        let here = Usage::of(std::process::id())?;
        let clients = Usage {
            cpu_children: here.cpu_children.saturating_sub(self.before.cpu_children),
            ..Usage::default()
        };
        Ok(vec![clients, Usage::of(daemon)?])
    }

    fn join(&mut self) -> Result<()> {
        self.targets += 1;
        fs::create_dir(&self.folders()[self.targets]).context("Making a directory")
    }

    fn is_continuous(&self) -> bool {
        false
    }

    fn push(&mut self) -> Result<()> {
        let source = format!("{}/", self.home.path().join("a").display());
        let option = match self.variant {
            Variant::Plain => None,
            Variant::Fsync => Some("--fsync"),
            Variant::Compress => Some("-z"),
        };
        for number in 0..self.targets {
            let target = format!("rsync://127.0.0.1:{}/b/{number}/", self.port);
            let status = Command::new("rsync")
                .args(option)
                .args(["-a", &source, &target])
                .status()
                .context("Running rsync")?;
            ensure!(status.success(), "rsync ended with {status}");
        }
        Ok(())
    }
}

impl Drop for Rsync {
    fn drop(&mut self) {
        // Either fails only if the process is gone, which is what is wanted.
        let _ = self.daemon.kill();
        let _ = self.daemon.wait();
    }
}
