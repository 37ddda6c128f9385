//! Redeeming tickets with slow inviters, many joiners, and devices of other groups nearby.

use p2p_sync_core::access::Role;
use p2p_sync_core::engine::{
    Command, CommandError, InboundId, Input, RefuseReason, Reply, Request, Response,
};
use p2p_sync_core::ids::DeviceId;
use p2p_sync_core::ticket::Ticket;

use crate::test_group::TestGroup;

/// The bytes before the Ed25519 key in a libp2p peer id.
const PEER_ID_PREFIX: [u8; 6] = [0, 36, 0x08, 1, 0x12, 32];

/// Returns a ticket that names the first device, as real tickets do.
fn ticket(peers: &mut TestGroup) -> String {
    let mut ticket = Ticket::parse(&peers.invite(0, Role::Editor)).expect("a ticket");
    let peer = bs58::encode([&PEER_ID_PREFIX[..], peers.devices[0].id().as_bytes()].concat()).into_string();
    ticket.addresses = vec![format!("/ip4/192.0.2.7/tcp/22010/p2p/{peer}")];
    ticket.to_string()
}

fn has_joined(peers: &TestGroup, index: usize) -> bool {
    matches!(peers.devices[index].replies[..], [Ok(Reply::Joined { .. })])
}

/// Sends a hello to the first device and returns its response.
fn hello(peers: &mut TestGroup, from: DeviceId) -> Response {
    let (id, request) = (InboundId(u64::MAX), Request::JoinHello);
    peers.tell(0, Input::Request { from, id, request });
    peers.answers.remove(&id).expect("a response")
}

fn deliver(peers: &mut TestGroup) {
    for (index, response) in peers.delayed_responses.replace(Vec::new()).unwrap_or_default() {
        peers.tell(index, response);
    }
}

#[test]
fn thirty_devices_join_at_once_although_each_response_takes_seven_seconds() {
    let mut peers = TestGroup::new(31, false);
    // Hellos that were never followed up fill the table of nonces.
    for byte in 0..100 {
        let mut id = [0xff; 32];
        id[31] = byte;
        hello(&mut peers, DeviceId::new(id));
    }
    peers.delayed_responses = Some(Vec::new());
    for index in 1..=30 {
        let ticket = ticket(&mut peers);
        peers.connect(0, index);
        peers.command(index, Command::Join { ticket });
    }
    peers.pass(7_000);
    assert_eq!(
        peers.delayed_responses.as_ref().map(Vec::len),
        Some(30),
        "one request each"
    );
    deliver(&mut peers);
    peers.pass(7_000);
    deliver(&mut peers);
    for index in 1..=30 {
        assert!(
            has_joined(&peers, index),
            "{index}: {:?}",
            peers.devices[index].replies
        );
    }
}

#[test]
fn a_repeated_hello_as_from_an_older_release_keeps_the_nonce_valid() {
    let mut peers = TestGroup::new(2, false);
    let ticket = ticket(&mut peers);
    peers.connect(0, 1);
    peers.delayed_responses = Some(Vec::new());
    peers.command(1, Command::Join { ticket });
    let joiner = peers.devices[1].id();
    let repeated = hello(&mut peers, joiner);
    deliver(&mut peers);
    deliver(&mut peers);
    assert!(has_joined(&peers, 1), "{:?}", peers.devices[1].replies);
    assert_ne!(hello(&mut peers, joiner), repeated, "a nonce is redeemed once");
}

#[test]
fn a_device_that_the_ticket_does_not_name_cannot_refuse_it() {
    let invalid_proof = Response::Accepted { events: Vec::new() };
    for forged in [
        None,
        Some(Response::Refused(RefuseReason::Expired)),
        Some(invalid_proof),
    ] {
        let mut peers = TestGroup::new(3, false);
        let ticket = ticket(&mut peers);
        peers.forges_answer = Box::new(move |_, request| {
            forged
                .clone()
                .filter(|_| matches!(request, Request::JoinRedeem(_)))
        });
        peers.connect(1, 2);
        peers.command(1, Command::Join { ticket });
        peers.pass(61_000);
        assert_eq!(peers.devices[1].replies, [Err(CommandError::Unreachable)]);
    }
}

#[test]
fn the_device_that_the_ticket_names_can_refuse_it() {
    let mut peers = TestGroup::new(3, false);
    let ticket = ticket(&mut peers);
    for index in [1, 2] {
        peers.connect(0, index);
        let ticket = ticket.clone();
        peers.command(index, Command::Join { ticket });
    }
    assert_eq!(
        peers.devices[2].replies,
        [Err(CommandError::Refused(RefuseReason::UsedUp))]
    );
}

#[test]
fn an_inviter_that_closed_the_connection_is_dialled_again_within_the_join() {
    let mut peers = TestGroup::new(2, false);
    let ticket = ticket(&mut peers);
    peers.loses_question = Box::new(|_, _, _| true);
    peers.command(1, Command::Join { ticket });
    peers.connect(0, 1);
    peers.pass(10_000);
    assert_eq!(peers.devices[1].dialed.len(), 1);
    peers.disconnect(0, 1);
    peers.pass(10_000);
    assert_eq!(peers.devices[1].dialed.len(), 2);
}
