//! The arguments of `lock` and `unlock`.

use std::ffi::OsString;
use std::time::Duration;

use clap::{Args, ValueHint};

use super::PATH;
use super::value::duration;

#[derive(Debug, Args)]
pub(crate) struct LockArgs {
    #[arg(help = PATH, value_hint = ValueHint::AnyPath)]
    pub(crate) path: OsString,
    /// Unlock automatically after this long
    #[arg(long = "for", value_name = "DURATION", value_parser = duration)]
    pub(crate) lasts: Option<Duration>,
    /// Note shown to other members
    #[arg(long, default_value = "", hide_default_value = true)]
    pub(crate) note: String,
    /// Wait this long if the path is locked or the voters are offline
    #[arg(long, value_name = "DURATION", value_parser = duration, default_value = "0")]
    pub(crate) wait: Duration,
}

#[derive(Debug, Args)]
pub(crate) struct UnlockArgs {
    #[arg(help = PATH, value_hint = ValueHint::AnyPath)]
    pub(crate) path: OsString,
    /// Break another device's lock
    #[arg(long, requires = "reason")]
    pub(crate) force: bool,
    /// Reason to record in the ledger
    #[arg(long, requires = "force")]
    pub(crate) reason: Option<String>,
    /// Make files writable that wait for a newer version
    #[arg(long, conflicts_with = "force")]
    pub(crate) outdated: bool,
}
