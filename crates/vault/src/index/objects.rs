//! The part of the index that tracks which objects are present and sound.

use std::collections::HashMap;

use rusqlite::Row;

use super::{Index, PackNo};
use crate::Error;
use crate::storage::{Kind, Name, ObjectId};

/// What is known about an object's bytes. The queries below use the numbers.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum State {
    /// A key or log object that has yet to be read.
    Unread = 0,
    /// A pack is assumed to be sound until it is read.
    Sound = 1,
    /// It needs a key that this device lacks, or a later release.
    Locked = 2,
    Damaged = 3,
}

/// The descriptions of the packs that are present, sound and readable.
const INTACT: &str = "FROM packs p JOIN objects o ON o.kind = 2 AND o.name = p.name
    WHERE NOT is_missing AND state = 1 AND p.size = o.size AND p.name NOT IN replaced AND key IN (SELECT id FROM keys)";
const FAULTY: &str = "(is_missing OR state = 3)";

fn object_id(row: &Row<'_>) -> rusqlite::Result<ObjectId> {
    let number: u8 = row.get(0)?;
    let kind = Kind::LISTING_ORDER.into_iter().find(|kind| *kind as u8 == number);
    Ok(kind.ok_or(rusqlite::Error::InvalidQuery)?.named(row.get(1)?))
}

fn sized(row: &Row<'_>) -> rusqlite::Result<(ObjectId, u64)> {
    Ok((object_id(row)?, row.get::<_, i64>(2)?.cast_unsigned()))
}

impl Index {
    /// Records a listing. Returns whether an object that was present has vanished or changed its size.
    pub(crate) fn take_listing(&self, listing: &[(ObjectId, u64)]) -> Result<bool, Error> {
        let present = self.rows(
            "SELECT kind, name, size FROM objects WHERE NOT is_missing",
            [],
            sized,
        )?;
        let mut present: HashMap<_, _> = present.into_iter().collect();
        let mut has_lost = false;
        for (id, size) in listing {
            let known = present.remove(id);
            if known == Some(*size) {
                continue;
            }
            has_lost |= known.is_some();
            // A damaged pack that returns with the same size is still damaged.
            let sql = "INSERT INTO objects VALUES (?1, ?2, ?3, ?4, 0, 0, NULL) ON CONFLICT DO UPDATE
                SET is_missing = 0, state = iif(kind = 2 AND size = ?3, state, ?4), size = ?3";
            let state = if id.kind == Kind::Pack {
                State::Sound
            } else {
                State::Unread
            };
            self.run(sql, (id.kind as u8, id.name, size.cast_signed(), state as u8))?;
        }
        for id in present.keys() {
            self.run(
                "UPDATE objects SET is_missing = 1 WHERE kind = ?1 AND name = ?2",
                (id.kind as u8, id.name),
            )?;
        }
        Ok(has_lost || !present.is_empty())
    }

    /// Records an object that this device has stored.
    pub(crate) fn add_object(
        &self,
        id: ObjectId,
        size: usize,
        keyring: Option<[u8; 32]>,
    ) -> Result<(), Error> {
        let row = (id.kind as u8, id.name, size as i64, keyring);
        self.run(
            "INSERT OR REPLACE INTO objects VALUES (?1, ?2, ?3, 1, 0, 0, ?4)",
            row,
        )
        .map(drop)
    }

    pub(crate) fn set_state(&self, id: ObjectId, state: State) -> Result<(), Error> {
        let sql = "UPDATE objects SET state = ?3 WHERE kind = ?1 AND name = ?2";
        self.run(sql, (id.kind as u8, id.name, state as u8)).map(drop)
    }

    /// Forgets what the log said, so that all key and log objects are read again.
    pub(crate) fn forget_log(&self) -> Result<(), Error> {
        Ok(self.0.execute_batch(
            "DELETE FROM copies; DELETE FROM replaced; DELETE FROM events; DELETE FROM manifests;
             UPDATE packs SET is_logged = 0; UPDATE objects SET state = 0 WHERE kind != 2",
        )?)
    }

    /// Has the objects read again that a new key may open.
    pub(crate) fn retry_locked(&self) -> Result<(), Error> {
        self.run("UPDATE objects SET state = 0 WHERE state = 2", [])
            .map(drop)
    }

    pub(crate) fn unread(&self, kind: Kind) -> Result<Vec<(ObjectId, u64)>, Error> {
        let sql = "SELECT kind, name, size FROM objects WHERE kind = ?1 AND state = 0 AND NOT is_missing";
        self.rows(sql, [kind as u8], sized)
    }

