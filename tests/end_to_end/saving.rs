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

/// Returns the sizes of a file's versions, oldest first.
fn sizes(device: &Device, name: &str) -> Result<Vec<u64>> {
    let history = device.ctl_json(["history", name, "--json"])?;
    let versions = history["versions"].as_array().into_iter().flatten().rev();
    Ok(versions.filter_map(|version| version["size"].as_u64()).collect())
}

#[test]
fn a_render_over_an_existing_file_is_one_version_while_an_open_log_syncs() -> Result<()> {
    let group = Group::of(2)?;
    let (anna, ben) = (&group[0], &group[1]);
    anna.write("review.mp4", [1; 5_000])?;
    anna.write("log", "")?;
    settle_as_left(&group, 0)?;
    let mut log = File::options().append(true).open(anna.path("log"))?;
    let mut render = File::create(anna.path("review.mp4"))?;
    for frame in 1..=4 {
        render.write_all(&[2; 2_000])?;
        log.write_all(b"frame\n")?;
        wait_until("the log", PATIENCE, || {
            // A render that pauses for long counts as finished.
            render.set_modified(std::time::SystemTime::now())?;
            let size = fs::metadata(ben.path("log"))?.len();
            Ok((size == frame * 6).then_some(()).ok_or(size.to_string()))
        })?;
    }
    drop(render);
    settle_as_left(&group, 0)?;
    let sizes = sizes(ben, "review.mp4")?;
    ensure!(sizes == [5_000, 8_000], "{sizes:?}");
    Ok(())
}

#[test]
fn a_new_file_is_not_published_before_its_first_write_has_ended() -> Result<()> {
    let group = Group::of(2)?;
    let (anna, ben) = (&group[0], &group[1]);
    group.settle()?;
    let mut image = File::create(anna.path("image"))?;
    // A link is never closed, and must not wait.
    fs::write(anna.state().with_file_name("staged"), "object")?;
    fs::hard_link(anna.state().with_file_name("staged"), anna.path("link"))?;
    wait_until("the link", PATIENCE, || {
        Ok(ben.path("link").exists().then_some(()).ok_or(String::new()))
    })?;
    image.write_all(b"pixels")?;
    drop(image);
    settle_as_left(&group, 0)?;
    let sizes = sizes(ben, "image")?;
    ensure!(sizes == [6], "{sizes:?}");
    Ok(())
}
