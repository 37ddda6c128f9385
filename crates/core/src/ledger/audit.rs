//! Verifies a stored ledger again, from its bytes.
//!
//! The auditor gets every event in the order in which it arrived, and at the end the stored state of each log. It retains only
//! the end of each log and the set of admitted devices, so its memory does not grow with the ledger, except for events that
//! members had received and that are missing here. One damaged event leads to one finding, or a few about that event: where the
//! bytes are damaged, the log is continued with the stored column that is still valid.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use super::event::{EventError, EventKind, Header, Seen, SignedEvent, VerifiedEvent};
use super::item::Item;
use super::log::{Left, LogError, LogState};
use crate::ids::{DeviceId, EventId, GroupId, ShortId};
use crate::merkle::{self, Peaks};
use crate::time::Hlc;

/// The maximum number of missing events that are remembered until the end; further ones are reported immediately.
const MAX_MISSING: usize = 100_000;

/// The extent of the verification.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Depth {
    /// Only headers: ids, and the chain and length of each log.
    Fast,
    /// Everything: also signatures, bodies, received events and membership.
    Full,
}

/// An event as it is stored, before any verification.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Row {
    /// The column with the author's short id.
    pub short: Vec<u8>,
    /// The column with the author.
    pub author: Vec<u8>,
    /// The column with the position in the log.
    pub seq: u64,
    /// The column with the kind.
    pub kind: i64,
    /// The column with the id.
    pub id: Vec<u8>,
    /// The header's bytes.
    pub header: Arc<[u8]>,
    /// The signature's bytes; only used with [`Depth::Full`].
    pub signature: Vec<u8>,
    /// The body's bytes; only used with [`Depth::Full`].
    pub body: Arc<[u8]>,
}

/// A fault of an event or a log.
#[derive(Debug)]
pub struct Fault {
    /// The device whose log it is, according to the stored column.
    pub device: ShortId,
    /// The number of the event, according to the stored column; for a log, its size.
    pub seq: u64,
    /// The kind of fault.
    pub what: Wrong,
}