    /// Compares the trusted descriptions of packs with the listing.
    pub(crate) fn compare_packs(&self) -> Result<(), Error> {
        Ok(self.0.execute_batch(
            "INSERT OR IGNORE INTO objects SELECT 2, name, size, 1, 1, 0, NULL FROM packs WHERE is_logged;
             DELETE FROM objects WHERE kind = 2 AND is_missing
                AND name NOT IN (SELECT name FROM packs WHERE is_logged OR is_verified);
             UPDATE objects SET state = 3 WHERE kind = 2 AND state != 3 AND NOT is_missing AND EXISTS
                (SELECT 1 FROM packs p WHERE p.name = objects.name AND (is_logged OR is_verified) AND p.size != objects.size)",
        )?)
    }

    /// Returns the packs to read: all, or those on which this device could rely only after verifying them.
    pub(crate) fn packs_to_verify(&self, is_all: bool) -> Result<Vec<(ObjectId, u64)>, Error> {
        let sql = match is_all {
            true => {
                "SELECT kind, name, size FROM objects WHERE kind = 2 AND NOT is_missing AND name NOT IN replaced"
            }
            false => &format!(
                "SELECT kind, p.name, o.size {INTACT} GROUP BY p.name HAVING NOT max(is_logged OR is_verified)"
            ),
        };
        self.rows(sql, [], sized)
    }

    /// Returns the packs whose chunks need no upload.
    pub(crate) fn usable_packs(&self) -> Result<Vec<PackNo>, Error> {
        self.column(&format!("SELECT no {INTACT} AND (is_logged OR is_verified)"), [])
    }

    /// Returns the usable packs that no trusted record describes yet.
    pub(crate) fn unlogged_packs(&self) -> Result<Vec<PackNo>, Error> {
        self.column(
            &format!("SELECT no {INTACT} AND is_verified AND NOT is_logged"),
            [],
        )
    }

    pub(crate) fn add_copy(&self, record: [u8; 32], object: Name) -> Result<(), Error> {
        self.run("INSERT OR IGNORE INTO copies VALUES (?1, ?2)", (record, object))
            .map(drop)
    }

    pub(crate) fn count_copies(&self, record: [u8; 32]) -> Result<u32, Error> {
        Ok(self
            .first("SELECT count(*) FROM copies WHERE record = ?1", [record])?
            .unwrap_or(0))
    }

    /// Returns the log objects that have the only copy of a record.
    pub(crate) fn only_copies(&self) -> Result<Vec<(ObjectId, u64)>, Error> {
        let sql = "SELECT kind, name, size FROM objects WHERE kind = 1
            AND name IN (SELECT min(object) FROM copies GROUP BY record HAVING count(*) = 1)";
        self.rows(sql, [], sized)
    }

    /// Counts the sound key objects that this device wrote for a keyring.
    pub(crate) fn count_keyrings(&self, digest: [u8; 32]) -> Result<u32, Error> {
        let sql = "SELECT count(*) FROM objects WHERE keyring = ?1 AND state = 1 AND NOT is_missing";
        Ok(self.first(sql, [digest])?.unwrap_or(0))
    }

    /// Returns the faulty objects that no record has named as replaced, and marks them for the next report.
    pub(crate) fn new_faults(&self) -> Result<Vec<ObjectId>, Error> {
        let sql = format!(
            "UPDATE objects SET is_unreported = 1 WHERE {FAULTY} AND name NOT IN replaced RETURNING kind, name"
        );
        self.rows(&sql, [], object_id)
    }

    /// Returns all faulty objects, each with whether it is missing and whether it is unreported.
    pub(crate) fn faults(&self) -> Result<Vec<(ObjectId, bool, bool)>, Error> {
        let sql = format!("SELECT kind, name, is_missing, is_unreported FROM objects WHERE {FAULTY}");
        self.rows(&sql, [], |row| Ok((object_id(row)?, row.get(2)?, row.get(3)?)))
    }

    pub(crate) fn set_reported(&self) -> Result<(), Error> {
        self.run("UPDATE objects SET is_unreported = 0 WHERE is_unreported", [])
            .map(drop)
    }

    /// Returns the number of objects that are present, their size, and how many are locked.
    pub(crate) fn totals(&self) -> Result<[u64; 3], Error> {
        let sql = "SELECT count(*), total(size), total(state = 2) FROM objects WHERE NOT is_missing";
        let totals: (f64, f64, f64) = self.0.query_row(sql, [], |row| row.try_into())?;
        Ok(<[f64; 3]>::from(totals).map(|total| total as u64))
    }
}
