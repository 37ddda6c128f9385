//! What the web UI reports about other devices.

use std::fs;
use std::os::unix::fs::PermissionsExt;

use anyhow::{Result, ensure};
use p2p_sync_tests::harness::Group;

use super::Browser;
use crate::folders::until;
use crate::monitoring::wait_for;

#[test]
fn an_offline_device_is_shown_with_the_changes_that_it_missed() -> Result<()> {
    let mut group = Group::of(2)?;
    for name in ["kept", "edited", "deleted", "dir/moved"] {
        group[0].write(name, name)?;
    }
    group.settle()?;
    let browser = Browser::open(&group[0])?;
    // The confirmation arrives after the files.
    wait_for(&["Everything is up to date"], || browser.get("/folders"))?;
    group[1].stop()?;
    wait_for(&["Offline since", "to send</dt><dd>None"], || {
        browser.get("/folders")
    })?;

    group[0].ctl_ok(["pause"])?;
    group[0].write("edited", [1; 100])?;
    // While a folder is slow to answer, the dashboard shows its previous report.
    let paused = wait_for(&["Paused: folder"], || browser.get("/folders"))?;
    ensure!(!paused.contains("to send</dt><dd>None"), "{paused}");
    group[0].ctl_ok(["resume"])?;
    wait_for(&["1 file (100 B)"], || browser.get("/folders"))?;
    group[0].write("edited", [2; 200])?;
    fs::remove_file(group[0].path("deleted"))?;
    wait_for(&["Not sent yet: 1 file (200 B), 1 deletion"], || {
        browser.get("/folders")
    })?;
    group[0].restart()?;
    let browser = Browser::open(&group[0])?;
    let page = wait_for(&["<dd>1 file (200 B), 1 deletion<", ">edited<"], || {
        browser.get("/folders")
    })?;
    ensure!(!page.contains(">kept<"), "{page}");

    group[1].start()?;
    group.settle()?;
    wait_for(&["Everything is up to date"], || browser.get("/folders"))?;
    group[0].ctl_ok(["pause"])?;
    wait_for(&["Paused: folder", "Waiting for you to resume"], || {
        browser.get("/folders")
    })
    .map(drop)
}

#[test]
fn changes_to_send_are_counted_by_their_net_effect() -> Result<()> {
    let mut group = Group::of(2)?;
    for name in ["a", "dir/one", "dir/sub/two"] {
        group[0].write(name, name)?;
    }
    group.settle()?;
    let browser = Browser::open(&group[0])?;
    wait_for(&["Everything is up to date"], || browser.get("/folders"))?;
    group[1].stop()?;
    let anna = &group[0];
    let expect = |counts: &str, row: &str| {
        let counts = format!("to send</dt><dd>{counts}<");
        wait_for(&[&counts, row], || browser.get("/folders")).map(drop)
    };
    let rename = |from, to| fs::rename(anna.path(from), anna.path(to));

    rename("a", "b")?;
    expect("1 rename", "renamed from a<")?;
    rename("b", "c")?;
    expect("1 rename", ">c<")?;
    rename("c", "a")?;
    expect("None", "")?;
    fs::set_permissions(anna.path("a"), PermissionsExt::from_mode(0o755))?;
    expect("1 attribute change", ">a<")?;
    rename("a", "b")?;
    expect("1 rename", ">b<")?;
    anna.write("b", [1; 50])?;
    expect("1 file (50 B)", ">b<")?;
    fs::remove_file(anna.path("b"))?;
    expect("1 deletion", ">a<")?;

    rename("dir", "other")?;
    expect("1 rename, 1 deletion", "renamed from dir<")?;
    rename("other", "third")?;
    expect("1 rename, 1 deletion", ">third<")?;
    let deleted = browser.get("/deleted")?;
    ensure!(
        !deleted.contains("path=other") && !deleted.contains("path=dir") && deleted.contains("path=b"),
        "{deleted}"
    );
    rename("third/one", "third/first")?;
    expect("2 renames, 1 deletion", "renamed from dir/one<")
}

#[test]
fn traffic_totals_outlive_a_change_of_settings() -> Result<()> {
    let group = Group::of(2)?;
    group[0].write("large", incompressible(3 << 20))?;
    group.settle()?;
    let browser = Browser::open(&group[1])?;
    browser.answer("/settings/sync", "folder.merge_texts=false")?;
    wait_for(&["Received</dt><dd>3.0 MiB"], || browser.get("/")).map(drop)
}

