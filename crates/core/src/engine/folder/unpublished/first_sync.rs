//! **Until its first sync has ended, a device publishes the deletion of another device's file only after an answer.** Whoever
//! deletes a half-filled folder wants to start over, and has not seen what it would delete everywhere.
//!
//! A first sync begins whenever the folder is compared with the group's ledger, and ends when nothing more can be downloaded. The
//! deletions wait in the [guard](super::guard). They get there when they are about to be published, so renames are known by then.

use std::collections::{BTreeMap, BTreeSet};

use super::Unpublished;
use crate::engine::codec::{self, Format};
use crate::engine::context::{Context, Store};
use crate::engine::global::GlobalState;
use crate::engine::global::draft::Draft;
use crate::fold::Version;
use crate::rel_path::RelPath;
use crate::tree::Installed;

/// Setting: present during a first sync, as a [`Record`].
const FIRST_SYNC: &str = "first_sync";

/// The size of this device's log when the first sync began.
type Record = (Format<1>, u64);

#[derive(Debug)]
pub(super) struct FirstSync {
    /// The first of this device's events that was made during the first sync.
    since: u64,
    /// Held deletions that the user has confirmed, until they are published.
    pub(super) confirmed: BTreeSet<RelPath>,
}

impl FirstSync {
    const fn new(since: u64) -> Self {
        let confirmed = BTreeSet::new();
        Self { since, confirmed }
    }

    pub(super) fn recover(settings: &BTreeMap<String, Vec<u8>>) -> Option<Self> {
        let (_, since) = codec::decode::<Record>(settings.get(FIRST_SYNC)?).ok()?;
        Some(Self::new(since))
    }
}

impl Unpublished {
    pub(in crate::engine::folder) fn begin_first_sync(&mut self, since: u64, cx: &mut Context<'_>) {
        self.first_sync = Some(FirstSync::new(since));
        let record: Record = (Format, since);
        cx.pending.set_setting(FIRST_SYNC, Some(codec::encode(&record)));
    }

    pub(in crate::engine) const fn is_first_sync(&self) -> bool {
        self.first_sync.is_some()
    }

    /// Ends the first sync, unless deletions that were made during it have yet to be judged.
    pub(in crate::engine::folder) fn end_first_sync(&mut self, cx: &mut Context<'_>) {
        if !self.guard.is_scanning() && self.reports().all(|(_, change)| change.after.is_some()) {
            self.first_sync = None;
            cx.pending.set_setting(FIRST_SYNC, None);
        }
    }

    /// Returns whether the deletion of an entry must not be published because of the first sync. Uses up its confirmation.
    pub(in crate::engine::folder) fn needs_answer(
        &mut self,
        (path, have): (&RelPath, &Installed),
        draft: &Draft,
        global: &GlobalState,
        store: Store<'_>,
    ) -> bool {
        let Some(first) = &mut self.first_sync else {
            return false;
        };
        let is_moved =
            draft.moved.contains_key(path) || draft.dir_moves.iter().any(|it| path.is_within(&it.from));
        let is_made_here = |it: &Version| global.replica.is_own(it.dot.device) && it.dot.seq >= first.since;
        let versions = store.versions_of(have.copy_of.as_ref().unwrap_or(path));
        !is_moved
            && !versions.values().all(is_made_here)
            && !have.is_set_aside()
            && global.replica.mode.receives()
            && global.want(path, store).is_some()
            && !first.confirmed.remove(path)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_record_has_these_bytes() {
        let settings = BTreeMap::from([(FIRST_SYNC.to_owned(), vec![0x82, 1, 7])]);
        assert_eq!(FirstSync::recover(&settings).unwrap().since, 7);
        assert_eq!(codec::encode::<Record>(&(Format, 7)), settings[FIRST_SYNC]);
    }
}
