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
    let page = wait_for(&["Ask anna or an admin"], || browser.activity())?;
    ensure!(!page.contains("New lock"), "{page}");
    let page = browser.send("/ignore", "pattern=*.key&group=1")?;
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

#[test]
fn the_main_views_use_no_internal_terms() -> Result<()> {
    let mut group = Group::of(2)?;
    group[0].write("plan", "text")?;
    group.settle()?;
    let browser = Browser::open(&group[1])?;
    let check = || -> Result<()> {
        for view in [
            "/folders",
            "/",
            "/files",
            "/members",
            "/locks/new",
            "/log",
            "/health",
            "/settings",
        ] {
            let page = browser.get(view)?;
            for term in [
                "voter",
                "ledger",
                "the group",
                "daemon",
                "syncctl",
                "bookkeeping",
                "publish",
            ] {
                let mut texts = page.split('<').filter_map(|tag| Some(tag.split_once('>')?.1));
                let found = texts.find(|text| text.contains(term));
                ensure!(found.is_none(), "{view}: {found:?}");
            }
        }
        Ok(())
    };
    check()?;
    group[0].stop()?;
    wait_for(&["Offline since"], || browser.get("/"))?;
    check()
}

#[test]
fn a_file_that_is_no_longer_ignored_is_pending() -> Result<()> {
    let group = Group::of(2)?;
    group[0].ctl_ok(["ignore", "add", "--group", "diary"])?;
    group.settle()?;
    group[1].write("diary", "secret")?;
    group[1].ctl_ok(["wait", "--for", "in-sync"])?;
    group[0].ctl_ok(["ignore", "remove", "--group", "diary"])?;
    let browser = Browser::open(&group[1])?;
    wait_for(&["Share diary"], || browser.activity())?;
    wait_for(&["1 item may be private"], || browser.get("/folders"))?;
    browser.answer("/ignore/keep?path=diary", "")?;
    crate::folders::until("the question to go", || {
        Ok(!browser.activity()?.contains("Share diary"))
    })?;
    ensure!(!group[0].path("diary").exists());
    Ok(())
}

#[test]
fn the_log_does_not_call_an_undeleted_file_changed() -> Result<()> {
    let group = Group::of(2)?;
    group[0].write("plan", "text")?;
    group.settle()?;
    std::fs::remove_file(group[0].path("plan"))?;
    group.settle()?;
    group[1].ctl_ok(["restore", "plan"])?;
    group.settle()?;
    let page = Browser::open(&group[1])?.get("/log?path=PLA")?;
    ensure!(
        page.matches("added <a").count() == 1 && page.contains("restored <a") && !page.contains("changed <a"),
        "{page}"
    );
    Ok(())
}

#[test]
fn other_devices_show_a_problem_until_a_restore_is_finished() -> Result<()> {
    let group = Group::of(2)?;
    let journal = group[0].path(".p2p-sync/journal");
    let backup = std::fs::read(&journal)?;
    group[1].write("plan", "text")?;
    group.settle()?;
    std::fs::write(journal, backup)?;
    group[0].write("plan", "older")?;
    let (anna, ben) = (Browser::open(&group[0])?, Browser::open(&group[1])?);
    wait_for(&["Needs attention on anna"], || ben.get("/"))?;
    wait_for(&["needs attention on anna"], || group[1].ctl_ok(["status"]))?;
    wait_for(&["Finish restore", "shown while sync is running"], || {
        anna.get("/folders")
    })?;
    std::fs::remove_file(group[0].path("plan"))?;
    let page = anna.answer("/move", &format!("path={}", group[0].folder().display()))?;
    ensure!(page.contains("Newer and missing files come back"), "{page}");
    wait_for(&["Everything is up to date"], || anna.get("/folders"))
        .map_err(|error| error.context("on anna"))?;
    wait_for(&["Everything is up to date"], || ben.get("/folders")).map(drop)
}

#[test]
fn the_log_names_a_restore_and_shows_a_move_once() -> Result<()> {
    let anna = Device::started("anna")?;
    let browser = Browser::open(&anna)?;
    let log = |path: &str, text: &str| browser.wait_for(&format!("/log?path={path}"), text);
    anna.write("plan", "one")?;
    log("plan", "3 B")?;
    anna.write("plan", "second")?;
    let page = log("plan", "6 B")?;
    ensure!(!page.contains("restored"), "{page}");
    anna.write("plan", "one")?;
    wait_for(&["restored "], || browser.get("/log?path=plan"))?;

    anna.write("draft", "text")?;
    log("draft", "4 B")?;
    std::fs::rename(anna.path("draft"), anna.path("final"))?;
    let page = browser.wait_for("/log?kind=move", "moved draft to ")?;
    ensure!(!page.contains("by moving it"), "{page}");
    Ok(())
}
