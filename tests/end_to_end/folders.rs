//! Several folders in one daemon: selection, isolation, sharing, and changes while it runs.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context, Result, ensure};
use p2p_sync_tests::harness::{Ctl, Device, DeviceOptions, PATIENCE, wait_until};
use serde_json::Value;

/// Returns a directory beside the device's first folder, which is named `folder`.
pub(crate) fn dir(device: &Device, name: &str) -> PathBuf {
    device.folder().with_file_name(name)
}

pub(crate) fn text(path: &Path) -> &str {
    path.to_str().unwrap_or_default()
}

pub(crate) fn add(device: &Device, name: &str) -> Result<PathBuf> {
    let path = dir(device, name);
    device.ctl_ok(["folder", "add", text(&path)])?;
    Ok(path)
}

fn invite(device: &Device, name: &str) -> Result<String> {
    Ok(device
        .ctl_ok(["--folder", name, "invite", "create"])?
        .trim()
        .to_owned())
}

/// Has `guest` sync the folder `name` of `host` under the same name.
pub(crate) fn share(host: &Device, guest: &Device, name: &str) -> Result<()> {
    guest.ctl_ok(["join", &invite(host, name)?, "--path", text(&dir(guest, name))])?;
    Ok(())
}

pub(crate) fn status(device: &Device, name: &str) -> Result<Value> {
    device.ctl_json(["--folder", name, "status", "--json"])
}

pub(crate) fn until(what: &str, mut is_met: impl FnMut() -> Result<bool>) -> Result<()> {
    wait_until(what, PATIENCE, || {
        Ok(is_met()?.then_some(()).ok_or_else(|| "not yet".to_owned()))
    })
}

/// Writes a file in the folder `name` of one device, and waits for it on the other.
pub(crate) fn arrives(from: &Device, to: &Device, name: &str, file: &str) -> Result<()> {
    let content = format!("{name}/{file} from {}", from.name);
    fs::write(dir(from, name).join(file), &content)?;
    let path = dir(to, name).join(file);
    until(&content, || {
        Ok(fs::read_to_string(&path).ok().as_ref() == Some(&content))
    })
    .with_context(|| format!("{}{}", from.log_tail(), to.log_tail()))
}

fn refused<'a>(device: &Device, args: impl IntoIterator<Item = &'a str>, words: &str) -> Result<Ctl> {
    let ctl = device.ctl(args)?;
    ensure!(
        ctl.code != Some(0) && ctl.stderr.contains(words),
        "expected {words:?}: {ctl:?}"
    );
    Ok(ctl)
}

pub(crate) fn names(device: &Device) -> Result<Vec<String>> {
    let list = device.ctl_json(["folder", "list", "--json"])?;
    let folders = list["folders"].as_array().context("folders")?.iter();
    Ok(folders
        .map(|folder| folder["name"].as_str().unwrap_or_default().to_owned())
        .collect())
}

#[test]
fn folders_with_different_members_share_one_identity_and_port() -> Result<()> {
    let (mut anna, ben, nas) = (
        Device::started("anna")?,
        Device::started("ben")?,
        Device::started("nas")?,
    );
    add(&anna, "work")?;
    add(&anna, "photos")?;
    share(&anna, &ben, "work")?;
    share(&anna, &nas, "photos")?;
    share(&anna, &nas, "folder")?;
    for round in ["before", "after"] {
        arrives(&ben, &anna, "work", round)?;
        arrives(&anna, &nas, "photos", round)?;
        arrives(&nas, &anna, "folder", round)?;
        let all = [
            status(&anna, "folder")?,
            status(&anna, "work")?,
            status(&anna, "photos")?,
        ];
        for key in ["/device/id", "/listen_addresses"] {
            ensure!(
                all.iter()
                    .all(|status| status.pointer(key) == all[0].pointer(key)),
                "{all:?}"
            );
        }
        ensure!(all[0]["group"] != all[1]["group"] && all[1]["group"] != all[2]["group"]);
        anna.restart()?;
    }
    ensure!(names(&anna)? == ["folder", "photos", "work"]);

    // Ben has heard of nothing but the folder that was shared.
    let seen =
        ben.ctl_ok(["--folder", "work", "peers", "--all", "--json"])? + &fs::read_to_string(ben.log_path())?;
    let (nas_id, photos) = (
        status(&nas, "photos")?["device"].clone(),
        status(&nas, "photos")?["group"].clone(),
    );
    for secret in [&nas_id["id"], &nas_id["peer_id"], &photos] {
        let secret = secret.as_str().context("an id")?;
        ensure!(!seen.contains(&secret[..16]), "{secret} in {seen}");
    }
    ensure!(ben.tree()?.file_count() == 0 && !dir(&ben, "photos").exists());
    Ok(())
}

