//! An in-memory disk with inodes, timestamps and power-loss behaviour (`disk/power.rs`). The daemon accesses
//! it through its VFS calls (`disk/mount.rs`), and users by path.

mod damage;
mod files;
mod habits;
mod mount;
mod naming;
mod power;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use p2p_sync_core::ids::ContentHash;
use p2p_sync_core::rel_path::RelPath;
use p2p_sync_core::time::Now;
use p2p_sync_core::tree::{Entry, Fingerprint, Node};
use p2p_sync_folder::journal::Tx;

use files::{Files, Name, Op, ROOT};
pub use habits::Habits;
pub use mount::Mount;
pub use naming::{Normalization, Restriction};
use power::Cache;
pub use power::Loss;

use super::rng::Rng;

const FILE: u32 = 0o100_000;
const DIR: u32 = 0o040_000;
const LINK: u32 = 0o120_000;
const LINK_MODE: u32 = 0o777;
/// The daemon's own directory, and what of it is the users' too.
const OWN: &[u8] = b".p2p-sync";
const COPIES: &[u8] = b".p2p-sync/conflicts";
const TMP: &str = ".p2p-sync/tmp";
const VERSIONS: &[u8] = b".p2p-sync/versions/";
const OWN_SAVES: &[u8] = b".p2p-sync/versions/saves/";
/// A day's list of old versions.
const INDEX: &[u8] = b"/index";

/// After how long a daemon looks at a replaced file for the first time, milliseconds.
const LOOKED_AFTER_MS: u64 = 2_000;

/// What an entry is and holds.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Kind {
    /// A file with its bytes.
    File(Vec<u8>),
    /// A directory.
    Dir,
    /// A symbolic link with its text.
    Link(Vec<u8>),
}

/// One entry.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Inode {
    /// Its identity; never used twice.
    pub ino: u64,
    /// The inode number that `stat` reports, which the file system may reuse.
    pub number: u64,
    /// Creation time in nanoseconds.
    pub born_ns: i64,
    /// What it is.
    pub kind: Kind,
    /// Permission bits.
    pub mode: u32,
    /// Modification time in nanoseconds.
    pub mtime_ns: i64,
    /// Change time in nanoseconds.
    pub ctime_ns: i64,
    /// How many names it has.
    pub links: u64,
}

/// The entries of a folder by their paths.
pub type Tree = BTreeMap<RelPath, Inode>;

/// A device's disk. A clone is the same disk; for another one see [`Disk::copied`].
#[derive(Debug, Clone, Default)]
pub struct Disk(Arc<Mutex<State>>);

#[derive(Debug, Clone)]
struct State {
    files: Files,
    cache: Cache,
    habits: Habits,
    next_ino: u64,
    ticks: i64,
    now: Now,
    now_ms: u64,
    /// Whether it is a user who changes something at the moment.
    by_user: bool,
    /// The file that the daemon took out of the folder last, and when: a program may have it open.
    taken: Option<(u64, u64)>,
    /// Files with a bad sector.
    unreadable: BTreeSet<u64>,
    rng: Rng,
    /// Whether the daemon's calls are printed.
    is_told: bool,
    /// The folder, unless it has changed since it was asked for.
    tree: Option<Arc<Tree>>,
}

impl Default for State {
    fn default() -> Self {
        Self {
            files: Files::default(),
            cache: Cache::default(),
            habits: Habits::default(),
            next_ino: ROOT,
            ticks: 0,
            now: Now::default(),
            now_ms: 0,
            by_user: false,
            taken: None,
            unreadable: BTreeSet::new(),
            rng: Rng::new(0),
            is_told: false,
            tree: None,
        }
    }
}

impl Inode {
    /// Returns what `lstat` says.
    #[must_use]
    pub fn fingerprint(&self) -> Fingerprint {
        let (kind, size) = match &self.kind {
            Kind::File(bytes) => (FILE, bytes.len() as u64),
            Kind::Link(target) => (LINK, target.len() as u64),
            Kind::Dir => (DIR, 0),
        };
        let is_dir = self.kind == Kind::Dir;
        Fingerprint {
            ino: self.number,
            size,
            mtime_ns: if is_dir { 0 } else { self.mtime_ns },
            ctime_ns: if is_dir { 0 } else { self.ctime_ns },
            mode: kind | self.mode,
        }
    }

    /// Says whether it is a directory.
    #[must_use]
    pub fn is_dir(&self) -> bool {
        self.kind == Kind::Dir
    }

