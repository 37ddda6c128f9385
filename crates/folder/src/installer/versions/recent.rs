//! Packs the versions that were kept since the last full pass, at a cost that does not depend on the number of older ones.

use std::collections::{BTreeMap, BTreeSet};
use std::io;

use p2p_sync_core::ids::ContentHash;
use p2p_sync_core::rel_path::RelPath;

use super::inventory::{Item, References, read_item};
use super::maintain::Pass;
use super::pack::MIN_PACKED;
use super::probe::Probes;
use super::{Kept, Maintenance, State, day_text, prefix};

/// Above this number of new versions, a full pass is due.
const MAX_RECENT: usize = 4096;

/// The day of a record, and its offset in that day's index.
type Position = (u32, u64);

/// The results of a full pass that the following ones need.
#[derive(Debug, Default)]
pub(super) struct Summary {
    references: References,
    /// The bytes that may be added before the size limit must be applied again.
    room: u64,
    /// By the hash of a path, its last plain version that could be packed; `None` if it has a packed one.
    relatives: BTreeMap<u64, Option<Position>>,
    /// The plain versions that a program has open.
    open: BTreeSet<Position>,
}

fn key(path: &RelPath) -> u64 {
    prefix(&ContentHash::of(path.as_bytes()))
}

impl Summary {
    pub(super) fn new(items: &[Item], references: References, room: u64, probes: &Probes) -> Self {
        let mut summary = Self {
            references,
            room,
            ..Self::default()
        };
        summary.add(items, probes);
        summary
    }

    fn add(&mut self, items: &[Item], probes: &Probes) {
        for item in items.iter().filter(|item| item.is_packed || item.can_be_packed()) {
            let position = item.offset.filter(|_| !item.is_packed).map(|at| (item.day, at));
            if let Some(path) = &item.record.path {
                let known = self.relatives.entry(key(path)).or_insert(position);
                *known = known.and(position);
            }
            self.open
                .extend(position.filter(|_| probes.is_known_open(&item.record.name)));
        }
    }
}

impl State {
    /// Queues a record that was just written.
    pub(super) fn add_recent(&mut self, position: Position) {
        if self.recent.len() < MAX_RECENT {
            self.recent.insert(position);
        } else {
            self.needs_full_pass = true;
        }
    }
}

impl Kept {
    /// Packs the new versions, and removes none. Returns `false` if [`maintain`](Self::maintain) is due.
    ///
    /// # Errors
    /// If a version cannot be read.
    pub fn pack_recent(&self, job: &Maintenance, stop: &dyn Fn() -> bool) -> io::Result<bool> {
        self.try_pack_recent(job, stop)
            .inspect_err(|_| self.request_pass())
    }

    fn try_pack_recent(&self, job: &Maintenance, stop: &dyn Fn() -> bool) -> io::Result<bool> {
        let stop = || stop() || self.is_awaited();
        let mut pass = Pass::new(self, job, &|_| 0, &stop);
        let mut state = self.state();
        let Some(mut summary) = pass.state.summary.take().filter(|_| !state.needs_full_pass) else {
            state.grown = state.grown.max(MIN_PACKED);
            return Ok(false);
        };
        let (mut positions, grown) = (
            std::mem::take(&mut state.recent),
            std::mem::take(&mut state.grown),
        );
        drop(state);
        positions.append(&mut summary.open);
        let mut items = self.items_at(&positions)?;
        self.complete_items(&mut items, &stop);
        let paths = items.iter().filter_map(|item| item.record.path.as_ref());
        let earlier = paths.filter_map(|path| *summary.relatives.get(&key(path))?);
        let earlier: BTreeSet<Position> = earlier.filter(|it| !positions.contains(it)).collect();
        items.splice(..0, self.items_at(&earlier)?);
        positions.extend(earlier);
        let has_base = |path: &RelPath| summary.relatives.get(&key(path)) == Some(&None);
        pass.pack_all(&items, &mut summary.references, &has_base);
        summary.add(&self.items_at(&positions)?, &pass.state.probes);
        pass.state.probes.release();
        match summary.room.checked_sub(grown).filter(|_| !stop()) {
            Some(room) => pass.state.summary = Some(Summary { room, ..summary }),
            None => self.request_pass(),
        }
        Ok(!self.state().needs_full_pass)
    }

    fn items_at(&self, positions: &BTreeSet<Position>) -> io::Result<Vec<Item>> {
        let mut items = Vec::new();
        for (day, offset) in positions.iter().copied() {
            if let Some(record) = self.read_at(day, offset)? {
                let dir = self.dir.get().open_dir(day_text(day))?;
                items.extend(read_item(&dir, day, record.name.clone(), Some((offset, record)))?);
            }
        }
        Ok(items)
    }
}
