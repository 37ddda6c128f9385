//! Inodes and their names, and the few operations that change them.

use std::collections::{BTreeMap, BTreeSet};

use p2p_sync_core::rel_path::RelPath;

use super::{Habits, Inode, Kind, Normalization};

/// The folder's own inode.
pub(super) const ROOT: u64 = 1;

/// A name in the directory with this inode.
pub(super) type Name = (u64, Vec<u8>);

/// One change; what a disk makes durable, or loses.
#[derive(Debug, Clone)]
pub(super) enum Op {
    /// A name gets a new inode; what had the name is gone, with all below it.
    Make(Name, Inode),
    /// An inode gets one more name.
    AddName(Name, u64),
    /// A file gets other bytes from an offset on.
    Write {
        ino: u64,
        at: usize,
        bytes: Vec<u8>,
        mtime_ns: i64,
        ctime_ns: i64,
    },
    /// An inode gets another mode and time.
    Meta {
        ino: u64,
        mode: u32,
        mtime_ns: i64,
        ctime_ns: i64,
    },
    /// A name goes, with all below it.
    Remove(Name),
    /// What has the first name gets the second instead; what had that is gone.
    Rename(Name, Name, i64),
    /// What has the names exchanges them.
    Exchange(Name, Name, i64),
}

impl Op {
    /// Returns the inode whose bytes it brings, if it brings any.
    pub(super) fn data_of(&self) -> Option<(u64, &[u8])> {
        let (ino, bytes) = self.content_of()?;
        let is_new = matches!(self, Self::Make(..));
        (!is_new || !bytes.is_empty()).then_some((ino, bytes))
    }

    /// Returns the inode of which it makes a file with a content, which may be empty.
    pub(super) fn content_of(&self) -> Option<(u64, &[u8])> {
        match self {
            Self::Make(_, inode) => match &inode.kind {
                Kind::File(bytes) => Some((inode.ino, bytes)),
                Kind::Dir | Kind::Link(_) => None,
            },
            Self::Write { ino, bytes, .. } => Some((*ino, bytes)),
            _ => None,
        }
    }

    /// Returns the inode that it changes in whatever way.
    pub(super) const fn ino(&self) -> Option<u64> {
        match self {
            Self::Make(_, inode) => Some(inode.ino),
            Self::Write { ino, .. } | Self::Meta { ino, .. } => Some(*ino),
            _ => None,
        }
    }

    /// Says whether it goes on where a file ended before.
    pub(super) const fn appends(&self) -> bool {
        matches!(self, Self::Write { at: 1.., .. })
    }

    /// Has it bring only the first of its bytes.
    pub(super) fn tear(&mut self, len: usize) {
        match self {
            Self::Make(_, inode) => {
                if let Kind::File(bytes) = &mut inode.kind {
                    bytes.truncate(len);
                }
            }
            Self::Write { bytes, .. } => bytes.truncate(len),
            _ => {}
        }
    }
}

/// All inodes of a disk, and their names.
#[derive(Debug, Clone)]
pub(super) struct Files {
    inodes: BTreeMap<u64, Inode>,
    names: BTreeMap<Name, u64>,
    /// The name of each directory.
    dirs: BTreeMap<u64, Name>,
    /// How often each inode is open; such a one stays without a name.
    open: BTreeMap<u64, u32>,
}

impl Default for Files {
    fn default() -> Self {
        let root = Inode {
            ino: ROOT,
            number: ROOT,
            born_ns: 0,
            kind: Kind::Dir,
            mode: 0o755,
            mtime_ns: 0,
            ctime_ns: 0,
            links: 1,
        };
        Self {
            inodes: BTreeMap::from([(ROOT, root)]),
            names: BTreeMap::new(),
            dirs: BTreeMap::new(),
            open: BTreeMap::new(),
        }
    }
}

impl Files {
    pub(super) fn inode(&self, ino: u64) -> Option<&Inode> {
        self.inodes.get(&ino)
    }

