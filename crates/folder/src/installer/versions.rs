//! Old versions: files that installs and restores took out of the folder, indexed by path, content and time.
//!
//! They are in `.p2p-sync/versions/<yyyymmdd>/<tx>-<name>`. They were moved there, not copied, so they still have their modes and
//! times. An append-only `index` in the same directory records the path that each came from. All integers are little-endian:
//!
//! ```text
//! len  u32   bytes of the body, 1 ..= MAX_RECORD
//! crc  u32   CRC-32C of the body
//! body       CBOR array [version = 1, name: bytes, path: bytes / null, kept at: uint ms since 1970, size: uint,
//!            mtime ns: int, mode: uint (type and permission bits), content: bytes 32 / null]
//! ```
//!
//! A record is written before its file is moved here; a later record with the same name replaces it. The index is only an aid,
//! and the files are authoritative: a torn tail is truncated, a record without a file is ignored, and a file without a record is
//! kept and gets a record when it is found. A crash loses at most the original paths of the versions kept in its last moments.
//! Nothing here depends on the store; a set of contents is kept in memory, at 24 bytes each.
//!
//! A background pass (`maintain`) replaces a plain file by a recipe, `<tx>+<name>`, that lists compressed chunks (`chunks`). The
//! version keeps its record and its place; [`Kept::open_version`] reads both forms.
//!
//! The copies of this device's own saves have a directory and a budget of their own (`saves`).

mod by_content;
mod chunks;
mod days;
mod index;
mod inventory;
mod keep;
mod maintain;
mod pack;
mod policy;
mod probe;
mod purge;
mod read;
mod recent;
mod requests;
mod saves;
mod seen;
mod unindexed;

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::path::{Path, PathBuf};
use std::sync::atomic::AtomicUsize;
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError};

use p2p_sync_core::ids::ContentHash;
use p2p_sync_core::rel_path::{OWN_DIR, RelPath};
use p2p_sync_platform::Errno;
use p2p_sync_platform::fs::{FileType, OFlags};

use self::days::{day_number, day_of, day_start_ms, day_text, millis};
use self::index::{Record, Records};
use self::inventory::Item;
pub(super) use self::keep::{Keep, KeepOutcome};
use self::maintain::Maintainer;
pub use self::maintain::{Maintained, Maintenance};
pub use self::policy::PathHistory;
pub use self::purge::{Purged, Retention, SizeLimit};
pub use self::requests::{Prune, Usage};
pub use self::saves::{SavedFiles, Saves};
use self::unindexed::Unindexed;
use super::slots::{SHORT_NAME, cut};
use crate::journal::Tx;
use crate::vfs::{Handle, lstat_at};
use crate::work_dir::WorkDir;

/// The file name of a day's index.
const INDEX: &[u8] = b"index";
/// The number of bytes of the original name that are repeated in the name of a kept version, after the tx and a hyphen.
const VERSION_NAME_BYTES: usize = SHORT_NAME - 17;
/// The same for names from earlier releases, which may be cut within a character.
const FORMER_NAME_BYTES: usize = 200;
/// The maximum number of versions that can be found by content; versions beyond it can be found only by path.
const MAX_CONTENTS: usize = 4 << 20;
/// The buffer size for hashing a version.
const HASH_BUFFER: usize = 1 << 20;

/// A kept version.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct KeptFile {
    /// The path of its plain file, relative to the folder. Once it is packed, only [`Kept::open_version`] can open it.
    pub place: RelPath,
    /// The install or restore that took it out of the folder, 16 hexadecimal digits.
    pub tx: String,
    /// Its original path; `None` if that was lost in a crash.
    pub path: Option<RelPath>,
    /// When it was taken out of the folder, in milliseconds since 1970.
    pub kept_at_ms: u64,
    /// Its length in bytes.
    pub size: u64,
    /// Its modification time in nanoseconds since 1970.
    pub mtime_ns: i64,
    /// File type and permission bits.
    pub mode: u32,
    /// The hash of its content; `None` for a link, and as long as it is not known.
    pub content: Option<ContentHash>,
}

