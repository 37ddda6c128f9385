//! New entries that may be private although no rule has ever covered them. They are withheld like renamed ones.

use super::Ignoring;
use super::record::KeptKind;
use super::withholding::{synced_row, was_shared};
use crate::engine::context::{Context, Store};
use crate::engine::folder::births::now_ns;
use crate::engine::replica::dir_moves::is_trash;
use crate::file_set::git::GitDir;
use crate::ignore::Sighting;
use crate::rel_path::RelPath;
use crate::tree::Node;

/// Returns whether a file has bytes that were shared at the path of which `backup` is the `NAME~` or `NAME.bak`.
fn is_old_version(backup: &RelPath, found: &Sighting, store: Store<'_>) -> bool {
    let name = backup.file_name();
    let end = name.iter().rposition(|byte| matches!(byte, b'~' | b'.'));
    let path = end.and_then(|end| backup.with_file_name(&name[..end]).ok());
    path.zip(found.content).is_some_and(|(path, content)| {
        let size = found.size;
        was_shared(&path, &Node::File { content, size }, store)
    })
}

impl Ignoring {
    /// Returns whether an entry is another synced folder, whose private files are unknown here, or has bytes that the group lacks
    /// and is a copy of a private file or in a trash directory. A program may have moved that out of an ignored directory.
    pub(super) fn is_suspect(&self, found: &Sighting, store: Store<'_>) -> bool {
        let (path, rules) = (&found.path, &self.rules);
        let is_copy = found.copy_of.as_ref().is_some_and(|from| {
            // An editor's backup is the copy, although it has the older inode.
            let is_backup = from.as_bytes().strip_suffix(b"~") == Some(path.as_bytes());
            let is_finished =
                || rules.is_ignored(from, false) && rules.naming(from, false).is_ended_by(from, path);
            // A ref equals any file that names its commit.
            let is_gits = || GitDir::member(path, |entry| store.is_live(entry)).is_some();
            self.is_kept_file(from)
                && !is_backup
                && !is_finished()
                && !is_gits()
                && !is_old_version(from, found, store)
        });
        let is_trashed = || path.parent().is_some_and(|dir| is_trash(&dir)) && rules.has_user_patterns();
        let is_unshared = |content| store.view.path_with_content(&content).is_none();
        (found.is_synced_folder || ((is_copy || is_trashed()) && found.content.is_some_and(is_unshared)))
            && !rules.is_ignored(path, found.is_dir)
            && !self.consent.released.contains(path)
            && synced_row(path, store).is_none()
    }

    /// Withholds the entries that exist now and that the group lacks, because this device could not publish them so far.
    pub(in crate::engine) fn withhold_existing(&mut self, cx: &mut Context<'_>) {
        if !self.record.is_incomplete || self.record.complete_since_ns.is_some() {
            self.record.complete_since_ns = Some(now_ns(cx.now));
        }
        self.record.is_incomplete = true;
        self.record.rewrite();
        self.record.save(cx);
        self.restart_walk(cx);
    }

    /// Returns the ignored and withheld files whose copies are withheld.
    pub(in crate::engine) fn private_files(&self) -> impl Iterator<Item = &RelPath> {
        let inodes = self.record.inodes.rows().values().map(|row| &row.value);
        let files = inodes.filter(|it| !it.is_dir && it.kind != KeptKind::Hidden);
        let paths = files.map(|it| &it.path);
        paths.filter(|path| {
            !self.rules.is_ignored(path, false) || !self.rules.naming(path, false).is_temporary()
        })
    }
}
