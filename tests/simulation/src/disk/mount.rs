//! Implements [`FileSystem`] for one run of a daemon, until it dies. When a daemon thread makes the calls,
//! other actors can run between any two of them (`sim/thread.rs`).

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use p2p_sync_core::rel_path::RelPath;
use p2p_sync_core::time::Now;
use p2p_sync_folder::vfs::{FileSystem, Handle, PathError, Root, Stat};
use rustix::fs::{AtFlags, Mode, OFlags, RenameFlags};
use rustix::io::Errno;

use super::files::{Name, Op, ROOT};
use super::{Disk, Inode, Kind, OWN, Restriction, State};
use crate::thread;

/// The device number of every disk.
const DEVICE: u64 = 1;

/// See the module.
#[derive(Debug)]
pub struct Mount {
    disk: Disk,
    open: Mutex<Open>,
    /// So many calls are answered still; then the daemon is dead.
    left: AtomicU64,
    /// Where the daemon was about to act last.
    at: Mutex<Option<Name>>,
    /// The number of directory entries that were listed.
    listed: AtomicU64,
}

/// Open files by their numbers.
#[derive(Debug, Default)]
struct Open {
    files: BTreeMap<u64, OpenFile>,
    last: u64,
}

#[derive(Debug, Clone, Copy)]
struct OpenFile {
    ino: u64,
    appends: bool,
}

type Result<T> = std::result::Result<T, Errno>;

impl Mount {
    /// Makes a disk one that a daemon can use.
    #[must_use]
    pub fn new(disk: Disk) -> Arc<Self> {
        Arc::new(Self {
            disk,
            open: Mutex::default(),
            left: AtomicU64::new(u64::MAX),
            at: Mutex::default(),
            listed: AtomicU64::new(0),
        })
    }

    /// Opens the folder.
    ///
    /// # Errors
    /// If the daemon is dead.
    pub fn folder(self: &Arc<Self>) -> std::result::Result<Root, PathError> {
        let disk: Arc<dyn FileSystem> = self.clone();
        let folder = Handle::of(disk, self.add(ROOT, false));
        Root::of(folder, Path::new("/folder"))
    }

    /// The daemon dies after so many calls: none changes anything from then on.
    pub fn die_after(&self, calls: u64) {
        self.left.store(calls, Ordering::Relaxed);
    }

    /// Says whether the daemon is dead.
    #[must_use]
    pub fn is_dead(&self) -> bool {
        self.left.load(Ordering::Relaxed) == 0
    }

    /// Returns the path at which the daemon was about to act last.
    #[must_use]
    pub fn at(&self) -> Option<RelPath> {
        let at = self.at.lock().unwrap_or_else(PoisonError::into_inner);
        self.disk.state().files.path_of(at.as_ref()?)
    }

    /// Returns the number of directory entries listed since the last call.
    pub fn take_listed(&self) -> u64 {
        self.listed.swap(0, Ordering::Relaxed)
    }

    fn add(&self, ino: u64, appends: bool) -> u64 {
        self.disk.state().files.hold(ino);
        let mut open = self.open();
        open.last += 1;
        let number = open.last;
        open.files.insert(number, OpenFile { ino, appends });
        number
    }

    fn open(&self) -> MutexGuard<'_, Open> {
        self.open.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns an open file.
    fn file(&self, number: u64) -> Result<OpenFile> {
        self.open().files.get(&number).copied().ok_or(Errno::BADF)
    }

    /// Takes the disk for one call.
    fn call(&self) -> Result<MutexGuard<'_, State>> {
        let left = self.left.load(Ordering::Relaxed);
        if left == 0 {
            return Err(Errno::IO);
        }
        if left != u64::MAX {
            self.left.store(left - 1, Ordering::Relaxed);
        }
        let mut state = self.disk.state();
        state.by_user = false;
        Ok(state)
    }

    /// Lets others act before something is done with a name in the users' part of the folder.
    fn pause(&self, dir: u64, name: &[u8]) -> Result<()> {
        if !thread::can_pause() {
            return Ok(());
        }
        let name = (self.file(dir)?.ino, name.to_vec());
        let is_users = {
            let state = self.disk.state();
            let path = state.files.path_of(&name);
            path.is_some_and(|path| path.as_bytes() != OWN && super::is_of_users(path.as_bytes()))
        };
        if is_users {
            *self.at.lock().unwrap_or_else(PoisonError::into_inner) = Some(name);
            thread::pause();
        }
        Ok(())
    }

    /// Returns a name as the disk has it, with what stands there.
    fn look(&self, state: &State, dir: u64, name: &[u8]) -> Result<(Name, Option<Inode>)> {
        let dir = self.file(dir)?.ino;
        let inode = state.files.inode(dir).ok_or(Errno::NOENT)?;
        if !inode.is_dir() {
            return Err(Errno::NOTDIR);
        }
        let name = state.files.spelled((dir, name.to_vec()), &state.habits);
        if state.habits.restriction == Restriction::OnLookup {
            state.habits.check_name(&name.1)?;
        }
        let found = state.files.named(&name).cloned();
        if found.is_none() && inode.links == 0 {
            // Nothing can be made in a directory that is gone.
            return Err(Errno::NOENT);
        }
        Ok((name, found))
    }
}

