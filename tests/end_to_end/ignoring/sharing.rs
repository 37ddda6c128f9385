//! Nothing is shared for the first time without being shown, and what is shared can be taken back.

use std::fs;
use std::io::{Read as _, Write as _};

use anyhow::{Result, ensure};
use p2p_sync_tests::harness::{Device, Group};

use super::{exchange, wait_for, wait_warned};
use crate::conflicts::has_ancestor;
use crate::folders::until;
use crate::page::Browser;
use crate::pairing_by_name::{asked, neighbours, while_asking};

/// Runs `syncctl` on a terminal with an answer typed in advance. Returns whether it succeeded, and the screen.
fn on_terminal(device: &Device, args: &[&str], answer: &str) -> Result<(bool, String)> {
    let (mut child, mut terminal) = device.spawn_on_terminal(args.iter().copied())?;
    writeln!(terminal, "{answer}")?;
    let mut screen = Vec::new();
    // Reading fails once the program has closed the terminal.
    let _closed = terminal.read_to_end(&mut screen);
    let words: Vec<&str> = str::from_utf8(&screen)?.split_whitespace().collect();
    Ok((child.wait()?.success(), words.join(" ")))
}

fn with_files() -> Result<Device> {
    let device = Device::started("ben")?;
    device.ctl_ok(["ignore", "add", "*.iso"])?;
    device.write("disk.iso", "ignored")?;
    device.write("tax/2026.pdf", "private")?;
    Ok(device)
}

#[test]
fn a_terminal_asks_before_a_join_shares_existing_files() -> Result<()> {
    let (mut anna, ben) = (Device::started("anna")?, with_files()?);
    let ticket = anna.invite()?;
    let (is_done, screen) = on_terminal(&ben, &["join", &ticket], "")?;
    ensure!(
        !is_done && screen.contains("has 1 file, such as tax/2026.pdf") && screen.contains("--path"),
        "{screen}"
    );
    let other = ben.folder().with_file_name("other");
    fs::create_dir(&other)?;
    fs::write(other.join("diary"), "private")?;
    let (is_done, screen) = on_terminal(
        &ben,
        &["join", &ticket, "--path", &other.display().to_string()],
        "n",
    )?;
    ensure!(!is_done && screen.contains("diary"), "{screen}");
    ensure!(
        !ben.ctl_ok(["folder", "list"])?.contains("other")
            && !anna.ctl_ok(["member", "list"])?.contains("ben")
    );
    ensure!(on_terminal(&ben, &["join", &ticket], "y")?.0);
    wait_for(&mut anna, "tax/2026.pdf", true)?;

    for (cleo, flag) in [
        (Device::started("cleo")?, "--keep-both"),
        (with_files()?, "--yes"),
    ] {
        let (is_done, screen) = on_terminal(&cleo, &["join", &anna.invite()?, flag], "")?;
        ensure!(is_done, "{screen}");
    }
    Ok(())
}

#[test]
fn a_terminal_asks_before_a_removed_viewer_joins_again() -> Result<()> {
    let mut group = Group::of(2)?;
    group[0].ctl_ok(["member", "role", "ben", "viewer"])?;
    exchange(&mut group, 0, 1, "first")?;
    group[1].write("notes.txt", "private")?;
    group[0].ctl_ok(["member", "remove", "ben", "--yes"])?;
    until("the removal", || Ok(group[1].status()?.state() == "removed"))?;
    let (is_done, screen) = on_terminal(&group[1], &["join", &group[0].invite()?], "n")?;
    ensure!(!is_done && screen.contains("notes.txt"), "{screen}");
    Ok(())
}

