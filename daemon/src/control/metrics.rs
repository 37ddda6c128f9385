//! Serves Prometheus metrics over HTTP (docs/monitoring.md).
//!
//! The server has its own thread and runtime, because it must keep answering while the supervisor replaces a failed run. A scrape
//! reads the newest status snapshot and never waits for the event loop.

mod series;

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::io;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use hyper::header::{ALLOW, CONTENT_TYPE, HeaderValue};
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper::{Method, Request, Response, StatusCode};
use hyper_util::rt::TokioIo;
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{Semaphore, watch};
use tracing::{debug, info, warn};

use crate::sync::api::StatusSnapshot;
use crate::sync::health::Health;

/// Connections at a time; further ones wait in the socket's queue.
const MAX_CONNECTIONS: usize = 16;
/// The lifetime of a connection, which serves one request. Idle clients cannot keep a scraper out for longer.
const CONNECTION_TIME: Duration = Duration::from_secs(5);
/// Bytes of a request's head.
const MAX_HEAD: usize = 16 << 10;
/// The pause after a failure to listen or to accept.
const RETRY: Duration = Duration::from_secs(1);

#[derive(Debug, Clone)]
struct Source {
    status: watch::Receiver<Arc<StatusSnapshot>>,
    health: Health,
}

/// The folders by their paths.
type Sources = BTreeMap<PathBuf, Source>;

/// The metrics endpoint. It stops when this is dropped.
#[derive(Debug)]
pub(crate) struct Exporter(watch::Sender<Sources>);

impl Exporter {
    /// Starts serving. An address that is unavailable is retried and does not stop sync.
    ///
    /// # Errors
    /// The thread or its runtime cannot be created.
    pub(crate) fn start(address: SocketAddr) -> io::Result<Self> {
        let (sender, source) = watch::channel(Sources::new());
        // One thread for each disk, so that a share that hangs cannot accumulate them.
        let runtime = tokio::runtime::Builder::new_current_thread()
            .max_blocking_threads(2)
            .enable_all()
            .build()?;
        std::thread::Builder::new()
            .name("metrics".to_owned())
            .spawn(move || {
                let mut dropped = source.clone();
                runtime.spawn(serve(address, source));
                runtime.block_on(async { while dropped.changed().await.is_ok() {} });
                runtime.shutdown_background();
            })?;
        Ok(Self(sender))
    }

    /// Reports on the current run of a folder.
    pub(crate) fn attach(&self, folder: &Path, status: watch::Receiver<Arc<StatusSnapshot>>, health: Health) {
        self.0
            .send_modify(|sources| drop(sources.insert(folder.to_owned(), Source { status, health })));
    }

    pub(crate) fn detach(&self, folder: &Path) {
        self.0.send_modify(|sources| drop(sources.remove(folder)));
    }
}

async fn serve(address: SocketAddr, source: watch::Receiver<Sources>) {
    let listener = listen(address, &source).await;
    info!(%address, "Serving metrics");
    let slots = Arc::new(Semaphore::new(MAX_CONNECTIONS));
    while let Ok(slot) = slots.clone().acquire_owned().await {
        match listener.accept().await {
            Ok((stream, _)) => {
                let source = source.borrow().clone();
                tokio::spawn(async move {
                    let _timed_out =
                        tokio::time::timeout(CONNECTION_TIME, serve_connection(stream, source)).await;
                    drop(slot);
                });
            }
            Err(error) => {
                debug!(%error, "Cannot accept a metrics connection");
                tokio::time::sleep(RETRY).await;
            }
        }
    }
}

/// Binds the address as soon as it is available; a VPN interface, for example, may come up after the daemon.
async fn listen(address: SocketAddr, source: &watch::Receiver<Sources>) -> TcpListener {
    let mut is_logged = false;
    loop {
        let bound = TcpListener::bind(address).await.map_err(|error| {
            format!("Cannot serve metrics on {address}: {error}. Free the address or change [metrics] listen")
        });
        for folder in source.borrow().values() {
            folder.health.lock().metrics_error = bound.as_ref().err().cloned();
        }
        match bound {
            Ok(listener) => return listener,
            Err(message) if !std::mem::replace(&mut is_logged, true) => warn!("{message}"),
            Err(_) => {}
        }
        tokio::time::sleep(RETRY).await;
    }
}

async fn serve_connection(stream: TcpStream, source: Sources) {
    let service = service_fn(move |request: Request<hyper::body::Incoming>| {
        let source = source.clone();
        async move { Ok::<_, Infallible>(respond(request.map(drop), source).await) }
    });
    let connection = http1::Builder::new()
        .keep_alive(false)
        .max_buf_size(MAX_HEAD)
        .serve_connection(TokioIo::new(stream), service);
    if let Err(error) = connection.await {
        debug!(%error, "A metrics connection failed");
    }
}

async fn respond(request: Request<()>, source: Sources) -> Response<String> {
    let (status, body) = if request.uri().path() != "/metrics" {
        (StatusCode::NOT_FOUND, "The metrics are at /metrics\n".to_owned())
    } else if !matches!(*request.method(), Method::GET | Method::HEAD) {
        (StatusCode::METHOD_NOT_ALLOWED, "Use GET\n".to_owned())
    } else {
        let folders = source.into_values().map(|source| async move {
            let disks = source.health.disks().await;
            (source.status.borrow().clone(), source.health.report(), disks)
        });
        let folders = futures::future::join_all(folders).await;
        match series::render(
            folders
                .iter()
                .map(|(snapshot, report, disks)| (&**snapshot, &**report, &disks[..])),
        ) {
            Ok(text) => (StatusCode::OK, text),
            Err(error) => (StatusCode::INTERNAL_SERVER_ERROR, error.to_string()),
        }
    };
    let mut response = Response::new(body);
    *response.status_mut() = status;
    let headers = response.headers_mut();
    headers.insert(
        CONTENT_TYPE,
        HeaderValue::from_static("text/plain; version=0.0.4; charset=utf-8"),
    );
    headers.insert(ALLOW, HeaderValue::from_static("GET, HEAD"));
    response
}