#[test]
fn a_command_that_changes_something_needs_a_folder() -> Result<()> {
    let anna = Device::started("anna")?;
    let work = add(&anna, "work")?;
    for command in [&["invite", "create"][..], &["rescan"], &["lock", "plan"]] {
        let ctl = refused(&anna, command.iter().copied(), "--folder work")?;
        ensure!(ctl.code == Some(64) && ctl.stdout.is_empty(), "{ctl:?}");
    }
    refused(&anna, ["--folder", "wrok", "status"], "--folder work")?;
    let overview = anna.ctl_ok(["status"])?;
    ensure!(
        overview
            .lines()
            .filter(|line| line.starts_with("work ") || line.starts_with("folder "))
            .count()
            == 2,
        "{overview}"
    );
    // Scripts that know one folder still find its status.
    let json = anna.ctl_json(["status", "--json"])?;
    ensure!(
        json["folder"]["path"] == text(&anna.folder()) && json["folders"][1]["name"] == "work",
        "{json}"
    );

    let listed = anna.ctl_ok(["conflict"])?;
    ensure!(
        listed.contains(text(&anna.folder())) && listed.contains(text(&work)),
        "{listed}"
    );
    let secret = work.join("secret");
    refused(
        &anna,
        ["--folder", "folder", "ignore", "add", text(&secret)],
        "another synced folder",
    )?;
    anna.ctl_ok(["ignore", "add", text(&secret)])?;
    ensure!(
        anna.ctl_ok(["--folder", "work", "ignore", "list"])?
            .contains("\n/secret")
    );

    fs::write(work.join("plan"), "draft")?;
    anna.ctl_ok(["--sync-dir", text(&work), "wait", "--for", "in-sync"])?;
    anna.ctl_ok(["lock", text(&work.join("plan"))])?;
    let locks = |name| anna.ctl_ok(["--folder", name, "locks", "--json"]);
    ensure!(locks("work")?.contains("plan") && !locks("folder")?.contains("plan"));
    Ok(())
}

#[test]
fn overlapping_folders_and_a_second_folder_of_one_group_are_refused() -> Result<()> {
    let (anna, ben) = (Device::started("anna")?, Device::started("ben")?);
    let work = add(&anna, "work")?;
    let adding = |path: &Path, words| refused(&anna, ["folder", "add", text(path), "--name", "other"], words);
    adding(&work, "already synced as work")?;
    adding(&work.join("sub"), "inside the folder work")?;
    adding(work.parent().context("a parent")?, "contains the folder")?;
    adding(&anna.state().join("sub"), "key and state")?;
    adding(&ben.path("sub"), "inside the synced folder")?;
    refused(
        &anna,
        ["folder", "add", text(&dir(&anna, "x")), "--name", "work"],
        "--name",
    )?;
    ensure!(!work.join("sub").exists() && !dir(&anna, "x").exists());

    share(&anna, &ben, "work")?;
    let ticket = invite(&anna, "work")?;
    refused(
        &ben,
        ["join", &ticket, "--path", text(&dir(&ben, "again"))],
        "already syncs",
    )?;
    refused(
        &ben,
        ["--folder", "folder", "join", &ticket],
        "another folder in that group",
    )?;
    refused(
        &ben,
        ["join", "p2ps1nonsense", "--path", text(&dir(&ben, "again"))],
        "ticket",
    )?;
    ensure!(names(&anna)? == ["folder", "work"] && names(&ben)? == ["folder", "work"]);
    Ok(())
}

