//! Answers the kernel's requests.

use std::collections::HashMap;
use std::ffi::OsStr;
use std::ops::Range;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex};
use std::time::{Duration, SystemTime};

use fuser::{
    Errno, FileAttr, FileHandle, FileType, Filesystem, FopenFlags, Generation, INodeNo, LockOwner, Notifier,
    OpenFlags, ReplyAttr, ReplyData, ReplyDirectory, ReplyEmpty, ReplyEntry, ReplyOpen, Request,
};
use jiff::tz::TimeZone;
use p2p_sync_platform::ext::OsStrExt as _;
use p2p_sync_proto::words::escape;
use p2p_sync_proto::{reason, v1, when};
use tokio::runtime::Handle;
use tokio::sync::mpsc;

use crate::inodes::{Inode, InodeTarget, Inodes, directory};
use crate::{Chunks, OpenFile, Tree, TreeError as _, lock};

/// How long the kernel may cache a name and its attributes.
const TTL: Duration = Duration::from_secs(1);
/// The read size that programs are told to prefer.
const BLOCK_SIZE: u32 = 128 << 10;
const CURRENT: &[u8] = b"current";
const AT: &[u8] = b"at";

/// The inode number, type and name of each entry of an open directory.
type Listing = Vec<(u64, FileType, Vec<u8>)>;

/// An open file and its path.
type NamedFile<T> = Arc<(OpenFile<T>, Vec<u8>)>;

pub(super) struct View<T: Tree> {
    state: Arc<State<T>>,
    runtime: Handle,
}

struct State<T: Tree> {
    chunks: Arc<Chunks<T>>,
    inodes: Mutex<Inodes>,
    files: Mutex<HashMap<u64, NamedFile<T>>>,
    listings: Mutex<HashMap<u64, Listing>>,
    next_handle: AtomicU64,
    warnings: mpsc::Sender<String>,
    /// The user and group who appear to own everything.
    owner: (u32, u32),
}

impl<T: Tree> Clone for View<T> {
    fn clone(&self) -> Self {
        Self {
            state: Arc::clone(&self.state),
            runtime: self.runtime.clone(),
        }
    }
}

impl<T: Tree> View<T> {
    pub(super) fn new(chunks: Arc<Chunks<T>>, warnings: mpsc::Sender<String>) -> Self {
        let state = State {
            chunks,
            inodes: Mutex::new(Inodes::new()),
            files: Mutex::default(),
            listings: Mutex::default(),
            next_handle: AtomicU64::new(0),
            warnings,
            owner: p2p_sync_platform::users::real_ids(),
        };
        Self {
            state: Arc::new(state),
            runtime: Handle::current(),
        }
    }

    /// Drops all cached content after each purge, also that of open files. It never ends.
    pub(super) async fn follow_purges(self, kernel: Notifier) {
        let (mut applied, kernel) = (None, Arc::new(kernel));
        loop {
            tokio::time::sleep(TTL).await;
            // Reads report that the daemon is unavailable.
            let Ok(mark) = self.state.chunks.drop_purged().await else {
                continue;
            };
            if applied.replace(mark) == Some(mark) {
                continue;
            }
            let (inodes, kernel) = (lock(&self.state.inodes).cached_before(mark), Arc::clone(&kernel));
            // The kernel waits for reads in progress, which this runtime answers.
            tokio::task::spawn_blocking(move || {
                for number in inodes {
                    // It may have forgotten the inode, and its content with it.
                    let _ = kernel.inval_inode(INodeNo(number), 0, 0);
                }
            });
        }
    }
}

impl<T: Tree> State<T> {
    fn inode(&self, number: INodeNo) -> Result<Inode, Errno> {
        lock(&self.inodes).get(number.0).cloned().ok_or(Errno::ESTALE)
    }

