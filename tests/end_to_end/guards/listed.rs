//! Which mass changes raise a question with real daemons, and that the others are listed and can be undone.

use std::fs;
use std::path::Path;
use std::process::Command;
use std::time::{Duration, Instant, UNIX_EPOCH};

use anyhow::{Context, Result, ensure};
use p2p_sync_tests::harness::{Device, settle};

use super::{has_warning, wait_status};
use crate::folders::{self, until};

const COUNT: usize = 150;

fn fill(dir: &Path, text: &str) -> Result<()> {
    fs::create_dir_all(dir)?;
    (0..COUNT).try_for_each(|number| fs::write(dir.join(number.to_string()), format!("{text} {number}")))?;
    Ok(())
}

fn backdate(dir: &Path) -> Result<()> {
    let date = UNIX_EPOCH + Duration::from_secs(1_500_000_000);
    fs::read_dir(dir)?.try_for_each(|file| fs::File::open(file?.path())?.set_modified(date))?;
    Ok(())
}

fn intact(dir: &Path, text: &str) -> usize {
    let is_intact =
        |n: &usize| fs::read(dir.join(n.to_string())).is_ok_and(|it| it == format!("{text} {n}").as_bytes());
    (0..COUNT).filter(is_intact).count()
}

fn pair() -> Result<(Device, Device)> {
    let mut devices = crate::roles::group(&[("nas", "editor")])?;
    Ok((devices.remove(0), devices.remove(0)))
}

/// Returns a pair with photos that nas wrote.
fn pair_with_photos() -> Result<(Device, Device)> {
    let (anna, nas) = pair()?;
    fill(&nas.path("photos"), "photo")?;
    settle(&[&anna, &nas])?;
    Ok((anna, nas))
}

fn git(dir: &Path, commands: &[&str]) -> Result<()> {
    for command in commands {
        let output = Command::new("git")
            .args(["-c", "user.name=A", "-c", "user.email=a@example.org"])
            .args(command.split(' '))
            .env("GIT_CONFIG_GLOBAL", "/dev/null")
            .current_dir(dir)
            .output()?;
        ensure!(output.status.success(), "git {command}: {output:?}");
    }
    Ok(())
}

fn expect_held(device: &mut Device) -> Result<()> {
    wait_status(device, "the question", |status| {
        status["folder"]["mass_changes"][0]["count"] == COUNT
    })
}

/// Waits until a change is listed without a question, and returns the arguments of the undo command that `status` prints.
fn expect_listed(device: &mut Device) -> Result<Vec<String>> {
    wait_status(device, "the listing", |status| {
        status["folder"]["applied_mass_changes"][0]["count"].as_u64() >= Some(COUNT as u64)
    })?;
    let status = device.ctl_ok(["status"])?;
    ensure!(!has_warning(&device.status()?.0, "MASS_CHANGES"), "{status}");
    let command = status
        .lines()
        .find_map(|line| line.split_once("to undo: syncctl "));
    Ok(command
        .context(status.clone())?
        .1
        .split(' ')
        .map(str::to_owned)
        .collect())
}

#[test]
fn files_that_are_renamed_before_they_are_overwritten_are_held_and_restored() -> Result<()> {
    let (anna, mut nas) = pair_with_photos()?;
    let locked = |number| anna.path(&format!("photos/{number}.locked"));
    (0..COUNT).try_for_each(|number| fs::rename(anna.path(&format!("photos/{number}")), locked(number)))?;
    settle(&[&anna, &nas])?;
    (0..COUNT).try_for_each(|number| fs::write(locked(number), format!("encrypted {number}")))?;
    expect_held(&mut nas)?;
    nas.ctl_ok(["confirm-deletes", "--restore"])?;
    settle(&[&anna, &nas])?;
    ensure!(intact(&anna.path("photos"), "photo") == COUNT);
    Ok(())
}

