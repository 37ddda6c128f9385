//! The background pass over old versions: pack, expire, thin out, and give way to the size limit and to current files.
//!
//! **A last copy is removed only by age, and a file that a program may still write to is neither packed nor removed.**

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::sync::MutexGuard;
use std::sync::atomic::Ordering;
use std::time::{Duration, SystemTime};

use p2p_sync_core::rel_path::RelPath;

use super::inventory::{Item, References};
use super::policy::{DAY_MS, PathHistory, Rank, rank};
use super::probe::Probes;
use super::recent::Summary;
use super::saves::Expendable;
use super::{Kept, Purged, Retention, day_text, lock, millis};
use crate::free_space::{Reserve, size_of};

/// No further version is packed after this time, so that a long migration does not delay freeing space.
const PACKING_TIME: Duration = Duration::from_secs(20);
/// Where open files cannot be detected, how long a version must be unchanged before a full disk or the user removes it.
pub(super) const URGENT_QUIET_MS: u64 = 60_000;
/// The maximum space that is freed beyond the need, so that the next small files do not each wait for a pass.
const MAX_HEADROOM: u64 = 64 << 20;

/// The inputs of [`Kept::maintain`].
#[derive(Debug, Clone, Default)]
pub struct Maintenance {
    /// The limits of age and size.
    pub retention: Retention,
    /// Whether last copies are exempt from the age limit.
    pub keep_deleted: bool,
    /// Whether to pack only, because any version may be needed.
    pub is_frozen: bool,
    /// The space that stays free.
    pub reserve: Reserve,
    /// The sizes of the writes that were refused for lack of disk space.
    pub needs: BTreeSet<u64>,
    /// Simulates the total and free bytes of the disk.
    #[cfg(test)]
    pub(super) disk: Option<(u64, u64)>,
}

/// The result of [`Kept::maintain`].
#[derive(Debug, Clone, Copy, Default)]
pub struct Maintained {
    /// The removed versions, and the disk space that this freed.
    pub removed: Purged,
    /// The disk space of the remaining versions.
    pub disk_bytes: u64,
    /// The time spent on packing.
    pub packing_time: Duration,
}

/// The state behind the lock that serializes packing and removal.
#[derive(Debug, Default)]
pub(super) struct Maintainer {
    pub(super) probes: Probes,
    incompressible: BTreeSet<Vec<u8>>,
    /// Versions that are damaged or unreadable. They stay plain.
    failed: BTreeSet<Vec<u8>>,
    /// `None` until a full pass has succeeded.
    pub(super) summary: Option<Summary>,
}

/// One pass.
pub(super) struct Pass<'a> {
    kept: &'a Kept,
    job: &'a Maintenance,
    pub(super) state: MutexGuard<'a, Maintainer>,
    age: &'a dyn Fn(&Item) -> u64,
    stop: &'a dyn Fn() -> bool,
    /// Versions that packing has dealt with. Others may still shrink, and do not count towards the size limit yet.
    tried: BTreeSet<Vec<u8>>,
}

impl Kept {
    /// Packs and removes versions. Ends early when `stop` returns `true`.
    ///
    /// # Errors
    /// If the versions or the history cannot be read, or a version cannot be removed.
    pub fn maintain(
        &self,
        job: &Maintenance,
        history: PathHistory<'_>,
        now: SystemTime,
        stop: &dyn Fn() -> bool,
    ) -> io::Result<Maintained> {
        let clock = self.see_clock(millis(now));
        let age = |item: &Item| clock.age(item.record.kept_at_ms, millis(now));
        let stop = || stop() || self.is_awaited();
        let mut pass = Pass::new(self, job, &age, &stop);
        let mut state = self.state();
        (state.grown, state.needs_full_pass, pass.state.summary) = (0, false, None);
        state.recent.clear();
        drop(state);
        pass.state.probes.poll(self);
        self.recover_probes()?;
        let (mut items, mut references) = self.collect_garbage()?;
        let began = self.dir.get().instant();
        self.complete_items(&mut items, &stop);
        let has_packed = pass.pack_all(&items, &mut references, &|_| false);
        pass.forget_others(&items);
        let mut done = Maintained {
            packing_time: self.dir.get().instant() - began,
            ..Maintained::default()
        };
        if has_packed {
            (items, references) = self.collect_garbage()?;
        }
        done.disk_bytes = references.total(&items);
        let mut room = u64::MAX;
        if job.is_frozen {
            pass.evict_redundant_saves(0, 0)?;
        } else {
            (done.removed, room) = pass.trim(&items, &rank(&items, history)?, &mut references)?;
            done.disk_bytes -= done.removed.bytes;
            self.remove_empty_days(now)?;
        }
        pass.state.summary = Some(Summary::new(&items, references, room, &pass.state.probes));
        if stop() {
            self.request_pass();
        }
        pass.state.probes.release();
        Ok(done)
    }

