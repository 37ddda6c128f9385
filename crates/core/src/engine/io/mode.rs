//! Folder modes: the directions in which this device syncs (docs/internals/modes.md).
//!
//! A mode is a local setting. It is neither stored nor sent, and it only ever withholds an action: a receive-only device treats
//! every path as one that it may not write, and a send-only device leaves its needs unmet. So the stored state is valid under
//! every mode, and the mode can change between runs.

use std::fmt;
use std::str::FromStr;

use super::error::CommandError;
use crate::engine::io::NextStep;

/// The reason in [`Cause::Parked`](crate::engine::Cause::Parked) for a path at which a send-only folder differs from the group.
pub const SEND_ONLY_DIFFERS: &str = "differs from the group's version (this folder is send-only)";
/// The reason in [`Cause::Parked`](crate::engine::Cause::Parked) for a file that exists only in a receive-only folder.
pub const RECEIVE_ONLY_LOCAL: &str = "not synced (this folder is receive-only)";

/// The directions in which a device syncs a folder.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum FolderMode {
    /// Publishes local changes and installs those of other devices.
    #[default]
    SendReceive,
    /// Publishes local changes and installs none; see [`FolderCommand::Override`](super::FolderCommand::Override).
    SendOnly,
    /// Installs the changes of other devices and publishes none. Local edits are reverted, and kept as old versions.
    ReceiveOnly,
}

/// The text is not the name of a [`FolderMode`].
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("Unknown folder mode {0:?}; use send-receive, send-only or receive-only")]
pub struct ParseModeError(String);

impl FolderMode {
    /// Returns the name that the configuration and the command line use.
    #[must_use]
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::SendReceive => "send-receive",
            Self::SendOnly => "send-only",
            Self::ReceiveOnly => "receive-only",
        }
    }

    /// Checks that a command may change the group's files, or lock them.
    ///
    /// # Errors
    /// [`CommandError::Invalid`] for a receive-only folder.
    pub const fn check_sends(self) -> Result<(), CommandError> {
        match self {
            Self::ReceiveOnly => Err(CommandError::Invalid(
                "This folder is receive-only; use another device, or change the mode to send-receive",
            )),
            Self::SendReceive | Self::SendOnly => Ok(()),
        }
    }

    /// Checks that a command may bring the group's files into the folder.
    pub(in crate::engine) const fn check_receives(self) -> Result<(), CommandError> {
        match self {
            Self::SendOnly => Err(CommandError::Blocked(
                "This folder is send-only. To get files back from the group, change the mode to \
                 send-receive",
                NextStep::Override,
            )),
            Self::SendReceive | Self::ReceiveOnly => Ok(()),
        }
    }

    pub(in crate::engine) const fn sends(self) -> bool {
        !matches!(self, Self::ReceiveOnly)
    }

    pub(in crate::engine) const fn receives(self) -> bool {
        !matches!(self, Self::SendOnly)
    }
}

impl fmt::Display for FolderMode {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(self.as_str())
    }
}

impl FromStr for FolderMode {
    type Err = ParseModeError;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        [Self::SendReceive, Self::SendOnly, Self::ReceiveOnly]
            .into_iter()
            .find(|mode| mode.as_str() == text)
            .ok_or_else(|| ParseModeError(text.to_owned()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn modes_are_parsed_from_their_names() {
        for name in ["send-receive", "send-only", "receive-only"] {
            assert_eq!(name.parse::<FolderMode>().unwrap().to_string(), name);
        }
        assert_eq!(
            "sendonly".parse::<FolderMode>().unwrap_err().to_string(),
            "Unknown folder mode \"sendonly\"; use send-receive, send-only or receive-only"
        );
    }
}
