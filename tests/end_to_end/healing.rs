//! A damaged database is rebuilt without a manual step (I39), and failures reach the notify hook and systemd.

use std::fs::{self, File};
use std::os::unix::fs::FileExt as _;
use std::os::unix::net::UnixDatagram;
use std::path::PathBuf;

use anyhow::{Context as _, Result, ensure};
use p2p_sync_tests::harness::{Device, DeviceOptions, Group, PATIENCE};
use rusqlite::Connection;

use crate::settle_as_left;

/// Writes the code of each notice to the daemon's log.
pub(crate) const LOG_NOTICES: &str = "[notify]\ncommand = ['sh', '-c', 'echo notice=$NOTICE >&2']\n";

pub(crate) fn wait_for_log(device: &mut Device, text: &str) -> Result<()> {
    device.wait(text, PATIENCE, |device| {
        Ok(fs::read_to_string(device.log_path())?
            .contains(text)
            .then_some(())
            .ok_or_else(String::new))
    })
}

/// Waits until the status contains all texts. The control socket is closed for a moment while the daemon reopens.
pub(crate) fn wait_for_status(device: &mut Device, texts: &[&str]) -> Result<()> {
    device.wait(&texts.join(" and "), PATIENCE, |device| {
        device.check_running()?;
        let status = device
            .status()
            .map_or_else(|error| error.to_string(), |status| status.0.to_string());
        Ok(texts
            .iter()
            .all(|text| status.contains(text))
            .then_some(())
            .ok_or(status))
    })
}

pub(crate) const IN_SYNC: &str = r#""state":"in_sync""#;

fn database(device: &Device) -> PathBuf {
    device.state().join("store.sqlite")
}

/// Truncates or deletes the database of a stopped device, or zeroes its header or the root page of a table.
pub(crate) fn damage(device: &Device, what: &str) -> Result<()> {
    let path = database(device);
    // Pages in the write-ahead log would hide the damage.
    Connection::open(&path)?.query_row("PRAGMA wal_checkpoint(TRUNCATE)", [], |_| Ok(()))?;
    let file = File::options().write(true).open(&path)?;
    let _absent = fs::remove_file(path.with_extension("sqlite.damaged"));
    match what {
        "half" => file.set_len(file.metadata()?.len() / 2)?,
        "file" => fs::remove_file(&path)?,
        "header" => file.write_all_at(&[0; 4096], 0)?,
        table => {
            let sql = "SELECT rootpage FROM sqlite_schema WHERE name = ?1";
            let page: u32 = Connection::open(&path)?.query_row(sql, [table], |row| row.get(0))?;
            file.write_all_at(&[0; 4096], u64::from(page - 1) * 4096)?;
        }
    }
    Ok(())
}

#[test]
fn damage_found_at_the_start_is_repaired() -> Result<()> {
    let mut group = Group::of(2)?;
    group[1].write("dir/kept", "kept")?;
    settle_as_left(&group, 1)?;
    for what in [
        "installed",
        "paths",
        "versions",
        "events",
        "logs",
        "settings",
        "header",
        "half",
        "file",
    ] {
        group[1].stop()?;
        damage(&group[1], what)?;
        fs::remove_file(group[1].path("dir/kept"))?;
        group[0].write(what, what)?;
        let expected = group[0].tree()?;
        group[1].start()?;
        wait_for_status(&mut group[1], &["DATABASE_REBUILT", IN_SYNC]).context(what)?;
        group.settle_as(&expected).context(what)?;
    }
    group[1].ctl_ok(["ledger", "verify"])?;
    Ok(())
}

#[test]
fn damage_found_while_running_is_repaired() -> Result<()> {
    for (sql, command) in [
        (
            "UPDATE events SET sig = zeroblob(64) WHERE seq = 1",
            "ledger verify",
        ),
        ("UPDATE installed SET data = x'ff'", "rescan"),
    ] {
        let mut group = Group::of(2)?;
        group[0].write("before", "synced")?;
        settle_as_left(&group, 0)?;
        Connection::open(database(&group[0]))?.execute(sql, [])?;
        group[0].ctl(command.split(' '))?;
        wait_for_status(&mut group[0], &["DATABASE_REBUILT", "VOTER_RECOVERING", IN_SYNC]).context(sql)?;
        group[0].write("after", "new")?;
        settle_as_left(&group, 0)?;
        ensure!(group[1].path("before").exists());
        group[0].ctl_ok(["ledger", "verify"])?;
    }
    Ok(())
}

