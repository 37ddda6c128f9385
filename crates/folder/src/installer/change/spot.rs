//! Inspects the path that an install is about to change.

use std::io;
use std::rc::Rc;

use p2p_sync_core::rel_path::RelPath;
use p2p_sync_core::tree::Fingerprint;

use super::Stop;
use crate::installer::session::Session;
use crate::vfs::{Handle, Root, lstat_at};

/// A path as an open directory and a name in it.
pub(in crate::installer) struct Spot<'p> {
    pub(in crate::installer) dir: Rc<Handle>,
    pub(in crate::installer) path: &'p RelPath,
}

impl Spot<'_> {
    pub(in crate::installer) fn name(&self) -> &[u8] {
        self.path.file_name()
    }

    pub(in crate::installer) fn fingerprint(&self, root: &Root) -> io::Result<Option<Fingerprint>> {
        Ok(root
            .look_to_change(&self.dir, self.path)?
            .map(|s| s.fingerprint()))
    }

    /// Like `fingerprint`, for a path at which an entry is about to be created.
    pub(super) fn room(&self, root: &Root, session: &Session<'_>) -> Result<Option<Fingerprint>, Stop> {
        let found = root
            .look_to_change(&self.dir, self.path)
            .and_then(|found| root.refuse_alias(&self.dir, self.name(), found))
            .map_err(Stop::io("inspect the path"))?;
        if found.is_none() {
            session.check_name(self.path).map_err(Stop::io("use the name"))?;
        }
        Ok(found.map(|s| s.fingerprint()))
    }

    /// Like `fingerprint`, for an entry that was just put at this path, so that its spelling is known.
    pub(super) fn placed(&self, root: &Root) -> io::Result<Option<Fingerprint>> {
        if root.volume().ignores_case {
            return Ok(lstat_at(&self.dir, self.name())?.map(|s| s.fingerprint()));
        }
        self.fingerprint(root)
    }

    /// Returns whether both paths name the same entry in different spellings.
    pub(super) fn is_respelled(&self, to: &Self, root: &Root) -> bool {
        let ino = |spot: &Self| Some(lstat_at(&spot.dir, spot.name()).ok()??.ino);
        root.volume().ignores_case && self.path != to.path && ino(self).is_some_and(|it| Some(it) == ino(to))
    }
}
