//! The arguments of `syncctl choose`.

use std::ffi::OsString;

use clap::{Subcommand, ValueHint};

use super::PATH;

#[derive(Debug, Subcommand)]
pub(crate) enum ChooseCommand {
    /// Show the directories of the group's folder, how large each is, and whether it is held here
    #[command(after_help = "Examples:
  syncctl choose list photos
  syncctl choose list --json | jq -r '.parts[] | select(.held == \"no\") | .path'")]
    List {
        #[arg(help = PATH, value_name = "PATH", value_hint = ValueHint::DirPath)]
        path: Option<OsString>,
    },
    /// Hold directories here no longer; they are deleted nowhere
    #[command(
        after_help = "Their files are removed from this device only if another connected device has each of them as it is here. Otherwise nothing is
removed, and the answer says what is in the way. Files that only lie here stay. What others put there later does not come here.
Files that you put there later are synced as usual, and so is their deletion; run this command again to free their space.

Examples:
  syncctl choose without photos/2019 videos"
    )]
    Without {
        #[arg(help = PATH, required = true, value_name = "DIRECTORY", value_hint = ValueHint::DirPath)]
        paths: Vec<OsString>,
    },
    /// Have directories come back
    #[command(after_help = "Examples:
  syncctl choose with photos/2019")]
    With {
        #[arg(help = PATH, required = true, value_name = "DIRECTORY", value_hint = ValueHint::DirPath)]
        paths: Vec<OsString>,
    },
}
