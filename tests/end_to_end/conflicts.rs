//! Listing and resolving conflicts with `syncctl` loses no data.

use std::fs;
use std::os::unix::fs::PermissionsExt as _;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use p2p_sync_tests::harness::{Device, Group, wait_until};
use serde_json::Value;

use crate::{settle_as_left, settle_without_conflict};

const BEFORE: &str = "one\ntwo\nthree\nfour\n";
const ANNAS: &str = "ONE\ntwo\nthree\nfour\n";
const BENS: &str = "one\ntwo\nthree\nFOUR\n";
const BOTH: &str = "ONE\ntwo\nthree\nFOUR\n";

/// Has the members leave conflicts of texts to their users.
pub(crate) fn ask_users(group: &mut Group) -> Result<()> {
    for number in 0..group.devices.len() {
        group[number].configure("[folder]\nmerge_texts = false\n")?;
        group[number].restart()?;
    }
    Ok(())
}

#[test]
fn changes_of_different_lines_are_put_together_by_themselves() -> Result<()> {
    let mut group = Group::of(2)?;
    work_on(&group, "plan.txt", BEFORE, &group.devices)?;
    change_apart(&mut group, &["plan.txt"], ANNAS, BENS)?;
    wait_until("both changes", Duration::from_secs(60), || {
        for device in &group.devices {
            let text = fs::read_to_string(device.path("plan.txt"))?;
            if text != BOTH {
                return Ok(Err(text));
            }
        }
        Ok(Ok(()))
    })?;
    let tree = settle_without_conflict(&group)?;
    ensure!(tree.file_count() == 1, "{tree:?}");
    Ok(())
}

/// Writes a file twice, which means that somebody works on it, and waits until these devices keep what is in it.
pub(crate) fn work_on(group: &Group, path: &str, text: &str, keepers: &[Device]) -> Result<()> {
    for text in ["one\n", text] {
        group[0].write(path, text)?;
        settle_as_left(group, 0)?;
    }
    wait_for_ancestor(keepers, text)
}

pub(crate) fn wait_for_ancestor(keepers: &[Device], text: &str) -> Result<()> {
    crate::folders::until("the ancestor to be cached", || {
        Ok(keepers
            .iter()
            .all(|device| has_ancestor(device, text).unwrap_or(false)))
    })
}

pub(crate) fn has_ancestor(device: &Device, text: &str) -> Result<bool> {
    let (dir, content) = (
        device.path(".p2p-sync/texts"),
        p2p_sync_core::ids::ContentHash::of(text.as_bytes()),
    );
    // As earlier releases store it.
    if dir.join(content.to_hex()).exists() {
        return Ok(true);
    }
    let flags = rusqlite::OpenFlags::SQLITE_OPEN_READ_ONLY;
    let cache = rusqlite::Connection::open_with_flags(dir.join("ancestors-1.sqlite"), flags)?;
    Ok(cache
        .prepare("SELECT 1 FROM texts WHERE content = ?1")?
        .exists([content.as_bytes()])?)
}

/// Has a device put lists together with a program, which fails until it is allowed to work.
fn name_program(device: &mut Device) -> Result<()> {
    let script = device.state().join("merge.sh");
    let text = "cd \"${0%/*}\"; echo tried >> tried; [ -e allowed ] && cat \"$1\" \"$2\" \"$3\" > \"$4\"\n";
    fs::write(&script, text)?;
    let program = format!("[\"sh\", {:?}]", script.display().to_string());
    device.configure(&format!("[folder.merge_with]\n\"*.list\" = {program}\n"))?;
    device.restart()
}

