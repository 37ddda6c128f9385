//! Recovering a group with the recovery phrase after all owners are lost.

use anyhow::{Context, Result, ensure};
use bip39::{Language, Mnemonic};
use p2p_sync_daemon_store::Store;
use p2p_sync_tests::harness::{Device, settle};

use crate::folders::{add, dir, share, status, text, until};
use crate::page::Browser;
use crate::removing::{nobody_misbehaved, wait_roles};
use crate::roles::{expect, group, has, settle_all, ticket, wait_file, wait_role, wait_state};

/// What is typed are no recovery words.
const DATA: i32 = 65;

/// Returns the words of the device that founded the group, which is stopped. `syncctl recovery show` writes them to a
/// terminal only.
fn words(founder: &Device) -> Result<String> {
    let store = Store::open(&founder.state().join("store.sqlite"))?;
    let settings = store.load()?.settings;
    let secret = settings.get("recovery").context("The founder keeps the secret")?;
    words_of(secret)
}

fn words_of(secret: &[u8]) -> Result<String> {
    let words = Mnemonic::from_entropy_in(Language::English, secret).ok();
    let words = words.context("A secret has 32 bytes")?;
    Ok(words.words().collect::<Vec<_>>().join(" "))
}

#[test]
fn a_group_that_lost_its_owner_gets_another_by_the_words_who_removes_the_lost_one() -> Result<()> {
    let mut devices = group(&[("ben", "editor"), ("cleo", "admin")])?;
    devices[0].write("old", "of anna")?;
    settle_all(&devices)?;
    devices[1].connect(&devices[2])?;
    devices[0].stop()?;
    let words = words(&devices[0])?;
    let typed = |device: &Device, text: &str| device.ctl_with_input(["recovery", "use"], text);
    let refused = typed(&devices[1], &words.replacen(' ', " zoo ", 1))?;
    ensure!(refused.code == Some(DATA), "{refused:?}");
    // Right by their sum, and another group's.
    let refused = typed(&devices[1], &words_of(&[7; 32])?)?;
    ensure!(refused.code != Some(0), "{refused:?}");
    wait_role(&devices[1], "ben", Some("editor"))?;
    let used = typed(&devices[1], &format!("{words}\n"))?;
    ensure!(used.code == Some(0), "{used:?}");
    wait_role(&devices[2], "ben", Some("owner"))?;
    expect(&devices[2], &["member", "remove", "ben", "--yes"], false)?;
    expect(&devices[1], &["member", "remove", "anna", "--yes"], true)?;
    expect(&devices[1], &["member", "role", "cleo", "owner"], true)?;
    // The lost device turns up, and whoever found it works on.
    devices[0].write("old", "of the finder")?;
    devices[0].start()?;
    devices[0].connect(&devices[1])?;
    wait_state(&mut devices[0], "removed")?;
    let (owner, members) = (Some("owner"), [&devices[1], &devices[2]]);
    wait_roles(&members, &[("anna", None), ("ben", owner), ("cleo", owner)])?;
    settle(&members)?;
    devices[2].write("new", "of cleo")?;
    wait_file(&mut devices[1], "new", "of cleo")?;
    has(&devices[1], "old", "of anna")?;
    has(&devices[0], "old", "of the finder")?;
    for device in &mut devices[1..] {
        device.restart()?;
    }
    let members = [&devices[1], &devices[2]];
    wait_roles(&members, &[("anna", None), ("ben", owner), ("cleo", owner)])?;
    nobody_misbehaved(&members)
}

