//! Tracks peers that are downloading the same content: their chunks, and whether they serve them fast enough.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use p2p_sync_core::ids::DeviceId;

use super::super::part::Bitmap;

/// How long other devices may give nothing before the members that have everything are asked for what these have, too: in
/// intervals at which devices tell each other what they have of a large content.
const PATIENCE: u32 = 2;
/// The same in times that one chunk takes from a member that has everything.
const PATIENCE_IN_CHUNKS: u32 = 3;

/// Where a device begins among those that get a content together.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Rank {
    number: usize,
    of: usize,
}

impl Rank {
    /// Of a device that gets a content alone.
    pub(super) const ALONE: Self = Self { number: 0, of: 1 };

    /// Returns the rank that all of them compute for `me`: the order is that of their identities.
    pub(super) fn among(me: &DeviceId, others: &[DeviceId]) -> Self {
        let others = others.iter().filter(|other| *other != me);
        Self {
            number: others.clone().filter(|other| *other < me).count(),
            of: others.count() + 1,
        }
    }

    /// Returns how many devices get it.
    pub(super) const fn devices(self) -> usize {
        self.of
    }

    /// Returns which of `count` chunks in a row to take first.
    pub(super) const fn first_of(self, count: usize) -> usize {
        count * self.number / self.of
    }
}

/// The other devices that get one content.
#[derive(Debug)]
pub(super) struct Swarm {
    pub(super) rank: Rank,
    patience: Duration,
    holding: BTreeMap<DeviceId, Bitmap>,
    /// What any of them has, as the bytes of a bitmap; empty if nothing is known.
    held: Vec<u8>,
    /// Chunks that they were asked for and have not given.
    asked: BTreeMap<usize, (DeviceId, Instant)>,
    /// When it was first known that one of them has something.
    known_since: Option<Instant>,
    from_swarm: Given,
    from_sources: Given,
    begun: Instant,
}

/// Chunks that came.
#[derive(Debug, Default)]
struct Given {
    count: u32,
    last: Option<Instant>,
}

impl Given {
    fn note(&mut self, now: Instant) {
        self.count = self.count.saturating_add(1);
        self.last = Some(now);
    }
}

impl Swarm {
    /// Begins to get a content; `interval` is that of a large one.
    pub(super) fn new(rank: Rank, interval: Duration, now: Instant) -> Self {
        Self {
            rank,
            patience: interval * PATIENCE,
            holding: BTreeMap::new(),
            held: Vec::new(),
            asked: BTreeMap::new(),
            known_since: None,
            from_swarm: Given { count: 0, last: None },
            from_sources: Given { count: 0, last: None },
            begun: now,
        }
    }

    /// Returns whether some device has a part of it, and not all.
    fn is_active(&self) -> bool {
        self.holding.values().any(|held| !held.is_full())
    }

    /// Returns whether of some device it is known what it has.
    pub(super) fn is_known(&self) -> bool {
        !self.holding.is_empty()
    }

    /// Returns whether a device has got all of it.
    pub(super) fn is_complete(&self, device: &DeviceId) -> bool {
        self.holding.get(device).is_some_and(Bitmap::is_full)
    }

    /// Returns whether the members that were first to have everything are to be spared if the others give enough: not if one
    /// other is complete and nobody else waits, since two give twice as much.
    pub(super) fn is_enough(&self) -> bool {
        self.holding.len() > 1 || self.is_active()
    }

    /// Returns whether there are such devices, or may be: nobody has said yet what it has.
    pub(super) fn is_likely(&self, now: Instant) -> bool {
        let is_new = now.saturating_duration_since(self.begun) < self.patience;
        self.is_active() || (is_new && self.rank != Rank::ALONE)
    }

    /// Returns the chunks that a device has.
    pub(super) fn held_by(&self, device: &DeviceId) -> Option<&Bitmap> {
        self.holding.get(device)
    }

    /// Returns what any of them has, as the bytes of a bitmap; empty if nothing is known.
    pub(super) fn held(&self) -> &[u8] {
        &self.held
    }

    pub(super) fn note_holding(&mut self, device: DeviceId, held: Bitmap, now: Instant) {
        if !held.is_empty() {
            self.known_since.get_or_insert(now);
        }
        self.holding.insert(device, held);
        self.unite();
    }

