//! Remembers where renamed entries were. An entry can leave an ignored path before any scan has seen it there.

use p2p_sync_core::rel_path::RelPath;

use super::{FileWatcher, State};

/// The maximum number of former paths of one entry. The first ones stay.
const MAX_FORMER: usize = 8;

impl State {
    pub(super) fn note_rename(&mut self, from: &RelPath, to: &RelPath) {
        let mut former = self.former_paths.remove(from).unwrap_or_default();
        if !former.is_empty() {
            self.passed.insert(from.clone(), ());
        }
        former.truncate(MAX_FORMER - 1);
        former.push(from.clone());
        self.former_paths.insert(to.clone(), former);
    }
}

impl FileWatcher {
    /// Returns where each of these entries has been since this was last asked, oldest first.
    /// An entry that has moved on and taken its history along gets `None`.
    pub(crate) fn trace(
        &self,
        paths: &[&RelPath],
        is_there: &dyn Fn(usize) -> bool,
    ) -> Vec<Option<Vec<RelPath>>> {
        let mut state = self.drained();
        let trace = |(at, path): (usize, &&RelPath)| {
            let was_passed = state.passed.remove(path).is_some();
            let former = state.former_paths.get(path);
            if (was_passed || former.is_some()) && !is_there(at) {
                // The history may be that of a later entry, which still needs it.
                return former.filter(|_| !was_passed).cloned();
            }
            Some(state.former_paths.remove(path).unwrap_or_default())
        };
        paths.iter().enumerate().map(trace).collect()
    }
}

#[cfg(test)]
mod tests {
    use std::fs;
    use std::path::Path;

    use super::*;

    #[test]
    fn an_entry_that_moves_on_while_it_is_read_keeps_its_history_and_takes_no_other() {
        let dir = tempfile::tempdir().unwrap();
        let rename = |from, to| fs::rename(dir.path().join(from), dir.path().join(to)).unwrap();
        let path = |name: &str| RelPath::parse(name).unwrap();
        fs::write(dir.path().join(".env"), "").unwrap();
        fs::write(dir.path().join("key"), "").unwrap();
        let (watcher, _hints) = FileWatcher::start(dir.path());
        watcher.watch(Path::new(""), 1);
        let trace = |name, is_there| watcher.trace(&[&path(name)], &|_| is_there).remove(0);
        rename(".env", "passing");
        rename("passing", "last");
        rename("key", "passing");
        assert_eq!(trace("passing", false), None);
        assert_eq!(trace("last", true), Some(vec![path(".env"), path("passing")]));
        assert_eq!(trace("passing", true), Some(vec![path("key")]));
        assert_eq!(trace("passing", true), Some(Vec::new()));
    }
}
