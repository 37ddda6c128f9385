//! The current programs open all state that earlier releases stored.
//!
//! `released/COMMIT.tar.gz` holds the folders and state directories of three stopped devices, with times to the nanosecond:
//! versions of docs/plan.txt and a lock on it, a conflict copy, a policy, a removed member, a link, an empty directory and a
//! name that is not UTF-8. f20f8cf adds a person; a19c34f adds three voters, ignore rules, an excluded directory and a
//! bandwidth limit; later releases have the same as a19c34f. 67d04ca adds own saves, an undo, and atlas's vault with its phrase.
//! `released/COMMIT.json` holds what the devices reported, without values that change by themselves.
//! Archives are never regenerated: a release that stores something new adds one.

use std::fs;
use std::io::Cursor;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result, ensure};
use flate2::read::GzDecoder;
use p2p_sync_tests::harness::{Device, Item, PATIENCE, Tree, wait_until};
use rustix::fs::{AtFlags, CWD, Timespec, Timestamps};
use serde_json::Value;

use crate::vault::{Disk, back_up, text};

/// The devices, the owner first.
const NAMES: [&str; 3] = ["atlas", "laptop", "nas"];

#[test]
fn what_f20f8cf_stored_opens_whole() -> Result<()> {
    let said: Value = serde_json::from_str(include_str!("released/f20f8cf.json"))?;
    let devices = open(include_bytes!("released/f20f8cf.tar.gz"), [&said; 3])?;
    old_versions_come_back(&devices, &said["history"]["versions"])
}

#[test]
fn what_a19c34f_stored_opens_whole() -> Result<()> {
    let said = include_str!("released/a19c34f.json");
    let devices = open_with_settings(include_bytes!("released/a19c34f.tar.gz"), said, 30, 3)?;
    let patterns = fs::read_to_string(devices[1].path(".p2p-sync/ignore"))?;
    ensure!(
        patterns == "/video/\n",
        "The upgrade changed a pattern: {patterns}"
    );
    devices[1].write("video/diary", "private")?;
    let why = devices[1].ctl_json(["why", "video/diary", "--json"])?;
    ensure!(why["cause"] == "ignored" && why["present"] == false, "{why}");
    fs::remove_dir_all(devices[1].path("video"))?;
    video_comes_back(&devices)
}

#[test]
fn what_9e5bcf7_stored_opens_whole() -> Result<()> {
    let said = include_str!("released/9e5bcf7.json");
    let devices = open_with_settings(include_bytes!("released/9e5bcf7.tar.gz"), said, 30, 0)?;
    video_comes_back(&devices)
}

#[test]
fn what_850260f_stored_opens_whole() -> Result<()> {
    let said = include_str!("released/850260f.json");
    let devices = open_with_settings(include_bytes!("released/850260f.tar.gz"), said, 33, 0)?;
    video_comes_back(&devices)
}

#[test]
fn what_2dd3333_stored_opens_whole() -> Result<()> {
    let said = include_str!("released/2dd3333.json");
    let devices = open_with_settings(include_bytes!("released/2dd3333.tar.gz"), said, 34, 0)?;
    video_comes_back(&devices)
}

#[test]
fn what_67d04ca_stored_opens_whole() -> Result<()> {
    let said = include_str!("released/67d04ca.json");
    let devices = open_with_settings(include_bytes!("released/67d04ca.tar.gz"), said, 38, 0)?;
    // Since its upgrade, atlas has recorded that the phrase is written down.
    let disk = tempfile::tempdir()?;
    let added = devices[2].ctl_json(["vault", "add", text(disk.path()), "--json"])?;
    ensure!(added["phrase_obstacle"].is_null(), "{added}");
    back_up(&devices[2])?;
    video_comes_back(&devices)
}

