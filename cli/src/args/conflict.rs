//! The arguments of `conflict`.

use std::ffi::OsString;

use clap::{Args, Subcommand, ValueHint};

use super::PATH;

#[derive(Debug, Subcommand)]
pub(crate) enum ConflictCommand {
    /// List the files that several devices changed at the same time
    #[command(after_help = "Examples:
  syncctl conflict list
  syncctl conflict list --json | jq -r '.conflicts[].path'")]
    List,
    /// Show the versions of one file, and in which lines they differ
    #[command(
        after_help = "PATH is the file or one of its conflict copies. Of texts each version is compared with the one that both came from, if
that is still at hand here or on a connected device; else they are compared with each other.

Examples:
  syncctl conflict show docs/plan.txt
  syncctl conflict show docs/plan.txt --json | jq -r '.differences[].diff'"
    )]
    Show {
        #[arg(help = PATH, value_hint = ValueHint::AnyPath)]
        path: OsString,
    },
    /// Choose which version remains
    #[command(
        after_help = "Without an option the file stays as it is, and its conflict copies go. If PATH is one of the copies, or --version names
one, that becomes the file. What goes is kept as an old version: syncctl history, restore.

Examples:
  syncctl conflict keep docs/plan.txt
  syncctl conflict keep docs/plan.txt --version laptop
  syncctl conflict keep docs/plan.txt --both    (the copy becomes docs/plan (laptop).txt)"
    )]
    Keep(KeepArgs),
    /// Put the changes of all versions together
    #[command(
        after_help = "If the daemon's configuration names a program for such files ([folder] merge_with), that puts them together, as the daemon's
user. Texts are put together by lines: if no two devices changed the same ones, the result becomes the file and the conflict
copies go. Else nothing is changed, and the exit code is 1. With --mark the file then has both changes with marks around them,
and the copies stay until you have edited it: syncctl conflict keep PATH.

PROGRAM is started here, without a shell. meld, kdiff3 and vimdiff get what they need; any other gets four files: the version that
both came from, the file, the copy, and the one to write the result to. It must end with code 0.

Examples:
  syncctl conflict merge docs/plan.txt
  syncctl conflict merge docs/plan.txt --mark
  syncctl conflict merge docs/plan.txt --with meld"
    )]
    Merge(MergeArgs),
    /// Undo a merge
    #[command(
        after_help = "The file gets its contents from before the merge, and each other merged version becomes a separate file, such as
docs/plan (laptop).txt. They are not merged again. If the file has changed since the merge, it is left as it is, and all merged
versions become separate files.

Examples:
  syncctl conflict unmerge docs/plan.txt
  syncctl conflict unmerge --version 3f2a0b0c-17-0"
    )]
    Unmerge {
        #[arg(help = PATH, value_hint = ValueHint::AnyPath, required_unless_present = "version")]
        path: Option<OsString>,
        /// The merge, as shown by status, log and history; by default the file's last one
        #[arg(long, value_name = "ID")]
        version: Option<String>,
    },
}

/// What is to remain of a conflict.
#[derive(Debug, Args)]
pub(crate) struct KeepArgs {
    #[arg(help = PATH, value_hint = ValueHint::AnyPath)]
    pub(crate) path: OsString,
    /// The version that becomes the file: by its device, or the name of its copy
    #[arg(long, value_name = "DEVICE|COPY")]
    pub(crate) version: Option<OsString>,
    /// Leave the file as it is, and make the copy an ordinary file beside it
    #[arg(long)]
    pub(crate) both: bool,
}

/// How versions are put together.
#[derive(Debug, Args)]
pub(crate) struct MergeArgs {
    #[arg(help = PATH, value_hint = ValueHint::AnyPath)]
    pub(crate) path: OsString,
    /// Write both changes with marks around them where they touch
    #[arg(long, conflicts_with = "program")]
    pub(crate) mark: bool,
    /// Have this program put them together
    #[arg(long = "with", value_name = "PROGRAM", value_hint = ValueHint::CommandName)]
    pub(crate) program: Option<OsString>,
}
