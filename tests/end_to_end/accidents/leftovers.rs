//! A comparison neither deletes nor revives a file on a guess.

use super::*;
use crate::answer_leftovers;

/// Runs `script` in the second device's folder while it is stopped, and starts it with `--rebind`.
fn rebind_after(group: &mut Group, script: &str) -> Result<()> {
    group[1].stop()?;
    shell(&group[1].folder(), script)?;
    group[1].start_with(&["--rebind"])?;
    group[1].wait_in_sync().map(drop)
}

#[test]
fn files_that_a_user_brings_stay_and_a_button_shares_them() -> Result<()> {
    let mut group = Group::of(2)?;
    fill(&group[0], "photos", 22, "photo")?;
    let before = group.settle()?;
    shell(&group[1].folder(), "mv photos ..")?;
    until("the deletions", || Ok(count(&group[0].folder()) == 1))?;
    rebind_after(&mut group, "rm -r .p2p-sync; mv ../photos .")?;
    group[1].restart()?;
    wait_for_status(&group[1], &["LEFTOVERS", "22 files"])?;
    let wait = group[1].ctl(["wait", "--for", "others", "--timeout", "20s"])?;
    ensure!(
        wait.code == Some(1) && wait.stderr.contains("leftovers"),
        "{wait:?}"
    );
    ensure!(group[1].tree()? == before && !group[0].path("photos").exists());
    let restore = group[1].ctl(["restore", "photos/0"])?;
    ensure!(
        restore.code != Some(0) && restore.stderr.contains("syncctl leftovers"),
        "{restore:?}"
    );
    let browser = Browser::open(&group[1])?;
    wait_for(&["Keep 22 files", "photos/0"], || browser.get("/"))?;
    browser.send("/leftovers", "answer=restore")?;
    group.settle_as(&before)
}

#[test]
fn keeping_all_omits_a_purged_file() -> Result<()> {
    let mut group = Group::of(2)?;
    shell(&group[0].folder(), "echo secret > passwords; echo text > letter")?;
    group.settle()?;
    shell(&group[1].folder(), "mkdir ../backup; cp -a * ../backup; rm *")?;
    until("the deletions", || Ok(count(&group[0].folder()) == 1))?;
    group[0].ctl_ok(["purge", "passwords", "--yes"])?;
    rebind_after(&mut group, "cp -a ../backup/* .")?;
    let kept = group[1].ctl(["leftovers", "keep"])?;
    ensure!(
        kept.code == Some(1) && kept.stdout.contains("Omitted 1 file"),
        "{kept:?}"
    );
    until("the letter", || Ok(group[0].path("letter").exists()))?;
    let listed = group[1].ctl_json(["leftovers", "--json"])?;
    ensure!(
        listed["total"] == 1 && listed["paths"][0]["path"] == "passwords",
        "{listed}"
    );
    ensure!(group[1].path("passwords").exists() && !group[0].path("passwords").exists());
    answer_leftovers(&group[1], "discard")?;
    settle_as_left(&group, 0).map(drop)
}

#[test]
fn an_override_omits_a_purged_file() -> Result<()> {
    let mut group = Group::of(2)?;
    shell(&group[0].folder(), "echo secret > passwords; echo text > letter")?;
    group.settle()?;
    shell(&group[1].folder(), "mkdir ../backup; cp -a * ../backup; rm *")?;
    until("the deletions", || Ok(count(&group[0].folder()) == 1))?;
    group[0].ctl_ok(["purge", "passwords", "--yes"])?;
    group.settle()?;
    group[1].stop()?;
    shell(&group[1].folder(), "cp -a ../backup/* .")?;
    group[1].configure("[folder]\nmode = 'send-only'\n")?;
    group[1].start_with(&["--rebind"])?;
    wait_for(&["content was purged"], || {
        Ok(group[1].ctl(["override", "--yes"])?.stdout)
    })?;
    until("the letter", || Ok(group[0].path("letter").exists()))?;
    ensure!(!group[0].path("passwords").exists());
    Ok(())
}

