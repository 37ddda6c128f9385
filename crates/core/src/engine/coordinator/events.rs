//! Accepts and publishes events, and applies their items to every layer (docs/internals/ledger.md).
//!
//! A Revoke or a Cancel can withdraw authority from events that were already applied, and restore it to others. The states of the
//! paths in these events are rebuilt from all items that ever referred to them.

use std::collections::BTreeSet;

use ed25519_dalek::SigningKey;

use super::Parts;
use super::exchange::QUIET;
use crate::engine::context::Context;
use crate::engine::folder::Phase;
use crate::engine::io::{Notification, StoredEvent};
use crate::engine::replica::accept::Refused;
use crate::engine::replica::group::role_changes::heads_in;
use crate::engine::replica::group::{Change, Group};
use crate::engine::replica::members::notify_member_changes;
use crate::ids::{DeviceId, Dot, ShortId};
use crate::ledger::{EventKind, Header, Item, LogHead, LogState, SignedEvent, VerifiedEvent};
use crate::rel_path::RelPath;

impl Parts {
    /// Checks all properties of an event and applies it (docs/internals/replication.md).
    pub(in crate::engine) fn accept(
        &mut self,
        event: &SignedEvent,
        cx: &mut Context<'_>,
    ) -> Result<(), Refused> {
        let Some(group) = &self.merge.replica.group else {
            return Err(Refused::Gap);
        };
        let header = Header::from_bytes(&event.header).map_err(|_| Refused::Bad("a malformed header"))?;
        let founding = header.kind == EventKind::Genesis && event.id().as_group() == group.id;
        // A genesis event is signed without a group id, so any device could present it as its author's first event in any
        // group.
        if !founding && header.kind == EventKind::Genesis {
            return Err(Refused::Bad("the first event of another group"));
        }
        if !founding && !group.was_granted(&header.author) {
            return Err(Refused::Stranger);
        }
        if !founding && header.seq >= group.log_limit(header.author.short()) {
            return Err(Refused::Known);
        }
        let log = self.merge.replica.find_log(&header, event, cx.store())?;
        let (seen, known) = self.merge.replica.check_past(&header, log.hlc, cx.store())?;
        if log.check_next(&header, &known).is_err() {
            return Err(Refused::Bad("an event that does not continue its log"));
        }
        let verified = event
            .verify(&group.id)
            .map_err(|_| Refused::Bad("an event that failed verification"))?;
        if log.size() == log.left.map_or(u64::MAX, |left| left.size) {
            self.merge.replica.add_fork(&log);
        }
        let seen = self.merge.replica.with_shared(seen);
        let (name, seq) = (log.name, log.size());
        let late = self.merge.replica.is_late(&log);
        self.apply(&verified, log, &seen, cx);
        if late {
            self.judge_again(&[(name, seq, seq + 1)], cx);
        }
        Ok(())
    }

    /// Applies a checked event to its log, the group and the paths.
    fn apply(
        &mut self,
        event: &VerifiedEvent,
        mut log: LogState,
        seen: &[(ShortId, u64)],
        cx: &mut Context<'_>,
    ) {
        let author = event.header.author;
        log.push(event.id, &event.header, seen);
        self.peers.heads_moved();
        cx.pending.add_event(StoredEvent {
            author,
            log: log.name,
            seq: event.header.seq,
            id: event.id,
            kind: event.header.kind.code(),
            event: event.signed.clone(),
        });
        cx.pending.set_log(log.clone());
        self.merge.replica.logs.insert(log.name, log.clone());
        self.interpret(event, &log, cx);
    }

    /// Creates and applies an event of this device's log, and sends it to the members once it is durable.
    pub(super) fn publish(&mut self, kind: EventKind, items: Vec<Item>, cx: &mut Context<'_>) {
        self.publish_annotated(kind, items, Vec::new(), cx);
    }

    /// Like [`Self::publish`], with encoded annotations after the items.
    pub(in crate::engine) fn publish_annotated(
        &mut self,
        kind: EventKind,
        items: Vec<Item>,
        annotations: Vec<Vec<u8>>,
        cx: &mut Context<'_>,
    ) {
        let key = self.merge.replica.key.clone();
        self.publish_as(&key, kind, items, annotations, cx);
    }

