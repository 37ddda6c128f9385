//! Reads and hashes files, and detects changes made to them meanwhile.

mod large;

use std::collections::BTreeMap;
use std::io::{self, Read};
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::{Mutex, PoisonError};

use p2p_sync_core::content::{Manifest, ManifestHasher, chunk_count};
use p2p_sync_core::ids::ContentHash;
use p2p_sync_core::rel_path::RelPath;
use p2p_sync_core::tree::Fingerprint;
use p2p_sync_platform::fs::FileType;

use self::large::{MIN_CHUNKS, hash_large};
use super::durable::Disk;
use crate::checksums::Checksums;
use crate::file_set::{head, is_companion, is_database};
use crate::in_use::{InUse, Purpose};
use crate::vfs::{Handle, Root, Stat, times};

/// The number of threads that hash at the same time; more would slow down the user's own programs.
const HASH_THREADS: usize = 2;
/// The number of bytes read at once: one chunk, so that the hasher gets whole chunks.
const BUFFER: usize = 1 << 20;
/// The result of hashing one file.
#[derive(Debug)]
pub(super) enum Hashed {
    /// The file's manifest and fingerprint. If the file is so recent that a later change might not be visible in its times, the
    /// change time in the fingerprint is 0, which no file has: the next scan finds the file changed and hashes it again.
    Stable(Manifest, Fingerprint),
    /// The file is recorded at another path with this content and fingerprint, and was not read.
    Moved(ContentHash, Fingerprint),
    /// The file is a database, which must be read together with its sidecars.
    Database,
    /// The manifest of a database with the commits in its log, and a fingerprint that never matches.
    Snapshot(Manifest, Fingerprint),
    /// The file cannot be published now, for this reason.
    Postponed(String),
    /// The file could not be synced to disk.
    Refused(io::Error),
    /// The file changed or disappeared while it was read.
    Unstable,
    /// Stopped by the caller.
    Stopped,
    /// The file cannot be read.
    Failed(io::Error),
}

/// Returns the recorded content of the file with an index and a fingerprint, if it need not be read.
pub(super) type Recorded<'a> = &'a (dyn Fn(usize, &Fingerprint) -> Option<ContentHash> + Sync);

/// Hashes files and returns the results in the order of `paths`. Each file is first synced with `disk`, if given.
pub(super) fn hash_all(
    root: &Root,
    (paths, recorded): (&[&RelPath], Recorded<'_>),
    in_use: &InUse,
    checksums: &Checksums,
    stop: &AtomicBool,
    disk: Option<&Disk>,
) -> Vec<Hashed> {
    let threads = root.dir().threads(HASH_THREADS);
    let is_single = paths.len() < 2;
    let next = AtomicUsize::new(0);
    let results = Mutex::new(BTreeMap::new());
    let work = || {
        let mut reader = Reader {
            root,
            disk,
            checksums,
            stop,
            threads: if is_single { threads } else { 1 },
            buffer: Vec::new(),
        };
        loop {
            let at = next.fetch_add(1, Ordering::Relaxed);
            let Some(path) = paths.get(at) else { break };
            let using = in_use.begin([*path], Purpose::Hash);
            let hashed = reader.hash(path, |fingerprint| recorded(at, fingerprint));
            drop(using);
            results
                .lock()
                .unwrap_or_else(PoisonError::into_inner)
                .insert(at, hashed);
        }
    };
    if is_single || threads < 2 {
        work();
    } else {
        std::thread::scope(|scope| {
            for _ in 1..threads {
                scope.spawn(work);
            }
            work();
        });
    }
    let mut results = results.into_inner().unwrap_or_else(PoisonError::into_inner);
    (0..paths.len())
        .map(|at| results.remove(&at).unwrap_or(Hashed::Unstable))
        .collect()
}

/// Hashes one file after the other.
struct Reader<'a> {
    root: &'a Root,
    disk: Option<&'a Disk>,
    checksums: &'a Checksums,
    stop: &'a AtomicBool,
    /// The number of threads for one file.
    threads: usize,
    buffer: Vec<u8>,
}

