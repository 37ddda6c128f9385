//! Debounces watcher hints. It does no IO; time is passed in.
//!
//! | hint | scanned |
//! |---|---|
//! | directory made, entry moved here, file closed after writing | at once |
//! | file or link made | after [`NEW_DELAY`], since its close nearly always follows |
//! | entry removed or moved away | after [`GONE_DELAY`] |
//! | entry moved within the folder | both ends together after [`RENAME_DELAY`] |
//! | written or changed in mode or time | after [`QUIET_MIN`] of quiet |
//! | made or truncated here, written, and not closed | once more when it counts as finished (`open_files`) |
//!
//! If a path changes again soon after a scan, its quiet period doubles, up to [`QUIET_MAX`]. No path waits
//! longer than [`WAIT_MAX`].
//!
//! A stream of edits below one top-level directory is handed out in batches, since each batch costs every device several syncs.
//! **No other hint waits for a batch, or overtakes an earlier edit:** a new directory needs its watch, and a copy of a private file is
//! recognised only if that was scanned first.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use p2p_sync_core::file_set::sqlite::Sidecar;
use p2p_sync_core::rel_path::RelPath;

use super::open_files::{Filled, OpenFiles, WAIT_MAX};

/// A file's first write and close follow its making within microseconds, unless it is copied slowly.
pub(super) const NEW_DELAY: Duration = Duration::from_millis(10);
/// A removal waits for the other half of a rename or of a save that removes first.
pub(crate) const GONE_DELAY: Duration = Duration::from_millis(300);
/// Many programs save by renaming the old file and writing a new one at its path, which must not seem to be gone in between.
pub(super) const RENAME_DELAY: Duration = Duration::from_millis(25);
/// Quiet after which a file that was written but not closed is looked at.
pub(super) const QUIET_MIN: Duration = Duration::from_millis(100);
/// Longest quiet asked of a hot file.
pub(super) const QUIET_MAX: Duration = Duration::from_secs(2);
/// Longest wait of a database's log or journal: the scanner finds a committed state even if the writer never rests.
const SIDECAR_WAIT: Duration = Duration::from_secs(3);
/// A path has cooled down after this many times the quiet asked of it: 400 ms after a first look, so that two saves in
/// a row are both fast.
const COOL_FACTOR: u32 = 4;
/// Paths waiting at once; more count as an overflow, for a scan is cheaper then.
pub(super) const PENDING_MAX: usize = 65_536;
/// Paths remembered as hot; with more, all count as cool.
const HOT_MAX: usize = 16_384;
/// Quiet after an overflow before it is reported, so that one storm makes one scan.
pub(super) const OVERFLOW_QUIET: Duration = Duration::from_secs(1);
/// Longest wait of an overflow.
const OVERFLOW_WAIT: Duration = Duration::from_secs(30);
/// Paths handed out at once.
const BATCH_MAX: usize = 4096;
/// A pause of this length between two edited files ends a stream.
const STREAM_PAUSE: Duration = Duration::from_millis(50);
/// The number of paths of a stream that are handed out without waiting for more.
const STREAM_FROM: usize = 64;
/// The longest time between two batches of a stream.
const STREAM_BATCH: Duration = Duration::from_secs(1);

/// What the kernel reported about a path.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Kind {
    NewFile,
    NewDir,
    Closed,
    Written,
    /// Its mode, time or owner changed.
    Touched,
    Gone,
}

/// What is to be done now.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Due {
    Paths(Vec<RelPath>),
    Overflow,
    /// New files that may be finished: to be looked at for holes.
    Look(Vec<RelPath>),
}

#[derive(Debug)]
struct Pending {
    first: Instant,
    due: Instant,
    /// Whether all its hints were edits of a stream.
    is_streamed: bool,
}

#[derive(Debug)]
struct Heat {
    quiet: Duration,
    seen: Instant,
}

impl Heat {
    fn is_hot(&self, now: Instant) -> bool {
        now.saturating_duration_since(self.seen) < self.quiet * COOL_FACTOR
    }

    /// Returns whether a path that is looked at now was hot when its hint came, one quiet ago.
    fn waited_hot(&self, now: Instant) -> bool {
        now.saturating_duration_since(self.seen) < self.quiet * (COOL_FACTOR + 1)
    }
}

/// Files that were edited without a pause in between.
#[derive(Debug)]
struct Stream {
    /// Their top-level directory.
    top: Option<RelPath>,
    paths: usize,
    last_path: Instant,
    last_batch: Instant,
}

