//! `/p2p-sync/seen/1`: a relay reports the public address that it observes for a device behind NAT.

use libp2p::Multiaddr;
use p2p_sync_proto::peer::v1 as wire;

use super::Exchange;
use crate::convert::ConvertError;

/// Bytes of a message: one address, which is short.
const MAX_MESSAGE: usize = 256;

/// See the module.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct SeenExchange;

/// "Where do you see me?"
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct SeenQuestion;

impl Exchange for SeenExchange {
    type Request = SeenQuestion;
    /// `None` if this version does not know that kind of address.
    type Response = Option<Multiaddr>;
    type RequestMessage = wire::SeenRequest;
    type ResponseMessage = wire::SeenResponse;
    const MAX_REQUEST: usize = MAX_MESSAGE;
    const MAX_RESPONSE: usize = MAX_MESSAGE;

    fn request_to_wire(_: SeenQuestion) -> Result<wire::SeenRequest, ConvertError> {
        Ok(wire::SeenRequest {})
    }

    fn request_from_wire(_: wire::SeenRequest) -> Result<SeenQuestion, ConvertError> {
        Ok(SeenQuestion)
    }

    fn response_to_wire(address: Option<Multiaddr>) -> Result<wire::SeenResponse, ConvertError> {
        let address = address.map_or_else(Vec::new, |address| address.to_vec());
        Ok(wire::SeenResponse { address })
    }

    fn response_from_wire(message: wire::SeenResponse) -> Result<Option<Multiaddr>, ConvertError> {
        Ok(Multiaddr::try_from(message.address).ok())
    }
}