#[test]
fn an_offer_needs_no_ticket_and_removal_from_one_folder_leaves_the_other() -> Result<()> {
    let (anna, mut nas) = (Device::started("anna")?, Device::started("nas")?);
    share(&anna, &nas, "folder")?;
    arrives(&anna, &nas, "folder", "first")?;
    add(&anna, "photos")?;
    refused(&anna, ["folder", "share", "photos", "nobody"], "No member")?;
    anna.ctl_ok(["folder", "share", "photos", "nas"])?;
    nas.restart()?;
    ensure!(nas.ctl_ok(["status"])?.contains("folder accept photos") && names(&nas)? == ["folder"]);
    nas.ctl_ok(["folder", "accept", "photos", "--path", text(&dir(&nas, "photos"))])?;
    arrives(&anna, &nas, "photos", "shared")?;
    ensure!(!nas.ctl_ok(["folder", "list"])?.contains("offers"));

    anna.ctl_ok(["--folder", "photos", "member", "remove", "nas", "--yes"])?;
    until("the removal", || {
        Ok(status(&nas, "photos")?["folder"]["state"] == "removed")
    })?;
    fs::write(dir(&anna, "photos").join("private"), "")?;
    anna.ctl_ok(["--folder", "photos", "wait", "--for", "in-sync"])?;
    arrives(&anna, &nas, "folder", "second")?;
    ensure!(!dir(&nas, "photos").join("private").exists());
    Ok(())
}

#[test]
fn a_folder_keeps_its_state_when_it_is_moved_or_added_again() -> Result<()> {
    let (anna, mut ben) = (Device::started("anna")?, Device::started("ben")?);
    add(&anna, "work")?;
    share(&anna, &ben, "work")?;
    arrives(&ben, &anna, "work", "first")?;
    let (work, moved) = (dir(&ben, "work"), dir(&ben, "moved"));

    refused(&ben, ["folder", "move", "work", text(&ben.path("sub"))], "nested")?;
    ben.ctl_ok(["folder", "move", "work", text(&moved)])?;
    ensure!(moved.join("first").exists() && !work.exists());
    // Moved back behind the daemon's back, it is reported as missing and the other folder runs.
    ben.stop()?;
    fs::rename(&moved, &work)?;
    ben.start()?;
    let failure = status(&ben, "work")?["folder"]["failure"].to_string();
    ensure!(
        failure.contains("folder move work") && !moved.exists(),
        "{failure}"
    );
    ben.ctl_ok(["--folder", "folder", "wait", "--for", "in-sync"])?;
    ben.ctl_ok(["folder", "move", "work", text(&work)])?;
    arrives(&ben, &anna, "work", "second")?;

    ben.ctl_ok(["folder", "remove", "work"])?;
    ensure!(names(&ben)? == ["folder"] && work.join("second").exists());
    ensure!(ben.ctl_ok(["folder", "add", text(&work)])?.contains("Resumed"));
    arrives(&anna, &ben, "work", "third")?;

    // Without its files it continues the same log, and deletes nothing.
    ben.ctl_ok(["folder", "remove", "work"])?;
    fs::remove_dir_all(&work)?;
    refused(&ben, ["folder", "add", text(&work)], "hint: To download it again")?;
    share(&anna, &ben, "work")?;
    arrives(&ben, &anna, "work", "fourth")?;
    until("the old files", || {
        Ok(["first", "second", "third"]
            .iter()
            .all(|file| work.join(file).exists()))
    })?;
    ensure!(!status(&anna, "work")?.to_string().contains("FORKED"));
    Ok(())
}

