//! Junk files that programs leave in directories. They are removed when another device deletes the directory.
//!
//! These files are ignored, so no other device knows of them, and they would otherwise block the deletion forever.

use p2p_sync_core::rel_path::RelPath;
use p2p_sync_platform::fs::FileType;

use super::Installer;
use super::change::Spot;
use super::versions::Keep;
use crate::journal::Tx;
use crate::vfs::lstat_at;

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
        let mut files = Vec::new();
        for name in dir.names().unwrap_or_default() {
            let stat = lstat_at(&dir, &name).ok().flatten();
            let path = spot.path.join(&name).ok();
            let (Some(stat), Some(path), Ok(name)) = (stat, path, String::from_utf8(name)) else {
                return false;
            };
            if !is_leftover(&name) || stat.file_type() != FileType::RegularFile {
                return false;
            }
            files.push((name, path, stat.fingerprint()));
        }
        let keep = |(slot, path, fingerprint): &(String, RelPath, _)| {
            let item = Keep {
                slot,
                tx,
                path: Some(path),
                fingerprint: *fingerprint,
                content: None,
                noted_on: None,
            };
            self.own.kept.keep(&dir, &[item])
        };
        !files.is_empty() && files.iter().all(|file| keep(file).is_ok())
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
