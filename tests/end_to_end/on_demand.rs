//! `syncctl cat`, the calls and refusals of `syncctl mount`, and opt-in selective sync.
//! `tests/system/suite-mount` tests real mounts.

use std::fs;
use std::path::Path;
use std::time::{Duration, Instant, SystemTime};

use anyhow::{Context as _, Result, ensure};
use p2p_sync_proto::v1;
use p2p_sync_proto::v1::tree_service_client::TreeServiceClient;
use p2p_sync_proto::v1::version_service_client::VersionServiceClient;
use p2p_sync_tests::harness::{Device, Group, PATIENCE, Random, wait_until};

use crate::control_api::Api;
use crate::settle_as_left;

const MIB: usize = 1 << 20;

fn random_text(len: usize) -> String {
    let mut bytes = vec![0; len];
    Random::new(7).fill(&mut bytes);
    bytes.iter().map(|byte| char::from(b'0' + byte % 64)).collect()
}

/// Returns a device with these files, and one that joined it with `--exclude-all`.
fn joined_with_nothing(files: &[(&str, &str)]) -> Result<(Device, Device)> {
    let mut nas = Device::new("nas")?;
    for (name, text) in files {
        nas.write(name, text)?;
    }
    nas.start()?;
    nas.wait_in_sync()?;
    let laptop = Device::started("laptop")?;
    laptop.ctl_ok(["join", &nas.invite()?, "--exclude-all"])?;
    let &(name, text) = files.last().context("No files")?;
    wait_for_cat(&laptop, &[name], text)?;
    laptop.wait_in_sync()?;
    Ok((nas, laptop))
}

fn wait_for_cat(device: &Device, args: &[&str], text: &str) -> Result<()> {
    wait_until(&format!("cat {args:?}"), PATIENCE, || {
        let done = device.ctl(["cat"].iter().chain(args).copied())?;
        Ok((done.code == Some(0) && done.stdout == text)
            .then_some(())
            .ok_or(done.stderr))
    })
}

fn wait_for_files(device: &Device, present: &[&str]) -> Result<()> {
    wait_until(&format!("only {present:?}"), PATIENCE, || {
        let tree = device.tree();
        let is_exact = tree.as_ref().is_ok_and(|tree| {
            tree.file_count() == present.len() && present.iter().all(|name| tree.has(name))
        });
        Ok(is_exact.then_some(()).ok_or(format!("{tree:?}")))
    })?;
    device.wait_in_sync()
}

fn ensure_fails(device: &Device, args: &[&str], code: i32, text: &str) -> Result<()> {
    let done = device.ctl(args.iter().copied())?;
    ensure!(
        done.code == Some(code) && done.stdout.is_empty() && done.stderr.contains(text),
        "{args:?}: {done:?}"
    );
    Ok(())
}

fn text_of(path: &Path) -> Result<&str> {
    path.to_str().context("The path is not UTF-8")
}

#[test]
fn cat_downloads_only_the_chunks_that_it_prints_and_stores_nothing() -> Result<()> {
    let large = random_text(6 * MIB + 5);
    let sparse = "\0".repeat(2 * MIB) + "end";
    let files = [
        ("d/large", &*large),
        ("d/sparse", &*sparse),
        ("empty", ""),
        ("small", "hello"),
    ];
    let (mut nas, laptop) = joined_with_nothing(&files)?;
    let offset = 3 * MIB - 10;
    let part = laptop.ctl_ok([
        "cat",
        "d/large",
        "--offset",
        &offset.to_string(),
        "--length",
        "20",
    ])?;
    ensure!(part == large[offset..offset + 20]);
    let received = wait_until("the traffic in the status", PATIENCE, || {
        laptop.ctl_ok(["rescan"])?;
        let bytes = laptop.status()?.0["bytes_in"].as_u64().unwrap_or_default();
        Ok((bytes > 1 << 20).then_some(bytes).ok_or(bytes.to_string()))
    })?;
    ensure!(received < 3 << 20, "{received} bytes were received");
    for (name, text) in files {
        ensure!(laptop.ctl_ok(["cat", name])? == text, "{name} differs");
    }
    ensure!(laptop.ctl_ok(["cat", "small", "--offset", "9"])?.is_empty());
    ensure_fails(&laptop, &["cat", "d"], 64, "it is a directory")?;
    ensure_fails(&laptop, &["cat", "d/none"], 1, "No such file")?;
    wait_for_files(&laptop, &[])?;
    ensure!(fs::read_dir(laptop.path(".p2p-sync/tmp"))?.count() == 0);

    nas.ctl_ok(["pause"])?;
    ensure!(
        nas.ctl_ok(["cat", "d/large"])? == large,
        "A paused device reads its own files"
    );
    nas.stop()?;
    ensure_fails(
        &laptop,
        &["cat", "d/large"],
        1,
        "Cannot read d/large: No connected device",
    )
}

