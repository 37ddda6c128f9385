//! Limits the age and total size of old versions. Their age counts only the time that was observed to pass (`seen`).

use std::collections::BTreeSet;
use std::io;
use std::sync::PoisonError;
use std::time::{Duration, SystemTime};

use p2p_sync_core::rel_path::RelPath;
use rustix::fs::OFlags;

use super::seen::{self, SeenClock};
use super::{INDEX, Kept, KeptFile, day_and_name, day_number, day_start_ms, day_text, millis, place, prefix};
use crate::free_space::size_of;
use crate::vfs::lstat_at;

/// The number of bytes kept since the last purge that make another one worth its cost.
const WORTH_A_PURGE: u64 = 1 << 30;

/// The file with the observations of the wall clock, next to the directories of the days.
const CLOCK: &str = "clock";
/// The difference in milliseconds between the wall clock and its last observation that counts as a jump; observations are
/// otherwise made hourly.
const LEAP_MS: u64 = 2 * 3600 * 1000;
/// The name of the new `clock` file until it is renamed.
const CLOCK_NEW: &str = "clock.new";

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
    /// The maximum total size; beyond it, the oldest are removed first.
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

/// The result of a purge.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Purged {
    /// The number of removed versions.
    pub files: u64,
    /// Their total size in bytes.
    pub bytes: u64,
}

/// A version that a purge may remove.
struct Candidate {
    kept_at_ms: u64,
    name: Vec<u8>,
    size: u64,
    /// The version's key in the set of contents.
    content: Option<(u64, u32, u64)>,
}

impl Kept {
    /// Returns whether so much was kept since the last purge that another one should run now.
    #[must_use]
    pub fn has_grown(&self) -> bool {
        self.state().grown >= WORTH_A_PURGE
    }

