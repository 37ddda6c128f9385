//! Tracks which directories are watched, and which ones the kernel refused.

use std::ffi::OsStr;
use std::path::{Path, PathBuf};
use std::sync::PoisonError;

use notify::ErrorKind;
use p2p_sync_core::rel_path::RelPath;
use p2p_sync_platform::ext::OsStrExt as _;
use p2p_sync_platform::watch::{INSTANCE_LIMIT, WATCH_LIMIT};

use super::{FileWatcher, State, Watch};

impl FileWatcher {
    /// Notes that a full scan begins, which asks anew for what the kernel refused.
    pub fn scan_begins(&self) {
        self.connect();
        let mut state = self.shared.lock();
        state.scans += 1;
        state.exhausted = false;
    }

    /// Notes that a full scan has named every directory there is, and ends the watches of all others.
    pub fn scan_ended(&self) {
        let mut state = self.shared.lock();
        let now = state.scans;
        state.refused.retain(|_, scan| *scan == now);
        let mut unused = std::mem::take(&mut state.stale);
        unused.extend(
            state
                .watched
                .extract_if(.., |_, watch| watch.scan != now)
                .map(|(dir, _)| dir),
        );
        // `unwatch` waits for notify's thread, which takes this lock for each event.
        drop(state);
        if let Some(watcher) = self
            .watcher
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .as_mut()
        {
            for dir in unused {
                let _already_gone = watcher.unwatch(&self.root.join(dir));
            }
        }
    }

    /// Watches a directory, relative to the folder, and returns whether it was not watched before. Known ones cost
    /// nothing; safe to call for each directory of each scan.
    pub fn watch(&self, dir: &Path, ino: u64) -> bool {
        let Some(stale) = self.shared.lock().claim(dir, ino) else {
            return false;
        };
        let path = if dir.as_os_str().is_empty() {
            self.root.clone()
        } else {
            self.root.join(dir)
        };
        let result = {
            let mut watcher = self.watcher.lock().unwrap_or_else(PoisonError::into_inner);
            let Some(watcher) = watcher.as_mut() else {
                self.shared.lock().watched.remove(dir);
                return false;
            };
            for old in stale {
                // An old name left in notify's tables would end the watch of the new one when it goes.
                let _ = watcher.unwatch(&self.root.join(old));
            }
            watcher.watch(&path)
        };
        let mut state = self.shared.lock();
        let Err(error) = result else {
            state.refused.remove(&ino);
            state.new_dirs.watched(dir);
            return true;
        };
        state.watched.remove(dir);
        if matches!(error.kind, ErrorKind::MaxFilesWatch) {
            state.exhausted = true;
            state.refuse(ino);
        } else {
            // Removed meanwhile, or unreadable: the scan reports it.
            tracing::debug!(%error, "Cannot watch a directory");
        }
        false
    }

    /// Returns whether each directory that scans have found is watched.
    #[must_use]
    pub fn is_complete(&self) -> bool {
        let state = self.shared.lock();
        state.missing.is_none() && state.refused.is_empty()
    }

    /// Returns, for people, why changes are not noticed at once; `None` if they are.
    #[must_use]
    pub fn degraded(&self) -> Option<String> {
        let state = self.shared.lock();
        if let Some(why) = &state.missing {
            return Some(format!(
                "Cannot watch the folder ({why}), so it is scanned periodically; raise \
                 {INSTANCE_LIMIT} or the daemon's open file limit"
            ));
        }
        if state.refused.is_empty() {
            return None;
        }
        let needed = state.watched.len() + state.refused.len();
        Some(format!(
            "Only {} of {needed} directories are watched and the rest are scanned periodically; raise \
             {WATCH_LIMIT} by at least {}",
            state.watched.len(),
            state.refused.len(),
        ))
    }
}

impl State {
    /// Counts a directory as watched, before the kernel is asked: an event about its removal in between, which ends the
    /// new watch as well, then uncounts it. Returns the names to be forgotten first, `None` if there is nothing to ask.
    pub(super) fn claim(&mut self, dir: &Path, ino: u64) -> Option<Vec<PathBuf>> {
        let scan = self.scans;
        if let Some(watch) = self.watched.get_mut(dir).filter(|watch| watch.ino == ino) {
            watch.scan = scan;
            return None;
        }
        if self.exhausted {
            self.refuse(ino);
            return None;
        }
        self.watched.insert(dir.to_owned(), Watch { ino, scan });
        Some(std::mem::take(&mut self.stale))
    }

    fn refuse(&mut self, ino: u64) {
        self.refused.insert(ino, self.scans);
    }

    /// A directory that is gone is watched no more, nor is what lies below it; its name may come back with the same
    /// inode. Returns whether the path was a watched directory.
    pub(super) fn unwatch(&mut self, path: &RelPath) -> bool {
        let dir = Path::new(OsStr::from_bytes(path.as_bytes()));
        let was_watched = self.watched.remove(dir).is_some();
        if was_watched {
            // Paths sort by component, so a subtree is one range.
            let after = self.watched.range(dir.to_owned()..).map(|(path, _)| path);
            let below: Vec<PathBuf> = after.take_while(|path| path.starts_with(dir)).cloned().collect();
            for path in below {
                self.watched.remove(&path);
                self.stale.push(path);
            }
        }
        was_watched
    }
}
