//! A document with an office lock file on one device is locked on the others.

use std::fs;
use std::os::unix::fs::PermissionsExt as _;

use anyhow::{Result, ensure};
use p2p_sync_tests::harness::{Device, Group, PATIENCE, wait_until};

use crate::locks::locks;
use crate::settle_as_left;

/// Waits until a document is read-only on a device, and locked by that one; `None`: writable and not locked.
fn wait_for(device: &Device, path: &str, holder: Option<&Device>) -> Result<()> {
    let expected = holder.map(|holder| (path.to_owned(), holder.name.clone()));
    wait_until("the lock of the document", PATIENCE, || {
        let locks = locks(device)?;
        let is_read_only = fs::metadata(device.path(path))?.permissions().readonly();
        let is_so = locks.iter().find(|(locked, _)| locked == path) == expected.as_ref()
            && is_read_only == expected.is_some();
        Ok(if is_so {
            Ok(())
        } else {
            Err(format!("{locks:?}, read-only: {is_read_only}"))
        })
    })
}

/// Two devices with the same documents.
fn group() -> Result<Group> {
    let group = Group::of(2)?;
    for name in ["plan.odt", "docs/Q1 budget.docx", "notes.odt"] {
        group[0].write(name, name)?;
        fs::set_permissions(group[0].path(name), fs::Permissions::from_mode(0o644))?;
    }
    settle_as_left(&group, 0)?;
    Ok(group)
}

#[test]
fn an_open_document_is_read_only_elsewhere_until_it_is_closed_and_a_users_lock_stays() -> Result<()> {
    let group = group()?;
    let [anna, ben] = [&group[0], &group[1]];
    ben.ctl_ok(["lock", "notes.odt", "--note", "mine"])?;
    let opened = [
        ("notes.odt", ".~lock.notes.odt#"),
        ("plan.odt", ".~lock.plan.odt#"),
        ("docs/Q1 budget.docx", "docs/~$ budget.docx"),
    ];
    for (document, lock_file) in opened {
        ben.write(lock_file, ",ben,,,;")?;
        wait_for(anna, document, Some(ben))?;
    }
    let why = anna.ctl_ok(["why", "plan.odt"])?;
    ensure!(why.contains("open in an office program"), "{why}");
    // Saved as office programs do it, by another file.
    ben.write("plan.tmp", "saved")?;
    fs::rename(ben.path("plan.tmp"), ben.path("plan.odt"))?;
    for (_, lock_file) in opened {
        fs::remove_file(ben.path(lock_file))?;
    }
    for (document, _) in &opened[1..] {
        wait_for(anna, document, None)?;
    }
    wait_for(anna, "notes.odt", Some(ben))?;
    let tree = group.settle()?;
    ensure!(tree.conflict_copies().is_empty(), "{:?}", tree.conflict_copies());
    ensure!(fs::read_to_string(anna.path("plan.odt"))? == "saved");
    Ok(())
}

#[test]
fn a_document_that_is_closed_while_the_daemon_is_off_is_unlocked_when_it_starts() -> Result<()> {
    let mut group = group()?;
    let lock_files = [".~lock.plan.odt#", ".~lock.notes.odt#"];
    for (document, lock_file) in ["plan.odt", "notes.odt"].into_iter().zip(lock_files) {
        group[1].write(lock_file, ",ben,,,;")?;
        wait_for(&group[0], document, Some(&group[1]))?;
    }
    group[1].stop()?;
    fs::remove_file(group[1].path(lock_files[0]))?;
    group[1].start()?;
    wait_for(&group[0], "plan.odt", None)?;
    wait_for(&group[0], "notes.odt", Some(&group[1]))?;
    fs::remove_file(group[1].path(lock_files[1]))?;
    wait_for(&group[0], "notes.odt", None)
}

