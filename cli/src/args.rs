//! The command line.

mod choose;
mod conflict;
mod ignore;
mod ledger;
mod limit;
mod members;
mod peers;
mod policy;
mod quarantine;
mod value;
mod voters;
mod wait;

use std::ffi::OsString;
use std::path::PathBuf;
use std::time::{Duration, SystemTime};

use clap::{Args, Parser, Subcommand, ValueHint};
use p2p_sync_manual::Shell;

pub(crate) use self::choose::ChooseCommand;
pub(crate) use self::conflict::{ConflictCommand, KeepArgs, MergeArgs};
pub(crate) use self::ignore::{IgnoreCommand, Patterns};
use self::ledger::LOG_HELP;
pub(crate) use self::ledger::{LedgerCommand, LogArgs};
pub(crate) use self::limit::LimitArgs;
pub(crate) use self::members::{
    DeviceCommand, InviteCommand, InviteRole, InviteWanted, MemberCommand, PersonWanted, RecoveryCommand,
    RemovalWanted, RoleName, RoleWanted,
};
pub(crate) use self::peers::PeersCommand;
pub(crate) use self::policy::{PolicyCommand, PolicyName};
pub(crate) use self::quarantine::QuarantineCommand;
use self::value::{duration, past};
pub(crate) use self::voters::VotersCommand;
pub(crate) use self::wait::Awaited;

/// What a path of the folder is; `cmds::place` reads it.
const PATH: &str = "Which path: from here if you stand in the folder, else from its top";

const AFTER_HELP: &str = "\
In the folder a PATH begins where you stand, as in git. From elsewhere it begins at the folder's top, or leads into the
folder (sync_folder/docs/plan.odt). Bytes can be written as \\xNN.

If the folder was moved, replaced or restored from a backup, start the daemon once with
  p2p_sync_daemon --rebind
It compares every file with what the group has, and takes nothing that is missing for deleted.

Exit codes:
  0   done, or nothing to do
  1   the answer is no, a path has no such version, or the daemon refused
  64  wrong usage
  65  the ticket, the proof or the recovery words are no good, or the ledger is damaged
  66  there is no such event, member or invite, or no file to read
  69  the daemon cannot be reached
  70  an error that was not foreseen
  73  a file cannot be made, or is there already
  75  not now: try again later, or time is up
  76  syncctl and the daemon have different versions
  77  no permission, or the device's role is too low
Unknown non-zero codes mean failure; new ones may come.";

/// Drive the p2p-sync daemon.
#[derive(Debug, Parser)]
#[command(
    name = "syncctl",
    version,
    about = "Drive the p2p-sync daemon",
    after_help = AFTER_HELP
)]
pub(crate) struct Cli {
    #[command(flatten)]
    pub(crate) global: Global,
    #[command(subcommand)]
    pub(crate) command: Option<Command>,
}

/// What every command takes.
#[derive(Debug, Clone, Args)]
pub(crate) struct Global {
    /// Talk to the daemon at this socket
    #[arg(
        long,
        global = true,
        value_name = "PATH",
        value_parser = value::path(),
        env = "P2P_SYNC_SOCKET",
        hide_env_values = true
    )]
    pub(crate) socket: Option<PathBuf>,
    /// Talk to the daemon that keeps this folder
    #[arg(long, global = true, value_name = "DIR", value_parser = value::path())]
    pub(crate) sync_dir: Option<PathBuf>,
    /// Print JSON
    #[arg(long, global = true)]
    pub(crate) json: bool,
    /// Give up after this long, for example 500ms, 30s or 5m
    #[arg(long, global = true, value_name = "D", value_parser = duration)]
    pub(crate) timeout: Option<Duration>,
}

