//! The devices that grant locks: the chain of the sets of voters (docs/internals/locks.md).
//!
//! At most one Voters item is valid per epoch. The previous voters approve only one, unless an owner deceived
//! them; among forced changes, the most senior owner's wins. All devices with the same events find the same
//! chain.

use super::Group;
use crate::access::{AdminEvent, History, Rank, Role};
use crate::ids::{DeviceId, Dot, EventId};
use crate::ledger::{Item, Voters};

/// The beginning of the nonce of a set that was chosen automatically. Older releases treat the nonce as random.
pub(in crate::engine) const AUTOMATIC: &[u8] = b"autovote";

/// The voters of one epoch.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(in crate::engine) struct Epoch {
    /// The item that appointed them; `None`: the group was founded with them.
    pub(in crate::engine) dot: Option<Dot>,
    /// The hash of the set; zeros for the first one.
    pub(in crate::engine) set: [u8; 32],
    /// The devices that grant locks in this epoch.
    pub(in crate::engine) voters: Vec<DeviceId>,
}

/// The order of the items for one epoch: the least one counts.
type ItemPriority<'a> = (bool, &'a Rank, EventId, u32);

/// An owner's item.
struct Named<'a> {
    item: &'a Voters,
    dot: Dot,
    event: &'a AdminEvent,
    rank: &'a Rank,
}

impl Group {
    /// Returns the newest epoch of voters.
    pub(in crate::engine) fn epoch(&self) -> u64 {
        (self.epochs.len() as u64).saturating_sub(1)
    }

    /// Returns an epoch; `None`: it has not begun.
    pub(in crate::engine) fn epoch_at(&self, epoch: u64) -> Option<&Epoch> {
        self.epochs.get(usize::try_from(epoch).ok()?)
    }

    /// Returns the voters of an epoch; `None`: it has not begun.
    pub(in crate::engine) fn voters(&self, epoch: u64) -> Option<Vec<DeviceId>> {
        Some(self.epoch_at(epoch)?.voters.clone())
    }

    /// Returns whether the present voters are the initial ones or were chosen automatically.
    pub(in crate::engine) fn has_automatic_voters(&self) -> bool {
        let dot = self.epochs.last().and_then(|epoch| epoch.dot);
        dot.is_none_or(
            |dot| matches!(self.item(dot), Some(Item::Voters(set)) if set.nonce.0.starts_with(AUTOMATIC)),
        )
    }

    /// Returns whether the item at this dot began an epoch.
    pub(super) fn is_followed(&self, dot: Dot) -> bool {
        self.epochs.iter().any(|epoch| epoch.dot == Some(dot))
    }

    /// Evaluates the chain of epochs.
    pub(super) fn find_epochs(&self) -> Vec<Epoch> {
        let Some(history) = &self.history else {
            return Vec::new();
        };
        let mut epochs = vec![Epoch {
            dot: None,
            set: [0; 32],
            voters: vec![history.founder],
        }];
        let named: Vec<Named<'_>> = self.named_voters(history).collect();
        while let Some(last) = epochs.last() {
            let number = epochs.len() as u64;
            let candidates = named.iter().filter(|named| named.item.epoch == number);
            let ordered = candidates.filter_map(|named| Some((self.order(named, &last.voters)?, named)));
            let Some((_, next)) = ordered.min_by_key(|(order, _)| *order) else {
                break;
            };
            epochs.push(Epoch {
                dot: Some(next.dot),
                set: next.item.next(next.event.author).hash(&self.id),
                voters: next.item.voters.clone(),
            });
        }
        epochs
    }

    /// Returns the owners' items about voters.
    fn named_voters<'a>(&'a self, history: &'a History) -> impl Iterator<Item = Named<'a>> {
        let all = history
            .events()
            .flat_map(|event| self.items_of(event).map(move |(dot, item)| (event, dot, item)));
        all.filter_map(|(event, dot, item)| {
            let Item::Voters(item) = item else { return None };
            let at = (dot.seq, dot.item);
            let acting = self.rights.live_at(&event.author, dot.device, at);
            let owner = acting.filter(|grant| grant.role == Role::Owner);
            let rank = owner.map(|grant| &grant.rank).min()?;
            Some(Named {
                item,
                dot,
                event,
                rank,
            })
        })
    }

    /// Returns the position of an item among those for its epoch; `None` if it is not a valid successor of these voters.
    fn order<'a>(&self, named: &Named<'a>, before: &[DeviceId]) -> Option<ItemPriority<'a>> {
        let forced = match named.item.succession(named.event.author, &self.id) {
            Some(succession) => {
                let epoch = named.item.epoch.checked_sub(1)?;
                succession.check(&self.id, epoch, before).ok()?;
                false
            }
            None if named.item.next(named.event.author).is_well_formed() => true,
            None => return None,
        };
        Some((forced, named.rank, named.event.id, named.dot.item))
    }
}
