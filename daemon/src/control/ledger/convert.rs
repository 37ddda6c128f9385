//! Converts ledger events to messages.

use p2p_sync_core::ledger::{EventKind, Header};
use p2p_sync_folder::error_chain;
use p2p_sync_proto::v1;

use super::items::Shown;
use crate::control::{convert, history};
use crate::sync::api::StatusSnapshot;
use crate::sync::api::ledger::{FollowPart, JudgedEvent, VerifyStep};

/// Returns an event as a message; `names` are the devices' names.
pub(super) fn event(judged: &JudgedEvent, shown: &Shown, names: &StatusSnapshot) -> v1::Event {
    let JudgedEvent { event, read, verdict } = judged;
    let header = &read.header;
    let (device, role) = history::author(header.author.short(), names);
    let id = header.author.to_hex();
    let (items, items_total) = super::items::of(judged, shown, names);
    let mut message = v1::Event {
        id: read.id.to_hex(),
        author: Some(v1::Device {
            id,
            ..device.unwrap_or_default()
        }),
        author_role: role.unwrap_or(v1::Role::Unspecified).into(),
        seq: header.seq,
        time: Some(convert::time(header.wall_ms)),
        hlc: header.hlc.bits(),
        kind: kind(header.kind).into(),
        items_total: u32::try_from(items_total).unwrap_or(u32::MAX),
        items,
        arrival: event.arrival,
        role_then: verdict
            .role
            .map_or(v1::Role::Unspecified, convert::role_to_proto)
            .into(),
        void: verdict.is_unauthorized,
        ..v1::Event::default()
    };
    if shown.bytes {
        let signed = &event.stored.event;
        message.seen = seen(header);
        message.prev_root = header.prev_root.to_vec();
        message.header = signed.header.to_vec();
        message.signature = signed.signature.to_vec();
        message.body = signed.body.to_vec();
    }
    message
}

fn seen(header: &Header) -> Vec<v1::EventSeen> {
    let seen = header.seen.iter();
    seen.map(|seen| v1::EventSeen {
        device: seen.device.to_hex(),
        next_seq: seen.next_seq,
        id16: seen.id16.to_vec(),
    })
    .collect()
}

const fn kind(kind: EventKind) -> v1::EventKind {
    match kind {
        EventKind::Genesis => v1::EventKind::Genesis,
        EventKind::Admin => v1::EventKind::Admin,
        EventKind::Work => v1::EventKind::Work,
        _ => v1::EventKind::Unspecified,
    }
}

/// Returns what follows in a stream of events.
pub(super) fn follow(
    part: FollowPart,
    shown: &Shown,
    names: &StatusSnapshot,
) -> v1::follow_events_response::Change {
    use v1::follow_events_response::Change;
    match part {
        FollowPart::Started(arrival) => Change::Started(v1::FollowStarted { arrival }),
        FollowPart::Event(event) => Change::Event(self::event(&event, shown, names)),
        FollowPart::Heartbeat => Change::Heartbeat(v1::FollowHeartbeat {}),
    }
}

/// Returns a step of a check.
pub(super) fn verify(step: VerifyStep, names: &StatusSnapshot) -> v1::VerifyLedgerResponse {
    let faults = step.faults.into_iter().map(|fault| v1::LedgerFault {
        device: history::author(fault.device, names).0,
        seq: fault.seq,
        problem: error_chain(&fault.what),
    });
    v1::VerifyLedgerResponse {
        checked: step.checked,
        total: step.total,
        faults: faults.collect(),
        faults_total: step.faults_total,
        done: step.done.is_some(),
        devices: step
            .done
            .map_or(0, |(logs, _)| u32::try_from(logs).unwrap_or(u32::MAX)),
        group_id: step.done.map(|(_, group)| group.to_hex()).unwrap_or_default(),
    }
}

/// Page tokens: a place in an order, bound to the question.
pub(super) mod token {
    use data_encoding::BASE64URL_NOPAD;
    use p2p_sync_core::ids::EventId;

    use crate::sync::api::ledger::{LedgerOrder, LedgerPlace, LedgerQuery};

    /// Bytes of the hash of a question.
    const BOUND: usize = 8;
    /// Bytes of a token.
    const LEN: usize = BOUND + 8 + EventId::LEN;

    /// Returns the token of the page after a place.
    pub(in crate::control) fn write(query: &LedgerQuery, place: LedgerPlace) -> String {
        let bytes = [&bound(query)[..], &place.key.to_be_bytes(), place.id.as_bytes()].concat();
        BASE64URL_NOPAD.encode(&bytes)
    }

    /// Reads a token back; `None` if it is none, or of another question.
    pub(in crate::control) fn read(query: &LedgerQuery, token: &str) -> Option<LedgerPlace> {
        let bytes = BASE64URL_NOPAD.decode(token.as_bytes()).ok()?;
        let bytes: [u8; LEN] = bytes.try_into().ok()?;
        let (bound, rest) = bytes.split_first_chunk::<BOUND>()?;
        let (key, id) = rest.split_first_chunk::<8>()?;
        (*bound == self::bound(query)).then_some(LedgerPlace {
            key: u64::from_be_bytes(*key),
            id: EventId::from_slice(id).ok()?,
        })
    }

    fn bound(query: &LedgerQuery) -> [u8; BOUND] {
        let mut hasher = blake3::Hasher::new();
        hasher.update(&[
            u8::from(query.order == LedgerOrder::Clock),
            u8::from(query.newest_first),
            u8::from(query.since_ms.is_some()),
            u8::from(query.device.is_some()),
        ]);
        hasher.update(&query.since_ms.unwrap_or_default().to_be_bytes());
        if let Some(device) = query.device {
            hasher.update(device.as_bytes());
        }
        if let Some(path) = &query.path {
            hasher.update(path.as_bytes());
        }
        let mut bound = [0; BOUND];
        bound.copy_from_slice(&hasher.finalize().as_bytes()[..BOUND]);
        bound
    }
}
