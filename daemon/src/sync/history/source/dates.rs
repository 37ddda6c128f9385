//! Keeps the dates of the ledger's events, which are read on first use and then as they arrive.

use std::sync::{Arc, MutexGuard, PoisonError};
use std::time::SystemTime;

use p2p_sync_core::engine::rewind::{Moment, Timeline};
use p2p_sync_core::ids::EventId;
use p2p_sync_folder::clock;

use super::Source;
use crate::sync::api::ControlError;
use crate::sync::history::lookup::millis;
use p2p_sync_daemon_store::StoreView;

#[derive(Debug, Default)]
pub(crate) struct Dates {
    pub(crate) timeline: Timeline,
    /// The arrival number and id of the last event in `timeline`.
    last: Option<(u64, EventId)>,
}

impl Source {
    /// Returns the moment just before a time.
    pub(crate) async fn moment(self: &Arc<Self>, time: SystemTime) -> Result<Moment, ControlError> {
        let this = Arc::clone(self);
        self.query(move |view| this.dates(view).timeline.before(millis(time)))
            .await
    }

    /// Returns the dates of all events in a view.
    pub(crate) fn dates(&self, view: &StoreView) -> MutexGuard<'_, Dates> {
        let mut dates = self.dates.lock().unwrap_or_else(PoisonError::into_inner);
        // Leaving a group replaces the ledger.
        if dates
            .last
            .is_some_and(|(arrival, id)| view.id_at(arrival) != Some(id))
        {
            *dates = Dates::default();
        }
        let now_ms = clock::now().wall_ms;
        loop {
            let page = view.headers_after(dates.last.map_or(0, |(arrival, _)| arrival));
            if page.is_empty() {
                return dates;
            }
            for (arrival, id, log, header) in page {
                dates.timeline.add(log, &header, now_ms, view);
                dates.last = Some((arrival, id));
            }
        }
    }
}
