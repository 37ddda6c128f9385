//! The web UI offers only what can work, and explains refusals without the terminal's terms.

use anyhow::{Result, ensure};
use p2p_sync_tests::harness::{Device, Group};

use super::Browser;
use crate::monitoring::wait_for;

#[test]
fn refused_forms_name_no_flags_tickets_or_error_numbers() -> Result<()> {
    let (group, carl) = (Group::of(2)?, Device::started("carl")?);
    let (browser, folder) = (Browser::open(&group[0])?, group[0].folder());
    let [file, new] = ["file", "new"].map(|name| folder.with_file_name(name).display().to_string());
    std::fs::write(&file, "text")?;
    let invite = carl.invite()?;
    for (action, fields, refusal) in [
        ("/add", format!("path={file}"), "it is a file, not a directory<"),
        ("/add", format!("path={new}&name=folder"), "choose another label<"),
        (
            "/join",
            format!("path={new}&ticket=hello"),
            "This is not an invite",
        ),
        (
            "/join",
            format!("path={new}&ticket={}", &invite[..invite.len() - 8]),
            "The invite is incomplete",
        ),
        (
            "/join-here",
            format!("ticket={invite}"),
            "This directory is already shared",
        ),
    ] {
        let page = browser.send(action, &format!("{fields}&mode=1"))?;
        ensure!(page.contains(refusal), "{refusal}: {page}");
    }
    Ok(())
}

#[test]
fn a_viewer_is_offered_neither_locks_nor_rules_for_all_devices() -> Result<()> {
    let (anna, nas) = (Device::started("anna")?, Device::started("nas")?);
    anna.write("plan", "text")?;
    nas.join(anna.ctl_ok(["invite", "create", "--role", "viewer"])?.trim())?;
    anna.ctl_ok(["lock", "plan"])?;
    let browser = Browser::open(&nas)?;
    wait_for(&["Ask anna or an admin", "Only editors"], || {
        browser.get("/locks")
    })?;
    let page = browser.answer("/ignore", "pattern=*.key&group=1")?;
    ensure!(
        page.contains("cannot change the rules of all") && !nas.path(".p2psyncignore").exists(),
        "{page}"
    );
    let leaving = Browser::open(&anna)?.get("/leave-group")?;
    ensure!(
        leaving.contains(r#"<option value="">"#) && leaving.contains("nas (viewer"),
        "{leaving}"
    );
    Ok(())
}

#[test]
fn a_lock_is_taken_only_on_the_file_that_the_user_can_get() -> Result<()> {
    let group = Group::of(2)?;
    group[0].write("video/clip", "clip")?;
    group[0].write("plan", "plan")?;
    group.settle()?;
    group[1].ctl_ok(["exclude", "video"])?;
    let browser = Browser::open(&group[1])?;
    let page = browser.answer("/lock?path=video/clip", "download=")?;
    ensure!(
        page.contains("was not locked") && !page.contains("locked by this device"),
        "{page}"
    );
    let page = browser.answer("/locks", &format!("path={}", group[1].path("plan").display()))?;
    ensure!(page.contains("Locked plan."), "{page}");
    Ok(())
}

#[test]
fn the_history_names_a_former_member() -> Result<()> {
    let mut group = Group::of(2)?;
    group[1].write("plan", "text")?;
    group.settle()?;
    group[1].stop()?;
    group[0].ctl_ok(["member", "remove", &group[1].name, "--yes"])?;
    group[0].restart()?;
    let browser = Browser::open(&group[0])?;
    wait_for(&["revoked the access of ben", "<strong>ben<"], || {
        browser.get("/log")
    })?;
    wait_for(&[&format!("by {} (", group[1].name)], || {
        browser.get("/file?path=plan")
    })
    .map(drop)
}

#[test]
fn a_rule_says_how_many_files_it_matches() -> Result<()> {
    let anna = Device::started("anna")?;
    for file in ["Tax/a", "Tax/2025/b", "other"] {
        anna.write(file, "text")?;
    }
    anna.wait_in_sync()?;
    let browser = Browser::open(&anna)?;
    for (rule, notice) in [
        ("/tax/", "matches nothing here yet"),
        ("/Tax/", "which matches 2 files"),
    ] {
        let page = browser.answer("/ignore", &format!("pattern={rule}"))?;
        ensure!(page.contains(notice), "{page}");
    }
    let page = browser.get("/ignore/remove?pattern=/Tax/")?;
    ensure!(
        page.contains("2 files") && anna.ctl_ok(["ignore", "list"])?.contains("/Tax/"),
        "{page}"
    );
    Ok(())
}
