//! Offline devices, relays and failures show in `peers`, `why`, `doctor`, the web UI, the hook and the metrics.

use std::fs;
use std::io::{Read as _, Write as _};
use std::net::{TcpListener, TcpStream};
use std::process::{Child, Command, Stdio};

use anyhow::{Context, Result, ensure};
use p2p_sync_tests::harness::{Binaries, Device, DeviceOptions, Group, PATIENCE, free_port, wait_until};
use serde_json::{Value, json};

use crate::healing::{IN_SYNC, wait_for_log, wait_for_status};
use crate::page::Browser;

/// Waits until the output of `look` contains all texts, and returns it.
pub(crate) fn wait_for(texts: &[&str], look: impl Fn() -> Result<String>) -> Result<String> {
    wait_until(&texts.join(" and "), PATIENCE, || {
        let output = look().unwrap_or_else(|error| error.to_string());
        Ok(if texts.iter().all(|text| output.contains(text)) {
            Ok(output)
        } else {
            Err(output)
        })
    })
}

fn peer(device: &Device, name: &str) -> Result<Value> {
    let list = device.ctl_json(["peers", "--json"])?;
    let mut peers = list["peers"].as_array().into_iter().flatten();
    peers
        .find(|peer| peer["name"] == name)
        .cloned()
        .with_context(|| list.to_string())
}

/// Returns the exit code of `doctor`, then a line `SEVERITY CHECK CODE` for each finding.
fn doctor(device: &Device) -> Result<String> {
    let ctl = device.ctl(["doctor", "--json", "--timeout", "60s"])?;
    let report: Value = serde_json::from_str(&ctl.stdout)?;
    ensure!(report["healthy"] == (ctl.code == Some(0)), "{ctl:?}");
    let mut text = format!("exit {}\n", ctl.code.unwrap_or(-1));
    for finding in report["findings"].as_array().context("A list of findings")? {
        ensure!(finding["code"].is_null() == finding["fix"].is_null(), "{finding}");
        let words = ["severity", "check", "code"].map(|key| finding[key].as_str().unwrap_or_default());
        text += &format!("{}\n", words.join(" ").trim_end());
    }
    Ok(text)
}

fn http(port: u16, request_line: &str) -> Result<String> {
    let mut stream = TcpStream::connect(("127.0.0.1", port))?;
    write!(stream, "{request_line} HTTP/1.1\r\nHost: localhost\r\n\r\n")?;
    let mut response = String::new();
    stream.read_to_string(&mut response)?;
    Ok(response)
}

/// Returns a scrape in which the folder's label is abbreviated as `F`.
pub(crate) fn scrape(device: &Device, port: u16) -> Result<String> {
    let label = format!(
        "folder=\"{}\"",
        device.state().canonicalize()?.with_file_name("folder").display()
    );
    Ok(http(port, "GET /metrics")?.replace(&label, "F"))
}

#[test]
fn an_offline_member_keeps_its_last_seen_time_and_backlog_across_a_restart() -> Result<()> {
    let mut group = Group::of(2)?;
    let name = group[1].name.clone();
    group[0].write("old", "old")?;
    group[0].write("gone", "gone")?;
    group.settle()?;
    let caught_up = json!({"files": 0, "bytes": 0, "events": 0}).to_string();
    wait_for(&[&caught_up], || Ok(peer(&group[0], &name)?.to_string()))?;
    group[1].stop()?;
    wait_for_status(&mut group[0], &["ALL_PEERS_OFFLINE"])?;
    let last_seen = peer(&group[0], &name)?["last_seen"].clone();
    ensure!(last_seen.is_string());
    group[0].write("new", "new")?;
    fs::remove_file(group[0].path("gone"))?;
    group[0].ctl_ok(["wait", "--for", "in-sync"])?;

    group[0].restart()?;
    let why = |path| group[0].ctl_ok(["why", path]);
    wait_for(&["may not have it yet", &format!("offline   {name}")], || {
        why("new")
    })?;
    wait_for(&["may still have it"], || why("gone"))?;
    ensure!(why("old")? == "old: in sync\n", "{}", why("old")?);
    let offline = peer(&group[0], &name)?;
    ensure!(offline["last_seen"] == last_seen, "{offline}");
    ensure!(
        offline["backlog"]["files"].is_null() && offline["backlog"]["events"].as_u64() > Some(0),
        "{offline}"
    );
    let shown = ["ffline since ", " behind", "Connection refused"];
    wait_for(&shown, || group[0].ctl_ok(["peers"]))?;
    let browser = Browser::open(&group[0])?;
    wait_for(
        &[
            "ffline since ",
            "Changes to send</dt><dd>1 file (3 B), 1 deletion<",
            "Connection refused",
        ],
        || browser.get("/members"),
    )?;

    group[1].start()?;
    group.settle()?;
    wait_for(&[&caught_up, r#""last_error":null"#], || {
        Ok(peer(&group[0], &name)?.to_string())
    })?;
    wait_for(&["new: in sync\n"], || group[0].ctl_ok(["why", "new"]))?;
    ensure!(!group[0].status()?.0.to_string().contains("ALL_PEERS_OFFLINE"));
    Ok(())
}

