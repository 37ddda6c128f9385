//! The arguments of `vault`.

use std::path::PathBuf;

use clap::{Args, Subcommand, ValueHint};

pub(super) const HELP: &str = "\
A vault is an encrypted backup of the folder and its history, in a directory or
an S3 bucket. Devices that use the same vault sync through it, even if they are
never online together. Restoring needs only the vault and the recovery phrase.

Examples:
  syncctl vault add /mnt/usb/backup
  syncctl wait --for vault && umount /mnt/usb
  syncctl vault recover /mnt/usb/backup --path ~/Documents";

/// Where a vault is.
#[derive(Debug, Args)]
pub(crate) struct VaultPlace {
    /// A directory outside all synced folders, or s3://BUCKET/PREFIX
    #[arg(value_parser = super::value::path(), value_hint = ValueHint::DirPath)]
    pub(crate) location: PathBuf,
    /// The bucket's server [default: $AWS_ENDPOINT_URL]
    #[arg(long, value_name = "URL")]
    pub(crate) endpoint: Option<String>,
    /// The bucket's region [default: $AWS_REGION, or from the endpoint]
    #[arg(long)]
    pub(crate) region: Option<String>,
}

#[derive(Debug, Args)]
pub(crate) struct RecoverArgs {
    #[command(flatten)]
    pub(crate) place: VaultPlace,
    /// A new or empty directory for the folder
    #[arg(long, value_name = "DIR", value_parser = super::value::path(), value_hint = ValueHint::DirPath)]
    pub(crate) path: PathBuf,
    /// Name of the folder on this device [default: from its path]
    #[arg(long)]
    pub(crate) name: Option<String>,
    /// The start of the group's id, as printed with the phrase
    #[arg(long, value_name = "ID")]
    pub(crate) group: Option<String>,
    /// Make this device the lock voter, because the voters are lost
    #[arg(long)]
    pub(crate) force_voters: bool,
    /// Do not ask for confirmation
    #[arg(long)]
    pub(crate) yes: bool,
}

#[derive(Debug, Subcommand)]
pub(crate) enum VaultCommand {
    /// Start backing up and syncing through a directory or a bucket
    #[command(
        after_help = "Write down the recovery phrase first: `syncctl recovery show`. Several folders
and devices can use the same location. A bucket's key is read from
AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or asked for.

Examples:
  syncctl vault add /mnt/usb/backup
  syncctl vault add s3://backup/sync --endpoint https://s3.example.com"
    )]
    Add(VaultPlace),
    /// Show the vault's state, the last complete backup and who uses it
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
        /// Give up an object that cannot be repaired, after listing the loss
        #[arg(long, value_name = "OBJECT", conflicts_with = "read_data")]
        forget: Option<String>,
        /// Do not ask for confirmation
        #[arg(long, requires = "forget")]
        yes: bool,
    },
    /// Free the space of expired versions
    #[command(
        after_help = "A vault keeps the current files, each version for 30 days after it was replaced,
and the folder at the end of each month for a year. A prune retires the rest,
and deletes what was retired a week ago. An admin's daemon prunes monthly.

Examples:
  syncctl vault prune --dry-run
  syncctl vault prune --keep all"
    )]
    Prune {
        /// Only show what would be freed
        #[arg(long)]
        dry_run: bool,
        /// Change what the vault keeps from now on, for all devices
        #[arg(long, value_name = "WHAT", value_parser = ["all", "default"], conflicts_with = "dry_run")]
        keep: Option<String>,
    },
    /// Stop using the vault, and keep its files
    Remove,
    /// Restore a folder from a vault, with this device as an owner
    #[command(
        after_help = "Reads the recovery phrase from standard input. Use a phrase on one device only,
and invite the others from there. To get only the files, without a daemon, use
`p2p_sync_daemon vault export`.

Example:
  syncctl vault recover /mnt/usb/backup --path ~/Documents"
    )]
    Recover(RecoverArgs),
}
