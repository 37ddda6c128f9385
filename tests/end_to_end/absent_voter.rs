//! Locking with two devices while the one that grants locks is off.

use std::io::{BufRead as _, BufReader, Write as _};

use anyhow::{Context as _, Result, ensure};
use p2p_sync_tests::harness::Group;

use crate::locks::locks;
use crate::monitoring::wait_for;
use crate::page::Browser;

#[test]
fn the_command_offers_to_wait_on_a_terminal_only() -> Result<()> {
    let mut group = Group::of(2)?;
    group[0].write("plan", "text")?;
    group.settle()?;
    let invited = group[0].ctl(["invite", "create"])?;
    ensure!(
        invited.stderr.contains("Locking a file needs anna"),
        "{invited:?}"
    );
    group[0].stop()?;
    wait_for(&["anna (offline)"], || group[1].ctl_ok(["locks"]))?;
    let refused = group[1].ctl(["lock", "plan"])?;
    ensure!(
        refused.code == Some(75) && refused.stderr.contains("voters set"),
        "{refused:?}"
    );

    let (mut child, mut terminal) = group[1].spawn_on_terminal(["lock", "plan"])?;
    terminal.write_all(b"y\n")?;
    let mut lines = BufReader::new(&terminal).lines().map_while(Result::ok);
    lines.find(|line| line.contains("Waiting")).context("No offer")?;
    group[0].start()?;
    crate::folders::until("the lock", || Ok(!locks(&group[1])?.is_empty()))?;
    ensure!(child.wait()?.success());
    Ok(())
}

#[test]
fn the_web_ui_takes_the_lock_later_unless_it_is_cancelled() -> Result<()> {
    let mut group = Group::of(2)?;
    for path in ["plan", "cancelled"] {
        group[0].write(path, "text")?;
    }
    group.settle()?;
    let browser = Browser::open(&group[1])?;
    wait_for(&["Locking needs anna to be online"], || browser.get("/"))?;
    group[0].stop()?;
    wait_for(&["Locking needs anna, which is offline"], || browser.get("/"))?;
    for (action, fields) in [
        ("/lock?path=plan", "note=walls"),
        ("/locks", "path=plan&note=walls"),
    ] {
        let response = browser.send(action, fields)?;
        ensure!(
            response.contains("/locks/later?path=plan&note=walls"),
            "{response}"
        );
    }
    ensure!(
        browser
            .get("/locks/later?path=plan&note=walls")?
            .contains("Lock when possible")
    );
    for path in ["plan", "cancelled"] {
        browser.send(
            &format!("/locks/later?path={path}"),
            "note=walls&hours=1&directory=",
        )?;
    }
    browser.send("/locks/later?path=..", "")?;
    wait_for(&["Not locked yet", "Cancel", "Dismiss"], || browser.activity())?;
    browser.send("/locks/later/cancel?path=cancelled", "")?;
    browser.send("/locks/later/cancel?path=..", "")?;

    group[0].start()?;
    crate::folders::until("the lock", || Ok(!browser.activity()?.contains("Not locked yet")))?;
    ensure!(locks(&group[1])? == [("plan".to_owned(), "ben".to_owned())]);
    ensure!(browser.activity()?.contains("walls"));
    Ok(())
}
