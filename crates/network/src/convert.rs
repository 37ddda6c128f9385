//! Converts between wire messages and engine types. Malformed messages are rejected: a missing or unknown
//! kind, an id of the wrong length, an oversized field or an unsorted list.

mod events;
#[cfg(any(test, fuzzing))]
pub(super) mod fuzzing;
mod gossip;
mod holders;
mod join;
mod ledger;
mod locks;
mod pairing;
mod parts;
mod refusal;
#[cfg(test)]
mod tests;

use p2p_sync_core::ids::IdError;
use p2p_sync_core::rel_path::RelPathError;

pub(super) use self::gossip::{gossip_from_wire, gossip_to_wire};
pub(super) use self::join::{
    join_request_from_wire, join_request_to_wire, join_response_from_wire, join_response_to_wire,
    lan_from_wire, lan_to_wire,
};
pub(super) use self::ledger::{
    ledger_request_from_wire, ledger_request_to_wire, ledger_response_from_wire, ledger_response_to_wire,
};
pub(super) use self::parts::decode;

/// Bytes a device's name may have; for people, so more would only be abuse.
const MAX_NAME_BYTES: usize = 256;
/// Logs one message may name: far more than any group has devices, and below what fits a frame.
const MAX_LOGS: usize = 16_384;
/// Events one message may carry: a page of the smallest events. A header alone has over 100 bytes.
const MAX_EVENTS: usize = 16_384;

/// The error of a refused message.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum ConvertError {
    /// The kind is missing or one this daemon does not know.
    #[error("Unknown type of {message}")]
    UnknownKind {
        /// The message.
        message: &'static str,
    },
    /// A field does not have its exact length.
    #[error("{field} has the wrong length: {actual} bytes")]
    Length {
        /// The field.
        field: &'static str,
        /// Its bytes.
        actual: usize,
    },
    /// A name is malformed.
    #[error("An id is malformed")]
    Id(#[from] IdError),
    /// A device or group name has a control character.
    #[error("A name contains a control character")]
    ControlCharacter,
    /// A path is malformed.
    #[error("A path is malformed")]
    Path(#[from] RelPathError),
    /// A field or list is larger than allowed.
    #[error("{field} is too large: {actual}, at most {max}")]
    TooLarge {
        /// The field.
        field: &'static str,
        /// Its size.
        actual: usize,
        /// Its bound.
        max: usize,
    },
    /// A list that must be strictly ascending is not.
    #[error("{field} is not sorted")]
    Unsorted {
        /// The list.
        field: &'static str,
    },
    /// The id of an announced event is not the hash of its header.
    #[error("The peer announced an event under the wrong id")]
    WrongEventId,
    /// The bytes are not protobuf, or not of this message.
    #[error("The message is malformed")]
    Malformed(#[from] prost::DecodeError),
    /// This message does not travel on this protocol.
    #[error("This {message} does not belong to this protocol")]
    WrongProtocol {
        /// The message.
        message: &'static str,
    },
}

pub(super) fn at_most(field: &'static str, actual: usize, max: usize) -> Result<(), ConvertError> {
    if actual > max {
        return Err(ConvertError::TooLarge { field, actual, max });
    }
    Ok(())
}

pub(super) fn exact<const N: usize>(field: &'static str, bytes: &[u8]) -> Result<[u8; N], ConvertError> {
    bytes.try_into().map_err(|_| ConvertError::Length {
        field,
        actual: bytes.len(),
    })
}

fn bounded_name(name: String) -> Result<String, ConvertError> {
    at_most("name", name.len(), MAX_NAME_BYTES)?;
    if name.chars().any(char::is_control) {
        return Err(ConvertError::ControlCharacter);
    }
    Ok(name)
}