#[test]
fn the_web_ui_asks_before_a_join_shares_existing_files() -> Result<()> {
    let (mut anna, ben) = (Device::started("anna")?, with_files()?);
    let (browser, path) = (Browser::open(&ben)?, ben.folder().display().to_string());
    let form = format!("ticket={}&path={path}&mode=1", anna.invite()?);
    for consent in ["", "/another/directory"] {
        let page = browser.send("/join", &format!("{form}&shares={consent}"))?;
        ensure!(
            page.contains("has 1 file, such as tax/2026.pdf") && page.contains("name=\"shares\""),
            "{page}"
        );
    }
    ensure!(!anna.ctl_ok(["member", "list"])?.contains("ben"));
    browser.send("/join", &format!("{form}&shares={path}"))?;
    wait_for(&mut anna, "tax/2026.pdf", true)
}

#[test]
fn the_first_invite_offers_to_forget_ignored_names() -> Result<()> {
    let mut group = Group::of(1)?;
    group[0].write("Private/divorce lawyer.pdf", "private")?;
    group[0].ctl_ok(["wait", "--for", "in-sync"])?;
    group[0].ctl_ok(["ignore", "add", "/Private/"])?;
    for (answer, is_invited) in [("", false), ("y", true)] {
        let (is_done, screen) = on_terminal(&group[0], &["invite", "create", "--role", "editor"], answer)?;
        ensure!(
            is_done == is_invited && screen.contains("Forget them first?"),
            "{screen}"
        );
    }
    group.add(Device::started("ben")?)?;
    exchange(&mut group, 0, 1, "first")?;
    ensure!(!group[1].ctl_ok(["log", "--json"])?.contains("divorce"));
    Ok(())
}

#[test]
fn the_first_approval_offers_to_forget_ignored_names() -> Result<()> {
    let [mut anna, ben] = neighbours(["anna", "ben"])?;
    anna.write("Private/divorce lawyer.pdf", "private")?;
    anna.wait_in_sync()?;
    anna.ctl_ok(["ignore", "add", "/Private/"])?;
    for is_first in [true, false] {
        let (joined, (is_done, screen)) = while_asking(&ben, &mut anna, &["lan:anna"], |anna| {
            let (device, code) = asked(anna)?;
            on_terminal(anna, &["approve", &device, &code, "--role", "editor"], "y")
        })?;
        ensure!(
            is_done != is_first && screen.contains("syncctl join lan:") == is_first,
            "{screen} {joined:?}"
        );
    }
    ben.wait_in_sync()?;
    ensure!(!ben.ctl_ok(["log", "--json"])?.contains("divorce"));
    Ok(())
}

#[test]
fn a_withdrawal_names_the_devices_that_keep_an_earlier_version_or_receive_nothing() -> Result<()> {
    let mut group = Group::of(3)?;
    group[0].write("passwords", "old")?;
    group.settle()?;
    group[1].ctl_ok(["ignore", "add", "passwords"])?;
    group[0].write("passwords", "new")?;
    until("the edit", || Ok(fs::read(group[2].path("passwords"))? == b"new"))?;
    group[2].stop()?;
    group[2].configure("[folder]\nmode = 'send-only'\n")?;
    group[2].start()?;
    exchange(&mut group, 2, 0, "first")?;
    group[0].ctl_ok(["ignore", "add", "passwords"])?;
    let withdrawn = group[0].ctl(["ignore", "withdraw", "passwords", "--yes"])?;
    ensure!(
        withdrawn.code == Some(1) && ["ben", "cleo"].iter().all(|name| withdrawn.stderr.contains(name)),
        "{withdrawn:?}"
    );
    ensure!(fs::read(group[1].path("passwords"))? == b"old" && group[2].path("passwords").exists());
    Ok(())
}

