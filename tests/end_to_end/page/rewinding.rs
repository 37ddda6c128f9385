//! A button does what its page showed, also if the page is stale or filtered.

use std::ffi::OsStr;
use std::fs;
use std::os::unix::ffi::OsStrExt as _;
use std::os::unix::fs::PermissionsExt as _;

use anyhow::{Context, Result, ensure};
use p2p_sync_tests::harness::{Device, Group};

use super::Browser;
use crate::conflicts::change_apart;
use crate::rewinding::{now, published, text};

/// Returns the address of the first link with a text.
fn link(page: &str, text: &str) -> Result<String> {
    let (before, _) = page
        .split_once(&format!("\">{text}</a>"))
        .with_context(|| format!("No {text} in {page}"))?;
    Ok(before
        .rsplit('"')
        .next()
        .unwrap_or_default()
        .replace("&amp;", "&"))
}

/// Returns the page to which a response redirects.
fn follow(browser: &Browser, response: &str) -> Result<String> {
    let location = response.lines().find_map(|line| line.strip_prefix("location: "));
    browser.get(location.with_context(|| response.to_owned())?)
}

#[test]
fn a_changed_field_leads_to_a_new_preview() -> Result<()> {
    let device = Device::started("anna")?;
    for name in ["a", "b"] {
        device.write(name, "good")?;
    }
    published(&device)?;
    let (browser, then) = (Browser::open(&device)?, now()?);
    for name in ["a", "b", "new"] {
        device.write(name, "bad")?;
    }
    let tree = published(&device)?;
    let preview = browser.get(&format!("/rewind?at={then}"))?;
    let at = preview
        .split("type=\"datetime-local\"")
        .nth(1)
        .and_then(|it| it.split("value=\"").nth(1)?.split('"').next());
    let fields = format!("at={}&keep_new=on&leave=b", at.context("No date")?);
    let again = follow(&browser, &browser.submit(&preview, "/rewind", &fields)?)?;
    ensure!(
        again.contains("Nothing was changed yet") && device.tree()? == tree,
        "{again}"
    );
    browser.submit(&again, "/rewind", &fields)?;
    ensure!([text(&device, "a")?, text(&device, "b")?, text(&device, "new")?] == ["good", "bad", "bad"]);
    published(&device)?;
    browser.wait_for("/log", "rewound the folder to 20").map(drop)
}

#[test]
fn another_devices_edit_after_the_preview_is_not_reverted() -> Result<()> {
    let group = Group::of(2)?;
    let mut then = String::new();
    for content in ["good", "bad"] {
        then = now()?;
        group[0].write("plan", content)?;
        group.settle()?;
    }
    let browser = Browser::open(&group[0])?;
    let preview = browser.get(&format!("/rewind?at={then}"))?;
    group[1].write("plan", "newer")?;
    group.settle()?;
    browser.submit(&preview, "/rewind", &format!("at={then}"))?;
    ensure!(text(&group[0], "plan")? == "newer");
    Ok(())
}

#[test]
fn the_undo_of_a_row_takes_back_what_the_row_shows() -> Result<()> {
    let device = Device::started("anna")?;
    for name in ["thesis/a", "thesis/b", "other/c"] {
        device.write(name, name)?;
    }
    published(&device)?;
    for name in ["thesis/a", "other/c"] {
        fs::remove_file(device.path(name))?;
    }
    device.write("thesis/b", "edited")?;
    published(&device)?;
    let browser = Browser::open(&device)?;
    let log = browser.get("/log?path=/thesis&kind=delete&device=Anna")?;
    ensure!(link(&log, "Rewind to here")?.contains("path=thesis"));
    browser.submit(&browser.get(&link(&log, "Undo")?)?, "/rewind", "")?;
    ensure!(text(&device, "thesis/a")? == "thesis/a" && text(&device, "thesis/b")? == "edited");
    ensure!(!device.path("other/c").exists());
    Ok(())
}

