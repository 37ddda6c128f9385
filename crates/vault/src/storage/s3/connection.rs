//! TCP connections that fail when they stall, however long a slow transfer takes.

use std::io;
use std::net::IpAddr;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use hyper::Uri;
use hyper_util::client::legacy::connect::{self, Connected, HttpConnector};
use hyper_util::rt::TokioIo;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::time::{Instant, Sleep};
use tower::{BoxError, Service, ServiceExt as _};

/// A byte stream to a server.
pub trait Connection: AsyncRead + AsyncWrite + Send + Unpin {}

impl<T: AsyncRead + AsyncWrite + Send + Unpin> Connection for T {}

impl connect::Connection for Box<dyn Connection> {
    fn connected(&self) -> Connected {
        Connected::new()
    }
}

/// Applies bandwidth limits to a connection with an address.
pub type Shaper = Arc<dyn Fn(Box<dyn Connection>, IpAddr) -> Box<dyn Connection> + Send + Sync>;

#[derive(Clone)]
pub(super) struct Connector {
    pub(super) stall: Duration,
    pub(super) shaper: Option<Shaper>,
}

impl Service<Uri> for Connector {
    type Response = TokioIo<Box<dyn Connection>>;
    type Error = BoxError;
    type Future = Pin<Box<dyn Future<Output = Result<Self::Response, BoxError>> + Send>>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), BoxError>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, uri: Uri) -> Self::Future {
        let (Self { stall, shaper }, mut tcp) = (self.clone(), HttpConnector::new());
        tcp.enforce_http(false);
        tcp.set_nodelay(true);
        tcp.set_connect_timeout(Some(stall / 4));
        Box::pin(async move {
            let stream = tcp.oneshot(uri).await?.into_inner();
            let (peer, deadline) = (stream.peer_addr()?.ip(), Box::pin(tokio::time::sleep(stall)));
            let stream: Box<dyn Connection> = Box::new(Watched {
                stream,
                stall,
                deadline,
            });
            Ok(TokioIo::new(match shaper {
                Some(shape) => shape(stream, peer),
                None => stream,
            }))
        })
    }
}

struct Watched {
    stream: tokio::net::TcpStream,
    stall: Duration,
    /// Progress in either direction postpones it.
    deadline: Pin<Box<Sleep>>,
}

impl Watched {
    fn watch<T>(&mut self, poll: Poll<io::Result<T>>, cx: &mut Context<'_>) -> Poll<io::Result<T>> {
        if poll.is_ready() {
            self.deadline.as_mut().reset(Instant::now() + self.stall);
            return poll;
        }
        ready!(self.deadline.as_mut().poll(cx));
        Poll::Ready(Err(io::ErrorKind::TimedOut.into()))
    }
}

impl AsyncRead for Watched {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buf: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let poll = Pin::new(&mut self.stream).poll_read(cx, buf);
        self.watch(poll, cx)
    }
}

impl AsyncWrite for Watched {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &[u8]) -> Poll<io::Result<usize>> {
        let poll = Pin::new(&mut self.stream).poll_write(cx, buf);
        self.watch(poll, cx)
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(cx)
    }
}
