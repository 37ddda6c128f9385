//! Commands that act on the whole device.

use std::fs;

use anyhow::{Result, ensure};
use p2p_sync_tests::harness::Device;
use serde_json::Value;

use crate::folders::{add, share, status, until};

#[test]
fn commands_outside_any_folder_act_on_all() -> Result<()> {
    let anna = Device::started("anna")?;
    let work = add(&anna, "work")?;
    let is_paused = |name| status(&anna, name).is_ok_and(|it| it["folder"]["state"] == "paused");
    let paused = || ["folder", "work"].map(is_paused);
    anna.ctl_ok(["pause"])?;
    ensure!(paused() == [true, true]);
    anna.ctl_in(&work, ["resume", "--all"])?;
    ensure!(paused() == [false, false]);
    ensure!(
        anna.ctl_in(&work, ["pause"])?
            .stderr
            .contains("syncctl pause --all")
    );
    ensure!(paused() == [false, true]);
    let waited = anna.ctl(["wait", "--for", "in-sync", "--timeout", "2s", "--json"])?;
    let answer: Value = serde_json::from_str(&waited.stdout).unwrap_or_default();
    ensure!(waited.code != Some(0) && answer["met"] != true, "{waited:?}");
    ensure!(anna.ctl_json(["pause", "--all", "--for", "1h", "--json"])?["until"].is_string());
    ensure!(status(&anna, "work")?["folder"]["paused_until"].is_null());
    ensure!(paused() == [true, true]);
    ensure!(anna.ctl(["--folder", "work", "resume", "--all"])?.code == Some(64));
    anna.ctl_ok(["resume"])?;

    anna.write("a", "a")?;
    fs::write(work.join("b"), "b")?;
    anna.wait_in_sync()?;
    let scrubbed = anna.ctl_json(["scrub", "--json"])?;
    let count = |key: &str| scrubbed[key].as_u64().unwrap_or_default();
    ensure!(
        scrubbed["ok"] == true && count("files") + count("skipped") == 2,
        "{scrubbed}"
    );
    Ok(())
}

#[test]
fn lists_outside_any_folder_cover_all() -> Result<()> {
    let anna = Device::started("anna")?;
    let work = add(&anna, "work")?;
    fs::write(work.join("plan.odt"), "new")?;
    let locked = anna.ctl_in(&work, ["lock", "plan.odt"])?;
    ensure!(
        locked.code == Some(0) && !locked.stderr.contains("does not exist"),
        "{locked:?}"
    );
    ensure!(anna.ctl_ok(["locks"])?.contains("plan.odt"));
    ensure!(
        !anna
            .ctl_in(&anna.folder(), ["locks"])?
            .stdout
            .contains("plan.odt")
    );
    ensure!(anna.ctl_json(["locks", "--json"])?["locks"] == serde_json::json!([]));
    let lists = "conflict,peers,member,invite list,quarantine list,log,versions,voters list,policy list,\
        ignore list,exclude,journal,progress";
    for list in lists.split(',') {
        let text = anna.ctl_ok(list.split(' '))?;
        ensure!(
            text.starts_with("folder (") && text.contains("\nwork ("),
            "{list}: {text}"
        );
    }
    Ok(())
}

#[test]
fn a_failed_folder_fails_the_check_and_hides_no_other() -> Result<()> {
    let anna = Device::started("anna")?;
    let usb = add(&anna, "usb")?;
    add(&anna, "work")?;
    ensure!(anna.ctl_json(["doctor", "--json"])?["healthy"] == true);
    fs::rename(&usb, usb.with_extension("away"))?;
    until("the failure", || {
        Ok(status(&anna, "usb")?["folder"]["state"] == "failed")
    })?;
    let checked = anna.ctl(["doctor", "--json"])?;
    let answer: Value = serde_json::from_str(&checked.stdout)?;
    ensure!(
        checked.code == Some(1) && answer["healthy"] == false,
        "{checked:?}"
    );
    let findings = answer["findings"].as_array().into_iter().flatten();
    ensure!(
        findings
            .filter(|it| it["severity"] == "error")
            .all(|it| it["folder"] == "usb")
    );
    ensure!(answer["folders"][2]["result"]["healthy"] == true, "{answer}");
    Ok(())
}

