//! Tests a link that stalls and then delivers a burst.

use std::time::Duration;

use libp2p::Multiaddr;
use libp2p::multiaddr::Protocol;
use p2p_sync_core::engine::{GossipMessage, Request, Response};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::tcp::{OwnedReadHalf, OwnedWriteHalf};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::watch;

use super::harness::{Node, announcement, members, within};
use crate::{NetworkCommand, NetworkEvent};

/// A line to a node that can be held: what is sent waits in it, and arrives at once when it is let go.
struct Line {
    address: Multiaddr,
    hold: watch::Sender<bool>,
    waiting: watch::Receiver<usize>,
}

impl Line {
    async fn to(node: &mut Node) -> Self {
        let target = node.address().await;
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = with_port(&target, listener.local_addr().unwrap().port());
        let (hold, held) = watch::channel(false);
        let (count, waiting) = watch::channel(0);
        let port = target.iter().find_map(|part| match part {
            Protocol::Tcp(port) => Some(port),
            _ => None,
        });
        tokio::spawn(async move {
            while let Ok((near, _)) = listener.accept().await {
                let far = TcpStream::connect(("127.0.0.1", port.unwrap())).await.unwrap();
                let (near, far) = (near.into_split(), far.into_split());
                tokio::spawn(pump(near.0, far.1, held.clone(), Some(count.clone())));
                tokio::spawn(pump(far.0, near.1, held.clone(), None));
            }
        });
        Self {
            address,
            hold,
            waiting,
        }
    }

    /// Lets go when so many bytes wait on their way to the node.
    async fn let_go_with(&mut self, bytes: usize) {
        within(self.waiting.wait_for(|waiting| *waiting >= bytes))
            .await
            .unwrap();
        self.hold.send_replace(false);
    }
}

async fn pump(
    mut from: OwnedReadHalf,
    mut to: OwnedWriteHalf,
    mut held: watch::Receiver<bool>,
    count: Option<watch::Sender<usize>>,
) {
    let mut waiting = Vec::new();
    loop {
        tokio::select! {
            read = from.read_buf(&mut waiting) => if !matches!(read, Ok(1..)) { return },
            changed = held.changed() => if changed.is_err() { return },
        }
        if let Some(count) = &count {
            count.send_replace(waiting.len());
        }
        if !*held.borrow() {
            if to.write_all(&waiting).await.is_err() {
                return;
            }
            waiting.clear();
        }
    }
}

fn with_port(address: &Multiaddr, port: u16) -> Multiaddr {
    let parts = address.iter().map(|part| match part {
        Protocol::Tcp(_) => Protocol::Tcp(port),
        other => other,
    });
    parts.collect()
}

async fn members_over_a_line() -> (Node, Node, Line) {
    let (mut a, mut b) = (Node::start(1), Node::start(2));
    a.tell(members(&[&b])).await;
    b.tell(members(&[&a])).await;
    let line = Line::to(&mut b).await;
    let address = line.address.to_string();
    a.tell(NetworkCommand::Dial { address }).await;
    while !a.connected(&b).await {}
    while !b.connected(&a).await {}
    (a, b, line)
}

#[tokio::test]
async fn broadcasts_that_pile_up_do_not_end_later_ones() {
    const MANY: u64 = 150;
    let (a, mut b, mut line) = members_over_a_line().await;
    hears_broadcasts(&a, &mut b, 0).await;
    line.hold.send_replace(true);
    for seq in 1000..1000 + MANY {
        a.tell(NetworkCommand::Gossip(announcement(&a, seq))).await;
    }
    line.let_go_with(40_000).await;
    hears_broadcasts(&a, &mut b, 2000).await;
}

/// Broadcasts again and again, with numbers from `first` on, until one of these arrives.
async fn hears_broadcasts(a: &Node, b: &mut Node, first: u64) {
    let mut tick = tokio::time::interval(Duration::from_millis(50));
    within(async {
        for seq in first.. {
            tick.tick().await;
            a.tell(NetworkCommand::Gossip(announcement(a, seq))).await;
            while let Some(event) = b.try_next() {
                if let NetworkEvent::Gossip { message, .. } = event {
                    let GossipMessage::EventAnnounced { seq, .. } = message;
                    if seq >= first {
                        return;
                    }
                }
            }
        }
    })
    .await;
}

#[tokio::test]
async fn each_side_may_have_more_requests_than_a_connection_takes() {
    const MANY: u64 = 64;
    let (mut a, mut b, mut line) = members_over_a_line().await;
    line.hold.send_replace(true);
    for id in 0..MANY {
        let request = Request::Heads { digest: [7; 32] };
        a.ask(&b, id, request.clone()).await;
        b.ask(&a, id, request).await;
    }
    line.let_go_with(1000).await;
    let serve = async |node: &mut Node| {
        for _ in 0..MANY {
            let (_, id, _) = node.request().await;
            let response = Response::Same;
            node.tell(NetworkCommand::Respond { id, response }).await;
        }
        for id in 0..MANY {
            assert_eq!(node.response(id).await, Ok(Response::Same));
        }
    };
    tokio::join!(serve(&mut a), serve(&mut b));
}
