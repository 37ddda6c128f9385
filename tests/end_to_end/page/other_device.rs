//! Editing another device in all folders.

use anyhow::{Result, ensure};
use p2p_sync_proto::v1::Role;
use p2p_sync_tests::harness::{Device, Group};

use super::Browser;
use super::folders::between;
use crate::folders::{dir, text, until};
use crate::monitoring::wait_for;

fn page_url(browser: &Browser) -> Result<String> {
    let dashboard = browser.wait_for("/folders", "/other-device?")?;
    Ok(format!(
        "/other-device?{}",
        between(&dashboard, "/other-device?", "\"")?
    ))
}

#[test]
fn only_edited_roles_change_and_a_removal_covers_the_ticked_folders() -> Result<()> {
    let group = Group::of(2)?;
    let (anna, ben) = (&group[0], &group[1]);
    let browser = Browser::open(anna)?;
    anna.ctl_ok(["folder", "add", text(&dir(anna, "art")), "--name", "art"])?;
    anna.ctl_ok(["--folder", "art", "wait", "--for", "in-sync"])?;
    let url = page_url(&browser)?;
    let members = |folder| anna.ctl_ok(["--folder", folder, "member", "list"]);
    let save = |page: &str, first: Role, art: Role| {
        browser.submit(
            page,
            "/other-device?",
            &format!("role.folder={}&role.art={}", i32::from(first), i32::from(art)),
        )
    };

    let open_invites =
        || Ok::<_, anyhow::Error>(browser.get("/folder/art/members")?.matches(">Withdraw<").count());
    for (role, open) in [(Role::Admin, 1), (Role::Viewer, 1), (Role::Unspecified, 0)] {
        save(&browser.get(&url)?, Role::Editor, role)?;
        let page = browser.get(&url)?;
        ensure!(
            page.matches(">Offered<").count() == open && open_invites()? == open,
            "{page}"
        );
    }
    let bens = Browser::open(ben)?;
    until("the offer to vanish", || {
        Ok(!bens.get("/folders")?.contains("offers this folder"))
    })?;
    let outdated = browser.get(&url)?;
    anna.ctl_ok([
        "--folder", "folder", "member", "role", "ben", "admin", "--scope", "docs",
    ])?;
    save(&outdated, Role::Editor, Role::Viewer)?;
    ensure!(members("folder")?.contains("admin"));
    ben.ctl_ok(["folder", "accept", "art", "--path", text(&dir(ben, "art"))])?;
    wait_for(&["viewer"], || members("art"))?;
    let outdated = browser.get(&url)?;
    save(&outdated, Role::Editor, Role::Viewer)?;
    wait_for(&["editor", "docs"], || members("folder"))?;

    ensure!(!browser.get("/folder/folder/log")?.contains("revoked the access"));

    let dialog = browser.get(&url.replace('?', "/remove?"))?;
    browser.submit(&dialog, "/other-device/remove", "from=folder")?;
    save(&outdated, Role::Viewer, Role::Viewer)?;
    ensure!(browser.get(&url)?.contains("no longer a member") && members("art")?.contains("viewer"));
    anna.ctl_ok(["--folder", "folder", "invite", "create"])?;

    browser.submit(
        &dialog,
        "/other-device/remove",
        "from=folder&from=art&revoke=folder",
    )?;
    let page = browser.get("/folders")?;
    ensure!(
        page.contains("Removed ben from art") && !members("art")?.contains("viewer"),
        "{page}"
    );
    ensure!(!browser.get("/folder/folder/members")?.contains("Open invites"));
    Ok(())
}

