//! The oracle for locks and fenced writes: docs/internals/merge.md applied to all events at once.

use p2p_sync_core::access::{Rights, Role};
use p2p_sync_core::fold::Standing;
use p2p_sync_core::ids::{DeviceId, Dot, GroupId, ShortId};
use p2p_sync_core::ledger::{EndReason, Item, LockGrant};
use p2p_sync_core::lock::{Resource, Token};
use p2p_sync_core::rel_path::RelPath;

use super::rules::Epoch;
use super::{Past, Told, named};
use crate::store::Tables;

/// A lock that counts.
#[derive(Debug, Clone)]
pub struct Lock {
    /// The item that granted it.
    pub place: Dot,
    /// Who held it.
    pub holder: DeviceId,
    /// What the item says.
    pub item: LockGrant,
    /// The items that ended it, or broke it.
    pub ends: Vec<Dot>,
    /// The first positions in its holder's logs that a removal has cut off.
    cuts: Vec<Dot>,
    past: Past,
}

/// All locks of a ledger.
#[derive(Debug, Default)]
pub struct Locks(pub Vec<Lock>);

/// Says whether an item lies in the past of another, whose event has `past`.
pub(super) fn comes_before(item: Dot, of: Dot, past: &Past) -> bool {
    if (item.device, item.seq) == (of.device, of.seq) {
        return item.item < of.item;
    }
    past.get(&item.device).is_some_and(|next| item.seq < *next)
}

impl Lock {
    /// Says whether its holder had heard of an item.
    #[must_use]
    pub fn knew(&self, item: Dot) -> bool {
        comes_before(item, self.place, &self.past)
    }

    fn covers(&self, path: &RelPath) -> bool {
        self.item.resources.iter().any(|resource| resource.covers(path))
    }

    /// Says whether it is on something that another is on.
    #[must_use]
    pub fn overlaps(&self, other: &Self) -> bool {
        let mut own = self.item.resources.iter();
        own.any(|own| other.item.resources.iter().any(|there| own.overlaps(there)))
    }

    /// Says whether it is the newest on something that covers a path.
    #[must_use]
    pub fn is_newest_on(&self, path: &RelPath, all: &Locks) -> bool {
        let covering = self
            .item
            .resources
            .iter()
            .filter(|resource| resource.covers(path));
        let is_newest = |resource: &Resource| {
            let mut same = all.0.iter().filter(|lock| lock.item.resources.contains(resource));
            same.all(|lock| lock.token() <= self.token())
        };
        covering.into_iter().any(is_newest)
    }

    /// Returns its token.
    #[must_use]
    pub const fn token(&self) -> Token {
        self.item.token
    }
}

impl Locks {
    pub(super) fn read(
        tables: &Tables,
        rights: &Rights,
        events: &[Told],
        (group, epochs): (&GroupId, &[Epoch]),
    ) -> Self {
        let mut locks = Self::default();
        for (event, log, past) in events {
            let author = event.header.author;
            for (item, number) in event.body.items.iter().zip(0..) {
                let place = Dot {
                    device: *log,
                    seq: event.header.seq,
                    item: number,
                };
                if let Item::LockGrant(grant) = item {
                    if counts(grant, &author, (*log, place.seq), rights, (group, epochs)) {
                        locks.0.push(Lock {
                            place,
                            holder: author,
                            item: grant.clone(),
                            ends: Vec::new(),
                            cuts: cuts(&author, place, rights, tables),
                            past: past.clone(),
                        });
                    }
                    continue;
                }
                let Some(ended) = item.ended_lock() else { continue };
                let ended = named(tables, past, &ended).flatten().unwrap_or(ended);
                let lock = locks.0.iter_mut().find(|lock| lock.place == ended);
                if let Some(lock) = lock
                    && comes_before(ended, place, past)
                    && may_end(
                        lock,
                        item,
                        &author,
                        (*log, place.seq),
                        rights,
                        event.header.hlc.wall_ms(),
                    )
                {
                    lock.ends.push(place);
                }
            }
        }
        locks
    }

    /// Says how a write stands to the locks on its path.
    pub(super) fn judge(&self, author: &DeviceId, write: Dot, past: &Past, path: &RelPath) -> Standing {
        let covering = || self.0.iter().filter(|lock| lock.covers(path));
        let heard = |item: Dot| comes_before(item, write, past);
        let known = || covering().filter(|lock| heard(lock.place));
        let knew = known().map(Lock::token).max().unwrap_or_default();
        let open = || {
            let newest = known().filter(|lock| lock.token() == knew);
            newest.filter(|lock| !lock.ends.iter().chain(&lock.cuts).any(|end| heard(*end)))
        };
        let held = open().any(|lock| lock.holder == *author);
        let is_out_of_turn = open().next().is_some() && !held;
        let is_overtaken = covering().any(|lock| lock.token() > knew && !lock.knew(write));
        if is_out_of_turn || is_overtaken {
            return Standing {
                fenced: true,
                ..Standing::default()
            };
        }
        Standing {
            token: if held { knew } else { Token::default() },
            knew,
            fenced: false,
        }
    }
}

fn cuts(holder: &DeviceId, grant: Dot, rights: &Rights, tables: &Tables) -> Vec<Dot> {
    let logs = tables
        .logs_of(holder.short())
        .filter(|_| rights.role(holder).is_none());
    let cuts = logs.filter_map(|log| {
        let ends = rights
            .grants(holder)
            .iter()
            .filter_map(|role| role.ends.get(&log));
        let seq = ends.max()?.0;
        let device = tables.holder(log, seq);
        (grant.seq < seq).then_some(Dot { device, seq, item: 0 })
    });
    cuts.collect()
}

fn counts(
    grant: &LockGrant,
    author: &DeviceId,
    (log, seq): (ShortId, u64),
    rights: &Rights,
    (group, epochs): (&GroupId, &[Epoch]),
) -> bool {
    let writable = rights.writable_at(author, log, seq);
    let mut all = grant.resources.iter();
    let epoch = usize::try_from(grant.token.epoch)
        .ok()
        .and_then(|epoch| epochs.get(epoch));
    let is_proven = |epoch: &Epoch| grant.certificate(*author).check(group, &epoch.voters).is_ok();
    epoch.is_some_and(is_proven) && all.all(|resource| writable.covers(resource.path()))
}

/// Says whether whoever ends a lock may: its holder; anybody who may write there, if it was a lease that lapsed, or the time is
/// over that its holder gave; an admin.
fn may_end(
    lock: &Lock,
    item: &Item,
    author: &DeviceId,
    (log, seq): (ShortId, u64),
    rights: &Rights,
    wall_ms: u64,
) -> bool {
    let writable = rights.writable_at(author, log, seq);
    let mut resources = lock.item.resources.iter();
    match item {
        Item::LockEnd(end) => {
            let lapsed = end.reason == EndReason::Lapsed && !lock.item.durable;
            *author == lock.holder || (lapsed && resources.any(|one| writable.covers(one.path())))
        }
        _ => {
            let is_over = lock.item.until_ms.is_some_and(|until| wall_ms >= until);
            let is_admin = rights.role_at(author, log, seq) >= Some(Role::Admin);
            (is_over || is_admin) && resources.all(|one| writable.covers(one.path()))
        }
    }
}