#[test]
fn cat_prints_past_versions_also_of_deleted_and_renamed_files() -> Result<()> {
    let group = Group::of(2)?;
    let names = ["edited", "deleted", "dir/moved"];
    for name in names {
        group[0].write(name, name)?;
    }
    settle_as_left(&group, 0)?;
    let written = SystemTime::now();
    // The ledger's times are whole milliseconds.
    let time = wait_until("the next millisecond", PATIENCE, || {
        let now = std::process::Command::new("date")
            .args(["-u", "+%FT%T.%3NZ"])
            .output()?;
        let is_later = written.elapsed()?.as_millis() > 50;
        Ok(is_later
            .then_some(String::from_utf8(now.stdout)?)
            .ok_or_else(String::new))
    })?;
    group[0].write("edited", "new")?;
    group[0].write("added", "added")?;
    fs::remove_file(group[0].path("deleted"))?;
    fs::rename(group[0].path("dir"), group[0].path("renamed"))?;
    settle_as_left(&group, 0)?;
    for device in &group.devices {
        for (name, text) in names
            .map(|name| (name, name))
            .into_iter()
            .chain([("renamed/moved", "dir/moved")])
        {
            wait_for_cat(device, &[name, "--at", time.trim()], text)?;
        }
        ensure!(device.ctl_ok(["cat", "edited"])? == "new");
        ensure_fails(device, &["cat", "added", "--at", time.trim()], 1, "did not exist")?;
    }
    Ok(())
}

fn entry_with_marks(api: &Api, path: &str) -> Result<v1::GetEntryResponse> {
    api.ok(
        TreeServiceClient::new(api.channel.clone()).get_entry(v1::GetEntryRequest {
            path: path.into(),
            with_purge_mark: true,
            ..Default::default()
        }),
    )
}

#[test]
fn one_call_reads_local_and_remote_files_and_leaves_out_missing_ones() -> Result<()> {
    let (_nas, laptop) = joined_with_nothing(&[("here/a", "local"), ("there", "remote")])?;
    laptop.ctl_ok(["include", "here"])?;
    wait_for_files(&laptop, &["here/a"])?;
    let api = Api::of(&laptop)?;
    let mut chunks = Vec::new();
    for path in ["there", "there", "here/a"] {
        let v1::TreeEntry { content, size, .. } = entry_with_marks(&api, path)?.entry.context("No entry")?;
        chunks.push(v1::ReadChunkRequest {
            content,
            size,
            index: 0,
        });
    }
    chunks[1].content[0] ^= 1;
    let mut tree = TreeServiceClient::new(api.channel.clone());
    let mut stream = api.ok(tree.read_chunks(v1::ReadChunksRequest { chunks }))?;
    // The local file does not wait for the others.
    for (position, data) in [(2, "local".into()), (0, "remote".into())] {
        let chunk = api.next(&mut stream)?;
        ensure!(chunk == v1::ReadChunksResponse { position, data }, "{chunk:?}");
    }
    let end = api.next(&mut stream).err().context("A third chunk")?;
    ensure!(end.to_string() == "The stream has ended", "{end}");
    Ok(())
}

#[test]
fn the_tree_mark_stays_only_while_no_entry_changes() -> Result<()> {
    let mut nas = Device::started("nas")?;
    let mut marks = Vec::new();
    for (text, restarts) in [("a", true), ("bb", true), ("ccc", false)] {
        if restarts {
            nas.stop()?;
        }
        nas.write("note", text)?;
        if restarts {
            nas.start()?;
        }
        wait_for_cat(&nas, &["note"], text)?;
        let (api, mut last) = (Api::of(&nas)?, 0);
        let mark = wait_until("a mark that stays", PATIENCE, || {
            let mark = entry_with_marks(&api, "")?.tree_mark;
            let stays = std::mem::replace(&mut last, mark) == mark && mark != 0;
            Ok(stays.then_some(mark).ok_or(mark.to_string()))
        })?;
        ensure!(!marks.contains(&mark), "{text} has an earlier mark");
        marks.push(mark);
    }
    Ok(())
}

