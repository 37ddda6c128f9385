//! Restored machines, scopes and required locks cost no invite and no work.

use super::*;

#[test]
fn an_invite_works_after_the_founder_was_restored_from_a_backup() -> Result<()> {
    let mut group = Group::of(1)?;
    let places = [group[0].state(), group[0].folder()];
    group[0].stop()?;
    places
        .iter()
        .try_for_each(|dir| shell(dir, r#"cp -a "$PWD" "$PWD.backup""#))?;
    group[0].start()?;
    fill(&group[0], "before", 1, "work")?;
    group[0].wait_in_sync()?;
    group.add(Device::started("ben")?)?;
    group.settle()?;
    group[1].stop()?;
    group[0].stop()?;
    places
        .iter()
        .try_for_each(|dir| shell(dir, r#"find . -mindepth 1 -delete; cp -a "$PWD.backup/." ."#))?;
    group[0].start()?;
    group[0].write("after", "the restore")?;
    group[0].wait_in_sync()?;
    group[1].start()?;
    group[1].connect(&group[0])?;
    group.settle()?;
    group[0].ctl_ok(["member", "role", "ben", "admin"])?;
    group[1].wait_in_sync()?;
    let ticket = group[1].invite()?;
    let cleo = Device::started("cleo")?;
    cleo.join(&ticket)?;
    until("the files", || Ok(cleo.path("after").exists()))
}

#[test]
fn narrowing_a_scope_keeps_the_unsent_work_inside_it() -> Result<()> {
    let mut group = Group::of(2)?;
    shell(
        &group[0].folder(),
        "mkdir d; echo old > d/edited; echo old > outside",
    )?;
    group.settle()?;
    group[0].stop()?;
    shell(&group[1].folder(), "echo new | tee d/edited d/created outside")?;
    group[1].wait_in_sync()?;
    group[1].stop()?;
    group[0].start()?;
    group[0].ctl_ok(["member", "role", "ben", "editor", "--scope", "d", "--now"])?;
    group[1].start()?;
    ensure!(group.settle()?.file_count() == 3);
    shell(
        &group[0].folder(),
        "grep new d/edited; grep new d/created; grep old outside",
    )?;
    let quarantine = group[1].ctl_ok(["quarantine", "list"])?;
    ensure!(
        quarantine.contains("outside") && !quarantine.contains("d/"),
        "{quarantine}"
    );
    Ok(())
}

/// Returns a pair with the files `other` and `plan`, and a conflict copy of `plan`.
fn in_conflict() -> Result<Group> {
    let mut group = Group::of(2)?;
    shell(&group[0].folder(), "echo other > other; echo plan > plan")?;
    group.settle()?;
    group[1].stop()?;
    group[0].write("plan", "anna")?;
    group[0].wait_in_sync()?;
    group[1].write("plan", "ben")?;
    group[1].start()?;
    ensure!(group.settle()?.conflict_copies().len() == 1);
    Ok(group)
}

#[test]
fn a_conflict_copy_that_is_moved_over_a_file_outside_the_scope_returns() -> Result<()> {
    let group = in_conflict()?;
    group[0].ctl_ok(["member", "role", "ben", "editor", "--scope", "plan", "--now"])?;
    group[1].wait_in_sync()?;
    let before = group.settle()?;
    shell(&group[1].folder(), "mv plan?* other")?;
    group[1].wait_in_sync()?;
    group.settle_as(&before)
}

#[test]
fn a_conflict_copy_stays_elsewhere_while_its_new_end_waits_for_a_lock() -> Result<()> {
    let group = in_conflict()?;
    let (anna, ben) = (&group[0], &group[1]);
    anna.ctl_ok(["policy", "set", "plan", "required"])?;
    ben.wait_in_sync()?;
    ben.write("plan", "without a lock")?;
    wait_for_status(ben, &["without the required lock"])?;
    shell(&ben.folder(), "mv -f plan?* plan")?;
    for marker in ["first", "second"] {
        ben.write(marker, marker)?;
        until("a later change", || Ok(anna.path(marker).exists()))?;
    }
    shell(&anna.folder(), "grep anna plan*")?;
    ben.ctl_ok(["lock", "plan"])?;
    until("the resolution", || {
        Ok(fs::read(anna.path("plan"))? == b"anna" && anna.tree()?.conflict_copies().is_empty())
    })
}
