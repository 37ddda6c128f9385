//! The limits of old versions and their clock. Age counts only the time that was observed to pass (`seen`).

use std::collections::BTreeSet;
use std::io;
use std::sync::PoisonError;
use std::time::{Duration, SystemTime};

use p2p_sync_core::rel_path::RelPath;
use p2p_sync_platform::fs::OFlags;

use super::pack::MIN_PACKED;
use super::seen::{self, SeenClock};
use super::{INDEX, Kept, day_number, day_text, millis, place};
use crate::free_space::size_of;

/// The file with the observations of the wall clock, next to the directories of the days.
const CLOCK: &str = "clock";
/// The difference in milliseconds between the wall clock and its last observation that counts as a jump; observations are
/// otherwise made hourly.
const LEAP_MS: u64 = 2 * 3600 * 1000;
/// The file with the time after which versions are thinned: the header, then milliseconds since 1970.
const THINNING: &str = "thinning";
const THINNING_HEADER: &str = "p2p-sync-thinning 1 ";

/// The maximum size of all old versions.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum SizeLimit {
    /// A number of bytes.
    Bytes(u64),
    /// A percentage of the file system that contains the folder.
    Percent(u8),
}

/// The limits for old versions.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Retention {
    /// The maximum age.
    pub keep: Duration,
    /// The maximum total size, in allocated blocks.
    pub max_size: SizeLimit,
}

impl Default for Retention {
    /// 30 days, a quarter of the file system.
    fn default() -> Self {
        Self {
            keep: Duration::from_secs(30 * 24 * 3600),
            max_size: SizeLimit::Percent(25),
        }
    }
}

/// A number of versions and their size.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Purged {
    /// The number of versions.
    pub files: u64,
    /// Their total size in bytes.
    pub bytes: u64,
}

impl Kept {
    /// Returns whether [`maintain`](Self::maintain) has new work: files were kept, or a program has closed one.
    #[must_use]
    pub fn has_grown(&self) -> bool {
        let was_closed = self
            .maintainer
            .try_lock()
            .is_ok_and(|mut state| state.probes.poll(self));
        was_closed || self.state().grown >= MIN_PACKED
    }

    /// Returns whether [`has_grown`](Self::has_grown) is true, or can become true before another file is kept.
    #[must_use]
    pub fn may_need_maintenance(&self) -> bool {
        let is_settled = self
            .maintainer
            .try_lock()
            .is_ok_and(|state| state.probes.is_empty());
        !is_settled || self.state().grown >= MIN_PACKED
    }

    /// Removes versions that are too old, then the oldest ones until the rest is within the size limit. Versions that a program
    /// may still write to (for up to a day) are not removed. Unlike [`maintain`](Self::maintain), it treats all versions alike.
    ///
    /// # Errors
    /// If a directory cannot be read. A version that cannot be removed stays.
    pub fn purge(&self, retention: &Retention, now: SystemTime) -> io::Result<Purged> {
        self.purge_but(retention, &BTreeSet::new(), now)
    }

    /// Returns the last versions of deleted files: of each path where nothing is now, the newest that was kept.
    ///
    /// # Errors
    /// If a directory cannot be read.
    pub fn last_of_deleted(&self, is_there: impl Fn(&RelPath) -> bool) -> io::Result<BTreeSet<RelPath>> {
        let mut paths = BTreeSet::new();
        let mut last = BTreeSet::new();
        for file in self.all()? {
            let Some(path) = file.path.filter(|path| !path.is_own() && !is_there(path)) else {
                continue;
            };
            if paths.insert(path) {
                last.insert(file.place);
            }
        }
        Ok(last)
    }

    /// As [`purge`](Self::purge), but leaves these versions, which do not count towards the size limit.
    ///
    /// # Errors
    /// As [`purge`](Self::purge).
    pub fn purge_but(
        &self,
        retention: &Retention,
        spared: &BTreeSet<RelPath>,
        now: SystemTime,
    ) -> io::Result<Purged> {
        let _maintainer = self.interrupt();
        self.state().grown = 0;
        let (clock, limit) = (self.see_clock(millis(now)), self.limit(retention.max_size));
        let mut items = self.items()?;
        items.retain(|item| place(item.day, &item.record.name).is_none_or(|place| !spared.contains(&place)));
        let mut references = self.references(&items)?;
        let (total, mut doomed, mut bytes) = (references.total(&items), Vec::new(), 0);
        for item in items.iter().filter(|item| !self.is_pinned(item)) {
            let age = Duration::from_millis(clock.age(item.record.kept_at_ms, millis(now)));
            if age > retention.keep || total - bytes > limit {
                bytes += references.release(self, item)?;
                doomed.push(item);
            }
        }
        self.remove_with_chunks(&doomed)?;
        self.remove_empty_days(now)?;
        Ok(Purged {
            files: doomed.len() as u64,
            bytes,
        })
    }

