//! The ledger protocol: which events a device has, and the events themselves.

use p2p_sync_core::engine::{
    Head, Lacks, MAX_FILES_ASKED, MAX_PAGE_BYTES, MAX_PUSH_BYTES, Request, Response,
};
use p2p_sync_core::ids::ShortId;
use p2p_sync_proto::peer::v1 as wire;

use super::events::{MAX_EVENT_BYTES, events_from_wire, events_to_wire};
use super::refusal::{refused_from_wire, refused_to_wire};
use super::{ConvertError, MAX_LOGS, at_most, exact, holders, locks};

/// Writes a request of the ledger protocol.
pub(crate) fn ledger_request_to_wire(request: Request) -> Result<wire::LedgerRequest, ConvertError> {
    use wire::ledger_request::Kind;
    let kind = match request {
        Request::Heads { digest } => Kind::Heads(wire::HeadsRequest {
            digest: digest.to_vec(),
            lacks: None,
            files: Vec::new(),
        }),
        Request::Holds { digest, files } => Kind::Heads(wire::HeadsRequest {
            digest: digest.to_vec(),
            lacks: None,
            files: holders::files_to_wire(files),
        }),
        Request::Lacking { digest, lacks } => Kind::Heads(wire::HeadsRequest {
            digest: digest.to_vec(),
            lacks: Some(wire::Lacks {
                paths: lacks.paths,
                bytes: lacks.bytes,
                here: lacks.here,
            }),
            files: Vec::new(),
        }),
        Request::Pull { have, max_bytes } => Kind::Pull(wire::PullRequest {
            have: have.into_iter().map(head_to_wire).collect(),
            max_bytes,
        }),
        Request::Push { events } => Kind::Push(wire::PushRequest {
            events: events_to_wire(&events),
        }),
        Request::InSync { digest, leaves_out } => Kind::InSync(wire::InSyncRequest {
            digest: digest.to_vec(),
            leaves_out,
        }),
        Request::Lock(request) => Kind::Lock(locks::request_to_wire(request)),
        Request::Recall { resources } => Kind::Recall(locks::recall_to_wire(&resources)),
        Request::JoinHello
        | Request::JoinRedeem(_)
        | Request::JoinTrustLan { .. }
        | Request::JoinWho
        | Request::JoinAsk { .. }
        | Request::JoinReveal { .. }
        | Request::Present { .. } => {
            return Err(ConvertError::WrongProtocol { message: "request" });
        }
    };
    Ok(wire::LedgerRequest { kind: Some(kind) })
}

/// Reads a request of the ledger protocol.
pub(crate) fn ledger_request_from_wire(message: wire::LedgerRequest) -> Result<Request, ConvertError> {
    use wire::ledger_request::Kind;
    let kind = message.kind.ok_or(ConvertError::UnknownKind {
        message: "ledger request",
    })?;
    Ok(match kind {
        Kind::Heads(heads) => {
            let digest = exact("digest", &heads.digest)?;
            match heads.lacks {
                None if !heads.files.is_empty() => Request::Holds {
                    digest,
                    files: holders::files_from_wire(heads.files)?,
                },
                None => Request::Heads { digest },
                Some(wire::Lacks { paths, bytes, here }) => Request::Lacking {
                    digest,
                    lacks: Lacks { paths, bytes, here },
                },
            }
        }
        Kind::Pull(pull) => Request::Pull {
            have: heads_from_wire("have", pull.have)?,
            max_bytes: pull.max_bytes,
        },
        Kind::Push(push) => Request::Push {
            events: events_from_wire(push.events, MAX_PUSH_BYTES.max(MAX_EVENT_BYTES))?,
        },
        Kind::InSync(in_sync) => Request::InSync {
            digest: exact("digest", &in_sync.digest)?,
            leaves_out: in_sync.leaves_out,
        },
        Kind::Lock(request) => Request::Lock(locks::request_from_wire(request)?),
        Kind::Recall(recall) => locks::recall_from_wire(&recall)?,
    })
}

