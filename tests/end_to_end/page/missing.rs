//! The ways back from a folder whose directory is gone.

use std::fs;
use std::path::Path;

use anyhow::{Result, ensure};
use p2p_sync_tests::harness::{Device, Group};

use super::Browser;
use super::restarting::RESTART;
use crate::monitoring::wait_for;

const AGAIN: &str = "/download-again";

fn holds(path: &Path, text: &str) -> Result<()> {
    wait_for(&[text], || Ok(fs::read_to_string(path).unwrap_or_default())).map(drop)
}

/// Returns a browser that shows that the device's folder is gone.
fn trash(device: &Device) -> Result<Browser> {
    fs::rename(device.folder(), device.folder().with_file_name("trash"))?;
    let browser = Browser::open(device)?;
    wait_for(&["was moved or deleted", "Download again"], || browser.get("/"))?;
    Ok(browser)
}

#[test]
fn a_deleted_folder_is_downloaded_again_and_nothing_is_deleted_elsewhere() -> Result<()> {
    let group = Group::of(2)?;
    let (anna, ben) = (&group[0], &group[1]);
    anna.write("notes/plan.txt", "by anna")?;
    ben.write("list.txt", "by ben")?;
    let before = group.settle()?;
    let mut browser = Browser::open(ben)?;
    ensure!(browser.send(AGAIN, "")?.contains("it is not missing"));
    for (name, restarts) in [("first", false), ("second", true)] {
        // The user's trash.
        fs::rename(ben.folder(), ben.folder().with_file_name(name))?;
        if restarts {
            browser.send(RESTART, "")?;
            browser = browser.follow()?;
        }
        wait_for(&["download it again"], || browser.get("/move"))?;
        fs::create_dir(ben.folder())?;
        fs::write(ben.path("private"), "")?;
        wait_for(&["First move private"], || browser.send(AGAIN, ""))?;
        fs::remove_dir_all(ben.folder())?;
        if restarts {
            fs::create_dir_all(ben.path(".p2p-sync/tmp"))?;
        }
        browser.answer(AGAIN, "")?;
        ensure!(group.settle()? == before, "{name}");
    }
    ensure!(!anna.ctl_ok(["log"])?.contains("deleted"));
    Ok(())
}

#[test]
fn unsent_changes_of_a_deleted_folder_are_cancelled_and_shared_if_it_turns_up() -> Result<()> {
    let group = Group::of(2)?;
    let (anna, ben) = (&group[0], &group[1]);
    anna.write("plan", "first")?;
    anna.write("report", "draft")?;
    let before = group.settle()?;
    ben.ctl_ok(["pause"])?;
    anna.write("plan", "second")?;
    fs::remove_file(anna.path("report"))?;
    anna.write("unsent", "new")?;
    anna.ctl_ok(["wait", "--for", "in-sync"])?;
    let browser = trash(anna)?;
    browser.answer(AGAIN, "")?;
    ben.ctl_ok(["resume"])?;
    wait_for(&["lost its unsent changes to 2 files"], || browser.get("/"))?;
    holds(&ben.path("report"), "draft")?;
    ensure!(group.settle()? == before);
    let lost = [
        "because it lost unsent changes",
        "lost <a",
        "no device has a copy",
    ];
    wait_for(&lost, || browser.get("/log"))?;
    wait_for(&["Lost", "No device has it any more"], || {
        browser.get("/file?path=plan")
    })?;

    let original = anna.folder().with_file_name("trash");
    fs::remove_dir_all(anna.folder())?;
    fs::rename(original, anna.folder())?;
    let path = format!("path={}", anna.folder().display());
    wait_for(&["Compare and use it"], || browser.send("/move", &path))?;
    browser.answer("/move", &format!("{path}&anyway=1"))?;
    holds(&ben.path("unsent"), "new")?;
    group.settle()?;
    let texts = fs::read_dir(ben.folder())?.filter_map(|entry| fs::read_to_string(entry.ok()?.path()).ok());
    ensure!(texts.collect::<Vec<_>>().contains(&"second".to_owned()));
    Ok(())
}

#[test]
fn a_copy_is_used_only_after_a_question_and_another_folder_never() -> Result<()> {
    let group = Group::of(2)?;
    let (anna, ben) = (&group[0], &group[1]);
    for (name, text) in [("same", "same"), ("edited", "old"), ("absent", "absent")] {
        anna.write(name, text)?;
    }
    group.settle()?;
    ben.write("edited", "newer")?;
    group.settle()?;
    let [copy, other] = ["copy", "other"].map(|name| anna.folder().with_file_name(name));
    fs::create_dir(&copy)?;
    for (name, text) in [("same", "same"), ("edited", "old"), ("extra", "extra")] {
        fs::write(copy.join(name), text)?;
    }
    let [to_copy, to_other] = [&copy, &other].map(|path| format!("path={}", path.display()));
    let refusal = Browser::open(anna)?.send("/move", &format!("{to_copy}&anyway=1"))?;
    ensure!(refusal.contains("it is not missing"), "{refusal}");

    let browser = trash(anna)?;
    anna.ctl_ok(["folder", "add", &other.display().to_string()])?;
    fs::write(other.join("private"), "private")?;
    anna.ctl_ok(["folder", "remove", "other"])?;
    for fields in [to_other.clone(), format!("{to_other}&anyway=1")] {
        let refusal = browser.send("/move", &fields)?;
        ensure!(refusal.contains("belongs to another synced folder"), "{refusal}");
    }
    let question = browser.send("/move", &to_copy)?;
    ensure!(
        question.contains("It contains edited, extra and same."),
        "{question}"
    );
    ensure!(!copy.join(".p2p-sync").exists());

    browser.answer("/move", &format!("{to_copy}&anyway=1"))?;
    holds(&ben.path("extra"), "extra")?;
    holds(&copy.join("absent"), "absent")?;
    holds(&copy.join("edited"), "newer")?;
    ensure!(fs::read_to_string(ben.path("edited"))? == "newer" && !ben.path("private").exists());
    ensure!(!ben.ctl_ok(["log"])?.contains("deleted"));
    Ok(())
}

