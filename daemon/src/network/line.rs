//! Detects dead links by monitoring a connection's underlying byte stream.
//!
//! A link is alive while bytes arrive or blocked writes resume, which shows that the peer accepted earlier
//! bytes. Both sides ping often enough to keep an idle link alive. A ping timeout would be unreliable: on a
//! slow link the reply waits behind queued data.
//!
//! After [`PATIENCE`] without activity, reads and writes fail, and libp2p drops the connection at once. A
//! graceful close would wait for the send queue to drain. On a dead link that takes 15 minutes, during which
//! the peer counts as connected, is not redialled, and loses requests.
//!
//! A link that delivers bytes but no acknowledgements is left to the kernel's timeout.

use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use futures::{AsyncRead, AsyncWrite};
use tokio::time::{Instant, Sleep};

use super::sockets::Cut;

/// How long a line may give no sign of life: some pings long, and longer than a radio link takes to repeat what it lost.
pub(super) const PATIENCE: Duration = Duration::from_secs(20);

/// A stream that fails when its line is dead, or was cut.
pub(super) struct Line<S> {
    stream: S,
    cut: Arc<Cut>,
    pulse: Pulse,
    /// Wakes the reader and the writer, which may be different tasks.
    read_alarm: Pin<Box<Sleep>>,
    write_alarm: Pin<Box<Sleep>>,
}

/// The signs of life.
#[derive(Debug)]
struct Pulse {
    last: Instant,
    patience: Duration,
    /// Whether the kernel took no bytes when it was last given some.
    is_blocked: bool,
}

impl Pulse {
    const fn received(&mut self, now: Instant) {
        self.last = now;
    }

    /// Records that the kernel took bytes. On a dead line it does so as well, until its queue is full.
    const fn sent(&mut self, now: Instant) {
        if self.is_blocked {
            self.last = now;
        }
        self.is_blocked = false;
    }

    const fn blocked(&mut self) {
        self.is_blocked = true;
    }

    /// Returns when the line is dead, if it gives no other sign until then.
    fn end(&self) -> Instant {
        self.last + self.patience
    }
}

impl<S> Line<S> {
    pub(super) fn new(stream: S, patience: Duration, cut: Arc<Cut>) -> Self {
        let pulse = Pulse {
            last: Instant::now(),
            patience,
            is_blocked: false,
        };
        let alarm = || Box::pin(tokio::time::sleep_until(pulse.end()));
        Self {
            stream,
            cut,
            read_alarm: alarm(),
            write_alarm: alarm(),
            pulse,
        }
    }
}

/// Is ready when the line is dead. The alarm is set anew only when it rings, not with each sign of life.
fn poll_dead<T>(pulse: &Pulse, alarm: &mut Pin<Box<Sleep>>, cx: &mut Context<'_>) -> Poll<io::Result<T>> {
    loop {
        ready!(alarm.as_mut().poll(cx));
        if pulse.end() <= Instant::now() {
            let error = io::Error::new(io::ErrorKind::TimedOut, "The connection timed out");
            return Poll::Ready(Err(error));
        }
        alarm.as_mut().reset(pulse.end());
    }
}

impl<S: AsyncRead + Unpin> AsyncRead for Line<S> {
    fn poll_read(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &mut [u8]) -> Poll<io::Result<usize>> {
        let this = &mut *self;
        this.cut.check(cx)?;
        let read = Pin::new(&mut this.stream).poll_read(cx, buf);
        if read.is_pending() {
            return poll_dead(&this.pulse, &mut this.read_alarm, cx);
        }
        this.pulse.received(Instant::now());
        read
    }
}

impl<S: AsyncWrite + Unpin> AsyncWrite for Line<S> {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &[u8]) -> Poll<io::Result<usize>> {
        let this = &mut *self;
        this.cut.check(cx)?;
        let written = Pin::new(&mut this.stream).poll_write(cx, buf);
        if written.is_pending() {
            this.pulse.blocked();
            return poll_dead(&this.pulse, &mut this.write_alarm, cx);
        }
        this.pulse.sent(Instant::now());
        written
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        let this = &mut *self;
        this.cut.check(cx)?;
        match Pin::new(&mut this.stream).poll_flush(cx) {
            Poll::Pending => poll_dead(&this.pulse, &mut this.write_alarm, cx),
            flushed @ Poll::Ready(_) => flushed,
        }
    }

    fn poll_close(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        let this = &mut *self;
        this.cut.check(cx)?;
        match Pin::new(&mut this.stream).poll_close(cx) {
            Poll::Pending => poll_dead(&this.pulse, &mut this.write_alarm, cx),
            closed @ Poll::Ready(_) => closed,
        }
    }
}