    /// Returns the entry as a scanner describes it.
    #[must_use]
    pub fn entry(&self) -> Entry {
        let node = match &self.kind {
            Kind::File(bytes) => Node::File {
                content: ContentHash::of(bytes),
                size: bytes.len() as u64,
            },
            Kind::Link(target) => Node::Link {
                target: target.clone(),
            },
            Kind::Dir => Node::Dir,
        };
        let mtime_ns = if node.is_dir() { 0 } else { self.mtime_ns };
        Entry {
            node,
            mode: self.mode,
            mtime_ns,
        }
    }
}

/// Says whether users look at a path, or have to pass it.
fn is_of_users(path: &[u8]) -> bool {
    let below = |dir: &[u8]| {
        path.strip_prefix(dir)
            .is_some_and(|rest| matches!(rest, [] | [b'/', ..]))
    };
    !below(OWN) || path == OWN || below(COPIES)
}

impl Disk {
    /// Makes an empty disk with these habits; whatever is random on it follows from the seed.
    #[must_use]
    pub fn new(habits: Habits, seed: u64) -> Self {
        let rng = Rng::new(seed);
        Self(Arc::new(Mutex::new(State {
            habits,
            rng,
            ..State::default()
        })))
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Has the calls printed by which daemons change it, for whoever looks at a run.
    pub fn tell(&self) {
        self.state().is_told = true;
    }

    /// Returns another disk with the same on it.
    #[must_use]
    pub fn copied(&self) -> Self {
        Self(Arc::new(Mutex::new(self.state().clone())))
    }

    /// Returns what is odd about it.
    #[must_use]
    pub fn habits(&self) -> Habits {
        self.state().habits
    }

    /// Returns all entries of the folder, in byte order of their paths; of the daemon's own directory the conflict copies.
    #[must_use]
    pub fn tree(&self) -> Arc<Tree> {
        self.state().tree()
    }

    /// Returns a path as the disk spells it, which may not tell capitals from small letters.
    #[must_use]
    pub fn spelled(&self, path: &RelPath) -> RelPath {
        let state = self.state();
        let name = state.name(path);
        let spelled = name.and_then(|name| state.files.path_of(&name));
        spelled.unwrap_or_else(|| path.clone())
    }

    /// Returns what stands at a path.
    #[must_use]
    pub fn lstat(&self, path: &RelPath) -> Option<Inode> {
        let state = self.state();
        state.files.named(&state.name(path)?).cloned()
    }

    /// Returns what stands at a path as the daemon is told of it.
    #[must_use]
    pub fn fingerprint(&self, path: &RelPath) -> Option<Fingerprint> {
        let (inode, habits) = (self.lstat(path)?, self.habits());
        Some(Fingerprint {
            ctime_ns: if inode.is_dir() {
                0
            } else {
                habits.ctime(inode.mtime_ns, inode.ctime_ns)
            },
            ..inode.fingerprint()
        })
    }

    /// Returns an inode by its number.
    #[must_use]
    pub fn inode(&self, ino: u64) -> Option<Inode> {
        self.state().files.inode(ino).cloned()
    }

    /// Returns what installs took out of the folder: in their slots, and among the old versions.
    #[must_use]
    pub fn aside(&self) -> Tree {
        let mut aside = self.state().below(&[OWN, b"/"].concat());
        aside.retain(|path, _| {
            let slot = path.as_bytes().strip_prefix(TMP.as_bytes()).and_then(|rest| {
                let name = rest.split(|byte| *byte == b'/').nth(1)?;
                Tx::of_name(std::str::from_utf8(name).ok()?)
            });
            let bytes = path.as_bytes();
            slot.is_some()
                || (bytes.starts_with(VERSIONS)
                    && !bytes.starts_with(OWN_SAVES)
                    && path.components().count() > 3
                    && !bytes.ends_with(INDEX))
        });
        aside
    }

    /// Returns what installs under way took from its path before they put something else there.
    #[must_use]
    pub fn taken_away(&self) -> Vec<Inode> {
        let is_slot = |path: &RelPath| path.file_name().starts_with(b"x-");
        let aside = self.aside().into_iter();
        aside
            .filter(|(path, _)| is_slot(path))
            .map(|(_, inode)| inode)
            .collect()
    }

    /// Returns the bytes of a content, wherever they lie.
    #[must_use]
    pub fn bytes_of(&self, content: &ContentHash) -> Option<Vec<u8>> {
        let state = self.state();
        let mut found = None;
        state.files.walk(ROOT, &[], &|_| true, &mut |_, inode| {
            if let Kind::File(bytes) = &inode.kind
                && found.is_none()
                && !state.unreadable.contains(&inode.ino)
                && ContentHash::of(bytes) == *content
            {
                found = Some(bytes.clone());
            }
        });
        found
    }

    /// Says whether a content stands in the folder or among the old versions, from where it will not go by itself.
    #[must_use]
    pub fn keeps(&self, content: &ContentHash) -> bool {
        let holds = |inode: &Inode| inode.entry().node.content() == Some(*content);
        let mut versions = self.aside();
        versions.retain(|path, _| path.as_bytes().starts_with(VERSIONS));
        self.tree().values().chain(versions.values()).any(holds)
    }

    /// Says whether a content lies among old versions or in a slot.
    #[must_use]
    pub fn put_aside(&self, content: &ContentHash) -> bool {
        let aside = self.aside();
        let mut contents = aside.values().map(|inode| inode.entry().node.content());
        contents.any(|other| other == Some(*content))
    }

    /// Puts fetched bytes into the temporary directory, if the daemon has made it.
    pub fn fetched(&self, bytes: Vec<u8>) {
        self.set_by_user(false);
        let name = RelPath::parse(format!("{TMP}/{}", ContentHash::of(&bytes).to_hex()));
        // Like the fetcher, leave a complete file in place: it may be durable.
        let is_there = |path: &RelPath| {
            self.lstat(path)
                .is_some_and(|inode| inode.kind == Kind::File(bytes.clone()))
        };
        if let Some(path) = name.ok().filter(|path| !is_there(path)) {
            let mtime_ns = self.state().tick();
            self.create(&path, Kind::File(bytes), 0o600, mtime_ns);
        }
    }

    /// Returns the paths below a directory, deepest last.
    #[must_use]
    pub fn below(&self, dir: &RelPath) -> Vec<RelPath> {
        let tree = self.tree();
        tree.keys().filter(|path| path.is_below(dir)).cloned().collect()
    }

    /// Sets the clocks: the machine's own, and that by which changes become durable.
    pub fn set_time(&self, now: Now, now_ms: u64) {
        let mut state = self.state();
        (state.now, state.now_ms) = (now, now_ms);
    }

    /// Says who makes the next changes.
    pub fn set_by_user(&self, by_user: bool) {
        self.state().by_user = by_user;
    }

    /// Returns the file that the daemon took out of the folder last, if it was just now: until it has looked at it once more,
    /// even a crash does not keep it from finding what a program writes there.
    #[must_use]
    pub fn taken(&self) -> Option<u64> {
        let state = self.state();
        let (ino, at_ms) = state.taken?;
        (state.now_ms < at_ms + LOOKED_AFTER_MS).then_some(ino)
    }

    /// Somebody makes an entry, or puts one in the place of what is there (a new inode, as editors do).
    pub fn create(&self, path: &RelPath, kind: Kind, mode: u32, mtime_ns: i64) {
        let mut state = self.state();
        if let Some(name) = state.name(path) {
            let inode = state.new_inode(kind, mode, mtime_ns);
            state.apply(Op::Make(name, inode));
        }
    }

    /// A user writes into a file in place.
    pub fn write(&self, path: &RelPath, bytes: Vec<u8>, mtime_ns: i64) {
        if let Some(inode) = self.lstat(path) {
            self.write_open(inode.ino, bytes, mtime_ns);
        }
    }

    /// A program that has a file open writes into it, wherever it is by now.
    pub fn write_open(&self, ino: u64, bytes: Vec<u8>, mtime_ns: i64) {
        let mut state = self.state();
        let (mtime_ns, ctime_ns) = (state.habits.time(mtime_ns), state.tick());
        state.apply(Op::Write {
            ino,
            at: 0,
            bytes,
            mtime_ns,
            ctime_ns,
        });
    }

    /// Somebody sets mode and modification time.
    pub fn set_meta(&self, path: &RelPath, mode: u32, mtime_ns: i64) {
        if let Some(inode) = self.lstat(path) {
            self.state().set_meta(inode.ino, mode, mtime_ns);
        }
    }

    /// Rotates the inode numbers, as a new mount of FAT or FUSE may.
    pub fn renumber(&self, shift: usize) {
        let mut state = self.state();
        state.files.renumber(shift);
        state.tree = None;
    }

    /// Somebody removes an entry and all below it.
    pub fn remove_all(&self, path: &RelPath) {
        let mut state = self.state();
        if let Some(name) = state.name(path).filter(|name| state.files.named(name).is_some()) {
            state.apply(Op::Remove(name));
        }
    }

    /// A user renames an entry, with all below it, to where nothing or no directory is, or to another spelling of its name.
    pub fn rename(&self, from: &RelPath, to: &RelPath) {
        let moved = self.lstat(from).map(|inode| inode.ino);
        let is_below_itself = {
            let state = self.state();
            let dir = state.name(to).map(|(dir, _)| dir);
            moved
                .zip(dir)
                .is_some_and(|(moved, dir)| state.files.is_within(dir, moved))
        };
        if is_below_itself {
            return;
        }
        if self.spelled(to) != self.spelled(from) {
            self.remove_all(to);
        }
        let mut state = self.state();
        if let (Some(from), Some((dir, _))) = (state.name(from), state.name(to)) {
            let (to, ctime_ns) = ((dir, state.habits.stored(to.file_name())), state.tick());
            state.apply(Op::Rename(from, to, ctime_ns));
        }
    }

    /// Makes what stands at a path durable, and with it all names.
    pub fn sync(&self, path: &RelPath) {
        let ino = self.lstat(path).map(|inode| inode.ino);
        let mut state = self.state();
        let now_ms = state.now_ms;
        state.cache.sync(ino, now_ms);
    }

    /// The power fails.
    pub fn power_cut(&self, rng: &mut Rng) -> Loss {
        let mut state = self.state();
        let now_ms = state.now_ms;
        let (files, loss) = state.cache.power_cut(now_ms, rng);
        (state.files, state.tree) = (files, None);
        // No program has anything open any more.
        state.taken = None;
        loss
    }
}

impl State {
    /// Returns the name of a path as the disk has it.
    fn name(&self, path: &RelPath) -> Option<Name> {
        self.files.name_of(path, &self.habits)
    }

