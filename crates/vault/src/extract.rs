//! Writes a tree from an archive into an empty directory.
//!
//! **A file is written whole and verified, or not at all.** Links come after everything else, so nothing is written through one.

use std::fs::File;
use std::io::{self, ErrorKind};
use std::path::Path;
use std::sync::Mutex;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};

use p2p_sync_core::content::chunk_count;
use p2p_sync_core::rel_path::RelPath;
use p2p_sync_core::tree::{Entry, Node};
use p2p_sync_platform::Errno;
use p2p_sync_platform::ext::{FileExt as _, OwnedFd};
use p2p_sync_platform::fs::{self, AtFlags, Mode, OFlags};

use crate::reader::ContentRef;
use crate::{Archive, Error, in_parallel, lock};

/// The entries that a thread takes at once. They are neighbours, so the threads rarely wait for the same directory.
const RUN: usize = 128;
/// The files of a run that have at most this size are read together, which saves requests.
const SMALL: u64 = 128 << 10;
/// The chunks of a large file that are read together.
const WINDOW: usize = 4;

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
    /// The bytes that were written so far.
    pub written: AtomicU64,
}

impl<'a> Extraction<'a> {
    /// Opens the target directory.
    ///
    /// # Errors
    /// [`Error::Io`].
    pub fn new(archive: &'a Archive, dir: &Path) -> Result<Self, Error> {
        let root = fs::open_dir(dir).map_err(|error| Error::io(format!("open {}", dir.display()), error))?;
        Ok(Self {
            archive,
            root,
            written: AtomicU64::new(0),
        })
    }

    /// Writes the directories and files of a tree, in which every entry follows its directory. Returns those that failed.
    ///
    /// # Errors
    /// If the vault's storage fails.
    pub fn write_files<'t>(
        &self,
        tree: &'t [(RelPath, Entry)],
    ) -> Result<Vec<(&'t RelPath, Failure)>, Error> {
        let failures = Mutex::new(Vec::new());
        for (path, _) in tree.iter().filter(|(_, entry)| entry.node.is_dir()) {
            let made = fs::make_dir(&self.root, path.as_bytes(), Mode::RWXU);
            lock(&failures).extend(made.err().map(|error| (path, Failure::Write(error.into()))));
        }
        let next = AtomicUsize::new(0);
        in_parallel(tree.len().div_ceil(RUN) as u64, || {
            while let Some(rest @ [_, ..]) = tree.get(next.fetch_add(RUN, Ordering::Relaxed)..) {
                let run = &rest[..rest.len().min(RUN)];
                let small = |entry: &Entry| {
                    entry
                        .node
                        .content()
                        .zip(Some(entry.node.size()).filter(|it| (1..=SMALL).contains(it)))
                };
                let chunks = Vec::from_iter(run.iter().filter_map(|(_, entry)| Some((small(entry)?, 0))));
                let mut read = self.archive.reader.read(&chunks)?.into_iter();
                for (path, entry) in run {
                    let failure = self.write(path, entry, small(entry).and_then(|_| read.next()))?;
                    lock(&failures).extend(failure.map(|failure| (path, failure)));
                }
            }
            Ok(())
        })?;
        Ok(std::mem::take(&mut lock(&failures)))
    }

    /// Writes one file, in place of one that failed. Returns why that failed too.
    ///
    /// # Errors
    /// If the vault's storage fails.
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
        let Node::File { content, size } = entry.node else {
            return Ok(None);
        };
        let flags = OFlags::WRONLY | OFlags::CREATE | OFlags::EXCL | OFlags::CLOEXEC;
        let file = match fs::open_at(&self.root, path.as_bytes(), flags, Mode::RUSR | Mode::WUSR) {
            Ok(file) => File::from(file),
            Err(error) => return Ok(Some(Failure::Write(error.into()))),
        };
        let failure = match self.fill(&file, (content, size), whole) {
            Ok(None) => return Ok(set_metadata(&file, entry).err().map(Failure::Write)),
            failure => failure,
        };
        fs::remove(&self.root, path.as_bytes(), AtFlags::empty())
            .map_err(|error| Error::io(format!("remove the incomplete file {path}"), error))?;
        failure
    }

    fn fill(
        &self,
        file: &File,
        content: ContentRef,
        mut whole: Option<Option<Vec<u8>>>,
    ) -> Result<Option<Failure>, Error> {
        let (size, mut offset) = (content.1, 0);
        let count = if size == 0 { 0 } else { chunk_count(size) };
        for first in (0..count).step_by(WINDOW) {
            let window = Vec::from_iter((first..count).take(WINDOW).map(|index| (content, index)));
            for bytes in whole
                .take()
                .map_or_else(|| self.archive.reader.read(&window), |it| Ok(vec![it]))?
            {
                let Some(bytes) = bytes else {
                    return Ok(Some(Failure::NoContent));
                };
                // Zeros stay a hole; the last chunk sets the file's length.
                if (offset + bytes.len() as u64 == size || bytes.iter().any(|byte| *byte != 0))
                    && let Err(error) = file.write_all_at(&bytes, offset)
                {
                    return Ok(Some(Failure::Write(error)));
                }
                offset += bytes.len() as u64;
                self.written.fetch_add(bytes.len() as u64, Ordering::Relaxed);
            }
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
