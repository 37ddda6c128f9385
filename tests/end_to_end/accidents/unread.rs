//! No command reports success while a file could not be read and sent.

use super::*;

const WAITS: [&[&str]; 3] = [
    &["wait", "--for", "in-sync"],
    &["wait", "--for", "others"],
    &["wait", "--for", "others", "--quick"],
];
const LEAVE: &[&str] = &["leave", "--yes"];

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
    shell(&ben.folder(), "chmod 700 closed edited")?;
    ben.ctl_ok(["ignore", "add", "thesis"])?;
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
