//! Answering offers after their sender has changed its address or gone offline.

use anyhow::{Result, ensure};
use p2p_sync_tests::harness::{Group, free_port};

use super::Browser;
use super::folders::between;
use crate::folders::{add, arrives, dir, text};
use crate::monitoring::wait_for;

fn offered(names: &[&str]) -> Result<Group> {
    let group = Group::of(2)?;
    group.settle()?;
    for name in names {
        add(&group[0], name)?;
        group[0].ctl_ok(["folder", "share", name, "ben"])?;
    }
    Ok(group)
}

#[test]
fn an_offer_outlives_the_senders_port_and_a_refusal_is_reported() -> Result<()> {
    let (group, port) = (offered(&["art", "junk"])?, free_port()?);
    let (anna, ben) = (&group[0], &group[1]);
    let browser = Browser::open(anna)?;
    browser.send("/this-device", &format!("network.port={port}"))?;
    Browser::open(ben)?.wait_for("/folders", &format!("127.0.0.1:{port}"))?;
    ben.ctl_ok(["folder", "accept", "art", "--path", text(&dir(ben, "art"))])?;
    ben.ctl_ok(["folder", "decline", "junk"])?;
    browser.wait_for("/folders", "ben (declined)")?;
    arrives(anna, ben, "art", "first")
}

#[test]
fn an_offer_of_an_offline_device_is_joined_later_unless_that_is_cancelled() -> Result<()> {
    const NAMES: [&str; 3] = ["cancelled", "removed", "wanted"];
    let mut group = offered(&NAMES)?;
    group[0].stop()?;
    let (ben, browser) = (&group[1], Browser::open(&group[1])?);
    let page = browser.wait_for("/folders", ">Offline<")?;
    let sender = between(&page, "&amp;from=", "\"")?;
    for name in NAMES {
        browser.send(
            &format!("/folders/accept?offer={name}&from={sender}"),
            &format!("name={name}&path={}", text(&dir(ben, name))),
        )?;
        ensure!(browser.get("/folders")?.contains("Sync starts when anna"));
    }
    for view in ["/folders", "/folder/wanted/", "/folder/wanted/health"] {
        let page = browser.wait_for(view, "Waiting for anna")?;
        ensure!(!page.contains("shared yet"), "{page}");
    }
    let waited = ben.ctl(["--folder", "wanted", "--timeout", "1s", "wait"])?;
    ensure!(waited.code != Some(0), "{waited:?}");
    ensure!(
        !ben.ctl_ok(["--folder", "wanted", "status"])?
            .contains("accept wanted")
    );
    browser.wait_for(
        &format!("/folders/decline?offer=wanted&from={sender}"),
        "Keep waiting",
    )?;
    browser.send(&format!("/folders/decline?offer=cancelled&from={sender}"), "")?;
    ben.ctl_ok(["folder", "remove", "removed"])?;
    add(ben, "removed")?;
    ensure!(browser.get("/folders")?.matches("Cancel joining").count() == 1);
    group[1].restart()?;
    group[0].start()?;
    let members = |name| group[0].ctl_ok(["--folder", name, "member", "list"]);
    wait_for(&["ben"], || members("wanted"))?;
    arrives(&group[0], &group[1], "wanted", "first")?;
    ensure!(!members("cancelled")?.contains("ben") && !members("removed")?.contains("ben"));
    Ok(())
}

#[test]
fn removing_a_folder_ends_its_offers_and_its_members_are_named_before_it_resumes() -> Result<()> {
    let mut group = offered(&["shared", "zed"])?;
    group[1].ctl_ok([
        "folder",
        "accept",
        "shared",
        "--path",
        text(&dir(&group[1], "shared")),
    ])?;
    arrives(&group[0], &group[1], "shared", "first")?;
    let bens = Browser::open(&group[1])?;
    group[0].stop()?;
    let page = bens.wait_for("/folders", ">Offline<")?;
    let sender = between(&page, "&amp;from=", "\"")?;
    bens.send(
        &format!("/folders/accept?offer=zed&from={sender}"),
        &format!("path={}", text(&dir(&group[1], "zed"))),
    )?;
    group[1].stop()?;
    group[0].start()?;
    for name in ["shared", "zed"] {
        group[0].ctl_ok(["--folder", name, "member", "list"])?;
        group[0].ctl_ok(["folder", "remove", name])?;
    }
    group[1].start()?;
    Browser::open(&group[1])?.wait_for("/folders", "anna withdrew the offer")?;

    let (anna, browser) = (&group[0], Browser::open(&group[0])?);
    let page = browser.wait_for("/folders", "/other-device?")?;
    let removal = format!("/other-device/remove?{}", between(&page, "/other-device?", "\"")?);
    ensure!(
        browser
            .get(&removal)?
            .contains("stays in the removed folder shared")
    );
    browser.send(&removal, "from=folder")?;
    wait_for(&["share no other folder with ben"], || {
        browser.send("/add", &format!("path={}", text(&dir(anna, "shared"))))
    })?;
    add(anna, "zed")?;
    ensure!(
        !browser
            .wait_for("/folder/zed/members", "Create invite")?
            .contains("Open invites")
    );
    Ok(())
}

#[test]
fn an_accepted_offer_is_tried_again_without_another_question() -> Result<()> {
    let mut group = offered(&["art"])?;
    group[0].stop()?;
    let (path, browser) = (dir(&group[1], "art"), Browser::open(&group[1])?);
    let page = browser.wait_for("/folders", ">Offline<")?;
    let accept = format!(
        "/folders/accept?offer=art&from={}",
        between(&page, "&amp;from=", "\"")?
    );
    browser.send(&accept, &format!("name=art&path={}", text(&path)))?;
    let form = browser.wait_for(&accept, "Try now")?;
    let consent = format!(r#"type="hidden" name="shares" value="{}""#, text(&path));
    ensure!(form.contains(&consent), "{form}");
    Ok(())
}
