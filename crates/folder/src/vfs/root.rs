//! The synced folder as an open directory. Installer, scanner and journal access all paths of the folder through this module, so
//! that symbolic links are never followed and nothing outside the folder is ever changed.
//!
//! A [`RelPath`] can have 4096 bytes, one more than the kernel accepts at once, and `openat2` may be unavailable (a seccomp
//! filter). So long paths are opened in pieces, and without `openat2` component by component with `O_NOFOLLOW`. A file system
//! that is mounted inside the folder is not entered, because nothing can be moved into it by a rename.

use std::ffi::OsStr;
use std::io;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant, UNIX_EPOCH};

use p2p_sync_core::rel_path::{OWN_DIR, RelPath};
use p2p_sync_core::tree::Fingerprint;
use p2p_sync_platform::Errno;
use p2p_sync_platform::ext::OsStrExt;
use p2p_sync_platform::fs::{self, FileType, OFlags};

use super::listings::{Listings, Need};
use super::times::RACY_COARSE_NS;
use super::{Handle, Stat};
use crate::own_dir;
use crate::volume::Volume;

/// The maximum number of bytes passed to one `openat2`; below its `PATH_MAX` of 4096 with the terminating NUL.
const PIECE_MAX: usize = 2048;
/// `S_IFMT | 0o777`: the part of `st_mode` that is stored in a fingerprint.
const KIND_AND_BITS: u32 = 0o170_777;
/// The name of the file that identifies the folder.
pub const ROOT_ID: &str = "root-id";
/// The length of the root id as text, in bytes.
pub const ROOT_ID_LEN: usize = 64;

/// The problem of a path that leads out of the folder. A bind mount is not visible otherwise, because it can have the folder's
/// own device number.
pub(crate) const MOUNTED: &str =
    "Another directory is mounted here or above; its contents are not synced; see docs/disks.md";

/// The permission bits that this device synchronises with the group (`[folder] modes`).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Modes {
    /// All of 0o777; the folder belongs to one user.
    Full,
    /// Only the owner's execute bit. The other bits are fixed for the folder (0660, 0770, 2770), because several users share its
    /// files.
    Exec,
}

/// A failed file operation with its path.
#[derive(Debug, thiserror::Error)]
#[error("Cannot {action} {}", path.display())]
pub struct PathError {
    /// The operation, as a verb.
    pub action: &'static str,
    /// The path of the failed call.
    pub path: PathBuf,
    /// The cause.
    #[source]
    pub source: io::Error,
}

impl PathError {
    /// Returns a closure for `map_err`.
    pub fn of<E: Into<io::Error>>(action: &'static str, path: impl AsRef<Path>) -> impl FnOnce(E) -> Self {
        move |source| Self {
            action,
            path: path.as_ref().to_owned(),
            source: source.into(),
        }
    }
}

/// The synced folder as an open directory.
#[derive(Debug)]
pub struct Root {
    dir: Handle,
    /// The directory with `.p2p-sync`, if the folder is read-only.
    redirected: Option<Handle>,
    path: PathBuf,
    dev: u64,
    ino: u64,
    volume: Volume,
    listings: Listings,
}

impl Root {
    /// Opens the folder at `path` (which may be reached through links).
    ///
    /// # Errors
    /// [`PathError`] if it is not a directory that can be read.
    pub fn open(path: &Path) -> Result<Self, PathError> {
        let open = |path: &Path| {
            fs::open_dir(path)
                .map(Handle::from)
                .map_err(PathError::of("open", path))
        };
        Ok(Self {
            redirected: own_dir::redirected(path).as_deref().map(open).transpose()?,
            ..Self::of(open(path)?, path)?
        })
    }

    /// Uses an open directory as the folder; `path` is used in messages.
    ///
    /// # Errors
    /// [`PathError`] if its status cannot be read.
    pub fn of(dir: Handle, path: &Path) -> Result<Self, PathError> {
        let stat = dir.stat().map_err(PathError::of("stat", path))?;
        Ok(Self {
            volume: Volume::of_type(&dir),
            dir,
            redirected: None,
            path: path.to_owned(),
            dev: stat.dev,
            ino: stat.ino,
            listings: Listings::default(),
        })
    }

    /// Sets the detected properties of the folder's file system.
    #[must_use]
    pub fn with_volume(self, volume: Volume) -> Self {
        Self { volume, ..self }
    }

