//! Removes copies to make room for a new copy, a download or the disk's reserve.

use std::collections::BTreeSet;
use std::io;
use std::sync::atomic::Ordering;

use p2p_sync_core::ids::ContentHash;
use p2p_sync_core::rel_path::RelPath;

use super::Saves;
use super::order::{Order, Rank};
use super::store::Writer;
use super::table::Save;

/// The part of the budget that files in place can always use. A save must be copied before it is replaced, so without this a budget
/// full of replaced saves would protect no further one.
const WORKING_SHARE: u64 = 16;

/// The save, or bundle of saves, that needs room.
#[derive(Clone, Copy)]
pub(super) struct Claim<'a> {
    pub(super) path: &'a RelPath,
    pub(super) size: u64,
    /// Whether copies that no member holds may be removed for it.
    pub(super) may_displace: bool,
}

/// Returns the first copy of the first of these ranks that has one.
fn first_of(order: &Order, ranks: &[Rank]) -> Option<ContentHash> {
    ranks.iter().find_map(|rank| order.of_rank(*rank).next())
}

impl Writer<'_> {
    /// Removes the copies that members hold, and then those that `next` chooses, until `bytes` are freed. Returns the bytes freed.
    fn evict(&mut self, bytes: u64, next: &mut dyn FnMut(&Order) -> Option<ContentHash>) -> io::Result<u64> {
        let (saves, before) = (self.saves, self.used());
        while before.saturating_sub(self.used()) < bytes {
            let held = first_of(&saves.table().order, &[Rank::Held]);
            if held.is_none() && self.remove_an_unused_chunk()? {
                continue;
            }
            let table = saves.table();
            let may_choose = !saves.is_frozen.load(Ordering::Relaxed);
            let content = held.or_else(|| may_choose.then(|| next(&table.order))?);
            let Some((content, save)) = content.and_then(|it| Some((it, table.get(&it)?.clone()))) else {
                break;
            };
            drop(table);
            if !save.is_held && (save.gone_ms.is_some() || !saves.is_in_place(&save)) {
                saves.note_gone(&content);
                if save.gone_ms.is_none() {
                    // Its rank has changed.
                    continue;
                }
            }
            self.remove_copy(&content, save.form)?;
            self.displaced.push(content);
        }
        self.thin_bundles()?;
        Ok(before.saturating_sub(self.used()))
    }

    /// Makes the copies fit their budget, and leaves the disk's reserve as free as that is possible without a newest replaced save.
    pub(super) fn trim(&mut self) -> io::Result<()> {
        let ranks = [Rank::InPlace, Rank::Intermediate, Rank::Newest];
        self.evict(self.excess(0), &mut |order| first_of(order, &ranks[..2]))?;
        let over_budget = self.used().saturating_sub(self.saves.budget);
        self.evict(over_budget, &mut |order| first_of(order, &ranks))
            .map(drop)
    }

    /// Frees `bytes` for a new copy. Beyond the [working share](WORKING_SHARE), the only replaced saves that it displaces are
    /// intermediate ones of its own path.
    pub(super) fn make_room(&mut self, bytes: u64, claim: Claim<'_>) -> io::Result<()> {
        let (excess, share) = (self.excess(bytes), self.saves.budget / WORKING_SHARE);
        // A full disk is no reason to give up a replaced save for a file that is in place.
        let is_small = claim.size + self.staged_size <= share && self.disk_excess(bytes) == 0;
        let mut next = |order: &Order| {
            let in_place = first_of(order, &[Rank::InPlace]);
            match in_place {
                _ if !claim.may_displace => None,
                Some(_) if order.in_place_size > share => in_place,
                _ if is_small => first_of(order, &[Rank::Intermediate, Rank::Newest, Rank::InPlace]),
                _ => order.intermediate_at(claim.path).or(in_place),
            }
        };
        let spared = if is_small {
            0
        } else {
            self.saves.table().order.newest_bytes
        };
        if excess > self.used() - spared || self.evict(excess, &mut next)? < excess {
            return Err(io::ErrorKind::StorageFull.into());
        }
        Ok(())
    }
}

/// The copies that can give way to refused writes.
pub(in crate::installer::versions) struct Expendable<'a> {
    saves: &'a Saves,
    /// Of those that no member holds, the ones in place and the replaced ones, each in their order.
    unheld: [Vec<ContentHash>; 2],
    /// The disk space of all of them.
    pub(in crate::installer::versions) bytes: u64,
}

impl Saves {
    /// Removes copies that a member holds until `bytes` are freed.
    ///
    /// # Errors
    /// If the directory cannot be changed.
    pub fn free_held(&self, bytes: u64) -> io::Result<()> {
        let mut writer = self.writer()?;
        writer.evict(bytes, &mut |_| None)?;
        writer.flush()
    }

    /// Records that a save has left the folder, or that its copy is removed after that.
    pub(super) fn note_gone(&self, content: &ContentHash) {
        let now = Some(self.now_ms());
        self.table().update(content, |save| save.gone_ms = now);
    }

    fn of_rank(&self, rank: Rank) -> Vec<(ContentHash, Save)> {
        let table = self.table();
        let saves = table.order.of_rank(rank);
        saves
            .filter_map(|it| Some((it, table.get(&it)?.clone())))
            .collect()
    }

    /// Lists the copies that can give way to refused writes of these sizes: all but the last copies of deleted files. A restore may
    /// be what was refused, so the only copy of a content of such a size stays too.
    pub(in crate::installer::versions) fn expendable(
        &self,
        needs: &BTreeSet<u64>,
    ) -> io::Result<Expendable<'_>> {
        let writer = self.writer()?;
        let (in_place, gone): (Vec<_>, Vec<_>) =
            (self.of_rank(Rank::InPlace).into_iter()).partition(|(_, save)| self.is_in_place(save));
        for (content, _) in gone {
            self.note_gone(&content);
        }
        let mut newest = self.of_rank(Rank::Newest);
        newest.retain(|(_, save)| matches!(self.root.lstat(&save.path), Ok(Some(_))));
        let mut replaced = [self.of_rank(Rank::Intermediate), newest].concat();
        replaced.retain(|(_, save)| !needs.contains(&save.size));
        let unheld = [in_place, replaced];
        let mut all = self.of_rank(Rank::Held);
        if !self.is_frozen.load(Ordering::Relaxed) {
            all.extend(unheld.concat());
        }
        Ok(Expendable {
            saves: self,
            bytes: writer.space_of(&all)? + writer.unused_bytes(),
            unheld: unheld.map(|saves| saves.into_iter().map(|(content, _)| content).collect()),
        })
    }
}

impl Expendable<'_> {
    /// Frees up to `bytes` of the copies whose contents are in a member's folder or in this one, or else of the replaced saves.
    pub(in crate::installer::versions) fn give_way(
        &mut self,
        bytes: u64,
        are_replaced: bool,
    ) -> io::Result<()> {
        let mut listed = std::mem::take(&mut self.unheld[usize::from(are_replaced)]).into_iter();
        let freed = self.saves.writer()?.evict(bytes, &mut |_| listed.next());
        self.saves.flush();
        self.bytes = self.bytes.saturating_sub(freed?);
        Ok(())
    }
}
