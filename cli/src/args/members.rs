//! The arguments of `syncctl member`, `invite`, `device` and `recovery`.

use std::ffi::OsString;
use std::time::Duration;

use clap::{Args, Subcommand, ValueEnum, ValueHint};

use super::value::duration;

#[derive(Debug, Subcommand)]
pub(crate) enum MemberCommand {
    /// List current and former members
    List,
    /// Change a member's role
    #[command(
        after_help = "Replaces the member's role and scopes. A demotion takes effect when the device
learns of it. With --now it takes effect immediately: changes this device has
not yet received are rejected, and go to the member's quarantine. The member
sends its new and edited files again where the new role allows them.

An owner can be demoted only by a more senior owner.

Examples:
  syncctl member role laptop editor
  syncctl member role laptop editor --scope docs --scope src/web
  syncctl member role laptop viewer --now"
    )]
    Role(RoleWanted),
    /// Record who uses a device
    #[command(
        after_help = "The name is a label and grants no permissions. `syncctl member remove` accepts
it to remove all of a person's devices. Owners can label any device; admins can
label their own and those of editors and viewers.

Examples:
  syncctl member person laptop Anna
  syncctl member person laptop --none"
    )]
    Person(PersonWanted),
    /// Remove devices from the group
    #[command(
        after_help = "Removed devices stop syncing but keep their local files. A person's name
selects all of their devices; write person:NAME if a device has the same name.

Changes that this device has not received are rejected. Without a cut, a member
that has them keeps those files until `syncctl quarantine accept` or `drop`.

To also revert a device's earlier changes, pass --cut-event the first EVENT to
revert, from `syncctl log --all`. If two machines shared one key
(DEVICE_FORKED), that reverts only one machine's changes. --cut takes the middle
number of a version ID in `syncctl history` instead. Members that the device
removed after the cut stay removed.

Examples:
  syncctl member remove laptop
  syncctl member remove laptop phone --reason \"sold\" --yes
  syncctl member remove person:Anna --all
  syncctl member remove 3f2a0b0c --cut 17 --with-admitted
  syncctl member remove laptop --cut-event 8f3a0b0c"
    )]
    Remove(RemovalWanted),
}

/// Arguments of `member role`.
#[derive(Debug, Args)]
pub(crate) struct RoleWanted {
    /// Device name or ID prefix
    pub(crate) device: String,
    /// New role
    pub(crate) role: RoleName,
    /// Allow writing only under this path (repeatable)
    #[arg(long = "scope", value_name = "PATH", value_hint = ValueHint::AnyPath)]
    pub(crate) scopes: Vec<OsString>,
    /// Demote immediately and reject changes not yet received
    #[arg(long)]
    pub(crate) now: bool,
}

/// Arguments of `member person`.
#[derive(Debug, Args)]
pub(crate) struct PersonWanted {
    /// Device name or ID prefix
    pub(crate) device: String,
    /// Person's name (at most 64 bytes)
    #[arg(value_name = "NAME", required_unless_present = "none")]
    pub(crate) person: Option<String>,
    /// Clear the name
    #[arg(long, conflicts_with = "person")]
    pub(crate) none: bool,
}

/// Arguments of `member remove`.
#[derive(Debug, Args)]
pub(crate) struct RemovalWanted {
    /// Devices or people to remove
    #[arg(required = true, value_name = "DEVICE|PERSON")]
    pub(crate) devices: Vec<String>,
    /// Revert the device's changes starting at this sequence number
    #[arg(long, value_name = "SEQ")]
    pub(crate) cut: Option<u64>,
    /// Revert the device's changes starting at this event
    #[arg(long, value_name = "EVENT", conflicts_with = "cut")]
    pub(crate) cut_event: Option<String>,
    /// Remove them from all folders
    #[arg(long, conflicts_with_all = ["cut", "cut_event"])]
    pub(crate) all: bool,
    /// Also remove members admitted only by these devices
    #[arg(long)]
    pub(crate) with_admitted: bool,
    /// Reason to record in the ledger
    #[arg(long, value_name = "TEXT", default_value = "", hide_default_value = true)]
    pub(crate) reason: String,
    /// Do not ask for confirmation
    #[arg(long)]
    pub(crate) yes: bool,
}

