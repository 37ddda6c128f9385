//! The bridge: lists Samba's open files, and reports them to each folder of the daemon.
//!
//! It makes no decision and stores nothing. If Samba cannot be read, it reports nothing, and the daemon warns.

use std::collections::BTreeMap;
use std::ffi::OsStr;
use std::io;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use p2p_sync_platform::clock::since_boot;
use p2p_sync_platform::ext::OsStrExt as _;
use p2p_sync_proto::v1::samba_service_client::SambaServiceClient;
use p2p_sync_proto::{FOLDER_METADATA, v1};
use tokio::sync::{Notify, watch};
use tokio::task::{JoinHandle, spawn_blocking};
use tokio::time::{Instant, sleep, sleep_until, timeout_at};
use tonic::{Request, Status};

use super::open_files::{self, Handle};
use super::shares::{self, Share};
use crate::client::{Channel, Folders};
use crate::exit::{Exit, Failure};
use crate::output::prose;
use crate::{CALL_TIMEOUT, Session};

/// The time between two listings, unless the daemon asks for one.
const INTERVAL: Duration = Duration::from_secs(1);
/// The time until the listing that confirms a newly opened file.
const CONFIRMATION: Duration = Duration::from_millis(250);
/// The time between two readings of the configuration.
const SHARES_INTERVAL: Duration = Duration::from_secs(15);

#[derive(Debug, Default)]
struct Listing {
    began: Duration,
    handles: Vec<Handle>,
    shares: Arc<[Share]>,
    /// When to read the shares again.
    shares_due: Duration,
}

#[derive(Default)]
struct Bridge {
    channel: Option<Channel>,
    /// The task of each folder, by name.
    tasks: BTreeMap<String, JoinHandle<Result<(), Status>>>,
    listing: watch::Sender<Arc<Listing>>,
    /// Asks for a listing at once.
    wake: Arc<Notify>,
}

/// Runs until the process is ended, and logs each change of its state.
pub(crate) async fn run(session: &mut Session<'_>) -> ! {
    let (mut bridge, mut logged) = (Bridge::default(), String::new());
    loop {
        let next = Instant::now() + INTERVAL;
        let state = match bridge.round(session).await {
            Ok(state) => state,
            Err(failure) => {
                sleep_until(next).await;
                format!("warning: {}", failure.message)
            }
        };
        if state != logged {
            session.note(&prose(&state));
            logged = state;
        }
        let _elapsed = timeout_at(next, bridge.wake.notified()).await;
    }
}

impl Bridge {
    /// Makes one listing for all folders; returns a description of the state.
    async fn round(&mut self, session: &Session<'_>) -> Result<String, Failure> {
        let channel = match self.channel.take() {
            Some(channel) => channel,
            None => session.device_channel().await?,
        };
        let request = v1::ListFoldersRequest { without_status: true };
        let call = async { Ok(Folders::new(channel.clone()).list_folders(request).await?) };
        let folders = session.in_time(CALL_TIMEOUT, call).await?.into_inner().folders;
        self.channel = Some(channel.clone());
        let last = self.listing.borrow().clone();
        let listing = spawn_blocking(move || last.next())
            .await
            .map_err(io::Error::other)
            .flatten();
        let listing = Arc::new(
            listing.map_err(|error| Failure::new(Exit::Unavailable, "SAMBA_FAILED", error.to_string()))?,
        );
        let mut states = Vec::new();
        for folder in folders {
            let name = folder.name.clone();
            let mut state = if listing.shares(path_of(&folder)) {
                "shared"
            } else {
                "not shared"
            }
            .to_owned();
            if let Some(task) = self.tasks.get_mut(&name).filter(|task| task.is_finished()) {
                if let Ok(Err(status)) = task.await {
                    state = Failure::from(status).message;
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
        Ok(format!("Folders: {}", states.join(", ")))
    }
}

impl Listing {
    /// Blocks.
    fn next(&self) -> io::Result<Self> {
        let (shares, shares_due) = match since_boot() < self.shares_due {
            true => (self.shares.clone(), self.shares_due),
            false => (shares::list()?.into(), since_boot() + SHARES_INTERVAL),
        };
        let began = since_boot();
        let handles = match open_files::list() {
            // Samba is not installed.
            Err(error) if shares.is_empty() && error.kind() == io::ErrorKind::NotFound => Vec::new(),
            handles => handles?,
        };
        Ok(Self {
            began,
            handles,
            shares,
            shares_due,
        })
    }

    fn shares(&self, folder: &Path) -> bool {
        self.shares.iter().any(|share| share.overlaps(folder))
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
                user: handle.user.clone().unwrap_or_default(),
                for_writing: handle.for_writing,
            })
        });
        files.collect()
    }
}

/// Reports each listing to one folder, until that stops.
async fn serve(
    channel: Channel,
    folder: v1::Folder,
    mut listings: watch::Receiver<Arc<Listing>>,
    wake: Arc<Notify>,
) -> Result<(), Status> {
    let mut client = SambaServiceClient::new(channel);
    // A stopped folder fails here, with a call that the daemon does not log.
    client
        .get_samba_status(addressed(&folder, v1::GetSambaStatusRequest {})?)
        .await?;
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
                let (files, is_listed) = (listing.files_in(path_of(&folder)), listing.shares(path_of(&folder)));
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