/// The kind of a [`Fault`].
#[derive(Debug, thiserror::Error)]
pub enum Wrong {
    /// The bytes are not a valid event of this group.
    #[error("the event failed verification")]
    Event(#[from] EventError),
    /// A column differs from the event.
    #[error("the stored {0} does not match the event")]
    Column(&'static str),
    /// The event does not continue its log.
    #[error("the event is inconsistent with its log")]
    Log(#[from] LogError),
    /// Events are missing.
    #[error("earlier events are missing ({0})")]
    Missing(u64),
    /// The position in the log is already occupied.
    #[error("another event has the same sequence number")]
    Twice,
    /// The author had received an event that is missing here, although it should be present.
    #[error("it depends on event {seq} of {device}, which is missing")]
    SeenMissing {
        /// The device whose event is missing.
        device: ShortId,
        /// The number of the missing event.
        seq: u64,
    },
    /// The author had received a different event than the one that is stored here.
    #[error("it depends on an event {seq} of {device} that differs from the stored one")]
    SeenOther {
        /// The device whose event differs.
        device: ShortId,
        /// The number of that event.
        seq: u64,
    },
    /// The event's clock is not later than that of an event that its author had received.
    #[error("its timestamp is not later than that of its dependency, event {seq} of {device}")]
    SeenLater {
        /// The device whose event is later.
        device: ShortId,
        /// The number of that event.
        seq: u64,
    },
    /// The ledger does not begin with the Genesis event of the group.
    #[error("the ledger does not begin with the event that creates the group")]
    NotFounded,
    /// There is a second Genesis event.
    #[error("the event creates a second group")]
    SecondGenesis,
    /// No earlier event granted a role to its author.
    #[error("its author had not been added to the group")]
    NotAdmitted,
    /// The stored end of the log does not match its events.
    #[error("the stored head of the log does not match its events")]
    LogEnd,
}

#[derive(Debug)]
pub struct Audit {
    group: GroupId,
    depth: Depth,
    logs: BTreeMap<ShortId, Followed>,
    /// The branches with their authors, and the initial state of each branch once its parent log was processed up to that point.
    forks: BTreeMap<ShortId, (DeviceId, Left)>,
    begun: BTreeMap<ShortId, LogState>,
    admitted: BTreeSet<DeviceId>,
    /// Events that members had received and that were missing here, with the first event that refers to them.
    missing: BTreeMap<MissingEvent, (ShortId, u64, Hlc)>,
    events: u64,
}

/// A device, the number of its events, and the start of the last one's id.
type MissingEvent = (ShortId, u64, [u8; 16]);

/// A log as far as it was processed.
#[derive(Debug)]
struct Followed {
    state: LogState,
    /// Whether its chain is broken, so that its tree cannot be used any more.
    broken: bool,
}

/// The data of a row after its columns were compared with its bytes.
struct Believed {
    short: ShortId,
    seq: u64,
    id: EventId,
    /// The header, if the row's bytes match the id.
    header: Option<Header>,
}

impl Audit {
    /// Starts the audit of a group's ledger.
    #[must_use]
    pub const fn new(group: GroupId, depth: Depth) -> Self {
        Self {
            group,
            depth,
            logs: BTreeMap::new(),
            forks: BTreeMap::new(),
            begun: BTreeMap::new(),
            admitted: BTreeSet::new(),
            missing: BTreeMap::new(),
            events: 0,
        }
    }

    /// Sets the logs that the store contains. A branch can be verified only if it is listed before its first event is processed,
    /// and before its parent log has passed the point of the fork.
    pub fn expect(&mut self, stored: &BTreeMap<ShortId, Option<LogState>>) {
        for (name, log) in stored {
            if let Some(log) = log
                && let Some(left) = log.left
            {
                self.forks.insert(*name, (log.author, left));
            }
        }
    }

    /// Returns the number of processed events.
    #[must_use]
    pub const fn events(&self) -> u64 {
        self.events
    }

    /// Returns the number of processed logs.
    #[must_use]
    pub fn logs(&self) -> usize {
        self.logs.len()
    }

    /// Processes the next event. `stored` returns the id and clock of an event that was processed before, computed from its
    /// bytes.
    pub fn event(
        &mut self,
        row: &Row,
        mut stored: impl FnMut(ShortId, u64) -> Option<(EventId, Hlc)>,
    ) -> Vec<Fault> {
        let mut wrong = Vec::new();
        let verified = self.verify(row, &mut wrong);
        let believed = self.believe(row, verified.is_some(), &mut wrong);
        if let Some(header) = &believed.header
            && self.depth == Depth::Full
        {
            for seen in &header.seen {
                match self.check_seen(seen, header.hlc, &mut stored) {
                    // Whether the event should be here is known only at the end.
                    Some(Wrong::SeenMissing { .. } | Wrong::SeenOther { .. })
                        if self.missing.len() < MAX_MISSING =>
                    {
                        let key = (seen.device, seen.next_seq, seen.id16);
                        let by = (short_of(row), row.seq, header.hlc);
                        self.missing.entry(key).or_insert(by);
                    }
                    found => wrong.extend(found),
                }
            }
        }
        if self.depth == Depth::Full {
            self.check_membership(verified.as_ref(), &believed, &mut wrong);
        }
        self.follow(&believed, &mut stored, &mut wrong);
        self.events += 1;
        let (device, seq) = (short_of(row), row.seq);
        let faults = wrong.into_iter().map(|what| Fault { device, seq, what });
        faults.collect()
    }

    /// Reports events that members had received and that were missing here at that time. `taken` returns how many events of a log
    /// are accepted: the log of a removed device is accepted only in part, and may have continued if the device was admitted
    /// again. `stored` is as for [`Self::event`].
    pub fn finish_seen(
        &self,
        taken: impl Fn(ShortId) -> u64,
        mut stored: impl FnMut(ShortId, u64) -> Option<(EventId, Hlc)>,
    ) -> Vec<Fault> {
        let mut faults = Vec::new();
        for ((author, next_seq, id16), (device, seq, hlc)) in &self.missing {
            let seen = Seen {
                device: *author,
                next_seq: *next_seq,
                id16: *id16,
            };
            let limit = self.logs_of(*author).map(&taken).max().unwrap_or(0);
            let excused = |what: &Wrong| match what {
                Wrong::SeenMissing { .. } => *next_seq > limit,
                // No further branch of this device is accepted either.
                Wrong::SeenOther { .. } => limit < u64::MAX,
                _ => false,
            };
            if let Some(what) = self
                .check_seen(&seen, *hlc, &mut stored)
                .filter(|what| !excused(what))
            {
                let (device, seq) = (*device, *seq);
                faults.push(Fault { device, seq, what });
            }
        }
        faults
    }

    /// Compares the stored states of the logs with their events; `None` is a state that cannot be read.
    #[must_use]
    pub fn finish(&self, stored: &BTreeMap<ShortId, Option<LogState>>) -> Vec<Fault> {
        let devices: BTreeSet<ShortId> = self.logs.keys().chain(stored.keys()).copied().collect();
        let mut faults = Vec::new();
        if self.events == 0 {
            let device = ShortId::new([0; ShortId::LEN]);
            let what = Wrong::NotFounded;
            faults.push(Fault { device, seq: 0, what });
        }
        for device in devices {
            let followed = self.logs.get(&device);
            let believed = stored.get(&device).and_then(Option::as_ref);
            let same = match (followed, believed) {
                (Some(followed), Some(state)) if followed.broken => followed.state.size() == state.size(),
                (Some(followed), Some(state)) => followed.state == *state,
                _ => false,
            };
            if !same {
                let seq = followed.map_or(0, |followed| followed.state.size());
                let what = Wrong::LogEnd;
                faults.push(Fault { device, seq, what });
            }
        }
        faults
    }

    fn verify(&self, row: &Row, wrong: &mut Vec<Wrong>) -> Option<VerifiedEvent> {
        if self.depth == Depth::Fast {
            return None;
        }
        let Ok(signature) = <[u8; 64]>::try_from(&row.signature[..]) else {
            wrong.push(EventError::Signature.into());
            return None;
        };
        let event = SignedEvent {
            header: Arc::clone(&row.header),
            signature,
            body: Arc::clone(&row.body),
        };
        event
            .verify(&self.group)
            .map_err(|error| wrong.push(error.into()))
            .ok()
    }

    fn check_seen(
        &self,
        seen: &Seen,
        hlc: Hlc,
        stored: &mut impl FnMut(ShortId, u64) -> Option<(EventId, Hlc)>,
    ) -> Option<Wrong> {
        let (device, seq) = (seen.device, seen.next_seq.saturating_sub(1));
        let forks = self.logs_of(device).filter(|name| {
            let log = self.logs.get(name);
            log.is_some_and(|log| log.state.size() >= seen.next_seq)
        });
        let mut nearest = Wrong::SeenMissing { device, seq };
        for name in forks.collect::<Vec<_>>() {
            match self.known_at(name, seen.next_seq, stored) {
                None => {}
                Some((id, _)) if id.id16() != seen.id16 => nearest = Wrong::SeenOther { device, seq },
                Some((_, clock)) if clock >= hlc => return Some(Wrong::SeenLater { device, seq }),
                Some(_) => return None,
            }
        }
        Some(nearest)
    }

    /// Returns the names of a device's logs.
    fn logs_of(&self, device: ShortId) -> impl Iterator<Item = ShortId> {
        let further = self.forks.iter();
        let further = further.filter(move |(_, (author, _))| author.short() == device);
        std::iter::once(device).chain(further.map(|(name, _)| *name))
    }

    /// Returns the id and clock of the last of the first `size` events of a log.
    fn known_at(
        &self,
        log: ShortId,
        size: u64,
        stored: &mut impl FnMut(ShortId, u64) -> Option<(EventId, Hlc)>,
    ) -> Option<(EventId, Hlc)> {
        let state = &self.logs.get(&log)?.state;
        if state.size() == size {
            return Some((state.last_id, state.hlc));
        }
        stored(self.holder(log, size), size - 1)
    }

    /// Returns how many events of each log an event's author had, with the names that the logs have in the store.
    fn local_seen(
        &self,
        header: &Header,
        stored: &mut impl FnMut(ShortId, u64) -> Option<(EventId, Hlc)>,
    ) -> Vec<(ShortId, u64)> {
        if self.forks.is_empty() {
            return header
                .seen
                .iter()
                .map(|seen| (seen.device, seen.next_seq))
                .collect();
        }
        let mut local = |seen: &Seen| {
            let is_it = |name: &ShortId| {
                let last = self.known_at(*name, seen.next_seq, stored);
                last.is_some_and(|(id, _)| id.id16() == seen.id16)
            };
            let log = self.logs_of(seen.device).find(is_it);
            (
                self.holder(log.unwrap_or(seen.device), seen.next_seq),
                seen.next_seq,
            )
        };
        header.seen.iter().map(&mut local).collect()
    }

    /// Adds the events that these logs share with their parent logs.
    fn with_shared(&self, mut seen: Vec<(ShortId, u64)>) -> Vec<(ShortId, u64)> {
        for at in 0..seen.len() {
            let (mut log, mut size) = seen[at];
            while let Some((_, left)) = self.forks.get(&log) {
                (log, size) = (left.log, left.size.min(size));
                seen.push((log, size));
            }
        }
        seen
    }

    /// Returns the log that contains the last of the first `size` events of a log itself, which may be a parent log.
    fn holder(&self, log: ShortId, size: u64) -> ShortId {
        let mut holder = log;
        while let Some((_, left)) = self.forks.get(&holder)
            && size <= left.size
        {
            holder = left.log;
        }
        holder
    }

    /// Returns the name of the log that contains an event: the stored column, if it is the name of a branch of its author.
    fn name_of(&self, row: &Row, author: DeviceId) -> ShortId {
        let column = short_of(row);
        let fork = self.forks.get(&column);
        if fork.is_some_and(|(device, left)| *device == author && row.seq >= left.size) {
            column
        } else {
            author.short()
        }
    }

    /// Compares the columns with the bytes. The header is trusted if it was verified or matches the id.
    fn believe(&self, row: &Row, verified: bool, wrong: &mut Vec<Wrong>) -> Believed {
        let computed = EventId::new(merkle::leaf_hash(&row.header));
        let named = row.id == computed.as_bytes();
        if !named {
            wrong.push(Wrong::Column("id"));
        }
        let columns = || Believed {
            short: short_of(row),
            seq: row.seq,
            id: EventId::from_slice(&row.id).unwrap_or(computed),
            header: None,
        };
        let header = match Header::from_bytes(&row.header) {
            Ok(header) => header,
            Err(error) => {
                if wrong.iter().all(|w| !matches!(w, Wrong::Event(_))) {
                    wrong.push(error.into());
                }
                return columns();
            }
        };
        if !verified && !named {
            return columns();
        }
        let name = self.name_of(row, header.author);
        let checks = [
            ("author's short id", row.short == name.as_bytes()),
            ("author", row.author == header.author.as_bytes()),
            ("sequence number", row.seq == header.seq),
            ("kind", row.kind == i64::from(header.kind.code())),
        ];
        let differing = checks.into_iter().filter(|(_, same)| !same);
        wrong.extend(differing.map(|(column, _)| Wrong::Column(column)));
        Believed {
            short: name,
            seq: header.seq,
            id: computed,
            header: Some(header),
        }
    }

    /// Checks that the ledger starts with the group's Genesis event, and that the author had been granted a role.
    fn check_membership(
        &mut self,
        verified: Option<&VerifiedEvent>,
        believed: &Believed,
        wrong: &mut Vec<Wrong>,
    ) {
        let founds = believed.id.as_group() == self.group;
        if self.events == 0 && !founds {
            wrong.push(Wrong::NotFounded);
        }
        let Some(header) = &believed.header else { return };
        if header.kind == EventKind::Genesis {
            if !founds {
                wrong.push(Wrong::SecondGenesis);
                return;
            }
            self.admitted.insert(header.author);
        }
        if !self.admitted.contains(&header.author) {
            wrong.push(Wrong::NotAdmitted);
        }
        if !matches!(header.kind, EventKind::Genesis | EventKind::Admin) {
            return;
        }
        for item in verified.iter().flat_map(|event| &event.body.items) {
            match item {
                Item::Grant(grant) => drop(self.admitted.insert(grant.device)),
                Item::Genesis(genesis) => drop(self.admitted.insert(DeviceId::new(genesis.recovery))),
                _ => {}
            }
        }
    }

    /// Adds the event to its log.
    fn follow(
        &mut self,
        believed: &Believed,
        stored: &mut impl FnMut(ShortId, u64) -> Option<(EventId, Hlc)>,
        wrong: &mut Vec<Wrong>,
    ) {
        let author = believed.header.as_ref().map(|header| header.author);
        let seen = believed
            .header
            .as_ref()
            .map(|header| self.local_seen(header, stored));
        // The log of a removed device is not complete here.
        let entries = believed.header.iter().flat_map(|header| &header.seen);
        let is_here = |((log, size), entry): &(&(ShortId, u64), &Seen)| {
            if self.forks.is_empty() {
                return self.logs.get(log).is_some_and(|log| log.state.size() >= *size);
            }
            let last = self.known_at(*log, *size, stored);
            last.is_some_and(|(id, _)| id.id16() == entry.id16)
        };
        let known = seen.iter().flatten().zip(entries).filter(is_here);
        let known: Vec<(ShortId, u64)> = known.map(|(here, _)| *here).collect();
        let shared = self.with_shared(seen.unwrap_or_default());
        let begun = self.begun.remove(&believed.short);
        let is_branch = self.forks.contains_key(&believed.short);
        let log = self.logs.entry(believed.short).or_insert_with(|| Followed {
            broken: author.is_none() || (is_branch && begun.is_none()),
            state: begun
                .unwrap_or_else(|| LogState::empty(author.unwrap_or(DeviceId::new([0; DeviceId::LEN])))),
        });
        for (name, (_, left)) in &self.forks {
            if left.log == believed.short && left.size == believed.seq && !log.broken {
                let begun = log.state.begin_branch(*name, *left);
                self.begun.insert(*name, begun);
            }
        }
        let size = log.state.size();
        if believed.seq < size {
            wrong.push(Wrong::Twice);
            return;
        }
        if believed.seq > size {
            wrong.push(Wrong::Missing(believed.seq - size));
            log.state.peaks = Peaks::unknown(believed.seq);
            log.broken = true;
        }
        if let (Some(header), false) = (&believed.header, log.broken)
            && let Err(error) = log.state.check_next(header, &known)
        {
            log.broken = error == LogError::PrevRoot;
            wrong.push(error.into());
        }
        log.state.peaks.push(*believed.id.as_bytes());
        log.state.last_id = believed.id;
        if let Some(header) = &believed.header {
            log.state.hlc = header.hlc;
            log.state.note_seen(&shared);
        } else {
            log.broken = true;
        }
    }
}

fn short_of(row: &Row) -> ShortId {
    ShortId::from_slice(&row.short).unwrap_or(ShortId::new([0; ShortId::LEN]))
}

#[cfg(test)]
mod tests;
