//! Watches files that an install replaced, because a program may still have them open.

use std::collections::{BTreeMap, VecDeque};
use std::io;
use std::sync::{MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use p2p_sync_core::rel_path::RelPath;
use p2p_sync_core::tree::Fingerprint;
use p2p_sync_platform::Errno;
use p2p_sync_platform::fs::FileType;

use super::session::{Missing, Session, writable};
use super::versions::{Keep, KeepOutcome};
use super::{Installer, InstallerError, Unfinished, slots};
use crate::journal::Tx;
use crate::vfs::{Handle, PathError, lstat_at};

/// The intervals at which a replaced file is checked, each counted from the previous check: for a program that was just writing
/// (2 s), one that saves now and then, and one that writes a log all day.
const CHECKS: [Duration; 4] = [
    Duration::from_secs(2),
    Duration::from_secs(60),
    Duration::from_secs(3600),
    Duration::from_secs(23 * 3600),
];
/// The interval between quick checks of replaced files. A program may write to an open file at any time, and its user waits
/// for the result.
const QUICK_CHECK_EVERY: Duration = Duration::from_secs(3);
/// The same interval as a multiple of the duration of a quick check, which needs one system call per file: some disks respond
/// slowly.
const QUICK_CHECK_FACTOR: u32 = 20;
/// A quick check visits this many of the newest files, and as many of the others in turn, so that it stays cheap after a large sync.
const QUICK_CHECK_FILES: usize = 64;
/// The delay after which a check that failed is repeated.
const LOOK_AGAIN: Duration = Duration::from_secs(60);
/// The maximum number of watched files; beyond it, the oldest are checked immediately for the last time.
const WATCHED_MAX: usize = 16_384;
/// The maximum number of names tried for a file put beside its path.
const NAME_TRIES: u32 = 100;
/// How often installs may find a user's unexpected data at one path, and put it beside the path, within [`COLLISION_WINDOW`].
const COLLISIONS_MAX: u32 = 3;
/// Users do not save this often in the instant of an install. But a file system that behaves unexpectedly would look like that,
/// and the copies would fill the disk.
const COLLISION_WINDOW: Duration = Duration::from_secs(600);

/// A replaced file that was written to afterwards, and is now beside its path.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Displaced {
    /// The path that was installed.
    pub path: RelPath,
    /// Where the file is.
    pub kept_at: RelPath,
}

/// Replaced files that are still to be checked.
#[derive(Debug, Default)]
pub(super) struct Watched {
    files: VecDeque<WatchedFile>,
    /// The earliest time of the next quick check.
    quick_check_at: Option<Instant>,
    /// The position at which the next quick check continues.
    cursor: usize,
}

impl Watched {
    /// Returns the positions that the next quick check visits among `count` files.
    fn next_quick_check(&mut self, count: usize) -> Vec<usize> {
        let older = count.saturating_sub(QUICK_CHECK_FILES);
        let start = if self.cursor < older { self.cursor } else { 0 };
        self.cursor = older.min(start + QUICK_CHECK_FILES);
        (start..self.cursor).chain(older..count).collect()
    }
}

#[derive(Debug)]
struct WatchedFile {
    tx: Tx,
    path: RelPath,
    version: RelPath,
    fingerprint: Fingerprint,
    due: Instant,
    check: usize,
}

/// How often installs put a user's data beside a path, and since when.
#[derive(Debug, Default)]
pub(super) struct Collisions(BTreeMap<RelPath, (u32, Instant)>);

impl Collisions {
    fn note(&mut self, path: &RelPath, now: Instant) {
        self.0
            .retain(|_, (_, since)| now.saturating_duration_since(*since) < COLLISION_WINDOW);
        let (count, _) = self.0.entry(path.clone()).or_insert((0, now));
        *count += 1;
    }

    fn is_too_often(&self, path: &RelPath, now: Instant) -> bool {
        let lately = |(count, since): &(u32, Instant)| {
            *count >= COLLISIONS_MAX && now.saturating_duration_since(*since) < COLLISION_WINDOW
        };
        self.0.get(path).is_some_and(lately)
    }
}

