//! The crash journal's report after a daemon was killed.

use std::fs::{self, File};

use anyhow::{Result, ensure};
use p2p_sync_tests::harness::{Device, PATIENCE};
use serde_json::Value;

#[test]
fn what_was_in_use_when_a_daemon_was_killed_is_named_and_a_stop_is_clean_only_if_it_was() -> Result<()> {
    let mut device = Device::started("anna")?;
    expect(&device, true, &[])?;
    device.write("docs/plan.txt", "plan")?;
    device.wait_in_sync()?;
    device.ctl_ok(["lock", &device.path("docs/plan.txt").to_string_lossy()])?;
    // Without a block on the disk, and so long that it is read until the daemon ends.
    File::create(device.path("large.bin"))?.set_len(1 << 40)?;
    let in_use = ["docs/plan.txt", "large.bin"];
    device.wait("both to be in use", PATIENCE, |device| {
        let journal = device.ctl_json(["journal", "--json"])?;
        Ok(if paths(&journal["in_use_paths"]) == in_use {
            Ok(())
        } else {
            Err(journal.to_string())
        })
    })?;
    device.wait("both to be written down", PATIENCE, |device| {
        let journal = fs::read(device.path(".p2p-sync/journal"))?;
        let has = |path: &str| journal.windows(path.len()).any(|part| part == path.as_bytes());
        Ok(if in_use.iter().all(|path| has(path)) {
            Ok(())
        } else {
            Err(format!("{} bytes", journal.len()))
        })
    })?;
    device.kill()?;
    device.start()?;
    expect(&device, false, &in_use)?;
    // It is being read again, and was not looked at to its end.
    device.kill()?;
    device.start()?;
    expect(&device, false, &in_use)?;
    device.restart()?;
    expect(&device, true, &[])
}

fn expect(device: &Device, clean: bool, recovered: &[&str]) -> Result<()> {
    let journal = device.ctl_json(["journal", "--json"])?;
    ensure!(journal["last_stop_clean"] == clean, "{journal}");
    ensure!(paths(&journal["recovered_paths"]) == recovered, "{journal}");
    Ok(())
}

fn paths(list: &Value) -> Vec<&str> {
    let list = list.as_array().into_iter().flatten();
    list.filter_map(|path| path["path"].as_str()).collect()
}
