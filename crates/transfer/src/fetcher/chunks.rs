//! Tracks which chunks of a download have been requested from which member.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Instant;

use p2p_sync_core::ids::DeviceId;

use super::super::part::{Bitmap, Part};
use super::store::Ask;
use super::swarm::{Rank, Swarm};

/// Chunks asked of one member and not answered: 16 MiB keep a link of 1 Gbit/s and 100 ms busy.
pub(super) const MAX_WINDOW: usize = 16;
/// As many of a small content that many devices are getting, and the part of each device's share otherwise.
const MIN_WINDOW: usize = 2;
const PARTS_OF_SHARE: usize = 16;
/// Chunks that a member may lack though it has given fewer.
const MIN_LACKING: usize = 16;
/// Chunks that a member may lack at most: they are looked through each time that it is asked.
const MAX_LACKING: usize = 1024;

/// The chunks of a content under way.
#[derive(Debug)]
pub(super) struct Chunks {
    pub(super) part: Arc<Part>,
    pub(super) have: Bitmap,
    /// Chunks that were asked for, unless nobody answered.
    asked: Bitmap,
    /// Bytes of the bitmaps before the first with a chunk that is neither had nor asked for.
    passed: usize,
    /// What members lack of it: their file has changed since, most likely.
    lacking: BTreeMap<DeviceId, Lacking>,
    /// The members that are getting it themselves.
    swarm: Swarm,
    pub(super) unsaved_bytes: u64,
    pub(super) saved_at: Instant,
}

/// What one member has and lacks of a content.
#[derive(Debug, Default)]
struct Lacking {
    had: usize,
    chunks: BTreeSet<usize>,
}

impl Lacking {
    /// Returns whether it has so little that it is not worth to be asked for more.
    fn is_useless(&self) -> bool {
        let count = self.chunks.len();
        count > MAX_LACKING || count > MIN_LACKING.max(self.had)
    }
}

impl Chunks {
    /// Devices that get a content at the same time begin at different places, so that they have something to give to each
    /// other.
    pub(super) fn new(part: Arc<Part>, have: Bitmap, swarm: Swarm) -> Self {
        Self {
            asked: Bitmap::new(have.chunks()),
            part,
            have,
            passed: 0,
            lacking: BTreeMap::new(),
            swarm,
            unsaved_bytes: 0,
            saved_at: Instant::now(),
        }
    }

    /// Returns the chunk to ask of a member next. One that has everything is asked for what no other has; for the rest, too,
    /// if those give little. One that got everything from others gives whatever is missing, and so spares them.
    pub(super) fn next(&mut self, device: DeviceId, has_all: bool, now: Instant) -> Option<usize> {
        let bytes = self.have.as_bytes().len();
        while self.passed < bytes && self.open_bits(self.passed) == 0 {
            self.passed += 1;
        }
        let next = if has_all && !self.swarm.is_complete(&device) {
            let next = self.next_unshared(device);
            next.or_else(|| self.next_shared(device, now))?
        } else {
            let next = self.next_of_swarm(device)?;
            self.swarm.note_asked(device, next, now);
            next
        };
        self.asked.set(next);
        Some(next)
    }

    /// Returns a chunk that a member has that is getting the content itself.
    fn next_of_swarm(&self, device: DeviceId) -> Option<usize> {
        let held = self.swarm.held_by(&device)?;
        self.open()
            .find(|index| held.has(*index) && !self.lacks(device, *index))
    }

    /// Returns a chunk that no other device of the swarm has. Each takes from its own place among those that are left, so that
    /// they seldom take the same.
    fn next_unshared(&self, device: DeviceId) -> Option<usize> {
        let held = self.swarm.held();
        let unshared = |at: usize| self.open_bits(at) & !held.get(at).copied().unwrap_or(0);
        let count = |at: usize| unshared(at).count_ones() as usize;
        let bytes = self.passed..self.have.as_bytes().len();
        let mut before = match self.swarm.rank {
            Rank::ALONE => 0,
            rank => rank.first_of(bytes.clone().map(count).sum()),
        };
        let first = bytes.clone().find(|at| {
            let is_here = before < count(*at);
            before -= if is_here { 0 } else { count(*at) };
            is_here
        })?;
        let around = (first..bytes.end).chain(bytes.start..=first);
        let chunks = around.flat_map(|at| set_bits(at, unshared(at)));
        chunks.skip(before).find(|index| !self.lacks(device, *index))
    }

