//! Makes changes in the folder durable before they are reported to the engine.
//!
//! An event is durable before it is sent, and the user's file that it describes must be as well. If the machine lost power in
//! between, the other devices would have bytes that this device no longer has. Worse, a file whose length and times reached the
//! disk but whose bytes did not looks as if it were the published one, and a torn file looks like a newer edit, which replaces
//! the good bytes everywhere. A renamed or deleted entry that reappears would look like a new one.
//!
//! So the changed files are synced, and the directories in which entries were added or removed; from [`SYNCFS_FROM`] of them on,
//! the whole file system at once. Changes that the disk does not confirm are not reported as changes but as problems, and
//! examined again.
//!
//! Files are synced before they are read. A program that has mapped a file can write to a dirty page without any sign: neither
//! the file's times change nor is there an event. After the page has been written back, the next write changes the time. So what
//! was read is either still the content of the file, or known to be outdated.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
#[cfg(test)]
use std::sync::Mutex;

use p2p_sync_core::engine::LocalChange;
use p2p_sync_core::rel_path::RelPath;
use p2p_sync_core::tree::Node;
use p2p_sync_platform::Errno;

use crate::vfs::times::{RACY_NS, now_ns};
use crate::vfs::{Handle, Root};

/// The number of files and directories from which on one `syncfs` is cheaper than an fsync for each.
const SYNCFS_FROM: usize = 16;

/// What was already durable when the files were read.
#[derive(Debug, Default)]
pub(super) struct Synced {
    /// Everything that was last changed before this time.
    before_ns: Option<i64>,
    /// Files that were synced individually.
    files: BTreeSet<RelPath>,
}

impl Synced {
    /// Returns whether files must still be synced one by one.
    pub(super) const fn is_one_by_one(&self) -> bool {
        self.before_ns.is_none()
    }

    /// Records a file that was synced before it was read.
    pub(super) fn add(&mut self, path: RelPath) {
        self.files.insert(path);
    }

    /// Returns whether an entry with this change time was already durable; 0 means that the time is not known.
    fn covers(&self, ctime_ns: i64) -> bool {
        let before = self
            .before_ns
            .map(|before| before.saturating_sub_unsigned(RACY_NS));
        ctime_ns != 0 && before.is_some_and(|before| ctime_ns < before)
    }

    /// Returns whether the contents of an entry were already durable, not only its name.
    fn has_entry(&self, root: &Root, change: &LocalChange) -> bool {
        match &change.after {
            Some(after) if after.entry.node.is_dir() => self.has_names(root, Some(&change.path)),
            Some(after) => self.files.contains(&change.path) || self.covers(after.fingerprint.ctime_ns),
            None => true,
        }
    }

    /// Returns whether the names in a directory were already durable. Adding or removing a name changes the directory's time.
    fn has_names(&self, root: &Root, dir: Option<&RelPath>) -> bool {
        let stat = |dir| root.open_dir(dir).ok()?.stat().ok();
        self.before_ns.is_some() && stat(dir).is_some_and(|stat| self.covers(stat.ctime_ns))
    }
}

/// Performs all syncs, so that tests can observe them and make them fail.
#[derive(Debug, Default)]
pub(super) struct Disk {
    /// Inodes that were synced; 0 for a whole file system.
    #[cfg(test)]
    pub(super) synced: Mutex<BTreeSet<u64>>,
    /// The inode whose sync fails.
    #[cfg(test)]
    pub(super) refuses: Mutex<Option<u64>>,
}

impl Disk {
    fn fsync(&self, file: &Handle) -> Result<(), Errno> {
        #[cfg(test)]
        {
            let ino = file.stat()?.ino;
            if *self.refuses.lock().unwrap() == Some(ino) {
                return Err(Errno::IO);
            }
            self.synced.lock().unwrap().insert(ino);
        }
        let _ = self;
        file.sync()
    }

    fn syncfs(&self, root: &Root) -> Result<(), Errno> {
        #[cfg(test)]
        self.synced.lock().unwrap().insert(0);
        let _ = self;
        root.dir().sync_all()
    }

    fn sync_at_once(&self, root: &Root) -> bool {
        root.volume().syncs_at_once && self.syncfs(root).is_ok()
    }

    /// Makes the whole file system durable before this many files are read, if that is cheaper than syncing them one by one.
    pub(super) fn before_reading(&self, root: &Root, files: usize) -> Synced {
        let now = now_ns(root);
        let at_once = files >= SYNCFS_FROM && self.sync_at_once(root);
        Synced {
            before_ns: at_once.then_some(now),
            files: BTreeSet::new(),
        }
    }