#[test]
fn a_repository_that_was_packed_before_a_start_waits_for_no_member() -> Result<()> {
    let mut group = Group::of(2)?;
    let commit = "git -c user.name=u -c user.email=u@example.org commit -qm one";
    shell(
        &group[0].folder(),
        &format!("git init -q app; cd app; echo a > a; git add a; {commit}"),
    )?;
    fill(&group[0], "old", 3, "old")?;
    group.settle()?;
    group[1].stop()?;
    group[0].stop()?;
    shell(&group[0].folder(), "git -C app gc -q; rm old/0")?;
    group[0].start()?;
    wait_for_status(&group[0], &["DELETIONS_WAITING", "1 entry was deleted"])?;
    // Deleting the directory settles the entry that waited.
    shell(&group[0].folder(), "rm -r old")?;
    until("no deletion waits", || {
        Ok(!group[0]
            .ctl_ok(["status", "--json"])?
            .contains("DELETIONS_WAITING"))
    })?;
    group[0].wait_in_sync()?;
    group[1].start()?;
    settle_as_left(&group, 0).map(drop)
}

#[test]
fn a_deleted_repository_is_kept_whole_and_a_packed_one_asks_nothing() -> Result<()> {
    let mut group = Group::of(2)?;
    let commit = "echo a > a; git add a; git -c user.name=u -c user.email=u@example.org commit -qm one";
    let script = format!("for name in gone packed; do git init -q $name; cd $name; {commit}; cd ..; done");
    shell(&group[0].folder(), &script)?;
    group.settle()?;
    shell(&group[1].folder(), "mkdir ../backup; cp -a * ../backup")?;
    shell(&group[0].folder(), "rm -rf gone; git -C packed gc -q")?;
    settle_as_left(&group, 0)?;
    rebind_after(&mut group, "rm -rf packed; cp -a ../backup/* .")?;
    let listed = group[1].ctl_ok(["leftovers"])?;
    ensure!(
        listed.contains("gone/.git/HEAD") && !listed.contains("packed"),
        "{listed}"
    );
    answer_leftovers(&group[1], "keep")?;
    group.settle()?;
    shell(
        &group[0].folder(),
        "for name in gone packed; do git -C $name fsck; git -C $name show HEAD:a; done",
    )
}

#[test]
fn a_home_that_is_restored_in_place_deletes_nothing_elsewhere() -> Result<()> {
    let mut group = Group::of(2)?;
    fill(&group[0], "photos", 20, "photo")?;
    group.settle()?;
    group[1].stop()?;
    let (folder, state) = (group[1].folder(), group[1].state());
    let each = |script: &str| [&folder, &state].iter().try_for_each(|dir| shell(dir, script));
    each(r#"cp -a . "$PWD.backup"; rm -rf "$PWD.backup/photos""#)?;
    group[1].start()?;
    group[1].write("later", "saved after the backup")?;
    let all = settle_as_left(&group, 1)?;
    group[1].stop()?;
    group[0].stop()?;
    each(r#"find . -mindepth 1 -delete; cp -a "$PWD.backup/." ."#)?;
    group[1].start()?;
    wait_for_status(&group[1], &["DELETIONS_WAITING"])?;
    group[0].start()?;
    wait_for_status(&group[1], &["DELETIONS_HELD"])?;
    ensure!(group[0].tree()? == all);
    group[1].ctl_ok(["undo", "held", "--yes"])?;
    group.settle_as(&all)
}

#[test]
fn deletions_from_before_a_start_need_no_answer_and_can_be_restored_offline() -> Result<()> {
    let mut group = Group::of(2)?;
    for text in ["first", "second"] {
        group[1].write("letter", text)?;
        group[1].write("junk", text)?;
        group.settle()?;
    }
    group[0].stop()?;
    group[1].stop()?;
    shell(&group[1].folder(), "rm letter junk")?;
    group[1].start()?;
    group[1].wait_in_sync()?;
    ensure!(
        group[1]
            .ctl_ok(["why", "junk"])?
            .contains("when a member connects")
    );
    group[1].ctl_ok(["pause"])?;
    wait_for_status(&group[1], &["paused", "DELETIONS_WAITING"])?;
    group[1].ctl_ok(["resume"])?;
    group[1].ctl_ok(["restore", "letter"])?;
    ensure!(fs::read(group[1].path("letter"))? == b"second");
    group[0].start()?;
    settle_as_left(&group, 1).map(drop)
}
