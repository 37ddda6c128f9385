//! Command-line definition. Help, manual pages, completions and `docs/commands.md` are generated from it.

mod choose;
mod conflict;
mod edit;
mod folder;
mod groups;
mod help;
mod ignore;
mod join;
mod ledger;
mod leftovers;
mod limit;
mod locks;
mod members;
mod on_demand;
mod pause;
mod peers;
mod policy;
mod quarantine;
mod restore;
mod rewind;
mod samba;
mod scrub;
mod value;
mod vault;
mod versions;
mod voters;
mod wait;
mod web;

use std::ffi::OsString;
use std::path::PathBuf;
use std::time::Duration;

use clap::{Args, CommandFactory as _, Parser, Subcommand, ValueHint};
use p2p_sync_manual::Shell;

pub(crate) use self::choose::ChooseCommand;
pub(crate) use self::conflict::{ConflictCommand, KeepArgs, MergeArgs};
pub(crate) use self::edit::EditArgs;
pub(crate) use self::folder::{AllFolders, FolderCommand, Mode, NewFolder};
pub(crate) use self::ignore::{IgnoreCommand, Patterns};
pub(crate) use self::join::{ApproveArgs, JoinArgs};
use self::ledger::LOG_HELP;
pub(crate) use self::ledger::{LedgerCommand, LogArgs};
pub(crate) use self::leftovers::{Answer, LeftoversArgs};
pub(crate) use self::limit::LimitArgs;
pub(crate) use self::locks::{LockArgs, UnlockArgs};
pub(crate) use self::members::{
    DeviceCommand, InviteCommand, InviteRole, InviteWanted, MemberCommand, PersonWanted, RecoveryCommand,
    RemovalWanted, RoleName, RoleWanted,
};
pub(crate) use self::on_demand::{CatArgs, LsArgs};
pub(crate) use self::pause::{PauseArgs, ResumeArgs};
pub(crate) use self::peers::PeersCommand;
pub(crate) use self::policy::{PolicyCommand, PolicyName};
pub(crate) use self::quarantine::QuarantineCommand;
pub(crate) use self::restore::{ConfirmDeletesArgs, RestoreArgs};
pub(crate) use self::rewind::{CommonArgs, RewindArgs, UndoArgs};
pub(crate) use self::samba::SambaCommand;
pub(crate) use self::scrub::ScrubArgs;
use self::value::duration;
pub(crate) use self::vault::{RecoverArgs, VaultCommand, VaultPlace};
pub(crate) use self::versions::{PruneArgs, PurgeArgs, VersionsCommand};
pub(crate) use self::voters::VotersCommand;
pub(crate) use self::wait::{Awaited, WaitArgs};
pub(crate) use self::web::WebCommand;

/// Help for a path argument; `place` resolves it.
const PATH: &str = "Path in the synced folder";

/// Control the p2p-sync daemon.
#[derive(Debug, Parser)]
#[command(
    name = "syncctl",
    version,
    long_version = p2p_sync_manual::LONG_VERSION,
    about = "Control the p2p-sync daemon",
    max_term_width = 80,
    help_template = groups::template(),
    after_help = help::MAIN
)]
pub(crate) struct Cli {
    #[command(flatten)]
    pub(crate) global: Global,
    #[command(subcommand)]
    pub(crate) command: Option<Command>,
}

impl Cli {
    /// Returns the parser for a command line. clap has one template for both help flags, so the arguments choose it.
    pub(crate) fn parser(args: &[OsString]) -> clap::Command {
        let command = accepting_yes(Self::command());
        match args.iter().any(|arg| arg == "-h") {
            true => command.help_template(groups::short_template()),
            false => command,
        }
    }
}

/// Lets the commands that ask nothing accept `--yes` too, so that a script need not know which ones ask.
fn accepting_yes(command: clap::Command) -> clap::Command {
    command.mut_subcommands(|command| {
        let yes = clap::Arg::new("yes").long("yes").action(clap::ArgAction::SetTrue);
        let has_yes = command.get_arguments().any(|arg| arg.get_long() == Some("yes"));
        accepting_yes(command.args((!has_yes).then(|| yes.hide(true))))
    })
}

