//! Translates between the kernel's requests and the view.

use std::ffi::OsStr;
use std::sync::Arc;
use std::task::{Context, Waker};
use std::time::{Duration, SystemTime};

use fuser::{
    Errno, FileAttr, FileHandle, FileType, Filesystem, FopenFlags, Generation, INodeNo, InitFlags,
    KernelConfig, LockOwner, OpenFlags, ReplyAttr, ReplyData, ReplyDirectory, ReplyDirectoryPlus, ReplyEmpty,
    ReplyEntry, ReplyOpen, Request,
};
use p2p_sync_platform::ext::OsStrExt as _;
use p2p_sync_proto::v1;
use tokio::runtime::Handle;

use crate::inodes::{Inodes, ROOT};
use crate::listings::Listing;
use crate::view::{Found, TTL, View};
use crate::{Tree, lock};

/// The read size that programs are told to prefer.
const BLOCK_SIZE: u32 = 128 << 10;

/// The user and group who appear to own everything.
type Owner = (u32, u32);

pub(super) struct Requests<T: Tree> {
    view: Arc<View<T>>,
    runtime: Handle,
    owner: Owner,
}

impl<T: Tree> Requests<T> {
    pub(super) fn new(view: Arc<View<T>>) -> Self {
        Self {
            view,
            runtime: Handle::current(),
            owner: p2p_sync_platform::users::real_ids(),
        }
    }

    /// Answers on this thread if the caches suffice, which saves waking another. Otherwise the answer goes on as a task.
    fn answer<F: Future<Output = ()> + Send + 'static>(&self, answer: impl FnOnce(Arc<View<T>>) -> F) {
        let _context = self.runtime.enter();
        let mut answer = Box::pin(answer(Arc::clone(&self.view)));
        if answer
            .as_mut()
            .poll(&mut Context::from_waker(Waker::noop()))
            .is_pending()
        {
            self.runtime.spawn(answer);
        }
    }

    fn listing(&self, handle: FileHandle) -> Option<Arc<Listing>> {
        lock(&self.view.directories).get(&handle.0).cloned()
    }
}

/// A name of an open directory.
struct Row<'a> {
    number: u64,
    /// The offset of the next row.
    next: u64,
    kind: FileType,
    name: &'a OsStr,
    /// `None` for `.` and `..`.
    entry: Option<&'a v1::TreeEntry>,
}

fn row<'a>(listing: &'a Listing, inodes: &Inodes, offset: u64) -> Option<Row<'a>> {
    let (number, name, entry) = match offset {
        0 => (listing.dir, &b"."[..], None),
        1 => (
            inodes.get(listing.dir).map_or(ROOT, |dir| dir.parent),
            &b".."[..],
            None,
        ),
        _ => {
            let entry = listing.entries.get(usize::try_from(offset - 2).ok()?)?;
            (inodes.number(listing.dir, entry), &entry.name[..], Some(entry))
        }
    };
    Some(Row {
        number,
        next: offset + 1,
        kind: entry.map_or(FileType::Directory, file_type),
        name: OsStr::from_bytes(name),
        entry,
    })
}

fn attributes(number: u64, entry: &v1::TreeEntry, (uid, gid): Owner) -> FileAttr {
    let since = Duration::from_nanos(entry.mtime_ns.unsigned_abs());
    let time = match entry.mtime_ns {
        0.. => SystemTime::UNIX_EPOCH + since,
        _ => SystemTime::UNIX_EPOCH - since,
    };
    let size = entry.size.max(entry.target.len() as u64);
    FileAttr {
        ino: INodeNo(number),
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
        uid,
        gid,
        rdev: 0,
        blksize: BLOCK_SIZE,
        flags: 0,
    }
}

fn file_type(entry: &v1::TreeEntry) -> FileType {
    match entry.kind() {
        v1::VersionKind::Directory => FileType::Directory,
        v1::VersionKind::Link => FileType::Symlink,
        _ => FileType::RegularFile,
    }
}

impl<T: Tree> Filesystem for Requests<T> {
    fn init(&mut self, _: &Request, config: &mut KernelConfig) -> std::io::Result<()> {
        // The kernel then asks for attributes with the names as long as the program uses them. Without that, it looks each up.
        let _unsupported =
            config.add_capabilities(InitFlags::FUSE_DO_READDIRPLUS | InitFlags::FUSE_READDIRPLUS_AUTO);
        Ok(())
    }

