//! The part of the index that tracks which objects are present and sound.

use std::collections::HashMap;

use p2p_sync_core::content::ChunkHash;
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
    /// It was read with a key that is not accepted, so nothing relies on it or copies it.
    Provisional = 4,
}

/// The descriptions of the packs that are present, sound and readable.
const INTACT: &str = "FROM packs p JOIN objects o ON o.kind = 2 AND o.name = p.name
    WHERE NOT is_missing AND state = 1 AND p.size = o.size AND p.name NOT IN replaced AND p.name NOT IN retired
    AND key IN (SELECT id FROM keys WHERE is_accepted)";
/// The packs that a trusted record describes, but no listing has shown whole, and that are not retired.
const UNSEEN: &str = "FROM packs p WHERE is_logged AND p.name NOT IN retired AND NOT EXISTS
    (SELECT 1 FROM objects o WHERE kind = 2 AND o.name = p.name AND (o.size >= p.size OR is_missing OR state = 3))";
const FAULTY: &str = "(is_missing OR state = 3)";

/// A sound log object that has a copy of a record: its name, its size, and when it was first seen.
pub(crate) type Witness = (Name, u64, u64);

fn object_id(row: &Row<'_>) -> rusqlite::Result<ObjectId> {
    let number: u8 = row.get(0)?;
    let kind = Kind::LISTING_ORDER.into_iter().find(|kind| *kind as u8 == number);
    Ok(kind.ok_or(rusqlite::Error::InvalidQuery)?.named(row.get(1)?))
}

pub(super) fn sized(row: &Row<'_>) -> rusqlite::Result<(ObjectId, u64)> {
    Ok((object_id(row)?, row.get::<_, i64>(2)?.cast_unsigned()))
}

impl Index {
    /// Returns the objects of a kind in the last listing, with those that this device has stored since.
    pub(crate) fn present(&self, kind: Kind) -> Result<HashMap<ObjectId, u64>, Error> {
        let sql = "SELECT kind, name, size FROM objects WHERE kind = ?1 AND NOT is_missing";
        Ok(self.rows(sql, [kind as u8], sized)?.into_iter().collect())
    }

    /// Records a listing. Returns whether an object has changed its size, or is lost. A log object that has vanished may have been
    /// merged, and waits for [`Self::judge_vanished`].
    pub(crate) fn take_listing(
        &self,
        kind: Kind,
        listing: &[(ObjectId, u64)],
        observed_ms: u64,
    ) -> Result<bool, Error> {
        let mut present = self.present(kind)?;
        let mut has_lost = false;
        for (id, size) in listing {
            let known = present.remove(id);
            if known == Some(*size) {
                continue;
            }
            // A pack that grows is still arriving.
            let is_harmed = known.is_some_and(|known| kind != Kind::Pack || known > *size);
            has_lost |= is_harmed;
            // A damaged pack that returns with the same size is still damaged.
            let sql =
                "INSERT INTO objects VALUES (?1, ?2, ?3, ?4, 0, 0, NULL, ?5, NULL) ON CONFLICT DO UPDATE
                SET is_missing = 0, state = iif(kind = 2 AND size = ?3, state, ?4), size = ?3";
            let state = match kind {
                Kind::Pack if is_harmed => State::Damaged,
                Kind::Pack => State::Sound,
                _ => State::Unread,
            };
            self.run(
                sql,
                (
                    id.kind as u8,
                    id.name,
                    size.cast_signed(),
                    state as u8,
                    observed_ms.cast_signed(),
                ),
            )?;
        }
        for id in present.keys() {
            self.run(
                "UPDATE objects SET is_missing = iif(kind = 1, 2, 1) WHERE kind = ?1 AND name = ?2",
                (id.kind as u8, id.name),
            )?;
        }
        Ok(has_lost || (kind != Kind::Log && !present.is_empty()))
    }

    pub(crate) fn has_vanished(&self) -> Result<bool, Error> {
        Ok(self
            .first::<i64>("SELECT 1 FROM objects WHERE is_missing = 2 LIMIT 1", [])?
            .is_some())
    }

