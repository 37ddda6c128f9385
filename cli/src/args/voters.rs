//! The arguments of `syncctl voters`.

use clap::Subcommand;

#[derive(Debug, Subcommand)]
pub(crate) enum VotersCommand {
    /// List the devices that grant locks
    #[command(after_help = "Examples:
  syncctl voters list
  syncctl voters list --json | jq -r .voters[].device.name")]
    List,
    /// Choose one, three or five devices to grant locks
    #[command(
        after_help = "A lock needs a majority of the voters, so with three voters one can be offline.
Prefer devices that are always on. All new voters and a majority of the current
ones must be connected for the handover. Only owners can set voters. The choice
replaces the automatic one until you run: syncctl voters auto

Use --force if too many current voters are lost. Locks recorded in the ledger
are kept, but a recent lock that has not reached this device may be granted a
second time.

Examples:
  syncctl voters set nas
  syncctl voters set nas desk attic
  syncctl voters set desk --force"
    )]
    Set {
        /// Device names or ID prefixes
        #[arg(required = true, value_name = "DEVICE")]
        devices: Vec<String>,
        /// Skip the handover from the current voters
        #[arg(long)]
        force: bool,
    },
    /// Let the owners' devices choose the voters (the default)
    #[command(
        after_help = "The group gets three voters if three devices that can write are online, else
one. Voters that are removed or rarely online are replaced. A majority of the
current voters must be connected for the handover, unless you use --force.

Example:
  syncctl voters auto"
    )]
    Auto {
        /// Skip the handover from the current voters
        #[arg(long)]
        force: bool,
    },
}
