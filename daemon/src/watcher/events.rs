//! Translates inotify events into hints, on notify's thread.

use std::path::Path;
use std::time::{Instant, SystemTime};

use notify::event::{AccessKind, AccessMode, CreateKind, ModifyKind, RemoveKind, RenameMode};
use notify::{Event, EventKind};
use p2p_sync_core::rel_path::RelPath;
use p2p_sync_platform::ext::OsStrExt as _;

use super::coalesce::{GONE_DELAY, Kind, RENAME_DELAY};
use super::{Shared, State};

impl Shared {
    /// Takes the events of notify; runs on its thread.
    pub(super) fn take(&self, event: notify::Result<Event>, root: &Path) {
        let now = Instant::now();
        let mut state = self.lock();
        let drains = state.drains;
        let news = match event {
            Ok(event) => state.take_event(&event, root, now),
            Err(error) => {
                tracing::debug!(%error, "The watcher failed");
                state.lost(now);
                true
            }
        };
        if state.drains != drains {
            self.drained.notify_all();
        }
        drop(state);
        self.measure(root);
        if news {
            self.changed.notify_one();
        }
    }
}

impl State {
    /// Returns whether there is something to be done.
    pub(super) fn take_event(&mut self, event: &Event, root: &Path, now: Instant) -> bool {
        let is_root_moved = matches!(event.kind, EventKind::Modify(ModifyKind::Name(_)))
            && event.paths.iter().any(|path| path == root);
        if event.need_rescan() || is_root_moved {
            self.lost(now);
            return true;
        }
        if self.mark.as_ref().is_some_and(|mark| event.paths.contains(mark)) {
            if matches!(event.kind, EventKind::Modify(ModifyKind::Metadata(_))) {
                self.drains += 1;
                return false;
            }
            self.catching_up.end(now);
            return true;
        }
        let paths: Vec<_> = event.paths.iter().filter_map(|p| relative(p, root)).collect();
        let kind = match event.kind {
            EventKind::Access(AccessKind::Close(AccessMode::Write)) => Kind::Closed,
            EventKind::Access(_) => return false,
            EventKind::Create(CreateKind::Folder) => Kind::NewDir,
            EventKind::Create(_) => Kind::NewFile,
            EventKind::Remove(_) | EventKind::Modify(ModifyKind::Name(RenameMode::From)) => {
                for path in &paths {
                    if !self.unwatch(path) && event.kind != EventKind::Remove(RemoveKind::Folder) {
                        self.begin_gap(path, GONE_DELAY);
                    }
                }
                Kind::Gone
            }
            EventKind::Modify(ModifyKind::Name(RenameMode::Both)) => {
                let [from, to] = &paths[..] else { return false };
                if self.gaps.get(from).is_some() {
                    self.begin_gap(from, RENAME_DELAY);
                }
                self.evidence.renamed(from, to);
                self.note_rename(from, to);
                self.coalescer.renamed(from.clone(), to.clone(), now);
                return true;
            }
            // What is moved here may be a directory, so it counts as one. A scan may have found it here already; that
            // watch is the old name's, and ended with it.
            EventKind::Modify(ModifyKind::Name(_)) => {
                for path in &paths {
                    self.unwatch(path);
                }
                Kind::NewDir
            }
            EventKind::Modify(ModifyKind::Metadata(_)) => Kind::Touched,
            EventKind::Modify(_) | EventKind::Any | EventKind::Other => Kind::Written,
        };
        let is_new = matches!(kind, Kind::NewFile | Kind::NewDir);
        let news = !paths.is_empty();
        for path in paths {
            if is_new {
                self.former_paths.remove(&path);
                self.note_new_entry(now);
            }
            if event.kind == EventKind::Create(CreateKind::Folder) {
                self.new_dirs.created.insert(path.clone(), ());
            } else if matches!(kind, Kind::NewDir | Kind::Gone) {
                self.new_dirs.created.remove(&path);
            }
            self.note_content(&path, kind);
            if event.kind == EventKind::Modify(ModifyKind::Name(RenameMode::From)) {
                self.evidence.moved(&path, now);
                self.begin_move(&path);
            }
            self.coalescer.hint(path, kind, now);
        }
        news
    }

    /// Records what an event says about a file's content.
    fn note_content(&mut self, path: &RelPath, kind: Kind) {
        self.truncations
            .note(path, kind, self.coalescer.open().contains(path));
        if kind == Kind::Written {
            self.evidence.written(path, SystemTime::now());
        } else if kind == Kind::Touched {
            self.evidence.touches.insert(path.clone(), SystemTime::now());
        } else if kind == Kind::Closed {
            self.closed
                .insert(path.clone(), p2p_sync_platform::clock::since_boot());
        }
    }

    fn lost(&mut self, now: Instant) {
        // Among what was lost may be the end of a watched directory.
        self.watched.clear();
        self.truncations = Default::default();
        self.coalescer.overflow(now);
    }
}

/// Returns a path of the folder; `None` for the folder itself, the daemon's own directory, and what is no path.
fn relative(path: &Path, root: &Path) -> Option<RelPath> {
    let inside = path.strip_prefix(root).ok()?;
    let path = RelPath::parse(inside.as_os_str().as_bytes()).ok()?;
    (!path.is_own()).then_some(path)
}