#[test]
fn sorted_files_are_restored_in_their_albums_one_directory_at_a_time() -> Result<()> {
    let (anna, mut nas) = pair_with_photos()?;
    let sorted = |number| anna.path(&format!("albums/{}/{number}", number / 120));
    for number in 0..COUNT {
        fs::create_dir_all(sorted(number).with_file_name(""))?;
        fs::rename(anna.path(&format!("photos/{number}")), sorted(number))?;
    }
    settle(&[&anna, &nas])?;
    (0..COUNT).try_for_each(|number| fs::write(sorted(number), format!("edited {number}")))?;
    expect_held(&mut nas)?;
    let preview = nas.ctl_ok(["confirm-deletes", "--restore", "--dry-run"])?;
    ensure!(
        preview.contains("150 files (120 in albums/0, 30 in albums/1)"),
        "{preview}"
    );
    let restore = |dir| nas.ctl_ok(["confirm-deletes", "--restore", "--only", dir]);
    ensure!(
        restore("photos").is_err_and(|error| format!("{error:?}").contains("no files to restore in photos"))
    );
    let report = restore("albums/0")?;
    ensure!(report.contains("Restored 120 files in albums/0"), "{report}");
    nas.ctl_ok(["confirm-deletes"])?;
    settle(&[&anna, &nas])?;
    let found = [("photos", "photo"), ("albums/0", "photo"), ("albums/1", "edited")];
    ensure!(found.map(|(dir, text)| intact(&anna.path(dir), text)) == [0, 120, 30]);
    Ok(())
}

#[test]
fn files_that_are_replaced_under_new_names_are_held_and_restored() -> Result<()> {
    let (anna, mut nas) = pair_with_photos()?;
    for number in 0..COUNT {
        anna.write(&format!("photos/{number}.locked"), format!("encrypted {number}"))?;
        fs::remove_file(anna.path(&format!("photos/{number}")))?;
    }
    expect_held(&mut nas)?;
    nas.ctl_ok(["confirm-deletes", "--restore"])?;
    settle(&[&anna, &nas])?;
    ensure!(intact(&anna.path("photos"), "photo") == COUNT);
    Ok(())
}

#[test]
fn missing_files_stay_held_when_their_directory_is_renamed() -> Result<()> {
    let (mut anna, nas) = pair_with_photos()?;
    anna.write("photos/note", "stays")?;
    settle(&[&anna, &nas])?;
    anna.stop()?;
    (0..COUNT).try_for_each(|number| fs::remove_file(anna.path(&format!("photos/{number}"))))?;
    anna.start()?;
    wait_status(&mut anna, "the hold", |status| {
        status["folder"]["deletions_held"] == COUNT
    })?;
    fs::rename(anna.path("photos"), anna.path("2019"))?;
    until("the rename", || Ok(nas.path("2019/note").exists()))?;
    ensure!(anna.status()?.0["folder"]["deletions_held"] == COUNT);
    let report = anna.ctl_ok(["confirm-deletes", "--restore"])?;
    ensure!(report.contains("Restored 150 files"), "{report}");
    until("the photos", || {
        Ok([&anna, &nas].map(|device| intact(&device.path("2019"), "photo")) == [COUNT; 2])
    })
}

