//! Prunes a vault in two phases: it copies the needed chunks out of wasteful packs and retires those, and deletes them a week later.

use std::collections::HashSet;

use p2p_sync_core::content::ChunkHash;

use super::delete::{UNDELETABLE, refused};
use super::log::Batch;
use super::{COPIES, Source, Writer};
use crate::index::Stored;
use crate::record::Mark;
use crate::storage::Name;
use crate::{DAY_MS, Error};

/// How long a pack stays after this device has seen it retired. It is also left alone for so long after it has appeared, since its
/// writer may still be uploading the events that need it.
const WAIT_MS: u64 = 7 * DAY_MS;
const PERIOD_MS: u64 = 30 * DAY_MS;
/// Packs are rewritten until the unneeded chunks in the others are at most this fraction of the needed ones.
const WASTE_DIVISOR: u64 = 20;

/// What a prune may do.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Prune {
    /// Nothing; it only reports what [`Self::Now`] would do.
    DryRun,
    /// Both phases.
    Now,
    /// The second phase, and the first if that is a month ago.
    Scheduled,
}

/// The result of a prune, in bytes.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Pruning {
    /// The packs that were deleted.
    pub deleted: u64,
    /// What a later prune will free by deleting the retired packs; in a dry run, less the copies that are yet to be made.
    pub retired: u64,
    /// The time until it can delete all of them.
    pub wait_ms: u64,
    /// Whether a scheduled prune has anything to do.
    pub is_due: bool,
}

/// A pack with the sizes of its chunks: those that it must supply, and the others.
struct Usage {
    pack: Stored,
    used: u64,
    waste: u64,
}

impl Usage {
    /// Returns the used share in millionths.
    const fn share(&self) -> u64 {
        self.used * 1_000_000 / (self.used + self.waste + 1)
    }
}

impl Writer {
    /// Prunes the vault after a reading. It needs no update first, so it also works when the storage is nearly full.
    ///
    /// # Errors
    /// Any [`Error`]. The next call continues where this one ended.
    pub fn prune(&mut self, source: &dyn Source, mode: Prune) -> Result<Pruning, Error> {
        let result = self.try_prune(source, mode);
        self.finish(result)
    }

    /// Forbids or allows pruning for all devices, after a reading. Any member can forbid it.
    ///
    /// # Errors
    /// Any [`Error`]; [`Error::Refused`] if another device has forbidden it, and this one is not an admin.
    pub fn set_keeps_all(&mut self, source: &dyn Source, keeps_all: bool) -> Result<(), Error> {
        let (holds, mut batch) = (self.holds(source)?, Batch::new(COPIES));
        if keeps_all && holds.is_empty() {
            self.mark(source, Mark::Held, [crate::random()?].into_iter(), &mut batch)?;
        } else if !keeps_all {
            self.mark(source, Mark::Released, holds.into_iter(), &mut batch)?;
        }
        self.flush(source, &mut batch)?;
        match keeps_all || self.holds(source)?.is_empty() {
            true => Ok(()),
            false => refused(
                "Another device has set the vault to keep everything; only it or an admin can change that",
            ),
        }
    }

    /// Returns the holds that neither their writer nor an admin has released.
    fn holds(&self, source: &dyn Source) -> Result<Vec<Name>, Error> {
        let (admins, releases, mut holds) = (
            source.access()?.admins,
            self.index.holds(true)?,
            self.index.holds(false)?,
        );
        holds.retain(|(name, writer)| {
            !releases
                .iter()
                .any(|(it, by)| it == name && (by == writer || admins.contains(by)))
        });
        Ok(holds.into_iter().map(|(name, _)| name).collect())
    }

    /// Storage that has refused a deletion is tried again on request, and monthly.
    fn check_prunable(&self, source: &dyn Source, mode: Prune) -> Result<(), Error> {
        if !self.holds(source)?.is_empty() {
            return refused("The vault keeps everything; to change that, prune with --keep default");
        }
        let refused_ms = self.index.get("refused")?.map(i64::cast_unsigned);
        if mode != Prune::Now && refused_ms.is_some_and(|ms| self.observed_ms < ms + PERIOD_MS) {
            return refused(UNDELETABLE);
        }
        self.check_authority(source)?;
        self.check_readable(source)
    }

