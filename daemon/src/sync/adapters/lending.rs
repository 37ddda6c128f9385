//! Lets a folder copy contents from the device's other folders, so that a file moved between two is not downloaded again.
//!
//! A hash in the ledger proves nothing: a member could publish that of a file which it wants to read. So a folder lends only if
//! (I42) all members of the borrower are its members too, or if one of its members has supplied the manifest, which cannot be
//! computed without the content.

use std::collections::BTreeSet;
use std::fs::File;
use std::io;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak, mpsc};
use std::time::Duration;

use p2p_sync_core::engine::Status;
use p2p_sync_core::ids::{ContentHash, DeviceId};
use p2p_sync_folder::file_set::find_snapshot;
use p2p_sync_folder::root_dir::RootDir;
use p2p_sync_platform::ext::FileExt;
use tokio::runtime::Handle;

use super::{MAX_PLACES, SharedStore};
use p2p_sync_daemon_transfer::ContentIndex as _;

/// How long a borrower waits for the lender's disk before it downloads instead.
const PATIENCE: Duration = Duration::from_secs(5);

type Bytes = dyn FileExt + Send + Sync;

/// The running folders of a device.
#[derive(Debug, Clone, Default)]
pub(crate) struct Lenders(Arc<Mutex<Vec<Weak<Lender>>>>);

/// One folder, as a lender and a borrower.
#[derive(Debug)]
pub(crate) struct Lender {
    all: Lenders,
    root: RootDir,
    index: Arc<SharedStore>,
    /// The other members.
    members: Mutex<BTreeSet<DeviceId>>,
    disk: Disk,
}

/// Runs disk access on the lender's threads, so that a disk that hangs does not block the borrower.
#[derive(Debug, Clone)]
struct Disk {
    runtime: Handle,
    /// Whether the last access is overdue.
    is_hung: Arc<AtomicBool>,
}

struct Borrowed(Arc<Bytes>, Disk);

fn locked<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

impl Lenders {
    /// Adds a folder until the result is dropped. Must be called on that folder's runtime.
    pub(crate) fn add(&self, root: RootDir, index: Arc<SharedStore>) -> Arc<Lender> {
        let disk = Disk {
            runtime: Handle::current(),
            is_hung: Arc::default(),
        };
        let lender = Arc::new(Lender {
            all: self.clone(),
            root,
            index,
            members: Mutex::default(),
            disk,
        });
        let mut all = locked(&self.0);
        all.retain(|other| other.strong_count() > 0);
        all.push(Arc::downgrade(&lender));
        lender
    }
}

impl Lender {
    /// Must be called when the members change, and before each fetch: its author may have joined in the same batch of events.
    pub(crate) fn set_members(&self, status: &Status) {
        let others = status
            .peers
            .iter()
            .filter(|peer| Some(peer.device) != status.device);
        let members = others.filter(|peer| peer.role.is_some() && status.role.is_some());
        *locked(&self.members) = members.map(|peer| peer.device).collect();
    }

    /// Opens another folder's copy of a content. Blocks.
    pub(crate) fn borrow(&self, content: ContentHash, sender: Option<DeviceId>) -> Option<Box<Bytes>> {
        let all = locked(&self.all.0).clone();
        let others = all.iter().filter(|other| !std::ptr::eq(other.as_ptr(), self));
        others.filter_map(Weak::upgrade).find_map(|lender| {
            let readers = locked(&self.members).clone();
            if !may_lend(&locked(&lender.members), &readers, sender) {
                return None;
            }
            let disk = lender.disk.clone();
            let file = disk.run(move || lender.open(&content))??;
            Some(Box::new(Borrowed(file, disk)) as Box<Bytes>)
        })
    }

    fn open(&self, content: &ContentHash) -> Option<Arc<Bytes>> {
        let plain = |path: &_| Some(Arc::new(File::from(self.root.open_file(path).ok()?)) as Arc<Bytes>);
        let packed = |place: &_| Some(Arc::from(self.index.open_packed(place).ok()?.0));
        let installed = self.index.files(content).iter().find_map(|(path, _)| plain(path));
        installed.or_else(|| {
            // Own saves are not lent, since some are private.
            let versions = &self.index.old_versions;
            let kept = versions.with_content_if(content, MAX_PLACES, |_| true);
            kept.iter()
                .chain(&find_snapshot(versions.path(), content))
                .find_map(|place| plain(place).or_else(|| packed(place)))
        })
    }
}

fn may_lend(members: &BTreeSet<DeviceId>, readers: &BTreeSet<DeviceId>, sender: Option<DeviceId>) -> bool {
    (!readers.is_empty() && readers.is_subset(members))
        || sender.is_some_and(|sender| members.contains(&sender))
}

impl Disk {
    fn run<T: Send + 'static>(&self, access: impl FnOnce() -> T + Send + 'static) -> Option<T> {
        if self.is_hung.load(Ordering::Relaxed) {
            return None;
        }
        let ((done, result), is_hung) = (mpsc::channel(), Arc::clone(&self.is_hung));
        self.runtime.spawn_blocking(move || {
            let _overdue = done.send(access());
            is_hung.store(false, Ordering::Relaxed);
        });
        result
            .recv_timeout(PATIENCE)
            .inspect_err(|_| self.is_hung.store(true, Ordering::Relaxed))
            .ok()
    }
}

impl FileExt for Borrowed {
    fn read_at(&self, buffer: &mut [u8], offset: u64) -> io::Result<usize> {
        let (file, mut bytes) = (Arc::clone(&self.0), vec![0; buffer.len()]);
        let read = self
            .1
            .run(move || file.read_at(&mut bytes, offset).map(|count| (bytes, count)));
        let (bytes, count) = read.ok_or(io::ErrorKind::TimedOut)??;
        buffer[..count].copy_from_slice(&bytes[..count]);
        Ok(count)
    }

    fn write_at(&self, _: &[u8], _: u64) -> io::Result<usize> {
        Err(io::ErrorKind::Unsupported.into())
    }
}
