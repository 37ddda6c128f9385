//! The files that SMB clients have open, from a series of listings. All times are since boot.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use p2p_sync_core::engine::Editor;
use p2p_sync_core::rel_path::RelPath;

/// How long a closed file still counts as open. Programs close, rename and reopen a file to save it, and nothing tells that from
/// the last close.
pub(super) const LINGER: Duration = Duration::from_secs(2);
/// How long a file must stay open to be locked, so that copying many files takes no locks.
const CONFIRMATION: Duration = Duration::from_millis(200);

/// One client's handle to a file.
#[derive(Debug)]
pub(crate) struct OpenFile {
    pub(crate) path: RelPath,
    pub(crate) user: Option<String>,
    pub(crate) is_for_writing: bool,
}

#[derive(Debug, Clone, PartialEq, Eq)]
struct Written {
    editor: Editor,
    opened_at: Duration,
    closed_at: Option<Duration>,
    is_confirmed: bool,
}

#[derive(Debug, Default)]
pub(super) struct Table {
    written: BTreeMap<RelPath, Written>,
    read: BTreeSet<RelPath>,
    /// Whether there has been a listing. The files in the first may have been open and locked for long.
    has_listing: bool,
}

impl Table {
    /// Applies a listing; returns whether anything about the writers has changed. A document stays open while one of its
    /// `owner_files` is.
    pub(super) fn update(
        &mut self,
        files: Vec<OpenFile>,
        owner_files: impl Fn(&RelPath) -> Vec<RelPath>,
        at: Duration,
        wall_ms: u64,
    ) -> bool {
        let before = self.written.clone();
        let mut users: BTreeMap<RelPath, BTreeSet<Option<String>>> = BTreeMap::new();
        self.read.clear();
        let new_since = if std::mem::replace(&mut self.has_listing, true) {
            at
        } else {
            Duration::ZERO
        };
        for file in files {
            if file.is_for_writing {
                users.entry(file.path).or_default().insert(file.user);
            } else {
                self.read.insert(file.path);
            }
        }
        for path in self.written.keys() {
            if !users.contains_key(path)
                && let Some(owners) = owner_files(path).iter().find_map(|file| users.get(file))
            {
                users.insert(path.clone(), owners.clone());
            }
        }
        self.written.retain(|path, file| {
            file.editor.closed_ms.get_or_insert(wall_ms);
            users.contains_key(path) || at < *file.closed_at.get_or_insert(at) + LINGER
        });
        for (path, mut users) in users {
            let earlier = self.written.get(&path);
            let opened_at = earlier.map_or(new_since, |file| file.opened_at);
            let mut editor = Editor::default();
            editor.opened_ms = earlier.map_or(Some(wall_ms), |file| file.editor.opened_ms);
            editor.user = users.pop_first().flatten().filter(|_| users.is_empty());
            let file = Written {
                editor,
                opened_at,
                closed_at: None,
                is_confirmed: at >= opened_at + CONFIRMATION,
            };
            self.written.insert(path, file);
        }
        before != self.written
    }

    pub(super) fn contains(&self, path: &RelPath) -> bool {
        self.written.contains_key(path) || self.read.contains(path)
    }

    pub(super) fn has_writer(&self, path: &RelPath) -> bool {
        self.written
            .get(path)
            .is_some_and(|file| file.closed_at.is_none())
    }

    pub(super) fn awaits_confirmation(&self) -> bool {
        self.written
            .values()
            .any(|file| !file.is_confirmed && file.closed_at.is_none())
    }

    pub(super) fn editors(&self) -> BTreeMap<RelPath, Editor> {
        self.written
            .iter()
            .map(|(path, file)| (path.clone(), file.editor.clone()))
            .collect()
    }

    /// Returns the files to lock, with their users.
    pub(super) fn to_lock(&self) -> BTreeMap<RelPath, Option<String>> {
        let confirmed = self.written.iter().filter(|(_, file)| file.is_confirmed);
        confirmed
            .map(|(path, file)| (path.clone(), file.editor.user.clone()))
            .collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Lists one file's handles; returns whether it is protected, and for whom it is locked.
    fn list(table: &mut Table, ms: u64, handles: &[(&str, bool)]) -> (bool, Option<String>) {
        let path = RelPath::parse("plan").unwrap();
        let open = |&(user, is_for_writing): &(&str, bool)| OpenFile {
            path: path.clone(),
            user: Some(user.to_owned()),
            is_for_writing,
        };
        table.update(
            handles.iter().map(open).collect(),
            |_| Vec::new(),
            Duration::from_millis(ms),
            ms,
        );
        (
            table.contains(&path),
            table.to_lock().remove(&path).map(Option::unwrap_or_default),
        )
    }

    #[test]
    fn a_lock_outlasts_the_gap_in_a_save() {
        let (table, anna) = (&mut Table::default(), [("anna", true), ("ben", false)]);
        list(table, 0, &[]);
        assert_eq!(list(table, 0, &anna), (true, None));
        assert!(table.awaits_confirmation());
        for (ms, handles) in [
            (250, &anna[..]),
            (1000, &[]),
            (2000, &anna),
            (3000, &[]),
            (4000, &[]),
        ] {
            assert_eq!(list(table, ms, handles), (true, Some("anna".to_owned())));
        }
        assert_eq!(list(table, 5000, &[]), (false, None));
    }

    #[test]
    fn the_first_listing_needs_no_confirmation() {
        assert!(list(&mut Table::default(), 9000, &[("anna", true)]).1.is_some());
    }

    #[test]
    fn copies_and_readers_take_no_lock() {
        let table = &mut Table::default();
        list(table, 0, &[("anna", true)]);
        for ms in [250, 5000, 6000] {
            assert_eq!(list(table, ms, &[("ben", false)]), (true, None));
        }
        assert_eq!(list(table, 6001, &[]), (false, None));
    }

    #[test]
    fn a_file_with_two_writers_names_neither() {
        let (table, both) = (&mut Table::default(), [("anna", true), ("ben", true)]);
        list(table, 0, &both);
        assert_eq!(list(table, 250, &both), (true, Some(String::new())));
    }
}
