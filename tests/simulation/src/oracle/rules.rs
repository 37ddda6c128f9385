//! The oracle for lock voters and policies: docs/internals/locks.md applied to all events at once.

use std::collections::BTreeMap;

use p2p_sync_core::access::{LiveGrant, Rights, Role};
use p2p_sync_core::fold::{Standing, Version};
use p2p_sync_core::ids::{DeviceId, Dot, EventId, GroupId};
use p2p_sync_core::ledger::{EventKind, Item, Policy, VerifiedEvent, Voters};
use p2p_sync_core::lock::Token;
use p2p_sync_core::rel_path::RelPath;
use p2p_sync_core::time::Hlc;

use super::locks::comes_before;
use super::{Past, Told};

/// The voters of an epoch.
#[derive(Debug, Clone)]
pub struct Epoch {
    /// The devices that grant locks in this epoch.
    pub voters: Vec<DeviceId>,
    /// Whether they follow by an owner's word alone.
    pub is_forced: bool,
}

/// All that owners said of locks.
#[derive(Debug, Default)]
pub struct Rules {
    /// The voters, by epoch.
    pub epochs: Vec<Epoch>,
    /// Where locks are required or not, in the order in which it was said.
    policies: BTreeMap<(Hlc, EventId, u32), GivenPolicy>,
}

/// What an owner said of a path; `None`: of the whole folder.
type GivenPolicy = (Dot, Option<RelPath>, Policy);
/// An item of an owner, and what he was.
type Owners<'e, T> = (&'e VerifiedEvent, Dot, &'e LiveGrant, &'e T);

impl Rules {
    pub(super) fn read(rights: &Rights, events: &[Told], group: &GroupId, founder: DeviceId) -> Self {
        let mut rules = Self::default();
        let mut voters: Vec<Owners<'_, Voters>> = Vec::new();
        for (event, log, _) in events
            .iter()
            .filter(|(event, ..)| event.header.kind == EventKind::Admin)
        {
            for (item, number) in event.body.items.iter().zip(0..) {
                let (device, seq) = (*log, event.header.seq);
                let acting = rights.live_at(&event.header.author, device, (seq, number));
                let acting = acting.filter(|grant| grant.role == Role::Owner);
                let Some(owner) = acting.min_by_key(|grant| &grant.rank) else {
                    continue;
                };
                let place = Dot {
                    device,
                    seq,
                    item: number,
                };
                match item {
                    Item::Voters(item) => voters.push((event, place, owner, item)),
                    Item::Policy { path, policy } => {
                        let key = (event.header.hlc, event.id, number);
                        rules.policies.insert(key, (place, path.clone(), *policy));
                    }
                    _ => {}
                }
            }
        }
        rules.epochs = vec![Epoch {
            voters: vec![founder],
            is_forced: false,
        }];
        while let Some(next) = follow(&rules.epochs, &voters, group) {
            rules.epochs.push(next);
        }
        rules
    }

    /// Says whether a path needs a lock for whoever has heard of these items.
    pub fn is_required(&self, path: &RelPath, heard: impl Fn(Dot) -> bool) -> bool {
        let covers = |at: &Option<RelPath>| at.as_ref().is_none_or(|at| at == path || path.is_below(at));
        let depth = |at: &Option<RelPath>| at.as_ref().map_or(0, |at| at.components().count());
        let known = self.policies.values();
        let mut nearest: Option<&GivenPolicy> = None;
        for rule in known.filter(|(place, at, _)| covers(at) && heard(*place)) {
            if nearest.is_none_or(|known| depth(&known.1) <= depth(&rule.1)) {
                nearest = Some(rule);
            }
        }
        nearest.is_some_and(|(.., policy)| *policy == Policy::Required)
    }

    /// Fences a write that needed a lock and has none; `base` are the versions that it names.
    pub(super) fn judge(
        &self,
        standing: Standing,
        (write, past): (Dot, &Past),
        path: &RelPath,
        base: &[Version],
    ) -> Standing {
        let is_required = self.is_required(path, |place| comes_before(place, write, past));
        let changes = base.iter().any(|version| version.entry.is_some());
        if is_required && changes && standing.token == Token::default() {
            Standing::FENCED
        } else {
            standing
        }
    }
}

/// Returns the voters that follow: those before made room for them, or the most senior owner says so.
fn follow(epochs: &[Epoch], voters: &[Owners<'_, Voters>], group: &GroupId) -> Option<Epoch> {
    let number = epochs.len() as u64;
    let before = &epochs.last()?.voters;
    let mut next = Vec::new();
    for (event, place, owner, item) in voters.iter().filter(|(.., item)| item.epoch == number) {
        let author = event.header.author;
        let is_forced = match item.succession(author, group) {
            Some(succession) if succession.check(group, number - 1, before).is_ok() => false,
            None if item.next(author).is_well_formed() => true,
            _ => continue,
        };
        next.push(((is_forced, &owner.rank, event.id, place.item), *item));
    }
    let ((is_forced, ..), item) = next.into_iter().min_by_key(|(order, _)| *order)?;
    Some(Epoch {
        voters: item.voters.clone(),
        is_forced,
    })
}