    /// Returns a chunk that others of the swarm have, if these give little or are few.
    fn next_shared(&mut self, device: DeviceId, now: Instant) -> Option<usize> {
        if self.swarm.is_enough() && self.swarm.is_helping(now) {
            return None;
        }
        let open = self.open().find(|index| !self.lacks(device, *index));
        open.or_else(|| self.swarm.take_late(now))
    }

    /// Returns the chunks that are neither had nor asked for.
    fn open(&self) -> impl Iterator<Item = usize> + '_ {
        let bytes = self.passed..self.have.as_bytes().len();
        bytes.flat_map(|at| set_bits(at, self.open_bits(at)))
    }

    /// Returns one byte of their bitmap.
    fn open_bits(&self, at: usize) -> u8 {
        let chunks = self.have.chunks() - at * 8;
        let all = if chunks < 8 { (1 << chunks) - 1 } else { u8::MAX };
        all & !(self.have.as_bytes()[at] | self.asked.as_bytes()[at])
    }

    /// Requeues a chunk.
    pub(super) fn ask_again(&mut self, index: usize) {
        self.asked.unset(index);
        self.swarm.note_refused(index);
        self.passed = self.passed.min(index / 8);
    }

    /// Notes a chunk that a member gave.
    pub(super) fn got(&mut self, device: DeviceId, index: usize, now: Instant) {
        self.have.set(index);
        self.swarm.note_given(device, index, now);
        self.lacking.entry(device).or_default().had += 1;
    }

    /// Notes that a member lacks a chunk.
    pub(super) fn note_lacking(&mut self, device: DeviceId, index: usize) {
        self.lacking.entry(device).or_default().chunks.insert(index);
    }

    /// Notes what a member has that is getting the content, too.
    pub(super) fn note_holding(&mut self, device: DeviceId, held: &[u8], now: Instant) {
        if let Some(held) = Bitmap::from_bytes(held, self.have.chunks()) {
            if let Some(lacking) = self.lacking.get_mut(&device) {
                lacking.chunks.retain(|index| !held.has(*index));
            }
            self.swarm.note_holding(device, held, now);
        }
    }

    /// Forgets what a member has that is not connected any more.
    pub(super) fn forget(&mut self, device: &DeviceId) {
        self.swarm.forget(device);
    }

    /// Has this device ask the members that have everything from another place on.
    pub(super) const fn set_rank(&mut self, rank: Rank) {
        self.swarm.rank = rank;
    }

    /// Returns how many chunks are not had.
    pub(super) const fn missing(&self) -> usize {
        self.have.chunks() - self.have.count()
    }

    /// Returns whether other devices are getting it, too, or got it.
    pub(super) fn is_shared(&self) -> bool {
        self.swarm.is_known()
    }

    /// Returns how many chunks may be asked of one member and not answered. If others get the content, too, what is asked for
    /// twice because nobody knew is to be a small part of it.
    pub(super) fn window(&self, now: Instant) -> usize {
        if self.swarm.is_likely(now) {
            let share = self.have.chunks() / self.swarm.rank.devices();
            (share / PARTS_OF_SHARE).clamp(MIN_WINDOW, MAX_WINDOW)
        } else {
            MAX_WINDOW
        }
    }

    fn lacks(&self, device: DeviceId, index: usize) -> bool {
        let lacking = self.lacking.get(&device);
        lacking.is_some_and(|lacking| lacking.chunks.contains(&index))
    }

    /// Returns whether a member can give none of what is missing: it lacks all of that, or most of the content.
    pub(super) fn is_done(&self, device: DeviceId) -> bool {
        let Some(lacking) = self.lacking.get(&device) else {
            return false;
        };
        let refused_all = || self.have.missing().all(|index| lacking.chunks.contains(&index));
        lacking.is_useless() || (self.missing() <= lacking.chunks.len() && refused_all())
    }

    /// Returns whether an ask is one of this run of the job.
    pub(super) fn asked(&self, ask: &Ask) -> bool {
        ask.part
            .as_ref()
            .is_some_and(|part| Arc::ptr_eq(part, &self.part))
    }
}