    /// Takes the maintenance lock, interrupting a background pass.
    pub(super) fn interrupt(&self) -> MutexGuard<'_, Maintainer> {
        self.waiting.fetch_add(1, Ordering::Relaxed);
        let guard = lock(&self.maintainer);
        self.waiting.fetch_sub(1, Ordering::Relaxed);
        self.request_pass();
        guard
    }

    /// Returns whether a user's request waits for the maintenance lock.
    pub(super) fn is_awaited(&self) -> bool {
        self.waiting.load(Ordering::Relaxed) > 0
    }

    pub(super) fn request_pass(&self) {
        let mut state = self.state();
        state.grown += super::pack::MIN_PACKED;
        state.needs_full_pass = true;
    }

    /// Returns whether no program can write to a version any more. Where that is unknown, `quiet_ms` without a write decide.
    pub(super) fn is_settled(&self, probes: &mut Probes, item: &Item, age_ms: u64, quiet_ms: u64) -> bool {
        let name = &item.record.name;
        self.is_final(item, || {
            if age_ms > DAY_MS {
                return !probes.is_known_open(name);
            }
            let is_open = probes.is_open(self, item.day, name);
            is_open.map_or(age_ms > quiet_ms, |is_open| !is_open)
        })
    }

    /// Returns whether a version was written to, so that the installer is about to put it beside its path.
    pub(super) fn is_displaced(&self, item: &Item) -> bool {
        item.offset.is_none() && self.is_pinned(item)
    }

    /// Returns whether a version is closed and still matches its record. `is_closed` is called for plain files only.
    pub(super) fn is_final(&self, item: &Item, is_closed: impl FnOnce() -> bool) -> bool {
        let name = &item.record.name;
        if item.is_packed || item.record.is_link() {
            return true;
        }
        if self.is_displaced(item) {
            return false;
        }
        let is_closed = is_closed();
        let stat = self
            .dir
            .get()
            .open_dir(day_text(item.day))
            .and_then(|dir| dir.stat_at(name));
        is_closed && stat.is_ok_and(|stat| item.record.matches(&stat))
    }
}

impl<'a> Pass<'a> {
    pub(super) fn new(
        kept: &'a Kept,
        job: &'a Maintenance,
        age: &'a dyn Fn(&Item) -> u64,
        stop: &'a dyn Fn() -> bool,
    ) -> Self {
        Self {
            kept,
            job,
            state: lock(&kept.maintainer),
            age,
            stop,
            tried: BTreeSet::new(),
        }
    }

    fn is_settled(&mut self, item: &Item, quiet_ms: u64) -> bool {
        !(self.stop)()
            && self
                .kept
                .is_settled(&mut self.state.probes, item, (self.age)(item), quiet_ms)
    }

    /// Packs the versions that are likely to shrink; returns whether the chunk store may have changed. `is_packed_before`
    /// names the paths that have a packed version which is not among `items`.
    pub(super) fn pack_all(
        &mut self,
        items: &[Item],
        durable: &mut References,
        is_packed_before: &dyn Fn(&RelPath) -> bool,
    ) -> bool {
        let (kept, reserve) = (self.kept, self.job.reserve);
        let deadline = kept.dir.get().instant() + PACKING_TIME;
        let (mut by_path, mut by_size, mut has_base) = (BTreeMap::new(), BTreeMap::new(), BTreeSet::new());
        for item in items {
            *by_path.entry(&item.record.path).or_insert(0_u64) += 1;
            *by_size.entry(item.record.size).or_insert(0_u64) += 1;
            let is_base = item.is_packed || item.record.path.as_ref().is_some_and(is_packed_before);
            has_base.extend(is_base.then_some(&item.record.path));
        }
        let mut has_packed = false;
        for item in items.iter().filter(|item| item.can_be_packed()) {
            let (name, path) = (&item.record.name, &item.record.path);
            if (self.stop)() || kept.dir.get().instant() > deadline {
                kept.request_pass();
                return has_packed;
            }
            let has_relatives =
                has_base.contains(&path) || by_path[&path] > 1 || by_size[&item.record.size] > 1;
            let is_worthwhile =
                !self.state.failed.contains(name) && (has_relatives || self.is_compressible(item));
            if is_worthwhile && (has_base.contains(&path) || kept.check_space(reserve, item.disk).is_ok()) {
                if !self.is_settled(item, DAY_MS) {
                    continue;
                }
                has_packed = true;
                match kept.pack(item, durable, reserve, self.stop) {
                    Ok(()) => has_base.extend([path]),
                    Err(error) if error.kind() == io::ErrorKind::Interrupted => return true,
                    Err(error)
                        if matches!(
                            error.kind(),
                            io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded
                        ) =>
                    {
                        self.tried
                            .extend(items.iter().map(|item| item.record.name.clone()));
                        return true;
                    }
                    Err(error) => {
                        tracing::warn!(%error, "Cannot compress an old version; keeping it as it is");
                        self.state.failed.insert(name.clone());
                        // After a failed fsync, its chunks must be discarded before another version can use them.
                        kept.request_pass();
                        return true;
                    }
                }
            }
            self.tried.insert(name.clone());
        }
        has_packed
    }