#[test]
fn local_choices_survive_an_unreadable_database() -> Result<()> {
    let mut group = Group::of(2)?;
    group[1].ctl_ok(["ignore", "add", "/site/.env"])?;
    group[0].write("site/index", "first site")?;
    settle_as_left(&group, 0)?;
    fs::rename(group[0].path("site"), group[0].path("shop"))?;
    settle_as_left(&group, 0)?;
    // Replaying the rename must not move this later exclusion.
    group[0].write("site/other", "second site")?;
    settle_as_left(&group, 0)?;
    group[1].ctl_ok(["choose", "without", "site"])?;
    group[1].write("shop/.env", "secret")?;
    group[1].ctl_ok(["pause"])?;
    group[1].stop()?;
    group[0].write("shop/new", "wanted")?;
    group[0].stop()?;
    damage(&group[1], "header")?;
    group[1].start()?;
    wait_for_status(&mut group[1], &["DATABASE_REBUILDING", "syncctl peers connect"])?;
    group[0].start()?;
    wait_for_status(&mut group[1], &[r#""state":"paused""#])?;
    group[1].ctl_ok(["resume"])?;
    group[1].write("marker", "scanned")?;
    for (index, name) in [(1, "shop/new"), (0, "marker")] {
        group[index].wait(name, PATIENCE, |device| {
            let status = device.status()?;
            Ok((device.path(name).exists() && status.in_sync())
                .then_some(())
                .ok_or(status.0.to_string()))
        })?;
    }
    ensure!(group[0].path("site/other").exists() && !group[1].path("site/other").exists());
    ensure!(
        !group[1].ctl_ok(["log", "--json"])?.contains(".env"),
        "An ignored file was published"
    );
    Ok(())
}

#[test]
fn a_lone_device_rebuilds_from_its_events_or_names_the_remedy() -> Result<()> {
    let mut device = Device::new("alone")?;
    device.configure(LOG_NOTICES)?;
    device.write("file", "kept")?;
    device.start()?;
    device.wait_in_sync()?;
    let group = device.status()?.0["group"].to_string();
    device.stop()?;
    damage(&device, "paths")?;
    device.start()?;
    wait_for_status(
        &mut device,
        &["DATABASE_REBUILT", "RECOVERY_UNREAD", IN_SYNC, &group],
    )?;

    device.stop()?;
    damage(&device, "events")?;
    device.start()?;
    wait_for_status(
        &mut device,
        &[r#""state":"failed""#, "is damaged", "move that file away"],
    )?;
    wait_for_log(&mut device, "notice=FOLDER_FAILED")?;
    let scrub = device.ctl(["scrub"])?;
    ensure!(scrub.stderr.contains("is damaged"), "{}", scrub.stderr);
    fs::rename(database(&device), device.state().join("old"))?;
    wait_for_status(&mut device, &[IN_SYNC])?;
    ensure!(fs::read_to_string(device.path("file"))? == "kept");
    device.stop()
}

#[test]
fn a_missing_folder_reaches_systemd_and_the_hook() -> Result<()> {
    let dir = tempfile::tempdir()?;
    let address = dir.path().join("notify");
    let systemd = UnixDatagram::bind(&address)?;
    systemd.set_read_timeout(Some(PATIENCE))?;
    let expect = |text: &str| -> Result<()> {
        let mut message = [0; 1024];
        while !message.starts_with(text.as_bytes()) {
            systemd.recv(&mut message).with_context(|| text.to_owned())?;
        }
        Ok(())
    };
    let wrapper = vec!["env".to_owned(), format!("NOTIFY_SOCKET={}", address.display())];
    let mut device = Device::with_options(
        "nas",
        DeviceOptions {
            wrapper,
            ..DeviceOptions::default()
        },
    )?;
    device.configure(LOG_NOTICES)?;
    device.launch()?;
    expect("STATUS=not shared yet")?;
    let away = device.folder().with_file_name("away");
    fs::rename(device.folder(), &away)?;
    device.ctl(["rescan"])?;
    expect("STATUS=failed: ")?;
    ensure!(device.status()?.state() == "failed");
    wait_for_log(&mut device, "notice=FOLDER_FAILED")?;
    fs::rename(&away, device.folder())?;
    device.ctl(["rescan"])?;
    expect("STATUS=not shared yet")
}
