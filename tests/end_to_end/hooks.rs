//! Hooks run the user's programs and never what another device sent.

use std::fs;
use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;

use anyhow::{Context, Result, ensure};
use p2p_sync_tests::harness::{Device, DeviceOptions, PATIENCE};

fn script(path: &Path, text: &str) -> Result<()> {
    fs::create_dir_all(path.parent().context("A script has a directory")?)?;
    fs::write(path, format!("#!/bin/sh\n{text}\n"))?;
    Ok(fs::set_permissions(path, fs::Permissions::from_mode(0o755))?)
}

/// Sends executable files to a device with this `arrived` hook and the script `~/bin/hook`. Waits for the `expected` texts in its
/// log, which receives the script's output, and checks that none of the files ran.
fn check(hook: &str, own_script: &str, sent: &[&str], expected: &[&str]) -> Result<()> {
    let anna = Device::started("anna")?;
    for name in sent {
        script(&anna.path(name), "echo FOREIGN >&2")?;
    }
    let wrapper = vec!["env".to_owned(), format!("PATH=.:{}", std::env::var("PATH")?)];
    let mut ben = Device::with_options(
        "ben",
        DeviceOptions {
            wrapper,
            ..DeviceOptions::default()
        },
    )?;
    script(
        &ben.folder().with_file_name("home/bin/hook"),
        &format!("exec >&2\n{own_script}"),
    )?;
    ben.configure(&format!("[notify]\narrived = {hook}\n"))?;
    ben.start()?;
    ben.join(&anna.invite()?)?;
    let folder = ben.folder().canonicalize()?.display().to_string();
    ben.wait("the hook", PATIENCE, |ben| {
        let log = fs::read_to_string(ben.log_path())?.replace(&folder, "/FOLDER");
        ensure!(!log.contains("FOREIGN"), "A synced file was executed");
        let missing = expected.iter().find(|text| !log.contains(**text));
        Ok(missing.map_or(Ok(()), |text| Err(format!("no {text:?}"))))
    })
}

#[test]
fn synced_files_replace_neither_the_hook_nor_its_tools() -> Result<()> {
    let sent = ["~/bin/hook", "ls", "- notes.txt"];
    check(
        r#"["~/bin/hook"]"#,
        r"xargs -d '\n' -r ls -d",
        &sent,
        &["\n./~/bin/hook\n", "\nls\n", "\n./- notes.txt\n"],
    )
}

#[test]
fn a_script_in_the_folder_is_refused_and_sync_goes_on() -> Result<()> {
    let expected = [
        "notify.arrived is not run",
        "Cannot start the notify.",
        "/FOLDER/hook.sh is in the synced folder",
    ];
    check(r#"["sh", "hook.sh"]"#, "", &["hook.sh"], &expected)
}

#[test]
fn inline_python_is_told_not_to_import_from_the_folder() -> Result<()> {
    let own = "python3() { echo safe=$PYTHONSAFEPATH; }\npython3 -c 'import json'";
    check(r#"["sh", "-c", "~/bin/hook"]"#, own, &["json.py"], &["safe=1"])
}

#[test]
fn a_hook_with_paths_runs_outside_the_folder() -> Result<()> {
    let expected = ["</FOLDER/-rf>", "</FOLDER/two\nlines>", "<last></></FOLDER>"];
    let own = r#"printf '<%s>' "$@" "$(pwd)" "$FOLDER""#;
    check(
        r#"["sh", "~/bin/hook", "{paths}", "last"]"#,
        own,
        &["-rf", "two\nlines"],
        &expected,
    )
}

#[test]
fn names_are_never_put_in_the_place_of_code() -> Result<()> {
    let mut anna = Device::new("anna")?;
    anna.configure(
        "[notify]\ncommand = ['python3', '-c', 'print(\"{}\")']\narrived = ['sh', '-c', '{paths}']\n",
    )?;
    anna.start()?;
    let log = fs::read_to_string(anna.log_path())?;
    ensure!(
        log.contains("notify.command is not run") && log.contains("notify.arrived is not run"),
        "{log}"
    );
    Ok(())
}

#[test]
fn the_hook_gets_every_file_of_a_renamed_directory() -> Result<()> {
    const FILES: usize = 1_500;
    let (anna, mut ben) = (Device::started("anna")?, Device::new("ben")?);
    (0..FILES).try_for_each(|number| anna.write(&format!("old/{number}"), ""))?;
    ben.configure("[notify]\narrived = ['sh', '-c', 'cat >> ../arrived']\n")?;
    ben.start()?;
    ben.join(&anna.invite()?)?;
    let mut all_arrive_in = |dir: &str| {
        ben.wait("the hook", PATIENCE, |ben| {
            let list = fs::read_to_string(ben.folder().with_file_name("arrived")).unwrap_or_default();
            let count = list.matches(dir).count();
            Ok((count >= FILES)
                .then_some(())
                .ok_or_else(|| format!("{count} files in {dir}")))
        })
    };
    all_arrive_in("old/")?;
    fs::rename(anna.path("old"), anna.path("new"))?;
    all_arrive_in("new/")
}
