//! Finds the imports between modules.

use std::collections::BTreeSet;

use anyhow::{Context, Result};

use crate::source;

/// Returns the `super::` paths that leave a top-level module of `src`, which [`edges`] would miss.
pub(super) fn relative_exits(src: &str) -> Result<Vec<String>> {
    let mut findings = Vec::new();
    for path in source::rust_files(src)? {
        let exit = "super::".repeat(path.strip_prefix(src)?.iter().count());
        let text = source::read(&path)?;
        let lines = source::without_tests(&text)
            .into_iter()
            .filter(|(_, line)| source::code(line).contains(&exit));
        findings
            .extend(lines.map(|(number, _)| format!("{}:{number}: write it with crate::", path.display())));
    }
    Ok(findings)
}

/// One use of a module by another.
pub(super) struct Edge {
    pub(super) from: String,
    pub(super) to: String,
    pub(super) place: String,
}

/// Returns the names that follow `prefix` in the files below `src`, with the modules that use them.
pub(super) fn edges(src: &str, prefix: &str) -> Result<Vec<Edge>> {
    let mut edges = Vec::new();
    for path in source::rust_files(src)? {
        let below = path
            .strip_prefix(src)
            .context("The file lies below the directory listed")?;
        let first = below
            .iter()
            .next()
            .context("A file has a name")?
            .to_string_lossy();
        let from = first.trim_end_matches(".rs").to_owned();
        let text = source::read(&path)?;
        edges.extend(imported(&text, prefix).into_iter().map(|(line, to)| Edge {
            from: from.clone(),
            to,
            place: format!("{}:{line}", path.display()),
        }));
    }
    Ok(edges)
}

/// Returns the names of a crate's top-level modules.
pub(super) fn modules(src: &str) -> Result<BTreeSet<String>> {
    let files = source::rust_files(src)?;
    let tops = files
        .iter()
        .filter_map(|path| path.strip_prefix(src).ok())
        .filter(|below| below.iter().count() == 1);
    Ok(tops
        .map(|below| below.to_string_lossy().trim_end_matches(".rs").to_owned())
        .collect())
}

/// Returns the names that follow `prefix`, groups in braces taken apart, with their lines.
pub(super) fn imported(text: &str, prefix: &str) -> Vec<(usize, String)> {
    let code: String = text
        .lines()
        .map(|line| format!("{}\n", source::code(line)))
        .collect();
    let mut found = Vec::new();
    for (at, _) in code.match_indices(prefix) {
        let before = code[..at].chars().next_back();
        if before.is_some_and(|c| c.is_alphanumeric() || c == '_' || c == '$') {
            continue;
        }
        let line = code[..at].matches('\n').count() + 1;
        let rest = &code[at + prefix.len()..];
        let names = if let Some(group) = rest.strip_prefix('{') {
            group_heads(group)
        } else {
            vec![head(rest)]
        };
        found.extend(
            names
                .into_iter()
                .filter(|name| !name.is_empty())
                .map(|name| (line, name)),
        );
    }
    found
}

/// Returns the first names of the parts of a group, given what follows its opening brace.
fn group_heads(group: &str) -> Vec<String> {
    let mut heads = Vec::new();
    let (mut depth, mut start) = (0_usize, 0);
    for (at, c) in group.char_indices() {
        match c {
            '{' => depth += 1,
            '}' if depth > 0 => depth -= 1,
            ',' if depth > 0 => {}
            '}' | ',' => {
                heads.push(head(group[start..at].trim_start()));
                start = at + 1;
                if c == '}' {
                    break;
                }
            }
            _ => {}
        }
    }
    heads
}

fn head(text: &str) -> String {
    text.chars()
        .take_while(|c| c.is_alphanumeric() || *c == '_')
        .collect()
}

#[test]
fn imports_are_found_in_all_their_forms() {
    let check = |text: &str, expected: &[&str]| {
        let found: Vec<String> = imported(text, "crate::")
            .into_iter()
            .map(|(_, name)| name)
            .collect();
        assert_eq!(found, expected, "{text}");
    };
    check("use crate::store::Store;", &["store"]);
    check("use crate::store;", &["store"]);
    check("let x = crate::paths::socket();", &["paths"]);
    check(
        "use crate::{store, paths::{self, Paths}, network as n};",
        &["store", "paths", "network"],
    );
    check(
        "use crate::{\n    store::{\n        Store,\n    },\n    journal::Journal,\n};",
        &["store", "journal"],
    );
    check("// use crate::store;\nuse other_crate::store;", &[]);
}
