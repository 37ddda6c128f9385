//! `confirm-deletes --restore` with real daemons.

use std::fs;
use std::io::Write as _;
use std::os::unix::fs::PermissionsExt;

use anyhow::{Result, ensure};
use p2p_sync_tests::harness::{Device, PATIENCE, settle, wait_until};

use super::wait_status;

/// anna with 150 photos and two texts, and nas, which joins in this role.
fn pair(role: &str) -> Result<(Device, Device)> {
    pair_with(Device::started("anna")?, role)
}

fn without_own_saves() -> Result<Device> {
    let mut anna = Device::new("anna")?;
    anna.configure("[versions]\nown_saves = '0'\n")?;
    anna.start()?;
    Ok(anna)
}

fn pair_with(anna: Device, role: &str) -> Result<(Device, Device)> {
    let nas = Device::started("nas")?;
    fs::create_dir_all(anna.path("photos/empty"))?;
    fs::set_permissions(anna.path("photos"), fs::Permissions::from_mode(0o700))?;
    for number in 0..150 {
        anna.write(&format!("photos/{number}.jpg"), format!("photo {number}"))?;
    }
    anna.write("letter.txt", "old letter")?;
    anna.write("thesis.txt", "old thesis")?;
    wait_until("the files to be published", PATIENCE, || {
        let total = anna.status()?.folder("files_total");
        Ok((total == Some(154))
            .then_some(())
            .ok_or_else(|| format!("{total:?}")))
    })?;
    nas.join(&crate::roles::ticket(&anna, &["--role", role])?)?;
    settle(&[&anna, &nas])?;
    Ok((anna, nas))
}

fn wait_for_question(device: &mut Device) -> Result<()> {
    wait_status(device, "the question", |status| {
        status["folder"]["mass_changes"][0]["count"] == 150
    })
}

#[test]
fn restore_keeps_unrelated_work() -> Result<()> {
    let (mut anna, mut nas) = pair("editor")?;
    nas.write("letter.txt", "new letter")?;
    fs::remove_dir_all(nas.path("photos"))?;
    wait_for_question(&mut anna)?;
    nas.write("thesis.txt", "new thesis")?;
    wait_until("the unrelated edit", PATIENCE, || {
        let text = fs::read_to_string(anna.path("thesis.txt"))?;
        Ok(if text == "new thesis" { Ok(()) } else { Err(text) })
    })?;
    for device in [&anna, &nas] {
        let status = device.ctl_ok(["status"])?;
        ensure!(
            status.contains("150 deletions from nas await confirmation. To restore"),
            "{status}"
        );
        ensure!(
            !status.contains("up to date") && !status.contains(" needs ") && !status.contains("out of sync"),
            "{status}"
        );
    }
    nas.restart()?;
    wait_for_question(&mut nas)?;
    // Only anna has the photos, and a dry run asks only connected members.
    wait_status(&mut nas, "the connection", |status| {
        status["peers"]["connected"] == 1
    })?;
    let preview = nas.ctl_ok(["confirm-deletes", "--restore", "--dry-run"])?;
    ensure!(
        preview.matches("undelete  photos/").count() == 150 && !preview.contains(".txt"),
        "{preview}"
    );
    ensure!(!nas.path("photos").exists());
    let report = nas.ctl_json(["confirm-deletes", "nas", "--restore", "--json"])?;
    ensure!(report["restored"] == 150 && report["failed"] == 0, "{report}");
    settle(&[&anna, &nas])?;
    ensure!(fs::read_dir(anna.path("photos"))?.count() == 151);
    ensure!(fs::read(anna.path("letter.txt"))? == b"new letter");
    ensure!(fs::read(anna.path("thesis.txt"))? == b"new thesis");
    Ok(())
}

#[test]
fn restore_fails_while_the_viewer_is_offline_and_then_fetches_from_it() -> Result<()> {
    let (mut anna, mut nas) = pair_with(without_own_saves()?, "viewer")?;
    let before = anna.tree()?;
    fs::remove_dir_all(anna.path("photos"))?;
    wait_for_question(&mut nas)?;
    nas.stop()?;
    let failed = anna.ctl(["confirm-deletes", "anna", "--restore"])?;
    ensure!(failed.code == Some(1), "{failed:?}");
    ensure!(
        failed
            .stdout
            .contains("photos/7.jpg: no connected device has its content"),
        "{failed:?}"
    );
    wait_for_question(&mut anna)?;
    nas.start()?;
    wait_until("a complete restore", PATIENCE, || {
        let answer = anna.ctl(["confirm-deletes", "anna", "--restore"])?;
        Ok(if answer.code == Some(0) {
            Ok(())
        } else {
            Err(answer.stderr)
        })
    })?;
    let after = settle(&[&anna, &nas])?;
    ensure!(after == before, "{after:?}");
    Ok(())
}