    fn tree(&mut self) -> Arc<Tree> {
        let files = &self.files;
        let make = || {
            let mut tree = collect(files, &is_of_users);
            tree.retain(|path, _| path.as_bytes() != OWN && path.as_bytes() != COPIES);
            Arc::new(tree)
        };
        Arc::clone(self.tree.get_or_insert_with(make))
    }

    /// Returns what lies below a prefix.
    fn below(&self, prefix: &[u8]) -> Tree {
        collect(&self.files, &|path| {
            prefix.starts_with(path) || path.starts_with(prefix)
        })
    }

    #[allow(clippy::print_stdout, reason = "a printed trace is what was asked for")]
    fn apply(&mut self, op: Op) {
        if self.is_told && !self.by_user {
            println!("{:>8}   disk: {}", self.now_ms, self.files.told(&op));
        }
        self.tree = None;
        self.files.apply(op.clone());
        self.cache.note(op, self.now_ms, self.by_user);
    }

    fn set_meta(&mut self, ino: u64, mode: u32, mtime_ns: i64) {
        let (mtime_ns, ctime_ns) = (self.habits.time(mtime_ns), self.tick());
        self.apply(Op::Meta {
            ino,
            mode: self.habits.mode(mode),
            mtime_ns,
            ctime_ns,
        });
    }

