//! The contract for scripts: exit codes, JSON on standard output, messages on standard error.

use std::path::Path;
use std::process::Command;

use anyhow::{Result, ensure};
use p2p_sync_tests::harness::{Binaries, Device};
use serde_json::Value;

/// The command was used wrongly.
const USAGE: i32 = 64;
/// What was given is not what it should be.
const DATA: i32 = 65;
/// The daemon cannot be reached.
const UNAVAILABLE: i32 = 69;

#[test]
fn the_demonstration_comes_to_its_end() -> Result<()> {
    let done = Command::new(&Binaries::get()?.daemon).arg("demo").output()?;
    ensure!(done.status.success(), "{done:?}");
    Ok(())
}

#[test]
fn without_a_daemon_the_exit_code_says_so() -> Result<()> {
    let device = Device::new("anna")?;
    for args in [
        &["status"][..],
        &["status", "--json"],
        &["peers"],
        &["invite", "create"],
        &["rescan"],
    ] {
        let ctl = device.ctl(args.iter().copied())?;
        ensure!(ctl.code == Some(UNAVAILABLE), "{args:?}: {ctl:?}");
        ensure!(
            ctl.stdout.is_empty() && !ctl.stderr.is_empty(),
            "{args:?}: {ctl:?}"
        );
    }
    Ok(())
}

#[test]
fn wrong_usage_has_its_own_exit_code() -> Result<()> {
    let device = Device::started("anna")?;
    for args in [&["no-such-command"][..], &["status", "--no-such-flag"], &["join"]] {
        let ctl = device.ctl(args.iter().copied())?;
        ensure!(ctl.code == Some(USAGE), "{args:?}: {ctl:?}");
        ensure!(!ctl.stderr.is_empty(), "{args:?}: {ctl:?}");
    }
    let ctl = device.ctl(["join", "not-a-ticket"])?;
    ensure!(ctl.code == Some(DATA) && !ctl.stderr.is_empty(), "{ctl:?}");
    Ok(())
}

#[test]
fn in_the_folder_paths_begin_where_one_stands() -> Result<()> {
    let mut device = Device::new("anna")?;
    device.write("docs/plan.txt", "plan")?;
    device.write("top.txt", "top")?;
    device.start()?;
    device.wait_in_sync()?;
    let (docs, outside) = (device.path("docs"), device.folder().join(".."));
    let paths_of = |dir: &Path, args: &[&str]| -> Result<String> {
        let ctl = device.ctl_in(dir, args.iter().copied().chain(["--json"]))?;
        ensure!(ctl.code == Some(0), "{args:?}: {ctl:?}");
        let json: Value = serde_json::from_str(&ctl.stdout)?;
        let locked = json["paths"][0]["path"].as_str();
        Ok(locked.or(json["path"].as_str()).unwrap_or_default().to_owned())
    };
    for (dir, path, expected) in [
        (&docs, "plan.txt", "docs/plan.txt"),
        (&docs, "../top.txt", "top.txt"),
        (&outside, "docs/plan.txt", "docs/plan.txt"),
        (&outside, "folder/docs/plan.txt", "docs/plan.txt"),
    ] {
        for command in ["lock", "unlock", "history", "why", "rescan"] {
            let found = paths_of(dir, &[command, path])?;
            ensure!(
                found == expected,
                "{command} {path} in {}: {found}",
                dir.display()
            );
        }
    }
    let there = device.ctl_in(&docs, ["lock", "plan.txt"])?;
    ensure!(
        there.stderr == format!("Folder: {}\n", device.folder().canonicalize()?.display())
            && there.stdout.contains("syncctl unlock plan.txt"),
        "{there:?}"
    );
    let missing = device.ctl_in(&docs, ["lock", "top.txt"])?;
    ensure!(
        missing.code == Some(0) && missing.stderr.contains("docs/top.txt does not exist"),
        "{missing:?}"
    );
    let elsewhere = device.ctl_in(&docs, ["lock", "../../top.txt"])?;
    ensure!(elsewhere.code == Some(USAGE), "{elsewhere:?}");
    Ok(())
}

#[test]
fn help_and_version_are_answers_and_no_errors() -> Result<()> {
    let device = Device::new("anna")?;
    for args in [["--help"], ["--version"]] {
        let ctl = device.ctl(args)?;
        ensure!(ctl.code == Some(0) && !ctl.stdout.is_empty(), "{args:?}: {ctl:?}");
    }
    Ok(())
}

#[test]
fn second_daemon_on_the_same_folder_is_refused() -> Result<()> {
    let device = Device::started("anna")?;
    ensure!(
        !device.second_daemon()?.success(),
        "A second daemon ran on the same folder"
    );
    device.status()?;
    Ok(())
}

#[test]
fn stopping_removes_the_socket_and_succeeds() -> Result<()> {
    let mut device = Device::started("anna")?;
    device.write("a", "a")?;
    device.stop()?;
    ensure!(!device.socket().exists(), "The socket is left");
    device.start()
}
