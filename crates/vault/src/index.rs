//! What a vault is known to hold, in SQLite. It follows from the vault's objects, so losing it only costs time.

mod due;
mod inbox;
mod objects;
mod pruning;

use std::collections::BTreeMap;
use std::path::Path;

use p2p_sync_core::content::{CHUNK_SIZE, ChunkHash, Manifest};
use p2p_sync_core::ids::{ContentHash, DeviceId, EventId};
use p2p_sync_platform::ext::OpenOptionsExt as _;
use rusqlite::types::FromSql;
use rusqlite::{Connection, Params, Row, ToSql};

pub(crate) use self::objects::{State, Witness};
pub(crate) use self::pruning::Stored;
use crate::Error;
use crate::keys::{DataKey, KeyId};
use crate::object::Header;
use crate::pack::PackInfo;
use crate::record::{Mark, Record, Signed};
use crate::storage::Name;

/// A pack `is_logged` if a current writer has described it, and `is_verified` if this device has written or read its chunks. A
/// key object that this device wrote has the digest of its `keyring`. A key `is_accepted` if this device may pass it on. An object
/// was first `seen`, and found `retired_at`, those observed times. `events` need no upload; the `inbox` has those that the ledger lacks.
const SCHEMA: &str = "
    CREATE TABLE IF NOT EXISTS meta (name TEXT PRIMARY KEY, value) WITHOUT ROWID;
    CREATE TABLE IF NOT EXISTS objects (kind, name, size, state, is_missing, is_unreported, keyring, seen, retired_at,
        PRIMARY KEY (kind, name)) WITHOUT ROWID;
    CREATE TABLE IF NOT EXISTS keys (id PRIMARY KEY, secret, is_accepted) WITHOUT ROWID;
    CREATE TABLE IF NOT EXISTS copies (record, object, PRIMARY KEY (record, object)) WITHOUT ROWID;
    CREATE TABLE IF NOT EXISTS replaced (name PRIMARY KEY) WITHOUT ROWID;
    CREATE TABLE IF NOT EXISTS retired (name PRIMARY KEY) WITHOUT ROWID;
    CREATE TABLE IF NOT EXISTS holds (name, writer, is_release, PRIMARY KEY (name, writer, is_release)) WITHOUT ROWID;
    CREATE TABLE IF NOT EXISTS purged (content PRIMARY KEY) WITHOUT ROWID;
    CREATE TABLE IF NOT EXISTS checkpoints (hour INTEGER PRIMARY KEY, arrival, id);
    CREATE TABLE IF NOT EXISTS events (id PRIMARY KEY) WITHOUT ROWID;
    CREATE TABLE IF NOT EXISTS manifests (content, writer, first, hashes, PRIMARY KEY (content, writer, first));
    CREATE TABLE IF NOT EXISTS packs (no INTEGER PRIMARY KEY, name, digest, size, key, header, is_logged, is_verified,
        UNIQUE (name, digest));
    CREATE TABLE IF NOT EXISTS entries (pack INTEGER PRIMARY KEY, bytes);
    CREATE TABLE IF NOT EXISTS chunks (hash, pack, offset, len, PRIMARY KEY (hash, pack, offset)) WITHOUT ROWID;
    CREATE TABLE IF NOT EXISTS inbox (place UNIQUE, id, header, signature, body);
    CREATE TABLE IF NOT EXISTS writers (id PRIMARY KEY, time) WITHOUT ROWID;
    CREATE TABLE IF NOT EXISTS due (content, size, path, is_skipped, PRIMARY KEY (content, size)) WITHOUT ROWID;
    CREATE INDEX IF NOT EXISTS records ON copies (object);
    CREATE INDEX IF NOT EXISTS own_keys ON objects (keyring) WHERE keyring IS NOT NULL;
";

/// Identifies a description of a pack.
pub(crate) type PackNo = i64;

/// Who has signed a record.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Trust {
    Stranger,
    /// A viewer or a former member.
    Known,
    /// This device, or a member that may change files.
    Writer,
}

/// A stored copy of a chunk.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Place {
    pub(crate) pack: Name,
    pub(crate) header: Header,
    pub(crate) offset: u32,
    pub(crate) len: u32,
}

#[derive(Debug)]
pub(crate) struct Index(Connection);

impl Index {
    pub(crate) fn in_memory() -> Result<Self, Error> {
        let connection = Connection::open_in_memory()?;
        connection.execute_batch(SCHEMA)?;
        Ok(Self(connection))
    }

