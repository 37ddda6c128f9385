//! Merges are conservative, recorded with both authors, and can be undone.

use std::fs;
use std::os::unix::fs::PermissionsExt as _;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use p2p_sync_tests::harness::{Group, wait_until};

use crate::conflicts::{change_apart, wait_for_ancestor, work_on};
use crate::settle_without_conflict;

const BASE: &str = "1\n2\n3\n4\n5\n";
const ANNAS: &str = "anna\n2\n3\n4\n5\n";
const BENS: &str = "1\n2\n3\n4\nben\n";
const BOTH: &str = "anna\n2\n3\n4\nben\n";

fn wait_for_text(group: &Group, devices: &[usize], path: &str, expected: &str) -> Result<()> {
    wait_until(&format!("the merge of {path}"), Duration::from_secs(90), || {
        let mut texts = devices
            .iter()
            .map(|device| fs::read_to_string(group[*device].path(path)).unwrap_or_default());
        Ok(texts.find(|text| text != expected).map_or(Ok(()), Err))
    })
    .with_context(|| {
        let commands = devices
            .iter()
            .flat_map(|device| [(*device, "status"), (*device, "log --all")]);
        let shown = commands.filter_map(|(device, command)| group[device].ctl(command.split(' ')).ok());
        shown.map(|it| it.stdout).collect::<String>()
    })
}

/// Returns two devices that have merged `plan.txt`, which ben also made executable and anna private.
pub(crate) fn merged() -> Result<Group> {
    let mut group = Group::of(2)?;
    work_on(&group, "plan.txt", BASE, &group.devices)?;
    group[1].stop()?;
    for (device, text, mode) in [(0, ANNAS, 0o600), (1, BENS, 0o744)] {
        group[device].write("plan.txt", text)?;
        fs::set_permissions(group[device].path("plan.txt"), fs::Permissions::from_mode(mode))?;
    }
    group[0].wait_in_sync()?;
    group[1].start()?;
    wait_for_text(&group, &[0, 1], "plan.txt", BOTH)?;
    settle_without_conflict(&group)?;
    Ok(group)
}

#[test]
fn a_merge_is_shown_everywhere_and_the_command_shown_undoes_it() -> Result<()> {
    let mut group = merged()?;
    ensure!(fs::metadata(group[1].path("plan.txt"))?.permissions().mode() & 0o777 == 0o700);
    let status = group[0].ctl_json(["status", "--json"])?;
    let undo = status["merges"][0]["undo"]
        .as_str()
        .context("No merge in the status")?;
    ensure!(
        fs::read_to_string(group[0].log_path())?
            .contains(&format!("auto-merged anna + ben; to undo: {undo}"))
    );
    group[0].restart()?;
    group.settle()?;
    for command in [
        "status",
        "log",
        "log plan.txt",
        "history plan.txt",
        "why plan.txt",
    ] {
        let shown = group[0].ctl_ok(command.split(' '))?;
        ensure!(shown.contains("auto-merged anna + ben"), "{command}: {shown}");
        ensure!(
            shown.contains("to undo: syncctl conflict unmerge"),
            "{command}: {shown}"
        );
        for noise in ["1 more", "of kind", "unauthorized", "unlock", "discard"] {
            ensure!(!shown.contains(noise), "{command}: {shown}");
        }
    }

    group[0].ctl_ok(undo.split(' ').skip(1))?;
    ensure!(settle_without_conflict(&group)?.file_count() == 2);
    let read = |path: &str| fs::read_to_string(group[1].path(path)).unwrap_or_default();
    let texts = ["plan.txt", "plan (anna).txt", "plan (ben).txt"].map(read);
    ensure!(
        texts == [ANNAS, "", BENS] || texts == [BENS, ANNAS, ""],
        "{texts:?}"
    );
    ensure!(group[1].ctl_json(["status", "--json"])?["merges"].is_null());
    ensure!(
        group[1]
            .ctl_ok(["why", "plan.txt"])?
            .contains("undid the merge of anna + ben")
    );
    for (argument, error) in [
        ("plan.txt", "already undone"),
        ("other", "no matching merge"),
        ("--version=x-1-1", "not a merge"),
    ] {
        let refused = group[1].ctl(["conflict", "unmerge", argument])?;
        ensure!(
            refused.code != Some(0) && refused.stderr.contains(error),
            "{refused:?}"
        );
    }
    Ok(())
}

#[test]
fn edits_from_both_sides_of_a_rename_are_merged() -> Result<()> {
    let mut group = Group::of(2)?;
    let files = ["d/plan.txt", "d/table.csv"];
    for file in files {
        work_on(&group, file, BASE, &group.devices)?;
    }
    group[1].stop()?;
    for file in files {
        group[0].write(file, ANNAS)?;
        group[1].write(file, BENS)?;
    }
    group[0].wait_in_sync()?;
    fs::rename(group[0].path("d"), group[0].path("e"))?;
    group[0].wait_in_sync()?;
    group[1].start()?;
    wait_for_text(&group, &[0, 1], "e/plan.txt", BOTH)?;
    group.settle()?;
    group[0].ctl_ok(["conflict", "merge", "e/table.csv"])?;
    wait_for_text(&group, &[0, 1], "e/table.csv", BOTH)?;
    settle_without_conflict(&group).map(drop)
}

