//! Finds the private file of which a new one is a copy. Files are compared by their size and the hash of their start.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Mutex, MutexGuard, PoisonError};

use p2p_sync_core::ids::ContentHash;
use p2p_sync_core::ignore::Sighting;
use p2p_sync_core::rel_path::RelPath;
use p2p_sync_platform::ext::FileExt as _;

use super::Scanner;

/// The bytes that are hashed. A file of at most this size is hashed when it is sighted, since a user often copies one just
/// before changing it. Others are hashed only once a new file has their size.
const HEAD: u64 = 64 << 10;
/// Shorter texts, such as `{}` and `ok`, are equal by chance.
const SIZE_MIN: u64 = 5;
/// The number of files that may be remembered after the engine has forgotten them.
const STALE_MAX: usize = 4_096;

/// A private file as it was seen.
#[derive(Debug)]
struct Seen {
    /// Its inode, size and modification time.
    stat: (u64, u64, i64),
    born_ns: Option<i64>,
    head: Option<ContentHash>,
}

/// The ignored and withheld files, each with its last two states.
#[derive(Debug, Default)]
pub(super) struct Originals(Mutex<BTreeMap<RelPath, Vec<Seen>>>);

impl Scanner {
    fn originals(&self) -> MutexGuard<'_, BTreeMap<RelPath, Vec<Seen>>> {
        self.originals.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(super) fn note_original(&self, found: &Sighting) {
        let (mut files, stat) = (self.originals(), (found.ino, found.size, found.mtime_ns));
        let states = files.entry(found.path.clone()).or_default();
        if found.size >= SIZE_MIN && states.first().is_none_or(|last| last.stat != stat) {
            let head = (found.size <= HEAD)
                .then(|| self.head_of(&found.path, found.size))
                .flatten();
            states.truncate(1);
            states.retain(|last| last.head.is_some());
            states.insert(
                0,
                Seen {
                    stat,
                    born_ns: found.born_ns,
                    head,
                },
            );
        }
    }

    /// Adds the files that the engine keeps private, which includes those that no scan has passed since the start.
    pub fn note_private(&self, paths: &[RelPath]) {
        if self.originals().len() > paths.len() + STALE_MAX {
            self.originals().clear();
        }
        let unknown = paths.iter().filter(|path| !self.originals().contains_key(path));
        unknown
            .filter_map(|path| self.sighting(path))
            .for_each(|found| self.note_original(&found));
    }

    /// Sets [`Sighting::copy_of`] for the files that have the bytes of an older private one.
    pub(super) fn mark_copies(&self, sightings: &mut [Sighting]) {
        let files = sightings.iter().filter(|it| it.content.is_some());
        let mut sizes: BTreeSet<u64> = files.map(|it| it.size).collect();
        if sizes.is_empty() {
            return;
        }
        let (mut originals, mut oldest) = (self.originals(), BTreeMap::new());
        for (path, states) in &mut *originals {
            for seen in states.iter_mut().filter(|it| sizes.contains(&it.stat.1)) {
                seen.head = seen.head.or_else(|| self.head_of(path, seen.stat.1));
                let known = oldest
                    .entry((seen.stat.1, seen.head))
                    .or_insert((seen.born_ns, path));
                *known = (*known).min((seen.born_ns, path));
            }
        }
        sizes = oldest.keys().map(|(size, _)| *size).collect();
        for found in sightings
            .iter_mut()
            .filter(|it| it.content.is_some() && sizes.contains(&it.size))
        {
            let head = if found.size <= HEAD {
                found.content
            } else {
                self.head_of(&found.path, found.size)
            };
            let original = oldest.get(&(found.size, head)).filter(|_| head.is_some());
            // After `cp .env.example .env`, the example is no copy.
            let original =
                original.filter(|(born_ns, path)| *born_ns <= found.born_ns && **path != found.path);
            found.copy_of = original.map(|(_, path)| (*path).clone());
        }
    }

    fn head_of(&self, path: &RelPath, size: u64) -> Option<ContentHash> {
        let mut head = vec![0; size.min(HEAD) as usize];
        self.root.open_file(path).ok()?.read_exact_at(&mut head, 0).ok()?;
        Some(ContentHash::of(&head))
    }
}
