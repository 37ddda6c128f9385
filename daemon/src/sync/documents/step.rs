//! Decides the next step for one document.

use p2p_sync_core::engine::LockReport;

use super::lookup::Look;

/// How long a lock lasts, in milliseconds: a working day, after which any editor may end that of a machine which sleeps.
pub(super) const LASTS_MS: u64 = 12 * 3_600_000;
/// How long before its end a lock is replaced, in milliseconds.
const REPLACED_MS: u64 = 600_000;

/// What this device had of locks on a document since it was opened.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Had {
    /// None.
    None,
    /// One that lasts until then, in milliseconds since 1970.
    Lock(Option<u64>),
    /// One that somebody ended.
    Enough,
}

/// What is to be done about a document.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Step {
    /// It is closed and not locked.
    Forget,
    Lock,
    Unlock,
    /// Unlock it and lock it again.
    Replace,
    /// All is as it should be.
    Rest,
}

impl Had {
    /// Notes which lock this device has on a document, and returns what is to be done.
    pub(super) fn next(&mut self, lock: Option<&LockReport>, look: Look, now_ms: u64) -> Step {
        let own = lock.filter(|lock| lock.is_of_document());
        if look != Look::Open {
            *self = Self::None;
            return match look {
                _ if own.is_some() => Step::Unlock,
                Look::Closed => Step::Forget,
                Look::Left | Look::Open => Step::Rest,
            };
        }
        match (lock, *self) {
            (Some(lock), _) => {
                *self = Self::Lock(lock.until_ms);
                let ends_soon =
                    |lock: &LockReport| lock.until_ms.is_some_and(|until| until < now_ms + REPLACED_MS);
                if own.is_some_and(ends_soon) {
                    Step::Replace
                } else {
                    Step::Rest
                }
            }
            (None, Self::Lock(until)) if until.is_none_or(|until| now_ms < until) => {
                *self = Self::Enough;
                Step::Rest
            }
            (None, Self::Enough) => Step::Rest,
            (None, Self::None | Self::Lock(_)) => Step::Lock,
        }
    }
}

#[cfg(test)]
mod tests {
    use p2p_sync_core::ids::{DeviceId, Dot, ShortId};
    use p2p_sync_core::lock::{Resource, Token};

    use super::*;

    const NOON: u64 = 1_900_000_000_000;

    fn lock(note: &str, until_ms: Option<u64>) -> LockReport {
        LockReport {
            place: Dot {
                device: ShortId::new([1; 8]),
                seq: 1,
                item: 0,
            },
            resources: vec![Resource::parse(b"plan.odt").unwrap()],
            holder: DeviceId::new([1; 32]),
            token: Token { epoch: 0, n: 1 },
            durable: true,
            since_ms: NOON,
            until_ms,
            note: note.to_owned(),
            is_own: true,
            is_confirmed: true,
        }
    }

    fn of_document(until_ms: u64) -> LockReport {
        let lock = lock("[open in an office program]", Some(until_ms));
        assert!(lock.is_of_document());
        lock
    }

    #[test]
    fn a_document_is_locked_while_it_is_open_and_its_lock_is_replaced_before_it_ends() {
        let (until, mut had) = (NOON + LASTS_MS, Had::None);
        let lock = of_document(until);
        assert_eq!(had.next(None, Look::Open, NOON), Step::Lock);
        assert_eq!(had.next(Some(&lock), Look::Open, NOON), Step::Rest);
        assert_eq!(had.next(Some(&lock), Look::Open, until - 1), Step::Replace);
        // The machine slept for longer.
        assert_eq!(had.next(None, Look::Open, until), Step::Lock);
        assert_eq!(had.next(Some(&lock), Look::Closed, NOON), Step::Unlock);
        assert_eq!(had.next(None, Look::Closed, NOON), Step::Forget);
        // A program crashed, and comes back.
        assert_eq!(had.next(Some(&lock), Look::Left, NOON), Step::Unlock);
        assert_eq!(had.next(None, Look::Left, NOON), Step::Rest);
        assert_eq!(had.next(None, Look::Open, NOON), Step::Lock);
    }

    #[test]
    fn what_somebody_unlocked_by_hand_stays_so_and_a_users_own_lock_is_left_alone() {
        for lock in [of_document(NOON + LASTS_MS), lock("mine", None)] {
            let mut had = Had::None;
            assert_eq!(had.next(Some(&lock), Look::Open, NOON), Step::Rest);
            for minute in 1..3 {
                assert_eq!(had.next(None, Look::Open, NOON + minute * 60_000), Step::Rest);
            }
        }
        let mine = lock("mine", Some(NOON + 1));
        assert_eq!(Had::None.next(Some(&mine), Look::Open, NOON), Step::Rest);
        assert_eq!(Had::None.next(Some(&mine), Look::Closed, NOON), Step::Forget);
    }
}
