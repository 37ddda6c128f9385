//! `/p2p-sync/addresses/1`: exchanges the known addresses of members.

use libp2p::{Multiaddr, PeerId};
use p2p_sync_core::ids::DeviceId;
use p2p_sync_proto::peer::v1 as wire;

use super::{Exchange, convert};
use crate::convert::ConvertError;
use crate::identity::{device_of, peer_of};

/// Bytes of a message.
const MAX_MESSAGE: usize = 64 << 10;
/// Members in one message.
pub(crate) const MAX_SHARED_MEMBERS: usize = 128;
/// Addresses of each of them.
pub(crate) const MAX_SHARED_ADDRESSES: usize = 8;

/// Members and where they can be reached.
pub(crate) type MemberAddresses = Vec<(PeerId, Vec<Multiaddr>)>;

/// See the module.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct AddressesExchange;

impl Exchange for AddressesExchange {
    type Request = MemberAddresses;
    type Response = ();
    type RequestMessage = wire::AddressesRequest;
    type ResponseMessage = wire::AddressesResponse;
    const MAX_REQUEST: usize = MAX_MESSAGE;
    const MAX_RESPONSE: usize = MAX_MESSAGE;

    fn request_to_wire(members: MemberAddresses) -> Result<wire::AddressesRequest, ConvertError> {
        Ok(to_wire(&members))
    }

    fn request_from_wire(message: wire::AddressesRequest) -> Result<MemberAddresses, ConvertError> {
        from_wire(message)
    }

    fn response_to_wire((): ()) -> Result<wire::AddressesResponse, ConvertError> {
        Ok(wire::AddressesResponse {})
    }

    fn response_from_wire(_: wire::AddressesResponse) -> Result<(), ConvertError> {
        Ok(())
    }
}

fn to_wire(members: &MemberAddresses) -> wire::AddressesRequest {
    let member = |(peer, addresses): &(PeerId, Vec<Multiaddr>)| {
        Some(wire::MemberAddresses {
            device: device_of(peer).ok()?.as_bytes().to_vec(),
            addresses: addresses.iter().map(Multiaddr::to_vec).collect(),
        })
    };
    wire::AddressesRequest {
        members: members.iter().filter_map(member).collect(),
    }
}

/// Leaves out what it does not understand: a later version may know further kinds of addresses.
fn from_wire(message: wire::AddressesRequest) -> Result<MemberAddresses, ConvertError> {
    convert::at_most("members", message.members.len(), MAX_SHARED_MEMBERS)?;
    let member = |member: wire::MemberAddresses| {
        let peer = peer_of(&DeviceId::from_slice(&member.device).ok()?).ok()?;
        let addresses = member.addresses.into_iter().take(MAX_SHARED_ADDRESSES);
        let addresses = addresses.filter_map(|bytes| Multiaddr::try_from(bytes).ok());
        Some((peer, addresses.collect()))
    };
    Ok(message.members.into_iter().filter_map(member).collect())
}

#[cfg(test)]
mod tests {
    use futures::io::Cursor;
    use libp2p::StreamProtocol;
    use libp2p::request_response::Codec as _;

    use super::super::FrameCodec;
    use super::*;
    use crate::identity::keypair_of;

    const PROTOCOL: StreamProtocol = StreamProtocol::new("/test");

    fn peer(byte: u8) -> PeerId {
        keypair_of([byte; 32]).unwrap().public().to_peer_id()
    }

    #[tokio::test]
    async fn shared_addresses_arrive() {
        let addresses =
            ["/ip4/192.0.2.7/tcp/22010", "/ip6/2001:db8::7/tcp/1"].map(|text| text.parse().unwrap());
        let members = vec![(peer(1), addresses.to_vec()), (peer(2), Vec::new())];
        let mut codec = FrameCodec::<AddressesExchange>::default();
        let mut bytes = Vec::new();
        let written = codec.write_request(&PROTOCOL, &mut bytes, members.clone()).await;
        written.unwrap();
        let read = codec.read_request(&PROTOCOL, &mut Cursor::new(bytes)).await;
        assert_eq!(read.unwrap(), members);
    }

    #[test]
    fn a_message_names_so_many_members_and_of_each_so_many_addresses() {
        let member = |addresses| wire::MemberAddresses {
            device: device_of(&peer(1)).unwrap().as_bytes().to_vec(),
            addresses: vec!["/ip4/192.0.2.7/tcp/1".parse::<Multiaddr>().unwrap().to_vec(); addresses],
        };
        let message = |members| wire::AddressesRequest { members };
        let members = from_wire(message(vec![member(MAX_SHARED_ADDRESSES + 5)])).unwrap();
        assert_eq!(members[0].1.len(), MAX_SHARED_ADDRESSES);
        assert!(from_wire(message(vec![member(1); MAX_SHARED_MEMBERS + 1])).is_err());
    }

    #[test]
    fn what_is_not_understood_is_left_out_and_the_rest_taken() {
        let device = device_of(&peer(1)).unwrap().as_bytes().to_vec();
        let good: Multiaddr = "/ip4/192.0.2.7/tcp/1".parse().unwrap();
        let members = vec![
            wire::MemberAddresses {
                device: vec![1, 2],
                addresses: vec![good.to_vec()],
            },
            wire::MemberAddresses {
                device,
                addresses: vec![vec![0xff, 0xff, 0xff], good.to_vec()],
            },
        ];
        let members = from_wire(wire::AddressesRequest { members }).unwrap();
        assert_eq!(members, vec![(peer(1), vec![good])]);
    }
}
