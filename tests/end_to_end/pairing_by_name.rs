//! Pairing by name, confirmed with a six-digit code.
//!
//! Loopback has no mDNS, so the daemons connect by address; this machine's addresses count as the local
//! network.

use std::fs;
use std::thread;

use anyhow::{Context, Result, ensure};
use p2p_sync_tests::harness::{Ctl, Device, DeviceOptions, Group, PATIENCE};
use rustix::process::{Pid, Signal, kill_process};

use crate::page::Browser;
use crate::{settle_as_left, settle_without_conflict};

/// Started devices, each in a group of its own, of which the first is connected to the others.
pub(crate) fn neighbours<const N: usize>(names: [&str; N]) -> Result<[Device; N]> {
    let devices: Vec<Device> = names.into_iter().map(Device::started).collect::<Result<_>>()?;
    for other in &devices[1..] {
        devices[0].connect(other)?;
    }
    devices.try_into().ok().context("as many devices as names")
}

/// Waits until a device is asked, and returns who asks, with which digits.
pub(crate) fn asked(device: &mut Device) -> Result<(String, String)> {
    device.wait("a device to ask to be let in", PATIENCE, |device| {
        let answer = device.ctl_json(["approve", "--json"])?;
        let request = &answer["requests"][0];
        let (id, code) = (&request["device"]["id"], &request["code"]);
        Ok(match (id.as_str(), code.as_str()) {
            (Some(id), Some(code)) => Ok((id.to_owned(), code.to_owned())),
            _ => Err(answer.to_string()),
        })
    })
}

/// Lets `joiner` ask for a name while `member`, whom it asks, does something about it.
pub(crate) fn while_asking<T>(
    joiner: &Device,
    member: &mut Device,
    args: &[&str],
    act: impl FnOnce(&mut Device) -> Result<T>,
) -> Result<(Ctl, T)> {
    thread::scope(|scope| {
        let asking = scope.spawn(|| joiner.ctl(["join"].into_iter().chain(args.iter().copied())));
        let done = act(member);
        let ctl = asking.join().ok().context("The thread that asks")??;
        let done = done.with_context(|| format!("{ctl:?}{}", joiner.log_tail()))?;
        Ok((ctl, done))
    })
}

fn id(device: &Device) -> Result<String> {
    let answer = device.ctl_json(["device", "id", "--json"])?;
    let id = answer["id"].as_str().context("A device has an id")?;
    Ok(id.to_owned())
}

#[test]
fn two_devices_pair_by_name_and_digits() -> Result<()> {
    let [mut anna, ben] = neighbours(["anna", "ben"])?;
    anna.write("hello.txt", "hello\n")?;
    ben.write("from-ben.txt", "b")?;
    let (ctl, code) = while_asking(&ben, &mut anna, &["lan:ANNA"], |anna| {
        let (asker, code) = asked(anna)?;
        ensure!(asker == id(&ben)?, "{asker} asks");
        let status = anna.status()?;
        let warnings = status.0["warnings"].to_string();
        ensure!(
            warnings.contains("ben") && !warnings.contains(&code),
            "{warnings}"
        );
        crate::monitoring::wait_for(&["waiting for approval"], || ben.ctl_ok(["status"]))?;
        for screen in [
            anna.ctl_ok(["status"])?,
            anna.ctl_ok(["approve"])?,
            fs::read_to_string(anna.log_path())?,
        ] {
            ensure!(screen.contains("ben") && !screen.contains(&code), "{screen}");
        }
        let approved = anna.ctl_json(["approve", &asker[..8], &code, "--json"])?;
        ensure!(approved["role"] == "editor" && approved["device"]["name"] == "ben");
        Ok(code)
    })?;
    ensure!(ctl.code == Some(0), "{ctl:?}");
    let typed = format!("syncctl approve {} {code}", &id(&ben)?[..8]);
    ensure!(ctl.stdout.contains(&typed), "The digits differ: {ctl:?}");
    let warnings = anna.status()?.0["warnings"].to_string();
    ensure!(!warnings.contains("ben"), "{warnings}");
    let group = Group {
        devices: vec![anna, ben],
    };
    let tree = settle_without_conflict(&group)?;
    ensure!(tree.file_count() == 2, "{tree:?}");
    group[1].write("more.txt", "more")?;
    settle_as_left(&group, 1)?;
    Ok(())
}

#[test]
fn the_web_ui_asks_for_the_digits_without_showing_them() -> Result<()> {
    let [mut anna, ben] = neighbours(["anna", "ben"])?;
    let (ctl, ()) = while_asking(&ben, &mut anna, &["lan:anna"], |anna| {
        let (asker, code) = asked(anna)?;
        let browser = Browser::open(anna)?;
        let page = browser.activity()?;
        ensure!(
            page.contains("ben wants to join") && !page.contains(&code),
            "{page}"
        );
        let page = browser.answer("/approve", &format!("device={asker}&code={code}"))?;
        ensure!(!page.contains("wants to join"), "{page}");
        Ok(())
    })?;
    ensure!(ctl.code == Some(0), "{ctl:?}");
    Ok(())
}