#[test]
fn a_shutdown_unlocks_only_the_documents_whose_program_has_ended() -> Result<()> {
    let mut group = group()?;
    // The watcher does not see a change through this link, as it does not see a program end.
    let unwatched = group[1].folder().with_file_name("link");
    fs::write(&unwatched, ",ben,,,;")?;
    fs::hard_link(&unwatched, group[1].path(".~lock.plan.odt#"))?;
    group[1].write(".~lock.notes.odt#", ",ben,,,;")?;
    for document in ["plan.odt", "notes.odt"] {
        wait_for(&group[0], document, Some(&group[1]))?;
    }
    fs::File::open(unwatched)?.set_modified(std::time::UNIX_EPOCH)?;
    group[1].shut_down()?;
    wait_for(&group[0], "plan.odt", None)?;
    wait_for(&group[0], "notes.odt", Some(&group[1]))
}

#[test]
fn a_synced_lock_file_locks_its_document_only_for_its_author() -> Result<()> {
    let mut group = Group::of(2)?;
    group[0].configure("[folder]\nmodes = 'exec'\n")?;
    group[1].configure("[lock]\nfiles = ['{stem}.busy for psd']\n")?;
    group[0].restart()?;
    group[1].restart()?;
    let [anna, ben] = [&group[0], &group[1]];
    anna.connect(ben)?;
    let arrives = |path: &str| {
        wait_until(path, PATIENCE, || {
            Ok(anna.path(path).metadata().map_err(|error| error.to_string()))
        })
    };
    for (document, lock_file) in [
        ("house.pln", "house.pln.lck"),
        ("Flyer.indd", "~flyer~a1(.idlk"),
        ("cover.psd", "cover.busy"),
    ] {
        ben.write(document, document)?;
        arrives(document)?;
        ben.write(lock_file, "ben")?;
        arrives(lock_file)?;
        wait_for(anna, document, Some(ben))?;
    }
    // A copy of the directory is neither open nor read-only.
    fs::create_dir(anna.path("copy"))?;
    for name in ["house.pln", "house.pln.lck"] {
        fs::copy(anna.path(name), anna.path("copy").join(name))?;
    }
    wait_for(anna, "copy/house.pln", None)?;
    anna.wait_in_sync()?;
    // The lock file stays on both devices, and neither may lock the document again.
    ben.ctl_ok(["unlock", "house.pln"])?;
    for (document, lock_file) in [("Flyer.indd", "~flyer~a1(.idlk"), ("cover.psd", "cover.busy")] {
        fs::remove_file(ben.path(lock_file))?;
        wait_for(anna, document, None)?;
    }
    wait_for(anna, "copy/house.pln", None)?;
    wait_for(anna, "house.pln", None)
}

#[test]
fn edit_holds_a_lock_while_its_program_runs() -> Result<()> {
    let group = group()?;
    let [anna, ben] = [&group[0], &group[1]];
    let other = anna.path("plan.odt").display().to_string();
    let script = r#"until [ "$(stat -c %a "$0")" = 444 ]; do test -e "$0" || exit; sleep 0.1; done; printf saved > "$1""#;
    ben.ctl_ok(["edit", "plan.odt", "--", "sh", "-c", script, &other])?;
    wait_for(anna, "plan.odt", None)?;
    ensure!(fs::read_to_string(other)? == "saved");
    for program in ["false", "no-such-program"] {
        ensure!(ben.ctl_ok(["edit", "plan.odt", "--", program]).is_err());
        ensure!(locks(ben)?.is_empty());
    }
    // A launcher returns at once. A later edit does not release the lock that it leaves.
    ensure!(
        ben.ctl_ok(["edit", "plan.odt", "--", "true"])?
            .contains("may still be open")
    );
    ensure!(
        ben.ctl_ok(["edit", "plan.odt", "--", "touch"])?
            .contains("already locked")
    );
    wait_for(anna, "plan.odt", Some(ben))?;
    ensure!(anna.ctl_ok(["edit", "plan.odt", "--", "rm"]).is_err() && anna.path("plan.odt").exists());
    Ok(())
}
