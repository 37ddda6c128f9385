//! Administration in the web UI: previews change nothing, and a stale form does not act on what it never showed.

use std::fs;

use anyhow::{Result, ensure};
use p2p_sync_tests::harness::{Device, Group};

use super::Browser;
use super::folders::between;
use crate::folders::{arrives, dir, names, share, text, until};

/// Returns the target of the first link that starts with `start`.
fn link(page: &str, start: &str) -> Result<String> {
    let rest = between(page, &format!("href=\"{start}"), "\"")?;
    Ok(format!("{start}{}", rest.replace("&amp;", "&")))
}

#[test]
fn a_stale_form_does_not_break_a_later_lock() -> Result<()> {
    let group = Group::of(2)?;
    group[0].write("plan.txt", "plan")?;
    group.settle()?;
    let browser = Browser::open(&group[0])?;
    let lock = |note: &str| {
        group[1].ctl_ok(["lock", "plan.txt", "--note", note])?;
        browser.get(&link(&browser.wait_for("/", note)?, "/locks/break")?)
    };
    let stale = lock("walls")?;
    group[1].ctl_ok(["unlock", "plan.txt"])?;
    let current = lock("doors")?;

    browser.submit(&stale, "/locks/break", "")?;
    let page = browser.activity()?;
    ensure!(page.contains("already ended") && page.contains("doors"), "{page}");
    browser.submit(&current, "/locks/break", "")?;
    browser.wait_for("/", "Nothing is locked")?;
    Ok(())
}

#[test]
fn an_override_undoes_only_what_its_preview_showed() -> Result<()> {
    let (anna, ben) = (Device::started("anna")?, Device::started("ben")?);
    let work = dir(&anna, "work");
    anna.ctl_ok(["folder", "add", text(&work), "--mode", "send-only"])?;
    let ticket = anna.ctl_ok(["--folder", "work", "invite", "create", "--role", "editor"])?;
    let (annas, bens) = (Browser::open(&anna)?, Browser::open(&ben)?);
    let fields = format!(
        "ticket={}&path={}&mode=1",
        ticket.trim(),
        text(&dir(&ben, "work"))
    );
    bens.submit(&bens.get("/join")?, "/join", &fields)?;
    arrives(&anna, &ben, "work", "first")?;

    let action = "/folder/work/override";
    let [seen, unseen] = ["seen.txt", "later.txt"].map(|name| dir(&ben, "work").join(name));
    fs::write(&seen, "one")?;
    let stale = annas.wait_for(action, "seen.txt")?;
    fs::write(&unseen, "two")?;
    let current = annas.wait_for(action, "later.txt")?;
    annas.submit(&stale, action, "")?;
    let page = annas.get(action)?;
    ensure!(
        page.contains("nothing was overridden") && page.contains("seen.txt"),
        "{page}"
    );
    annas.submit(&current, action, "")?;
    until("the override", || Ok(!seen.exists() && !unseen.exists()))
}

#[test]
fn old_versions_are_deleted_only_after_the_preview_is_confirmed() -> Result<()> {
    let group = Group::of(2)?;
    for content in ["one", "two"] {
        group[1].write("plan.txt", content)?;
        group.settle()?;
    }
    let browser = Browser::open(&group[0])?;
    let all = "/prune?all=1&days=0";
    browser.wait_for(all, "permanently deletes")?;
    ensure!(browser.get("/prune?all=1&days=7")?.contains("nothing to delete"));
    let preview = browser.get(all)?;
    ensure!(preview.contains("1 old version "), "{preview}");
    browser.submit(&preview, "/prune", "")?;
    let page = browser.get(all)?;
    ensure!(
        page.contains("Deleted 1 old version ") && page.contains("nothing to delete"),
        "{page}"
    );
    Ok(())
}

