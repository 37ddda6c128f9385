//! The daemon's entry point: reads the configuration, runs until shutdown, and reports a failure in one line.

use std::process::ExitCode;
use std::time::Duration;

use crate::config::{Cli, EXIT_CONFIG, Settings, Subcommand};
use crate::daemon::{DaemonError, refuse_callers};
use crate::program::salvage::{Salvage, command_line};
use crate::program::vault::VaultCommand;
use crate::program::{
    Service, Signals, check_owner, demo, manual, overridden_settings, record_failure, relay, runtime,
};
use clap::FromArgMatches as _;
use p2p_sync_daemon_support::{logging, user_program};
use p2p_sync_daemon_transfer::bandwidth::Rule;
use p2p_sync_folder::error_chain;

/// The exit code for wrong arguments (`EX_USAGE`).
const EXIT_USAGE: u8 = 64;
/// The exit code when a vault lacks files or is damaged (`EX_DATAERR`).
const EXIT_DATA: u8 = 65;
/// The exit code when another daemon has the folder, the store or the socket, or the disk refuses (`EX_UNAVAILABLE`).
const EXIT_UNAVAILABLE: u8 = 69;
/// The exit code when a manual page cannot be written (`EX_CANTCREAT`).
const EXIT_CANNOT_CREATE: u8 = 73;

const _: () = assert!(
    !p2p_sync_core::signature::ARE_FORGEABLE,
    "forgeable-signatures is for the simulator only"
);

/// Runs the program with the arguments of this process.
pub fn main() -> ExitCode {
    let matches = match command_line().try_get_matches() {
        Ok(matches) => matches,
        Err(error) => {
            if error.use_stderr() {
                logging::print_usage(&error);
                refuse_callers("invalid command line");
                return ExitCode::from(EXIT_USAGE);
            }
            let _ = error.print();
            return ExitCode::SUCCESS;
        }
    };
    let done = match matches.subcommand() {
        Some(("vault", args)) => VaultCommand::from_arg_matches(args).map(|command| run_vault(&command)),
        Some(("versions", args)) => Salvage::from_arg_matches(args).map(|salvage| run_salvage(&salvage)),
        _ => Cli::from_arg_matches(&matches).map(|cli| run_command(&cli)),
    };
    done.unwrap_or_else(|error| fail(&error, EXIT_USAGE))
}

fn run_salvage(salvage: &Salvage) -> ExitCode {
    match salvage.run(&mut std::io::stdout()) {
        Err(error) if error.kind() != std::io::ErrorKind::BrokenPipe => fail(&error, 1),
        _ => ExitCode::SUCCESS,
    }
}

fn run_vault(command: &VaultCommand) -> ExitCode {
    match command.run(&mut std::io::stdout()) {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => fail(&error, if error.is_partial { EXIT_DATA } else { 1 }),
    }
}

fn run_command(cli: &Cli) -> ExitCode {
    match &cli.command {
        Some(Subcommand::Demo { source_dir }) => run_demo(source_dir.as_deref()),
        Some(Subcommand::Relay {
            listen,
            state_dir,
            limit,
        }) => run_relay(listen, state_dir.as_deref(), limit.clone()),
        Some(Subcommand::Completions { shell }) => {
            match manual::completions(*shell, &mut std::io::stdout()) {
                Ok(()) => ExitCode::SUCCESS,
                Err(error) => fail(&error, 1),
            }
        }
        Some(Subcommand::Manual { dir }) => match manual::write(dir) {
            Ok(()) => ExitCode::SUCCESS,
            Err(error) => fail(&error, EXIT_CANNOT_CREATE),
        },
        None => run_daemon(cli),
    }
}

/// Starts the log of a program without a configuration.
fn start_log(default: &str) -> logging::Log {
    let filter = std::env::var("P2P_SYNC_LOG").ok();
    let filter = filter.filter(|filter| logging::check(filter).is_ok());
    logging::start(filter.as_deref().unwrap_or(default))
}

#[expect(clippy::print_stdout, reason = "the demo is for reading")]
fn run_demo(source: Option<&std::path::Path>) -> ExitCode {
    let _log = start_log("warn");
    let runtime = match runtime() {
        Ok(runtime) => runtime,
        Err(error) => return fail(&error, EXIT_UNAVAILABLE),
    };
    match runtime.block_on(demo::run(source, &mut |line| println!("{line}"))) {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => fail(&error, 1),
    }
}

