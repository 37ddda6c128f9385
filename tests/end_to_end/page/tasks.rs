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
    let page = wait_for(&["Share all 2 items"], || browser.activity())?;
    let action = page
        .split('"')
        .find(|it| it.starts_with("/ignore/release?all="))
        .context("no link")?;
    ensure!(browser.get(action)?.contains("All members get a copy"));
    group[0].ctl_ok(["ignore", "remove", "--group", "diary"])?;
    wait_for(&["Share all 3 items"], || browser.activity())?;
    ensure!(browser.answer(action, "")?.contains("The list has changed"));
    browser.answer("/ignore/keep?path=diary", "")?;
    wait_for(&["Share all 2 items"], || browser.activity())?;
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
fn required_locks_refuse_only_the_changes_that_would_stay_local() -> Result<()> {
    let group = Group::of(2)?;
    let (anna, ben) = (&group[0], &group[1]);
    for name in ["plan", "same", "deleted"] {
        anna.write(name, name)?;
    }
    group.settle()?;
    let then = crate::history::between()?;
    anna.write("plan", "second")?;
    fs::remove_file(anna.path("deleted"))?;
    until("the changes", || {
        Ok(!ben.path("deleted").exists() && fs::read(ben.path("plan"))? == b"second")
    })?;
    group.settle()?;
    // The automatic lock of the last save would satisfy the policy.
    until("the end of the locks", || {
        Ok(!p2p_sync_tests::harness::has_locks(anna))
    })?;
    let browser = Browser::open(anna)?;
    browser.answer("/locks/policy", "directory=/&policy=2")?;
    until("a read-only file", || {
        Ok(anna.path("same").metadata()?.permissions().readonly())
    })?;
    browser.wait_for("/restore?path=&at=2200-01-01", "Nothing to restore")?;

    let restore = ["restore", ".", "--before", &then];
    let refused = anna.ctl(restore)?;
    ensure!(
        refused.code != Some(0) && format!("{refused:?}").contains("requires a lock"),
        "{refused:?}"
    );
    ensure!(fs::read(anna.path("plan"))? == b"second");
    browser.send("/mkdir?path=", "name=new")?;
    until("the new entries", || {
        Ok(ben.path("deleted").exists() && ben.path("new").exists())
    })?;
    anna.ctl_ok(["lock", "plan"])?;
    anna.ctl_ok(restore)?;
    until("the restored file", || Ok(fs::read(ben.path("plan"))? == b"plan"))?;
    anna.ctl_ok(["policy", "set", "gone", "required"])?;
    wait_for(&["not found here"], || browser.get("/settings")).map(drop)
}

#[test]
fn a_rule_for_all_devices_reaches_them_or_is_refused() -> Result<()> {
    let group = Group::of(2)?;
    let (anna, ben) = (&group[0], &group[1]);
    anna.ctl_ok(["ignore", "add", "--group", "*.iso"])?;
    group.settle()?;
    let browser = Browser::open(ben)?;
    let expect_refusal = |why: &str| {
        let page = browser.send("/ignore", "pattern=*.tax&group=1")?;
        ensure!(page.contains(why) && page.contains(r#"value="*.tax""#), "{page}");
        ensure!(!ben.ctl_ok(["ignore", "list"])?.contains("*.tax"));
        Ok(())
    };
    anna.ctl_ok(["lock", ".p2psyncignore", "--note", "tidying"])?;
    wait_for(&["tidying"], || ben.ctl_ok(["locks"]))?;
    expect_refusal("locked by")?;
    anna.ctl_ok(["unlock", ".p2psyncignore"])?;

    Browser::open(anna)?.answer("/locks/policy", "directory=/&policy=2")?;
    wait_for(&["required"], || ben.ctl_ok(["policy", "list"]))?;
    browser.answer("/ignore", "pattern=*.bank&group=1")?;
    wait_for(&["*.bank"], || anna.ctl_ok(["ignore", "list"]))?;
    ben.ctl_ok(["pause"])?;
    expect_refusal("Resume it first")?;
    ensure!(!ben.ctl_ok(["locks"])?.contains(".p2psyncignore"));
    ben.ctl_ok(["resume"])?;

    anna.ctl_ok(["member", "role", &ben.name, "editor", "--scope", "docs"])?;
    wait_for(&["docs"], || ben.ctl_ok(["member", "list"]))?;
    expect_refusal("cannot change the rules of all devices")
}

#[test]
fn undoing_a_merge_needs_a_required_lock() -> Result<()> {
    let group = crate::merges::merged()?;
    let (anna, ben) = (&group[0], &group[1]);
    let merged = fs::read(anna.path("plan.txt"))?;
    until("the end of the locks", || {
        Ok(!p2p_sync_tests::harness::has_locks(anna))
    })?;
    let browser = Browser::open(anna)?;
    browser.answer("/locks/policy", "directory=/&policy=2")?;
    browser.wait_for("/files", "Locks are required here")?;
    let page = browser.answer("/unmerge?path=plan.txt", "")?;
    ensure!(
        page.contains("requires a lock") && fs::read(anna.path("plan.txt"))? == merged,
        "{page}"
    );
    anna.ctl_ok(["lock", "plan.txt"])?;
    let page = browser.answer("/unmerge?path=plan.txt", "")?;
    until(&page, || Ok(fs::read(ben.path("plan.txt"))? != merged))
}
