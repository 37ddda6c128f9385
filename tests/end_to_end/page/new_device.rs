//! Sharing several folders with a device in one step.

use std::fs;

use anyhow::{Result, ensure};
use p2p_sync_tests::harness::Device;

use super::Browser;
use super::folders::between;
use crate::folders::{dir, names, status, text, until};

#[test]
fn one_invite_covers_the_ticked_folders_and_each_can_be_skipped() -> Result<()> {
    let (anna, ben) = (Device::started("anna")?, Device::started("ben")?);
    for name in ["art", "music", "photos"] {
        anna.ctl_ok(["folder", "add", text(&dir(&anna, name)), "--name", name])?;
        fs::write(dir(&anna, name).join(name), name)?;
        anna.ctl_ok(["--folder", name, "wait", "--for", "in-sync"])?;
    }
    let (annas, bens) = (Browser::open(&anna)?, Browser::open(&ben)?);
    let form = annas.get("/add-device")?;
    let viewer = i32::from(p2p_sync_proto::v1::Role::Viewer);
    let share = |fields: &str| annas.submit(&form, "/add-device", &format!("role={viewer}&{fields}"));
    ensure!(share("")?.contains("Tick at least one folder"));
    let page = share("share=art&share=music&share=photos")?;
    let invite = between(&page, "readonly>", "</textarea>")?;
    ensure!(invite.matches("p2ps1").count() == 3, "{invite}");

    // Nothing is joined before its user has seen which folder goes where.
    let place = |name| format!("path={}", text(&dir(&ben, name)));
    let first = format!("ticket={invite}&{}&ignore=*.key", place("art"));
    let mut page = bens.submit(&bens.get("/join")?, "/join", &first)?;
    ensure!(page.contains("*.key") && names(&ben)? == ["folder"], "{page}");
    for (title, fields) in [
        ("Join art", "path=relative".to_owned()),
        ("Join art", place("art")),
        ("Join music", "skip=".to_owned()),
        ("Join photos", place("photos")),
    ] {
        ensure!(page.contains(title), "{title}: {page}");
        page = bens.submit(&page, "/join", &fields)?;
    }
    for name in ["art", "photos"] {
        until("the file", || Ok(dir(&ben, name).join(name).exists()))?;
        ensure!(status(&ben, name)?.to_string().contains("viewer"));
    }
    ensure!(names(&ben)?.len() == 3);

    annas.wait_for("/add-device", ">ben (")?;
    share("device=ben&share=music&share=folder")?;
    let offers = bens.get("/folders")?;
    ensure!(offers.matches("offers this folder").count() == 2, "{offers}");
    Ok(())
}

#[test]
fn the_rules_entered_with_an_invite_apply_whichever_of_its_folders_is_joined() -> Result<()> {
    let (anna, ben) = (Device::started("anna")?, Device::started("ben")?);
    ben.write("private.key", "secret")?;
    ben.write("shared", "text")?;
    ben.wait_in_sync()?;
    anna.wait_in_sync()?;
    let (annas, bens) = (Browser::open(&anna)?, Browser::open(&ben)?);
    let page = annas.send("/add-device", "share=folder")?;
    let ticket = between(&page, "readonly>", "</textarea>")?;
    let page = bens.send(
        "/join-here",
        &format!("ticket=[Art]p2ps1[Team]{ticket}&ignore=*.key"),
    )?;
    let page = bens.submit(&page, "/join", "skip=")?;
    let page = bens.submit(
        &page,
        "/join",
        &format!("path={0}&shares={0}&mode=1&name=Team", text(&ben.folder())),
    )?;
    until(&page, || Ok(anna.path("shared").exists()))?;
    anna.wait_in_sync()?;
    ensure!(!anna.path("private.key").exists());
    bens.wait_for("/", ">Team<").map(drop)
}