/// See the module.
#[derive(Debug, Default)]
pub(super) struct Coalescer {
    pending: BTreeMap<RelPath, Pending>,
    order: BTreeSet<(Instant, RelPath)>,
    /// Pending paths for which a caller waits, with the time by which they are due however often they change.
    hurried: BTreeMap<RelPath, Instant>,
    heat: BTreeMap<RelPath, Heat>,
    open: OpenFiles,
    stream: Option<Stream>,
    /// The last time at which a path outside a stream is due.
    prompt_until: Option<Instant>,
    /// First and last overflow that is not reported yet.
    overflow: Option<(Instant, Instant)>,
}

impl Coalescer {
    /// Takes a hint.
    pub(super) fn hint(&mut self, path: RelPath, kind: Kind, now: Instant) {
        if !self.pending.contains_key(&path) && self.pending.len() >= PENDING_MAX {
            self.overflow(now);
            return;
        }
        self.note_open(&path, kind, now);
        let hot = self.heat.get(&path).filter(|h| h.is_hot(now)).map(|h| h.quiet);
        let delay = match (kind, hot) {
            (Kind::NewDir, _) | (Kind::Closed, None) => Duration::ZERO,
            (Kind::NewFile, None) => NEW_DELAY,
            (Kind::Written | Kind::Touched, None) => QUIET_MIN,
            (Kind::Gone, hot) => hot.unwrap_or_default().max(GONE_DELAY),
            (Kind::NewFile | Kind::Closed | Kind::Written | Kind::Touched, Some(quiet)) => quiet,
        };
        let first = self.pending.get(&path).map_or(now, |p| p.first);
        let mut longest = WAIT_MAX;
        if let Some((_, database)) = Sidecar::by_name(&path) {
            // A new database stays open, but is no half-finished copy.
            self.open.closed(&database);
            longest = SIDECAR_WAIT;
        }
        let is_streamed = matches!(kind, Kind::Written | Kind::Closed) && self.joins_stream(&path, now);
        self.set_due(path, first, (now + delay).min(first + longest), is_streamed);
    }

    /// Counts an edit; returns whether it is part of the current stream.
    fn joins_stream(&mut self, path: &RelPath, now: Instant) -> bool {
        if let Some(pending) = self.pending.get(path) {
            return pending.is_streamed;
        }
        let top = path.ancestors().last();
        self.stream
            .take_if(|stream| stream.last_path + STREAM_PAUSE <= now);
        let stream = self.stream.get_or_insert_with(|| Stream {
            top: top.clone(),
            paths: 0,
            last_path: now,
            last_batch: now,
        });
        if stream.top == top {
            (stream.paths, stream.last_path) = (stream.paths + 1, now);
        }
        stream.top == top
    }

    fn note_open(&mut self, path: &RelPath, kind: Kind, now: Instant) {
        match kind {
            Kind::NewFile => self.open.made(path, now),
            Kind::Written => self.open.written(path, now),
            Kind::Touched => {}
            Kind::Closed | Kind::Gone | Kind::NewDir => self.open.closed(path),
        }
    }

    /// Returns whether a new file is still being written, for all that is known; there will be a hint when it is not.
    pub(super) fn is_unfinished(&self, path: &RelPath, now: Instant) -> bool {
        self.open.is_unfinished(path, now)
    }

    pub(super) const fn open(&self) -> &OpenFiles {
        &self.open
    }

    /// Makes a file that a program has open for writing count as a new one.
    pub(super) fn found_open(&mut self, path: &RelPath, now: Instant) {
        if !self.open.contains(path) {
            self.open.made(path, now);
        }
        self.open.written(path, now);
    }

    /// Takes both ends of a rename within the folder.
    pub(super) fn renamed(&mut self, from: RelPath, to: RelPath, now: Instant) {
        self.open.closed(&from);
        self.open.closed(&to);
        // What is written at a hot path is looked at later, so that what went from there must wait as long.
        let hot = self.heat.get(&from).filter(|h| h.is_hot(now)).map(|h| h.quiet);
        let delay = hot.unwrap_or_default().max(RENAME_DELAY);
        for path in [from, to] {
            let first = self.pending.get(&path).map_or(now, |p| p.first);
            self.set_due(path, first, (now + delay).min(first + WAIT_MAX), false);
        }
    }

    /// Notes that hints were lost.
    pub(super) fn overflow(&mut self, now: Instant) {
        let first = self.overflow.map_or(now, |(first, _)| first);
        self.overflow = Some((first, now));
        // That one was closed may be among what was lost.
        self.open.clear();
        self.pending.clear();
        self.order.clear();
        self.hurried.clear();
    }

