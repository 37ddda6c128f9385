//! The part of the index that holds the vault's events until the ledger has them.

use p2p_sync_core::ids::EventId;
use p2p_sync_core::ledger::{Header, SignedEvent};

use super::Index;
use crate::Error;

/// A page ends with the event that takes it to this size.
const PAGE_BYTES: usize = 1 << 20;

impl Index {
    /// Events are sorted by their hybrid clocks, which respect causality. Equal headers may come with different bodies or
    /// signatures, of which one is genuine.
    pub(crate) fn add_to_inbox(&self, event: &SignedEvent) -> Result<(), Error> {
        let Ok(header) = Header::from_bytes(&event.header) else {
            return Ok(());
        };
        let mut digest = blake3::Hasher::new();
        let digest = digest.update(&event.signature).update(&event.body).finalize();
        let id = event.id();
        let place = [
            &header.hlc.bits().to_be_bytes()[..],
            id.as_bytes(),
            digest.as_bytes(),
        ]
        .concat();
        let row = (
            place,
            id.as_bytes(),
            &event.header[..],
            event.signature,
            &event.body[..],
        );
        self.run("INSERT OR IGNORE INTO inbox VALUES (?1, ?2, ?3, ?4, ?5)", row)
            .map(drop)
    }

    /// Returns the events after a place, and moves that to the last of them.
    pub(crate) fn inbox_page(&self, after: &mut Vec<u8>) -> Result<Vec<SignedEvent>, Error> {
        let sql = "SELECT place, header, signature, body FROM inbox WHERE place > ?1 ORDER BY place";
        let mut statement = self.0.prepare_cached(sql)?;
        let (mut rows, mut page, mut size) = (statement.query([after.clone()])?, Vec::new(), 0);
        while size < PAGE_BYTES
            && let Some(row) = rows.next()?
        {
            let (place, header, signature, body): (_, Vec<u8>, _, Vec<u8>) = row.try_into()?;
            (*after, size) = (place, size + header.len() + body.len());
            let (header, body) = (header.into(), body.into());
            page.push(SignedEvent {
                header,
                signature,
                body,
            });
        }
        Ok(page)
    }

    /// Removes the events that the ledger has. Returns their number, and whether others remain.
    pub(crate) fn trim_inbox(
        &self,
        is_held: impl Fn(EventId) -> Result<bool, Error>,
    ) -> Result<(u64, bool), Error> {
        self.together(|| {
            let (mut removed, mut has_rest) = (0, false);
            for (row, id) in self.rows::<(i64, _)>("SELECT rowid, id FROM inbox", [], |row| row.try_into())? {
                match is_held(EventId::new(id))? {
                    true => removed += self.run("DELETE FROM inbox WHERE rowid = ?1", [row])? as u64,
                    false => has_rest = true,
                }
            }
            Ok((removed, has_rest))
        })
    }
}
