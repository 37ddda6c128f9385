//! The daemon's command line.

use std::path::PathBuf;

use clap::{Arg, ArgAction, ArgMatches, Command, Parser, value_parser};
use p2p_sync_daemon_transfer::bandwidth::Rule;
use p2p_sync_manual::Shell;

use super::layer::Layer;
use super::row::Row;
use super::syntax::addresses::multiaddress;
use super::syntax::{Raw, Shape};
use super::table::ROWS;

/// Sync a folder between devices, peer to peer.
#[derive(Debug, Clone, Default, Parser)]
#[command(
    name = "p2p_sync_daemon",
    version,
    long_version = p2p_sync_manual::LONG_VERSION,
    about = "Sync a folder between devices, peer to peer",
    args_conflicts_with_subcommands = true,
    disable_help_subcommand = true,
    after_help = "By default the daemon syncs ./sync_folder. Control it with syncctl.

Examples:
  p2p_sync_daemon
  p2p_sync_daemon --sync-dir ~/Sync --name laptop
  p2p_sync_daemon --sync-dir ~/Sync --join p2ps1…
  p2p_sync_daemon --config /etc/p2p-sync/config.toml --check-config
  p2p_sync_daemon demo

Options override environment variables (P2P_SYNC_SECTION__KEY), which override
the configuration file.

Exit codes:
  0   clean shutdown
  64  invalid command line
  69  cannot run: the folder is in use, or a disk or socket is unavailable
  78  invalid configuration
Any other code indicates a failure."
)]
pub(crate) struct Cli {
    /// Configuration file [default: $XDG_CONFIG_HOME/p2p-sync/config.toml if it exists]
    #[arg(long, value_name = "FILE")]
    pub config: Option<PathBuf>,
    #[command(flatten)]
    pub layer: Layer,
    /// Join a group with an invite ticket [env: P2P_SYNC_JOIN]
    #[arg(long, value_name = "TICKET", display_order = 7)]
    pub join: Option<String>,
    /// Accept a folder that was moved, replaced or restored from a backup. Compares every file with the
    /// group's version and does not treat missing files as deleted. Use for one start only
    #[arg(long)]
    pub rebind: bool,
    /// Validate and print the effective configuration, then exit
    #[arg(long)]
    pub check_config: bool,
    /// Print the effective configuration as TOML, then exit
    #[arg(long, conflicts_with = "check_config")]
    pub print_config: bool,
    /// A command to run instead of syncing
    #[command(subcommand)]
    pub command: Option<Subcommand>,
}

/// Commands that run instead of syncing a folder.
#[derive(Debug, Clone, clap::Subcommand)]
pub(crate) enum Subcommand {
    /// Run a demo that syncs two temporary folders on this machine
    Demo {
        /// Sync a copy of this directory instead of generated files
        #[arg(value_name = "SOURCE_DIR")]
        source_dir: Option<PathBuf>,
    },
    /// Run a relay server for devices that cannot connect directly
    #[command(
        after_help = "A relay stores no files and belongs to no group. Anyone who knows its address
can use it, up to 512 folders at a time. It sees which devices communicate,
when and how much, but cannot read their traffic.

Example:
  p2p_sync_daemon relay --listen 0.0.0.0:443"
    )]
    Relay {
        /// Listen on this address; may be repeated [default: port 22011, TCP, all interfaces]
        #[arg(long, value_name = "ADDR", value_parser = multiaddress)]
        listen: Vec<libp2p::Multiaddr>,
        /// Directory for the relay's key [default: $XDG_STATE_HOME/p2p-sync/relay]
        #[arg(long, value_name = "DIR")]
        state_dir: Option<PathBuf>,
        /// Total bandwidth limit, like 10MB/s, or a schedule: '2MB/s 8-18, 20MB/s'
        #[arg(long, value_name = "SPEED", value_parser = Rule::parse)]
        limit: Option<Rule>,
    },
    /// Generate shell completions
    #[command(after_help = "Example:
  p2p_sync_daemon completions bash > ~/.local/share/bash-completion/completions/p2p_sync_daemon")]
    Completions {
        /// Shell to generate completions for
        shell: Shell,
    },
    /// Generate man pages for the daemon and its configuration
    #[command(
        after_help = "Writes to DIR/man1 and DIR/man5. For the syncctl pages, run syncctl manual.

Examples:
  p2p_sync_daemon manual ~/.local/share/man
  man p2p-sync-config"
    )]
    Manual {
        /// Output directory; created if missing
        dir: PathBuf,
    },
}

/// The options that override settings.
impl clap::Args for Layer {
    fn augment_args(command: Command) -> Command {
        let mut args: Vec<Arg> = ROWS.iter().filter_map(option).collect();
        args.sort_by_key(Arg::get_display_order);
        command.args(args)
    }

    fn augment_args_for_update(command: Command) -> Command {
        Self::augment_args(command)
    }
}

fn option(row: &Row) -> Option<Arg> {
    let flag = row.flag?;
    let arg = Arg::new(row.key).long(flag.name().trim_start_matches('-'));
    let arg = arg.help(flag.help).display_order(flag.position);
    let Some((_, value_name)) = flag.usage.split_once(' ') else {
        return Some(arg.action(ArgAction::SetTrue));
    };
    let arg = arg.value_name(value_name);
    Some(match row.slot.shape() {
        Shape::Path => arg.value_parser(value_parser!(PathBuf)),
        Shape::List => arg.action(ArgAction::Append),
        _ => arg,
    })
}

impl clap::FromArgMatches for Layer {
    fn from_arg_matches(matches: &ArgMatches) -> Result<Self, clap::Error> {
        let value = |row: &Row| {
            let (key, flag) = (row.key, row.flag?);
            let raw = match row.slot.shape() {
                Shape::Switch => matches
                    .get_flag(key)
                    .then(|| Raw::Switch(!flag.usage.starts_with("--no-")))?,
                Shape::Path => Raw::Path(matches.get_one(key).cloned()?),
                Shape::List => Raw::List(matches.get_many(key)?.cloned().collect()),
                Shape::Text | Shape::Programs => Raw::Text(matches.get_one(key).cloned()?),
            };
            Some((key, raw))
        };
        Ok(Self(ROWS.iter().filter_map(value).collect()))
    }

    fn update_from_arg_matches(&mut self, matches: &ArgMatches) -> Result<(), clap::Error> {
        Self::from_arg_matches(matches).map(|given| self.0.extend(given.0))
    }
}
