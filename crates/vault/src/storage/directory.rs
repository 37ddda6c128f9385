//! Storage in a directory: a local disk, a network share or a mounted cloud drive.
//!
//! **Only [`Directory::create`] creates the group's directory**, so an empty mount point counts as offline and is never filled.

use std::fs::{self, DirBuilder, File};
use std::io::{self, ErrorKind, Write as _};
use std::path::{Path, PathBuf};

use data_encoding::HEXLOWER;
use p2p_sync_core::ids::GroupId;
use p2p_sync_platform::Errno;
use p2p_sync_platform::ext::{DirBuilderExt as _, FileExt as _, OpenOptionsExt as _, PermissionsExt as _};
use p2p_sync_platform::fs::{kind, open_unfollowed, traits};

use super::{Kind, Name, ObjectId, Storage, is_group_name};
use crate::Error;
use crate::keys::directory_name;

/// Holds the objects that are being written.
const TEMPORARY: &str = "tmp";

/// One group's objects below a location.
#[derive(Debug, Clone)]
pub struct Directory {
    root: PathBuf,
    /// Starts the names of this writer's temporary files, without identifying it.
    tag: String,
}

impl Directory {
    /// Returns the storage of a group for the device with this secret key. It need not exist.
    #[must_use]
    pub fn new(location: &Path, group: GroupId, secret: &[u8; 32]) -> Self {
        let material = [&secret[..], group.as_bytes()].concat();
        Self {
            root: location.join(directory_name(group)),
            tag: HEXLOWER.encode(&blake3::derive_key("p2p-sync vault 1 temporary files", &material)[..8]),
        }
    }

    /// Returns the directory of each group at a location, with its name. A location may also be such a directory itself.
    ///
    /// # Errors
    /// If the location cannot be listed.
    pub(super) fn find_all(location: &Path) -> io::Result<Vec<(String, Self)>> {
        let mut paths = vec![location.canonicalize()?];
        for entry in fs::read_dir(location)? {
            paths.push(entry?.path());
        }
        paths.sort();
        let group = |root: PathBuf| {
            let name = root.file_name()?.to_str()?.to_owned();
            let is_group = is_group_name(&name) && root.is_dir();
            let tag = String::new();
            is_group.then_some((name, Self { root, tag }))
        };
        Ok(paths.into_iter().filter_map(group).collect())
    }

    /// Creates the group's directory unless it exists, and checks that it is writable.
    ///
    /// # Errors
    /// If the location does not exist or is not writable.
    pub fn create(&self) -> io::Result<()> {
        let location = self.root.parent().unwrap_or(&self.root);
        make_dir(&self.root, mode_of(location)?)?;
        sync_dir(location)?;
        match self.write_temporary("probe", b"probe").map(fs::remove_file) {
            // An append-only directory keeps the probe.
            Ok(Err(error)) if error.kind() == ErrorKind::PermissionDenied => Ok(()),
            Err(error) if error.kind() == ErrorKind::AlreadyExists => Ok(()),
            result => result?,
        }
    }

    /// Returns whether the group's directory is present.
    fn is_online(&self) -> bool {
        match fs::metadata(&self.root) {
            Ok(meta) => meta.is_dir(),
            Err(error) => error.kind() == ErrorKind::PermissionDenied,
        }
    }

    fn failure(&self, verb: &str, source: io::Error) -> Error {
        match self.is_online() {
            true => Error::io(format!("{verb} {}", self.root.display()), source),
            false => Error::Offline,
        }
    }

    /// Everything gets the permissions of the group's directory, so that other users can share it.
    fn write_temporary(&self, name: &str, bytes: &[u8]) -> io::Result<PathBuf> {
        let (dir, mode) = (self.root.join(TEMPORARY), mode_of(&self.root)?);
        make_dir(&dir, mode)?;
        let path = dir.join(format!("{}-{name}", self.tag));
        let mut options = File::options();
        let mut file = options
            .write(true)
            .create_new(true)
            .mode(mode & 0o666)
            .open(&path)?;
        let written = file.write_all(bytes).and_then(|()| match file.sync_all() {
            // Such a share sends the file when it is closed.
            Err(error) if is_unsupported(&error) => {
                drop(file);
                let is_stored = fs::read(&path)? == bytes;
                is_stored
                    .then_some(())
                    .ok_or_else(|| io::Error::other("the file has other bytes than were written"))
            }
            synced => synced,
        });
        if let Err(error) = written {
            // It must not keep a disk full; `clean` is the fallback.
            let _ = fs::remove_file(&path);
            return Err(error);
        }
        Ok(path)
    }

    fn write(&self, id: ObjectId, bytes: &[u8]) -> io::Result<()> {
        let (path, mode) = (self.root.join(id.to_string()), mode_of(&self.root)?);
        let dirs: Vec<&Path> = path
            .ancestors()
            .skip(1)
            .take_while(|dir| *dir != self.root)
            .collect();
        dirs.iter().rev().try_for_each(|dir| make_dir(dir, mode))?;
        let temporary = self.write_temporary(&HEXLOWER.encode(&id.name), bytes)?;
        // An append-only directory allows a second name, but no rename.
        fs::rename(&temporary, &path).or_else(|error| match error.kind() {
            ErrorKind::PermissionDenied => fs::hard_link(&temporary, &path).or(Err(error)),
            _ => Err(error),
        })?;
        dirs.into_iter().chain([&*self.root]).try_for_each(sync_dir)
    }