/// Writes a response of the ledger protocol.
pub(crate) fn ledger_response_to_wire(response: Response) -> Result<wire::LedgerResponse, ConvertError> {
    use wire::ledger_response::Kind;
    let kind = match response {
        Response::Same => Kind::Same(wire::Same {}),
        Response::Heads(heads) => Kind::Heads(wire::HeadsResponse {
            heads: heads.into_iter().map(head_to_wire).collect(),
        }),
        Response::Events { events, more, forked } => Kind::Events(wire::EventsResponse {
            events: events_to_wire(&events),
            more,
            forked: forked.iter().map(|device| device.as_bytes().to_vec()).collect(),
        }),
        Response::Ack => Kind::Ack(wire::Ack {}),
        Response::Lock(voted) => Kind::Lock(locks::response_to_wire(voted)),
        Response::Holds(held) => Kind::Holds(wire::HoldsResponse { held }),
        Response::Refused(reason) => Kind::Refused(refused_to_wire(reason)),
        Response::Here(_)
        | Response::Challenge { .. }
        | Response::Accepted { .. }
        | Response::Removed { .. } => {
            return Err(ConvertError::WrongProtocol { message: "response" });
        }
    };
    Ok(wire::LedgerResponse { kind: Some(kind) })
}

/// Reads a response of the ledger protocol.
pub(crate) fn ledger_response_from_wire(message: wire::LedgerResponse) -> Result<Response, ConvertError> {
    use wire::ledger_response::Kind;
    let kind = message.kind.ok_or(ConvertError::UnknownKind {
        message: "ledger response",
    })?;
    Ok(match kind {
        Kind::Same(wire::Same {}) => Response::Same,
        Kind::Heads(heads) => Response::Heads(heads_from_wire("heads", heads.heads)?),
        Kind::Events(page) => Response::Events {
            events: events_from_wire(page.events, MAX_PAGE_BYTES + MAX_EVENT_BYTES)?,
            more: page.more,
            forked: devices_from_wire("forked", &page.forked)?,
        },
        Kind::Ack(wire::Ack {}) => Response::Ack,
        Kind::Lock(voted) => Response::Lock(locks::response_from_wire(voted)?),
        Kind::Holds(wire::HoldsResponse { held }) => {
            at_most("held", held.len(), MAX_FILES_ASKED)?;
            Response::Holds(held)
        }
        Kind::Refused(refused) => Response::Refused(refused_from_wire(refused)?),
    })
}

pub(super) fn head_to_wire(head: Head) -> wire::Head {
    wire::Head {
        device: head.device.as_bytes().to_vec(),
        size: head.size,
        id16: head.id16.to_vec(),
    }
}

pub(super) fn heads_from_wire(
    field: &'static str,
    heads: Vec<wire::Head>,
) -> Result<Vec<Head>, ConvertError> {
    at_most(field, heads.len(), MAX_LOGS)?;
    let read = |head: wire::Head| {
        Ok(Head {
            device: ShortId::from_slice(&head.device)?,
            size: head.size,
            id16: exact("id16", &head.id16)?,
        })
    };
    let heads = heads
        .into_iter()
        .map(read)
        .collect::<Result<Vec<_>, ConvertError>>()?;
    if !heads.is_sorted_by(|a, b| a < b) {
        return Err(ConvertError::Unsorted { field });
    }
    Ok(heads)
}

pub(super) fn devices_from_wire(
    field: &'static str,
    devices: &[Vec<u8>],
) -> Result<Vec<ShortId>, ConvertError> {
    at_most(field, devices.len(), MAX_LOGS)?;
    let devices = devices.iter().map(|device| ShortId::from_slice(device));
    let devices = devices.collect::<Result<Vec<_>, _>>()?;
    if !devices.is_sorted_by(|a, b| a < b) {
        return Err(ConvertError::Unsorted { field });
    }
    Ok(devices)
}
