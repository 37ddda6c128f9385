//! Reads the versions of a path from the logs: who wrote them, in which order, and whether they count.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use super::Replica;
use super::locks::LockFact;
use crate::engine::context::{Context, Store};
use crate::fold::{Operation, PathState, Rebuilt, Standing, Version, WriteOrder};
use crate::ids::{ContentHash, DeviceId, Dot, ShortId};
use crate::ledger::{Item, VerifiedEvent};
use crate::rel_path::RelPath;
use crate::tree::{Entry, Installed, Node};

/// The number of turns that the devices without a version of their own share.
const OTHER_TURNS: u8 = 4;

/// The entry that is wanted at a path.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(in crate::engine) struct Want {
    pub(in crate::engine) entry: Entry,
    /// The heads with this kind and content; empty for an implied directory.
    pub(in crate::engine) dots: Vec<Dot>,
    /// The version that was chosen.
    pub(in crate::engine) dot: Option<Dot>,
    pub(in crate::engine) copy_of: Option<RelPath>,
}

impl Want {
    /// Returns whether an entry on disk satisfies this.
    pub(in crate::engine) fn is_met_by(&self, entry: &Entry) -> bool {
        if self.dot.is_none() {
            entry.node.is_dir()
        } else {
            *entry == self.entry || (entry.mtime_ns == 0 && self.is_but_for_date(entry))
        }
    }

    /// Returns whether an installed entry satisfies this.
    pub(in crate::engine) fn is_met_by_installed(&self, have: &Installed) -> bool {
        let (date, wanted) = (have.entry.mtime_ns, self.entry.mtime_ns);
        // The wanted date was set, but the file system stored another one.
        let has_had_it = date != 0 && self.dot.is_some_and(|dot| have.dots.contains(&dot));
        let has_date = wanted == 0 || date == wanted || has_had_it;
        match self.dot {
            Some(_) if self.entry.node.is_dir() => has_date && self.is_but_for_date(&have.entry),
            _ => self.is_met_by(&have.entry),
        }
    }

    /// Returns whether both are directories that differ at most in their dates.
    pub(in crate::engine) fn is_but_for_date(&self, entry: &Entry) -> bool {
        self.entry.node.is_dir() && entry.node.is_dir() && entry.mode == self.entry.mode
    }

    pub(in crate::engine) fn content(&self) -> Option<ContentHash> {
        self.entry.node.content()
    }
}

impl Replica {
    /// Returns whether the author of an item had the right to write a path.
    pub(super) fn may_have_written(&self, dot: Dot, path: &RelPath) -> bool {
        self.group.as_ref().is_some_and(|group| {
            let author = group.device(dot.device);
            author.is_some_and(|author| group.writable_at(&author, dot.device, dot.seq).covers(path))
        })
    }

    /// Rebuilds a path's state from its versions and all other items that refer to it. `facts` are the locks against which items
    /// are checked that had no effect before. Returns `false` if nothing changed.
    pub(in crate::engine) fn put_together(
        &self,
        path: &RelPath,
        versions: BTreeMap<Dot, Version>,
        facts: &[LockFact],
        cx: &mut Context<'_>,
    ) -> bool {
        let before = cx.store().versions_of(path);
        let mentions = cx.store().mentions(path);
        let mut operations: Vec<(WriteOrder, Dot, Operation)> = versions
            .values()
            .map(|version| {
                (
                    version.order(),
                    version.dot,
                    self.written(version.clone(), path, cx.store()),
                )
            })
            .collect();
        operations.extend(mentions.iter().filter_map(|dot| {
            let (order, dot, mut operation) = self.read_operation(*dot, path, cx.store())?;
            if let Operation::Write { version, .. } = &mut operation {
                version.standing = self.recompute_standing(version, facts, cx.store());
            }
            Some((order, dot, operation))
        }));
        operations.sort_by_key(|(order, dot, _)| (*order, *dot));
        let old = cx.store().path_state(path).unwrap_or_default();
        let mut rebuilt = Rebuilt::new(&old);
        for (order, dot, operation) in operations {
            if self.may_have_written(dot, path) {
                rebuilt.take(order, dot, operation);
            }
        }
        if rebuilt.known == before && rebuilt.state == *old {
            return false;
        }
        for dot in before.keys().filter(|dot| !rebuilt.known.contains_key(dot)) {
            cx.pending.set_version(path, *dot, None);
            cx.pending.set_mention(path, *dot, true);
        }
        for (dot, version) in &rebuilt.known {
            if before.get(dot) != Some(version) {
                cx.pending.set_version(path, *dot, Some(version.clone()));
                cx.pending.set_mention(path, *dot, false);
            }
        }
        let nodes: BTreeSet<&Node> = before.values().filter_map(Version::node).collect();
        for node in nodes {
            let order = rebuilt.replaced.remove(node);
            cx.pending.set_replaced(path, node.clone(), order);
        }
        for (node, order) in rebuilt.replaced {
            cx.pending.set_replaced(path, node, Some(order));
        }
        cx.pending.set_path_state(path, Some(rebuilt.state));
        true
    }