fn stat_of(inode: &Inode, state: &State) -> Stat {
    let fingerprint = inode.fingerprint();
    Stat {
        dev: DEVICE,
        ino: inode.number,
        links: inode.links,
        mode: fingerprint.mode,
        size: fingerprint.size,
        mtime_ns: inode.mtime_ns,
        ctime_ns: state.habits.ctime(inode.mtime_ns, inode.ctime_ns),
    }
}

impl FileSystem for Mount {
    fn open(&self, dir: u64, name: &[u8], flags: OFlags) -> Result<u64> {
        let mut state = self.call()?;
        if name == b"." {
            let ino = self.file(dir)?.ino;
            drop(state);
            return Ok(self.add(ino, false));
        }
        let (name, found) = self.look(&state, dir, name)?;
        let ino = match found {
            Some(_) if flags.contains(OFlags::CREATE | OFlags::EXCL) => return Err(Errno::EXIST),
            Some(inode) if flags.contains(OFlags::DIRECTORY) && !inode.is_dir() => return Err(Errno::NOTDIR),
            Some(inode) if matches!(inode.kind, Kind::Link(_)) && !flags.contains(OFlags::PATH) => {
                return Err(Errno::LOOP);
            }
            Some(inode) => inode.ino,
            None if flags.contains(OFlags::CREATE) => {
                state.habits.check_name(&name.1)?;
                let now = state.tick();
                let inode = state.new_inode(Kind::File(Vec::new()), 0o600, now);
                let ino = inode.ino;
                state.apply(Op::Make(name, inode));
                ino
            }
            None => return Err(Errno::NOENT),
        };
        drop(state);
        let file = self.add(ino, flags.contains(OFlags::APPEND));
        if flags.contains(OFlags::TRUNC) {
            self.truncate(file, 0)?;
        }
        Ok(file)
    }

    fn close(&self, file: u64) {
        let closed = self.open().files.remove(&file);
        if let Some(file) = closed {
            self.disk.state().files.release(file.ino);
        }
    }

    fn stat(&self, file: u64) -> Result<Stat> {
        let state = self.call()?;
        let inode = state.files.inode(self.file(file)?.ino).ok_or(Errno::STALE)?;
        Ok(stat_of(inode, &state))
    }

    fn stat_at(&self, dir: u64, name: &[u8]) -> Result<Stat> {
        self.pause(dir, name)?;
        let state = self.call()?;
        let (_, found) = self.look(&state, dir, name)?;
        Ok(stat_of(&found.ok_or(Errno::NOENT)?, &state))
    }

    fn birth_ns_at(&self, dir: u64, name: &[u8]) -> Option<i64> {
        let state = self.disk.state();
        let (_, found) = self.look(&state, dir, name).ok()?;
        state.habits.has_birth_times.then_some(found?.born_ns)
    }

    fn names(&self, dir: u64) -> Result<Vec<Vec<u8>>> {
        let state = self.call()?;
        let children = state.files.children(self.file(dir)?.ino);
        let names: Vec<_> = children.map(|(name, _)| name.1.clone()).collect();
        self.listed.fetch_add(names.len() as u64, Ordering::Relaxed);
        Ok(names)
    }

