//! A source of a content's bytes on this device: a file, or an old version that is stored as chunks.

use std::fs::File;
use std::{fmt, io};

use p2p_sync_core::rel_path::RelPath;
use p2p_sync_platform::ext::FileExt;

use super::ContentIndex;
use super::disk::Folder;

pub(super) enum LocalCopy {
    File(File),
    Packed(Box<dyn FileExt + Send + Sync>),
}

impl LocalCopy {
    /// Wraps an opened file and passes on its length.
    pub(super) fn of((file, size): (File, u64)) -> (Self, u64) {
        (Self::File(file), size)
    }

    /// Opens one of the places that [`ContentIndex::kept`] returned.
    pub(super) fn kept(
        folder: &Folder,
        index: &dyn ContentIndex,
        place: &RelPath,
    ) -> io::Result<(Self, u64)> {
        folder.open_user(place).map(Self::of).or_else(|_| {
            let (packed, size) = index.open_packed(place)?;
            Ok((Self::Packed(packed), size))
        })
    }

    pub(super) fn reader(&self) -> &dyn FileExt {
        match self {
            Self::File(file) => file,
            Self::Packed(packed) => &**packed,
        }
    }

    /// Makes `target` share this copy's blocks; returns whether that was possible.
    pub(super) fn reflink_to(&self, target: &File) -> bool {
        matches!(self, Self::File(file) if p2p_sync_platform::fs::clone_file(target, file).is_ok())
    }
}

impl fmt::Debug for LocalCopy {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("LocalCopy").finish_non_exhaustive()
    }
}
