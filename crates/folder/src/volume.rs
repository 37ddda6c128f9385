//! Properties in which the folder's file system may differ from those of a Linux disk. They are detected once, at the start. Each
//! property is handled in one place, which is named with it here.

use std::collections::BTreeSet;
use std::io;

use p2p_sync_core::rel_path::OWN_DIR;
use p2p_sync_platform::fs::{Mode, OFlags};

use crate::vfs::times::SECOND;
use crate::vfs::{Handle, is_listed, lstat_at};

/// The name of the file that is created to test the file system.
const PROBE: &str = "probe;";
/// Other spellings of it: with U+037E, which every Unicode normalization form turns into a semicolon, and with the endings that
/// Windows strips.
const PROBE_ALIASES: [&str; 3] = ["probe\u{37e}", "probe;.", "probe; "];
/// A mode that no file system assigns by default.
const ODD_MODE: u32 = 0o640;
/// A time that no clock shows, in nanoseconds: in 2001, an odd number of seconds.
const ODD_TIME: i64 = 1_000_000_001 * SECOND;

/// The properties of a file system.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Volume {
    /// Files can be changed without an event from this kernel; such a folder is scanned often.
    pub is_shared: bool,
    /// One `syncfs` makes everything durable; otherwise each file is synced individually (`root_dir`).
    pub syncs_at_once: bool,
    /// Links have their own times. Otherwise, setting the time of a link changes its target, perhaps outside the folder
    /// (`installer/meta`).
    pub has_link_times: bool,
    /// Files keep the permissions that are set. Otherwise all files have the same, which carry no information
    /// (`scanner/observe`).
    pub keeps_modes: bool,
    /// The kernel records the time of each change, whatever modification time is set. Otherwise a change whose modification time
    /// was reset is visible only through events of the watcher (`scanner/walk`).
    pub notes_changes: bool,
    /// A file keeps its inode number for its whole life. Otherwise a different number alone does not indicate a different file
    /// (`scanner/walk/renumbered`).
    pub keeps_inodes: bool,
    /// Different spellings can refer to the same entry: the file system ignores case, Unicode normalization, or trailing dots and
    /// spaces. An entry counts as present only if its directory lists it in exactly the requested spelling (`vfs/root`), and is
    /// created only under a name that is stored unchanged (`installer/names`).
    pub ignores_case: bool,
}

impl Default for Volume {
    /// The properties of a Linux disk.
    fn default() -> Self {
        Self {
            is_shared: false,
            syncs_at_once: true,
            has_link_times: true,
            keeps_modes: true,
            notes_changes: true,
            keeps_inodes: true,
            ignores_case: false,
        }
    }
}

impl Volume {
    /// Returns the properties that follow from the type of an open file's file system.
    #[must_use]
    pub fn of_type(file: &Handle) -> Self {
        let traits = p2p_sync_platform::fs::traits(file.kind());
        Self {
            is_shared: traits.is_shared,
            syncs_at_once: !traits.is_shared,
            has_link_times: traits.has_link_times,
            keeps_inodes: traits.keeps_inodes,
            ..Self::default()
        }
    }

    /// Infers the properties of a read-only folder. File systems that renumber inodes are those that may lack change times or
    /// ignore case, and assuming so costs only time.
    pub(crate) fn infer(folder: &Handle) -> io::Result<Self> {
        let volume = Self::of_type(folder);
        let names: BTreeSet<Vec<u8>> = folder.names()?.into_iter().collect();
        let mut spellings = names
            .iter()
            .flat_map(|name| [name.to_ascii_uppercase(), name.to_ascii_lowercase()]);
        let unlisted = spellings.find(|spelling| !names.contains(spelling));
        Ok(Self {
            notes_changes: volume.keeps_inodes,
            ignores_case: unlisted.map_or(!volume.keeps_inodes, |name| folder.stat_at(&name).is_ok()),
            ..volume
        })
    }

    /// Detects the properties of the folder's file system, with a temporary file in the daemon's own directory `tmp`.
    ///
    /// # Errors
    /// If the file cannot be created or removed.
    pub fn probe(folder: &Handle, tmp: &Handle) -> io::Result<Self> {
        let loud = OWN_DIR.to_ascii_uppercase();
        let ignores_case = lstat_at(folder, &loud)?.is_some() && !is_listed(folder, &loud)?;
        let file = tmp.open(PROBE, OFlags::RDWR | OFlags::CREATE)?;
        // Errors are ignored: an attribute that is refused is not stored either. FAT refuses the mode and accepts the time.
        let _ = file.set_mode(Mode::from_raw_mode(ODD_MODE));
        let _ = file.set_time(ODD_TIME);
        let found = file.stat()?;
        let is_alias = |name: &&str| tmp.stat_at(name.as_bytes()).is_ok();
        let ignores_case = ignores_case || PROBE_ALIASES.iter().any(is_alias);
        tmp.remove(PROBE)?;
        // FAT stores even seconds only.
        let takes_times = found.mtime_ns.abs_diff(ODD_TIME) < 2 * SECOND.unsigned_abs();
        Ok(Self {
            keeps_modes: found.mode & 0o777 == ODD_MODE,
            // If the time could not be set, the change time gives no information.
            notes_changes: takes_times && found.ctime_ns >= ODD_TIME + 2 * SECOND,
            ignores_case,
            ..Self::of_type(tmp)
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_linux_disk_does_all_that_is_expected_and_nothing_is_left_of_the_probe() {
        let dir = tempfile::tempdir().unwrap();
        let tmp = Handle::from(std::fs::File::open(dir.path()).unwrap());
        assert_eq!(Volume::probe(&tmp, &tmp).unwrap(), Volume::default());
        assert_eq!(std::fs::read_dir(dir.path()).unwrap().count(), 0);
    }
}