impl KeptFile {
    /// Returns whether it is a symbolic link.
    #[must_use]
    pub fn is_link(&self) -> bool {
        FileType::from_raw_mode(self.mode) == FileType::Symlink
    }
}

/// The kept versions of one folder.
#[derive(Debug)]
pub struct Kept {
    path: PathBuf,
    dir: Arc<WorkDir>,
    /// Unset unless the daemon keeps own saves.
    saves: OnceLock<Arc<Saves>>,
    state: Mutex<State>,
    /// The last recorded time of the wall clock, in milliseconds since 1970; locked while it is being recorded.
    noted: Mutex<Option<u64>>,
    maintainer: Mutex<Maintainer>,
    /// The number of user requests that wait for `maintainer`.
    waiting: AtomicUsize,
    /// Locked while a probe has moved a file away from its place.
    relinking: Mutex<()>,
}

#[derive(Debug, Default)]
struct State {
    /// The first 8 bytes of the content hash, the day, and the offset of the record in the day's index.
    contents: BTreeSet<(u64, u32, u64)>,
    /// Replaced files in their slots, whose installs are not yet stored.
    slots: BTreeSet<(ContentHash, Tx)>,
    /// Versions that a program may still write to, by day and name.
    pinned: BTreeSet<(u32, Vec<u8>)>,
    /// The index that was last written to.
    open: Option<OpenIndex>,
    /// The number of bytes kept since the last purge.
    grown: u64,
    /// The days and offsets of the records of the versions that were kept since the last pass.
    recent: BTreeSet<(u32, u64)>,
    /// Whether the next pass must list all versions.
    needs_full_pass: bool,
    unindexed: Unindexed,
}

#[derive(Debug)]
struct OpenIndex {
    day: u32,
    file: Handle,
    dir: Handle,
    /// Whether something was written that is not yet durable.
    dirty: bool,
}

impl Kept {
    fn new(path: PathBuf, dir: WorkDir) -> Self {
        Self {
            path,
            dir: Arc::new(dir),
            saves: OnceLock::new(),
            state: Mutex::default(),
            noted: Mutex::default(),
            maintainer: Mutex::default(),
            waiting: AtomicUsize::new(0),
            relinking: Mutex::default(),
        }
    }

    /// Opens the old versions in the directory `versions` and reads their indexes; torn tails are truncated.
    pub(super) fn open(path: PathBuf, dir: WorkDir) -> io::Result<Self> {
        let kept = Self::new(path, dir);
        if let Err(error) = kept.recover_probes() {
            tracing::warn!(%error, "Cannot move an old version back to its place");
        }
        let top = kept.dir.get();
        for name in top
            .names()?
            .iter()
            .filter(|name| name.ends_with(keep::UNFINISHED.as_bytes()))
        {
            top.remove(name)?;
        }
        for day in kept.days()? {
            if let Err(error) = kept.load(day) {
                tracing::warn!(day, %error, "Cannot read the index of old versions");
            }
        }
        Ok(kept)
    }

    /// Returns the directory of the old versions.
    #[must_use]
    pub fn path(&self) -> &Path {
        &self.path
    }

    /// Returns the versions of a path, newest first. Reads all indexes.
    ///
    /// # Errors
    /// If a directory cannot be read.
    pub fn of_path(&self, path: &RelPath) -> io::Result<Vec<KeptFile>> {
        let mut files = self.find(|record| record.path.as_ref() == Some(path))?;
        files.extend(
            self.saves()
                .into_iter()
                .flat_map(|saves| saves.replaced(Some(path))),
        );
        files.sort_by_key(|file| std::cmp::Reverse(file.kept_at_ms));
        Ok(files)
    }

    /// Returns the copies of own saves.
    #[must_use]
    pub fn saves(&self) -> Option<&Saves> {
        self.saves.get().map(|saves| &**saves)
    }

    /// Returns all versions except own saves, newest first.
    ///
    /// # Errors
    /// As [`of_path`](Self::of_path).
    pub fn all(&self) -> io::Result<Vec<KeptFile>> {
        self.find(|_| true)
    }