    /// Syncs the files and directories of these changes, except those already in `synced`. Removes and returns the changes that
    /// could not be confirmed: with the reason if the disk failed, without one if a different entry is at the path by now. Blocks
    /// until the disk is done.
    pub(super) fn make_durable(
        &self,
        root: &Root,
        changes: &mut Vec<LocalChange>,
        synced: &Synced,
    ) -> Vec<(RelPath, Option<String>)> {
        let mut dirs: BTreeSet<Option<RelPath>> = changes.iter().map(|change| change.path.parent()).collect();
        dirs.retain(|dir| !synced.has_names(root, dir.as_ref()));
        let is_open = |change: &LocalChange| has_more_than_a_name(change) && !synced.has_entry(root, change);
        let entries = changes.iter().filter(|change| is_open(change));
        if dirs.len() + entries.count() >= SYNCFS_FROM && self.sync_at_once(root) {
            return Vec::new();
        }
        let mut failed_dirs = BTreeMap::new();
        for dir in dirs {
            if let Err(e) = self.sync_dir(root, dir.as_ref()) {
                failed_dirs.insert(dir, e.to_string());
            }
        }
        let mut refused = Vec::new();
        changes.retain(|change| {
            let result = match failed_dirs.get(&change.path.parent()) {
                Some(why) => Err(Some(why.clone())),
                None if is_open(change) => self.sync_entry(root, change),
                None if synced.files.contains(&change.path) => is_there(root, change),
                None => Ok(()),
            };
            result
                .map_err(|why| refused.push((change.path.clone(), why)))
                .is_ok()
        });
        refused
    }

    /// Syncs a file or directory; the error is as in `make_durable`.
    fn sync_entry(&self, root: &Root, change: &LocalChange) -> Result<(), Option<String>> {
        let Some(after) = &change.after else { return Ok(()) };
        let opened = if after.entry.node.is_dir() {
            root.open_dir(Some(&change.path))
        } else {
            root.open_file(&change.path)
        };
        let reason = |e: io::Error| Some(e.to_string());
        match opened {
            Ok(file) => {
                self.sync(&file, root).map_err(reason)?;
                let stat = file.stat().map_err(|e| reason(e.into()))?;
                (stat.ino == after.fingerprint.ino).then_some(()).ok_or(None)
            }
            Err(e) if is_missing(&e) => Err(None),
            // This process may not open the entry, but it can sync the whole file system.
            Err(_) => self.sync_all(root).map_err(reason),
        }
    }

    /// Syncs the nearest existing directory: if a directory was removed, its parent records that.
    fn sync_dir(&self, root: &Root, dir: Option<&RelPath>) -> io::Result<()> {
        let mut dir = dir.cloned();
        loop {
            match (root.open_dir(dir.as_ref()), dir) {
                (Ok(open), _) => return self.sync(&open, root),
                (Err(e), Some(missing)) if is_missing(&e) => dir = missing.parent(),
                (Err(_), _) => return self.sync_all(root),
            }
        }
    }

    /// Syncs an open file, or the whole file system if a single file cannot be synced there.
    pub(super) fn sync(&self, file: &Handle, root: &Root) -> io::Result<()> {
        match self.fsync(file) {
            Err(Errno::ROFS) if root.is_read_only() => Ok(()),
            Err(Errno::INVAL | Errno::NOTSUP) => self.sync_all(root),
            other => Ok(other?),
        }
    }

    fn sync_all(&self, root: &Root) -> io::Result<()> {
        match self.syncfs(root) {
            // This file system supports no sync at all.
            Err(Errno::INVAL | Errno::NOTSUP | Errno::NOSYS) => Ok(()),
            other => Ok(other?),
        }
    }
}

/// Fails if a different entry is at the path by now, which is to be reported instead.
fn is_there(root: &Root, change: &LocalChange) -> Result<(), Option<String>> {
    let now = root.lstat(&change.path).ok().flatten();
    let ino = change.after.as_ref().map(|after| after.fingerprint.ino);
    if now.map(|stat| stat.ino) == ino {
        Ok(())
    } else {
        Err(None)
    }
}

/// Returns whether an entry has contents that need a sync of their own, which links do not.
fn has_more_than_a_name(change: &LocalChange) -> bool {
    let node = change.after.as_ref().map(|after| &after.entry.node);
    node.is_some_and(|node| !matches!(node, Node::Link { .. }))
}

fn is_missing(e: &io::Error) -> bool {
    matches!(
        Errno::from_io_error(e),
        Some(Errno::NOENT | Errno::NOTDIR | Errno::LOOP)
    )
}
