//! The interface to a vault's storage.

pub(crate) mod directory;
mod patient;
pub(crate) mod s3;
pub(crate) mod site;

use std::collections::BTreeSet;
use std::fmt;
use std::time::Duration;

use data_encoding::HEXLOWER;

use crate::Error;

/// How long an export or a recovery waits for an outage to end.
const PATIENCE: Duration = Duration::from_mins(15);

/// The BLAKE3 hash of an object's bytes.
pub(crate) type Name = [u8; 32];

/// The kinds of object, with their numbers in a header.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Kind {
    /// Wrapped data keys.
    Key = 0,
    /// Signed records.
    Log = 1,
    /// Chunks.
    Pack = 2,
}

impl Kind {
    /// In this order, a listing includes everything that its log objects depend on.
    pub(crate) const LISTING_ORDER: [Self; 3] = [Self::Log, Self::Key, Self::Pack];

    const fn directory(self) -> &'static str {
        match self {
            Self::Key => "keys",
            Self::Log => "log",
            Self::Pack => "packs",
        }
    }

    pub(crate) const fn named(self, name: Name) -> ObjectId {
        ObjectId { kind: self, name }
    }
}

/// Identifies an object. It is displayed as its path below the group's directory.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ObjectId {
    pub(crate) kind: Kind,
    pub(crate) name: Name,
}

impl ObjectId {
    /// Returns the object of a kind that has this path below the group's directory.
    fn parse(kind: Kind, path: &str) -> Option<Self> {
        let name = HEXLOWER.decode(path.rsplit('/').next()?.as_bytes()).ok()?;
        Some(kind.named(name.try_into().ok()?)).filter(|id| id.to_string() == path)
    }

    pub(crate) fn of(kind: Kind, bytes: &[u8]) -> Self {
        kind.named(*blake3::hash(bytes).as_bytes())
    }
}

impl fmt::Display for ObjectId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (directory, name) = (self.kind.directory(), HEXLOWER.encode(&self.name));
        match self.kind {
            Kind::Key => write!(f, "{directory}/{name}"),
            Kind::Log | Kind::Pack => write!(f, "{directory}/{}/{name}", &name[..2]),
        }
    }
}

/// The objects of one group. Nothing that it returns is trusted.
///
/// An error concerns the storage and says nothing about any object. Every call may be repeated.
pub trait Storage: Send + Sync {
    /// Returns all objects of a kind with their sizes, in any order.
    ///
    /// # Errors
    /// [`Error::Offline`] rather than an empty list if the storage is absent.
    fn list(&self, kind: Kind) -> Result<Vec<(ObjectId, u64)>, Error>;

    /// Returns a range of an object; `None` if the object is absent, too short, archived, or on an unreadable part of the medium.
    ///
    /// # Errors
    /// [`Error::Offline`], [`Error::Io`] or [`Error::Bucket`], here and below.
    fn get(&self, id: ObjectId, offset: u64, len: usize) -> Result<Option<Vec<u8>>, Error>;

    /// Stores an object. It appears whole or not at all, and is durable when this returns.
    fn put(&self, id: ObjectId, bytes: &[u8]) -> Result<(), Error>;

    /// Removes an object, which may be absent. Returns `false` if the storage forbids that. A pack is durably gone;
    /// a crash may bring other objects back.
    fn delete(&self, id: ObjectId) -> Result<bool, Error>;

    /// Removes what the storage keeps of a deleted object, as a bucket with versioning does. Returns `false` if it forbids that.
    fn erase(&self, _: ObjectId) -> Result<bool, Error> {
        Ok(true)
    }

    /// Returns the objects of the last listings that cannot be read until the provider has restored them from an archive.
    fn archived(&self) -> BTreeSet<ObjectId> {
        BTreeSet::new()
    }

    /// Returns whether an object may still be only in a local cache after [`Self::put`], as on a mounted cloud drive.
    fn uploads_late(&self) -> bool {
        false
    }

    /// Returns whether the storage is present; `None` if finding out would cost a request.
    fn is_present(&self) -> Option<bool> {
        None
    }

    /// Removes what this writer left behind when it was interrupted.
    fn clean(&self) {}
}

/// Returns whether a name can be that of a group's directory.
fn is_group_name(name: &str) -> bool {
    name.len() == 32 && HEXLOWER.decode(name.as_bytes()).is_ok()
}
