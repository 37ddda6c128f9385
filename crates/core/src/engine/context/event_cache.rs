//! A cache of decoded events.
//!
//! One event names up to 4,096 files, and decoding it hashes every item. Without this cache, a question about each of those files
//! would take quadratic time. Stored events are immutable, so an entry never becomes stale.

use std::cell::RefCell;
use std::collections::VecDeque;
use std::sync::Arc;

use crate::ids::ShortId;
use crate::ledger::{MAX_ITEMS, VerifiedEvent};

/// The maximum number of cached events.
const MAX_EVENTS: usize = 32;
/// The maximum number of items in them: a few megabytes.
const MAX_CACHED_ITEMS: usize = 2 * MAX_ITEMS;

/// Events with their logs, most recently used first.
#[derive(Debug, Default)]
pub(super) struct EventCache(RefCell<VecDeque<(ShortId, Arc<VerifiedEvent>)>>);

impl EventCache {
    /// Returns an event, and calls `decode` unless it is cached. A missing event is not cached, since it may arrive.
    pub(super) fn get(
        &self,
        log: ShortId,
        seq: u64,
        decode: impl FnOnce() -> Option<VerifiedEvent>,
    ) -> Option<Arc<VerifiedEvent>> {
        let mut events = self.0.borrow_mut();
        let at = events
            .iter()
            .position(|(of, event)| (*of, event.header.seq) == (log, seq));
        let event = match at.and_then(|at| events.remove(at)) {
            Some((_, event)) => event,
            None => Arc::new(decode()?),
        };
        events.push_front((log, Arc::clone(&event)));
        events.truncate(MAX_EVENTS);
        let mut items = 0;
        events.retain(|(_, event)| {
            items += event.body.items.len();
            items <= MAX_CACHED_ITEMS
        });
        Some(event)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ids::{DeviceId, EventId};
    use crate::ledger::{Body, EventKind, Header, Item, SignedEvent};
    use crate::time::Hlc;

    const LOG: ShortId = ShortId::new([1; 8]);

    fn event(seq: u64, items: usize) -> VerifiedEvent {
        VerifiedEvent {
            id: EventId::new([0; 32]),
            header: Header {
                author: DeviceId::new([1; 32]),
                seq,
                prev_root: [0; 32],
                hlc: Hlc::from_bits(0),
                wall_ms: 0,
                seen: Vec::new(),
                kind: EventKind::Work,
                n_items: 0,
                body_len: 0,
                body_root: [0; 32],
            },
            body: Body {
                seed: [0; 16],
                items: vec![Item::Unknown { tag: 0 }; items],
            },
            signed: SignedEvent {
                header: [].into(),
                signature: [0; 64],
                body: [].into(),
            },
        }
    }

    #[test]
    fn the_least_recently_used_event_is_evicted_at_either_limit() {
        for (items, room) in [(MAX_ITEMS, 2), (1, MAX_EVENTS as u64)] {
            let cache = EventCache::default();
            let is_cached = |seq| cache.get(LOG, seq, || None).is_some();
            for seq in 0..=room {
                assert!(!is_cached(seq));
                cache.get(LOG, seq, || Some(event(seq, items)));
                assert!(is_cached(0));
            }
            assert!(!is_cached(1) && (2..=room).all(is_cached));
            // A fork has the same author and numbers.
            assert!(cache.get(ShortId::new([2; 8]), 0, || None).is_none());
        }
    }
}
