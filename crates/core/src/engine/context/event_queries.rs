//! Store queries about single events and their items.

use super::pending::Store;
use crate::fold::Version;
use crate::ids::Dot;
use crate::ledger::annotation::merge_note::MergeNote;
use crate::ledger::{Item, Put, VerifiedEvent};
use crate::rel_path::RelPath;
use crate::tree::Node;

/// The number of events after a Put in which the old end of its move is looked for.
const MAX_LATE_EVENTS: u64 = 16;

impl Store<'_> {
    pub(in crate::engine) fn item_at(self, dot: Dot) -> Option<Item> {
        let event = self.event_of(dot)?;
        event.body.items.get(usize::try_from(dot.item).ok()?).cloned()
    }

    /// Returns the new path of a deletion that is the old end of a move.
    pub(in crate::engine) fn moved_to(self, dot: Dot) -> Option<RelPath> {
        match self.item_at(dot)? {
            Item::Del { moved_to, .. } => moved_to,
            _ => None,
        }
    }

    /// Returns whether a Put is the new end of a move. If the scanner reported that end first, only the deletion of the same
    /// content soon afterwards shows it.
    pub(in crate::engine) fn is_moved_in(self, dot: Dot, put: &Put) -> bool {
        let is_old_end = |item: &Item| {
            let (path, base) = match item {
                Item::Del { path, base, .. } => (path, base),
                // The other half of a swap.
                Item::Put(other) if other.moved_from.as_ref() == Some(&put.path) => {
                    (&other.path, &other.base)
                }
                _ => return false,
            };
            let mut deleted = base.iter().filter_map(|dot| self.version(path, *dot));
            *path != put.path && deleted.any(|version| version.node() == Some(&put.entry.node))
        };
        let mut events =
            (dot.seq..=dot.seq + MAX_LATE_EVENTS).map_while(|seq| self.event_of(Dot { seq, ..dot }));
        put.moved_from.is_some() || events.any(|event| event.body.items.iter().any(is_old_end))
    }

    /// Returns a version and its base, unless it is unauthorised, fenced, or changes only metadata.
    pub(in crate::engine) fn write_with_base(
        self,
        path: &RelPath,
        dot: Dot,
    ) -> Option<(Version, Vec<Version>)> {
        let version = self
            .version(path, dot)
            .filter(|version| version.origins.is_empty() && !version.standing.fenced)?;
        let base = version
            .base
            .iter()
            .filter_map(|dot| self.version(path, *dot))
            .collect();
        Some((version, base))
    }

    /// Returns whether a version returns to an earlier content of its path.
    pub(in crate::engine) fn is_revert(self, path: &RelPath, version: &Version) -> bool {
        let node = version
            .node()
            .filter(|node| node.size() > 0 && version.origins.is_empty());
        let dots = node
            .map(|node| self.versions_with(path, node))
            .unwrap_or_default();
        let others = dots.into_iter().filter(|dot| *dot != version.dot);
        others
            .filter_map(|dot| self.version(path, dot))
            .any(|other| other.hlc < version.hlc)
    }

    /// Returns whether a version is a recorded merge, and so contains changes by other devices.
    pub(in crate::engine) fn is_merge(self, dot: Dot) -> bool {
        self.event_of(dot)
            .and_then(|event| note_in(&event, dot))
            .is_some_and(|note| note.kind.is_merge())
    }

    /// Returns the item that withdrew the newest version of a path with this content.
    pub(in crate::engine) fn withdrawal_of(self, path: &RelPath, node: &Node) -> Option<Dot> {
        let versions: Vec<Version> = self.versions_of(path).into_values().collect();
        let newest = versions
            .iter()
            .filter(|it| it.node() == Some(node))
            .max_by_key(|it| it.order())?;
        let mut successors = versions.iter().filter(|it| it.base.contains(&newest.dot));
        Some(successors.find(|it| self.is_withdrawal(it))?.dot)
    }

    pub(in crate::engine) fn is_withdrawal(self, version: &Version) -> bool {
        self.event_of(version.dot)
            .is_some_and(|event| event.is_withdrawal())
    }

    /// Returns whether a version replaces changes that its author has lost.
    pub(in crate::engine) fn is_loss(self, dot: Dot) -> bool {
        self.event_of(dot).is_some_and(|event| event.is_loss())
    }

    /// Returns whether all that ever happened to a path is that a device created it and cancelled that before sending it.
    pub(in crate::engine) fn was_never_sent(self, path: &RelPath) -> bool {
        let is_cancelled = |it: &Version| self.event_of(it.dot).is_some_and(|event| event.is_cancellation());
        let versions = self.versions_of(path);
        let mut deletions = versions.values().filter(|it| it.entry.is_none()).peekable();
        deletions.peek().is_some() && !self.is_live(path) && deletions.all(is_cancelled)
    }

    /// Returns whether a version was written by the restore of a mass change.
    pub(in crate::engine) fn is_restored(self, dot: Dot) -> bool {
        self.event_of(dot).is_some_and(|event| event.restore().is_some())
    }
}

/// Returns the note on one Put of an event.
pub(in crate::engine) fn note_in(event: &VerifiedEvent, put: Dot) -> Option<MergeNote> {
    let mut notes = event.merge_notes().into_iter();
    notes.find_map(|(item, note)| (item == put.item).then_some(note))
}
