//! Restoring and resolving under locks and after renames, and updates of the Pending page.

use std::fs;

use anyhow::{Context, Result, ensure};
use p2p_sync_tests::harness::{Group, PATIENCE, wait_until};

use super::{Browser, encode, get, page_with, post, value, values, wait_for_state};
use crate::conflicts::change_apart;

#[test]
fn a_file_that_another_device_has_locked_is_not_restored() -> Result<()> {
    let group = Group::of(2)?;
    let (anna, ben) = (&group[0], &group[1]);
    for path in ["docs/locked.txt", "docs/free.txt", "mark/a.txt"] {
        anna.write(path, "old")?;
    }
    group.settle()?;
    fs::remove_dir_all(anna.path("mark"))?;
    group.settle()?;
    for path in ["docs/locked.txt", "docs/free.txt"] {
        anna.write(path, "newer")?;
    }
    group.settle()?;
    let browser = Browser::open(ben)?;
    let at = value(&get(&browser, "/deleted")?.text(), "/restore?path=mark&amp;at=")?;
    anna.ctl_ok(["lock", "docs/locked.txt"])?;
    wait_for_state(&browser, "/files?path=docs", "locked.txt", "locked by")?;

    let refused = ben.ctl(["restore", "docs/locked.txt"])?;
    ensure!(
        refused.code == Some(1) && refused.stderr.contains("locked by anna"),
        "{refused:?}"
    );
    let (dated, reason) = (
        format!("/restore?path=docs&at={at}"),
        "docs/locked.txt: it is locked by anna",
    );
    get(&browser, &dated)?
        .expect(200, reason)?
        .expect(200, "1 file is reverted")?;
    post(&browser, &dated, "")?
        .expect(200, "but 1 failed")?
        .expect(200, "locked by anna")?;
    group.settle()?;
    ensure!(fs::read_dir(ben.path("docs"))?.count() == 2);
    ensure!(fs::read_to_string(ben.path("docs/locked.txt"))? == "newer");
    ensure!(fs::read_to_string(ben.path("docs/free.txt"))? == "old");

    anna.ctl_ok(["restore", "docs/locked.txt"])?;
    ensure!(fs::read_to_string(anna.path("docs/locked.txt"))? == "old");
    Ok(())
}

#[test]
fn pending_follows_a_conflict_whose_locked_file_cannot_be_replaced() -> Result<()> {
    let mut group = Group::of(2)?;
    let browser = Browser::open(&group[0])?;
    let empty = get(&browser, "/")?.expect(200, "Recent changes")?.text();
    let (live, state) = (
        value(&empty, r#"data-live=""#)?,
        value(&empty, r#"data-state=""#)?,
    );
    let update = format!("{live}?state={state}");
    let unchanged = get(&browser, &update)?.expect(200, "Recent changes")?.text();
    ensure!(!unchanged.contains(r#"id="questions""#), "{unchanged}");
    change_apart(&mut group, &["plan.txt"], "anna's", "ben's")?;
    let page = page_with(&browser, &update, "Conflict in plan.txt")?;

    group[1].ctl_ok(["lock", "plan.txt"])?;
    wait_for_state(&browser, "/files", "plan.txt", "locked by")?;
    let seen = value(&page, r#"name="seen" value=""#)?;
    let (file, copy) = seen.split_once(' ').context("Two versions")?;
    let keep = |version: &str| {
        let fields = format!("path=?path=plan.txt&seen={}&keep={version}", encode(&seen));
        post(&browser, "/conflict", &fields)
    };
    let before = group.settle()?;
    keep(copy)?.expect(200, "it is locked by ben")?;
    ensure!(group.settle()? == before);
    keep(file)?.expect(200, "Resolved")?;
    ensure!(group.settle()?.items.len() == 1);
    wait_until("nothing to be pending", PATIENCE, || {
        let page = get(&browser, &live)?.text();
        Ok(if page.contains("data-state") && !page.contains("Conflict in") {
            Ok(())
        } else {
            Err(page)
        })
    })
}

#[test]
fn a_deleted_directory_is_restored_with_the_saves_that_followed_an_earlier_deletion() -> Result<()> {
    let group = Group::of(2)?;
    let anna = &group[0];
    for path in ["work/early.txt", "work/report.txt"] {
        anna.write(path, "first")?;
    }
    group.settle()?;
    fs::remove_file(anna.path("work/early.txt"))?;
    group.settle()?;
    for path in ["work/late.txt", "work/report.txt"] {
        anna.write(path, "final")?;
    }
    let before = group.settle()?;
    fs::remove_dir_all(anna.path("work"))?;
    group.settle()?;
    let browser = Browser::open(&group[1])?;
    let page = get(&browser, "/deleted")?.text();
    let at = value(&page, "/restore?path=work&amp;at=")?;
    post(&browser, &format!("/restore?path=work&at={at}"), "")?.expect(200, "Restored")?;
    ensure!(group.settle()?.items.len() == before.items.len());
    for path in ["work/late.txt", "work/report.txt"] {
        ensure!(fs::read_to_string(anna.path(path))? == "final", "{path}");
    }
    ensure!(
        values(&page, r#"aria-label="Restore "#) == ["work/", "work/early.txt"],
        "{page}"
    );
    Ok(())
}

#[test]
fn a_renamed_directory_is_not_listed_as_deleted() -> Result<()> {
    let group = Group::of(2)?;
    let anna = &group[0];
    for path in [
        "proj/a.txt",
        "proj/sub/b.txt",
        "proj/sub/c.txt",
        "proj/gone/d.txt",
    ] {
        anna.write(path, path)?;
    }
    group.settle()?;
    fs::remove_file(anna.path("proj/sub/b.txt"))?;
    fs::remove_dir_all(anna.path("proj/gone"))?;
    fs::rename(anna.path("proj"), anna.path("proj2"))?;
    group.settle()?;
    let page = get(&Browser::open(anna)?, "/deleted")?.text();
    let mut names = values(&page, r#"aria-label="Restore "#);
    names.sort();
    ensure!(names == ["proj/gone/", "proj/sub/b.txt"], "{names:?}");
    Ok(())
}