    /// Opens the index of the vault with this identity. Any other file, or a damaged one, is replaced.
    pub(crate) fn open(path: &Path, identity: &[u8]) -> Result<Self, Error> {
        let is_own = |index: &Self| {
            let check = index.first::<String>("PRAGMA quick_check(1)", []);
            check.is_ok_and(|it| it.as_deref() == Some("ok"))
                && index
                    .get::<Vec<u8>>("identity")
                    .is_ok_and(|it| it.as_deref() == Some(identity))
        };
        if let Some(index) = Self::connect(path).ok().filter(is_own) {
            return Ok(index);
        }
        Self::delete(path);
        let index = Self::connect(path)?;
        index.set("identity", identity)?;
        Ok(index)
    }

    pub(crate) fn connect(path: &Path) -> Result<Self, Error> {
        // It holds data keys. Closing a second descriptor would drop SQLite's locks, so an existing file is not opened.
        let _ = std::fs::File::options()
            .write(true)
            .create_new(true)
            .mode(0o600)
            .open(path);
        let connection = Connection::open(path)?;
        connection.set_prepared_statement_cache_capacity(64);
        connection.execute_batch(
            "PRAGMA journal_mode = WAL; PRAGMA synchronous = NORMAL; PRAGMA cache_size = -16384",
        )?;
        connection.execute_batch(SCHEMA)?;
        Ok(Self(connection))
    }

    fn delete(path: &Path) {
        for suffix in ["-wal", "-shm", ""] {
            let mut path = path.as_os_str().to_owned();
            path.push(suffix);
            // If it stays, opening it reports why.
            let _ = std::fs::remove_file(path);
        }
    }

    pub(crate) fn release_memory(&self) {
        // A cache that stays is harmless.
        let _ = self.0.execute_batch("PRAGMA shrink_memory");
    }

    /// Runs `work` in one transaction.
    pub(crate) fn together<T>(&self, work: impl FnOnce() -> Result<T, Error>) -> Result<T, Error> {
        let transaction = self.0.unchecked_transaction()?;
        let result = work()?;
        transaction.commit()?;
        Ok(result)
    }

    fn run(&self, sql: &str, params: impl Params) -> Result<usize, Error> {
        Ok(self.0.prepare_cached(sql)?.execute(params)?)
    }

