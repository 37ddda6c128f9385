//! Snapshots of databases that are in use: `.p2p-sync/snapshots/<content hash>`. Peers are served from them, because the database
//! file lacks the commits in its log, or has changed again.
//!
//! Snapshots are a cache and are not synced to disk: the first scan after a start takes them again.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::path::Path;
use std::time::{Duration, Instant};

use p2p_sync_core::content::Manifest;
use p2p_sync_core::file_set::sqlite::Sidecar;
use p2p_sync_core::ids::ContentHash;
use p2p_sync_core::rel_path::{OWN_DIR, RelPath};
use p2p_sync_core::tree::Fingerprint;
use p2p_sync_platform::Errno;
use p2p_sync_platform::fs::{Mode, OFlags};

use super::database::{Database, Reading, logged};
use super::wal::Wal;
use crate::free_space::{Reserve, SharedReserve};
use crate::vfs::{Handle, Root, times};

const DIR: &str = "snapshots";
/// The name of the snapshot that is being written.
const UNFINISHED: &str = "new";
/// A database that changed this recently is likely to change again before peers have fetched it.
const ACTIVE: Duration = Duration::from_secs(10);
/// The limits of the search for a pause between two transactions; other files wait meanwhile.
const MAX_ATTEMPTS: u32 = 100;
const MAX_SEARCH: Duration = Duration::from_millis(250);
const PAUSE: Duration = Duration::from_millis(1);
/// After a snapshot, the next of that database waits for as long as its bytes take at this rate, up to [`MAX_REST`]. This
/// spares the disk, and lets peers finish fetching one state before the next replaces it.
const BYTES_PER_SECOND: u64 = 2 << 20;
const MAX_REST: Duration = Duration::from_secs(120);

/// Returns the path of the snapshot with a content, if there is one. `sibling` is any directory in `.p2p-sync`.
#[must_use]
pub fn find_snapshot(sibling: &Path, content: &ContentHash) -> Option<RelPath> {
    let name = content.to_hex();
    if !sibling.with_file_name(DIR).join(&name).exists() {
        return None;
    }
    RelPath::parse(format!("{}/{DIR}/{name}", String::from_utf8_lossy(OWN_DIR))).ok()
}

/// Returns the contents of all snapshots. `sibling` is any directory in `.p2p-sync`.
#[must_use]
pub fn list_snapshots(sibling: &Path) -> BTreeSet<ContentHash> {
    let entries = std::fs::read_dir(sibling.with_file_name(DIR))
        .into_iter()
        .flatten()
        .flatten();
    entries
        .filter_map(|entry| ContentHash::from_hex(entry.file_name().to_str()?).ok())
        .collect()
}

/// Opens the snapshot with a content, if there is one.
pub(crate) fn open_snapshot(root: &Root, content: &ContentHash) -> Option<Handle> {
    let path = format!("{}/{DIR}/{}", String::from_utf8_lossy(OWN_DIR), content.to_hex());
    root.open_file(&RelPath::parse(path).ok()?).ok()
}

/// The newest snapshot of a database.
#[derive(Debug)]
struct Snapshot {
    manifest: Manifest,
    /// The snapshot before, which peers may still be fetching.
    previous: Option<ContentHash>,
    /// The fingerprints of the database and its log, if the snapshot includes one.
    source: Option<[Fingerprint; 2]>,
    taken_at: Instant,
}

/// The snapshots of a folder.
#[derive(Debug)]
pub(crate) struct Snapshots {
    newest: BTreeMap<RelPath, Snapshot>,
    pub(crate) reserve: SharedReserve,
}

impl Default for Snapshots {
    fn default() -> Self {
        Self {
            newest: BTreeMap::new(),
            reserve: Reserve::Bytes(0).into(),
        }
    }
}

impl Snapshots {
    /// Reads a committed state of a database, into a snapshot if the file cannot be relied on to serve it. `is_known` is `false`
    /// for a new file, which is more likely a copy than in use.
    pub(crate) fn read(&mut self, database: &Database<'_>, is_known: bool) -> io::Result<Reading> {
        let Database { root, path, .. } = *database;
        let now = times::now_ns(root);
        let file = database.fingerprint()?.ok_or(io::ErrorKind::NotFound)?;
        let log = Wal::open(root, path)?.map(|wal| wal.file.stat()).transpose()?;
        let source = log.map(|log| [file, log.fingerprint()]);
        let is_active = is_known && Duration::from_nanos(file.mtime_ns.abs_diff(now)) < ACTIVE;
        if log.is_none() && !is_active {
            return attempts(database, None);
        }
        if let Some(reading) = self.without_reading(root, path, source) {
            return Ok(reading);
        }
        let reading = match self.take(database, file.size + log.map_or(0, |log| log.size)) {
            Err(_) if log.is_none() => return attempts(database, None),
            other => other?,
        };
        if let Reading::File(manifest, _) | Reading::Logged(manifest, _) = &reading {
            let source = source
                .unwrap_or_default()
                .map(|each| times::remembered(each, now));
            let snapshot = Snapshot {
                manifest: manifest.clone(),
                previous: self.newest.get(path).map(|last| last.manifest.content()),
                source: matches!(reading, Reading::Logged(..)).then_some(source),
                taken_at: root.instant(),
            };
            self.newest.insert(path.clone(), snapshot);
        }
        Ok(reading)
    }

