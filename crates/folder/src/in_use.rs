//! The paths of the folder that are currently in use, with their purposes.
//!
//! A component that reads or changes a file for a while registers it here, and the returned guard removes it again. The list is
//! kept in memory; `syncctl journal` shows it, and paths that stay in use are recorded in the journal (see there).

use std::collections::{BTreeMap, BTreeSet, HashSet};
use std::ffi::OsStr;
use std::path::PathBuf;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::task::Waker;
use std::time::{Duration, Instant};

use p2p_sync_core::rel_path::RelPath;
use p2p_sync_platform::ext::OsStrExt;

/// The time after which a path in use is recorded for recovery after a crash; most files are read and installed in less.
const LASTING: Duration = Duration::from_secs(1);

/// The purpose for which a path is used.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Purpose {
    /// The file is read to detect changes.
    Hash,
    /// The file is read for other devices.
    Serve,
    /// The entry is created, replaced, moved or removed.
    Change,
    /// This device holds a lock on the path.
    Lock,
}

/// The list of paths in use; clones share the same list.
#[derive(Debug, Clone, Default)]
pub struct InUse(Arc<Mutex<Uses>>);

#[derive(Debug, Default)]
struct Uses {
    /// The number of uses of each path for a purpose, and the time of the first one.
    paths: BTreeMap<(RelPath, Purpose), (usize, Instant)>,
    waker: Option<Waker>,
}

/// Unlocks the list after a change, and wakes the waker if there is one.
fn changed(mut uses: MutexGuard<'_, Uses>) {
    let waker = uses.waker.take();
    drop(uses);
    if let Some(waker) = waker {
        waker.wake();
    }
}

/// A guard that keeps paths registered until it is dropped.
#[derive(Debug)]
pub struct Using {
    uses: InUse,
    paths: Vec<RelPath>,
    purpose: Purpose,
}

impl InUse {
    /// Registers paths as in use.
    #[must_use]
    pub fn begin<'a>(&self, paths: impl IntoIterator<Item = &'a RelPath>, purpose: Purpose) -> Using {
        let paths: Vec<RelPath> = paths.into_iter().cloned().collect();
        let now = Instant::now();
        let mut uses = self.lock();
        for path in &paths {
            uses.paths.entry((path.clone(), purpose)).or_insert((0, now)).0 += 1;
        }
        changed(uses);
        Using {
            uses: self.clone(),
            paths,
            purpose,
        }
    }

    /// Returns the purposes of all paths in use, by path.
    #[must_use]
    pub fn now(&self) -> BTreeMap<RelPath, BTreeSet<Purpose>> {
        let mut all: BTreeMap<RelPath, BTreeSet<Purpose>> = BTreeMap::new();
        for (path, purpose) in self.lock().paths.keys() {
            all.entry(path.clone()).or_default().insert(*purpose);
        }
        all
    }

    /// Returns the paths that have been in use for longer than a moment.
    #[must_use]
    pub fn lasting(&self, now: Instant) -> HashSet<PathBuf> {
        let uses = self.lock();
        let lasts = |since: &Instant| now.saturating_duration_since(*since) >= LASTING;
        let lasting = uses.paths.iter().filter(|(_, (_, since))| lasts(since));
        lasting
            .map(|((path, _), _)| PathBuf::from(OsStr::from_bytes(path.as_bytes())))
            .collect()
    }

    /// Wakes `waker` once, at the next change. Returns whether all paths are [lasting](Self::lasting), so that nothing
    /// changes until then.
    #[must_use]
    pub fn wake_on_change(&self, waker: &Waker, now: Instant) -> bool {
        let mut uses = self.lock();
        uses.waker = Some(waker.clone());
        uses.paths
            .values()
            .all(|(_, since)| now.saturating_duration_since(*since) >= LASTING)
    }

    /// Returns whether the list is as it was at the last [`wake_on_change`](Self::wake_on_change).
    #[must_use]
    pub fn is_unchanged(&self) -> bool {
        self.lock().waker.is_some()
    }

    fn lock(&self) -> MutexGuard<'_, Uses> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Drop for Using {
    fn drop(&mut self) {
        let mut uses = self.uses.lock();
        for path in self.paths.drain(..) {
            let key = (path, self.purpose);
            if let Some((count, _)) = uses.paths.get_mut(&key) {
                *count -= 1;
                if *count == 0 {
                    uses.paths.remove(&key);
                }
            }
        }
        changed(uses);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn rel(path: &str) -> RelPath {
        RelPath::parse(path).unwrap()
    }

    #[test]
    fn a_path_is_in_use_until_the_last_who_uses_it_is_done() {
        let uses = InUse::default();
        let (a, b) = (rel("a"), rel("b"));
        let first = uses.begin([&a], Purpose::Serve);
        let second = uses.begin([&a, &b], Purpose::Serve);
        let third = uses.begin([&a], Purpose::Hash);
        drop(first);
        let of_a = BTreeSet::from([Purpose::Hash, Purpose::Serve]);
        let of_b = BTreeSet::from([Purpose::Serve]);
        assert_eq!(uses.now(), BTreeMap::from([(a.clone(), of_a), (b, of_b)]));
        drop(second);
        assert_eq!(uses.now(), BTreeMap::from([(a, BTreeSet::from([Purpose::Hash]))]));
        drop(third);
        assert!(uses.now().is_empty());
    }

    #[test]
    fn the_beginning_and_the_end_of_a_use_are_changes() {
        let uses = InUse::default();
        assert!(uses.wake_on_change(Waker::noop(), Instant::now()) && uses.is_unchanged());
        let before = Instant::now();
        let using = uses.begin([&rel("a")], Purpose::Hash);
        assert!(!uses.is_unchanged());
        assert!(!uses.wake_on_change(Waker::noop(), before));
        assert!(uses.wake_on_change(Waker::noop(), Instant::now() + LASTING));
        drop(using);
        assert!(!uses.is_unchanged());
    }

    #[test]
    fn what_is_over_in_a_moment_does_not_last() {
        let uses = InUse::default();
        let _long = uses.begin([&rel("long")], Purpose::Hash);
        let now = Instant::now();
        assert!(uses.lasting(now).is_empty());
        assert_eq!(
            uses.lasting(now + LASTING),
            HashSet::from([PathBuf::from("long")])
        );
    }
}