    /// Creates an event in the log of this key, as [`Self::publish`] does for this device's.
    pub(super) fn publish_as(
        &mut self,
        key: &SigningKey,
        kind: EventKind,
        items: Vec<Item>,
        annotations: Vec<Vec<u8>>,
        cx: &mut Context<'_>,
    ) {
        let log = self
            .merge
            .replica
            .log_of(DeviceId::new(key.verifying_key().to_bytes()));
        let items = items
            .into_iter()
            .map(|item| self.merge.replica.to_wire(item, cx.store()))
            .collect();
        let (signed, id) = self
            .merge
            .replica
            .sign_event(key, &log, kind, items, annotations, cx);
        let Ok(verified) = signed.read_new(id) else {
            debug_assert!(false, "an event of our own making is well-formed");
            return;
        };
        let seen = self.merge.replica.local_seen(&verified.header, cx.store());
        self.apply(&verified, log, &seen, cx);
        self.peers.quiet = Some(cx.now.boot.after(QUIET));
        self.peers
            .broadcast(&signed, &verified.header, id, &self.merge, cx);
    }

    /// Applies the items of a work event to the paths that its author may write; the author's log already ends with the event.
    /// Items for other paths are recorded as mentions, since the author's rights can change retroactively.
    pub(super) fn apply_work(&mut self, event: &VerifiedEvent, log: &LogState, cx: &mut Context<'_>) {
        let author = event.header.author;
        self.folder.note_edits(event, log, &self.merge.replica);
        let Some(group) = &self.merge.replica.group else {
            return;
        };
        let writable = group.writable_at(&author, log.name, event.header.seq);
        let mut written = BTreeSet::new();
        let mut touched: Vec<(RelPath, bool)> = Vec::new();
        let mut denied: Option<RelPath> = None;
        for (i, item) in (0..).zip(&event.body.items) {
            let dot = Dot {
                device: log.name,
                seq: event.header.seq,
                item: i,
            };
            if let Item::Reviewed { .. } = item {
                continue;
            }
            let Some(path) = item.path() else {
                touched.extend(self.apply_lock_item(event, dot, item, log, cx));
                continue;
            };
            let second = !matches!(item, Item::Discard { .. }) && !written.insert(path.clone());
            let named = self
                .merge
                .replica
                .localize(item, log, event.header.seq, cx.store());
            let Some(item) = named.filter(|_| !second) else {
                continue;
            };
            let may = writable.covers(path);
            if !may || matches!(&item, Item::Discard { .. }) {
                cx.pending.set_mention(path, dot, true);
            }
            if !may {
                denied.get_or_insert_with(|| path.clone());
            }
            if may {
                let mut state = cx.store().path_state_to_change(path);
                let was_live = state.is_live(path);
                self.merge.apply_item(event, (dot, log), &item, &mut state, cx);
                self.folder.note_edit(log, &item, path, &state, cx.store());
                cx.pending.set_path_state(path, Some(state));
                touched.push((path.clone(), was_live));
            }
        }
        if !self.merge.replica.was_applied_before(&event.header) {
            self.folder.follow_renames(event, log, &self.merge, cx);
        }
        self.folder.refresh_touched(touched, &self.merge, cx);
        self.folder.track_mass_changes(event, log.name, &self.merge, cx);
        self.folder.look_behind_moves(event, &self.merge, cx);
        if denied.is_some() && author != self.merge.replica.me {
            cx.notify(Notification::Denied {
                device: author,
                path: denied,
            });
        }
    }

    /// Applies the effects of an event on the group; `log` is its author's log with it as the last event.
    pub(super) fn apply_to_group(&mut self, event: &VerifiedEvent, log: &LogState, cx: &mut Context<'_>) {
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
        notify_member_changes(group, change, cx);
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
            self.joining.enter_group(&self.merge, cx);
        }
        self.own_membership_changed(cx);
    }

    /// Rebuilds the states of all paths that the events in these ranges of logs refer to.
    pub(super) fn judge_again(&mut self, stretches: &[(ShortId, u64, u64)], cx: &mut Context<'_>) {
        let mut paths = BTreeSet::new();
        for (log, from, to) in stretches {
            let size = self
                .merge
                .replica
                .logs
                .get(log)
                .map_or(0, crate::ledger::LogState::size);
            for seq in *from..size.min(*to) {
                let stored = cx.store().event(*log, seq);
                let Some(event) = stored.and_then(|stored| stored.event.read_stored().ok()) else {
                    continue;
                };
                paths.extend(event.body.items.iter().filter_map(Item::path).cloned());
                for (item, number) in event.body.items.iter().zip(0..) {
                    let place = Dot {
                        device: *log,
                        seq,
                        item: number,
                    };
                    self.judge_lock_item(place, item, &mut paths, cx);
                }
            }
        }
        let mut touched = Vec::new();
        for path in paths {
            let was_live = cx.store().is_live(&path);
            if self.merge.judge_path(&path, cx) {
                self.joining.doubt_own(&path, &self.merge, &mut self.folder, cx);
                touched.push((path, was_live));
            }
        }
        self.folder.refresh_touched(touched, &self.merge, cx);
    }
}
