//! The compressed contents of merge ancestors, by hash.
//!
//! They are in the SQLite database `.p2p-sync/texts/ancestors-1.sqlite`, where 1 is the format's version; see [`SCHEMA`]. Earlier releases kept
//! one plain file per content in the same directory. Those are imported, and such a release deletes the database when it purges.
//! A damaged database is discarded.

use std::collections::BTreeSet;
use std::fs::{self, DirBuilder};
use std::io;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, SystemTime};

use p2p_sync_core::ids::ContentHash;
use p2p_sync_platform::ext::DirBuilderExt as _;
use rusqlite::{Connection, ErrorCode, OptionalExtension as _};
use zstd::bulk::Compressor;

use super::MAX_FILE;

const DIR: &str = "texts";
const FILE: &str = "ancestors-1.sqlite";
/// `changed` orders eviction, and `seen` is when a file last had the content; both are seconds since 1970. `data` is a zstd frame.
const SCHEMA: &str = "
    PRAGMA secure_delete = ON;
    PRAGMA synchronous = NORMAL;
    PRAGMA temp_store = MEMORY;
    BEGIN;
    CREATE TABLE IF NOT EXISTS texts (
        content BLOB NOT NULL UNIQUE, changed INTEGER NOT NULL, seen INTEGER NOT NULL, data BLOB NOT NULL
    ) STRICT;
    CREATE INDEX IF NOT EXISTS texts_changed ON texts (changed);";
/// The size limit of the database.
const BUDGET: i64 = 64 << 20;
/// The most that a row adds besides its data: its last page, and page splits in the table and both indexes.
const ROW_OVERHEAD: i64 = 32 << 10;
/// Nothing is added to a disk with less free space, because downloads need it.
const MIN_FREE: u64 = 32 << 20;

#[derive(Debug, Clone)]
pub(crate) struct AncestorCache {
    dir: PathBuf,
    budget: i64,
    /// Held for each transaction. The database is closed in between, so an idle folder pays nothing for it.
    turn: Arc<Mutex<()>>,
}

/// A transaction that adds contents.
pub(super) struct Writer<'a> {
    db: &'a Connection,
    budget: i64,
    /// An upper bound of the database's size, which is costly to ask for.
    max_used: i64,
    compressor: Compressor<'static>,
}

impl AncestorCache {
    /// Returns the cache in a folder's `.p2p-sync`, and moves there what earlier releases kept in its state directory.
    pub(crate) fn open(own_dir: &Path, state_dir: &Path) -> Self {
        let (cache, old) = (Self::new(own_dir.join(DIR)), state_dir.join(DIR));
        if let Ok(mut files) = fs::read_dir(&old) {
            let copy = |file: fs::DirEntry| fs::copy(file.path(), cache.dir.join(file.file_name())).map(drop);
            // Without its ancestor, a conflict is only left to the user.
            if let Err(error) = cache
                .make_dir()
                .and_then(|()| files.try_for_each(|file| copy(file?)))
            {
                tracing::warn!(%error, "Cannot move the cache of merge ancestors");
            }
            let _retried_at_next_start = fs::remove_dir_all(old);
        }
        cache
    }

    /// Never creates `.p2p-sync`, whose absence shows that the folder is gone.
    fn make_dir(&self) -> io::Result<()> {
        // The daemon's umask is empty.
        match DirBuilder::new().mode(0o700).create(&self.dir) {
            Err(error) if error.kind() == io::ErrorKind::AlreadyExists => Ok(()),
            result => result,
        }
    }

    pub(crate) fn new(dir: PathBuf) -> Self {
        Self {
            dir,
            budget: BUDGET,
            turn: Arc::default(),
        }
    }