#[test]
fn a_purge_waits_for_the_leases_and_none_is_granted_while_it_is_in_progress() -> Result<()> {
    let group = Group::of(2)?;
    for text in ["secret", "changed"] {
        group[0].write("password", text)?;
        settle_as_left(&group, 0)?;
    }
    // A paused member stays connected, and does not carry out the purge.
    group[1].ctl_ok(["pause"])?;
    let api = Api::of(&group[0])?;
    let mut versions = VersionServiceClient::new(api.channel.clone());
    let (asked, before) = (Instant::now(), entry_with_marks(&api, "")?);
    let lease = Duration::from_millis(before.purge_lease_ms.into());
    api.ok(versions.purge_file(v1::PurgeFileRequest {
        path: "password".into(),
        dry_run: false,
    }))?;
    // A pause between these calls would hide a purge that did not wait.
    while api.ok(versions.list_purges(v1::ListPurgesRequest {}))?.purges[0].state() != v1::PurgeState::Erased
    {
        ensure!(asked.elapsed() < PATIENCE, "The purge was not carried out");
    }
    ensure!(
        !lease.is_zero() && asked.elapsed() >= lease,
        "{:?}, {lease:?}",
        asked.elapsed()
    );
    let during = entry_with_marks(&api, "")?;
    ensure!(
        during.purge_mark != before.purge_mark && during.purge_lease_ms == 0,
        "{during:?}"
    );
    group[1].ctl_ok(["resume"])?;
    wait_until("a lease on a new mark", PATIENCE, || {
        let after = entry_with_marks(&api, "")?;
        let is_done = after.purge_lease_ms > 0 && after.purge_mark != during.purge_mark;
        Ok(is_done.then_some(()).ok_or(format!("{after:?}")))
    })
}

#[test]
fn a_device_that_joined_with_nothing_gets_what_it_includes() -> Result<()> {
    let (nas, mut laptop) =
        joined_with_nothing(&[("photos/2019/a", "a"), ("photos/2020/b", "b"), ("top", "t")])?;
    wait_for_files(&laptop, &[])?;
    laptop.ctl_ok(["include", "photos/2019"])?;
    wait_for_files(&laptop, &["photos/2019/a"])?;
    let listed = laptop.ctl_json(["choose", "list", "photos", "--json"])?;
    ensure!(
        listed["parts"][0]["held"] == "yes" && listed["parts"][1]["held"] == "no",
        "{listed}"
    );
    let status = laptop.ctl_ok(["status"])?;
    ensure!(status.contains("photos/2020, top"), "{status}");
    ensure_fails(&nas, &["join", &nas.invite()?, "--exclude-all"], 1, "already")?;

    laptop.stop()?;
    fs::rename(nas.path("photos"), nas.path("pictures"))?;
    nas.write("later/c", "c")?;
    nas.ctl_ok(["rescan"])?;
    nas.wait_in_sync()?;
    laptop.start()?;
    wait_for_cat(&laptop, &["later/c"], "c")?;
    wait_for_files(&laptop, &["pictures/2019/a"])?;

    laptop.ctl_ok(["include", "."])?;
    for device in [&laptop, &nas] {
        wait_for_files(device, &["later/c", "pictures/2019/a", "pictures/2020/b", "top"])?;
    }
    Ok(())
}

#[test]
fn exclude_all_applies_to_one_folder_and_only_if_the_join_succeeds() -> Result<()> {
    let (nas, laptop) = (Device::started("nas")?, Device::started("laptop")?);
    nas.write("dir/a", "a")?;
    ensure_fails(&laptop, &["join", "no-ticket", "--exclude-all"], 65, "ticket")?;
    laptop.join(&nas.invite()?)?;
    wait_for_files(&laptop, &["dir/a"])?;

    let [there, here] = [&nas, &laptop].map(|device| device.folder().with_file_name("work"));
    fs::create_dir(&there)?;
    fs::write(there.join("plan"), "work")?;
    nas.ctl_ok(["folder", "add", text_of(&there)?])?;
    let invite = nas.ctl_json(["--folder", "work", "invite", "create", "--json"])?;
    let ticket = invite["ticket"].as_str().context("No ticket")?;
    laptop.ctl_ok(["join", ticket, "--path", text_of(&here)?, "--exclude-all"])?;
    wait_for_cat(&laptop, &["--folder", "work", "plan"], "work")?;
    laptop.ctl_ok(["--folder", "work", "wait", "--for", "in-sync", "--timeout", "60s"])?;
    ensure!(!here.join("plan").exists());
    ensure_fails(&laptop, &["cat", "--folder", "work", "dir/a"], 1, "No such file")?;

    let (inside, link) = (laptop.path("dir/empty"), here.with_file_name("link"));
    fs::create_dir(&inside)?;
    std::os::unix::fs::symlink(&inside, &link)?;
    let (parent, full) = (here.parent().context("No parent")?, laptop.state());
    for (dir, why) in [
        (&*inside, "is inside the synced folder"),
        (&*link, "is inside the synced folder"),
        (&*here, "is inside the synced folder"),
        (parent, "contains the synced folder"),
        (&*full, "is not empty"),
    ] {
        ensure_fails(&laptop, &["mount", "--folder", "work", text_of(dir)?], 64, why)?;
    }
    Ok(())
}
