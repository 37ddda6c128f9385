//! The arguments of `conflict`.

use std::ffi::OsString;

use clap::{Args, Subcommand, ValueHint};

use super::PATH;

#[derive(Debug, Subcommand)]
pub(crate) enum ConflictCommand {
    /// List files with conflicts
    #[command(after_help = "Examples:
  syncctl conflict list
  syncctl conflict list --json | jq -r '.conflicts[].path'")]
    List,
    /// Show the conflicting versions and their differences
    #[command(
        after_help = "PATH is the file or one of its conflict copies. Text files are compared with
their common ancestor if a connected device has it, otherwise with each other.

Examples:
  syncctl conflict show docs/plan.txt
  syncctl conflict show docs/plan.txt --json | jq -r '.differences[].diff'"
    )]
    Show {
        #[arg(help = PATH, value_hint = ValueHint::AnyPath)]
        path: OsString,
    },
    /// Resolve a conflict by choosing a version
    #[command(
        after_help = "By default, keeps the file and removes its conflict copies. If PATH or
--version names a copy, that copy replaces the file. Discarded versions remain
available through `syncctl history` and `syncctl restore`.

Examples:
  syncctl conflict keep docs/plan.txt
  syncctl conflict keep docs/plan.txt --version laptop
  syncctl conflict keep docs/plan.txt --both   # adds 'docs/plan (laptop).txt'"
    )]
    Keep(KeepArgs),
    /// Resolve a conflict by merging the versions
    #[command(
        after_help = "If [folder] merge_with configures a merge tool for the file, the daemon runs it
as its own user. Otherwise text files are merged line by line and the conflict
copies are removed. If changes overlap, nothing is changed and the exit code is
1. With --mark, the file gets conflict markers instead; edit it, then run
`syncctl conflict keep PATH`.

--with runs PROGRAM without a shell. meld, kdiff3 and vimdiff get their usual
arguments. Other programs get four paths (ancestor, file, conflict copy,
output) and must exit with code 0.

Examples:
  syncctl conflict merge docs/plan.txt
  syncctl conflict merge docs/plan.txt --mark
  syncctl conflict merge docs/plan.txt --with meld"
    )]
    Merge(MergeArgs),
    /// Undo a merge
    #[command(
        after_help = "Restores the file to its contents before the merge and saves each other version
as a separate file, which is not merged again. If the file has changed since
the merge, it is kept and all merged versions become separate files.

Examples:
  syncctl conflict unmerge docs/plan.txt
  syncctl conflict unmerge --version 3f2a0b0c-17-0"
    )]
    Unmerge {
        #[arg(help = PATH, value_hint = ValueHint::AnyPath, required_unless_present = "version")]
        path: Option<OsString>,
        /// Merge ID from status, log or history (default: the file's latest merge)
        #[arg(long, value_name = "ID")]
        version: Option<String>,
    },
}

/// Arguments of `conflict keep`.
#[derive(Debug, Args)]
pub(crate) struct KeepArgs {
    #[arg(help = PATH, value_hint = ValueHint::AnyPath)]
    pub(crate) path: OsString,
    /// Version to keep, by device or conflict copy name
    #[arg(long, value_name = "DEVICE|COPY")]
    pub(crate) version: Option<OsString>,
    /// Keep both: rename the conflict copy to a regular file
    #[arg(long)]
    pub(crate) both: bool,
}

/// Arguments of `conflict merge`.
#[derive(Debug, Args)]
pub(crate) struct MergeArgs {
    #[arg(help = PATH, value_hint = ValueHint::AnyPath)]
    pub(crate) path: OsString,
    /// Write conflict markers where changes overlap
    #[arg(long, conflicts_with = "program")]
    pub(crate) mark: bool,
    /// Use an external merge tool
    #[arg(long = "with", value_name = "PROGRAM", value_hint = ValueHint::CommandName)]
    pub(crate) program: Option<OsString>,
}