    /// Returns the detected properties of the folder's file system.
    #[must_use]
    pub const fn volume(&self) -> Volume {
        self.volume
    }

    /// Makes the folder's whole file system durable with one call; returns `false` if this is not supported or fails.
    pub(crate) fn sync_at_once(&self) -> bool {
        self.volume.syncs_at_once && self.dir.sync_all().is_ok()
    }

    /// Returns the path by which the folder was opened.
    #[must_use]
    pub fn path(&self) -> &Path {
        &self.path
    }

    /// Returns the open directory of the folder.
    pub(crate) const fn dir(&self) -> &Handle {
        &self.dir
    }

    /// Returns the open directory that contains `.p2p-sync`.
    pub(crate) fn own_parent(&self) -> &Handle {
        self.redirected.as_ref().unwrap_or(&self.dir)
    }

    /// Returns whether nothing may be written to the folder.
    pub(crate) const fn is_read_only(&self) -> bool {
        self.redirected.is_some()
    }

    /// Returns the monotonic clock of the folder's disk.
    #[must_use]
    pub fn instant(&self) -> Instant {
        self.dir.instant()
    }

    /// Returns the full path of an entry, for messages.
    #[must_use]
    pub fn full(&self, rel: &RelPath) -> PathBuf {
        own_dir::resolve(&self.path, OsStr::from_bytes(rel.as_bytes()))
    }

    /// Returns whether a directory is on the same file system as the folder.
    #[must_use]
    pub const fn same_device(&self, stat: &Stat) -> bool {
        stat.dev == self.dev
    }

    /// Opens a directory of the folder; `None` is the folder itself.
    ///
    /// # Errors
    /// As `openat2`: ELOOP for a link on the way, EXDEV for another file system.
    pub fn open_dir(&self, dir: Option<&RelPath>) -> io::Result<Handle> {
        let flags = OFlags::RDONLY | OFlags::DIRECTORY;
        match dir {
            Some(dir) => self.open_at(dir, flags),
            None => Ok(self.dir.open(".", flags)?),
        }
    }

    /// Opens the parent directory of `path`.
    ///
    /// # Errors
    /// As [`open_dir`](Self::open_dir).
    pub fn open_parent(&self, path: &RelPath) -> io::Result<Handle> {
        match &self.redirected {
            Some(parent) if path.as_bytes() == OWN_DIR => Ok(parent.again()?),
            _ => self.open_dir(path.parent().as_ref()),
        }
    }

    /// Opens a file for reading; never blocks on a fifo and never follows a link.
    ///
    /// # Errors
    /// As `openat2`.
    pub fn open_file(&self, path: &RelPath) -> io::Result<Handle> {
        self.open_at(path, OFlags::RDONLY | OFlags::NONBLOCK | OFlags::NOCTTY)
    }

    /// Returns the status of the entry at a path. `None` is proof that it is absent: either its parent exists and has no such
    /// name, or an ancestor is absent or is not a directory according to its own `lstat`.
    ///
    /// # Errors
    /// Any error that prevents this proof (EACCES, EIO, ...).
    pub fn lstat(&self, path: &RelPath) -> io::Result<Option<Stat>> {
        let mut failure = match self.open_parent(path) {
            Ok(dir) => return self.look_at(&dir, path),
            Err(e) if is_broken_path(&e) => e,
            Err(e) => return Err(e),
        };
        for above in path.ancestors() {
            match self.open_parent(&above) {
                Ok(dir) => {
                    return match self.look_at(&dir, &above)? {
                        Some(stat) if stat.is_dir() => Err(failure),
                        Some(_) | None => Ok(None),
                    };
                }
                Err(e) if is_broken_path(&e) => failure = e,
                Err(e) => return Err(e),
            }
        }
        Err(failure)
    }

    /// Returns the status of a name in an open directory of the folder. `None` is proof that it is absent.
    ///
    /// # Errors
    /// Any error that prevents this proof: ENOKEY in an encrypted directory whose key is missing, since the kernel finds none of
    /// its names.
    pub fn look_in(&self, dir: &Handle, name: &[u8]) -> io::Result<Option<Stat>> {
        self.look(dir, name, |_| is_listed(dir, name))
    }

