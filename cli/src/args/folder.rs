//! The arguments of `syncctl folder`.

use std::path::PathBuf;

use clap::{Args, Subcommand, ValueEnum, ValueHint};

use super::{InviteRole, value};

pub(super) const HELP: &str =
    "Each folder has its own members, roles, locks and history. Other commands act on
the folder that --folder, a path argument or the working directory selects.

Examples:
  syncctl folder add ~/Work
  syncctl --folder work invite create
  syncctl join TICKET --path ~/Work
  syncctl folder share work nas";

#[derive(Debug, Subcommand)]
pub(crate) enum FolderCommand {
    /// List the synced folders, and offers from other devices
    List,
    /// Start syncing a directory
    #[command(
        after_help = "The directory is created if it is missing. One that was synced before resumes.

A new folder gets its own recovery phrase. With --reuse-phrase, type one that
you already have, or pass it on standard input.

Examples:
  syncctl folder add ~/Work
  syncctl folder add ~/Notes --reuse-phrase
  syncctl folder add ~/Pictures --name photos --mode send-only"
    )]
    Add {
        /// Directory to sync
        #[arg(value_name = "PATH", value_parser = value::path(), value_hint = ValueHint::DirPath)]
        directory: PathBuf,
        #[command(flatten)]
        new: NewFolder,
        /// Use an existing recovery phrase for this folder
        #[arg(long)]
        reuse_phrase: bool,
    },
    /// Stop syncing a folder on this device and keep its files
    #[command(
        after_help = "This device stays a member, and adding the folder again resumes syncing. To end
the membership, first run `syncctl --folder NAME leave`.

If only this device can restore some deleted files, they are listed first, and
on a terminal you are asked to confirm.

Files that you delete meanwhile are not deleted on other devices: `folder add`
asks about them, and `join` downloads them again.

Example:
  syncctl folder remove work"
    )]
    Remove {
        /// Name of the folder
        name: String,
        /// Do not ask for confirmation
        #[arg(long)]
        yes: bool,
    },
    /// Close a folder, so that its disk can be unmounted
    #[command(
        after_help = "The last changes are sent first, for up to 30 seconds. Sync resumes when the
disk is mounted again, or with `syncctl --folder NAME resume`.

Example:
  syncctl folder eject photos && umount /media/disk"
    )]
    Eject {
        /// Name of the folder
        name: String,
    },
    /// Move a folder, or follow one that was moved
    #[command(after_help = "Example:
  syncctl folder move sync ~/Documents")]
    Move {
        /// Name of the folder
        name: String,
        /// New path
        #[arg(value_name = "PATH", value_parser = value::path(), value_hint = ValueHint::DirPath)]
        directory: PathBuf,
    },
    /// Offer a folder to a member of another folder, without a ticket
    #[command(after_help = "The device must be online. It has a week to accept the offer.

Example:
  syncctl folder share work nas --role viewer")]
    Share {
        /// Name of the folder
        name: String,
        /// Device name or ID prefix
        device: String,
        /// Role of the device [default: editor; viewer for a send-only folder]
        #[arg(long)]
        role: Option<InviteRole>,
    },
    /// Accept a folder that another device has offered
    #[command(after_help = "Example:
  syncctl folder accept work --path ~/Work")]
    Accept {
        /// Name of the offer, from `syncctl folder list`
        offer: String,
        /// Directory to sync it to
        #[arg(long = "path", value_name = "DIR", value_parser = value::path(), value_hint = ValueHint::DirPath)]
        directory: PathBuf,
        #[command(flatten)]
        new: NewFolder,
        /// Download nothing until directories are included
        #[arg(long)]
        exclude_all: bool,
    },
    /// Decline an offer
    Decline {
        /// Name of the offer
        offer: String,
    },
}

/// Options of a folder that is being added.
#[derive(Debug, Args)]
pub(crate) struct NewFolder {
    /// Name of the folder on this device [default: from its path]
    #[arg(long, requires = "directory")]
    pub(crate) name: Option<String>,
    /// Sync direction [default: as before, or send-receive]
    #[arg(long, requires = "directory")]
    pub(crate) mode: Option<Mode>,
}

#[derive(Debug, Clone, Copy, ValueEnum)]
pub(crate) enum Mode {
    SendReceive,
    SendOnly,
    ReceiveOnly,
}

#[derive(Debug, Clone, Copy, Default, clap::Args)]
pub(crate) struct AllFolders {
    /// Act on all folders; the default outside any folder
    #[arg(long)]
    pub(crate) all: bool,
    /// Whether `--timeout` is for all folders together.
    #[arg(skip)]
    pub(crate) has_deadline: bool,
}
