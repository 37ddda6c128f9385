//! Writes a tree from an archive into a directory.
//!
//! **A file gets its name only once it is whole and verified.** Links come after everything else, so nothing is written through one.

use std::collections::HashSet;
use std::fs::File;
use std::io::{self, ErrorKind};
use std::path::Path;
use std::sync::Mutex;
use std::sync::atomic::{AtomicU64, Ordering};

use p2p_sync_core::content::{CHUNK_SIZE, chunk_count};
use p2p_sync_core::rel_path::RelPath;
use p2p_sync_core::tree::{Entry, Node};
use p2p_sync_platform::Errno;
use p2p_sync_platform::ext::{FileExt as _, OwnedFd};
use p2p_sync_platform::fs::{self, AtFlags, Mode, OFlags, RenameFlags};

use crate::reader::ContentRef;
use crate::{Archive, Error, in_parallel, is_full, lock};

/// The entries that a thread takes at once, up to a window's size. They are neighbours, so they often share a request.
const RUN: usize = 128;
/// The files of a run that have at most this size are read together, which saves requests.
const SMALL: u64 = 128 << 10;
/// The chunks of a large file that are read together.
const WINDOW: u64 = 4;

/// Why an entry was not written.
#[derive(Debug)]
pub enum Failure {
    /// The vault lacks its content, or that is damaged.
    NoContent,
    /// The target directory refused it.
    Write(io::Error),
}

/// An extraction in progress.
#[derive(Debug)]
pub struct Extraction<'a> {
    archive: &'a Archive,
    root: OwnedFd,
    /// The directory for unfinished files, and the number of the next one.
    unfinished: (OwnedFd, AtomicU64),
    /// The files of an earlier export that may be replaced.
    outdated: HashSet<RelPath>,
    /// The bytes that were written so far.
    pub written: AtomicU64,
}

/// Passes each item to `work`, on several threads. An error ends all of them.
fn for_each<T>(
    items: impl ExactSizeIterator<Item = T> + Send,
    work: impl Fn(T) -> Result<(), Error> + Sync,
) -> Result<(), Error> {
    let (count, items) = (items.len() as u64, Mutex::new(Some(items)));
    let next = || lock(&items).as_mut()?.next();
    in_parallel(count, || {
        std::iter::from_fn(next)
            .try_for_each(&work)
            .inspect_err(|_| *lock(&items) = None)
    })
}

/// A full disk ends the export. Any other error concerns only one entry.
fn refused(error: impl Into<io::Error>) -> Result<Option<Failure>, Error> {
    match error.into() {
        error if is_full(&error) => Err(Error::io("write the files", error)),
        error => Ok(Some(Failure::Write(error))),
    }
}

impl<'a> Extraction<'a> {
    /// Opens the target directory, and an empty one on the same file system for unfinished files.
    ///
    /// # Errors
    /// [`Error::Io`].
    pub fn new(
        archive: &'a Archive,
        dir: &Path,
        unfinished: &Path,
        outdated: HashSet<RelPath>,
    ) -> Result<Self, Error> {
        let open = |dir: &Path| {
            fs::open_dir(dir).map_err(|error| Error::io(format!("open {}", dir.display()), error))
        };
        Ok(Self {
            archive,
            root: open(dir)?,
            unfinished: (open(unfinished)?, AtomicU64::new(0)),
            outdated,
            written: AtomicU64::new(0),
        })
    }

