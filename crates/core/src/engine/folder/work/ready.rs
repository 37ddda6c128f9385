//! The paths whose fetch or install can start, by class. Each class has its own window, so none waits for another.

use std::collections::BTreeSet;
use std::ops::Bound;

use super::{Need, NeedStage, Work};
use crate::engine::context::path_map::any_below;
use crate::ids::ContentHash;
use crate::rel_path::RelPath;

/// The largest content of [`Class::Small`]: an eighth of a second at 1 MB/s.
const SMALL: u64 = 128 << 10;
/// The largest content of [`Class::Medium`], which covers most documents and photos.
const MEDIUM: u64 = 16 << 20;
/// The most small files that can arrive together and still count as a user's save.
pub(super) const MAX_RECENT: usize = 32;

/// A scheduling class.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(in crate::engine::folder) enum Class {
    /// Probably needs no new fetch: a directory, a link, metadata, or a move.
    Local,
    /// Somebody is waiting for it.
    Urgent,
    /// A small file that was saved while many others were queued.
    Recent,
    Small,
    Medium,
    Large,
}

impl Class {
    pub(in crate::engine::folder) const ALL: [Self; 6] = [
        Self::Local,
        Self::Urgent,
        Self::Recent,
        Self::Small,
        Self::Medium,
        Self::Large,
    ];

    const fn of_size(size: u64) -> Self {
        if size <= SMALL {
            Self::Small
        } else if size <= MEDIUM {
            Self::Medium
        } else {
            Self::Large
        }
    }
}

#[derive(Debug, Default)]
struct Queue {
    paths: BTreeSet<RelPath>,
    /// The path that was taken last. The queue continues after it, so that new paths cannot starve those that sort later.
    cursor: Option<RelPath>,
}

/// The puts in [`NeedStage::Ready`].
#[derive(Debug, Default)]
pub(in crate::engine::folder) struct ReadyPuts {
    queues: [Queue; Class::ALL.len()],
    /// Small files that became needed since the last round; at most one more than [`MAX_RECENT`].
    recent: Vec<RelPath>,
}

impl ReadyPuts {
    pub(super) fn is_empty(&self) -> bool {
        self.queues.iter().all(|queue| queue.paths.is_empty())
    }

    pub(super) fn len(&self, class: Class) -> usize {
        self.queues[class as usize].paths.len()
    }

    pub(in crate::engine::folder) fn contains(&self, class: Class, path: &RelPath) -> bool {
        self.queues[class as usize].paths.contains(path)
    }

    pub(super) fn insert(&mut self, class: Class, path: RelPath) {
        self.remove(&path);
        self.queues[class as usize].paths.insert(path);
    }

    /// Removes a path from its class; returns whether it was queued.
    pub(super) fn remove(&mut self, path: &RelPath) -> bool {
        Class::ALL.into_iter().any(|class| self.take(class, path))
    }

    /// Removes a path if it is in this class.
    pub(super) fn take(&mut self, class: Class, path: &RelPath) -> bool {
        let queue = &mut self.queues[class as usize];
        let was_queued = queue.paths.remove(path);
        if queue.paths.is_empty() {
            queue.cursor = None;
        }
        was_queued
    }

    pub(super) fn peek(&self, class: Class) -> Option<&RelPath> {
        let Queue { paths, cursor } = &self.queues[class as usize];
        let after = |cursor| {
            paths
                .range::<RelPath, _>((Bound::Excluded(cursor), Bound::Unbounded))
                .next()
        };
        cursor.as_ref().and_then(after).or_else(|| paths.first())
    }

    pub(super) fn pop(&mut self, class: Class) -> Option<RelPath> {
        let path = self.peek(class)?.clone();
        self.queues[class as usize].cursor = Some(path.clone());
        self.take(class, &path);
        Some(path)
    }

    /// Takes the ready directories above a path, topmost first.
    pub(in crate::engine::folder) fn take_ancestors(&mut self, path: &RelPath) -> Vec<RelPath> {
        if self.peek(Class::Local).is_none() {
            return Vec::new();
        }
        let ancestors = path.ancestors();
        let mut dirs: Vec<RelPath> = ancestors.filter(|dir| self.take(Class::Local, dir)).collect();
        dirs.sort();
        dirs
    }

    /// Records that a path has a new need.
    pub(super) fn note_new(&mut self, path: &RelPath, need: Need) {
        if matches!(need, Need::Put { bytes: 1..=SMALL, .. }) && self.recent.len() <= MAX_RECENT {
            self.recent.push(path.clone());
        }
    }

    /// Returns the small files that became needed since the last call, unless they are part of a bulk change.
    pub(super) fn take_recent(&mut self) -> Vec<RelPath> {
        let mut recent = std::mem::take(&mut self.recent);
        if recent.len() > MAX_RECENT {
            recent.clear();
        }
        recent
    }
}

impl Work {
    /// Returns the class in which a path's content is fetched.
    pub(super) fn fetch_class(&self, path: &RelPath, size: u64) -> Class {
        if self.is_urgent(path) {
            Class::Urgent
        } else {
            Class::of_size(size)
        }
    }

    /// Returns the class in which a put waits.
    pub(super) fn ready_class(&self, path: &RelPath, size: u64, content: Option<ContentHash>) -> Class {
        match content {
            Some(content) if !self.removable.contains_key(&content) && !self.is_fetching(&content) => {
                self.fetch_class(path, size)
            }
            _ => Class::Local,
        }
    }

    /// Lets the puts of a content bypass their windows, because a file that is to be removed can be moved there.
    pub(super) fn note_move_source(&mut self, content: &ContentHash) {
        self.unpack_takers(content);
        for path in self.paths_lacking(content).cloned().collect::<Vec<_>>() {
            if self.ready_puts.remove(&path) {
                self.ready_puts.insert(Class::Local, path);
            }
        }
    }

    /// Returns whether a removal must wait for the ready puts: one of them wants the file's content, or the path is a directory
    /// that contains such a file.
    pub(super) fn must_defer_removal(&self, path: &RelPath) -> bool {
        if self.ready_puts.is_empty() {
            return false;
        }
        if let Some(Need::Remove {
            content: Some(content),
        }) = self.need(path)
            && self
                .paths_lacking(&content)
                .any(|taker| self.stage(taker) == Some(NeedStage::Ready))
        {
            return true;
        }
        any_below(&self.deferred_removes, path)
    }
}
