//! Withholds the new entries of a directory while the group has an ignore file there that this device has yet to download.

use super::Ignoring;
use crate::engine::context::{Context, Store};
use crate::ignore::{GROUP_FILE, IgnoreRules};
use crate::rel_path::RelPath;

pub(super) fn lacks_file(dir: &RelPath, rules: &dyn IgnoreRules, store: Store<'_>) -> bool {
    dir.join(GROUP_FILE.as_bytes()).is_ok_and(|file| {
        store.is_live(&file) && store.installed(&file).is_none() && !rules.is_ignored(&file, false)
    })
}

impl Ignoring {
    /// Updates the awaited directories if `path` is the ignore file of one. Released entries are scanned again, and the
    /// scanner reads the file before it reports them.
    pub(in crate::engine::folder) fn note_need(
        &mut self,
        path: &RelPath,
        is_needed: bool,
        cx: &mut Context<'_>,
    ) {
        let is_ignore_file = path.file_name() == GROUP_FILE.as_bytes();
        let Some(dir) = is_ignore_file.then(|| path.parent()).flatten() else {
            return;
        };
        if is_needed && lacks_file(&dir, &*self.rules, cx.store()) {
            self.awaited.insert(dir);
        } else if self.awaited.remove(&dir) {
            self.review_record(cx);
        }
    }

    pub(super) fn awaits_nested_rules(&self, path: &RelPath) -> bool {
        !self.awaited.is_empty()
            && path.file_name() != GROUP_FILE.as_bytes()
            && path.ancestors().any(|dir| self.awaited.contains(&dir))
    }
}