#[test]
fn the_own_saves_of_67d04ca_restore_without_another_device() -> Result<()> {
    let mut nas = Device::new("nas")?;
    unpack(include_bytes!("released/67d04ca.tar.gz"), &nas)?;
    keep_old_versions(&nas)?;
    // The sync replaced nas's save, so it is also an old version.
    fs::remove_dir_all(nas.path(".p2p-sync/versions/20270105"))?;
    nas.start()?;
    nas.wait_in_sync()?;
    let output = nas.state().with_file_name("restored");
    let version = ["--version", "c20c2dbd-1-0", "-o", text(&output)];
    nas.ctl_ok(["restore", "docs/plan.txt"].into_iter().chain(version))?;
    let hash = blake3::hash(&fs::read(output)?).to_hex();
    ensure!(hash.starts_with("3ea064b70a412743"), "{hash}");
    Ok(())
}

#[test]
fn the_vault_of_67d04ca_is_exported_and_continued() -> Result<()> {
    let archive = include_bytes!("released/67d04ca.tar.gz");
    let home = tempfile::tempdir()?;
    tar::Archive::new(GzDecoder::new(&archive[..])).unpack(&home)?;
    let vault = Disk {
        location: home.path().join("atlas/vault"),
        phrase: fs::read_to_string(home.path().join("atlas/vault-phrase"))?,
        home,
    };
    let mut atlas = Device::new("atlas")?;
    unpack(archive, &atlas)?;
    keep_old_versions(&atlas)?;
    vault.exports(&[], &unlocked(&atlas)?)?;

    // The stored location does not exist here.
    atlas.start()?;
    atlas.ctl_ok(["vault", "remove"])?;
    vault.add(&atlas)?;
    atlas.write("later", "saved after the upgrade")?;
    back_up(&atlas)?;
    atlas.ctl_ok(["vault", "check", "--read-data"])?;
    vault.exports(&[], &unlocked(&atlas)?)
}

/// Returns a device's tree without the effect of laptop's lock, which makes a file read-only.
fn unlocked(device: &Device) -> Result<Tree> {
    let mut tree = device.tree()?;
    if let Some(Item::File { mode, .. }) = tree.items.get_mut(Path::new("docs/plan.txt")) {
        *mode |= 0o200;
    }
    Ok(tree)
}

/// Checks an archive with ignore rules and an excluded directory. `outdated` devices must advertise new capabilities.
fn open_with_settings(archive: &[u8], said: &str, stored_events: u64, outdated: u64) -> Result<Vec<Device>> {
    let said: Value = serde_json::from_str(said)?;
    let devices = open(archive, NAMES.map(|name| &said[name]))?;
    // Unpacking creates new directories, whose dates each device may publish in one more event.
    let events = devices[0]
        .status()?
        .events()
        .context("The status counts events")?;
    ensure!(
        (stored_events + outdated..=stored_events + 6).contains(&events),
        "Each device adds only its capabilities and dates: {events} events"
    );
    devices[0].write("video/new", "excluded on laptop")?;
    devices[0].write("ignored.o", "ignored by the group")?;
    wait_for_content(
        &devices[2],
        "video/new",
        &blake3::hash(b"excluded on laptop").to_hex(),
    )?;
    old_versions_come_back(&devices, &said["atlas"]["history"]["versions"])?;
    ensure!(!devices[1].path("video").exists() && !devices[2].path("ignored.o").exists());
    Ok(devices)
}

/// Includes the directory that laptop leaves out.
fn video_comes_back(devices: &[Device]) -> Result<()> {
    devices[1].ctl_ok(["choose", "with", "video"])?;
    wait_for_content(
        &devices[1],
        "video/new",
        &blake3::hash(b"excluded on laptop").to_hex(),
    )?;
    Ok(())
}

#[test]
fn migrating_an_exclusion_publishes_no_file_that_was_ignored() -> Result<()> {
    let mut laptop = Device::new("laptop")?;
    unpack(include_bytes!("released/a19c34f.tar.gz"), &laptop)?;
    laptop.write("video/private", "secret")?;
    laptop.start()?;
    laptop.wait_in_sync()?;
    laptop.restart()?;
    laptop.wait_in_sync()?;
    let why = laptop.ctl_json(["why", "video/private", "--json"])?;
    ensure!(why["cause"] == "ignored" && why["present"] == false, "{why}");
    Ok(())
}