#[test]
fn a_program_puts_files_of_its_kind_together_and_takes_nothing_from_anybody_if_it_fails() -> Result<()> {
    let mut group = Group::of(2)?;
    name_program(&mut group[0])?;
    // These are no texts, and only anna can do anything about them.
    work_on(&group, "a.list", "\0milk\n", &group.devices[..1])?;
    change_apart(&mut group, &["a.list"], "\0bread\n", "\0eggs\n")?;
    let state = group[0].state();
    wait_until("the program to try", Duration::from_secs(60), || {
        Ok(state.join("tried").exists().then_some(()).ok_or_else(String::new))
    })?;
    let mode = fs::metadata(state.join("tried"))?.permissions().mode();
    ensure!(
        mode & 0o002 == 0,
        "others may write what a program makes: {mode:o}"
    );
    let refused = group[0].ctl(["conflict", "merge", "a.list", "--json"])?;
    ensure!(
        refused.code == Some(1) && refused.stderr.contains("NOT_MERGED"),
        "{refused:?}"
    );
    let tree = group.settle()?;
    ensure!(
        tree.conflict_copies().len() == 1 && tree.file_count() == 2,
        "{tree:?}"
    );

    fs::write(state.join("allowed"), "")?;
    group[0].ctl_ok(["conflict", "merge", "a.list"])?;
    settle_without_conflict(&group)?;
    let merged = fs::read_to_string(group[1].path("a.list"))?;
    ensure!(merged.starts_with("\0milk\n") && merged.len() == 19, "{merged:?}");

    name_program(&mut group[1])?;
    fs::write(group[1].state().join("allowed"), "")?;
    change_apart(&mut group, &["b.list"], "\0bread\n", "\0eggs\n")?;
    wait_until("both lines", Duration::from_secs(60), || {
        let lists = [
            fs::read(group[0].path("b.list"))?,
            fs::read(group[1].path("b.list"))?,
        ];
        let are_merged = lists.iter().all(|list| list.len() == 13);
        Ok(if are_merged {
            Ok(())
        } else {
            Err(format!("{lists:?}"))
        })
    })?;
    settle_without_conflict(&group)?;
    for device in &group.devices {
        let left = fs::read_dir(device.path(".p2p-sync/merging"))?;
        ensure!(left.count() == 0, "{} keeps copies", device.name);
    }
    Ok(())
}

/// Has two devices change files while they cannot hear of each other.
pub(crate) fn change_apart(group: &mut Group, paths: &[&str], annas: &str, bens: &str) -> Result<()> {
    group[1].stop()?;
    for path in paths {
        group[0].write(path, annas)?;
        group[1].write(path, bens)?;
    }
    group[0].wait_in_sync()?;
    group[1].start()?;
    group.settle()?;
    Ok(())
}

/// Returns the version that is the file and the one that is its copy.
fn versions(device: &Device, path: &str) -> Result<(Value, Value)> {
    let answer = device.ctl_json(["conflict", "show", path, "--json"])?;
    ensure!(answer["path"] == path, "{answer}");
    let versions = answer["versions"].as_array().context("A conflict has versions")?;
    let [file, copy] = &versions[..] else {
        anyhow::bail!("{answer}");
    };
    ensure!(
        file["current"] == true && file["copy"].is_null() && copy["conflict"] == true,
        "{answer}"
    );
    Ok((file.clone(), copy.clone()))
}

fn text<'v>(value: &'v Value, key: &str) -> Result<&'v str> {
    value[key].as_str().with_context(|| format!("{key} in {value}"))
}

#[test]
fn one_version_is_kept_and_of_another_text_all_changes() -> Result<()> {
    let mut group = Group::of(2)?;
    ask_users(&mut group)?;
    // The draft still has the text from which both versions come; whoever overwrites a file keeps nothing of it.
    for path in ["plan.txt", "notes.txt", "draft.txt"] {
        group[0].write(path, BEFORE)?;
    }
    settle_as_left(&group, 0)?;
    change_apart(&mut group, &["plan.txt", "notes.txt"], ANNAS, BENS)?;
    let listed = group[0].ctl_json(["conflict", "--json"])?;
    let paths: Vec<&Value> = listed["conflicts"]
        .as_array()
        .into_iter()
        .flatten()
        .map(|conflict| &conflict["path"])
        .collect();
    ensure!(paths == ["notes.txt", "plan.txt"], "{listed}");

    let (file, copy) = versions(&group[0], "plan.txt")?;
    let loser = text(&copy["author"], "name")?;
    let (lost, won) = if loser == "anna" {
        (ANNAS, BENS)
    } else {
        (BENS, ANNAS)
    };
    let name = text(&copy["copy"], "path")?;
    ensure!(fs::read_to_string(group[0].path(name))? == lost, "{copy}");
    let shown = group[0].ctl_ok(["conflict", "show", name])?;
    ensure!(
        shown.contains("\n-one\n+ONE\n") && shown.contains("\n-four\n+FOUR\n"),
        "{shown}"
    );
    group[0].ctl_ok(["conflict", "keep", "plan.txt", "--version", loser])?;
    ensure!(fs::read_to_string(group[0].path("plan.txt"))? == lost);
    let listed = group[0].ctl_ok(["conflict", "list"])?;
    ensure!(!listed.contains("plan.txt"), "{listed}");

    group[1].ctl_ok(["conflict", "merge", "notes.txt"])?;
    let tree = settle_without_conflict(&group)?;
    ensure!(tree.file_count() == 3, "{tree:?}");
    for device in &group.devices {
        ensure!(fs::read_to_string(device.path("plan.txt"))? == lost);
        ensure!(fs::read_to_string(device.path("notes.txt"))? == BOTH);
    }
    group[0].ctl_ok(["restore", "plan.txt", "--version", text(&file, "id")?])?;
    ensure!(fs::read_to_string(group[0].path("plan.txt"))? == won);
    settle_as_left(&group, 0)?;
    Ok(())
}