    /// Forgets the vanished log objects whose records all have two other copies. Returns whether there are others, which are lost.
    pub(crate) fn judge_vanished(&self) -> Result<bool, Error> {
        let lost = self.run(
            "UPDATE objects SET is_missing = 1 WHERE is_missing = 2 AND EXISTS (SELECT 1 FROM copies own WHERE own.object = objects.name
                AND 2 > (SELECT count(*) FROM copies other JOIN objects o ON o.kind = 1 AND o.name = other.object
                    WHERE other.record = own.record AND NOT o.is_missing AND o.state IN (1, 4)))",
            [],
        )?;
        let merged = self.column("SELECT name FROM objects WHERE is_missing = 2", [])?;
        merged
            .into_iter()
            .try_for_each(|name| self.forget_object(Kind::Log.named(name)))?;
        Ok(lost > 0)
    }

    /// Forgets an object that is no longer needed.
    pub(crate) fn forget_object(&self, id: ObjectId) -> Result<(), Error> {
        self.run("DELETE FROM copies WHERE object = ?1", [id.name])?;
        self.run(
            "DELETE FROM objects WHERE kind = ?1 AND name = ?2",
            (id.kind as u8, id.name),
        )
        .map(drop)
    }

    /// Returns the sound log objects below a size.
    pub(crate) fn logs_below(&self, size: u32) -> Result<Vec<(ObjectId, u64)>, Error> {
        let sql = "SELECT kind, name, size FROM objects WHERE kind = 1 AND state = 1 AND NOT is_missing AND size < ?1";
        self.rows(sql, [size], sized)
    }

    /// Returns, for each record of a log object, its copies in sound objects that are greater by size and name.
    pub(crate) fn greater_copies(&self, (id, size): (ObjectId, u64)) -> Result<Vec<Vec<Witness>>, Error> {
        let sql = "SELECT name, size, seen FROM copies JOIN objects ON kind = 1 AND name = object
            WHERE record = ?1 AND state = 1 AND NOT is_missing AND (size, name) > (?2, ?3)";
        let witnesses = |record: [u8; 32]| {
            self.rows(sql, (record, size.cast_signed(), id.name), |row| {
                let (name, size, seen): (_, i64, i64) = row.try_into()?;
                Ok((name, size.cast_unsigned(), seen.cast_unsigned()))
            })
        };
        let records = self.column("SELECT record FROM copies WHERE object = ?1", [id.name])?;
        records.into_iter().map(witnesses).collect()
    }

    /// Returns whether a chunk is in a listed pack that this device can open.
    pub(crate) fn is_listed(&self, hash: &ChunkHash) -> Result<bool, Error> {
        let sql =
            "SELECT 1 FROM chunks JOIN packs p ON no = pack JOIN objects o ON o.kind = 2 AND o.name = p.name
            WHERE hash = ?1 AND NOT is_missing AND key IN (SELECT id FROM keys) LIMIT 1";
        Ok(self.first::<i64>(sql, [hash])?.is_some())
    }

    /// Returns the number of log objects that lack their key.
    pub(crate) fn count_locked_logs(&self) -> Result<u64, Error> {
        let sql = "SELECT count(*) FROM objects WHERE kind = 1 AND state = 2 AND NOT is_missing";
        Ok(self.first::<u32>(sql, [])?.unwrap_or(0).into())
    }

    pub(crate) fn awaits_packs(&self) -> Result<bool, Error> {
        Ok(self
            .first::<i64>(&format!("SELECT 1 {UNSEEN} LIMIT 1"), [])?
            .is_some())
    }

    /// Records an object that this device has stored.
    pub(crate) fn add_object(
        &self,
        id: ObjectId,
        size: usize,
        keyring: Option<[u8; 32]>,
        observed_ms: u64,
    ) -> Result<(), Error> {
        let row = (
            id.kind as u8,
            id.name,
            size as i64,
            keyring,
            observed_ms.cast_signed(),
        );
        self.run(
            "INSERT OR REPLACE INTO objects VALUES (?1, ?2, ?3, 1, 0, 0, ?4, ?5, NULL)",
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
            "DELETE FROM copies; DELETE FROM replaced; DELETE FROM events; DELETE FROM manifests; DELETE FROM inbox;
             DELETE FROM retired; DELETE FROM holds; DELETE FROM meta WHERE name IN ('is_purged', 'listed', 'upcoming');
             UPDATE packs SET is_logged = 0; UPDATE objects SET state = 0 WHERE kind != 2",
        )?)
    }

    /// Has the objects read again that a new key may open, or make trustworthy.
    pub(crate) fn retry_locked(&self) -> Result<(), Error> {
        self.run(
            "UPDATE objects SET state = iif(kind = 2, 1, 0) WHERE state IN (2, 4)",
            [],
        )
        .map(drop)
    }

    /// Has the key objects read again whose removals this device did not know.
    pub(crate) fn retry_provisional_keys(&self) -> Result<(), Error> {
        self.run("UPDATE objects SET state = 0 WHERE kind = 0 AND state = 4", [])
            .map(drop)
    }

    pub(crate) fn unread(&self, kind: Kind) -> Result<Vec<(ObjectId, u64)>, Error> {
        let sql = "SELECT kind, name, size FROM objects WHERE kind = ?1 AND state = 0 AND NOT is_missing";
        self.rows(sql, [kind as u8], sized)
    }

    /// Compares the trusted descriptions of packs with the listing. A cloud drive may deliver a pack after its record, so only a
    /// verification takes one that was never listed whole for lost.
    pub(crate) fn compare_packs(&self, is_verification: bool) -> Result<(), Error> {
        let sql = format!(
            "INSERT OR IGNORE INTO objects SELECT 2, name, size, 1, 1, 0, NULL, 0, NULL {UNSEEN} AND ?1"
        );
        self.run(&sql, [is_verification])?;
        let sql = "DELETE FROM objects WHERE kind = 2 AND is_missing
            AND (name IN retired OR name NOT IN (SELECT name FROM packs WHERE is_logged OR is_verified))";
        self.run(sql, [])?;
        let sql = "UPDATE objects SET state = 3 WHERE kind = 2 AND state != 3 AND NOT is_missing AND EXISTS
            (SELECT 1 FROM packs p WHERE p.name = objects.name AND (is_logged OR is_verified)
                AND (p.size < objects.size OR (?1 AND p.size > objects.size)))";
        self.run(sql, [is_verification]).map(drop)
    }

    /// Returns the packs to read: all, or those on which this device could rely only after verifying them, and those that seemed
    /// damaged but are not replaced yet.
    pub(crate) fn packs_to_verify(&self, is_all: bool) -> Result<Vec<(ObjectId, u64)>, Error> {
        let all =
            "SELECT kind, name, size FROM objects WHERE kind = 2 AND NOT is_missing AND name NOT IN replaced";
        let sql = match is_all {
            true => all,
            false => &format!(
                "SELECT kind, p.name, o.size {INTACT} GROUP BY p.name HAVING NOT max(is_logged OR is_verified)
                UNION {all} AND state = 3 AND name NOT IN retired"
            ),
        };
        self.rows(sql, [], sized)
    }

    /// Returns the packs that are taken to be sound, in the order of their names.
    pub(crate) fn intact_packs(&self) -> Result<Vec<(ObjectId, u64)>, Error> {
        self.rows(
            &format!("SELECT DISTINCT kind, p.name, o.size {INTACT} ORDER BY p.name"),
            [],
            sized,
        )
    }

    /// Returns whether more than so many packs are present.
    pub(crate) fn has_more_packs(&self, count: usize) -> Result<bool, Error> {
        let sql = "SELECT 1 FROM objects WHERE kind = 2 AND NOT is_missing LIMIT 1 OFFSET ?1";
        Ok(self.first::<i64>(sql, [count as i64])?.is_some())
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
        let sql = "SELECT kind, name, size FROM objects WHERE kind = 1 AND state = 1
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