    async fn look_up(&self, parent: INodeNo, name: Vec<u8>) -> Result<FileAttr, Errno> {
        let (place, entry) = match self.inode(parent)?.place {
            InodeTarget::Root if name == CURRENT => (InodeTarget::Tree(Vec::new(), None), directory(&name)),
            InodeTarget::Root if name == AT => (InodeTarget::Times, directory(&name)),
            InodeTarget::Root => return Err(Errno::ENOENT),
            InodeTarget::Times => {
                let time = str::from_utf8(&name)
                    .ok()
                    .and_then(|name| when::read(name, &TimeZone::system()))
                    .ok_or(Errno::ENOENT)?;
                (InodeTarget::Tree(Vec::new(), Some(time)), directory(&name))
            }
            InodeTarget::Tree(dir, before) => {
                let path = if dir.is_empty() {
                    name
                } else {
                    [dir, name].join(&b'/')
                };
                let entry = self.chunks.tree.entry(path.clone(), before, false).await;
                let entry = entry.map_err(|failure| self.errno(&path, &failure))?;
                (InodeTarget::Tree(path, before), entry)
            }
        };
        let number = lock(&self.inodes).look_up(parent.0, place, entry.clone());
        Ok(self.attributes(INodeNo(number), &entry))
    }

    async fn list(&self, number: INodeNo) -> Result<Listing, Errno> {
        let inode = self.inode(number)?;
        let entries = match inode.place {
            InodeTarget::Root => vec![directory(AT), directory(CURRENT)],
            InodeTarget::Times => Vec::new(),
            InodeTarget::Tree(path, before) => {
                let entries = self.chunks.tree.list(path.clone(), before).await;
                entries.map_err(|failure| self.errno(&path, &failure))?
            }
        };
        let dots = [(number.0, "."), (inode.parent, "..")];
        let dots = dots.map(|(number, name)| (number, FileType::Directory, name.into()));
        let inodes = lock(&self.inodes);
        let entries = (entries.into_iter())
            .map(|entry| (inodes.number(number.0, &entry), file_type(&entry), entry.name));
        Ok(dots.into_iter().chain(entries).collect())
    }

    /// Opens a file. Neither this process nor the kernel may serve it from what they cached before a purge.
    async fn open(&self, number: INodeNo) -> Result<(FileHandle, FopenFlags), Errno> {
        let inode = self.inode(number)?;
        let InodeTarget::Tree(path, _) = inode.place else {
            return Err(Errno::ESTALE);
        };
        let mark = self.chunks.drop_purged().await;
        let mark = mark.map_err(|failure| self.io_error(&path, &failure))?;
        let flags = if lock(&self.inodes).open(number.0, mark) {
            FopenFlags::FOPEN_KEEP_CACHE
        } else {
            FopenFlags::empty()
        };
        let (handle, file) = (self.new_handle(), self.chunks.open(&inode.entry, u64::MAX));
        lock(&self.files).insert(handle, Arc::new((file, path)));
        Ok((FileHandle(handle), flags))
    }

    /// Answers with all bytes of the range up to the end of the file, or with an error: the kernel takes fewer for the end.
    async fn read(&self, handle: FileHandle, mut range: Range<u64>, reply: ReplyData) {
        let Some(open) = lock(&self.files).get(&handle.0).cloned() else {
            return reply.error(Errno::EBADF);
        };
        let ((file, path), mut bytes) = (&*open, Vec::new());
        loop {
            let (chunk, part) = match file.read(range.clone()).await {
                Ok(Some(found)) => found,
                Ok(None) => return reply.data(&bytes),
                Err(failure) => return reply.error(self.io_error(path, &failure)),
            };
            range.start += part.len() as u64;
            if range.is_empty() && bytes.is_empty() {
                return reply.data(&chunk[part]);
            }
            bytes.extend_from_slice(&chunk[part]);
        }
    }

    fn errno(&self, path: &[u8], failure: &T::Error) -> Errno {
        match failure.reason() {
            reason::NO_SUCH_VERSION | reason::NO_SUCH_DIRECTORY | reason::BAD_PATH => Errno::ENOENT,
            _ => self.io_error(path, failure),
        }
    }