    fn rows<T>(
        &self,
        sql: &str,
        params: impl Params,
        read: fn(&Row<'_>) -> rusqlite::Result<T>,
    ) -> Result<Vec<T>, Error> {
        let mut statement = self.0.prepare_cached(sql)?;
        Ok(statement.query_map(params, read)?.collect::<Result<_, _>>()?)
    }

    fn column<T: FromSql>(&self, sql: &str, params: impl Params) -> Result<Vec<T>, Error> {
        self.rows(sql, params, |row| row.get(0))
    }

    fn first<T: FromSql>(&self, sql: &str, params: impl Params) -> Result<Option<T>, Error> {
        Ok(self.column(sql, params)?.into_iter().next())
    }

    pub(crate) fn get<T: FromSql>(&self, name: &str) -> Result<Option<T>, Error> {
        Ok(self
            .first("SELECT value FROM meta WHERE name = ?1", [name])?
            .flatten())
    }

    pub(crate) fn set(&self, name: &str, value: impl ToSql) -> Result<(), Error> {
        let sql =
            "INSERT INTO meta VALUES (?1, ?2) ON CONFLICT DO UPDATE SET value = ?2 WHERE value IS NOT ?2";
        self.run(sql, (name, value)).map(drop)
    }

    /// Returns whether the key is new, or newly accepted.
    pub(crate) fn add_key(&self, key: &DataKey, is_accepted: bool) -> Result<bool, Error> {
        let sql = "INSERT INTO keys VALUES (?1, ?2, ?3) ON CONFLICT DO UPDATE SET is_accepted = 1 WHERE ?3 > is_accepted";
        Ok(self.run(sql, (key.id(), key.0, is_accepted))? > 0)
    }

    /// Returns a key, and whether it is accepted.
    pub(crate) fn key(&self, id: KeyId) -> Result<Option<(DataKey, bool)>, Error> {
        let sql = "SELECT secret, is_accepted FROM keys WHERE id = ?1";
        Ok(self
            .rows(sql, [id], |row| Ok((DataKey(row.get(0)?), row.get(1)?)))?
            .pop())
    }

    /// Returns the accepted keys.
    pub(crate) fn keys(&self) -> Result<Vec<DataKey>, Error> {
        self.rows(
            "SELECT secret FROM keys WHERE is_accepted ORDER BY id",
            [],
            |row| row.get(0).map(DataKey),
        )
    }

    /// Records the time of a verified record, unless that is in the future.
    pub(crate) fn add_writer(&self, signed: &Signed, now_ms: u64) -> Result<(), Error> {
        let sql = "INSERT INTO writers VALUES (?1, ?2) ON CONFLICT DO UPDATE SET time = ?2 WHERE ?2 > time";
        self.run(
            sql,
            (
                signed.writer.as_bytes(),
                signed.time_ms().min(now_ms).cast_signed(),
            ),
        )
        .map(drop)
    }

    /// Returns each writer with the time of its newest record, the latest first.
    pub(crate) fn writers(&self) -> Result<Vec<(DeviceId, u64)>, Error> {
        self.rows("SELECT id, time FROM writers ORDER BY time DESC", [], |row| {
            Ok((DeviceId::new(row.get(0)?), row.get::<_, i64>(1)?.cast_unsigned()))
        })
    }

    /// Applies a record. Only a trusted writer's word replaces an upload; manifests verify themselves.
    pub(crate) fn add_record(&self, record: &Record, writer: DeviceId, trust: Trust) -> Result<(), Error> {
        let is_trusted = trust == Trust::Writer;
        match record {
            Record::Events(events) if is_trusted => {
                for event in events {
                    self.run(
                        "INSERT OR IGNORE INTO events VALUES (?1)",
                        [event.id().as_bytes()],
                    )?;
                }
            }
            Record::Manifest {
                content,
                first,
                hashes,
            } => {
                let row = (
                    content.as_bytes(),
                    writer.as_bytes(),
                    first,
                    hashes.as_flattened(),
                );
                self.run("INSERT OR REPLACE INTO manifests VALUES (?1, ?2, ?3, ?4)", row)?;
            }
            Record::Pack(pack) => {
                let no = self.add_pack(pack)?;
                self.run(
                    "UPDATE packs SET is_logged = 1 WHERE no = ?1 AND ?2",
                    (no, is_trusted),
                )?;
            }
            // A retirement outlasts its writer's role. Whoever deletes the pack first saves what is needed.
            Record::Marked(mark, names)
                if is_trusted || (trust == Trust::Known && *mark != Mark::Replaced) =>
            {
                for name in names {
                    match mark {
                        Mark::Replaced => self.run("INSERT OR IGNORE INTO replaced VALUES (?1)", [name]),
                        Mark::Retired => self.run("INSERT OR IGNORE INTO retired VALUES (?1)", [name]),
                        Mark::Held | Mark::Released => self.run(
                            "INSERT OR IGNORE INTO holds VALUES (?1, ?2, ?3)",
                            (name, writer.as_bytes(), *mark == Mark::Released),
                        ),
                    }?;
                }
            }
            _ => {}
        }
        Ok(())
    }

    pub(crate) fn has_event(&self, id: EventId) -> Result<bool, Error> {
        Ok(self
            .first::<i64>("SELECT 1 FROM events WHERE id = ?1", [id.as_bytes()])?
            .is_some())
    }

    /// Returns whether a writer has given up an object, because it is replaced or retired.
    pub(crate) fn is_given_up(&self, name: Name) -> Result<bool, Error> {
        Ok(self
            .first::<i64>("SELECT 1 WHERE ?1 IN replaced OR ?1 IN retired", [name])?
            .is_some())
    }

    pub(crate) fn add_pack(&self, pack: &PackInfo) -> Result<PackNo, Error> {
        let digest = blake3::hash(&[&pack.size.to_be_bytes()[..], &pack.header.0, &pack.entries].concat());
        let known = "SELECT no FROM packs WHERE name = ?1 AND digest = ?2";
        if let Some(no) = self.first(known, (pack.name, digest.as_bytes()))? {
            return Ok(no);
        }
        let row = (
            pack.name,
            digest.as_bytes(),
            pack.size,
            pack.header.key_id(),
            pack.header.0,
        );
        self.run("INSERT INTO packs VALUES (NULL, ?1, ?2, ?3, ?4, ?5, 0, 0)", row)?;
        let no = self.0.last_insert_rowid();
        self.run(
            "INSERT OR REPLACE INTO entries VALUES (?1, ?2)",
            (no, &pack.entries),
        )?;
        for entry in pack.entries() {
            let row = (entry.chunk.hash, no, entry.offset, entry.len);
            self.run("INSERT OR IGNORE INTO chunks VALUES (?1, ?2, ?3, ?4)", row)?;
        }
        Ok(no)
    }

    pub(crate) fn pack(&self, no: PackNo) -> Result<PackInfo, Error> {
        let sql = "SELECT name, size, header, bytes FROM packs JOIN entries ON pack = no WHERE no = ?1";
        let read = |row: &Row<'_>| {
            let (name, size, header, entries) = row.try_into()?;
            Ok(PackInfo {
                name,
                size,
                header: Header(header),
                entries,
            })
        };
        Ok(self.0.prepare_cached(sql)?.query_row([no], read)?)
    }

