//! The daemon's command line.

use std::path::PathBuf;

use clap::Parser;
use p2p_sync_manual::Shell;

use super::layer::{
    Control, Daemon, Folder, Layer, Ledger, Limit, Lock, Metrics, Network, Notify, Versions, Web,
};
use p2p_sync_daemon_transfer::bandwidth::Rule;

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
    /// Folder to sync; add more with `syncctl folder add` [default: ./sync_folder]
    #[arg(long, value_name = "DIR")]
    pub sync_dir: Option<PathBuf>,
    /// Directory for the device key and database [default: $XDG_STATE_HOME/p2p-sync/HASH-OF-FOLDER]
    #[arg(long, value_name = "DIR")]
    pub state_dir: Option<PathBuf>,
    /// Path of the control socket [default: $XDG_RUNTIME_DIR/p2p-sync/control.sock]
    #[arg(long, value_name = "PATH")]
    pub socket: Option<PathBuf>,
    /// Listen on this address, like 0.0.0.0:22012; may be repeated [default: port 22010, TCP, all interfaces]
    #[arg(long, value_name = "ADDR")]
    pub listen: Vec<String>,
    /// Stay connected to this address, like 192.0.2.7, 2001:db8::7 or nas.local:22010; may be repeated
    #[arg(long, value_name = "ADDR")]
    pub peer: Vec<String>,
    /// Device name [default: the host name]
    #[arg(long, value_name = "NAME")]
    pub name: Option<String>,
    /// Join a group with an invite ticket [env: P2P_SYNC_JOIN]
    #[arg(long, value_name = "TICKET")]
    pub join: Option<String>,
    /// Disable local discovery (mDNS)
    #[arg(long)]
    pub no_mdns: bool,
    /// Hide the device name from the local network and ignore join requests from it
    #[arg(long)]
    pub no_lan_pairing: bool,
    /// Add every device on the local network as an editor, without approval
    #[arg(long)]
    pub trust_lan: bool,
    /// Do not relay connections for other members or use them as relays
    #[arg(long)]
    pub no_relay: bool,
    /// Enable port mapping on the router (UPnP, PCP or NAT-PMP)
    #[arg(long)]
    pub map_port: bool,
    /// Use this relay server (see the relay command); may be repeated
    #[arg(long, value_name = "MULTIADDR")]
    pub relay: Vec<String>,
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
        #[arg(long, value_name = "ADDR", value_parser = super::listen::multiaddress)]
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

impl Cli {
    /// Returns what the options say about configuration.
    pub(super) fn layer(&self) -> Layer {
        let some = |list: &Vec<String>| Some(list.clone()).filter(|l| !l.is_empty());
        Layer {
            version: None,
            daemon: Daemon {
                name: self.name.clone(),
                state_dir: self.state_dir.clone(),
                log: None,
            },
            folder: Folder {
                path: self.sync_dir.clone(),
                mode: None,
                modes: None,
                default_ignores: None,
                withhold: None,
                ignore: None,
                min_free: None,
                delete_guard: None,
                merge_texts: None,
                merge_with: None,
                scan_interval: None,
                scrub_interval: None,
            },
            folders: std::collections::BTreeMap::new(),
            lock: Lock::default(),
            control: Control {
                socket: self.socket.clone(),
                group: None,
                read_only_group: None,
            },
            network: Network {
                listen: some(&self.listen),
                mdns: self.no_mdns.then_some(false),
                peers: some(&self.peer),
                lan_pairing: self.no_lan_pairing.then_some(false),
                trust_lan: self.trust_lan.then_some(true),
                relay: self.no_relay.then_some(false),
                map_port: self.map_port.then_some(true),
                relays: some(&self.relay),
            },
            limit: Limit::default(),
            versions: Versions::default(),
            ledger: Ledger::default(),
            notify: Notify::default(),
            web: Web::default(),
            metrics: Metrics::default(),
        }
    }
}
