//! Adapters between independent services: the store for transfer and the scanner, the network for transfer,
//! and the watcher for the scanner.

pub(crate) mod lending;
pub(crate) mod serving;
pub(crate) mod vault;

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::atomic::AtomicU64;
use std::sync::{Arc, Mutex, PoisonError};

use futures::FutureExt;
use futures::future::BoxFuture;
use libp2p::Stream;
use p2p_sync_core::content::Manifest;
use p2p_sync_core::engine::StateView as _;
use p2p_sync_core::engine::lineage::former_versions;
use p2p_sync_core::ids::{ContentHash, DeviceId};
use p2p_sync_core::rel_path::RelPath;
use p2p_sync_core::tree::{Fingerprint, Installed, Node};
use p2p_sync_folder::file_set::find_snapshot;
use p2p_sync_folder::installer::{Believed, Kept, SavedFiles};
use p2p_sync_folder::scanner::{DirWatch, InstalledIndex};
use p2p_sync_platform::ext::FileExt;
use tokio::sync::watch;

use self::lending::Lender;
use self::vault::VaultContents;
use crate::watcher::FileWatcher;
use p2p_sync_daemon_network::{Ends, Fused, StreamOpener};
use p2p_sync_daemon_store::{StoreView, StoreWriter};
use p2p_sync_daemon_transfer::bandwidth::{Both, Limited, Limiter, is_near};
use p2p_sync_daemon_transfer::vault::{VAULT, connect};
use p2p_sync_daemon_transfer::{BoxStream, ContentIndex, OpenError, StreamSource};

/// Places at which one content is looked for; more equal files add nothing.
const MAX_PLACES: usize = 8;
/// Equal files among which the other names of one are looked for; a full scan finds what changed behind more of them.
const MAX_EQUAL: usize = 1024;

/// A read connection shared by blocking threads, and the writer.
#[derive(Debug)]
pub(crate) struct SharedStore {
    view: Mutex<StoreView>,
    writer: Arc<StoreWriter>,
    old_versions: Arc<Kept>,
    lender: Option<Arc<Lender>>,
}

impl SharedStore {
    pub(crate) fn new(view: StoreView, writer: Arc<StoreWriter>, old_versions: Arc<Kept>) -> Self {
        Self {
            view: Mutex::new(view),
            writer,
            old_versions,
            lender: None,
        }
    }

    /// Also looks for contents in the device's other folders.
    pub(crate) fn with_lender(self, lender: Arc<Lender>) -> Self {
        Self {
            lender: Some(lender),
            ..self
        }
    }

    /// Returns the contents that a file had under its former names.
    pub(crate) fn former_contents(&self, path: &RelPath) -> Vec<ContentHash> {
        let versions = self
            .read(|view| former_versions(view, path))
            .into_values()
            .flatten();
        versions.filter_map(|version| version.node()?.content()).collect()
    }

    pub(crate) fn read<T>(&self, read: impl FnOnce(&StoreView) -> T) -> T {
        // A reader that panicked leaves nothing half done behind.
        read(&self.view.lock().unwrap_or_else(PoisonError::into_inner))
    }
}

impl ContentIndex for SharedStore {
    fn manifest(&self, content: &ContentHash) -> Option<Manifest> {
        self.read(|view| view.manifest(content))
    }

    fn put_manifest(&self, manifest: Manifest) {
        self.writer.put_manifest(Arc::new(manifest));
    }

    fn files(&self, content: &ContentHash) -> Vec<(RelPath, Installed)> {
        self.read(|view| view.paths_with_content(content, MAX_PLACES))
    }

    fn files_of(&self, contents: &[ContentHash]) -> Vec<Vec<(RelPath, Installed)>> {
        let find = |view: &StoreView, content| view.paths_with_content(content, MAX_PLACES);
        let all = |view: &StoreView| contents.iter().map(|content| find(view, content)).collect();
        self.read(|view| view.together(all))
    }

    fn kept(&self, content: &ContentHash) -> Vec<RelPath> {
        let mut places = self.old_versions.with_content(content, MAX_PLACES);
        places.extend(find_snapshot(self.old_versions.path(), content));
        places
    }

    fn open_packed(&self, place: &RelPath) -> std::io::Result<(Box<dyn FileExt + Send + Sync>, u64)> {
        self.old_versions.open_version(place)
    }

    fn open_elsewhere(
        &self,
        content: &ContentHash,
        sender: Option<DeviceId>,
    ) -> Option<Box<dyn FileExt + Send + Sync>> {
        self.lender.as_ref()?.borrow(*content, sender)
    }

    fn partial(&self, content: &ContentHash) -> Option<Vec<u8>> {
        self.writer.partial(content)
    }

    fn set_partial(&self, content: &ContentHash, bitmap: Vec<u8>) {
        self.writer.set_partial(*content, bitmap);
    }

    fn clear_partial(&self, content: &ContentHash) {
        self.writer.clear_partial(*content);
    }
}

impl InstalledIndex for SharedStore {
    fn installed(&self, path: &RelPath) -> Option<Installed> {
        self.read(|view| view.installed(path))
    }

    fn installed_at(&self, paths: &[&RelPath]) -> Vec<Option<Installed>> {
        let all = |view: &StoreView| paths.iter().map(|path| view.installed(path)).collect();
        self.read(|view| view.together(all))
    }

    fn children(&self, dir: Option<&RelPath>) -> Vec<(RelPath, Option<Installed>)> {
        self.read(|view| view.installed_children(dir))
    }

