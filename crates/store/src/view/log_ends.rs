//! Reads the newest event of each log.

use p2p_sync_core::ids::ShortId;
use p2p_sync_core::ledger::Header;

use super::StoreView;

impl StoreView {
    /// Returns each log with the header of its newest event. It costs two index look-ups for each log.
    #[doc(hidden)] // Internal.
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