    /// Makes the paths that are pending now due within [`QUIET_MAX`].
    pub(super) fn hurry(&mut self, now: Instant) {
        for path in self.pending.keys() {
            self.hurried.entry(path.clone()).or_insert(now + QUIET_MAX);
        }
    }

    /// Returns whether a change from before the last [`hurry`](Self::hurry) may not have been handed out yet.
    pub(super) fn is_hurrying(&self) -> bool {
        !self.hurried.is_empty() || self.overflow.is_some()
    }

    /// Returns how much there is to come.
    pub(super) fn waiting(&self) -> usize {
        self.pending.len() + usize::from(self.overflow.is_some())
    }

    pub(super) const fn has_overflowed(&self) -> bool {
        self.overflow.is_some()
    }

    pub(super) fn is_pending(&self, path: &RelPath) -> bool {
        self.pending.contains_key(path)
    }

    /// Returns when [`poll`](Self::poll) has something next.
    pub(super) fn deadline(&self) -> Option<Instant> {
        let paths = self.paths_due();
        let overflow = self
            .overflow
            .map(|(first, last)| (last + OVERFLOW_QUIET).min(first + OVERFLOW_WAIT));
        [paths, overflow, self.open.deadline()]
            .into_iter()
            .flatten()
            .min()
    }

    /// Returns when the next paths are handed out.
    fn paths_due(&self) -> Option<Instant> {
        let due = Some(self.order.first()?.0);
        let may_wait = due > self.prompt_until && self.hurried.is_empty() && self.pending.len() < BATCH_MAX;
        let stream = self
            .stream
            .as_ref()
            .filter(|stream| may_wait && stream.paths > STREAM_FROM);
        due.max(stream.map(|it| (it.last_path + STREAM_PAUSE).min(it.last_batch + STREAM_BATCH)))
    }

    /// Returns what is due, sorted by path.
    pub(super) fn poll(&mut self, now: Instant) -> Option<Due> {
        if let Some((first, last)) = self.overflow
            && now >= (last + OVERFLOW_QUIET).min(first + OVERFLOW_WAIT)
        {
            self.overflow = None;
            return Some(Due::Overflow);
        }
        let ended = self.open.ended(now);
        if !ended.is_empty() {
            return Some(Due::Look(ended));
        }
        self.paths_due().filter(|due| *due <= now)?;
        if let Some(stream) = &mut self.stream {
            stream.last_batch = now;
        }
        let mut paths = Vec::new();
        while paths.len() < BATCH_MAX
            && let Some((due, _)) = self.order.first()
            && *due <= now
            && let Some((_, path)) = self.order.pop_first()
        {
            self.pending.remove(&path);
            self.hurried.remove(&path);
            self.warm(path.clone(), now);
            paths.push(path);
        }
        paths.sort();
        Some(Due::Paths(paths))
    }

    /// Takes what was seen of files that [`Due::Look`] named.
    pub(super) fn looked_at(&mut self, files: Vec<(RelPath, Option<Filled>)>, now: Instant) {
        for (path, filled) in files {
            if self.open.looked_at(&path, filled, now) && !self.pending.contains_key(&path) {
                self.set_due(path, now, now, false);
            }
        }
    }

    fn set_due(&mut self, path: RelPath, first: Instant, due: Instant, is_streamed: bool) {
        let due = self.hurried.get(&path).map_or(due, |latest| due.min(*latest));
        self.prompt_until = self.prompt_until.max((!is_streamed).then_some(due));
        if let Some(old) = self.pending.insert(
            path.clone(),
            Pending {
                first,
                due,
                is_streamed,
            },
        ) {
            self.order.remove(&(old.due, path.clone()));
        }
        self.order.insert((due, path));
    }

    /// Notes that a path is looked at now: a hint soon after it finds it hot.
    fn warm(&mut self, path: RelPath, now: Instant) {
        if self.heat.len() >= HOT_MAX {
            self.heat.retain(|_, h| h.is_hot(now));
            if self.heat.len() >= HOT_MAX {
                self.heat.clear();
            }
        }
        let heat = self.heat.entry(path).or_insert(Heat {
            quiet: QUIET_MIN / 2,
            seen: now,
        });
        heat.quiet = if heat.waited_hot(now) {
            (heat.quiet * 2).min(QUIET_MAX)
        } else {
            QUIET_MIN
        };
        heat.seen = now;
    }
}

#[cfg(test)]
mod tests {
    use super::super::open_files::OPEN_QUIET;
    use super::*;

    /// Polls where no file has holes.
    fn poll(c: &mut Coalescer, now: Instant) -> Option<Due> {
        while let Some(due) = c.poll(now) {
            let Due::Look(files) = due else { return Some(due) };
            c.looked_at(files.into_iter().map(|path| (path, None)).collect(), now);
        }
        None
    }