#[test]
fn with_a_thief_go_those_whom_only_he_let_in() -> Result<()> {
    let mut devices = group(&[("ben", "admin"), ("cleo", "editor")])?;
    for (name, role) in [("dora", "editor"), ("eve", "viewer")] {
        let device = Device::started(name)?;
        device.join(&ticket(&devices[1], &["--role", role])?)?;
        devices.push(device);
    }
    for device in &devices {
        wait_role(device, "eve", Some("viewer"))?;
    }
    // They know the address of who let them in.
    for device in &devices[3..] {
        device.connect(&devices[0])?;
    }
    // Whom somebody else took for a member, too, is one by that.
    devices[0].ctl_ok(["member", "role", "eve", "editor"])?;
    wait_role(&devices[4], "eve", Some("editor"))?;
    devices[3].write("of dora", "known to all")?;
    wait_file(&mut devices[0], "of dora", "known to all")?;
    settle_all(&devices)?;
    let json = devices[0].ctl_json(["member", "remove", "ben", "--with-admitted", "--yes", "--json"])?;
    let removed = json["removed"].as_array().context("A list")?;
    ensure!(removed.len() == 2, "{json}");
    for index in [1, 3] {
        wait_state(&mut devices[index], "removed")?;
    }
    let members = [&devices[0], &devices[2], &devices[4]];
    wait_roles(
        &members,
        &[
            ("anna", Some("owner")),
            ("ben", None),
            ("cleo", Some("editor")),
            ("dora", None),
            ("eve", Some("editor")),
        ],
    )?;
    devices[4].write("of eve", "as ever")?;
    wait_file(&mut devices[2], "of eve", "as ever")?;
    // What she had done before stays.
    has(&devices[2], "of dora", "known to all")?;
    let members = [&devices[0], &devices[2], &devices[4]];
    settle(&members)?;
    nobody_misbehaved(&members)
}

/// Returns whether a file below `dir` contains these bytes.
fn is_stored(dir: &std::path::Path, secret: &[u8]) -> Result<bool> {
    for entry in std::fs::read_dir(dir)? {
        let path = entry?.path();
        let bytes = std::fs::read(&path).unwrap_or_default();
        if bytes.windows(secret.len()).any(|it| it == secret) || path.is_dir() && is_stored(&path, secret)? {
            return Ok(true);
        }
    }
    Ok(false)
}

#[test]
fn a_reused_phrase_outranks_the_founder_and_is_never_stored() -> Result<()> {
    let (mut anna, ben) = (Device::started("anna")?, Device::started("ben")?);
    let secret: Vec<u8> = (101..133).collect();
    let phrase = words_of(&secret)?;
    let reuse = |name, typed: &str| {
        anna.ctl_with_input(
            ["folder", "add", text(&dir(&anna, name)), "--reuse-phrase"],
            typed,
        )
    };
    let mistyped = reuse("work", &phrase.replacen(' ', " zoo ", 1))?;
    ensure!(
        mistyped.code == Some(DATA) && !dir(&anna, "work").exists(),
        "{mistyped:?}"
    );
    let first = reuse("work", &phrase)?;
    ensure!(first.stderr.contains("opens no other folder"), "{first:?}");
    share(&anna, &ben, "work")?;
    let browser = Browser::open(&anna)?;
    let fields = format!(
        "path={}&phrase={}",
        text(&dir(&anna, "notes")),
        phrase.replace(' ', "+")
    );
    let sent = browser.send("/add", &fields)?;
    ensure!(
        browser.get("/folder/notes/")?.contains("also opens work."),
        "{sent}"
    );
    add(&anna, "old")?;
    anna.ctl_ok(["folder", "remove", "old"])?;
    let resumed = reuse("old", &phrase)?;
    ensure!(
        resumed.code != Some(0) && resumed.stderr.contains("has its own"),
        "{resumed:?}"
    );

    let is_unread = |device: &Device, name| {
        Ok::<_, anyhow::Error>(status(device, name)?.to_string().contains("RECOVERY_UNREAD"))
    };
    anna.restart()?;
    anna.wait_in_sync()?;
    ensure!(is_unread(&anna, "folder")? && !is_unread(&anna, "work")? && !is_unread(&anna, "notes")?);
    anna.stop()?;
    ensure!(!is_stored(anna.state().parent().context("A home")?, &secret)?);
    until("ben to have the ledger", || {
        Ok(status(&ben, "work")?["role"] == "editor")
    })?;
    let used = ben.ctl_with_input(["--folder", "work", "recovery", "use"], &phrase)?;
    ensure!(used.code == Some(0), "{used:?}");
    ben.ctl_ok(["--folder", "work", "member", "remove", "anna", "--yes"])?;
    Ok(())
}

#[test]
fn the_group_after_a_reused_phrase_gets_a_new_one() -> Result<()> {
    let (anna, ben) = (Device::started("anna")?, Device::started("ben")?);
    let work = dir(&anna, "work");
    anna.ctl_with_input(
        ["folder", "add", text(&work), "--reuse-phrase"],
        &words_of(&[7; 32])?,
    )?;
    share(&anna, &ben, "work")?;
    anna.ctl_ok(["--folder", "work", "leave", "--force", "--yes"])?;
    until("a new phrase", || {
        Ok(status(&anna, "work")?.to_string().contains("RECOVERY_UNREAD"))
    })
}
