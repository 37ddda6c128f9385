//! Checks, applies and creates events (docs/internals/ledger.md).

use ed25519_dalek::SigningKey;

use super::{MAX_PUSHES, QUIET, Refused};
use crate::engine::Peers;
use crate::engine::replication::Asked;
use crate::engine::{
    Context, GossipMessage, MAX_PUSH_BYTES, Merge, Output, Parts, Replica, Request, Store, StoredEvent,
};
use crate::ids::{DeviceId, EventId, ShortId};
use crate::ledger::{Body, EventKind, Header, Item, LogState, Seen, SignedEvent, VerifiedEvent};
use crate::time::Hlc;

/// A log and a number of its events.
type LogSize = (ShortId, u64);

impl Replica {
    /// Returns whether applied events have already seen the next event of a log. They arrived while its author was considered
    /// removed, and were applied without the versions of the author's that they replaced.
    pub(in crate::engine) fn is_late(&self, log: &LogState) -> bool {
        let (device, seq) = (log.author.short(), log.size());
        let has_seen = |other: &LogState| other.has_seen(log.name, seq) || other.has_seen(device, seq);
        let mut others = self.logs.values().filter(|other| other.author != log.author);
        others.any(has_seen)
    }

    /// Returns the log that an event continues, or a new one if the event starts a branch.
    fn find_log(&self, header: &Header, event: &SignedEvent, store: Store<'_>) -> Result<LogState, Refused> {
        let device = header.author.short();
        let id = event.id();
        if self.find_end(device, header.seq + 1, &id.id16(), store).is_some() {
            return Err(Refused::Known);
        }
        let logs = self.forks.logs(device).filter_map(|log| self.logs.get(&log));
        let continues = |log: &&LogState| log.size() == header.seq && log.peaks.root() == header.prev_root;
        let mut logs = logs.peekable();
        if logs.peek().is_none() {
            let first = LogState::empty(header.author);
            return if header.seq == 0 {
                Ok(first)
            } else {
                Err(Refused::Gap)
            };
        }
        let longest = self.logs_of(device).map(LogState::size).max().unwrap_or(0);
        if let Some(log) = logs.find(continues) {
            return Ok(log.clone());
        }
        if header.seq > longest {
            return Err(Refused::Gap);
        }
        let has_authority = self
            .group
            .as_ref()
            .is_some_and(|group| group.has_authority(&header.author));
        if !has_authority {
            return Err(Refused::Known);
        }
        let Some(left) = self.find_fork(header, store) else {
            return Err(Refused::Fork(device));
        };
        let fork = self.branch_off(header.author, id, left, store);
        // The maximum number of branches is reached; a device with so many should be removed.
        fork.ok_or(Refused::Known)
    }

    /// Checks the events that an event has seen, and that its clock leaves room for later ones; `newest` is the clock of the
    /// event before it. Returns the seen log sizes under their local log names, first all of them, then only those whose
    /// events are present: for the log of a removed device whose events are not accepted, the branch cannot be determined.
    fn check_past(
        &self,
        header: &Header,
        mut newest: Hlc,
        store: Store<'_>,
    ) -> Result<(Vec<LogSize>, Vec<LogSize>), Refused> {
        let (mut past, mut known) = (Vec::with_capacity(header.seen.len()), Vec::new());
        for seen in &header.seen {
            // If all other events are present, the Grant of that unknown device is in a part of a log that no longer counts,
            // and devices that have not seen it never receive it.
            if self.is_unknown_device(seen.device) {
                past.push((seen.device, seen.next_seq));
                continue;
            }
            let (here, clock) = self.check_seen(seen, header.hlc, store)?;
            past.push(here);
            if let Some(clock) = clock {
                newest = newest.max(clock);
                known.push(here);
            }
        }
        let fits = if known.len() == past.len() {
            header.hlc.may_follow(newest)
        } else {
            header.hlc.may_follow_unknown(newest)
        };
        if fits {
            Ok((past, known))
        } else {
            Err(Refused::Bad("an event with a timestamp out of range"))
        }
    }

    /// Returns whether a log belongs to a device for which this device knows neither a Grant nor an event.
    fn is_unknown_device(&self, log: ShortId) -> bool {
        let group = self.group.as_ref();
        group.is_some_and(|group| !group.is_named(log)) && self.logs_of(log).next().is_none()
    }

