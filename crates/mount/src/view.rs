//! The mounted view: its names, open files and caches.
//!
//! Invariants: a name is answered from a listing only until [`TTL`] after the listing was last known to be right. A file is
//! opened only under a purge mark that was requested for this open, or whose lease still runs.

#[cfg(test)]
mod tests;

use std::collections::HashMap;
use std::ops::Range;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use fuser::{Errno, INodeNo, Notifier};
use p2p_sync_proto::words::escape;
use p2p_sync_proto::{reason, v1};
use tokio::sync::mpsc;

use crate::inodes::{AT, CURRENT, Inode, InodeTarget, Inodes, directory};
use crate::listings::{Listing, Listings};
use crate::siblings::{Siblings, is_small};
use crate::{Chunks, Marks, OpenFile, Tree, TreeError as _, lock};

/// How long a name and its attributes may be cached, here and in the kernel together.
pub(super) const TTL: Duration = Duration::from_secs(1);

/// An open file, its inode when it was opened, and its path.
type NamedFile<T> = Arc<(OpenFile<T>, Inode, Vec<u8>)>;

/// An entry for the kernel, which holds a reference to its inode from now on.
#[derive(Debug)]
pub(super) struct Found {
    pub(super) number: u64,
    pub(super) entry: v1::TreeEntry,
    pub(super) ttl: Duration,
}

pub(super) struct View<T: Tree> {
    chunks: Arc<Chunks<T>>,
    pub(super) inodes: Mutex<Inodes>,
    /// The last marks, and when they were requested.
    marks: Mutex<(Marks, Instant)>,
    listings: Mutex<Listings>,
    pub(super) files: Mutex<HashMap<u64, NamedFile<T>>>,
    pub(super) directories: Mutex<HashMap<u64, Arc<Listing>>>,
    next_handle: AtomicU64,
    warnings: mpsc::Sender<String>,
    clock: fn() -> Instant,
}

impl<T: Tree> View<T> {
    pub(super) fn new(tree: T, warnings: mpsc::Sender<String>, clock: fn() -> Instant) -> Self {
        Self {
            chunks: Chunks::new(tree),
            inodes: Mutex::new(Inodes::new()),
            marks: Mutex::new((Marks::default(), clock())),
            listings: Mutex::default(),
            files: Mutex::default(),
            directories: Mutex::default(),
            next_handle: AtomicU64::new(0),
            warnings,
            clock,
        }
    }

    /// Drops all cached content after each purge, also that of open files. It never ends.
    pub(super) async fn follow_purges(self: Arc<Self>, kernel: Notifier) {
        let (mut applied, kernel) = (None, Arc::new(kernel));
        loop {
            // Reads report that the daemon is unavailable.
            if let Ok(mark) = self.renew_marks().await
                && applied.replace(mark) != Some(mark)
            {
                let (inodes, kernel) = (lock(&self.inodes).cached_before(mark), Arc::clone(&kernel));
                // The kernel waits for reads in progress, which this runtime answers.
                tokio::task::spawn_blocking(move || {
                    for number in inodes {
                        // It may have forgotten the inode, and its content with it.
                        let _ = kernel.inval_inode(INodeNo(number), 0, 0);
                    }
                });
            }
            tokio::time::sleep(TTL).await;
        }
    }

    /// Asks for the marks, and empties the cache of chunks if a purge has made progress. Returns the purge mark.
    async fn renew_marks(&self) -> Result<u64, T::Error> {
        let asked = (self.clock)();
        let marks = self.chunks.tree.marks().await;
        let marks = marks.inspect_err(|_| self.distrust_marks())?;
        let mut known = lock(&self.marks);
        // Answers may overtake each other.
        if known.1 <= asked {
            if known.0.purge != marks.purge {
                self.chunks.clear();
            }
            *known = (marks, asked);
        }
        Ok(known.0.purge)
    }

    /// After a failed call, the next open must find out whether the folder is still there.
    fn distrust_marks(&self) {
        let (marks, _) = &mut *lock(&self.marks);
        (marks.lease, marks.tree) = (Duration::ZERO, None);
    }

    /// Returns how much longer a listing's entries may be cached; `None` if they may be outdated.
    async fn remaining_ttl(&self, listing: &Listing) -> Result<Option<Duration>, T::Error> {
        // A name such as `at/today` keeps its inode when it comes to mean another time.
        if !self
            .inode(listing.dir)
            .is_ok_and(|dir| dir.place == listing.place)
        {
            return Ok(None);
        }
        let confirmed = || {
            let (marks, asked) = *lock(&self.marks);
            (marks.tree.is_some() && marks.tree == listing.tree_mark).then_some(asked)
        };
        let remaining =
            || TTL.checked_sub((self.clock)() - confirmed().unwrap_or(listing.asked).max(listing.asked));
        if remaining().is_none() && confirmed().is_some() {
            self.renew_marks().await?;
        }
        Ok(remaining())
    }

    /// Like [`Self::remaining_ttl`], for the listing of an open directory. It must not undo the answers of a newer one.
    pub(super) async fn ttl_of_open(&self, listing: &Arc<Listing>) -> Option<Duration> {
        let newest = lock(&self.listings).get(listing.dir);
        newest.filter(|newest| Arc::ptr_eq(newest, listing))?;
        self.remaining_ttl(listing).await.ok()?
    }

    pub(super) fn inode(&self, number: u64) -> Result<Inode, Errno> {
        lock(&self.inodes).get(number).cloned().ok_or(Errno::ESTALE)
    }