    fn io_error(&self, path: &[u8], failure: &T::Error) -> Errno {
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

    fn attributes(&self, ino: INodeNo, entry: &v1::TreeEntry) -> FileAttr {
        let since = Duration::from_nanos(entry.mtime_ns.unsigned_abs());
        let time = match entry.mtime_ns {
            0.. => SystemTime::UNIX_EPOCH + since,
            _ => SystemTime::UNIX_EPOCH - since,
        };
        let size = entry.size.max(entry.target.len() as u64);
        FileAttr {
            ino,
            size,
            // With fewer blocks, programs such as tar would take the file for a hole.
            blocks: size.div_ceil(512),
            atime: time,
            mtime: time,
            ctime: time,
            crtime: time,
            kind: file_type(entry),
            perm: u16::try_from(entry.mode & 0o777).unwrap_or_default(),
            // For a directory, this says that the number of subdirectories is unknown.
            nlink: 1,
            uid: self.owner.0,
            gid: self.owner.1,
            rdev: 0,
            blksize: BLOCK_SIZE,
            flags: 0,
        }
    }

    fn new_handle(&self) -> u64 {
        self.next_handle.fetch_add(1, Ordering::Relaxed)
    }
}

fn file_type(entry: &v1::TreeEntry) -> FileType {
    match entry.kind() {
        v1::VersionKind::Directory => FileType::Directory,
        v1::VersionKind::Link => FileType::Symlink,
        _ => FileType::RegularFile,
    }
}

impl<T: Tree> Filesystem for View<T> {
    fn lookup(&self, _: &Request, parent: INodeNo, name: &OsStr, reply: ReplyEntry) {
        let (state, name) = (Arc::clone(&self.state), name.as_bytes().to_vec());
        self.runtime.spawn(async move {
            match state.look_up(parent, name).await {
                Ok(attributes) => reply.entry(&TTL, &attributes, Generation(0)),
                Err(errno) => reply.error(errno),
            }
        });
    }

    fn forget(&self, _: &Request, ino: INodeNo, lookups: u64) {
        lock(&self.state.inodes).forget(ino.0, lookups);
    }

    fn getattr(&self, _: &Request, ino: INodeNo, _: Option<FileHandle>, reply: ReplyAttr) {
        match self.state.inode(ino) {
            Ok(inode) => reply.attr(&TTL, &self.state.attributes(ino, &inode.entry)),
            Err(errno) => reply.error(errno),
        }
    }

    fn readlink(&self, _: &Request, ino: INodeNo, reply: ReplyData) {
        match self.state.inode(ino) {
            Ok(inode) => reply.data(&inode.entry.target),
            Err(errno) => reply.error(errno),
        }
    }

    fn open(&self, _: &Request, ino: INodeNo, _: OpenFlags, _: bool, reply: ReplyOpen) {
        let state = Arc::clone(&self.state);
        self.runtime.spawn(async move {
            match state.open(ino).await {
                Ok((handle, flags)) => reply.opened(handle, flags),
                Err(errno) => reply.error(errno),
            }
        });
    }

    fn read(
        &self,
        _: &Request,
        _: INodeNo,
        handle: FileHandle,
        offset: u64,
        size: u32,
        _: OpenFlags,
        _: Option<LockOwner>,
        reply: ReplyData,
    ) {
        let (state, range) = (
            Arc::clone(&self.state),
            offset..offset.saturating_add(size.into()),
        );
        self.runtime
            .spawn(async move { state.read(handle, range, reply).await });
    }

    fn release(
        &self,
        _: &Request,
        _: INodeNo,
        handle: FileHandle,
        _: OpenFlags,
        _: Option<LockOwner>,
        _: bool,
        reply: ReplyEmpty,
    ) {
        lock(&self.state.files).remove(&handle.0);
        reply.ok();
    }

    fn opendir(&self, _: &Request, ino: INodeNo, _: OpenFlags, reply: ReplyOpen) {
        let state = Arc::clone(&self.state);
        self.runtime.spawn(async move {
            match state.list(ino).await {
                Ok(listing) => {
                    let handle = state.new_handle();
                    lock(&state.listings).insert(handle, listing);
                    reply.opened(FileHandle(handle), FopenFlags::empty());
                }
                Err(errno) => reply.error(errno),
            }
        });
    }

    fn readdir(&self, _: &Request, _: INodeNo, handle: FileHandle, offset: u64, mut reply: ReplyDirectory) {
        let listings = lock(&self.state.listings);
        let Some(listing) = listings.get(&handle.0) else {
            return reply.error(Errno::EBADF);
        };
        let rest = listing.iter().skip(usize::try_from(offset).unwrap_or(usize::MAX));
        for ((number, kind, name), next) in rest.zip(offset.saturating_add(1)..) {
            if reply.add(INodeNo(*number), next, *kind, OsStr::from_bytes(name)) {
                break;
            }
        }
        reply.ok();
    }

    fn releasedir(&self, _: &Request, _: INodeNo, handle: FileHandle, _: OpenFlags, reply: ReplyEmpty) {
        lock(&self.state.listings).remove(&handle.0);
        reply.ok();
    }
}