#[cfg(test)]
mod tests {
    use futures::{AsyncReadExt, AsyncWriteExt};
    use tokio::net::{TcpListener, TcpStream};

    use libp2p::tcp;

    use super::*;
    use crate::network::sockets::Sockets;

    const SECOND: Duration = Duration::from_secs(1);

    #[test]
    fn a_line_lives_while_bytes_arrive_and_ends_when_they_cease() {
        let mut pulse = pulse();
        let start = pulse.last;
        for number in 1..10 {
            let now = start + 19 * SECOND * number;
            assert!(now < pulse.end());
            pulse.received(now);
        }
        assert_eq!(pulse.end(), start + 19 * SECOND * 9 + PATIENCE);
    }

    #[test]
    fn bytes_that_only_fill_the_queue_are_no_sign_of_life() {
        let mut pulse = pulse();
        let end = pulse.end();
        pulse.sent(pulse.last + SECOND);
        assert_eq!(pulse.end(), end);
        pulse.blocked();
        assert_eq!(pulse.end(), end);
    }

    #[test]
    fn a_queue_that_moves_again_is_a_sign_of_life() {
        let mut pulse = pulse();
        let now = pulse.last + 15 * SECOND;
        pulse.blocked();
        pulse.sent(now);
        assert_eq!(pulse.end(), now + PATIENCE);
        pulse.sent(now + SECOND);
        assert_eq!(pulse.end(), now + PATIENCE);
    }

    #[tokio::test]
    async fn reading_and_writing_fail_when_the_other_end_is_silent() {
        let mute = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let stream = TcpStream::connect(mute.local_addr().unwrap()).await.unwrap();
        let mut line = Line::new(
            tcp::tokio::TcpStream(stream),
            Duration::from_millis(50),
            Arc::default(),
        );
        let page = vec![0; 1 << 20];
        let failed = loop {
            if let Err(error) = line.write_all(&page).await {
                break error;
            }
        };
        assert_eq!(failed.kind(), io::ErrorKind::TimedOut);
        assert_eq!(
            line.read(&mut [0]).await.unwrap_err().kind(),
            io::ErrorKind::TimedOut
        );
    }

    async fn connected(sockets: &Sockets) -> (Line<tcp::tokio::TcpStream>, TcpStream) {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let stream = TcpStream::connect(listener.local_addr().unwrap()).await.unwrap();
        let cut = Arc::default();
        sockets.add((stream.local_addr().unwrap(), stream.peer_addr().unwrap()), &cut);
        let line = Line::new(tcp::tokio::TcpStream(stream), PATIENCE, cut);
        (line, listener.accept().await.unwrap().0)
    }

    #[tokio::test]
    async fn a_cut_line_fails_its_reader_and_writer_at_once() {
        let sockets = Sockets::default();
        let (mut line, far) = connected(&sockets).await;
        let (mut other, mut other_far) = connected(&sockets).await;
        let remote = far.local_addr().unwrap();
        let mut byte = [0];
        let (read, ()) = tokio::join!(line.read(&mut byte), async { sockets.cut_to(remote) });
        assert_eq!(read.unwrap_err().kind(), io::ErrorKind::ConnectionAborted);
        assert!(line.write(&[1]).await.is_err());
        tokio::io::AsyncWriteExt::write_all(&mut other_far, &[7])
            .await
            .unwrap();
        assert_eq!(other.read(&mut byte).await.unwrap(), 1, "another line goes on");
        sockets.cut_from("127.0.0.1".parse().unwrap());
        assert!(other.read(&mut byte).await.is_err());
    }

    fn pulse() -> Pulse {
        Pulse {
            last: Instant::now(),
            patience: PATIENCE,
            is_blocked: false,
        }
    }
}
