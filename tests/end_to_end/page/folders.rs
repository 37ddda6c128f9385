//! One web UI for all folders of a daemon.

use std::fs;

use anyhow::{Context, Result, ensure};
use p2p_sync_tests::harness::{Device, PATIENCE, wait_until};

use super::Browser;
use crate::folders::{add, arrives, dir, names, share, status, text, until};

pub(super) fn between<'a>(page: &'a str, start: &str, end: &str) -> Result<&'a str> {
    let (_, rest) = page
        .split_once(start)
        .with_context(|| format!("No {start} in {page}"))?;
    Ok(rest.split(end).next().unwrap_or_default())
}

fn location(response: &str) -> Result<&str> {
    between(response, "\r\nlocation: ", "\r\n")
}

impl Browser {
    /// Follows another link of `syncctl open` in this browser, and returns the path that it leads to.
    fn reopen(&self, device: &Device, selection: &[&str]) -> Result<String> {
        let url = device.ctl_ok(selection.iter().chain(&["open", "--print"]).copied())?;
        let path = url.trim().strip_prefix(&format!("http://{}", self.host));
        let response = self.get(path.with_context(|| format!("A second listener: {url}"))?)?;
        ensure!(response.contains(&self.cookie), "A second session: {response}");
        Ok(location(&response)?.to_owned())
    }

    pub(crate) fn wait_for(&self, path: &str, part: &str) -> Result<String> {
        wait_until(part, PATIENCE, || {
            let page = self.get(path)?;
            Ok(if page.contains(part) { Ok(page) } else { Err(page) })
        })
    }

