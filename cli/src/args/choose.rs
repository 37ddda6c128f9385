//! The arguments of `syncctl choose`.

use std::ffi::OsString;

use clap::{Subcommand, ValueHint};

use super::PATH;

#[derive(Debug, Subcommand)]
pub(crate) enum ChooseCommand {
    /// List directories, their sizes, and whether they sync here
    #[command(after_help = "Examples:
  syncctl choose list photos
  syncctl choose list --json | jq -r '.parts[] | select(.held == \"no\") | .path'")]
    List {
        #[arg(help = PATH, value_name = "PATH", value_hint = ValueHint::DirPath)]
        path: Option<OsString>,
    },
    /// Same as `syncctl exclude`
    #[command(after_help = super::help::EXCLUDE)]
    Without {
        #[arg(help = PATH, required = true, value_name = "DIRECTORY", value_hint = ValueHint::DirPath)]
        paths: Vec<OsString>,
    },
    /// Same as `syncctl include`
    #[command(after_help = "Examples:
  syncctl choose with photos/2019")]
    With {
        #[arg(help = PATH, required = true, value_name = "DIRECTORY", value_hint = ValueHint::DirPath)]
        paths: Vec<OsString>,
    },
}
