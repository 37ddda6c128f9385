//! Properties of the TLS channel over a connection that fragments and damages its bytes (`fuzz/corpus/tls`).
//!
//! Random bytes never get past the handshake, so an input scripts a connection between two real endpoints:
//!
//! ```text
//! direction u8 | fault u8 | offset u16 | segment u8 | capacity u8 | sizes 4 × u8 | bytes to insert
//! ```
//!
//! Whatever the fault, both sides terminate, authenticate only the true key, and read a prefix of what was written. They see a
//! clean end only after all of it. Without a fault everything arrives.

use std::cell::{Cell, RefCell};
use std::collections::VecDeque;
use std::io;
use std::pin::{Pin, pin};
use std::task::{Context, Poll, Waker};

use futures::future::join;
use futures::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use libp2p::PeerId;
use libp2p::identity::Keypair;

use super::channel::Channel;
use super::tls::Tls;

#[derive(Clone, Copy)]
enum Fault<'a> {
    Flip(u8),
    Skip,
    Insert(&'a [u8]),
    Cut,
}

/// One direction of the connection.
struct Wire<'a> {
    queue: RefCell<VecDeque<u8>>,
    capacity: usize,
    /// The most that one read returns.
    segment: usize,
    /// Applies to the byte at this offset.
    fault: Option<(usize, Fault<'a>)>,
    written: Cell<usize>,
    read: Cell<usize>,
    is_closed: Cell<bool>,
}

struct Socket<'a> {
    incoming: &'a Wire<'a>,
    outgoing: &'a Wire<'a>,
}

impl AsyncRead for Socket<'_> {
    fn poll_read(self: Pin<&mut Self>, _: &mut Context<'_>, buf: &mut [u8]) -> Poll<io::Result<usize>> {
        let wire = self.incoming;
        let mut queue = wire.queue.borrow_mut();
        if queue.is_empty() && !wire.is_closed.get() {
            return Poll::Pending;
        }
        let most = buf.len().min(wire.segment);
        let count = io::Read::read(&mut *queue, &mut buf[..most])?;
        wire.read.set(wire.read.get() + count);
        Poll::Ready(Ok(count))
    }
}

impl AsyncWrite for Socket<'_> {
    fn poll_write(self: Pin<&mut Self>, _: &mut Context<'_>, buf: &[u8]) -> Poll<io::Result<usize>> {
        let wire = self.outgoing;
        if wire.is_closed.get() {
            return Poll::Ready(Err(io::ErrorKind::BrokenPipe.into()));
        }
        let mut queue = wire.queue.borrow_mut();
        let count = buf.len().min(wire.capacity.saturating_sub(queue.len()));
        if count == 0 {
            return Poll::Pending;
        }
        let mut bytes = buf[..count].to_vec();
        let start = wire.written.replace(wire.written.get() + count);
        if let Some((offset, fault)) = wire.fault
            && let Some(at) = offset.checked_sub(start).filter(|at| *at < count)
        {
            match fault {
                Fault::Flip(bit) => bytes[at] ^= 1 << bit,
                Fault::Skip => drop(bytes.remove(at)),
                Fault::Insert(inserted) => drop(bytes.splice(at..at, inserted.iter().copied())),
                Fault::Cut => {
                    bytes.truncate(at);
                    wire.is_closed.set(true);
                }
            }
        }
        queue.extend(&bytes);
        Poll::Ready(Ok(count))
    }

    fn poll_flush(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn poll_close(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.outgoing.is_closed.set(true);
        Poll::Ready(Ok(()))
    }
}