#[test]
fn a_held_deletion_reads_as_a_decision_and_untracked_files_are_not_exempt() -> Result<()> {
    let (anna, mut nas) = pair_with_photos()?;
    anna.write("notes.md", "notes")?;
    git(&anna.folder(), &["init -q", "add notes.md", "commit -qm one"])?;
    (0..89).try_for_each(|number| fs::remove_file(anna.path(&format!("photos/{number}"))))?;
    settle(&[&anna, &nas])?;
    nas.stop()?;
    fs::remove_dir_all(anna.path("photos"))?;
    until("the deletions", || {
        Ok(anna.status()?.0["folder"]["mass_changes"][0]["count"] == COUNT)
    })?;
    nas.start()?;
    expect_held(&mut nas)?;
    let state = || {
        format!(
            "{} deleted (restorable), {} held",
            COUNT - intact(&nas.path("photos"), "photo"),
            intact(&nas.path("photos"), "photo")
        )
    };
    until("the counts", || {
        Ok(nas
            .ctl_ok(["status"])?
            .contains(&format!("waiting for your decision: {}", state())))
    })?;
    let browser = crate::page::Browser::open(&nas)?;
    for text in [nas.ctl_ok(["status"])?, browser.get("/")?] {
        ensure!(
            text.contains(&state()) && !text.contains("Downloading") && !text.contains("Download  "),
            "{text}"
        );
    }
    ensure!(
        nas.ctl_ok(["progress"])?
            .contains("Waiting for your decision about 150 files")
    );
    let pending = browser.activity()?;
    ensure!(
        pending.contains("anna deleted 150 files in photos") && pending.contains("Delete on all devices"),
        "{pending}"
    );
    let all = browser.get("/questions?device=anna")?;
    ensure!(all.matches("<li>photos/").count() == COUNT, "{all}");
    Ok(())
}

#[test]
fn old_photos_that_were_added_today_are_not_recent_work() -> Result<()> {
    let (anna, mut nas) = pair()?;
    let card = folders::dir(&anna, "card");
    fill(&card, "photo")?;
    backdate(&card)?;
    fs::rename(card, anna.path("photos"))?;
    settle(&[&anna, &nas])?;
    fill(&anna.path("photos"), "encrypted")?;
    expect_held(&mut nas)
}

#[test]
fn deleting_an_unpacked_archive_is_listed_and_undone_in_the_web_ui() -> Result<()> {
    let (anna, mut nas) = pair()?;
    fill(&anna.path("manual"), "page")?;
    backdate(&anna.path("manual"))?;
    let before = settle(&[&anna, &nas])?;
    fs::remove_dir_all(anna.path("manual"))?;
    settle(&[&anna, &nas])?;
    nas.restart()?;
    let undo = expect_listed(&mut nas)?;
    ensure!(!has_warning(&nas.status()?.0, "MASS_CHANGE_APPLIED"));
    let unknown = nas.ctl(["confirm-deletes", "anna@99999", "--restore"])?;
    ensure!(unknown.stderr.contains("No such change"), "{unknown:?}");
    settle(&[&anna, &nas])?;
    let browser = crate::page::Browser::open(&nas)?;
    ensure!(browser.activity()?.contains("anna deleted 150 files"));
    let page = browser.answer(
        "/mass",
        &format!(
            "device=anna&change={}&answer=restore",
            undo[1].replace("anna@", "")
        ),
    )?;
    ensure!(page.contains("Restored 150 files in "), "{page}");
    ensure!(settle(&[&anna, &nas])? == before);
    Ok(())
}

#[test]
fn the_versions_that_a_listed_change_replaced_are_not_pruned() -> Result<()> {
    let (anna, mut nas) = pair()?;
    for text in ["draft", "first pass", "second pass"] {
        // Two writes of a file within a second are one change. The pause makes each pass a change of its own.
        let end = Instant::now() + Duration::from_millis(1_500);
        until("the end of the pause", || Ok(Instant::now() > end))?;
        fill(&anna.path("work"), text)?;
        settle(&[&anna, &nas])?;
    }
    // Other versions may be pruned, such as that of a file which was scanned while it was still empty.
    for text in ["first pass", "draft"] {
        let undo = expect_listed(&mut nas)?;
        nas.ctl_ok(["versions", "prune", "--yes"])?;
        anna.ctl_ok(["versions", "prune", "--yes"])?;
        nas.ctl_ok(undo.iter().map(String::as_str).chain(["--yes"]))?;
        settle(&[&anna, &nas])?;
        ensure!(intact(&anna.path("work"), text) == COUNT, "{text}");
    }
    Ok(())
}