    fn read(&self, id: ObjectId, offset: u64, len: usize) -> io::Result<Vec<u8>> {
        let mut bytes = vec![0; len];
        let file = open_unfollowed(&self.root.join(id.to_string()))?;
        file.read_exact_at(&mut bytes, offset).map(|()| bytes)
    }

    /// Tells a bad sector from an outage, which a network mount also reports as an I/O error.
    fn can_read_any_key(&self) -> Result<bool, Error> {
        let keys = self.list(Kind::Key)?;
        Ok(keys.is_empty() || keys.into_iter().any(|(id, _)| self.read(id, 0, 1).is_ok()))
    }

    fn walk(
        &self,
        kind: Kind,
        dir: &Path,
        is_leaf: bool,
        found: &mut Vec<(ObjectId, u64)>,
    ) -> io::Result<()> {
        let entries = match fs::read_dir(dir) {
            Err(error) if error.kind() == ErrorKind::NotFound => return Ok(()),
            entries => entries?,
        };
        for entry in entries {
            let entry = entry?;
            let name = HEXLOWER
                .decode(entry.file_name().as_encoded_bytes())
                .unwrap_or_default();
            if !is_leaf && name.len() == 1 && entry.file_type()?.is_dir() {
                self.walk(kind, &entry.path(), true, found)?;
            } else if let Ok(id) = Name::try_from(name).map(|name| kind.named(name))
                && entry.path() == self.root.join(id.to_string())
            {
                match entry.metadata() {
                    Ok(meta) => found.extend(meta.is_file().then_some((id, meta.len()))),
                    Err(error) if is_lost(&error) => {}
                    Err(error) => return Err(error),
                }
            }
        }
        Ok(())
    }
}

impl Storage for Directory {
    fn list(&self, kind: Kind) -> Result<Vec<(ObjectId, u64)>, Error> {
        let mut found = Vec::new();
        let was_online = self.is_online();
        self.walk(
            kind,
            &self.root.join(kind.directory()),
            kind == Kind::Key,
            &mut found,
        )
        .map_err(|error| self.failure("list", error))?;
        (was_online && self.is_online())
            .then_some(found)
            .ok_or(Error::Offline)
    }

    fn get(&self, id: ObjectId, offset: u64, len: usize) -> Result<Option<Vec<u8>>, Error> {
        match self.read(id, offset, len) {
            Ok(bytes) => Ok(Some(bytes)),
            Err(error) if Errno::from_io_error(&error) == Some(Errno::IO) && !self.can_read_any_key()? => {
                Err(Error::Offline)
            }
            Err(error) if is_lost(&error) && self.is_online() => Ok(None),
            Err(error) => Err(self.failure("read from", error)),
        }
    }

    fn put(&self, id: ObjectId, bytes: &[u8]) -> Result<(), Error> {
        self.write(id, bytes)
            .map_err(|error| self.failure("write to", error))
    }

    fn delete(&self, id: ObjectId) -> Result<bool, Error> {
        let path = self.root.join(id.to_string());
        let dir = path.parent().filter(|_| id.kind == Kind::Pack);
        match fs::remove_file(&path).and_then(|()| dir.map_or(Ok(()), sync_dir)) {
            Ok(()) => Ok(true),
            Err(error) if error.kind() == ErrorKind::NotFound && self.is_online() => Ok(true),
            Err(error) if error.kind() == ErrorKind::PermissionDenied => Ok(false),
            Err(error) => Err(self.failure("delete from", error)),
        }
    }

    fn uploads_late(&self) -> bool {
        File::open(&self.root).is_ok_and(|dir| traits(kind(dir)).uploads_late)
    }

    fn is_present(&self) -> Option<bool> {
        Some(self.is_online())
    }

    fn clean(&self) {
        for entry in fs::read_dir(self.root.join(TEMPORARY))
            .into_iter()
            .flatten()
            .flatten()
        {
            if entry.file_name().to_string_lossy().starts_with(&self.tag) {
                // The next call tries again.
                let _ = fs::remove_file(entry.path());
            }
        }
    }
}

/// Returns whether an error concerns one file rather than the storage.
fn is_lost(error: &io::Error) -> bool {
    matches!(error.kind(), ErrorKind::NotFound | ErrorKind::UnexpectedEof)
        || matches!(Errno::from_io_error(error), Some(Errno::IO | Errno::BADMSG))
}

fn is_unsupported(error: &io::Error) -> bool {
    matches!(error.kind(), ErrorKind::InvalidInput | ErrorKind::Unsupported)
}

fn mode_of(dir: &Path) -> io::Result<u32> {
    Ok(fs::metadata(dir)?.permissions().mode() & 0o777 | 0o700)
}

fn make_dir(dir: &Path, mode: u32) -> io::Result<()> {
    match DirBuilder::new().mode(mode).create(dir) {
        Err(error) if error.kind() == ErrorKind::AlreadyExists => Ok(()),
        made => made,
    }
}

/// Some network file systems cannot sync a directory; their servers make a rename durable before they confirm it.
fn sync_dir(dir: &Path) -> io::Result<()> {
    match File::open(dir)?.sync_all() {
        Err(error) if is_unsupported(&error) => Ok(()),
        synced => synced,
    }
}
