//! `syncctl`: controls the p2p-sync daemon over its control socket.
//!
//! Data goes to stdout and messages to stderr. Every result is available as JSON with a versioned `schema`;
//! missing values are null, and later releases may add keys. A closed output pipe is not an error.

mod all_folders;
mod announce;
mod args;
mod client;
mod cmds;
mod confirm;
mod exit;
mod folders;
mod guard;
mod hints;
mod joining;
mod lan;
mod last_copies;
mod layout;
mod on_demand;
mod output;
mod phrase;
mod place;
mod progress;
mod queries;
mod recorded;
mod roles;
mod samba;
mod view;
mod when;

#[cfg(test)]
mod tests;

use std::ffi::OsString;
use std::io::{BufRead, IsTerminal as _, Write};
use std::path::PathBuf;
use std::process::ExitCode;
use std::time::Duration;

use clap::error::ErrorKind;
use clap::{ArgMatches, FromArgMatches as _};
use p2p_sync_platform::ext::{AsFd as _, BorrowedFd};
use tokio::time::Instant;

use crate::args::{
    AllFolders, ChooseCommand, Cli, Command, DeviceCommand, Global, InviteCommand, LedgerCommand,
    MemberCommand, PeersCommand, QuarantineCommand, RecoveryCommand, VaultCommand,
};
use crate::client::{
    Ambiguity, CONNECT_PATIENCE, Channel, Client, Environment, LedgerClient, MAX_RESPONSE, Purpose,
};
use crate::cmds::choose;
use crate::exit::{Exit, Failure};
use crate::output::{Output, Stop, prose};

