//! Passes each call to the services of the folder that it names.

use std::convert::Infallible;
use std::sync::Arc;
use std::task::{Context, Poll};

use futures::FutureExt as _;
use futures::future::BoxFuture;
use p2p_sync_daemon_api::folder::run_on;
use p2p_sync_daemon_web::FolderUi;
use p2p_sync_proto::FOLDER_METADATA;
use tokio::runtime::Handle;
use tonic::Status;
use tonic::body::Body;
use tonic::codegen::http::{Request, Response};
use tonic::service::Routes;
use tower::Service;

/// The prefixes of the calls that the device answers itself.
const DEVICE_SERVICES: [&str; 7] = [
    "/p2psync.v1.DevicePauseService/",
    "/p2psync.v1.EjectService/",
    "/p2psync.v1.FolderService/",
    "/p2psync.v1.PageService/",
    "/p2psync.v1.RecoveryReuseService/",
    "/p2psync.v1.VaultRecoveryService/",
    "/p2psync.v1.WebService/",
];

const REFLECTION: &str = "/grpc.reflection.";

/// Builds the reflection services. Their descriptors take megabytes and are rarely asked for, so they are not kept.
fn reflection() -> Routes {
    let builder = || {
        tonic_reflection::server::Builder::configure()
            .register_encoded_file_descriptor_set(p2p_sync_proto::DESCRIPTORS)
            .register_encoded_file_descriptor_set(tonic_health::pb::FILE_DESCRIPTOR_SET)
    };
    match (builder().build_v1(), builder().build_v1alpha()) {
        (Ok(current), Ok(alpha)) => Routes::new(current).add_service(alpha),
        (Err(error), _) | (_, Err(error)) => {
            tracing::error!(%error, "Cannot serve gRPC reflection");
            Routes::default()
        }
    }
}

/// The services of one run of a folder.
#[derive(Debug, Clone)]
pub(crate) struct Served {
    pub(super) routes: Routes,
    /// The runtime on which all calls run.
    pub(super) runtime: Handle,
    /// The same services, for the web UI.
    pub(crate) ui: Arc<FolderUi>,
    pub(crate) health: crate::sync::health::Health,
}

/// The folder that a call is meant for.
#[derive(Debug)]
pub(crate) enum Target {
    Named(String),
    Default,
    /// A health check, which every folder answers.
    Any,
}

type Find = dyn Fn(Target) -> BoxFuture<'static, Result<Served, Status>> + Send + Sync;

#[derive(Clone)]
pub(crate) struct Router {
    device: Routes,
    find: Arc<Find>,
}

impl Router {
    pub(crate) fn new(
        device: Routes,
        find: impl Fn(Target) -> BoxFuture<'static, Result<Served, Status>> + Send + Sync + 'static,
    ) -> Self {
        let find = Arc::new(find);
        Self { device, find }
    }
}

impl Service<Request<Body>> for Router {
    type Response = Response<Body>;
    type Error = Infallible;
    type Future = BoxFuture<'static, Result<Response<Body>, Infallible>>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), Infallible>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, request: Request<Body>) -> Self::Future {
        let path = request.uri().path();
        if DEVICE_SERVICES.iter().any(|service| path.starts_with(service)) {
            return self.device.call(request).boxed();
        }
        if path.starts_with(REFLECTION) {
            return reflection().call(request).boxed();
        }
        let found = (self.find)(match request.headers().get(FOLDER_METADATA) {
            Some(name) => Target::Named(String::from_utf8_lossy(name.as_bytes()).into_owned()),
            None if path.starts_with("/grpc.") => Target::Any,
            None => Target::Default,
        });
        async move {
            let Served {
                mut routes, runtime, ..
            } = match found.await {
                Ok(served) => served,
                Err(status) => return Ok(status.into_http()),
            };
            let response = run_on(&runtime, async move { routes.call(request).await }).await;
            response.unwrap_or_else(|status| Ok(status.into_http()))
        }
        .boxed()
    }
}
