//! A file leaves the folder only if the group accepted its bytes, or a user decided so.

use super::*;

fn has(device: &Device, name: &str, text: &str) -> Result<()> {
    let what = format!("{text:?} in {name} on {}", device.name);
    until(&what, || {
        Ok(fs::read_to_string(device.path(name)).is_ok_and(|found| found == text))
    })
}

#[test]
fn a_viewers_edit_stays_beside_the_file() -> Result<()> {
    let mut group = Group::of(2)?;
    group[0].write("plan.txt", "agreed")?;
    group.settle()?;
    group[0].ctl_ok(["member", "role", "ben", "viewer"])?;
    wait_for_status(&group[1], &[r#""role":"viewer","started_at""#])?;
    for edit in ["first", "other"] {
        group[1].write("plan.txt", edit)?;
        has(&group[1], "plan (local copy).txt", edit)?;
        has(&group[1], "plan.txt", "agreed")?;
    }
    group[1].restart()?;
    wait_for_status(&group[1], &["LOCAL_ONLY", "plan (local copy).txt"])?;
    ensure!(group[1].tree()?.file_count() == 2 && group[0].tree()?.file_count() == 1);
    shell(&group[1].folder(), "grep -rqx first .p2p-sync/versions")?;
    group[1].write("plan (local copy).txt", "continued")?;
    group[1].write("plan.txt", "third")?;
    has(&group[1], "plan (local copy 2).txt", "third")?;
    has(&group[1], "plan (local copy).txt", "continued")
}

#[test]
fn a_refused_rename_keeps_the_file_whose_old_name_is_reused() -> Result<()> {
    let group = Group::of(2)?;
    let (anna, ben) = (&group[0], &group[1]);
    shell(
        &anna.folder(),
        "mkdir d f; printf moved > d/x; printf theirs > f/a",
    )?;
    group.settle()?;
    anna.ctl_ok(["member", "role", "ben", "editor", "--scope", "d"])?;
    group.settle()?;
    shell(&ben.folder(), "mv d/x f/a; printf new > d/x")?;
    has(anna, "d/x", "new")?;
    has(ben, "f/a", "theirs")?;
    has(ben, "f/a (local copy)", "moved")
}

fn after_removal(flags: &[&str]) -> Result<Group> {
    let work =
        "printf new | tee budget junk shared; mkdir -m 700 later; printf later > later/a; mv moved renamed";
    removed_after("printf old | tee budget junk shared moved", work, flags)
}

/// Returns a group in which anna has removed ben without having the work that cleo got from him.
fn removed_after(setup: &str, work: &str, flags: &[&str]) -> Result<Group> {
    let mut group = Group::of(3)?;
    shell(&group[1].folder(), setup)?;
    group[2].connect(&group[1])?;
    group.settle()?;
    group[0].stop()?;
    shell(&group[1].folder(), work)?;
    p2p_sync_tests::harness::settle(&[&group[1], &group[2]])?;
    group[1].stop()?;
    group[2].stop()?;
    group[0].start()?;
    group[0].wait_in_sync()?;
    group[0].ctl_ok(["member", "remove", "ben", "--yes"].iter().chain(flags).copied())?;
    group[2].start()?;
    group[2].connect(&group[0])?;
    Ok(group)
}

#[test]
fn a_removed_devices_synced_work_stays_until_it_is_accepted_or_dropped() -> Result<()> {
    let mut group = after_removal(&[])?;
    wait_for_status(&group[2], &["QUARANTINE_HELD", "6 entries"])?;
    group[0].write("shared", "anna")?;
    group[0].write("marker", "marker")?;
    has(&group[2], "marker", "marker")?;
    group[2].restart()?;
    let (anna, cleo) = (&group[0], &group[2]);
    // Nothing is installed or decided before the first scan has ended.
    anna.write("marker", "again")?;
    has(cleo, "marker", "again")?;
    wait_for_status(cleo, &["QUARANTINE_HELD", "6 entries"])?;
    has(cleo, "moved", "old")?;
    for (name, text) in [
        ("budget", "new"),
        ("shared", "new"),
        ("later/a", "later"),
        ("renamed", "old"),
    ] {
        ensure!(fs::read_to_string(cleo.path(name))? == text, "{name}");
    }
    ensure!(fs::read(anna.path("budget"))? == b"old" && !anna.path("later").exists());

    let accepted = cleo.ctl_json(["quarantine", "accept", "budget", "--json"])?;
    ensure!(accepted["version"]["id"].is_string(), "{accepted}");
    has(anna, "budget", "new")?;
    cleo.ctl_ok(["quarantine", "drop", "junk", "--yes"])?;
    has(cleo, "junk", "old")?;
    let erased = cleo.ctl_json(["quarantine", "drop", "junk", "--yes", "--json"])?;
    ensure!(erased["files"] == 1, "{erased}");
    let rest = cleo.ctl_ok(["quarantine", "accept", &cleo.folder().to_string_lossy()])?;
    ensure!(rest.contains("Accepted 4 entries"), "{rest}");
    let tree = p2p_sync_tests::harness::settle(&[anna, cleo])?;
    // Only the file that anna has edited meanwhile has two versions.
    ensure!(tree.conflict_copies().len() == 1, "{tree:?}");
    shell(
        &anna.folder(),
        "grep anna shared*; grep new shared*; grep later later/a; grep old renamed; stat -c %a later | grep 700",
    )?;
    let listed = cleo.ctl_ok(["quarantine", "list"])?;
    ensure!(listed.contains("No quarantined files"), "{listed}");
    Ok(())
}

#[test]
fn dropping_all_held_files_returns_to_the_groups_state() -> Result<()> {
    let group = after_removal(&[])?;
    let (anna, cleo) = (&group[0], &group[2]);
    wait_for_status(cleo, &["QUARANTINE_HELD", "6 entries"])?;
    let before = anna.tree()?;
    cleo.ctl_ok(["quarantine", "drop", &cleo.folder().to_string_lossy(), "--yes"])?;
    let tree = p2p_sync_tests::harness::settle(&[anna, cleo])?;
    ensure!(tree.items.keys().eq(before.items.keys()), "{tree:?}");
    has(cleo, "budget", "old")?;
    // A mistaken drop can be taken back.
    cleo.ctl_ok(["quarantine", "accept", "budget"])?;
    has(anna, "budget", "new")
}

#[test]
fn a_touch_publishes_no_held_file_and_accepting_reverts_no_edit() -> Result<()> {
    let group = after_removal(&[])?;
    let (anna, cleo) = (&group[0], &group[2]);
    wait_for_status(cleo, &["QUARANTINE_HELD", "6 entries"])?;
    shell(
        &cleo.folder(),
        "touch junk; chmod 600 renamed; printf ' mine' >> later/a",
    )?;
    has(anna, "later/a", "later mine")?;
    cleo.ctl_ok(["quarantine", "accept", "later/a"])?;
    cleo.write("marker", "marker")?;
    has(anna, "marker", "marker")?;
    ensure!(fs::read(cleo.path("later/a"))? == b"later mine" && fs::read(cleo.path("junk"))? == b"new");
    ensure!(fs::read(anna.path("junk"))? == b"old" && !anna.path("renamed").exists());
    Ok(())
}

#[test]
fn a_commit_on_top_of_a_held_one_arrives_whole() -> Result<()> {
    let commit = |name| {
        format!(
            "echo {name} > a; git add a; git -c user.name=u -c user.email=u@example.org commit -qm {name}"
        )
    };
    let group = removed_after(&format!("git init -q .; {}", commit("one")), &commit("two"), &[])?;
    let (anna, cleo) = (&group[0], &group[2]);
    wait_for_status(cleo, &["QUARANTINE_HELD"])?;
    shell(&cleo.folder(), &commit("three"))?;
    until("three whole commits on anna", || {
        Ok(shell(
            &anna.folder(),
            "git fsck && git log --format=%s | grep -c . | grep -x 3",
        )
        .is_ok())
    })
}

#[test]
fn a_cut_beyond_the_removers_events_still_undoes_the_work() -> Result<()> {
    let group = after_removal(&["--cut", "1000"])?;
    has(&group[2], "budget", "old")?;
    let tree = p2p_sync_tests::harness::settle(&[&group[0], &group[2]])?;
    ensure!(!tree.has("later"), "{tree:?}");
    Ok(())
}
