//! Reasons for refusing a request, shared by the ledger and join protocols.

use p2p_sync_core::engine::RefuseReason;
use p2p_sync_proto::peer::v1 as wire;

use super::ConvertError;

pub(super) fn refused_to_wire(reason: RefuseReason) -> wire::Refused {
    let reason = match reason {
        RefuseReason::NotMember => wire::RefuseReason::NotMember,
        RefuseReason::OtherGroup => wire::RefuseReason::OtherGroup,
        RefuseReason::BadInvite => wire::RefuseReason::BadInvite,
        RefuseReason::Expired => wire::RefuseReason::Expired,
        RefuseReason::UsedUp => wire::RefuseReason::UsedUp,
        RefuseReason::MayNotAdmit => wire::RefuseReason::MayNotAdmit,
        RefuseReason::Busy => wire::RefuseReason::Busy,
        RefuseReason::NotAsked => wire::RefuseReason::NotAsked,
    };
    wire::Refused {
        reason: reason.into(),
    }
}

pub(super) fn refused_from_wire(refused: wire::Refused) -> Result<RefuseReason, ConvertError> {
    let unknown = ConvertError::UnknownKind { message: "refusal" };
    match wire::RefuseReason::try_from(refused.reason) {
        Ok(wire::RefuseReason::NotMember) => Ok(RefuseReason::NotMember),
        Ok(wire::RefuseReason::OtherGroup) => Ok(RefuseReason::OtherGroup),
        Ok(wire::RefuseReason::BadInvite) => Ok(RefuseReason::BadInvite),
        Ok(wire::RefuseReason::Expired) => Ok(RefuseReason::Expired),
        Ok(wire::RefuseReason::UsedUp) => Ok(RefuseReason::UsedUp),
        Ok(wire::RefuseReason::MayNotAdmit) => Ok(RefuseReason::MayNotAdmit),
        Ok(wire::RefuseReason::Busy) => Ok(RefuseReason::Busy),
        Ok(wire::RefuseReason::NotAsked) => Ok(RefuseReason::NotAsked),
        Ok(wire::RefuseReason::Unspecified) | Err(_) => Err(unknown),
    }
}
