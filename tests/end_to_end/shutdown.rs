//! A daemon that is shut down first delivers its last saves to the members that will take them.

use std::fs;

use anyhow::{Result, ensure};
use p2p_sync_tests::harness::{Group, fill_file};

use crate::folders::until;

#[test]
fn a_save_just_before_the_shutdown_arrives() -> Result<()> {
    let mut group = Group::of(2)?;
    group[0].write("video", "first cut")?;
    group.settle()?;
    group[0].ctl_ok(["limit", "--up", "2MB/s"])?;
    fill_file(&group[0].path("video"), 8 << 20, 1)?;
    group[0].write("note", "saved last")?;
    group[0].shut_down()?;
    for name in ["video", "note"] {
        let saved = fs::read(group[0].path(name))?;
        until(name, || {
            Ok(fs::read(group[1].path(name)).is_ok_and(|bytes| bytes == saved))
        })?;
    }
    Ok(())
}

#[test]
fn a_paused_member_does_not_use_up_the_grace_period() -> Result<()> {
    let mut group = Group::of(2)?;
    group[1].ctl_ok(["pause"])?;
    group[0].write("note", "saved last")?;
    group[0].shut_down()?;
    let log = fs::read_to_string(group[0].log_path())?;
    ensure!(!log.contains("Some changes were not sent"), "{log}");
    Ok(())
}

#[test]
fn a_second_signal_abandons_an_upload() -> Result<()> {
    let mut group = Group::of(2)?;
    group[0].ctl_ok(["limit", "--up", "50kB/s"])?;
    // If this thread stalled while writing in the folder, the file would sync while it is still empty.
    let finished = group[0].folder().with_file_name("video");
    fill_file(&finished, 8 << 20, 1)?;
    fs::rename(finished, group[0].path("video"))?;
    until("the upload", || {
        Ok(group[0].status()?.0["bytes_out"].as_u64() > Some(0))
    })?;
    group[0].stop()?;
    ensure!(!group[1].path("video").exists());
    // The daemon logs this when it has used up the grace period.
    let log = fs::read_to_string(group[0].log_path())?;
    ensure!(!log.contains("Some changes were not sent"), "{log}");
    Ok(())
}
