//! The arguments of `quarantine`.

use std::ffi::OsString;

use clap::{Subcommand, ValueHint};

use super::PATH;

#[derive(Debug, Subcommand)]
pub(crate) enum QuarantineCommand {
    /// List quarantined files
    #[command(
        after_help = "STORED shows whether this device has the contents; if not, another device may.
They expire like old versions: after 30 days, or as set by [versions] keep.

Examples:
  syncctl quarantine list
  syncctl quarantine list --json | jq -r '.items[].path'"
    )]
    List,
    /// Accept a quarantined file as this device's own change
    #[command(
        after_help = "The newest quarantined version, or --version, replaces the file at PATH, which
is kept as an old version. This device needs write access to PATH. To inspect a
version first, run `syncctl restore PATH --version V -o FILE`.

Files of a removed device that are held in the folder are published as they are.
A directory stands for all held files in it.

Examples:
  syncctl quarantine accept .
  syncctl quarantine accept docs/plan.odt
  syncctl quarantine accept docs/plan.odt --version 3f2a0b0c-17-0"
    )]
    Accept {
        #[arg(help = PATH, value_hint = ValueHint::AnyPath)]
        path: OsString,
        /// Version ID or prefix, from `syncctl quarantine list`
        #[arg(long, value_name = "V")]
        version: Option<String>,
    },
    /// Delete a quarantined file from this device
    #[command(
        after_help = "Drops all quarantined versions of PATH unless --version is given. The ledger
still records the change, and other devices keep their copies until they are
dropped there or expire.

Files of a removed device that are held in the folder are replaced with the
group's versions, and stay in quarantine until they are dropped again. A
directory stands for all held files in it.

Examples:
  syncctl quarantine drop docs/plan.odt
  syncctl quarantine drop docs/plan.odt --version 3f2a0b0c-17-0 --yes"
    )]
    Drop {
        #[arg(help = PATH, value_hint = ValueHint::AnyPath)]
        path: OsString,
        /// Version ID or prefix, from `syncctl quarantine list`
        #[arg(long, value_name = "V")]
        version: Option<String>,
        /// Do not ask for confirmation
        #[arg(long)]
        yes: bool,
    },
}
