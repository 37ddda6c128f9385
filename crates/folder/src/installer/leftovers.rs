//! Junk files that programs leave in directories. They are removed when another device deletes the directory.
//!
//! These files are ignored, so no other device knows of them, and they would otherwise block the deletion forever.

use std::collections::BTreeSet;

use p2p_sync_core::rel_path::RelPath;
use p2p_sync_platform::fs::FileType;

use super::Installer;
use super::change::Spot;
use super::session::writable;
use super::versions::Keep;
use crate::journal::Tx;
use crate::vfs::{Handle, lstat_at};

/// The directories in which a NAS keeps thumbnails.
const THUMBNAIL_DIRS: [&str; 2] = ["@eaDir", ".@__thumb"];

/// Returns whether a name is that of a lock, a swap file or a half save of an editor, or of what a desktop notes of a directory.
fn is_leftover(name: &str) -> bool {
    let between = |start: &str, end: &str| {
        name.len() > start.len() + end.len() && name.starts_with(start) && name.ends_with(end)
    };
    let swap = [".swp", ".swo", ".swx", ".kate-swp"];
    matches!(name, ".DS_Store" | "Thumbs.db")
        || swap.iter().any(|end| between(".", end))
        || between(".~lock.", "#")
        || between("~$", "")
        || between("~WR", ".tmp")
        || between(".#", "")
        || between("#", "#")
        || between(".goutputstream-", "")
}

impl Installer {
    /// Has what programs leave behind go with a directory that is deleted elsewhere. Not to be called if such files are synced.
    #[must_use]
    pub fn with_leftovers(self, go: bool) -> Self {
        Self {
            leftovers_go: go,
            ..self
        }
    }

    /// Moves leftovers out of a directory, to the old versions, if there is nothing else in it. Returns whether it may be empty now.
    pub(super) fn clear_leftovers(&self, spot: &Spot<'_>, tx: Tx) -> bool {
        if !self.leftovers_go {
            return false;
        }
        let Ok(dir) = spot.dir.open_dir(spot.name()) else {
            return false;
        };
        let is_junk = |name: &Vec<u8>| {
            let kind = lstat_at(&dir, name).ok().flatten().map(|stat| stat.file_type());
            match (kind, std::str::from_utf8(name)) {
                (Some(FileType::RegularFile), Ok(name)) => is_leftover(name),
                (Some(FileType::Directory), Ok(name)) => THUMBNAIL_DIRS.contains(&name),
                _ => false,
            }
        };
        let names = dir.names().unwrap_or_default();
        let mut taken = BTreeSet::new();
        let clear = |name: &Vec<u8>| self.clear(&dir, spot.path, name, tx, &mut taken).is_some();
        !names.is_empty() && names.iter().all(is_junk) && names.iter().all(clear)
    }

    /// Moves a file, or the files of a tree, to the old versions. Those of one transaction need distinct names.
    fn clear(
        &self,
        dir: &Handle,
        parent: &RelPath,
        name: &[u8],
        tx: Tx,
        taken: &mut BTreeSet<Vec<u8>>,
    ) -> Option<()> {
        let (stat, mut path) = (lstat_at(dir, name).ok()??, parent.join(name).ok()?);
        if stat.is_dir() {
            let inner = dir.open_dir(name).ok()?;
            for name in inner.names().ok()? {
                self.clear(&inner, &path, &name, tx, taken)?;
            }
            return writable(dir, || dir.remove_dir(name)).ok();
        }
        while !taken.insert(path.file_name().to_vec()) {
            path = parent
                .join(&[format!("{}-", taken.len()).as_bytes(), path.file_name()].concat())
                .ok()?;
        }
        let item = Keep {
            slot: std::str::from_utf8(name)
                .ok()
                .filter(|_| stat.file_type() == FileType::RegularFile)?,
            tx,
            path: Some(&path),
            fingerprint: stat.fingerprint(),
            content: None,
            noted_on: None,
        };
        self.own.kept.keep(dir, &[item]).ok().map(drop)
    }
}

#[cfg(test)]
mod tests {
    use super::is_leftover;

    #[test]
    fn only_what_no_user_names_so_is_left_over() {
        for name in [
            ".DS_Store",
            ".plan.txt.swp",
            ".~lock.a.odt#",
            "~$plan.docx",
            ".#plan",
            "#plan#",
        ] {
            assert!(is_leftover(name), "{name}");
        }
        for name in [
            "plan.txt",
            ".swp",
            "~$",
            "#",
            "##",
            ".gitignore",
            "a.swp",
            "notes~",
        ] {
            assert!(!is_leftover(name), "{name}");
        }
    }
}
