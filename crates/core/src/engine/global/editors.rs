//! The people who edit this device's files through a file server. Their locks and saves carry their names.

use std::collections::{BTreeMap, BTreeSet};

use super::draft::Draft;
use crate::engine::context::Store;
use crate::engine::io::Editor;
use crate::ledger::annotation::SavedBy;
use crate::ledger::{Item, MAX_NAME};
use crate::rel_path::RelPath;

#[derive(Debug)]
pub(in crate::engine) struct Editors(BTreeMap<RelPath, Editor>);

impl Editors {
    pub(in crate::engine) fn new(mut files: BTreeMap<RelPath, Editor>) -> Self {
        for editor in files.values_mut() {
            editor.user.take_if(|user| user.len() > SavedBy::MAX_USER);
        }
        Self(files)
    }

    pub(in crate::engine) fn get(&self, path: &RelPath) -> Option<&Editor> {
        self.0.get(path)
    }

    /// Names the users who saved a draft's files. If one user saved all, conflict copies are named after that user too.
    pub(in crate::engine) fn attribute(&self, draft: &mut Draft, device: &str, store: Store<'_>) {
        let mut saves: BTreeMap<Option<&str>, BTreeSet<u32>> = BTreeMap::new();
        for (item, number) in draft.items.iter().zip(0..) {
            if let Item::Put(put) = item
                && !put.entry.node.is_dir()
            {
                saves
                    .entry(self.saver(&put.path, store))
                    .or_default()
                    .insert(number);
            }
        }
        if saves.len() == 1
            && let Some(Some(user)) = saves.keys().next()
        {
            draft.author = Some(format!("{user}@{device}")).filter(|name| name.len() <= MAX_NAME);
        }
        for (user, items) in saves {
            if let Some(user) = user.filter(|_| !draft.is_full()) {
                draft.annotate(&SavedBy {
                    user: user.to_owned(),
                    items,
                });
            }
        }
    }

    fn saver(&self, path: &RelPath, store: Store<'_>) -> Option<&str> {
        let editor = self.get(path)?;
        let file = store.installed(path)?.fingerprint;
        let ms = |ns: i64| u64::try_from(ns / 1_000_000).ok();
        // A program closes the document before it renames its new file into place.
        let written_ms =
            ms(file.mtime_ns).filter(|at| editor.opened_ms.is_some_and(|opened_ms| opened_ms <= *at));
        let changed_ms = written_ms.or(ms(file.ctime_ns.max(file.mtime_ns)))?;
        let was_open = editor.closed_ms.is_none_or(|closed_ms| changed_ms <= closed_ms);
        editor.user.as_deref().filter(|_| was_open)
    }
}