    pub(super) async fn look_up(&self, parent: u64, name: &[u8]) -> Result<Found, Errno> {
        let place = self.inode(parent)?.place.child(name).ok_or(Errno::ENOENT)?;
        let (entry, ttl) = match &place {
            InodeTarget::Tree(path, before) if !path.is_empty() => {
                let found = async {
                    match self.listed(parent, name).await? {
                        Some(listed) => Ok(listed),
                        None => Ok((self.chunks.tree.entry(path.clone(), *before, false).await?, TTL)),
                    }
                };
                found.await.map_err(|failure| self.errno(path, &failure))?
            }
            _ => (directory(name), TTL),
        };
        let number = lock(&self.inodes).look_up(parent, place, entry.clone());
        Ok(Found { number, entry, ttl })
    }

    /// Returns an entry from its directory's listing. A name that is missing there may be new, so that is no answer.
    async fn listed(&self, dir: u64, name: &[u8]) -> Result<Option<(v1::TreeEntry, Duration)>, T::Error> {
        let listing = lock(&self.listings).get(dir);
        let Some((at, listing)) = listing.and_then(|it| Some((it.position(name)?, it))) else {
            return Ok(None);
        };
        let ttl = self.remaining_ttl(&listing).await?;
        Ok(ttl.map(|ttl| (listing.entries[at].clone(), ttl)))
    }

    /// Lists a directory, and returns its handle.
    pub(super) async fn open_directory(&self, dir: u64) -> Result<u64, Errno> {
        let (tree_mark, asked) = (lock(&self.marks).0.tree, (self.clock)());
        let place = self.inode(dir)?.place;
        let entries = match &place {
            InodeTarget::Root => vec![directory(AT), directory(CURRENT)],
            InodeTarget::Times => Vec::new(),
            InodeTarget::Tree(path, before) => {
                let entries = self.chunks.tree.list(path.clone(), *before).await;
                entries.map_err(|failure| self.errno(path, &failure))?
            }
        };
        let listing = Arc::new(Listing {
            dir,
            place,
            entries,
            asked,
            tree_mark,
            siblings: Mutex::default(),
        });
        lock(&self.listings).insert(Arc::clone(&listing));
        let handle = self.new_handle();
        lock(&self.directories).insert(handle, listing);
        Ok(handle)
    }

    /// Opens a file. Returns its handle, and whether the kernel may keep what it has cached of it, which it must not after a purge.
    pub(super) async fn open(&self, number: u64) -> Result<(u64, bool), Errno> {
        let inode = self.inode(number)?;
        let InodeTarget::Tree(path, _) = inode.place.clone() else {
            return Err(Errno::ESTALE);
        };
        let (marks, asked) = *lock(&self.marks);
        let mark = if (self.clock)() - asked < marks.lease {
            marks.purge
        } else {
            (self.renew_marks().await).map_err(|failure| self.io_error(&path, &failure))?
        };
        let keeps_cache = lock(&self.inodes).open(number, mark);
        let (handle, file) = (self.new_handle(), self.chunks.open(&inode.entry, u64::MAX));
        lock(&self.files).insert(handle, Arc::new((file, inode, path)));
        Ok((handle, keeps_cache))
    }

    /// Passes on all bytes of the range up to the end of the file, or an error: the kernel takes fewer for the end.
    pub(super) async fn read(
        &self,
        handle: u64,
        mut range: Range<u64>,
        reply: impl FnOnce(Result<&[u8], Errno>),
    ) {
        let Some(open) = lock(&self.files).get(&handle).cloned() else {
            return reply(Err(Errno::EBADF));
        };
        let ((file, inode, path), mut bytes) = (&*open, Vec::new());
        loop {
            // The chunk that is needed is requested first.
            let ahead = async { (range.start == 0).then(|| self.read_siblings(inode)) };
            let (chunk, part) = match tokio::join!(biased; file.read(range.clone()), ahead).0 {
                Ok(Some(found)) => found,
                Ok(None) => return reply(Ok(&bytes)),
                Err(failure) => return reply(Err(self.io_error(path, &failure))),
            };
            range.start += part.len() as u64;
            if range.is_empty() && bytes.is_empty() {
                return reply(Ok(&chunk[part]));
            }
            bytes.extend_from_slice(&chunk[part]);
        }
    }

    /// Reads ahead of a program that reads the small files of a directory in turn. An outdated listing only makes that less useful.
    fn read_siblings(&self, file: &Inode) {
        let Some(listing) = lock(&self.listings).get(file.parent) else {
            return;
        };
        let entries = &listing.entries;
        let Some(at) = listing
            .position(&file.entry.name)
            .filter(|at| is_small(&entries[*at]))
        else {
            return;
        };
        let inode_of = |entry: &_| lock(&self.inodes).number(listing.dir, entry);
        let ahead = lock(&listing.siblings)
            .get_or_insert_with(|| Siblings::new(entries, inode_of))
            .advance(entries, at);
        self.chunks.read_ahead(ahead.into_iter().map(|at| &entries[at]));
    }

    fn errno(&self, path: &[u8], failure: &T::Error) -> Errno {
        match failure.reason() {
            reason::NO_SUCH_VERSION | reason::NO_SUCH_DIRECTORY | reason::BAD_PATH => Errno::ENOENT,
            _ => self.io_error(path, failure),
        }
    }

    fn io_error(&self, path: &[u8], failure: &T::Error) -> Errno {
        self.distrust_marks();
        let name = if path.is_empty() {
            "the folder".to_owned()
        } else {
            escape(path)
        };
        let _ = self.warnings.try_send(format!("Cannot read {name}: {failure}"));
        match failure.reason() {
            reason::CALLER_READS_ONLY | reason::CALLER_NOT_PERMITTED => Errno::EACCES,
            _ => Errno::EIO,
        }
    }

    fn new_handle(&self) -> u64 {
        self.next_handle.fetch_add(1, Ordering::Relaxed)
    }
}
