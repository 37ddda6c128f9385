//! No save is dropped, however programs write.

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::io::Write as _;
use std::os::unix::fs::PermissionsExt as _;
use std::time::Duration;

use anyhow::{Result, ensure};
use p2p_sync_tests::harness::{Device, Group, PATIENCE, pace, wait_until};

use crate::settle_as_left;

fn append(device: &Device, name: &str, line: &str) -> Result<()> {
    let mut file = File::options().append(true).open(device.path(name))?;
    Ok(file.write_all(format!("{line}\n").as_bytes())?)
}

/// Returns the lines of all files in a device's folder.
fn lines(device: &Device) -> Result<BTreeSet<String>> {
    let mut lines = BTreeSet::new();
    for path in device.tree()?.items.keys() {
        let text = fs::read_to_string(device.folder().join(path))?;
        lines.extend(text.lines().map(str::to_owned));
    }
    Ok(lines)
}

fn ensure_everywhere(group: &Group, count: usize, written: &[String]) -> Result<()> {
    for device in (0..count).map(|number| &group[number]) {
        let found = lines(device)?;
        let lost: Vec<_> = written.iter().filter(|line| !found.contains(*line)).collect();
        ensure!(lost.is_empty(), "{} lacks {lost:?}", device.name);
    }
    Ok(())
}

#[test]
fn three_devices_that_append_for_a_minute_lose_no_line() -> Result<()> {
    let group = Group::of(3)?;
    group[0].write("list.txt", "first\n")?;
    settle_as_left(&group, 0)?;
    let mut written = Vec::new();
    for second in 0..60 {
        // Each device has its own rhythm, so that some saves collide and others follow an install.
        for (number, period) in [2, 3, 7].into_iter().enumerate() {
            if second % period == 0 {
                written.push(format!("line {second} of device {number}"));
                append(&group[number], "list.txt", &written[written.len() - 1])?;
            }
        }
        pace(Duration::from_secs(1));
    }
    group.settle()?;
    ensure_everywhere(&group, 3, &written)
}

#[test]
fn an_editor_that_keeps_saving_under_a_lock_is_named_and_leaves_one_copy() -> Result<()> {
    let group = Group::of(2)?;
    let (holder, editor) = (&group[0], &group[1]);
    holder.write("plan", "first\n")?;
    settle_as_left(&group, 0)?;
    holder.ctl_ok(["lock", "plan"])?;
    let is_read_only = || Ok::<_, anyhow::Error>(fs::metadata(editor.path("plan"))?.permissions().readonly());
    wait_until("the lock", PATIENCE, || {
        Ok(is_read_only()?.then_some(()).ok_or(String::new()))
    })?;
    let mut written = vec!["first".to_owned()];
    wait_until("status to name the file", PATIENCE, || {
        written.push(format!("save {}", written.len()));
        let (staged, text) = (editor.state().with_file_name("staged"), written.join("\n"));
        fs::write(&staged, text)?;
        fs::set_permissions(&staged, fs::Permissions::from_mode(0o644))?;
        fs::rename(staged, editor.path("plan"))?;
        pace(Duration::from_secs(1));
        let stuck = editor.status()?.0["folder"]["stuck"].to_string();
        Ok(stuck.contains("keeps saving").then_some(()).ok_or(stuck))
    })?;
    wait_until("the holder's version", PATIENCE, || {
        let text = fs::read_to_string(editor.path("plan")).unwrap_or_default();
        Ok((text == "first\n").then_some(()).ok_or(text))
    })?;
    holder.ctl_ok(["unlock", "plan"])?;
    let tree = group.settle()?;
    ensure!(tree.conflict_copies().len() <= 2, "{:?}", tree.conflict_copies());
    ensure_everywhere(&group, 2, &written)
}
