//! The folders that the web UI serves. They are looked up for each request, so changes need no new session.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Debug;
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use p2p_sync_core::access::Role;
use p2p_sync_daemon_api::client::Client;
use p2p_sync_daemon_api::folder::LocalSize;
use p2p_sync_daemon_api::status::with_reason;
use p2p_sync_proto::words::escape;
use p2p_sync_proto::{reason, v1};
use tonic::service::Routes;
use tonic::{Code, Request, Status};

use super::Site;
use super::site::FolderUi;
use crate::ui::setting::{Field, Setting};

/// The start of the URL paths of one folder; its name follows.
const PREFIX: &str = "/folder/";
/// How long a folder may take to answer.
const PATIENCE: Duration = Duration::from_secs(10);
pub(crate) const LABEL: &str = "folder.label";

/// A device's services, its settings, and the way to each folder's own services.
#[tonic::async_trait]
pub trait FolderSource: Debug + Send + Sync {
    /// Returns the gRPC services that concern the device as a whole.
    fn routes(&self) -> Routes;

    /// Returns the fields of the form for a folder's options, in order.
    fn fields(&self) -> Vec<Field>;

    /// Returns a folder's editable settings by their configuration keys.
    fn settings(&self, name: &str) -> Result<BTreeMap<String, String>, Status>;

    /// Changes some of them. Lowering the retention needs `may_prune`.
    async fn edit_settings(
        &self,
        name: &str,
        changes: Request<BTreeMap<String, String>>,
        may_prune: bool,
    ) -> Result<(), Status>;

    /// Returns the device's editable settings, and the state of the fixed address.
    async fn device_settings(&self) -> Result<(BTreeMap<String, String>, v1::WebAccess), Status>;

    /// Changes some of them, and the web password.
    async fn edit_device(
        &self,
        changes: Request<BTreeMap<String, String>>,
        password: Option<String>,
    ) -> Result<(), Status>;

    /// Returns all settings in effect.
    fn configuration(&self, request: Request<()>) -> Result<Configuration, Status>;

    /// Returns the daemon's last log messages, oldest first.
    fn messages(&self, request: Request<()>) -> Result<Vec<String>, Status>;

    /// Asks the daemon to end, and returns at once.
    async fn end(&self, request: Request<Ending>) -> Result<(), Status>;

    /// Downloads the folder with this name again, if its directory is missing or empty.
    async fn refill(&self, name: Request<String>) -> Result<(), Status>;

    /// Continues a failed folder in a directory that is not recognized as its own, and compares all files.
    async fn adopt(&self, request: Request<v1::MoveFolderRequest>) -> Result<(), Status>;

    /// Describes the removed, shared folder that was at a path, if its directory is not there now.
    fn missing_at(&self, path: Request<Vec<u8>>) -> Result<Option<Resumed>, Status>;

    /// Returns the settings that new folders get.
    fn defaults(&self) -> Result<BTreeMap<String, String>, Status>;

    /// Changes some of them.
    async fn edit_defaults(&self, changes: Request<BTreeMap<String, String>>) -> Result<(), Status>;

    /// Adds a folder with ignore rules for this device that apply from its first scan. With a recovery phrase to reuse, it also
    /// returns the names of the other folders that this opens.
    async fn add_ignoring(
        &self,
        request: Request<v1::AddFolderRequest>,
        patterns: Vec<String>,
        if_missing: IfMissing,
        phrase: Option<[u8; 32]>,
    ) -> Result<(v1::Folder, Option<Vec<String>>), Status>;

    /// Describes the shared or one-way folder that a request would resume, if any.
    fn resumed_mode(&self, request: Request<v1::AddFolderRequest>) -> Result<Option<Resumed>, Status>;

    /// Returns the name for a new folder with this label: the label itself if that is a valid name, or empty.
    fn name_for(&self, label: &str) -> Result<String, Status>;

    /// Like `ShareFolder`, but queues the offer for an offline or paused device, and returns whether it did.
    async fn offer(&self, request: v1::ShareFolderRequest)
    -> Result<(v1::ShareFolderResponse, bool), Status>;

    /// Queues a folder's join if the ticket is an offer of an offline device, and returns whether it did.
    fn defer_join(&self, name: &str, ticket: &str) -> Result<bool, Status>;

    /// Returns the public addresses at which a folder listens, or which the router forwards to it, as `host:port`.
    fn public_addresses(&self, name: &str) -> Result<Vec<String>, Status>;

    /// An empty nickname removes it.
    fn set_nickname(&self, device: &str, nickname: &str) -> Result<(), Status>;

    /// Checks the syntax of a bandwidth limit.
    fn check_limit(&self, rule: &str) -> Result<(), String>;

    /// Returns `None` while the daemon stops. Never waits.
    fn info(&self) -> Option<DeviceInfo>;

    /// Returns `None` while the folder is starting or between two runs. Never waits.
    fn folder_ui(&self, name: &str) -> Option<Arc<FolderUi>>;
}