#[test]
fn a_formatter_and_a_checkout_ask_nothing_although_git_is_ignored() -> Result<()> {
    let (anna, mut nas) = pair_with_photos()?;
    anna.ctl_ok(["ignore", "add", ".git"])?;
    git(
        &anna.folder(),
        &[
            "init -qb main",
            "commit -qm empty --allow-empty",
            "checkout -qb big",
            "add photos",
            "commit -qm big",
        ],
    )?;
    fill(&anna.path("photos"), "formatted")?;
    until("the rewrites", || {
        Ok(intact(&nas.path("photos"), "formatted") == COUNT)
    })?;
    expect_listed(&mut nas)?;
    git(&anna.folder(), &["checkout -qf main"])?;
    until("the checkout", || Ok(!nas.path("photos").exists()))
}

#[test]
fn an_unguarded_directory_asks_nothing() -> Result<()> {
    let (anna, mut nas) = pair_with_photos()?;
    nas.write("photos/.p2psync-unguarded", "")?;
    settle(&[&anna, &nas])?;
    fs::remove_dir_all(anna.path("photos"))?;
    until("the deletions", || Ok(!nas.path("photos").exists()))?;
    expect_listed(&mut nas).map(drop)
}

#[test]
fn files_that_move_to_another_synced_folder_need_no_answer() -> Result<()> {
    let (anna, mut nas) = pair_with_photos()?;
    let archive = folders::add(&anna, "archive")?;
    fs::rename(anna.path("photos"), archive.join("photos"))?;
    until("the deletions", || Ok(!nas.path("photos").exists()))?;
    expect_listed(&mut nas).map(drop)
}

#[test]
fn a_held_deletion_is_confirmed_when_the_other_folder_records_the_files_later() -> Result<()> {
    let (anna, mut nas) = pair_with_photos()?;
    let archive = folders::add(&anna, "archive")?;
    let outside = folders::dir(&anna, "outside");
    fs::rename(anna.path("photos"), &outside)?;
    expect_held(&mut nas)?;
    nas.stop()?;
    let name = anna.folder().file_name().context("a name")?.display().to_string();
    let is_held = || Ok(has_warning(&folders::status(&anna, &name)?, "MASS_CHANGES"));
    until("the question", is_held)?;
    fs::rename(outside, archive.join("photos"))?;
    until("the confirmation", || Ok(!is_held()?))
}

#[test]
fn deleted_files_of_a_paused_folder_do_not_confirm_a_deletion() -> Result<()> {
    let (anna, mut nas) = pair_with_photos()?;
    let copies = folders::add(&anna, "archive")?.join("photos");
    fill(&copies, "photo")?;
    anna.ctl_ok([
        "--folder",
        "archive",
        "wait",
        "--for",
        "in-sync",
        "--timeout",
        "90s",
    ])?;
    anna.ctl_ok(["--folder", "archive", "pause"])?;
    fs::remove_dir_all(copies)?;
    fs::remove_dir_all(anna.path("photos"))?;
    expect_held(&mut nas)?;
    // Ordinary work goes on across several checks for a move.
    let held_at = Instant::now();
    for name in (0..)
        .map(|n| format!("note {n}"))
        .take_while(|_| held_at.elapsed() < Duration::from_secs(4))
    {
        anna.write(&name, &name)?;
        until(&name, || Ok(nas.path(&name).exists()))?;
    }
    expect_held(&mut nas)
}

#[test]
fn the_send_only_device_of_a_backup_pair_can_restore() -> Result<()> {
    let (mut anna, mut nas) = pair_with_photos()?;
    for (device, mode) in [(&mut anna, "send-only"), (&mut nas, "receive-only")] {
        device.configure(&format!("[folder]\nmode = '{mode}'\n"))?;
        device.restart()?;
    }
    settle(&[&anna, &nas])?;
    fill(&anna.path("photos"), "encrypted")?;
    expect_held(&mut nas)?;
    expect_held(&mut anna)?;
    anna.ctl_ok(["confirm-deletes", "anna", "--restore"])?;
    settle(&[&anna, &nas])?;
    ensure!(intact(&anna.path("photos"), "photo") == COUNT);
    Ok(())
}
