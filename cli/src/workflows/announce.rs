//! Names the folder before a command changes something or asks for confirmation, and when it reads one of several by default.
//!
//! The line goes to stderr, so that stdout stays what scripts expect. With `--json`, stderr is reserved for the error object.

use std::time::Duration;

use p2p_sync_proto::reason;

use crate::args::{
    ChooseCommand, Command, ConflictCommand, DeviceCommand, IgnoreCommand, InviteCommand, JoinArgs,
    LedgerCommand, MemberCommand, PauseArgs, PeersCommand, PolicyCommand, QuarantineCommand, ResumeArgs,
    VaultCommand, VotersCommand,
};
use crate::client::{self, Ambiguity, CALL_TIMEOUT, Daemon};
use crate::text::escape;
use crate::ui::Ui;
use crate::workflows::all_folders;

/// Prints the folder that `command` acts on. If the daemon cannot be reached, the command itself reports that.
pub(crate) async fn folder(daemon: &Daemon, ui: &mut Ui<'_>, command: Option<&Command>) {
    let names_it = matches!(
        command,
        Some(
            Command::Folder { .. }
                | Command::Vault {
                    command: Some(VaultCommand::Recover(_))
                }
                | Command::Join(JoinArgs {
                    directory: Some(_),
                    ..
                })
        )
    );
    if ui.json || names_it || matches!(command, Some(Command::Web { .. } | Command::Samba { .. })) {
        return;
    }
    let scope = match command {
        Some(
            Command::Pause(PauseArgs { device: Some(_), .. })
            | Command::Resume(ResumeArgs { device: Some(_), .. }),
        ) => return,
        Some(Command::Member {
            command: Some(MemberCommand::Remove(wanted)),
        }) if wanted.all => return,
        Some(Command::Pause(PauseArgs { scope, .. }) | Command::Resume(ResumeArgs { scope, .. })) => {
            Some(scope)
        }
        Some(Command::Limit(args)) if args.device.is_none() && all_folders::is_unselected(daemon).await => {
            return;
        }
        Some(Command::Scrub(args)) if args.paths.is_empty() => Some(&args.scope),
        _ => None,
    };
    if let Some(scope) = scope
        && (scope.all || all_folders::is_unselected(daemon).await)
    {
        return;
    }
    if command.is_none_or(only_reads) && !reads_default_of_several(daemon, command).await {
        return;
    }
    if let Ok(channel) = daemon.channel().await
        && let Ok(folder) = client::folder_of(channel, daemon.timeout(CALL_TIMEOUT)).await
    {
        // Nothing is left to do if stderr is gone.
        let _ = writeln!(
            ui.err,
            "Folder: {}",
            escape(folder.as_os_str().as_encoded_bytes())
        );
    }
}

/// Returns whether a command answers for the default folder only, which its user may not expect.
async fn reads_default_of_several(daemon: &Daemon, command: Option<&Command>) -> bool {
    let needs_no_folder = matches!(
        command,
        None | Some(
            Command::Status
                | Command::Open { .. }
                | Command::Version
                | Command::Completions { .. }
                | Command::Manual { .. }
        )
    );
    if needs_no_folder || ambiguity(command) == Ambiguity::Fail {
        return false;
    }
    let path = daemon.path.clone();
    let wanted = client::Purpose::Folder {
        path,
        ambiguity: Ambiguity::Fail,
    };
    let reached = daemon.reach(&wanted, Duration::ZERO).await;
    reached.is_err_and(|failure| failure.reason == reason::FOLDER_AMBIGUOUS)
}

/// Returns what a command does if nothing selects one of several folders. `wait` and `doctor` must not pass for all folders
/// after checking one.
pub(crate) fn ambiguity(command: Option<&Command>) -> Ambiguity {
    match command {
        Some(Command::Wait(_) | Command::Doctor { .. }) => Ambiguity::Fail,
        Some(command) if !only_reads(command) => Ambiguity::Fail,
        _ => Ambiguity::UseDefault,
    }
}

/// Returns whether a command only prints a list, which can be repeated for each folder.
pub(crate) fn only_lists(command: &Command) -> bool {
    match command {
        Command::Log(args)
        | Command::Ledger {
            command: LedgerCommand::Log(args),
        } => !args.follow && args.path.is_none() && args.device.is_none(),
        Command::Progress { follow } => !follow,
        Command::Conflict { command } => matches!(command, None | Some(ConflictCommand::List)),
        Command::Ignore { command } => matches!(command, None | Some(IgnoreCommand::List)),
        Command::Choose { command } => command.is_none(),
        Command::Exclude { .. }
        | Command::Invite { .. }
        | Command::Journal
        | Command::Leftovers(_)
        | Command::Locks { .. }
        | Command::Member { .. }
        | Command::Peers { .. }
        | Command::Policy { .. }
        | Command::Quarantine { .. }
        | Command::Vault { .. }
        | Command::Versions { .. }
        | Command::Voters { .. } => only_reads(command),
        _ => false,
    }
}

/// A command that is not listed here names the folder.
fn only_reads(command: &Command) -> bool {
    match command {
        Command::Status
        | Command::Doctor { .. }
        | Command::Open { .. }
        | Command::Progress { .. }
        | Command::Watch
        | Command::Wait(_)
        | Command::History { .. }
        | Command::Cat(_)
        | Command::Ledger { .. }
        | Command::Log(_)
        | Command::Journal
        | Command::Locks { .. }
        | Command::Why { .. }
        | Command::Version
        | Command::Completions { .. }
        | Command::Manual { .. } => true,
        Command::Exclude { paths } => paths.is_empty(),
        Command::Approve(args) => args.device.is_none(),
        Command::Restore(args) => args.output.is_some(),
        Command::Limit(args) => {
            args.up.is_none() && args.down.is_none() && !(args.exempt_lan || args.no_exempt_lan || args.reset)
        }
        Command::Choose { command } => matches!(command, None | Some(ChooseCommand::List { .. })),
        Command::Conflict { command } => matches!(
            command,
            None | Some(ConflictCommand::List | ConflictCommand::Show { .. })
        ),
        Command::Device { command } => matches!(command, DeviceCommand::Id),
        Command::Ignore { command } => matches!(
            command,
            None | Some(IgnoreCommand::List | IgnoreCommand::Test { .. })
        ),
        Command::Invite { command } => matches!(command, InviteCommand::List),
        Command::Member { command } => matches!(command, None | Some(MemberCommand::List)),
        Command::Peers { command, .. } => matches!(command, None | Some(PeersCommand::List { .. })),
        Command::Policy { command } => matches!(command, PolicyCommand::List),
        Command::Quarantine { command } => matches!(command, QuarantineCommand::List),
        Command::Leftovers(args) => args.answer.is_none(),
        Command::Purge(args) => args.only_lists(),
        Command::Vault { command } => matches!(command, None | Some(VaultCommand::Status)),
        Command::Versions { command } => command.is_none(),
        Command::Voters { command } => matches!(command, VotersCommand::List),
        _ => false,
    }
}
