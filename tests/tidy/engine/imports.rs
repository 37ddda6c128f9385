//! Imports within a layer: no cycles, and the parts of the folder use only those that ARCHITECTURE.md names.

use std::collections::{BTreeMap, BTreeSet};

use anyhow::{Context, Result};

use super::{Finding, check};
use crate::source::{self, none};

type Graph = BTreeMap<String, BTreeSet<String>>;

#[test]
fn sibling_modules_import_each_other_in_one_direction() -> Result<()> {
    let mut graph = Graph::new();
    check(|module, text| {
        for (_, from, to) in imports(module, text) {
            graph.entry(from).or_default().insert(to);
        }
        Vec::new()
    })?;
    none("These modules are in an import cycle", &in_cycles(&graph))
}

#[test]
fn parts_of_the_folder_use_only_what_the_code_map_allows() -> Result<()> {
    let page = source::read("ARCHITECTURE.md".as_ref())?;
    let (_, table) = page
        .split_once("| part | owns | may call |\n|---|---|---|\n")
        .context("No table of parts")?;
    let parts = parse_parts(table);
    for part in parts.keys() {
        source::read(format!("{}/{part}.rs", super::ENGINE).as_ref())?;
    }
    none(
        "Pass the facts as arguments, or change the table in ARCHITECTURE.md",
        &check(|module, text| unlisted(&parts, module, text))?,
    )
}

#[test]
fn a_cycle_is_found() {
    let graph = parse_parts("| `a` | | `b` |\n| `b` | | `c` |\n| `c` | | `b`, `d` |");
    assert_eq!(in_cycles(&graph), ["folder/b", "folder/c"]);
}

#[test]
fn an_unlisted_use_is_found() {
    let parts = parse_parts("| `mass` | holds | `work` |");
    let found = |line| unlisted(&parts, &["folder", "mass", "hold"], line).len();
    for line in [
        "use crate::engine::folder::Folder;",
        "impl super::super::Folder {",
        "use super::super::renames::Renames;",
        "use crate::engine::folder::{work, scrub};",
    ] {
        assert_eq!(found(line), 1, "{line}");
    }
    for line in [
        "use crate::engine::folder::work::Work;",
        "use super::burst::Burst;",
        "use crate::engine::io::Output;",
    ] {
        assert_eq!(found(line), 0, "{line}");
    }
}

fn parse_parts(table: &str) -> Graph {
    let names = |cell: &str| -> BTreeSet<String> {
        cell.split('`')
            .skip(1)
            .step_by(2)
            .map(|name| format!("folder/{name}"))
            .collect()
    };
    let rows = table.lines().map_while(|row| {
        let mut cells = row.split('|');
        Some((names(cells.nth(1)?).pop_first()?, names(cells.nth(1)?)))
    });
    rows.collect()
}

fn unlisted(parts: &Graph, module: &[&str], text: &str) -> Vec<Finding> {
    let found = imports(module, text)
        .into_iter()
        .filter(|(_, from, to)| parts.get(from).is_some_and(|allowed| !allowed.contains(to)));
    found
        .map(|(line, from, to)| (line, format!("{from} uses {to}")))
        .collect()
}

/// Returns each path in a file as its line, and the two children of the innermost module that contains both ends.
fn imports(module: &[&str], text: &str) -> Vec<(usize, String, String)> {
    let mut found = Vec::new();
    for (number, line) in source::without_tests(text) {
        for path in paths(source::code(line)) {
            let target: Vec<&str> = if let Some(rest) = path.strip_prefix("crate::engine::") {
                rest.split("::").collect()
            } else if let levels @ 1.. = path.matches("super::").count() {
                let base = &module[..module.len().saturating_sub(levels)];
                base.iter()
                    .copied()
                    .chain(path.split("::").skip(levels))
                    .collect()
            } else {
                continue;
            };
            if let Some(at) = module.iter().zip(&target).position(|(own, other)| own != other) {
                found.push((number, module[..=at].join("/"), target[..=at].join("/")));
            }
        }
    }
    found
}

/// Returns the paths on a line, with `a::{b, c}` expanded.
fn paths(code: &str) -> Vec<String> {
    let is_separator = |c: char| !c.is_alphanumeric() && c != '_' && c != ':';
    match code.split_once("::{") {
        Some((prefix, names)) => {
            let prefix = prefix.rsplit(is_separator).next().unwrap_or_default();
            names
                .split(',')
                .map(|name| format!("{prefix}::{}", name.trim_matches(is_separator)))
                .collect()
        }
        None => code.split(is_separator).map(str::to_owned).collect(),
    }
}

fn in_cycles(graph: &Graph) -> Vec<String> {
    let reaches_itself = |start: &&String| {
        let (mut seen, mut open) = (BTreeSet::new(), vec![*start]);
        while let Some(next) = open.pop() {
            open.extend(
                graph
                    .get(next)
                    .into_iter()
                    .flatten()
                    .filter(|to| seen.insert(*to)),
            );
        }
        seen.contains(start)
    };
    graph.keys().filter(reaches_itself).cloned().collect()
}
