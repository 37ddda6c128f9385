//! What one device did to files within the last minutes, without those that it moved.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use crate::ids::ContentHash;
use crate::rel_path::RelPath;
use crate::tree::Entry;

/// The time within which changes of one device count together, by its clock.
pub(super) const WINDOW_MS: u64 = 10 * 60 * 1_000;
/// From this number of changes on they are judged only when they have grown by an eighth.
const JUDGE_EACH: usize = 1_000;
/// The number of contents by which files are recognised that were copied and deleted; when there are more, it begins anew.
const MAX_CONTENTS: usize = 1 << 15;

/// A device's deletions and rewrites within the window.
#[derive(Debug, Default)]
pub(super) struct Recent {
    /// The time, the event and the path of each, the oldest first.
    pub(super) order: VecDeque<(u64, u64, RelPath)>,
    pub(super) paths: BTreeSet<RelPath>,
    /// What this device had at these paths: now it is among its old versions.
    pub(super) had: BTreeMap<RelPath, Entry>,
    /// Deleted files by content: each may turn up elsewhere.
    gone: BTreeMap<ContentHash, Vec<RelPath>>,
    /// Contents that were put somewhere, and where.
    came: BTreeMap<ContentHash, Vec<RelPath>>,
    /// Files that were only moved to where they are: they may be nowhere else.
    pub(super) moved: BTreeSet<RelPath>,
    /// Contents of conflict copies that went: each may turn up elsewhere.
    discarded: BTreeSet<ContentHash>,
    /// Since when contents are noted.
    contents_since_ms: u64,
    pub(super) judged_at: usize,
}

impl Recent {
    pub(super) fn add(&mut self, ms: u64, seq: u64, path: &RelPath) {
        if self.paths.insert(path.clone()) {
            self.order.push_back((ms, seq, path.clone()));
        }
    }

    /// Takes a path out: what happened there does not count, or not any more.
    fn forget(&mut self, path: &RelPath) {
        self.paths.remove(path);
        self.had.remove(path);
    }

    /// Notes a deletion, unless the file was put elsewhere before.
    pub(super) fn add_gone(&mut self, ms: u64, seq: u64, path: &RelPath, content: Option<ContentHash>) {
        self.expire_contents(ms);
        self.moved.remove(path);
        if let Some(content) = content {
            if let Some(to) = take_other(&mut self.came, &content, path) {
                self.moved.insert(to);
                return;
            }
            self.gone.entry(content).or_default().push(path.clone());
        }
        self.add(ms, seq, path);
    }

    /// Notes a content that was put at a path: a file that was deleted elsewhere and had it was moved.
    pub(super) fn add_come(&mut self, ms: u64, path: &RelPath, content: ContentHash) {
        self.expire_contents(ms);
        self.moved.remove(path);
        if let Some(from) = take_other(&mut self.gone, &content, path) {
            self.note_move(&from, path);
        } else if self.discarded.contains(&content) {
            self.moved.insert(path.clone());
        } else {
            // Nearly always it stays the only one.
            let paths = self.came.entry(content).or_insert_with(|| Vec::with_capacity(1));
            paths.push(path.clone());
        }
    }

    /// Notes that a conflict copy went. It was moved to where its content was put.
    pub(super) fn add_discarded(&mut self, content: ContentHash) {
        self.moved
            .extend(self.came.remove(&content).into_iter().flatten());
        self.discarded.insert(content);
    }

    /// Notes that a file was moved, whose deletion may have been noted first.
    pub(super) fn note_move(&mut self, from: &RelPath, to: &RelPath) {
        self.forget(from);
        self.moved.remove(from);
        self.moved.insert(to.clone());
    }

    /// Returns whether a device put a content at a path within the window, and did not move it there.
    pub(super) fn is_made(&self, path: &RelPath, content: &ContentHash) -> bool {
        let paths = self.came.get(content);
        paths.is_some_and(|paths| paths.contains(path)) && !self.moved.contains(path)
    }

    fn expire_contents(&mut self, now_ms: u64) {
        let is_old = self.contents_since_ms.saturating_add(WINDOW_MS) < now_ms;
        if is_old || self.came.len() + self.gone.len() + self.discarded.len() >= MAX_CONTENTS {
            self.came.clear();
            self.gone.clear();
            self.discarded.clear();
            self.contents_since_ms = now_ms;
        }
    }

    pub(super) fn expire(&mut self, now_ms: u64) {
        while let Some((_, _, path)) = self
            .order
            .pop_front_if(|(ms, ..)| ms.saturating_add(WINDOW_MS) < now_ms)
        {
            self.forget(&path);
            self.judged_at = self.judged_at.min(self.paths.len());
        }
    }

    pub(super) fn is_empty(&self, now_ms: u64) -> bool {
        self.paths.is_empty() && self.contents_since_ms.saturating_add(WINDOW_MS) < now_ms
    }

    pub(super) fn is_due(&self, limit: usize) -> bool {
        let count = self.paths.len();
        count > limit && (count <= JUDGE_EACH || count >= self.judged_at + self.judged_at / 8)
    }
}

/// Takes a path with this content other than `path`.
fn take_other(
    known: &mut BTreeMap<ContentHash, Vec<RelPath>>,
    content: &ContentHash,
    path: &RelPath,
) -> Option<RelPath> {
    let paths = known.get_mut(content)?;
    let at = paths.iter().position(|other| other != path)?;
    Some(paths.swap_remove(at))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_changes_of_the_last_minutes_count() {
        let mut recent = Recent::default();
        let path = |name: &str| RelPath::parse(name).expect("well-formed");
        recent.add(0, 1, &path("a"));
        recent.add(WINDOW_MS, 2, &path("b"));
        recent.expire(WINDOW_MS);
        assert!(recent.is_due(1));
        recent.expire(WINDOW_MS + 1);
        assert!(!recent.is_due(1) && recent.is_due(0));
        assert_eq!(recent.order.front().map(|(_, seq, _)| *seq), Some(2));
    }
}
