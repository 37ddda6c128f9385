//! Passes received and own events, and their items, to every layer (docs/internals/ledger.md).

use ed25519_dalek::SigningKey;

use super::Parts;
use crate::engine::context::Context;
use crate::engine::folder::publish::decisions::Decisions;
use crate::engine::replica::accept::Refused;
use crate::engine::replica::append::Checked;
use crate::ids::{Dot, ShortId};
use crate::ledger::{EventKind, Item, LogState, SignedEvent, VerifiedEvent};

impl Parts {
    /// Checks all properties of an event and applies it (docs/internals/replication.md).
    pub(in crate::engine) fn accept(
        &mut self,
        event: &SignedEvent,
        cx: &mut Context<'_>,
    ) -> Result<(), Refused> {
        let checked = self.global.replica.check_event(event, cx.store())?;
        let (name, seq) = (checked.log.name, checked.log.size());
        let late = self.global.replica.is_late(&checked.log);
        if checked.log.author == self.global.replica.me {
            self.log_checked(false, cx);
        }
        self.apply(checked, cx);
        if late {
            self.judge_again(&[(name, seq, seq + 1)], cx);
        }
        Ok(())
    }

    /// Applies a checked event to its log, the group and the paths.
    fn apply(&mut self, checked: Checked, cx: &mut Context<'_>) -> VerifiedEvent {
        let (event, log) = self.global.replica.append(checked, cx);
        self.peers.heads_moved();
        self.interpret(&event, &log, cx);
        event
    }

    /// Creates and applies an event of this device's log, and sends it to the members once it is durable.
    pub(super) fn publish(&mut self, kind: EventKind, items: Vec<Item>, cx: &mut Context<'_>) {
        self.publish_annotated(kind, items, Vec::new(), cx);
    }

    /// Publishes work items, at most `per_event` in each event.
    pub(super) fn publish_chunks(&mut self, items: &[Item], per_event: usize, cx: &mut Context<'_>) {
        for some in items.chunks(per_event) {
            self.publish(EventKind::Work, some.to_vec(), cx);
        }
    }

    /// Like [`Self::publish`], with encoded annotations after the items.
    pub(in crate::engine) fn publish_annotated(
        &mut self,
        kind: EventKind,
        items: Vec<Item>,
        annotations: Vec<Vec<u8>>,
        cx: &mut Context<'_>,
    ) {
        let key = self.global.replica.key.clone();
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
        if let Some(checked) = self
            .global
            .replica
            .create_event(key, kind, items, annotations, cx)
        {
            let event = self.apply(checked, cx);
            self.peers.spread(&event, &self.global, cx);
        }
    }

    /// Routes each item of a work event to the paths or the locks; the author's log already ends with the event.
    pub(super) fn apply_work(&mut self, event: &VerifiedEvent, log: &LogState, cx: &mut Context<'_>) {
        let Some(mut applied) = self.folder.begin_event(event, log, &self.global, cx) else {
            return;
        };
        for (i, item) in (0..).zip(&event.body.items) {
            let dot = Dot {
                device: log.name,
                seq: event.header.seq,
                item: i,
            };
            match (item, item.path()) {
                (Item::Reviewed { .. }, _) => {}
                (_, Some(path)) => self.folder.apply_path_item(
                    event,
                    (dot, log),
                    (path, item),
                    &mut applied,
                    &mut self.global,
                    cx,
                ),
                (_, None) => applied
                    .touched
                    .extend(self.apply_lock_item(event, dot, item, log, cx)),
            }
        }
        self.folder.end_event(event, log, applied, &self.global, cx);
    }

    /// Applies the effects of an event on the group; `log` is its author's log with it as the last event.
    pub(super) fn apply_to_group(&mut self, event: &VerifiedEvent, log: &LogState, cx: &mut Context<'_>) {
        let me = self.global.replica.me;
        let writable = |parts: &Self| {
            let group = parts.global.replica.group.as_ref()?;
            group.role(&me).map(|_| group.writable(&me))
        };
        let was_writable = writable(self);
        let Some(change) = self.global.replica.change_group(event, log, cx) else {
            return;
        };
        self.peers.heads_moved();
        self.joining
            .membership_changed(&change, &mut self.global, &self.folder, cx);
        if self
            .joining
            .has_just_been_removed(&self.global, &mut self.folder, cx)
        {
            self.holding.become_removed(&self.global, &mut self.folder, cx);
            self.folder
                .join
                .finish(&self.folder.state, &self.folder.unpublished, cx);
        }
        self.joining.forget_revoked_recovery(&self.global.replica, cx);
        if change.denied {
            self.global.replica.report_denied(event.header.author, None, cx);
        }
        if change.current.contains(&self.global.replica.me) {
            self.folder.own_role_changed(cx);
            if was_writable
                .zip(writable(self))
                .is_some_and(|(old, new)| new.exceeds(&old))
            {
                self.folder.ignoring.withhold_existing(cx);
            }
        }
        let judged = self.global.replica.ranges_to_judge(&change, event, log);
        self.judge_again(&judged, cx);
        self.judge_locks_at_cuts(&change.cuts, cx);
        self.folder.rules_changed(&change.ruled, &self.global, cx);
        if event.header.kind == EventKind::Admin {
            Decisions::new(&mut self.folder, &self.global).review(cx);
        }
    }

    /// Rebuilds the states of all paths that the events in these ranges of logs refer to.
    pub(super) fn judge_again(&mut self, stretches: &[(ShortId, u64, u64)], cx: &mut Context<'_>) {
        let (mut paths, locks) = self.global.replica.subjects_of(stretches, cx.store());
        for (dot, item) in locks {
            self.judge_lock_item(dot, &item, &mut paths, cx);
        }
        self.joining
            .judge_paths(paths, &mut self.global, &mut self.folder, cx);
    }
}