    fn try_prune(&mut self, source: &dyn Source, mode: Prune) -> Result<Pruning, Error> {
        self.check_prunable(source, mode)?;
        if mode != Prune::DryRun {
            self.describe_packs(source)?;
        }
        let (now, packs) = (self.observed_ms, self.index.stored_packs()?);
        let (retired, live): (Vec<_>, Vec<_>) = packs.into_iter().partition(|it| it.retired_ms.is_some());
        let wait_ms = |pack: &Stored| (pack.retired_ms.unwrap_or(now) + WAIT_MS).saturating_sub(now);
        let (due, waiting): (Vec<_>, Vec<_>) = retired.into_iter().partition(|it| wait_ms(it) == 0);
        let is_monthly = self.index.pruned_ms()? + PERIOD_MS <= now;
        let retires = mode != Prune::Scheduled || is_monthly;
        let may_retire = retires && live.iter().any(|it| it.seen_ms + WAIT_MS <= now);
        let needed = match may_retire || !due.is_empty() {
            true => self.needed_chunks(source)?,
            false => HashSet::new(),
        };
        let wasteful = if may_retire {
            self.choose(&live, &needed)?
        } else {
            Vec::new()
        };
        let mut result = Pruning {
            deleted: due.iter().map(|it| it.size).sum(),
            retired: waiting
                .iter()
                .map(|it| it.size)
                .chain(wasteful.iter().map(|it| {
                    it.pack
                        .size
                        .saturating_sub(it.used * u64::from(mode == Prune::DryRun))
                }))
                .sum(),
            wait_ms: waiting
                .iter()
                .chain(wasteful.iter().map(|it| &it.pack))
                .map(wait_ms)
                .max()
                .unwrap_or(0),
            is_due: is_monthly || !due.is_empty(),
        };
        if mode == Prune::DryRun {
            return Ok(result);
        }
        let is_needed = &|hash: &ChunkHash| needed.contains(hash);
        if !due.is_empty() {
            let unsaved =
                self.delete_retired(source, &Vec::from_iter(due.iter().map(|it| it.id)), is_needed)?;
            result.deleted = due
                .iter()
                .filter(|it| !unsaved.contains(&it.id))
                .map(|it| it.size)
                .sum();
        } else if mode == Prune::Now || !wasteful.is_empty() {
            self.check_deletable(source)?;
        }
        // Unused packs come first, since copying fails on a full disk.
        let (unused, used) = wasteful.split_at(wasteful.partition_point(|it| it.used == 0));
        for some in [unused, used].into_iter().filter(|it| !it.is_empty()) {
            let ids = Vec::from_iter(some.iter().map(|it| it.pack.id));
            self.evacuate(source, &ids, is_needed, false)?;
            self.retire(source, &ids)?;
        }
        if retires {
            self.index.set("pruned", now.cast_signed())?;
        }
        Ok(Pruning {
            is_due: false,
            ..result
        })
    }

    /// Returns the packs to retire, the most wasteful first. A chunk that is stored twice counts as used in the fuller pack.
    fn choose(&self, packs: &[Stored], needed: &HashSet<ChunkHash>) -> Result<Vec<Usage>, Error> {
        let measure = |pack: Stored, is_used: &mut dyn FnMut(&ChunkHash) -> bool| {
            let mut usage = Usage {
                pack,
                used: 0,
                waste: 0,
            };
            let descriptions = self.index.descriptions(pack.id.name)?;
            if let Some((no, _)) = descriptions.iter().find(|(no, _)| self.usable.contains(no)) {
                for entry in self.index.pack(*no)?.entries() {
                    *if is_used(&entry.chunk.hash) {
                        &mut usage.used
                    } else {
                        &mut usage.waste
                    } += u64::from(entry.len);
                }
            } else if !descriptions.is_empty() {
                usage.waste = pack.size;
            }
            Ok(usage)
        };
        let all = packs
            .iter()
            .map(|pack| measure(*pack, &mut |hash| needed.contains(hash)));
        let mut all = all.collect::<Result<Vec<_>, Error>>()?;
        all.sort_by_key(|it| std::cmp::Reverse((it.share(), it.pack.id)));
        let mut unclaimed = needed.clone();
        let all = all
            .iter()
            .map(|it| measure(it.pack, &mut |hash| unclaimed.remove(hash)));
        let mut all = all.collect::<Result<Vec<_>, Error>>()?;
        let allowed = all.iter().map(|it| it.used).sum::<u64>() / WASTE_DIVISOR;
        all.retain(|it| it.waste > 0 && it.pack.seen_ms + WAIT_MS <= self.observed_ms);
        all.sort_by_key(|it| (it.used > 0, it.share()));
        let mut rest: u64 = all.iter().map(|it| it.waste).sum();
        all.retain(|it| {
            let is_chosen = it.used == 0 || rest > allowed;
            rest -= if is_chosen { it.waste } else { 0 };
            is_chosen
        });
        Ok(all)
    }
}
