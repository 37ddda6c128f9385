//! An edit stays where its author expects it.

use std::time::Duration;

use p2p_sync_tests::harness::fill_file;

use super::*;

#[test]
fn a_commit_brings_back_a_repository_that_was_deleted_under_automatic_locks() -> Result<()> {
    commit_to_deleted_repository("git init --template= repo")
}

#[test]
fn a_commit_brings_back_a_deleted_reftable_repository() -> Result<()> {
    commit_to_deleted_repository("git init --template= --ref-format=reftable repo")
}

fn commit_to_deleted_repository(init: &str) -> Result<()> {
    let group = Group::of(2)?;
    let (anna, ben) = (&group[0], &group[1]);
    if let Err(error) = shell(&anna.folder(), init) {
        println!("Skipped: git is missing or too old: {error}");
        return Ok(());
    }
    let commit = |device: &Device, name: &str| {
        let git = "git -c user.name=Test -c user.email=test@example.org -c maintenance.auto=false";
        shell(
            &device.path("repo"),
            &format!("echo {name} > {name}; git add .; {git} commit -m {name}"),
        )
    };
    commit(anna, "first")?;
    group.settle()?;
    commit(anna, "second")?;
    anna.ctl_ok(["wait", "--for", "others"])?;
    ben.ctl_ok(["pause"])?;
    fs::remove_dir_all(anna.path("repo"))?;
    anna.wait_in_sync()?;
    commit(ben, "offline")?;
    ben.ctl_ok(["resume"])?;
    for device in [anna, ben] {
        let check = "export GIT_DIR=repo/.git; git log --all --oneline | grep offline; git fsck";
        until("the commit", || Ok(shell(&device.folder(), check).is_ok()))?;
    }
    Ok(())
}

#[test]
fn an_edit_avoids_a_trash_and_is_named_if_it_follows_into_a_hidden_directory() -> Result<()> {
    let mut group = Group::of(2)?;
    shell(
        &group[0].folder(),
        "mkdir .trash .archive; for f in ideas plan unedited; do echo $f > $f.md; done",
    )?;
    group.settle()?;
    group[1].stop()?;
    shell(
        &group[0].folder(),
        "mv ideas.md .trash; mv plan.md unedited.md .archive",
    )?;
    group[0].wait_in_sync()?;
    shell(&group[1].folder(), "echo edit | tee -a ideas.md plan.md")?;
    group[1].start()?;
    until("the carried edit", || Ok(!group[1].path("plan.md").exists()))?;
    group.settle()?;
    shell(
        &group[1].folder(),
        "grep edit ideas.md; grep edit .archive/plan.md",
    )?;
    group[1].restart()?;
    for device in &group.devices {
        ensure!(
            !wait_for_status(device, &["EDIT_HIDDEN", ".archive/plan.md"])?.contains(".archive/unedited")
        );
    }
    shell(&group[1].folder(), "mv .archive/plan.md .")?;
    until("the warning to end", || {
        Ok(!group[1].status()?.0.to_string().contains("EDIT_HIDDEN"))
    })
}

#[test]
fn a_renamed_and_edited_file_keeps_its_old_name_until_its_content_arrives() -> Result<()> {
    for is_seen_as_rename in [true, false] {
        let mut group = Group::of(2)?;
        fill_file(&group[0].path("draft"), 4 << 20, 1)?;
        group[0].write("obsolete", "small")?;
        group.settle()?;
        group[1].ctl_ok(["limit", "--down", "100kB/s"])?;
        group[1].stop()?;
        group[0].stop()?;
        shell(&group[0].folder(), "mv draft final; rm obsolete")?;
        if is_seen_as_rename {
            group[0].start()?;
            group[0].wait_in_sync()?;
            group[0].stop()?;
        }
        fill_file(&group[0].path("final"), 4 << 20, 2)?;
        group[0].start()?;
        group[0].wait_in_sync()?;
        group[1].start()?;
        until("the unrelated deletion", || {
            Ok(!group[1].path("obsolete").exists())
        })?;
        group[0].kill()?;
        wait_for_status(&group[1], &["PATH_STUCK"])?;
        ensure!(group[1].path("draft").exists() || group[1].path("final").exists());
        group[1].ctl_ok(["limit", "--reset"])?;
        group[0].start()?;
        settle_as_left(&group, 0)?;
    }
    Ok(())
}

#[test]
fn an_old_save_of_a_stopped_device_loses_to_a_later_one_and_can_be_merged() -> Result<()> {
    let mut group = Group::of(2)?;
    group[0].write("table.csv", "a\nb\nc\nd\n")?;
    group[0].write("ancestor.csv", "a\nb\nc\nd\n")?;
    group[0].write("plan.md", "first\n")?;
    group.settle()?;
    group[1].stop()?;
    group[1].write("plan.md", "old\n")?;
    group[1].write("table.csv", "old\nb\nc\nd\n")?;
    // A change time cannot be set, and saves within ten seconds count as simultaneous.
    let saved = fs::metadata(group[1].path("table.csv"))?.modified()?;
    until("the save to be old", || {
        Ok(saved.elapsed()? > Duration::from_secs(11))
    })?;
    group[0].write("table.csv", "a\nb\nc\nnew\n")?;
    group[0].write("plan.md", "new\n")?;
    group[0].wait_in_sync()?;
    group[1].start()?;
    group.settle()?;
    until("the later save to win after the merge has failed", || {
        Ok(
            fs::read(group[0].path("plan.md"))? == b"new\n"
                && fs::read(group[1].path("plan.md"))? == b"new\n",
        )
    })?;
    group.settle()?;
    shell(&group[0].folder(), "grep new plan.md; grep old plan*ben*.md")?;
    shell(&group[0].folder(), "grep new table.csv; grep old table*ben*.csv")?;
    group[0].ctl_ok(["conflict", "merge", "table.csv"])?;
    ensure!(fs::read(group[0].path("table.csv"))? == b"old\nb\nc\nnew\n");
    Ok(())
}

#[test]
fn a_save_in_an_excluded_directory_survives_two_carries() -> Result<()> {
    let mut group = Group::of(3)?;
    group[0].write("d/x", "the group's")?;
    group.settle()?;
    group[2].ctl_ok(["exclude", "d"])?;
    let [mover, other, author] = &mut group.devices[..] else {
        unreachable!()
    };
    let has_save =
        |device: &Device, dir| Ok(shell(&device.folder(), &format!("grep -r saved {dir}")).is_ok());
    mover.stop()?;
    author.connect(other)?;
    author.write("d/x", "saved")?;
    until("the save", || has_save(other, "d"))?;
    author.wait_in_sync()?;
    author.ctl_ok(["pause"])?;
    author.stop()?;
    other.stop()?;
    mover.start()?;
    shell(&mover.folder(), "mv d h")?;
    mover.wait_in_sync()?;
    mover.ctl_ok(["pause"])?;
    // The author learns of the move while both are paused. Each then carries the save while the other is off.
    author.start()?;
    wait_for(&["h/x"], || author.ctl_ok(["log", "--all"]))?;
    mover.stop()?;
    author.ctl_ok(["resume"])?;
    until("the author's carry", || has_save(author, "h"))?;
    author.stop()?;
    other.start()?;
    mover.start()?;
    mover.ctl_ok(["resume"])?;
    until("the mover's carry", || has_save(mover, "h"))?;
    author.start()?;
    author.connect(mover)?;
    author.ctl_ok(["wait", "--for", "connected"])?;
    author.wait_in_sync()?;
    mover.wait_in_sync()?;
    ensure!(has_save(mover, "h")?);
    Ok(())
}
