//! Decides from timestamps and the watcher's knowledge whether a file's new bytes come from a write.

use crate::engine::io::scrub::{DamageKind, Timestamps};
use crate::tree::Fingerprint;

const SECOND_NS: i64 = 1_000_000_000;
/// A write explains a change time that is at most this much later: a program resets the modification time when it is done.
const RESET_WITHIN_NS: i64 = 60 * SECOND_NS;
/// Without change times, a write explains a change that is reported within this time; a busy file is scanned every five minutes.
const REPORTED_WITHIN_NS: i64 = 600 * SECOND_NS;

/// Returns a fingerprint that never matches the file. An unknown change time would make the next difference an edit.
pub(in crate::engine::folder) const fn unmatched(fingerprint: Fingerprint) -> Fingerprint {
    Fingerprint {
        ctime_ns: fingerprint.ctime_ns.wrapping_sub(1),
        ..fingerprint
    }
}

/// Classifies a change of a file's content by its fingerprints; `None` if there is a sign of a write.
pub(super) fn classify(
    (before, after): (&Fingerprint, &Fingerprint),
    timestamps: Timestamps,
    now_ns: i64,
    written_at: impl FnOnce() -> Option<i64>,
) -> Option<DamageKind> {
    let is_recent = before.stat().ctime_ns.is_none() || after.stat().ctime_ns.is_none();
    if is_recent || (before.ino, before.size, before.mtime_ns) != (after.ino, after.size, after.mtime_ns) {
        return None;
    }
    let is_written = if timestamps == Timestamps::NoChangeTime {
        written_at().is_some_and(|at| now_ns.saturating_sub(at) <= REPORTED_WITHIN_NS)
    } else if before == after {
        let is_coarse = after.mtime_ns % SECOND_NS == 0 && after.ctime_ns % SECOND_NS == 0;
        if timestamps == Timestamps::Reliable && !is_coarse {
            return Some(DamageKind::Corrupt);
        }
        false
    } else {
        // The write happened at the very time that the file was dated.
        let is_stamped = after.ctime_ns == after.mtime_ns && *before != unmatched(*after);
        // The write of the recorded content is no evidence.
        let explains = |at: i64| {
            after.ctime_ns.saturating_sub(at) <= RESET_WITHIN_NS
                && at.abs_diff(after.ctime_ns) < at.abs_diff(before.ctime_ns)
        };
        is_stamped || written_at().is_some_and(explains)
    };
    (!is_written).then_some(DamageKind::Uncertain)
}

/// Returns whether a file's new modification time was set by a call such as `utimes`, with no write seen since its row was made.
/// Such a time says nothing about the bytes.
pub(super) fn is_only_redated(
    (before, after): (&Fingerprint, &Fingerprint),
    touched_at: impl FnOnce(i64) -> Option<i64>,
) -> bool {
    // The watcher learns of the recorded write shortly after it happened.
    let recorded_ns = before.ctime_ns.saturating_add(SECOND_NS);
    before.mtime_ns != after.mtime_ns
        && (before.ino, before.size, before.mode) == (after.ino, after.size, after.mode)
        && touched_at(recorded_ns).is_some_and(|at| at >= after.ctime_ns)
}

/// Returns whether a write may have left a fingerprint as it was: the file's times are coarse, and as a write sets them, and
/// recent. This happens when a file is saved right after it was installed.
pub(super) fn may_hide_write(fingerprint: &Fingerprint, now_ns: i64) -> bool {
    fingerprint.mtime_ns % SECOND_NS == 0
        && fingerprint.ctime_ns == fingerprint.mtime_ns
        && now_ns.saturating_sub(fingerprint.mtime_ns).saturating_abs() <= REPORTED_WITHIN_NS
}

/// Returns whether a file has a later change time, and no change of its mode accounts for that.
pub(super) fn has_unexplained_change_time(
    before: &Fingerprint,
    after: &Fingerprint,
    timestamps: Timestamps,
) -> bool {
    timestamps != Timestamps::NoChangeTime
        && after.ctime_ns > before.ctime_ns
        && after.mode == before.mode
        && *before != unmatched(*after)
}

#[cfg(test)]
mod tests {
    use super::DamageKind::{Corrupt, Uncertain};
    use super::Timestamps::{NoChangeTime, Reliable, Unreliable};
    use super::*;

    const THEN: i64 = 1_000 * SECOND_NS + 1;
    const NOW: i64 = 9_000 * SECOND_NS + 1;

    fn file(mtime_ns: i64, ctime_ns: i64) -> Fingerprint {
        Fingerprint {
            mtime_ns,
            ctime_ns,
            ..Fingerprint::default()
        }
    }

    #[test]
    fn a_change_is_an_edit_only_with_a_sign_of_a_write() {
        let (old, touched, coarse) = (file(THEN, THEN), file(THEN, NOW), file(THEN - 1, THEN - 1));
        let cases = [
            (old, old, Reliable, None, Some(Corrupt)),
            (old, old, Reliable, Some(THEN), Some(Corrupt)),
            (old, old, Unreliable, None, Some(Uncertain)),
            (coarse, coarse, Reliable, None, Some(Uncertain)),
            (old, old, NoChangeTime, Some(THEN), Some(Uncertain)),
            (old, old, NoChangeTime, Some(NOW), None),
            (old, touched, Reliable, None, Some(Uncertain)),
            (old, touched, Reliable, Some(THEN + 5), Some(Uncertain)),
            (
                old,
                touched,
                Reliable,
                Some(NOW - 900 * SECOND_NS),
                Some(Uncertain),
            ),
            (old, touched, Reliable, Some(NOW - SECOND_NS), None),
            (unmatched(old), old, Reliable, None, Some(Uncertain)),
            (old, file(NOW, NOW), Reliable, None, None),
            (file(NOW, THEN), file(NOW, NOW), Reliable, None, None),
            (file(THEN, 0), old, Reliable, None, None),
            (old, Fingerprint { ino: 1, ..touched }, Reliable, None, None),
        ];
        for (number, (before, after, timestamps, written_at, expected)) in cases.into_iter().enumerate() {
            let kind = classify((&before, &after), timestamps, NOW, || written_at);
            assert_eq!(kind, expected, "case {number}");
        }
    }

    #[test]
    fn a_new_time_is_no_sign_of_a_write_only_if_it_was_seen_being_set() {
        let (old, new) = (file(THEN, THEN), file(NOW, NOW));
        let cases = [
            (new, Some(NOW + 5), true),
            (new, None, false),
            // A write through a memory mapping came after the last call.
            (new, Some(NOW - 5), false),
            // The event is that of the new mode.
            (Fingerprint { mode: 0o600, ..new }, Some(NOW + 5), false),
        ];
        for (after, touched_at, expected) in cases {
            assert_eq!(is_only_redated((&old, &after), |_| touched_at), expected);
        }
    }
}
