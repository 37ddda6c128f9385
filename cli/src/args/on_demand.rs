//! The arguments of `syncctl cat` and `syncctl mount`.

use std::ffi::OsString;
use std::time::SystemTime;

use clap::{Args, ValueHint};

use super::{PATH, value};

pub(super) const CAT_HELP: &str = "\
Prints the group's version, even if the file is not on this device. Only the
chunks that are needed are downloaded, and nothing is stored.

Examples:
  syncctl cat videos/talk.mkv | mpv -
  syncctl cat --at 2h notes.txt | diff - notes.txt";

pub(super) const MOUNT_HELP: &str = "\
DIR/current/ has all of the group's files, including excluded ones.
DIR/at/TIME/ has them as they were at a time such as 2026-12-01T09:00.
Contents are downloaded as they are read. Needs FUSE (the package fuse3).

Runs until you press Ctrl-C or run `fusermount3 -u DIR`.

Example:
  mkdir ~/all && syncctl mount ~/all";

#[derive(Debug, Args)]
pub(crate) struct CatArgs {
    #[arg(help = PATH, value_hint = ValueHint::FilePath)]
    pub(crate) path: OsString,
    /// Print the file as it was at this time, or this long ago
    #[arg(long, value_name = "TIME", value_parser = value::past)]
    pub(crate) at: Option<SystemTime>,
    /// Skip this many bytes
    #[arg(long, value_name = "BYTES", default_value_t = 0)]
    pub(crate) offset: u64,
    /// Print at most this many bytes
    #[arg(long, value_name = "BYTES")]
    pub(crate) length: Option<u64>,
}

#[derive(Debug, Args)]
pub(crate) struct LsArgs {
    /// A directory or file [default: the current directory]
    #[arg(value_hint = ValueHint::AnyPath)]
    pub(crate) path: Option<OsString>,
    /// List everything below the directory
    #[arg(short = 'R', long)]
    pub(crate) recursive: bool,
    /// List the deleted files that can be restored, newest first
    #[arg(long, conflicts_with = "recursive")]
    pub(crate) deleted: bool,
}
