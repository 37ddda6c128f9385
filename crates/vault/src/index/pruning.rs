//! The part of the index that decides what is old: the observed time, the ledger's position at each hour, and the packs' ages.

use p2p_sync_core::content::ChunkHash;
use p2p_sync_core::ids::{ContentHash, DeviceId, EventId};

use super::Index;
use super::objects::sized;
use crate::storage::{Kind, Name, ObjectId};
use crate::{Cursor, DAY_MS, Error, HOUR_MS};

/// The observed time of a new index. It leaves room to subtract from.
const START_MS: i64 = 1 << 40;

/// A pack that is present, with the observed times at which this device first saw it, and first saw it retired.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Stored {
    pub(crate) id: ObjectId,
    pub(crate) size: u64,
    pub(crate) seen_ms: u64,
    pub(crate) retired_ms: Option<u64>,
}

impl Index {
    /// Advances the observed time, and returns it. A step of the wall clock counts as at most a day in its direction, so a clock
    /// that is wrong by a year ages nothing by more than that, and its correction takes the day back.
    pub(crate) fn observe(&self, now_ms: u64) -> Result<u64, Error> {
        self.together(|| {
            let (now, day) = (now_ms.cast_signed(), DAY_MS.cast_signed());
            let step = now
                .saturating_sub(self.get("clock")?.unwrap_or(now))
                .clamp(-day, day);
            let observed = self.get("observed")?.unwrap_or(START_MS) + step;
            self.set("clock", now)?;
            self.set("observed", observed).map(|()| observed.cast_unsigned())
        })
    }

    /// Returns the observed time of the last prune that looked for unneeded packs, or else of the index's creation.
    pub(crate) fn pruned_ms(&self) -> Result<u64, Error> {
        Ok(self.get("pruned")?.unwrap_or(START_MS).cast_unsigned())
    }

    /// Records that the vault has all events up to this one.
    pub(crate) fn add_checkpoint(&self, observed_ms: u64, (arrival, id): Cursor) -> Result<(), Error> {
        let row = (
            observed_ms.div_ceil(HOUR_MS).cast_signed(),
            arrival.cast_signed(),
            id.as_bytes(),
        );
        self.run("INSERT OR REPLACE INTO checkpoints VALUES (?1, ?2, ?3)", row)
            .map(drop)
    }

    /// Returns the last checkpoint up to an observed time.
    pub(crate) fn checkpoint(&self, observed_ms: u64) -> Result<Option<Cursor>, Error> {
        let sql = "SELECT arrival, id FROM checkpoints WHERE hour <= ?1 ORDER BY hour DESC LIMIT 1";
        let read =
            |row: &rusqlite::Row<'_>| Ok((row.get::<_, i64>(0)?.cast_unsigned(), EventId::new(row.get(1)?)));
        Ok(self
            .rows(sql, [(observed_ms / HOUR_MS).cast_signed()], read)?
            .pop())
    }

    /// Starts the wait of the packs that are newly retired, and ends that of those whose retirement was lost.
    pub(crate) fn date_retirements(&self, observed_ms: u64) -> Result<(), Error> {
        let sql = "UPDATE objects SET retired_at = iif(name IN retired, ?1, NULL)
            WHERE kind = 2 AND (name IN retired) = (retired_at IS NULL)";
        self.run(sql, [observed_ms.cast_signed()]).map(drop)
    }

    pub(crate) fn stored_packs(&self) -> Result<Vec<Stored>, Error> {
        let sql = "SELECT kind, name, size, seen, retired_at FROM objects WHERE kind = 2 AND NOT is_missing";
        self.rows(sql, [], |row| {
            let (id, size) = sized(row)?;
            Ok(Stored {
                id,
                size,
                seen_ms: row.get::<_, i64>(3)?.cast_unsigned(),
                retired_ms: row.get::<_, Option<i64>>(4)?.map(i64::cast_unsigned),
            })
        })
    }

    /// Returns a log object that is present but was not read with an accepted key, and whether it is damaged.
    pub(crate) fn unreadable_log(&self) -> Result<Option<(ObjectId, bool)>, Error> {
        let sql =
            "SELECT name, state = 3 FROM objects WHERE kind = 1 AND state != 1 AND NOT is_missing LIMIT 1";
        Ok(self
            .rows(sql, [], |row| Ok((Kind::Log.named(row.get(0)?), row.get(1)?)))?
            .pop())
    }

    /// Records more contents that this device purges from the vault, and returns all.
    pub(crate) fn add_purged<'a>(
        &self,
        mut more: impl Iterator<Item = &'a ContentHash>,
    ) -> Result<Vec<ContentHash>, Error> {
        self.together(|| {
            more.try_for_each(|it| {
                self.run("INSERT OR IGNORE INTO purged VALUES (?1)", [it.as_bytes()])
                    .map(drop)
            })
        })?;
        self.rows("SELECT content FROM purged", [], |row| {
            row.get(0).map(ContentHash::new)
        })
    }

    /// Returns whether purged contents may have returned, because the log was read anew since they were last found absent.
    pub(crate) fn has_unchecked_purges(&self) -> Result<bool, Error> {
        let has_any = self.first::<i64>("SELECT 1 FROM purged LIMIT 1", [])?.is_some();
        Ok(has_any && self.get("is_purged")? != Some(true))
    }

    /// Returns whether a chunk was stored, but only in packs that are retired now.
    pub(crate) fn is_pruned(&self, hash: &ChunkHash) -> Result<bool, Error> {
        let sql = "SELECT min(name IN retired) FROM chunks JOIN packs ON no = pack WHERE hash = ?1";
        Ok(self.first(sql, [hash])? == Some(Some(true)))
    }

    /// Returns all holds, or all releases, with their writers.
    pub(crate) fn holds(&self, is_release: bool) -> Result<Vec<(Name, DeviceId)>, Error> {
        let sql = "SELECT name, writer FROM holds WHERE is_release = ?1";
        self.rows(sql, [is_release], |row| {
            Ok((row.get(0)?, DeviceId::new(row.get(1)?)))
        })
    }
}
