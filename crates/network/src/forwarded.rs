//! Identifies the streams that this device relays, so that its bandwidth limits apply to them.
//!
//! libp2p's relay copies bytes between two streams without exposing or throttling them. But each stream
//! starts with its protocol name: the source opens a "hop" stream to this device, which opens a "stop" stream
//! to the destination.

use std::io;
use std::mem;
use std::pin::Pin;
use std::sync::{Arc, OnceLock};
use std::task::{Context, Poll, ready};

use futures::{AsyncRead, AsyncWrite};
use p2p_sync_core::ids::DeviceId;

const HOP: &[u8] = b"/libp2p/circuit/relay/0.2.0/hop\n";
const STOP: &[u8] = b"/libp2p/circuit/relay/0.2.0/stop\n";
/// The name of a protocol stands on the second line, after that of the negotiation.
const LINES: usize = 2;
/// Bytes after which a stream without two lines is taken for another one.
const LONGEST: usize = 256;

/// A stream of bytes both ways.
pub trait Duplex: AsyncRead + AsyncWrite + Send + Unpin {}
impl<S: AsyncRead + AsyncWrite + Send + Unpin> Duplex for S {}

/// What is put around a stream with a device.
pub type Around = Box<dyn Fn(DeviceId, Box<dyn Duplex>) -> Box<dyn Duplex> + Send + Sync>;

/// What is put around forwarded streams; nothing until it is set.
#[derive(Clone, Default)]
pub(super) struct Forwarding(Arc<OnceLock<Around>>);

impl Forwarding {
    pub(super) fn set(&self, around: Around) {
        // Only the first one counts, and there is no second.
        let _ = self.0.set(around);
    }
}

/// The forwarding of one connection's streams.
#[derive(Clone)]
pub(super) struct With {
    pub(super) device: DeviceId,
    pub(super) forwarding: Forwarding,
}

impl std::fmt::Debug for With {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_tuple("With").field(&self.device).finish()
    }
}

/// A stream that is looked at until its protocol is known.
pub(super) enum Watched<S> {
    New(S, Box<Watch>),
    Known(S),
    Forwarded(Box<dyn Duplex>),
    /// While the protocol becomes known.
    Nothing,
}

pub(super) struct Watch {
    with: With,
    name: &'static [u8],
    first: Vec<u8>,
}

impl<S: Duplex + 'static> Watched<S> {
    /// A stream that the other side opened.
    pub(super) fn inbound(stream: S, with: Option<&With>) -> Self {
        Self::new(stream, with, HOP)
    }

    /// A stream that this side opened.
    pub(super) fn outbound(stream: S, with: Option<&With>) -> Self {
        Self::new(stream, with, STOP)
    }

    fn new(stream: S, with: Option<&With>, name: &'static [u8]) -> Self {
        let Some(with) = with.filter(|with| with.forwarding.0.get().is_some()) else {
            return Self::Known(stream);
        };
        let watch = Watch {
            with: with.clone(),
            name,
            first: Vec::new(),
        };
        Self::New(stream, Box::new(watch))
    }

    /// Looks at bytes that its opener sent.
    fn look(&mut self, bytes: &[u8]) {
        let Self::New(_, watch) = self else { return };
        watch.first.extend(bytes.iter().take(LONGEST));
        let lines = watch.first.iter().filter(|byte| **byte == b'\n').count();
        if lines < LINES && watch.first.len() < LONGEST {
            return;
        }
        if let Self::New(stream, watch) = mem::replace(self, Self::Nothing) {
            let is_named = watch
                .first
                .windows(watch.name.len())
                .any(|part| part == watch.name);
            let around = watch.with.forwarding.0.get().filter(|_| is_named);
            *self = match around {
                Some(around) => Self::Forwarded(around(watch.with.device, Box::new(stream))),
                None => Self::Known(stream),
            };
        }
    }

    fn stream(&mut self) -> io::Result<Pin<&mut dyn Duplex>> {
        match self {
            Self::New(stream, _) | Self::Known(stream) => Ok(Pin::new(stream)),
            Self::Forwarded(stream) => Ok(Pin::new(stream)),
            Self::Nothing => Err(io::ErrorKind::BrokenPipe.into()),
        }
    }

    fn is_opener(&self) -> bool {
        matches!(self, Self::New(_, watch) if watch.name == STOP)
    }
}

