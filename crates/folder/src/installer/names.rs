//! Checks that the file system can store a name unchanged.
//!
//! Some accept a name but list it differently: decomposed, without trailing dots, or as a short alias. The scanner would publish
//! that as a rename. Their rules vary with driver, server and mount options, so a doubtful name is first tried in
//! `.p2p-sync/names`, where a crash leaves nothing for the scanner to find.

use std::io;
use std::sync::{Mutex, PoisonError};

use p2p_sync_core::rel_path::OWN_DIR;
use p2p_sync_platform::Errno;
use p2p_sync_platform::fs::OFlags;

use crate::vfs::Root;
use crate::work_dir::make_dir;

/// The reason for a name that the file system refuses.
pub(super) const INVALID: &str = "the name is not valid on this file system";
/// The reason for a name that exceeds its limit.
pub(super) const TOO_LONG: &str = "the name is too long for this file system";
const ALTERED: &str = "this file system would store the name in a different spelling";
/// Windows reserves these names, the last two if a digit follows.
const DEVICES: [&[u8]; 6] = [b"CON", b"PRN", b"AUX", b"NUL", b"COM", b"LPT"];

/// Lets one trial at a time use the directory of a folder.
#[derive(Debug, Default)]
pub(super) struct NameTrials(Mutex<()>);

impl NameTrials {
    /// Fails with the reason if the file system would refuse or alter a name.
    pub(super) fn check(&self, root: &Root, name: &[u8]) -> io::Result<()> {
        // A file system that alters a name finds the entry under both spellings, which the probe detects.
        if !root.volume().ignores_case || is_portable(name) {
            return Ok(());
        }
        let _alone = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let dir = make_dir(&root.own_parent().open_dir(OWN_DIR)?, b"names")?;
        for left in dir.names()? {
            dir.remove(left)?;
        }
        match dir.open(name, OFlags::WRONLY | OFlags::CREATE | OFlags::EXCL) {
            Ok(file) => drop(file),
            // A name of only dots and spaces is stripped to that of the directory, which exists.
            Err(Errno::INVAL | Errno::ILSEQ | Errno::NOENT | Errno::EXIST) => {
                return Err(io::Error::other(INVALID));
            }
            Err(Errno::NAMETOOLONG) => return Err(io::Error::other(TOO_LONG)),
            Err(e) => return Err(e.into()),
        }
        let listed = dir.names()?;
        dir.remove(name)?;
        if listed.iter().any(|listed| listed == name) {
            Ok(())
        } else {
            Err(io::Error::other(ALTERED))
        }
    }
}

/// Returns whether every supported file system stores this name unchanged.
fn is_portable(name: &[u8]) -> bool {
    let is_plain = |byte: &u8| matches!(byte, b' '..=b'~') && !br#"\:*?"<>|"#.contains(byte);
    let stem = name.split(|byte| *byte == b'.').next().unwrap_or_default();
    let stem = stem.trim_ascii_end();
    let is_device = |device: &&[u8]| stem.len() <= 4 && stem.to_ascii_uppercase().starts_with(device);
    name.iter().all(is_plain)
        && !matches!(name, [b' ', ..] | [.., b'.' | b' '])
        && !DEVICES.iter().any(is_device)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_plain_ascii_names_skip_the_trial() {
        for name in ["a", ".git", "my report (2).txt", "console.log"] {
            assert!(is_portable(name.as_bytes()), "{name}");
        }
        for name in [
            "a.", "a ", " a", "a:b", "a\\b", "a\tb", "\u{e9}", "nul", "Com1.txt",
        ] {
            assert!(!is_portable(name.as_bytes()), "{name}");
        }
    }
}
