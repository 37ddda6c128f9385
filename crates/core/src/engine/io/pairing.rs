//! Commands for pairing by name, and their results. `membership::pairing` describes the protocol.

use std::fmt;

use super::CommandId;
use super::message::Here;
use crate::access::Role;
use crate::ids::DeviceId;
use crate::ledger::Person;

/// Six digits that two devices display; equal only if no attacker is between them.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct PairCode(pub(in crate::engine) u32);

impl PairCode {
    /// Parses six digits; ignores spaces and hyphens.
    #[must_use]
    pub fn parse(text: &str) -> Option<Self> {
        let digits: String = text.chars().filter(|c| !matches!(c, ' ' | '-')).collect();
        let is_code = digits.len() == 6 && digits.bytes().all(|byte| byte.is_ascii_digit());
        digits.parse().ok().filter(|_| is_code).map(Self)
    }
}

impl fmt::Display for PairCode {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:06}", self.0)
    }
}

/// A user's command for pairing by name.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum PairCommand {
    /// List the devices of the local network that can be asked; answered by [`PairReply::Found`].
    List,
    /// Ask to join the group of this name, or that of the device with this name or id. Answered by [`PairReply::Code`],
    /// and later by [`Joined`](crate::engine::Reply::Joined) or an error.
    Join {
        /// As the user typed it.
        name: String,
    },
    /// Cancel a [`PairCommand::Join`], which is answered with [`PairError::GivenUp`].
    Cancel {
        /// Which command.
        join: CommandId,
    },
    /// Admit a device that asked to join; answered by [`PairReply::Approved`].
    Approve {
        /// Its id in hexadecimal, or a prefix of it.
        device: String,
        /// The six digits that it displays.
        code: String,
        /// The role it gets; never owner.
        role: Role,
        /// The person whose device it is, if given.
        person: Option<Person>,
    },
    /// Turn a device down that asked to join.
    Refuse {
        /// Its id in hexadecimal, or a prefix of it.
        device: String,
    },
}

/// The answer to a [`PairCommand`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum PairReply {
    /// Devices of the local network.
    Found(Vec<LanDevice>),
    /// The other device accepted the request for approval; the join continues.
    Code {
        /// The device that was asked.
        asked: LanDevice,
        /// The digits to type there.
        code: PairCode,
    },
    /// A device was admitted.
    Approved {
        /// The device that was admitted.
        device: DeviceId,
        /// Its name.
        name: String,
        /// Its role.
        role: Role,
    },
}

/// A device of the local network that sent its names.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LanDevice {
    /// The device.
    pub device: DeviceId,
    /// The names and the group that it sent.
    pub here: Here,
}

impl fmt::Display for LanDevice {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Here {
            group_name,
            device_name,
            ..
        } = &self.here;
        let id = self.device.short().label();
        write!(f, "{device_name} ({id}) in the group {group_name}")
    }
}

/// A device's request to join.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct JoinRequest {
    /// The device that asks to join.
    pub device: DeviceId,
    /// The name that it sent.
    pub name: String,
    /// The digits that it must display.
    pub code: PairCode,
}

/// Why pairing by name failed.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum PairError {
    /// No device or group has this name.
    #[error("No device or group named {name} found on the local network{}", listed(found))]
    NoSuchName {
        /// As it was asked for.
        name: String,
        /// The devices that were found.
        found: Vec<LanDevice>,
    },
    /// The name matches devices of several groups.
    #[error("Several groups on the local network match {name}{}", listed(found))]
    Ambiguous {
        /// As it was asked for.
        name: String,
        /// The devices that match.
        found: Vec<LanDevice>,
    },
    /// The other device may not admit others, or has pairing by name disabled.
    #[error("The other device is not allowed to add members; ask an admin or owner")]
    MayNotAdmit,
    /// The other device has too many open requests.
    #[error("The other device has too many pending join requests")]
    Busy,
    /// The other device no longer has the request.
    #[error(
        "The join request failed: it was rejected or expired, the code was wrong, or the other device \
         restarted"
    )]
    TurnedDown,
    /// The events in the response do not prove this device's membership.
    #[error("The other device sent no valid proof of membership")]
    BadAnswer,
    /// The request was not approved in time.
    #[error("The join request was not approved in time")]
    TimeIsUp,
    /// The user cancelled the join.
    #[error("The join was cancelled")]
    GivenUp,
    /// There is no open request from such a device.
    #[error("No join request from that device")]
    NoSuchRequest,
    /// The prefix of the id matches several devices.
    #[error("This id prefix matches several join requests; type more digits")]
    NotUnique,
    /// The digits do not match.
    #[error("The code does not match the one shown on the joining device; {}", tries(*left))]
    WrongCode {
        /// The number of attempts left; 0: the request is dropped.
        left: u32,
    },
}

fn listed(found: &[LanDevice]) -> String {
    let list: Vec<String> = found.iter().map(ToString::to_string).collect();
    if list.is_empty() {
        "; no other devices were found either".to_owned()
    } else {
        format!("; found: {}", list.join(", "))
    }
}

fn tries(left: u32) -> String {
    match left {
        0 => "the request was cancelled, so ask again on that device".to_owned(),
        1 => "1 attempt left".to_owned(),
        left => format!("{left} attempts left"),
    }
}
