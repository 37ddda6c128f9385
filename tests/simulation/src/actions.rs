//! Simulated users' file operations.

use std::fmt;

use p2p_sync_core::ids::ContentHash;
use p2p_sync_core::rel_path::RelPath;

use super::disk::{Disk, Kind};
use super::rng::Rng;
use super::users::Users;

/// Few paths, so that users get into each other's way; one below `.git`, whose copies lie elsewhere.
const PATHS: [&str; 12] = [
    "a",
    "b.txt",
    "c.tar.gz",
    "d",
    "d/x",
    "d/y",
    "d/e",
    "d/e/z",
    "f",
    "f/a",
    ".p",
    "g/.git/HEAD",
];
const FILE_MODES: [u32; 4] = [0o644, 0o600, 0o755, 0o444];
const DIR_MODES: [u32; 3] = [0o755, 0o700, 0o775];
/// The mark in the name of a conflict copy.
const COPY_MARK: &[u8] = b" (conflict ";
/// Two saves that are no further apart are one while others write the file, too; reports may come late.
const MOMENT_NS: i64 = 60_000_000_000;

/// What a user did, for the trace, and where a watcher would see it.
#[derive(Debug)]
pub struct Action {
    what: String,
    /// Paths that changed.
    pub paths: Vec<RelPath>,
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
}

