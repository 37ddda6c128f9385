//! Storage for an export or a recovery, which waits for an outage to end, and skips the objects that cannot be read.

use std::collections::BTreeSet;
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use super::{Kind, ObjectId, PATIENCE, Storage};
use crate::{Error, lock};

/// The time between two attempts at a directory that is offline.
const PAUSE: Duration = Duration::from_secs(1);

pub(super) struct Patient {
    pub(super) storage: Arc<dyn Storage>,
    /// Gets the cause of each outage, and of each skipped object.
    pub(super) notify: fn(&str),
    pub(super) skipped: Mutex<BTreeSet<ObjectId>>,
}

impl Patient {
    /// A bucket has waited already when it reports an outage.
    fn persist<T>(&self, call: impl Fn() -> Result<T, Error>) -> Result<T, Error> {
        let mut since = None;
        loop {
            match call() {
                Err(Error::Offline)
                    if self.storage.is_present().is_some()
                        && since.is_none_or(|it: Instant| it.elapsed() < PATIENCE) =>
                {
                    since.get_or_insert_with(|| {
                        (self.notify)(&format!(
                            "The vault is offline; trying for up to {} minutes",
                            PATIENCE.as_secs() / 60
                        ));
                        Instant::now()
                    });
                    std::thread::sleep(PAUSE);
                }
                result => return result,
            }
        }
    }

    /// Tells an error of one object from one of the whole storage, such as a cap on downloads.
    fn can_read_other_than(&self, id: ObjectId) -> bool {
        let keys = self.storage.list(Kind::Key).unwrap_or_default();
        keys.iter()
            .any(|(key, _)| *key != id && matches!(self.storage.get(*key, 0, 1), Ok(Some(_))))
    }
}

impl Storage for Patient {
    fn list(&self, kind: Kind) -> Result<Vec<(ObjectId, u64)>, Error> {
        self.persist(|| self.storage.list(kind))
    }

    fn get(&self, id: ObjectId, offset: u64, len: usize) -> Result<Option<Vec<u8>>, Error> {
        if lock(&self.skipped).contains(&id) {
            return Ok(None);
        }
        match self.persist(|| self.storage.get(id, offset, len)) {
            Err(error @ (Error::Io { .. } | Error::Bucket(_))) if self.can_read_other_than(id) => {
                if lock(&self.skipped).insert(id) {
                    let cause = std::error::Error::source(&error).unwrap_or(&error);
                    (self.notify)(&format!("Cannot read {id}: {cause}"));
                }
                Ok(None)
            }
            result => result,
        }
    }

    fn put(&self, id: ObjectId, bytes: &[u8]) -> Result<(), Error> {
        self.storage.put(id, bytes)
    }

    fn delete(&self, id: ObjectId) -> Result<bool, Error> {
        self.storage.delete(id)
    }

    fn archived(&self) -> BTreeSet<ObjectId> {
        self.storage.archived()
    }
}
