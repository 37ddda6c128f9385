//! The state that the engine reads from the store.

use std::collections::BTreeMap;

use super::StoredEvent;
use crate::fold::{PathState, Version};
use crate::ids::{ContentHash, Dot, EventId, ShortId};
use crate::ledger::Item;
use crate::rel_path::RelPath;
use crate::time::Hlc;
use crate::tree::{Installed, Node};

/// What the engine reads from the store. Reads are synchronous and cheap (microseconds). They return what is durable; the
/// engine overlays its own writes that are not durable yet.
pub trait StateView {
    /// Returns a path's state.
    fn path_state(&self, path: &RelPath) -> Option<PathState>;
    /// Returns one version of a path.
    fn version(&self, path: &RelPath, dot: Dot) -> Option<Version>;
    /// Returns all versions of a path, in dot order.
    fn versions_of(&self, path: &RelPath) -> Vec<Version>;
    /// Returns the items that name a path without being versions of it, in dot order.
    fn mentions(&self, path: &RelPath) -> Vec<Dot>;
    /// Returns the dots of all versions of a path with this kind and content, in dot order.
    fn versions_with(&self, path: &RelPath, node: &Node) -> Vec<Dot>;
    /// Returns whether any version of this path is known.
    fn has_history(&self, path: &RelPath) -> bool;
    /// Returns the order of the greatest write at this path that replaced this node.
    fn replaced(&self, path: &RelPath, node: &Node) -> Option<(Hlc, EventId)>;
    /// Returns what was last installed at a path or found there.
    fn installed(&self, path: &RelPath) -> Option<Installed>;
    /// Returns the first path, in byte order, that lies below `dir` (`None`: anywhere), comes after `after` (exclusive),
    /// and whose state [is live](PathState::is_live).
    fn next_live_below(&self, dir: Option<&RelPath>, after: Option<&RelPath>) -> Option<RelPath>;
    /// Returns the first installed path, in byte order, below `dir` (`None`: anywhere) and after `after` (exclusive).
    fn next_installed_below(&self, dir: Option<&RelPath>, after: Option<&RelPath>) -> Option<RelPath>;
    /// Returns the path whose conflict copy has this plain name.
    fn copy_origin(&self, name: &RelPath) -> Option<RelPath>;
    /// Returns an event of a log. A branch contains only the events after the fork.
    fn event(&self, log: ShortId, seq: u64) -> Option<StoredEvent>;
    /// Returns events that the holder of `have` lacks, in order of arrival here (which respects `seen`), until
    /// `max_bytes` are reached (at least one), and whether there are more.
    fn events_beyond(&self, have: &BTreeMap<ShortId, u64>, max_bytes: usize) -> (Vec<StoredEvent>, bool);
    /// Returns a path, if any, at which this content is installed.
    fn path_with_content(&self, content: &ContentHash) -> Option<RelPath>;

    /// Like [`Self::path_with_content`], but prefers the path whose file has this inode.
    fn path_with_file(&self, content: &ContentHash, _ino: u64) -> Option<RelPath> {
        self.path_with_content(content)
    }

    /// Returns the paths at which a non-empty file with this inode is installed; of many hard links, only some. In a view
    /// without them, a damaged file is recognised after a move only if its old path was published as deleted first.
    fn paths_with_inode(&self, _ino: u64) -> Vec<RelPath> {
        Vec::new()
    }

    /// Returns `false` if [`Self::copy_origin`] finds nothing for any name.
    fn has_copy_names(&self) -> bool {
        true
    }

    /// Returns a stored setting of the engine. In a view without settings, history does not follow directory renames.
    fn setting(&self, _name: &str) -> Option<Vec<u8>> {
        None
    }

    /// Returns whether the newest lock on a file was taken by a user. Directory locks are not in the view.
    fn was_locked_by_hand(&self, path: &RelPath) -> bool {
        let item_at = |dot: Dot| self.event(dot.device, dot.seq)?.item(dot.item);
        was_locked_by_hand(path, |path| self.path_state(path), item_at)
    }
}

impl StoredEvent {
    /// Returns one of its items.
    pub(in crate::engine) fn item(&self, number: u32) -> Option<Item> {
        let items = self.event.read_stored().ok()?.body.items;
        items.into_iter().nth(usize::try_from(number).ok()?)
    }
}

/// Implements [`StateView::was_locked_by_hand`] for any source of states and items.
pub(in crate::engine) fn was_locked_by_hand(
    path: &RelPath,
    state_of: impl Fn(&RelPath) -> Option<PathState>,
    item_at: impl Fn(Dot) -> Option<Item>,
) -> bool {
    let places = std::iter::once(path.clone()).chain(path.ancestors());
    let states = places.filter_map(|dot| state_of(&dot));
    let mut grants = states.flat_map(|state| {
        let fences = state.fences.as_slice().iter();
        fences.map(|fence| fence.grant).collect::<Vec<_>>()
    });
    grants.any(|grant| matches!(item_at(grant), Some(Item::LockGrant(grant)) if grant.durable))
}