#[test]
fn restore_lists_files_that_no_device_has() -> Result<()> {
    let (mut anna, nas) = pair_with(without_own_saves()?, "editor")?;
    nas.ctl_ok(["choose", "without", "photos"])?;
    fs::remove_dir_all(anna.path("photos"))?;
    wait_for_question(&mut anna)?;
    let failed = anna.ctl(["confirm-deletes", "--restore"])?;
    ensure!(
        failed.code == Some(1) && failed.stderr.contains("150 files cannot be restored"),
        "{failed:?}"
    );
    ensure!(anna.status()?.0["folder"]["files_needed"] == 0);
    anna.ctl_ok(["confirm-deletes"])?;
    anna.wait_in_sync()
}

#[test]
fn moving_a_directory_twice_raises_no_question() -> Result<()> {
    let (anna, nas) = pair("editor")?;
    for (from, to) in [("photos", "pictures"), ("pictures", "archive")] {
        fs::rename(nas.path(from), nas.path(to))?;
        settle(&[&anna, &nas])?;
        ensure!(anna.path(to).join("7.jpg").exists() && !anna.path(from).exists());
        ensure!(!super::has_warning(&anna.status()?.0, "MASS_CHANGES"));
    }
    Ok(())
}

#[test]
fn an_editor_restores_only_within_its_scope() -> Result<()> {
    let (anna, mut nas) = pair("editor")?;
    let mut guest = Device::started("guest")?;
    guest.join(&crate::roles::ticket(&anna, &["--scope", "guest"])?)?;
    let before = settle(&[&anna, &nas, &guest])?;
    fs::remove_dir_all(anna.path("photos"))?;
    wait_for_question(&mut guest)?;
    let failed = guest.ctl(["confirm-deletes", "--restore"])?;
    ensure!(
        failed.code == Some(1) && failed.stdout.contains("role does not allow"),
        "{failed:?}"
    );
    wait_for_question(&mut nas)?;
    nas.ctl_ok(["confirm-deletes", "--restore"])?;
    ensure!(settle(&[&anna, &nas, &guest])? == before);
    Ok(())
}

#[test]
fn the_web_ui_refuses_an_outdated_answer_and_reports_the_restore() -> Result<()> {
    let (anna, mut nas) = pair("editor")?;
    let before = anna.tree()?;
    fs::remove_dir_all(anna.path("photos"))?;
    wait_for_question(&mut nas)?;
    let browser = crate::page::Browser::open(&nas)?;
    let advice = "undo anna@held";
    let preview = browser.get("/restore?path=photos&at=2100-01-01T10:00")?;
    ensure!(preview.contains(advice), "{preview}");
    let dated = nas.ctl(["restore", "--before", "0s", "letter.txt"])?;
    ensure!(dated.stderr.contains(advice), "{dated:?}");
    let pending = browser.activity()?;
    ensure!(pending.contains("Waiting for your decision"), "{pending}");
    let page = browser.answer("/mass", "device=anna&count=120&answer=delete")?;
    ensure!(
        page.contains("answer again") && page.contains("anna deleted 150 files"),
        "{page}"
    );
    let page = browser.answer("/mass", "device=anna&count=150&answer=restore")?;
    ensure!(page.contains("Restored 150 files in photos."), "{page}");
    ensure!(settle(&[&anna, &nas])? == before);
    Ok(())
}

/// Rewrites each file in one step. After a truncation and a long pause, the write would count as a user's later save.
fn overwrite(device: &Device, dir: &str, numbers: std::ops::Range<u32>) -> Result<()> {
    for number in numbers {
        let path = device.path(&format!("{dir}/{number}.jpg"));
        let mut file = fs::File::options().write(true).open(path)?;
        file.write_all(format!("encrypted {number}").as_bytes())?;
    }
    Ok(())
}

