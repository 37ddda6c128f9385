//! Finds the local changes that lose nothing, because git has the replaced content at the same path in a recent commit.
//!
//! The replaced bytes are gone, so their git id is unknown. The candidates are therefore read from git and hashed. This runs
//! on the scanner's thread; if git fails or is too slow, the content counts as lost.

mod blobs;
mod recent;

use std::cell::OnceCell;
use std::collections::{BTreeMap, BTreeSet};
use std::ffi::OsStr;
use std::path::PathBuf;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};

use p2p_sync_core::engine::LocalChange;
use p2p_sync_core::ids::ContentHash;
use p2p_sync_core::rel_path::RelPath;
use p2p_sync_core::tree::Node;
use p2p_sync_folder::scanner::InstalledIndex;
use p2p_sync_platform::ext::OsStrExt as _;

use self::blobs::Blobs;
use self::recent::Recent;
use super::objects::ObjectStore;

/// The longest wait for one repository's answer about one batch of changes.
const PATIENCE: Duration = Duration::from_secs(10);
/// The same for each changed file, since other scans wait meanwhile.
const PATIENCE_PER_FILE: Duration = Duration::from_millis(200);
/// The time for starting git on a busy machine. A mass change often begins with a batch of one file, and a single content that
/// counts as lost can raise the question for all.
const PATIENCE_TO_START: Duration = Duration::from_secs(2);
const MAX_CACHED: usize = 8;

/// A content that a change replaces.
struct Lost<'a> {
    path: &'a RelPath,
    /// The path relative to the work tree.
    name: &'a [u8],
    content: ContentHash,
}

/// Checks the changes of one folder.
pub(crate) struct Committed {
    folder: PathBuf,
    index: Arc<dyn InstalledIndex>,
    /// By work tree.
    cache: Mutex<BTreeMap<Option<RelPath>, (Recent, Blobs)>>,
}

impl Committed {
    pub(crate) fn new(folder: PathBuf, index: Arc<dyn InstalledIndex>) -> Self {
        Self {
            folder,
            index,
            cache: Mutex::default(),
        }
    }

    /// Returns the paths whose content these changes replace, each with whether git has that content. Blocks.
    pub(crate) fn check(&self, changes: &[LocalChange], stop: &AtomicBool) -> BTreeMap<RelPath, bool> {
        let paths: Vec<_> = changes.iter().map(|change| &change.path).collect();
        let written = |change: &LocalChange| content_of(&change.after.as_ref()?.entry.node);
        let arrived: BTreeSet<_> = changes
            .iter()
            .filter_map(|it| Some((it.after.as_ref()?.fingerprint.ino, written(it)?)))
            .collect();
        let (mut answers, mut trees) = (BTreeMap::new(), BTreeMap::new());
        for (change, row) in changes.iter().zip(self.index.installed_at(&paths)) {
            let (path, Some(row)) = (&change.path, row) else {
                continue;
            };
            let Some(content) = content_of(&row.entry.node).filter(|it| Some(*it) != written(change)) else {
                continue;
            };
            answers.insert(path.clone(), false);
            let is_moved = arrived.contains(&(row.fingerprint.ino, content));
            if is_moved || path.components().any(|name| name == b".git") {
                continue;
            }
            for dir in path.ancestors().map(Some).chain([None]) {
                let name = &path.as_bytes()[dir.as_ref().map_or(0, |dir| dir.as_bytes().len() + 1)..];
                let tree = trees.entry(dir).or_insert_with_key(|dir| {
                    let dir = dir.as_ref().map(RelPath::as_bytes).unwrap_or_default();
                    Some((Recent::of(&self.folder.join(OsStr::from_bytes(dir)))?, Vec::new()))
                });
                if let Some((_, lost)) = tree {
                    lost.push(Lost { path, name, content });
                }
            }
        }
        for (dir, (recent, lost)) in trees.into_iter().filter_map(|(dir, tree)| Some((dir, tree?))) {
            let found = self.find(dir, recent, &lost, stop);
            answers.extend(found.into_iter().map(|path| (path, true)));
        }
        answers
    }

    /// Returns the paths of the contents that one work tree's repository has.
    fn find(
        &self,
        dir: Option<RelPath>,
        recent: Recent,
        lost: &[Lost<'_>],
        stop: &AtomicBool,
    ) -> Vec<RelPath> {
        let count = u32::try_from(lost.len()).unwrap_or(u32::MAX);
        let end = Instant::now() + PATIENCE.min(PATIENCE_TO_START + PATIENCE_PER_FILE * count);
        let store = ObjectStore {
            objects: recent.common.join("objects"),
            is_sha256: recent.commits.iter().any(|id| id.len() == 64),
            shallow: None,
            is_stopping: &|| Instant::now() > end || stop.load(Ordering::Relaxed),
            scratch: OnceCell::new(),
        };
        let mut cache = self.cache.lock().unwrap_or_else(PoisonError::into_inner);
        let cached = cache.remove(&dir).filter(|(known, _)| *known == recent);
        let list = || Blobs::list(&recent.commits, &store).ok();
        let Some(mut blobs) = cached.map(|(_, blobs)| blobs).or_else(list) else {
            return Vec::new();
        };
        if let Err(error) = blobs.read(lost.iter().map(|it| it.name), &store) {
            tracing::debug!(work_tree = ?dir, %error, "Cannot read committed files");
        }
        let found = lost.iter().filter(|it| blobs.has(it.name, it.content));
        let found = found.map(|it| it.path.clone()).collect();
        if cache.len() >= MAX_CACHED {
            cache.pop_first();
        }
        cache.insert(dir, (recent, blobs));
        found
    }
}

/// git stores a link as a blob with its target.
fn content_of(node: &Node) -> Option<ContentHash> {
    match node {
        Node::Link { target } => Some(ContentHash::of(target)),
        other => other.content(),
    }
}