    /// Drops the findings about versions that no longer exist.
    fn forget_others(&mut self, items: &[Item]) {
        let names: BTreeSet<_> = items.iter().map(|item| &item.record.name).collect();
        self.state.incompressible.retain(|name| names.contains(name));
        self.state.failed.retain(|name| names.contains(name));
    }

    fn is_compressible(&mut self, item: &Item) -> bool {
        let known = &mut self.state.incompressible;
        if !known.contains(&item.record.name) && !self.kept.is_compressible(item).unwrap_or(false) {
            known.insert(item.record.name.clone());
        }
        !known.contains(&item.record.name)
    }

    /// Removes expired and thinned versions, and then the least valuable ones while space is short. Also returns the bytes
    /// that may be added before the next trim.
    fn trim(
        &mut self,
        items: &[Item],
        ranks: &[Rank],
        references: &mut References,
    ) -> io::Result<(Purged, u64)> {
        let (kept, job) = (self.kept, self.job);
        let (mut doomed, mut candidates, mut freed) = (Vec::new(), Vec::new(), 0);
        let newest_ms = items.iter().map(|item| item.record.kept_at_ms).max();
        let thinning_start = kept.thinning_start(newest_ms.unwrap_or_default());
        for (item, rank) in items.iter().zip(ranks.iter().copied()) {
            let age = (self.age)(item);
            let is_spared = job.keep_deleted
                && rank == Rank::LastCopy
                && !item.record.path.as_ref().is_some_and(|path| path.is_own());
            let is_expired = u128::from(age) > job.retention.keep.as_millis() && !is_spared;
            let is_thinned = item.record.kept_at_ms > thinning_start && rank.is_thinned_at(age);
            if (is_expired || is_thinned) && self.is_settled(item, DAY_MS) {
                freed += references.release(kept, item)?;
                doomed.push(item);
            } else if rank != Rank::LastCopy {
                candidates.push((
                    rank,
                    item,
                    !item.can_be_packed() || self.tried.contains(&item.record.name),
                ));
            }
        }
        candidates.sort_by_key(|(rank, ..)| *rank);
        let (mut trial, mut freeable, mut counted) = (references.clone(), freed, 0);
        for (_, item, counts) in &candidates {
            let bytes = trial.release(kept, item)?;
            freeable += bytes;
            counted += if *counts { bytes } else { 0 };
        }
        let limit = kept.limit(job.retention.max_size);
        let for_limit = freed + u64::saturating_sub(counted, limit);
        let mut saves = self.evict_redundant_saves(freed, freeable)?;
        let (shortage, headroom) = self.shortage(freeable + saves.as_ref().map_or(0, |it| it.bytes));
        for (rank, item, counts) in candidates {
            let is_intermediate = rank < Rank::Previous;
            let is_urgent = freed < shortage + if is_intermediate { headroom } else { 0 };
            let is_over_limit = counts && freed < for_limit && (is_intermediate || (self.age)(item) > DAY_MS);
            let quiet_ms = if is_urgent { URGENT_QUIET_MS } else { DAY_MS };
            if (is_urgent || is_over_limit) && self.is_settled(item, quiet_ms) {
                freed += references.release(kept, item)?;
                doomed.push(item);
            }
        }
        kept.remove_with_chunks(&doomed)?;
        if let Some(saves) = &mut saves {
            saves.give_way(shortage.saturating_sub(freeable), true)?;
        }
        let removed = Purged {
            files: doomed.len() as u64,
            bytes: freed,
        };
        // Without the extra hundredth, a store at its limit would need a full pass for every save.
        let room = limit.saturating_sub(freeable.saturating_sub(freed));
        Ok((removed, room.saturating_add(limit / 100)))
    }

    /// Lets the copies of own saves that lose nothing give way to the refused writes, before other versions, of which `freed` bytes
    /// go anyway. Returns the remaining copies, which give way after those.
    fn evict_redundant_saves(&self, freed: u64, freeable: u64) -> io::Result<Option<Expendable<'a>>> {
        let saves = self.kept.saves().filter(|_| !self.job.needs.is_empty());
        // A full disk can keep their directory from being created.
        let Some(mut saves) = saves.and_then(|saves| saves.expendable(&self.job.needs).ok()) else {
            return Ok(None);
        };
        let (shortage, headroom) = self.shortage(freeable + saves.bytes);
        saves.give_way((shortage + headroom).saturating_sub(freed), false)?;
        Ok(Some(saves))
    }

    /// Returns the bytes to free for the largest refused write that can be helped, and some headroom. A file that will not fit
    /// anyway costs no version.
    fn shortage(&self, freeable: u64) -> (u64, u64) {
        let disk = self.kept.dir.get().kernel().and_then(size_of);
        #[cfg(test)]
        let disk = self.job.disk.or(disk);
        let Some((total, free)) = disk else { return (0, 0) };
        let reserved = self.job.reserve.of(total);
        let missing = self
            .job
            .needs
            .iter()
            .map(|need| need.saturating_add(reserved).saturating_sub(free));
        let shortage = missing.filter(|missing| (1..=freeable).contains(missing)).max();
        shortage.map_or((0, 0), |bytes| (bytes, (total / 50).min(MAX_HEADROOM)))
    }
}
