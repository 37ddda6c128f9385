//! The bridge: lists Samba's open files, and reports them to each folder of the daemon.
//!
//! It makes no decision and stores nothing. If Samba cannot be read, it reports nothing, and the daemon warns.

use std::collections::BTreeMap;
use std::ffi::OsStr;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use p2p_sync_platform::clock::since_boot;
use p2p_sync_platform::ext::OsStrExt as _;
use p2p_sync_proto::v1::samba_service_client::SambaServiceClient;
use p2p_sync_proto::{FOLDER_METADATA, v1};
use tokio::sync::{Notify, watch};
use tokio::task::{JoinHandle, spawn_blocking};
use tokio::time::{Instant, sleep, timeout_at};
use tonic::service::Interceptor;
use tonic::service::interceptor::InterceptedService;
use tonic::{Request, Status, transport};

use super::open_files::{Handle, Lister};
use super::shares::{self, Share};

/// The time between two listings, unless the daemon asks for one.
const INTERVAL: Duration = Duration::from_secs(1);
/// With many handles, the time between two listings grows by this much for each, which bounds the share of CPU time.
const INTERVAL_PER_HANDLE: Duration = Duration::from_micros(250);
/// Half of the silence after which the daemon gives up on the bridge.
const INTERVAL_MAX: Duration = Duration::from_secs(5);
/// The time until the listing that confirms a newly opened file.
const CONFIRMATION: Duration = Duration::from_millis(250);
/// The time between two readings of the configuration.
const SHARES_INTERVAL: Duration = Duration::from_secs(15);

#[derive(Debug, Default)]
struct Listing {
    began: Duration,
    handles: Vec<Handle>,
    /// `None` if the configuration cannot be read.
    shares: Option<Arc<[Share]>>,
}

/// Makes the listings.
#[derive(Debug, Default)]
struct Server {
    lister: Lister,
    folders: Vec<PathBuf>,
    shares: Option<Result<Arc<[Share]>, String>>,
    /// When to read the shares, and look up the names of open files, again.
    shares_due: Duration,
}

/// A connection to the daemon that selects no folder.
type Channel<I> = InterceptedService<transport::Channel, I>;

/// Lists the open files in rounds, and keeps a task for each folder that reports them.
#[derive(Debug, Default)]
pub struct Bridge {
    server: Server,
    /// The task of each folder, by name.
    tasks: BTreeMap<String, JoinHandle<Result<(), Status>>>,
    listing: watch::Sender<Arc<Listing>>,
    /// Asks for a listing at once.
    wake: Arc<Notify>,
}

impl Bridge {
    /// Returns the time from one listing to the next.
    pub fn interval(&self) -> Duration {
        let handles = u32::try_from(self.server.lister.count).unwrap_or(u32::MAX);
        (INTERVAL_PER_HANDLE * handles).clamp(INTERVAL, INTERVAL_MAX)
    }

    /// Waits until the daemon asks for a listing, or at most until `next`.
    pub async fn wait(&self, next: Instant) {
        let _elapsed = timeout_at(next, self.wake.notified()).await;
    }

    /// Makes one listing and reports it to each folder. Returns the state for the log, in which `describe` words a folder's error.
    pub async fn round(
        &mut self,
        channel: &Channel<impl Interceptor + Clone + Send + 'static>,
        folders: Vec<v1::Folder>,
        describe: impl Fn(Status) -> String,
    ) -> io::Result<String> {
        let (mut server, paths) = (
            std::mem::take(&mut self.server),
            folders.iter().map(|it| path_of(it).to_owned()).collect(),
        );
        let (listing, server) = spawn_blocking(move || (server.list(paths), server)).await?;
        self.server = server;
        let listing = Arc::new(listing?);
        let mut states = Vec::new();
        for folder in folders {
            let name = folder.name.clone();
            let mut state = match listing.shares(path_of(&folder)) {
                Some(true) => "shared",
                Some(false) => "not shared",
                None => "unknown",
            }
            .to_owned();
            if let Some(task) = self.tasks.get_mut(&name).filter(|task| task.is_finished()) {
                if let Ok(Err(status)) = task.await {
                    state = describe(status);
                }
                self.tasks.remove(&name);
            }
            states.push(format!("{name} ({state})"));
            let start = || {
                tokio::spawn(serve(
                    channel.clone(),
                    folder,
                    self.listing.subscribe(),
                    self.wake.clone(),
                ))
            };
            self.tasks.entry(name).or_insert_with(start);
        }
        self.listing.send_replace(listing);
        let unread = self
            .server
            .shares
            .iter()
            .filter_map(|shares| shares.as_ref().err());
        let problems = unread
            .chain(&self.server.lister.problems)
            .map(|problem| format!("; warning: {problem}"));
        Ok(format!(
            "Folders: {}{}",
            states.join(", "),
            String::from_iter(problems)
        ))
    }
}

