//! The place of a vault, which may hold several groups.

use std::ffi::OsStr;
use std::fmt;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex};

use p2p_sync_core::ids::GroupId;
use p2p_sync_platform::ext::OsStrExt as _;

use super::Storage;
use super::directory::Directory;
use super::patient::Patient;
use super::s3::{Address, Bucket};
use crate::Error;
use crate::keys::directory_name;

/// Where a vault is. It contains no secret.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Location {
    /// A directory.
    Directory(PathBuf),
    /// A prefix in an S3 bucket.
    Bucket(Address),
}

impl Location {
    /// Returns the form in the `vault` setting: an absolute path, or a bucket's URL, endpoint and region, separated by spaces.
    #[must_use]
    pub fn encode(&self) -> Vec<u8> {
        match self {
            Self::Directory(path) => path.as_os_str().as_bytes().to_vec(),
            Self::Bucket(it) => format!("{it} {} {}", it.endpoint(), it.region()).into_bytes(),
        }
    }

    /// Reads the result of [`Self::encode`].
    #[must_use]
    pub fn decode(bytes: &[u8]) -> Self {
        let bucket = || match Vec::from_iter(str::from_utf8(bytes).ok()?.split(' '))[..] {
            [url, endpoint, region] => Address::new(url, endpoint, region).ok(),
            _ => None,
        };
        bucket().map_or_else(
            || Self::Directory(Path::new(OsStr::from_bytes(bytes)).into()),
            Self::Bucket,
        )
    }
}

impl fmt::Display for Location {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Directory(path) => path.display().fmt(f),
            Self::Bucket(address) => address.fmt(f),
        }
    }
}

/// A location with the means to reach it.
#[derive(Debug, Clone)]
pub enum Site {
    /// A directory.
    Directory(PathBuf),
    /// A prefix in an S3 bucket.
    Bucket(Bucket),
}

/// The name of a group's directory, and its objects.
type Found = (String, Arc<dyn Storage>);

impl Site {
    /// Returns the storage of a group for the device with this secret key, without accessing it.
    #[must_use]
    pub fn storage(&self, group: GroupId, secret: &[u8; 32]) -> Arc<dyn Storage> {
        match self {
            Self::Directory(path) => Arc::new(Directory::new(path, group, secret)),
            Self::Bucket(bucket) => Arc::new(bucket.group(&directory_name(group))),
        }
    }

    /// Like [`Self::find_all`], but from now on the storage waits for an outage to end, and takes an unreadable object for
    /// absent. `notify` gets the cause of either.
    ///
    /// # Errors
    /// If the location cannot be listed.
    pub fn find_all_patiently(&self, notify: fn(&str)) -> Result<Vec<Found>, Error> {
        if let Self::Bucket(bucket) = self {
            bucket.persist(notify);
        }
        let patient = |storage| {
            Arc::new(Patient {
                storage,
                notify,
                skipped: Mutex::default(),
            })
        };
        Ok(Vec::from_iter(
            self.find_all()?
                .into_iter()
                .map(|(name, it)| (name, patient(it) as _)),
        ))
    }

    /// Returns all groups, for reading.
    ///
    /// # Errors
    /// If the location cannot be listed.
    pub fn find_all(&self) -> Result<Vec<Found>, Error> {
        fn found(all: impl IntoIterator<Item = (String, impl Storage + 'static)>) -> Vec<Found> {
            Vec::from_iter(all.into_iter().map(|(name, it)| (name, Arc::new(it) as _)))
        }
        match self {
            Self::Directory(path) => (Directory::find_all(path).map(found))
                .map_err(|error| Error::io(format!("read {}", path.display()), error)),
            Self::Bucket(bucket) => bucket.find_all().map(found),
        }
    }
}