#[test]
fn a_blocked_device_is_named_and_its_last_report_outlives_the_connection() -> Result<()> {
    let mut group = Group::of(2)?;
    let (anna, ben) = (Browser::open(&group[0])?, Browser::open(&group[1])?);
    ben.answer("/settings/sync", "folder.mode=send-only")?;
    group[0].write("refused", [1; 100])?;
    wait_for(&["Needs attention on ben", "1 file (100 B)"], || {
        anna.get("/folders")
    })?;
    wait_for(&["1 problem needs", "Some files cannot be synced"], || {
        ben.get("/")
    })?;
    ben.answer("/settings/sync", "folder.mode=send-receive")?;
    wait_for(&["Everything is up to date"], || anna.get("/folders"))?;

    group[1].ctl_ok(["limit", "--down", "50kB/s"])?;
    let id = group[1].status()?.0["device"]["id"]
        .as_str()
        .unwrap_or_default()
        .to_owned();
    group[1].stop()?;
    group[0].write("large", incompressible(20 << 20))?;
    for number in 0..210 {
        group[0].write(&format!("empty-{number}"), "")?;
    }
    wait_for(&["211 files", "Show all"], || anna.get("/folders"))?;
    let backlog = format!("/backlog?device={id}");
    let last_page = anna.get(&format!("{backlog}&page=1"))?;
    ensure!(last_page.matches("/log?path=").count() == 11, "{last_page}");
    group[1].start()?;
    wait_for(&["Needs 1 file"], || anna.get("/folders"))?;
    until("the receipt", || {
        Ok(anna.get(&backlog)?.matches("/log?path=").count() == 1)
    })?;
    group[1].kill()?;
    wait_for(&["Offline since"], || anna.get("/folders"))?;
    group[0].restart()?;
    let anna = Browser::open(&group[0])?;
    group[0].write("later", "text")?;
    wait_for(&["Changes to send</dt><dd>2 files"], || anna.get("/folders")).map(drop)
}

#[test]
fn the_backlog_of_a_device_that_lacked_too_much_for_a_receipt_is_estimated() -> Result<()> {
    let mut group = Group::of(2)?;
    group[1].ctl_ok(["limit", "--down", "50kB/s"])?;
    let anna = Browser::open(&group[0])?;
    group[1].stop()?;
    for number in 0..300 {
        group[0].write(
            &format!("photo-{number}"),
            [format!("{number}").into_bytes(), incompressible(200_000)].concat(),
        )?;
        group[0].write(&format!("empty-{number}"), "")?;
    }
    wait_for(&["<dd>600 files"], || anna.get("/folders"))?;
    group[1].start()?;
    until("a report of progress", || {
        let page = anna.get("/folders")?;
        Ok((257..=300).any(|count| page.contains(&format!("Needs {count} files"))))
    })?;
    group[1].kill()?;
    wait_for(&["Offline since"], || anna.get("/folders"))?;
    group[0].restart()?;
    let anna = Browser::open(&group[0])?;
    wait_for(&["Changes to send</dt><dd>about ", " of these"], || {
        anna.get("/folders")
    })
    .map(drop)
}

#[test]
fn an_ignored_file_counts_as_no_copy() -> Result<()> {
    let mut group = Group::of(2)?;
    group[1].configure("[folder]\nignore = ['*.pdf']\n")?;
    group[1].restart()?;
    group[0].write("a.pdf", "12345")?;
    group[0].write("dir/b", "123")?;
    let (anna, ben) = (Browser::open(&group[0])?, Browser::open(&group[1])?);
    wait_for(
        &[
            "All files</dt><dd>2 files, 8 B",
            "here</dt><dd>1 file, 3 B<",
            "Ignored or excluded</dt>",
            ">1 file, 5 B<",
        ],
        || ben.get("/"),
    )?;
    group[0].ctl_ok(["lock", "dir/b"])?;
    wait_for(&["Ignore rules</dt>", ">*.pdf<", ">dir/b by anna<"], || {
        ben.get("/folders")
    })?;
    wait_for(&["ben: no synced copy"], || anna.get("/file?path=a.pdf&copies=1"))?;
    wait_for(&["ben: has a verified copy"], || {
        anna.get("/file?path=dir/b&copies=1")
    })
    .map(drop)
}

#[test]
fn a_device_that_removed_one_folder_is_not_called_offline() -> Result<()> {
    let mut group = Group::of(2)?;
    let [annas, bens] = [0, 1].map(|at| group[at].folder().with_file_name("work").display().to_string());
    group[0].ctl_ok(["folder", "add", &annas])?;
    // A device accepts offers only from members that it already knows.
    group.settle()?;
    group[0].ctl_ok(["folder", "share", "work", "ben"])?;
    let (anna, ben) = (Browser::open(&group[0])?, Browser::open(&group[1])?);
    wait_for(&["offers this folder"], || ben.get("/"))?;
    group[1].ctl_ok(["folder", "accept", "work", "--path", &bens])?;
    group[1].ctl_ok(["folder", "remove", "work"])?;
    wait_for(&["ben is connected only in", "Not syncing this folder"], || {
        anna.get("/folder/work/")
    })?;
    group[1].stop()?;
    wait_for(&["ben (offline)"], || anna.get("/folder/work/")).map(drop)
}

