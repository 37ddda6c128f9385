//! Stream multiplexing: yamux, with the frame size adapted to the link's [throughput](Pace).
//!
//! Each frame costs a wake-up, an allocation and a system call on both sides, so fast links use four times
//! libp2p's frame size. Slow links use short frames, because a message waits for the frames ahead of it.
//!
//! When this side closes a connection, yamux does not wake the tasks waiting on its streams, so this module
//! does. A transfer would otherwise take 20 s to notice and switch to another connection.

use std::collections::VecDeque;
use std::io;
use std::pin::Pin;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, PoisonError, Weak};
use std::task::{Context, Poll, Waker};
use std::time::Instant;

use futures::task::AtomicWaker;
use futures::{AsyncRead, AsyncWrite};
use libp2p::core::Endpoint;
use libp2p::core::muxing::{StreamMuxer, StreamMuxerEvent};
use yamux::{Connection, ConnectionError, Mode};

use super::forwarded::{Watched, With};
use super::keep_alive::KeepAlive;
use super::pace::{MAX_PORTION, Pace};
use super::pulse::SharedPulse;
use super::sockets::Sockets;

/// Bytes of the header of a frame.
const HEADER: usize = 12;
/// Streams of the other side that nobody has taken yet; further ones are closed. The other side opens no more before it
/// hears that these were taken.
const MAX_WAITING: usize = 256;

/// The name under which the multiplexer is negotiated.
pub(super) const YAMUX: &str = "/yamux/1.0.0";

/// A connection that carries streams.
#[derive(Debug)]
pub(super) struct Muxer<C> {
    connection: Connection<C>,
    /// Streams of the other side. yamux moves any bytes only while it is asked for these.
    waiting: VecDeque<Stream>,
    taker: Option<Waker>,
    /// The ends of all streams, until these are dropped.
    ends: Vec<Weak<End>>,
    /// How streams are found that this device forwards.
    with: Option<With>,
    /// Of all streams together.
    pace: Arc<Mutex<Pace>>,
    keep_alive: KeepAlive,
}

impl<C: AsyncRead + AsyncWrite + Unpin> Muxer<C> {
    pub(super) fn new(connection: C, role: Endpoint, pulse: SharedPulse) -> Self {
        let mode = if role.is_dialer() {
            Mode::Client
        } else {
            Mode::Server
        };
        let mut config = yamux::Config::default();
        config.set_split_send_size(MAX_PORTION - HEADER);
        Self {
            connection: Connection::new(connection, config, mode),
            waiting: VecDeque::new(),
            taker: None,
            ends: Vec::new(),
            with: None,
            pace: Arc::new(Mutex::new(Pace::new(Instant::now()))),
            keep_alive: KeepAlive::new(pulse, role.is_dialer()),
        }
    }

    /// Has it find the streams whose bytes are forwarded.
    pub(super) fn watched(mut self, with: Option<With>) -> Self {
        self.with = with;
        self
    }

    /// Sets the connections whose number determines how often this one is probed.
    pub(super) fn among(mut self, sockets: Sockets) -> Self {
        self.keep_alive.sockets = sockets;
        self
    }

    fn stream(&mut self, stream: yamux::Stream) -> Stream {
        if self.ends.len() == self.ends.capacity() {
            self.ends.retain(|end| end.strong_count() > 0);
            self.ends.reserve(self.ends.len() + 1);
        }
        let end = Arc::default();
        self.ends.push(Arc::downgrade(&end));
        let pace = Arc::clone(&self.pace);
        let pulse = self.keep_alive.pulse.clone();
        Stream {
            stream,
            end,
            pace,
            pulse,
        }
    }

    fn poll_next(&mut self, cx: &mut Context<'_>) -> Poll<Result<Stream, ConnectionError>> {
        let next = self.connection.poll_next_inbound(cx);
        let next = next.map(|stream| stream.unwrap_or(Err(ConnectionError::Closed)));
        next.map_ok(|stream| self.stream(stream))
    }
}

impl<C: AsyncRead + AsyncWrite + Unpin> StreamMuxer for Muxer<C> {
    type Substream = Watched<Stream>;
    type Error = ConnectionError;