    /// Returns the descriptions of a pack, each with whether it is trusted.
    pub(crate) fn descriptions(&self, name: Name) -> Result<Vec<(PackNo, bool)>, Error> {
        let sql = "SELECT no, is_logged OR is_verified FROM packs WHERE name = ?1";
        self.rows(sql, [name], |row| row.try_into())
    }

    pub(crate) fn set_verified(&self, no: PackNo) -> Result<(), Error> {
        self.run("UPDATE packs SET is_verified = 1 WHERE no = ?1", [no])
            .map(drop)
    }

    pub(crate) fn packs_with(&self, hash: &ChunkHash) -> Result<Vec<PackNo>, Error> {
        self.column("SELECT pack FROM chunks WHERE hash = ?1", [hash])
    }

    /// Returns all known copies of a chunk; those in replaced or retired packs come last.
    pub(crate) fn places(&self, hash: &ChunkHash) -> Result<Vec<Place>, Error> {
        let sql = "SELECT name, header, offset, len FROM chunks JOIN packs ON no = pack WHERE hash = ?1
            ORDER BY name IN replaced OR name IN retired";
        self.rows(sql, [hash], |row| {
            let (pack, header, offset, len) = row.try_into()?;
            Ok(Place {
                pack,
                header: Header(header),
                offset,
                len,
            })
        })
    }

    /// Returns the chunks of a content; `None` if it needs a manifest and no writer has stored a valid one.
    pub(crate) fn chunks_of(&self, content: ContentHash, size: u64) -> Result<Option<Vec<ChunkHash>>, Error> {
        if size <= CHUNK_SIZE {
            return Ok(Some(Vec::from_iter((size > 0).then_some(*content.as_bytes()))));
        }
        let sql = "SELECT writer, hashes FROM manifests WHERE content = ?1 ORDER BY writer, first";
        let mut by_writer = BTreeMap::<[u8; 32], Vec<ChunkHash>>::new();
        for (writer, page) in self.rows::<(_, Vec<u8>)>(sql, [content.as_bytes()], |row| row.try_into())? {
            by_writer.entry(writer).or_default().extend(page.as_chunks().0);
        }
        let valid = by_writer
            .into_values()
            .find_map(|hashes| Manifest::new(content, size, hashes).ok());
        Ok(valid.map(|manifest| manifest.chunks().to_vec()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::record::MANIFEST_PAGE;

    #[test]
    fn a_long_manifest_needs_all_its_pages_from_one_writer() {
        let hashes = Vec::from_iter((0..=MANIFEST_PAGE).map(|n| *blake3::hash(&n.to_be_bytes()).as_bytes()));
        let size = hashes.len() as u64 * CHUNK_SIZE;
        let content = Manifest::of_chunks(size, hashes.clone()).unwrap().content();
        let (index, (start, end)) = (Index::in_memory().unwrap(), hashes.split_at(MANIFEST_PAGE));
        for (writer, first, page, is_whole) in [
            (1, start.len(), end, false),
            (2, 0, start, false),
            (1, 0, start, true),
        ] {
            let record = Record::Manifest {
                content,
                first: first as u32,
                hashes: page.to_vec(),
            };
            index
                .add_record(&record, DeviceId::new([writer; 32]), Trust::Stranger)
                .unwrap();
            assert!(index.chunks_of(content, size).unwrap() == is_whole.then(|| hashes.clone()));
        }
    }
}
