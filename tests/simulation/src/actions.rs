//! Simulated users' file operations, and the record that they leave for the invariants.

pub(crate) mod draw;
mod steps;
pub(crate) mod words;

use std::fmt;

use p2p_sync_core::ids::ContentHash;
use p2p_sync_core::rel_path::RelPath;

use super::disk::{Disk, Inode, Kind};
use super::users::Users;

/// The mode of a new file, unless its step names one.
const FILE_MODE: u32 = 0o644;
/// The mark in the name of a conflict copy.
const COPY_MARK: &[u8] = b" (conflict ";

/// What a user did, for the trace, and where a watcher would see it.
#[derive(Debug)]
pub struct Action {
    what: String,
    /// Paths that changed.
    pub paths: Vec<RelPath>,
    /// The outermost directory that was created for them.
    pub(crate) new_parent: Option<RelPath>,
}

impl fmt::Display for Action {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.what)
    }
}

/// A file that is being copied.
#[derive(Debug)]
pub struct Copying {
    /// The path of the copy.
    pub path: RelPath,
    ino: u64,
    whole: Vec<u8>,
}

/// A user at one device.
#[derive(Debug)]
pub struct Hand<'a> {
    /// All users' memory.
    pub users: &'a mut Users,
    /// This device's disk.
    pub disk: &'a Disk,
    /// This device.
    pub device: usize,
    /// Modification times to be had, nanoseconds.
    pub now_ns: i64,
    /// Writes that are made durable at once, of a hundred.
    pub syncs: u64,
    /// Whether he writes names in capitals now and then, because some disk does not tell them apart.
    pub shouts: bool,
    /// Whether he makes links: where a disk has none, its device would ask for them for ever.
    pub makes_links: bool,
    /// The path of the install that the user interferes with.
    pub target: Option<RelPath>,
}

