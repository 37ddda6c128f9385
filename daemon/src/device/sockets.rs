//! The device's control socket, and the sockets named after each folder, by which `syncctl` finds a folder's daemon.

use std::sync::{Arc, Weak};

use futures::FutureExt as _;
use p2p_sync_daemon_web::{FolderSource as _, Pages};
use p2p_sync_folder::own_dir;
use p2p_sync_folder::{error_chain, word_file};
use p2p_sync_proto::socket_path::{SOCKET_RECORD, folder_socket_name};
use p2p_sync_proto::v1::page_service_server::PageServiceServer;
use p2p_sync_proto::v1::web_service_server::WebServiceServer;
use tokio::sync::watch;
use tokio::task::JoinHandle;

use super::rpc::{FolderRpcs, status_of};
use super::{Device, Folder, FolderError, locked};
use crate::config::paths::SocketPlace;
use crate::control::{Access, ControlSocket, Router, Served, Target, serve_folders};
use crate::daemon::{DaemonError, bind_socket};
use crate::sync::api::ControlError;

impl Device {
    pub(super) fn access(&self) -> Access {
        let settings = locked(&self.settings);
        Access::current(settings.group.clone(), settings.read_only_group.clone())
    }

    /// Starts the web UI at its fixed address, if one is configured.
    pub(super) async fn serve_web_ui(self: &Arc<Self>) {
        let web = locked(&self.overridden).web.clone();
        let folders = FolderRpcs {
            device: Arc::downgrade(self),
            bound: None,
        };
        self.web_access
            .start(web, Arc::new(folders), self.stopping.subscribe())
            .await;
    }

    pub(super) fn serve_sockets(self: &Arc<Self>) -> Result<(), DaemonError> {
        let place = match locked(&self.settings).socket.clone() {
            // The name that ends in `.sock` is the configured folder's own.
            SocketPlace::Own { dir, name } => SocketPlace::Own {
                dir,
                name: name.replace(".sock", ".main"),
            },
            named @ SocketPlace::Named(_) => named,
        };
        match &self.folders()[..] {
            [only] => self.serve_folder_socket(only)?,
            several => several.iter().for_each(|folder| self.try_folder_socket(folder)),
        }
        let socket = bind_socket(&place, &self.access())?;
        self.announce_first_start(socket.path());
        let server = self.serve(socket, None, self.stopping.subscribe());
        locked(&self.servers).push(server);
        Ok(())
    }

    pub(super) fn serve_folder_socket(self: &Arc<Self>, folder: &Folder) -> Result<(), DaemonError> {
        let place = locked(&self.settings).socket.clone();
        if let (SocketPlace::Own { dir, .. }, true) = (place, self.is_service()) {
            let name = folder_socket_name(folder.plan.path());
            let socket = ControlSocket::bind_as(&SocketPlace::Own { dir, name }, &self.access(), false)?;
            let server = self.serve(
                socket,
                Some(folder.plan.name.clone()),
                folder.stopping.subscribe(),
            );
            *locked(&folder.server) = Some(server);
        }
        Ok(())
    }

    /// Records the socket in a running folder, so that `syncctl` finds it from any environment.
    pub(super) fn record_socket(&self, folder: &std::path::Path) {
        let socket = match locked(&self.settings).socket.clone() {
            _ if !self.is_service() => return,
            SocketPlace::Own { dir, .. } => dir.join(folder_socket_name(folder)),
            SocketPlace::Named(path) => path,
        };
        let (file, record) = (
            own_dir::resolve(folder, SOCKET_RECORD),
            [b"1 ", socket.as_os_str().as_encoded_bytes()].concat(),
        );
        if !std::fs::read(&file).is_ok_and(|known| known == record)
            && let Err(error) = word_file::write(&file, record)
        {
            tracing::debug!(%error, "Cannot record the socket in the folder");
        }
    }

    /// The folder stays reachable through the device's socket.
    pub(super) fn try_folder_socket(self: &Arc<Self>, folder: &Folder) {
        if let Err(error) = self.serve_folder_socket(folder) {
            tracing::warn!(
                folder = folder.plan.name,
                error = error_chain(&error),
                "Cannot create the folder's socket"
            );
        }
    }

    #[expect(clippy::print_stdout, reason = "the first start prints the next steps")]
    fn announce_first_start(&self, socket: &std::path::Path) {
        let Ok(folder) = self.default_folder() else { return };
        let is_fresh = locked(&folder.place).as_ref().is_some_and(|place| place.is_fresh);
        if let Some(device) = folder.device_id().filter(|_| is_fresh) {
            let own = socket.with_file_name(folder_socket_name(folder.plan.path()));
            let socket = if socket.extension().is_some_and(|end| end == "main") {
                &own
            } else {
                socket
            };
            let text = crate::config::print_first_start(&folder.plan.settings, &device.to_hex(), socket);
            print!("{text}");
        }
    }

    fn serve(
        self: &Arc<Self>,
        socket: ControlSocket,
        bound: Option<String>,
        mut stopping: watch::Receiver<bool>,
    ) -> JoinHandle<()> {
        let (device, access) = (Arc::downgrade(self), self.access());
        let rpcs = FolderRpcs {
            device: Weak::clone(&device),
            bound: bound.clone(),
        };
        let all = Arc::new(FolderRpcs {
            device: Weak::clone(&device),
            bound: None,
        });
        let pages = Pages::new(self.web_ui.clone(), all, bound.clone(), self.stopping.subscribe());
        let routes = rpcs
            .routes()
            .add_service(PageServiceServer::new(pages))
            .add_service(WebServiceServer::new(self.web_access.clone()));
        let router = Router::new(routes, move |target| {
            let (device, bound) = (Weak::clone(&device), bound.clone());
            async move {
                find(&device, bound, target)
                    .await
                    .map_err(|error| status_of(&error))
            }
            .boxed()
        });
        self.runtime.spawn(async move {
            let shutdown = async move { drop(stopping.wait_for(|stop| *stop).await.map(drop)) };
            if let Err(error) = serve_folders(socket, access, router, shutdown).await {
                tracing::error!(error = error_chain(&error), "The control socket failed");
            }
        })
    }
}

/// Returns the services of the folder that a call is meant for. `bound` is the folder that the socket is named after.
async fn find(device: &Weak<Device>, bound: Option<String>, target: Target) -> Result<Served, FolderError> {
    let device = device.upgrade().filter(|device| !*device.stopping.borrow());
    let device = device.ok_or(ControlError::Stopping)?;
    let folder = match (target, bound) {
        (Target::Named(name), _) | (_, Some(name)) => device.folder(&name)?,
        (Target::Default, None) => device.default_folder()?,
        (Target::Any, None) => device
            .folders()
            .into_iter()
            .next()
            .ok_or(FolderError::NoFolders)?,
    };
    let run = folder.run().await;
    Ok(run
        .ok_or_else(|| FolderError::Starting(folder.plan.name.clone()))?
        .served)
}