impl Installer {
    /// Records that an install put a user's data beside a path.
    pub(super) fn note_collision(&self, path: &RelPath) {
        let mut collisions = self.collisions.lock().unwrap_or_else(PoisonError::into_inner);
        collisions.note(path, self.root.instant());
    }

    /// Returns whether this has happened so often that the path must not be installed for now.
    pub(super) fn collides_too_often(&self, path: &RelPath) -> bool {
        let collisions = self.collisions.lock().unwrap_or_else(PoisonError::into_inner);
        collisions.is_too_often(path, self.root.instant())
    }

    /// Checks the replaced files that are due; to be called about once a second. Closes their installs, and puts files that
    /// changed beside their path.
    ///
    /// # Errors
    /// [`InstallerError`].
    pub fn check_displaced(&self, now: Instant) -> Result<Vec<Displaced>, InstallerError> {
        let mut found = Vec::new();
        let mut done = self.own.kept.retry_index(now);
        for mut file in self.due_files(now) {
            let next = match self.check_one(&file) {
                Ok(Some(displaced)) => {
                    found.push(displaced);
                    None
                }
                Ok(None) => CHECKS.get(file.check + 1).map(|delay| (file.check + 1, *delay)),
                Err(error) => {
                    tracing::warn!(%error, "Cannot check a replaced file");
                    if file.check < CHECKS.len() {
                        file.due = now + LOOK_AGAIN;
                        self.watched().files.push_back(file);
                    }
                    continue;
                }
            };
            let Some((check, delay)) = next else {
                self.own.kept.unpin(&file.version);
                done.push(file.tx);
                continue;
            };
            if check == 1 {
                done.push(file.tx);
            }
            (file.check, file.due) = (check, now + delay);
            self.watched().files.push_back(file);
        }
        self.own.kept.defer_unindexed(&mut done);
        if done.is_empty() {
            return Ok(found);
        }
        self.own
            .kept
            .sync()
            .map_err(PathError::of("sync", self.own.kept.path()))?;
        self.journal.done(&done)?;
        Ok(found)
    }

    /// Moves replaced files to the versions and watches them. Installs without a file to watch are added to `done`, those whose
    /// file could not be moved to `left`.
    pub(super) fn keep_replaced(
        &self,
        entries: Vec<Unfinished>,
        done: &mut Vec<Tx>,
        left: &mut Vec<Unfinished>,
    ) -> Result<(), InstallerError> {
        let failed = PathError::of("keep old versions in", self.own.kept.path());
        let outcome = match self.keep_entries(&entries) {
            Ok(outcome) => outcome,
            Err(error) => {
                left.extend(entries);
                return Err(failed(error).into());
            }
        };
        let mut first_error = None;
        for (mut entry, place) in entries.into_iter().zip(outcome.places) {
            let fingerprint = entry.displaced.unwrap_or_default();
            match place {
                Ok(Some(version)) if FileType::from_raw_mode(fingerprint.mode) == FileType::RegularFile => {
                    self.watch(entry.tx, entry.path, version, fingerprint);
                }
                // The entry was a link, or the temporary directory was emptied.
                Ok(Some(_) | None) => done.push(entry.tx),
                Err(error) => {
                    first_error.get_or_insert(error);
                    entry.noted_on = outcome.noted_on.or(entry.noted_on);
                    left.push(entry);
                }
            }
        }
        first_error.map_or(Ok(()), |error| Err(failed(error).into()))
    }

    /// Watches a version, because a program may still write to it.
    pub(super) fn watch(&self, tx: Tx, path: RelPath, version: RelPath, fingerprint: Fingerprint) {
        let due = self.root.instant() + CHECKS[0];
        self.watched().files.push_back(WatchedFile {
            tx,
            path,
            version,
            fingerprint,
            due,
            check: 0,
        });
    }