    fn rel(s: &str) -> RelPath {
        RelPath::parse(s).unwrap()
    }

    fn paths(names: &[&str]) -> Option<Due> {
        Some(Due::Paths(names.iter().map(|n| rel(n)).collect()))
    }

    const fn ms(ms: u64) -> Duration {
        Duration::from_millis(ms)
    }

    #[test]
    fn closed_files_and_new_directories_are_due_at_once() {
        let (mut c, now) = (Coalescer::default(), Instant::now());
        c.hint(rel("f"), Kind::NewFile, now);
        assert_eq!(poll(&mut c, now), None);
        c.hint(rel("f"), Kind::Written, now);
        c.hint(rel("f"), Kind::Closed, now);
        c.hint(rel("d"), Kind::NewDir, now);
        assert_eq!(poll(&mut c, now), paths(&["d", "f"]));
        assert_eq!((poll(&mut c, now), c.deadline()), (None, None));
    }

    /// Closes a file every `gap` milliseconds; returns the batches, each with its time.
    fn stream(c: &mut Coalescer, start: Instant, files: u64, gap: u64) -> Vec<(u64, usize)> {
        let batch = |at: u64| {
            if at.is_multiple_of(gap) && at / gap < files {
                c.hint(rel(&at.to_string()), Kind::Closed, start + ms(at));
            }
            let is_due = c.deadline().is_some_and(|due| due <= start + ms(at));
            let Due::Paths(paths) = poll(c, start + ms(at))? else {
                panic!("no hint was lost")
            };
            assert!(is_due, "the reader would have slept");
            Some((at, paths.len()))
        };
        (0..files * gap + 5_000).filter_map(batch).collect()
    }

    #[test]
    fn a_stream_of_changes_takes_a_batch_a_second_and_ends_with_its_pause() {
        let (mut c, now) = (Coalescer::default(), Instant::now());
        let batches = stream(&mut c, now, 2_500, 1);
        assert!((0..STREAM_FROM).all(|at| batches[at] == (at as u64, 1)));
        assert_eq!(
            batches[STREAM_FROM..],
            [(1_063, 1_000), (2_063, 1_000), (2_549, 436)]
        );
        let slow = stream(&mut c, now + ms(10_000), 100, 50);
        assert_eq!(slow, Vec::from_iter((0..100).map(|number| (number * 50, 1))));
    }

    #[test]
    fn nothing_else_waits_for_a_stream_or_overtakes_it() {
        let others: [fn(&mut Coalescer, Instant); 5] = [
            |c, now| c.hurry(now),
            |c, now| c.hint(rel("notes/today"), Kind::Closed, now),
            |c, now| c.hint(rel("new"), Kind::NewFile, now),
            |c, now| c.hint(rel("dir"), Kind::NewDir, now),
            |c, now| c.renamed(rel("from"), rel("to"), now),
        ];
        for (number, other) in others.into_iter().enumerate() {
            let (mut c, now) = (Coalescer::default(), Instant::now());
            for number in 0..=STREAM_FROM {
                c.hint(rel(&number.to_string()), Kind::Closed, now);
            }
            assert_eq!(poll(&mut c, now + RENAME_DELAY), None);
            other(&mut c, now);
            assert!(
                poll(&mut c, now + RENAME_DELAY).is_some() && c.waiting() == 0,
                "{number}"
            );
        }
    }

    #[test]
    fn a_new_file_is_unfinished_until_it_is_closed_or_rests_for_long() {
        let (mut c, now) = (Coalescer::default(), Instant::now());
        for name in ["copy", "database", "link"] {
            c.hint(rel(name), Kind::NewFile, now);
        }
        assert!(!c.is_unfinished(&rel("copy"), now), "nothing is written yet");
        for name in ["copy", "database"] {
            c.hint(rel(name), Kind::Written, now);
        }
        c.hint(rel("link"), Kind::Touched, now);
        assert_eq!(
            poll(&mut c, now + QUIET_MIN),
            paths(&["copy", "database", "link"])
        );
        c.hint(rel("copy"), Kind::Written, now + ms(9_000));
        let unfinished =
            |c: &Coalescer, at| ["copy", "database", "link"].map(|name| c.is_unfinished(&rel(name), at));
        assert_eq!(unfinished(&c, now + ms(9_000)), [true, true, false]);
        assert_eq!(poll(&mut c, now + ms(9_500)), paths(&["copy"]));
        assert_eq!(poll(&mut c, now + OPEN_QUIET), paths(&["database"]));
        assert_eq!(unfinished(&c, now + OPEN_QUIET), [true, false, false]);
        c.hint(rel("copy"), Kind::Closed, now + ms(12_000));
        assert_eq!(unfinished(&c, now + ms(12_000)), [false, false, false]);
    }