    /// Like [`look_in`](Self::look_in), for a name at which an entry is about to be created.
    ///
    /// # Errors
    /// The same, and if the name refers to an entry that is spelled differently.
    pub fn look_for_room(&self, dir: &Handle, name: &[u8]) -> io::Result<Option<Stat>> {
        self.refuse_alias(dir, name, self.look_in(dir, name)?)
    }

    /// Like [`look_in`](Self::look_in) for a path and its open parent, but may take the spelling from a recent listing.
    pub(crate) fn look_at(&self, parent: &Handle, path: &RelPath) -> io::Result<Option<Stat>> {
        self.look(parent, path.file_name(), |_| {
            self.listings.is_listed(parent, path, Need::Recent)
        })
    }

    /// Like [`look_at`](Self::look_at), for an entry that is about to be changed. A recent listing counts only if the entry's
    /// change time shows that it was not renamed since.
    pub(crate) fn look_to_change(&self, parent: &Handle, path: &RelPath) -> io::Result<Option<Stat>> {
        self.look(parent, path.file_name(), |stat| {
            let need = match u64::try_from(stat.ctime_ns) {
                Ok(ctime) if self.volume.notes_changes => {
                    Need::After(UNIX_EPOCH + Duration::from_nanos(ctime + RACY_COARSE_NS))
                }
                _ => Need::Fresh,
            };
            self.listings.is_listed(parent, path, need)
        })
    }

    /// Passes on the result of a lookup, but fails if the name is absent only in this spelling.
    pub(crate) fn refuse_alias(
        &self,
        dir: &Handle,
        name: &[u8],
        found: Option<Stat>,
    ) -> io::Result<Option<Stat>> {
        if found.is_none() && self.volume.ignores_case && find(dir, name)?.is_some() {
            let why = "another name differs only in case, Unicode normalization or trailing dots and spaces, \
                       which this file system ignores";
            return Err(io::Error::new(io::ErrorKind::AlreadyExists, why));
        }
        Ok(found)
    }

    fn look(
        &self,
        dir: &Handle,
        name: &[u8],
        is_exact: impl FnOnce(&Stat) -> io::Result<bool>,
    ) -> io::Result<Option<Stat>> {
        match find(dir, name)? {
            None if is_locked(dir) => Err(Errno::NOKEY.into()),
            Some(stat) if self.volume.ignores_case && !is_exact(&stat)? => Ok(None),
            found => Ok(found),
        }
    }

    /// Makes later lookups independent of all earlier listings.
    pub(crate) fn forget_listings(&self) {
        self.listings.clear();
    }

    /// Makes later lookups of a path and below it independent of earlier listings.
    pub(crate) fn forget_spelling(&self, path: &RelPath) {
        if self.volume.ignores_case {
            self.listings.forget(path);
        }
    }

    /// Reads the root id.
    ///
    /// # Errors
    /// [`PathError`] if it is missing or not 64 characters.
    pub fn read_root_id(&self) -> Result<String, PathError> {
        let path = own_dir::resolve(&self.path, OsStr::from_bytes(OWN_DIR)).join(ROOT_ID);
        let text = self.read_id_text().map_err(PathError::of("read", &path))?;
        if text.len() == ROOT_ID_LEN {
            return Ok(text);
        }
        let source = io::Error::new(io::ErrorKind::InvalidData, "Invalid folder id");
        Err(PathError {
            action: "use",
            path,
            source,
        })
    }

    fn read_id_text(&self) -> io::Result<String> {
        let mut path = OWN_DIR.to_vec();
        path.push(b'/');
        path.extend_from_slice(ROOT_ID.as_bytes());
        let path = RelPath::parse(path).map_err(io::Error::other)?;
        let file = self.open_file(&path)?;
        let mut text = String::new();
        io::Read::read_to_string(&mut io::Read::take(&file, ROOT_ID_LEN as u64 + 2), &mut text)?;
        Ok(text.trim_end().to_owned())
    }

    /// Returns whether the folder is still the one identified by `root_id` and still at the path by which it was opened. It is
    /// not after an unmount, a move of the folder, or a restore over it; then no path may be treated as deleted.
    ///
    /// # Errors
    /// If the check failed for lack of file descriptors or memory, which does not concern the folder itself.
    pub fn is_root(&self, root_id: &str) -> Result<bool, PathError> {
        let here = self.is_here();
        match self.read_root_id() {
            Ok(id) => Ok(here && id == root_id),
            Err(error) if here && lacks_resources(&error.source) => Err(error),
            Err(_) => Ok(false),
        }
    }

