//! The web UI's password.
//!
//! The file `password` has two lines: `p2p-sync web password 1`, and the Argon2id hash as a PHC string. It is replaced atomically,
//! and only its owner can read it.

use std::fs::{self, DirBuilder};
use std::path::Path;
use std::{fmt, io};

use argon2::Argon2;
use argon2::password_hash::phc::PasswordHash;
use argon2::password_hash::{PasswordHasher as _, PasswordVerifier as _};
use p2p_sync_folder::word_file;
use p2p_sync_platform::ext::DirBuilderExt as _;

const FILE: &str = "password";
const HEADER: &str = "p2p-sync web password 1";
/// Characters of the shortest password. Online guessing is throttled, so this only rules out the trivial ones.
const MIN_CHARS: usize = 8;
/// Bytes of the longest password, which fits a form even if every byte is escaped.
const MAX_BYTES: usize = 1024;

/// A salted hash.
#[derive(Clone)]
pub(crate) struct Password(String);

impl fmt::Debug for Password {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Password").finish_non_exhaustive()
    }
}

/// Returns why a text cannot be the password.
pub(crate) fn check(text: &str) -> Result<(), String> {
    if text.chars().count() < MIN_CHARS {
        Err(format!("The password must have at least {MIN_CHARS} characters"))
    } else if text.len() > MAX_BYTES {
        Err(format!("The password must have at most {MAX_BYTES} bytes"))
    } else if text.chars().any(char::is_control) {
        Err("The password must be one line without control characters".to_owned())
    } else {
        Ok(())
    }
}

/// Writes a file that only the daemon's user can read, and creates its directory.
pub(super) fn write_private(dir: &Path, name: &str, text: &str) -> io::Result<()> {
    DirBuilder::new().recursive(true).mode(0o700).create(dir)?;
    word_file::write(&dir.join(name), text)
}

impl Password {
    /// Reads the stored password. The error is a message for the user.
    pub(crate) fn load(dir: &Path) -> Result<Option<Self>, String> {
        let path = dir.join(FILE);
        let unusable = |why: &dyn fmt::Display| {
            let path = path.display();
            format!("cannot read {path} ({why}). Set the password again: syncctl web password")
        };
        let Some(text) = word_file::read(&path).map_err(|error| unusable(&error))? else {
            return Ok(None);
        };
        match text.trim_end().split_once('\n') {
            Some((HEADER, hash)) if PasswordHash::new(hash).is_ok_and(|hash| hash.hash.is_some()) => {
                Ok(Some(Self(hash.to_owned())))
            }
            _ => Err(unusable(&"damaged, or written by a newer release")),
        }
    }

    /// Hashes and stores a password. Blocks.
    pub(crate) fn store(dir: &Path, text: &str) -> io::Result<()> {
        let hash = Argon2::default().hash_password(text.as_bytes());
        let hash = hash.map_err(|error| io::Error::other(error.to_string()))?;
        write_private(dir, FILE, &format!("{HEADER}\n{hash}\n"))
    }

    /// Removes the stored password durably, if there is one.
    pub(crate) fn remove(dir: &Path) -> io::Result<()> {
        match fs::remove_file(dir.join(FILE)) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
            removed => removed.and_then(|()| fs::File::open(dir)?.sync_all()),
        }
    }

    /// Returns a text that changes whenever the password is set.
    pub(crate) fn salted_hash(&self) -> &str {
        &self.0
    }

    /// Blocks for tens of milliseconds, and needs 19 MiB meanwhile.
    pub(crate) fn matches(&self, attempt: &[u8]) -> bool {
        let verify = |hash: PasswordHash| Argon2::default().verify_password(attempt, &hash).is_ok();
        PasswordHash::new(&self.0).is_ok_and(verify)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_password_is_stored_as_a_hash_and_a_damaged_file_admits_nobody() {
        let home = tempfile::tempdir().unwrap();
        let dir = home.path().join("web");
        assert!(Password::load(&dir).unwrap().is_none());
        Password::store(&dir, "correct horse").unwrap();
        let password = Password::load(&dir).unwrap().unwrap();
        assert!(password.matches(b"correct horse") && !password.matches(b"correct horse "));
        let text = fs::read_to_string(dir.join(FILE)).unwrap();
        assert!(text.starts_with("p2p-sync web password 1\n$argon2id$v=19$m=19456,t=2,p=1$"));
        let without_hash = text.rsplit_once('$').unwrap().0;
        for damaged in [
            "",
            HEADER,
            without_hash,
            &text.replace("password 1", "password 2"),
        ] {
            fs::write(dir.join(FILE), damaged).unwrap();
            assert!(Password::load(&dir).is_err(), "{damaged}");
        }
        Password::remove(&dir).unwrap();
        Password::remove(&dir).unwrap();
        assert!(Password::load(&dir).unwrap().is_none());
    }

    #[test]
    fn a_password_must_be_long_enough_and_possible_to_type() {
        assert_eq!(check(" gr\u{fc}n &="), Ok(()));
        for bad in [
            "",
            &"\u{fc}".repeat(7),
            "two\nlines long",
            &"x".repeat(MAX_BYTES + 1),
        ] {
            assert!(check(bad).is_err(), "{bad}");
        }
    }
}
