//! Files on demand: the client of `TreeService` that `syncctl cat` and `syncctl mount` share.
//!
//! Calls have no time limit, because a chunk may take long on a slow link and the daemon gives up on a silent member. They fail
//! if the daemon itself stops responding.

use std::num::NonZero;
use std::path::{Path, PathBuf};
use std::sync::{Mutex, MutexGuard, OnceLock, PoisonError};
use std::time::{Duration, SystemTime};

use p2p_sync_mount::{Marks, Tree, TreeError};
use p2p_sync_proto::v1;
use p2p_sync_proto::v1::tree_service_client::TreeServiceClient;
use tonic::{Response, Status};

use crate::client::{self, CALL_TIMEOUT, Channel, Daemon, MAX_RESPONSE, Purpose, time_is_up};
use crate::exit::{Exit, Failure};

/// The time between two checks whether the daemon responds, while a call waits.
const CHECK_INTERVAL: Duration = Duration::from_secs(2);

type TreeClient = TreeServiceClient<Channel>;

/// The group's tree of one folder. It connects again if the daemon restarts, and never shows another group.
pub(crate) struct DaemonTree {
    folder: PathBuf,
    daemon: Daemon,
    timeout: Duration,
    channel: Mutex<Option<Channel>>,
    /// The group that the daemon named first.
    group: OnceLock<String>,
}

impl DaemonTree {
    pub(crate) async fn connect(daemon: &Daemon) -> Result<Self, Failure> {
        let (channel, timeout) = (daemon.channel().await?, daemon.timeout(CALL_TIMEOUT));
        let folder = client::folder_of(channel.clone(), timeout).await?;
        let mut daemon = daemon.clone();
        let Daemon {
            global, environment, ..
        } = &mut daemon;
        global.socket = (global.socket.take().filter(|path| !path.as_os_str().is_empty()))
            .map(|path| environment.current_dir.join(path));
        (global.folder, global.sync_dir) = (None, Some(folder.clone()));
        // The working directory may become the mount point, which this process must not wait for.
        environment.current_dir = PathBuf::from("/");
        Ok(Self {
            folder,
            daemon,
            timeout,
            channel: Mutex::new(Some(channel)),
            group: OnceLock::new(),
        })
    }

    async fn get_entry(&self, request: v1::GetEntryRequest) -> Result<v1::GetEntryResponse, Failure> {
        let call = |mut client: TreeClient, request: v1::GetEntryRequest| async move {
            client.get_entry(request).await
        };
        let response = self.call(request, call).await?;
        self.check_group(&response.group_id)?;
        Ok(response)
    }

    /// Fails if an answer comes from another group, which has taken over the folder's name or path.
    fn check_group(&self, group: &str) -> Result<(), Failure> {
        if !group.is_empty() {
            self.group.get_or_init(|| group.to_owned());
        }
        if self.group.get().is_none_or(|first| first == group) {
            return Ok(());
        }
        // The next call looks for the folder by its path.
        *lock(&self.channel) = None;
        let text = format!(
            "{} is no longer synced with the same group",
            self.folder.display()
        );
        Err(Failure::new(
            Exit::NoInput,
            p2p_sync_proto::reason::NO_SUCH_FOLDER,
            text,
        ))
    }

    async fn call<R: Clone, T, F: Future<Output = Result<Response<T>, Status>>>(
        &self,
        request: R,
        call: impl Fn(TreeClient, R) -> F,
    ) -> Result<T, Failure> {
        let mut may_retry = true;
        loop {
            let client = TreeClient::new(self.channel().await?).max_decoding_message_size(MAX_RESPONSE);
            let failure = tokio::select! {
                result = call(client.clone(), request.clone()) => match result {
                    Ok(response) => return Ok(response.into_inner()),
                    Err(status) => Failure::from(status),
                },
                () = self.until_silent(client) => time_is_up(self.timeout),
            };
            // The folder may have been added again under another name.
            let is_gone =
                failure.exit == Exit::Unavailable || failure.reason == p2p_sync_proto::reason::NO_SUCH_FOLDER;
            if !is_gone || !std::mem::take(&mut may_retry) {
                return Err(failure);
            }
            *lock(&self.channel) = None;
        }
    }