impl Hand<'_> {
    /// Prepares to change the path of an install; returns whether a user could.
    pub(crate) fn aim_at(&mut self, path: &RelPath) -> bool {
        let is_free = self.disk.lstat(path).is_none();
        if (path.is_own() || is_copy(path)) && is_free {
            // Nobody makes files in the daemon's own directory, or with the name of a copy that he has not seen yet.
            return false;
        }
        if is_free && !self.disk.habits().renames_with_care {
            // The install has just taken the old file away. What comes to the empty path counts as put in its place.
            for inode in self.disk.taken_away() {
                if let Kind::File(bytes) = &inode.kind {
                    self.users.give_up(self.device, path, bytes);
                }
            }
        }
        self.target = Some(path.clone());
        true
    }

    /// A program goes on writing to the file that the daemon has just taken away from a path.
    fn append_open(&mut self, path: &RelPath, more: &[u8]) -> Option<Action> {
        let open = self.disk.taken()?;
        let Kind::File(old) = self.disk.inode(open)?.kind else {
            return None;
        };
        let bytes = [&old, &b" + "[..], more].concat();
        self.users.give_up(self.device, path, &old);
        self.users.remember(&bytes, self.device, self.disk.spelled(path));
        if path.is_own() {
            self.users.unsynced.insert(ContentHash::of(&bytes));
        }
        self.users.wrote_on = true;
        let what = format!("write to inode {open} = {:?}", String::from_utf8_lossy(&bytes));
        self.disk.write_open(open, bytes, self.now_ns);
        done(what, Vec::new())
    }

    /// Writes the first half of a new file.
    pub(crate) fn begin_copy(&mut self, path: &RelPath, whole: Vec<u8>) -> Option<(Action, Copying)> {
        if self.disk.lstat(path).is_some() || !self.make_parents(path) {
            return None;
        }
        let half = whole[..whole.len() / 2].to_vec();
        self.users.give_up(self.device, path, &half);
        self.disk.create(path, Kind::File(half), FILE_MODE, self.now_ns);
        let ino = self.disk.lstat(path)?.ino;
        let what = format!("begin to copy {path}");
        let path = self.disk.spelled(path);
        self.users.saves.supersede(self.device, path.clone());
        Some((done(what, vec![path.clone()])?, Copying { path, ino, whole }))
    }

    /// Writes the rest of a copy, if nobody has moved or replaced it.
    pub fn end_copy(&mut self, copying: Copying) -> Option<Action> {
        let Copying { path, ino, whole } = copying;
        let inode = self.disk.lstat(&path).filter(|inode| inode.ino == ino)?;
        // On the disk of a twin another may have its name and number.
        let Kind::File(half) = inode.kind else { return None };
        if !whole.starts_with(&half) {
            return None;
        }
        self.users.give_up(self.device, &path, &half);
        self.users.remember(&whole, self.device, path.clone());
        self.disk.write_open(ino, whole, self.now_ns);
        done(format!("end the copy of {path}"), vec![path])
    }

    fn make_dir(&mut self, path: &RelPath, mode: u32, is_dated: bool) -> Option<Action> {
        if self.disk.lstat(path).is_some() || !self.make_parents(path) {
            return None;
        }
        let date = if is_dated { self.now_ns / 2 } else { 0 };
        self.disk.create(path, Kind::Dir, mode, date);
        done(format!("mkdir {path}"), vec![path.clone()])
    }

    /// Creates a tree at a free path. The watcher reports only its top.
    pub(crate) fn unpack(
        &mut self,
        top: &RelPath,
        entries: Vec<(Vec<u8>, Inode)>,
        keeps_dates: bool,
    ) -> Option<Action> {
        if entries.is_empty()
            || self.disk.lstat(top).is_some()
            || top
                .parent()
                .is_some_and(|dir| self.disk.lstat(&dir).is_none_or(|it| !it.is_dir()))
        {
            return None;
        }
        for (rest, inode) in entries {
            let path = RelPath::parse([top.as_bytes(), &rest].concat()).ok()?;
            if let Kind::File(bytes) = &inode.kind {
                self.users.remember(bytes, self.device, path.clone());
                self.users.copied.insert(ContentHash::of(bytes));
            }
            let date = if keeps_dates || inode.is_dir() {
                inode.mtime_ns
            } else {
                self.now_ns
            };
            self.disk.create(&path, inode.kind, inode.mode, date);
            self.disk.sync(&path);
        }
        done(format!("unpack {top}"), vec![top.clone()])
    }

    fn chmod(&mut self, path: &RelPath, mode: u32) -> Option<Action> {
        let inode = self
            .disk
            .lstat(path)
            .filter(|it| !matches!(it.kind, Kind::Link(_)))?;
        self.disk.set_meta(path, mode, inode.mtime_ns);
        done(format!("chmod {mode:o} {path}"), vec![path.clone()])
    }

    fn touch(&mut self, path: &RelPath) -> Option<Action> {
        let mode = self.disk.lstat(path).filter(|inode| !inode.is_dir())?.mode;
        self.disk.set_meta(path, mode, self.now_ns);
        done(format!("touch {path}"), vec![path.clone()])
    }

    fn link(&mut self, path: &RelPath, target: Vec<u8>) -> Option<Action> {
        if !self.makes_links || !self.clear_for_file(path) {
            return None;
        }
        self.disk.create(path, Kind::Link(target), 0o777, self.now_ns);
        done(format!("ln -s {path}"), vec![path.clone()])
    }

    /// Writes a file into a new inode with a mode, or else in place.
    fn write_file(
        &mut self,
        path: &RelPath,
        bytes: Vec<u8>,
        mode: Option<u32>,
        syncs: bool,
    ) -> Option<Action> {
        if self.disk.lstat(path).is_some_and(|inode| inode.is_dir()) || !self.make_parents(path) {
            return None;
        }
        let what = format!("write {path} = {:?}", String::from_utf8_lossy(&bytes));
        let old = self.bytes(path);
        self.users.remember(&bytes, self.device, self.disk.spelled(path));
        if let Some(old) = old.as_ref().filter(|old| **old != bytes) {
            self.users.give_up(self.device, path, old);
        }
        match (mode, old) {
            (None, Some(_)) => self.disk.write(path, bytes, self.now_ns),
            _ => (self.disk).create(path, Kind::File(bytes), mode.unwrap_or(FILE_MODE), self.now_ns),
        }
        if syncs {
            self.disk.sync(path);
        }
        done(what, vec![path.clone()])
    }

    pub(super) fn move_to(&mut self, from: &RelPath, to: &RelPath) -> Option<Action> {
        let from = &self.disk.spelled(from);
        let there = self.disk.spelled(to);
        let is_respelled = there == *from && to != from;
        let is_same = there == *from || there.is_below(from) || from.is_below(&there);
        if !is_respelled && (is_same || !self.clear_for_file(to)) {
            return None;
        }
        self.disk.rename(from, to);
        self.note_rename(from, to);
        done(format!("mv {from} {to}"), vec![from.clone(), to.clone()])
    }

    /// Notes where the files at and below a path were before.
    fn note_rename(&mut self, from: &RelPath, to: &RelPath) {
        self.users.moves.push((shown_name(from), shown_name(to)));
        for (path, inode) in self.disk.tree().iter() {
            let Kind::File(bytes) = &inode.kind else { continue };
            let Some(rest) = path.as_bytes().strip_prefix(to.as_bytes()) else {
                continue;
            };
            if path != to && !path.is_below(to) {
                continue;
            }
            let Ok(old) = RelPath::parse([from.as_bytes(), rest].concat()) else {
                continue;
            };
            self.users.saves.renamed(self.device, old.clone(), path, bytes);
            let (content, old, new) = (ContentHash::of(bytes), shown_name(&old), shown_name(path));
            let renames = &mut self.users.renames;
            // Over a name in between it was renamed all the same.
            let over = renames
                .iter()
                .filter(|(of, here, _, to)| *of == content && *here == self.device && *to == old);
            let over: Vec<RelPath> = over.map(|(.., from, _)| from.clone()).collect();
            let froms = over.into_iter().chain([old]).filter(|from| *from != new);
            renames.extend(froms.map(|from| (content, self.device, from, new.clone())));
        }
    }

    /// Takes away a file that stands at a path; `false` if a directory does, or something is in the way above.
    fn clear_for_file(&mut self, path: &RelPath) -> bool {
        if self.disk.lstat(path).is_some_and(|inode| inode.kind == Kind::Dir) || !self.make_parents(path) {
            return false;
        }
        self.remove(path);
        true
    }

    pub(super) fn remove(&mut self, path: &RelPath) -> Option<Action> {
        let path = &self.disk.spelled(path);
        let mut gone = self.disk.below(path);
        gone.push(path.clone());
        for path in &gone {
            if let Some(bytes) = self.bytes(path) {
                self.users.give_up(self.device, path, &bytes);
            }
        }
        self.disk.remove_all(path);
        done(format!("rm -r {path}"), vec![path.clone()])
    }

    /// Removes all that the user sees.
    pub fn empty(&mut self) -> Option<Action> {
        let all = self.paths(|_| true);
        let top: Vec<RelPath> = all
            .into_iter()
            .filter(|path| path.ancestors().next().is_none())
            .collect();
        for path in &top {
            self.remove(path);
        }
        done("rm -r *".to_owned(), top)
    }

    /// Returns whether something other than a directory is above a path.
    fn is_blocked(&self, path: &RelPath) -> bool {
        let mut above = path.ancestors().filter_map(|dir| self.disk.lstat(&dir));
        above.any(|inode| inode.kind != Kind::Dir)
    }

    fn make_parents(&mut self, path: &RelPath) -> bool {
        if self.is_blocked(path) {
            return false;
        }
        let above: Vec<RelPath> = path.ancestors().collect();
        for dir in above.iter().rev() {
            if self.disk.lstat(dir).is_none() {
                self.disk.create(dir, Kind::Dir, 0o755, 0);
            }
        }
        true
    }

    pub(super) fn bytes(&self, path: &RelPath) -> Option<Vec<u8>> {
        match self.disk.lstat(path)?.kind {
            Kind::File(bytes) => Some(bytes),
            Kind::Dir | Kind::Link(_) => None,
        }
    }

    /// Returns the paths that users touch; the daemon's own directory is not theirs, but for conflict copies in it.
    pub(super) fn paths(&self, wanted: impl Fn(&Kind) -> bool) -> Vec<RelPath> {
        let ours = |path: &RelPath| !path.is_own() || is_copy(path);
        let tree = self.disk.tree();
        let all = tree
            .iter()
            .filter(|(path, inode)| ours(path) && wanted(&inode.kind));
        all.map(|(path, _)| path.clone()).collect()
    }
}

/// Says whether a path has the name of a conflict copy.
#[must_use]
pub fn is_copy(path: &RelPath) -> bool {
    path.file_name()
        .windows(COPY_MARK.len())
        .any(|part| part == COPY_MARK)
}

/// Returns the name of the file of which this is a conflict copy; else the path itself.
pub(crate) fn shown_name(path: &RelPath) -> RelPath {
    let bytes = path.as_bytes();
    let at = bytes.windows(COPY_MARK.len()).position(|part| part == COPY_MARK);
    let Some((before, mark)) = at.and_then(|at| bytes.split_at_checked(at)) else {
        return path.clone();
    };
    let before = before.strip_prefix(b".p2p-sync/conflicts/").unwrap_or(before);
    let after = mark
        .iter()
        .position(|byte| *byte == b')')
        .and_then(|end| mark.get(end + 1..));
    RelPath::parse([before, after.unwrap_or_default()].concat()).unwrap_or_else(|_| path.clone())
}

#[allow(
    clippy::unnecessary_wraps,
    reason = "every caller returns it as its own outcome"
)]
pub(crate) fn done(what: String, paths: Vec<RelPath>) -> Option<Action> {
    Some(Action {
        what,
        paths,
        new_parent: None,
    })
}
