//! Tests port mapping against a mock router on loopback.

mod upnp;

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use tokio::sync::mpsc;

use super::*;

const LISTENING: SocketAddrV4 = SocketAddrV4::new(Ipv4Addr::LOCALHOST, 22010);
/// Only guards against hanging.
const GUARD: Duration = Duration::from_secs(60);

const KEY: NonceKey = NonceKey([7; 32]);

async fn bind() -> (UdpSocket, SocketAddrV4) {
    let socket = UdpSocket::bind((Ipv4Addr::LOCALHOST, 0)).await.unwrap();
    let port = socket.local_addr().unwrap().port();
    (socket, SocketAddrV4::new(Ipv4Addr::LOCALHOST, port))
}

fn start(router: SocketAddrV4, ssdp: SocketAddrV4, announcements: Option<UdpSocket>) -> Router {
    let client = Router::start_with(KEY, move || Some(router), ssdp, Announcements(announcements));
    client.listening.send_replace([LISTENING].into());
    client
}

/// Adds an address on another interface, which causes a renewal.
fn add_interface(client: &Router, port: u16) {
    let other = SocketAddrV4::new([192, 0, 2, 1].into(), port);
    client.listening.send_replace([LISTENING, other].into());
}

#[derive(Clone, Copy)]
struct Knows {
    pcp: bool,
    /// The result code of its PCP responses.
    result: u8,
    /// The last byte of its address on the Internet; with zero it has none.
    address: u8,
}

/// A router that grants what it is asked for, at its port 4000, and the lifetimes that it was asked for.
struct TestRouter {
    address: SocketAddrV4,
    knows: watch::Sender<Knows>,
    lifetimes: mpsc::UnboundedReceiver<u32>,
    pcp_requests: Arc<AtomicUsize>,
}

impl TestRouter {
    async fn start(pcp: bool) -> Self {
        let (socket, address) = bind().await;
        let (knows, state) = watch::channel(Knows {
            pcp,
            result: 0,
            address: 4,
        });
        let (asked, lifetimes) = mpsc::unbounded_channel();
        let pcp_requests = Arc::new(AtomicUsize::new(0));
        let counter = pcp_requests.clone();
        tokio::spawn(async move {
            let mut buffer = [0; MAX_MESSAGE];
            while let Ok((length, client)) = socket.recv_from(&mut buffer).await {
                counter.fetch_add(usize::from(buffer[0] == 2), Ordering::Relaxed);
                let (answer, lifetime) = answer(&buffer[..length], *state.borrow());
                socket.send_to(&answer, client).await.unwrap();
                if lifetime.is_some_and(|lifetime| asked.send(lifetime).is_err()) {
                    return;
                }
            }
        });
        Self {
            address,
            knows,
            lifetimes,
            pcp_requests,
        }
    }

    fn client(&self) -> Router {
        start(self.address, self.address, None)
    }

    /// Whether the last thing that it was asked for is an end.
    fn has_ended(&mut self) -> bool {
        let mut last = None;
        while let Ok(lifetime) = self.lifetimes.try_recv() {
            last = Some(lifetime);
        }
        last == Some(0)
    }
}

fn answer(request: &[u8], knows: Knows) -> (Vec<u8>, Option<u32>) {
    let lifetime_at = |at: usize| u32::from_be_bytes(request[at..at + 4].try_into().unwrap());
    let address = match knows.address {
        0 => [0; 4],
        last => [100, 0, 0, last],
    };
    let port = 4000_u16.to_be_bytes();
    match request {
        [2, 1, ..] if knows.pcp => {
            let mut answer = request.to_vec();
            answer[1] |= 0x80;
            answer[3] = knows.result;
            answer[42..44].copy_from_slice(&port);
            answer[56..60].copy_from_slice(&address);
            (answer, Some(lifetime_at(4)))
        }
        [0, 0] => ([[0, 0x80, 0, 0, 0, 0, 0, 1].as_slice(), &address].concat(), None),
        [0, 2, _, _, port_here @ ..] => {
            let answer = [
                [0, 0x82, 0, 0, 0, 0, 0, 1].as_slice(),
                &port_here[..2],
                &port,
                &request[8..],
            ];
            (answer.concat(), Some(lifetime_at(8)))
        }
        _ => (vec![0, 0x81, 0, 1, 0, 0, 0, 1], None),
    }
}

