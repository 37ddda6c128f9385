//! Serves Prometheus metrics over HTTP (docs/monitoring.md).
//!
//! The server has its own thread and runtime, because it must keep answering while the supervisor replaces a failed run. A scrape
//! reads the newest status snapshot and never waits for the event loop.

mod series;

use std::convert::Infallible;
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use hyper::header::{ALLOW, CONTENT_TYPE, HeaderValue};
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper::{Method, Request, Response, StatusCode};
use hyper_util::rt::TokioIo;
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{Semaphore, watch};
use tracing::{debug, info, warn};

use crate::control::StatusSnapshot;
use crate::daemon::{Daemon, Options};
use crate::health::Health;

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

/// The metrics endpoint. It stops when this is dropped.
#[derive(Debug)]
pub struct Exporter(watch::Sender<Source>);

impl Exporter {
    /// Starts serving, with the state `starting`. An address that is unavailable is retried and does not stop sync.
    ///
    /// # Errors
    /// The thread or its runtime cannot be created.
    pub fn start(address: SocketAddr, options: &Options) -> io::Result<Self> {
        let snapshot =
            StatusSnapshot::starting(options.name.clone(), options.folder.clone(), SystemTime::now());
        let (sender, source) = watch::channel(Source {
            status: watch::channel(Arc::new(snapshot)).1,
            health: options.health(),
        });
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

    /// Reports on a daemon that has just started.
    pub fn attach(&self, daemon: &Daemon) {
        let (status, health) = (daemon.status(), daemon.health());
        self.0.send_replace(Source { status, health });
    }

    /// Reports the status of a daemon that could not start.
    pub fn attach_failed(&self, status: watch::Receiver<Arc<StatusSnapshot>>, options: &Options) {
        let health = options.health();
        self.0.send_replace(Source { status, health });
    }
}

async fn serve(address: SocketAddr, source: watch::Receiver<Source>) {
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
async fn listen(address: SocketAddr, source: &watch::Receiver<Source>) -> TcpListener {
    let mut is_logged = false;
    loop {
        let bound = TcpListener::bind(address).await.map_err(|error| {
            format!("Cannot serve metrics on {address}: {error}. Free the address or change [metrics] listen")
        });
        source.borrow().health.lock().metrics_error = bound.as_ref().err().cloned();
        match bound {
            Ok(listener) => return listener,
            Err(message) if !std::mem::replace(&mut is_logged, true) => warn!("{message}"),
            Err(_) => {}
        }
        tokio::time::sleep(RETRY).await;
    }
}

async fn serve_connection(stream: TcpStream, source: Source) {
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

async fn respond(request: Request<()>, source: Source) -> Response<String> {
    let (status, body) = if request.uri().path() != "/metrics" {
        (StatusCode::NOT_FOUND, "The metrics are at /metrics\n".to_owned())
    } else if !matches!(*request.method(), Method::GET | Method::HEAD) {
        (StatusCode::METHOD_NOT_ALLOWED, "Use GET\n".to_owned())
    } else {
        let disks = source.health.disks().await;
        let snapshot = source.status.borrow().clone();
        match series::render(&snapshot, &source.health.report(), &disks) {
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
