//! Tests the reuse of older local versions, and provides a content index for transfer tests.

mod changing;

use std::collections::BTreeMap;
use std::fs;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;

use p2p_sync_core::content::{Manifest, ManifestHasher};
use p2p_sync_core::ids::ContentHash;
use p2p_sync_core::rel_path::RelPath;
use p2p_sync_core::tree::{Entry, Fingerprint, Installed, Node};
use tempfile::TempDir;

use super::ContentIndex;
use super::disk::Folder;
use super::prepare::{Found, Preparer};

const MIB: usize = 1 << 20;

/// Knows manifests, and where one content is installed.
pub(super) struct Known {
    manifests: BTreeMap<ContentHash, Manifest>,
    path: &'static str,
    installed: ContentHash,
}

impl Known {
    /// Knows what is installed at a path, and another content.
    pub(super) fn new(path: &'static str, installed: Manifest, other: Option<Manifest>) -> Self {
        let content = installed.content();
        let all = std::iter::once(installed).chain(other);
        Self {
            manifests: all.map(|manifest| (manifest.content(), manifest)).collect(),
            path,
            installed: content,
        }
    }
}

impl ContentIndex for Known {
    fn manifest(&self, content: &ContentHash) -> Option<Manifest> {
        self.manifests.get(content).cloned()
    }

    fn put_manifest(&self, _manifest: Manifest) {}

    fn files(&self, content: &ContentHash) -> Vec<(RelPath, Installed)> {
        if *content != self.installed {
            return Vec::new();
        }
        let node = Node::File {
            content: *content,
            size: self.manifests[content].size(),
        };
        let installed = Installed {
            entry: Entry {
                node,
                mode: 0o644,
                mtime_ns: 0,
            },
            fingerprint: Fingerprint::default(),
            dots: Vec::new(),
            copy_of: None,
        };
        vec![(RelPath::parse(self.path).unwrap(), installed)]
    }

    fn kept(&self, _content: &ContentHash) -> Vec<RelPath> {
        Vec::new()
    }

    fn partial(&self, _content: &ContentHash) -> Option<Vec<u8>> {
        None
    }

    fn set_partial(&self, _content: &ContentHash, _bitmap: Vec<u8>) {}

    fn clear_partial(&self, _content: &ContentHash) {}
}

pub(super) fn manifest_of(bytes: &[u8]) -> Manifest {
    let mut hasher = ManifestHasher::new();
    bytes.chunks(MIB).for_each(|chunk| hasher.update(chunk));
    hasher.finish()
}

/// Five chunks that differ, and some bytes of a sixth.
fn old_version() -> Vec<u8> {
    (1..=5).flat_map(|n| vec![n; MIB]).chain(vec![6; 100]).collect()
}

/// Returns which chunks of `new` need not be asked for where `old` was installed and `on_disk` stands now.
fn chunks_had(old: &[u8], on_disk: &[u8], new: &[u8]) -> Vec<usize> {
    let dir = TempDir::new().unwrap();
    fs::create_dir(dir.path().join(".p2p-sync")).unwrap();
    fs::write(dir.path().join("disk.img"), on_disk).unwrap();
    let (old, new) = (manifest_of(old), manifest_of(new));
    let (base, wanted, size) = (old.content(), new.content(), new.size());
    let known = Known::new("disk.img", old, Some(new));
    let folder = Arc::new(Folder::open(dir.path()).unwrap());
    let prepared = Preparer::new(&folder, &known).prepare(wanted, size, &[base], &AtomicBool::new(false));
    assert!(prepared.stale.is_empty());
    let Found::Part(_, have) = prepared.found else {
        panic!("{:?}", prepared.found);
    };
    (0..size.div_ceil(MIB as u64) as usize)
        .filter(|index| have.has(*index))
        .collect()
}

#[test]
fn chunks_that_did_not_change_come_from_the_older_version() {
    let old = old_version();
    let mut new = old.clone();
    new[2 * MIB + 5] = 0;
    assert_eq!(chunks_had(&old, &old, &new), [0, 1, 3, 4, 5]);
    new.extend_from_slice(b"longer");
    assert_eq!(chunks_had(&old, &old, &new), [0, 1, 3, 4]);
    new.truncate(4 * MIB - 1);
    assert_eq!(chunks_had(&old, &old, &new), [0, 1]);
}

#[test]
fn chunks_that_a_program_has_written_to_since_are_asked_for() {
    let old = old_version();
    let (mut new, mut on_disk) = (old.clone(), old.clone());
    new[0] = 0;
    on_disk[3 * MIB] = 0;
    assert_eq!(chunks_had(&old, &on_disk, &new), [1, 2, 4, 5]);
    on_disk.truncate(2 * MIB);
    assert_eq!(chunks_had(&old, &on_disk, &new), [1]);
}