    /// Forgets a device that is not connected any more.
    pub(super) fn forget(&mut self, device: &DeviceId) {
        if self.holding.remove(device).is_some() {
            self.unite();
        }
    }

    fn unite(&mut self) {
        self.held.clear();
        for held in self.holding.values() {
            self.held.resize(held.as_bytes().len(), 0);
            let bytes = self.held.iter_mut().zip(held.as_bytes());
            bytes.for_each(|(all, its)| *all |= its);
        }
    }

    pub(super) fn note_asked(&mut self, device: DeviceId, index: usize, now: Instant) {
        self.asked.insert(index, (device, now));
    }

    pub(super) fn note_given(&mut self, device: DeviceId, index: usize, now: Instant) {
        match self.asked.remove(&index) {
            Some((asked, _)) if asked == device => self.from_swarm.note(now),
            _ => self.from_sources.note(now),
        }
    }

    /// Notes that a chunk will not come from whom it was asked of.
    pub(super) fn note_refused(&mut self, index: usize) {
        self.asked.remove(&index);
    }

    /// Returns whether they give at least half as much as the members that have everything: these can then be spared for
    /// what nobody else has.
    pub(super) fn is_helping(&self, now: Instant) -> bool {
        let Some(since) = self.known_since else {
            return false;
        };
        let last = self.from_swarm.last.unwrap_or(since);
        let (patience, known_for) = (self.patience(), now.saturating_duration_since(since));
        now.saturating_duration_since(last) < patience
            && (known_for < patience || known_for <= self.source_interval() * 2 * self.from_swarm.count)
    }

    /// Takes out a chunk that was asked for long ago.
    pub(super) fn take_late(&mut self, now: Instant) -> Option<usize> {
        let patience = self.patience();
        let is_late = |asked: &Instant| now.saturating_duration_since(*asked) >= patience;
        let late = self.asked.iter().find(|(_, (_, asked))| is_late(asked));
        let index = *late?.0;
        self.asked.remove(&index);
        Some(index)
    }

    fn patience(&self) -> Duration {
        self.patience.max(self.source_interval() * PATIENCE_IN_CHUNKS)
    }

    /// Returns the time that a chunk takes from the members that have everything.
    fn source_interval(&self) -> Duration {
        let last = self.from_sources.last.unwrap_or(self.begun);
        last.saturating_duration_since(self.begun) / self.from_sources.count.max(1)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const OTHER: DeviceId = DeviceId::new([1; 32]);
    const SOURCE: DeviceId = DeviceId::new([9; 32]);

    #[test]
    fn each_device_finds_its_own_rank_in_the_same_order() {
        let devices = [3, 1, 2].map(|n| DeviceId::new([n; 32]));
        let ranks = devices.map(|me| Rank::among(&me, &devices));
        assert_eq!(ranks.map(|rank| rank.first_of(30)), [20, 0, 10]);
        assert_eq!(Rank::among(&OTHER, &[]), Rank::ALONE);
    }

    #[test]
    fn a_device_that_gives_little_is_not_waited_for() {
        let begun = Instant::now();
        let at = |seconds| begun + Duration::from_secs(seconds);
        let mut swarm = Swarm::new(Rank::ALONE, Duration::from_secs(1), begun);
        assert!(!swarm.is_helping(at(0)));
        let mut held = Bitmap::new(8);
        held.set(0);
        held.set(1);
        swarm.note_holding(OTHER, held, at(1));
        // One chunk a second from the source.
        for second in 1..=4 {
            swarm.note_given(SOURCE, 8 - second, at(second as u64));
        }
        swarm.note_asked(OTHER, 0, at(1));
        swarm.note_asked(OTHER, 1, at(1));
        assert!(swarm.is_helping(at(3)) && swarm.take_late(at(3)).is_none());
        assert!(!swarm.is_helping(at(4)));
        swarm.note_given(OTHER, 0, at(4));
        // One chunk in three seconds is less than half.
        assert!(!swarm.is_helping(at(4)));
        assert_eq!((swarm.take_late(at(5)), swarm.take_late(at(5))), (Some(1), None));
    }
}