    async fn until_silent(&self, mut client: TreeClient) {
        loop {
            tokio::time::sleep(CHECK_INTERVAL).await;
            let check = client.get_entry(v1::GetEntryRequest::default());
            if tokio::time::timeout(self.timeout, check).await.is_err() {
                return;
            }
        }
    }

    async fn channel(&self) -> Result<Channel, Failure> {
        let known = lock(&self.channel).clone();
        if let Some(channel) = known {
            return Ok(channel);
        }
        let channel = self.daemon.reach(&Purpose::ONE_FOLDER, Duration::ZERO).await?;
        if client::folder_of(channel.clone(), self.timeout).await? != self.folder {
            return Err(other_folder(&self.folder));
        }
        Ok(lock(&self.channel).get_or_insert(channel).clone())
    }
}

impl Tree for DaemonTree {
    type Error = Failure;

    async fn entry(
        &self,
        path: Vec<u8>,
        before: Option<SystemTime>,
        follow_renames: bool,
    ) -> Result<v1::TreeEntry, Failure> {
        let request = v1::GetEntryRequest {
            path,
            before: before.map(Into::into),
            follow_renames,
            with_purge_mark: false,
        };
        Ok(self.get_entry(request).await?.entry.unwrap_or_default())
    }

    async fn marks(&self) -> Result<Marks, Failure> {
        let request = v1::GetEntryRequest {
            with_purge_mark: true,
            ..Default::default()
        };
        let response = self.get_entry(request).await?;
        Ok(Marks {
            purge: response.purge_mark,
            lease: Duration::from_millis(response.purge_lease_ms.into()),
            tree: NonZero::new(response.tree_mark),
        })
    }

    async fn list(&self, path: Vec<u8>, before: Option<SystemTime>) -> Result<Vec<v1::TreeEntry>, Failure> {
        let before = before.map(Into::into);
        let call = |mut client: TreeClient, request: v1::ListDirectoryRequest| async move {
            client.list_directory(request).await
        };
        let response = self.call(v1::ListDirectoryRequest { path, before }, call).await?;
        self.check_group(&response.group_id)?;
        Ok(response.entries)
    }

    async fn chunk(&self, request: v1::ReadChunkRequest) -> Result<Vec<u8>, Failure> {
        let call = |mut client: TreeClient, request: v1::ReadChunkRequest| async move {
            client.read_chunk(request).await
        };
        Ok(self.call(request, call).await?.data)
    }

    async fn chunks(&self, chunks: Vec<v1::ReadChunkRequest>, found: impl Fn(usize, Vec<u8>) + Send + Sync) {
        let found = &found;
        let call = |mut client: TreeClient, request: v1::ReadChunksRequest| async move {
            let mut stream = client.read_chunks(request).await?.into_inner();
            while let Some(chunk) = stream.message().await? {
                found(chunk.position as usize, chunk.data);
            }
            Ok(Response::new(()))
        };
        let _reported_by_single_reads = self.call(v1::ReadChunksRequest { chunks }, call).await;
    }
}

impl TreeError for Failure {
    fn reason(&self) -> &str {
        &self.reason
    }

    fn interrupted() -> Self {
        Self::stream_ended()
    }

    fn wrong_length() -> Self {
        let text = "The daemon sent a chunk of the wrong length";
        Self::new(Exit::Protocol, "BAD_CHUNK", text)
    }
}

fn other_folder(folder: &Path) -> Failure {
    let text = format!("The daemon no longer syncs {}", folder.display());
    Failure::new(Exit::NoInput, p2p_sync_proto::reason::NO_SUCH_FOLDER, text)
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