    /// Runs `add` in one transaction. It must read the files itself, so that it cannot bring back what a purge has just erased.
    pub(super) fn write<T: Default>(
        &self,
        add: impl FnOnce(&mut Writer<'_>) -> rusqlite::Result<T>,
    ) -> io::Result<T> {
        self.make_dir()?;
        let disk = p2p_sync_platform::fs::space_at(&self.dir)?;
        if disk.total > 0 && disk.available < MIN_FREE {
            return Err(io::ErrorKind::StorageFull.into());
        }
        self.transact(|db| add(&mut Writer::new(db, self.budget)?))
    }

    pub(in crate::sync::history) fn read(&self, content: &ContentHash) -> Option<Vec<u8>> {
        let sql = "SELECT data FROM texts WHERE content = ?1";
        let find = |db: &Connection| {
            db.query_row(sql, [content.as_bytes()], |row| row.get(0))
                .optional()
        };
        let data: Vec<u8> = self.transact(find).ok()??;
        let text = zstd::bulk::decompress(&data, usize::try_from(MAX_FILE).ok()?).ok()?;
        (ContentHash::of(&text) == *content).then_some(text)
    }

    /// Durably removes these contents.
    pub(crate) fn erase(&self, contents: &BTreeSet<ContentHash>) -> io::Result<()> {
        self.transact(|db| contents.iter().try_for_each(|content| remove(db, content)))?;
        // A commit ends by unlinking the rollback journal, which has the erased pages.
        match fs::File::open(&self.dir) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
            dir => dir?.sync_all(),
        }
    }

    /// Removes the contents that no file has had for `keep`.
    pub(crate) fn expire(&self, keep: Duration, is_current: impl Fn(&ContentHash) -> bool) -> io::Result<()> {
        let (now, keep) = (
            seconds(SystemTime::now()),
            i64::try_from(keep.as_secs()).unwrap_or(i64::MAX),
        );
        self.transact(|db| {
            let mut due = db.prepare("SELECT content, seen FROM texts WHERE seen <= ?1")?;
            let due = due.query_map([now - keep / 8], |row| {
                Ok((ContentHash::new(row.get(0)?), row.get(1)?))
            })?;
            for (content, seen) in due.collect::<Result<Vec<(_, i64)>, _>>()? {
                if is_current(&content) {
                    let mut renew = db.prepare_cached("UPDATE texts SET seen = ?2 WHERE content = ?1")?;
                    renew.execute((content.as_bytes(), now))?;
                } else if seen <= now - keep {
                    remove(db, &content)?;
                }
            }
            Ok(())
        })
    }

    /// Returns the default if there is no cache, or no longer one.
    fn transact<T: Default>(&self, work: impl FnOnce(&Connection) -> rusqlite::Result<T>) -> io::Result<T> {
        let _turn = self.turn.lock().unwrap_or_else(PoisonError::into_inner);
        if !self.dir.try_exists()? {
            return Ok(T::default());
        }
        let mut plain = fs::read_dir(&self.dir)?.collect::<io::Result<Vec<_>>>()?;
        plain.retain(|file| !file.file_name().to_string_lossy().starts_with(FILE));
        let result = Connection::open(self.dir.join(FILE)).and_then(|db| {
            db.execute_batch(SCHEMA)?;
            let mut writer = Writer::new(&db, self.budget)?;
            plain.iter().try_for_each(|file| writer.import(file))?;
            let value = work(&db)?;
            db.execute_batch("COMMIT").map(|()| value)
        });
        match result.as_ref().map_err(rusqlite::Error::sqlite_error_code) {
            Ok(_) => plain.iter().try_for_each(|file| fs::remove_file(file.path()))?,
            Err(Some(ErrorCode::DatabaseCorrupt | ErrorCode::NotADatabase)) => {
                tracing::warn!("The cache of merge ancestors is damaged; discarding it");
                fs::read_dir(&self.dir)?.try_for_each(|file| fs::remove_file(file?.path()))?;
                return Ok(T::default());
            }
            Err(_) => {}
        }
        result.map_err(io::Error::other)
    }
}

impl<'a> Writer<'a> {
    fn new(db: &'a Connection, budget: i64) -> rusqlite::Result<Self> {
        Ok(Self {
            db,
            budget,
            max_used: i64::MAX,
            compressor: Compressor::new(1).map_err(zstd_error)?,
        })
    }

