//! Tests reservations with services that run only while the test polls them.

use futures::future::join_all;
use tokio::time::timeout;

use super::*;
use crate::{NetworkConfig, NetworkHandle, device_of};

fn start(byte: u8) -> (NetworkService, NetworkHandle) {
    let (service, handle) = NetworkService::new(NetworkConfig {
        secret: [byte; 32],
        listen: vec!["/ip4/127.0.0.1/tcp/0".parse().unwrap()],
        fallback_port: false,
        mdns: false,
        trust_lan: false,
    })
    .unwrap();
    let mut service = service.with_relaying();
    tokio::spawn(service.own_host.take().unwrap().run(std::future::pending()));
    (service, handle)
}

fn id(service: &NetworkService) -> PeerId {
    *service.swarm.local_peer_id()
}

/// Runs the services until a condition holds, and for two more ticks.
async fn run_until(services: &mut [NetworkService], is_done: impl Fn(&[NetworkService]) -> bool) {
    let deadline = Instant::now() + Duration::from_secs(60);
    let mut remaining = 3;
    while remaining > 0 {
        assert!(Instant::now() < deadline, "the condition never held");
        let turns = services
            .iter_mut()
            .map(|service| timeout(Duration::from_millis(20), service.run_loop()));
        join_all(turns).await;
        remaining -= usize::from(is_done(services));
    }
}

fn dial(services: &mut [NetworkService], to: usize) {
    let address = services[to].swarm.listeners().next().unwrap().to_string();
    services[0].add_address(&address);
}

#[tokio::test]
async fn a_reservation_that_is_accepted_after_nearer_ones_is_kept() {
    let (mut services, _handles): (Vec<_>, Vec<_>) = (1..=4).map(start).unzip();
    let own = id(&services[0]).to_bytes();
    services.sort_by_cached_key(|service| {
        let pairs = id(service).to_bytes().into_iter().zip(&own);
        pairs.map(|(one, other)| one ^ other).collect::<Vec<_>>()
    });
    let peers: Vec<PeerId> = services.iter().map(id).collect();
    let members = peers.iter().map(|peer| device_of(peer).unwrap()).collect();
    for service in &mut services {
        service.set_members(&members);
    }
    let is_listening = |service: &NetworkService| !service.own.sockets().is_empty();
    run_until(&mut services, |all| all.iter().all(is_listening)).await;

    // The farthest helper connects first, and pauses before it is asked.
    let relays = services[0].relays.take();
    dial(&mut services, 3);
    run_until(&mut services, |all| all[0].links.get(&peers[3]).is_some()).await;
    services[0].relays = relays;
    services[0].relay_tick(Instant::now());

    let is_accepted =
        |all: &[NetworkService], helper: usize| all[0].relays.as_ref().unwrap().is_accepted(&peers[helper]);
    dial(&mut services, 1);
    dial(&mut services, 2);
    run_until(&mut services[..3], |all| {
        is_accepted(all, 1) && is_accepted(all, 2)
    })
    .await;
    assert!(!is_accepted(&services, 3));
    run_until(&mut services, |all| is_accepted(all, 3)).await;
}

#[tokio::test]
async fn a_public_address_that_is_reported_before_the_port_is_open_is_kept_for_hole_punching() {
    let (mut service, _handle) = start(1);
    service.note_seen_at("/ip4/203.0.113.4/tcp/46712".parse().unwrap());
    assert_eq!(service.router_address(), None);
    let mut services = [service];
    run_until(&mut services, |all| !all[0].own.sockets().is_empty()).await;
    let port = services[0].own.sockets().first().unwrap().port();
    let expected = format!("/ip4/203.0.113.4/tcp/{port}").parse().unwrap();
    assert_eq!(services[0].router_address(), Some(expected));
}