#[test]
fn a_stale_page_replaces_no_file_and_ends_no_lock() -> Result<()> {
    let device = Device::started("anna")?;
    device.write("plan", "old")?;
    published(&device)?;
    fs::remove_file(device.path("plan"))?;
    let browser = Browser::open(&device)?;
    let deleted = browser.wait_for("/deleted", "action=\"/restore")?;
    device.ctl_ok(["pause"])?;
    device.write("plan", "newer")?;
    browser.submit(&deleted, "/restore", "")?;
    device.ctl_ok(["resume"])?;
    published(&device)?;
    browser.submit(&deleted, "/restore", "")?;
    ensure!(text(&device, "plan")? == "newer");

    device.ctl_ok(["lock", "plan"])?;
    let locked = browser.wait_for("/file?path=plan", "action=\"/unlock")?;
    device.ctl_ok(["unlock", "plan"])?;
    device.ctl_ok(["lock", "plan", "--note", "again"])?;
    browser.submit(&locked, "/unlock", "")?;
    ensure!(device.ctl_ok(["locks"])?.contains("again"));
    Ok(())
}

#[test]
fn the_log_names_the_choice_in_a_conflict() -> Result<()> {
    let mut group = Group::of(2)?;
    change_apart(&mut group, &["plan.bin"], "\0anna", "\0ben")?;
    let conflict = group[0].ctl_json(["conflict", "show", "plan.bin", "--json"])?;
    group[0].ctl_ok([
        "conflict",
        "keep",
        conflict["versions"][1]["copy"]["path"]
            .as_str()
            .context("No copy")?,
    ])?;
    group.settle()?;
    let log = Browser::open(&group[0])?.get("/log")?;
    ensure!(
        log.contains("resolved a conflict in") && !log.contains(">changed <"),
        "{log}"
    );
    Ok(())
}

#[test]
fn a_stale_preview_of_a_restore_leads_to_a_new_one() -> Result<()> {
    let group = Group::of(2)?;
    for name in ["deleted", "edited"] {
        group[0].write(name, "old")?;
    }
    group.settle()?;
    let (browser, then) = (Browser::open(&group[0])?, now()?);
    fs::remove_file(group[0].path("deleted"))?;
    group.settle()?;
    let preview = browser.get(&format!("/restore?at={then}"))?;
    group[1].write("edited", "newer")?;
    let tree = group.settle()?;
    let again = follow(&browser, &browser.submit(&preview, "/restore", "")?)?;
    ensure!(
        again.contains("1 file is reverted") && group[0].tree()? == tree,
        "{again}"
    );
    browser.submit(&again, "/restore", "")?;
    ensure!(text(&group[0], "deleted")? == "old" && text(&group[0], "edited")? == "old");
    Ok(())
}

#[test]
fn the_log_shows_a_new_mode_of_a_directory() -> Result<()> {
    let device = Device::started("anna")?;
    device.write("private/file", "file")?;
    published(&device)?;
    fs::set_permissions(device.path("private"), fs::Permissions::from_mode(0o777))?;
    published(&device)?;
    let log = Browser::open(&device)?.get("/log")?;
    ensure!(log.contains("permissions of"), "{log}");
    Ok(())
}

#[test]
fn a_rewind_stays_in_a_directory_whose_name_is_not_utf_8() -> Result<()> {
    let device = Device::started("anna")?;
    let dir = device.folder().join(OsStr::from_bytes(b"d\xff"));
    fs::create_dir(&dir)?;
    published(&device)?;
    let (browser, then) = (Browser::open(&device)?, now()?);
    fs::write(dir.join("inside"), "new")?;
    device.write("outside", "new")?;
    published(&device)?;
    let form = browser.get("/rewind?path=d%FF")?;
    let field = super::field(&form, "dir")?.replace('%', "%25");
    browser.submit(
        &browser.get(&format!("/rewind?dir={field}&at={then}"))?,
        "/rewind",
        &format!("at={then}"),
    )?;
    ensure!(!dir.join("inside").exists() && device.path("outside").exists());
    Ok(())
}
