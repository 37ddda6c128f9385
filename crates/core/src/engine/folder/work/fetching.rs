//! The fetches in progress: their windows, their priority and their cancellation.
//!
//! A cancelled fetch stays registered until the shell answers it, so its temporary file is never dropped while it is written.

use std::collections::BTreeMap;

use super::ready::{Class, MAX_RECENT};
use super::{Need, NeedStage, Work};
use crate::content::CHUNK_SIZE;
use crate::engine::io::FetchChanges;
use crate::ids::ContentHash;
use crate::rel_path::RelPath;

/// Fetches that a class may have in progress whatever their size, so that one huge file does not block the next.
const MIN_FILES: usize = 2;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum State {
    Running,
    Cancelled,
    /// Requested again before the cancellation was answered, so two results are due.
    Restarted,
}

/// One content that is being fetched.
#[derive(Debug)]
pub(in crate::engine::folder) struct Fetch {
    size: u64,
    class: Class,
    pub(in crate::engine::folder) waiters: Vec<RelPath>,
    state: State,
    is_urgent: bool,
    /// Whether a restore needs it, although no path may.
    is_prefetch: bool,
}

impl Fetch {
    pub(in crate::engine::folder) fn is_cancelled(&self) -> bool {
        self.state == State::Cancelled
    }
}

/// The contents that are being fetched.
#[derive(Debug, Default)]
pub(in crate::engine) struct Fetching {
    fetches: BTreeMap<ContentHash, Fetch>,
    /// The number of fetches and their bytes, by class.
    load: [(usize, u64); Class::ALL.len()],
    changes: FetchChanges,
    /// Whether a need has changed that a fetch may have served.
    pub(super) needs_review: bool,
}

/// Returns the most files and bytes of a class that are fetched at once. They bound the fetcher's queue and the temporary files.
const fn window(class: Class) -> (usize, u64) {
    match class {
        Class::Local => (usize::MAX, u64::MAX),
        Class::Recent => (MAX_RECENT, u64::MAX),
        Class::Small => (2048, u64::MAX),
        Class::Medium => (256, 128 << 20),
        Class::Urgent | Class::Large => (256, 256 << 20),
    }
}

impl Fetching {
    pub(super) fn is_empty(&self) -> bool {
        self.fetches.is_empty()
    }

    pub(super) fn contains(&self, content: &ContentHash) -> bool {
        self.fetches.contains_key(content)
    }

    pub(super) const fn count(&self, class: Class) -> usize {
        self.load[class as usize].0
    }

    /// Returns whether a class has room for another content.
    pub(super) const fn admits(&self, class: Class, size: u64) -> bool {
        let ((files, bytes), (max_files, max_bytes)) = (self.load[class as usize], window(class));
        files < MIN_FILES || (files < max_files && bytes.saturating_add(size) <= max_bytes)
    }

    /// Adds a path to the fetch of a content, which starts in this class unless it is in progress.
    pub(super) fn add(&mut self, content: ContentHash, size: u64, class: Class, path: Option<RelPath>) {
        let fetch = self.fetches.entry(content).or_insert_with(|| {
            let (files, bytes) = &mut self.load[class as usize];
            (*files, *bytes) = (*files + 1, bytes.saturating_add(size));
            Fetch {
                size,
                class,
                waiters: Vec::new(),
                state: State::Running,
                is_urgent: false,
                is_prefetch: false,
            }
        });
        fetch.is_prefetch |= path.is_none();
        fetch.waiters.extend(path);
        match class {
            Class::Urgent => self.promote(&content),
            Class::Recent => self.changes.recent.push(content),
            _ => {}
        }
    }

    /// Registers a fetch that a restore waits for; returns whether it has to be requested.
    pub(in crate::engine::folder) fn add_prefetch(&mut self, content: ContentHash, size: u64) -> bool {
        let is_new = match self.fetches.get_mut(&content) {
            Some(fetch) if fetch.is_cancelled() => {
                (fetch.state, fetch.is_urgent) = (State::Restarted, false);
                true
            }
            fetch => fetch.is_none(),
        };
        self.add(content, size, Class::Urgent, None);
        is_new
    }