    /// Returns whether a content is cached, and if so notes that a file was changed to it at this time.
    pub(super) fn renew(&self, content: &ContentHash, changed: i64) -> rusqlite::Result<bool> {
        let mut find = self
            .db
            .prepare_cached("SELECT changed FROM texts WHERE content = ?1")?;
        let known: Option<i64> = find
            .query_row([content.as_bytes()], |row| row.get(0))
            .optional()?;
        if known.is_some_and(|known| known < changed) {
            let mut renew = self
                .db
                .prepare_cached("UPDATE texts SET changed = ?2 WHERE content = ?1")?;
            renew.execute((content.as_bytes(), changed))?;
        }
        Ok(known.is_some())
    }

    /// Returns whether a content of this age is worth adding. The last quarter of the budget is left to newer ones, or the first
    /// edit of the oldest file would evict its own ancestor.
    pub(super) fn has_room(&mut self, changed: i64) -> rusqlite::Result<bool> {
        Ok(!self.exceeds(self.budget / 4 * 3)?
            || self
                .db
                .prepare_cached("SELECT 1 FROM texts WHERE changed < ?1")?
                .exists([changed])?)
    }

    /// Adds a content, and evicts the least recently changed ones that exceed the budget.
    pub(super) fn add(
        &mut self,
        content: &ContentHash,
        text: &[u8],
        changed: i64,
        seen: i64,
    ) -> rusqlite::Result<()> {
        let data = self.compressor.compress(text).map_err(zstd_error)?;
        self.max_used = self
            .max_used
            .saturating_add(ROW_OVERHEAD)
            .saturating_add_unsigned(data.len() as u64);
        let mut insert = self
            .db
            .prepare_cached("INSERT OR IGNORE INTO texts VALUES (?1, ?2, ?3, ?4)")?;
        insert.execute((content.as_bytes(), changed, seen, data))?;
        let evict = "DELETE FROM texts WHERE rowid = (SELECT rowid FROM texts ORDER BY changed LIMIT 1)";
        while self.exceeds(self.budget)? && self.db.execute(evict, [])? > 0 {}
        Ok(())
    }

    /// Returns whether the database uses more than this many bytes.
    fn exceeds(&mut self, bytes: i64) -> rusqlite::Result<bool> {
        if self.max_used > bytes {
            let sql = "SELECT (page_count - freelist_count) * page_size FROM pragma_page_count, pragma_freelist_count, pragma_page_size";
            self.max_used = self.db.prepare_cached(sql)?.query_row([], |row| row.get(0))?;
        }
        Ok(self.max_used > bytes)
    }

    /// Adds an earlier release's file, unless it is partial.
    fn import(&mut self, file: &fs::DirEntry) -> rusqlite::Result<()> {
        let seen = file
            .metadata()
            .and_then(|meta| meta.modified())
            .map_or(0, seconds);
        match fs::read(file.path()).map(|text| (ContentHash::of(&text), text)) {
            Ok((content, text)) if file.file_name() == *content.to_hex() => {
                self.add(&content, &text, seen, seen)
            }
            _ => Ok(()),
        }
    }
}

fn zstd_error(error: io::Error) -> rusqlite::Error {
    rusqlite::Error::ToSqlConversionFailure(error.into())
}

fn remove(db: &Connection, content: &ContentHash) -> rusqlite::Result<()> {
    db.prepare_cached("DELETE FROM texts WHERE content = ?1")?
        .execute([content.as_bytes()])
        .map(drop)
}