#[test]
fn a_setting_of_a_later_release_is_refused_and_nothing_is_lost() -> Result<()> {
    let mut anna = Device::started("anna")?;
    let group = anna.status()?.0["group"].clone();
    anna.stop()?;
    let store = anna.state().join("store.sqlite");
    let run = |sql: &str| rusqlite::Connection::open(&store)?.execute_batch(sql);
    // The version by which the releases before this check refuse the store.
    let version = |row: &rusqlite::Row<'_>| row.get::<_, u32>(0);
    ensure!(rusqlite::Connection::open(&store)?.pragma_query_value(None, "user_version", version)? > 6);
    run("INSERT INTO settings VALUES ('from_the_future', x'01')")?;
    anna.write("diary", "secret")?;
    ensure!(anna.start().is_err());
    ensure!(anna.log_tail().contains("from_the_future"), "{}", anna.log_tail());
    run("DELETE FROM settings WHERE name = 'from_the_future'")?;
    anna.start()?;
    ensure!(anna.status()?.0["group"] == group && fs::read(anna.path("diary"))? == b"secret");
    Ok(())
}

/// Starts the devices of an archive, and checks that each keeps its files and reports what it did before.
fn open(archive: &[u8], said: [&Value; 3]) -> Result<Vec<Device>> {
    let mut devices = Vec::new();
    for name in NAMES {
        let device = Device::new(name)?;
        unpack(archive, &device)?;
        keep_old_versions(&device)?;
        devices.push(device);
    }
    let stored: Vec<Tree> = devices.iter().map(Device::tree).collect::<Result<_>>()?;
    for device in &mut devices {
        device.start()?;
    }
    for (one, other) in [(1, 0), (2, 0), (2, 1)] {
        devices[one].connect(&devices[other])?;
    }
    for ((device, stored), said) in devices.iter_mut().zip(&stored).zip(said) {
        // An archive may also have an automatic lock, which ends by itself.
        device.wait("the stored locks", PATIENCE, |device| {
            let missing = missing(&said["locks"], &device.ctl_json(["locks", "--json"])?, "locks");
            Ok(missing.is_empty().then_some(()).ok_or(missing.join("\n")))
        })?;
        // This status is the one to compare: a later one may catch the arrival of another device's directory dates.
        let status = device.wait("all members to advertise the new release", PATIENCE, |device| {
            let status = device.status()?;
            let text = status.0.to_string();
            let is_done = status.in_sync() && status.connected() == 2 && !text.contains("MEMBER_OUTDATED");
            Ok(is_done.then_some(status.0).ok_or(text))
        })?;
        let differences = stored.differences(&device.tree()?);
        ensure!(differences.is_empty(), "{}: {differences:?}", device.name);
        for (what, now) in [
            ("status", status),
            ("members", device.ctl_json(["member", "list", "--json"])?),
            ("locks", device.ctl_json(["locks", "--json"])?),
            (
                "history",
                device.ctl_json(["history", "docs/plan.txt", "--json"])?,
            ),
        ] {
            let missing = missing(&said[what], &now, what);
            ensure!(missing.is_empty(), "{}: {missing:#?}", device.name);
        }
        device.ctl_ok(["ledger", "verify"])?;
        let journal = device.ctl_json(["journal", "--json"])?;
        ensure!(journal["last_stop_clean"] == true, "{}: {journal}", device.name);
    }
    Ok(devices)
}

/// Turns off expiry and thinning, so that the result does not depend on the age of the archive.
fn keep_old_versions(device: &Device) -> Result<()> {
    // Only versions after the time in this file are thinned. Releases without it have all their versions spared.
    let thinning = device.path(".p2p-sync/versions/thinning");
    if thinning.exists() {
        let stored = fs::read_to_string(&thinning)?;
        let (header, _) = stored.rsplit_once(' ').context("A header and a time")?;
        fs::write(thinning, format!("{header} {}\n", u64::MAX))?;
    }
    device.configure("[versions]\nkeep = \"36500d\"\n")
}

