//! rsync and Unison, which run once for each transfer against a server on loopback.

use std::fs;
use std::net::TcpStream;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use tempfile::TempDir;

use super::contender::Contender;
use super::ssh;
use crate::harness::{PATIENCE, Usage, free_port, wait_until};

/// A program and its options.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Variant {
    Rsync,
    RsyncFsync,
    RsyncCompress,
    RsyncSsh,
    UnisonSsh,
}

impl Variant {
    const fn uses_ssh(self) -> bool {
        matches!(self, Self::RsyncSsh | Self::UnisonSsh)
    }
}

/// A server for the folders of all devices but the first.
pub(super) struct OneShot {
    home: TempDir,
    port: u16,
    variant: Variant,
    /// Whether the variants that use ssh compress.
    compresses: bool,
    daemon: Child,
    /// How many folders the first is pushed to.
    targets: usize,
    /// What this process's children had used before.
    before: Usage,
}

/// Returns the command of an rsync daemon, which does not encrypt.
fn rsync_daemon(home: &Path, port: u16) -> Result<Command> {
    let config = home.join("rsyncd.conf");
    let target = home.join("b");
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
    let mut command = Command::new("rsync");
    command
        .args(["--daemon", "--no-detach", "--address=127.0.0.1"])
        .args([format!("--port={port}"), format!("--config={}", config.display())]);
    Ok(command)
}

/// Starts the server.
pub(super) fn start(below: &Path, variant: Variant) -> Result<OneShot> {
    let home = TempDir::new_in(below).context("Making a directory")?;
    for dir in ["a", "b"] {
        fs::create_dir(home.path().join(dir)).context("Making a directory")?;
    }
    let port = free_port()?;
    let server = if variant.uses_ssh() {
        ssh::server
    } else {
        rsync_daemon
    };
    let mut server = server(home.path(), port)?;
    let daemon = server.stdin(Stdio::null()).stdout(Stdio::null()).spawn();
    let started = OneShot {
        daemon: daemon
            .with_context(|| format!("Starting {}; is it installed?", server.get_program().display()))?,
        home,
        port,
        variant,
        compresses: false,
        targets: 0,
        before: Usage::of(std::process::id())?,
    };
    wait_until("the server to listen", Duration::from_secs(20), || {
        Ok(TcpStream::connect(("127.0.0.1", port)).map_err(|error| error.to_string()))
    })?;
    Ok(started)
}

impl OneShot {
    /// Returns the command that updates one target. It runs in `home`.
    fn client(&self, number: usize) -> Command {
        let is_unison = self.variant == Variant::UnisonSsh;
        let mut command = Command::new(if is_unison { "unison" } else { "rsync" });
        let module = format!("rsync://127.0.0.1:{}/b/{number}/", self.port);
        let path = format!("{}/b/{number}/", self.home.path().display());
        let (host, ssh_args) = (ssh::HOST, ssh::CLIENT_ARGS);
        match self.variant {
            Variant::Rsync => command.args(["-a", "--delete", "a/", &module]),
            Variant::RsyncFsync => command.args(["-a", "--delete", "--fsync", "a/", &module]),
            Variant::RsyncCompress => command.args(["-az", "--delete", "a/", &module]),
            Variant::RsyncSsh => command.args(self.compresses.then_some("-z")).args([
                "-a",
                "--delete",
                "-e",
                &format!("ssh {ssh_args}"),
                "a/",
                &format!("{host}:{path}"),
            ]),
            Variant::UnisonSsh => command
                .env("UNISON", self.home.path().join("unison"))
                .args(["a", &format!("ssh://{host}/{path}")])
                .args([
                    "-batch",
                    "-silent",
                    "-times",
                    "-log=false",
                    "-confirmbigdel=false",
                    "-sshargs",
                ])
                .arg(format!("{ssh_args}{}", if self.compresses { " -C" } else { "" })),
        };
        command
    }
}

impl Contender for OneShot {
    fn name(&self) -> &'static str {
        match self.variant {
            Variant::Rsync => "rsync daemon",
            Variant::RsyncFsync => "rsync --fsync",
            Variant::RsyncCompress => "rsync -z",
            Variant::RsyncSsh => "rsync, ssh",
            Variant::UnisonSsh => "Unison, ssh",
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
        wait_until("the connection to end", PATIENCE, || {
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

    fn keeps_exact_times(&self) -> bool {
        self.variant != Variant::UnisonSsh
    }

    fn tune_for_slow_link(&mut self) {
        self.compresses = true;
    }

    fn push(&mut self) -> Result<()> {
        for number in 0..self.targets {
            let output = self.client(number).current_dir(&self.home).output();
            let output = output.context("Starting the program; is it installed?")?;
            let errors = String::from_utf8_lossy(&output.stderr);
            ensure!(
                output.status.success(),
                "it ended with {}: {errors}",
                output.status
            );
        }
        if self.variant.uses_ssh() {
            rustix::fs::syncfs(fs::File::open(&self.home)?).context("Syncing the disk")?;
        }
        Ok(())
    }
}

impl Drop for OneShot {
    fn drop(&mut self) {
        // Either fails only if the process is gone, which is what is wanted.
        let _ = self.daemon.kill();
        let _ = self.daemon.wait();
    }
}
