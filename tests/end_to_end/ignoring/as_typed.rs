//! An ignore rule works as typed, or gets a warning.

use std::fs;
use std::process::Command;

use anyhow::{Context, Result, ensure};
use p2p_sync_tests::harness::{Binaries, Device, Group};

use super::{exchange, wait_warned};
use crate::page::Browser;

/// Runs `syncctl ignore` in `Documents`, with the folder's parent as the home directory.
fn ignore(device: &Device, args: [&str; 2]) -> Result<String> {
    let mut command = Command::new(&Binaries::get()?.syncctl);
    command
        .env_clear()
        .env("HOME", device.folder().parent().context("A parent")?)
        .current_dir(device.path("Documents"));
    let output = command
        .arg("--socket")
        .arg(device.socket())
        .arg("ignore")
        .args(args)
        .output()?;
    ensure!(output.status.success(), "{output:?}");
    Ok(String::from_utf8(output.stdout)?)
}

#[test]
fn a_path_becomes_the_rule_that_matches_it() -> Result<()> {
    let mut group = Group::of(2)?;
    let full = group[0].path("Full").display().to_string();
    let cases = [
        ("./Private/", "Documents/Private", "/Documents/Private/"),
        ("Bank/2026", "Documents/Bank/2026", "/Documents/Bank/2026"),
        ("../Tax [2025]", "Tax [2025]", r"/Tax \[2025]"),
        ("~/folder/Home", "Home", "/Home"),
        (&full, "Full", "/Full"),
        ("src/out", "src/out", "src/out"),
        ("/private/", "private", "/private/"),
        ("node_modules/", "app/node_modules", "node_modules/"),
    ];
    for (typed, dir, rule) in cases {
        fs::create_dir_all(group[0].path(dir))?;
        ignore(&group[0], ["add", typed])?;
        group[0].write(&format!("{dir}/secret"), dir)?;
        let again = ignore(&group[0], ["add", typed])?;
        ensure!(again.contains(&format!("{rule} matches 1 file")), "{again}");
    }
    exchange(&mut group, 0, 1, "marker")?;
    ensure!(group[1].tree()?.file_count() == 1);
    ensure!(!group[0].status()?.0.to_string().contains("BAD_PATTERN"));
    ensure!(ignore(&group[0], ["add", "../../outside"]).is_err());
    for (typed, ..) in cases {
        ensure!(
            ignore(&group[0], ["remove", typed])?.contains("Removed"),
            "{typed}"
        );
    }
    Ok(())
}

#[test]
fn a_line_that_cannot_match_is_named_everywhere() -> Result<()> {
    let mut anna = Device::started("anna")?;
    let full = anna.path("Private");
    anna.write(
        ".p2psyncignore",
        format!(
            "/fine/\n{}\n\"My Files\"\n  indented\nkeys/ # secret\n",
            full.display()
        ),
    )?;
    wait_warned(&mut anna, "BAD_PATTERN", ".p2psyncignore:5")?;
    ensure!(anna.ctl(["status"])?.stdout.contains(".p2psyncignore:2"));
    for text in [
        anna.ctl(["status", "--json"])?.stdout,
        anna.ctl(["doctor"])?.stdout,
        Browser::open(&anna)?.get("/health")?,
    ] {
        for line in 1..=5 {
            ensure!(
                text.contains(&format!(".p2psyncignore:{line}")) == (line > 1),
                "{line}: {text}"
            );
        }
    }
    Ok(())
}