    pub(super) fn lowest_free_number(&self) -> u64 {
        let used: BTreeSet<u64> = self.inodes.values().map(|inode| inode.number).collect();
        (ROOT..=u64::MAX)
            .find(|number| !used.contains(number))
            .unwrap_or(u64::MAX)
    }

    /// Gives each entry the inode number of the one that is `shift` places later.
    pub(super) fn renumber(&mut self, shift: usize) {
        let numbers: Vec<u64> = self.inodes.values().skip(1).map(|inode| inode.number).collect();
        for (inode, number) in self
            .inodes
            .values_mut()
            .skip(1)
            .zip(numbers.iter().cycle().skip(shift))
        {
            inode.number = *number;
        }
    }

    pub(super) fn named(&self, name: &Name) -> Option<&Inode> {
        self.inodes.get(self.names.get(name)?)
    }

    /// Returns the name of a path: the directory above it and what it is called there.
    pub(super) fn name_of(&self, path: &RelPath, habits: &Habits) -> Option<Name> {
        let mut parts: Vec<&[u8]> = path.components().collect();
        let last = parts.pop()?;
        let mut dir = ROOT;
        for part in parts {
            let inode = self.named(&self.spelled((dir, part.to_vec()), habits))?;
            dir = inode.is_dir().then_some(inode.ino)?;
        }
        Some(self.spelled((dir, last.to_vec()), habits))
    }

    /// Returns a name as the directory has it, or would store it.
    pub(super) fn spelled(&self, (dir, name): Name, habits: &Habits) -> Name {
        let name = (dir, habits.stored(&name));
        let is_exact = habits.minds_case && habits.normalization != Normalization::Preserving;
        if is_exact || self.names.contains_key(&name) {
            return name;
        }
        let is_it = |(other, _): &(&Name, u64)| habits.is_same_name(&other.1, &name.1);
        let other = self.children(name.0).find(is_it).map(|(other, _)| other.clone());
        other.unwrap_or(name)
    }

    /// Returns the path of a directory's name.
    pub(super) fn path_of(&self, name: &Name) -> Option<RelPath> {
        let mut parts = vec![name.1.clone()];
        let mut dir = name.0;
        while dir != ROOT {
            let above = self.dirs.get(&dir)?;
            parts.push(above.1.clone());
            dir = above.0;
        }
        parts.reverse();
        RelPath::parse(parts.join(&b'/')).ok()
    }

    /// Says whether a directory is another one, or lies below it.
    pub(super) fn is_within(&self, mut dir: u64, other: u64) -> bool {
        while dir != other {
            match self.dirs.get(&dir) {
                Some(above) => dir = above.0,
                None => return false,
            }
        }
        true
    }

    /// Returns what lies in a directory, in byte order.
    pub(super) fn children(&self, dir: u64) -> impl Iterator<Item = (&Name, u64)> {
        let all = self.names.range((dir, Vec::new())..(dir + 1, Vec::new()));
        all.map(|(name, ino)| (name, *ino))
    }

    /// Calls for every entry below a directory that `enters` lets through.
    pub(super) fn walk(
        &self,
        dir: u64,
        above: &[u8],
        enters: &dyn Fn(&[u8]) -> bool,
        see: &mut dyn FnMut(Vec<u8>, &Inode),
    ) {
        for ((_, name), ino) in self.children(dir) {
            let path = match above {
                [] => name.clone(),
                above => [above, b"/", name].concat(),
            };
            let Some(inode) = self.inodes.get(&ino).filter(|_| enters(&path)) else {
                continue;
            };
            if inode.is_dir() {
                see(path.clone(), inode);
                self.walk(ino, &path, enters, see);
            } else {
                see(path, inode);
            }
        }
    }

    /// Keeps an inode for as long as it is open.
    pub(super) fn hold(&mut self, ino: u64) {
        *self.open.entry(ino).or_default() += 1;
    }

    pub(super) fn release(&mut self, ino: u64) {
        let count = self.open.entry(ino).or_default();
        *count = count.saturating_sub(1);
        if *count == 0 {
            self.open.remove(&ino);
            self.forget(ino);
        }
    }