    /// Checks one entry of `seen`: the event must be present and have a lower hybrid clock. Returns the entry with the local
    /// name of the log, and the event's clock; no clock if the event is not one that is accepted.
    fn check_seen(&self, seen: &Seen, hlc: Hlc, store: Store<'_>) -> Result<(LogSize, Option<Hlc>), Refused> {
        // Events beyond the limit cannot be requested, so they need not be present.
        if seen.next_seq > self.log_limit(seen.device) {
            return Ok(((seen.device, seen.next_seq), None));
        }
        let longest = self.logs_of(seen.device).map(LogState::size).max().unwrap_or(0);
        if longest < seen.next_seq {
            return Err(Refused::Gap);
        }
        let Some(log) = self.find_end(seen.device, seen.next_seq, &seen.id16, store) else {
            let author = self.logs.get(&seen.device).map(|log| log.author);
            // New branches of a removed device's log are not accepted.
            return match author.filter(|author| !self.has_authority(author)) {
                Some(_) => Ok(((seen.device, seen.next_seq), None)),
                None => Err(Refused::Fork(seen.device)),
            };
        };
        let clock = match self.logs.get(&log) {
            Some(state) if state.size() == seen.next_seq => state.hlc,
            _ => {
                let stored = self.event_at(log, seen.next_seq - 1, store).ok_or(Refused::Gap)?;
                Header::from_bytes(&stored.event.header)
                    .map_err(|_| Refused::Gap)?
                    .hlc
            }
        };
        if clock >= hlc {
            return Err(Refused::Bad("an event older than its dependencies"));
        }
        Ok(((log, seen.next_seq), Some(clock)))
    }

    pub(in crate::engine) fn own_log(&self) -> LogState {
        self.log_of(self.me)
    }

    fn log_of(&self, device: DeviceId) -> LogState {
        let known = self.logs.get(&device.short()).cloned();
        known.unwrap_or_else(|| LogState::empty(device))
    }

    fn sign_event(
        &self,
        key: &SigningKey,
        own: &LogState,
        kind: EventKind,
        items: Vec<Item>,
        annotations: Vec<Vec<u8>>,
        cx: &mut Context<'_>,
    ) -> (SignedEvent, EventId) {
        let author = own.author;
        let newest = self.logs.values().map(|log| log.hlc).max().unwrap_or_default();
        let unseen = self.logs.iter().filter(|(name, log)| {
            **name != own.name && own.seen.get(name).copied().unwrap_or(0) < log.size()
        });
        let mut seen: Vec<Seen> = unseen
            .map(|(_, log)| Seen {
                device: log.author.short(),
                next_seq: log.size(),
                id16: log.last_id.id16(),
            })
            .collect();
        seen.sort_unstable();
        let header = Header {
            author,
            seq: own.size(),
            prev_root: own.peaks.root(),
            hlc: newest.next(cx.now.wall_ms),
            wall_ms: cx.now.wall_ms,
            seen,
            kind,
            n_items: 0,
            body_len: 0,
            body_root: [0; 32],
        };
        let body = Body {
            seed: cx.random.bytes16(),
            items,
        };
        let group = self
            .group
            .as_ref()
            .map_or_else(|| crate::ids::GroupId::new([0; 32]), |group| group.id);
        SignedEvent::sign_annotated(key, &group, header, &body, annotations)
    }
}

impl Peers {
    fn broadcast(
        &mut self,
        event: &SignedEvent,
        header: &Header,
        id: EventId,
        merge: &Merge,
        cx: &mut Context<'_>,
    ) {
        let members: Vec<DeviceId> = self
            .map
            .iter()
            .filter(|(device, peer)| merge.replica.is_member(device) && peer.pushes < MAX_PUSHES)
            .map(|(device, _)| *device)
            .collect();
        if members.is_empty() {
            return;
        }
        if event.len() <= MAX_PUSH_BYTES {
            for device in &members {
                if let Some(peer) = self.map.get_mut(device) {
                    peer.pushes += 1;
                }
                self.ask(
                    *device,
                    Asked::Push,
                    Request::Push {
                        events: vec![event.clone()],
                    },
                    cx,
                );
            }
        }
        let message = GossipMessage::EventAnnounced {
            author: header.author,
            seq: header.seq,
            id,
            header: event.header.clone(),
            signature: event.signature,
        };
        cx.emit(Output::Gossip(message));
    }
}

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
    pub(in crate::engine) fn apply(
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
    pub(in crate::engine) fn publish(&mut self, kind: EventKind, items: Vec<Item>, cx: &mut Context<'_>) {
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
    pub(in crate::engine) fn publish_as(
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
}
