//! The time between a storage failure and the next start: reporting the reason, and testing the disks.

use std::error::Error;
use std::fs::{self, File};
use std::io::{self, ErrorKind, Write as _};
use std::path::Path;
use std::sync::Arc;
use std::time::SystemTime;

use p2p_sync_core::engine::Notification;
use p2p_sync_daemon_api::folder::Failure;
use p2p_sync_folder::own_dir;
use p2p_sync_platform::ext::OpenOptionsExt as _;
use p2p_sync_platform::fs::{evict, space_at};
use tokio::sync::{broadcast, watch};

use super::{DaemonError, STORE};
use crate::config::Settings;
use crate::control::ControlService;
use crate::sync::api::StatusSnapshot;
use crate::sync::handle::{LoopHandle, Requests};
use crate::sync::health::Health;
use p2p_sync_daemon_store::suffixed;

/// The space that the database needs for a start and some transactions.
const STATE_PROBE_BYTES: usize = 2 << 20;
/// The space that the journal needs.
const FOLDER_PROBE_BYTES: usize = 64 << 10;

impl DaemonError {
    /// Returns whether the database is damaged.
    pub(crate) fn is_damage(&self) -> bool {
        matches!(self, Self::Store(source) | Self::Unrecoverable { source, .. } if source.is_damage())
    }

    /// Returns whether a disk or a quota is full.
    pub(crate) fn is_disk_full(&self) -> bool {
        std::iter::successors(self.source(), |&error| error.source()).any(|error| {
            let kind = error.downcast_ref::<io::Error>().map(io::Error::kind);
            let code = error
                .downcast_ref::<rusqlite::ffi::Error>()
                .map(|error| error.extended_code.get());
            matches!(kind, Some(ErrorKind::StorageFull | ErrorKind::QuotaExceeded))
                || matches!(
                    code,
                    Some(rusqlite::ffi::SQLITE_FULL | rusqlite::ffi::SQLITE_IOERR_SHMSIZE)
                )
        })
    }
}

/// Returns a status with the state `failed`, and the services that report it.
pub(crate) fn report_failure(
    settings: &Settings,
    name: &str,
    kind: Option<Failure>,
    why: String,
) -> (watch::Sender<Arc<StatusSnapshot>>, ControlService) {
    let mut snapshot =
        StatusSnapshot::starting(settings.name.clone(), settings.folder.clone(), SystemTime::now());
    snapshot.failure = Some(why);
    let actions = crate::sync::missing::actions(kind).into_iter();
    snapshot.failure_actions = actions.map(|it| it.fill("NAME", name)).collect();
    let (status, service, _) = report(settings, snapshot, broadcast::channel(1).0);
    service.health.lock().failure = kind;
    (status, service)
}

/// Returns the services of a folder that does not run, and the requests that reach it.
pub(crate) fn report(
    settings: &Settings,
    snapshot: StatusSnapshot,

    notifications: broadcast::Sender<Notification>,
) -> (watch::Sender<Arc<StatusSnapshot>>, ControlService, Requests) {
    let (sender, status) = watch::channel(Arc::new(snapshot));
    let (handle, requests) = LoopHandle::new(status);
    let service = ControlService {
        handle,
        notifications,
        health: Health::of(settings),

        run: None,
    };
    (sender, service, requests)
}

/// Returns whether the disks of the state directory and the folder accept durable writes. Blocks.
pub(crate) fn is_writable(settings: &Settings) -> bool {
    // A missing directory is for the start to create or to refuse.
    let passes = |dir: &Path, bytes| !dir.exists() || probe(dir, bytes).is_ok();
    passes(&settings.state_dir, STATE_PROBE_BYTES)
        && passes(
            &own_dir::resolve(&settings.folder, ".p2p-sync"),
            FOLDER_PROBE_BYTES,
        )
}

fn probe(dir: &Path, bytes: usize) -> io::Result<()> {
    let path = dir.join("write-test");
    let _absent = fs::remove_file(&path);
    // The test must not take the last free blocks from other programs.
    let disk = space_at(dir)?;
    if disk.total > 0 && disk.free < 2 * bytes as u64 {
        return Err(ErrorKind::StorageFull.into());
    }
    let mut file = File::options()
        .write(true)
        .create_new(true)
        .mode(0o600)
        .open(&path)?;
    let written = file.write_all(&vec![0xa5; bytes]).and_then(|()| file.sync_all());
    written.and(fs::remove_file(&path))
}

/// Evicts the write-ahead log and the journal from the page cache. After a failed fsync it may hold data that never reached the
/// disk, on which recovery must not build.
pub(crate) fn drop_cached_logs(settings: &Settings) {
    let logs = [
        suffixed(&settings.state_dir.join(STORE), "-wal"),
        own_dir::resolve(&settings.folder, ".p2p-sync/journal"),
    ];
    for file in logs.iter().flat_map(File::open) {
        let _unsupported = evict(&file, 0, None);
    }
}