    fn lookup(&self, _: &Request, parent: INodeNo, name: &OsStr, reply: ReplyEntry) {
        let (name, owner) = (name.as_bytes().to_vec(), self.owner);
        self.answer(|view| async move {
            match view.look_up(parent.0, &name).await {
                Ok(Found { number, entry, ttl }) => {
                    reply.entry(&ttl, &attributes(number, &entry, owner), Generation(0));
                }
                Err(errno) => reply.error(errno),
            }
        });
    }

    fn forget(&self, _: &Request, ino: INodeNo, lookups: u64) {
        lock(&self.view.inodes).forget(ino.0, lookups);
    }

    fn getattr(&self, _: &Request, ino: INodeNo, _: Option<FileHandle>, reply: ReplyAttr) {
        match self.view.inode(ino.0) {
            Ok(inode) => reply.attr(&TTL, &attributes(ino.0, &inode.entry, self.owner)),
            Err(errno) => reply.error(errno),
        }
    }

    fn readlink(&self, _: &Request, ino: INodeNo, reply: ReplyData) {
        match self.view.inode(ino.0) {
            Ok(inode) => reply.data(&inode.entry.target),
            Err(errno) => reply.error(errno),
        }
    }

    fn open(&self, _: &Request, ino: INodeNo, _: OpenFlags, _: bool, reply: ReplyOpen) {
        self.answer(|view| async move {
            match view.open(ino.0).await {
                Ok((handle, true)) => reply.opened(FileHandle(handle), FopenFlags::FOPEN_KEEP_CACHE),
                Ok((handle, false)) => reply.opened(FileHandle(handle), FopenFlags::empty()),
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
        let range = offset..offset.saturating_add(size.into());
        let reply = |result: Result<&[u8], Errno>| match result {
            Ok(bytes) => reply.data(bytes),
            Err(errno) => reply.error(errno),
        };
        self.answer(|view| async move { view.read(handle.0, range, reply).await });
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
        lock(&self.view.files).remove(&handle.0);
        reply.ok();
    }

    fn opendir(&self, _: &Request, ino: INodeNo, _: OpenFlags, reply: ReplyOpen) {
        self.answer(|view| async move {
            match view.open_directory(ino.0).await {
                Ok(handle) => reply.opened(FileHandle(handle), FopenFlags::empty()),
                Err(errno) => reply.error(errno),
            }
        });
    }

    fn readdir(
        &self,
        _: &Request,
        _: INodeNo,
        handle: FileHandle,
        mut offset: u64,
        mut reply: ReplyDirectory,
    ) {
        let Some(listing) = self.listing(handle) else {
            return reply.error(Errno::EBADF);
        };
        let inodes = lock(&self.view.inodes);
        while let Some(row) = row(&listing, &inodes, offset)
            && !reply.add(INodeNo(row.number), row.next, row.kind, row.name)
        {
            offset = row.next;
        }
        reply.ok();
    }

    fn readdirplus(
        &self,
        _: &Request,
        _: INodeNo,
        handle: FileHandle,
        mut offset: u64,
        mut reply: ReplyDirectoryPlus,
    ) {
        let (Some(listing), owner) = (self.listing(handle), self.owner) else {
            return reply.error(Errno::EBADF);
        };
        self.answer(|view| async move {
            let ttl = view.ttl_of_open(&listing).await;
            let mut inodes = lock(&view.inodes);
            while let Some(row) = row(&listing, &inodes, offset) {
                let place =
                    (inodes.get(listing.dir).zip(row.entry)).and_then(|(dir, it)| dir.place.child(&it.name));
                if let (Some(entry), Some(place), Some(ttl)) = (row.entry, place, ttl) {
                    if reply.add(
                        row.next,
                        row.name,
                        &ttl,
                        &attributes(row.number, entry, owner),
                        Generation(0),
                    ) {
                        break;
                    }
                    inodes.look_up(listing.dir, place, entry.clone());
                } else if reply.add_without_attr(INodeNo(row.number), row.next, row.kind, row.name) {
                    break;
                }
                offset = row.next;
            }
            reply.ok();
        });
    }

    fn releasedir(&self, _: &Request, _: INodeNo, handle: FileHandle, _: OpenFlags, reply: ReplyEmpty) {
        lock(&self.view.directories).remove(&handle.0);
        reply.ok();
    }
}
