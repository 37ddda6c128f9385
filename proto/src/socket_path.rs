//! The rules by which a daemon places its control socket and `syncctl` finds it.
//!
//! A user's daemon creates its socket in the runtime directory, named after the hash of its folder. It also
//! claims `control.sock` if that is free; `syncctl` uses this name outside synced folders. Only [`real_path`]
//! accesses the disk.

use std::io;
use std::path::{Path, PathBuf};

use sha2::{Digest as _, Sha256};

/// Bytes that the path of a Unix socket may have: `sun_path` on Linux has 108, one of them for the NUL.
pub const MAX_LEN: usize = 107;

/// The name of the socket of a user's first daemon, and of the machine's.
pub const COMMON_NAME: &str = "control.sock";

/// The file in a folder that names the socket of its daemon, as `1 PATH`, where 1 is the format's version.
pub const SOCKET_RECORD: &str = ".p2p-sync/socket-path";

/// Environment variables that decide where sockets are.
#[derive(Debug, Clone, Default)]
pub struct RuntimeEnv {
    /// `RUNTIME_DIRECTORY`, which systemd sets for a unit with `RuntimeDirectory=`; the first of several.
    pub runtime_directory: Option<PathBuf>,
    /// `XDG_RUNTIME_DIR`.
    pub xdg_runtime_dir: Option<PathBuf>,
    /// The directory for temporary files, `/tmp` as a rule.
    pub temp_dir: PathBuf,
    /// The caller's user id.
    pub uid: u32,
}

impl RuntimeEnv {
    /// Returns the directory of this user's sockets; to be kept at mode 0700.
    #[must_use]
    pub fn directory(&self) -> PathBuf {
        if let Some(dir) = &self.runtime_directory {
            return dir.clone();
        }
        match &self.xdg_runtime_dir {
            Some(dir) => dir.join("p2p-sync"),
            None => self.temp_dir.join(format!("p2p-sync-{}", self.uid)),
        }
    }
}

/// Returns the first 16 hexadecimal digits of the SHA-256 of a folder's real path: its name among state directories
/// and sockets.
#[must_use]
pub fn folder_hash(real_path: &Path) -> String {
    let digest = Sha256::digest(real_path.as_os_str().as_encoded_bytes());
    data_encoding::HEXLOWER.encode(&digest[..8])
}

/// Returns the name of the socket of the daemon that keeps this folder.
#[must_use]
pub fn folder_socket_name(real_path: &Path) -> String {
    format!("{}.sock", folder_hash(real_path))
}

/// Returns the name of the file, beside the sockets, in which a daemon records why it failed. `None` stands for a daemon that
/// could not read its configuration and so does not know its folder.
#[must_use]
pub fn failure_name(real_path: Option<&Path>) -> String {
    format!(
        "{}.error",
        real_path.map_or_else(|| "config".to_owned(), folder_hash)
    )
}

/// Returns an absolute path without symbolic links and `..`, as far as it exists; the rest stays as it is.
///
/// # Errors
/// A part of the path exists and cannot be followed, or a `..` comes after a part that does not exist.
pub fn real_path(absolute: &Path) -> io::Result<PathBuf> {
    let mut missing = Vec::new();
    let mut existing = absolute;
    loop {
        match existing.canonicalize() {
            Ok(real) => return Ok(missing.iter().rev().fold(real, |path, name| path.join(name))),
            Err(error) if error.kind() == io::ErrorKind::NotFound => {
                let (Some(parent), Some(name)) = (existing.parent(), existing.file_name()) else {
                    return Err(error);
                };
                missing.push(name);
                existing = parent;
            }
            Err(error) => return Err(error),
        }
    }
}

/// Returns whether a path is short enough for a Unix socket.
#[must_use]
pub fn fits(path: &Path) -> bool {
    path.as_os_str().len() <= MAX_LEN
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_runtime_directory_follows_the_environment() {
        let mut env = RuntimeEnv {
            temp_dir: "/tmp".into(),
            uid: 1000,
            ..RuntimeEnv::default()
        };
        assert_eq!(env.directory(), Path::new("/tmp/p2p-sync-1000"));
        env.xdg_runtime_dir = Some("/run/user/1000".into());
        assert_eq!(env.directory(), Path::new("/run/user/1000/p2p-sync"));
        env.runtime_directory = Some("/run/p2p-sync-anna".into());
        assert_eq!(env.directory(), Path::new("/run/p2p-sync-anna"));
    }

    #[test]
    fn a_folder_is_named_by_the_sha_256_of_its_path() {
        // printf /srv/sync | sha256sum | cut -c1-16
        assert_eq!(folder_hash(Path::new("/srv/sync")), "f762e68b8608080f");
        assert_eq!(
            folder_socket_name(Path::new("/srv/sync")),
            "f762e68b8608080f.sock"
        );
    }

    #[test]
    fn a_path_of_108_bytes_is_too_long() {
        assert!(fits(Path::new(&"a".repeat(107))));
        assert!(!fits(Path::new(&"a".repeat(108))));
    }
}