    fn poll_inbound(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
    ) -> Poll<Result<Watched<Stream>, ConnectionError>> {
        let next = match self.waiting.pop_front() {
            Some(stream) => Poll::Ready(Ok(stream)),
            None => self.poll_next(cx),
        };
        if next.is_pending() {
            self.taker = Some(cx.waker().clone());
        }
        next.map_ok(|stream| Watched::inbound(stream, self.with.as_ref()))
    }

    fn poll_outbound(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
    ) -> Poll<Result<Watched<Stream>, ConnectionError>> {
        let opened = self.connection.poll_new_outbound(cx);
        opened.map_ok(|stream| Watched::outbound(self.stream(stream), self.with.as_ref()))
    }

    fn poll_close(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Result<(), ConnectionError>> {
        self.keep_alive.pulse.lock().closing(Instant::now().into());
        let closed = self.connection.poll_close(cx);
        for end in self.ends.drain(..).filter_map(|end| end.upgrade()) {
            end.reach();
        }
        closed
    }

    fn poll(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
    ) -> Poll<Result<StreamMuxerEvent, ConnectionError>> {
        let this = &mut *self;
        this.keep_alive.probe(&mut this.connection, cx)?;
        while let Poll::Ready(stream) = self.poll_next(cx) {
            let stream = stream?;
            if self.waiting.len() >= MAX_WAITING {
                tracing::debug!("Stream closed: too many are waiting");
                continue;
            }
            self.waiting.push_back(stream);
            if let Some(taker) = self.taker.take() {
                taker.wake();
            }
        }
        self.keep_alive.schedule(cx);
        Poll::Pending
    }
}

/// A stream that ends when this side closes its connection.
#[derive(Debug)]
pub(super) struct Stream {
    stream: yamux::Stream,
    end: Arc<End>,
    pace: Arc<Mutex<Pace>>,
    pulse: SharedPulse,
}

/// Whether the connection of a stream was closed, and who waits on the stream: reader and writer may be different tasks.
#[derive(Debug, Default)]
struct End {
    is_reached: AtomicBool,
    reader: AtomicWaker,
    writer: AtomicWaker,
}

impl End {
    fn reach(&self) {
        self.is_reached.store(true, Ordering::Release);
        self.reader.wake();
        self.writer.wake();
    }

    /// Has one of the two woken at the end; returns whether it has come.
    fn is_reached(&self, waiting: &AtomicWaker, cx: &Context<'_>) -> bool {
        waiting.register(cx.waker());
        self.is_reached.load(Ordering::Acquire)
    }
}

impl AsyncRead for Stream {
    fn poll_read(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &mut [u8]) -> Poll<io::Result<usize>> {
        let read = Pin::new(&mut self.stream).poll_read(cx, buf);
        if let Poll::Ready(Ok(count @ 1..)) = read {
            self.pulse.lock().used(count, false, Instant::now().into());
        }
        if read.is_pending() && self.end.is_reached(&self.end.reader, cx) {
            return Poll::Ready(Err(io::ErrorKind::ConnectionAborted.into()));
        }
        read
    }
}

impl AsyncWrite for Stream {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &[u8]) -> Poll<io::Result<usize>> {
        let Self {
            stream, pace, pulse, ..
        } = &mut *self;
        let pace = || pace.lock().unwrap_or_else(PoisonError::into_inner);
        let frame = &buf[..buf.len().min(pace().portion(Instant::now()) - HEADER)];
        let written = Pin::new(stream).poll_write(cx, frame);
        if let Poll::Ready(Ok(count)) = written {
            pace().sent(count);
            pulse.lock().used(count, true, Instant::now().into());
        }
        if written.is_pending() && self.end.is_reached(&self.end.writer, cx) {
            return Poll::Ready(Err(io::ErrorKind::ConnectionAborted.into()));
        }
        written
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_flush(cx)
    }

    fn poll_close(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_close(cx)
    }
}

#[cfg(test)]
mod tests {
    use std::future::poll_fn;
    use std::time::Duration;

    use futures::{AsyncReadExt as _, AsyncWriteExt as _};
    use tokio_util::compat::TokioAsyncReadCompatExt as _;

    use super::*;
    use crate::line::MonitoredStream;
    use crate::pulse::{TIMING, Timing};