/// Restores on anna, and checks that the photos are intact in `pics` and nowhere else.
fn restore_pics(anna: &mut Device, nas: &mut Device) -> Result<()> {
    wait_for_question(nas)?;
    wait_for_question(anna)?;
    anna.ctl_ok(["confirm-deletes", "--restore"])?;
    let tree = settle(&[anna, nas])?;
    for number in 0..150 {
        let text = fs::read_to_string(anna.path(&format!("pics/{number}.jpg")))?;
        ensure!(text == format!("photo {number}"), "{text}");
    }
    ensure!(
        fs::read_dir(anna.path("pics"))?.count() == 151 && !anna.path("photos").exists(),
        "{tree:?}"
    );
    Ok(())
}

#[test]
fn a_held_rewrite_follows_a_rename_on_either_device() -> Result<()> {
    // If the rewriting device renames, the held files do not arrive at the new path before the answer.
    for (mover, moved) in [(0, "pics/99.jpg"), (1, "pics/0.jpg")] {
        let (mut anna, mut nas) = pair("editor")?;
        overwrite(&nas, "photos", 0..60)?;
        settle(&[&anna, &nas])?;
        overwrite(&nas, "photos", 60..150)?;
        wait_for_question(&mut anna)?;
        let mover = [&anna, &nas][mover];
        fs::rename(mover.path("photos"), mover.path("pics"))?;
        wait_until("the rename", PATIENCE, || {
            let has_arrived = [&anna, &nas].iter().all(|device| device.path(moved).exists());
            Ok(has_arrived.then_some(()).ok_or_else(String::new))
        })?;
        anna.restart()?;
        restore_pics(&mut anna, &mut nas)?;
    }
    Ok(())
}

#[test]
fn a_rewrite_in_the_same_moment_as_a_rename_is_held_and_restored() -> Result<()> {
    let (mut anna, mut nas) = pair("editor")?;
    anna.stop()?;
    fs::rename(nas.path("photos"), nas.path("pics"))?;
    for n in 0..150 {
        fs::write(nas.path(&format!("pics/{n}.jpg")), format!("encrypted {n}"))?;
    }
    wait_for_question(&mut nas)?;
    anna.start()?;
    wait_for_question(&mut anna)?;
    restore_pics(&mut anna, &mut nas)
}

#[test]
fn a_rewrite_after_a_rename_is_held_by_a_device_that_was_offline() -> Result<()> {
    let (mut anna, mut nas) = pair("editor")?;
    anna.stop()?;
    fs::rename(nas.path("photos"), nas.path("pics"))?;
    wait_until("the rename to be published", PATIENCE, || {
        let log = nas.ctl(["log", "pics/149.jpg", "--json"])?.stdout;
        Ok(log.contains("photos/149.jpg").then_some(()).ok_or(log))
    })?;
    overwrite(&nas, "pics", 0..150)?;
    wait_for_question(&mut nas)?;
    anna.start()?;
    wait_for_question(&mut anna)?;
    let is_intact = |path: &&str| fs::read(anna.path(path)).is_ok_and(|bytes| bytes == b"photo 7");
    ensure!(["photos/7.jpg", "pics/7.jpg"].iter().any(is_intact));
    restore_pics(&mut anna, &mut nas)
}

#[test]
fn a_restore_in_the_web_ui_counts_the_files_that_stay_deleted() -> Result<()> {
    let (mut anna, nas) = pair("editor")?;
    for number in 0..110 {
        nas.write(&format!("own/{number}.jpg"), format!("own {number}"))?;
    }
    let count = || fs::read_dir(anna.path("own")).map_or(0, Iterator::count);
    crate::folders::until("the new files", || Ok(count() == 110))?;
    settle(&[&anna, &nas])?;
    // Its own recent files are exempt from the guard.
    fs::remove_dir_all(nas.path("own"))?;
    crate::folders::until("the first deletions", || Ok(count() == 0))?;
    fs::remove_dir_all(nas.path("photos"))?;
    wait_for_question(&mut anna)?;
    wait_status(&mut anna, "the applied change", |status| {
        status["folder"]["applied_mass_changes"][0]["count"].as_u64() >= Some(110)
    })?;
    let id = nas.ctl_json(["status", "--json"])?["device"]["id"]
        .as_str()
        .unwrap_or_default()
        .to_owned();
    let page = crate::page::Browser::open(&anna)?
        .answer("/mass", &format!("device={id}&count=150&answer=restore"))?;
    ensure!(
        page.contains("110 more files are still deleted") && page.contains(">Undo<"),
        "{page}"
    );
    Ok(())
}
