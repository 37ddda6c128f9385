//! Performs users' actions on files, and reports them to the watcher and the invariants.

use p2p_sync_core::engine::FoundBy;
use p2p_sync_core::rel_path::RelPath;

use super::{Event, Work, World};
use crate::actions::{Action, Copying, Hand};
use crate::rng::Rng;

/// Of so many things that users do one is to copy a file slowly.
const COPY_EVERY: u64 = 12;
/// The longest that a copy rests in the middle.
const COPY_RESTS_MAX_MS: u64 = 9_000;

impl World {
    /// A user begins to copy a file, and his program rests in the middle.
    fn begin_copy(&mut self, device: usize, seed: u64) {
        let rng = &mut Rng::new(seed);
        let Some((action, copying)) = self.with_hand(device, |hand| hand.begin_copy(rng)) else {
            return;
        };
        self.acted(device, &action);
        let is_heard = self.devices[device].engine.is_some();
        if is_heard {
            self.devices[device].half_copied.insert(copying.path.clone());
        }
        let rests = rng.between(100, COPY_RESTS_MAX_MS);
        self.at(self.time_ms + rests, Event::EndCopy(device, copying));
    }

    pub(super) fn end_copy(&mut self, device: usize, copying: Copying) {
        self.devices[device].half_copied.remove(&copying.path);
        let action = self.with_hand(device, |hand| hand.end_copy(copying));
        if let Some(action) = action {
            self.acted(device, &action);
        }
    }

    pub(super) fn act(&mut self, device: usize, seed: u64) {
        if seed.is_multiple_of(COPY_EVERY) {
            return self.begin_copy(device, seed);
        }
        let action = self.with_hand(device, |hand| hand.act(&mut Rng::new(seed)));
        if let Some(action) = action {
            self.acted(device, &action);
        }
    }

    /// Notes what a user did; the watcher sees it, or not.
    pub(super) fn acted(&mut self, device: usize, action: &Action) {
        self.trace
            .line(format_args!("{:>8} {device} user: {action}", self.time_ms));
        self.last_activity_ms = self.time_ms;
        let here = &mut self.devices[device];
        let paths: Vec<RelPath> = action.paths.iter().map(|path| here.disk.spelled(path)).collect();
        // What is renamed, replaced or gone is no copy any more.
        here.half_copied
            .retain(|copy| !paths.iter().any(|path| copy == path || copy.is_below(path)));
        here.note_what_is_back();
        here.note_user(&paths);
        let own = paths.iter().filter(|path| path.is_own());
        let contents = own.filter_map(|path| here.disk.lstat(path)?.entry().node.content());
        self.users.unsynced.extend(contents);
        // Where the disk notes no changes, what nobody hears of may look unchanged.
        let is_heard = !here.disk.habits().notes_changes;
        if !here.dice.percent(self.plan.missed_hints) || is_heard {
            let delay = here.dice.between(1, 2_000);
            self.later(device, delay, Work::Look(paths.clone(), FoundBy::Watcher));
        }
        self.note_rot_moved_out(device, &paths);
    }

    pub(super) fn with_hand<T>(&mut self, device: usize, act: impl FnOnce(&mut Hand<'_>) -> T) -> T {
        let shouts = self.devices.iter().any(|each| !each.disk.habits().minds_case);
        let makes_links = self.devices.iter().all(|each| each.disk.habits().has_links);
        let here = &mut self.devices[device];
        // Clocks of two machines do not agree to the nanosecond, even where their skews do to the
        // millisecond: one user's file never has the size and time of another's by chance.
        let now_ns = here.now(self.time_ms).wall_ms.saturating_mul(1_000_000) + device as u64;
        here.set_time(self.time_ms);
        here.disk.set_by_user(true);
        // An install may have put something there just before the daemon died.
        here.note_what_is_back();
        act(&mut Hand {
            users: &mut self.users,
            disk: &here.disk,
            device,
            now_ns: i64::try_from(now_ns).unwrap_or(i64::MAX),
            syncs: self.plan.user_syncs,
            shouts,
            makes_links,
        })
    }
}