/// Returns the numbers of the bits that are set in byte `at` of a bitmap.
fn set_bits(at: usize, byte: u8) -> impl Iterator<Item = usize> {
    (0..8)
        .filter(move |bit| byte >> bit & 1 == 1)
        .map(move |bit| at * 8 + bit)
}

#[cfg(test)]
mod tests {
    use std::collections::VecDeque;
    use std::sync::LazyLock;
    use std::sync::atomic::AtomicBool;
    use std::time::Duration;

    use p2p_sync_core::content::Manifest;
    use tempfile::TempDir;

    use super::*;
    use crate::disk::Folder;
    use crate::tests::{Known, manifest_of};

    const CHUNKS: usize = 100;
    const ORIGIN: DeviceId = DeviceId::new([0; 32]);

    fn member(number: usize) -> DeviceId {
        DeviceId::new([number as u8 + 1; 32])
    }

    /// Returns the chunks of as many devices that get a content at the same time.
    fn begin(devices: usize, now: Instant) -> (TempDir, Vec<Chunks>) {
        let dir = TempDir::new().unwrap();
        std::fs::create_dir(dir.path().join(".p2p-sync")).unwrap();
        let folder = Arc::new(Folder::open(dir.path()).unwrap());
        static MANIFEST: LazyLock<Manifest> = LazyLock::new(|| manifest_of(&vec![1; CHUNKS << 20]));
        let manifest = MANIFEST.clone();
        let known = Known::new("nowhere", manifest.clone(), None);
        let stop = AtomicBool::new(false);
        let (part, have) = Part::open(&folder, &known, manifest, &mut vec![0; 1 << 20], &stop).unwrap();
        let part = Arc::new(part);
        let ids: Vec<DeviceId> = (0..devices).map(member).collect();
        let begin = |me| {
            let swarm = Swarm::new(Rank::among(me, &ids), Duration::from_secs(1), now);
            Chunks::new(Arc::clone(&part), have.clone(), swarm)
        };
        (dir, ids.iter().map(begin).collect())
    }

    /// Devices that all send at most ten chunks a second, and know what the others have with a second's delay. Device 0 is
    /// the origin. Returns the chunks that it sent and how long it took, in tenths of a second.
    fn share(receivers: usize, is_awake: impl Fn(usize) -> bool) -> (usize, usize) {
        let begun = Instant::now();
        let (_dir, mut devices) = begin(receivers, begun);
        let awake: Vec<usize> = (0..receivers).filter(|it| is_awake(*it)).collect();
        let device = |sender: usize| DeviceId::new([sender as u8; 32]);
        // For each sender what it is asked for by each receiver.
        let mut queues = vec![vec![VecDeque::new(); receivers]; receivers + 1];
        let (mut sent, mut turns) = (0, vec![0; receivers + 1]);
        for tick in 1.. {
            let now = begun + Duration::from_millis(100) * tick;
            for me in &awake {
                for sender in std::iter::once(0).chain(awake.iter().filter(|it| *it != me).map(|it| it + 1)) {
                    let (chunks, queue) = (&mut devices[*me], &mut queues[sender][*me]);
                    while queue.len() < chunks.window(now)
                        && let Some(index) = chunks.next(device(sender), sender == 0, now)
                    {
                        queue.push_back(index);
                    }
                }
            }
            for (sender, asked) in queues.iter_mut().enumerate() {
                let mut next = (0..receivers).map(|n| (turns[sender] + n) % receivers);
                let Some(me) = next.find(|me| !asked[*me].is_empty()) else {
                    continue;
                };
                turns[sender] = me + 1;
                let index = asked[me].pop_front().unwrap();
                sent += usize::from(sender == 0);
                devices[me].got(device(sender), index, now);
            }
            if awake.iter().all(|it| devices[*it].have.is_full()) {
                return (sent, tick as usize);
            }
            if tick % 10 == 0 {
                let held: Vec<Vec<u8>> = devices.iter().map(|it| it.have.as_bytes().to_vec()).collect();
                for me in &awake {
                    for other in awake.iter().filter(|other| *other != me) {
                        devices[*me].note_holding(member(*other), &held[*other], now);
                    }
                }
            }
        }
        unreachable!("It ends when all have everything");
    }