#[test]
fn a_program_of_the_user_says_who_asks() -> Result<()> {
    let dir = tempfile::tempdir().context("Making a directory")?;
    let notice = dir.path().join("notice");
    let (mut anna, ben) = (Device::new("anna")?, Device::started("ben")?);
    // It writes what it is told into a file.
    anna.configure(&format!("[notify]\ncommand = [\"tee\", {notice:?}]\n"))?;
    anna.start()?;
    anna.connect(&ben)?;
    let (ctl, ()) = while_asking(&ben, &mut anna, &["lan:anna"], |anna| {
        let (asker, code) = asked(anna)?;
        anna.wait("the notice", PATIENCE, |_| {
            let text = fs::read_to_string(&notice).unwrap_or_default();
            let is_whole = text.starts_with("Action needed: Device ben (")
                && !text.contains(&code)
                && text.ends_with('\n');
            Ok(is_whole.then_some(()).ok_or(text))
        })?;
        anna.ctl_ok(["approve", &asker, &code])?;
        Ok(())
    })?;
    ensure!(ctl.code == Some(0), "{ctl:?}");
    Ok(())
}

#[test]
fn nobody_is_let_in_by_other_digits_or_without_asking() -> Result<()> {
    let [mut anna, ben] = neighbours(["anna", "ben"])?;
    let group_of = |device: &Device| Ok::<_, anyhow::Error>(device.status()?.0["group"].clone());
    let groups = (group_of(&anna)?, group_of(&ben)?);
    let unasked = anna.ctl(["approve", &id(&ben)?, "123456", "--json"])?;
    ensure!(unasked.stderr.contains("NO_SUCH_REQUEST"), "{unasked:?}");
    let (ctl, ()) = while_asking(&ben, &mut anna, &["lan:anna", "--json"], |anna| {
        let (asker, code) = asked(anna)?;
        let wrong = if code == "000000" { "000001" } else { "000000" };
        for left in ["2 attempts left", "1 attempt left", "the request was cancelled"] {
            let refused = anna.ctl(["approve", &asker, wrong])?;
            ensure!(
                refused.code == Some(1) && refused.stderr.contains(left),
                "{refused:?}"
            );
        }
        let late = anna.ctl(["approve", &asker, &code])?;
        ensure!(late.code == Some(1), "{late:?}");
        Ok(())
    })?;
    ensure!(
        ctl.code == Some(1) && ctl.stderr.contains("JOIN_TURNED_DOWN"),
        "{ctl:?}"
    );
    ensure!(groups == (group_of(&anna)?, group_of(&ben)?), "A group changed");
    Ok(())
}

#[test]
fn a_device_that_is_turned_down_stays_outside() -> Result<()> {
    let [mut anna, ben] = neighbours(["anna", "ben"])?;
    let (ctl, ()) = while_asking(&ben, &mut anna, &["lan:anna", "--json"], |anna| {
        let (asker, code) = asked(anna)?;
        let both = anna.ctl(["approve", &asker, &code, "--refuse"])?;
        ensure!(both.code == Some(64), "{both:?}");
        anna.ctl_ok(["approve", &asker, "--refuse"])?;
        let late = anna.ctl(["approve", &asker, &code])?;
        ensure!(late.code == Some(1), "{late:?}");
        Ok(())
    })?;
    ensure!(
        ctl.code == Some(1) && ctl.stderr.contains("JOIN_TURNED_DOWN"),
        "{ctl:?}"
    );
    Ok(())
}

#[test]
fn a_join_that_is_given_up_can_be_tried_again() -> Result<()> {
    let [mut anna, ben] = neighbours(["anna", "ben"])?;
    let (ctl, first) = while_asking(&ben, &mut anna, &["lan:anna", "--timeout", "15s"], asked)?;
    ensure!(
        ctl.code == Some(75) && ctl.stderr.contains("was not approved"),
        "{ctl:?}"
    );
    let (ctl, ()) = while_asking(&ben, &mut anna, &["lan:anna"], |anna| {
        let second = anna.wait("other digits", PATIENCE, |anna| {
            let second = asked(anna)?;
            Ok(if second.1 == first.1 {
                Err(second.1)
            } else {
                Ok(second)
            })
        })?;
        anna.ctl_ok(["approve", &second.0, &second.1, "--role", "viewer"])?;
        Ok(())
    })?;
    ensure!(ctl.code == Some(0) && ctl.stdout.contains("as viewer"), "{ctl:?}");
    Ok(())
}

#[test]
fn who_interrupts_a_join_asks_no_more() -> Result<()> {
    let [mut anna, ben] = neighbours(["anna", "ben"])?;
    let mut asking = ben.spawn_ctl(["join", "lan:anna"])?;
    let (device, code) = asked(&mut anna)?;
    // Programs that a script started in the background ignore Ctrl-C.
    kill_process(Pid::from_child(&asking), Signal::TERM)?;
    asking.wait()?;
    // Long before the request would lapse by itself, which would pass this test, too; the simulation holds the time.
    anna.wait("the request to be gone", PATIENCE, |anna| {
        let answer = anna.ctl_json(["approve", "--json"])?;
        let is_gone = answer["requests"].as_array().is_some_and(Vec::is_empty);
        Ok(if is_gone { Ok(()) } else { Err(answer.to_string()) })
    })?;
    let late = anna.ctl(["approve", &device, &code])?;
    ensure!(late.code == Some(1), "{late:?}");
    Ok(())
}