/// The settings in effect.
#[derive(Debug)]
pub struct Configuration {
    /// The path of the configuration file, if there is one.
    pub file: Option<String>,
    /// Each folder's name, and its settings. Without folders, there is one empty name.
    pub folders: Vec<(String, Vec<Setting>)>,
}

/// How the user wants the daemon's run to end.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Ending {
    Restart,
    Stop,
}

/// A removed folder's last mode, and the names of its other members by their ids; `Unspecified` and empty if unknown.
pub type Resumed = (v1::FolderMode, BTreeMap<String, String>);

/// What every page may need to know about the device.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct DeviceInfo {
    /// By folder name.
    pub labels: BTreeMap<String, String>,
    /// How long old versions are kept, by folder name.
    pub retention: BTreeMap<String, Duration>,
    /// The device that each offer went to, by the key of its invite.
    pub offered_to: BTreeMap<String, v1::Device>,
    /// The keys of those that have not been delivered, and of those that were declined.
    pub queued: BTreeSet<String>,
    pub declined: BTreeSet<String>,
    /// The received offers, by name.
    pub offers: BTreeMap<String, OfferInfo>,
    /// The device that withdrew the offer which a folder waited for, by folder name.
    pub withdrawn: BTreeMap<String, String>,
    /// The label of each removed folder, with the ids of its members.
    pub removed: Vec<(String, BTreeSet<String>)>,
    /// By device id.
    pub nicknames: BTreeMap<String, String>,
    /// `light`, `dark`, or empty to follow the browser.
    pub theme: String,
    /// For the pages of a folder that cannot start, whose status lacks it.
    pub id: String,
    pub started_at: Option<SystemTime>,
    /// By the name of a folder whose directory was missing when it was to start.
    pub last_known: BTreeMap<String, LastKnown>,
}

/// What a folder had when it last ran.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LastKnown {
    pub size: LocalSize,
    pub role: Option<Role>,
    /// All but this device.
    pub members: Vec<(v1::Device, Role)>,
}

#[derive(Debug, PartialEq, Eq)]
pub struct OfferInfo {
    /// As the sender states them; empty if it does not.
    pub label: String,
    pub role: String,
    /// The name of the folder that joins once the sender connects.
    pub accepted: Option<String>,
    /// Why that join was refused.
    pub failure: Option<String>,
}

impl DeviceInfo {
    /// Says how far the offer with this invite has come.
    pub(crate) fn progress_of(&self, invite: &str) -> &'static str {
        if self.declined.contains(invite) {
            "declined"
        } else if self.queued.contains(invite) {
            "not delivered yet"
        } else {
            "not accepted yet"
        }
    }
}

/// The device that a server serves.
#[derive(Debug, Clone)]
pub(crate) struct Device {
    source: Arc<dyn FolderSource>,
    routes: Routes,
}

impl Device {
    pub(crate) fn new(source: Arc<dyn FolderSource>) -> Self {
        let routes = source.routes().prepare();
        Self { source, routes }
    }

    pub(crate) fn info(&self) -> DeviceInfo {
        self.source.info().unwrap_or_default()
    }

    /// Returns the folders, with clients whose calls have this user's permissions.
    pub(crate) fn folders(&self, uid: u32) -> Folders {
        Folders {
            rpcs: Client::new(self.routes.clone(), uid),
            device: self.clone(),
            uid,
        }
    }
}

/// One user's access to the device and its folders.
#[derive(Debug, Clone)]
pub(crate) struct Folders {
    pub(crate) rpcs: Client,
    device: Device,
    uid: u32,
}

impl Folders {
    /// Lists the folders and offers, and reloads each folder's snapshot, without waiting for any folder.
    pub(crate) async fn list(&self) -> Result<List, Status> {
        let request = v1::ListFoldersRequest { without_status: true };
        let listed = self.rpcs.folder().list_folders(request).await?.into_inner();
        for folder in &listed.folders {
            if let Some(site) = self.site(&folder.name) {
                site.reload().await?;
            }
        }
        Ok(List {
            folders: listed.folders,
            offers: listed.offers,
            device: Arc::new(self.info()),
        })
    }

    pub(crate) fn info(&self) -> DeviceInfo {
        self.device.info()
    }

    pub(crate) fn site(&self, name: &str) -> Option<Arc<Site>> {
        Some(Arc::new(Site::new(self.device.source.folder_ui(name)?, self.uid)))
    }

    /// Runs `work` on a folder's runtime.
    pub(crate) async fn call<T: Send + 'static, F: Future<Output = Result<T, Status>> + Send + 'static>(
        &self,
        name: &str,
        work: impl FnOnce(Arc<Site>) -> F,
    ) -> Result<T, Status> {
        let site = self.site(name).ok_or_else(|| {
            Status::unavailable(format!("The folder {name} has not started yet; try again"))
        })?;
        site.reload().await?;
        site.run(work(Arc::clone(&site))).await?
    }