    fn find(&self, wanted: impl Fn(&Record) -> bool) -> io::Result<Vec<KeptFile>> {
        let mut found = Vec::new();
        for day in self.days()?.into_iter().rev() {
            let records = self.records(day)?.into_values().map(|(_, record)| record);
            let mut files: Vec<KeptFile> = records
                .filter(|record| wanted(record) && self.exists(day, &record.name))
                .filter_map(|record| kept_file(day, record))
                .collect();
            files.sort_by(|a, b| (b.kept_at_ms, &b.place).cmp(&(a.kept_at_ms, &a.place)));
            found.extend(files);
        }
        Ok(found)
    }

    /// Returns the content of a version. If it is not known yet, hashes the file and records the result.
    ///
    /// # Errors
    /// If the file cannot be read.
    pub fn content_of(&self, file: &KeptFile) -> io::Result<ContentHash> {
        if let Some(content) = file.content {
            return Ok(content);
        }
        let (day, name) = day_and_name(&file.place)?;
        let dir = self.dir.get().open_dir(day_text(day))?;
        let content = self.copy_to(file, &mut io::sink())?;
        let known = self.records(day)?.remove(&name).map(|(_, record)| record);
        self.note_content(day, &dir, name, known, content)?;
        Ok(content)
    }

    /// Returns the target of a link.
    ///
    /// # Errors
    /// If it cannot be read.
    pub fn link_text(&self, file: &KeptFile) -> io::Result<Vec<u8>> {
        let (day, name) = day_and_name(&file.place)?;
        let dir = self.dir.get().open_dir(day_text(day))?;
        Ok(dir.read_link(&name)?)
    }

    /// Records that this version is no longer watched for writes.
    pub(super) fn unpin(&self, place: &RelPath) {
        if let Ok(key) = day_and_name(place) {
            self.state().pinned.remove(&key);
        }
    }

    /// Makes all kept versions durable, with one flush.
    pub(super) fn sync(&self) -> io::Result<()> {
        let mut state = self.state();
        let Some(open) = state.open.as_mut().filter(|open| open.dirty) else {
            return Ok(());
        };
        open.file.sync_if_it_can()?;
        open.dir.sync_if_it_can()?;
        open.dirty = false;
        Ok(())
    }

    /// Returns the path of the version that an install kept, if there is one.
    pub(super) fn find_version(&self, tx: Tx, of: &RelPath) -> io::Result<Option<RelPath>> {
        let former = of.file_name();
        let former = &former[..former.len().min(FORMER_NAME_BYTES)];
        let names = [version_name(tx, Some(of)), named(tx, former)];
        for day in self.days()?.into_iter().rev() {
            if let Some(name) = names.iter().find(|name| self.exists(day, name)) {
                return Ok(place(day, name));
            }
        }
        Ok(None)
    }

    /// Creates the missing records of versions, and adds missing content hashes, for which it reads the files. Ends early when
    /// `stop` returns `true`.
    ///
    /// # Errors
    /// If a directory cannot be read; a version that cannot be read is skipped.
    pub fn complete(&self, stop: &dyn Fn() -> bool) -> io::Result<()> {
        let _maintainer = lock(&self.maintainer);
        self.complete_items(&mut self.items()?, stop);
        Ok(())
    }

    fn complete_items(&self, items: &mut [Item], stop: &dyn Fn() -> bool) {
        for item in items.iter_mut().filter(|item| !item.record.is_link()) {
            // The installer deals with a watched file that was written to.
            let is_due = if item.offset.is_some() {
                item.record.content.is_none()
            } else {
                !self.is_pinned(item)
            };
            if is_due && let Err(error) = self.complete_item(item, stop) {
                tracing::debug!(%error, "Cannot index an old version");
            }
        }
    }

    fn complete_item(&self, item: &mut Item, stop: &dyn Fn() -> bool) -> io::Result<()> {
        let dir = self.dir.get().open_dir(day_text(item.day))?;
        if item.record.content.is_none() {
            item.record.content = Some(hash(&dir, &item.record.name, stop)?);
        }
        self.append(item.day, &dir, std::slice::from_ref(&item.record))
            .map(drop)
    }

    fn is_pinned(&self, item: &Item) -> bool {
        self.state()
            .pinned
            .contains(&(item.day, item.record.name.clone()))
    }