    /// Returns whether this directory is still at the path by which it was opened.
    fn is_here(&self) -> bool {
        if self.dir.kernel().is_none() {
            return true;
        }
        fs::stat_path(&self.path).is_ok_and(|s| s.dev == self.dev && s.ino == self.ino)
    }

    /// Returns whether the folder is in its place, but lacks the daemon's own directory.
    #[must_use]
    pub fn is_bare(&self) -> bool {
        self.is_here() && matches!(lstat_at(self.own_parent(), OWN_DIR), Ok(None))
    }

    /// Fails with ENOENT if a component of the path is missing, or listed only in a different spelling.
    fn check_spelling(&self, path: &RelPath) -> io::Result<()> {
        let mut dir = self.dir.again()?;
        let mut steps: Vec<RelPath> = std::iter::once(path.clone()).chain(path.ancestors()).collect();
        while let Some(step) = steps.pop() {
            // A missing name needs no listing.
            if find(&dir, step.file_name())?.is_none()
                || !self.listings.is_listed(&dir, &step, Need::Recent)?
            {
                return Err(Errno::NOENT.into());
            }
            if !steps.is_empty() {
                dir = dir.open_dir(step.file_name())?;
            }
        }
        Ok(())
    }

    fn open_at(&self, path: &RelPath, flags: OFlags) -> io::Result<Handle> {
        let redirected = self.redirected.as_ref().filter(|_| path.is_own());
        if self.volume.ignores_case && redirected.is_none() {
            self.check_spelling(path)?;
        }
        let top = redirected.unwrap_or(&self.dir);
        let mut rest = path.as_bytes();
        let mut at: Option<Handle> = None;
        while rest.len() > PIECE_MAX {
            let cut = rest[..PIECE_MAX].iter().rposition(|b| *b == b'/');
            let Some(cut) = cut else {
                return Err(Errno::NAMETOOLONG.into());
            };
            let dir = OFlags::PATH | OFlags::DIRECTORY;
            at = Some(open_piece(at.as_ref().unwrap_or(top), &rest[..cut], dir)?);
            rest = &rest[cut + 1..];
        }
        open_piece(at.as_ref().unwrap_or(top), rest, flags)
    }
}

/// Returns whether an operation failed because the process or the machine lacks file descriptors or memory.
pub(crate) fn lacks_resources(error: &io::Error) -> bool {
    let errno = Errno::from_io_error(error);
    matches!(errno, Some(Errno::MFILE | Errno::NFILE | Errno::NOMEM))
}

fn open_piece(dir: &Handle, piece: &[u8], flags: OFlags) -> io::Result<Handle> {
    match dir.kernel().map(|fd| fs::open_beneath(fd, piece, flags)) {
        Some(Err(Errno::NOSYS)) | None => open_by_component(dir, piece, flags),
        Some(opened) => Ok(opened?.into()),
    }
}

fn open_by_component(dir: &Handle, piece: &[u8], flags: OFlags) -> io::Result<Handle> {
    let mut at: Option<Handle> = None;
    let mut names = piece.split(|b| *b == b'/').peekable();
    while let Some(name) = names.next() {
        let flags = if names.peek().is_some() {
            OFlags::PATH | OFlags::DIRECTORY
        } else {
            flags
        };
        at = Some(at.as_ref().unwrap_or(dir).open(name, flags)?);
    }
    at.ok_or_else(|| Errno::INVAL.into())
}

/// Returns the status of a name in an open directory; `None` if it is absent.
///
/// # Errors
/// As `fstatat`, ENOENT excepted.
pub(crate) fn lstat_at(dir: &Handle, name: &[u8]) -> io::Result<Option<Stat>> {
    match dir.stat_at(name) {
        Ok(stat) => Ok(Some(stat)),
        Err(Errno::NOENT) => Ok(None),
        Err(e) => Err(e.into()),
    }
}

/// Like [`lstat_at`], but a name that the file system rejects as invalid is absent, unless the directory lists it.
fn find(dir: &Handle, name: &[u8]) -> io::Result<Option<Stat>> {
    match dir.stat_at(name) {
        Ok(stat) => Ok(Some(stat)),
        Err(Errno::NOENT) => Ok(None),
        Err(Errno::INVAL | Errno::ILSEQ) if !is_listed(dir, name)? => Ok(None),
        Err(e) => Err(e.into()),
    }
}