    /// Returns the folders that run.
    pub(crate) fn running(&self, list: &List) -> Vec<Arc<Site>> {
        let sites = list.folders.iter().filter_map(|folder| self.site(&folder.name));
        sites.filter(|site| site.is_running()).collect()
    }

    pub(crate) fn service(&self) -> &dyn FolderSource {
        &*self.device.source
    }
}

/// The folders and offers at the time of one request.
#[derive(Debug, Default)]
pub(crate) struct List {
    pub(crate) folders: Vec<v1::Folder>,
    pub(crate) offers: Vec<v1::Offer>,
    pub(crate) device: Arc<DeviceInfo>,
}

impl List {
    pub(crate) fn is_single(&self) -> bool {
        self.folders.len() == 1
    }

    /// Returns what pages call a folder. URLs and calls use its name, which also tells equal labels apart.
    pub(crate) fn label(&self, folder: &v1::Folder) -> String {
        let label = self.device.labels.get(&folder.name).unwrap_or(&folder.name);
        let alike = self
            .device
            .labels
            .values()
            .filter(|other| other.eq_ignore_ascii_case(label));
        match alike.count() {
            2.. => format!("{} ({})", escape(label.as_bytes()), folder.name),
            _ => escape(label.as_bytes()),
        }
    }

    pub(crate) fn has_label(&self, label: &str) -> bool {
        let mut taken = self.device.labels.iter().flat_map(|(name, other)| [name, other]);
        taken.any(|it| it.to_lowercase() == label.to_lowercase())
    }

    /// Returns the folder that joins with an offer once its sender connects.
    pub(crate) fn accepted_in(&self, offer: &v1::Offer) -> Option<&v1::Folder> {
        self.find(self.device.offers.get(&offer.name)?.accepted.as_ref()?)
            .ok()
    }

    /// Returns the offer whose sender a folder waits for.
    pub(crate) fn awaited_by(&self, folder: &v1::Folder) -> Option<&v1::Offer> {
        self.offers.iter().find(|it| self.accepted_in(it) == Some(folder))
    }

    pub(crate) fn unanswered_offers(&self) -> impl Iterator<Item = &v1::Offer> {
        self.offers.iter().filter(|it| self.accepted_in(it).is_none())
    }

    pub(crate) fn find(&self, name: &str) -> Result<&v1::Folder, Status> {
        let mut folders = self.folders.iter();
        let found = folders.find(|folder| folder.name.eq_ignore_ascii_case(name));
        found.ok_or_else(|| {
            let why = format!("There is no folder named {}", escape(name.as_bytes()));
            with_reason(Code::NotFound, reason::NO_SUCH_FOLDER, why)
        })
    }

    /// Returns the prefix of a folder's URL paths; empty for the only folder.
    pub(crate) fn base(&self, folder: &v1::Folder) -> String {
        if self.is_single() {
            String::new()
        } else {
            base_of(&folder.name)
        }
    }

    /// Returns a text that changes whenever a page's navigation does. The script then reloads the page.
    pub(crate) fn layout(&self) -> String {
        let names: Vec<&str> = self.folders.iter().map(|folder| &*folder.name).collect();
        format!("{};{}", names.join(","), self.offers.len())
    }
}

/// Folder names need no escaping in a URL.
pub(crate) fn base_of(name: &str) -> String {
    format!("{PREFIX}{name}")
}

/// Splits a URL path into the folder's name, if it has one, and the rest.
pub(crate) fn split(path: &str) -> (Option<&str>, &str) {
    let Some(rest) = path.strip_prefix(PREFIX) else {
        return (None, path);
    };
    match rest.find('/') {
        Some(end) => (Some(&rest[..end]), &rest[end..]),
        None => (Some(rest), "/"),
    }
}

/// What to add at the path of a removed, shared folder whose directory is not there.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum IfMissing {
    /// Nothing, unless the addition has a name: the folder's disk may only be unmounted.
    Refuse,
    /// That folder, in an empty directory.
    Download,
    /// That folder, in a directory whose files are compared and shared.
    Compare,
    /// A new folder.
    Unrelated,
}

/// Awaits a call to a folder; `None` means that there is no folder to call.
pub(crate) async fn ask<T>(call: Option<impl Future<Output = Result<T, Status>>>) -> Result<T, Status> {
    let call = call.ok_or_else(|| Status::unavailable("This needs a running folder."))?;
    tokio::time::timeout(PATIENCE, call)
        .await
        .map_err(|_| Status::unavailable("A folder is not responding."))?
}

/// Returns whether a folder that cannot start had other members when it last ran.
pub(crate) fn was_shared(list: &List, folder: &v1::Folder) -> bool {
    let known = list.device.last_known.get(&folder.name);
    known.is_some_and(|it| !it.members.is_empty())
}