#[test]
fn an_ejected_folder_says_so_and_keeps_its_ignore_patterns() -> Result<()> {
    let mut anna = Device::started("anna")?;
    let usb = add(&anna, "usb")?;
    let away = usb.with_extension("away");
    anna.ctl_ok(["--folder", "usb", "ignore", "add", "*.pem"])?;
    anna.ctl_ok(["folder", "eject", "usb"])?;
    for (verb, pattern) in [("remove", "*.pem"), ("add", "*.raw")] {
        ensure!(anna.ctl(["--folder", "usb", "ignore", verb, pattern])?.code == Some(1));
    }
    fs::rename(&usb, &away)?;
    anna.restart()?;
    let text = anna.ctl_ok(["--folder", "usb", "status"])?;
    ensure!(text.contains("ejected") && !text.contains("join"), "{text}");
    let waited = anna.ctl(["--folder", "usb", "wait", "--for", "in-sync"])?;
    ensure!(
        waited.code == Some(1) && waited.stderr.contains("ejected"),
        "{waited:?}"
    );
    fs::rename(&away, &usb)?;
    anna.ctl_ok(["--folder", "usb", "resume"])?;
    let patterns = anna.ctl_ok(["--folder", "usb", "ignore", "list"])?;
    ensure!(
        patterns.contains("*.pem") && !patterns.contains("*.raw"),
        "{patterns}"
    );
    Ok(())
}

fn role_in(device: &Device, folder: &str, member: &Device) -> Result<Value> {
    let id = member.ctl_json(["device", "id", "--json"])?["id"].clone();
    let list = device.ctl_json(["--folder", folder, "member", "list", "--json"])?;
    let found = list["members"]
        .as_array()
        .into_iter()
        .flatten()
        .find(|it| it["id"] == id);
    Ok(found.map(|it| it["role"].clone()).unwrap_or_default())
}

#[test]
fn a_device_is_removed_from_all_folders_but_not_its_namesake() -> Result<()> {
    let [anna, ben, namesake] = [
        Device::started("anna")?,
        Device::started("ben")?,
        Device::started("ben")?,
    ];
    for (name, guest) in [
        ("work", &ben),
        ("photos", &ben),
        ("notes", &ben),
        ("club", &namesake),
    ] {
        add(&anna, name)?;
        share(&anna, guest, name)?;
    }
    let refused = anna.ctl(["member", "remove", "ben", "--all", "--yes"])?;
    ensure!(
        refused.code == Some(64) && refused.stderr.contains("different devices"),
        "{refused:?}"
    );
    let one = anna.ctl(["--folder", "notes", "member", "remove", "ben", "--yes"])?;
    ensure!(
        one.stderr.contains("still a member of photos and work"),
        "{one:?}"
    );

    let id = ben.ctl_json(["device", "id", "--json"])?;
    let id = id["id"].as_str().unwrap_or_default();
    let unconfirmed = anna.ctl(["member", "remove", id, "--all"])?;
    ensure!(
        unconfirmed.stderr.contains("from photos and work?"),
        "{unconfirmed:?}"
    );
    ensure!(role_in(&anna, "work", &ben)? == "editor");
    let done = anna.ctl_json(["member", "remove", id, "--all", "--yes", "--json"])?;
    ensure!(done["removed"].as_array().map(Vec::len) == Some(2), "{done}");
    ensure!(role_in(&anna, "work", &ben)?.is_null() && role_in(&anna, "photos", &ben)?.is_null());
    ensure!(role_in(&anna, "club", &namesake)? == "editor");
    ensure!(anna.ctl(["member", "remove", "nobody", "--all", "--yes"])?.code != Some(0));
    Ok(())
}

#[test]
fn a_removal_from_all_folders_fails_if_one_cannot_remove() -> Result<()> {
    let (anna, ben) = (Device::started("anna")?, Device::started("ben")?);
    add(&anna, "work")?;
    share(&anna, &ben, "work")?;
    add(&ben, "club")?;
    share(&ben, &anna, "club")?;
    until("the members", || Ok(role_in(&anna, "club", &ben)? == "owner"))?;
    let partial = anna.ctl(["member", "remove", "ben", "--all", "--yes"])?;
    ensure!(
        partial.code != Some(0) && partial.stderr.contains("Failed for club"),
        "{partial:?}"
    );
    ensure!(role_in(&anna, "work", &ben)?.is_null());
    Ok(())
}
