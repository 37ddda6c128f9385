//! Store queries about the lock grants in the ledger.

use std::collections::BTreeSet;

use super::pending::Store;
use crate::engine::io::locks::is_document_note;
use crate::fold::Fence;
use crate::ids::{DeviceId, Dot, ShortId};
use crate::ledger::{Item, LockGrant};
use crate::lock::Resource;
use crate::rel_path::RelPath;
use crate::time::Hlc;

/// A lock as its holder recorded it, valid or not.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(in crate::engine) struct Grant {
    pub(in crate::engine) dot: Dot,
    pub(in crate::engine) hlc: Hlc,
    pub(in crate::engine) holder: DeviceId,
    pub(in crate::engine) item: LockGrant,
}

impl Grant {
    pub(in crate::engine) fn fence(&self, ends: Vec<Dot>) -> Fence {
        Fence {
            grant: self.dot,
            token: self.item.token,
            holder: self.holder,
            ends,
        }
    }
}

/// A range of events of a log: the first number, and the one after the last.
pub(in crate::engine) type Stretch = (ShortId, u64, u64);

impl Grant {
    /// Like [`LockReport::is_of_document`](crate::engine::LockReport::is_of_document).
    pub(in crate::engine) fn is_of_document(&self) -> bool {
        self.item.durable && is_document_note(&self.item.note)
    }
}

impl Store<'_> {
    /// Adds the paths that a resource covers and that events in these ranges name.
    pub(in crate::engine) fn collect_paths(
        self,
        stretches: &[Stretch],
        resource: &Resource,
        paths: &mut BTreeSet<RelPath>,
    ) {
        for (log, from, to) in stretches {
            for seq in *from..*to {
                let stored = self.event(*log, seq);
                let Some(event) = stored.and_then(|stored| stored.event.read_stored().ok()) else {
                    continue;
                };
                let named = event.body.items.iter().filter_map(Item::path);
                paths.extend(named.filter(|path| resource.covers(path)).cloned());
            }
        }
    }

    pub(in crate::engine) fn read_grant(self, dot: Dot) -> Option<Grant> {
        let event = self.event_of(dot)?;
        match event.body.items.get(usize::try_from(dot.item).ok()?)? {
            Item::LockGrant(item) => Some(Grant {
                dot,
                hlc: event.header.hlc,
                holder: event.header.author,
                item: item.clone(),
            }),
            _ => None,
        }
    }

    /// Returns the grants among the first `size` events of a log that these events do not release.
    pub(in crate::engine) fn unreleased_grants(self, log: ShortId, size: u64) -> BTreeSet<Dot> {
        let mut grants = BTreeSet::new();
        for seq in 0..size {
            let event = self
                .event(log, seq)
                .and_then(|stored| stored.event.read_stored().ok());
            for (item, number) in event.iter().flat_map(|event| &event.body.items).zip(0..) {
                if let Item::LockEnd(end) = item {
                    grants.remove(&end.grant);
                } else if matches!(item, Item::LockGrant(_)) {
                    grants.insert(Dot {
                        device: log,
                        seq,
                        item: number,
                    });
                }
            }
        }
        grants
    }
}