    fn keep_entries(&self, entries: &[Unfinished]) -> io::Result<KeepOutcome> {
        let slots: Vec<String> = entries.iter().map(|entry| entry.tx.slot()).collect();
        let items: Vec<Keep<'_>> = entries
            .iter()
            .zip(&slots)
            .map(|(entry, slot)| Keep {
                slot,
                tx: entry.tx,
                path: Some(&entry.path),
                fingerprint: entry.displaced.unwrap_or_default(),
                content: entry.content,
                noted_on: entry.noted_on,
            })
            .collect();
        self.own.kept.keep(&self.own.tmp.get(), &items)
    }

    fn watched(&self) -> MutexGuard<'_, Watched> {
        self.watched.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(super) fn next_displaced_check(&self) -> Option<Instant> {
        let watched = self.watched();
        let due = watched.files.iter().map(|file| file.due).min()?;
        Some(watched.quick_check_at.map_or(due, |at| at.min(due)))
    }

    fn due_files(&self, now: Instant) -> Vec<WatchedFile> {
        let mut watched = self.watched();
        let over = watched.files.len().saturating_sub(WATCHED_MAX);
        let mut due: Vec<_> = watched.files.drain(..over).collect();
        due.iter_mut().for_each(|file| file.check = CHECKS.len());
        if watched.quick_check_at.is_none_or(|at| at <= now) {
            let (began, count) = (self.root.instant(), watched.files.len());
            for at in watched.next_quick_check(count) {
                if watched.files[at].due > now && self.looks_changed(&watched.files[at]) {
                    watched.files[at].due = now;
                }
            }
            let pause = (self.root.instant() - began).saturating_mul(QUICK_CHECK_FACTOR);
            watched.quick_check_at = Some(now + pause.max(QUICK_CHECK_EVERY));
        }
        if watched.files.iter().any(|file| file.due <= now) {
            let (more, rest) = watched.files.drain(..).partition(|file| file.due <= now);
            watched.files = rest;
            due.extend::<VecDeque<_>>(more);
        }
        due
    }

    fn looks_changed(&self, file: &WatchedFile) -> bool {
        let now = self.root.lstat(&file.version).ok().flatten();
        let is_other =
            |now: Fingerprint| (now.size, now.mtime_ns) != (file.fingerprint.size, file.fingerprint.mtime_ns);
        now.is_some_and(|stat| stat.links == 1 && is_other(stat.fingerprint()))
    }

    fn check_one(&self, file: &WatchedFile) -> io::Result<Option<Displaced>> {
        let mut session = Session::new(self);
        let found = self.check_version(&file.version, &file.fingerprint, &file.path, &mut session)?;
        session.make_durable();
        Ok(found)
    }

    /// Puts a kept version beside its path if it was changed since it was replaced.
    pub(super) fn check_version(
        &self,
        version: &RelPath,
        fingerprint: &Fingerprint,
        path: &RelPath,
        session: &mut Session<'_>,
    ) -> io::Result<Option<Displaced>> {
        let dir = match self.root.open_parent(version) {
            Ok(dir) => dir,
            // The version was purged, or removed by the user.
            Err(e) if e.kind() == io::ErrorKind::NotFound => return Ok(None),
            Err(e) => return Err(e),
        };
        let now = lstat_at(&dir, version.file_name())?;
        // If the file has another hard link, changes to it are found there.
        let now = now.filter(|stat| stat.links == 1).map(|stat| stat.fingerprint());
        // The inode is not compared: no other file appears here, but a copied or restored folder has other inodes.
        let is_untouched =
            |now: Fingerprint| (now.size, now.mtime_ns) == (fingerprint.size, fingerprint.mtime_ns);
        if now.is_none_or(is_untouched) {
            return Ok(None);
        }
        let kept_at = self.keep_beside(&dir, version.file_name(), path, session)?;
        Ok(Some(Displaced {
            path: path.clone(),
            kept_at,
        }))
    }

