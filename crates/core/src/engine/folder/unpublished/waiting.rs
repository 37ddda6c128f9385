//! Selects the deletions of a start that the [guard](super::guard) holds until a member confirms this device's log.

use std::collections::BTreeSet;

use crate::engine::context::Store;
use crate::file_set::git::GitDir;
use crate::rel_path::RelPath;
use crate::time::BootInstant;

/// Takes those deletions from `doubtful`. The ones in a renamed directory go with the rename: a restore renames nothing. The ones
/// in a repository that still exists go with git's other changes, since it cannot be checked without them.
pub(super) fn take_unchecked(
    sure: &[(RelPath, BootInstant)],
    doubtful: &mut Vec<(RelPath, BootInstant)>,
    may_wait: impl Fn(&RelPath) -> bool,
    store: Store<'_>,
) -> BTreeSet<RelPath> {
    let renamed: BTreeSet<&RelPath> = sure.iter().map(|(path, _)| path).collect();
    let missing: BTreeSet<RelPath> = doubtful.iter().map(|(path, _)| path.clone()).collect();
    let waits = |path: &RelPath| {
        let head = GitDir::containing(path, |it| store.is_live(it)).and_then(|dir| dir.file("HEAD"));
        may_wait(path)
            && !path.ancestors().any(|dir| renamed.contains(&dir))
            && head.is_none_or(|head| missing.contains(&head))
    };
    let held = doubtful.extract_if(.., |(path, _)| waits(path));
    held.map(|(path, _)| path).collect()
}