impl Reader<'_> {
    fn hash(&mut self, path: &RelPath, recorded: impl Fn(&Fingerprint) -> Option<ContentHash>) -> Hashed {
        match self.read_stable(path, recorded) {
            Ok(hashed) => hashed,
            Err(e) if matches!(e.kind(), io::ErrorKind::NotFound | io::ErrorKind::NotADirectory) => {
                Hashed::Unstable
            }
            Err(e) if p2p_sync_platform::Errno::from_io_error(&e) == Some(p2p_sync_platform::Errno::LOOP) => {
                Hashed::Unstable
            }
            Err(e) => Hashed::Failed(e),
        }
    }

    fn read_stable(
        &mut self,
        path: &RelPath,
        recorded: impl Fn(&Fingerprint) -> Option<ContentHash>,
    ) -> io::Result<Hashed> {
        let root = self.root;
        let file = root.open_file(path)?;
        let (looked_at, before) = self.look_at(&file)?;
        if before.file_type() != FileType::RegularFile {
            return Ok(Hashed::Unstable);
        }
        let before = before.fingerprint();
        // A sidecar that was still empty when the walk saw it.
        if is_companion(root, path, || head(&file).ok()) && !path.is_own() {
            return Ok(Hashed::Unstable);
        }
        if is_database(root, path, &file, before.size)? {
            return Ok(Hashed::Database);
        }
        if let Some(content) = recorded(&before) {
            return Ok(Hashed::Moved(content, before));
        }
        if let Some(error) = self.disk.and_then(|disk| disk.sync(&file, root).err()) {
            return Ok(Hashed::Refused(error));
        }
        let manifest = if is_large(before.size) {
            hash_large(&file, before.size, self.threads, self.checksums, self.stop)?
        } else {
            self.read(&file, before.size)?
        };
        if self.stop.load(Ordering::Relaxed) {
            return Ok(Hashed::Stopped);
        }
        let named = root.lstat(path)?.map(|s| s.fingerprint());
        let manifest = manifest.filter(|manifest| named == Some(before) && manifest.size() == before.size);
        Ok(manifest.map_or(Hashed::Unstable, |manifest| {
            Hashed::Stable(manifest, times::remembered(before, looked_at))
        }))
    }

    /// Returns the time, and then the status of a file. One that was changed in this tick of the clock has to be read once more
    /// later, so for a large one the next tick is waited for. Not if it was synced already: a write through a mapping since then
    /// would leave a page open to further ones, which change no time.
    fn look_at(&self, file: &Handle) -> io::Result<(i64, Stat)> {
        let (now, stat) = (times::now_ns(self.root), file.stat()?);
        let may_wait = is_large(stat.size) && self.disk.is_some() && file.kernel().is_some();
        let Some(wait) = times::until_next_tick(&stat.fingerprint(), now).filter(|_| may_wait) else {
            return Ok((now, stat));
        };
        std::thread::sleep(wait);
        Ok((times::now_ns(self.root), file.stat()?))
    }

    /// Hashes a file that had this size; it may be another one now. Returns `None` if it was stopped.
    fn read(&mut self, file: &Handle, expected: u64) -> io::Result<Option<Manifest>> {
        let mut hasher = ManifestHasher::new();
        let room = usize::try_from(expected)
            .unwrap_or(BUFFER)
            .saturating_add(1)
            .min(BUFFER);
        if self.buffer.len() < room {
            self.buffer.resize(room, 0);
        }
        let mut size = 0;
        while !self.stop.load(Ordering::Relaxed) {
            let filled = fill(file, &mut self.buffer, expected - size)?;
            hasher.update(&self.buffer[..filled]);
            size += filled as u64;
            if filled < self.buffer.len() || size > expected {
                return Ok(Some(hasher.finish()));
            }
        }
        Ok(None)
    }
}

fn is_large(size: u64) -> bool {
    chunk_count(size) >= MIN_CHUNKS
}

/// Reads until the buffer is full or the file ends. A read that stops just where the `expected` bytes end has found the end.
fn fill(mut file: &Handle, buffer: &mut [u8], expected: u64) -> io::Result<usize> {
    let mut filled = 0;
    while filled < buffer.len() {
        match file.read(&mut buffer[filled..]) {
            Ok(0) => break,
            Ok(n) if (filled + n) as u64 == expected => return Ok(filled + n),
            Ok(n) => filled += n,
            Err(e) if e.kind() == io::ErrorKind::Interrupted => {}
            Err(e) => return Err(e),
        }
    }
    Ok(filled)
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::Ordering;

    use super::*;

    #[test]
    fn a_large_file_that_was_saved_just_now_need_not_be_read_again() {
        let dir = tempfile::tempdir().unwrap();
        let (root, path) = (Root::open(dir.path()).unwrap(), RelPath::parse("large").unwrap());
        let large = std::fs::File::create(root.full(&path)).unwrap();
        large.set_len(MIN_CHUNKS << 20).unwrap();
        let (in_use, checksums, stop, disk) = Default::default();
        let hashed = hash_all(
            &root,
            (&[&path], &|_, _| None),
            &in_use,
            &checksums,
            &stop,
            Some(&disk),
        );
        let [Hashed::Stable(_, remembered)] = hashed[..] else {
            panic!("{hashed:?}")
        };
        assert_eq!(remembered, root.lstat(&path).unwrap().unwrap().fingerprint());
    }

    #[test]
    fn a_file_is_in_use_while_it_is_read() {
        let dir = tempfile::tempdir().unwrap();
        // A sparse file, large enough that hashing is still running when it is checked.
        let large = std::fs::File::create(dir.path().join("large")).unwrap();
        large.set_len(1 << 40).unwrap();
        let root = Root::open(dir.path()).unwrap();
        let (in_use, stop) = (InUse::default(), AtomicBool::new(false));
        let path = RelPath::parse("large").unwrap();
        let hashed = std::thread::scope(|scope| {
            let reading = scope.spawn(|| {
                hash_all(
                    &root,
                    (&[&path], &|_, _| None),
                    &in_use,
                    &Checksums::default(),
                    &stop,
                    None,
                )
            });
            while in_use.now().is_empty() {
                assert!(!reading.is_finished());
                std::thread::yield_now();
            }
            assert!(in_use.now()[&path].contains(&Purpose::Hash));
            stop.store(true, Ordering::Relaxed);
            reading.join().unwrap()
        });
        assert!(matches!(hashed[..], [Hashed::Stopped]));
        assert!(in_use.now().is_empty());
    }
}
