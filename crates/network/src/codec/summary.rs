//! `/p2p-sync/summary/1`: tells a member which others are in sync.

use p2p_sync_core::engine::Summary;
use p2p_sync_core::ids::ShortId;
use p2p_sync_proto::peer::v1 as wire;

use super::Exchange;
use crate::convert::{ConvertError, exact};

/// Bytes of a message: 8,000 devices, far more than a device has connections.
const MAX_MESSAGE: usize = 64 << 10;

/// See the module.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct SummaryExchange;

impl Exchange for SummaryExchange {
    type Request = Summary;
    type Response = ();
    type RequestMessage = wire::SummaryRequest;
    type ResponseMessage = wire::Ack;
    const MAX_REQUEST: usize = MAX_MESSAGE;
    const MAX_RESPONSE: usize = MAX_MESSAGE;

    fn request_to_wire(summary: Summary) -> Result<wire::SummaryRequest, ConvertError> {
        Ok(wire::SummaryRequest {
            digest: summary.digest.to_vec(),
            devices: summary.devices.iter().flat_map(|id| *id.as_bytes()).collect(),
        })
    }

    fn request_from_wire(message: wire::SummaryRequest) -> Result<Summary, ConvertError> {
        let devices = message.devices.chunks(ShortId::LEN).map(ShortId::from_slice);
        Ok(Summary {
            digest: exact("digest", &message.digest)?,
            devices: devices.collect::<Result<_, _>>()?,
        })
    }

    fn response_to_wire((): ()) -> Result<wire::Ack, ConvertError> {
        Ok(wire::Ack {})
    }

    fn response_from_wire(_: wire::Ack) -> Result<(), ConvertError> {
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_summary_round_trips_and_a_truncated_one_is_refused() {
        let summary = Summary {
            digest: [3; 32],
            devices: vec![ShortId::new([1; 8]), ShortId::new([2; 8])],
        };
        let message = SummaryExchange::request_to_wire(summary.clone()).unwrap();
        assert_eq!(SummaryExchange::request_from_wire(message.clone()), Ok(summary));
        let (mut short_list, mut short_digest) = (message.clone(), message);
        short_list.devices.pop();
        short_digest.digest.pop();
        for message in [short_list, short_digest] {
            assert!(SummaryExchange::request_from_wire(message).is_err());
        }
    }
}
