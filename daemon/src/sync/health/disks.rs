//! Measures free disk space.

use std::io;
use std::path::PathBuf;
use std::time::Duration;

use p2p_sync_folder::free_space::Reserve;

/// The free space that the database needs to reopen after a failure.
pub(super) const STATE_RESERVE: u64 = 4 << 20;
/// A network share may never answer.
const TIMEOUT: Duration = Duration::from_secs(2);

/// Held while a disk is measured, so that one that hangs occupies a single thread however often it is polled.
pub(super) type Turn = std::sync::Arc<tokio::sync::Mutex<()>>;

/// The file system of a directory.
#[derive(Debug)]
pub(crate) struct Disk {
    /// `folder` or `state`.
    pub(crate) name: &'static str,
    pub(crate) path: PathBuf,
    pub(crate) space: io::Result<DiskSpace>,
}

#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct DiskSpace {
    /// 0 if the file system does not report its size.
    pub(crate) total: u64,
    pub(crate) free: u64,
    /// Writes stop when less than this is free.
    pub(crate) reserved: u64,
    pub(crate) is_read_only: bool,
    pub(crate) is_out_of_inodes: bool,
}

impl Disk {
    pub(super) async fn measure(name: &'static str, path: PathBuf, reserve: Reserve, turn: Turn) -> Self {
        let dir = path.clone();
        let measure = move |_turn| -> io::Result<DiskSpace> {
            let space = p2p_sync_platform::fs::space_at(&dir)?;
            Ok(DiskSpace {
                total: space.total,
                free: space.available,
                reserved: reserve.of(space.total),
                is_read_only: space.is_read_only,
                is_out_of_inodes: space.is_out_of_inodes,
            })
        };
        let measuring = async {
            let turn = turn.lock_owned().await;
            tokio::task::spawn_blocking(move || measure(turn)).await
        };
        let space = match tokio::time::timeout(TIMEOUT, measuring).await {
            Ok(Ok(space)) => space,
            _ => Err(io::ErrorKind::TimedOut.into()),
        };
        Self { name, path, space }
    }
}
