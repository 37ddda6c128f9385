//! `syncctl`: controls the p2p-sync daemon over its control socket.
//!
//! Data goes to stdout and messages to stderr. Every result is available as JSON with a versioned `schema`;
//! missing values are null, and later releases may add keys. A closed output pipe is not an error.

mod args;
mod client;
mod commands;
mod exit;
mod text;
mod ui;
mod view;
mod workflows;

#[cfg(test)]
mod tests;

use std::ffi::OsString;
use std::io::{IsTerminal as _, Write};
use std::path::PathBuf;
use std::process::ExitCode;

use clap::error::ErrorKind;
use clap::{ArgMatches, FromArgMatches as _};
use p2p_sync_platform::ext::{AsFd as _, BorrowedFd};

use crate::args::{AllFolders, Cli};
use crate::client::{Daemon, Environment};
use crate::commands::dispatch;
use crate::exit::{Exit, Stop};
use crate::text::program;
use crate::ui::{Keyboard, Ui};
use crate::workflows::{all_folders, announce};

fn main() -> ExitCode {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    let (mut out, mut err) = (std::io::stdout(), std::io::stderr());
    let runtime = match runtime {
        Ok(runtime) => runtime,
        Err(e) => {
            let _ = writeln!(err, "error: Cannot start: {e}");
            return ExitCode::from(Exit::Software as u8);
        }
    };
    let pipe = std::io::stdout();
    let mut stdin = std::io::stdin().lock();
    let input = Keyboard {
        is_terminal: stdin.is_terminal(),
        reader: &mut stdin,
    };
    let exit = runtime.block_on(run(
        std::env::args_os(),
        Environment::current(),
        input,
        &mut out,
        Some(pipe.as_fd()),
        &mut err,
    ));
    ExitCode::from(exit as u8)
}

/// Runs one command line; all that the program does, with its surroundings as arguments.
async fn run<'a>(
    args: impl IntoIterator<Item = OsString>,
    environment: Environment,
    input: Keyboard<'a>,
    out: &'a mut dyn Write,
    pipe: Option<BorrowedFd<'a>>,
    err: &'a mut dyn Write,
) -> Exit {
    let args = Vec::from_iter(args);
    let matches = Cli::parser(&args).try_get_matches_from(&args);
    let (cli, matches) = match matches.and_then(|matches| Ok((Cli::from_arg_matches(&matches)?, matches))) {
        Ok(parsed) => parsed,
        Err(error) => return show_usage(&error, out, err),
    };
    let json = cli.global.json;
    program::select(cli.global.folder.clone());
    let commands = std::iter::successors(Some(&matches), |it| Some(it.subcommand()?.1));
    let has_yes = commands
        .skip(1)
        .any(|it| matches!(it.try_get_one("yes"), Ok(Some(true))));
    let daemon = Daemon {
        ambiguity: announce::ambiguity(cli.command.as_ref()),
        path: path_argument(&matches),
        global: cli.global,
        environment,
    };
    let mut ui = Ui {
        input,
        has_yes,
        writer: out,
        err,
        json,
        is_terminal: pipe.is_some_and(|fd| fd.is_terminal()),
        pipe,
    };
    // With --json, a script gets the default folder's list, as in all releases.
    let lists_all = !json
        && cli.command.as_ref().is_some_and(announce::only_lists)
        && all_folders::is_unselected(&daemon).await;
    let result = if lists_all {
        all_folders::run(&daemon, &mut ui, AllFolders::default(), async |daemon, ui| {
            let command = Cli::from_arg_matches(&matches).ok().and_then(|cli| cli.command);
            Box::pin(dispatch(daemon, ui, command)).await
        })
        .await
    } else {
        announce::folder(&daemon, &mut ui, cli.command.as_ref()).await;
        dispatch(&daemon, &mut ui, cli.command).await
    };
    program::select(None);
    match result {
        Ok(()) | Err(Stop::ReaderGone) => Exit::Ok,
        Err(Stop::Failed(failure)) => {
            ui.failure(&failure);
            failure.exit
        }
    }
}

/// Returns the first value of the command's argument `path` or `paths`.
fn path_argument(matches: &ArgMatches) -> Option<PathBuf> {
    if let Some((_, inner)) = matches.subcommand() {
        return path_argument(inner);
    }
    let first = |id| matches.try_get_raw(id).ok()??.next().map(PathBuf::from);
    first("path").or_else(|| first("paths"))
}

fn show_usage(error: &clap::Error, out: &mut dyn Write, err: &mut dyn Write) -> Exit {
    match error.kind() {
        ErrorKind::DisplayHelp | ErrorKind::DisplayVersion => {
            let _ = write!(out, "{error}");
            Exit::Ok
        }
        _ => {
            let _ = write!(err, "{error}");
            Exit::Usage
        }
    }
}
