//! A restored state on a lock voter.

use anyhow::{Result, ensure};
use p2p_sync_tests::harness::Group;

use super::{back_up, put_back};
use crate::folders::until;
use crate::settle_as_left;

#[test]
fn a_voter_that_is_an_old_copy_without_own_events_since_grants_no_lock_either() -> Result<()> {
    let mut group = Group::of(2)?;
    group[0].write("plan", "first")?;
    group[0].write("other", "first")?;
    settle_as_left(&group, 0)?;
    group[0].stop()?;
    let backup = back_up(&group[0])?;
    group[0].start()?;
    group.settle()?;
    group[1].ctl_ok(["lock", "plan", "--wait", "20s"])?;
    group[0].stop()?;
    put_back(&group[0], &backup)?;
    group[0].start()?;
    group.settle()?;
    let refused = group[1].ctl(["lock", "other"])?;
    ensure!(refused.code != Some(0), "{refused:?}");
    ensure!(refused.stderr.contains("syncctl voters"), "{refused:?}");
    Ok(())
}

#[test]
fn a_voter_that_is_an_old_copy_of_itself_grants_no_lock_until_voters_are_chosen_anew() -> Result<()> {
    let mut group = Group::of(3)?;
    group[0].write("plan", "first")?;
    settle_as_left(&group, 0)?;
    group[1].connect(&group[2])?;
    let name = group[1].name.clone();
    group[0].ctl_ok(["member", "role", &name, "owner", "--now"])?;
    group.settle()?;
    group[0].stop()?;
    let backup = back_up(&group[0])?;
    group[0].start()?;
    group.settle()?;
    group[1].ctl_ok(["lock", "plan", "--wait", "20s"])?;
    group[0].write("other", "made since")?;
    group.settle()?;
    group[0].stop()?;
    put_back(&group[0], &backup)?;
    group[0].start()?;
    // It has its events again, and still does not know what it granted since.
    group.settle()?;
    let refused = group[2].ctl(["lock", "other"])?;
    ensure!(refused.code != Some(0), "{refused:?}");
    ensure!(refused.stderr.contains("syncctl voters"), "{refused:?}");
    let refused = group[1].ctl(["voters", "set", &name])?;
    ensure!(refused.code != Some(0), "nobody can make room: {refused:?}");
    group[1].ctl_ok(["voters", "set", &name, "--force"])?;
    // Until the event arrives, cleo asks the old voter, which refuses.
    let voters = group[1].ctl_json(["voters", "list", "--json"])?;
    until("cleo to know the new voter", || {
        Ok(group[2].ctl_json(["voters", "list", "--json"])?["epoch"] == voters["epoch"])
    })?;
    group.settle()?;
    group[2].ctl_ok(["lock", "other", "--wait", "20s"])?;
    let refused = group[2].ctl(["lock", "plan"])?;
    ensure!(
        refused.stderr.contains("is locked by"),
        "it was taken over: {refused:?}"
    );
    Ok(())
}
