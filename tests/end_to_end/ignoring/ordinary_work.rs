//! Ignore rules do not get in the way of ordinary work.

use std::fs;
use std::process::Command;

use anyhow::{Result, ensure};
use p2p_sync_tests::harness::{Device, Group, PATIENCE};

use super::{exchange, wait_for, wait_warned};

#[test]
fn results_of_saves_through_ignored_paths_sync() -> Result<()> {
    let mut group = Group::of(2)?;
    group[0].ctl_ok(["ignore", "add", "tmp/", "*.tmp"])?;
    for round in ["1", "2", "3"] {
        group[0].write("tmp/x", round)?;
        group[0].write("site.tmp/index", round)?;
        exchange(&mut group, 0, 1, &format!("site/marker{round}"))?;
        fs::remove_dir_all(group[0].path("site"))?;
        for (from, to) in [("tmp/x", "data.json"), ("site.tmp", "site")] {
            fs::rename(group[0].path(from), group[0].path(to))?;
        }
        group[1].wait("both results", PATIENCE, |device| {
            let texts = ["data.json", "site/index"]
                .map(|name| fs::read_to_string(device.path(name)).unwrap_or_default());
            Ok((texts == [round; 2]).then_some(()).ok_or(format!("{texts:?}")))
        })?;
    }
    Ok(())
}

fn watches(device: &Device) -> Result<usize> {
    let files = fs::read_dir(format!("/proc/{}/fdinfo", device.pid()?))?;
    let texts = files.filter_map(|file| fs::read_to_string(file.ok()?.path()).ok());
    Ok(texts.map(|text| text.matches("inotify wd:").count()).sum())
}

#[test]
fn ignored_trees_take_no_watches() -> Result<()> {
    let mut group = Group::of(2)?;
    group[0].ctl_ok(["ignore", "add", "build/", "/out/**"])?;
    fs::create_dir(group[0].path("out"))?;
    wait_for(&mut group[1], "out", true)?;
    exchange(&mut group, 0, 1, "first")?;
    let before = watches(&group[0])?;
    for name in ["build/a/b/c", "out/a/b/c"] {
        group[0].write(name, "built")?;
    }
    exchange(&mut group, 0, 1, "second")?;
    let after = watches(&group[0])?;
    ensure!(before > 0 && after == before, "{before} watches became {after}");
    Ok(())
}

#[test]
fn built_in_patterns_hide_no_directory_and_no_file_without_a_warning() -> Result<()> {
    let mut group = Group::of(2)?;
    exchange(&mut group, 0, 1, "Archive/a")?;
    exchange(&mut group, 0, 1, "notes")?;
    fs::rename(group[0].path("Archive"), group[0].path("#Archive#"))?;
    fs::rename(group[0].path("notes"), group[0].path("#notes#"))?;
    wait_for(&mut group[1], "#Archive#/a", true)?;
    wait_warned(&mut group[0], "FILE_NOW_IGNORED", "#notes#")?;
    group[0].restart()?;
    wait_warned(&mut group[0], "FILE_NOW_IGNORED", "#notes#")?;
    fs::rename(group[0].path("#notes#"), group[0].path("plans"))?;
    wait_for(&mut group[1], "plans", true)?;
    group[0].wait("the warning to end", PATIENCE, |device| {
        let status = device.status()?.0.to_string();
        Ok((!status.contains("FILE_NOW_IGNORED")).then_some(()).ok_or(status))
    })
}

#[test]
fn thumbnails_of_a_nas_neither_spread_nor_keep_an_album() -> Result<()> {
    let mut group = Group::of(2)?;
    for photo in ["a.jpg", "b.jpg"] {
        group[1].write(&format!("album/@eaDir/{photo}/THUMB.jpg"), photo)?;
        exchange(&mut group, 1, 0, &format!("album/{photo}"))?;
    }
    ensure!(!group[0].path("album/@eaDir").exists());
    fs::remove_dir_all(group[0].path("album"))?;
    wait_for(&mut group[1], "album", false)
}

/// Typical rules of Rust, Node and Python projects.
const TEMPLATES: &str = "debug/\ntarget/\n**/*.rs.bk\n*.pdb\n**/mutants.out*/\n\n# Node\nlogs\n*.log\nnpm-debug.log*\n\
    report.[0-9]*.[0-9]*.json\nnode_modules/\n.env\n.env.*\n!.env.example\n.yarn/*\n!.yarn/patches\n*.tgz\n.pnp.*\n\n\
    #   Python\n__pycache__/\n*.py[cod]\n*$py.class\n*.egg-info/\n/site\ndocs/_build/\n*.py,cover\n[Bb]uild/\n*~\n\\#*\\#\n\
    Icon\r\r\n*.part\n*.new\n";

#[test]
fn projects_builds_downloads_editors_and_git_need_no_answer() -> Result<()> {
    let mut group = Group::of(2)?;
    let shell = |device: &Device, script: &str| {
        let git = "git() { command git -c user.name=a -c user.email=a@example.org \"$@\"; }; ";
        let mut command = Command::new("sh");
        let done = command
            .args(["-ec", &format!("{git}{script}")])
            .current_dir(device.folder())
            .output()?;
        ensure!(done.status.success(), "{done:?}");
        Ok(())
    };
    group[0].write(".p2psyncignore", TEMPLATES)?;
    shell(
        &group[0],
        "mkdir target dist app; echo binary > target/tool; echo film > film.mkv.part; echo draft > text; echo next > a.conf.new
         cd app; git init -q -b main; echo KEY= > .env.example; git add .; git commit -qm one
         git checkout -qb topic; echo code > main.py; git add .; git commit -qm two; git checkout -q main",
    )?;
    exchange(&mut group, 0, 1, "first")?;
    shell(
        &group[0],
        "cp target/tool dist/tool; mv film.mkv.part film.mkv; cp a.conf.new a.conf
         cp text text~; echo final > .text.swp; mv .text.swp text
         echo {} > .env.json; echo {} > package.json; echo unsaved > q~; cp q~ q
         cd app; cp .env.example .env; git checkout -q topic",
    )?;
    exchange(&mut group, 0, 1, "second")?;
    shell(&group[0], "cp app/.env.example dist/example; cp text~ text.1")?;
    for name in [
        "dist/tool",
        "film.mkv",
        "a.conf",
        "app/main.py",
        "dist/example",
        "text.1",
    ] {
        wait_for(&mut group[1], name, true)?;
    }
    exchange(&mut group, 0, 1, "third")?;
    ensure!(fs::read(group[1].path("text"))? == b"final\n" && !group[1].path("app/.env").exists());
    let status = group[0].status()?.0.to_string();
    ensure!(
        !status.contains("WITHHELD") && !status.contains("BAD_PATTERN"),
        "{status}"
    );

    // A ref has the bytes of an ignored file that names its commit.
    shell(
        &group[0],
        "cd app; commit=$(git commit-tree -p HEAD -m release HEAD^{tree}); echo $commit > ../release.log",
    )?;
    exchange(&mut group, 0, 1, "fourth")?;
    shell(&group[0], "cd app; git tag v1 $(cat ../release.log)")?;
    wait_for(&mut group[1], "app/.git/refs/tags/v1", true)?;

    // An unusable line holds back no part of a commit.
    group[0].write(".p2psyncignore", format!("{TEMPLATES}../bank\n"))?;
    shell(&group[0], "cd app; echo more >> main.py; git commit -qam three")?;
    crate::folders::until("the commit", || {
        Ok(shell(&group[1], "cd app; git fsck; git log --oneline | grep three").is_ok())
    })
}
