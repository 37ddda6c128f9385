//! The arguments of `vault`.

use std::path::PathBuf;

use clap::{Subcommand, ValueHint};

pub(super) const HELP: &str = "\
A vault is an encrypted backup of the folder and its history, in a directory on
a USB disk, a NAS share or a mounted cloud drive. Changes are uploaded in the
background. Restoring needs only the vault and the recovery phrase:
  p2p_sync_daemon vault export LOCATION DIR

Examples:
  syncctl vault add /mnt/usb/backup
  syncctl wait --for vault && umount /mnt/usb
  syncctl vault status --json | jq -r .vault.complete_at";

#[derive(Debug, Subcommand)]
pub(crate) enum VaultCommand {
    /// Start backing up the folder to a directory
    #[command(
        after_help = "Write down the recovery phrase first: `syncctl recovery show`. Several folders
and devices can use the same directory.

Example:
  syncctl vault add /mnt/usb/backup"
    )]
    Add {
        /// A directory outside all synced folders, created if its parent exists
        #[arg(value_name = "DIR", value_parser = super::value::path(), value_hint = ValueHint::DirPath)]
        directory: PathBuf,
    },
    /// Show the vault's state and the last complete backup
    Status,
    /// Verify the vault and replace damaged objects
    #[command(
        after_help = "Exits with 1 if anything was damaged, even if it was replaced, or if the backup
is incomplete.

Example:
  syncctl vault check --read-data"
    )]
    Check {
        /// Also read all file contents, instead of checking only their sizes
        #[arg(long)]
        read_data: bool,
    },
    /// Stop backing up, and keep the vault's files
    Remove,
}
