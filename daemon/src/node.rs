//! The API for embedding p2p-sync in another program.
//!
//! A [`Node`] is a device with any number of folders. It needs a multi-threaded tokio runtime. `examples/two_nodes.rs` runs two
//! nodes that sync and lock a file.
//!
//! ```no_run
//! use p2p_sync_daemon::node::{FolderMode, Node, Role};
//!
//! # async fn share() -> Result<(), Box<dyn std::error::Error>> {
//! let node = Node::builder("/var/lib/app/sync").name("atlas").start().await?;
//! let folder = match node.folder("work") {
//!     Some(folder) => folder,
//!     None => node.add_folder("/srv/work", FolderMode::SendReceive).await?,
//! };
//! println!("{}", folder.invite(Role::Editor).await?);
//!
//! let mut events = folder.events();
//! folder.lock("plan.odt").await?;
//! println!("{:?}", events.recv().await?);
//! folder.unlock("plan.odt").await?;
//! node.stop().await?;
//! # Ok(())
//! # }
//! ```

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

#[doc(inline)]
pub use p2p_sync_core::access::Role;
use p2p_sync_core::engine::LockCommand;
#[doc(inline)]
pub use p2p_sync_core::engine::{FolderMode, Notification};
use p2p_sync_core::lock::Resource;
use p2p_sync_core::rel_path::RelPath;
#[doc(inline)]
pub use p2p_sync_core::ticket::Ticket;
use tokio::sync::broadcast;

use crate::config::paths::Environment;
use crate::config::table::{FOLDER, LISTEN, MDNS, NAME, STATE_DIR};
use crate::config::{Cli, ConfigError, Raw, Settings};
use crate::daemon::DaemonError;
#[doc(inline)]
pub use crate::device::FolderError;
use crate::device::{self, Addition, Device};
use crate::sync::api::InviteTerms;
#[doc(inline)]
pub use crate::sync::api::StatusSnapshot;

const INVITE_VALID_FOR: Duration = Duration::from_secs(24 * 3600);
/// How long [`Folder::lock`] waits for the voters to connect and for the newest version of the file.
const LOCK_PATIENCE: Duration = Duration::from_secs(5);