#[test]
fn addresses_and_limits_are_checked_stored_and_removed() -> Result<()> {
    let mut group = Group::of(2)?;
    let browser = Browser::open(&group[0])?;
    let url = page_url(&browser)?;
    let viewer = format!("role.folder={}", i32::from(Role::Viewer));
    for (fields, kept) in [
        ("upload=fast", r#"value="fast""#),
        ("upload=1MB/s&addresses=localhost:x", ">localhost:x<"),
    ] {
        let page = browser.send(&url, &format!("{viewer}&{fields}"))?;
        ensure!(page.contains(kept) && page.contains("selected>Viewer"), "{page}");
        let page = browser.get(&url)?;
        ensure!(
            page.contains("selected>Editor") && !page.contains(r#"value="1MB/s"#),
            "{page}"
        );
    }
    browser.send(&url, &format!("{viewer}&upload=3MB/s&addresses=localhost:1"))?;
    group[0].restart()?;
    let browser = Browser::open(&group[0])?;
    let page = wait_for(
        &[">localhost:1</textarea>", "upload 3MB/s", "selected>Viewer"],
        || browser.get(&url),
    )?;
    browser.submit(&page, "/other-device?", "upload=&addresses=")?;
    ensure!(!browser.wait_for(&url, "></textarea>")?.contains("3MB/s"));
    group[0].write("after", "text")?;
    group.settle().map(drop)
}

#[test]
fn removing_a_member_revokes_the_invites_that_could_bring_it_back() -> Result<()> {
    let group = Group::of(2)?;
    let browser = Browser::open(&group[0])?;
    let url = page_url(&browser)?.replace("/other-device", "/member/remove");
    group[0].ctl_ok(["invite", "create"])?;
    ensure!(browser.get(&url)?.contains(r#"name="revoke" value="1" checked"#));
    browser.send(&url, "revoke=1")?;
    let page = browser.get("/members")?;
    ensure!(
        page.contains("Removed ben") && !page.contains("Open invites"),
        "{page}"
    );
    Ok(())
}

#[test]
fn an_offer_waits_for_an_offline_device_unless_it_is_withdrawn() -> Result<()> {
    let mut group = Group::of(2)?;
    group[1].stop()?;
    let browser = Browser::open(&group[0])?;
    let url = page_url(&browser)?;
    for label in ["Private", "Tax 2026"] {
        group[0].ctl_ok(["folder", "add", text(&dir(&group[0], label))])?;
    }
    browser.wait_for(&url, ">Offline<")?;
    let [viewer, admin] = [Role::Viewer, Role::Admin].map(i32::from);
    for fields in [
        format!("role.private={admin}&role.tax-2026={admin}"),
        format!("role.private=0&role.tax-2026={viewer}"),
    ] {
        browser.submit(&browser.get(&url)?, "/other-device?", &fields)?;
    }
    browser.wait_for(&url, "It gets the offer when it connects.")?;
    browser.wait_for("/folders", "ben (not delivered yet)")?;
    browser.wait_for("/folder/tax-2026/members", "Offered to ben")?;
    group[0].restart()?;
    group[1].start()?;
    let (anna, ben) = (&group[0], &group[1]);
    let page = Browser::open(ben)?.wait_for("/folders", "with the role viewer")?;
    ensure!(page.contains("Tax 2026"), "{page}");
    ben.ctl_ok(["folder", "accept", "tax-2026", "--path", text(&dir(ben, "tax"))])?;
    wait_for(&["viewer"], || {
        anna.ctl_ok(["--folder", "tax-2026", "member", "list"])
    })?;
    wait_for(&[r#""sent": []"#], || {
        Ok(std::fs::read_to_string(anna.state().join("folders.json"))?)
    })?;
    ensure!(
        std::fs::read_to_string(ben.log_path())?
            .matches("offers the folder")
            .count()
            == 1,
        "a revoked invite was delivered"
    );
    Ok(())
}

#[test]
fn a_nickname_is_local_and_survives_a_restart() -> Result<()> {
    let mut group = Group::of(2)?;
    let browser = Browser::open(&group[0])?;
    let url = page_url(&browser)?;
    ensure!(
        browser
            .send(&url, "nickname=a%0Ab")?
            .contains("control characters")
    );
    browser.send(&url, "nickname=%3CAttic")?;
    group[0].restart()?;
    let browser = Browser::open(&group[0])?;
    browser.wait_for("/folders", "&lt;Attic (ben)")?;
    ensure!(!Browser::open(&group[1])?.get("/members")?.contains("Attic"));
    browser.send(&url, "nickname=&was.nickname=x")?;
    ensure!(!browser.get("/folders")?.contains("Attic"));
    Ok(())
}

#[test]
fn an_invite_page_shows_that_a_device_has_joined() -> Result<()> {
    let (anna, ben) = (Device::started("anna")?, Device::started("ben")?);
    let browser = Browser::open(&anna)?;
    let page = browser.send("/invite", "")?;
    let live = between(&page, r#"data-live=""#, "\"")?;
    browser.wait_for(live, "Waiting for the device")?;
    ben.join(between(&page, "readonly>", "<")?)?;
    browser.wait_for(live, "has joined").map(drop)
}

#[test]
fn removing_a_member_by_command_names_the_open_invites() -> Result<()> {
    let group = Group::of(2)?;
    group[0].ctl_ok(["invite", "create"])?;
    let warnings = group[0].ctl(["member", "remove", "ben", "--yes"])?.stderr;
    ensure!(warnings.matches("invite revoke").count() == 1, "{warnings}");
    group[0]
        .ctl_ok([
            "invite",
            "revoke",
            between(&warnings, "invite revoke ", "\n")?,
            "--yes",
        ])
        .map(drop)
}
