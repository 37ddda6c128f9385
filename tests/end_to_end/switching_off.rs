//! Before shutting a device down, a user can wait until the other devices have all its data.

mod copies;

use std::fs;
use std::time::Duration;

use anyhow::{Result, ensure};
use p2p_sync_tests::harness::{Device, Group};

const LIMIT: Duration = Duration::from_secs(60);
const WAIT: [&str; 6] = ["wait", "--for", "others", "--json", "--timeout", "60s"];

#[test]
fn a_device_may_go_when_the_others_hold_what_was_saved_last() -> Result<()> {
    let mut group = Group::of(3)?;
    // Larger than a chunk, so that its bytes come long after the event that names it.
    for round in 0..3_u8 {
        group[0].wait("Both others are connected", LIMIT, |device| {
            let status = device.status()?.0;
            Ok((status["peers"]["connected"] == 2)
                .then_some(())
                .ok_or(status.to_string()))
        })?;
        let film = vec![round; 9 << 20];
        group[0].write("film", &film)?;
        group[0].write("note", [round])?;
        // At once: the daemon may not have looked at the folder yet.
        let answer = group[0].ctl_json(WAIT)?;
        ensure!(answer["met"] == true, "{answer}");
        group[0].kill()?;
        for other in [1, 2] {
            ensure!(
                fs::read(group[other].path("film"))? == film,
                "round {round}, device {other}"
            );
            ensure!(
                fs::read(group[other].path("note"))? == [round],
                "round {round}, device {other}"
            );
        }
        group[0].start()?;
    }
    // One that is off is not waited for, as long as another has all.
    group[2].stop()?;
    group[0].write("note", "last")?;
    group[0].ctl_json(WAIT)?;
    ensure!(fs::read(group[1].path("note"))? == b"last");
    // Nobody is left who could have it.
    group[1].stop()?;
    let answer = group[0].ctl(["wait", "--for", "others", "--timeout", "2s"])?;
    ensure!(answer.code == Some(75), "{answer:?}");
    Ok(())
}

#[test]
fn a_device_that_is_alone_is_told_so_at_once() -> Result<()> {
    let device = Device::started("alone")?;
    device.wait_in_sync()?;
    let answer = device.ctl(["wait", "--for", "others"])?;
    ensure!(answer.code == Some(1), "{answer:?}");
    Ok(())
}