    /// Submits the form on `page` whose action starts with `action`, with its hidden fields.
    pub(super) fn submit(&self, page: &str, action: &str, fields: &str) -> Result<String> {
        let form = between(page, &format!(r#"method="post" action="{action}"#), "</form>")?;
        let rest = form.split('"').next().unwrap_or_default().replace("&amp;", "&");
        let mut body = vec![fields.to_owned()];
        for field in form.split(r#"type="hidden" name=""#).skip(1) {
            let name = field.split('"').next().unwrap_or_default();
            body.push(format!("{name}={}", between(field, r#"value=""#, "\"")?));
        }
        self.request("POST", &format!("{action}{rest}"), &body.join("&"))
    }
}

fn is_paused(device: &Device, name: &str) -> Result<bool> {
    Ok(status(device, name)?["folder"]["state"] == "paused")
}

#[test]
fn one_session_serves_all_folders_and_each_page_stays_in_its_folder() -> Result<()> {
    let anna = Device::started("anna")?;
    anna.write("first.txt", "first")?;
    let mut browser = Browser::open(&anna)?;
    ensure!(browser.reopen(&anna, &["--folder", "folder"])? == "/");
    let single = browser.wait_for("/", r#"action="/pause""#)?;
    ensure!(!single.contains("=\"/folder"), "{single}");

    let work = dir(&anna, "<b>work");
    fs::create_dir_all(work.join("sub"))?;
    fs::write(work.join("sub/plan.txt"), "plan")?;
    anna.ctl_ok([
        "folder",
        "add",
        text(&work),
        "--name",
        "work",
        "--mode",
        "send-only",
    ])?;
    anna.ctl_ok(["--folder", "work", "wait", "--for", "in-sync"])?;
    ensure!(browser.reopen(&anna, &[])? == "/");
    for selection in [["--folder", "work"], ["--sync-dir", text(&work)]] {
        ensure!(browser.reopen(&anna, &selection)? == "/folder/work/");
    }
    let overview = browser.wait_for("/", r#"action="/folder/work/pause""#)?;
    for part in [
        "2 folders",
        "&lt;b&gt;work",
        "Send only",
        r#"href="/folder/folder/""#,
    ] {
        ensure!(
            overview.contains(part) && !overview.contains("<b>"),
            "{part}: {overview}"
        );
    }
    let layout = |page| between(page, "p2p-sync-layout: ", "\r\n");
    ensure!(
        layout(&single)? != layout(&overview)?,
        "Open pages would not reload"
    );
    ensure!(browser.get("/files")?.contains("first.txt"), "The default folder");

    for view in [
        "",
        "files",
        "files?path=sub",
        "file?path=sub/plan.txt",
        "locks/new",
        "members",
        "log",
    ] {
        let page = browser.wait_for(&format!("/folder/work/{view}"), "HTTP/1.1 200 ")?;
        let content = between(&page, "<nav", "</nav>")?.to_owned() + between(&page, "<main", "</main>")?;
        let inside = content.matches("=\"/folder/work/").count();
        ensure!(
            content.matches("=\"/").count() == inside && !page.contains("first.txt"),
            "{page}"
        );
        ensure!(page.contains(r#"href="/folder/folder/"#), "No switcher: {page}");
    }

    let paused = browser.submit(&overview, "/folder/work/pause", "")?;
    until("the pause", || is_paused(&anna, "work"))?;
    ensure!(location(&paused)? == "/folders" && !is_paused(&anna, "folder")?);
    let page = browser.wait_for("/folder/work/", "/folder/work/resume")?;
    ensure!(location(&browser.submit(&page, "/folder/work/resume", "")?)? == "/folder/work/");
    until("the end of the pause", || Ok(!is_paused(&anna, "work")?))?;
    for (action, paused) in [("/folders/pause", true), ("/folders/resume", false)] {
        browser.submit(&browser.wait_for("/folders", action)?, action, "")?;
        until(action, || {
            Ok([is_paused(&anna, "folder")?, is_paused(&anna, "work")?] == [paused; 2])
        })?;
    }
    let forged = browser.request("POST", "/folder/work/pause", "form=guessed")?;
    ensure!(forged.starts_with("HTTP/1.1 403 "), "{forged}");

    // `/pause` now belongs to another folder than when the form was shown.
    anna.ctl_ok(["folder", "remove", "folder"])?;
    let stale = browser.submit(&single, "/pause", "")?;
    ensure!(
        stale.starts_with("HTTP/1.1 409 ") && !is_paused(&anna, "work")?,
        "{stale}"
    );
    ensure!(browser.get("/folder/folder/")?.starts_with("HTTP/1.1 404 "));
    anna.ctl_ok(["folder", "remove", "work"])?;
    ensure!(browser.reopen(&anna, &[])? == "/" && browser.get("/")?.contains("0 folders"));

    browser.cookie.clear();
    for path in ["/folders", "/folders/now", "/folder/work/", "/folder/none/files"] {
        ensure!(browser.get(path)?.starts_with("HTTP/1.1 401 "), "{path}");
    }
    Ok(())
}

#[test]
fn a_folder_that_cannot_start_is_listed_first_and_returns_in_the_same_session() -> Result<()> {
    let (mut anna, ben) = (Device::started("anna")?, Device::started("ben")?);
    let (work, moved) = (add(&anna, "work")?, dir(&anna, "moved"));
    share(&anna, &ben, "work")?;
    arrives(&ben, &anna, "work", "first")?;
    anna.stop()?;
    fs::rename(&work, &moved)?;
    anna.start()?;
    let browser = Browser::open(&anna)?;
    let overview = browser.wait_for("/", "was moved or deleted")?;
    let attention = between(&overview, "Needs attention", "2 folders")?;
    ensure!(attention.contains(r#"href="/folder/work/move""#), "{overview}");
    let page = browser.wait_for("/folder/work/", "Sync stopped")?;
    ensure!(
        !page.contains("up to date") && !page.contains("not a member"),
        "{page}"
    );
    let shown = wait_until("the failure", PATIENCE, || {
        let shown = anna.ctl(["--folder", "work", "status"])?.stdout;
        Ok(if shown.contains("failed") {
            Ok(shown)
        } else {
            Err(shown)
        })
    })?;
    ensure!(
        !shown.contains("none yet") && !shown.contains("0 items"),
        "{shown}"
    );
    browser.wait_for("/folder/folder/", "Not shared yet")?;

    anna.ctl_ok(["folder", "move", "work", text(&moved)])?;
    browser.wait_for("/folder/work/files", "/folder/work/file?path=first")?;
    Ok(())
}

#[test]
fn offers_are_accepted_and_declined_in_the_browser() -> Result<()> {
    let (anna, nas) = (Device::started("anna")?, Device::started("nas")?);
    share(&anna, &nas, "folder")?;
    arrives(&anna, &nas, "folder", "first")?;
    for name in ["music", "photos"] {
        add(&anna, name)?;
        anna.ctl_ok(["folder", "share", name, "nas"])?;
    }
    let browser = Browser::open(&nas)?;
    ensure!(
        browser.get("/")?.contains(r#"href="/folders""#),
        "No way to the offers"
    );
    let overview = browser.wait_for("/folders", "<dt>Shared with</dt><dd>anna</dd>")?;
    browser.submit(&overview, "/folders/decline?offer=music", "")?;
    let offers = nas.ctl_json(["folder", "list", "--json"])?["offers"].to_string();
    ensure!(offers.contains("photos") && !offers.contains("music"), "{offers}");

    let from = between(&overview, "/folders/accept?offer=photos&amp;", "\"")?;
    let form = browser.get(&format!("/folders/accept?offer=photos&{from}"))?;
    let refused = browser.submit(&form, "/folders/accept", "path=photos")?;
    ensure!(
        refused.contains("not a full path") && names(&nas)? == ["folder"],
        "{refused}"
    );
    let fields = format!("path={}&mode=3", text(&dir(&nas, "photos")));
    let accepted = browser.submit(&refused, "/folders/accept", &fields)?;
    ensure!(location(&accepted)? == "/folder/photos/");
    arrives(&anna, &nas, "photos", "shared")?;
    until("the offer to go", || {
        Ok(!browser.get("/")?.contains("offers this"))
    })?;
    // The dashboard shows a folder's direction only once the folder has answered.
    browser.wait_for("/", "Receive only").map(drop)
}

#[test]
fn a_file_is_locked_and_unlocked_and_the_folder_rescanned_with_buttons() -> Result<()> {
    let anna = Device::started("anna")?;
    anna.write("plan.txt", "plan")?;
    let browser = Browser::open(&anna)?;
    let page = browser.wait_for("/", r#"action="/rescan""#)?;
    browser.submit(&page, "/rescan", "")?;
    ensure!(browser.get("/")?.contains("Rescan started."));
    anna.wait_in_sync()?;

    let page = browser.wait_for("/file?path=plan.txt", r#"action="/lock"#)?;
    browser.submit(&page, "/lock", "note=moving+walls")?;
    let page = browser.get("/file?path=plan.txt")?;
    ensure!(anna.ctl_ok(["locks"])?.contains("moving walls"), "{page}");
    browser.submit(&page, "/unlock", "")?;
    ensure!(!anna.ctl_ok(["locks"])?.contains("plan.txt"));
    Ok(())
}
