//! An in-memory content index of a device's folder.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use p2p_sync_core::content::Manifest;
use p2p_sync_core::ids::ContentHash;
use p2p_sync_core::rel_path::RelPath;
use p2p_sync_core::tree::{Entry, Fingerprint, Installed, Node};
use p2p_sync_daemon_transfer::ContentIndex;
use tokio::sync::mpsc;

/// Outlasts the runs of a device.
#[derive(Debug, Default)]
pub(crate) struct Known {
    pub(crate) manifests: BTreeMap<ContentHash, Manifest>,
    /// What is installed, by its path.
    pub(crate) files: BTreeMap<RelPath, (ContentHash, u64)>,
    /// What was replaced and is kept.
    pub(crate) kept: BTreeMap<RelPath, ContentHash>,
    pub(crate) partials: BTreeMap<ContentHash, Vec<u8>>,
}

/// The store as one run of the daemon has it.
#[derive(Debug)]
pub(crate) struct Index {
    known: Arc<Mutex<Known>>,
    /// Closed once no task and no thread of this run is left.
    _is_used: mpsc::Sender<()>,
}

impl Index {
    pub(crate) fn new(known: Arc<Mutex<Known>>) -> (Arc<Self>, mpsc::Receiver<()>) {
        let (is_used, unused) = mpsc::channel(1);
        let index = Self {
            known,
            _is_used: is_used,
        };
        (Arc::new(index), unused)
    }

    fn known(&self) -> MutexGuard<'_, Known> {
        lock(&self.known)
    }
}

/// A panic elsewhere is reported there.
pub(crate) fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

impl ContentIndex for Index {
    fn manifest(&self, content: &ContentHash) -> Option<Manifest> {
        self.known().manifests.get(content).cloned()
    }

    fn put_manifest(&self, manifest: Manifest) {
        self.known().manifests.insert(manifest.content(), manifest);
    }

    fn files(&self, content: &ContentHash) -> Vec<(RelPath, Installed)> {
        let known = self.known();
        let equal = known.files.iter().filter(|(_, (it, _))| it == content);
        let installed = |size| Installed {
            entry: Entry {
                node: Node::File {
                    content: *content,
                    size,
                },
                mode: 0o644,
                mtime_ns: 0,
            },
            fingerprint: Fingerprint::default(),
            dots: Vec::new(),
            copy_of: None,
        };
        equal
            .map(|(path, (_, size))| (path.clone(), installed(*size)))
            .collect()
    }

    fn kept(&self, content: &ContentHash) -> Vec<RelPath> {
        let known = self.known();
        let equal = known.kept.iter().filter(|(_, it)| *it == content);
        equal.map(|(path, _)| path.clone()).collect()
    }

    fn partial(&self, content: &ContentHash) -> Option<Vec<u8>> {
        self.known().partials.get(content).cloned()
    }

    fn set_partial(&self, content: &ContentHash, bitmap: Vec<u8>) {
        self.known().partials.insert(*content, bitmap);
    }

    fn clear_partial(&self, content: &ContentHash) {
        self.known().partials.remove(content);
    }
}
