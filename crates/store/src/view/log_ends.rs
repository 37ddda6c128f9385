//! Reads events and their headers by order of arrival.

use p2p_sync_core::ids::{EventId, ShortId};
use p2p_sync_core::ledger::{Header, SignedEvent};

use super::StoreView;

impl StoreView {
    /// Returns a page of the events that arrived after one, each with its arrival number, id and log.
    pub fn headers_after(&self, arrival: u64) -> Vec<(u64, EventId, ShortId, Header)> {
        self.read("the headers of events", |c| {
            let sql = "SELECT arrival, id, short, header FROM events WHERE arrival > ?1 ORDER BY arrival LIMIT 4096";
            let mut statement = c.prepare_cached(sql)?;
            let mut rows = statement.query([arrival.cast_signed()])?;
            let mut page = Vec::new();
            while let Some(row) = rows.next()? {
                let (arrival, id, log) = (row.get::<_, i64>(0)?, EventId::new(row.get(1)?), ShortId::new(row.get(2)?));
                let header = Header::from_bytes(row.get_ref(3)?.as_blob()?).ok();
                page.extend(header.map(|header| (arrival.cast_unsigned(), id, log, header)));
            }
            Ok(page)
        })
    }

    /// Returns the events that arrived after one, with their arrival numbers, until they have `max_bytes`.
    pub fn events_after(&self, arrival: u64, max_bytes: usize) -> Vec<(u64, SignedEvent)> {
        self.read("events", |c| {
            let sql = "SELECT author, seq, id, kind, header, sig, body, short, arrival FROM events WHERE arrival > ?1 ORDER BY arrival";
            let mut statement = c.prepare_cached(sql)?;
            let mut rows = statement.query([arrival.cast_signed()])?;
            let (mut page, mut bytes) = (Vec::new(), 0);
            while let Some(row) = rows.next()?.filter(|_| bytes < max_bytes) {
                let event = crate::rows::stored_event(row)?.event;
 bytes += event.len();
 page.push((row.get::<_, i64>(8)?.cast_unsigned(), event));
            }
            Ok(page)
        })
    }

    /// Returns the arrival number and the id of the last event.
    pub fn last_event(&self) -> Option<(u64, EventId)> {
        self.read("the last event", |c| {
            let sql = "SELECT arrival, id FROM events ORDER BY arrival DESC LIMIT 1";
            super::optional(c, sql, [], |row| {
                Ok((row.get::<_, i64>(0)?.cast_unsigned(), EventId::new(row.get(1)?)))
            })
        })
    }

    /// Returns whether an event is stored.
    pub fn has_event(&self, id: EventId) -> bool {
        self.read("an event's id", |c| {
            let found = super::optional(c, "SELECT 1 FROM events WHERE id = ?1", [id.as_bytes()], |_| {
                Ok(())
            })?;
            Ok(found.is_some())
        })
    }

    /// Returns the id of the event with an arrival number.
    pub fn id_at(&self, arrival: u64) -> Option<EventId> {
        self.read("an event's id", |c| {
            let sql = "SELECT id FROM events WHERE arrival = ?1";
            super::optional(c, sql, [arrival.cast_signed()], |row| {
                Ok(EventId::new(row.get(0)?))
            })
        })
    }

    /// Returns each log with the header of its newest event. It costs two index look-ups for each log.
    pub fn log_ends(&self) -> Vec<(ShortId, Header)> {
        self.read("the newest events", |c| {
            let mut statement = c.prepare_cached(
                "SELECT short, (SELECT header FROM events WHERE events.short = logs.short ORDER BY seq DESC LIMIT 1) FROM logs",
            )?;
            let mut rows = statement.query([])?;
            let mut ends = Vec::new();
            while let Some(row) = rows.next()? {
                let log = ShortId::new(row.get(0)?);
                let header = row.get::<_, Option<Vec<u8>>>(1)?;
                let header = header.and_then(|bytes| Header::from_bytes(&bytes).ok());
                ends.extend(header.map(|header| (log, header)));
            }
            Ok(ends)
        })
    }
}
