//! The device's key: 32 secret bytes in `identity.key`, readable by its owner only.
//!
//! Losing the key loses the device's identity in the group. A copy on another machine creates a second device
//! with the same identity, which every peer detects.

use std::io::{self, Read};
use std::path::{Path, PathBuf};

use p2p_sync_folder::vfs::Handle;
use p2p_sync_folder::volume::Volume;
use p2p_sync_folder::word_file;
use p2p_sync_platform::ext::PermissionsExt;

/// Name of the file in the state directory.
pub const FILE: &str = "identity.key";

/// Why there is no key.
#[derive(Debug, thiserror::Error)]
pub enum IdentityError {
    /// The file cannot be read.
    #[error("Cannot read {}", path.display())]
    Read {
        /// The key file.
        path: PathBuf,
        /// The system's error.
        #[source]
        source: io::Error,
    },
    /// The file cannot be written.
    #[error("Cannot write {}", path.display())]
    Write {
        /// The key file.
        path: PathBuf,
        /// The system's error.
        #[source]
        source: io::Error,
    },
    /// The file is not 32 bytes.
    #[error("{} is not a valid key (length {len}, expected 32 bytes); restore it from a backup, or move it \
        away to create a new device identity", path.display())]
    Damaged {
        /// The key file.
        path: PathBuf,
        /// Its length.
        len: usize,
    },
    /// Others may read the file.
    #[error("{} is readable by other users (mode {mode:o}); run: chmod 600 {}", path.display(), path.display())]
    Exposed {
        /// The key file.
        path: PathBuf,
        /// Its permission bits.
        mode: u32,
    },
    /// Whatever mode the file has, others may read it.
    #[error("{} is on a file system without permissions, so other users can read this device's key; use \
        another location: --state-dir DIR", path.display())]
    Open {
        /// The state directory.
        path: PathBuf,
    },
    /// The system gives no random bytes.
    #[error("Cannot get random bytes from the operating system")]
    Random,
}

/// Returns 32 random bytes of the system's.
///
/// # Errors
/// [`IdentityError::Random`].
pub fn random32() -> Result<[u8; 32], IdentityError> {
    let mut bytes = [0; 32];
    getrandom::fill(&mut bytes).map_err(|_| IdentityError::Random)?;
    Ok(bytes)
}

/// Reads the key in a state directory, or makes one; the second value is whether it is new.
///
/// # Errors
/// One of [`IdentityError`].
pub fn load_or_create(state_dir: &Path) -> Result<([u8; 32], bool), IdentityError> {
    if let Some(key) = load(state_dir)? {
        return Ok((key, false));
    }
    let key = random32()?;
    store(state_dir, key).map(|()| (key, true))
}

/// Reads the key in a state directory, if there is one.
pub fn load(state_dir: &Path) -> Result<Option<[u8; 32]>, IdentityError> {
    let path = state_dir.join(FILE);
    match std::fs::File::open(&path) {
        Ok(file) => read(path, file).map(Some),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        Err(source) => Err(IdentityError::Read { path, source }),
    }
}

fn read(path: PathBuf, mut file: std::fs::File) -> Result<[u8; 32], IdentityError> {
    let failed = |source| IdentityError::Read {
        path: path.clone(),
        source,
    };
    let mode = file.metadata().map_err(failed)?.permissions().mode() & 0o777;
    if mode & 0o077 != 0 {
        check_place(path.parent().unwrap_or(&path))?;
        return Err(IdentityError::Exposed { path, mode });
    }
    let mut bytes = Vec::new();
    Read::by_ref(&mut file)
        .take(64)
        .read_to_end(&mut bytes)
        .map_err(failed)?;
    bytes.try_into().map_err(|bytes: Vec<u8>| IdentityError::Damaged {
        path,
        len: bytes.len(),
    })
}

/// Fails where files have no permissions. What keeps that from being seen keeps the key from being written, too.
fn check_place(state_dir: &Path) -> Result<(), IdentityError> {
    let volume = std::fs::File::open(state_dir).and_then(|dir| {
        let dir = Handle::from(dir);
        Volume::probe(&dir, &dir)
    });
    if volume.is_ok_and(|volume| !volume.keeps_modes) {
        let path = state_dir.to_owned();
        return Err(IdentityError::Open { path });
    }
    Ok(())
}

pub fn store(state_dir: &Path, key: [u8; 32]) -> Result<(), IdentityError> {
    check_place(state_dir)?;
    let path = state_dir.join(FILE);
    word_file::write(&path, key).map_err(|source| IdentityError::Write { path, source })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_key_is_made_once_and_kept() {
        let dir = tempfile::tempdir().unwrap();
        let (first, new) = load_or_create(dir.path()).unwrap();
        let (second, again) = load_or_create(dir.path()).unwrap();
        assert!(new && !again);
        assert_eq!(first, second);
        let mode = std::fs::metadata(dir.path().join(FILE))
            .unwrap()
            .permissions()
            .mode();
        assert_eq!(mode & 0o777, 0o600);
    }

    #[test]
    fn an_exposed_or_damaged_key_is_refused() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join(FILE);
        std::fs::write(&path, b"short").unwrap();
        std::fs::set_permissions(&path, std::fs::Permissions::from_mode(0o600)).unwrap();
        assert!(matches!(
            load_or_create(dir.path()),
            Err(IdentityError::Damaged { len: 5, .. })
        ));
        std::fs::set_permissions(&path, std::fs::Permissions::from_mode(0o644)).unwrap();
        assert!(matches!(
            load_or_create(dir.path()),
            Err(IdentityError::Exposed { .. })
        ));
    }
}