/// Returns whether a directory lists a name in exactly this spelling.
pub(crate) fn is_listed(dir: &Handle, name: &[u8]) -> io::Result<bool> {
    Ok(dir.names()?.iter().any(|listed| listed == name))
}

/// Returns whether a directory is encrypted and its key is missing. The kernel reports this only when a file is created there.
pub(crate) fn is_locked(dir: &Handle) -> bool {
    dir.kernel().is_some_and(fs::is_encrypted)
        && matches!(dir.open(".", OFlags::TMPFILE | OFlags::WRONLY), Err(Errno::NOKEY))
}

/// Returns whether a fingerprint is that of a directory.
#[must_use]
pub fn is_dir_fingerprint(fingerprint: &Fingerprint) -> bool {
    FileType::from_raw_mode(fingerprint.mode) == FileType::Directory
}

impl Stat {
    /// Returns the file type.
    pub(crate) fn file_type(&self) -> FileType {
        FileType::from_raw_mode(self.mode)
    }

    /// Returns whether this is a directory.
    pub(crate) fn is_dir(&self) -> bool {
        self.file_type() == FileType::Directory
    }

    /// Returns the fingerprint.
    pub(crate) fn fingerprint(&self) -> Fingerprint {
        let (ino, mode) = (self.ino, self.mode & KIND_AND_BITS);
        if self.is_dir() {
            return Fingerprint {
                ino,
                mode,
                ..Fingerprint::default()
            };
        }
        Fingerprint {
            ino,
            size: self.size,
            mtime_ns: self.mtime_ns,
            ctime_ns: self.ctime_ns,
            mode,
        }
    }
}

/// Returns whether an error means that a component of the path is absent, not a directory, or not a valid name.
fn is_broken_path(e: &io::Error) -> bool {
    let errno = Errno::from_io_error(e);
    matches!(
        errno,
        Some(Errno::NOENT | Errno::NOTDIR | Errno::LOOP | Errno::INVAL | Errno::ILSEQ)
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    fn rel(s: &str) -> RelPath {
        RelPath::parse(s).unwrap()
    }

    #[test]
    fn no_link_is_followed_and_nothing_outside_is_reached() {
        let dir = tempfile::tempdir().unwrap();
        let outside = tempfile::tempdir().unwrap();
        std::fs::write(outside.path().join("secret"), "x").unwrap();
        std::os::unix::fs::symlink(outside.path(), dir.path().join("link")).unwrap();
        let root = Root::open(dir.path()).unwrap();
        assert!(root.open_dir(Some(&rel("link"))).is_err());
        assert!(root.open_file(&rel("link/secret")).is_err());
        assert!(root.lstat(&rel("link/secret")).unwrap().is_none());
        let fd = open_by_component(root.dir(), b"link/secret", OFlags::RDONLY);
        assert!(fd.is_err());
    }

    #[test]
    fn absence_is_proven_through_missing_and_replaced_parents() {
        let dir = tempfile::tempdir().unwrap();
        std::fs::write(dir.path().join("file"), "x").unwrap();
        let root = Root::open(dir.path()).unwrap();
        for absent in ["a", "a/b/c", "file/x", "file/x/y"] {
            assert!(root.lstat(&rel(absent)).unwrap().is_none(), "{absent}");
        }
        assert!(root.lstat(&rel("file")).unwrap().is_some());
    }

    #[test]
    fn the_longest_path_can_be_opened() {
        let dir = tempfile::tempdir().unwrap();
        let root = Root::open(dir.path()).unwrap();
        let mut path: Option<RelPath> = None;
        let name = [b'n'; 255];
        loop {
            let at = root.open_dir(path.as_ref()).unwrap();
            let next = match &path {
                Some(p) => p.join(&name),
                None => RelPath::parse(name.to_vec()),
            };
            let Ok(next) = next else { break };
            at.make_dir(&name, fs::Mode::RWXU).unwrap();
            path = Some(next);
        }
        let path = path.unwrap();
        assert!(path.as_bytes().len() > 4000);
        assert!(root.lstat(&path).unwrap().is_some_and(|s| s.is_dir()));
    }
}
