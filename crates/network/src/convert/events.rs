//! Signed events, which several messages carry.

use std::sync::Arc;

use p2p_sync_core::ledger::{MAX_BODY, MAX_HEADER, SignedEvent};
use p2p_sync_proto::peer::v1 as wire;

use super::{ConvertError, MAX_EVENTS, at_most, exact};

pub(super) const MAX_EVENT_BYTES: usize = MAX_HEADER + MAX_BODY + 64;

pub(super) fn events_to_wire(events: &[SignedEvent]) -> Vec<wire::SignedEvent> {
    let to_wire = |event: &SignedEvent| wire::SignedEvent {
        header: event.header.to_vec(),
        signature: event.signature.to_vec(),
        body: event.body.to_vec(),
    };
    events.iter().map(to_wire).collect()
}

pub(super) fn events_from_wire(
    events: Vec<wire::SignedEvent>,
    max_bytes: usize,
) -> Result<Vec<SignedEvent>, ConvertError> {
    at_most("events", events.len(), MAX_EVENTS)?;
    let bytes = events
        .iter()
        .map(|event| event.header.len() + event.body.len() + 64);
    at_most("events", bytes.sum(), max_bytes)?;
    events.into_iter().map(event_from_wire).collect()
}

fn event_from_wire(event: wire::SignedEvent) -> Result<SignedEvent, ConvertError> {
    at_most("header", event.header.len(), MAX_HEADER)?;
    at_most("body", event.body.len(), MAX_BODY)?;
    Ok(SignedEvent {
        header: Arc::from(event.header),
        signature: exact("signature", &event.signature)?,
        body: Arc::from(event.body),
    })
}
