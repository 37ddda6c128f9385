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
fn delivered_files_must_be_named_and_a_last_copy_needs_a_flag() -> Result<()> {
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
    ensure!(
        withdraw(&["d", "typo"])?
            .stderr
            .contains("at typo; nothing was changed")
    );
    let output = withdraw(&["d"])?;
    ensure!(
        output.code == Some(1) && output.stderr.contains("1 file of 3. d/edited stays shared"),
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
    ensure!(ben.ctl_ok(["log", "--all"])?.contains("withdr"));
    ensure!(withdraw(&["d/freed"])?.stderr.contains("--missing"));
    ben.ctl_ok(["restore", "a&b%20.key"])?;
    until("the restored file to be withdrawn", || {
        Ok(withdraw(&["a&b%20.key"])?.code == Some(0))
    })?;
    ensure!(withdraw(&["d/freed", "--missing"])?.code == Some(0));
    until("the deletions", || {
        Ok(!ben.path("d/freed").exists() && !ben.path("a&b%20.key").exists())
    })
}

#[test]
fn the_default_leaves_edited_renamed_and_partly_delivered_entries_and_names_them() -> Result<()> {
    let mut group = Group::of(2)?;
    for file in ["edited", "old-name", "project/one"] {
        group[0].write(file, file)?;
    }
    group.settle()?;
    group[0].ctl_ok(["wait", "--for", "others", "--timeout", "60s"])?;
    group.devices[1].stop()?;
    let anna = &group[0];
    fs::rename(anna.path("old-name"), anna.path("renamed"))?;
    anna.write("edited", "secret")?;
    anna.write("project/two", "two")?;
    let database = rusqlite::Connection::open(anna.path("open.db"))?;
    database.execute_batch("PRAGMA journal_mode=WAL; CREATE TABLE secrets(it);")?;
    wait_for(&["renamed", "project/two", "open.db"], || {
        anna.ctl_ok(["log", "--all"])
    })?;
    until("the edit", || {
        Ok(anna.ctl_json(["history", "edited", "--json"])?["versions"]
            .get(1)
            .is_some())
    })?;
    anna.ctl_ok(["ignore", "add", "edited", "renamed", "project", "open.db*"])?;
    let output = anna.ctl(["ignore", "withdraw", "--yes"])?;
    ensure!(
        output.code == Some(0)
            && output
                .stderr
                .contains("changes to 3 ignored files (edited, project, renamed)"),
        "{output:?}"
    );
    Browser::open(anna)?.wait_for(WITHDRAW, "project/two")?;
    group.devices[1].start()?;
    let (anna, ben) = (&group[0], &group[1]);
    catch_up(anna, ben, "marker")?;
    ensure!(ben.path("renamed").exists() && ben.path("project/two").exists());
    ensure!(ben.ctl(["restore", "open.db"])?.code != Some(0) && !ben.path("open.db").exists());
    Ok(())
}
