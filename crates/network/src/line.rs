//! Reports the signs of life of a connection's byte stream to its [`Pulse`](super::pulse::Pulse), and fails when the link is dead.
//!
//! A link is alive while bytes arrive or blocked writes resume, which shows that the peer accepted earlier bytes.
//!
//! On a dead link reads and writes fail, and libp2p drops the connection at once. A graceful close would wait for the send queue
//! to drain. That takes 15 minutes, during which the peer counts as connected, is not redialled, and loses requests.
//!
//! A link that delivers bytes but no acknowledgements is left to the kernel's timeout.

use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};

use futures::{AsyncRead, AsyncWrite};
use tokio::time::{Instant, Sleep};

use super::pulse::SharedPulse;
use super::sockets::Cut;

/// A stream that fails when its line is dead, or was cut.
pub(super) struct MonitoredStream<S> {
    stream: S,
    cut: Arc<Cut>,
    pulse: SharedPulse,
    /// Wakes the reader and the writer, which may be different tasks.
    read_alarm: Alarm,
    write_alarm: Alarm,
}

/// A timer that follows a changing deadline. An outdated one must not wake the connection: yamux would send a ping.
#[derive(Debug, Default)]
pub(super) struct Alarm(Option<Pin<Box<Sleep>>>);

impl Alarm {
    /// Is ready once `at` has passed; never for `None`.
    pub(super) fn poll_at(&mut self, at: Option<Instant>, cx: &mut Context<'_>) -> Poll<()> {
        let Some(at) = at else {
            self.0 = None;
            return Poll::Pending;
        };
        let sleep = (self.0).get_or_insert_with(|| Box::pin(tokio::time::sleep_until(at)));
        if sleep.deadline() != at {
            sleep.as_mut().reset(at);
        }
        sleep.as_mut().poll(cx)
    }
}

impl<S> MonitoredStream<S> {
    pub(super) fn new(stream: S, pulse: SharedPulse, cut: Arc<Cut>) -> Self {
        Self {
            stream,
            cut,
            pulse,
            read_alarm: Alarm::default(),
            write_alarm: Alarm::default(),
        }
    }
}

/// Is ready when the line is dead.
fn poll_dead<T>(pulse: &SharedPulse, alarm: &mut Alarm, cx: &mut Context<'_>) -> Poll<io::Result<T>> {
    let end = pulse.lock().end();
    ready!(alarm.poll_at(end, cx));
    let error = io::Error::new(io::ErrorKind::TimedOut, "The connection timed out");
    Poll::Ready(Err(error))
}

impl<S: AsyncRead + Unpin> AsyncRead for MonitoredStream<S> {
    fn poll_read(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &mut [u8]) -> Poll<io::Result<usize>> {
        let this = &mut *self;
        this.cut.check(cx)?;
        let read = Pin::new(&mut this.stream).poll_read(cx, buf);
        if read.is_pending() {
            return poll_dead(&this.pulse, &mut this.read_alarm, cx);
        }
        this.pulse.lock().received(Instant::now());
        read
    }
}

impl<S: AsyncWrite + Unpin> AsyncWrite for MonitoredStream<S> {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &[u8]) -> Poll<io::Result<usize>> {
        let this = &mut *self;
        this.cut.check(cx)?;
        let written = Pin::new(&mut this.stream).poll_write(cx, buf);
        if written.is_pending() {
            this.pulse.lock().blocked();
            return poll_dead(&this.pulse, &mut this.write_alarm, cx);
        }
        this.pulse.lock().sent(Instant::now());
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
    use std::time::Duration;

    use futures::{AsyncReadExt, AsyncWriteExt};
    use tokio::net::{TcpListener, TcpStream};

    use libp2p::tcp;

    use super::*;
    use crate::pulse::{TIMING, Timing};
    use crate::sockets::Sockets;

    #[tokio::test]
    async fn reading_and_writing_fail_when_the_other_end_is_silent() {
        let mute = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let stream = TcpStream::connect(mute.local_addr().unwrap()).await.unwrap();
        let patience = Duration::from_millis(50);
        let pulse = SharedPulse::new(Timing { patience, ..TIMING });
        let mut line = MonitoredStream::new(tcp::tokio::TcpStream(stream), pulse, Arc::default());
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

    async fn connected(sockets: &Sockets) -> (MonitoredStream<tcp::tokio::TcpStream>, TcpStream) {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let stream = TcpStream::connect(listener.local_addr().unwrap()).await.unwrap();
        let cut = Arc::default();
        sockets.add((stream.local_addr().unwrap(), stream.peer_addr().unwrap()), &cut);
        let line = MonitoredStream::new(tcp::tokio::TcpStream(stream), SharedPulse::new(TIMING), cut);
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
}