/// Options that every command accepts.
#[derive(Debug, Clone, Args)]
pub(crate) struct Global {
    /// Use the daemon at this control socket
    #[arg(
        long,
        global = true,
        help_heading = "Global options",
        value_name = "PATH",
        value_parser = value::path(),
        env = "P2P_SYNC_SOCKET",
        hide_env_values = true
    )]
    pub(crate) socket: Option<PathBuf>,
    /// Act on the folder with this name
    #[arg(long, global = true, value_name = "NAME", conflicts_with = "sync_dir")]
    #[arg(help_heading = "Global options")]
    pub(crate) folder: Option<String>,
    /// Act on the folder at this path
    #[arg(long, global = true, value_name = "DIR", value_parser = value::path())]
    #[arg(help_heading = "Global options")]
    pub(crate) sync_dir: Option<PathBuf>,
    /// Print JSON
    #[arg(long, global = true, help_heading = "Global options")]
    pub(crate) json: bool,
    /// Give up after this long (500ms, 30s, 5m)
    #[arg(long, global = true, value_name = "DURATION", value_parser = duration)]
    #[arg(help_heading = "Global options")]
    pub(crate) timeout: Option<Duration>,
}

#[derive(Debug, Subcommand)]
pub(crate) enum Command {
    /// Show the sync state and any problems
    #[command(after_help = "Examples:
  syncctl status
  syncctl status --json | jq -r .folder.state")]
    Status,
    /// Check for problems and suggest fixes
    #[command(
        after_help = "Checks the daemon, disks, inotify watches, port, peers, lock voters, clock and
recovery phrase, and lists other status warnings. Exits with 1 if there is an
error, and with 69 if the daemon is not running. Warnings alone exit with 0.

Examples:
  syncctl doctor
  syncctl doctor --json | jq -r '.findings[].code // empty'"
    )]
    Doctor {
        #[command(flatten)]
        scope: AllFolders,
    },
    /// List, add, move, share or remove synced folders
    #[command(visible_alias = "folders", after_help = folder::HELP)]
    Folder {
        #[command(subcommand)]
        command: Option<FolderCommand>,
    },
    /// Open the web UI in a browser
    #[command(after_help = help::OPEN)]
    Open {
        /// Show the history of this file or directory
        #[arg(value_hint = ValueHint::AnyPath)]
        path: Option<OsString>,
        /// Print the link instead of opening it
        #[arg(long)]
        print: bool,
    },
    /// Show or set up remote access to the web UI
    #[command(after_help = web::HELP)]
    Web {
        #[command(subcommand)]
        command: Option<WebCommand>,
    },
    /// List devices and their connections, or connect to one
    #[command(
        visible_aliases = ["devices", "peer"],
        after_help = "Examples:
  syncctl peers
  syncctl peers connect 192.0.2.7"
    )]
    Peers {
        /// Include devices that are not members, and show full addresses
        #[arg(short, long)]
        all: bool,
        #[command(subcommand)]
        command: Option<PeersCommand>,
    },
    /// Show or set bandwidth limits
    #[command(after_help = help::LIMIT)]
    Limit(LimitArgs),
    /// Show transfer progress on all devices
    #[command(after_help = help::PROGRESS)]
    Progress {
        /// Keep updating until interrupted
        #[arg(short, long)]
        follow: bool,
    },
    /// Print live sync activity
    #[command(after_help = help::WATCH)]
    Watch,
    /// Wait for a condition, such as being in sync
    #[command(after_help = help::WAIT)]
    Wait(WaitArgs),
    /// Create, list or revoke invites
    Invite {
        #[command(subcommand)]
        command: InviteCommand,
    },
    /// List members, change their roles, or remove them
    #[command(
        visible_aliases = ["members", "roles"],
        after_help = help::MEMBER
    )]
    Member {
        #[command(subcommand)]
        command: Option<MemberCommand>,
    },
    /// Back up or use the recovery phrase
    Recovery {
        #[command(subcommand)]
        command: RecoveryCommand,
    },
    /// Join a group with a ticket or over the local network
    #[command(after_help = help::JOIN)]
    Join(JoinArgs),
    /// List or approve join requests from the local network
    #[command(after_help = help::APPROVE)]
    Approve(ApproveArgs),
    /// Show this device's ID, or rename it
    Device {
        #[command(subcommand)]
        command: DeviceCommand,
    },
    /// Scan the folder or a path for changes
    #[command(after_help = "Examples:
  syncctl rescan
  syncctl rescan photos/2024")]
    Rescan {
        #[arg(help = PATH, value_hint = ValueHint::AnyPath)]
        path: Option<OsString>,
    },
    /// Find and repair files damaged on this disk
    #[command(after_help = scrub::HELP)]
    Scrub(ScrubArgs),
    /// List the versions of a file
    #[command(after_help = help::HISTORY)]
    History {
        #[arg(help = PATH, value_hint = ValueHint::AnyPath)]
        path: OsString,
        /// Skip the newest N versions
        #[arg(long, value_name = "N", default_value_t = 0)]
        skip: u32,
        /// Show at most N versions
        #[arg(long, value_name = "N", default_value_t = 100, value_parser = clap::value_parser!(u32).range(1..=1000))]
        limit: u32,
    },
    /// Inspect, verify or export the signed audit log
    Ledger {
        #[command(subcommand)]
        command: LedgerCommand,
    },
    /// Show who changed what, and when
    #[command(after_help = LOG_HELP)]
    Log(LogArgs),
    /// Take back the latest changes, or a burst from the log
    #[command(after_help = rewind::UNDO_HELP)]
    Undo(UndoArgs),
    /// Return a file or directory to its state at a time
    #[command(after_help = rewind::REWIND_HELP)]
    Rewind(RewindArgs),
    /// Restore an old version of a file or directory
    #[command(after_help = help::RESTORE)]
    Restore(RestoreArgs),
    /// Mount a read-only view of all files and their history
    #[command(after_help = on_demand::MOUNT_HELP)]
    Mount {
        /// An empty directory outside all synced folders
        #[arg(value_name = "DIR", value_parser = value::path(), value_hint = ValueHint::DirPath)]
        directory: PathBuf,
    },
    /// Print a file, even if it is not on this device
    #[command(after_help = on_demand::CAT_HELP)]
    Cat(CatArgs),
    /// List, compare and resolve conflicts
    #[command(
        visible_alias = "conflicts",
        after_help = help::CONFLICT
    )]
    Conflict {
        #[command(subcommand)]
        command: Option<ConflictCommand>,
    },
    /// Show or free the disk space of old versions
    #[command(after_help = versions::VERSIONS_HELP)]
    Versions {
        #[command(subcommand)]
        command: Option<VersionsCommand>,
    },
    /// Back up and sync through encrypted storage
    #[command(after_help = vault::HELP)]
    Vault {
        #[command(subcommand)]
        command: Option<VaultCommand>,
    },
    /// Erase a file's past versions on all devices
    #[command(after_help = versions::PURGE_HELP)]
    Purge(PurgeArgs),
    /// Review unauthorized changes
    #[command(after_help = help::QUARANTINE)]
    Quarantine {
        #[command(subcommand)]
        command: QuarantineCommand,
    },
    /// Show files in use and crash recovery details
    #[command(after_help = help::JOURNAL)]
    Journal,
    /// Lock a file or directory for exclusive editing
    #[command(after_help = help::LOCK)]
    Lock(LockArgs),
    /// Sync your changes and release a lock
    #[command(after_help = help::UNLOCK)]
    Unlock(UnlockArgs),
    /// Lock a file, run a program on it, and unlock it
    #[command(after_help = edit::HELP)]
    Edit(EditArgs),
    /// Share the folder through Samba, with locks across sites
    #[command(after_help = samba::HELP)]
    Samba {
        #[command(subcommand)]
        command: SambaCommand,
    },
    /// List active locks
    #[command(after_help = "Examples:
  syncctl locks
  syncctl locks --theirs --json | jq -r .locks[].holder.name")]
    Locks {
        /// Show only this device's locks
        #[arg(long)]
        mine: bool,
        /// Show only other devices' locks
        #[arg(long, conflicts_with = "mine")]
        theirs: bool,
    },
    /// List the group's files, and whether they are on this device
    #[command(after_help = help::LS)]
    Ls(LsArgs),
    /// Remove files or directories from this device to free space
    #[command(after_help = help::EXCLUDE)]
    Exclude {
        /// Files or directories; without any, list the current selection
        #[arg(value_name = "PATH", value_hint = ValueHint::AnyPath)]
        paths: Vec<OsString>,
    },
    /// Download excluded files or directories, and keep them here
    #[command(after_help = "Examples:
  syncctl include photos/2019
  syncctl include .              # after join --exclude-all: the whole folder")]
    Include {
        /// Files or directories, at any depth
        #[arg(required = true, value_name = "PATH", value_hint = ValueHint::AnyPath)]
        paths: Vec<OsString>,
    },
    /// Show which directories sync here (selective sync)
    #[command(after_help = "Examples:
  syncctl choose
  syncctl choose without photos/2019 videos
  syncctl choose with photos/2019")]
    Choose {
        #[command(subcommand)]
        command: Option<ChooseCommand>,
    },
    /// Show or edit ignore patterns
    Ignore {
        #[command(subcommand)]
        command: Option<IgnoreCommand>,
    },
    /// Show or set where locks are required
    Policy {
        #[command(subcommand)]
        command: PolicyCommand,
    },
    /// Show or set the devices that grant locks
    Voters {
        #[command(subcommand)]
        command: VotersCommand,
    },
    /// Confirm or undo a blocked mass deletion or rewrite
    #[command(after_help = help::CONFIRM_DELETES)]
    ConfirmDeletes(ConfirmDeletesArgs),
    /// Keep or discard deleted files that were found here
    Leftovers(LeftoversArgs),
    /// Make the group match this send-only folder
    #[command(after_help = help::OVERRIDE)]
    Override {
        /// List the paths that would change, and change nothing
        #[arg(long)]
        dry_run: bool,
        /// Do not ask for confirmation
        #[arg(long)]
        yes: bool,
    },
    /// Explain the sync state of a file
    #[command(after_help = "Examples:
  syncctl why photos/2024/a.jpg
  syncctl why a.jpg --json | jq -r .cause")]
    Why {
        #[arg(help = PATH, value_hint = ValueHint::AnyPath)]
        path: OsString,
    },
    /// Pause syncing
    #[command(after_help = help::PAUSE)]
    Pause(PauseArgs),
    /// Download a file or directory now, even if it is excluded
    #[command(after_help = help::FETCH)]
    Fetch {
        #[arg(help = PATH, value_hint = ValueHint::AnyPath)]
        path: OsString,
        /// Return without waiting for the download
        #[arg(long)]
        no_wait: bool,
    },
    /// Resume syncing
    #[command(after_help = "Example:
  syncctl resume && syncctl wait --for in-sync")]
    Resume(ResumeArgs),
    /// Leave the group and keep the local files
    #[command(after_help = help::LEAVE)]
    Leave {
        /// Confirm leaving the group
        #[arg(long)]
        yes: bool,
        /// Make this member an owner first
        #[arg(long, value_name = "DEVICE", conflicts_with = "force", value_parser = clap::builder::NonEmptyStringValueParser::new())]
        to: Option<String>,
        /// Hand nothing over and do not tell the other devices
        #[arg(long)]
        force: bool,
    },
    /// Show the versions of syncctl and the daemon
    #[command(after_help = "Example:
  syncctl version")]
    Version,
    /// Generate shell completions
    #[command(after_help = help::COMPLETIONS)]
    Completions {
        /// Shell to generate completions for
        shell: Shell,
    },
    /// Generate man pages
    #[command(after_help = help::MANUAL)]
    Manual {
        /// Output directory, created if missing
        dir: PathBuf,
    },
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_command_line_is_consistent() {
        Cli::command().debug_assert();
    }

    #[test]
    fn a_path_that_no_shell_has_seen_may_begin_with_the_home_directory() {
        let home = PathBuf::from(std::env::var_os("HOME").unwrap());
        let args = ["syncctl", "--sync-dir=~/Sync", "--socket=~/s.sock", "status"];
        let global = Cli::try_parse_from(args).unwrap().global;
        assert_eq!(global.sync_dir, Some(home.join("Sync")));
        assert_eq!(global.socket, Some(home.join("s.sock")));
        let refused = Cli::try_parse_from(["syncctl", "--sync-dir=~nobody-there/Sync"]).unwrap_err();
        assert!(refused.to_string().contains("use the full path"), "{refused}");
    }

    #[test]
    fn every_command_shows_examples_or_has_subcommands() {
        for command in Cli::command().get_subcommands() {
            let examples = command
                .get_after_help()
                .is_some_and(|h| h.to_string().contains("Example"));
            assert!(examples || command.has_subcommands(), "{}", command.get_name());
        }
    }
}
