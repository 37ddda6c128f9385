//! A file that is ignored too late can be taken back from the other devices, and stays on this one.

use std::fs;

use anyhow::{Result, ensure};
use p2p_sync_tests::harness::{Device, Group};

use super::Browser;
use crate::folders::until;
use crate::monitoring::wait_for;

const WITHDRAW: &str = "/ignore/withdraw";

/// Waits until `to` has applied everything that `from` has published.
fn catch_up(from: &Device, to: &Device, marker: &str) -> Result<()> {
    from.write(marker, marker)?;
    until("the marker to arrive", || Ok(to.path(marker).exists()))?;
    to.ctl_ok(["wait", "--for", "in-sync", "--timeout", "60s"])
        .map(drop)
}

#[test]
fn a_device_that_was_off_cannot_get_a_withdrawn_file_even_when_the_rule_lapses() -> Result<()> {
    let mut group = Group::of(2)?;
    group[0].write("shared.txt", "one")?;
    group.settle()?;
    group[0].ctl_ok(["wait", "--for", "others", "--timeout", "60s"])?;
    group.devices[1].stop()?;
    for file in ["shared.txt", "secret.txt", "Private/diary"] {
        group[0].write(file, file)?;
    }
    wait_for(&["secret.txt", "diary"], || group[0].ctl_ok(["log", "--all"]))?;
    let output = group[0].ctl(["ignore", "add", "--group", "*.txt", "/Private/"])?;
    ensure!(
        output.stderr.contains("2 ignored files (Private, secret.txt)"),
        "{output:?}"
    );
    wait_for(&["ignore withdraw"], || group[0].ctl_ok(["status"]))?;
    group[0].ctl_ok(["pause"])?;
    group.devices[0].restart()?;
    let browser = Browser::open(&group[0])?;
    browser.wait_for(WITHDRAW, "<li>secret.txt</li>")?;
    let page = browser.answer(WITHDRAW, "undelivered=2")?;
    ensure!(page.contains("Withdrew 2 files. This device"), "{page}");
    group[0].ctl_ok(["resume"])?;
    group[0].write(".p2psyncignore", "")?;
    wait_for(&["Private", "secret.txt"], || {
        group[0].ctl_ok(["ignore", "withheld"])
    })?;

    group.devices[1].start()?;
    let (anna, ben) = (&group[0], &group[1]);
    catch_up(anna, ben, "marker")?;
    let output = ben.ctl(["restore", "secret.txt"])?;
    ensure!(output.code != Some(0), "{output:?}");
    ensure!(
        !ben.path("secret.txt").exists() && !ben.path("Private").exists() && ben.path("shared.txt").exists()
    );
    anna.ctl_ok(["ignore", "release", "--all"])?;
    until("the released files", || {
        Ok(ben.path("secret.txt").exists() && ben.path("Private/diary").exists())
    })
}

#[test]
fn delivered_files_must_be_named_and_a_last_copy_is_never_deleted() -> Result<()> {
    let group = Group::of(2)?;
    let (anna, ben) = (&group[0], &group[1]);
    for file in ["d/kept", "d/freed", "d/edited", "a&b%20.key"] {
        anna.write(file, file)?;
    }
    group.settle()?;
    anna.ctl_ok(["wait", "--for", "others", "--timeout", "60s"])?;
    let withdraw = |paths: &[&str]| anna.ctl([&["ignore", "withdraw", "--yes"], paths].concat());
    ensure!(withdraw(&["d"])?.code == Some(1), "it is not ignored");
    anna.ctl_ok(["ignore", "add", "/d/", "*.key"])?;
    fs::remove_file(anna.path("d/freed"))?;
    ben.write("d/edited", "by ben")?;
    wait_for(&[&ben.name], || anna.ctl_ok(["history", "d/edited"]))?;
    ensure!(withdraw(&[])?.code == Some(1));
    ensure!(
        anna.ctl(["ignore", "withdraw", "d"])?
            .stderr
            .contains("Confirmation required")
    );
    let output = withdraw(&["d"])?;
    ensure!(
        output.code == Some(1) && output.stderr.contains("1 file of 2. d/edited stays shared"),
        "{output:?}"
    );

    let browser = Browser::open(anna)?;
    browser.wait_for("/settings", WITHDRAW)?;
    browser.wait_for(WITHDRAW, "a%26b%2520.key")?;
    for (fields, answer) in [
        ("entry=", "Select the files"),
        ("undelivered=1", "has changed"),
        ("entry=a%2526b%252520.key", "Withdrew 1 file"),
    ] {
        let page = browser.answer(WITHDRAW, fields)?;
        ensure!(page.contains(answer), "{page}");
    }
    until("the deletions", || {
        Ok(!ben.path("d/kept").exists() && !ben.path("a&b%20.key").exists())
    })?;
    anna.ctl_ok(["purge", "d/kept", "--yes"])?;
    catch_up(anna, ben, "marker")?;
    ensure!(ben.path("d/freed").exists() && ben.path("d/edited").exists());
    ensure!(fs::read(anna.path("d/kept"))? == b"d/kept" && anna.path("a&b%20.key").exists());
    Ok(())
}
