//! Tells callers why the daemon failed to start.
//!
//! With systemd socket activation, a pending call starts the daemon. If startup fails, pending calls must be
//! answered, or they would restart the daemon in a loop until systemd disables the socket.

use std::future::pending;
use std::io;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use futures::StreamExt as _;
use futures::future::{Ready, ready};
use futures::stream;
use tokio::net::UnixStream;
use tokio::sync::Semaphore;
use tonic::Status;
use tonic::codegen::http::{Request, Response};
use tonic::transport::Server;
use tower::{Layer, Service};

use super::{Caller, Connection, FixAuthority, MAX_CONNECTIONS};
use crate::control::status::cannot_run;
use crate::control::{ControlSocket, Reach};

/// How long callers have to send a request and to receive the answer.
const HEARING_TIME: Duration = Duration::from_secs(2);

/// Answers all waiting callers with the reason why the daemon cannot run; returns at once if there are none.
///
/// # Errors
/// The socket cannot be used.
///
/// # Cancel safety
/// Dropping the future closes the connections.
pub(crate) async fn refuse_waiting(socket: &ControlSocket, why: &str) -> io::Result<()> {
    let listener = socket.listener()?;
    let room = Arc::new(Semaphore::new(MAX_CONNECTIONS));
    let mut waiting = Vec::new();
    while let Ok(permit) = Arc::clone(&room).try_acquire_owned() {
        let stream = match listener.accept() {
            Ok((stream, _)) => stream,
            Err(error) if error.kind() == io::ErrorKind::WouldBlock => break,
            Err(error) => return Err(error),
        };
        stream.set_nonblocking(true)?;
        let stream = UnixStream::from_std(stream)?;
        let peer = stream.peer_cred()?;
        waiting.push(Ok::<_, io::Error>(Connection {
            stream: FixAuthority::new(stream),
            caller: Caller {
                uid: peer.uid(),
                pid: peer.pid(),
                reach: Reach::Nothing,
            },
            _permit: permit,
        }));
    }
    if waiting.is_empty() {
        return Ok(());
    }
    // The layer answers; the service only has to be there.
    let (_, health) = tonic_health::server::health_reporter();
    let server = Server::builder()
        .layer(RefuseLayer(cannot_run(why)))
        .add_service(health)
        .serve_with_incoming(stream::iter(waiting).chain(stream::once(pending())));
    let everybody = u32::try_from(MAX_CONNECTIONS).unwrap_or(u32::MAX);
    tokio::select! {
        result = server => result.map_err(io::Error::other),
        // Each connection has a part of the room until its caller closes it.
        _ = room.acquire_many(everybody) => Ok(()),
        () = tokio::time::sleep(HEARING_TIME) => Ok(()),
    }
}

#[derive(Debug, Clone)]
struct RefuseLayer(Status);

impl<S> Layer<S> for RefuseLayer {
    type Service = Refused;

    fn layer(&self, _: S) -> Refused {
        Refused(self.0.clone())
    }
}

/// Answers every call with the same status.
#[derive(Debug, Clone)]
struct Refused(Status);

impl<A> Service<Request<A>> for Refused {
    type Response = Response<tonic::body::Body>;
    type Error = std::convert::Infallible;
    type Future = Ready<Result<Self::Response, Self::Error>>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), Self::Error>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, _: Request<A>) -> Self::Future {
        ready(Ok(self.0.clone().into_http()))
    }
}

#[cfg(test)]
mod tests {
    use p2p_sync_proto::reason;
    use p2p_sync_proto::v1::GetStatusRequest;
    use p2p_sync_proto::v1::control_service_client::ControlServiceClient;
    use tonic_types::StatusExt as _;

    use super::*;
    use crate::config::paths::SocketPlace;
    use crate::control::Access;

    #[tokio::test]
    async fn waiting_callers_receive_the_reason_and_without_any_it_ends_at_once() {
        let dir = tempfile::tempdir().unwrap();
        let place = SocketPlace::Named(dir.path().join("s"));
        let socket = ControlSocket::bind(&place, &Access::current(None, None)).unwrap();
        refuse_waiting(&socket, "nobody hears this").await.unwrap();

        let uri = format!("unix:{}", socket.path().display());
        let asked = tokio::spawn(async {
            let mut client = ControlServiceClient::connect(uri).await.unwrap();
            client.get_status(GetStatusRequest {}).await.unwrap_err()
        });
        while !asked.is_finished() {
            refuse_waiting(&socket, "line 3 makes no sense").await.unwrap();
            tokio::task::yield_now().await;
        }
        let status = asked.await.unwrap();
        assert_eq!(status.code(), tonic::Code::Unavailable);
        assert!(status.message().ends_with("line 3 makes no sense"), "{status}");
        let info = status.get_details_error_info().unwrap();
        assert_eq!(info.reason, reason::CANNOT_RUN);
    }
}
