//! Tests connections between two devices that both cannot be dialled.

use std::collections::BTreeSet;
use std::ops::ControlFlow;

use p2p_sync_core::engine::{Request, Response};

use tokio::sync::mpsc;

use super::harness::{Node, members};
use crate::{Around, NetworkCommand, NetworkConfig, NetworkEvent, forward};

/// Starts two devices that listen nowhere, and a third that both are connected to.
async fn hidden_ones_and_a_helper(start_helper: impl FnOnce(u8) -> Node) -> [Node; 3] {
    let hidden = |byte| Node::start_relaying(byte, |config| config.listen.clear());
    let mut nodes = [hidden(1), hidden(2), start_helper(3)];
    for node in &nodes {
        node.tell(members(&nodes.each_ref())).await;
    }
    let [first, second, helper] = &mut nodes;
    for hidden in [first, second] {
        hidden.dial(helper).await;
        assert!(hidden.connected(helper).await);
    }
    nodes
}

/// Waits until a device is connected; returns at which address.
async fn address_of(node: &mut Node, other: &Node) -> String {
    node.next(|event| match event {
        NetworkEvent::Connected {
            device,
            address,
            member: true,
            near,
            ..
        } if device == other.device => {
            assert!(!near, "the address is the helper's");
            ControlFlow::Break(address)
        }
        event => ControlFlow::Continue(event),
    })
    .await
}

#[tokio::test]
async fn devices_that_cannot_be_dialled_reach_each_other_through_a_third() {
    let [mut first, mut second, mut helper] =
        hidden_ones_and_a_helper(|byte| Node::start_relaying(byte, |_| {})).await;
    for address in [
        address_of(&mut first, &second).await,
        address_of(&mut second, &first).await,
    ] {
        assert!(address.contains("/p2p-circuit"), "{address}");
    }
    let request = Request::Heads { digest: [7; 32] };
    first.ask(&second, 1, request.clone()).await;
    let (from, id, asked) = second.request().await;
    assert_eq!((from, asked), (first.device, request));
    let response = Response::Same;
    second.tell(NetworkCommand::Respond { id, response }).await;
    assert_eq!(first.response(1).await, Ok(Response::Same));
    helper.stop().await;
    first.disconnected(&second).await;
}

#[tokio::test]
async fn a_relay_that_is_no_member_connects_two_devices_and_is_no_peer_to_them() {
    let (sender, mut addresses) = mpsc::unbounded_channel();
    let (forwards, mut forwarded) = mpsc::unbounded_channel();
    let around: Around = Box::new(move |device, stream| {
        forwards.send(device).unwrap();
        stream
    });
    let relay = tokio::spawn(async move {
        let listen = ["/ip4/127.0.0.1/tcp/0".parse().unwrap()];
        forward([9; 32], &listen, Some(around), |address| {
            sender.send(address).unwrap();
        })
        .await
    });
    let address = addresses.recv().await.unwrap();
    let [mut first, mut second] = [1, 2].map(|byte| {
        let hidden = |config: &mut NetworkConfig| config.listen.clear();
        let relays = [address.clone()];
        Node::start_as(byte, hidden, |service| {
            service.with_relaying().with_relays(&relays)
        })
    });
    for node in [&first, &second] {
        node.tell(members(&[&first, &second])).await;
    }
    assert!(address_of(&mut first, &second).await.contains("/p2p-circuit"));
    assert!(address_of(&mut second, &first).await.contains("/p2p-circuit"));
    let mut seen = BTreeSet::new();
    while seen.len() < 2 {
        seen.insert(forwarded.recv().await.unwrap());
    }
    assert_eq!(seen, BTreeSet::from([first.device, second.device]));
    while let Some(event) = first.try_next() {
        assert!(!matches!(event, NetworkEvent::Connected { device, .. } if device != second.device));
    }
    relay.abort();
    first.disconnected(&second).await;
}