#[test]
fn a_damaged_record_of_last_seen_times_confirms_nothing() -> Result<()> {
    let mut group = Group::of(2)?;
    group[0].write("file", "text")?;
    group.settle()?;
    group[1].stop()?;
    group[0].stop()?;
    fs::write(group[0].state().join("last-seen"), b"{\"version\xff")?;
    group[0].start()?;
    wait_for(&["not seen yet"], || group[0].ctl_ok(["peers"]))?;
    wait_for(&["may not have it yet"], || group[0].ctl_ok(["why", "file"])).map(drop)
}

/// A standalone relay, which ends when this is dropped.
struct Relay(Child);

impl Drop for Relay {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

impl Relay {
    /// Returns a stopped device, whose key and port the relay uses so that its address is known, and that address.
    fn host() -> Result<(Device, String)> {
        let mut host = Device::started("relay")?;
        let id = host.status()?.0["device"]["peer_id"].clone();
        host.stop()?;
        let address = format!("{}/p2p/{}", host.address(), id.as_str().context("A peer id")?);
        Ok((host, address))
    }

    fn start(host: &Device) -> Result<Self> {
        let mut command = Command::new(&Binaries::get()?.daemon);
        command
            .args(["relay", "--listen", &host.address(), "--state-dir"])
            .arg(host.state());
        Ok(Self(command.stdout(Stdio::null()).stderr(Stdio::null()).spawn()?))
    }
}

#[test]
fn the_web_ui_adds_a_relay_and_says_whether_it_reaches_this_device() -> Result<()> {
    let ((host, address), anna) = (Relay::host()?, Device::started("anna")?);
    crate::folders::add(&anna, "work")?;
    let browser = crate::page::Browser::open(&anna)?;
    let refused = browser.send("/another-network", "relay=relay.example.org")?;
    ensure!(refused.contains(r#"role="alert""#), "{refused}");
    browser.send("/another-network", &format!("relay={address}"))?;
    let state = || browser.get("/another-network/now");
    wait_for(&["Not known to be reachable", "The relay is down"], state)?;
    let _relay = Relay::start(&host)?;
    crate::folders::until("both folders", || {
        Ok(state()?.matches("Reachable through a relay").count() == 2)
    })?;
    let invite = anna.ctl_ok(["--folder", "work", "invite", "create", "--json"])?;
    ensure!(invite.contains("p2p-circuit"), "{invite}");
    Ok(())
}

#[test]
fn a_relay_that_is_down_is_reported_until_it_is_back() -> Result<()> {
    let (host, address) = Relay::host()?;
    let mut device = Device::new("anna")?;
    device.start_with(&["--relay", &address])?;
    let expect_down = |device: &mut Device| -> Result<()> {
        wait_for_status(device, &["RELAY_DOWN"])?;
        wait_for(&[": down\n", "Connection refused"], || device.ctl_ok(["peers"]))?;
        wait_for(&["warning peers RELAY_DOWN"], || doctor(device)).map(drop)
    };
    expect_down(&mut device)?;
    let relay = Relay::start(&host)?;
    wait_for(&[r#""state":"up","last_error":null"#], || {
        device.ctl_ok(["peers", "--json"])
    })?;
    ensure!(!device.status()?.0.to_string().contains("RELAY_DOWN"));
    drop(relay);
    expect_down(&mut device)
}

#[test]
fn doctor_fails_for_real_problems_and_not_for_warnings() -> Result<()> {
    let mut group = Group::of(2)?;
    group.settle()?;
    let healthy = [
        "exit 0",
        "ok daemon",
        "ok watches",
        "ok port",
        "ok peers",
        "ok voters",
        "ok clock",
    ];
    wait_for(&healthy, || doctor(&group[1]))?;
    wait_for(
        &[
            "exit 0",
            "warning recovery RECOVERY_UNREAD",
            "warning status LONE_OWNER",
        ],
        || doctor(&group[0]),
    )?;

    group[0].stop()?;
    ensure!(doctor(&group[0])? == "exit 69\nerror daemon NOT_RUNNING\n");
    let switched_off = [
        "exit 0",
        "warning peers ALL_PEERS_OFFLINE",
        "warning voters LOCKS_UNAVAILABLE",
    ];
    wait_for(&switched_off, || doctor(&group[1]))?;
    let text = group[1].ctl(["doctor"])?.stdout;
    ensure!(text.contains(&group[0].name) && text.contains("fix: "), "{text}");

    group[1].configure("[notify]\nabsent_after = '1 second'\n")?;
    group[1].restart()?;
    wait_for(&["exit 1", "error peers ALL_PEERS_OFFLINE"], || doctor(&group[1]))?;

    group[1].configure("[folder]\nmin_free = '1000.5 TB'\n")?;
    group[1].reload()?;
    wait_for(&["error disk DISK_FULL"], || doctor(&group[1]))?;

    let address = group[0].address();
    let taken = TcpListener::bind(format!(
        "127.0.0.1:{}",
        address.rsplit('/').next().unwrap_or_default()
    ))?;
    group[0].start()?;
    wait_for(&["exit 1", "error port NOT_LISTENING"], || doctor(&group[0]))?;
    wait_for_status(&mut group[0], &["NOT_LISTENING"])?;
    drop(taken);
    crate::folders::until("the address to be bound", || {
        let status = group[0].status()?.0.to_string();
        Ok(status.contains(&address) && !status.contains("NOT_LISTENING"))
    })
}

#[test]
fn an_absent_member_runs_the_hook_without_systemds_variables() -> Result<()> {
    let mut anna = Device::started("anna")?;
    let variables = "env NOTIFY_SOCKET=notify WATCHDOG_USEC=600000000 WATCHDOG_PID=1 LISTEN_PID=1 LISTEN_FDS=0 \
        P2P_SYNC_JOIN= KEPT=yes";
    let options = DeviceOptions {
        wrapper: variables.split(' ').map(str::to_owned).collect(),
        ..DeviceOptions::default()
    };
    let mut ben = Device::with_options("ben", options)?;
    let hook =
        r#"echo "$NOTICE [$(env | grep -E "^(NOTIFY_|WATCHDOG_|LISTEN_|P2P_SYNC_JOIN|KEPT)")] $(cat)" >&2"#;
    ben.configure(&format!(
        "[notify]\nabsent_after = '2s'\ncommand = ['sh', '-c', '{hook}']\n"
    ))?;
    ben.start()?;
    ben.join(&anna.invite()?)?;
    wait_for(&[r#""state":"connected""#], || ben.ctl_ok(["peers", "--json"]))?;
    anna.stop()?;
    // No call is made from here on: the daemon has to notice by itself.
    wait_for_log(
        &mut ben,
        "DEVICE_ABSENT [KEPT=yes] Action needed: anna has been offline since 20",
    )
}

#[test]
fn metrics_are_served_through_a_storage_failure_and_name_no_files() -> Result<()> {
    let mut group = Group::of(1)?;
    let (mut device, port) = (Device::new("nas")?, free_port()?);
    let taken = TcpListener::bind(("127.0.0.1", port))?;
    device.configure(&format!("[metrics]\nlisten = '127.0.0.1:{port}'\n"))?;
    device.start()?;
    wait_for_status(&mut device, &["METRICS_UNAVAILABLE", IN_SYNC])?;
    drop(taken);
    group.add(device)?;
    group[0].write("secret-name", "12345")?;
    group.settle()?;
    let healthy = [
        "p2psync_folder_state{F,state=\"in_sync\"} 1\n",
        "p2psync_folder_items{F} 1\n",
        "p2psync_peers_connected{F} 1\n",
        &format!(",name=\"{}\"}} 1\n", group[0].name),
    ];
    let text = wait_for(&healthy, || scrape(&group[1], port))?;
    ensure!(!text.contains("secret-name"), "{text}");
    ensure!(
        text.lines()
            .filter(|line| line.starts_with("p2psync_"))
            .all(|line| line.contains("{F")),
        "{text}"
    );
    ensure!(http(port, "GET /")?.starts_with("HTTP/1.1 404"));
    ensure!(http(port, "POST /metrics")?.starts_with("HTTP/1.1 405"));
    ensure!(http(port, "nonsense")?.starts_with("HTTP/1.1 400"));

    group[1].limit_file_size(Some(64 << 10))?;
    group[1].write("after", "cannot be recorded")?;
    let failed = [
        "p2psync_folder_state{F,state=\"failed\"} 1\n",
        "p2psync_disk_free_bytes{F,disk=\"state\"}",
    ];
    let text = wait_for(&failed, || scrape(&group[1], port))?;
    ensure!(!text.contains("p2psync_peers_connected"), "{text}");
    wait_for(&["exit 1", "error daemon FOLDER_FAILED", "skipped peers"], || {
        doctor(&group[1])
    })?;
    group[1].limit_file_size(None)?;
    wait_until("the next run", PATIENCE, || {
        // An error ends the test: no scrape may fail while the daemon reopens its database.
        let text = scrape(&group[1], port)?;
        Ok(if text.contains("p2psync_folder_items{F} 2\n") {
            Ok(())
        } else {
            Err(text)
        })
    })
}
