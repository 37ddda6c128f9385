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
ones must be connected for the handover. Only owners can set voters.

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
}
