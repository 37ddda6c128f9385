//! The join protocol: how a device becomes a member, or learns that it has been removed.

use p2p_sync_core::engine::{MAX_PRESENT_BYTES, Redeem, Request, Response};
use p2p_sync_core::ids::GroupId;
use p2p_sync_proto::peer::v1 as wire;

use super::events::{events_from_wire, events_to_wire};
use super::refusal::{refused_from_wire, refused_to_wire};
use super::{ConvertError, bounded_name, exact, pairing};

/// The largest answer to a join; the frame's bound, less room for the fields around the events.
const MAX_ACCEPTED_BYTES: usize = 128 << 10;

/// Writes a request of the join protocol.
pub(crate) fn join_request_to_wire(request: Request) -> Result<wire::JoinRequest, ConvertError> {
    use wire::join_request::Kind;
    let kind = match request {
        Request::JoinHello => Kind::Hello(wire::JoinHelloRequest {}),
        Request::JoinRedeem(redeem) => Kind::Redeem(wire::JoinRedeemRequest {
            group: redeem.group.as_bytes().to_vec(),
            invite: redeem.invite.to_vec(),
            name: redeem.name,
            nonce_sig: redeem.nonce_sig.to_vec(),
            grant_sig: redeem.grant_sig.to_vec(),
        }),
        Request::JoinTrustLan { name } => Kind::TrustLan(wire::JoinTrustLanRequest { name }),
        Request::JoinWho => Kind::Who(wire::JoinWhoRequest {}),
        Request::JoinAsk {
            group,
            name,
            commitment,
        } => Kind::Ask(pairing::ask_to_wire(group, name, commitment)),
        Request::JoinReveal { nonce } => Kind::Reveal(wire::JoinRevealRequest {
            nonce: nonce.to_vec(),
        }),
        Request::Present { events } => Kind::Present(wire::PresentRequest {
            events: events_to_wire(&events),
        }),
        Request::Heads { .. }
        | Request::Pull { .. }
        | Request::Push { .. }
        | Request::InSync { .. }
        | Request::Lacking { .. }
        | Request::Holds { .. }
        | Request::Lock(_)
        | Request::Recall { .. } => {
            return Err(ConvertError::WrongProtocol { message: "request" });
        }
    };
    Ok(wire::JoinRequest { kind: Some(kind) })
}

/// Reads a request of the join protocol.
pub(crate) fn join_request_from_wire(message: wire::JoinRequest) -> Result<Request, ConvertError> {
    use wire::join_request::Kind;
    let kind = message.kind.ok_or(ConvertError::UnknownKind {
        message: "join request",
    })?;
    Ok(match kind {
        Kind::Hello(wire::JoinHelloRequest {}) => Request::JoinHello,
        Kind::Redeem(redeem) => Request::JoinRedeem(Box::new(Redeem {
            group: GroupId::from_slice(&redeem.group)?,
            invite: exact("invite", &redeem.invite)?,
            name: bounded_name(redeem.name)?,
            nonce_sig: exact("nonce_sig", &redeem.nonce_sig)?,
            grant_sig: exact("grant_sig", &redeem.grant_sig)?,
        })),
        Kind::TrustLan(trust_lan) => Request::JoinTrustLan {
            name: bounded_name(trust_lan.name)?,
        },
        Kind::Who(wire::JoinWhoRequest {}) => Request::JoinWho,
        Kind::Ask(ask) => pairing::ask_from_wire(ask)?,
        Kind::Reveal(reveal) => Request::JoinReveal {
            nonce: exact("nonce", &reveal.nonce)?,
        },
        Kind::Present(present) => Request::Present {
            events: events_from_wire(present.events, MAX_PRESENT_BYTES)?,
        },
    })
}

/// Writes a response of the join protocol.
pub(crate) fn join_response_to_wire(response: Response) -> Result<wire::JoinResponse, ConvertError> {
    use wire::join_response::Kind;
    let kind = match response {
        Response::Challenge { nonce } => Kind::Challenge(wire::ChallengeResponse {
            nonce: nonce.to_vec(),
        }),
        Response::Accepted { events } => Kind::Accepted(wire::AcceptedResponse {
            events: events_to_wire(&events),
        }),
        Response::Here(here) => Kind::Here(pairing::here_to_wire(here)),
        Response::Removed { events } => Kind::Removed(wire::RemovedResponse {
            events: events_to_wire(&events),
        }),
        Response::Ack => Kind::Ack(wire::Ack {}),
        Response::Refused(reason) => Kind::Refused(refused_to_wire(reason)),
        Response::Same
        | Response::Heads(_)
        | Response::Events { .. }
        | Response::Lock(_)
        | Response::Holds(_) => {
            return Err(ConvertError::WrongProtocol { message: "response" });
        }
    };
    Ok(wire::JoinResponse { kind: Some(kind) })
}

/// Reads a response of the join protocol.
pub(crate) fn join_response_from_wire(message: wire::JoinResponse) -> Result<Response, ConvertError> {
    use wire::join_response::Kind;
    let kind = message.kind.ok_or(ConvertError::UnknownKind {
        message: "join response",
    })?;
    Ok(match kind {
        Kind::Challenge(challenge) => Response::Challenge {
            nonce: exact("nonce", &challenge.nonce)?,
        },
        Kind::Accepted(accepted) => Response::Accepted {
            events: events_from_wire(accepted.events, MAX_ACCEPTED_BYTES)?,
        },
        Kind::Here(here) => pairing::here_from_wire(here)?,
        Kind::Removed(removed) => Response::Removed {
            events: events_from_wire(removed.events, MAX_ACCEPTED_BYTES)?,
        },
        Kind::Ack(wire::Ack {}) => Response::Ack,
        Kind::Refused(refused) => Response::Refused(refused_from_wire(refused)?),
    })
}

/// Writes the answer to "which group are you in?".
pub(crate) fn lan_to_wire(group: Option<GroupId>) -> wire::LanResponse {
    wire::LanResponse {
        group: group.map(|group| group.as_bytes().to_vec()),
    }
}

/// Reads the answer to "which group are you in?".
pub(crate) fn lan_from_wire(message: wire::LanResponse) -> Result<Option<GroupId>, ConvertError> {
    let group = message
        .group
        .map(|group| GroupId::from_slice(&group))
        .transpose()?;
    Ok(group)
}
