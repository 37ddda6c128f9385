//! A file that is ignored after its scan, but before the folder is first shared, can be kept private.

use std::fs;
use std::os::unix::fs::PermissionsExt as _;

use anyhow::{Result, ensure};
use p2p_sync_tests::harness::{Device, Group};

use super::Browser;
use super::folders::between;
use crate::folders::{add, arrives, dir, text, until};
use crate::monitoring::wait_for;

#[test]
fn forgetting_hides_names_and_contents_and_is_refused_once_the_folder_is_shared() -> Result<()> {
    let (mut anna, ben) = (Device::started("anna")?, Device::started("ben")?);
    for file in ["Private/diary", "cad/plan", "public"] {
        anna.write(file, file)?;
    }
    wait_for(&["diary", "plan", "public"], || anna.ctl_ok(["log", "--all"]))?;
    anna.ctl_ok(["policy", "set", "cad", "required"])?;
    let is_writable = |device: &Device| {
        Ok::<_, anyhow::Error>(fs::metadata(device.path("cad/plan"))?.permissions().mode() & 0o200 != 0)
    };
    until("the plan to be read-only", || Ok(!is_writable(&anna)?))?;
    let early = anna.invite()?;
    for output in [
        anna.ctl(["ignore", "add", "/Private/"])?,
        anna.ctl(["invite", "create"])?,
    ] {
        ensure!(
            output.code == Some(0) && output.stderr.contains("Private/diary"),
            "{output:?}"
        );
    }
    wait_for(&["ignore forget"], || anna.ctl_ok(["status"]))?;
    ensure!(
        anna.ctl(["ignore", "forget"])?
            .stderr
            .contains("Confirmation required")
    );
    anna.ctl_ok(["ignore", "forget", "--yes"])?;
    ensure!(!anna.ctl_ok(["status"])?.contains("ignore forget"));
    anna.restart()?;
    ensure!(ben.ctl(["--timeout", "5s", "join", &early])?.code != Some(0));
    ben.ctl_ok(["join", &anna.invite()?])?;
    until("the files to arrive", || {
        Ok(ben.path("public").exists() && ben.path("cad/plan").exists())
    })?;
    let log = ben.ctl_ok(["log", "--all"])?;
    ensure!(!log.contains("Private") && !ben.path("Private").exists(), "{log}");
    ensure!(anna.path("Private/diary").exists());
    until("the policy to apply", || Ok(!is_writable(&ben)?))?;
    ben.ctl_ok(["lock", "cad/plan", "--wait", "1m"])?;
    until("the locked plan to be writable", || is_writable(&ben))?;

    anna.ctl_ok(["ignore", "add", "public"])?;
    ensure!(anna.ctl(["ignore", "forget", "--yes"])?.code == Some(1));
    ensure!(
        Browser::open(&anna)?
            .answer("/ignore/forget", "")?
            .contains("has been shared")
    );
    Ok(())
}

#[test]
fn every_form_that_shares_a_folder_asks_first() -> Result<()> {
    let group = Group::of(2)?;
    let (anna, ben) = (&group[0], &group[1]);
    add(anna, "art")?;
    fs::write(dir(anna, "art").join("secret"), "text")?;
    wait_for(&["secret"], || anna.ctl_ok(["--folder", "art", "log", "--all"]))?;
    let browser = Browser::open(anna)?;
    browser.send("/folder/art/ignore", "pattern=secret")?;
    wait_for(&["One more step", "Ignored, name not hidden"], || {
        browser.get("/folder/art/files")
    })?;
    browser.wait_for("/folder/art/settings", "the name of 1 ignored file")?;
    let page = browser.wait_for("/folders", "/other-device?")?;
    let device = between(&page, "/other-device?", "\"")?;
    let mut question = String::new();
    for (action, fields) in [
        ("/folder/art/invite", "role=2"),
        ("/folder/art/approve", "role=2"),
        ("/folder/art/share", "role=2&device=ben"),
        ("/add-device", "role=2&share=folder&share=art"),
        (&format!("/other-device?{device}"), "role.art=2"),
    ] {
        question = browser.send(action, fields)?;
        ensure!(question.contains("<li>secret</li>"), "{question}");
    }
    ensure!(!browser.get("/folder/art/members")?.contains("Open invites"));

    let is_offered = || Ok::<_, anyhow::Error>(ben.ctl_ok(["folder", "list"])?.contains("accept art"));
    browser.submit(&question, "/other-device?", "ignored.art=share")?;
    ensure!(is_offered()?);
    browser.send("/folder/art/ignore/forget", "")?;
    until("the offer to end with its ledger", || Ok(!is_offered()?))?;

    fs::write(dir(anna, "art").join("secret2"), "text")?;
    wait_for(&["secret2"], || anna.ctl_ok(["--folder", "art", "log", "--all"]))?;
    browser.send("/folder/art/ignore", "pattern=secret2")?;
    browser.submit(&question, "/other-device?", "ignored.art=forget")?;
    ben.ctl_ok(["folder", "accept", "art", "--path", text(&dir(ben, "art"))])?;
    arrives(anna, ben, "art", "public")?;
    let log = ben.ctl_ok(["--folder", "art", "log", "--all"])?;
    ensure!(!log.contains("secret"), "{log}");
    Ok(())
}

#[test]
fn a_late_rule_in_a_shared_folder_is_explained_on_both_devices() -> Result<()> {
    let group = super::withdrawal::with_absent_member()?;
    group[1].ctl_ok(["pause"])?;
    group[0].write("run.log", vec![1; 100_000])?;
    wait_for(&["run.log"], || group[0].ctl_ok(["log"]))?;
    let (annas, bens) = (Browser::open(&group[0])?, Browser::open(&group[1])?);
    let page = annas.answer("/ignore", "pattern=*.log")?;
    ensure!(page.contains("take back their last changes"), "{page}");
    group[0].write("run.log", "later")?;
    wait_for(&["Ignored, others may have it", "Last recorded"], || {
        annas.get("/file?path=run.log")
    })?;
    group[1].ctl_ok(["resume"])?;
    bens.submit(&bens.wait_for("/", "Ignore on this device")?, "/ignore/path", "")?;
    bens.wait_for("/folders", "synced, 1 ignored or excluded")
        .map(drop)
}