    fn below(&self, dir: &RelPath) -> Vec<(RelPath, Installed)> {
        let mut found = Vec::new();
        let mut after: Option<RelPath> = None;
        while let Some(path) = self.read(|view| view.next_installed_below(Some(dir), after.as_ref())) {
            if let Some(installed) = self.installed(&path) {
                found.push((path.clone(), installed));
            }
            after = Some(path);
        }
        found
    }

    fn same_file(&self, installed: &Installed) -> Vec<RelPath> {
        let Some(content) = installed.entry.node.content() else {
            return Vec::new();
        };
        let mut equal = self.read(|view| view.paths_with_content(&content, MAX_EQUAL));
        equal.retain(|(_, other)| other.fingerprint.ino == installed.fingerprint.ino);
        equal.into_iter().map(|(path, _)| path).collect()
    }

    fn is_hidden_copy(&self, path: &RelPath) -> bool {
        self.read(|view| view.copy_origin(path)).is_some()
    }

    fn content_with(&self, fingerprint: &Fingerprint) -> Option<ContentHash> {
        let files = self.read(|view| view.files_with_inode(fingerprint.ino));
        let file = files.into_iter().find(|file| file.fingerprint == *fingerprint)?;
        file.entry.node.content()
    }
}

/// The store's records of the folder's files, for own saves.
pub(crate) struct Recorded<'v>(pub(crate) &'v StoreView);

impl SavedFiles for Recorded<'_> {
    fn content_at(&self, path: &RelPath) -> Option<ContentHash> {
        self.0.installed(path)?.entry.node.content()
    }

    fn has_file(&self, content: &ContentHash, ino: u64) -> bool {
        let mut files = self.0.files_with_inode(ino).into_iter();
        files.any(|file| file.entry.node.content() == Some(*content))
    }

    fn was_published(&self, path: &RelPath, node: &Node) -> bool {
        !self.0.versions_with(path, node).is_empty()
    }
}

/// The store's records of the folder's files, for the installer.
#[derive(Debug)]
pub(crate) struct StoreBeliefs(pub(crate) Mutex<StoreView>);

impl Believed for StoreBeliefs {
    fn content(&self, path: &RelPath, fingerprint: &Fingerprint) -> Option<ContentHash> {
        let view = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let installed = view
            .installed(path)
            .filter(|installed| installed.fingerprint == *fingerprint)?;
        installed.entry.node.content()
    }
}

impl DirWatch for FileWatcher {
    fn watch(&self, dir: &Path, ino: u64) -> bool {
        Self::watch(self, dir, ino)
    }

    fn take_former_paths(&self, paths: &[&RelPath]) -> Vec<Vec<RelPath>> {
        Self::trace(self, paths, &|_| true)
            .into_iter()
            .map(Option::unwrap_or_default)
            .collect()
    }

    fn trace(&self, paths: &[&RelPath], is_there: &dyn Fn(usize) -> bool) -> Vec<Option<Vec<RelPath>>> {
        Self::trace(self, paths, is_there)
    }

    fn scan_begins(&self) {
        Self::scan_begins(self);
    }

    fn scan_ended(&self) {
        Self::scan_ended(self);
    }

    fn is_complete(&self) -> bool {
        Self::is_complete(self)
    }

    fn may_have_moved<'p>(&self, missing: &'p [RelPath]) -> Vec<&'p RelPath> {
        Self::may_have_moved(self, missing)
    }
}

/// Opens content streams over the swarm, and puts the limits around them. It also opens those to the vault.
#[derive(Debug)]
pub(crate) struct SwarmStreams {
    pub(crate) opener: StreamOpener,
    pub(crate) limits: StreamLimits,
    pub(crate) vault: Arc<VaultContents>,
}

impl SwarmStreams {
    fn limited(
        &self,
        device: DeviceId,
        opened: Result<Stream, p2p_sync_daemon_network::OpenError>,
    ) -> Result<BoxStream, OpenError> {
        match opened {
            Ok(stream) => Ok(Box::new(self.limits.put_around(device, Fused::new(stream)))),
            Err(error) => Err(OpenError::Failed(std::io::Error::other(error))),
        }
    }
}

impl StreamSource for SwarmStreams {
    fn open(&self, device: DeviceId) -> BoxFuture<'_, Result<BoxStream, OpenError>> {
        if device == VAULT {
            return Box::pin(async { Ok(connect(self.vault.clone())) });
        }
        Box::pin(
            self.opener
                .open(device)
                .map(move |opened| self.limited(device, opened)),
        )
    }

    fn open_delta(&self, device: DeviceId) -> BoxFuture<'_, Result<BoxStream, OpenError>> {
        Box::pin(
            self.opener
                .open_delta(device)
                .map(move |opened| self.limited(device, opened)),
        )
    }
}

/// The bytes that have passed, by device.
pub(crate) type Traffic = Arc<Mutex<BTreeMap<DeviceId, Arc<Both<AtomicU64>>>>>;

/// The limits as the network's streams need them. Every stream of contents passes here, whoever opened it.
#[derive(Debug, Clone)]
pub(crate) struct StreamLimits {
    pub(crate) limiter: Arc<Limiter>,
    pub(crate) ends: watch::Receiver<Ends>,
    pub(crate) traffic: Traffic,
}

impl StreamLimits {
    /// Puts the limits around a stream with a device.
    pub(crate) fn put_around<S>(&self, device: DeviceId, stream: S) -> Limited<S> {
        let ends = self.ends.borrow().get(&device).cloned();
        self.limiter
            .limit(device, is_near(ends.into_iter().flatten()), stream)
            .counted(self.counters(device))
    }

    pub(crate) fn counters(&self, device: DeviceId) -> Arc<Both<AtomicU64>> {
        let mut traffic = self.traffic.lock().unwrap_or_else(PoisonError::into_inner);
        Arc::clone(traffic.entry(device).or_default())
    }
}
