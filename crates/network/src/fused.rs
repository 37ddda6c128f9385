//! A stream that is not used again after a failed read.
//!
//! Outbound streams negotiate their protocol during the first read. If that fails, because the peer refuses the protocol or the
//! connection breaks, multistream-select panics on any further use, even on a close by the task that has the write half.

use std::io;
use std::pin::Pin;
use std::task::{Context, Poll};

use futures::{AsyncRead, AsyncWrite};

/// Fails every operation once a read has failed.
#[derive(Debug)]
pub struct Fused<S> {
    stream: S,
    failure: Option<io::ErrorKind>,
}

impl<S: Unpin> Fused<S> {
    pub const fn new(stream: S) -> Self {
        Self {
            stream,
            failure: None,
        }
    }

    fn usable(&mut self) -> io::Result<Pin<&mut S>> {
        match self.failure {
            Some(kind) => Err(io::Error::new(kind, "an earlier read from the stream failed")),
            None => Ok(Pin::new(&mut self.stream)),
        }
    }
}

impl<S: AsyncRead + Unpin> AsyncRead for Fused<S> {
    fn poll_read(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &mut [u8]) -> Poll<io::Result<usize>> {
        let read = self.usable()?.poll_read(cx, buf);
        if let Poll::Ready(Err(error)) = &read {
            self.failure = Some(error.kind());
        }
        read
    }
}

impl<S: AsyncWrite + Unpin> AsyncWrite for Fused<S> {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &[u8]) -> Poll<io::Result<usize>> {
        self.usable()?.poll_write(cx, buf)
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.usable()?.poll_flush(cx)
    }

    fn poll_close(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.usable()?.poll_close(cx)
    }
}
