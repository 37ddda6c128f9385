//! The HTTP server. A temporary one stops when its last session ends; the one at the fixed address runs until it is replaced.

pub(crate) mod access;
pub(crate) mod links;
mod temporary;

use std::convert::Infallible;
use std::io;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use axum::body::Body;
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper_util::rt::{TokioIo, TokioTimer};
use p2p_sync_platform::net;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{Semaphore, watch};
use tokio::task::JoinSet;
use tokio::time::timeout;
use tokio_rustls::TlsAcceptor;

use self::temporary::Temporary;
use crate::auth::Server;
use crate::http::connections::{Connections, Peer, SignedIn};
use crate::routes;
use crate::state::locked;

/// How long a TLS handshake or a request's head may take, and how long a connection may be idle.
const HEAD_TIME: Duration = Duration::from_secs(30);
/// Bytes of a request's head, which can hold a percent-encoded path.
const MAX_HEAD: usize = 32 * 1024;
/// How long a client may stay unreachable, or not read a response, before the kernel closes its connection.
const STALL_TIME: Duration = Duration::from_mins(5);
/// The time between two checks for expired sessions.
const SWEEP: Duration = Duration::from_secs(60);
/// How long to wait after a connection could not be accepted.
const ACCEPT_PAUSE: Duration = Duration::from_millis(100);
/// The first byte that a TLS client sends.
const TLS_HANDSHAKE: u8 = 0x16;

/// Bounds the threads that read the kernel's socket table; closing a connection does not stop one.
static LOOKUPS: Semaphore = Semaphore::const_new(4);

/// Serves the web UI until `stopping` is set or, for a temporary server, until nobody can sign in or is signed in. Returns the
/// spared connections.
async fn run(
    listener: TcpListener,
    server: Arc<Server>,
    web_ui: WebUi,
    mut stopping: watch::Receiver<bool>,
) -> JoinSet<()> {
    let (mut tasks, mut connections) = (JoinSet::new(), Connections::default());
    let mut sweeps = tokio::time::interval(SWEEP);
    let is_unused = loop {
        tokio::select! {
            () = stopped(&mut stopping) => break false,
            _ = sweeps.tick() => {}
            Some(_) = tasks.join_next() => {}
            accepted = listener.accept() => match accepted {
                Ok((stream, from)) if connections.make_room() => {
                    let signed_in = SignedIn::default();
                    let serving = serve(stream, Arc::clone(&server), signed_in.clone());
                    let task = tasks.spawn(async move {
                        if let Err(error) = serving.await {
                            tracing::debug!(%error, %from, "A connection to the web UI ended");
                        }
                    });
                    connections.add(from.ip(), signed_in, task);
                }
                Ok((_, from)) => tracing::debug!(%from, "The web UI has too many connections"),
                Err(error) => {
                    tracing::warn!(%error, "Cannot accept a connection to the web UI");
                    tokio::time::sleep(ACCEPT_PAUSE).await;
                }
            },
        }
        let mut servers = locked(&web_ui.0);
        if server.sessions().is_over(Instant::now()) && server.is_temporary() {
            servers.temporary = None;
            break true;
        }
    };
    if is_unused {
        // The response to the last sign-out may still be on its way.
        drain(&mut tasks).await;
    }
    connections.close(&mut tasks).await;
    if server.moved_to.is_none() {
        tracing::info!(address = %server.address, "Web UI stopped");
    }
    tasks
}

/// Gives connections a moment to send their last response.
async fn drain(tasks: &mut JoinSet<()>) {
    let drained = async { while tasks.join_next().await.is_some() {} };
    let _late = timeout(Duration::from_secs(1), drained).await;
}

async fn stopped(stopping: &mut watch::Receiver<bool>) {
    // An error means that the sender is gone with the whole service: that is a stop, too.
    let _ = stopping.wait_for(|stop| *stop).await;
}

/// Answers the requests of one connection.
async fn serve(stream: TcpStream, server: Arc<Server>, signed_in: SignedIn) -> io::Result<()> {
    if let Err(error) = set_options(&stream) {
        tracing::debug!(%error, "Cannot set the options of a connection to the web UI");
    }
    let (from, own) = (stream.peer_addr()?, stream.local_addr()?);
    let mut peer = Peer {
        address: from.ip().to_canonical(),
        uid: None,
        is_tls: false,
        signed_in,
    };
    if peer.address.is_loopback() && server.web().is_none_or(|web| !web.may_have_proxy()) {
        peer.uid = local_user(from, own).await?;
    }
    let tls = server.fixed.as_ref().and_then(|fixed| locked(&fixed.tls).clone());
    if let Some(tls) = tls {
        let mut first = [0];
        timeout(HEAD_TIME, stream.peek(&mut first)).await??;
        // Anything else is taken for plain HTTP, which is only redirected.
        if first == [TLS_HANDSHAKE] {
            let stream = timeout(HEAD_TIME, TlsAcceptor::from(tls.config).accept(stream)).await??;
            peer.is_tls = true;
            return serve_http(stream, server, peer).await;
        }
    }
    serve_http(stream, server, peer).await
}

fn set_options(stream: &TcpStream) -> io::Result<()> {
    stream.set_nodelay(true)?;
    net::set_keepalive(stream, HEAD_TIME)?;
    net::set_user_timeout(stream, STALL_TIME)
}

async fn local_user(from: SocketAddr, own: SocketAddr) -> io::Result<Option<u32>> {
    let permit = LOOKUPS.acquire().await.map_err(io::Error::other)?;
    let lookup = move || {
        let _permit = permit;
        net::socket_owner(from, own)
    };
    tokio::task::spawn_blocking(lookup).await?
}

async fn serve_http<S>(stream: S, server: Arc<Server>, peer: Peer) -> io::Result<()>
where
    S: AsyncRead + AsyncWrite + Unpin,
{
    let answer = service_fn(move |request: hyper::Request<hyper::body::Incoming>| {
        let (server, peer) = (Arc::clone(&server), peer.clone());
        async move { Ok::<_, Infallible>(routes::answer(&server, &peer, request.map(Body::new)).await) }
    });
    http1::Builder::new()
        .timer(TokioTimer::new())
        .header_read_timeout(HEAD_TIME)
        .max_buf_size(MAX_HEAD)
        .serve_connection(TokioIo::new(stream), answer)
        .await
        .map_err(io::Error::other)
}

/// The servers that accept links. A server is taken out under this lock, so that no token is issued for one that is ending.
#[derive(Debug, Clone, Default)]
pub struct WebUi(Arc<Mutex<Servers>>);

#[derive(Debug, Default)]
struct Servers {
    temporary: Option<Temporary>,
    /// The server at the fixed address, if it is for local browsers only.
    fixed: Option<Arc<Server>>,
}
