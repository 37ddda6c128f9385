//! Reads the location that a user gives, and decides whether it may hold a vault.

use std::ffi::OsStr;
use std::fs::DirBuilder;
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};

use p2p_sync_core::ids::GroupId;
use p2p_sync_core::rel_path::OWN_DIR;
use p2p_sync_platform::ext::{DirBuilderExt as _, OsStrExt as _};
use p2p_sync_platform::fs::stat_path;
use p2p_sync_proto::vault;
use p2p_sync_vault::{Address, Bucket, Credentials, Directory, Error, Location, Shaper, Site};

use p2p_sync_daemon_support::sandbox;

/// Why a location cannot hold a vault.
#[derive(Debug, thiserror::Error)]
pub(crate) enum LocationError {
    #[error("{} is inside the synced folder {}; choose a directory on another disk", .0.display(), .1.display())]
    InFolder(PathBuf, PathBuf),
    #[error("{} is inside the synced folder {}; if that is no longer synced, move its .p2p-sync away", .0.display(), .1.display())]
    InOtherFolder(PathBuf, PathBuf),
    #[error("The service has a private, temporary copy of {0}; choose another directory")]
    Private(String),
    #[error("{} does not exist; is the disk mounted?{}", .0.display(), sandbox::remedy(.0, ErrorKind::PermissionDenied))]
    NoParent(PathBuf),
    #[error("Cannot create a vault in {}: {}{}", .0.display(), .1, sandbox::remedy(.0, .1.kind()))]
    Io(PathBuf, io::Error),
    #[error("{0}")]
    Malformed(&'static str),
    #[error(transparent)]
    Storage(#[from] Error),
}

/// A location with its credentials.
#[derive(Debug, Clone)]
pub(crate) enum Place {
    Directory(PathBuf),
    Bucket(Address, Credentials),
}

impl Place {
    /// Only a bucket needs the second argument.
    pub(crate) fn parse(
        location: &[u8],
        [endpoint, region, key @ ..]: [&str; 5],
    ) -> Result<Self, LocationError> {
        let path: PathBuf = Path::new(OsStr::from_bytes(location)).components().collect();
        if path.is_absolute() {
            return Ok(Self::Directory(path));
        }
        if !vault::is_bucket(location) {
            return Err(LocationError::Malformed(
                "A vault is an absolute path, or s3://BUCKET/PREFIX",
            ));
        }
        let address = Address::new(&String::from_utf8_lossy(location), endpoint.trim(), region.trim());
        address
            .and_then(|address| Ok(Self::Bucket(address, Credentials::new(key)?)))
            .map_err(LocationError::Malformed)
    }

    pub(crate) fn location(&self) -> Location {
        match self {
            Self::Directory(path) => Location::Directory(path.clone()),
            Self::Bucket(address, _) => Location::Bucket(address.clone()),
        }
    }

    pub(crate) fn site(&self, shaper: Option<Shaper>) -> Result<Site, Error> {
        match self.clone() {
            Self::Directory(path) => Ok(Site::Directory(path)),
            Self::Bucket(address, credentials) => Bucket::new(address, credentials, shaper).map(Site::Bucket),
        }
    }

    /// Checks that a group can be stored here, and creates its directory. Returns whether that is on the folder's file system.
    pub(crate) fn prepare(
        &self,
        folder: &Path,
        group: GroupId,
        secret: &[u8; 32],
    ) -> Result<bool, LocationError> {
        match self.site(None)? {
            Site::Directory(path) => prepare(&path, folder, &Directory::new(&path, group, secret)),
            Site::Bucket(bucket) => Ok(bucket.check(group).map(|()| false)?),
        }
    }
}

/// Returns the directories that contain a location, or the part of it that exists.
fn real_ancestors(location: &Path) -> Vec<PathBuf> {
    let real = location.ancestors().find_map(|dir| dir.canonicalize().ok());
    real.iter()
        .flat_map(|real| real.ancestors())
        .map(Path::to_owned)
        .collect()
}

/// Fails if a location is in the folder, by whatever path.
pub(super) fn check_outside(location: &Path, folder: &Path) -> Result<(), LocationError> {
    let identity = |dir: &Path| stat_path(dir).ok().map(|it| (it.dev, it.ino));
    match identity(folder).and_then(|own| {
        real_ancestors(location)
            .into_iter()
            .find(|dir| identity(dir) == Some(own))
    }) {
        Some(dir) => Err(LocationError::InFolder(location.to_owned(), dir)),
        None => Ok(()),
    }
}

fn prepare(location: &Path, folder: &Path, storage: &Directory) -> Result<bool, LocationError> {
    check_outside(location, folder)?;
    // This also finds the folders of other daemons, and those that are stopped.
    let is_folder = |dir: &PathBuf| dir.join(OsStr::from_bytes(OWN_DIR)).is_dir();
    if let Some(dir) = real_ancestors(location).into_iter().find(is_folder) {
        return Err(LocationError::InOtherFolder(location.to_owned(), dir));
    }
    if let Some(dir) = sandbox::private_dir_above(location) {
        return Err(LocationError::Private(dir));
    }
    let failed = |error| LocationError::Io(location.to_owned(), error);
    match DirBuilder::new().mode(0o700).create(location) {
        Err(error) if error.kind() == ErrorKind::NotFound => {
            return Err(LocationError::NoParent(
                location.parent().unwrap_or(location).to_owned(),
            ));
        }
        Err(error) if !location.exists() => return Err(failed(error)),
        _ => storage.create().map_err(failed)?,
    }
    Ok(stat_path(location).is_ok_and(|vault| stat_path(folder).is_ok_and(|folder| folder.dev == vault.dev)))
}