/// The default time-out of a call.
const CALL_TIMEOUT: Duration = Duration::from_secs(5);
/// A join dials every address of the ticket and gets the group's history; the daemon itself gives up after 120 s.
const JOIN_TIMEOUT: Duration = Duration::from_secs(130);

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
    let environment = Environment::current();
    let mut stdin = std::io::stdin().lock();
    let input = Keyboard {
        is_terminal: stdin.is_terminal(),
        reader: &mut stdin,
    };
    let exit = runtime.block_on(run(
        std::env::args_os(),
        &environment,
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
    environment: &'a Environment,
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
    let (json, folder) = (cli.global.json, cli.global.folder.clone());
    let commands = std::iter::successors(Some(&matches), |it| Some(it.subcommand()?.1));
    let has_yes = commands
        .skip(1)
        .any(|it| matches!(it.try_get_one("yes"), Ok(Some(true))));
    let mut session = Session {
        ambiguity: announce::ambiguity(cli.command.as_ref()),
        path: path_argument(&matches),
        global: Global {
            has_yes,
            ..cli.global
        },
        environment,
        input,
        out: Output {
            writer: out,
            folder,
            json,
            is_terminal: pipe.is_some_and(|fd| fd.is_terminal()),
            pipe,
        },
        err,
    };
    // With --json, a script gets the default folder's list, as in all releases.
    let lists_all = !json
        && cli.command.as_ref().is_some_and(announce::only_lists)
        && all_folders::is_unselected(&session).await;
    let result = if lists_all {
        all_folders::run(&mut session, AllFolders::default(), async |session| {
            let command = Cli::from_arg_matches(&matches).ok().and_then(|cli| cli.command);
            Box::pin(dispatch(command, session)).await
        })
        .await
    } else {
        announce::folder(cli.command.as_ref(), &mut session).await;
        dispatch(cli.command, &mut session).await
    };
    match result {
        Ok(()) | Err(Stop::ReaderGone) => Exit::Ok,
        Err(Stop::Failed(failure)) => {
            show_failure(&failure, &mut session);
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

/// Where answers to questions come from.
pub(crate) struct Keyboard<'a> {
    pub(crate) reader: &'a mut dyn BufRead,
    /// Whether it is a terminal.
    pub(crate) is_terminal: bool,
}

/// What a command works with.
pub(crate) struct Session<'a> {
    pub(crate) global: Global,
    /// The first path argument, which may select the folder.
    path: Option<PathBuf>,
    ambiguity: Ambiguity,
    pub(crate) environment: &'a Environment,
    pub(crate) input: Keyboard<'a>,
    pub(crate) out: Output<'a>,
    pub(crate) err: &'a mut dyn Write,
}

impl Session<'_> {
    /// Connects to the daemon.
    pub(crate) async fn client(&self) -> Result<Client, Failure> {
        Ok(Client::new(self.channel().await?).max_decoding_message_size(MAX_RESPONSE))
    }

    /// Connects to the daemon, to ask about the ledger.
    pub(crate) async fn ledger(&self) -> Result<LedgerClient, Failure> {
        Ok(LedgerClient::new(self.channel().await?).max_decoding_message_size(MAX_RESPONSE))
    }

    /// Connects to the daemon, with the command's folder selected.
    pub(crate) async fn channel(&self) -> Result<Channel, Failure> {
        self.connect(self.ambiguity).await
    }

    pub(crate) async fn connect(&self, ambiguity: Ambiguity) -> Result<Channel, Failure> {
        let path = self.path.clone();
        self.reach(&Purpose::Folder { path, ambiguity }).await
    }

    /// Connects to the daemon as a whole.
    pub(crate) async fn device_channel(&self) -> Result<Channel, Failure> {
        self.reach(&Purpose::Device).await
    }

    async fn reach(&self, wanted: &Purpose) -> Result<Channel, Failure> {
        let patience = (self.timeout(CALL_TIMEOUT) / 2).min(CONNECT_PATIENCE);
        client::reach(&self.global, wanted, self.environment, patience).await
    }

    /// Connects, makes a call, and gives up when the time is up.
    pub(crate) async fn call<T>(
        &self,
        otherwise: Duration,
        call: impl AsyncFnOnce(Client) -> Result<tonic::Response<T>, tonic::Status>,
    ) -> Result<T, Failure> {
        self.in_time(otherwise, async {
            Ok(call(self.client().await?).await?.into_inner())
        })
        .await
    }

    /// Makes a call of any of the daemon's services, as [`Session::call`] does.
    pub(crate) async fn call_on<T>(
        &self,
        otherwise: Duration,
        call: impl AsyncFnOnce(Channel) -> Result<tonic::Response<T>, tonic::Status>,
    ) -> Result<T, Failure> {
        self.in_time(otherwise, async {
            Ok(call(self.channel().await?).await?.into_inner())
        })
        .await
    }

    /// Like [`call`](Self::call), for the ledger.
    pub(crate) async fn ask_ledger<T>(
        &self,
        otherwise: Duration,
        call: impl AsyncFnOnce(LedgerClient) -> Result<tonic::Response<T>, tonic::Status>,
    ) -> Result<T, Failure> {
        self.in_time(otherwise, async {
            Ok(call(self.ledger().await?).await?.into_inner())
        })
        .await
    }

    pub(crate) async fn in_time<T>(
        &self,
        otherwise: Duration,
        answer: impl Future<Output = Result<T, Failure>>,
    ) -> Result<T, Failure> {
        let timeout = self.timeout(otherwise);
        match tokio::time::timeout(timeout, answer).await {
            Ok(result) => result,
            Err(_) => Err(time_is_up(timeout)),
        }
    }

    /// Writes a warning to stderr.
    pub(crate) fn warn(&mut self, text: &str) {
        self.note(&format!("warning: {text}"));
    }

    /// Writes a message to stderr.
    pub(crate) fn note(&mut self, text: &str) {
        let text = hints::with_folder(text, self.out.folder.as_deref());
        let text = layout::wrap(&text, self.err_width());
        // There is nowhere to report a failure of stderr.
        let _ = writeln!(self.err, "{text}");
    }

    /// Returns the width of stderr if it is a terminal. Without `pipe`, the output is captured.
    pub(crate) fn err_width(&self) -> Option<usize> {
        self.out
            .pipe
            .and_then(|_| layout::terminal_width(std::io::stderr()))
    }

    pub(crate) fn timeout(&self, otherwise: Duration) -> Duration {
        self.global.timeout.unwrap_or(otherwise)
    }
}

/// Returns the failure of a call that took too long.
pub(crate) fn time_is_up(timeout: Duration) -> Failure {
    Failure::new(
        Exit::TempFail,
        "TIMEOUT",
        format!("The daemon did not respond within {timeout:?}"),
    )
    .hint("allow more time: --timeout 60s")
}

/// Runs an endless command, until the time-out that the user has set.
pub(crate) async fn within(
    timeout: Option<Duration>,
    endless: impl Future<Output = Result<(), Stop>>,
) -> Result<(), Stop> {
    let Some(timeout) = timeout else {
        return endless.await;
    };
    let is_over =
        |_| Err(Failure::new(Exit::TempFail, "TIMEOUT", format!("Timed out after {timeout:?}")).into());
    tokio::time::timeout(timeout, endless)
        .await
        .unwrap_or_else(is_over)
}

async fn dispatch(command: Option<Command>, session: &mut Session<'_>) -> Result<(), Stop> {
    match command {
        None => cmds::status::overview::run(session).await,
        Some(Command::Status) => cmds::status::run(session).await,
        Some(Command::Doctor { scope }) => all_folders::run(session, scope, cmds::doctor::run).await,
        Some(Command::Folder { command }) => cmds::folder::run(session, command).await,
        Some(Command::Open { path, print }) => cmds::open::run(session, path, print).await,
        Some(Command::Web { command }) => cmds::web::run(session, command).await,
        Some(Command::Peers { all, command }) => match command {
            None => cmds::peers::list(session, all).await,
            Some(PeersCommand::List { all: list_all }) => cmds::peers::list(session, all || list_all).await,
            Some(PeersCommand::Connect { address }) => cmds::peers::connect(session, address).await,
        },
        Some(Command::Watch) => {
            let timeout = session.global.timeout;
            within(timeout, cmds::watch::run(session)).await
        }
        Some(Command::Wait {
            condition,
            quick,
            mut scope,
        }) => {
            let deadline = session.global.timeout.map(|t| Instant::now() + t);
            scope.has_deadline = true;
            all_folders::run(session, scope, async |session| {
                cmds::wait::run(session, condition, quick, deadline).await
            })
            .await
        }
        Some(Command::Invite {
            command: InviteCommand::Create(wanted),
        }) => cmds::invite::create(session, wanted).await,
        Some(Command::Invite {
            command: InviteCommand::List,
        }) => cmds::invite::list(session).await,
        Some(Command::Invite {
            command: InviteCommand::Revoke { invite, yes },
        }) => cmds::invite::revoke(session, invite, yes).await,
        Some(Command::Member {
            command: None | Some(MemberCommand::List),
        }) => cmds::member::list(session).await,
        Some(Command::Member {
            command: Some(MemberCommand::Role(wanted)),
        }) => cmds::member::role(session, wanted).await,
        Some(Command::Member {
            command: Some(MemberCommand::Person(wanted)),
        }) => cmds::member::person(session, wanted).await,
        Some(Command::Member {
            command: Some(MemberCommand::Remove(wanted)),
        }) => cmds::member::remove(session, wanted).await,
        Some(Command::Recovery { command }) => match command {
            RecoveryCommand::Show => cmds::recovery::show(session).await,
            RecoveryCommand::New => cmds::recovery::renew(session).await,
            RecoveryCommand::Use => cmds::recovery::take(session).await,
        },
        Some(Command::Device { command }) => match command {
            DeviceCommand::Id => cmds::device::id(session).await,
            DeviceCommand::Rename { name } => cmds::device::rename(session, name).await,
        },
        Some(Command::Join {
            ticket,
            directory,
            new,
            keep_both,
            prefer_group,
            exclude_all,
            dry_run,
        }) => {
            let choice = cmds::join::choice(keep_both, prefer_group);
            let ticket = cmds::join::ticket_text(&ticket)?;
            if let Some(ticket) = ticket.as_deref().filter(|_| directory.is_none() && !dry_run) {
                joining::confirm_sharing(session, ticket).await?;
            }
            match directory {
                Some(directory) => {
                    let ticket = ticket.unwrap_or_default();
                    joining::join_at(session, &directory, new, ticket, choice, exclude_all).await
                }
                None if exclude_all => {
                    joining::excluding_all(session, ticket.unwrap_or_default(), choice, false).await
                }
                None => cmds::join::run(session, ticket, choice, dry_run).await,
            }
        }
        Some(Command::Approve {
            device,
            code,
            refuse,
            role,
            person,
        }) => match (device, code) {
            (Some(device), _) if refuse => cmds::approve::refuse(session, device).await,
            (Some(device), Some(code)) => cmds::approve::approve(session, device, code, role, person).await,
            _ => cmds::approve::list_requests(session).await,
        },
        Some(Command::Rescan { path }) => cmds::rescan::run(session, path).await,
        Some(Command::Scrub(args)) if args.paths.is_empty() => {
            all_folders::run(session, args.scope, async |session| {
                cmds::scrub::run(session, args.clone()).await
            })
            .await
        }
        Some(Command::Scrub(args)) => cmds::scrub::run(session, args).await,
        Some(Command::Limit(args)) => cmds::limit::run(session, args).await,
        Some(Command::Progress { follow }) => cmds::progress::run(session, follow).await,
        Some(Command::Journal) => cmds::journal::run(session).await,
        Some(Command::History { path, skip, limit }) => cmds::history::run(session, path, skip, limit).await,
        Some(Command::Ledger { command }) => cmds::ledger::run(session, command).await,
        Some(Command::Log(args)) => cmds::ledger::run(session, LedgerCommand::Log(args)).await,
        Some(Command::Restore {
            path,
            version,
            before,
            output,
        }) => {
            let wanted = cmds::restore::VersionChoice { version, before };
            cmds::restore::run(session, path, wanted, output).await
        }
        Some(Command::Undo(args)) => cmds::rewind::undo(session, args).await,
        Some(Command::Rewind(args)) => cmds::rewind::rewind(session, args).await,
        Some(Command::Mount { directory }) => cmds::mount::run(session, &directory).await,
        Some(Command::Cat(args)) => cmds::cat::run(session, args).await,
        Some(Command::Conflict { command }) => cmds::conflict::run(session, command).await,
        Some(Command::Versions { command }) => cmds::versions::run(session, command).await,
        Some(Command::Vault { command }) => {
            Box::pin(cmds::vault::run(session, command.unwrap_or(VaultCommand::Status))).await
        }
        Some(Command::Purge(args)) => cmds::purge::run(session, args).await,
        Some(Command::Quarantine { command }) => match command {
            QuarantineCommand::List => cmds::quarantine::list(session).await,
            QuarantineCommand::Accept { path, version } => {
                cmds::quarantine::accept(session, path, version).await
            }
            QuarantineCommand::Drop { path, version, yes } => {
                cmds::quarantine::drop(session, path, version, yes).await
            }
        },
        Some(Command::Lock {
            path,
            lasts,
            note,
            wait,
        }) => {
            let wanted = cmds::locks::LockOptions {
                path,
                lasts,
                note,
                wait,
            };
            cmds::locks::lock(session, wanted).await
        }
        Some(Command::Unlock {
            path, outdated: true, ..
        }) => cmds::samba::unlock_outdated(session, &path).await,
        Some(Command::Unlock { path, reason, .. }) => match reason {
            Some(reason) => cmds::locks::force(session, &path, reason).await,
            None => cmds::locks::unlock(session, &path).await,
        },
        Some(Command::Edit(args)) => cmds::locks::edit::run(session, args).await,
        Some(Command::Samba { command }) => cmds::samba::run(session, command).await,
        Some(Command::Locks { mine, theirs }) => {
            cmds::locks::list(session, (mine || theirs).then_some(mine)).await
        }
        Some(Command::Choose { command }) => choose::run(session, command).await,
        Some(Command::Exclude { paths }) if paths.is_empty() => choose::run(session, None).await,
        Some(Command::Exclude { paths }) => {
            choose::run(session, Some(ChooseCommand::Without { paths })).await
        }
        Some(Command::Include { paths }) => choose::run(session, Some(ChooseCommand::With { paths })).await,
        Some(Command::Ignore { command }) => cmds::ignore::run(session, command).await,
        Some(Command::Policy { command }) => cmds::policy::run(session, command).await,
        Some(Command::Voters { command }) => cmds::voters::run(session, command).await,
        Some(Command::ConfirmDeletes {
            device,
            restore: true,
            dry_run,
            only,
        }) => guard::undo::run(session, device.unwrap_or_default(), only, dry_run).await,
        Some(Command::ConfirmDeletes { device, .. }) => guard::run(session, device.unwrap_or_default()).await,
        Some(Command::Leftovers(args)) => cmds::leftovers::run(session, args).await,
        Some(Command::Override { dry_run, yes }) => cmds::overriding::run(session, dry_run, yes).await,
        Some(Command::Why { path }) => cmds::why::run(session, path).await,
        Some(Command::Pause {
            device: Some(device),
            duration,
            ..
        }) => cmds::pause::device(session, device, true, duration).await,
        Some(Command::Resume {
            device: Some(device), ..
        }) => cmds::pause::device(session, device, false, None).await,
        Some(Command::Pause { duration, scope, .. }) => {
            all_folders::run(session, scope, async |session| {
                cmds::pause::pause(session, duration).await
            })
            .await
        }
        Some(Command::Fetch { path, no_wait }) => cmds::transfers::fetch(session, &path, no_wait).await,
        Some(Command::Resume { scope, .. }) => all_folders::run(session, scope, cmds::pause::resume).await,
        Some(Command::Leave { yes, to, force }) => cmds::leave::run(session, yes, to, force).await,
        Some(Command::Version) => cmds::version::run(session).await,
        Some(Command::Completions { shell }) => cmds::manual::completions(&mut session.out, shell),
        Some(Command::Manual { dir }) => cmds::manual::write(&mut session.out, &dir),
    }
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

fn show_failure(failure: &Failure, session: &mut Session<'_>) {
    if session.out.json {
        let _ = writeln!(session.err, "{}", failure.to_json());
        return;
    }
    session.note(&format!("error: {}", prose(&failure.message)));
    for hint in failure.hint.iter().flat_map(|hint| hint.lines()) {
        session.note(&format!("  hint: {hint}"));
    }
}
