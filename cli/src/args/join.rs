//! The arguments of `join` and `approve`.

use std::ffi::OsString;
use std::path::PathBuf;

use clap::{Args, ValueHint};

use super::{InviteRole, NewFolder, value};

#[derive(Debug, Args)]
pub(crate) struct JoinArgs {
    /// Ticket from `syncctl invite create` (whitespace is ignored), or lan:NAME
    #[arg(value_name = "TICKET|lan:NAME", required_unless_present_any = ["keep_both", "prefer_group", "dry_run"])]
    pub(crate) ticket: Vec<OsString>,
    /// Sync the group to this directory, as a further folder
    #[arg(long = "path", value_name = "DIR", value_parser = value::path(), value_hint = ValueHint::DirPath)]
    #[arg(requires = "ticket", conflicts_with_all = ["dry_run", "folder", "sync_dir"])]
    pub(crate) directory: Option<PathBuf>,
    #[command(flatten)]
    pub(crate) new: NewFolder,
    /// Keep differing local files as conflict copies
    #[arg(long, conflicts_with = "prefer_group")]
    pub(crate) keep_both: bool,
    /// Replace differing local files with the group's
    #[arg(long)]
    pub(crate) prefer_group: bool,
    /// Download nothing until directories are included
    #[arg(long, requires = "ticket", conflicts_with = "dry_run")]
    pub(crate) exclude_all: bool,
    /// Describe the ticket without joining; without a ticket, count differing files
    #[arg(long)]
    pub(crate) dry_run: bool,
}

#[derive(Debug, Args)]
pub(crate) struct ApproveArgs {
    /// Name, ID or ID prefix of the joining device
    #[arg(requires = "answer")]
    pub(crate) device: Option<String>,
    /// Six-digit code shown on that device
    #[arg(group = "answer")]
    pub(crate) code: Option<String>,
    /// Reject the request
    #[arg(long, group = "answer", requires = "device")]
    pub(crate) refuse: bool,
    /// Role of the new device (default: editor; viewer in a send-only folder)
    #[arg(long)]
    pub(crate) role: Option<InviteRole>,
    /// Person who uses the device
    #[arg(long, value_name = "NAME")]
    pub(crate) person: Option<String>,
}