#[test]
fn an_interrupted_download_waits_and_the_offline_device_is_counted() -> Result<()> {
    let mut group = Group::of(2)?;
    group[1].ctl_ok(["limit", "--down", "50kB/s"])?;
    group[0].write("large", incompressible(20 << 20))?;
    let ben = Browser::open(&group[1])?;
    wait_for(&["Downloading 1 file"], || ben.get("/folders"))?;
    group[0].kill()?;
    wait_for(&["Waiting to download 1 file", "to send</dt><dd>None"], || {
        ben.get("/folders")
    })
    .map(drop)
}

pub(super) fn incompressible(size: usize) -> Vec<u8> {
    let mut bytes = vec![0; size];
    blake3::Hasher::new().finalize_xof().fill(&mut bytes);
    bytes
}

#[test]
fn files_that_only_the_built_in_rules_of_a_device_ignore_count_as_left_out() -> Result<()> {
    let mut group = Group::of(2)?;
    group[0].configure("[folder]\ndefault_ignores = false\n")?;
    group[0].restart()?;
    let browser = Browser::open(&group[0])?;
    for name in ["film.crdownload", "plan.txt"] {
        group[0].write(name, "text")?;
    }
    for _ in 0..2 {
        wait_for(&["Up to date, except 1 file", "1 of 2 files (50%)"], || {
            browser.get("/folders")
        })?;
        group[1].restart()?;
    }
    fs::remove_file(group[0].path("film.crdownload"))?;
    wait_for(&["Everything is up to date", "1 of 1 file (100%)"], || {
        browser.get("/folders")
    })?;
    Ok(())
}

#[test]
fn a_device_is_shown_with_the_files_that_it_leaves_out() -> Result<()> {
    let mut group = Group::of(2)?;
    for name in ["a.iso", "dir/b", "dir/c", "d"] {
        group[0].write(name, [0; 10])?;
    }
    group.settle()?;
    let browser = Browser::open(&group[0])?;
    let shows = |texts: &[&str]| wait_for(texts, || browser.get("/folders")).map(drop);
    group[1].ctl_ok(["ignore", "add", "*.iso", "/never-shared/"])?;
    shows(&["Up to date, except 1 file", "3 of 4 files (75%), 30 B"])?;
    group[0].write("later.iso", [1; 10])?;
    shows(&["Up to date, except 2 files", "3 of 5 files"])?;
    group[1].stop()?;
    shows(&["Offline since", "Ignored or excluded</dt><dd>2 files"])?;
    group[1].start()?;
    group[1].ctl_ok(["ignore", "remove", "*.iso"])?;
    shows(&["Everything is up to date", "5 of 5 files (100%)"])?;

    group[0].ctl_ok(["ignore", "add", "--group", "*.iso"])?;
    wait_for(&["*.iso"], || group[1].ctl_ok(["ignore", "list"]))?;
    group[1].ctl_ok(["ignore", "add", "/d"])?;
    shows(&[
        "except 1 file",
        "3 of 4 files",
        "No longer synced</dt><dd>2 more files",
    ])?;
    group[1].ctl_ok(["ignore", "remove", "/d"])?;
    shows(&["Everything is up to date", "4 of 4 files (100%)"])?;
    group[0].ctl_ok(["ignore", "add", "!a.iso"])?;
    shows(&["except 1 file", "4 of 5 files"])?;
    group[1].stop()?;
    shows(&["Offline since"])?;
    ensure!(
        browser
            .answer("/ignore", "pattern=*.tax&group=1")?
            .contains("has not reached ben")
    );
    Ok(())
}

#[test]
fn an_offline_device_keeps_its_version_and_address_across_a_restart() -> Result<()> {
    let mut group = Group::of(2)?;
    let version = concat!("Version</dt><dd>", env!("CARGO_PKG_VERSION"));
    let browser = Browser::open(&group[0])?;
    wait_for(&[version], || browser.get("/folders"))?;
    group[1].stop()?;
    group[0].restart()?;
    let browser = Browser::open(&group[0])?;
    wait_for(&[version, "Last address</dt><dd>127.0.0.1:"], || {
        browser.get("/folders")
    })
    .map(drop)
}
