//! One observed change of a path.

use crate::engine::context::Store;
use crate::engine::folder::work::Work;
use crate::engine::io::Observed;
use crate::rel_path::RelPath;
use crate::time::BootInstant;
use crate::tree::{Entry, Installed, Node};

#[derive(Debug, Clone)]
pub(in crate::engine) struct Change {
    pub(in crate::engine) after: Option<Observed>,
    /// When the scanner looked; `None` if the change was held back, and nothing was installed in the meantime.
    pub(in crate::engine) seen_at: Option<BootInstant>,
    pub(in crate::engine) import: bool,
    /// Whether nothing changed on disk, and the installed entry is to be published again (`claim`).
    pub(in crate::engine) claims: bool,
}

impl Change {
    /// Creates a change that the scanner found.
    pub(in crate::engine::folder) const fn seen(
        after: Option<Observed>,
        seen_at: Option<BootInstant>,
    ) -> Self {
        Self {
            after,
            seen_at,
            import: false,
            claims: false,
        }
    }

    /// Creates a change for a file of unknown origin, which loses every conflict.
    pub(in crate::engine::folder) const fn import(after: Observed) -> Self {
        Self {
            after: Some(after),
            seen_at: None,
            import: true,
            claims: false,
        }
    }

    /// Returns what the scanner found; `None` if the path is empty.
    pub(in crate::engine) const fn after(&self) -> Option<&Observed> {
        self.after.as_ref()
    }

    /// Returns whether a directory is there now.
    pub(in crate::engine::folder) fn is_dir(&self) -> bool {
        let after = self.after.as_ref();
        after.is_some_and(|after| matches!(after.entry.node, Node::Dir))
    }

    /// Returns whether this is an unchanged file that a joiner brought.
    pub(in crate::engine) const fn is_import(&self) -> bool {
        self.import
    }

    /// Returns whether this reports the date of a directory; other changes of a directory are reported without its date.
    pub(in crate::engine::folder) fn is_date(&self) -> bool {
        let after = self.after.as_ref();
        after.is_some_and(|after| after.entry.node.is_dir() && after.entry.mtime_ns != 0)
    }

    /// Returns whether this reports the date of a directory other than the one installed at its path.
    pub(in crate::engine::folder) fn is_date_of_other(&self, have: Option<&Installed>) -> bool {
        let inode = |have: &Installed| have.entry.node.is_dir().then_some(have.fingerprint.ino);
        let after = self.after.as_ref().map(|after| after.fingerprint.ino);
        self.is_date() && have.and_then(inode) != after
    }

    /// Returns whether a change was observed before an install at its path had ended. A joiner's file that an install gave way to
    /// stays valid: if it were reported again, it would be taken for an edit.
    pub(in crate::engine) fn is_outdated(&self, path: &RelPath, work: &Work, store: Store<'_>) -> bool {
        let outdated = self
            .seen_at
            .is_some_and(|at| work.installs().is_outdated(path, at));
        outdated && !(self.import && store.installed(path).is_none())
    }

    /// Returns whether an install in progress may have created this directory for its file, or made it writable.
    pub(in crate::engine::folder) fn may_be_made_by_install(
        &self,
        path: &RelPath,
        work: &Work,
        store: Store<'_>,
    ) -> bool {
        let is_read_only = |row: Installed| row.entry.node.is_dir() && row.entry.mode & 0o200 == 0;
        self.is_dir()
            && !self.import
            && work.installs().is_busy_below(path)
            && store.installed(path).is_none_or(is_read_only)
    }
}

/// Returns the entry found at a path, with the installed mode and time wherever these have not changed on disk since the install:
/// the file system may be unable to store them exactly, and the scanner may have looked before it could know of the install.
pub(in crate::engine) fn entry_over(have: &Installed, after: &Observed) -> Entry {
    let mut entry = after.entry.clone();
    if std::mem::discriminant(&entry.node) == std::mem::discriminant(&have.entry.node) {
        if after.fingerprint.mode == have.fingerprint.mode {
            entry.mode = have.entry.mode;
        }
        let is_same_time = match entry.node {
            // The scanner reports the date of a directory only if it has changed.
            Node::Dir => {
                // A new inode alone may be the result of a remount.
                let is_other = after.fingerprint.ino != have.fingerprint.ino && entry.mode != have.entry.mode;
                entry.mtime_ns == 0 && !is_other
            }
            Node::File { .. } | Node::Link { .. } => after.fingerprint.mtime_ns == have.fingerprint.mtime_ns,
        };
        if is_same_time {
            entry.mtime_ns = have.entry.mtime_ns;
        }
    }
    entry
}
