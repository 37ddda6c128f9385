//! Every command that a message suggests must parse. The test reads the sources, because most messages need a daemon in trouble.

use std::fs;
use std::path::Path;

use clap::CommandFactory as _;
use clap::error::ErrorKind;
use p2p_sync_proto::findings::TABLE;

use crate::args::Cli;

/// The functions that build an action, whose last argument is its command.
const BUILDERS: [&str; 4] = ["here(", "see(", "on_device(", "elsewhere("];
/// What precedes a command that is written out in a text.
const STARTS: [&str; 3] = ["{SYNCCTL} ", "{syncctl} ", ": syncctl "];

/// Collects the product's code, without comments, tests and help texts, and with continued strings joined.
fn read_sources(dir: &Path, sources: &mut Vec<String>) {
    for path in fs::read_dir(dir).unwrap().map(|entry| entry.unwrap().path()) {
        if path.file_stem().is_some_and(|it| it == "tests" || it == "args") {
            continue;
        }
        if path.is_dir() {
            read_sources(&path, sources);
        } else if path.extension().is_some_and(|it| it == "rs") {
            let text = fs::read_to_string(path).unwrap();
            let lines = text.split("#[cfg(test)]\nmod tests {").next().unwrap().lines();
            let code = Vec::from_iter(lines.map(str::trim).filter(|line| !line.starts_with("//")));
            sources.push(code.join("\n").replace("\\\n", ""));
        }
    }
}

/// Returns the last string before the parenthesis that closes a call.
fn last_string(arguments: &str) -> Option<&str> {
    let (mut depth, mut last) = (1, None);
    for (index, part) in arguments.split('"').enumerate() {
        if index % 2 == 1 {
            last = Some(part);
            continue;
        }
        for c in part.chars() {
            depth += i32::from(c == '(') - i32::from(c == ')');
            if depth == 0 {
                return last;
            }
        }
    }
    None
}

fn built(code: &str) -> impl Iterator<Item = &str> {
    let calls = BUILDERS.iter().flat_map(|name| code.match_indices(name));
    calls
        .filter(|(at, _)| code.contains("action::") && code[..*at].ends_with([' ', '(', '[', '\n']))
        .filter_map(|(at, name)| last_string(&code[at + name.len()..]))
}

fn written(code: &str) -> impl Iterator<Item = &str> {
    STARTS
        .iter()
        .flat_map(|start| code.split(start).skip(1))
        .map(|rest| {
            let ends = ["\"", "\\", ";", ",", ")", " (", " [", ". "].map(|end| rest.find(end));
            &rest[..ends.into_iter().flatten().min().unwrap_or(rest.len())]
        })
}

/// Replaces a placeholder, or an argument of `format!`, whose value has a syntax.
fn sample(word: &str) -> &str {
    match word {
        "TIME" => "1h",
        "SEQ" => "1",
        "CODE" | "DIGITS" => "123456",
        _ if word.starts_with('{') => "123456",
        _ => word,
    }
}

#[test]
fn every_suggested_command_parses() {
    let mut sources = Vec::new();
    for dir in ["cli", "crates", "daemon", "proto"] {
        read_sources(
            &Path::new(env!("CARGO_MANIFEST_DIR")).join("..").join(dir),
            &mut sources,
        );
    }
    let found = Vec::from_iter(sources.iter().flat_map(|code| built(code).chain(written(code))));
    let defaults = TABLE.iter().flat_map(|(code, _)| code.actions());
    for command in defaults
        .map(|it| it.arguments.join(" "))
        .filter(|it| !it.is_empty())
    {
        assert!(found.contains(&command.as_str()), "The search missed: {command}");
    }
    let mut parser = Cli::command();
    // The subcommand of `ignore {command}` is not known here.
    let complete = found.into_iter().filter(|it| !it.ends_with("{command}"));
    let invalid = Vec::from_iter(complete.filter_map(|command| {
        let words = ["syncctl"]
            .into_iter()
            .chain(command.split_whitespace().map(sample));
        let error = parser.try_get_matches_from_mut(words).err()?;
        (error.kind() != ErrorKind::DisplayHelp).then(|| format!("{command}: {error}"))
    }));
    assert!(invalid.is_empty(), "{}", invalid.join("\n"));
}