    /// Writes the directories and files of a tree, in which every entry follows its directory. Returns those that failed.
    ///
    /// # Errors
    /// If the vault's storage fails, or the target is full.
    pub fn write_files<'t>(
        &self,
        tree: &'t [(RelPath, Entry)],
    ) -> Result<Vec<(&'t RelPath, Failure)>, Error> {
        let failures = Mutex::new(Vec::new());
        let note = |path, failure: Option<_>| lock(&failures).extend(failure.map(|it| (path, it)));
        for (path, _) in tree.iter().filter(|(_, entry)| entry.node.is_dir()) {
            note(
                path,
                fs::make_dir(&self.root, path.as_bytes(), Mode::RWXU).map_or_else(refused, |()| Ok(None))?,
            );
        }
        let (large, others): (Vec<_>, Vec<_>) = tree
            .iter()
            .partition(|(_, it)| it.node.size() > 2 * WINDOW * CHUNK_SIZE);
        let (mut count, mut bytes) = (0, 0);
        let runs = others.split_inclusive(|(_, entry)| {
            (count, bytes) = (count + 1, bytes + entry.node.size());
            let is_end = count == RUN || bytes >= WINDOW * CHUNK_SIZE;
            (count, bytes) = if is_end { (0, 0) } else { (count, bytes) };
            is_end
        });
        for_each(Vec::from_iter(runs).into_iter(), |run| {
            let small = |entry: &Entry| {
                entry
                    .node
                    .content()
                    .zip(Some(entry.node.size()).filter(|it| (1..=SMALL).contains(it)))
            };
            let chunks = Vec::from_iter(run.iter().filter_map(|(_, entry)| Some((small(entry)?, 0))));
            let mut read = self.archive.reader.read(&chunks)?.into_iter();
            for (path, entry) in run.iter().copied() {
                note(
                    path,
                    self.write(path, entry, small(entry).and_then(|_| read.next()))?,
                );
            }
            Ok(())
        })?;
        for (path, entry) in large {
            note(path, self.write_file(path, entry)?);
        }
        Ok(std::mem::take(&mut lock(&failures)))
    }

    /// Writes one file. Returns why that failed.
    ///
    /// # Errors
    /// If the vault's storage fails, or the target is full.
    pub fn write_file(&self, path: &RelPath, entry: &Entry) -> Result<Option<Failure>, Error> {
        self.write(path, entry, None)
    }

    /// `whole` is the result of reading the file's only chunk, if that was done already.
    fn write(
        &self,
        path: &RelPath,
        entry: &Entry,
        whole: Option<Option<Vec<u8>>>,
    ) -> Result<Option<Failure>, Error> {
        let (Node::File { content, size }, (dir, next)) = (&entry.node, &self.unfinished) else {
            return Ok(None);
        };
        let name = next.fetch_add(1, Ordering::Relaxed).to_string();
        let flags = OFlags::WRONLY | OFlags::CREATE | OFlags::EXCL | OFlags::CLOEXEC;
        let file = match fs::open_at(dir, &name, flags, Mode::RUSR | Mode::WUSR) {
            Ok(file) => File::from(file),
            Err(error) => return refused(error),
        };
        let failure = match whole {
            Some(bytes) => self.put(&file, *size, 0, vec![bytes])?,
            None => self.fill(&file, (*content, *size))?,
        };
        let failure = match failure {
            None => (set_metadata(&file, entry).and_then(|()| Ok(self.rename(&name, path)?)))
                .map_or_else(refused, |()| Ok(None))?,
            failure => failure,
        };
        if failure.is_some() {
            // The caller removes the directory in the end.
            let _ = fs::remove(dir, &name, AtFlags::empty());
        }
        Ok(failure)
    }

    /// It replaces only an outdated file, since two names may be the same on a file system that ignores case.
    fn rename(&self, name: &str, path: &RelPath) -> Result<(), Errno> {
        let rename = |flags| fs::rename(&self.unfinished.0, name, &self.root, path.as_bytes(), flags);
        if self.outdated.contains(path) {
            return rename(RenameFlags::empty());
        }
        match rename(RenameFlags::NOREPLACE) {
            Err(Errno::INVAL | Errno::NOSYS | Errno::NOTSUP)
                if fs::stat_at(&self.root, path.as_bytes()).is_err() =>
            {
                rename(RenameFlags::empty())
            }
            result => result,
        }
    }

    fn fill(&self, file: &File, content: ContentRef) -> Result<Option<Failure>, Error> {
        let (count, failure) = (
            if content.1 == 0 { 0 } else { chunk_count(content.1) },
            Mutex::new(None),
        );
        let window = |number: usize| {
            let first = number as u64 * WINDOW;
            if lock(&failure).is_none() {
                let chunks = Vec::from_iter((first..count.min(first + WINDOW)).map(|index| (content, index)));
                if let Some(why) = self.put(file, content.1, first, self.archive.reader.read(&chunks)?)? {
                    *lock(&failure) = Some(why);
                }
            }
            Ok(())
        };
        // Smaller files are written side by side instead.
        match count.div_ceil(WINDOW) as usize {
            windows @ ..=2 => (0..windows).try_for_each(window)?,
            windows => for_each(0..windows, window)?,
        }
        Ok(lock(&failure).take())
    }

    /// Writes consecutive chunks of a file of this size.
    fn put(
        &self,
        file: &File,
        size: u64,
        first: u64,
        chunks: Vec<Option<Vec<u8>>>,
    ) -> Result<Option<Failure>, Error> {
        for (index, bytes) in (first..).zip(chunks) {
            let (Some(bytes), offset) = (bytes, index * CHUNK_SIZE) else {
                return Ok(Some(Failure::NoContent));
            };
            // Zeros stay a hole; the last chunk sets the file's length.
            if (offset + bytes.len() as u64 == size || bytes.iter().any(|byte| *byte != 0))
                && let Err(error) = file.write_all_at(&bytes, offset)
            {
                return refused(error);
            }
            self.written.fetch_add(bytes.len() as u64, Ordering::Relaxed);
        }
        Ok(None)
    }

    /// Writes the links, sets the modes and dates of the directories, and makes everything durable. Returns what failed.
    ///
    /// # Errors
    /// [`Error::Io`] if the file system cannot be synced.
    pub fn finish<'t>(&self, tree: &'t [(RelPath, Entry)]) -> Result<Vec<(&'t RelPath, Failure)>, Error> {
        let mut failures = Vec::new();
        // In reverse, a directory is changed after everything in it.
        for (path, entry) in tree.iter().rev() {
            let (root, name) = (&self.root, path.as_bytes());
            let done = match &entry.node {
                Node::File { .. } => continue,
                Node::Link { target } => (fs::make_link(root, name, target).map_err(io::Error::from))
                    .and_then(|()| unless_unsupported(fs::set_link_time(root, name, entry.mtime_ns))),
                Node::Dir => {
                    let flags = OFlags::RDONLY | OFlags::DIRECTORY | OFlags::NOFOLLOW | OFlags::CLOEXEC;
                    let dir = fs::open_at(root, name, flags, Mode::empty());
                    dir.map_err(io::Error::from)
                        .and_then(|dir| set_metadata(&dir.into(), entry))
                }
            };
            failures.extend(done.err().map(|error| (path, Failure::Write(error))));
        }
        fs::sync_file_system(&self.root).map_err(|error| Error::io("write the files to disk", error))?;
        Ok(failures)
    }
}

fn set_metadata(file: &File, entry: &Entry) -> io::Result<()> {
    if !entry.node.is_dir() || entry.mtime_ns != 0 {
        unless_unsupported(fs::set_time(file, entry.mtime_ns))?;
    }
    unless_unsupported(fs::set_mode(file, Mode::from_raw_mode(entry.mode & 0o777)))
}

/// A file system such as FAT refuses the metadata that it cannot store.
fn unless_unsupported(result: Result<(), Errno>) -> io::Result<()> {
    match result.map_err(io::Error::from) {
        Err(error) if matches!(error.kind(), ErrorKind::PermissionDenied | ErrorKind::Unsupported) => Ok(()),
        result => result,
    }
}
