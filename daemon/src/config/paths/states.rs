//! Finds the state directory of a folder, also after the folder was moved.
//!
//! A state directory is named after the path that its folder had at first. It records the folder's id, its last path, and the
//! inode and birth time of its directory. A copy of a folder has the same id, and must not take over the original's state.

use std::path::{Path, PathBuf};

use p2p_sync_folder::vfs::{ROOT_ID, Root};
use p2p_sync_folder::word_file;
use p2p_sync_platform::ext::OsStrExt as _;
use p2p_sync_proto::socket_path::folder_hash;

/// The file that identifies the folder's directory.
const DIRECTORY: &str = "folder-directory";
/// The file that identifies the state directory itself.
const OWN_DIRECTORY: &str = "state-directory";
/// The empty file that exists from the time a folder is taken out of the daemon until it runs again.
const UNSYNCED: &str = "unsynced";
/// The file with the time at which the running folder was last found deleted, in milliseconds since 1970.
const LOST: &str = "folder-lost";
/// The file with the folder's last path.
const LAST_PATH: &str = "folder-path";

/// The directory with the `.p2p-sync` of a read-only folder.
pub(crate) const READ_ONLY: &str = "read-only";

/// Returns whether a state's folder is read-only, and so has no id in it.
pub(crate) fn is_read_only(state_dir: &Path) -> bool {
    state_dir.join(READ_ONLY).join(".p2p-sync").is_dir()
}

/// Returns whether a directory is the one that a state was last used with; `None` if inodes and birth times cannot tell.
pub(crate) fn recognises(state_dir: &Path, folder: &Path) -> Option<bool> {
    let known = word_file::read(&state_dir.join(DIRECTORY)).ok().flatten();
    let found = directory_of(folder);
    // The top directory of a FAT disk has the birth time 0.
    let birth = |directory: &Option<String>| {
        let (_, birth) = directory.as_ref()?.split_once(' ')?;
        (birth != "0.0").then(|| birth.to_owned())
    };
    if !folder.is_dir() || birth(&known) != birth(&found) {
        return Some(false);
    }
    (birth(&known).is_some() && known == found).then_some(true)
}

/// Returns whether a state belongs to the folder at this path, or to its original. For a read-only folder that is only
/// recognised by its path, the start also compares the files.
pub(crate) fn belongs_to(state_dir: &Path, folder: &Path) -> bool {
    if is_read_only(state_dir) {
        return recognises(state_dir, folder)
            .unwrap_or_else(|| last_path(state_dir).as_deref() == Some(folder));
    }
    id_of_state(state_dir).is_some_and(|id| id_of_folder(folder) == Some(id))
}

/// Returns the id in a folder's `.p2p-sync`.
pub(crate) fn id_of_folder(folder: &Path) -> Option<String> {
    Root::open(folder).and_then(|root| root.read_root_id()).ok()
}

/// Returns the id of the folder that a state belongs to.
pub(crate) fn id_of_state(state_dir: &Path) -> Option<String> {
    word_file::read(&state_dir.join(ROOT_ID)).ok().flatten()
}

/// Identifies a directory by its inode and birth time; `None` where the file system has no birth times.
fn directory_of(folder: &Path) -> Option<String> {
    let birth = p2p_sync_platform::fs::birth(folder)?;
    Some(format!("{} {}.{}", birth.ino, birth.secs, birth.nanos))
}

/// Returns whether the folder is the very directory that the state was last used with.
pub(crate) fn is_same_directory(state_dir: &Path, folder: &Path) -> bool {
    let known = word_file::read(&state_dir.join(DIRECTORY)).ok().flatten();
    known.is_some() && known == directory_of(folder)
}

/// Returns whether the folder or the state is a copy of the directory that was last used. Only birth times are compared,
/// because some file systems renumber their inodes at each mount.
pub(crate) fn was_copied(state_dir: &Path, folder: &Path) -> bool {
    let birth = |directory: String| Some(directory.split_once(' ')?.1.to_owned());
    let differs = |(file, dir): (&str, &Path)| {
        let known = word_file::read(&state_dir.join(file)).ok().flatten();
        let births = known.and_then(birth).zip(directory_of(dir).and_then(birth));
        births.is_some_and(|(known, found)| known != found)
    };
    differs((DIRECTORY, folder)) || differs((OWN_DIRECTORY, state_dir))
}

/// Records that the folder of a state, if that exists, is not being synced.
pub(crate) fn mark_unsynced(state_dir: &Path) -> std::io::Result<()> {
    match id_of_state(state_dir) {
        Some(_) => word_file::write(&state_dir.join(UNSYNCED), ""),
        None => Ok(()),
    }
}

pub(crate) fn is_unsynced(state_dir: &Path) -> bool {
    state_dir.join(UNSYNCED).exists()
}

pub(crate) fn mark_lost(state_dir: &Path, wall_ms: u64) -> std::io::Result<()> {
    word_file::write(&state_dir.join(LOST), wall_ms.to_string())
}

