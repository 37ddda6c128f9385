//! A folder's four views, and what Activity combines.

use anyhow::{Context, Result, ensure};
use p2p_sync_tests::harness::{Device, Group};

use super::Browser;
use crate::conflicts::change_apart;
use crate::monitoring::wait_for;

#[test]
fn a_folder_has_four_views_and_released_addresses_still_work() -> Result<()> {
    let anna = Device::started("anna")?;
    let browser = Browser::open(&anna)?;
    let page = browser.get("/")?;
    let (_, rest) = page
        .split_once(r#"aria-label="Views""#)
        .context("No navigation")?;
    let (links, _) = rest.split_once("</nav>").context("No end")?;
    let places = ["Files<", "Activity<", "Devices<", "Settings<"].map(|name| links.find(name));
    ensure!(
        places[0].is_some() && places.is_sorted() && links.matches("<a ").count() == 4,
        "{links}"
    );
    for base in ["", "/folder/folder"] {
        for path in ["/log", "/health", "/members"] {
            ensure!(
                browser
                    .get(&format!("{base}{path}"))?
                    .starts_with("HTTP/1.1 200 "),
                "{path}"
            );
        }
    }
    Ok(())
}

#[test]
fn a_question_appears_once_and_above_the_recent_changes() -> Result<()> {
    let mut group = Group::of(2)?;
    change_apart(&mut group, &["plan.txt"], "anna's", "ben's")?;
    for name in ["first.txt", "second.txt"] {
        group[1].write(name, name)?;
        group.settle()?;
    }
    let browser = Browser::open(&group[0])?;
    let order = [
        "1 problem needs attention",
        "Conflict in plan.txt",
        "Recent changes",
        "second.txt",
        "first.txt",
    ];
    let page = wait_for(&order, || browser.get("/"))?;
    ensure!(order.map(|text| page.find(text)).is_sorted(), "{page}");
    ensure!(!page.contains("Needs attention"), "{page}");
    Ok(())
}

#[test]
fn a_refused_option_leaves_the_forms_of_other_tabs_as_they_were() -> Result<()> {
    let anna = Device::started("anna")?;
    let page = Browser::open(&anna)?.send("/settings/sync", "versions.keep=soon")?;
    let (others, storage) = page.split_once(r#"id="tab-versions""#).context("No tab")?;
    ensure!(
        storage.contains("Nothing was saved") && !others.contains("Nothing was saved"),
        "{page}"
    );
    ensure!(
        others.contains(r#"name="lock.automatic" value="true" checked"#),
        "{page}"
    );
    Ok(())
}