impl<S: Duplex + 'static> AsyncRead for Watched<S> {
    fn poll_read(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &mut [u8]) -> Poll<io::Result<usize>> {
        if let Self::Known(stream) = &mut *self {
            return Pin::new(stream).poll_read(cx, buf);
        }
        let count = ready!(self.stream()?.poll_read(cx, buf))?;
        if !self.is_opener() {
            self.look(&buf[..count]);
        }
        Poll::Ready(Ok(count))
    }
}

impl<S: Duplex + 'static> AsyncWrite for Watched<S> {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &[u8]) -> Poll<io::Result<usize>> {
        if let Self::Known(stream) = &mut *self {
            return Pin::new(stream).poll_write(cx, buf);
        }
        let count = ready!(self.stream()?.poll_write(cx, buf))?;
        if self.is_opener() {
            self.look(&buf[..count]);
        }
        Poll::Ready(Ok(count))
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.stream()?.poll_flush(cx)
    }

    fn poll_close(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.stream()?.poll_close(cx)
    }
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicUsize, Ordering};

    use futures::{AsyncReadExt, AsyncWriteExt};
    use tokio_util::compat::{Compat, TokioAsyncReadCompatExt};

    use super::*;

    const HEADER: &[u8] = b"\x13/multistream/1.0.0\n";

    /// Returns how many streams something is put around, and what a connection is given to find them.
    fn counted() -> (Arc<AtomicUsize>, With) {
        let count = Arc::new(AtomicUsize::new(0));
        let forwarding = Forwarding::default();
        let counter = Arc::clone(&count);
        forwarding.set(Box::new(move |_, stream| {
            counter.fetch_add(1, Ordering::Relaxed);
            stream
        }));
        let device = DeviceId::new([1; 32]);
        (count, With { device, forwarding })
    }

    fn pair() -> (Compat<tokio::io::DuplexStream>, Compat<tokio::io::DuplexStream>) {
        let (near, far) = tokio::io::duplex(4096);
        (near.compat(), far.compat())
    }

    /// Sends a protocol's name one way, and an answer the other way; returns on how many of the two ends it was forwarded.
    async fn speak(name: &[u8]) -> usize {
        let (count, with) = counted();
        let (near, far) = pair();
        let mut opener = Watched::outbound(near, Some(&with));
        let mut other = Watched::inbound(far, Some(&with));
        let said = [HEADER, b"\x21", name, b"and more"].concat();
        opener.write_all(&said).await.unwrap();
        let mut heard = vec![0; said.len()];
        for part in heard.chunks_mut(7) {
            other.read_exact(part).await.unwrap();
        }
        assert_eq!(heard, said);
        other.write_all(HOP).await.unwrap();
        other.close().await.unwrap();
        let mut answer = Vec::new();
        opener.read_to_end(&mut answer).await.unwrap();
        assert_eq!(answer, HOP);
        count.load(Ordering::Relaxed)
    }

    #[tokio::test]
    async fn who_opens_stop_and_who_is_asked_to_hop_forwards() {
        assert_eq!(
            speak(HOP).await,
            1,
            "its opener wants to reach somebody, and forwards nothing"
        );
        assert_eq!(
            speak(STOP).await,
            1,
            "its other end is reached, and forwards nothing"
        );
        assert_eq!(speak(b"/p2p-sync/content/1\n").await, 0);
        assert_eq!(speak(&[b'x'; 400]).await, 0);
    }
}