async fn next(client: &mut Router) -> Answer {
    timeout(GUARD, client.answer()).await.expect("the router answers")
}

fn at(address: &str) -> Answer {
    Ok(address.parse().unwrap())
}

#[tokio::test]
async fn a_router_of_either_protocol_lets_connections_in_until_the_end() {
    for pcp in [true, false] {
        let mut router = TestRouter::start(pcp).await;
        let mut client = router.client();
        assert_eq!(next(&mut client).await, at("100.0.0.4:4000"), "{pcp}");
        assert!(!router.has_ended(), "{pcp}");
        timeout(GUARD, client.close()).await.unwrap();
        assert!(router.has_ended(), "{pcp}");
    }
}

#[tokio::test]
async fn another_address_of_the_router_is_noticed_when_it_is_asked_again() {
    let router = TestRouter::start(true).await;
    let mut client = router.client();
    assert_eq!(next(&mut client).await, at("100.0.0.4:4000"));
    router.knows.send_modify(|knows| knows.address = 5);
    add_interface(&client, 1);
    assert_eq!(next(&mut client).await, at("100.0.0.5:4000"));
}

#[tokio::test]
async fn a_router_without_an_address_lets_nobody_in() {
    let router = TestRouter::start(true).await;
    router.knows.send_modify(|knows| knows.address = 0);
    assert_eq!(next(&mut router.client()).await, Err(Refusal::NoAddress));
}

#[tokio::test]
async fn a_router_that_does_not_respond_is_distinguished_from_no_router() {
    let (_silent, address) = bind().await;
    let mut client = start(address, address, None);
    assert_eq!(next(&mut client).await, Err(Refusal::Silent));
    let elsewhere = SocketAddrV4::new([192, 0, 2, 1].into(), 22010);
    client.listening.send_replace([elsewhere].into());
    assert_eq!(next(&mut client).await, Err(Refusal::NoRouter));
}

#[tokio::test]
async fn the_public_address_goes_and_returns_with_the_interface() {
    let router = TestRouter::start(true).await;
    let mut client = router.client();
    assert_eq!(next(&mut client).await, at("100.0.0.4:4000"));
    client.listening.send_replace(Addresses::new());
    assert_eq!(next(&mut client).await, Err(Refusal::NoRouter));
    client.listening.send_replace([LISTENING].into());
    assert_eq!(next(&mut client).await, at("100.0.0.4:4000"));
}

#[tokio::test]
async fn an_announcement_renews_the_mapping_before_it_is_due() {
    let pcp_announce = [[2, 0x80].as_slice(), &[0; 22]].concat();
    let nat_pmp_address = vec![0, 0x80, 0, 0, 0, 0, 0, 0, 100, 0, 0, 5];
    for (pcp, announcement) in [(true, pcp_announce), (false, nat_pmp_address)] {
        let router = TestRouter::start(pcp).await;
        let (listener, group) = bind().await;
        let mut client = start(router.address, router.address, Some(listener));
        assert_eq!(next(&mut client).await, at("100.0.0.4:4000"));
        router.knows.send_modify(|knows| knows.address = 5);
        bind().await.0.send_to(&announcement, group).await.unwrap();
        let renewed = timeout(LONGEST_PAUSE / 2, client.answer()).await;
        assert_eq!(renewed, Ok(at("100.0.0.5:4000")), "{pcp}");
    }
}

#[tokio::test]
async fn a_pcp_error_is_not_provoked_again_within_its_lifetime() {
    let router = TestRouter::start(true).await;
    router.knows.send_modify(|knows| knows.result = 2);
    let mut client = router.client();
    assert_eq!(next(&mut client).await, at("100.0.0.4:4000"), "by NAT-PMP");
    let before = router.pcp_requests.load(Ordering::Relaxed);
    router.knows.send_modify(|knows| knows.address = 5);
    add_interface(&client, 1);
    assert_eq!(next(&mut client).await, at("100.0.0.5:4000"));
    assert_eq!(router.pcp_requests.load(Ordering::Relaxed), before);
}

#[test]
fn each_router_gets_its_own_nonce() {
    let [first, second] = [1, 2].map(|host| SocketAddrV4::new([192, 168, 1, host].into(), ROUTER_PORT));
    assert_ne!(KEY.nonce(first, LISTENING), KEY.nonce(second, LISTENING));
}
