//! The inodes that the kernel knows.
//!
//! Each version of a file has an inode of its own. So an open file keeps its size and content, and the kernel's page cache never
//! mixes two versions.

use std::collections::HashMap;
use std::hash::{BuildHasher as _, RandomState};
use std::time::SystemTime;

use jiff::tz::TimeZone;
use p2p_sync_proto::{v1, when};

pub(super) const ROOT: u64 = 1;
pub(super) const CURRENT: &[u8] = b"current";
pub(super) const AT: &[u8] = b"at";

/// What an inode shows.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum InodeTarget {
    /// The mount point.
    Root,
    /// The directory `at`, in which every time can be looked up.
    Times,
    /// A path of the group's tree, before a time or now.
    Tree(Vec<u8>, Option<SystemTime>),
}

impl InodeTarget {
    /// Returns the target of a name in this directory; `None` if it cannot have that name.
    pub(super) fn child(&self, name: &[u8]) -> Option<Self> {
        match self {
            Self::Root if name == CURRENT => Some(Self::Tree(Vec::new(), None)),
            Self::Root => (name == AT).then_some(Self::Times),
            Self::Times => {
                let time = when::read(str::from_utf8(name).ok()?, &TimeZone::system())?;
                Some(Self::Tree(Vec::new(), Some(time)))
            }
            Self::Tree(dir, before) if dir.is_empty() => Some(Self::Tree(name.to_vec(), *before)),
            Self::Tree(dir, before) => Some(Self::Tree([&dir[..], name].join(&b'/'), *before)),
        }
    }
}

#[derive(Debug, Clone)]
pub(super) struct Inode {
    pub(super) parent: u64,
    pub(super) place: InodeTarget,
    pub(super) entry: v1::TreeEntry,
    /// The purge mark under which the kernel may have cached its content.
    cached_under: Option<u64>,
    /// The kernel's references.
    lookups: u64,
}

#[derive(Debug)]
pub(super) struct Inodes {
    known: HashMap<u64, Inode>,
    hasher: RandomState,
}

/// Returns a directory that is not part of the group's tree.
pub(super) fn directory(name: &[u8]) -> v1::TreeEntry {
    v1::TreeEntry {
        name: name.to_vec(),
        kind: v1::VersionKind::Directory.into(),
        mode: 0o755,
        ..Default::default()
    }
}

fn identity(parent: u64, entry: &v1::TreeEntry) -> (u64, i32, u64, [&[u8]; 3]) {
    (
        parent,
        entry.kind,
        entry.size,
        [&entry.name, &entry.content, &entry.target],
    )
}

impl Inodes {
    pub(super) fn new() -> Self {
        let root = Inode {
            parent: ROOT,
            place: InodeTarget::Root,
            entry: directory(b""),
            cached_under: None,
            lookups: 1,
        };
        Self {
            known: HashMap::from([(ROOT, root)]),
            hasher: RandomState::new(),
        }
    }

    pub(super) fn get(&self, number: u64) -> Option<&Inode> {
        self.known.get(&number)
    }

    /// Returns the number of a directory's entry. It is a hash, so that listings need not be remembered.
    pub(super) fn number(&self, parent: u64, entry: &v1::TreeEntry) -> u64 {
        let wanted = identity(parent, entry);
        let mut number = self.hasher.hash_one(wanted);
        while number <= ROOT
            || self
                .get(number)
                .is_some_and(|other| identity(other.parent, &other.entry) != wanted)
        {
            number = number.wrapping_add(1);
        }
        number
    }

    /// Records a reference of the kernel to an entry, and returns its number.
    pub(super) fn look_up(&mut self, parent: u64, place: InodeTarget, entry: v1::TreeEntry) -> u64 {
        let number = self.number(parent, &entry);
        let lookups = self.get(number).map_or(0, |known| known.lookups) + 1;
        let inode = Inode {
            parent,
            place,
            entry,
            cached_under: self.get(number).and_then(|known| known.cached_under),
            lookups,
        };
        self.known.insert(number, inode);
        number
    }

    /// Notes that a file is opened under a purge mark; returns whether the kernel may keep what it has cached of it.
    pub(super) fn open(&mut self, number: u64, mark: u64) -> bool {
        let inode = self.known.get_mut(&number);
        inode.is_some_and(|inode| inode.cached_under.replace(mark) == Some(mark))
    }

    /// Returns the files that the kernel may have cached under another purge mark.
    pub(super) fn cached_before(&self, mark: u64) -> Vec<u64> {
        let outdated =
            (self.known.iter()).filter(|(_, inode)| inode.cached_under.is_some_and(|it| it != mark));
        outdated.map(|(number, _)| *number).collect()
    }

    pub(super) fn forget(&mut self, number: u64, lookups: u64) {
        if let Some(inode) = self.known.get_mut(&number).filter(|_| number != ROOT) {
            inode.lookups = inode.lookups.saturating_sub(lookups);
            if inode.lookups == 0 {
                self.known.remove(&number);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_version_has_its_own_inode_until_the_kernel_forgets_it() {
        let mut inodes = Inodes::new();
        let mut look_up = |content: &[u8]| {
            let entry = v1::TreeEntry {
                content: content.to_vec(),
                ..Default::default()
            };
            inodes.look_up(ROOT, InodeTarget::Tree(b"a".to_vec(), None), entry)
        };
        let [old, again, new] = [b"1", b"1", b"2"].map(|content| look_up(content));
        assert!(old == again && old != new);
        inodes.forget(old, 1);
        assert_eq!(inodes.get(old).unwrap().entry.content, b"1");
        inodes.forget(old, 1);
        assert!(inodes.get(old).is_none() && inodes.get(new).is_some());
    }
}