    #[test]
    fn devices_that_get_a_content_together_have_most_of_it_from_each_other() {
        for (receivers, is_awake) in [
            (1, [true; 8]),
            (2, [true; 8]),
            (4, [true; 8]),
            (8, [true; 8]),
            (8, [true, true, false, false, true, false, true, false]),
        ] {
            let (sent, took) = share(receivers, |it| is_awake[it]);
            assert!(sent <= CHUNKS * 3 / 2, "{receivers}: {sent} chunks");
            assert!(took <= CHUNKS * 2, "{receivers}: {took} tenths of a second");
        }
    }

    #[test]
    fn a_chunk_that_did_not_come_is_asked_for_again_of_who_has_it() {
        let now = Instant::now();
        let (_dir, devices) = begin(1, now);
        let mut chunks = devices.into_iter().next().unwrap();
        let asked: Vec<usize> = std::iter::from_fn(|| chunks.next(ORIGIN, true, now)).collect();
        assert_eq!(asked, (0..CHUNKS).collect::<Vec<_>>());
        asked[1..]
            .iter()
            .for_each(|index| chunks.got(ORIGIN, *index, now));
        assert_eq!(chunks.next(member(1), true, now), None);
        chunks.note_lacking(ORIGIN, 0);
        assert!(chunks.is_done(ORIGIN) && !chunks.is_done(member(1)));
        chunks.ask_again(0);
        assert_eq!(chunks.next(ORIGIN, true, now), None);
        assert_eq!(chunks.next(member(1), true, now), Some(0));
    }

    #[test]
    fn what_a_member_lacked_is_asked_of_it_once_it_has_it() {
        let now = Instant::now();
        let (_dir, devices) = begin(1, now);
        let mut chunks = devices.into_iter().next().unwrap();
        // It was taken for one that has everything, since it had all that was there before.
        assert_eq!(chunks.next(member(1), true, now), Some(0));
        chunks.note_lacking(member(1), 0);
        chunks.ask_again(0);
        assert_eq!(chunks.next(member(1), false, now), None);
        let mut held = Bitmap::new(CHUNKS);
        held.set(0);
        chunks.note_holding(member(1), held.as_bytes(), now);
        assert_eq!(chunks.next(member(1), false, now), Some(0));
        assert_eq!(chunks.next(member(1), false, now), None);
    }

    #[test]
    fn a_device_asks_from_another_place_on_once_one_more_gets_it() {
        let now = Instant::now();
        let (_dir, devices) = begin(1, now);
        let mut chunks = devices.into_iter().next().unwrap();
        assert_eq!(chunks.next(ORIGIN, true, now), Some(0));
        chunks.set_rank(Rank::among(&member(1), &[member(0)]));
        assert_eq!(chunks.next(ORIGIN, true, now), Some(CHUNKS / 2));
    }

    #[test]
    fn who_comes_late_has_it_from_those_that_are_done_and_does_not_wait() {
        let now = Instant::now();
        let (_dir, devices) = begin(3, now);
        let mut chunks = devices.into_iter().next().unwrap();
        let all = [u8::MAX; CHUNKS.div_ceil(8)];
        chunks.note_holding(member(1), &all, now);
        // One more source makes it faster.
        assert!(chunks.next(member(1), true, now).is_some());
        assert!(chunks.next(ORIGIN, true, now).is_some());
        chunks.note_holding(member(2), &all, now);
        assert!(chunks.next(member(1), true, now).is_some());
        assert!(chunks.next(member(2), true, now).is_some());
        assert_eq!(chunks.next(ORIGIN, true, now), None);
        // They give nothing: that has to be looked for, since nobody will say so.
        assert!(chunks.is_shared());
        let later = now + Duration::from_secs(5);
        assert!(chunks.next(ORIGIN, true, later).is_some());
    }
}
