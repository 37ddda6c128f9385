//! The arguments of `syncctl ignore`.

use std::ffi::OsString;

use clap::{Args, Subcommand, ValueHint};

use super::PATH;

#[derive(Debug, Subcommand)]
pub(crate) enum IgnoreCommand {
    /// List the active patterns
    #[command(after_help = "Examples:
  syncctl ignore list
  syncctl ignore list --json | jq -r .patterns[].text")]
    List,
    /// Check whether paths are ignored, and by which pattern
    #[command(after_help = "Examples:
  syncctl ignore test build/main.o
  syncctl ignore test *.log")]
    Test {
        #[arg(help = PATH, required = true, value_name = "PATH", value_hint = ValueHint::AnyPath)]
        paths: Vec<OsString>,
    },
    /// Add patterns (.gitignore syntax)
    #[command(
        after_help = "Ignored files are not uploaded, downloaded or deleted. The group's patterns are
stored in .p2psyncignore in the folder root, and this device's patterns in
.p2p-sync/ignore. A path (./, ../, ~/ or a full one) becomes the pattern that
matches it.

Examples:
  syncctl ignore add ./Private/
  syncctl ignore add '*.tmp' /private/
  syncctl ignore add --group node_modules/"
    )]
    Add(Patterns),
    /// Remove patterns
    #[command(after_help = "Examples:
  syncctl ignore remove '*.tmp'
  syncctl ignore remove --group node_modules/")]
    Remove(Patterns),
    /// Keep files private that were scanned before they were ignored
    #[command(
        after_help = "Works only before the folder is first shared, and starts a new ledger. Files and
lock policies stay. The log, old versions, locks, invites and the recovery
phrase do not.

Example:
  syncctl ignore forget"
    )]
    Forget {
        /// Do not ask for confirmation
        #[arg(long)]
        yes: bool,
    },
    /// Take ignored files back from the other devices, and keep them here
    #[command(
        after_help = "Without paths, cancels the changes that were scanned before their rule but not
delivered, so that other devices stop waiting for them. With paths, the other
devices move those files to their old versions. Names stay in the log.

Examples:
  syncctl ignore withdraw
  syncctl ignore withdraw Private secrets.env"
    )]
    Withdraw {
        /// Files or directories to delete on the other devices
        paths: Vec<OsString>,
        /// Include files that you have deleted here, even if no other copy remains
        #[arg(long, requires = "paths")]
        missing: bool,
        /// Do not ask for confirmation
        #[arg(long)]
        yes: bool,
    },
    /// List the entries that stay unpublished because they may be private
    #[command(after_help = "Examples:
  syncctl ignore withheld")]
    Withheld,
    /// Publish withheld entries
    #[command(
        after_help = "An entry that a pattern has kept back stays on this device after it is renamed,
or after the pattern is removed by a program or on another device.

Examples:
  syncctl ignore release notes/todo.txt
  syncctl ignore release --all"
    )]
    Release {
        #[arg(help = PATH, required_unless_present = "all", value_name = "PATH", value_hint = ValueHint::AnyPath)]
        paths: Vec<OsString>,
        /// Publish everything that is withheld in the folder
        #[arg(long, conflicts_with = "paths")]
        all: bool,
    },
}

#[derive(Debug, Args)]
pub(crate) struct Patterns {
    /// Patterns; quote those that contain * or !
    #[arg(required = true, value_name = "PATTERN")]
    pub(crate) patterns: Vec<String>,
    /// Apply to all devices in the group
    #[arg(long)]
    pub(crate) group: bool,
}
