//! Checks received events, appends them to their logs, and signs this device's own (docs/internals/ledger.md).

use ed25519_dalek::SigningKey;

use super::Replica;
use crate::engine::context::{Context, Store};
use crate::ids::{DeviceId, EventId, ShortId};
use crate::ledger::{Body, EventKind, Header, Item, LogState, Seen, SignedEvent};
use crate::time::Hlc;

/// A log and a number of its events.
pub(in crate::engine) type LogSize = (ShortId, u64);

/// Why an event was not accepted.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(in crate::engine) enum Refused {
    /// The event is already known, or is ignored: it is beyond the limit of its log, or starts a branch that is not accepted.
    Known,
    /// An earlier event is missing.
    Gap,
    /// No Grant for its author is known. The Grant may be in a part of a removed device's log that no longer counts; then it
    /// never arrives.
    Stranger,
    /// It depends on a branch of the given device's log that is missing here.
    Fork(ShortId),
    /// The event violates the protocol.
    Bad(&'static str),
}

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
    pub(in crate::engine) fn find_log(
        &self,
        header: &Header,
        event: &SignedEvent,
        store: Store<'_>,
    ) -> Result<LogState, Refused> {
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
    pub(in crate::engine) fn check_past(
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

    pub(in crate::engine) fn log_of(&self, device: DeviceId) -> LogState {
        let known = self.logs.get(&device.short()).cloned();
        known.unwrap_or_else(|| LogState::empty(device))
    }

    pub(in crate::engine) fn sign_event(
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

    pub(in crate::engine) fn is_member(&self, device: &DeviceId) -> bool {
        let known = self.group.as_ref().is_some_and(|group| group.is_member(device));
        known || self.presented.contains(device)
    }

    /// Like [`Self::is_member`], but includes devices that left and were not revoked, whose logs older releases still accept.
    pub(in crate::engine) fn has_authority(&self, device: &DeviceId) -> bool {
        let known = self
            .group
            .as_ref()
            .is_some_and(|group| group.has_authority(device));
        known || self.presented.contains(device)
    }

    /// Returns the maximum number of events accepted from a log.
    pub(in crate::engine) fn log_limit(&self, log: ShortId) -> u64 {
        self.group.as_ref().map_or(u64::MAX, |group| group.log_limit(log))
    }
}
