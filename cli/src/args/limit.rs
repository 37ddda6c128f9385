//! The arguments of `syncctl limit`.

use clap::{ArgGroup, Args};

#[derive(Debug, Default, Args)]
#[group(skip)]
#[command(group = ArgGroup::new("speeds").multiple(true))]
pub(crate) struct LimitArgs {
    /// Limit only transfers with this device (name or ID prefix)
    #[arg(requires = "speeds")]
    pub(crate) device: Option<String>,
    /// Limit each device separately instead of the total
    #[arg(long, conflicts_with = "device", requires = "speeds")]
    pub(crate) each: bool,
    /// Upload limit: 1MB/s, 8Mbit/s, none, or a schedule
    #[arg(long, visible_alias = "upload", value_name = "SPEED", group = "speeds")]
    pub(crate) up: Option<String>,
    /// Download limit
    #[arg(long, visible_alias = "download", value_name = "SPEED", group = "speeds")]
    pub(crate) down: Option<String>,
    /// Do not limit devices on the local network
    #[arg(long)]
    pub(crate) exempt_lan: bool,
    /// Also limit devices on the local network
    #[arg(long, conflicts_with = "exempt_lan")]
    pub(crate) no_exempt_lan: bool,
    /// Revert to the configured limits (for DEVICE, --each, or all)
    #[arg(long, group = "speeds", conflicts_with_all = ["up", "down"])]
    pub(crate) reset: bool,
}