#[expect(clippy::print_stdout, reason = "its user needs the addresses")]
fn run_relay(
    listen: &[libp2p::Multiaddr],
    state_dir: Option<&std::path::Path>,
    limit: Option<Rule>,
) -> ExitCode {
    let _log = start_log("info");
    let runtime = match runtime() {
        Ok(runtime) => runtime,
        Err(error) => return fail(&error, EXIT_UNAVAILABLE),
    };
    let result = runtime.block_on(async {
        let signals = Signals::listen().map_err(relay::RelayError::Signals)?;
        tokio::select! {
            () = signals.wait_for_end() => Ok(()),
            result = relay::run(listen, state_dir, limit, |line| println!("{line}")) => result,
        }
    });
    match result {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => fail(&error, EXIT_UNAVAILABLE),
    }
}

#[expect(clippy::print_stdout, reason = "the configuration was asked for")]
fn run_daemon(cli: &Cli) -> ExitCode {
    let settings = match Settings::resolve(cli) {
        Ok(settings) => settings,
        Err(error) => {
            if !cli.check_config && !cli.print_config {
                record_failure(None, &error);
            }
            return fail(&error, EXIT_CONFIG);
        }
    };
    if cli.check_config || cli.print_config {
        if let mistakes @ [_, ..] = &settings.ambiguities()[..] {
            return fail(
                &crate::config::ConfigError::Mistakes(mistakes.to_vec()),
                EXIT_CONFIG,
            );
        }
        let text = if cli.check_config {
            settings.summary()
        } else {
            settings.to_file()
        };
        print!("{text}");
        let overridden = overridden_settings(&settings);
        let notes = settings
            .notes
            .iter()
            .chain(&settings.passed_over)
            .chain(&overridden);
        notes.for_each(|note| logging::print_error(&format!("warning: {note}")));
        return ExitCode::SUCCESS;
    }
    serve(cli, settings)
}

fn serve(cli: &Cli, settings: Settings) -> ExitCode {
    let folder = settings.folder.clone();
    // Directories of the folder have the modes that the group gave them, at once; whatever else is made says its own.
    user_program::clear_umask();
    let log = logging::start(&settings.log);
    let notes = settings.notes.iter().chain(&settings.passed_over);
    notes.for_each(|note| tracing::warn!("{note}"));
    // Not recorded as a failure: under sudo, the runtime directory may be the user's too.
    if let Err(error) = check_owner(&settings, cli.rebind)
        && let DaemonError::OtherUser { path, .. } = &error
        && (*path == settings.state_dir || std::env::var_os("SUDO_UID").is_some())
    {
        return fail(&error, EXIT_UNAVAILABLE);
    }
    let result = runtime().map_err(DaemonError::Thread).and_then(|runtime| {
        let result = runtime.block_on(run_service(cli, settings, log));
        runtime.shutdown_timeout(Duration::from_secs(1));
        result
    });
    if let Err(error) = result {
        record_failure(Some(&folder), &error);
        let is_config = matches!(error, DaemonError::PrivateTmp { .. });
        return fail(&error, if is_config { EXIT_CONFIG } else { EXIT_UNAVAILABLE });
    }
    ExitCode::SUCCESS
}

async fn run_service(cli: &Cli, settings: Settings, log: logging::Log) -> Result<(), DaemonError> {
    let mut signals = Signals::listen().map_err(DaemonError::Thread)?;
    let (service, mut reloader) = Service::launch(cli, settings, log)?;
    let started = tokio::select! {
        result = service.started() => Some(result),
        () = signals.wait_for_stop() => None,
    };
    if matches!(started, Some(Ok(()))) {
        return service.run(&mut signals, &mut reloader).await;
    }
    let stopped = service.shut_down(signals.wait_for_stop()).await;
    started.unwrap_or(Ok(())).and(stopped)
}

fn fail(error: &dyn std::error::Error, code: u8) -> ExitCode {
    let why = error_chain(error);
    logging::print_error(&format!("error: {why}"));
    refuse_callers(&why);
    ExitCode::from(code)
}
