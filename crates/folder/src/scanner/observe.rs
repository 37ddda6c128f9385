//! Converts the result of `lstat` to an entry.

use p2p_sync_core::engine::Observed;
use p2p_sync_core::tree::{Entry, Fingerprint, Installed, Node};

use super::Modes;
use crate::vfs::Stat;
use crate::vfs::times::SECOND;
use crate::volume::Volume;

/// The owner's execute bit.
const OWNER_EXEC: u32 = 0o100;

/// Returns the observation of a path. Attributes that did not change on this device are taken from the entry that was installed:
/// a mode or time that the file system cannot store must not be published as an edit.
pub(super) fn observe(
    node: Node,
    fingerprint: Fingerprint,
    installed: Option<&Installed>,
    (modes, volume): (Modes, Volume),
) -> Observed {
    let base = installed.filter(|i| same_kind(&i.entry.node, &node));
    let mode = match node {
        Node::Link { .. } => 0o777,
        Node::File { .. } | Node::Dir if volume.keeps_modes => mode_of(&node, fingerprint, base, modes),
        Node::File { .. } | Node::Dir => base.map_or(default_mode(&node), |base| base.entry.mode),
    };
    let mtime_ns = match (&node, base) {
        (Node::Dir, _) => 0,
        (_, Some(base)) if base.fingerprint.mtime_ns == fingerprint.mtime_ns => base.entry.mtime_ns,
        // FAT stores local time, which shifts with the time zone and daylight saving.
        (node, Some(base)) if !volume.notes_changes && is_hours_off(base, node, fingerprint) => {
            base.entry.mtime_ns
        }
        _ => fingerprint.mtime_ns,
    };
    Observed {
        entry: Entry { node, mode, mtime_ns },
        fingerprint,
        manifest: None,
    }
}

/// Dates of directories that differ by less than this are equal: some file systems store times in steps of two seconds.
const SAME_DATE_NS: u64 = 2 * SECOND.unsigned_abs();
/// A new directory without new entries for this long was not created just now.
const OLD_NS: i64 = 10 * SECOND;

/// Returns the date of a directory if it should be reported. Each new entry changes the date, here and on all other devices. So
/// a date is reported only if it was set explicitly, if the directory is new here but was not created just now, or if it
/// replaces a directory with a date.
pub(super) fn date_of(
    stat: &Stat,
    installed: Option<&Installed>,
    volume: Volume,
    now_ns: i64,
) -> Option<i64> {
    let known = installed.map_or(0, |installed| installed.entry.mtime_ns);
    let is_set = volume.notes_changes && stat.ctime_ns.abs_diff(stat.mtime_ns) >= SAME_DATE_NS;
    let is_old = installed.is_none() && now_ns.saturating_sub(stat.mtime_ns) >= OLD_NS;
    let is_news = stat.mtime_ns.abs_diff(known) >= SAME_DATE_NS;
    // The date in the ledger belongs to the directory that was replaced.
    let is_replacement = volume.keeps_inodes
        && known != 0
        && stat.mtime_ns != 0
        && installed.is_some_and(|row| row.entry.node.is_dir() && row.fingerprint.ino != stat.ino);
    (is_news && (is_set || is_old || is_replacement)).then_some(stat.mtime_ns)
}

/// Returns the mode of a new entry on a file system that stores no modes.
const fn default_mode(node: &Node) -> u32 {
    if node.is_dir() { 0o755 } else { 0o644 }
}

/// Returns whether an entry differs only in its time, by a whole number of hours.
fn is_hours_off(base: &Installed, node: &Node, fingerprint: Fingerprint) -> bool {
    const HOUR: u64 = 3_600_000_000_000;
    let off = base.fingerprint.mtime_ns.abs_diff(fingerprint.mtime_ns);
    base.entry.node == *node && off.is_multiple_of(HOUR) && off <= 26 * HOUR
}

fn mode_of(node: &Node, fingerprint: Fingerprint, base: Option<&Installed>, modes: Modes) -> u32 {
    let bits = fingerprint.mode & 0o777;
    if let Some(base) = base.filter(|b| b.fingerprint.mode & 0o777 == bits) {
        return base.entry.mode;
    }
    match (modes, base) {
        (Modes::Full, _) => bits,
        (Modes::Exec, Some(base)) if node.is_dir() => base.entry.mode,
        (Modes::Exec, Some(base)) => with_exec(base.entry.mode, bits & OWNER_EXEC != 0),
        (Modes::Exec, None) if node.is_dir() || bits & OWNER_EXEC != 0 => 0o755,
        (Modes::Exec, None) => 0o644,
    }
}

