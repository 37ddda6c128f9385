//! The arguments of `syncctl policy`.

use std::ffi::OsString;

use clap::{Subcommand, ValueEnum, ValueHint};

use super::PATH;

#[derive(Debug, Subcommand)]
pub(crate) enum PolicyCommand {
    /// List lock policies
    #[command(after_help = "Examples:
  syncctl policy list
  syncctl policy list --json | jq -r .policies[].path")]
    List,
    /// Set the lock policy of a file or directory
    #[command(
        after_help = "auto       locks are optional; devices lock files automatically while editing
required   files are read-only until locked with `syncctl lock PATH`
off        locks are optional and never taken automatically

Subdirectories inherit the policy unless they have their own. A change made
without a required lock stays on its device and is not synced. New files need
no lock. Only owners can set policies.

Examples:
  syncctl policy set drawings required
  syncctl policy set drawings/scratch auto
  syncctl policy set . off"
    )]
    Set {
        #[arg(help = PATH, value_hint = ValueHint::AnyPath)]
        path: OsString,
        /// Lock policy
        policy: PolicyName,
    },
}

/// Lock policies.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub(crate) enum PolicyName {
    Auto,
    Required,
    Off,
}
