//! Snapshots of help and output as an 80-column terminal shows them, in `cli/snapshots`.
//!
//! `UPDATE_EXPECT=1 cargo test -p syncctl snapshot` regenerates them and `docs/commands.md`.

use clap::CommandFactory as _;
use expect_test::expect_file;
use textwrap::core::display_width;

use super::run;
use crate::args::Cli;
use crate::exit::Exit;
use crate::text::layout::{WIDTH, wrap};

const REFERENCE_INTRO: &str = "\
# Command reference

<!-- Generated: UPDATE_EXPECT=1 cargo test -p syncctl snapshot -->

`syncctl help COMMAND` and `man syncctl-COMMAND` show the same text. The options
in the first section apply to every command. See [Scripting](scripting.md) for
JSON output, and the [daemon reference](daemon.md) for `p2p_sync_daemon`.
";

fn assert_fits(text: &str) {
    let long: Vec<&str> = text.lines().filter(|line| display_width(line) > WIDTH).collect();
    assert!(long.is_empty(), "wider than {WIDTH} columns: {long:#?}");
}

async fn transcript(commands: &[&str]) -> String {
    let mut blocks = Vec::new();
    for command in commands {
        let (exit, out, err) = run(command).await;
        let output = wrap(&(out + &err), Some(WIDTH));
        // The daemon's uptime depends on the clock.
        let lines = output
            .split_inclusive('\n')
            .filter(|line| !line.starts_with("Daemon  "));
        let mut block = format!("$ syncctl {command}\n{}", lines.collect::<String>());
        if exit != Exit::Ok {
            block.push_str(&format!("[exit {}]\n", exit as u8));
        }
        blocks.push(block);
    }
    blocks.join("\n")
}

#[test]
fn top_level_help() {
    let help = Cli::command().term_width(WIDTH).render_help().to_string();
    expect_file!["../../snapshots/help.txt"].assert_eq(&help);
}

#[tokio::test]
async fn the_short_help_has_only_everyday_commands() {
    let ((_, short, _), (_, full, _)) = (run("-h").await, run("--help").await);
    expect_file!["../../snapshots/short-help.txt"].assert_eq(&short);
    assert_eq!(short.lines().filter(|line| line.starts_with("  ")).count(), 16);
    assert!(
        full.contains("  quarantine ") && full.contains("Exit codes:"),
        "{full}"
    );
    assert!(run("lock -h").await.1.contains("--wait"));
}

#[test]
fn command_reference_is_current() {
    let text = format!("{REFERENCE_INTRO}\n{}", p2p_sync_manual::markdown(Cli::command()));
    expect_file!["../../../docs/commands.md"].assert_eq(&text);
    assert_fits(&text);
}

#[test]
fn examples_are_valid_and_fit_without_wrapping() {
    let mut commands: Vec<clap::Command> = vec![Cli::command()];
    while let Some(command) = commands.pop() {
        let help = command
            .get_after_help()
            .map(ToString::to_string)
            .unwrap_or_default();
        assert_fits(&help);
        for example in help.lines().filter(|line| line.starts_with("  syncctl ")) {
            let args = shlex::split(example.split(['|', '>', '&']).next().unwrap()).unwrap();
            let parsed = Cli::command().try_get_matches_from(args);
            assert!(parsed.is_ok(), "{example}: {}", parsed.unwrap_err());
        }
        commands.extend(command.get_subcommands().cloned());
    }
}

#[tokio::test]
async fn common_output() {
    let text = transcript(&[
        "status",
        "peers",
        "devices --all",
        "version",
        "invite create",
        "invite list",
        "join p2ps1abc",
        "join lan:anna",
        "approve",
        "member list",
        "member remove ben --yes",
        "log -n 1",
        "log -n 1 --all",
        "history docs/a",
        "restore docs/a",
        "quarantine list",
        "limit",
        "pause",
        "resume",
        "leave --yes",
    ])
    .await;
    expect_file!["../../snapshots/output.txt"].assert_eq(&text);
    assert_fits(&text);
}

#[tokio::test]
async fn common_errors() {
    let text = transcript(&[
        "join bad",
        "join away",
        "invite create --role admin",
        "member remove ben",
        "member role senior viewer",
        "leave",
        "rescan /elsewhere",
        "restore secret",
        "restore --before 2h docs",
        "recovery show",
        "recovery use",
    ])
    .await;
    expect_file!["../../snapshots/errors.txt"].assert_eq(&text);
    assert_fits(&text);
}
