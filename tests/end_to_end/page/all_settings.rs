//! The page that lists and searches all settings.

use anyhow::{Context as _, Result, ensure};
use p2p_sync_tests::harness::Device;

use super::Browser;
use crate::folders::{dir, text};

const PAGE: &str = "/this-device/configuration";

/// Returns a row of the page.
pub(super) fn shown(key: &str, value: &str) -> String {
    format!(r#"<strong>{value}</strong> <span class="hint">{key}<"#)
}

/// Returns the targets of the rows' buttons.
fn places(page: &str) -> Vec<&str> {
    let rows = page
        .split(r#"<div class="acts"><a class="button quiet" href=""#)
        .skip(1);
    let links = rows.filter_map(|rest| rest.split_once('"'));
    let buttons = links.filter(|(_, rest)| rest.starts_with(" aria-label="));
    buttons.map(|(url, _)| url).collect()
}

#[test]
fn the_list_includes_what_the_web_ui_has_changed() -> Result<()> {
    let anna = Device::started("anna")?;
    let browser = Browser::open(&anna)?;
    browser.answer("/this-device", "upload=3MB/s&download_each=1&download_each.unit=MB/s&daemon.log=warn&web.public_urls=https://a.example,+https://b.example")?;
    browser.answer("/settings/sync", "lock.automatic=false")?;
    ensure!(
        browser
            .get("/this-device")?
            .contains(r#"name="upload" type="text" value="3""#)
    );
    browser.answer("/this-device", "was.download=2MB/s&download=2&download.unit=MB/s")?;
    browser.answer("/this-device", "was.upload=3MB/s&upload=3&upload.unit=Mbit/s")?;
    let refused = browser.send("/this-device", "web.trusted_proxies=nas&upload_each=9MB/s")?;
    ensure!(
        refused.contains(r#"data-field="web.trusted_proxies""#),
        "{refused}"
    );
    let page = browser.get(PAGE)?;
    ensure!(page.contains(&shown("limit.upload_each", "Unlimited")), "{page}");
    for line in [
        shown("limit.upload", "375kB/s"),
        shown("limit.download_each", "1MB/s"),
        shown("limit.download", "Unlimited"),
        shown("web.public_urls", "https://a.example https://b.example"),
        shown("daemon.log", "warn"),
        shown("lock.automatic", "Off"),
        shown("versions.max_size", "25% of the disk"),
        shown("folder.mode", "Send and receive"),
    ] {
        ensure!(page.contains(&line), "{line}: {page}");
    }
    ensure!(
        !page.contains("<div><p class=\"text\">"),
        "A key has no label: {page}"
    );
    Ok(())
}

#[test]
fn every_button_leads_to_an_element_of_its_page() -> Result<()> {
    let anna = Device::started("anna")?;
    let browser = Browser::open(&anna)?;
    let page = browser.get(PAGE)?;
    ensure!(places(&page).len() > 40, "{page}");
    for url in places(&page) {
        let (path, id) = url.split_once('#').unwrap_or((url, ""));
        let target = browser.get(path)?;
        ensure!(target.starts_with("HTTP/1.1 200 "), "{url}: {target}");
        ensure!(
            id.is_empty() || target.contains(&format!(" id=\"{id}\"")),
            "{url}"
        );
    }
    Ok(())
}

#[test]
fn a_search_finds_a_setting_by_everyday_words_in_the_folder_that_it_came_from() -> Result<()> {
    let anna = Device::started("anna")?;
    anna.ctl_ok(["folder", "add", text(&dir(&anna, "art")), "--name", "art"])?;
    let browser = Browser::open(&anna)?;
    let settings = places(&browser.get(&format!("{PAGE}?of=art&q=direction"))?)
        .first()
        .and_then(|url| Some(url.strip_suffix("#folder.mode")?.to_owned()))
        .context("The direction was not found")?;
    ensure!(settings.ends_with("/art/settings"), "{settings}");
    ensure!(browser.get(&settings)?.contains(r#"name="of" value="art""#));
    for (words, place) in [
        ("dark+mode", "/this-device#web.theme"),
        ("upload+speed", "/this-device#upload"),
        ("PASSWORD", "/this-device#password"),
        ("keep_deleted", "#versions.keep_deleted"),
        ("rescan+interval", "#folder.scan_interval"),
        ("recycle+bin", "#versions.keep"),
        ("start+at+login", "#start-it-at-login-or-at-boot"),
        ("ransomware", "#folder.delete_guard"),
    ] {
        let page = browser.get(&format!("{PAGE}?of=art&q={words}"))?;
        let found = places(&page);
        ensure!(
            found.len() < 4 && found.iter().any(|url| url.ends_with(place)),
            "{words}: {found:?}"
        );
    }
    let page = browser.get(&format!("{PAGE}?q=prometheus"))?;
    ensure!(
        places(&page).is_empty() && page.contains("<pre>[metrics]\nlisten = "),
        "{page}"
    );
    let page = browser.get(&format!("{PAGE}?q=%3Cb%3Ezebra&of=gone"))?;
    ensure!(
        page.contains("No setting has these words") && !page.contains("<b>"),
        "{page}"
    );
    Ok(())
}