    #[test]
    fn a_log_that_is_never_closed_is_finished_after_some_minutes() {
        let (mut c, now) = (Coalescer::default(), Instant::now());
        c.hint(rel("log"), Kind::NewFile, now);
        let finished = (0..400).find(|second| {
            let at = now + ms(1_000 * second);
            c.hint(rel("log"), Kind::Written, at);
            let _ = poll(&mut c, at);
            !c.is_unfinished(&rel("log"), at)
        });
        assert_eq!(finished, Some(WAIT_MAX.as_secs()));
    }

    #[test]
    fn a_removal_waits_and_a_new_file_takes_its_place() {
        let (mut c, now) = (Coalescer::default(), Instant::now());
        c.hint(rel("f"), Kind::Gone, now);
        c.hint(rel("g"), Kind::Gone, now);
        c.hint(rel("f"), Kind::Closed, now + ms(20));
        assert_eq!(poll(&mut c, now + ms(20)), paths(&["f"]));
        assert_eq!(c.deadline(), Some(now + GONE_DELAY));
        assert_eq!(poll(&mut c, now + GONE_DELAY), paths(&["g"]));
    }

    #[test]
    fn both_ends_of_a_rename_come_together() {
        let (mut c, now) = (Coalescer::default(), Instant::now());
        c.hint(rel("a"), Kind::Gone, now);
        c.hint(rel("b"), Kind::Closed, now);
        c.renamed(rel("a"), rel("b"), now);
        assert_eq!(poll(&mut c, now), None);
        assert_eq!(poll(&mut c, now + RENAME_DELAY), paths(&["a", "b"]));
    }

    #[test]
    fn a_file_that_is_saved_by_renaming_the_old_one_is_never_looked_at_while_it_is_gone() {
        let (mut c, mut now) = (Coalescer::default(), Instant::now());
        for _ in 0..20 {
            c.renamed(rel("f"), rel("f~"), now);
            assert_eq!(poll(&mut c, now + ms(5)), None);
            c.hint(rel("f"), Kind::NewFile, now + ms(5));
            c.hint(rel("f"), Kind::Closed, now + ms(6));
            c.hint(rel("f~"), Kind::Gone, now + ms(7));
            // Whenever it is looked at, it is there again.
            for wait in 7..1000 {
                let _ = poll(&mut c, now + ms(wait));
            }
            now += ms(1000);
        }
    }

    #[test]
    fn a_hot_file_is_looked_at_less_and_less_often() {
        let (mut c, mut now) = (Coalescer::default(), Instant::now());
        let mut waits = Vec::new();
        for _ in 0..8 {
            c.hint(rel("log"), Kind::Closed, now);
            let due = c.deadline().unwrap();
            waits.push((due - now).as_millis());
            assert_eq!(poll(&mut c, due), paths(&["log"]));
            now = due + ms(1);
        }
        assert_eq!(waits, [0, 100, 200, 400, 800, 1600, 2000, 2000]);
        now += QUIET_MAX * COOL_FACTOR;
        c.hint(rel("log"), Kind::Closed, now);
        assert_eq!(c.deadline(), Some(now));
    }

    #[test]
    fn a_file_that_is_never_quiet_is_looked_at_after_five_minutes() {
        let (mut c, start) = (Coalescer::default(), Instant::now());
        let mut now = start;
        while poll(&mut c, now).is_none() {
            c.hint(rel("vm"), Kind::Written, now);
            now += ms(50);
        }
        assert!(now - start >= WAIT_MAX && now - start < WAIT_MAX + ms(200));
    }

    #[test]
    fn an_overflow_is_reported_after_quiet_and_replaces_all_hints() {
        let (mut c, now) = (Coalescer::default(), Instant::now());
        c.hint(rel("f"), Kind::Closed, now);
        c.overflow(now);
        c.overflow(now + ms(500));
        assert_eq!(poll(&mut c, now + ms(1000)), None);
        assert_eq!(poll(&mut c, now + ms(1500)), Some(Due::Overflow));
        assert_eq!(poll(&mut c, now + ms(9000)), None);
        for i in 0..=PENDING_MAX {
            c.hint(rel(&i.to_string()), Kind::Closed, now);
        }
        assert!(c.pending.is_empty());
        assert_eq!(poll(&mut c, now + OVERFLOW_QUIET), Some(Due::Overflow));
    }
}
