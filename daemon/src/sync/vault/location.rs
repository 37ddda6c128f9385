//! Decides whether a directory may hold a vault.

use std::ffi::OsStr;
use std::fs::DirBuilder;
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};

use p2p_sync_core::rel_path::OWN_DIR;
use p2p_sync_platform::ext::{DirBuilderExt as _, OsStrExt as _};
use p2p_sync_platform::fs::stat_path;
use p2p_sync_vault::Directory;

use crate::support::sandbox;

/// Why a directory cannot hold a vault.
#[derive(Debug, thiserror::Error)]
pub(crate) enum LocationError {
    #[error("{} is inside the synced folder {}; choose a directory on another disk", .0.display(), .1.display())]
    InFolder(PathBuf, PathBuf),
    #[error("The service has a private, temporary copy of {0}; choose another directory")]
    Private(String),
    #[error("{} does not exist; is the disk mounted?{}", .0.display(), sandbox::remedy(.0, ErrorKind::PermissionDenied))]
    NoParent(PathBuf),
    #[error("Cannot create a vault in {}: {}{}", .0.display(), .1, sandbox::remedy(.0, .1.kind()))]
    Io(PathBuf, io::Error),
}

/// Fails if a location, or the part of it that exists, is in this folder or in another that a daemon syncs.
pub(super) fn check_outside(location: &Path, folder: &Path) -> Result<(), LocationError> {
    let real = location
        .ancestors()
        .find_map(|dir| dir.canonicalize().ok())
        .unwrap_or_default();
    let identity = |dir: &Path| stat_path(dir).ok().map(|it| (it.dev, it.ino));
    let own = identity(folder);
    let is_folder =
        |dir: &&Path| dir.join(OsStr::from_bytes(OWN_DIR)).is_dir() || own.is_some() && identity(dir) == own;
    match real.ancestors().find(is_folder) {
        Some(dir) => Err(LocationError::InFolder(location.to_owned(), dir.to_owned())),
        None => Ok(()),
    }
}

/// Returns whether the location is on the folder's file system.
pub(super) fn prepare(location: &Path, folder: &Path, storage: &Directory) -> Result<bool, LocationError> {
    check_outside(location, folder)?;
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