#[derive(Debug, Subcommand)]
pub(crate) enum InviteCommand {
    /// Create a ticket that lets another device join
    #[command(
        after_help = "Anyone with the ticket can join, so share it privately. Only the ticket is
written to standard output.

Without --role, an owner on a terminal is asked whose device it is. Your own
device becomes an admin.

Examples:
  syncctl invite create
  syncctl invite create --qr
  syncctl invite create --role viewer --expires 7d --uses 5
  syncctl invite create --scope docs
  syncctl invite create --person Anna
  syncctl invite create --address home.example.org:22010
  TICKET=$(syncctl invite create)"
    )]
    Create(InviteWanted),
    /// List invites
    #[command(after_help = "Example:
  syncctl invite list")]
    List,
    /// Revoke an invite
    #[command(after_help = "Devices that have already joined remain members.

Examples:
  syncctl invite revoke 3f2a0b0c
  syncctl invite revoke p2ps1… --yes")]
    Revoke {
        /// Key or key prefix from `syncctl invite list`, or the ticket
        #[arg(value_name = "KEY|TICKET")]
        invite: String,
        /// Do not ask for confirmation
        #[arg(long)]
        yes: bool,
    },
}

/// Arguments of `invite create`.
#[derive(Debug, Args)]
pub(crate) struct InviteWanted {
    /// Role of the new device (default: editor; viewer in a send-only folder)
    #[arg(long)]
    pub(crate) role: Option<InviteRole>,
    /// How long the ticket is valid (30m, 24h, 7d)
    #[arg(long, value_name = "DURATION", default_value = "24h", value_parser = duration)]
    pub(crate) expires: Duration,
    /// Number of devices that can use the ticket
    #[arg(long, value_name = "N", default_value_t = 1, value_parser = clap::value_parser!(u32).range(1..=1000))]
    pub(crate) uses: u32,
    /// Allow writing only under this path (repeatable)
    #[arg(long = "scope", value_name = "PATH", value_hint = ValueHint::AnyPath)]
    pub(crate) scopes: Vec<OsString>,
    /// Person who uses the new device
    #[arg(long, value_name = "NAME")]
    pub(crate) person: Option<String>,
    /// Add a public address of this device to the ticket (repeatable)
    #[arg(long = "address", value_name = "HOST[:PORT]")]
    pub(crate) addresses: Vec<String>,
    /// Print a short ticket
    #[arg(long)]
    pub(crate) short: bool,
    /// Print a short ticket and its QR code
    #[arg(long)]
    pub(crate) qr: bool,
}

#[derive(Debug, Subcommand)]
pub(crate) enum DeviceCommand {
    /// Show this device's ID and name
    #[command(after_help = "Examples:
  syncctl device id
  syncctl device id --json | jq -r .peer_id")]
    Id,
    /// Rename this device
    #[command(
        after_help = "The new name overrides the configured one and is shown on all devices.

Example:
  syncctl device rename anna-laptop"
    )]
    Rename {
        /// Device name (at most 256 bytes)
        name: String,
    },
}

#[derive(Debug, Subcommand)]
pub(crate) enum RecoveryCommand {
    /// Show the recovery phrase, and erase it once you have written it down
    #[command(
        after_help = "Run this in a terminal on the device that created the phrase. Anyone with the
phrase can make a member an owner, so store it safely.

Example:
  syncctl recovery show"
    )]
    Show,
    /// Create a new recovery phrase, if the first one is lost
    #[command(
        after_help = "Needs the owner role. The new phrase makes a member an owner, but cannot remove
this device or more senior owners. It replaces the previous one from this
command on this device. The group's first phrase stays valid.

Example:
  syncctl recovery new"
    )]
    New,
    /// Make this device an owner with the recovery phrase
    #[command(
        after_help = "Type the phrase or pass it on standard input. Use it on one device only, when
all owner devices are lost or one was stolen. Then remove the lost devices.

Example:
  syncctl recovery use"
    )]
    Use,
}

/// Roles that an invite or an approval can give.
#[derive(Debug, Clone, Copy, ValueEnum)]
pub(crate) enum InviteRole {
    /// Read-only
    Viewer,
    /// Can change files
    Editor,
    /// Can also manage editors and viewers
    Admin,
}

/// Roles that a member can be given.
#[derive(Debug, Clone, Copy, ValueEnum)]
pub(crate) enum RoleName {
    /// Read-only
    Viewer,
    /// Can change files
    Editor,
    /// Can also manage editors and viewers
    Admin,
    /// Full control
    Owner,
}

impl From<InviteRole> for RoleName {
    fn from(role: InviteRole) -> Self {
        match role {
            InviteRole::Viewer => Self::Viewer,
            InviteRole::Editor => Self::Editor,
            InviteRole::Admin => Self::Admin,
        }
    }
}