    fn read(&self, file: u64, at: u64, buffer: &mut [u8]) -> Result<usize> {
        let state = self.call()?;
        let inode = state.files.inode(self.file(file)?.ino).ok_or(Errno::STALE)?;
        let Kind::File(bytes) = &inode.kind else {
            return Err(Errno::ISDIR);
        };
        if state.unreadable.contains(&inode.ino) {
            return Err(Errno::IO);
        }
        let rest = usize::try_from(at).ok().and_then(|at| bytes.get(at..));
        let rest = rest.unwrap_or_default();
        let count = rest.len().min(buffer.len());
        buffer[..count].copy_from_slice(&rest[..count]);
        Ok(count)
    }

    fn write(&self, file: u64, at: u64, bytes: &[u8]) -> Result<usize> {
        let mut state = self.call()?;
        let OpenFile { ino, appends } = self.file(file)?;
        let inode = state.files.inode(ino).ok_or(Errno::STALE)?;
        let len = inode.fingerprint().size;
        let now = state.tick();
        state.apply(Op::Write {
            ino,
            at: usize::try_from(if appends { len } else { at }).map_err(|_| Errno::FBIG)?,
            bytes: bytes.to_vec(),
            mtime_ns: now,
            ctime_ns: now,
        });
        Ok(bytes.len())
    }

    fn truncate(&self, file: u64, len: u64) -> Result<()> {
        let mut state = self.call()?;
        let ino = self.file(file)?.ino;
        if state.files.inode(ino).ok_or(Errno::STALE)?.fingerprint().size == len {
            return Ok(());
        }
        let now = state.tick();
        state.apply(Op::Write {
            ino,
            at: usize::try_from(len).map_err(|_| Errno::FBIG)?,
            bytes: Vec::new(),
            mtime_ns: now,
            ctime_ns: now,
        });
        Ok(())
    }

    fn sync(&self, file: u64) -> Result<()> {
        let mut state = self.call()?;
        let (ino, now_ms) = (self.file(file)?.ino, state.now_ms);
        state.cache.sync(Some(ino), now_ms);
        Ok(())
    }

    fn sync_all(&self) -> Result<()> {
        let mut state = self.call()?;
        let now_ms = state.now_ms;
        state.cache.sync_all(now_ms);
        Ok(())
    }

    fn make_dir(&self, dir: u64, name: &[u8], mode: Mode) -> Result<()> {
        self.pause(dir, name)?;
        let mut state = self.call()?;
        let (name, found) = self.look(&state, dir, name)?;
        if found.is_some() {
            return Err(Errno::EXIST);
        }
        state.habits.check_name(&name.1)?;
        let now = state.tick();
        let inode = state.new_inode(Kind::Dir, mode.as_raw_mode(), now);
        state.apply(Op::Make(name, inode));
        Ok(())
    }

    fn make_link(&self, dir: u64, name: &[u8], target: &[u8]) -> Result<()> {
        let mut state = self.call()?;
        let (name, found) = self.look(&state, dir, name)?;
        if !state.habits.has_links {
            return Err(Errno::PERM);
        }
        if found.is_some() {
            return Err(Errno::EXIST);
        }
        state.habits.check_name(&name.1)?;
        let now = state.tick();
        let inode = state.new_inode(Kind::Link(target.to_vec()), 0, now);
        state.apply(Op::Make(name, inode));
        Ok(())
    }

    fn read_link(&self, dir: u64, name: &[u8]) -> Result<Vec<u8>> {
        let state = self.call()?;
        match self.look(&state, dir, name)?.1.ok_or(Errno::NOENT)?.kind {
            Kind::Link(target) => Ok(target),
            Kind::File(_) | Kind::Dir => Err(Errno::INVAL),
        }
    }