/// Restores each old version on the device that has the lock.
fn old_versions_come_back(devices: &[Device], versions: &Value) -> Result<()> {
    let versions = versions.as_array().context("The history has versions")?;
    for version in versions.iter().rev() {
        let id = version["id"].as_str().context("A version has an id")?;
        let content = version["content"].as_str().context("A version has a content")?;
        devices[1].ctl_ok(["restore", "docs/plan.txt", "--version", id])?;
        for device in devices {
            wait_for_content(device, "docs/plan.txt", content)?;
            device.wait_in_sync()?;
        }
    }
    Ok(())
}

fn wait_for_content(device: &Device, path: &str, content: &str) -> Result<()> {
    wait_until(
        &format!("{content} at {path} on {}", device.name),
        PATIENCE,
        || {
            let found = blake3::hash(&fs::read(device.path(path)).unwrap_or_default()).to_hex();
            Ok((found.as_str() == content).then_some(()).ok_or(found.to_string()))
        },
    )
}

/// Returns what was said once and is not now; what is said besides is no matter.
fn missing(then: &Value, now: &Value, place: &str) -> Vec<String> {
    let within = |key: &dyn std::fmt::Display, then: &Value, now: &Value| {
        missing(then, now, &format!("{place}/{key}"))
    };
    match (then, now) {
        (Value::Object(then), Value::Object(_)) => {
            let fields = then.iter();
            fields
                .flat_map(|(key, then)| within(key, then, &now[key]))
                .collect()
        }
        (Value::Array(then), Value::Array(now)) if then.len() == now.len() => {
            let items = then.iter().zip(now).enumerate();
            items
                .flat_map(|(at, (then, now))| within(&at, then, now))
                .collect()
        }
        _ if then == now => Vec::new(),
        _ => vec![format!("{place}: {then}, and now {now}")],
    }
}

/// Puts what the archive has of a device into its directories.
fn unpack(archive: &[u8], device: &Device) -> Result<()> {
    let mut archive = tar::Archive::new(GzDecoder::new(Cursor::new(archive)));
    let mut times = Vec::new();
    for entry in archive.entries()? {
        let mut entry = entry?;
        let path = entry.path()?.into_owned();
        let Ok(below) = path.strip_prefix(&device.name) else {
            continue;
        };
        let Some(place) = destination(below, device) else {
            continue;
        };
        entry.set_preserve_permissions(true);
        entry
            .unpack(&place)
            .with_context(|| format!("Unpacking {}", path.display()))?;
        times.extend(exact_time(&mut entry)?.map(|time| (place, time)));
    }
    // Last, because unpacking into a directory changes its time.
    for (place, time) in times {
        let times = Timestamps {
            last_access: time,
            last_modification: time,
        };
        rustix::fs::utimensat(CWD, &place, &times, AtFlags::SYMLINK_NOFOLLOW)
            .with_context(|| format!("Setting the time of {}", place.display()))?;
    }
    Ok(())
}

/// Returns where an entry belongs. The state is in `state` or `.local/state/p2p-sync/HASH`.
fn destination(entry: &Path, device: &Device) -> Option<PathBuf> {
    let (root, depth) = match entry.iter().next()?.to_str()? {
        "folder" | "sync_folder" => (device.folder(), 1),
        "state" => (device.state(), 1),
        ".local" => (device.state(), 4),
        _ => return None,
    };
    let below: PathBuf = entry.iter().skip(depth).collect();
    (!below.as_os_str().is_empty()).then(|| root.join(below))
}

/// Returns the time to the nanosecond: a file with another one was edited.
fn exact_time(entry: &mut tar::Entry<'_, impl std::io::Read>) -> Result<Option<Timespec>> {
    for extension in entry.pax_extensions()?.into_iter().flatten() {
        let extension = extension?;
        if extension.key()? != "mtime" {
            continue;
        }
        let (seconds, fraction) = extension
            .value()?
            .split_once('.')
            .unwrap_or((extension.value()?, ""));
        let time = Timespec {
            tv_sec: seconds.parse()?,
            tv_nsec: format!("{fraction:0<9}").parse()?,
        };
        return Ok(Some(time));
    }
    Ok(None)
}