    /// Returns an operation in words.
    pub(super) fn told(&self, op: &Op) -> String {
        let path = |name: &Name| {
            self.path_of(name)
                .map_or_else(|| "?".to_owned(), |path| path.to_string())
        };
        match op {
            Op::Make(name, inode) => format!("make {} (inode {})", path(name), inode.number),
            Op::AddName(name, ino) => format!("link {} to inode {ino}", path(name)),
            Op::Write { ino, at, bytes, .. } => format!("write {} bytes at {at} of inode {ino}", bytes.len()),
            Op::Meta {
                ino, mode, mtime_ns, ..
            } => format!("set inode {ino} to {mode:o} {mtime_ns}"),
            Op::Remove(name) => format!("remove {}", path(name)),
            Op::Rename(from, to, _) => format!("rename {} to {}", path(from), path(to)),
            Op::Exchange(a, b, _) => format!("exchange {} and {}", path(a), path(b)),
        }
    }

    pub(super) fn apply(&mut self, op: Op) {
        match op {
            Op::Make(name, inode) => {
                let ino = inode.ino;
                self.inodes.insert(ino, Inode { links: 0, ..inode });
                self.put(name, ino);
            }
            Op::AddName(name, ino) => self.put(name, ino),
            Op::Write {
                ino,
                at,
                bytes,
                mtime_ns,
                ctime_ns,
            } => {
                if let Some(inode) = self.inodes.get_mut(&ino)
                    && let Kind::File(old) = &mut inode.kind
                {
                    old.resize(at, 0);
                    old.extend(bytes);
                    (inode.mtime_ns, inode.ctime_ns) = (mtime_ns, ctime_ns);
                }
            }
            Op::Meta {
                ino,
                mode,
                mtime_ns,
                ctime_ns,
            } => {
                if let Some(inode) = self.inodes.get_mut(&ino) {
                    (inode.mode, inode.mtime_ns, inode.ctime_ns) = (mode, mtime_ns, ctime_ns);
                }
            }
            Op::Remove(name) => self.remove(&name),
            Op::Rename(from, to, ctime_ns) => {
                if let Some(ino) = self.names.remove(&from) {
                    self.links(ino, -1);
                    self.put(to, ino);
                    self.touch(ino, ctime_ns);
                }
            }
            Op::Exchange(a, b, ctime_ns) => {
                let both = self.names.get(&a).copied().zip(self.names.get(&b).copied());
                if let Some((first, second)) = both {
                    self.set_name(a, second);
                    self.set_name(b, first);
                    self.touch(first, ctime_ns);
                    self.touch(second, ctime_ns);
                }
            }
        }
    }

    fn touch(&mut self, ino: u64, ctime_ns: i64) {
        if let Some(inode) = self.inodes.get_mut(&ino) {
            inode.ctime_ns = ctime_ns;
        }
    }

    fn put(&mut self, name: Name, ino: u64) {
        self.links(ino, 1);
        self.remove(&name);
        self.set_name(name, ino);
    }

    fn set_name(&mut self, name: Name, ino: u64) {
        if self.inodes.get(&ino).is_some_and(Inode::is_dir) {
            self.dirs.insert(ino, name.clone());
        }
        self.names.insert(name, ino);
    }

    fn remove(&mut self, name: &Name) {
        let Some(ino) = self.names.remove(name) else {
            return;
        };
        let below: Vec<Name> = self.children(ino).map(|(name, _)| name.clone()).collect();
        below.iter().for_each(|name| self.remove(name));
        self.links(ino, -1);
        self.forget(ino);
    }

    fn links(&mut self, ino: u64, by: i64) {
        if let Some(inode) = self.inodes.get_mut(&ino) {
            inode.links = inode.links.saturating_add_signed(by);
        }
    }

    fn forget(&mut self, ino: u64) {
        let is_gone = self.inodes.get(&ino).is_some_and(|inode| inode.links == 0);
        if is_gone {
            self.dirs.remove(&ino);
        }
        if is_gone && !self.open.contains_key(&ino) {
            self.inodes.remove(&ino);
        }
    }
}