#[test]
fn a_join_never_resumes_a_removed_folder_of_another_group() -> Result<()> {
    let (anna, ben) = (Device::started("anna")?, Device::started("ben")?);
    let work = dir(&ben, "work");
    for name in ["work", "other"] {
        add(&anna, name)?;
    }
    share(&anna, &ben, "work")?;
    arrives(&ben, &anna, "work", "first")?;
    let copy = dir(&ben, "copy");
    ensure!(
        Command::new("cp")
            .arg("-a")
            .args([&work, &copy])
            .status()?
            .success()
    );
    refused(&ben, ["folder", "add", text(&copy)], "a copy of it")?;

    ben.ctl_ok(["--folder", "work", "lock", "first"])?;
    ensure!(ben.ctl_ok(["folder", "remove", "work"])?.contains("holds 1 lock"));
    fs::write(work.join("secret"), "")?;
    let ticket = invite(&anna, "other")?;
    let joining = ["join", &ticket, "--path", text(&work)];
    refused(&ben, joining, "synced with another group")?;
    fs::remove_dir_all(work.join(".p2p-sync"))?;
    // A folder that was never shared may be used.
    ben.ctl_ok(["folder", "add", text(&work), "--name", "alone"])?;
    ben.ctl_ok(["folder", "remove", "alone"])?;
    ben.ctl_ok(joining)?;
    until("the file", || Ok(dir(&anna, "other").join("secret").exists()))?;
    ensure!(!dir(&anna, "work").join("secret").exists());
    Ok(())
}

#[test]
fn the_configured_folder_can_be_moved_and_removed() -> Result<()> {
    let mut anna = Device::started("anna")?;
    let (before, moved) = (anna.status()?.0, dir(&anna, "moved"));
    anna.ctl_ok(["folder", "move", "folder", text(&moved)])?;
    anna.restart()?;
    let after = anna.status()?.0;
    ensure!(
        after["folder"]["path"] == text(&moved) && after["group"] == before["group"],
        "{after}"
    );
    anna.ctl_ok(["folder", "remove", "folder"])?;
    anna.restart()?;
    ensure!(names(&anna)?.is_empty() && !anna.folder().exists());
    refused(&anna, ["invite", "create"], "folder add")?;
    anna.ctl_ok(["folder", "add", text(&moved)])?;
    let resumed = anna.status()?.0;
    ensure!(
        resumed["group"] == before["group"] && resumed["device"] == before["device"],
        "{resumed}"
    );
    Ok(())
}

#[test]
fn declared_folders_follow_the_configuration_and_adopt_an_existing_state() -> Result<()> {
    let (mut single, ben) = (Device::started("single")?, Device::started("ben")?);
    share(&single, &ben, "folder")?;
    arrives(&ben, &single, "folder", "first")?;
    let id = single.status()?.0["device"]["id"].clone();
    single.stop()?;

    let config = tempfile::NamedTempFile::new()?;
    // The adopted folder gets another port, and there is no mDNS to find it.
    let args = ["--config", text(config.path()), "--peer", &ben.address()]
        .map(str::to_owned)
        .to_vec();
    let mut anna = Device::with_options(
        "anna",
        DeviceOptions {
            args,
            ..DeviceOptions::default()
        },
    )?;
    anna.start()?;
    let reload = |text: String, expected: &[&str]| {
        fs::write(config.path(), text)?;
        anna.reload()?;
        until("the reload", || Ok(names(&anna)? == expected))
    };
    let adopted = format!(
        "[folders.old]\npath = {:?}\nstate_dir = {:?}\n",
        single.folder(),
        single.state()
    );
    let mirror = format!(
        "[folders.mirror]\npath = {:?}\nmode = \"receive-only\"\n",
        dir(&anna, "mirror")
    );
    reload(adopted.clone() + &mirror, &["folder", "mirror", "old"])?;
    arrives(&ben, &single, "folder", "adopted")?;
    ensure!(status(&anna, "old")?["device"]["id"] == id && status(&anna, "mirror")?["device"]["id"] != id);
    ensure!(anna.ctl_ok(["folder", "list"])?.contains("(receive-only)"));
    refused(&anna, ["folder", "remove", "old"], "[folders.old]")?;
    reload(adopted, &["folder", "old"])
}

