//! Re-evaluates items after the rights or locks that applied to them have changed.
//!
//! A Revoke or a Cancel can withdraw authority from events that were already applied, and restore it to others. The states of the
//! paths in these events are rebuilt from all items that ever referred to them.

use std::collections::{BTreeMap, BTreeSet};

use crate::engine::joining::Joining;
use crate::engine::locks::Fact;
use crate::engine::{Context, Folder, Merge, Parts, Replica, Store};
use crate::fold::{Operation, Rebuilt, Standing, Version, WriteOrder};
use crate::ids::{Dot, ShortId};
use crate::ledger::{Item, VerifiedEvent};
use crate::rel_path::RelPath;
use crate::tree::Node;

impl Store<'_> {
    /// Returns whether a path has a live version, or conflict copies.
    pub(in crate::engine) fn is_live(self, path: &RelPath) -> bool {
        let state = self.path_state(path);
        state.is_some_and(|state| state.is_live(path))
    }
}

impl Replica {
    /// Returns whether the author of an item had the right to write a path.
    pub(in crate::engine) fn may_have_written(&self, dot: Dot, path: &RelPath) -> bool {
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
        facts: &[Fact],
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
    pub(in crate::engine) fn written(&self, version: Version, path: &RelPath, store: Store<'_>) -> Operation {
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
        let stored = store.event(dot.device, dot.seq)?;
        let event = stored.event.read_stored().ok()?;
        let item = event.body.items.get(usize::try_from(dot.item).ok()?)?;
        let past = self.past_of(dot.device, dot.seq, store)?;
        let item = self.localize(item, &past, dot.seq, store)?;
        let operation = match &item {
            Item::Discard { drop, .. } => Operation::Discard(drop.clone()),
            item => self.written(version_of(&event, dot, item)?, path, store),
        };
        Some(((event.header.hlc, event.id), dot, operation))
    }
}

impl Merge {
    /// Rebuilds a path's state from all items that refer to it and all locks on it; returns `false` if nothing changed.
    fn judge_path(&self, path: &RelPath, cx: &mut Context<'_>) -> bool {
        let mut versions = cx.store().versions_of(path);
        let facts = self.facts_on(path, cx.store());
        for version in versions.values_mut() {
            version.standing = self.replica.recompute_standing(version, &facts, cx.store());
        }
        self.replica.put_together(path, versions, &facts, cx)
    }
}

impl Joining {
    /// Before the folder is compared with the group's, drops the installed row of a path if none of its versions counts: this
    /// device wrote the file while it was not a member, and the group's version must not replace it.
    fn doubt_own(&mut self, path: &RelPath, merge: &Merge, folder: &mut Folder, cx: &mut Context<'_>) {
        let Some(have) = cx.store().installed(path) else {
            return;
        };
        let counts = |dot: &Dot| {
            let origin = have.copy_of.as_ref().unwrap_or(path);
            cx.store().version(origin, *dot).is_some()
        };
        let is_own =
            have.dots.iter().any(|dot| merge.replica.is_own(dot.device)) && !have.dots.iter().any(counts);
        if self.is_about_to_compare(folder) && is_own {
            folder.record_installed(path, None, cx);
        }
    }
}

impl Parts {
    /// Rebuilds the states of all paths that the events in these ranges of logs refer to.
    pub(in crate::engine) fn judge_again(&mut self, stretches: &[(ShortId, u64, u64)], cx: &mut Context<'_>) {
        let mut paths = BTreeSet::new();
        for (log, from, to) in stretches {
            let size = self
                .merge
                .replica
                .logs
                .get(log)
                .map_or(0, crate::ledger::LogState::size);
            for seq in *from..size.min(*to) {
                let stored = cx.store().event(*log, seq);
                let Some(event) = stored.and_then(|stored| stored.event.read_stored().ok()) else {
                    continue;
                };
                paths.extend(event.body.items.iter().filter_map(Item::path).cloned());
                for (item, number) in event.body.items.iter().zip(0..) {
                    let place = Dot {
                        device: *log,
                        seq,
                        item: number,
                    };
                    self.judge_lock_item(place, item, &mut paths, cx);
                }
            }
        }
        let mut touched = Vec::new();
        for path in paths {
            let was_live = cx.store().is_live(&path);
            if self.merge.judge_path(&path, cx) {
                self.joining.doubt_own(&path, &self.merge, &mut self.folder, cx);
                touched.push((path, was_live));
            }
        }
        self.folder.refresh_touched(touched, &self.merge, cx);
    }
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