/// Why a node cannot start.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum StartError {
    /// A setting is invalid.
    #[error(transparent)]
    Config(#[from] ConfigError),
    /// The state cannot be used.
    #[error(transparent)]
    Daemon(#[from] DaemonError),
}

/// The settings of a [`Node`]. The defaults are the daemon's; no configuration file or environment variable is read.
#[derive(Debug, Clone)]
#[must_use]
pub struct Builder {
    state_dir: PathBuf,
    name: Option<String>,
    listen: Vec<String>,
    mdns: bool,
}

impl Builder {
    /// Sets the name that other devices show. The default is the host name.
    pub fn name(mut self, name: impl Into<String>) -> Self {
        self.name = Some(name.into());
        self
    }

    /// Adds a listen address, such as `/ip4/127.0.0.1/tcp/0`. The default is port 22010 on all interfaces.
    pub fn listen(mut self, address: impl Into<String>) -> Self {
        self.listen.push(address.into());
        self
    }

    /// Enables or disables discovery on the local network.
    pub const fn mdns(mut self, is_enabled: bool) -> Self {
        self.mdns = is_enabled;
        self
    }

    /// Starts the node with the folders that it had before.
    ///
    /// # Errors
    /// A setting is invalid, or another node uses the state directory.
    pub async fn start(self) -> Result<Node, StartError> {
        self.start_with(|_| {}).await
    }

    /// Like [`Self::start`]; `adjust` changes the settings that have no method.
    pub(crate) async fn start_with(self, adjust: impl FnOnce(&mut Settings)) -> Result<Node, StartError> {
        let mut environment = Environment::current().map_err(ConfigError::from)?;
        environment.vars.clear();
        let mut cli = Cli::default();
        cli.layer.0.extend([
            // The configuration always names a folder; this one is never synced.
            (FOLDER, Raw::Path("/nonexistent".into())),
            (STATE_DIR, Raw::Path(self.state_dir)),
            (LISTEN, Raw::List(self.listen)),
            (MDNS, Raw::Switch(self.mdns)),
        ]);
        cli.layer.0.extend(self.name.map(|name| (NAME, Raw::Text(name))));
        let mut settings = Settings::resolve_in(&cli, &environment)?;
        settings.folders.has_primary = false;
        adjust(&mut settings);
        let node = Node(tokio::task::block_in_place(|| {
            Device::launch(settings, false, None)
        })?);
        node.0.started().await?;
        Ok(node)
    }
}

/// A running device. Call [`Node::stop`] before dropping it; otherwise it runs until the process ends.
#[derive(Debug)]
pub struct Node(Arc<Device>);

impl Node {
    /// Returns a builder for a node that keeps its key, databases and list of folders in `state_dir`.
    pub fn builder(state_dir: impl Into<PathBuf>) -> Builder {
        Builder {
            state_dir: state_dir.into(),
            name: None,
            listen: Vec::new(),
            mdns: true,
        }
    }

    /// Starts syncing a directory, as the only member of a new group. It is named after the last part of its path.
    ///
    /// # Errors
    /// The name is taken, or the directory overlaps another folder or cannot be written.
    pub async fn add_folder(&self, path: impl AsRef<Path>, mode: FolderMode) -> Result<Folder, FolderError> {
        let path = path.as_ref();
        let addition = Addition {
            if_missing: p2p_sync_daemon_web::IfMissing::Refuse,
            ignore: Vec::new(),
            path: std::path::absolute(path).unwrap_or_else(|_| path.to_owned()),
            name: None,
            mode: Some(mode),
            is_for_join: false,
            group: None,
            recovery_key: None,
        };
        Ok(Folder(self.0.add(addition).await?.0))
    }

    /// Stops syncing a folder, and keeps its files.
    ///
    /// # Errors
    /// There is no such folder.
    pub async fn remove_folder(&self, name: &str) -> Result<(), FolderError> {
        self.0.remove(name).await
    }

    /// Returns the folder with this name.
    #[must_use]
    pub fn folder(&self, name: &str) -> Option<Folder> {
        self.0.folder(name).ok().map(Folder)
    }

    /// Returns all folders.
    #[must_use]
    pub fn folders(&self) -> Vec<Folder> {
        self.0.folders().into_iter().map(Folder).collect()
    }

    /// Finishes pending writes and stops.
    ///
    /// # Errors
    /// The node's only folder had failed.
    pub async fn stop(self) -> Result<(), DaemonError> {
        self.0.stop().await
    }
}

/// A folder of a [`Node`]. It stays valid while the folder recovers from a failure.
#[derive(Debug, Clone)]
pub struct Folder(Arc<device::Folder>);

impl Folder {
    /// Returns the folder's name on this node.
    #[must_use]
    pub fn name(&self) -> &str {
        &self.0.plan.name
    }

    /// Returns the folder's absolute path.
    #[must_use]
    pub fn path(&self) -> &Path {
        self.0.plan.path()
    }

    /// Returns the current state.
    pub async fn status(&self) -> Arc<StatusSnapshot> {
        self.0.status().await
    }

    /// Subscribes to what happens from now on. A receiver that falls behind is told how much it has missed.
    #[must_use]
    pub fn events(&self) -> broadcast::Receiver<Notification> {
        self.0.subscribe()
    }

    /// Creates a ticket that admits one device within 24 hours.
    ///
    /// # Errors
    /// This device may not grant the role.
    pub async fn invite(&self, role: Role) -> Result<Ticket, FolderError> {
        let terms = InviteTerms::single_use(role, INVITE_VALID_FOR);
        Ok(self.0.ask(async |it| it.create_invite(terms).await).await?)
    }

    /// Joins the group of a ticket, and returns this device's role. Local files that differ become conflict copies.
    ///
    /// # Errors
    /// The inviting device is unreachable or refuses, or the folder is already shared.
    pub async fn join(&self, ticket: Ticket) -> Result<Role, FolderError> {
        let choice = Some(p2p_sync_core::engine::JoinChoice::KeepBoth);
        Ok(self.0.ask(async |it| it.join(ticket, choice).await).await?.role)
    }

    /// Locks a file, given relative to the folder, until [`Self::unlock`]. Its newest version is here when this returns.
    ///
    /// # Errors
    /// Another device holds the lock, or the voters are offline.
    pub async fn lock(&self, file: impl AsRef<Path>) -> Result<(), FolderError> {
        self.ask_lock(LockCommand::Acquire {
            resource: resource(file.as_ref())?,
            until_ms: None,
            note: String::new(),
            wait: LOCK_PATIENCE,
        })
        .await
    }

    /// Publishes the changes to a locked file and releases the lock.
    ///
    /// # Errors
    /// This device does not hold the lock.
    pub async fn unlock(&self, file: impl AsRef<Path>) -> Result<(), FolderError> {
        let resource = resource(file.as_ref())?;
        self.ask_lock(LockCommand::Release { resource }).await
    }

    async fn ask_lock(&self, command: LockCommand) -> Result<(), FolderError> {
        self.0.ask(async |it| it.lock(command).await).await?;
        Ok(())
    }
}

fn resource(file: &Path) -> Result<Resource, FolderError> {
    let invalid =
        |why: &dyn std::fmt::Display| FolderError::Refused(format!("Cannot lock {}: {why}", file.display()));
    let path = RelPath::parse(file.as_os_str().as_encoded_bytes()).map_err(|error| invalid(&error))?;
    Resource::file(path).map_err(|error| invalid(&error))
}