#[test]
fn names_that_say_too_little_list_what_is_there() -> Result<()> {
    let quiet = DeviceOptions {
        args: vec!["--no-lan-pairing".to_owned()],
        ..DeviceOptions::default()
    };
    let mut quiet = Device::with_options("quiet", quiet)?;
    quiet.start()?;
    let [ben, one, two] = neighbours(["ben", "Twin", "twin"])?;
    ben.connect(&quiet)?;
    let list = ben.ctl_json(["join", "lan:", "--json"])?;
    let names: Vec<&str> = list["devices"]
        .as_array()
        .context("a list")?
        .iter()
        .filter_map(|found| found["device"]["name"].as_str())
        .collect();
    ensure!(
        names.len() == 2 && names.contains(&"Twin") && names.contains(&"twin"),
        "{list}"
    );
    let several = ben.ctl(["join", "lan:twin"])?;
    let ids = [&id(&one)?[..8], &id(&two)?[..8]].map(str::to_owned);
    ensure!(
        several.code == Some(1) && ids.iter().all(|id| several.stderr.contains(id)),
        "{several:?}"
    );
    let nobody = ben.ctl(["join", "lan:quiet"])?;
    ensure!(
        nobody.code == Some(1) && nobody.stderr.contains(&ids[0]) && nobody.stderr.contains("join lan:"),
        "{nobody:?}"
    );
    Ok(())
}

#[test]
fn the_web_ui_finds_a_device_and_shows_the_code_until_it_is_answered() -> Result<()> {
    use crate::monitoring::wait_for;
    let [mut anna, mut ben] = neighbours(["anna", "ben"])?;
    anna.write("hello.txt", "hello")?;
    ben.write("private.txt", "mine")?;
    let (browser, annas) = (Browser::open(&ben)?, id(&anna)?);
    for path in ["/join", "/join-here"] {
        let found = browser.send(path, "search=1")?;
        ensure!(found.contains(&format!(r#"value="{annas} anna"#)), "{found}");
    }
    let request = || browser.send("/join-here", &format!("nearby={annas}+anna&ignore=private.txt"));
    ensure!(request()?.contains("/pairing"));
    asked(&mut anna)?;
    browser.send("/pairing", "")?;
    wait_for(&[r#""requests":[]"#], || anna.ctl_ok(["approve", "--json"]))?;

    request()?;
    let (asker, _) = asked(&mut anna)?;
    anna.ctl_ok(["approve", &asker, "--refuse"])?;
    wait_for(&["Try again"], || browser.get("/pairing/now"))?;

    request()?;
    let (_, code) = asked(&mut anna)?;
    ensure!(browser.get("/pairing")?.contains(&code));
    anna.ctl_ok(["approve", &asker, &code])?;
    wait_for(&["has joined"], || browser.get("/pairing/now"))?;
    crate::roles::wait_file(&mut ben, "hello.txt", "hello")?;
    ben.wait_in_sync()?;
    ensure!(!ben.ctl_ok(["log", "--all"])?.contains("private.txt"));
    Ok(())
}

#[test]
fn a_second_folder_joins_by_name() -> Result<()> {
    let (mut anna, ben) = (Device::started("anna")?, Device::started("ben")?);
    anna.write("hello.txt", "hello")?;
    let work = crate::folders::add(&ben, "work")?;
    ben.ctl_ok(["--folder", "work", "peers", "connect", &anna.address()])?;
    let args = ["lan:anna", "--folder", "work", "--timeout", "40s"];
    let (joined, _) = while_asking(&ben, &mut anna, &args, |anna| {
        let (asker, code) = asked(anna)?;
        anna.ctl_ok(["approve", &asker, &code])
    })?;
    ensure!(joined.code == Some(0), "{joined:?}");
    crate::folders::until("the file", || Ok(work.join("hello.txt").exists()))?;
    ensure!(!ben.folder().join("hello.txt").exists());
    Ok(())
}

#[test]
fn a_join_by_name_does_not_start_a_second_log_in_the_group_of_a_removed_folder() -> Result<()> {
    let (anna, ben) = (Device::started("anna")?, Device::started("ben")?);
    let work = crate::folders::dir(&ben, "work");
    ben.ctl_ok(["join", &anna.invite()?, "--path", crate::folders::text(&work)])?;
    ben.ctl_ok(["folder", "remove", "work"])?;
    anna.ctl_ok(["member", "remove", "ben", "--yes"])?;
    ben.connect(&anna)?;
    let refused = ben.ctl(["join", "lan:anna", "--timeout", "20s"])?;
    ensure!(
        refused.stderr.contains("had another folder in that group"),
        "{refused:?}"
    );
    Ok(())
}