    fn rename(&self, from: (u64, &[u8]), to: (u64, &[u8]), flags: RenameFlags) -> Result<()> {
        // Where a name cannot be taken only if it is free, an instant is left in which a user's new file is replaced.
        let is_careless = flags.is_empty() && !self.disk.habits().renames_with_care;
        if !is_careless {
            self.pause(from.0, from.1)?;
            self.pause(to.0, to.1)?;
        }
        let mut state = self.call()?;
        let new = state.habits.stored(to.1);
        let (from, moved) = self.look(&state, from.0, from.1)?;
        let (mut to, there) = self.look(&state, to.0, to.1)?;
        if !flags.is_empty() && !state.habits.renames_with_care {
            return Err(Errno::INVAL);
        }
        let moved = moved.ok_or(Errno::NOENT)?;
        state.habits.check_name(&new)?;
        if moved.is_dir() && state.files.is_within(to.0, moved.ino) {
            return Err(Errno::INVAL);
        }
        let ctime_ns = state.tick();
        if flags.contains(RenameFlags::EXCHANGE) {
            let there = there.ok_or(Errno::NOENT)?;
            if there.is_dir() && state.files.is_within(from.0, there.ino) {
                return Err(Errno::INVAL);
            }
            note_taken(&mut state, &from, &to, &there);
            state.apply(Op::Exchange(from, to, ctime_ns));
            return Ok(());
        }
        match there {
            Some(there) if there.ino == moved.ino && from == to && to.1 != new => {
                // Another spelling of its own name.
                to.1 = new;
            }
            Some(there) if there.ino == moved.ino => return Ok(()),
            Some(_) if flags.contains(RenameFlags::NOREPLACE) => return Err(Errno::EXIST),
            Some(there) if there.is_dir() && !moved.is_dir() => return Err(Errno::ISDIR),
            Some(there) if !there.is_dir() && moved.is_dir() => return Err(Errno::NOTDIR),
            Some(there) if state.files.children(there.ino).next().is_some() => return Err(Errno::NOTEMPTY),
            Some(_) | None => {}
        }
        note_taken(&mut state, &to, &from, &moved);
        state.apply(Op::Rename(from, to, ctime_ns));
        Ok(())
    }

    fn add_name(&self, from: (u64, &[u8]), to: (u64, &[u8])) -> Result<()> {
        self.pause(to.0, to.1)?;
        let mut state = self.call()?;
        let (_, found) = self.look(&state, from.0, from.1)?;
        let (to, there) = self.look(&state, to.0, to.1)?;
        let found = found.ok_or(Errno::NOENT)?;
        if there.is_some() {
            return Err(Errno::EXIST);
        }
        if !state.habits.has_names || found.is_dir() {
            return Err(Errno::PERM);
        }
        state.habits.check_name(&to.1)?;
        state.apply(Op::AddName(to, found.ino));
        Ok(())
    }

    fn remove(&self, dir: u64, name: &[u8], flags: AtFlags) -> Result<()> {
        self.pause(dir, name)?;
        let mut state = self.call()?;
        let (name, found) = self.look(&state, dir, name)?;
        let found = found.ok_or(Errno::NOENT)?;
        match flags.contains(AtFlags::REMOVEDIR) {
            true if !found.is_dir() => return Err(Errno::NOTDIR),
            true if state.files.children(found.ino).next().is_some() => return Err(Errno::NOTEMPTY),
            false if found.is_dir() => return Err(Errno::ISDIR),
            true | false => {}
        }
        state.apply(Op::Remove(name));
        Ok(())
    }

    fn set_mode(&self, file: u64, mode: Mode) -> Result<()> {
        let mut state = self.call()?;
        let inode = state.files.inode(self.file(file)?.ino).ok_or(Errno::STALE)?;
        if !state.habits.keeps_modes {
            return Err(Errno::PERM);
        }
        let (ino, mtime_ns) = (inode.ino, inode.mtime_ns);
        state.set_meta(ino, mode.as_raw_mode() & 0o777, mtime_ns);
        Ok(())
    }

    fn set_time(&self, file: u64, link: Option<&[u8]>, mtime_ns: i64) -> Result<()> {
        let mut state = self.call()?;
        let inode = match link {
            Some(name) => self.look(&state, file, name)?.1.ok_or(Errno::NOENT)?,
            None => state
                .files
                .inode(self.file(file)?.ino)
                .cloned()
                .ok_or(Errno::STALE)?,
        };
        state.set_meta(inode.ino, inode.mode, mtime_ns);
        Ok(())
    }

    fn kind(&self) -> u32 {
        self.disk.state().habits.kind
    }

    fn now(&self) -> Now {
        self.disk.state().now
    }

    fn random(&self, buffer: &mut [u8]) {
        let mut state = self.disk.state();
        buffer.fill_with(|| state.rng.bits().to_be_bytes()[0]);
    }
}

/// Notes a file that leaves `out_of` for the daemon's own directory: a program may go on writing to it.
fn note_taken(state: &mut State, to: &Name, out_of: &Name, file: &Inode) {
    let is_own = |name: &Name| {
        let path = state.files.path_of(name);
        path.is_some_and(|path| !super::is_of_users(path.as_bytes()))
    };
    if !file.is_dir() && is_own(to) && !is_own(out_of) {
        state.taken = Some((file.ino, state.now_ms));
    }
}