#[test]
fn a_withdrawal_under_a_group_rule_removes_the_withdrawn_bytes_and_no_others() -> Result<()> {
    let mut group = Group::of(3)?;
    for name in ["Private/a", "Private/sub/b", "plan.key"] {
        group[0].write(name, name)?;
    }
    group.settle()?;
    group[0].ctl_ok(["ignore", "add", "--group", "/Private/", "*.key"])?;
    exchange(&mut group, 0, 1, "first")?;
    exchange(&mut group, 0, 2, "second")?;
    group[2].stop()?;
    group[0].ctl_ok(["ignore", "withdraw", "Private", "--yes"])?;
    ensure!(!group[1].path("Private/a").exists() && group[0].path("Private/sub/b").exists());
    wait_for(&mut group[1], "Private", false)?;

    group[1].write("plan.key", "ben's own")?;
    let withdrawn = group[0].ctl(["ignore", "withdraw", "plan.key", "--yes"])?;
    ensure!(
        withdrawn.code == Some(1) && withdrawn.stderr.contains("may remain on ben"),
        "{withdrawn:?}"
    );
    group[2].start()?;
    for name in ["Private", "plan.key"] {
        wait_for(&mut group[2], name, false)?;
    }
    group[1].restart()?;
    exchange(&mut group, 1, 0, "third")?;
    ensure!(fs::read(group[1].path("plan.key"))? == b"ben's own" && group[0].path("plan.key").exists());

    group[0].stop()?;
    group[2].stop()?;
    group[1].ctl_ok(["restore", "Private/sub/b"])?;
    ensure!(fs::read(group[1].path("Private/sub/b"))? == b"Private/sub/b");
    Ok(())
}

#[test]
fn a_removal_ends_the_devices_invites_and_shows_until_every_member_has_it() -> Result<()> {
    let mut group = Group::of(2)?;
    let ticket = group[0].ctl_ok(["invite", "create", "--uses", "5", "--role", "admin"])?;
    let (cleo, again) = (Device::started("cleo")?, Device::started("cleo")?);
    cleo.join(ticket.trim())?;
    cleo.ctl_ok(["wait", "--for", "in-sync"])?;
    let own_ticket = cleo.invite()?;
    let (unrelated, dora) = (group[0].invite()?, Device::started("dora")?);
    until("three invites", || {
        Ok(group[0].ctl_ok(["invite", "list"])?.matches("open").count() == 3)
    })?;
    group[1].stop()?;
    let removed = group[0].ctl_ok(["member", "remove", "cleo", "--yes"])?;
    ensure!(removed.matches("Revoked the invite").count() == 2, "{removed}");
    ensure!(again.ctl(["join", ticket.trim(), "--timeout", "5s"])?.code != Some(0));
    // The removed device may not know of its removal and accept its own invite, but no member counts that.
    let _either = again.ctl(["join", &own_ticket, "--timeout", "5s"])?;
    dora.join(&unrelated)?;
    let members = group[0].ctl_json(["member", "list", "--json"])?;
    ensure!(
        members["members"].as_array().map(Vec::len) == Some(4),
        "{members}"
    );
    group[0].restart()?;
    wait_warned(
        &mut group[0],
        "REMOVAL_UNCONFIRMED",
        "removal of cleo is not confirmed by ben.",
    )?;
    group[1].start()?;
    until("the confirmation", || {
        Ok(!group[0].status()?.0.to_string().contains("REMOVAL_UNCONFIRMED"))
    })
}

#[test]
fn a_refused_invite_keeps_its_role_and_lifetime() -> Result<()> {
    let anna = Device::started("anna")?;
    let page = Browser::open(&anna)?.send("/invite", "role=1&hours=1&address=no%3Aport")?;
    ensure!(
        page.contains(r#"value="1" checked"#) && page.contains(r#"value="1" selected"#),
        "{page}"
    );
    ensure!(!anna.ctl_ok(["invite", "list"])?.contains("open"));
    Ok(())
}

#[test]
fn merge_ancestors_stay_on_the_folders_disk() -> Result<()> {
    let mut group = Group::of(2)?;
    group[0].write("diary.md", "Dear diary\n")?;
    exchange(&mut group, 0, 1, "first")?;
    until("the ancestor", || {
        Ok(has_ancestor(&group[1], "Dear diary\n").unwrap_or(false))
    })?;
    ensure!(
        group
            .devices
            .iter()
            .all(|device| !device.state().join("texts").exists())
    );
    Ok(())
}
