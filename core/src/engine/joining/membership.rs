//! Applies events to the group: its membership, and which events are authorized.

use super::GROUP;
use crate::access::LogPoint;
use crate::engine::group::{Change, Group, heads_in};
use crate::engine::{Context, Notification, Parts, Phase, Replica, Store};
use crate::ids::{DeviceId, ShortId};
use crate::ledger::{EventKind, Header, LogHead, LogState, VerifiedEvent};

impl Replica {
    /// Returns the position of a head in a device's log, if the author of `log` had received it.
    pub(in crate::engine) fn find_head(
        &self,
        device: &DeviceId,
        head: &LogHead,
        log: &LogState,
        store: Store<'_>,
    ) -> Option<LogPoint> {
        let last = head.size.checked_sub(1)?;
        let is_it = |other: &&LogState| {
            if !log.has_seen(self.holder(other.name, last), last) {
                return false;
            }
            let next = || {
                let next = self.event_at(other.name, head.size, store)?;
                Some(Header::from_bytes(&next.event.header).ok()?.prev_root)
            };
            let root = if other.size() == head.size {
                Some(other.peaks.root())
            } else {
                next()
            };
            root == Some(head.root)
        };
        let Some(found) = self.logs_of(device.short()).find(is_it) else {
            return self.head_not_taken(device, head, log);
        };
        Some(LogPoint {
            log: self.holder(found.name, last),
            size: head.size,
        })
    }

    /// Returns the position of a head beyond the accepted part of a removed device's log. A device that received another
    /// Revoke first cannot look it up. If the head were ignored, the same Revoke would retain less here than on other
    /// devices.
    fn head_not_taken(&self, device: &DeviceId, head: &LogHead, log: &LogState) -> Option<LogPoint> {
        let short = device.short();
        let last = head.size.checked_sub(1)?;
        // The limit may have changed with the previous event: then events that were refused until now must still be fetched.
        let taken = self.logs_of(short).any(|of| of.size() >= head.size);
        (!taken && log.has_seen(short, last)).then_some(LogPoint {
            log: short,
            size: head.size,
        })
    }

    fn keep_group(&self, cx: &mut Context<'_>) {
        let bytes = self.group.as_ref().map(Group::to_bytes);
        cx.pending.set_setting(GROUP, bytes);
    }
}

impl Parts {
    /// Applies the effects of an event on the group; `log` is its author's log with it as the last event.
    pub(in crate::engine) fn apply_to_group(
        &mut self,
        event: &VerifiedEvent,
        log: &LogState,
        cx: &mut Context<'_>,
    ) {
        if event.header.kind == EventKind::Genesis && self.merge.replica.group.is_none() {
            self.merge.replica.group = Some(Group::new(event.id.as_group()));
        }
        let named = event.body.items.iter().flat_map(heads_in);
        let found = named.filter_map(|(device, head)| {
            let point = self.merge.replica.find_head(&device, &head, log, cx.store())?;
            Some((device, head, point))
        });
        let found: Vec<_> = found.collect();
        let find = |device: &DeviceId, head: &LogHead| {
            let mut same = found.iter().filter(|(of, at, _)| (of, at) == (device, head));
            same.next().map(|(.., point)| *point)
        };
        let group = self.merge.replica.group.as_mut();
        let Some(change) = group.and_then(|group| group.apply(event, log, find)) else {
            return;
        };
        self.merge.replica.keep_group(cx);
        self.peers.heads_moved();
        let regains = change.current.contains(&self.merge.replica.me);
        self.membership_changed(&change, cx);
        if change.denied && event.header.author != self.merge.replica.me {
            cx.notify(Notification::Denied {
                device: event.header.author,
                path: None,
            });
        }
        if regains {
            self.folder.own_role_changed(cx);
        }
        // The event itself was not applied yet.
        let own = |(of, from, to): &(ShortId, u64, u64)| {
            let seq = event.header.seq;
            *of == log.name && *from == seq && *to > seq
        };
        let judged = change.judged.iter().filter(|stretch| !own(stretch)).copied();
        let mut judged: Vec<_> = judged.collect();
        if change.other_voters || change.other_rules {
            let size = |of: &LogState| of.size() - u64::from(of.name == log.name);
            judged = self
                .merge
                .replica
                .logs
                .values()
                .map(|of| (of.name, 0, size(of)))
                .collect();
        }
        self.judge_again(&judged, cx);
        self.judge_locks_at_cuts(&change.cuts, cx);
        self.folder.rules_changed(&change.ruled, &self.merge, cx);
    }

    /// Reports added and removed members to the user and the network service.
    fn membership_changed(&mut self, change: &Change, cx: &mut Context<'_>) {
        let Some(group) = &self.merge.replica.group else {
            return;
        };
        let mut notifications = Vec::new();
        for device in &change.added {
            let name = group.name_of(device).to_owned();
            if let Some(role) = group.role(device)
                && group.members().any(|(member, ..)| member == device)
            {
                notifications.push(Notification::MemberAdded {
                    device: *device,
                    name,
                    role,
                });
            }
        }
        for device in &change.removed {
            notifications.push(Notification::MemberRemoved {
                device: *device,
                name: group.name_of(device).to_owned(),
            });
        }
        notifications
            .into_iter()
            .for_each(|notification| cx.notify(notification));
        let unknown = |device: &DeviceId| {
            *device != self.merge.replica.me && !self.merge.replica.presented.contains(device)
        };
        let moved = change.added.iter().any(unknown) || !change.removed.is_empty();
        for device in change.added.iter().chain(&change.removed) {
            self.merge.replica.presented.remove(device);
        }
        // A removal may invalidate grants with which other devices proved their membership; those devices can present their
        // grants again. But a device that is catching up knows the group only from such proofs, and must not discard them.
        if !change.removed.is_empty() && self.folder.phase != Phase::CatchingUp {
            self.merge.replica.presented.clear();
        }
        if moved {
            self.enter_group(cx);
        }
        self.own_membership_changed(cx);
    }
}
