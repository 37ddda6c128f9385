//! A TCP socket whose kernel queues only a few [portions](Pace::portion) besides the bytes in flight.

use std::io;
use std::pin::Pin;
use std::task::{Context, Poll, ready};
use std::time::Instant;

use futures::{AsyncRead, AsyncWrite};
use libp2p::tcp::tokio::TcpStream;
use p2p_sync_platform::net;
use socket2::SockRef;
use tokio::io::Interest;
use tokio::runtime::{self, Handle};

use super::pace::{MAX_PORTION, Pace};

/// Portions that the kernel may queue. It asks for more when half of them are left, which must last until this process runs.
const QUEUED: usize = 4;

/// See the module.
pub(super) struct ShortQueue {
    socket: TcpStream,
    /// The runtime that polls the kernel for the socket.
    runtime: runtime::Id,
    pace: Pace,
    /// The portion that the kernel's limit was set for.
    portion: usize,
}

impl ShortQueue {
    pub(super) fn new(socket: TcpStream) -> Self {
        Self {
            socket,
            runtime: Handle::current().id(),
            pace: Pace::new(Instant::now()),
            portion: 0,
        }
    }

    /// Moves the socket to the runtime of the folder that has taken the connection. Otherwise every wake-up would pass through a
    /// thread of the shared port.
    fn follow_runtime(&mut self) -> io::Result<()> {
        let current = Handle::current().id();
        if std::mem::replace(&mut self.runtime, current) != current {
            let copy = SockRef::from(&self.socket.0).try_clone()?;
            self.socket = TcpStream(tokio::net::TcpStream::from_std(copy.into())?);
        }
        Ok(())
    }

    fn follow_pace(&mut self) {
        let portion = self.pace.portion(Instant::now());
        if std::mem::replace(&mut self.portion, portion) != portion {
            let limit = u32::try_from(QUEUED * portion).unwrap_or(u32::MAX);
            if let Err(error) = net::limit_unsent(&self.socket.0, limit) {
                tracing::debug!(%error, "Cannot limit the queue of a socket");
            }
        }
    }

    /// Waits until the kernel asks for more. Unasked, it would take up to 64 KiB beyond its limit to fill its last buffer.
    fn poll_room(&self, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        let socket = &self.socket.0;
        let ask = || {
            if net::is_writable(socket) {
                Ok(())
            } else {
                Err(io::ErrorKind::WouldBlock.into())
            }
        };
        loop {
            ready!(socket.poll_write_ready(cx))?;
            if socket.try_io(Interest::WRITABLE, ask).is_ok() {
                return Poll::Ready(Ok(()));
            }
        }
    }
}

impl AsyncRead for ShortQueue {
    fn poll_read(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &mut [u8]) -> Poll<io::Result<usize>> {
        self.follow_runtime()?;
        Pin::new(&mut self.socket).poll_read(cx, buf)
    }
}

impl AsyncWrite for ShortQueue {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &[u8]) -> Poll<io::Result<usize>> {
        self.follow_runtime()?;
        self.follow_pace();
        if self.portion < MAX_PORTION {
            ready!(self.poll_room(cx))?;
        }
        let count = ready!(Pin::new(&mut self.socket).poll_write(cx, buf))?;
        self.pace.sent(count);
        Poll::Ready(Ok(count))
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.socket).poll_flush(cx)
    }

    fn poll_close(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.socket).poll_close(cx)
    }
}

#[cfg(test)]
mod tests {
    use futures::{AsyncWriteExt as _, FutureExt as _};
    use tokio::io::AsyncReadExt as _;

    use super::super::pace::MIN_PORTION;
    use super::*;

    #[tokio::test]
    async fn little_is_queued_while_the_other_end_takes_nothing_and_all_arrives_when_it_does() {
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        SockRef::from(&listener).set_recv_buffer_size(8 << 10).unwrap();
        let near = tokio::net::TcpStream::connect(listener.local_addr().unwrap());
        let mut near = ShortQueue::new(TcpStream(near.await.unwrap()));
        let (mut far, _) = listener.accept().await.unwrap();
        let mut taken = near.write(&[1]).await.unwrap();
        while let Some(count) = near.write(&[1; MIN_PORTION]).now_or_never() {
            taken += count.unwrap();
        }
        assert!(taken <= 32 << 10, "{taken} bytes");
        let (more, mut all) = (vec![1; 50_000], vec![0; taken + 50_000]);
        tokio::try_join!(near.write_all(&more), far.read_exact(&mut all)).unwrap();
    }
}