pub(crate) fn lost_at_ms(state_dir: &Path) -> Option<u64> {
    word_file::read(&state_dir.join(LOST)).ok()??.parse().ok()
}

pub(crate) fn last_path(state_dir: &Path) -> Option<PathBuf> {
    let bytes = std::fs::read(state_dir.join(LAST_PATH)).ok()?;
    Some(std::ffi::OsStr::from_bytes(&bytes).into())
}

/// Records where the folder is now, and that it is being synced.
pub(crate) fn record(state_dir: &Path, folder: &Path) -> std::io::Result<()> {
    for (file, dir) in [(DIRECTORY, folder), (OWN_DIRECTORY, state_dir)] {
        let path = state_dir.join(file);
        if let Some(directory) = directory_of(dir)
            && word_file::read(&path).ok().flatten().as_ref() != Some(&directory)
        {
            word_file::write(&path, directory)?;
        }
    }
    if is_read_only(state_dir) && recognises(state_dir, folder) == Some(false) {
        // The folder has moved to a file system without birth times.
        std::fs::remove_file(state_dir.join(DIRECTORY))?;
    }
    if is_unsynced(state_dir) {
        std::fs::remove_file(state_dir.join(UNSYNCED))?;
    }
    if last_path(state_dir).as_deref() != Some(folder) {
        word_file::write(&state_dir.join(LAST_PATH), folder.as_os_str().as_bytes())?;
    }
    Ok(())
}

/// Returns the states below `base` that pass a test: the one named after the folder first, then the most recently used.
fn search(base: &Path, folder: &Path, test: impl Fn(&Path) -> bool) -> Option<PathBuf> {
    let named = base.join(folder_hash(folder));
    if test(&named) {
        return Some(named);
    }
    let states = base.read_dir().ok()?.flatten().map(|entry| entry.path());
    let used = |state: &PathBuf| state.metadata().and_then(|meta| meta.modified()).ok();
    states.filter(|state| test(state)).max_by_key(used)
}

/// Returns the state of the folder that is at this path now.
pub(crate) fn by_id(base: &Path, folder: &Path) -> Option<PathBuf> {
    let id = id_of_folder(folder);
    search(base, folder, |state| {
        if is_read_only(state) {
            // A snapshot has the inode and the birth time of its original.
            let has_left = |last: PathBuf| last == folder || !belongs_to(state, &last);
            return belongs_to(state, folder) && last_path(state).is_none_or(has_left);
        }
        // The former path may have become a link to the new one.
        let has_left = |last: PathBuf| {
            id_of_folder(&last) != id || last == folder || last.canonicalize().is_ok_and(|it| it == folder)
        };
        let is_original = || match last_path(state) {
            Some(last) => has_left(last),
            None => state.ends_with(folder_hash(folder)) || is_same_directory(state, folder),
        };
        id.is_some() && id_of_state(state) == id && is_original()
    })
}

/// Returns a directory that no state uses.
pub(crate) fn unused(base: &Path, folder: &Path) -> PathBuf {
    let hash = folder_hash(folder);
    let mut state = base.join(&hash);
    for number in 2_u32.. {
        if id_of_state(&state).is_none() {
            break;
        }
        state = base.join(format!("{hash}-{number}"));
    }
    state
}

/// Returns the state for a configured path. If the folder is missing, that is the state last used there, which then refuses
/// to start: an unmounted disk must not become a new, empty folder.
pub(crate) fn locate(base: &Path, folder: &Path) -> PathBuf {
    let was_here = |state: &Path| match last_path(state) {
        Some(last) => last == folder,
        None => state.ends_with(folder_hash(folder)) && state.exists(),
    };
    by_id(base, folder)
        .or_else(|| search(base, folder, was_here))
        .unwrap_or_else(|| unused(base, folder))
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    const ID: &str = "0123456789abcdef0123456789abcdef0123456789abcdef0123456789abcdef";

    fn make_folder(path: &Path) {
        fs::create_dir_all(path.join(".p2p-sync")).unwrap();
        fs::write(path.join(".p2p-sync").join(ROOT_ID), ID).unwrap();
        assert_eq!(id_of_folder(path).as_deref(), Some(ID));
    }

    #[test]
    fn a_moved_folder_finds_its_state_and_a_copy_does_not() {
        let dir = tempfile::tempdir().unwrap();
        let [base, first, second, copy] =
            ["states", "first", "second", "copy"].map(|name| dir.path().join(name));
        let state = locate(&base, &first);
        make_folder(&first);
        fs::create_dir_all(&state).unwrap();
        fs::write(state.join(ROOT_ID), ID).unwrap();
        record(&state, &first).unwrap();

        make_folder(&copy);
        assert_ne!(locate(&base, &copy), state);
        fs::rename(&first, &second).unwrap();
        assert_eq!(locate(&base, &second), state);
        record(&state, &second).unwrap();
        assert_ne!(locate(&base, &first), state, "a new folder at the old path");
        fs::remove_dir_all(&second).unwrap();
        assert_eq!(locate(&base, &second), state, "an unmounted disk");
    }
}
