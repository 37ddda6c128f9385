//! No command reports success while a file could not be read and sent.

use super::*;

const WAITS: [&[&str]; 3] = [
    &["wait", "--for", "in-sync"],
    &["wait", "--for", "others"],
    &["wait", "--for", "others", "--quick"],
];
const LEAVE: &[&str] = &["leave", "--yes"];

/// Waits until the status of every device has one text and lacks another.
fn wait_for_texts(group: &Group, shown: &str, absent: &str) -> Result<()> {
    group.devices.iter().try_for_each(|device| {
        p2p_sync_tests::harness::wait_until(shown, p2p_sync_tests::harness::PATIENCE, || {
            let text = device.ctl(["status"])?.stdout;
            Ok((text.contains(shown) && !text.contains(absent))
                .then_some(())
                .ok_or(text))
        })
    })
}

#[test]
fn an_unreadable_file_fails_wait_and_leave_until_it_is_read_or_ignored() -> Result<()> {
    let mut group = unprivileged_pair()?;
    group[1].write("edited", "old\n")?;
    group.settle()?;
    group[1].stop()?;
    shell(
        &group[1].folder(),
        "touch -r edited ../date; mkdir closed; for f in closed/f thesis edited; do echo new > $f; done; \
         touch -r ../date edited; chmod 0 closed thesis edited",
    )?;
    group[1].start()?;
    let ben = &group[1];
    for command in WAITS.into_iter().chain([LEAVE]) {
        let answer = ben.ctl(command.iter().copied())?;
        let is_named = ["closed", "thesis", "edited"]
            .iter()
            .all(|name| answer.stderr.contains(name));
        ensure!(answer.code == Some(1) && is_named, "{command:?}: {answer:?}");
    }
    wait_for_texts(&group, "3 paths cannot be read and sent", "up to date")?;
    ensure!(ben.status()?.folder("unread") == Some(3) && ben.status()?.0["folder"]["state"] == "in_sync");
    shell(&ben.folder(), "chmod 700 closed edited")?;
    ben.ctl_ok(["ignore", "add", "thesis"])?;
    wait_for_texts(&group, "up to date", "cannot be read")?;
    for command in WAITS.into_iter().chain([LEAVE]) {
        ben.ctl_ok(command.iter().copied())?;
    }
    ensure!(group[0].path("closed/f").exists());
    Ok(())
}

#[test]
fn entries_without_unsent_data_fail_no_wait_and_force_still_leaves() -> Result<()> {
    let group = unprivileged_pair()?;
    let ben = &group[1];
    ben.write("sent", "first")?;
    group.settle()?;
    shell(&ben.folder(), "mkfifo pipe")?;
    wait_for_status(ben, &["1 path cannot be synced"])?;
    for command in WAITS {
        ben.ctl_ok(command.iter().copied())?;
    }
    shell(&ben.folder(), "umask 777; echo new > thesis")?;
    ensure!(ben.ctl(LEAVE.iter().copied())?.stderr.contains("thesis"));
    ben.ctl_ok(["leave", "--yes", "--force"]).map(drop)
}