#[derive(Debug, Subcommand)]
pub(crate) enum Command {
    /// Show what the daemon is doing
    #[command(after_help = "Examples:
  syncctl status
  syncctl status --json | jq -r .folder.state")]
    Status,
    /// Show the daemon in a browser on this machine
    #[command(
        after_help = "The daemon serves the page on 127.0.0.1 while somebody has it open. The address is good once, for some minutes, and for
this user's browsers only.

Examples:
  syncctl open
  syncctl open --print                 (prints the address and opens nothing)"
    )]
    Open {
        /// Only print the address
        #[arg(long)]
        print: bool,
    },
    /// List the devices of the group, or connect to one
    #[command(
        visible_alias = "peer",
        after_help = "Examples:
  syncctl peers
  syncctl peers connect 192.0.2.7"
    )]
    Peers {
        #[command(subcommand)]
        command: Option<PeersCommand>,
    },
    /// Show or say how fast files may travel
    #[command(
        after_help = "A limit holds at once, also for what is under way, and over restarts. It goes before the configuration ([limit]), which
--reset brings back. Limited are files; changes, locks and messages never wait.

By the hour: parts with commas between them, each a speed with days and hours; one without them holds the rest of the time.
SPEED then needs quotes. On the local network are devices that are reached without a router in between, and not through
a VPN's tunnel.

Examples:
  syncctl limit
  syncctl limit --up 1MB/s
  syncctl limit --up '1MB/s mon-fri 8-18, 5MB/s' --exempt-lan
  syncctl limit laptop --up 500kB/s --down none
  syncctl limit --each --up 8Mbit/s
  syncctl limit --reset"
    )]
    Limit(LimitArgs),
    /// Show how far everything is, here and on the other devices
    #[command(
        after_help = "Files of more than 1 MiB have a line of their own while they are on their way. What another device lacks it says
itself; one that is too old to say so is named all the same.

Examples:
  syncctl progress
  syncctl progress --follow
  syncctl progress --json | jq .folder.percent"
    )]
    Progress {
        /// Go on showing it until interrupted
        #[arg(short, long)]
        follow: bool,
    },
    /// Print what happens until interrupted
    #[command(after_help = "With --timeout it ends after that time, with exit code 75.

Examples:
  syncctl watch
  syncctl watch --json | jq -c 'select(.type == \"path_synced\") | .path'")]
    Watch,
    /// Wait until something is so
    #[command(
        after_help = "Without --timeout it waits for as long as it takes. Time up is exit code 75.

Examples:
  syncctl wait --for connected --timeout 30s
  syncctl wait --for others && systemctl suspend
  syncctl wait --for in-sync --timeout 5m && tar cf backup.tar sync_folder"
    )]
    Wait {
        /// What to wait for
        #[arg(long = "for", value_name = "STATE")]
        condition: Awaited,
    },
    /// Make, list and revoke invites
    Invite {
        #[command(subcommand)]
        command: InviteCommand,
    },
    /// List the members, change what they may do, or remove them
    #[command(
        visible_alias = "roles",
        after_help = "A device is named by its name, its id, or the beginning of its id (4 digits or more).

Examples:
  syncctl member list
  syncctl member role laptop admin
  syncctl member person laptop Anna
  syncctl member remove laptop"
    )]
    Member {
        #[command(subcommand)]
        command: Option<MemberCommand>,
    },
    /// Write down the group's recovery words, or use them
    Recovery {
        #[command(subcommand)]
        command: RecoveryCommand,
    },
    /// Join the group of a ticket, or one of the local network by its name
    #[command(
        after_help = "lan:NAME asks a device of the local network; NAME is its name, or that of its group, or the beginning of its
id. This device shows six digits, and is let in when they are typed there (syncctl approve). It waits five minutes
or --timeout.

Files here that differ from the group's are held if there are many, until you choose:
--keep-both publishes them as conflict copies, --prefer-group replaces them and keeps their bytes on this device.

