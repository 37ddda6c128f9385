//! Lock settings, the download order, restores, and decisions on formerly ignored files.

use std::fs;
use std::os::unix::fs::PermissionsExt as _;

use anyhow::{Context as _, Result, ensure};
use p2p_sync_tests::harness::Group;

use super::Browser;
use crate::folders::until;
use crate::monitoring::wait_for;

#[test]
fn only_an_owner_requires_locks_and_only_in_a_directory_that_exists() -> Result<()> {
    let group = Group::of(2)?;
    group[0].write("plans/floor", "text")?;
    group.settle()?;
    let (anna, ben) = (Browser::open(&group[0])?, Browser::open(&group[1])?);
    for (browser, directory, refusal) in [
        (&anna, "Plans", "No such directory"),
        (&anna, "+", "Enter a directory"),
        (&ben, "plans", "the owner role is required"),
    ] {
        let page = browser.answer("/locks/policy", &format!("directory={directory}&policy=2"))?;
        ensure!(
            page.contains(refusal) && anna.get("/settings")?.contains("optional in the whole folder"),
            "{page}"
        );
    }
    let is_read_only = || Ok(group[1].path("plans/floor").metadata()?.permissions().readonly());
    for path in ["", "plans"] {
        anna.answer("/locks/policy", &format!("directory={path}/&policy=2"))?;
        until("a read-only file", is_read_only)?;
        anna.answer(&format!("/locks/policy?path={path}"), "policy=1")?;
        until("a writable file", || Ok(!is_read_only()?))?;
    }
    Ok(())
}

#[test]
fn an_owner_chooses_the_devices_that_grant_locks() -> Result<()> {
    let group = Group::of(2)?;
    group.settle()?;
    let browser = Browser::open(&group[0])?;
    for (fields, expected) in [
        ("device=anna&device=ben", "or five devices."),
        ("device=ben", "Locks are granted by ben."),
        ("device=ben&automatic=1", "(chosen automatically)"),
    ] {
        let page = browser.answer("/locks/voters", fields)? + &browser.get("/settings")?;
        ensure!(page.contains(expected), "{expected}: {page}");
    }
    Ok(())
}

#[test]
fn a_file_that_has_not_arrived_can_be_downloaded_first() -> Result<()> {
    let group = Group::of(2)?;
    let browser = Browser::open(&group[1])?;
    group[1].ctl_ok(["limit", "--download", "50kB/s"])?;
    let mut bytes = vec![0; 8 << 20];
    blake3::Hasher::new().finalize_xof().fill(&mut bytes);
    let complete = group[0].folder().with_extension("film");
    fs::write(&complete, bytes)?;
    fs::rename(complete, group[0].path("film"))?;
    wait_for(&["/fetch?path=film"], || browser.get("/files"))?;
    let page = browser.answer("/fetch?path=film", "")?;
    ensure!(page.contains("film is downloaded before"), "{page}");
    Ok(())
}

#[test]
fn sharing_all_formerly_ignored_files_covers_only_those_that_were_listed() -> Result<()> {
    let group = Group::of(2)?;
    group[0].ctl_ok(["ignore", "add", "--group", "*.raw", "diary"])?;
    group.settle()?;
    for name in ["a.raw", "b.raw", "diary"] {
        group[1].write(name, name)?;
    }
    group[1].ctl_ok(["wait", "--for", "in-sync"])?;
    group[0].ctl_ok(["ignore", "remove", "--group", "*.raw"])?;
    let browser = Browser::open(&group[1])?;
    let page = wait_for(&["Share all 2 items"], || browser.get("/questions"))?;
    let action = page
        .split('"')
        .find(|it| it.starts_with("/ignore/release?all="))
        .context("no link")?;
    ensure!(browser.get(action)?.contains("All members get a copy"));
    group[0].ctl_ok(["ignore", "remove", "--group", "diary"])?;
    wait_for(&["Share all 3 items"], || browser.get("/questions"))?;
    ensure!(browser.answer(action, "")?.contains("The list has changed"));
    browser.answer("/ignore/keep?path=diary", "")?;
    wait_for(&["Share all 2 items"], || browser.get("/questions"))?;
    browser.answer(action, "")?;
    until("the files", || {
        Ok(group[0].path("a.raw").exists() && group[0].path("b.raw").exists())
    })?;
    ensure!(!group[0].path("diary").exists());
    Ok(())
}

#[test]
fn a_restored_file_is_back_in_a_private_directory() -> Result<()> {
    let group = Group::of(2)?;
    group[0].write("home/private/tax/form", "text")?;
    fs::set_permissions(group[0].path("home/private"), fs::Permissions::from_mode(0o700))?;
    group.settle()?;
    fs::remove_dir_all(group[0].path("home"))?;
    group.settle()?;
    group[0].ctl_ok(["restore", "home/private/tax/form"])?;
    group.settle()?;
    ensure!(group[1].path("home/private").metadata()?.permissions().mode() & 0o777 == 0o700);
    Ok(())
}

#[test]
fn a_change_that_a_required_lock_would_keep_local_is_refused() -> Result<()> {
    let group = Group::of(2)?;
    group[0].ctl_ok(["ignore", "add", "--group", "*.iso"])?;
    group[0].write("plan", "text")?;
    group.settle()?;
    let browser = Browser::open(&group[0])?;
    browser.answer("/locks/policy", "directory=/&policy=2")?;
    for (action, fields) in [
        ("/ignore", "pattern=*.bank&group=1"),
        ("/restore?path=plan&at=2200-01-01", ""),
    ] {
        let page = browser.answer(action, fields)?;
        ensure!(page.contains("requires locks"), "{page}");
    }
    ensure!(!group[0].ctl_ok(["ignore", "list"])?.contains("*.bank"));
    group[0].ctl_ok(["lock", ".p2psyncignore"])?;
    browser.answer("/ignore", "pattern=*.bank&group=1")?;
    wait_for(&["*.bank"], || group[1].ctl_ok(["ignore", "list"]))?;
    group[0].ctl_ok(["policy", "set", "gone", "required"])?;
    wait_for(&["not found here"], || browser.get("/settings")).map(drop)
}
