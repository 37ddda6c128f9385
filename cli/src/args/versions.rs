//! The arguments of `versions` and `purge`.

use std::ffi::OsString;
use std::time::Duration;

use clap::{Args, Subcommand, ValueHint};

use super::value::age;

pub(super) const VERSIONS_HELP: &str = "Examples:
  syncctl versions
  syncctl versions prune --older-than 7d";

pub(super) const PURGE_HELP: &str = "\
Only admins and owners can purge. The current file stays, so delete or edit it
first. Offline devices erase their copies when they reconnect. The ledger keeps
the name, size and hash of each version.

A device holds purges for approval during a mass change, and beyond 10 files a
week. Without PATH, the command lists the purges and who has confirmed them.

Examples:
  syncctl purge config/secrets.env
  syncctl purge
  syncctl purge --approve";

#[derive(Debug, Subcommand)]
pub(crate) enum VersionsCommand {
    /// Remove old versions from this device
    #[command(after_help = "Without --all, the newest old version of each file stays.

Examples:
  syncctl versions prune --dry-run
  syncctl versions prune videos --all --older-than 7d")]
    Prune(PruneArgs),
}

#[derive(Debug, Args)]
pub(crate) struct PruneArgs {
    /// Only versions of this file or directory
    #[arg(value_hint = ValueHint::AnyPath)]
    pub(crate) path: Option<OsString>,
    /// Only versions replaced at least this long ago, such as 12h or 7d
    #[arg(long, value_name = "AGE", value_parser = age)]
    pub(crate) older_than: Option<Duration>,
    /// Also remove previous versions, the last copies of deleted files, and own saves
    #[arg(long)]
    pub(crate) all: bool,
    /// Only show how much would be removed
    #[arg(long)]
    pub(crate) dry_run: bool,
    /// Do not ask for confirmation
    #[arg(long)]
    pub(crate) yes: bool,
}

#[derive(Debug, Args)]
pub(crate) struct PurgeArgs {
    /// The file whose past versions to erase
    #[arg(value_hint = ValueHint::AnyPath)]
    pub(crate) path: Option<OsString>,
    /// Show who has confirmed earlier purges
    #[arg(long, group = "action")]
    pub(crate) status: bool,
    /// Carry out the purges that this device holds
    #[arg(long, group = "action")]
    pub(crate) approve: bool,
    /// Dismiss the purges that this device holds, and keep the versions
    #[arg(long, group = "action")]
    pub(crate) reject: bool,
    /// Only show what would be erased
    #[arg(long, group = "action", requires = "path")]
    pub(crate) dry_run: bool,
    /// Do not ask for confirmation
    #[arg(long)]
    pub(crate) yes: bool,
}

impl PurgeArgs {
    pub(crate) const fn only_lists(&self) -> bool {
        self.status || (self.path.is_none() && !self.approve && !self.reject)
    }
}
