//! The arguments of `restore` and `confirm-deletes`.

use std::ffi::OsString;
use std::path::PathBuf;
use std::time::SystemTime;

use clap::{Args, ValueHint};

use super::PATH;
use super::value::{self, past};

#[derive(Debug, Args)]
pub(crate) struct RestoreArgs {
    #[arg(help = PATH, value_hint = ValueHint::AnyPath)]
    pub(crate) path: OsString,
    /// Version ID or prefix, from `syncctl history`
    #[arg(long, value_name = "V", conflicts_with = "before")]
    pub(crate) version: Option<String>,
    /// Restore the state before this time
    #[arg(long, value_name = "TIME", value_parser = past)]
    pub(crate) before: Option<SystemTime>,
    /// Write to a new file instead of changing the folder
    #[arg(short, long, value_name = "FILE", value_parser = value::path())]
    pub(crate) output: Option<PathBuf>,
}

#[derive(Debug, Args)]
pub(crate) struct ConfirmDeletesArgs {
    /// Device that deleted or rewrote the files
    pub(crate) device: Option<String>,
    /// Restore the files instead
    #[arg(long)]
    pub(crate) restore: bool,
    /// List the files that would be restored, and change nothing
    #[arg(long, requires = "restore")]
    pub(crate) dry_run: bool,
    /// Restore only the files in this directory
    #[arg(long, value_name = "DIR", requires = "restore")]
    pub(crate) only: Option<OsString>,
}
