//! A group of p2p-sync daemons.

use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context, Result};
use tempfile::TempDir;

use super::contender::{Contender, Program};
use super::{PATIENCE, pass};
use crate::harness::{Binaries, Device, DeviceOptions, Group, Usage, wait_until};

/// How often the role of a device changes that is measured with roles.
const ROLE_CHANGES: usize = 100;
/// Where it may write in the end: all that is measured.
const SCOPES: [&str; 4] = ["large.bin", "notes", "tiny", "tree"];
/// A file that changed more recently is scanned again, with a growing delay.
const STABLE: Duration = Duration::from_millis(60);

/// A group of daemons.
pub(super) struct P2pSync {
    group: Group,
    options: DeviceOptions,
    program: Program,
    staging: TempDir,
}

/// Starts the founder. With roles, the device that joins next becomes the first one: an editor of some paths, after
/// many other roles.
pub(super) fn start(binaries: &Binaries, below: &Path, program: Program) -> Result<P2pSync> {
    let options = DeviceOptions::of(binaries, below);
    Ok(P2pSync {
        group: Group::with_options(1, &options)?,
        options,
        program,
        staging: TempDir::new_in(below).context("Making a staging directory")?,
    })
}

fn change_roles(founder: &Device, editor: &Device) -> Result<()> {
    let id = editor.ctl_json(["device", "id", "--json"])?["id"].clone();
    let id = id.as_str().context("A device has an id")?;
    let scopes = SCOPES.iter().flat_map(|scope| ["--scope", scope]);
    let limited: Vec<&str> = ["member", "role", id, "editor"]
        .into_iter()
        .chain(scopes)
        .collect();
    for _ in 0..ROLE_CHANGES / 2 {
        founder.ctl_ok(["member", "role", id, "viewer"])?;
        founder.ctl_ok(limited.iter().copied())?;
    }
    Ok(())
}

impl P2pSync {
    fn configure(&mut self, text: &str) -> Result<()> {
        for device in &self.group.devices {
            device.configure(text)?;
        }
        self.restart()
    }
}

impl Contender for P2pSync {
    fn name(&self) -> &'static str {
        match self.program {
            Program::OursWithRoles => "with roles",
            Program::OursWithoutMerges => "no merges",
            Program::OtherBuild => "other build",
            _ => "p2p-sync",
        }
    }

    fn folders(&self) -> Vec<PathBuf> {
        self.group.devices.iter().map(Device::folder).collect()
    }

    fn staging(&self) -> &Path {
        self.staging.path()
    }

    fn usages(&self) -> Result<Vec<Usage>> {
        self.group.devices.iter().map(Device::usage).collect()
    }

    fn join(&mut self) -> Result<()> {
        let number = self.group.devices.len();
        let mut device = Device::with_options(&format!("d{number}"), self.options.clone())?;
        device.start()?;
        device.ctl_ok(["join", &self.group[0].invite()?, "--timeout", "1h"])?;
        self.group.devices.push(device);
        if self.program == Program::OursWithoutMerges {
            self.configure("[folder]\nmerge_texts = false\n")?;
        }
        if self.program == Program::OursWithRoles && number == 1 {
            change_roles(&self.group[0], &self.group[1])?;
            self.group.settle()?;
            self.group.devices.swap(0, 1);
        }
        Ok(())
    }

    fn settle(&self) -> Result<()> {
        let others = self.group.devices.len() as u64 - 1;
        for device in &self.group.devices {
            wait_until("all devices to connect", PATIENCE, || {
                let connected = device.status()?.connected();
                Ok((connected == others)
                    .then_some(())
                    .ok_or(format!("{connected} are connected")))
            })?;
            device.ctl_ok(["wait", "--for", "in-sync", "--timeout", "1h"])?;
        }
        Ok(())
    }

    /// Each save has its own lock, as with automatic locks.
    fn record(&self, name: &str, text: &str) -> Result<()> {
        self.group[0].ctl_ok(["lock", name])?;
        self.group[0].write(name, text)?;
        pass(STABLE)?;
        self.group[0].ctl_ok(["unlock", name]).map(drop)
    }

    fn allow_mass_changes(&mut self) -> Result<()> {
        self.configure("[folder]\ndelete_guard = false\n")
    }

    fn restart(&mut self) -> Result<()> {
        self.group.devices.iter_mut().try_for_each(Device::stop)?;
        self.group.devices.iter_mut().try_for_each(Device::start)?;
        self.settle()
    }

    fn limit_upload(&self) -> Result<()> {
        self.group[0].ctl_ok(["limit", "--up", "1MB/s"]).map(drop)
    }

    fn pause(&self) -> Result<()> {
        self.group[1].ctl_ok(["pause"]).map(drop)
    }
}
