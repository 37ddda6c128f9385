//! The arguments of `pause` and `resume`.

use std::time::Duration;

use clap::Args;

use super::{AllFolders, value};

#[derive(Debug, Args)]
pub(crate) struct PauseArgs {
    /// Resume automatically after this time, e.g. 30m or 2h
    #[arg(long = "for", value_name = "DURATION", value_parser = value::duration)]
    pub(crate) duration: Option<Duration>,
    /// Only disconnect from this member, in all folders
    #[arg(long, conflicts_with = "all")]
    pub(crate) device: Option<String>,
    #[command(flatten)]
    pub(crate) scope: AllFolders,
}

#[derive(Debug, Args)]
pub(crate) struct ResumeArgs {
    /// Reconnect to this paused member
    #[arg(long, conflicts_with = "all")]
    pub(crate) device: Option<String>,
    #[command(flatten)]
    pub(crate) scope: AllFolders,
}