#[test]
fn one_way_folders_neither_send_nor_apply_the_other_direction() -> Result<()> {
    let (anna, nas) = (Device::started("anna")?, Device::started("nas")?);
    let (source, mirror) = (dir(&anna, "photos"), dir(&nas, "photos"));
    anna.ctl_ok(["folder", "add", text(&source), "--mode", "send-only"])?;
    let ticket = anna.ctl_ok(["--folder", "photos", "invite", "create", "--role", "editor"])?;
    nas.ctl_ok([
        "join",
        ticket.trim(),
        "--path",
        text(&mirror),
        "--mode",
        "receive-only",
    ])?;
    arrives(&anna, &nas, "photos", "first")?;
    fs::write(mirror.join("local"), "")?;
    fs::remove_file(mirror.join("first"))?;
    until("the deletion to be reverted", || {
        Ok(mirror.join("first").exists())
    })?;
    arrives(&anna, &nas, "photos", "second")?;
    nas.ctl_ok(["folder", "remove", "photos"])?;
    fs::write(mirror.join("first"), "overwritten")?;
    ensure!(
        nas.ctl_ok(["folder", "add", text(&mirror)])?
            .contains("receive-only")
    );
    until("the edit to be reverted", || {
        Ok(fs::read(mirror.join("first")).ok() == fs::read(source.join("first")).ok())
    })?;
    ensure!(fs::read(source.join("first"))? != b"overwritten" && !source.join("local").exists());
    Ok(())
}

#[test]
fn a_send_only_folder_that_differs_calls_no_peer_up_to_date() -> Result<()> {
    let (anna, ben) = (Device::started("anna")?, Device::started("ben")?);
    anna.ctl_ok([
        "folder",
        "add",
        text(&dir(&anna, "photos")),
        "--mode",
        "send-only",
    ])?;
    let ticket = anna.ctl_ok(["--folder", "photos", "invite", "create", "--role", "editor"])?;
    let joined = ben.ctl_ok(["join", ticket.trim(), "--path", text(&dir(&ben, "photos"))])?;
    ensure!(joined.contains("see: syncctl --folder photos status"), "{joined}");
    arrives(&anna, &ben, "photos", "first")?;
    fs::write(dir(&ben, "photos").join("added"), "by ben")?;
    let shown = |command| anna.ctl_ok(["--folder", "photos", command]);
    for command in ["status", "progress"] {
        let mut output = String::new();
        until("the difference to be shown", || {
            output = shown(command)?;
            Ok(output.contains("ben differs from this folder in 1 path"))
        })?;
        ensure!(
            !output.contains("up to date") && !output.contains("Download"),
            "{output}"
        );
    }
    let peers = anna.ctl_ok(["--folder", "photos", "peers", "--json"])?;
    ensure!(!peers.contains(r#""in_sync":true"#), "{peers}");
    let status = shown("status")?;
    ensure!(status.contains(": syncctl --folder photos override"), "{status}");
    anna.ctl_ok(["--folder", "photos", "override", "--yes"])?;
    until("the folders to be equal", || {
        Ok(shown("status")?.contains("ben is up to date"))
    })
}

#[test]
fn a_join_whose_caller_has_given_up_does_not_block_the_next() -> Result<()> {
    let (mut gone, anna, ben) = (
        Device::started("gone")?,
        Device::started("anna")?,
        Device::started("ben")?,
    );
    let unreachable = gone.invite()?;
    gone.stop()?;
    let work = dir(&ben, "work");
    let place = ["--path", text(&work), "--name", "job", "--mode", "receive-only"];
    // On a busy machine the time may be up before the folder is added.
    until("an abandoned join", || {
        let ctl = ben.ctl(["--timeout", "1s", "join", &unreachable].into_iter().chain(place))?;
        ensure!(ctl.code == Some(75), "{ctl:?}");
        Ok(ctl.stderr.contains("Folder: "))
    })?;
    ben.ctl_ok(["join", &anna.invite()?].into_iter().chain(place))?;
    anna.write("note", "hello")?;
    until("the file", || Ok(work.join("note").exists()))
}

#[test]
fn an_offer_of_a_device_that_has_gone_can_be_accepted_later() -> Result<()> {
    let (mut anna, ben) = (Device::started("anna")?, Device::started("ben")?);
    ben.join(&anna.invite()?)?;
    add(&anna, "work")?;
    until("the offer to be sent", || {
        Ok(anna.ctl(["folder", "share", "work", "ben"])?.code == Some(0))
    })?;
    anna.stop()?;
    let work = dir(&ben, "work");
    let accept = ["folder", "accept", "work", "--path", text(&work)];
    refused(
        &ben,
        ["--timeout", "1s"].into_iter().chain(accept),
        "did not respond",
    )?;
    anna.start()?;
    ben.ctl_ok(accept)?;
    arrives(&anna, &ben, "work", "note")
}