    fn note_content(
        &self,
        day: u32,
        dir: &Handle,
        name: Vec<u8>,
        known: Option<Record>,
        content: ContentHash,
    ) -> io::Result<()> {
        let Some(stat) = lstat_at(dir, &name)? else {
            return Ok(());
        };
        let fingerprint = stat.fingerprint();
        let record = Record {
            content: Some(content),
            ..known.unwrap_or_else(|| Record {
                name,
                path: None,
                kept_at_ms: day_start_ms(day),
                size: fingerprint.size,
                mtime_ns: fingerprint.mtime_ns,
                mode: fingerprint.mode,
                content: None,
            })
        };
        self.append(day, dir, &[record]).map(drop)
    }

    /// Appends records to a day's index with one write, and returns their offsets.
    fn append(&self, day: u32, dir: &Handle, records: &[Record]) -> io::Result<Vec<u64>> {
        let mut state = self.state();
        // The directory may have been emptied by hand.
        let is_good = |open: &OpenIndex| open.day == day && is_linked(&open.file);
        if !state.open.as_ref().is_some_and(is_good) {
            if let Some(open) = state.open.as_ref().filter(|open| open.dirty) {
                open.file.sync_if_it_can()?;
            }
            let file = dir.open(INDEX, OFlags::RDWR | OFlags::CREATE | OFlags::APPEND)?;
            let (dir, dirty) = (dir.again()?, false);
            state.open = Some(OpenIndex {
                day,
                file,
                dir,
                dirty,
            });
        }
        let Some(open) = state.open.as_mut() else {
            return Ok(Vec::new());
        };
        let mut at = open.file.stat()?.size;
        let mut bytes = Vec::new();
        let mut offsets = Vec::with_capacity(records.len());
        for record in records {
            let len = bytes.len();
            record.append_to(&mut bytes);
            offsets.push(at);
            at += (bytes.len() - len) as u64;
        }
        open.dirty = true;
        let start = offsets.first().copied().unwrap_or(at);
        if let Err(e) = io::Write::write_all(&mut &open.file, &bytes) {
            // An incomplete record would hide those that follow.
            let _ = open.file.truncate(start);
            return Err(e);
        }
        for (record, offset) in records.iter().zip(&offsets) {
            state.note(day, *offset, record);
        }
        Ok(offsets)
    }

    /// Reads a day's index into memory and truncates its torn tail.
    fn load(&self, day: u32) -> io::Result<()> {
        let Some(file) = self.open_index(day, OFlags::RDWR)? else {
            return Ok(());
        };
        let mut records = Records::new(&file);
        for (offset, record) in records.by_ref() {
            self.state().note(day, offset, &record);
        }
        let end = records.end();
        if file.stat()?.size > end {
            file.truncate(end)?;
        }
        Ok(())
    }

    /// Returns the last record of each name, with its offset.
    fn records(&self, day: u32) -> io::Result<BTreeMap<Vec<u8>, (u64, Record)>> {
        let Some(file) = self.open_index(day, OFlags::RDONLY)? else {
            return Ok(BTreeMap::new());
        };
        Ok(Records::new(&file)
            .map(|(offset, record)| (record.name.clone(), (offset, record)))
            .collect())
    }

    fn read_at(&self, day: u32, offset: u64) -> io::Result<Option<Record>> {
        let file = self.open_index(day, OFlags::RDONLY)?;
        Ok(file
            .and_then(|file| Records::from(&file, offset).next())
            .map(|(_, record)| record))
    }

    fn open_index(&self, day: u32, access: OFlags) -> io::Result<Option<Handle>> {
        let dir = self.dir.get().open_dir(day_text(day));
        match dir.and_then(|dir| dir.open(INDEX, access | OFlags::NONBLOCK)) {
            Ok(file) => Ok(Some(file)),
            Err(Errno::NOENT) => Ok(None),
            Err(e) => Err(e.into()),
        }
    }

    fn exists(&self, day: u32, name: &[u8]) -> bool {
        let dir = self.dir.get().open_dir(day_text(day));
        let _relinking = lock(&self.relinking);
        dir.is_ok_and(|dir| dir.stat_at(name).is_ok() || dir.stat_at(&recipe_name(name)).is_ok())
    }

