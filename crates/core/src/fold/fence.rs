//! The relation of a write to the locks on its path (docs/internals/merge.md).
//!
//! A lock **covers** a path if it is on the path itself or on a directory above it. Of all locks on a path that an author had
//! received, the **known** one is that with the greatest token. The write is **in turn** if the author held that lock, knew that
//! it had ended, or knew of none. The write is **fenced** if it is out of turn, or if a lock with a greater token was taken by a
//! holder who had not received the write.
//!
//! Events are applied in an order that respects what their authors had received. So an arriving write is judged by the greatest
//! lock alone: if its author had not received that lock, the write is fenced, and otherwise it is the known one. An arriving lock
//! fences the writes that its holder had not received and whose known lock has a smaller token.

use crate::ids::{DeviceId, Dot};
use crate::lock::Token;

/// The relation of a version to the locks on its path.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Default)]
pub struct Standing {
    /// The token of the lock that its author held; zero if there was none, or if the version is fenced.
    pub token: Token,
    /// The greatest token of a lock that its author held or knew to have ended; zero if there was none, or if the version is
    /// fenced.
    pub knew: Token,
    /// Whether the version was written while another device held a lock, or without a lock where one is required, so that it does
    /// not become the file.
    pub fenced: bool,
}

/// The properties of a lock that decide about writes.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Fence {
    /// The item that granted the lock.
    pub grant: Dot,
    /// The token of the lock.
    pub token: Token,
    /// The holder of the lock.
    pub holder: DeviceId,
    /// The items that ended the lock, and the cut of its holder's log if the holder was removed.
    pub ends: Vec<Dot>,
}

/// The locks with the greatest token on a path, or on a directory with everything below it. There is only one, unless voters
/// misbehaved.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Fences(Vec<Fence>);

impl Fences {
    /// Creates the list from stored locks; `None` if they have different tokens.
    #[must_use]
    pub fn from_vec(fences: Vec<Fence>) -> Option<Self> {
        let one = fences.iter().all(|fence| fence.token == fences[0].token);
        one.then_some(Self(fences))
    }

    /// Returns all locks.
    #[must_use]
    pub fn as_slice(&self) -> &[Fence] {
        &self.0
    }

    /// Adds a lock, unless it is already present or has a smaller token.
    pub fn add(&mut self, fence: Fence) {
        let known = self.0.first().map(|known| known.token);
        if known.is_none_or(|known| known < fence.token) {
            self.0.clear();
        }
        let is_known = self.0.iter().any(|known| known.grant == fence.grant);
        if !is_known && known.is_none_or(|known| known <= fence.token) {
            self.0.push(fence);
        }
    }

    /// Records the end of a lock.
    pub fn end(&mut self, grant: Dot, end: Dot) {
        let ended = self.0.iter_mut().filter(|fence| fence.grant == grant);
        ended.for_each(|fence| fence.ends.push(end));
    }
}

/// The events that the author of a write had received.
pub trait Past {
    /// Returns whether the item with this dot precedes the write.
    fn has(&self, place: Dot) -> bool;
}

impl<F: Fn(Dot) -> bool> Past for F {
    fn has(&self, place: Dot) -> bool {
        self(place)
    }
}

impl Standing {
    /// A version that was written while another device held a lock, or without a lock where one is required. The locks that its
    /// author knew do not matter any more.
    pub const FENCED: Self = Self {
        token: Token { epoch: 0, n: 0 },
        knew: Token { epoch: 0, n: 0 },
        fenced: true,
    };

