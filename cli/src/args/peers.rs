//! The arguments of `syncctl peers`.

use clap::Subcommand;

#[derive(Debug, Subcommand)]
pub(crate) enum PeersCommand {
    /// List the devices in the group
    List {
        /// Include devices that are not members, and show full addresses
        #[arg(short, long)]
        all: bool,
    },
    /// Connect to an address, retrying until the daemon stops
    #[command(
        after_help = "The default port is 22010. A multiaddress ending in /p2p/ID accepts only that
device. To connect after every start, add the address to [network] peers in the
configuration.

Examples:
  syncctl peers connect 192.0.2.7
  syncctl peers connect nas.local:22010
  syncctl peers connect [2001:db8::7]:22010
  syncctl peers connect /ip4/192.0.2.7/tcp/22010/p2p/12D3Koo…"
    )]
    Connect {
        /// HOST, HOST:PORT or a multiaddress
        #[arg(value_name = "ADDR")]
        address: String,
    },
}