#[test]
fn undoing_a_manual_merge_keeps_later_edits() -> Result<()> {
    let mut group = Group::of(2)?;
    work_on(&group, "a.csv", BASE, &group.devices)?;
    change_apart(&mut group, &["a.csv"], ANNAS, BENS)?;
    group[0].ctl_ok(["conflict", "merge", "a.csv"])?;
    settle_without_conflict(&group)?;
    let log = group[1].ctl_json(["log", "a.csv", "--json"])?;
    let put = &log["events"][0]["items"][0];
    ensure!(
        put["merge"]["kind"] == "manual" && put["base"].as_array().map(Vec::len) == Some(2),
        "{log}"
    );
    group[1].write("a.csv", "later\n")?;
    group.settle()?;
    ensure!(group[0].ctl_json(["conflict", "unmerge", "a.csv", "--json"])?["restored"] == false);
    for (path, text) in [
        ("a (anna).csv", ANNAS),
        ("a (ben).csv", BENS),
        ("a.csv", "later\n"),
    ] {
        wait_for_text(&group, &[0, 1], path, text)?;
    }
    Ok(())
}

#[test]
fn a_second_merge_does_not_revive_a_deleted_line() -> Result<()> {
    let (nas, desk, laptop) = (0, 1, 2);
    let mut group = Group::of(3)?;
    let base: String = (1..=20).map(|number| format!("line {number}\n")).collect();
    work_on(&group, "plan.txt", &base, &group.devices)?;
    group[desk].stop()?;
    let paying = base.replace("line 3\n", "line 3\npay 5000\n");
    group[laptop].write("plan.txt", &paying)?;
    wait_for_text(&group, &[nas], "plan.txt", &paying)?;
    group[laptop].stop()?;
    group[desk].write("plan.txt", base.replace("line 10", "desk"))?;
    group[desk].start()?;
    wait_for_text(
        &group,
        &[nas, desk],
        "plan.txt",
        &paying.replace("line 10", "desk"),
    )?;
    let last = base.replace("line 17", "laptop");
    group[laptop].write("plan.txt", &last)?;
    group[laptop].start()?;
    wait_for_text(
        &group,
        &[nas, desk, laptop],
        "plan.txt",
        &last.replace("line 10", "desk"),
    )
}

/// Files in which `(…)` is anna's insertion and `|…|` is ben's. All of them merge cleanly by lines.
const UNSAFE: [(&str, &str); 7] = [
    (
        "Cargo.toml",
        "[dependencies]\na = \"1\"\n(rand = \"0.8\"\n)b = \"1\"\nc = \"1\"\n|rand = \"0.8\"\n|",
    ),
    ("a.svg", "<svg\n(fill='red'\n)x='1'\ny='1'\n|fill='blue'\n|/>\n"),
    (
        "a.xml",
        "<r>\n(<a>\n)<p1/>\n<p2/>\n|<b>\n|<p3/>\n<p4/>\n(</a>\n)<p5/>\n<p6/>\n|</b>\n|</r>\n",
    ),
    (
        "a.json",
        "{\n(\"k\": 1,\n)\"a\": 1,\n\"b\": 1,\n|\"k\": 2,\n|\"c\": 1\n}\n",
    ),
    ("a.yaml", "(k: 1\n)a: 1\nb: 1\n|k: 2\n|"),
    ("a.csv", "(x,50\n)a,300\nb,200\n|y,50\n|c,100\nd,100\ntotal,700\n"),
    ("never.txt", "(x\n)a\nb\n|y\n|"),
];
const SAFE: [(&str, &str); 3] = [
    (
        "x.json",
        "{\n(\"k\": 1,\n)\"a\": 2,\n\"b\": 1,\n|\"l\": 2,\n|\"c\": 1\n}\n",
    ),
    ("y.toml", "(k = 1\n)a = 1\nb = 1\n|l = 2\n|"),
    ("z.csv", "(x,1\n)a,1\nb,1\n|y,1\n|"),
];

fn variant(template: &str, anna: bool, ben: bool) -> String {
    let select = |text: &str, marks: &[char], keep: bool| -> String {
        text.split(marks).step_by(if keep { 1 } else { 2 }).collect()
    };
    let text = select(&select(template, &['(', ')'], anna), &['|'], ben);
    if anna || ben {
        text.replace("700", "750")
    } else {
        text
    }
}

