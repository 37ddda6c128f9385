//! The arguments of `scrub`.

use std::ffi::OsString;

use clap::{Args, ValueHint};

pub(super) const HELP: &str = "\
Reads files from the disk and compares them with their hashes. A damaged file
is replaced with another device's copy, and kept as an old version. If it may
be an edit instead, both versions are kept as a conflict. Exits with 1 if damage
remains or a file cannot be checked.

The daemon also scrubs the folder every 30 days ([folder] scrub_interval).

Examples:
  syncctl scrub
  syncctl scrub photos/2024 taxes.ods
  syncctl scrub --accept vault.hc";

#[derive(Debug, Clone, Args)]
pub(crate) struct ScrubArgs {
    /// Files or directories to check; the whole folder by default
    #[arg(value_name = "PATH", value_hint = ValueHint::AnyPath, conflicts_with = "all")]
    pub(crate) paths: Vec<OsString>,
    /// Publish these unrepaired files as they are, as edits
    #[arg(long, requires = "paths")]
    pub(crate) accept: bool,
    #[command(flatten)]
    pub(crate) scope: super::AllFolders,
}