Examples:
  syncctl join p2ps1…
  syncctl join p2ps1… --keep-both
  syncctl join lan:                    (lists who can be asked)
  syncctl join lan:photos
  syncctl join --dry-run               (counts the files once they are held)
  syncctl join --prefer-group          (decides about files that are held)"
    )]
    Join {
        /// The ticket that `syncctl invite create` printed (spaces and line breaks in it do no harm), or lan:NAME
        #[arg(value_name = "TICKET|lan:NAME", required_unless_present_any = ["keep_both", "prefer_group", "dry_run"])]
        ticket: Vec<OsString>,
        /// Keep files here that differ, as conflict copies
        #[arg(long, conflicts_with = "prefer_group")]
        keep_both: bool,
        /// Let the group's files replace files here that differ
        #[arg(long)]
        prefer_group: bool,
        /// Only read the ticket and say what it names; without a ticket: count the files that are held
        #[arg(long)]
        dry_run: bool,
    },
    /// Let a device of the local network in that asked, or list those that ask
    #[command(
        after_help = "A device asks with: syncctl join lan:NAME. Type the digits that its screen shows; if they are refused,
somebody may be intercepting the connection. Three wrong tries drop the request.

Examples:
  syncctl approve                        (lists who asks)
  syncctl approve 1a2b3c4d 123456
  syncctl approve 1a2b3c4d 123456 --role viewer
  syncctl approve 1a2b3c4d --refuse"
    )]
    Approve {
        /// The device's id, or the beginning of it
        #[arg(requires = "answer")]
        device: Option<String>,
        /// The six digits that it shows
        #[arg(group = "answer")]
        code: Option<String>,
        /// Turn it down
        #[arg(long, group = "answer", requires = "device")]
        refuse: bool,
        /// What the device may do
        #[arg(long, default_value = "editor")]
        role: InviteRole,
        /// Whose device it is, for people
        #[arg(long, value_name = "NAME")]
        person: Option<String>,
    },
    /// Show this device, or give it another name
    Device {
        #[command(subcommand)]
        command: DeviceCommand,
    },
    /// Look for changes in the folder, or below a path of it
    #[command(after_help = "Examples:
  syncctl rescan
  syncctl rescan photos/2024")]
    Rescan {
        #[arg(help = PATH, value_hint = ValueHint::AnyPath)]
        path: Option<OsString>,
    },
    /// List the versions of a path
    #[command(
        after_help = "ROLE is the author's role when the version was written; none: it counts nowhere (syncctl quarantine).
BYTES says where this device has a version's bytes. Kept are the bytes of what p2p-sync replaced or
removed here; what a program on this device overwrote is gone here, but other devices may have it.

Examples:
  syncctl history docs/plan.odt
  syncctl history docs/plan.odt --json |
    jq -r '.versions[] | select(.at_hand == \"folder\" or .at_hand == \"versions\") | .id'"
    )]
    History {
        #[arg(help = PATH, value_hint = ValueHint::AnyPath)]
        path: OsString,
        /// Leave out so many of the newest
        #[arg(long, value_name = "N", default_value_t = 0)]
        skip: u32,
        /// Show so many at most
        #[arg(long, value_name = "N", default_value_t = 100, value_parser = clap::value_parser!(u32).range(1..=1000))]
        limit: u32,
    },
    /// Show, check and prove the ledger: the signed record of who did what
    Ledger {
        #[command(subcommand)]
        command: LedgerCommand,
    },
    /// Show the events of the ledger; the same as ledger log
    #[command(after_help = LOG_HELP)]
    Log(LogArgs),
    /// Bring back an old version of a path, or of everything below it
    #[command(
        after_help = "Without --version and --before it is the newest version that is not current. The version becomes an
edit of this device's, and what stood at the path is kept as a version: a restore can be undone by a restore. Bytes that
are not here are asked from the connected devices. --before restores all that stood at or below PATH then and differs
now; what was made later is left alone. TIME is like '2026-11-22 17:00', or 90m, 2h, 3d for that long ago.

