//! Checks received events, signs own ones, appends both to their logs, and serves them.

use ed25519_dalek::SigningKey;

use crate::engine::context::{Context, Store};
use crate::engine::io::{Head, MAX_PAGE_BYTES, Response, StoredEvent};
use crate::engine::replica::Replica;
use crate::engine::replica::accept::Refused;
use crate::ids::{DeviceId, ShortId};
use crate::ledger::{EventKind, Header, Item, LogState, SignedEvent, VerifiedEvent};

/// An event that continues its log.
pub(in crate::engine) struct Checked {
    pub(in crate::engine) event: VerifiedEvent,
    /// The log before the event.
    pub(in crate::engine) log: LogState,
    pub(in crate::engine) seen: Vec<(ShortId, u64)>,
}

impl Replica {
    /// Checks all properties of a received event (docs/internals/replication.md).
    pub(in crate::engine) fn check_event(
        &mut self,
        event: &SignedEvent,
        store: Store<'_>,
    ) -> Result<Checked, Refused> {
        let Some(group) = &self.group else {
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
        let log = self.find_log(&header, event, store)?;
        let (seen, known) = self.check_past(&header, log.hlc, store)?;
        if log.check_next(&header, &known).is_err() {
            return Err(Refused::Bad("an event that does not continue its log"));
        }
        let verified = event
            .verify(&group.id)
            .map_err(|_| Refused::Bad("an event that failed verification"))?;
        if log.size() == log.left.map_or(u64::MAX, |left| left.size) {
            self.add_fork(&log);
        }
        let seen = self.with_shared(seen);
        Ok(Checked {
            event: verified,
            log,
            seen,
        })
    }

    /// Signs the next event in the log of a key.
    pub(in crate::engine) fn create_event(
        &self,
        key: &SigningKey,
        kind: EventKind,
        items: Vec<Item>,
        annotations: Vec<Vec<u8>>,
        cx: &mut Context<'_>,
    ) -> Option<Checked> {
        let log = self.log_of(DeviceId::new(key.verifying_key().to_bytes()));
        let items = items
            .into_iter()
            .map(|item| self.to_wire(item, cx.store()))
            .collect();
        let (signed, id) = self.sign_event(key, &log, kind, items, annotations, cx);
        let Ok(verified) = signed.read_new(id) else {
            debug_assert!(false, "an event of our own making is well-formed");
            return None;
        };
        let seen = self.local_seen(&verified.header, cx.store());
        Some(Checked {
            event: verified,
            log,
            seen,
        })
    }

    /// Appends and stores an event; returns it with the log that ends with it.
    pub(in crate::engine) fn append(
        &mut self,
        checked: Checked,
        cx: &mut Context<'_>,
    ) -> (VerifiedEvent, LogState) {
        let Checked { event, mut log, seen } = checked;
        let author = event.header.author;
        log.push(event.id, &event.header, &seen);

        cx.pending.add_event(StoredEvent {
            author,
            log: log.name,
            seq: event.header.seq,
            id: event.id,
            kind: event.header.kind.code(),
            event: event.signed.clone(),
        });
        cx.pending.set_log(log.clone());
        self.logs.insert(log.name, log.clone());
        (event, log)
    }

    /// Returns the answer to a pull.
    pub(in crate::engine) fn page_beyond(&self, have: &[Head], max_bytes: u32, cx: &Context<'_>) -> Response {
        let (have, forked) = self.held_by(have, cx.store());
        let max = usize::try_from(max_bytes)
            .unwrap_or(usize::MAX)
            .min(MAX_PAGE_BYTES);
        let (events, more) = cx.view.events_beyond(&have, max);
        let events = events.into_iter().map(|stored| stored.event).collect();
        Response::Events { events, more, forked }
    }
}