/// Writes `data` and expects the same from the peer. Returns whether all of it arrived and ended cleanly.
///
/// The side that receives the damage closes last: a debug assertion in rustls fails if a bad record follows its own `close_notify`.
async fn exchange(
    handshake: impl Future<Output = io::Result<(PeerId, Channel<Socket<'_>>)>>,
    peer: PeerId,
    data: &[u8],
    sizes: [usize; 4],
    closes_last: bool,
) -> bool {
    let Ok((authenticated, channel)) = handshake.await else {
        return false;
    };
    assert_eq!(authenticated, peer);
    let (mut reader, mut writer) = channel.split();
    let write = async {
        let mut rest = data;
        for size in sizes {
            let (piece, later) = rest.split_at(size);
            writer.write_all(piece).await?;
            if size % 2 == 1 {
                writer.flush().await?;
            }
            rest = later;
        }
        if closes_last {
            writer.flush().await
        } else {
            writer.close().await
        }
    };
    let read = async {
        let (mut rest, mut buffer) = (data, vec![0; data.len()]);
        for size in sizes.into_iter().rev().cycle() {
            match reader.read(&mut buffer[..size]).await {
                Ok(0) => break,
                Ok(count) => {
                    rest = rest
                        .strip_prefix(&buffer[..count])
                        .expect("only written bytes arrive");
                }
                Err(_) => {
                    assert!(reader.read(&mut buffer).await.is_err(), "an error is final");
                    return false;
                }
            }
        }
        assert!(rest.is_empty(), "a truncated stream ended cleanly");
        true
    };
    let (written, is_complete) = join(write, read).await;
    let is_closed = !closes_last || writer.close().await.is_ok();
    written.is_ok() && is_complete && is_closed
}

pub(crate) fn check(bytes: &[u8]) {
    let Some((&[direction, fault, low, high, segment, capacity, a, b, c, d], inserted)) =
        bytes.split_first_chunk()
    else {
        return;
    };
    let fault = match fault % 12 {
        0 => None,
        1 => Some(Fault::Skip),
        2 => Some(Fault::Insert(inserted)),
        3 => Some(Fault::Cut),
        bit => Some(Fault::Flip(bit - 4)),
    };
    let offset = usize::from(u16::from_le_bytes([low, high]));
    let scale = |byte: u8| 1 + 3 * usize::from(byte).pow(2);
    let segment = scale(segment);
    // Small segments carry little data, to keep the run short.
    let sizes = [a, b, c, d].map(|size| scale(size).min(64 * segment));
    let wires = [0, 1].map(|side| Wire {
        queue: RefCell::default(),
        capacity: 256 + scale(capacity),
        segment,
        fault: fault
            .filter(|_| direction % 2 == side)
            .map(|fault| (offset, fault)),
        written: Cell::new(0),
        read: Cell::new(0),
        is_closed: Cell::new(false),
    });
    let mut data = vec![0; sizes.iter().sum()];
    blake3::Hasher::new().finalize_xof().fill(&mut data);
    let [(client, client_id), (server, server_id)] = [1, 2].map(|byte| {
        let key = Keypair::ed25519_from_bytes([byte; 32]).expect("32 bytes are a key");
        (Tls::new(&key).expect("an Ed25519 key"), key.public().to_peer_id())
    });
    let socket = |side: usize| Socket {
        incoming: &wires[1 - side],
        outgoing: &wires[side],
    };
    let both = join(
        exchange(
            client.connect(socket(0)),
            server_id,
            &data,
            sizes,
            wires[1].fault.is_some(),
        ),
        exchange(
            server.accept(socket(1)),
            client_id,
            &data,
            sizes,
            wires[0].fault.is_some(),
        ),
    );
    assert!(run(both, &wires) == (true, true) || fault.is_some());
}

/// Polls both sides to their end. When they stall, the connection is closed, as after a timeout.
fn run<T>(both: impl Future<Output = T>, wires: &[Wire<'_>; 2]) -> T {
    let state = || {
        wires
            .each_ref()
            .map(|wire| (wire.written.get(), wire.read.get(), wire.is_closed.get()))
    };
    let mut both = pin!(both);
    loop {
        let before = state();
        if let Poll::Ready(result) = both.as_mut().poll(&mut Context::from_waker(Waker::noop())) {
            return result;
        }
        if state() == before {
            assert!(
                wires.iter().any(|wire| !wire.is_closed.get()),
                "a side hangs on a closed connection"
            );
            wires.iter().for_each(|wire| wire.is_closed.set(true));
        }
    }
}

#[test]
fn the_corpus_and_its_mutations_pass() {
    crate::fuzz_replay::run("tls", 60, check);
}
