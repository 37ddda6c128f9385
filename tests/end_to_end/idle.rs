//! What an idle folder gives back, and that it resumes afterwards.

use std::fs;

use anyhow::Result;
use p2p_sync_tests::harness::Device;

use crate::folders::{add, arrives, share, until};

fn has_workers(device: &Device) -> Result<bool> {
    let threads = fs::read_dir(format!("/proc/{}/task", device.pid()?))?.flatten();
    let mut names = threads.filter_map(|thread| fs::read_to_string(thread.path().join("comm")).ok());
    Ok(names.any(|name| ["scan", "install", "store-writer", "versions"].contains(&name.trim())))
}

#[test]
fn worker_threads_exit_when_idle_and_the_folder_still_syncs() -> Result<()> {
    let (anna, ben) = (Device::started("anna")?, Device::started("ben")?);
    add(&anna, "work")?;
    share(&anna, &ben, "work")?;
    arrives(&anna, &ben, "work", "note")?;
    until("no worker threads", || {
        Ok(!has_workers(&anna)? && !has_workers(&ben)?)
    })?;
    arrives(&ben, &anna, "work", "note")
}
