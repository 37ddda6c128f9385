//! The daemon keeps its watches and its socket up to date, and does not take a slow save for a deletion.

use std::fs;
use std::time::{Duration, Instant};

use anyhow::{Result, ensure};
use p2p_sync_tests::harness::{Device, Group, PATIENCE};

use crate::settle_as_left;

fn wait_for_watches(device: &mut Device, is_right: impl Fn(usize) -> bool) -> Result<()> {
    device.wait("the number of watches", PATIENCE, |device| {
        let files = fs::read_dir(format!("/proc/{}/fdinfo", device.pid()?))?.flatten();
        let texts = files.filter_map(|file| fs::read_to_string(file.path()).ok());
        let count: usize = texts.map(|text| text.matches("inotify wd").count()).sum();
        Ok(is_right(count).then_some(()).ok_or(count.to_string()))
    })
}

#[test]
fn ignoring_a_tree_frees_its_watches() -> Result<()> {
    let mut anna = Device::started("anna")?;
    for n in 0..200 {
        fs::create_dir_all(anna.path(&format!("cache/{n}")))?;
    }
    wait_for_watches(&mut anna, |count| count > 200)?;
    anna.ctl_ok(["ignore", "add", "cache/"])?;
    wait_for_watches(&mut anna, |count| (1..5).contains(&count))?;
    anna.ctl_ok(["ignore", "remove", "cache/"])?;
    wait_for_watches(&mut anna, |count| count > 200)
}

#[test]
fn a_scan_in_the_middle_of_a_save_publishes_no_deletion() -> Result<()> {
    let group = Group::of(2)?;
    let anna = &group[0];
    anna.write("db", "first")?;
    group.settle()?;
    let mut too_slow = 0;
    for n in 0..12 {
        anna.write("db.tmp", n.to_string())?;
        let start = Instant::now();
        fs::remove_file(anna.path("db"))?;
        anna.ctl_ok(["rescan", "--json"])?;
        anna.status()?;
        fs::rename(anna.path("db.tmp"), anna.path("db"))?;
        // On an overloaded machine the file may be absent for long enough to count as deleted.
        too_slow += usize::from(start.elapsed() > Duration::from_millis(290));
        settle_as_left(&group, 0)?;
    }
    let history = group[1].ctl_ok(["history", "db"])?;
    ensure!(history.matches("deleted").count() <= too_slow, "{history}");
    Ok(())
}

#[test]
fn a_deleted_control_socket_is_recreated() -> Result<()> {
    let mut anna = Device::started("anna")?;
    for _ in 0..2 {
        fs::remove_file(anna.socket())?;
        anna.wait_answering()?;
    }
    anna.stop()?;
    ensure!(!anna.socket().exists(), "The new socket was left behind");
    Ok(())
}
