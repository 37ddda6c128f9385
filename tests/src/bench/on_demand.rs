//! Measures reading a large file through `syncctl mount` on a device that does not have it, and syncing the same file.

use std::fs::{self, File};
use std::io::Read as _;
use std::os::unix::fs::FileExt as _;
use std::path::Path;
use std::process::Child;

use anyhow::{Context, Result, ensure};
use rustix::process::{Pid, Signal, kill_process};

use super::contender::sum;
use super::{PATIENCE, Row, Timed, wait_for_all};
use crate::harness::{Binaries, Device, DeviceOptions, Usage, fill_file, wait_closely};

const MIB: usize = 1 << 20;
const NAME: &str = "films/large.bin";

/// A running `syncctl mount`, which is ended when this is dropped.
struct Mount(Child);

impl Drop for Mount {
    fn drop(&mut self) {
        let _ = kill_process(Pid::from_child(&self.0), Signal::TERM);
        let _ = self.0.wait();
    }
}

pub(super) fn rows(binaries: &Binaries, below: &Path, size: u64) -> Result<Vec<Row>> {
    let device = |name| Device::with_options(name, DeviceOptions::of(binaries, below));
    let (mut source, mut reader) = (device("source")?, device("reader")?);
    fs::create_dir_all(source.path("films")).context("Creating the directory")?;
    fill_file(&source.path(NAME), size, 1)?;
    source.start()?;
    source.ctl_ok(["wait", "--for", "in-sync", "--timeout", "10m"])?;
    reader.start()?;
    reader.ctl_ok(["join", &source.invite()?, "--exclude-all"])?;
    let point = reader.folder().with_file_name("mount");
    fs::create_dir(&point).context("Creating the mount point")?;
    let mount = Mount(reader.spawn_ctl(["mount", point.to_str().context("The path is not UTF-8")?])?);
    let mounted = point.join("current").join(NAME);
    wait_closely("the mount, which needs FUSE", PATIENCE, || Ok(mounted.exists()))?;

    let usage = |(): &()| Ok(sum(&[source.usage()?, reader.usage()?, Usage::of(mount.0.id())?]));
    let (mut buffer, mut expected, offset) = (vec![0; MIB], vec![0; MIB], size / 2 + 12_345);
    let middle = Timed::of(&mut (), usage, |()| {
        Ok(File::open(&mounted)?.read_exact_at(&mut buffer, offset)?)
    })?;
    File::open(source.path(NAME))?.read_exact_at(&mut expected, offset)?;
    ensure!(buffer == expected, "The middle of the file differs");

    let mut hasher = blake3::Hasher::new();
    let sequential = Timed::of(&mut (), usage, |()| {
        let mut file = File::open(&mounted)?;
        while file.read(&mut buffer)? > 0 {}
        Ok(())
    })?;
    let mut hash_of =
        |path: &Path| Ok::<_, std::io::Error>(hasher.reset().update_reader(File::open(path)?)?.finalize());
    ensure!(
        hash_of(&mounted)? == hash_of(&source.path(NAME))?,
        "The file differs"
    );

    let synced = Timed::of(&mut (), usage, |()| {
        reader.ctl_ok(["include", "films"])?;
        wait_for_all("the file", [reader.path(NAME)], PATIENCE)
    })?;
    Ok(vec![
        middle.row("p2p-sync", "mount: middle MiB", MIB as u64, 1),
        sequential.row("p2p-sync", "mount: whole file", size, 1),
        synced.row("p2p-sync", "include: whole file", size, 1),
    ])
}