#[test]
fn adding_a_removed_folder_whose_directory_is_gone_asks_what_to_do() -> Result<()> {
    for choice in ["download", "compare", "new"] {
        let group = Group::of(2)?;
        let (anna, ben) = (&group[0], &group[1]);
        anna.write("plan", "text")?;
        group.settle()?;
        let browser = trash(anna)?;
        ensure!(browser.get("/remove")?.contains("the only owner"));
        browser.answer("/remove", "")?;
        // A label used to skip the check for a missing folder.
        let fields = format!("path={}&name=again", anna.folder().display());
        let question = browser.send("/add", &format!("{fields}&mode=1"))?;
        ensure!(question.contains("was synced with <strong>ben<"), "{question}");
        ensure!(!anna.folder().exists());
        let refusal = browser.send("/add", &format!("{fields}&mode=2&missing=download"))?;
        ensure!(refusal.contains("it is send-only"), "{refusal}");
        fs::create_dir(anna.folder())?;
        anna.write("private", "mine")?;
        let refusal = browser.send("/add", &format!("{fields}&mode=1&missing=download"))?;
        ensure!(refusal.contains("First move private"), "{refusal}");
        let question = browser.send("/add", &format!("{fields}&mode=1"))?;
        ensure!(question.contains("It now contains private."), "{question}");
        if choice != "compare" {
            fs::remove_dir_all(anna.folder())?;
        }

        browser.answer("/add", &format!("{fields}&mode=1&missing={choice}"))?;
        match choice {
            "new" => drop(wait_for(&["Not shared yet"], || browser.get("/folder/again/"))?),
            "compare" => holds(&ben.path("private"), "mine")?,
            _ => {}
        }
        if choice != "new" {
            holds(&anna.path("plan"), "text")?;
            let original = anna.folder().with_file_name("trash");
            let refusal = browser.send("/add", &format!("path={}&mode=1", original.display()))?;
            ensure!(refusal.contains("is another copy of again"), "{refusal}");
        }
        ensure!(ben.path("plan").exists() && ben.path("private").exists() == (choice == "compare"));
    }
    Ok(())
}

#[test]
fn files_that_were_deleted_before_their_folder_are_restored_together() -> Result<()> {
    let group = Group::of(2)?;
    let anna = &group[0];
    let names = ["a", "b", "c"];
    names.iter().try_for_each(|name| anna.write(name, name))?;
    let before = group.settle()?;
    names
        .iter()
        .try_for_each(|name| fs::remove_file(anna.path(name)))?;
    group.settle()?;
    let browser = trash(anna)?;
    ensure!(browser.get(AGAIN)?.contains("stay deleted"));
    browser.answer(AGAIN, "")?;
    group.settle()?;
    let page = wait_for(&["Undo the last deletions"], || browser.get("/deleted"))?;
    let link = |page: &str| {
        page.split('"')
            .find(|it| it.contains("/rewind?"))
            .unwrap_or_default()
            .replace("&amp;", "&")
    };
    let preview = wait_for(&["3 to restore"], || browser.get(&link(&page)))?;
    browser.answer(&link(&preview), "")?;
    ensure!(group.settle()?.items.keys().eq(before.items.keys()));
    Ok(())
}

#[test]
fn a_new_device_name_reaches_a_folder_that_was_missing() -> Result<()> {
    let mut anna = Device::started("anna")?;
    let [work, away] = ["work", "away"].map(|name| anna.folder().with_file_name(name));
    anna.ctl_ok(["folder", "add", &work.display().to_string()])?;
    fs::write(work.join("plan"), "text")?;
    let status = |anna: &Device| Ok(anna.ctl(["--folder", "work", "status"])?.stdout);
    anna.ctl_ok(["--folder", "work", "device", "rename", "old"])?;
    wait_for(&["1 item"], || status(&anna))?;
    anna.stop()?;
    fs::rename(&work, &away)?;
    anna.start()?;
    let browser = Browser::open(&anna)?;
    wait_for(&["was moved or deleted"], || browser.get("/"))?;
    let page = browser.answer("/this-device", "daemon.name=desk")?;
    ensure!(page.contains("now called desk, except in work."), "{page}");
    fs::rename(&away, &work)?;
    wait_for(&["it differs in work"], || browser.get("/this-device"))?;
    browser.answer(
        "/this-device",
        "daemon.name=desk&was.daemon.name=desk&name-everywhere=1",
    )?;
    wait_for(&["desk"], || status(&anna)).map(drop)
}