    /// Moves a file beside a path, under a name that says what it is; or to the top of the folder if there is no place beside the
    /// path.
    pub(super) fn keep_beside(
        &self,
        dir: &Handle,
        name: &[u8],
        path: &RelPath,
        session: &mut Session<'_>,
    ) -> io::Result<RelPath> {
        let stamp = slots::stamp(self.root.dir().wall());
        let top = RelPath::parse(path.file_name()).map_err(io::Error::other)?;
        for (base, max) in [
            (path, RelPath::MAX_COMPONENT),
            (path, slots::SHORT_NAME),
            (&top, slots::SHORT_NAME),
        ] {
            for n in 1..=NAME_TRIES {
                let Ok(to) = base.with_file_name(&displaced_name(base.file_name(), &stamp, n, max)) else {
                    break;
                };
                let Ok(parent) = session.parent(&to, Missing::Make) else {
                    break;
                };
                match writable(&parent, || slots::rename_new(dir, name, &parent, to.file_name())) {
                    Ok(()) => {
                        session.touch(&to);
                        return Ok(to);
                    }
                    Err(Errno::EXIST) => {}
                    Err(_) => break,
                }
            }
        }
        Err(io::Error::new(
            io::ErrorKind::AlreadyExists,
            "No unused file name is available",
        ))
    }
}

/// Returns `<stem> (displaced <stamp>)<ext>`, with `-n` after the stamp from the second attempt on; at most `max` bytes.
fn displaced_name(name: &[u8], stamp: &str, n: u32, max: usize) -> Vec<u8> {
    let dot = name
        .iter()
        .rposition(|b| *b == b'.')
        .filter(|at| *at > 0 && name.len() - at <= 16);
    let (stem, ext) = name.split_at(dot.unwrap_or(name.len()));
    let mark = if n > 1 {
        format!(" (displaced {stamp}-{n})")
    } else {
        format!(" (displaced {stamp})")
    };
    let stem = slots::cut(stem, max - mark.len() - ext.len());
    [stem, mark.as_bytes(), ext].concat()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn copies_of_one_path_end_after_some_and_begin_anew_later() {
        let (mut collisions, now) = (Collisions::default(), Instant::now());
        let path = RelPath::parse("p").unwrap();
        for _ in 0..COLLISIONS_MAX {
            assert!(!collisions.is_too_often(&path, now));
            collisions.note(&path, now);
        }
        assert!(collisions.is_too_often(&path, now));
        assert!(!collisions.is_too_often(&path, now + COLLISION_WINDOW));
        collisions.note(&path, now + COLLISION_WINDOW);
        assert!(!collisions.is_too_often(&path, now + COLLISION_WINDOW));
    }

    #[test]
    fn a_displaced_file_keeps_stem_and_extension() {
        let check = |name: &str, n, expect: &str| {
            assert_eq!(
                String::from_utf8_lossy(&displaced_name(name.as_bytes(), "S", n, 255)),
                expect
            );
        };
        check("a.txt", 1, "a (displaced S).txt");
        check("a.txt", 2, "a (displaced S-2).txt");
        check(".bashrc", 1, ".bashrc (displaced S)");
        check("Makefile", 1, "Makefile (displaced S)");
        for max in [RelPath::MAX_COMPONENT, slots::SHORT_NAME] {
            let long = displaced_name("\u{e9}".repeat(127).as_bytes(), "20261122-135959", 1, max);
            assert!(long.len() <= max && String::from_utf8(long).is_ok());
        }
    }

    #[test]
    fn quick_checks_are_bounded_and_reach_every_file() {
        let (mut watched, mut visited) = (Watched::default(), std::collections::BTreeSet::new());
        for _ in 0..WATCHED_MAX / QUICK_CHECK_FILES {
            let positions = watched.next_quick_check(WATCHED_MAX);
            assert!(positions.len() <= 2 * QUICK_CHECK_FILES && positions.contains(&(WATCHED_MAX - 1)));
            visited.extend(positions);
        }
        assert_eq!(visited.len(), WATCHED_MAX);
        assert_eq!(watched.next_quick_check(2), [0, 1]);
    }
}
