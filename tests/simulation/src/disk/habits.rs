//! Simulated differences between other file systems and native Linux ones.

use super::{Normalization, Restriction};

/// See the module.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Habits {
    /// Between two times that it can tell apart, nanoseconds.
    pub tick_ns: i64,
    /// Whether files have modes of their own.
    pub keeps_modes: bool,
    /// Whether it notes when a file was changed, whatever time somebody gives it.
    pub notes_changes: bool,
    /// Whether names that differ in upper and lower case only are two.
    pub minds_case: bool,
    /// How it treats Unicode normalization forms.
    pub normalization: Normalization,
    /// Which names it refuses or alters.
    pub restriction: Restriction,
    /// Whether names can be exchanged, or taken only if they are free, in one act.
    pub renames_with_care: bool,
    /// Whether a second name is the same file.
    pub has_names: bool,
    /// Whether there are symbolic links.
    pub has_links: bool,
    /// Whether a new entry gets the inode number of a deleted one.
    pub reuses_numbers: bool,
    /// Whether it records creation times.
    pub has_birth_times: bool,
    /// The number of its type.
    pub kind: u32,
}

const EXT4: u32 = 0xef53;
const FAT: u32 = 0x4d44;
const EXFAT: u32 = 0x2011_bab0;
const SMB: u32 = 0xfe53_4d42;
const FUSE: u32 = 0x6573_5546;
const SECOND: i64 = 1_000_000_000;

impl Default for Habits {
    /// A Linux disk.
    fn default() -> Self {
        Self {
            tick_ns: 1,
            keeps_modes: true,
            notes_changes: true,
            minds_case: true,
            normalization: Normalization::None,
            restriction: Restriction::None,
            renames_with_care: true,
            has_names: true,
            has_links: true,
            reuses_numbers: false,
            has_birth_times: false,
            kind: EXT4,
        }
    }
}

impl Habits {
    /// The kinds that random plans draw from, by their names in plans.
    pub const ALL: [&'static str; 5] = ["linux", "seconds", "casefold", "fat", "sshfs"];
    /// The kinds with rules for names, for scripted tests.
    pub const NAMING: [&'static str; 4] = ["apfs", "hfs", "exfat", "smb"];
    /// The kinds that differ in how a renamed entry can be recognized, for intent schedules.
    pub(crate) const INODES: [&'static str; 3] = ["linux", "btrfs", "ext4"];

    /// Returns a kind by its name.
    #[must_use]
    pub fn of(name: &str) -> Option<Self> {
        let linux = Self::default();
        Some(match name {
            "linux" => linux,
            "btrfs" => Self {
                has_birth_times: true,
                ..linux
            },
            "ext4" => Self {
                reuses_numbers: true,
                ..Self::of("btrfs")?
            },
            // ext3, and ext4 with small inodes.
            "seconds" => Self {
                tick_ns: SECOND,
                ..linux
            },
            "casefold" => Self {
                minds_case: false,
                ..linux
            },
            "fat" => Self {
                tick_ns: 2 * SECOND,
                keeps_modes: false,
                notes_changes: false,
                minds_case: false,
                renames_with_care: false,
                has_names: false,
                has_links: false,
                kind: FAT,
                ..linux
            },
            // The case-sensitive variants, so that only normalization makes aliases.
            "apfs" => Self {
                normalization: Normalization::Preserving,
                ..linux
            },
            "hfs" => Self {
                normalization: Normalization::Decomposing,
                ..linux
            },
            "exfat" => Self {
                restriction: Restriction::OnCreation,
                kind: EXFAT,
                ..Self::of("fat")?
            },
            "smb" => Self {
                notes_changes: true,
                tick_ns: 100,
                restriction: Restriction::OnLookup,
                kind: SMB,
                ..Self::of("fat")?
            },
            "sshfs" => Self {
                tick_ns: SECOND,
                renames_with_care: false,
                has_names: false,
                kind: FUSE,
                ..linux
            },
            _ => return None,
        })
    }

    /// Returns its name in plans.
    #[must_use]
    pub fn name(&self) -> &'static str {
        let is_it = |name: &&str| Self::of(name).as_ref() == Some(self);
        Self::ALL
            .into_iter()
            .chain(Self::NAMING)
            .chain(Self::INODES)
            .find(is_it)
            .unwrap_or("linux")
    }

    /// Returns a time as it is kept.
    pub(super) const fn time(&self, ns: i64) -> i64 {
        ns - ns.rem_euclid(self.tick_ns)
    }

    /// Returns the time that is told for that of the last change.
    pub(super) const fn ctime(&self, mtime_ns: i64, ctime_ns: i64) -> i64 {
        if self.notes_changes { ctime_ns } else { mtime_ns }
    }

    /// Returns permissions as they are kept.
    pub(super) const fn mode(&self, mode: u32) -> u32 {
        if self.keeps_modes { mode } else { 0o755 }
    }
}
