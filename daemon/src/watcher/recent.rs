//! A bounded map of the paths that were inserted last.

use std::collections::HashMap;

use p2p_sync_core::rel_path::RelPath;

/// Paths per generation: more files than a user works on at once, and cheap to check periodically.
const GENERATION: usize = 1024;

/// Keeps at least the last [`GENERATION`] paths, and at most twice as many.
#[derive(Debug)]
pub(super) struct Recent<T> {
    new: HashMap<RelPath, T>,
    old: HashMap<RelPath, T>,
}

impl<T> Default for Recent<T> {
    fn default() -> Self {
        Self {
            new: HashMap::new(),
            old: HashMap::new(),
        }
    }
}

impl<T> Recent<T> {
    pub(super) fn insert(&mut self, path: RelPath, value: T) {
        if self.new.len() >= GENERATION {
            self.old = std::mem::take(&mut self.new);
        }
        self.old.remove(&path);
        self.new.insert(path, value);
    }

    /// Returns the values that the next insertion drops, if it drops any.
    pub(super) fn next_evicted(&self) -> Option<impl Iterator<Item = &T>> {
        (self.new.len() >= GENERATION).then(|| self.old.values())
    }

    pub(super) fn get(&self, path: &RelPath) -> Option<&T> {
        self.new.get(path).or_else(|| self.old.get(path))
    }

    pub(super) fn remove(&mut self, path: &RelPath) -> Option<T> {
        self.new.remove(path).or_else(|| self.old.remove(path))
    }

    /// Drops the entries that `keep` rejects and returns the remaining paths.
    pub(super) fn retain(&mut self, keep: impl Fn(&T) -> bool) -> Vec<RelPath> {
        self.new.retain(|_, value| keep(value));
        self.old.retain(|_, value| keep(value));
        self.new.keys().chain(self.old.keys()).cloned().collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_oldest_paths_are_dropped() {
        let path = |n: usize| RelPath::parse(n.to_string()).unwrap();
        let mut recent = Recent::default();
        (0..=2 * GENERATION).for_each(|n| recent.insert(path(n), n));
        assert_eq!(recent.get(&path(GENERATION - 1)), None);
        assert_eq!(recent.get(&path(GENERATION)), Some(&GENERATION));
        recent.insert(path(GENERATION), 0);
        assert_eq!(recent.retain(|n| *n <= GENERATION), [path(GENERATION)]);
    }
}