#[test]
fn changes_that_touch_are_left_to_their_user_and_a_copy_that_goes_is_an_old_version() -> Result<()> {
    const BRANCH: &str = "r/.git/refs/heads/main";
    let mut group = Group::of(2)?;
    ask_users(&mut group)?;
    for path in ["plan.txt", "notes.txt", BRANCH] {
        group[0].write(path, "first\n")?;
    }
    settle_as_left(&group, 0)?;
    change_apart(&mut group, &["notes.txt"], "annas notes\n", "bens notes\n")?;
    change_apart(&mut group, &["plan.txt", BRANCH], "annas\n", "bens\n")?;
    let before = group[0].tree()?;
    let refused = group[0].ctl(["conflict", "merge", "plan.txt"])?;
    ensure!(refused.code == Some(1), "{refused:?}");
    group.settle_as(&before)?;

    // What a device saves again within moments replaces its own copy, so the other one marks.
    let (_, copy) = versions(&group[0], "plan.txt")?;
    let other = usize::from(text(&copy["author"], "name")? == "anna");
    let marked = group[other].ctl(["conflict", "merge", "plan.txt", "--mark"])?;
    ensure!(marked.code == Some(1), "{marked:?}");
    let text_now = fs::read_to_string(group[other].path("plan.txt"))?;
    ensure!(
        ["<<<<<<< ", "annas\n", "bens\n", ">>>>>>> "]
            .iter()
            .all(|part| text_now.contains(part)),
        "{text_now}"
    );
    group[other].write("plan.txt", "annas and bens\n")?;
    group.settle()?;
    group[0].ctl_ok(["conflict", "keep", "plan.txt"])?;

    // This device has the last bytes of the copy that it gives up.
    let (_, copy) = versions(&group[0], "notes.txt")?;
    group[0].ctl_ok(["conflict", "keep", "notes.txt"])?;
    let history = group[0].ctl_json(["history", "notes.txt", "--json"])?;
    let kept = history["versions"].as_array().into_iter().flatten();
    let kept = kept.filter(|version| version["id"] == copy["id"] && version["at_hand"] == "versions");
    ensure!(kept.count() == 1, "{history}");

    let (file, copy) = versions(&group[1], BRANCH)?;
    ensure!(
        text(&copy["copy"], "path")?.starts_with(".p2p-sync/conflicts/"),
        "{copy}"
    );
    group[1].ctl_ok(["conflict", "keep", BRANCH, "--both"])?;
    settle_without_conflict(&group)?;
    let beside = format!("r/main ({})", text(&copy["author"], "name")?);
    for device in &group.devices {
        let texts = [BRANCH, &beside].map(|path| fs::read_to_string(device.path(path)));
        let authors = [&file, &copy]
            .map(|version| format!("{}s\n", version["author"]["name"].as_str().unwrap_or_default()));
        let [of_file, of_copy] = texts;
        ensure!([of_file?, of_copy?] == authors, "{beside}");
        ensure!(fs::read_to_string(device.path("plan.txt"))? == "annas and bens\n");
    }
    Ok(())
}