#[test]
fn structured_data_merges_only_if_a_parser_confirms_it_or_the_user_opts_in() -> Result<()> {
    let mut group = Group::of(2)?;
    for device in &mut group.devices {
        device.configure("[folder.merge_with]\n\"z.csv\" = [\":lines\"]\n\"never.*\" = [\":never\"]\n")?;
        device.restart()?;
    }
    // Conflicts are tried in order, so the unsafe ones have been tried when the safe ones are merged.
    for files in [&UNSAFE[..], &SAFE[..]] {
        for (number, (path, template)) in files.iter().enumerate() {
            group[0].write(path, variant(template, false, false))?;
            group[0].write(
                &format!("ancestor-{}-{number}", files.len()),
                variant(template, false, false),
            )?;
        }
        group.settle()?;
        group[1].stop()?;
        for (path, template) in files {
            group[0].write(path, variant(template, true, false))?;
            group[1].write(path, variant(template, false, true))?;
        }
        group[0].wait_in_sync()?;
        group[1].start()?;
        group.settle()?;
    }
    for (path, template) in SAFE {
        wait_for_text(&group, &[0, 1], path, &variant(template, true, true))?;
    }
    for (path, template) in UNSAFE {
        let text = fs::read_to_string(group[0].path(path))?;
        ensure!(
            [variant(template, true, false), variant(template, false, true)].contains(&text),
            "{path}: {text}"
        );
        group[0].ctl_ok(["conflict", "show", path])?;
    }
    Ok(())
}

#[test]
fn the_log_describes_annotations_and_shows_a_directory_move_as_one_line() -> Result<()> {
    let group = Group::of(2)?;
    for number in 0..20 {
        group[0].write(&format!("a/{number}"), number.to_string())?;
    }
    group.settle()?;
    fs::rename(group[0].path("a"), group[0].path("b"))?;
    group.settle()?;
    let log = group[1].ctl_ok(["log"])?;
    let words = log.split_whitespace().collect::<Vec<_>>().join(" ");
    ensure!(
        words.contains("move a/ to b/") && !words.contains("advertised its capabilities"),
        "{log}"
    );
    let all = group[1].ctl_ok(["log", "--all"])?;
    ensure!(all.contains("advertised its capabilities"), "{all}");
    ensure!(!log.contains("moved from") && !log.contains("of kind"), "{log}");
    let event = log
        .lines()
        .find(|line| line.contains("a/ to b/"))
        .and_then(|line| line.split(' ').next());
    let shown = group[1].ctl_ok(["ledger", "show", event.context("No event id")?])?;
    ensure!(
        shown.contains("a/ to b/") && !shown.contains("unauthorized"),
        "{shown}"
    );
    Ok(())
}

#[test]
fn concurrent_ignore_rules_are_merged_and_an_undo_cannot_drop_them() -> Result<()> {
    const RULES: &str = ".p2psyncignore";
    let mut group = Group::of(2)?;
    change_apart(&mut group, &[RULES], "/x\n", "/y\n")?;
    wait_until("the merge of the rules", Duration::from_secs(90), || {
        let shown = group[0].ctl_ok(["why", RULES])?;
        Ok(if shown.contains("auto-merged") {
            Ok(())
        } else {
            Err(shown)
        })
    })?;
    let refused = group[0].ctl(["conflict", "unmerge", RULES])?;
    ensure!(refused.stderr.contains("would drop ignore rules"), "{refused:?}");
    settle_without_conflict(&group)?;
    let rules = fs::read_to_string(group[1].path(RULES))?;
    ensure!(rules.contains("/x\n") && rules.contains("/y\n"), "{rules}");
    Ok(())
}

#[test]
fn an_undo_follows_a_rename() -> Result<()> {
    let group = merged()?;
    fs::rename(group[0].path("plan.txt"), group[0].path("new.txt"))?;
    group.settle()?;
    let undone = group[1].ctl_json(["conflict", "unmerge", "new.txt", "--json"])?;
    ensure!(
        undone["restored"] == true && undone["path"] == "new.txt",
        "{undone}"
    );
    ensure!(settle_without_conflict(&group)?.file_count() == 2);
    ensure!(group[0].ctl_json(["status", "--json"])?["merges"].is_null());
    let refused = group[0].ctl(["conflict", "unmerge", "plan.txt"])?;
    ensure!(refused.stderr.contains("already undone"), "{refused:?}");
    Ok(())
}

#[test]
fn a_new_empty_file_does_not_displace_a_written_one() -> Result<()> {
    let mut group = Group::of(2)?;
    let paths = ["today.md", "today.canvas"];
    change_apart(&mut group, &paths, ANNAS, "")?;
    paths
        .iter()
        .try_for_each(|path| wait_for_text(&group, &[0, 1], path, ANNAS))?;
    crate::folders::until("the copies to go", || Ok(group.settle()?.file_count() == 2))
}

#[test]
fn the_first_concurrent_edit_is_merged_by_two_devices() -> Result<()> {
    let mut group = Group::of(2)?;
    group[0].write("single.txt", format!("{BASE}single\n"))?;
    group.settle()?;
    group[0].stop()?;
    (0..100).try_for_each(|n| group[0].write(&format!("src/{n}.rs"), format!("{BASE}{n}\n")))?;
    group[0].start()?;
    group.settle()?;
    let files = [("single.txt", "single\n"), ("src/57.rs", "57\n")];
    for (path, end) in files {
        wait_for_ancestor(&group.devices, &[BASE, end].concat())?;
        change_apart(&mut group, &[path], &[ANNAS, end].concat(), &[BENS, end].concat())?;
        wait_for_text(&group, &[0, 1], path, &[BOTH, end].concat())?;
        settle_without_conflict(&group)?;
    }
    Ok(())
}
