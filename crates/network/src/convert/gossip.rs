//! Broadcasts.

use std::sync::Arc;

use p2p_sync_core::engine::GossipMessage;
use p2p_sync_core::ids::{DeviceId, EventId};
use p2p_sync_core::ledger::MAX_HEADER;
use p2p_sync_core::merkle;
use p2p_sync_proto::peer::v1 as wire;

use super::{ConvertError, at_most, exact};

/// Writes a broadcast.
pub(crate) fn gossip_to_wire(message: GossipMessage) -> wire::GossipMessage {
    let GossipMessage::EventAnnounced {
        author,
        seq,
        id,
        header,
        signature,
    } = message;
    let announced = wire::EventAnnounced {
        author: author.as_bytes().to_vec(),
        seq,
        id: id.as_bytes().to_vec(),
        header: header.to_vec(),
        signature: signature.to_vec(),
    };
    wire::GossipMessage {
        kind: Some(wire::gossip_message::Kind::EventAnnounced(announced)),
    }
}

/// Reads a broadcast; its id is checked against its header.
pub(crate) fn gossip_from_wire(message: wire::GossipMessage) -> Result<GossipMessage, ConvertError> {
    let Some(wire::gossip_message::Kind::EventAnnounced(announced)) = message.kind else {
        return Err(ConvertError::UnknownKind {
            message: "gossip message",
        });
    };
    at_most("header", announced.header.len(), MAX_HEADER)?;
    let id = EventId::from_slice(&announced.id)?;
    if merkle::leaf_hash(&announced.header) != *id.as_bytes() {
        return Err(ConvertError::WrongEventId);
    }
    Ok(GossipMessage::EventAnnounced {
        author: DeviceId::from_slice(&announced.author)?,
        seq: announced.seq,
        id,
        header: Arc::from(announced.header),
        signature: exact("signature", &announced.signature)?,
    })
}