    /// Drives a connection as libp2p does, which drops a stream that ends before naming a protocol. Stops when `is_done`.
    async fn drive<C: AsyncRead + AsyncWrite + Unpin>(
        muxer: &mut Muxer<C>,
        mut is_done: impl FnMut() -> bool,
    ) -> Result<(), ConnectionError> {
        poll_fn(|cx| {
            let _pending = Pin::new(&mut *muxer).poll(cx)?;
            while Pin::new(&mut *muxer).poll_inbound(cx)?.is_ready() {}
            if is_done() {
                Poll::Ready(Ok(()))
            } else {
                Poll::Pending
            }
        })
        .await
    }

    #[tokio::test]
    async fn every_probe_is_answered_and_a_silent_peer_is_dropped_after_a_write() {
        for is_silent in [false, true] {
            let busy = Duration::from_millis(20);
            let patience = if is_silent { 3 * busy } else { TIMING.patience };
            let pulse = SharedPulse::new(Timing { busy, patience });
            let (near, far) = tokio::io::duplex(1 << 16);
            let line = MonitoredStream::new(near.compat(), pulse.clone(), Arc::default());
            let mut near = Muxer::new(line, Endpoint::Dialer, pulse.clone());
            let mut far = Muxer::new(far.compat(), Endpoint::Listener, SharedPulse::new(TIMING));
            if is_silent {
                let opened = poll_fn(|cx| Pin::new(&mut near).poll_outbound(cx)).await;
                opened.unwrap().write_all(b"lock").await.unwrap();
                assert!(drive(&mut near, || false).await.is_err());
                continue;
            }
            tokio::spawn(async move { drive(&mut far, || false).await });
            for _ in 0..3 {
                pulse.lock().used(1 << 20, true, Instant::now().into());
                let is_waiting = || pulse.lock().end().is_some();
                drive(&mut near, is_waiting).await.unwrap();
                drive(&mut near, || !is_waiting()).await.unwrap();
            }
        }
    }

    #[tokio::test]
    async fn on_a_slow_line_a_message_waits_for_little_of_a_file() {
        let (near, far) = tokio::io::duplex(100);
        let mut muxer = Muxer::new(near.compat(), Endpoint::Dialer, SharedPulse::new(TIMING));
        let mut file = poll_fn(|cx| Pin::new(&mut muxer).poll_outbound(cx))
            .await
            .unwrap();
        let mut message = poll_fn(|cx| Pin::new(&mut muxer).poll_outbound(cx))
            .await
            .unwrap();
        tokio::spawn(async move { file.write_all(&vec![0; 1 << 20]).await });
        tokio::spawn(poll_fn(move |cx| Pin::new(&mut muxer).poll(cx)));
        let (mut far, mut passed) = (far.compat(), vec![0; 10 << 10]);
        far.read_exact(&mut passed).await.unwrap();
        message.write_all(b"lock").await.unwrap();
        far.read_exact(&mut passed).await.unwrap();
        assert!(passed.windows(4).any(|bytes| bytes == b"lock"));
    }

    #[tokio::test]
    async fn who_waits_on_a_stream_learns_that_this_side_closes_the_connection() {
        let (near, _far) = tokio::io::duplex(1 << 20);
        let mut muxer = Muxer::new(near.compat(), Endpoint::Dialer, SharedPulse::new(TIMING));
        let opened = poll_fn(|cx| Pin::new(&mut muxer).poll_outbound(cx)).await;
        let (mut reader, mut writer) = opened.unwrap().split();
        let reading = tokio::spawn(async move { reader.read(&mut [0]).await });
        let writing = tokio::spawn(async move { writer.write_all(&vec![0; 16 << 20]).await });
        // Until what may be written without an answer is: there is one thread, on which each has its turn.
        for _ in 0..100 {
            let moved = poll_fn(|cx| Poll::Ready(Pin::new(&mut muxer).poll(cx))).await;
            assert!(moved.is_pending());
            tokio::task::yield_now().await;
        }
        assert!(!reading.is_finished() && !writing.is_finished());
        poll_fn(|cx| Pin::new(&mut muxer).poll_close(cx)).await.unwrap();
        assert!(reading.await.unwrap().is_err());
        assert!(writing.await.unwrap().is_err());
    }
}
