//! The limits of file times: two changes within one clock tick cannot be distinguished.

use std::time::{Duration, UNIX_EPOCH};

use p2p_sync_core::tree::Fingerprint;

use super::Root;

/// A file that was changed less than this ago may change again without a visible change of its times: twice the coarsest tick of
/// a kernel clock (100 Hz).
pub(crate) const RACY_NS: u64 = 20_000_000;
/// The same for file systems with times in whole seconds, such as ext3, small ext4 disks and SSHFS, or in steps of two seconds,
/// such as FAT.
pub(super) const RACY_COARSE_NS: u64 = 2_000_000_000 + RACY_NS;
/// A file from a device whose clock is ahead is dated in the future, and a write at that very time would not change its date.
const CLOCK_SKEW_NS: i64 = 15 * SECOND;
/// A second in nanoseconds.
pub(crate) const SECOND: i64 = 1_000_000_000;

/// Returns the wall clock, which is also the source of file times.
pub(crate) fn now_ns(root: &Root) -> i64 {
    let since = root.dir().wall().duration_since(UNIX_EPOCH).unwrap_or_default();
    i64::try_from(since.as_nanos()).unwrap_or(i64::MAX)
}

/// Returns the fingerprint to store for a file that was read at this time. If the file is so recent that a later change might not
/// be visible, the change time is set to 0, which no file has: the next scan finds the file changed and reads it again.
pub(crate) fn remembered(fingerprint: Fingerprint, looked_at_ns: i64) -> Fingerprint {
    // A time far in the future was not set by the clock, and a write would change it.
    let is_imminent = is_coarse(&fingerprint)
        && (0..=CLOCK_SKEW_NS).contains(&fingerprint.mtime_ns.saturating_sub(looked_at_ns));
    if is_imminent || fingerprint.mtime_ns.abs_diff(looked_at_ns) < racy_for(&fingerprint) {
        return Fingerprint {
            ctime_ns: 0,
            ..fingerprint
        };
    }
    fingerprint
}

/// Returns how long it takes until a further change of a file shows in its times, if that is only a moment.
pub(crate) fn until_next_tick(fingerprint: &Fingerprint, now_ns: i64) -> Option<Duration> {
    let age = u64::try_from(now_ns.checked_sub(fingerprint.mtime_ns)?).ok()?;
    let left = racy_for(fingerprint).checked_sub(age)?;
    (left <= RACY_NS).then(|| Duration::from_nanos(left))
}

/// Like [`remembered`], for a file that was just installed with its own time. A change updates that time, unless the disk
/// truncates both to the same second.
pub(crate) fn installed(fingerprint: Fingerprint, now_ns: i64) -> Fingerprint {
    if fingerprint.mtime_ns != 0 && is_coarse(&fingerprint) {
        remembered(fingerprint, now_ns)
    } else {
        fingerprint
    }
}

/// Returns for how long after a change a further one may leave the times unchanged.
const fn racy_for(fingerprint: &Fingerprint) -> u64 {
    if is_coarse(fingerprint) {
        RACY_COARSE_NS
    } else {
        RACY_NS
    }
}

/// Returns whether a disk appears to store whole seconds only. One of the two times can be a whole second by chance, or because
/// it was set explicitly, but hardly both.
const fn is_coarse(fingerprint: &Fingerprint) -> bool {
    fingerprint.mtime_ns % SECOND == 0 && fingerprint.ctime_ns % SECOND == 0
}

#[cfg(test)]
mod tests {
    use super::*;

    fn fingerprint(mtime_ns: i64, ctime_ns: i64) -> Fingerprint {
        Fingerprint {
            mtime_ns,
            ctime_ns,
            ..Fingerprint::default()
        }
    }

    #[test]
    fn only_a_moment_is_waited_for_the_next_tick() {
        let (fine, coarse) = (fingerprint(SECOND + 1, SECOND + 1), fingerprint(SECOND, SECOND));
        assert_eq!(
            until_next_tick(&fine, SECOND + 6),
            Some(Duration::from_nanos(RACY_NS - 5))
        );
        assert_eq!(until_next_tick(&fine, 2 * SECOND), None);
        assert_eq!(until_next_tick(&fine, 0), None, "its time lies ahead");
        assert_eq!(until_next_tick(&coarse, SECOND + 6), None);
    }

    #[test]
    fn where_times_are_whole_seconds_a_change_is_fresh_for_longer() {
        assert_eq!(racy_for(&fingerprint(7 * SECOND, 7 * SECOND)), RACY_COARSE_NS);
        assert_eq!(racy_for(&fingerprint(7 * SECOND, 9 * SECOND + 1)), RACY_NS);
        assert_eq!(racy_for(&fingerprint(7_123_000_000, 9 * SECOND + 1)), RACY_NS);
    }

    #[test]
    fn of_an_install_only_a_coarse_time_of_just_now_can_hide_a_change() {
        let is_sure = |fingerprint, now| installed(fingerprint, now) == fingerprint;
        assert!(!is_sure(fingerprint(7 * SECOND, 7 * SECOND), 8 * SECOND));
        assert!(!is_sure(fingerprint(17 * SECOND, 17 * SECOND), 8 * SECOND));
        assert!(is_sure(fingerprint(70 * SECOND, 70 * SECOND), 8 * SECOND));
        assert!(is_sure(fingerprint(7 * SECOND, 10 * SECOND), 10 * SECOND));
        assert!(is_sure(
            fingerprint(7 * SECOND + 1, 7 * SECOND + 2),
            7 * SECOND + 2
        ));
        assert!(is_sure(Fingerprint::default(), 1), "a directory has no times");
    }
}
