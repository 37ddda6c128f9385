//! Finds the row that describes a reported file, under whatever name it was recorded.
//!
//! The lookup is by inode, so it does not depend on whether or when the old path is reported.

use super::evidence::unmatched;
use crate::engine::context::Store;
use crate::engine::folder::vanished::Vanished;
use crate::engine::io::Observed;
use crate::rel_path::RelPath;
use crate::tree::stat::Stat;
use crate::tree::{Fingerprint, Installed};

/// Returns the path and row under which a file was last recorded. `have` is the row at its present path.
pub(super) fn recorded_file(
    (path, after): (&RelPath, &Observed),
    have: Option<&Installed>,
    vanished: &Vanished,
    store: Store<'_>,
) -> Option<(RelPath, Installed)> {
    let now = after.fingerprint;
    let here = |have: &Installed| (path.clone(), have.clone());
    if let Some(have) = have.filter(|have| have.fingerprint.ino == now.ino) {
        return Some(here(have));
    }
    let mut rows = store.files_with_inode(now.ino);
    // The inode of a deleted file may have passed to this one, which is recorded with its present content.
    if rows.iter().any(|(_, row)| row.entry.node == after.entry.node) || vanished.file(path, after).is_some()
    {
        return None;
    }
    rows.extend(vanished.with_inode(now.ino).cloned());
    let is_alike = |was: &Fingerprint| (was.size, was.mtime_ns) == (now.size, now.mtime_ns);
    let moved = rows.into_iter().find(|(_, row)| is_alike(&row.fingerprint));
    moved.or_else(|| have.filter(|have| have.was_set_aside_for(&now)).map(here))
}

/// Returns the fingerprint to compare a file's present one with. The row of an ignored file has no mode or usable inode. After a
/// move it has no change time either, and earlier releases kept none of its fingerprint.
pub(super) fn former_fingerprint(row: &Installed, now: Fingerprint) -> Fingerprint {
    let mut was = row.fingerprint;
    if was.stat() == Stat::default() {
        (was.size, was.mtime_ns) = (row.entry.node.size(), row.entry.mtime_ns);
    }
    if row.is_set_aside() {
        (was.ino, was.mode) = (now.ino, now.mode);
        if was.stat().ctime_ns.is_none() {
            was.ctime_ns = unmatched(now).ctime_ns;
        }
    }
    was
}

#[cfg(test)]
mod tests {
    use super::super::evidence::classify;
    use super::*;
    use crate::engine::io::scrub::{DamageKind, Timestamps};
    use crate::ids::ContentHash;
    use crate::tree::{Entry, Node};

    #[test]
    fn a_row_that_an_earlier_release_set_aside_is_compared_by_its_entry() {
        let (content, size, mode) = (ContentHash::of(b"abc"), 3, 0o644);
        let row = Installed {
            entry: Entry {
                node: Node::File { content, size },
                mode,
                mtime_ns: 7,
            },
            fingerprint: Fingerprint::default(),
            dots: Vec::new(),
            copy_of: None,
        };
        let verdict = |mtime_ns| {
            let now = Fingerprint {
                ino: 5,
                size,
                mtime_ns,
                ctime_ns: mtime_ns,
                mode,
            };
            classify(
                (&former_fingerprint(&row, now), &now),
                Timestamps::Reliable,
                9,
                || None,
            )
        };
        assert_eq!([7, 8].map(verdict), [Some(DamageKind::Uncertain), None]);
    }
}