impl Hand<'_> {
    /// Puts files into the folder before the daemon is started for the first time; half of them are the same on
    /// all devices.
    pub fn move_in(&mut self, files: u64, rng: &mut Rng) {
        for _ in 0..files {
            let path = some_path(rng);
            let bytes = if rng.percent(50) {
                format!("house {path}").into_bytes()
            } else {
                self.fresh(rng)
            };
            self.write_file(&path, bytes, rng);
        }
    }

    /// Does one thing; `None` if what came to mind cannot be done.
    pub fn act(&mut self, rng: &mut Rng) -> Option<Action> {
        match rng.below(100) {
            0..24 => self.create_or_save(rng),
            24..36 => self.append(rng),
            36..44 => self.delete(rng),
            44..48 => self.delete_dir(rng),
            48..60 => self.rename(rng),
            60..65 => self.make_dir(rng),
            65..71 => self.chmod(rng),
            71..75 => self.link(rng),
            75..80 => self.restore(rng),
            80..84 => self.swap_kind(rng),
            84..88 => self.touch(rng),
            _ => self.handle_copy(rng),
        }
    }

    /// Does one thing at a path where an install is under way; `open` is the inode of a file that a program
    /// opened there before.
    pub fn meddle(&mut self, path: &RelPath, open: Option<u64>, rng: &mut Rng) -> Option<Action> {
        let mtime = self.disk.lstat(path).map(|inode| inode.mtime_ns);
        if (path.is_own() || is_copy(path)) && mtime.is_none() {
            // Nobody makes files in the daemon's own directory, or with the name of a copy that he has not seen yet.
            return None;
        }
        if mtime.is_none() && !self.disk.habits().renames_with_care {
            // The install has just taken the old file away. What comes to the empty path counts as put in its place.
            for inode in self.disk.taken_away() {
                if let Kind::File(bytes) = &inode.kind {
                    self.users.give_up(bytes);
                }
            }
        }
        match rng.below(12) {
            0..3 => {
                let bytes = self.fresh(rng);
                self.write_file(path, bytes, rng)
            }
            3 => self.extend(path, rng),
            4 | 5 => self.remove(path),
            6 => self.move_to(path, &some_path(rng)),
            7 => {
                let from = self.some_entry(rng)?;
                self.move_to(&from, path)
            }
            8 => {
                let mode = match self.disk.lstat(path)?.kind {
                    Kind::Dir => DIR_MODES[1],
                    Kind::File(_) => FILE_MODES[rng.index(2)],
                    Kind::Link(_) => return None,
                };
                self.disk.set_meta(path, mode, mtime?);
                done(format!("chmod {path}"), vec![path.clone()])
            }
            9 => {
                let mode = self.disk.lstat(path).filter(|inode| !inode.is_dir())?.mode;
                self.disk.set_meta(path, mode, self.now_ns);
                done(format!("touch {path}"), vec![path.clone()])
            }
            10 => {
                self.remove(path);
                if !self.make_parents(path) {
                    return None;
                }
                self.disk.create(path, Kind::Dir, 0o755, 0);
                let bytes = self.fresh(rng);
                self.write_file(&path.join(b"in").ok()?, bytes, rng)
            }
            _ => self.write_open(path, open?, rng),
        }
    }

    /// A program goes on writing to a file that was taken away from a path under it.
    fn write_open(&mut self, path: &RelPath, open: u64, rng: &mut Rng) -> Option<Action> {
        let Kind::File(mut bytes) = self.disk.inode(open)?.kind else {
            return None;
        };
        let old = bytes.clone();
        bytes.extend(b" + ");
        bytes.extend(self.fresh(rng));
        self.users.give_up(&old);
        self.users.remember(&bytes, self.device, self.disk.spelled(path));
        if path.is_own() {
            self.users.unsynced.insert(ContentHash::of(&bytes));
        }
        self.users.wrote_on = true;
        let what = format!("write to inode {open} = {:?}", String::from_utf8_lossy(&bytes));
        self.disk.write_open(open, bytes, self.now_ns);
        done(what, Vec::new())
    }

    /// Begins to copy a file: half of it is there. Returns what the whole will be, with its inode.
    pub fn begin_copy(&mut self, rng: &mut Rng) -> Option<(Action, Copying)> {
        let path = some_path(rng);
        if self.disk.lstat(&path).is_some() || !self.make_parents(&path) {
            return None;
        }
        let whole = self.fresh(rng);
        let half = whole[..whole.len() / 2].to_vec();
        self.users.give_up(&half);
        self.disk
            .create(&path, Kind::File(half), FILE_MODES[0], self.now_ns);
        let ino = self.disk.lstat(&path)?.ino;
        let what = format!("begin to copy {path}");
        let path = self.disk.spelled(&path);
        let copying = Copying {
            path: path.clone(),
            ino,
            whole,
        };
        Some((
            Action {
                what,
                paths: vec![path],
            },
            copying,
        ))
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
        self.users.give_up(&half);
        self.users.remember(&whole, self.device, path.clone());
        self.note_save(&path, &whole);
        self.disk.write_open(ino, whole, self.now_ns);
        done(format!("end the copy of {path}"), vec![path])
    }

    fn some_name(&self, rng: &mut Rng) -> RelPath {
        let path = some_path(rng);
        if !self.shouts || rng.percent(80) {
            return path;
        }
        path.with_file_name(&path.file_name().to_ascii_uppercase())
            .unwrap_or(path)
    }

    fn create_or_save(&mut self, rng: &mut Rng) -> Option<Action> {
        let path = self.some_name(rng);
        let bytes = match rng.below(5) {
            0 => format!("house {path}").into_bytes(),
            1 if rng.percent(20) => Vec::new(),
            _ => self.fresh(rng),
        };
        self.write_file(&path, bytes, rng)
    }

    fn append(&mut self, rng: &mut Rng) -> Option<Action> {
        let path = self.some_file(rng)?;
        self.extend(&path, rng)
    }

    fn extend(&mut self, path: &RelPath, rng: &mut Rng) -> Option<Action> {
        let mut bytes = self.bytes(path)?;
        if bytes.len() < 200 {
            bytes.extend_from_slice(b" +");
        }
        bytes.extend_from_slice(&self.fresh(rng));
        self.write_file(path, bytes, rng)
    }

    fn delete(&mut self, rng: &mut Rng) -> Option<Action> {
        let path = self.some_entry(rng)?;
        self.remove(&path)
    }

    fn delete_dir(&mut self, rng: &mut Rng) -> Option<Action> {
        let dirs = self.paths(|kind| *kind == Kind::Dir);
        let path = rng.pick(&dirs)?.clone();
        self.remove(&path)
    }

    fn rename(&mut self, rng: &mut Rng) -> Option<Action> {
        let from = self.some_entry(rng)?;
        let to = self.some_name(rng);
        self.move_to(&from, &to)
    }

    fn make_dir(&mut self, rng: &mut Rng) -> Option<Action> {
        let path = some_path(rng);
        if self.disk.lstat(&path).is_some() || !self.make_parents(&path) {
            return None;
        }
        let mode = DIR_MODES[rng.index(DIR_MODES.len())];
        // Some have a date, as if they were copied with it.
        let date = if self.now_ns / 1_000_000 % 2 == 0 {
            0
        } else {
            self.now_ns / 2
        };
        self.disk.create(&path, Kind::Dir, mode, date);
        done(format!("mkdir {path}"), vec![path])
    }

    fn chmod(&mut self, rng: &mut Rng) -> Option<Action> {
        let path = self.some_entry(rng)?;
        let inode = self.disk.lstat(&path)?;
        let mtime = inode.mtime_ns;
        let mode = match inode.kind {
            Kind::File(_) => FILE_MODES[rng.index(FILE_MODES.len())],
            Kind::Dir => DIR_MODES[rng.index(DIR_MODES.len())],
            Kind::Link(_) => return None,
        };
        self.disk.set_meta(&path, mode, mtime);
        done(format!("chmod {mode:o} {path}"), vec![path])
    }

    fn touch(&mut self, rng: &mut Rng) -> Option<Action> {
        let path = self.some_file(rng)?;
        let mode = self.disk.lstat(&path)?.mode;
        self.disk.set_meta(&path, mode, self.now_ns);
        done(format!("touch {path}"), vec![path])
    }

    fn link(&mut self, rng: &mut Rng) -> Option<Action> {
        let path = some_path(rng);
        if !self.makes_links || !self.clear_for_file(&path) {
            return None;
        }
        let target = [&b"a"[..], b"../x", b"/etc/hosts"][rng.index(3)];
        self.disk
            .create(&path, Kind::Link(target.to_vec()), 0o777, self.now_ns);
        done(format!("ln -s {path}"), vec![path])
    }

    fn restore(&mut self, rng: &mut Rng) -> Option<Action> {
        let path = some_path(rng);
        let bytes = rng.pick(&self.users.written)?.clone();
        self.write_file(&path, bytes, rng)
    }

    /// Replaces a file by a directory or a directory by a file.
    fn swap_kind(&mut self, rng: &mut Rng) -> Option<Action> {
        let path = self.some_entry(rng)?;
        let was_dir = self.disk.lstat(&path)?.kind == Kind::Dir;
        self.remove(&path);
        if was_dir {
            let bytes = self.fresh(rng);
            return self.write_file(&path, bytes, rng);
        }
        self.disk.create(&path, Kind::Dir, 0o755, 0);
        done(format!("replace file {path} by a directory"), vec![path])
    }

    fn handle_copy(&mut self, rng: &mut Rng) -> Option<Action> {
        let copies: Vec<RelPath> = self
            .paths(|kind| *kind != Kind::Dir)
            .into_iter()
            .filter(is_copy)
            .collect();
        let copy = rng.pick(&copies)?.clone();
        match rng.below(4) {
            0 => self.extend(&copy, rng),
            1 => self.move_to(&copy, &some_path(rng)),
            _ => self.remove(&copy),
        }
    }

    /// Writes a file in place or, half of the time, into a new inode.
    pub(super) fn write_file(&mut self, path: &RelPath, bytes: Vec<u8>, rng: &mut Rng) -> Option<Action> {
        if !self.make_parents(path) {
            return None;
        }
        let what = format!("write {path} = {:?}", String::from_utf8_lossy(&bytes));
        self.note_save(path, &bytes);
        match self.disk.lstat(path).map(|inode| inode.kind.clone()) {
            Some(Kind::Dir) => return None,
            Some(Kind::File(old)) => {
                self.users.remember(&bytes, self.device, self.disk.spelled(path));
                if old != bytes {
                    self.users.give_up(&old);
                }
                if rng.percent(50) {
                    self.disk.write(path, bytes, self.now_ns);
                    self.maybe_sync(path, rng);
                    return done(what, vec![path.clone()]);
                }
            }
            Some(Kind::Link(_)) | None => self.users.remember(&bytes, self.device, self.disk.spelled(path)),
        }
        self.disk
            .create(path, Kind::File(bytes), FILE_MODES[rng.index(2)], self.now_ns);
        self.maybe_sync(path, rng);
        done(what, vec![path.clone()])
    }

    /// Notes that a file was saved.
    fn note_save(&mut self, path: &RelPath, bytes: &[u8]) {
        let save = (ContentHash::of(bytes), self.now_ns);
        let path = self.disk.spelled(path);
        let before = self.users.saves.insert((self.device, path), save);
        if let Some((content, at_ns)) = before
            && self.now_ns - at_ns <= MOMENT_NS
        {
            self.users.saved_again.insert(content);
        }
    }

    fn maybe_sync(&mut self, path: &RelPath, rng: &mut Rng) {
        if rng.percent(self.syncs) {
            self.disk.sync(path);
        }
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
        if let Some(bytes) = self.bytes(to) {
            self.note_save(to, &bytes);
        }
        self.note_rename(from, to);
        done(format!("mv {from} {to}"), vec![from.clone(), to.clone()])
    }

    /// Notes where the files at and below a path were before.
    fn note_rename(&mut self, from: &RelPath, to: &RelPath) {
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
            self.users
                .last_saves
                .renamed(self.device, old.clone(), path, bytes);
            if let Some(save) = self.users.saves.get(&(self.device, old.clone())).copied() {
                self.users
                    .saves
                    .entry((self.device, path.clone()))
                    .or_insert(save);
            }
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
                self.users.give_up(&bytes);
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

    fn make_parents(&mut self, path: &RelPath) -> bool {
        let above: Vec<RelPath> = path.ancestors().collect();
        let blocked = |dir: &RelPath| self.disk.lstat(dir).is_some_and(|inode| inode.kind != Kind::Dir);
        if above.iter().any(blocked) {
            return false;
        }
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

    fn some_file(&self, rng: &mut Rng) -> Option<RelPath> {
        let files = self.paths(|kind| matches!(kind, Kind::File(_)));
        rng.pick(&files).cloned()
    }

    fn some_entry(&self, rng: &mut Rng) -> Option<RelPath> {
        rng.pick(&self.paths(|_| true)).cloned()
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

    pub(super) fn fresh(&self, rng: &mut Rng) -> Vec<u8> {
        format!("{}.{:06x}", self.device, rng.below(1 << 24)).into_bytes()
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
fn shown_name(path: &RelPath) -> RelPath {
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

pub(super) fn some_path(rng: &mut Rng) -> RelPath {
    let name = PATHS[rng.index(PATHS.len())];
    RelPath::parse(name).expect("the paths above are well-formed")
}

#[allow(
    clippy::unnecessary_wraps,
    reason = "every caller returns it as its own outcome"
)]
fn done(what: String, paths: Vec<RelPath>) -> Option<Action> {
    Some(Action { what, paths })
}