Examples:
  syncctl restore docs/plan.odt
  syncctl restore docs/plan.odt --version 3f2a0b0c-17-0
  syncctl restore docs/plan.odt -o ./plan-old.odt
  syncctl restore --before 2h docs/
  syncctl restore --before '2026-11-22 17:00' ."
    )]
    Restore {
        #[arg(help = PATH, value_hint = ValueHint::AnyPath)]
        path: OsString,
        /// The version, as history prints it, or the beginning of it
        #[arg(long, value_name = "V", conflicts_with = "before")]
        version: Option<String>,
        /// What stood there before this time
        #[arg(long, value_name = "TIME", value_parser = past)]
        before: Option<SystemTime>,
        /// Write it to this new file and leave the folder alone
        #[arg(short, long, value_name = "FILE", value_parser = value::path())]
        output: Option<PathBuf>,
    },
    /// Compare, put together or choose between versions of a file that were made at the same time
    #[command(
        visible_alias = "conflicts",
        after_help = "Two devices that change a file without having each other's change are in conflict: one version is the file, the others are
conflict copies beside it.

Examples:
  syncctl conflict
  syncctl conflict show docs/plan.txt
  syncctl conflict merge docs/plan.txt
  syncctl conflict keep docs/plan.txt --version laptop"
    )]
    Conflict {
        #[command(subcommand)]
        command: Option<ConflictCommand>,
    },
    /// List, accept or drop what was written without the right to
    #[command(
        after_help = "When a device was removed with --cut, or lowered with --now, what it wrote beyond that counts nowhere and is undone
everywhere. What had arrived here by then lies in quarantine until you decide, or it is too old.

Examples:
  syncctl quarantine list
  syncctl quarantine accept docs/plan.odt"
    )]
    Quarantine {
        #[command(subcommand)]
        command: QuarantineCommand,
    },
    /// Show what is in use, and what was when the daemon crashed
    #[command(
        after_help = "The daemon notes which files it reads, puts in place or has locked. After a crash or a power cut it looks
at these first. Nothing needs to be done about them.

Examples:
  syncctl journal
  syncctl journal --json | jq .open_installs"
    )]
    Journal,
    /// Have a file, or all of a directory, for this device alone
    #[command(
        after_help = "While it is locked, what other devices write there does not become the file: it is kept as a conflict copy. The
lock lasts until it is unlocked, also while this device is off. A slash at the end locks a directory with all below it.
Voters grant locks (syncctl voters list). Without a majority of them there is no new lock.

Examples:
  syncctl lock plan.odt
  syncctl lock drawings/ --note \"moving walls\" --for 8h
  syncctl lock plan.odt --wait 10m"
    )]
    Lock {
        #[arg(help = PATH, value_hint = ValueHint::AnyPath)]
        path: OsString,
        /// Unlock it after this time
        #[arg(long = "for", value_name = "TIME", value_parser = duration)]
        lasts: Option<Duration>,
        /// What for, for the others
        #[arg(long, default_value = "")]
        note: String,
        /// Wait so long while somebody else holds it or no voter is reachable
        #[arg(long, value_name = "TIME", value_parser = duration, default_value = "0")]
        wait: Duration,
    },
    /// Publish what was changed under a lock, and end it
    #[command(
        after_help = "With --force somebody else's lock is ended: by an admin, or by any editor once its time is over. What its holder
writes under it afterwards becomes a conflict copy as soon as somebody else locks it, and the ledger shows who ended it.

