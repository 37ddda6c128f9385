//! A file that is ignored too late can be taken back from the other devices, and stays on this one.

use std::fs;

use anyhow::{Context as _, Result, ensure};
use p2p_sync_tests::harness::{Device, Group};

use super::Browser;
use crate::folders::until;
use crate::monitoring::wait_for;

const WITHDRAW: &str = "/ignore/withdraw";

/// Waits until `to` has applied everything that `from` has published.
fn catch_up(from: &Device, to: &Device, marker: &str) -> Result<()> {
    from.write(marker, marker)?;
    until("the marker to arrive", || Ok(to.path(marker).exists()))?;
    to.ctl_ok(["wait", "--for", "in-sync", "--timeout", "60s"])
        .map(drop)
}

/// Moves the database into place, because a new file is sometimes published while it is empty, and anyone can restore that version.
fn open_database(device: &Device) -> Result<rusqlite::Connection> {
    let outside = device.folder().with_file_name("open.db");
    rusqlite::Connection::open(&outside)?
        .execute_batch("PRAGMA journal_mode=WAL; CREATE TABLE secrets(it);")?;
    fs::rename(outside, device.path("open.db"))?;
    let database = rusqlite::Connection::open(device.path("open.db"))?;
    database.execute_batch("INSERT INTO secrets VALUES (1);")?;
    Ok(database)
}

/// Returns a group whose third member is off and cannot report what it lacks, so that only the user can withdraw.
pub(super) fn with_absent_member() -> Result<Group> {
    let mut group = Group::of(3)?;
    group.settle()?;
    group.devices[2].stop()?;
    Ok(group)
}

