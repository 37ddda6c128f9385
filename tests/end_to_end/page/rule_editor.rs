//! The editor saves ignore rules as typed, and only as previewed.

use std::fs;

use anyhow::{Result, ensure};
use p2p_sync_tests::harness::{Device, Group};

use super::Browser;
use crate::monitoring::wait_for;

const EDIT: &str = "/ignore/edit";
const OWN: &str = ".p2p-sync/ignore";

/// Returns the form of a page, with this text.
fn form(page: &str, text: &str) -> String {
    let hidden = ["group", "was", "previewed", "shared"]
        .into_iter()
        .filter_map(|name| {
            let (_, rest) = page.split_once(&format!(r#"name="{name}" value=""#))?;
            Some(format!("{name}={}&", rest.split_once('"')?.0))
        });
    hidden.collect::<String>() + "rules=" + &text.replace('\n', "%0D%0A").replace(' ', "+")
}

#[test]
fn the_preview_names_the_net_effect_and_the_file_is_saved_as_typed() -> Result<()> {
    for (of_group, file) in [(0, OWN), (1, ".p2psyncignore")] {
        let group = Group::of(2)?;
        let (anna, browser) = (&group[0], Browser::open(&group[0])?);
        browser.answer("/ignore", &format!("pattern=/tax/&group={of_group}"))?;
        for name in ["tax/a.key", "tax/open.key", "b.key"] {
            anna.write(name, "text")?;
        }
        wait_for(&["text"], || Ok(fs::read_to_string(group[1].path("b.key"))?))?;
        let text = format!("\n# {}\n*.key\n!open.key\n", "long ".repeat(5_000));
        let page = browser.send(
            EDIT,
            &form(&browser.get(&format!("{EDIT}?group={of_group}"))?, &text),
        )?;
        for shown in [
            "1 file will be shared",
            ">tax/open.key<",
            "1 file will be ignored",
            ">b.key<",
        ] {
            ensure!(page.contains(shown), "{shown}: {page}");
        }
        ensure!(fs::read(anna.path(file))? == b"/tax/\n");
        browser.answer(EDIT, &form(&page, &text))?;
        ensure!(fs::read_to_string(anna.path(file))? == text);
        wait_for(&["text"], || {
            Ok(fs::read_to_string(group[1].path("tax/open.key"))?)
        })?;
        ensure!(!group[1].path("tax/a.key").exists());
    }
    Ok(())
}

#[test]
fn an_invalid_changed_or_outdated_text_is_not_saved() -> Result<()> {
    let anna = Device::started("anna")?;
    anna.wait_in_sync()?;
    fs::write(anna.path(OWN), "old\n[\n")?;
    let browser = Browser::open(&anna)?;
    let page = browser.get(EDIT)?;
    ensure!(page.contains("Line 2: ") && page.contains("old\n[\n"), "{page}");
    let page = browser.send(EDIT, &form(&page, "old"))?;
    ensure!(browser.send(EDIT, &form(&page, ""))?.contains("Not saved yet"));
    ensure!(browser.send(EDIT, &form(&page, "a["))?.contains("Line 1: "));
    anna.ctl_ok(["ignore", "add", "meanwhile"])?;
    let page = browser.send(EDIT, &form(&page, "old"))?;
    ensure!(page.contains("Removes <code>meanwhile"), "{page}");
    ensure!(fs::read(anna.path(OWN))? == b"old\n[\nmeanwhile\n");
    browser.answer(EDIT, &form(&page, "old"))?;
    let page = browser.send(EDIT, &form(&browser.get(EDIT)?, ""))?;
    anna.write("old", "secret")?;
    ensure!(
        browser
            .send(EDIT, &form(&page, ""))?
            .contains("more files would be shared")
    );
    ensure!(
        browser
            .send("/ignore", "pattern=!old")?
            .contains("1 file will be shared")
    );
    ensure!(fs::read(anna.path(OWN))? == b"old\n");
    Ok(())
}

#[test]
fn a_link_in_place_of_the_group_file_is_not_followed() -> Result<()> {
    let anna = Device::started("anna")?;
    anna.wait_in_sync()?;
    let (private, file) = (
        anna.folder().with_extension("private"),
        anna.path(".p2psyncignore"),
    );
    fs::write(&private, "hunter2\n")?;
    std::os::unix::fs::symlink(&private, &file)?;
    ensure!(
        !Browser::open(&anna)?
            .get("/ignore/edit?group=1")?
            .contains("hunter2")
    );
    anna.ctl_ok(["ignore", "add", "--group", "*.iso"])?;
    ensure!(fs::read(file)? == b"*.iso\n");
    Ok(())
}