#[test]
fn a_refused_join_leaves_no_folder_and_a_failed_folder_can_be_located() -> Result<()> {
    let (mut anna, ben) = (Device::started("anna")?, Device::started("ben")?);
    let browser = Browser::open(&anna)?;
    let (work, moved) = (dir(&anna, "work"), dir(&anna, "moved"));
    let path = format!("path={}", text(&work));
    let refused = browser.submit(&browser.get("/join")?, "/join", &format!("ticket=%3Cb%3E&{path}"))?;
    ensure!(
        refused.contains(r#"role="alert""#) && !refused.contains("<b>"),
        "{refused}"
    );
    ensure!(names(&anna)? == ["folder"] && !work.exists());

    browser.submit(&browser.get("/add")?, "/add", &path)?;
    share(&anna, &ben, "work")?;
    anna.stop()?;
    fs::rename(&work, &moved)?;
    anna.start()?;
    let browser = Browser::open(&anna)?;
    let page = browser.wait_for("/folder/work/", "Locate folder")?;
    let form = browser.get(&link(&page, "/folder/work/move")?)?;
    browser.submit(&form, "/folder/work/move", &format!("path={}", text(&moved)))?;
    fs::write(moved.join("found.txt"), "found")?;
    until("the file", || Ok(dir(&ben, "work").join("found.txt").exists()))
}

#[test]
fn a_folder_that_vanishes_is_one_problem_and_a_restored_copy_can_be_located() -> Result<()> {
    let (anna, ben) = (Device::started("anna")?, Device::started("ben")?);
    let (work, backup) = (dir(&anna, "work"), dir(&anna, "backup"));
    anna.ctl_ok(["folder", "add", text(&work)])?;
    share(&anna, &ben, "work")?;
    let browser = Browser::open(&anna)?;
    fs::rename(&work, &backup)?;
    for view in ["/folders", "/folder/work/"] {
        let page = browser.wait_for(view, "Locate folder")?;
        ensure!(
            !page.contains("syncctl")
                && !page.contains("os error")
                && page.matches("its disk is not connected").count() == 1,
            "{page}"
        );
    }
    let doctor = anna.ctl(["--folder", "work", "doctor", "--json"])?.stdout;
    ensure!(
        doctor.contains(r#""problems":1"#)
            && doctor.contains("DISK_UNAVAILABLE")
            && !doctor.contains("detected automatically"),
        "{doctor}"
    );
    Browser::open(&ben)?.wait_for("/folders", "Needs attention on anna")?;

    let copied = std::process::Command::new("cp")
        .arg("-a")
        .args([&backup, &work])
        .status()?;
    ensure!(copied.success());
    let form = browser.get("/folder/work/move")?;
    browser.submit(&form, "/folder/work/move", &format!("path={}", text(&work)))?;
    fs::write(work.join("found.txt"), "found")?;
    until("the file", || Ok(dir(&ben, "work").join("found.txt").exists()))
}

#[test]
fn a_copy_without_the_hidden_directory_is_accepted_but_other_files_are_not() -> Result<()> {
    let (anna, ben) = (Device::started("anna")?, Device::started("ben")?);
    let (work, backup, bens) = (dir(&anna, "work"), dir(&anna, "backup"), dir(&ben, "work"));
    anna.ctl_ok(["folder", "add", text(&work)])?;
    share(&anna, &ben, "work")?;
    anna.ctl_ok(["--folder", "work", "ignore", "add", "secret"])?;
    for name in ["a", "b", "lost"] {
        fs::write(work.join(name), name)?;
        until(name, || Ok(bens.join(name).exists()))?;
    }
    fs::rename(&work, &backup)?;
    fs::create_dir(&work)?;
    fs::write(work.join("secret"), "secret")?;
    let browser = Browser::open(&anna)?;
    browser.wait_for("/folder/work/", "another directory is in its place")?;
    let refusal = anna.ctl(["folder", "move", "work", text(&work)])?.stderr;
    ensure!(
        refusal.contains("is not recognized as work") && !work.join(".p2p-sync").exists(),
        "{refusal}"
    );

    for name in ["a", "b"] {
        fs::rename(backup.join(name), work.join(name))?;
    }
    anna.ctl_ok(["folder", "move", "work", text(&work)])?;
    fs::write(work.join("zzz"), "new")?;
    until("both files", || {
        Ok(work.join("lost").exists() && bens.join("zzz").exists())
    })?;
    ensure!(bens.join("lost").exists() && !bens.join("secret").exists());
    Ok(())
}