    /// Removes versions that are too old, then the oldest ones until the rest is within the size limit. Versions that a program
    /// may still write to (for up to a day) are not removed.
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
        self.state().grown = 0;
        let (now_ms, limit) = (millis(now), self.limit(retention.max_size));
        let keep_ms = u64::try_from(retention.keep.as_millis()).unwrap_or(u64::MAX);
        let clock = self.see_clock(now_ms);
        let is_old = |kept_at_ms| clock.age(kept_at_ms, now_ms) > keep_ms;
        let mut total = self.total(spared)?;
        let mut purged = Purged::default();
        for day in self.days()? {
            if total <= limit && !is_old(day_start_ms(day)) {
                break;
            }
            let dir = self.dir.open_dir(day_text(day))?;
            let mut left = false;
            for file in self.candidates(day)? {
                if !spared.is_empty() && place(day, &file.name).is_some_and(|place| spared.contains(&place)) {
                    left = true;
                    continue;
                }
                let goes = is_old(file.kept_at_ms) || total > limit;
                if !goes || self.state().pinned.contains(&(day, file.name.clone())) {
                    left = true;
                    continue;
                }
                if let Err(error) = dir.remove(&file.name) {
                    tracing::warn!(day, %error, "Cannot remove an old version");
                    left = true;
                    continue;
                }
                if let Some(key) = file.content {
                    self.state().contents.remove(&key);
                }
                total -= file.size.min(total);
                purged.files += 1;
                purged.bytes += file.size;
            }
            if !left && day < day_number(now) {
                self.remove_day(day)?;
            }
        }
        Ok(purged)
    }

    /// Removes these versions at the user's request. A version that was written to since it was listed stays, because its content
    /// is a different one.
    ///
    /// # Errors
    /// If a version cannot be removed; those before it are removed.
    pub fn forget(&self, files: &[KeptFile]) -> io::Result<Purged> {
        let mut purged = Purged::default();
        for file in files {
            let (day, name) = day_and_name(&file.place)?;
            let dir = self.dir.open_dir(day_text(day))?;
            let fingerprint = lstat_at(&dir, &name)?.map(|stat| stat.fingerprint());
            if fingerprint.is_none_or(|now| (now.size, now.mtime_ns) != (file.size, file.mtime_ns)) {
                continue;
            }
            dir.remove(&name)?;
            self.state().pinned.remove(&(day, name));
            purged.files += 1;
            purged.bytes += file.size;
        }
        Ok(purged)
    }

    /// Records the wall clock if it has jumped since the last observation; called before a version is kept with the current time.
    pub(super) fn see_leap(&self, now_ms: u64) {
        let noted = *self.noted.lock().unwrap_or_else(PoisonError::into_inner);
        if noted.is_none_or(|noted| noted.abs_diff(now_ms) > LEAP_MS) {
            self.see_clock(now_ms);
        }
    }

    /// Records the wall clock, so that the next purge can tell how much of a jump to count.
    fn see_clock(&self, now_ms: u64) -> SeenClock {
        let mut noted = self.noted.lock().unwrap_or_else(PoisonError::into_inner);
        *noted = Some(now_ms);
        let mut clock = self.read_clock().unwrap_or_default();
        clock.see(now_ms);
        if let Err(error) = self.write_clock(&clock) {
            tracing::warn!(%error, "Cannot record the retention timestamp for old versions");
        }
        clock
    }

    fn read_clock(&self) -> Option<SeenClock> {
        let file = self.dir.open_file(CLOCK).ok()?;
        let mut text = String::new();
        let mut file = io::Read::take(&file, seen::FILE_MAX);
        io::Read::read_to_string(&mut file, &mut text).ok()?;
        SeenClock::from_text(&text)
    }

    fn write_clock(&self, clock: &SeenClock) -> io::Result<()> {
        let flags = OFlags::WRONLY | OFlags::CREATE | OFlags::TRUNC;
        let file = self.dir.open(CLOCK_NEW, flags)?;
        io::Write::write_all(&mut &file, clock.to_text().as_bytes())?;
        file.sync_if_it_can()?;
        Ok(self.dir.rename(CLOCK_NEW, &self.dir, CLOCK)?)
    }

    fn limit(&self, max: SizeLimit) -> u64 {
        match max {
            SizeLimit::Bytes(bytes) => bytes,
            SizeLimit::Percent(percent) => {
                let size = self.dir.kernel().and_then(size_of);
                size.map_or(u64::MAX, |(total, _)| total / 100 * u64::from(percent))
            }
        }
    }

    fn total(&self, spared: &BTreeSet<RelPath>) -> io::Result<u64> {
        let mut total: u64 = 0;
        for day in self.days()? {
            let dir = self.dir.open_dir(day_text(day))?;
            let counts = |name: &&Vec<u8>| {
                *name != INDEX && place(day, name).is_none_or(|place| !spared.contains(&place))
            };
            for name in dir.names()?.iter().filter(counts) {
                let size = lstat_at(&dir, name)?.map_or(0, |stat| stat.size);
                total = total.saturating_add(size);
            }
        }
        Ok(total)
    }

    /// Returns the versions of a day, oldest first; those without a record come first.
    fn candidates(&self, day: u32) -> io::Result<Vec<Candidate>> {
        let dir = self.dir.open_dir(day_text(day))?;
        let records = self.records(day)?;
        let mut files = Vec::new();
        for name in dir.names()?.into_iter().filter(|name| name != INDEX) {
            let Some(stat) = lstat_at(&dir, &name)? else {
                continue;
            };
            let record = records.get(&name);
            files.push(Candidate {
                kept_at_ms: record.map_or_else(|| day_start_ms(day), |(_, record)| record.kept_at_ms),
                size: stat.size,
                content: record.and_then(|(at, record)| Some((prefix(&record.content?), day, *at))),
                name,
            });
        }
        files.sort_by(|a, b| (a.kept_at_ms, &a.name).cmp(&(b.kept_at_ms, &b.name)));
        Ok(files)
    }

    fn remove_day(&self, day: u32) -> io::Result<()> {
        let mut state = self.state();
        if state.open.as_ref().is_some_and(|open| open.day == day) {
            state.open = None;
        }
        state.contents.retain(|(_, of, _)| *of != day);
        drop(state);
        let text = day_text(day);
        let dir = self.dir.open_dir(&text)?;
        match dir.remove(INDEX) {
            Ok(()) | Err(rustix::io::Errno::NOENT) => {}
            Err(e) => return Err(e.into()),
        }
        Ok(self.dir.remove_dir(text)?)
    }
}