    /// Records the wall clock if it has jumped since the last observation; called before a version is kept with the current time.
    pub(super) fn see_leap(&self, now_ms: u64) {
        let noted = *self.noted.lock().unwrap_or_else(PoisonError::into_inner);
        if noted.is_none_or(|noted| noted.abs_diff(now_ms) > LEAP_MS) {
            self.see_clock(now_ms);
        }
    }

    /// Records the wall clock, so that the next purge can tell how much of a jump to count.
    pub(super) fn see_clock(&self, now_ms: u64) -> SeenClock {
        let mut noted = self.noted.lock().unwrap_or_else(PoisonError::into_inner);
        let mut clock = self.read_clock().unwrap_or_default();
        clock.see(now_ms);
        if noted.is_some_and(|noted| noted.abs_diff(now_ms) < LEAP_MS / 4) {
            return clock;
        }
        *noted = Some(now_ms);
        if let Err(error) = self.write_text(CLOCK, &clock.to_text()) {
            tracing::warn!(%error, "Cannot record the retention timestamp for old versions");
        }
        clock
    }

    fn read_clock(&self) -> Option<SeenClock> {
        SeenClock::from_text(&self.read_text(CLOCK)?)
    }

    /// Returns the time after which versions may be thinned. Those that the first pass finds were kept by an earlier release,
    /// which promised them for the whole retention time.
    pub(super) fn thinning_start(&self, newest_ms: u64) -> u64 {
        let stored = self
            .read_text(THINNING)
            .and_then(|text| text.trim_end().strip_prefix(THINNING_HEADER)?.parse().ok());
        stored.unwrap_or_else(|| {
            if let Err(error) = self.write_text(THINNING, &format!("{THINNING_HEADER}{newest_ms}\n")) {
                tracing::debug!(%error, "Cannot record the start of thinning");
            }
            newest_ms
        })
    }

    fn read_text(&self, name: &str) -> Option<String> {
        let file = self.dir.get().open_file(name).ok()?;
        let mut text = String::new();
        let mut file = io::Read::take(&file, seen::FILE_MAX);
        io::Read::read_to_string(&mut file, &mut text).ok()?;
        Some(text)
    }

    fn write_text(&self, name: &str, text: &str) -> io::Result<()> {
        let new = format!("{name}.new");
        let file = self
            .dir
            .get()
            .open(new.as_str(), OFlags::WRONLY | OFlags::CREATE | OFlags::TRUNC)?;
        io::Write::write_all(&mut &file, text.as_bytes())?;
        file.sync_if_it_can()?;
        Ok(self.dir.get().rename(new.as_str(), &self.dir.get(), name)?)
    }

    pub(super) fn limit(&self, max: SizeLimit) -> u64 {
        match max {
            SizeLimit::Bytes(bytes) => bytes,
            SizeLimit::Percent(percent) => {
                let size = self.dir.get().kernel().and_then(size_of);
                size.map_or(u64::MAX, |(total, _)| total / 100 * u64::from(percent))
            }
        }
    }

    pub(super) fn remove_empty_days(&self, now: SystemTime) -> io::Result<()> {
        for day in self.days()?.into_iter().filter(|day| *day < day_number(now)) {
            if self
                .dir
                .get()
                .open_dir(day_text(day))?
                .names()?
                .iter()
                .all(|name| name == INDEX)
            {
                self.remove_day(day)?;
            }
        }
        Ok(())
    }

    fn remove_day(&self, day: u32) -> io::Result<()> {
        let mut state = self.state();
        if state.open.as_ref().is_some_and(|open| open.day == day) {
            state.open = None;
        }
        state.contents.retain(|(_, of, _)| *of != day);
        drop(state);
        let text = day_text(day);
        let dir = self.dir.get().open_dir(&text)?;
        match dir.remove(INDEX) {
            Ok(()) | Err(p2p_sync_platform::Errno::NOENT) => {}
            Err(e) => return Err(e.into()),
        }
        Ok(self.dir.get().remove_dir(text)?)
    }
}
