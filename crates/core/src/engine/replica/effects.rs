//! The effects of an event on the group, and the earlier events whose authority it changes.
//!
//! A Revoke or a Cancel can withdraw authority from events that were already applied, and restore it to others.

use std::collections::BTreeSet;

use crate::engine::context::{Context, Store};
use crate::engine::io::{Notification, OwnLogSize, Removal};
use crate::engine::replica::Replica;
use crate::engine::replica::forks::Forks;
use crate::engine::replica::group::departures::LEFT_THE_GROUP;
use crate::engine::replica::group::role_changes::heads_in;
use crate::engine::replica::group::{Group, GroupEffects};
use crate::ids::{DeviceId, Dot, ShortId};
use crate::ledger::{EventKind, Item, LogHead, LogState, VerifiedEvent};
use crate::rel_path::RelPath;

impl Replica {
    /// Applies an event to the group; `log` is its author's log with it as the last event.
    pub(in crate::engine) fn change_group(
        &mut self,
        event: &VerifiedEvent,
        log: &LogState,
        cx: &mut Context<'_>,
    ) -> Option<GroupEffects> {
        if event.header.kind == EventKind::Genesis && self.group.is_none() {
            self.group = Some(Group::new(event.id.as_group()));
        }
        let named = event.body.items.iter().flat_map(heads_in);
        let found = named.filter_map(|(device, head)| {
            let point = self.find_head(&device, &head, log, cx.store())?;
            Some((device, head, point))
        });
        let found: Vec<_> = found.collect();
        let find = |device: &DeviceId, head: &LogHead| {
            let mut same = found.iter().filter(|(of, at, _)| (of, at) == (device, head));
            same.next().map(|(.., point)| *point)
        };
        let group = self.group.as_mut();
        let change = group?.apply(event, log, find)?;
        self.keep_group(cx);
        Some(change)
    }

    /// Returns the ranges of logs that must be evaluated again after an event has changed the group.
    pub(in crate::engine) fn ranges_to_judge(
        &self,
        change: &GroupEffects,
        event: &VerifiedEvent,
        log: &LogState,
    ) -> Vec<(ShortId, u64, u64)> {
        // The event itself was not applied yet.
        let own = |(of, from, to): &(ShortId, u64, u64)| {
            let seq = event.header.seq;
            *of == log.name && *from == seq && *to > seq
        };
        let judged = change.judged.iter().filter(|stretch| !own(stretch)).copied();
        let mut judged: Vec<_> = judged.collect();
        if change.other_voters || change.other_rules {
            let size = |of: &LogState| of.size() - u64::from(of.name == log.name);
            judged = self.logs.values().map(|of| (of.name, 0, size(of))).collect();
        }
        judged
    }

    /// Tells the user that another device has exceeded its rights.
    pub(in crate::engine) fn report_denied(
        &self,
        device: DeviceId,
        path: Option<RelPath>,
        cx: &mut Context<'_>,
    ) {
        if device != self.me {
            cx.notify(Notification::Denied { device, path });
        }
    }

    /// Returns the paths that the events in these ranges of logs refer to, and their items about locks.
    pub(in crate::engine) fn subjects_of(
        &self,
        stretches: &[(ShortId, u64, u64)],
        store: Store<'_>,
    ) -> (BTreeSet<RelPath>, Vec<(Dot, Item)>) {
        let mut locks = Vec::new();
        let mut paths = BTreeSet::new();
        for (log, from, to) in stretches {
            let size = self.logs.get(log).map_or(0, LogState::size);
            for seq in *from..size.min(*to) {
                let stored = store.event(*log, seq);
                let Some(event) = stored.and_then(|stored| stored.event.read_stored().ok()) else {
                    continue;
                };
                paths.extend(event.body.items.iter().filter_map(Item::path).cloned());
                for (item, number) in event.body.items.iter().zip(0..) {
                    let dot = Dot {
                        device: *log,
                        seq,
                        item: number,
                    };
                    if matches!(item, Item::LockGrant(_)) || item.ended_lock().is_some() {
                        locks.push((dot, item.clone()));
                    }
                }
            }
        }
        (paths, locks)
    }

    /// Returns the removal of a device that has departed but still has authority.
    pub(in crate::engine) fn removal_after_departure(&self, device: DeviceId) -> Option<Removal> {
        let group = self.group.as_ref()?;
        (group.departure(&device).is_some() && group.has_authority(&device)).then(|| Removal {
            reason: LEFT_THE_GROUP.to_owned(),
            ..Removal::default()
        })
    }

    /// Deletes the logs, but not the group itself.
    pub(in crate::engine) fn forget_logs(&mut self) {
        self.expected_log = OwnLogSize::default();
        self.rebuild = None;
        self.logs.clear();
        self.forks = Forks::default();
        self.upgrades.forget_group();
    }
}
