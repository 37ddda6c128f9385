//! Answers `OpenPage` with a single-use link, and starts the temporary server for it.

use std::io;
use std::sync::Arc;
use std::time::Instant;

use p2p_sync_daemon_api::caller::Caller;
use p2p_sync_daemon_api::status::{not_permitted, refused};
use p2p_sync_proto::v1::page_service_server::PageService;
use p2p_sync_proto::{FOLDER_METADATA, reason, v1};
use tokio::sync::watch;
use tonic::{Request, Response, Status};

use super::WebUi;
use super::temporary::Temporary;
use crate::auth::sessions::{self, Sessions, TOKEN_LIFE};
use crate::state::{Device, FolderSource, locked};

/// Answers `OpenPage` on one control socket.
#[derive(Debug, Clone)]
pub struct Pages {
    web_ui: WebUi,
    device: Device,
    /// The folder that the socket is named after.
    bound: Option<String>,
    stopping: watch::Receiver<bool>,
}

impl Pages {
    /// All sockets of a device pass the same `web_ui`.
    pub fn new(
        web_ui: WebUi,
        source: Arc<dyn FolderSource>,
        bound: Option<String>,
        stopping: watch::Receiver<bool>,
    ) -> Self {
        Self {
            web_ui,
            device: Device::new(source),
            bound,
            stopping,
        }
    }

    /// Returns a single-use link, for browsers of this user, to the first page under `base`.
    fn open(&self, uid: u32, base: &str) -> io::Result<String> {
        let secret = sessions::secret()?;
        let mut running = locked(&self.web_ui.0);
        let temporary = running.temporary.as_ref().map(|it| &it.server);
        let server = if let Some(server) = running.fixed.as_ref().or(temporary) {
            Arc::clone(server)
        } else {
            let stopping = self.stopping.clone();
            let started = Temporary::start(&self.web_ui, &self.device, Sessions::default(), &[], stopping)?;
            Arc::clone(&running.temporary.insert(started).server)
        };
        server.sessions().issue(&secret, uid, Instant::now());
        Ok(format!("http://{}{base}/open?token={secret}", server.address))
    }
}

#[tonic::async_trait]
impl PageService for Pages {
    async fn open_page(
        &self,
        request: Request<v1::OpenPageRequest>,
    ) -> Result<Response<v1::OpenPageResponse>, Status> {
        let caller = request.extensions().get::<Caller>().ok_or_else(not_permitted)?;
        let named = request.metadata().get(FOLDER_METADATA);
        let named = named.map(|name| String::from_utf8_lossy(name.as_bytes()).into_owned());
        let list = self.device.folders(caller.uid).list().await?;
        let base = match named.as_ref().or(self.bound.as_ref()) {
            Some(name) => list.base(list.find(name)?),
            None => String::new(),
        };
        let url = self
            .open(caller.uid, &base)
            .map_err(|error| refused(reason::IO, format!("Cannot start the web UI: {error}")))?;
        let valid_for = prost_types::Duration::try_from(TOKEN_LIFE).ok();
        Ok(Response::new(v1::OpenPageResponse { url, valid_for }))
    }
}