    /// Answers from the last snapshot if that is current, or puts the read off if it is too recent.
    fn without_reading(
        &self,
        root: &Root,
        path: &RelPath,
        source: Option<[Fingerprint; 2]>,
    ) -> Option<Reading> {
        let last = self.newest.get(path)?;
        open_dir(root)
            .ok()?
            .stat_at(last.manifest.content().to_hex().as_bytes())
            .ok()?;
        if let Some([file, log]) = source.filter(|_| source == last.source) {
            return Some(Reading::Logged(last.manifest.clone(), logged(file, log)));
        }
        let rest = Duration::from_secs(last.manifest.size() / BYTES_PER_SECOND).min(MAX_REST);
        let was_closed = source.is_none() && last.source.is_some();
        (!was_closed && root.instant() < last.taken_at + rest).then_some(Reading::Unstable)
    }

    fn take(&self, database: &Database<'_>, size: u64) -> io::Result<Reading> {
        match database
            .root
            .own_parent()
            .open_dir(OWN_DIR)?
            .make_dir(DIR.as_bytes(), Mode::RWXU)
        {
            Ok(()) | Err(Errno::EXIST) => {}
            Err(error) => return Err(error.into()),
        }
        let dir = open_dir(database.root)?;
        dir.kernel().map_or(Ok(()), |fd| self.reserve.check(fd, size))?;
        let _ = dir.remove(UNFINISHED);
        let copy = dir.open(UNFINISHED, OFlags::RDWR | OFlags::CREATE | OFlags::EXCL)?;
        let reading = attempts(database, Some(&copy));
        match &reading {
            Ok(Reading::File(manifest, _) | Reading::Logged(manifest, _)) => {
                dir.rename(UNFINISHED, &dir, manifest.content().to_hex())?;
            }
            _ => dir.remove(UNFINISHED)?,
        }
        reading
    }

    /// Removes the snapshots that are no longer needed. `published` returns the content that the index has for a path.
    pub(crate) fn expire(&mut self, root: &Root, published: impl Fn(&RelPath) -> Option<ContentHash>) {
        let mut needed = BTreeSet::new();
        self.newest.retain(|path, snapshot| {
            let is_recent = root.instant() < snapshot.taken_at + ACTIVE;
            let has = |kind: Sidecar| {
                kind.of(path)
                    .is_some_and(|path| !matches!(root.lstat(&path), Ok(None)))
            };
            let stays = is_recent || has(Sidecar::Wal) || has(Sidecar::Journal);
            if stays {
                let contents = [
                    Some(snapshot.manifest.content()),
                    snapshot.previous.filter(|_| is_recent),
                    published(path),
                ];
                needed.extend(
                    contents
                        .iter()
                        .flatten()
                        .map(|content| content.to_hex().into_bytes()),
                );
            }
            stays
        });
        let Ok(dir) = open_dir(root) else { return };
        for name in dir.names().unwrap_or_default() {
            if !needed.contains(&name)
                && let Err(error) = dir.remove(&name)
            {
                tracing::debug!(%error, "Cannot remove a database snapshot");
            }
        }
    }
}

fn open_dir(root: &Root) -> Result<Handle, Errno> {
    root.own_parent().open_dir(OWN_DIR)?.open_dir(DIR)
}

/// Reads until an attempt succeeds. The log is pinned only after a first attempt has failed.
fn attempts(database: &Database<'_>, copy: Option<&Handle>) -> io::Result<Reading> {
    let mut reading = database.read(copy)?;
    let end = database.root.instant() + MAX_SEARCH;
    let mut pin = None;
    for _ in 1..MAX_ATTEMPTS {
        if matches!(reading, Reading::File(..) | Reading::Logged(..)) || database.root.instant() > end {
            break;
        }
        std::thread::sleep(PAUSE);
        pin = pin.or_else(|| database.pin_log());
        copy.map_or(Ok(()), |copy| copy.truncate(0))?;
        reading = database.read(copy)?;
    }
    Ok(reading)
}