    fn new_inode(&mut self, kind: Kind, mode: u32, mtime_ns: i64) -> Inode {
        self.next_ino += 1;
        let mode = if matches!(kind, Kind::Link(_)) {
            LINK_MODE
        } else {
            self.habits.mode(mode)
        };
        let now_ns = self.tick();
        Inode {
            ino: self.next_ino,
            number: if self.habits.reuses_numbers {
                self.files.lowest_free_number()
            } else {
                self.next_ino
            },
            born_ns: now_ns,
            kind,
            mode,
            mtime_ns: self.habits.time(mtime_ns),
            ctime_ns: now_ns,
            links: 1,
        }
    }

    /// Returns the present as a change time; no two changes of one run have the same, unless times are coarse.
    fn tick(&mut self) -> i64 {
        const MILLISECOND: i64 = 1_000_000;
        self.ticks = (self.ticks + 1) % MILLISECOND;
        let wall = i64::try_from(self.now.wall_ms)
            .unwrap_or(0)
            .saturating_mul(MILLISECOND);
        self.habits.time(wall.saturating_add(self.ticks))
    }
}

fn collect(files: &Files, enters: &dyn Fn(&[u8]) -> bool) -> Tree {
    let mut tree = Tree::new();
    files.walk(ROOT, &[], enters, &mut |path, inode| {
        if let Ok(path) = RelPath::parse(path) {
            tree.insert(path, inode.clone());
        }
    });
    tree
}