impl Server {
    /// Blocks.
    fn list(&mut self, folders: Vec<PathBuf>) -> io::Result<Listing> {
        if since_boot() >= self.shares_due || folders != self.folders {
            self.shares = Some(shares::list().map(Arc::from).map_err(|error| error.to_string()));
            (self.shares_due, self.folders) = (since_boot() + SHARES_INTERVAL, folders);
            self.lister.forget();
        }
        let (began, shares) = (since_boot(), self.shares.clone().and_then(Result::ok));
        let has_no_share = shares.as_deref().is_some_and(<[Share]>::is_empty);
        let handles = match self.lister.list(&self.folders) {
            // Samba is not installed.
            Err(error) if has_no_share && error.kind() == io::ErrorKind::NotFound => Vec::new(),
            handles => handles?,
        };
        Ok(Listing {
            began,
            handles,
            shares,
        })
    }
}

impl Listing {
    fn shares(&self, folder: &Path) -> Option<bool> {
        Some(self.shares.as_ref()?.iter().any(|share| share.overlaps(folder)))
    }

    fn files_in(&self, folder: &Path) -> Vec<v1::OpenFile> {
        let files = self.handles.iter().filter_map(|handle| {
            Some(v1::OpenFile {
                path: handle
                    .path
                    .strip_prefix(folder)
                    .ok()?
                    .as_os_str()
                    .as_bytes()
                    .to_vec(),
                user: handle.user.as_deref().unwrap_or_default().to_owned(),
                for_writing: handle.for_writing,
            })
        });
        files.collect()
    }
}

/// Reports each listing to one folder, until that stops.
async fn serve(
    channel: Channel<impl Interceptor>,
    folder: v1::Folder,
    mut listings: watch::Receiver<Arc<Listing>>,
    wake: Arc<Notify>,
) -> Result<(), Status> {
    let mut client = SambaServiceClient::new(channel);
    // A stopped folder fails here, with a call that the daemon does not log.
    let status = client
        .get_samba_status(addressed(&folder, v1::GetSambaStatusRequest {})?)
        .await?;
    let mut is_listed = status.get_ref().shared;
    let request = addressed(&folder, v1::WatchReportRequestsRequest {})?;
    let mut requests = client.watch_report_requests(request).await?.into_inner();
    // A share whose path depends on the user, such as [homes], shows only in its open files.
    let (mut has_unlisted_share, mut awaits_confirmation) = (false, false);
    loop {
        tokio::select! {
            request = requests.message() => match request? {
                Some(_) => wake.notify_one(),
                None => return Ok(()),
            },
            () = sleep(CONFIRMATION), if awaits_confirmation => {
                awaits_confirmation = false;
                wake.notify_one();
            }
            Ok(()) = listings.changed() => {
                let listing = listings.borrow_and_update().clone();
                let files = listing.files_in(path_of(&folder));
                is_listed = listing.shares(path_of(&folder)).unwrap_or(is_listed);
                has_unlisted_share = !is_listed && (has_unlisted_share || !files.is_empty());
                let report = v1::ReportOpenFilesRequest {
                    shared: is_listed || has_unlisted_share,
                    listed_at_ns: listing.began.as_nanos().try_into().unwrap_or(u64::MAX),
                    files,
                };
                let response = client.report_open_files(addressed(&folder, report)?).await?;
                awaits_confirmation = response.get_ref().awaits_confirmation;
            }
        }
    }
}

fn addressed<T>(folder: &v1::Folder, message: T) -> Result<Request<T>, Status> {
    let name = folder
        .name
        .parse()
        .map_err(|_| Status::internal("The daemon sent an invalid folder name"))?;
    let mut request = Request::new(message);
    request.metadata_mut().insert(FOLDER_METADATA, name);
    Ok(request)
}

fn path_of(folder: &v1::Folder) -> &Path {
    Path::new(OsStr::from_bytes(&folder.path))
}