Examples:
  syncctl unlock plan.odt
  syncctl unlock drawings/ --force --reason \"on holiday\""
    )]
    Unlock {
        #[arg(help = PATH, value_hint = ValueHint::AnyPath)]
        path: OsString,
        /// End it though it is another device's
        #[arg(long, requires = "reason")]
        force: bool,
        /// Why, for the ledger
        #[arg(long, requires = "force")]
        reason: Option<String>,
    },
    /// List what is locked, and which voters can be reached
    #[command(after_help = "Examples:
  syncctl locks
  syncctl locks --theirs --json | jq -r .locks[].holder.name")]
    Locks {
        /// This device's only
        #[arg(long)]
        mine: bool,
        /// Other devices' only
        #[arg(long, conflicts_with = "mine")]
        theirs: bool,
    },
    /// Show or say which directories this device holds
    #[command(after_help = "Examples:
  syncctl choose
  syncctl choose without photos/2019 videos
  syncctl choose with photos/2019")]
    Choose {
        #[command(subcommand)]
        command: Option<ChooseCommand>,
    },
    /// Show or say which files are left alone
    Ignore {
        #[command(subcommand)]
        command: Option<IgnoreCommand>,
    },
    /// Show or say where files must be locked before they are changed
    Policy {
        #[command(subcommand)]
        command: PolicyCommand,
    },
    /// Show or choose which devices grant locks
    Voters {
        #[command(subcommand)]
        command: VotersCommand,
    },
    /// Let many deletions happen that are held, or bring the files back
    #[command(
        after_help = "Many entries that vanished while the daemon was not looking are not deleted on other devices before you
say so. The folder is scanned once more; what is back by then is not deleted.

If a device deletes or rewrites many files within minutes, the others keep theirs until you say on any device whether that
was meant. DEVICE is the one that did it; it can be left out if nothing else is held.

--restore undoes only those changes. Files that cannot be restored are listed and stay held; the exit code is then 1.

Examples:
  syncctl confirm-deletes
  syncctl confirm-deletes --restore           (fetches the files from the other devices)
  syncctl confirm-deletes laptop --restore    (brings back what the laptop deleted or rewrote)"
    )]
    ConfirmDeletes {
        /// The device that deleted or rewrote many files
        device: Option<String>,
        /// Bring the files back
        #[arg(long)]
        restore: bool,
        /// List the files that would be restored, and change nothing
        #[arg(long, requires = "restore")]
        dry_run: bool,
    },
    /// Say why a path is not in sync, or whether it is
    #[command(after_help = "Examples:
  syncctl why photos/2024/a.jpg
  syncctl why a.jpg --json | jq -r .cause")]
    Why {
        #[arg(help = PATH, value_hint = ValueHint::AnyPath)]
        path: OsString,
    },
    /// Change nothing in the folder and publish nothing from it, until resumed
    #[command(after_help = "It stays paused when the daemon is restarted.

Example:
  syncctl pause")]
    Pause,
    /// Go on after a pause
    #[command(after_help = "Example:
  syncctl resume && syncctl wait --for in-sync")]
    Resume,
    /// Leave the group; the files here stay
    #[command(
        after_help = "The device forgets the group's history and members and founds a group of its own. The others keep what they
have, and keep this device on their lists.

Example:
  syncctl leave --yes"
    )]
    Leave {
        /// Do not ask
        #[arg(long)]
        yes: bool,
    },
    /// Print what makes a shell complete the commands and options of syncctl
    #[command(after_help = COMPLETIONS_HELP)]
    Completions {
        /// Which shell
        shell: Shell,
    },
    /// Write the manual pages of syncctl into a directory
    #[command(
        after_help = "They go into DIR/man1. man looks beside the directories of PATH: for programs in ~/.local/bin in
~/.local/share/man, for those in ~/.cargo/bin in ~/.cargo/share/man. The daemon has pages of its own: p2p_sync_daemon manual.

Examples:
  syncctl manual ~/.local/share/man
  man syncctl-invite"
    )]
    Manual {
        /// The directory above man1; made if it is not there
        dir: PathBuf,
    },
}

const COMPLETIONS_HELP: &str = "New shells read the file by themselves, zsh if its directory is in $fpath.

Examples:
  syncctl completions bash > ~/.local/share/bash-completion/completions/syncctl
  syncctl completions zsh > ~/.zfunc/_syncctl
  syncctl completions fish > ~/.config/fish/completions/syncctl.fish";

#[cfg(test)]
mod tests {
    use clap::CommandFactory as _;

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
        assert!(refused.to_string().contains("write the whole path"), "{refused}");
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
