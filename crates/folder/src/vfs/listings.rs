//! Recent directory listings, for file systems on which several spellings name one entry.
//!
//! Only a listing shows how such an entry is spelled, and one listing per lookup would be quadratic. Directory times cannot
//! validate a cached listing: they are coarse on FAT, absent for its root, and can be set. Instead:
//!
//! * A listing is used for at most [`LIFETIME`] times as long as it took to read. That bounds both its age and the share of time
//!   spent on listing.
//! * The installer [forgets](Listings::forget) each name that it changes.
//! * Before it changes an entry, the installer accepts a listing only if the entry's change time is older ([`Need`]).
//! * Before it reports changes, the scanner [clears](Listings::clear) all listings and checks each path again.

use std::collections::HashMap;
use std::io;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::{Instant, SystemTime};

use p2p_sync_core::rel_path::RelPath;

use super::Handle;

/// How long a listing is used, as a multiple of the time that it took to read.
const LIFETIME: u32 = 16;
/// The number of listings from which on expired ones are dropped, and then the smaller half if none has expired.
const LISTINGS_MAX: usize = 64;

/// How recent a listing must be.
#[derive(Debug, Clone, Copy)]
pub(super) enum Need {
    /// Any that has not expired.
    Recent,
    /// One that was started after this time.
    After(SystemTime),
    /// A new one.
    Fresh,
}

/// Listings by directory; `None` is the folder itself.
#[derive(Debug, Default)]
pub(super) struct Listings(Mutex<HashMap<Option<RelPath>, Listing>>);

#[derive(Debug)]
struct Listing {
    /// The exact names by their [`key`].
    names: HashMap<String, Vec<Vec<u8>>>,
    started: SystemTime,
    expires: Instant,
}

impl Listings {
    /// Returns whether `dir`, the open parent of `path`, lists its name in exactly this spelling.
    pub(super) fn is_listed(&self, dir: &Handle, path: &RelPath, need: Need) -> io::Result<bool> {
        let (parent, name) = (path.parent(), path.file_name());
        // The lock is held while listing, so that threads share the result and no `forget` is lost.
        let mut listings = self.lock();
        let now = dir.instant();
        let usable = listings.get(&parent).filter(|listing| {
            now <= listing.expires
                && match need {
                    Need::Recent => true,
                    Need::After(time) => listing.started > time,
                    Need::Fresh => false,
                }
        });
        if let Some(answer) = usable.and_then(|listing| listing.answer(name)) {
            return Ok(answer);
        }
        listings.remove(&parent);
        let listing = Listing::read(dir)?;
        let answer = listing.answer(name).unwrap_or(false);
        if listings.len() >= LISTINGS_MAX {
            listings.retain(|_, listing| now <= listing.expires);
        }
        if listings.len() >= LISTINGS_MAX {
            let mut sizes: Vec<usize> = listings.values().map(|listing| listing.names.len()).collect();
            let median = *sizes.select_nth_unstable(LISTINGS_MAX / 2).1;
            listings.retain(|_, listing| listing.names.len() > median);
        }
        listings.insert(parent, listing);
        Ok(answer)
    }

    /// Forgets the spelling of an entry, and the listings of it and below it.
    pub(super) fn forget(&self, path: &RelPath) {
        let mut listings = self.lock();
        if let Some(listing) = listings.get_mut(&path.parent()) {
            listing.names.remove(&key(path.file_name()));
        }
        listings.retain(|dir, _| !dir.as_ref().is_some_and(|dir| dir == path || dir.is_below(path)));
    }

    pub(super) fn clear(&self) {
        self.lock().clear();
    }

    fn lock(&self) -> MutexGuard<'_, HashMap<Option<RelPath>, Listing>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Listing {
    fn read(dir: &Handle) -> io::Result<Self> {
        let (started, start) = (dir.wall(), dir.instant());
        let mut names: HashMap<_, Vec<_>> = HashMap::new();
        for name in dir.names()? {
            names.entry(key(&name)).or_default().push(name);
        }
        Ok(Self {
            names,
            started,
            expires: start + (dir.instant() - start) * LIFETIME,
        })
    }

    /// Returns `None` if no such name is listed in any case; the entry may be newer than the listing.
    fn answer(&self, name: &[u8]) -> Option<bool> {
        Some(self.names.get(&key(name))?.iter().any(|listed| listed == name))
    }
}

/// Groups names that differ only in case. It need not match the file system's rules: a miss costs a new listing.
fn key(name: &[u8]) -> String {
    String::from_utf8_lossy(name).to_lowercase()
}
