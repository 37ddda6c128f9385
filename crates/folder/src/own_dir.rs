//! Locates `.p2p-sync`, which is inside its folder unless the folder is read-only. Internal.
//!
//! The redirects are process-wide, like mounts: the released API identifies a folder by its path alone, and all components
//! must agree on the place.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::path::{Path, PathBuf};
use std::sync::{Mutex, MutexGuard, PoisonError};

fn redirects() -> MutexGuard<'static, BTreeMap<PathBuf, PathBuf>> {
    static REDIRECTS: Mutex<BTreeMap<PathBuf, PathBuf>> = Mutex::new(BTreeMap::new());
    REDIRECTS.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Keeps a folder's `.p2p-sync` in another directory until it is dropped.
#[derive(Debug)]
pub struct Redirect(PathBuf);

impl Redirect {
    /// Returns `None` if the folder is redirected already.
    #[must_use]
    pub fn new(folder: &Path, parent: PathBuf) -> Option<Self> {
        match redirects().entry(folder.to_owned()) {
            Entry::Vacant(entry) => entry.insert(parent),
            Entry::Occupied(_) => return None,
        };
        Some(Self(folder.to_owned()))
    }
}

impl Drop for Redirect {
    fn drop(&mut self) {
        redirects().remove(&self.0);
    }
}

/// Returns the directory that contains the `.p2p-sync` of a read-only folder.
#[must_use]
pub fn redirected(folder: &Path) -> Option<PathBuf> {
    redirects().get(folder).cloned()
}

/// Joins a folder and a path in it, which may be below `.p2p-sync`.
#[must_use]
pub fn resolve(folder: &Path, path: impl AsRef<Path>) -> PathBuf {
    let parent = path
        .as_ref()
        .starts_with(".p2p-sync")
        .then(|| redirected(folder))
        .flatten();
    parent.as_deref().unwrap_or(folder).join(path)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_own_files_are_redirected_and_only_once() {
        let folder = Path::new("/read-only");
        let redirect = Redirect::new(folder, "/state".into());
        assert!(Redirect::new(folder, "/other".into()).is_none());
        assert_eq!(
            resolve(folder, ".p2p-sync/tmp"),
            Path::new("/state/.p2p-sync/tmp")
        );
        assert_eq!(resolve(folder, ".p2p-sync2"), folder.join(".p2p-sync2"));
        drop(redirect);
        assert_eq!(resolve(folder, ".p2p-sync"), folder.join(".p2p-sync"));
    }
}