    /// Returns a version as an operation on its path.
    fn written(&self, version: Version, path: &RelPath, store: Store<'_>) -> Operation {
        let needs_lock = self.needed_lock_then((version.dot, version.hlc), path, store);
        let version = Box::new(version);
        Operation::Write { version, needs_lock }
    }

    fn read_operation(
        &self,
        dot: Dot,
        path: &RelPath,
        store: Store<'_>,
    ) -> Option<(WriteOrder, Dot, Operation)> {
        let event = store.event_of(dot)?;
        let item = event.body.items.get(usize::try_from(dot.item).ok()?)?;
        let past = self.past_of(dot.device, dot.seq, store)?;
        let item = self.localize(item, &past, dot.seq, store)?;
        let operation = match &item {
            Item::Discard { drop, .. } => Operation::Discard(drop.clone()),
            item => self.written(version_of(&event, dot, item)?, path, store),
        };
        Some(((event.header.hlc, event.id), dot, operation))
    }

    /// Returns whether this device has published the deletion of the installed entry, which exists again. Either its user
    /// moved it to a path that was not scanned yet and moved it back, or a power cut undid the deletion. In both cases it
    /// counts as the user's file, and the scan finds it. That may bring back a file that the user deleted; but to treat it as
    /// deleted by the group might delete their only copy.
    pub(in crate::engine) fn was_gone(
        &self,
        path: &RelPath,
        node: &Node,
        dots: &[Dot],
        store: Store<'_>,
    ) -> bool {
        let state = store.path_state(path);
        let gone = |head: &Version| {
            head.entry.is_none()
                && self.is_own(head.dot.device)
                && head.base.iter().any(|dot| dots.contains(dot))
        };
        let heads = || state.iter().flat_map(|state| &state.heads);
        // If another version with equal content still exists, that one was installed.
        let stands = heads().any(|head| head.entry.is_some() && dots.contains(&head.dot));
        !node.is_dir() && !stands && heads().any(gone)
    }

    /// Returns whether the recorded entry at a path is this device's own edit of a version with this node.
    pub(in crate::engine) fn is_edit_of(
        &self,
        path: &RelPath,
        have: &Installed,
        node: &Node,
        store: Store<'_>,
    ) -> bool {
        if have.copy_of.is_some() {
            return false;
        }
        let put = store.versions_with(path, node);
        let versions = store.versions_of(path);
        let own = have.dots.iter().filter(|dot| self.is_own(dot.device));
        let mut edits = own.filter_map(|dot| versions.get(dot));
        edits.any(|edit| edit.base.iter().any(|dot| put.contains(dot)))
    }

    pub(in crate::engine) fn merge_turn(&self, state: &PathState) -> u32 {
        let versions = conflicting(state);
        let own = versions
            .iter()
            .position(|version| self.is_own(version.dot.device));
        let turn = own.unwrap_or(versions.len() + usize::from(self.me.as_bytes()[0] % OTHER_TURNS));
        u32::try_from(turn).unwrap_or(u32::MAX)
    }

    /// Returns the name of a version's author. That of a carried version is in its byline.
    pub(in crate::engine) fn author_name(&self, dot: Dot, store: Store<'_>) -> Option<String> {
        let event = store.event_of(dot)?;
        let byline = event.body.items.iter().find_map(|item| match item {
            Item::Byline(byline) => Some(byline.name.clone()),
            _ => None,
        });
        byline.or_else(|| Some(self.group.as_ref()?.name_of(&event.header.author).to_owned()))
    }

    pub(in crate::engine) fn author_device(&self, want: &Want) -> Option<DeviceId> {
        let author = author_of(want.dot)?;
        self.group.as_ref()?.device(author)
    }
}

/// Returns the author of a version.
pub(in crate::engine) fn author_of(dot: Option<Dot>) -> Option<ShortId> {
    dot.map(|dot| dot.device)
}

/// Returns the version that a Put or Del creates, without its origins; `None` for other items.
#[must_use]
pub fn version_of(event: &VerifiedEvent, dot: Dot, item: &Item) -> Option<Version> {
    let (entry, base, import) = match item {
        Item::Put(put) => (Some(put.entry.clone()), &put.base, put.flags.import),
        Item::Del { base, .. } => (None, base, false),
        _ => return None,
    };
    Some(Version {
        dot,
        event: event.id,
        hlc: event.header.hlc,
        entry,
        base: base.clone(),
        import,
        origins: Vec::new(),
        standing: Standing::default(),
    })
}

/// Returns the version that is the file, then the conflict copies, newest first; empty unless there are both.
pub(in crate::engine) fn conflicting(state: &PathState) -> Vec<&Version> {
    let mut versions: Vec<&Version> = state
        .shown
        .iter()
        .filter_map(|(_, dot)| state.head(*dot))
        .collect();
    versions.sort_by_key(|version| Reverse(version.order()));
    match state.winner() {
        Some(file) if !versions.is_empty() && !versions.contains(&file) => [vec![file], versions].concat(),
        _ => Vec::new(),
    }
}