/// Returns a file's mode with a changed execute bit. Everyone who may read the file gets the bit together with the owner, as for
/// a new file, and loses it together with the owner.
const fn with_exec(mode: u32, exec: bool) -> u32 {
    match (mode & OWNER_EXEC != 0, exec) {
        (false, true) => mode | (mode & 0o444) >> 2,
        (true, false) => mode & !0o111,
        (true, true) | (false, false) => mode,
    }
}

const fn same_kind(a: &Node, b: &Node) -> bool {
    matches!(
        (a, b),
        (Node::File { .. }, Node::File { .. })
            | (Node::Dir, Node::Dir)
            | (Node::Link { .. }, Node::Link { .. })
    )
}

#[cfg(test)]
mod tests {
    use p2p_sync_core::ids::ContentHash;

    use super::*;

    fn file(content: u8) -> Node {
        let content = ContentHash::new([content; 32]);
        Node::File { content, size: 1 }
    }

    fn fingerprint(mode: u32, hours: i64) -> Fingerprint {
        Fingerprint {
            mode: 0o100_000 | mode,
            mtime_ns: 1_000_000_000_000 + hours * 3_600_000_000_000,
            ..Fingerprint::default()
        }
    }

    #[test]
    fn what_a_file_system_cannot_keep_is_not_published() {
        let fat = Volume {
            keeps_modes: false,
            notes_changes: false,
            ..Volume::default()
        };
        let new = observe(file(1), fingerprint(0o777, 0), None, (Modes::Full, fat)).entry;
        assert_eq!(new.mode, 0o644);
        let base = Installed {
            entry: Entry {
                mode: 0o600,
                mtime_ns: 7,
                ..new
            },
            fingerprint: fingerprint(0o777, 0),
            dots: Vec::new(),
            copy_of: None,
        };
        let now =
            |node, fingerprint, volume| observe(node, fingerprint, Some(&base), (Modes::Full, volume)).entry;
        assert_eq!(now(file(1), fingerprint(0o755, -1), fat), base.entry);
        assert_eq!(
            now(file(2), fingerprint(0o755, -1), fat).mtime_ns,
            fingerprint(0, -1).mtime_ns
        );
        let disk = now(file(1), fingerprint(0o755, -1), Volume::default());
        assert_eq!((disk.mode, disk.mtime_ns), (0o755, fingerprint(0, -1).mtime_ns));
    }

    #[test]
    fn a_directory_has_a_date_if_somebody_set_it_or_if_it_is_old_and_new_here() {
        const NOW: i64 = 1_000_000 * SECOND;
        let fat = Volume {
            notes_changes: false,
            ..Volume::default()
        };
        let dir = |mtime_ns, ctime_ns| Stat {
            mtime_ns,
            ctime_ns,
            ..Stat::default()
        };
        let known = |mtime_ns| Installed {
            entry: Entry {
                node: Node::Dir,
                mode: 0o755,
                mtime_ns,
            },
            fingerprint: Fingerprint::default(),
            dots: Vec::new(),
            copy_of: None,
        };
        let date = |stat, known: Option<&Installed>, volume| date_of(&stat, known, volume, NOW);
        let (old, set) = (dir(9 * SECOND, 9 * SECOND), dir(9 * SECOND, NOW));
        assert_eq!(date(dir(NOW - SECOND, NOW), None, Volume::default()), None);
        for volume in [Volume::default(), fat] {
            assert_eq!(date(old, None, volume), Some(old.mtime_ns));
            assert_eq!(date(old, Some(&known(0)), volume), None);
        }
        assert_eq!(date(set, Some(&known(0)), Volume::default()), Some(set.mtime_ns));
        assert_eq!(date(set, Some(&known(0)), fat), None);
        let replacement = Stat {
            ino: 7,
            ..dir(NOW, NOW)
        };
        assert_eq!(
            date(replacement, Some(&known(SECOND)), Volume::default()),
            Some(NOW)
        );
        assert_eq!(date(replacement, Some(&known(0)), Volume::default()), None);
        // A file system with steps of two seconds has truncated the date.
        assert_eq!(date(set, Some(&known(11 * SECOND - 1)), Volume::default()), None);
        assert_eq!(
            date(dir(NOW + 9 * SECOND, NOW), None, Volume::default()),
            Some(NOW + 9 * SECOND)
        );
    }
}