    /// Moves a fetch ahead of the others, if it is in progress.
    pub(super) fn promote(&mut self, content: &ContentHash) {
        if let Some(fetch) = self.fetches.get_mut(content)
            && !fetch.is_cancelled()
            && !std::mem::replace(&mut fetch.is_urgent, true)
        {
            self.changes.urgent.push(*content);
        }
    }

    /// Promotes the fetch of a superseded version, if a path waits for that before it can fetch `content`.
    pub(super) fn promote_outdated(&mut self, path: &RelPath, content: &ContentHash) {
        let is_awaited = |fetch: &Fetch| fetch.waiters.contains(path);
        if !self.fetches.get(content).is_some_and(is_awaited)
            && let Some((&outdated, _)) = self.fetches.iter().find(|(_, fetch)| is_awaited(fetch))
        {
            self.promote(&outdated);
        }
    }

    pub(in crate::engine::folder) fn remove(&mut self, content: &ContentHash) -> Option<Fetch> {
        let fetch = self.fetches.remove(content)?;
        let (files, bytes) = &mut self.load[fetch.class as usize];
        (*files, *bytes) = (*files - 1, bytes.saturating_sub(fetch.size));
        Some(fetch)
    }

    /// Cancels a fetch. A restarted one is left alone until its first result is in.
    fn cancel(&mut self, content: &ContentHash) {
        if let Some(fetch) = self.fetches.get_mut(content)
            && fetch.state == State::Running
        {
            fetch.state = State::Cancelled;
            self.changes.cancelled.push((*content, fetch.size));
        }
    }

    /// Returns whether a failure only answers the cancellation of a fetch that has been restarted since.
    pub(in crate::engine::folder) fn take_stale_failure(&mut self, content: &ContentHash) -> bool {
        let fetch = self.fetches.get_mut(content);
        let restarted = fetch.filter(|fetch| fetch.state == State::Restarted);
        restarted.map(|fetch| fetch.state = State::Running).is_some()
    }

    pub(in crate::engine) fn take_changes(&mut self) -> FetchChanges {
        std::mem::take(&mut self.changes)
    }

    pub(in crate::engine::folder) fn cancel_all(&mut self) {
        let contents: Vec<ContentHash> = self.fetches.keys().copied().collect();
        contents.iter().for_each(|content| self.cancel(content));
    }
}

impl Work {
    /// Cancels the fetches that no path needs any more.
    pub(in crate::engine) fn cancel_unneeded(&mut self) {
        if !std::mem::take(&mut self.fetching.needs_review) {
            return;
        }
        let is_needed = |content, fetch: &Fetch| {
            fetch.is_prefetch
                || self.is_wanted(content)
                || fetch
                    .waiters
                    .iter()
                    .any(|path| self.finishes_outdated(path, fetch.size))
        };
        let fetches = self.fetching.fetches.iter();
        let unneeded = fetches.filter(|(content, fetch)| !is_needed(*content, fetch));
        let unneeded: Vec<ContentHash> = unneeded.map(|(content, _)| *content).collect();
        unneeded.iter().for_each(|content| self.fetching.cancel(content));
    }

    /// Returns whether a path goes on fetching a version that has been superseded. A large fetch is cancelled only once in a row:
    /// otherwise a file that changes faster than a chunk arrives would never make progress.
    fn finishes_outdated(&self, path: &RelPath, size: u64) -> bool {
        let Some(Need::Put {
            bytes,
            content: Some(_),
        }) = self.need(path)
        else {
            return false;
        };
        self.stage(path) == Some(NeedStage::Fetching)
            && (size <= CHUNK_SIZE || (bytes > CHUNK_SIZE && self.overtaken.has_base(path)))
    }
}
