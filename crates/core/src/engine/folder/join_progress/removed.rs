//! Records the files that a comparison removes from the folder because the group has deleted them.

use std::collections::BTreeMap;
use std::time::Duration;

use super::JoinProgress;
use crate::engine::codec::{self, Format, fields};
use crate::engine::context::Context;
use crate::engine::timers;
use crate::rel_path::RelPath;

/// Setting: a [`Record`], once there has been such a file.
const REMOVED_COPIES: &str = "removed_copies";

type Record = (Format<1>, RemovedCopies);

/// The copies of deleted files that were found in the folder and removed. They are kept as old versions.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RemovedCopies {
    /// Their number.
    pub files: u64,
    /// One of them.
    pub example: RelPath,
    /// When the last one was found, in milliseconds since 1970.
    wall_ms: u64,
}

fields! { RemovedCopies { files: u64, example: RelPath, wall_ms: u64 } }

pub(super) fn recover(settings: &BTreeMap<String, Vec<u8>>) -> Option<RemovedCopies> {
    Some(codec::decode::<Record>(settings.get(REMOVED_COPIES)?).ok()?.1)
}

impl JoinProgress {
    /// Returns the removed copies for as long as they are reported.
    pub(in crate::engine) fn removed(&self, wall_ms: u64) -> Option<&RemovedCopies> {
        let age = |it: &RemovedCopies| Duration::from_millis(wall_ms.saturating_sub(it.wall_ms));
        self.removed.as_ref().filter(|it| age(it) < timers::FILE_NOTICE)
    }

    pub(in crate::engine::folder) fn note_removed(&mut self, path: &RelPath, cx: &mut Context<'_>) {
        let wall_ms = cx.now.wall_ms;
        let removed = RemovedCopies {
            files: self.removed(wall_ms).map_or(0, |it| it.files) + 1,
            example: path.clone(),
            wall_ms,
        };
        let record: Record = (Format, removed);
        cx.pending
            .set_setting(REMOVED_COPIES, Some(codec::encode(&record)));
        self.removed = Some(record.1);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_record_has_these_bytes() {
        let bytes = vec![0x84, 1, 2, 0x41, b'a', 9];
        let removed = recover(&BTreeMap::from([(REMOVED_COPIES.to_owned(), bytes.clone())])).unwrap();
        assert_eq!(
            (removed.files, removed.example.as_bytes(), removed.wall_ms),
            (2, &b"a"[..], 9)
        );
        assert_eq!(codec::encode::<Record>(&(Format, removed)), bytes);
    }
}