    /// Determines the relation of a write to the known locks on its path. Everything that its author had received must have been
    /// applied before.
    #[must_use]
    pub fn judge<'a>(
        author: &DeviceId,
        past: &impl Past,
        fences: impl IntoIterator<Item = &'a Fences>,
    ) -> Self {
        let all: Vec<&Fence> = fences.into_iter().flat_map(|fences| &fences.0).collect();
        let Some(top) = all.iter().map(|fence| fence.token).max() else {
            return Self::default();
        };
        let met = || {
            all.iter()
                .filter(|fence| fence.token == top && past.has(fence.grant))
        };
        let is_open = |fence: &&&Fence| !fence.ends.iter().any(|end| past.has(*end));
        let held = met().filter(is_open).any(|fence| fence.holder == *author);
        let others = met().any(|fence| is_open(&fence));
        if met().next().is_none() || (others && !held) {
            return Self::FENCED;
        }
        Self {
            token: if held { top } else { Token::default() },
            knew: top,
            fenced: false,
        }
    }

    /// Applies an arriving lock, whose holder had or had not received the write. Returns whether this fences the write, which was
    /// not fenced before.
    pub fn meet(&mut self, lock: Token, received: bool) -> bool {
        let fences = !self.fenced && !received && self.knew < lock;
        if fences {
            *self = Self::FENCED;
        }
        fences
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ids::ShortId;

    const HOLDER: DeviceId = DeviceId::new([1; 32]);
    const OTHER: DeviceId = DeviceId::new([2; 32]);

    fn dot(seq: u64) -> Dot {
        Dot {
            device: ShortId::new([1; 8]),
            seq,
            item: 0,
        }
    }

    fn token(n: u64) -> Token {
        Token { epoch: 0, n }
    }

    fn fence(n: u64, grant: u64, end: Option<u64>) -> Fences {
        let mut fences = Fences::default();
        fences.add(Fence {
            grant: dot(grant),
            token: token(n),
            holder: HOLDER,
            ends: Vec::new(),
        });
        end.into_iter().for_each(|end| fences.end(dot(grant), dot(end)));
        fences
    }

    fn past(size: u64) -> impl Past {
        move |place: Dot| place.seq < size
    }

    #[test]
    fn a_write_counts_if_its_author_held_the_newest_lock_or_knew_it_to_be_over() {
        let lock = [fence(3, 5, Some(8))];
        let held = Standing {
            token: token(3),
            knew: token(3),
            fenced: false,
        };
        let after = Standing {
            token: token(0),
            ..held
        };
        let out = Standing::FENCED;
        for (author, size, expected) in [
            (HOLDER, 5, out),
            (HOLDER, 6, held),
            (HOLDER, 9, after),
            (OTHER, 5, out),
            (OTHER, 6, out),
            (OTHER, 9, after),
        ] {
            assert_eq!(Standing::judge(&author, &past(size), &lock), expected, "{size}");
        }
        let none: [Fences; 1] = Default::default();
        assert_eq!(Standing::judge(&OTHER, &past(0), &none), Standing::default());
    }

    #[test]
    fn only_the_greatest_locks_are_kept_and_each_once() {
        let mut locks = fence(3, 5, Some(8));
        for (n, grant) in [(2, 6), (3, 5), (3, 9)] {
            locks.add(fence(n, grant, None).0.remove(0));
        }
        let grants = |locks: &Fences| locks.0.iter().map(|lock| lock.grant.seq).collect::<Vec<_>>();
        assert_eq!(grants(&locks), [5, 9]);
        assert_eq!(locks.0[0].ends, [dot(8)]);
        locks.add(fence(4, 10, None).0.remove(0));
        assert_eq!(grants(&locks), [10]);
    }

    #[test]
    fn of_two_locks_with_one_token_who_holds_either_is_in_turn() {
        let mut locks = fence(3, 5, None);
        locks.add(Fence {
            holder: OTHER,
            ..fence(3, 6, None).0.remove(0)
        });
        let locks = [locks];
        assert!(Standing::judge(&OTHER, &past(6), &locks).fenced);
        assert_eq!(Standing::judge(&OTHER, &past(7), &locks).token, token(3));
        assert_eq!(Standing::judge(&HOLDER, &past(6), &locks).token, token(3));
    }

    #[test]
    fn the_lock_with_the_greatest_token_decides() {
        let locks = [fence(3, 5, Some(6)), fence(7, 9, None), fence(2, 1, Some(2))];
        assert!(Standing::judge(&OTHER, &past(7), &locks).fenced);
        assert_eq!(Standing::judge(&HOLDER, &past(10), &locks).token, token(7));
    }

    #[test]
    fn a_lock_fences_writes_that_its_holder_had_not_received_unless_they_knew_a_greater_one() {
        let write = |knew| Standing {
            knew: token(knew),
            ..Standing::default()
        };
        for (knew, received, fenced) in [
            (0, false, true),
            (0, true, false),
            (4, false, true),
            (5, false, false),
        ] {
            let mut met = write(knew);
            assert_eq!(met.meet(token(5), received), fenced, "{knew}");
            assert_eq!(met.fenced, fenced);
            assert!(!met.meet(token(5), received));
        }
    }
}