pub(super) fn seconds(time: SystemTime) -> i64 {
    i64::try_from(p2p_sync_folder::clock::wall_ms(time) / 1000).unwrap_or(i64::MAX)
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::PermissionsExt as _;

    use super::*;

    fn cache() -> (tempfile::TempDir, AncestorCache) {
        let dir = tempfile::tempdir().unwrap();
        let cache = AncestorCache::new(dir.path().join("texts"));
        (dir, cache)
    }

    fn keep(cache: &AncestorCache, text: &[u8], changed: i64) -> ContentHash {
        let (content, now) = (ContentHash::of(text), seconds(SystemTime::now()));
        cache
            .write(|writer| writer.add(&content, text, changed, now))
            .unwrap();
        content
    }

    /// Returns 32 KiB that do not compress.
    fn noise(seed: i64) -> Vec<u8> {
        (0..1024)
            .flat_map(|n| *ContentHash::of(format!("{seed} {n}").as_bytes()).as_bytes())
            .collect()
    }

    #[test]
    fn contents_are_private_and_compressed_and_damage_is_discarded() {
        let (_dir, cache) = cache();
        let text = b"line\n".repeat(50_000);
        let content = keep(&cache, &text, 1);
        assert_eq!(
            fs::metadata(&cache.dir).unwrap().permissions().mode() & 0o777,
            0o700
        );
        assert!(fs::metadata(cache.dir.join(FILE)).unwrap().len() < 50_000);
        fs::write(cache.dir.join(FILE), &text).unwrap();
        assert_eq!(cache.read(&content), None);
        assert_eq!(cache.read(&keep(&cache, &text, 1)), Some(text));
    }

    #[test]
    fn the_least_recently_changed_contents_are_evicted() {
        let (_dir, mut cache) = cache();
        cache.budget = 140 << 10;
        let kept = [5, 1, 4, 2, 3].map(|changed| keep(&cache, &noise(changed), changed));
        assert_eq!(
            kept.map(|content| cache.read(&content).is_some()),
            [true, false, true, false, true]
        );
        assert!(
            cache
                .write(|writer| Ok(!writer.has_room(2)? && writer.has_room(6)?))
                .unwrap()
        );
    }

    #[test]
    fn erasing_leaves_no_bytes_behind() {
        let (_dir, cache) = cache();
        let (secret, other) = (noise(1), keep(&cache, &noise(2), 1));
        let has_traces = || {
            let stored = fs::read(cache.dir.join(FILE)).unwrap();
            let pieces: BTreeSet<&[u8]> = secret.chunks(32).collect();
            stored.windows(32).any(|window| pieces.contains(window))
        };
        let content = keep(&cache, &secret, 1);
        assert!(has_traces());
        cache.erase(&[content].into()).unwrap();
        assert!(!has_traces() && cache.read(&other).is_some());
        assert_eq!(fs::read_dir(&cache.dir).unwrap().count(), 1);
    }

    #[test]
    fn the_files_of_earlier_releases_are_imported() {
        let ((_dir, cache), content) = (cache(), ContentHash::of(b"one\n"));
        fs::create_dir(&cache.dir).unwrap();
        fs::write(cache.dir.join(content.to_hex()), "one\n").unwrap();
        fs::write(cache.dir.join("new.17"), "partial").unwrap();
        assert_eq!(cache.read(&ContentHash::of(b"partial")), None);
        assert_eq!(fs::read_dir(&cache.dir).unwrap().count(), 1);
        assert_eq!(cache.read(&content).unwrap(), b"one\n");
    }

    #[test]
    fn the_cache_of_earlier_releases_leaves_the_state_directory() {
        let ((state, old), own) = (cache(), tempfile::tempdir().unwrap());
        let content = keep(&old, b"diary", 1);
        assert_eq!(
            AncestorCache::open(own.path(), state.path())
                .read(&content)
                .unwrap(),
            b"diary"
        );
        assert!(!old.dir.exists());
    }

    #[test]
    fn retention_removes_only_contents_that_are_no_longer_current() {
        let (_dir, cache) = cache();
        let [old, new] = [b"old", b"new"].map(|text| keep(&cache, text, 1));
        for (keep, stays) in [(Duration::from_hours(1), true), (Duration::ZERO, false)] {
            cache.expire(keep, |content| *content == new).unwrap();
            assert_eq!(cache.read(&old).is_some(), stays);
            assert!(cache.read(&new).is_some());
        }
    }
}