    /// Returns the days that have versions, oldest first.
    fn days(&self) -> io::Result<Vec<u32>> {
        let mut days: Vec<u32> = self
            .dir
            .get()
            .names()?
            .iter()
            .filter_map(|name| day_of(name))
            .collect();
        days.sort_unstable();
        Ok(days)
    }

    fn state(&self) -> MutexGuard<'_, State> {
        lock(&self.state)
    }
}

impl State {
    fn note(&mut self, day: u32, offset: u64, record: &Record) {
        if let Some(content) = record.content.filter(|_| self.contents.len() < MAX_CONTENTS) {
            self.contents.insert((prefix(&content), day, offset));
        }
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    // No operation can panic between related changes, so the state is consistent.
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

fn recipe_name(plain: &[u8]) -> Vec<u8> {
    replace_separator(plain.to_vec(), b'-', b'+')
}

fn plain_name(name: Vec<u8>) -> Vec<u8> {
    replace_separator(name, b'+', b'-')
}

fn replace_separator(mut name: Vec<u8>, from: u8, to: u8) -> Vec<u8> {
    if name.get(16) == Some(&from) {
        name[16] = to;
    }
    name
}

fn is_linked(file: &Handle) -> bool {
    file.stat().is_ok_and(|stat| stat.links > 0)
}

/// Returns the content hash of a regular file.
pub(super) fn hash(dir: &Handle, name: &[u8], stop: &dyn Fn() -> bool) -> io::Result<ContentHash> {
    let file = dir.open_file(name)?;
    if file.stat()?.file_type() != FileType::RegularFile {
        return Err(io::Error::other("not a regular file"));
    }
    let mut hasher = blake3::Hasher::new();
    let mut buffer = vec![0; HASH_BUFFER];
    loop {
        if stop() {
            return Err(io::ErrorKind::Interrupted.into());
        }
        match io::Read::read(&mut &file, &mut buffer)? {
            0 => return Ok(ContentHash::new(*hasher.finalize().as_bytes())),
            count => hasher.update(&buffer[..count]),
        };
    }
}

fn kept_file(day: u32, record: Record) -> Option<KeptFile> {
    Some(KeptFile {
        place: place(day, &record.name)?,
        tx: String::from_utf8(record.name.get(..16)?.to_vec()).ok()?,
        path: record.path,
        kept_at_ms: record.kept_at_ms,
        size: record.size,
        mtime_ns: record.mtime_ns,
        mode: record.mode,
        content: record.content,
    })
}

/// Returns the file name of a kept version; if its path is not known, the name contains `unknown`.
fn version_name(tx: Tx, of: Option<&RelPath>) -> Vec<u8> {
    let name = of.map_or(&b"unknown"[..], RelPath::file_name);
    named(tx, cut(name, VERSION_NAME_BYTES))
}

fn named(tx: Tx, name: &[u8]) -> Vec<u8> {
    [tx.to_hex().as_bytes(), b"-", name].concat()
}

fn place(day: u32, name: &[u8]) -> Option<RelPath> {
    RelPath::parse([OWN_DIR, b"/versions/", day_text(day).as_bytes(), b"/", name].concat()).ok()
}

fn slot_path(tx: Tx) -> Option<RelPath> {
    RelPath::parse([OWN_DIR, b"/tmp/", tx.slot().as_bytes()].concat()).ok()
}

fn day_and_name(place: &RelPath) -> io::Result<(u32, Vec<u8>)> {
    let day = place.components().nth(2).and_then(day_of);
    let day = day.ok_or_else(|| io::Error::other("invalid path for an old version"))?;
    Ok((day, place.file_name().to_vec()))
}

fn prefix(content: &ContentHash) -> u64 {
    let mut first = [0; 8];
    first.copy_from_slice(&content.as_bytes()[..8]);
    u64::from_be_bytes(first)
}

/// Returns the path of the directory of old versions, for messages.
pub(super) fn versions_path(root: &Path) -> PathBuf {
    crate::own_dir::resolve(root, ".p2p-sync/versions")
}

#[cfg(test)]
mod tests;
