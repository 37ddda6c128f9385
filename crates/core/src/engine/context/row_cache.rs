//! A cache of rows recently read from or written to the store.
//!
//! The same rows are read about six times between a file's event and the end of its install. Only the engine
//! writes them, so a cached row stays valid until the engine's next write.

use std::cell::{OnceCell, RefCell};
use std::sync::Arc;

use super::path_map::PathMap;
use crate::engine::io::StateView;
use crate::fold::PathState;
use crate::rel_path::RelPath;
use crate::tree::Installed;

/// The number of rows after which the older ones are dropped; twice as many are kept at most. No more paths are on their way
/// from fetch to install.
const GENERATION: usize = 4096;
/// The same while a large directory moves.
const MAX_GENERATION: usize = 1 << 16;

/// The rows that were read or saved lately. Paths with unsaved writes are not looked up here.
#[derive(Debug, Default)]
pub(super) struct Recent {
    paths: RefCell<Rows<Arc<PathState>>>,
    installed: RefCell<Rows<Installed>>,
    /// Paths with nothing live below them, neither stored nor unsaved.
    barren: RefCell<PathMap<()>>,
    has_copy_names: OnceCell<bool>,
}

/// Rows by path, in two generations; `None` stands for a row that does not exist.
#[derive(Debug)]
struct Rows<T> {
    newer: PathMap<Option<T>>,
    older: PathMap<Option<T>>,
    generation: usize,
}

impl<T> Default for Rows<T> {
    fn default() -> Self {
        Self {
            newer: PathMap::default(),
            older: PathMap::default(),
            generation: GENERATION,
        }
    }
}

impl<T: Clone> Rows<T> {
    fn get(&self, path: &RelPath) -> Option<&Option<T>> {
        self.newer.get(path).or_else(|| self.older.get(path))
    }

    fn keep(&mut self, path: &RelPath, row: Option<T>) {
        if self.newer.len() >= self.generation {
            self.older = std::mem::take(&mut self.newer);
        }
        self.newer.insert(path, row);
    }

    fn forget(&mut self, path: &RelPath) {
        self.newer.remove(path);
        self.older.remove(path);
    }
}

fn read<T: Clone>(rows: &RefCell<Rows<T>>, path: &RelPath, read: impl FnOnce() -> Option<T>) -> Option<T> {
    if let Some(row) = rows.borrow().get(path) {
        return row.clone();
    }
    let row = read();
    rows.borrow_mut().keep(path, row.clone());
    row
}

impl Recent {
    /// Returns the state of a path, which `stored` reads if it has to.
    pub(super) fn path_state(
        &self,
        path: &RelPath,
        stored: impl FnOnce() -> Option<PathState>,
    ) -> Option<Arc<PathState>> {
        read(&self.paths, path, || stored().map(Arc::new))
    }

    /// Returns the installed entry of a path, which `stored` reads if it has to.
    pub(super) fn installed(
        &self,
        path: &RelPath,
        stored: impl FnOnce() -> Option<Installed>,
    ) -> Option<Installed> {
        read(&self.installed, path, stored)
    }

    /// Returns whether any conflict copy is stored. Most folders have none, which saves a query for each missing path.
    pub(super) fn has_copy_names(&self, view: &dyn StateView) -> bool {
        *self.has_copy_names.get_or_init(|| view.has_copy_names())
    }

    pub(super) fn copy_name_saved(&mut self) {
        self.has_copy_names.take();
    }

    /// Keeps at least this many rows from now on, up to a limit.
    pub(super) fn make_room(&self, rows: usize) {
        let generation = rows.clamp(self.paths.borrow().generation, MAX_GENERATION);
        self.paths.borrow_mut().generation = generation;
        self.installed.borrow_mut().generation = generation;
    }

    /// Keeps a state that has just been saved.
    pub(super) fn path_saved(&mut self, path: &RelPath, state: Option<Arc<PathState>>) {
        self.paths.get_mut().keep(path, state);
    }

    /// Keeps an installed entry that has just been saved.
    pub(super) fn installed_saved(&mut self, path: &RelPath, row: Option<Installed>) {
        self.installed.get_mut().keep(path, row);
    }

    /// Returns whether nothing is live below a path; `false` if that is not known.
    pub(super) fn is_barren(&self, path: &RelPath) -> bool {
        self.barren.borrow().get(path).is_some()
    }

    /// Records that nothing is live below a path.
    pub(super) fn note_barren(&self, path: &RelPath) {
        let mut barren = self.barren.borrow_mut();
        if barren.len() >= 2 * self.paths.borrow().generation {
            barren.clear();
        }
        barren.insert(path, ());
    }

    /// Forgets what a new state of a path makes untrue.
    pub(super) fn path_written(&mut self, path: &RelPath, is_live: bool) {
        self.paths.get_mut().forget(path);
        if is_live {
            let barren = self.barren.get_mut();
            for above in path.ancestors() {
                barren.remove(&above);
            }
        }
    }

    /// Forgets what a new installed entry makes untrue.
    pub(super) fn installed_written(&mut self, path: &RelPath) {
        self.installed.get_mut().forget(path);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::engine::global::IMPLIED_DIR;
    use crate::tree::Fingerprint;

    fn rel(path: &str) -> RelPath {
        RelPath::parse(path).unwrap()
    }

    fn entry(ino: u64) -> Option<Installed> {
        Some(Installed {
            entry: IMPLIED_DIR,
            fingerprint: Fingerprint {
                ino,
                ..Fingerprint::default()
            },
            dots: Vec::new(),
            copy_of: None,
        })
    }

    #[test]
    fn a_row_is_read_once_until_it_is_written() {
        let mut recent = Recent::default();
        assert_eq!(recent.installed(&rel("a"), || entry(1)), entry(1));
        assert_eq!(recent.installed(&rel("b"), || None), None);
        assert_eq!(recent.installed(&rel("a"), || panic!("it is known")), entry(1));
        assert_eq!(recent.installed(&rel("b"), || panic!("it is known")), None);
        recent.installed_written(&rel("a"));
        assert_eq!(recent.installed(&rel("a"), || entry(2)), entry(2));
    }

    #[test]
    fn rows_that_were_not_read_for_long_are_dropped() {
        let recent = Recent::default();
        for ino in 0..10 * GENERATION as u64 {
            recent.installed(&rel(&ino.to_string()), || entry(ino));
        }
        let rows = recent.installed.borrow();
        assert!(rows.newer.len() <= GENERATION && rows.older.len() <= GENERATION);
        assert!(rows.get(&rel("0")).is_none() && rows.get(&rel("40000")).is_some());
    }

    #[test]
    fn a_directory_is_barren_until_something_below_it_lives() {
        let mut recent = Recent::default();
        for path in ["a", "a/b", "c"] {
            recent.note_barren(&rel(path));
        }
        recent.path_written(&rel("a/b/x"), false);
        recent.path_written(&rel("a/b"), true);
        assert!(!recent.is_barren(&rel("a")) && recent.is_barren(&rel("a/b")) && recent.is_barren(&rel("c")));
    }
}
