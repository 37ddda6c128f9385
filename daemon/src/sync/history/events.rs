//! A small cache of parsed events, for versions that are not in the fold.

use std::collections::BTreeMap;
use std::sync::Arc;

use p2p_sync_core::engine::{StateView as _, version_of};
use p2p_sync_core::fold::Version;
use p2p_sync_core::ids::{Dot, ShortId};
use p2p_sync_core::ledger::{Item, VerifiedEvent};
use p2p_sync_core::rel_path::RelPath;

use p2p_sync_daemon_store::StoreView;

/// Events kept while their items are looked at, at most 1 MiB each: those of one change lie side by side as a rule.
const MAX_EVENTS: usize = 16;

/// Reads events, each once as long as those in use are few.
#[derive(Debug, Default)]
pub(super) struct Events(BTreeMap<(ShortId, u64), Option<Arc<VerifiedEvent>>>);

impl Events {
    fn get(&mut self, view: &StoreView, log: ShortId, seq: u64) -> Option<Arc<VerifiedEvent>> {
        if let Some(known) = self.0.get(&(log, seq)) {
            return known.clone();
        }
        if self.0.len() >= MAX_EVENTS {
            self.0.clear();
        }
        let stored = view.event(log, seq);
        let event = stored.and_then(|stored| stored.event.read_stored().ok());
        let event = event.map(Arc::new);
        self.0.insert((log, seq), event.clone());
        event
    }

    /// Returns whether an item is the deletion of a path that was moved.
    pub(super) fn is_move(&mut self, view: &StoreView, dot: Dot) -> bool {
        let event = self.get(view, dot.device, dot.seq);
        let item = event
            .as_ref()
            .and_then(|event| event.body.items.get(usize::try_from(dot.item).ok()?));
        matches!(
            item,
            Some(Item::Del {
                moved_to: Some(_),
                ..
            })
        )
    }

    /// Returns whether a directory's deletion is the old end of a rename within the synced paths.
    pub(super) fn is_dir_move(&mut self, view: &StoreView, dot: Dot, dir: &RelPath) -> bool {
        let event = self.get(view, dot.device, dot.seq);
        let moves = event.map(|event| event.dir_moves()).unwrap_or_default();
        let mut targets = moves.iter().filter_map(|it| dir.rebased(&it.from, &it.to));
        targets.any(|to| !view.versions_of(&to).is_empty())
    }

    pub(super) fn is_withdrawal(&mut self, view: &StoreView, dot: Dot) -> bool {
        self.get(view, dot.device, dot.seq)
            .is_some_and(|event| event.is_withdrawal())
    }

    /// Returns the path from which a version was moved.
    pub(super) fn moved_from(&mut self, view: &StoreView, dot: Dot) -> Option<RelPath> {
        let event = self.get(view, dot.device, dot.seq)?;
        match event.body.items.get(usize::try_from(dot.item).ok()?)? {
            Item::Put(put) => put.moved_from.clone(),
            _ => None,
        }
    }

    /// Returns the version that a mention would be if its author had had the right to it; `None` if it is none.
    pub(super) fn version(&mut self, view: &StoreView, dot: Dot) -> Option<Version> {
        let event = self.get(view, dot.device, dot.seq)?;
        let item = event.body.items.get(usize::try_from(dot.item).ok()?)?;
        version_of(&event, dot, item)
    }
}

/// Returns the SMB user who saved each version, where one is recorded.
pub(super) fn saved_by(view: &StoreView, dots: &[Option<Dot>]) -> Vec<Option<String>> {
    let mut events = Events::default();
    let mut user = |dot: Dot| events.get(view, dot.device, dot.seq)?.saved_by(dot.item);
    dots.iter().map(|dot| dot.and_then(&mut user)).collect()
}