#[test]
fn a_device_that_was_off_cannot_get_a_withdrawn_file_even_when_the_rule_lapses() -> Result<()> {
    let mut group = Group::of(2)?;
    group[0].write("shared.txt", "one")?;
    group.settle()?;
    group[0].ctl_ok(["wait", "--for", "others", "--timeout", "60s"])?;
    group[1].ctl_ok(["pause"])?;
    for file in ["secret.txt", "Private/diary"] {
        group[0].write(file, file)?;
    }
    wait_for(&["secret.txt", "diary"], || group[0].ctl_ok(["log", "--all"]))?;
    group.devices[1].stop()?;
    let output = group[0].ctl(["ignore", "add", "--group", "*.txt", "/Private/"])?;
    ensure!(
        output.stderr.contains("2 ignored files (Private, secret.txt)"),
        "{output:?}"
    );
    group[0].ctl_ok(["pause"])?;
    group.devices[0].restart()?;
    let browser = Browser::open(&group[0])?;
    browser.wait_for(WITHDRAW, r#"value="secret.txt" checked"#)?;
    let page = browser.answer(WITHDRAW, "unsent=1&entry=secret.txt&entry=Private")?;
    ensure!(page.contains("Withdrew 2 files. No file"), "{page}");
    group[0].ctl_ok(["resume"])?;
    group[0].write(".p2psyncignore", "")?;
    wait_for(&["Private", "secret.txt"], || {
        group[0].ctl_ok(["ignore", "withheld"])
    })?;

    group.devices[1].start()?;
    let (anna, ben) = (&group[0], &group[1]);
    ben.ctl_ok(["resume"])?;
    catch_up(anna, ben, "marker")?;
    let output = ben.ctl(["restore", "secret.txt"])?;
    ensure!(output.code != Some(0), "{output:?}");
    ensure!(
        !ben.path("secret.txt").exists() && !ben.path("Private").exists() && ben.path("shared.txt").exists()
    );
    anna.ctl_ok(["ignore", "release", "--all"])?;
    until("the released files", || {
        Ok(ben.path("secret.txt").exists() && ben.path("Private/diary").exists())
    })
}

#[test]
fn delivered_files_must_be_named_and_a_last_copy_needs_a_flag() -> Result<()> {
    let group = Group::of(2)?;
    let (anna, ben) = (&group[0], &group[1]);
    for file in ["d/kept", "d/freed", "d/edited", "a&b%20.key"] {
        anna.write(file, file)?;
    }
    group.settle()?;
    anna.ctl_ok(["wait", "--for", "others", "--timeout", "60s"])?;
    let withdraw = |paths: &[&str]| anna.ctl([&["ignore", "withdraw", "--yes"], paths].concat());
    ensure!(withdraw(&["d"])?.code == Some(1), "it is not ignored");
    anna.ctl_ok(["ignore", "add", "/d/", "*.key"])?;
    fs::remove_file(anna.path("d/freed"))?;
    ben.write("d/edited", "by ben")?;
    wait_for(&[&ben.name], || anna.ctl_ok(["history", "d/edited"]))?;
    ensure!(withdraw(&[])?.code == Some(1));
    ensure!(
        anna.ctl(["ignore", "withdraw", "d"])?
            .stderr
            .contains("Confirmation required")
    );
    ensure!(
        withdraw(&["d", "typo"])?
            .stderr
            .contains("at typo; nothing was changed")
    );
    let output = withdraw(&["d"])?;
    ensure!(
        output.code == Some(1) && output.stderr.contains("1 file of 3. d/edited stays shared"),
        "{output:?}"
    );

    let browser = Browser::open(anna)?;
    browser.wait_for("/settings", WITHDRAW)?;
    browser.wait_for(WITHDRAW, "a%26b%2520.key")?;
    for (fields, answer) in [
        ("entry=", "Select the files"),
        ("unsent=1&entry=a%2526b%252520.key", "has changed"),
        ("entry=a%2526b%252520.key", "Withdrew 1 file"),
    ] {
        let page = browser.answer(WITHDRAW, fields)?;
        ensure!(page.contains(answer), "{page}");
    }
    until("the deletions", || {
        Ok(!ben.path("d/kept").exists() && !ben.path("a&b%20.key").exists())
    })?;
    anna.ctl_ok(["purge", "d/kept", "--yes"])?;
    catch_up(anna, ben, "marker")?;
    ensure!(ben.path("d/freed").exists() && ben.path("d/edited").exists());
    ensure!(fs::read(anna.path("d/kept"))? == b"d/kept" && anna.path("a&b%20.key").exists());
    ensure!(ben.ctl_ok(["log", "--all"])?.contains("withdr"));
    ensure!(withdraw(&["d/freed"])?.stderr.contains("--missing"));
    ben.ctl_ok(["restore", "a&b%20.key"])?;
    until("the restored file to be withdrawn", || {
        Ok(withdraw(&["a&b%20.key"])?.code == Some(0))
    })?;
    ensure!(withdraw(&["d/freed", "--missing"])?.code == Some(0));
    until("the deletions", || {
        Ok(!ben.path("d/freed").exists() && !ben.path("a&b%20.key").exists())
    })
}

#[test]
fn a_rule_alone_stops_unsent_changes_and_withdrawing_them_frees_the_others() -> Result<()> {
    let mut group = Group::of(3)?;
    for file in ["edited", "old-name", "project/one", "draft", "project/final"] {
        group[0].write(file, file)?;
    }
    group.settle()?;
    group[0].ctl_ok(["wait", "--for", "others", "--timeout", "60s"])?;
    // While it cannot report what it lacks, nothing is withdrawn automatically.
    group.devices[2].stop()?;
    let (anna, ben) = (&group[0], &group[1]);
    ben.ctl_ok(["pause"])?;
    let has_versions = |file, count| {
        until("the version", || {
            let history = anna.ctl_json(["history", file, "--json"]).unwrap_or_default();
            Ok(history["versions"].as_array().is_some_and(|it| it.len() >= count))
        })
    };
    fs::rename(anna.path("old-name"), anna.path("renamed"))?;
    fs::rename(anna.path("draft"), anna.path("project/final"))?;
    anna.write("edited", "secret")?;
    anna.write("project/two", "two")?;
    let _database = open_database(anna)?;
    for (file, count) in [
        ("renamed", 1),
        ("project/final", 2),
        ("project/two", 1),
        ("open.db", 1),
        ("edited", 2),
    ] {
        has_versions(file, count)?;
    }
    // More ignored copies of a shared file than one lookup returns.
    for file in (0..9)
        .map(|it| format!("project/copy{it}"))
        .chain(["public".to_owned()])
    {
        anna.write(&file, "licence")?;
    }
    has_versions("public", 1)?;
    anna.ctl_ok(["ignore", "add", "edited", "renamed", "project", "open.db*"])?;
    wait_for(&["ignore withdraw"], || anna.ctl_ok(["status"]))?;

    ben.ctl_ok(["resume"])?;
    for file in ["edited", "project/two", "open.db"] {
        wait_for(&["not available on any"], || Ok(ben.ctl(["why", file])?.stdout))?;
    }
    until("the shared file", || Ok(ben.path("public").exists()))?;
    // Wait for the receipt: a withdrawal also cancels changes that were delivered but not yet confirmed.
    wait_for(&["waiting for 3 ignored files"], || anna.ctl_ok(["status"]))?;
    anna.ctl_ok(["ignore", "withdraw", "--yes"])?;
    catch_up(anna, ben, "marker")?;
    until("the warning to end", || {
        Ok(!anna.ctl_ok(["status"])?.contains("ignore withdraw"))
    })?;
    ensure!(
        ben.path("renamed").exists() && ben.path("project/one").exists() && !ben.path("project/two").exists()
    );
    for (file, expected) in [("edited", "edited"), ("project/final", "draft")] {
        let found = fs::read_to_string(ben.path(file))?;
        ensure!(
            found == expected,
            "{file}: {found:?}\n{}",
            ben.ctl_ok(["log", "--all"])?
        );
    }
    let restored = ben.ctl(["restore", "open.db"])?;
    ensure!(
        restored.code != Some(0) && !ben.path("open.db").exists(),
        "{restored:?} {:?}",
        fs::read(ben.path("open.db")).map(|it| it.len())
    );
    let deleted = |device| Browser::open(device)?.get("/deleted");
    ensure!(!deleted(ben)?.contains("open.db") && !deleted(anna)?.contains("open.db"));
    anna.ctl_ok(["ignore", "remove", "edited"])?;
    until("the edit", || Ok(fs::read(ben.path("edited"))? == b"secret"))
}

#[test]
fn old_versions_of_an_ignored_file_are_sent_only_once_its_rule_is_removed() -> Result<()> {
    let mut group = Group::of(2)?;
    group[0].write("file", "first")?;
    group.settle()?;
    group[1].write("file", "second")?;
    group.settle()?;
    group[0].write("file", "third")?;
    group[1].write("received", "by ben")?;
    group.settle()?;
    group[0].ctl_ok(["ignore", "add", "file", "received"])?;
    group.devices[1].stop()?;
    let (anna, cara) = (&group[0], Device::started("cara")?);
    cara.ctl_ok(["join", &anna.invite()?])?;
    wait_for(&["not available on any"], || {
        Ok(cara.ctl(["why", "file"])?.stdout)
    })?;
    until("the file that anna did not write", || {
        Ok(cara.path("received").exists())
    })?;
    let history = cara.ctl_json(["history", "file", "--json"])?;
    let first = history["versions"]
        .as_array()
        .and_then(|all| {
            all.iter()
                .find(|it| it["content"] == blake3::hash(b"first").to_hex().as_str())
        })
        .context("No first version")?["id"]
        .as_str()
        .unwrap_or_default();
    let restore = || cara.ctl(["restore", "file", "--version", first]);
    ensure!(restore()?.code != Some(0));
    anna.ctl_ok(["ignore", "remove", "file"])?;
    until("the file", || Ok(cara.path("file").exists()))?;
    until("the old version", || Ok(restore()?.code == Some(0)))?;
    ensure!(fs::read(cara.path("file"))? == b"first");
    Ok(())
}

#[test]
fn a_shared_repository_is_never_withdrawn_in_part() -> Result<()> {
    let group = Group::of(2)?;
    let (anna, ben) = (&group[0], &group[1]);
    anna.write("repo/.git/HEAD", "ref: refs/heads/main\n")?;
    group.settle()?;
    anna.ctl_ok(["wait", "--for", "others", "--timeout", "60s"])?;
    ben.ctl_ok(["pause"])?;
    anna.write("repo/.git/annas", "one")?;
    wait_for(&["annas"], || anna.ctl_ok(["log", "--all"]))?;
    anna.ctl_ok(["ignore", "add", "/repo/"])?;
    let output = anna.ctl(["ignore", "withdraw", "--yes"])?;
    ensure!(output.stderr.contains("Nothing to withdraw"), "{output:?}");
    ben.ctl_ok(["resume"])?;
    ben.write("repo/.git/bens", "two")?;
    wait_for(&["bens"], || anna.ctl_ok(["log", "--all"]))?;
    let output = anna.ctl(["ignore", "withdraw", "repo", "--yes"])?;
    ensure!(
        output.stderr.contains("would break a git repository"),
        "{output:?}"
    );
    Ok(())
}

#[test]
fn the_form_preselects_nothing_that_may_have_arrived_and_lists_deleted_files() -> Result<()> {
    let group = Group::of(2)?;
    group[1].ctl_ok(["pause"])?;
    // Too many for a receipt.
    for number in 0..300 {
        group[0].write(&format!("gone/{number}"), "one")?;
    }
    group[0].ctl_ok(["wait", "--for", "in-sync", "--timeout", "60s"])?;
    group[0].ctl_ok(["ignore", "add", "gone"])?;
    fs::remove_dir_all(group[0].path("gone"))?;
    group[1].ctl_ok(["resume"])?;
    let (anna, ben) = (&group[0], &group[1]);
    anna.write("report", "two")?;
    until("the report", || Ok(ben.path("report").exists()))?;
    anna.ctl_ok(["ignore", "add", "report"])?;
    let browser = Browser::open(anna)?;
    let page = browser.wait_for(WITHDRAW, "may already have")?;
    ensure!(
        page.contains("no longer on this device") && !page.contains(" checked"),
        "{page}"
    );
    browser.send(WITHDRAW, "unsent=1&entry=gone")?;
    catch_up(anna, ben, "marker")?;
    ensure!(ben.path("report").exists());
    Ok(())
}

#[test]
fn a_file_that_is_ignored_while_the_others_are_off_needs_no_further_step() -> Result<()> {
    let mut group = Group::of(2)?;
    group.settle()?;
    group.devices[1].stop()?;
    group.devices[0].restart()?;
    let anna = &group[0];
    anna.write("Private/diary", "secret")?;
    anna.write("public", "public")?;
    let _database = open_database(anna)?;
    wait_for(&["diary", "open.db", "public"], || anna.ctl_ok(["log", "--all"]))?;
    let output = anna.ctl(["ignore", "add", "/Private/", "open.db*"])?;
    ensure!(
        output.code == Some(0) && !output.stderr.contains("withdraw"),
        "{output:?}"
    );
    let page = Browser::open(anna)?.wait_for("/folders", "public")?;
    ensure!(!page.contains("diary"), "{page}");

    group.devices[1].start()?;
    let (anna, ben) = (&group[0], &group[1]);
    catch_up(anna, ben, "marker")?;
    ensure!(!ben.path("Private").exists() && !Browser::open(ben)?.get("/deleted")?.contains("diary"));
    let restored = ben.ctl(["restore", "open.db"])?;
    ensure!(
        restored.code != Some(0) && !ben.path("open.db").exists(),
        "{restored:?} {:?}",
        fs::read(ben.path("open.db")).map(|it| it.len())
    );
    let browser = Browser::open(ben)?;
    for (url, wanted, wrong) in [
        ("/log?path=Private/diary", "withdrew <a", "deleted <a"),
        ("/file?path=Private/diary", "No other device had it", "/restore"),
    ] {
        let page = browser.get(url)?;
        ensure!(page.contains(wanted) && !page.contains(wrong), "{page}");
    }
    anna.ctl_ok(["ignore", "remove", "/Private/"])?;
    until("the file", || Ok(ben.path("Private/diary").exists()))?;
    let pages = browser.get("/file?path=Private/diary")? + &browser.get("/log?path=Private/diary")?;
    ensure!(
        pages.contains("stopped ignoring")
            && !pages.contains("Restored from")
            && !pages.contains("restored <a"),
        "{pages}"
    );
    Ok(())
}

#[test]
fn a_member_that_was_paused_does_not_wait_for_ignored_changes() -> Result<()> {
    let group = Group::of(2)?;
    let (anna, ben) = (&group[0], &group[1]);
    anna.write("plan", "one")?;
    group.settle()?;
    ben.ctl_ok(["pause"])?;
    anna.write("plan", "secret")?;
    anna.ctl_ok(["rescan"])?;
    anna.write("gifts", "another secret")?;
    wait_for(&["gifts"], || ben.ctl_ok(["log", "--all"]))?;
    anna.ctl_ok(["ignore", "add", "plan", "gifts"])?;
    ben.ctl_ok(["resume"])?;
    catch_up(anna, ben, "marker")?;
    ensure!(fs::read(ben.path("plan"))? == b"one" && !ben.path("gifts").exists());
    ensure!(!Browser::open(ben)?.get("/deleted")?.contains("gifts"));
    until("the warning to end", || {
        Ok(!anna.ctl_ok(["status"])?.contains("ignore withdraw"))
    })?;
    anna.ctl_ok(["ignore", "remove", "plan", "gifts"])?;
    until("the changes", || {
        Ok(fs::read(ben.path("plan"))? == b"secret" && ben.path("gifts").exists())
    })
}

#[test]
fn a_rule_that_is_added_during_a_pause_frees_a_member_that_already_waits() -> Result<()> {
    let group = Group::of(2)?;
    let (anna, ben) = (&group[0], &group[1]);
    ben.ctl_ok(["pause"])?;
    anna.write("video", vec![1; 100_000])?;
    wait_for(&["video"], || ben.ctl_ok(["log", "--all"]))?;
    anna.ctl_ok(["pause"])?;
    ben.ctl_ok(["resume"])?;
    wait_for(&["not available on any"], || {
        Ok(ben.ctl(["why", "video"])?.stdout)
    })?;
    Browser::open(anna)?.wait_for("/folders", "Needs ")?;
    anna.ctl_ok(["ignore", "add", "video"])?;
    anna.ctl_ok(["resume"])?;
    until("ben to stop waiting", || Ok(ben.status()?.in_sync()))?;
    ensure!(!ben.path("video").exists() && anna.path("video").exists());
    Ok(())
}

#[test]
fn a_delivered_side_of_a_conflict_is_not_shown_as_withdrawn() -> Result<()> {
    let mut group = Group::of(2)?;
    group.settle()?;
    let edit = |device: &Device, text: &str| {
        device.write("code", text)?;
        let size = format!("code ({} B)", text.len());
        wait_for(&[&size], || device.ctl_ok(["log", "--all"])).map(drop)
    };
    group.devices[0].stop()?;
    edit(&group[1], "by ben")?;
    group.devices[1].stop()?;
    group.devices[0].start()?;
    edit(&group[0], "by anna")?;
    group.devices[1].start()?;
    until("the conflict", || {
        Ok(group[1].ctl_ok(["conflict", "list"])?.contains("code"))
    })?;
    group.settle()?;
    let browser = Browser::open(&group[0])?;
    group[0].ctl_ok(["conflict", "keep", "code", "--version", &group[1].name])?;
    group.settle()?;
    group.devices[1].stop()?;
    edit(&group[0], "a secret")?;
    group[0].ctl_ok(["ignore", "add", "code"])?;
    group.devices[1].start()?;
    let page = browser.wait_for("/file?path=code", "No other device had it")?;
    ensure!(page.matches("No other device had it").count() == 1, "{page}");
    Ok(())
}

#[test]
fn a_rule_ends_a_running_upload() -> Result<()> {
    let group = Group::of(2)?;
    let (anna, ben) = (&group[0], &group[1]);
    anna.ctl_ok(["limit", "--up", "500kB/s"])?;
    let outside = anna.folder().with_file_name("video");
    fs::write(&outside, super::facts::incompressible(60 << 20))?;
    fs::rename(outside, anna.path("video"))?;
    let browser = Browser::open(anna)?;
    browser.wait_for("/folders", " left; ")?;
    anna.ctl_ok(["ignore", "add", "video"])?;
    anna.ctl_ok(["limit", "--up", "none"])?;
    catch_up(anna, ben, "marker")?;
    ensure!(!ben.path("video").exists());
    Ok(())
}

#[test]
fn the_first_member_waits_for_no_ignored_file_and_keeps_its_own_copies() -> Result<()> {
    let (anna, ben) = (Device::started("anna")?, Device::started("ben")?);
    for file in ["d/only", "d/other", "d/same"] {
        anna.write(file, file)?;
    }
    ben.write("d/other", "by ben")?;
    ben.write("d/same", "d/same")?;
    wait_for(&["d/only", "d/other", "d/same"], || anna.ctl_ok(["log", "--all"]))?;
    anna.ctl_ok(["ignore", "add", "/d/"])?;
    ben.ctl_ok(["join", &anna.invite()?])?;
    catch_up(&anna, &ben, "marker")?;
    ensure!(!ben.path("d/only").exists() && ben.path("d/same").exists());
    ensure!(fs::read(ben.path("d/other"))? == b"by ben");
    Ok(())
}

#[test]
fn a_device_that_waits_for_one_file_still_confirms_the_others() -> Result<()> {
    let group = with_absent_member()?;
    let (anna, ben) = (&group[0], &group[1]);
    ben.ctl_ok(["pause"])?;
    anna.write("secret.txt", "one")?;
    anna.write("report.txt", "two")?;
    wait_for(&["secret.txt", "report.txt"], || ben.ctl_ok(["log", "--all"]))?;
    anna.ctl_ok(["ignore", "add", "secret.txt"])?;
    ben.ctl_ok(["resume"])?;
    let browser = Browser::open(anna)?;
    until("the report", || Ok(ben.path("report.txt").exists()))?;
    anna.ctl_ok(["ignore", "add", "report.txt"])?;
    until("the receipt", || {
        let page = browser.get(WITHDRAW)?;
        Ok(page.contains(r#"value="secret.txt" checked"#) && !page.contains(r#"value="report.txt" checked"#))
    })?;
    ensure!(
        anna.ctl_ok(["ignore", "withdraw", "--yes"])?
            .contains("Withdrew 1 file;")
    );
    catch_up(anna, ben, "marker")?;
    ensure!(ben.path("report.txt").exists() && !ben.path("secret.txt").exists());
    Ok(())
}
