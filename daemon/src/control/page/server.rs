//! The HTTP server, which stops when the last session ends.

use std::convert::Infallible;
use std::io;
use std::net::{SocketAddr, SocketAddrV4};
use std::sync::Arc;
use std::time::{Duration, Instant};

use axum::body::Body;
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper_util::rt::{TokioIo, TokioTimer};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{Semaphore, watch};
use tokio::task::JoinSet;

use super::{Server, WebUi, locked, owner, routes};

/// Connections at a time; a browser has six. Others wait.
const MAX_CONNECTIONS: usize = 32;
/// How long a request's head may take to arrive, and how long a connection may wait for one.
const HEAD_TIME: Duration = Duration::from_secs(30);
/// Bytes of a request's head, which holds a path of the folder in percent signs and digits.
const MAX_HEAD: usize = 32 * 1024;
/// Between two looks whether sessions have ended.
const LOOK: Duration = Duration::from_secs(60);
/// How long to wait after a connection could not be accepted.
const ACCEPT_PAUSE: Duration = Duration::from_millis(100);

/// Serves the web UI until the daemon stops, or until nobody can see it.
pub(super) async fn run(
    listener: TcpListener,
    server: Arc<Server>,
    web_ui: WebUi,
    mut stopping: watch::Receiver<bool>,
) {
    let room = Arc::new(Semaphore::new(MAX_CONNECTIONS));
    let mut connections = JoinSet::new();
    let mut looks = tokio::time::interval(LOOK);
    loop {
        let next = async {
            let permit = Arc::clone(&room).acquire_owned().await;
            (permit, listener.accept().await)
        };
        tokio::select! {
            () = stopped(&mut stopping) => break,
            _ = looks.tick() => {}
            Some(_) = connections.join_next() => {}
            (permit, accepted) = next => match accepted {
                Ok((stream, _)) => {
                    let server = Arc::clone(&server);
                    connections.spawn(async move {
                        let _permit = permit;
                        if let Err(error) = serve(stream, server).await {
                            tracing::debug!(%error, "A connection to the web UI ended");
                        }
                    });
                }
                Err(error) => {
                    tracing::warn!(%error, "Cannot accept a connection to the web UI");
                    tokio::time::sleep(ACCEPT_PAUSE).await;
                }
            },
        }
        let mut served = locked(&web_ui.0);
        if server.sessions().is_over(Instant::now()) {
            *served = None;
            break;
        }
    }
    // The farewell to whoever left last is still on its way.
    let _ = tokio::time::timeout(Duration::from_secs(1), async {
        while connections.join_next().await.is_some() {}
    })
    .await;
    tracing::info!("Web UI stopped");
}

async fn stopped(stopping: &mut watch::Receiver<bool>) {
    // An error means that the sender is gone with the whole service: that is a stop, too.
    let _ = stopping.wait_for(|stop| *stop).await;
}

/// Answers the requests of one connection.
async fn serve(stream: TcpStream, server: Arc<Server>) -> io::Result<()> {
    let peer = stream.peer_addr()?;
    let own = server.address;
    let uid = tokio::task::spawn_blocking(move || of_user(peer, own)).await??;
    let answer = service_fn(move |request: hyper::Request<hyper::body::Incoming>| {
        let server = Arc::clone(&server);
        async move { Ok::<_, Infallible>(routes::answer(&server, uid, request.map(Body::new)).await) }
    });
    http1::Builder::new()
        .timer(TokioTimer::new())
        .header_read_timeout(HEAD_TIME)
        .max_buf_size(MAX_HEAD)
        .serve_connection(TokioIo::new(stream), answer)
        .await
        .map_err(io::Error::other)
}

fn of_user(peer: SocketAddr, own: SocketAddrV4) -> io::Result<Option<u32>> {
    match peer {
        SocketAddr::V4(peer) => owner::of(peer, own),
        SocketAddr::V6(_) => Ok(None),
    }
}
