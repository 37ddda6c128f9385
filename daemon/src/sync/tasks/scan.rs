//! The scanner thread: runs full scans hourly and on request, and scans the paths that the watcher reports.
//! If part of the folder is unwatched or unreadable, full scans run as often as their cost allows.
//!
//! Paths that cannot be synced are tracked (`problems`) and reported until they are fixed.
//!
//! The first full scan starts with the paths that a crash may have affected (`first`).
//!
//! Hints that arrive during a full scan are processed between two directories (`full`), so that a save need not wait
//! for the whole scan.
//!
//! Changes go out in batches over a bounded channel, so that a scan waits for the engine and not the other way round.

mod again;
mod copiers;
mod first;
mod full;
mod outlet;
mod problems;
mod saving;

use std::collections::{BTreeMap, BTreeSet};
use std::ops::ControlFlow;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc::Receiver;
use std::time::{Duration, Instant};

use p2p_sync_core::engine::{FoundBy, LocalChange, LookNo, ScanNo};
use p2p_sync_core::ignore::{MovedPattern, Sighting};
use p2p_sync_core::rel_path::RelPath;
use p2p_sync_daemon_api::folder::Failure;
use p2p_sync_folder::ignore_rules::{GROUP_FILE, RuleSource, Rules};
use p2p_sync_folder::journal::FolderStamp;
use p2p_sync_folder::scanner::{Below, ScanError, ScanReport, Scanner};
use tokio::sync::mpsc;
use tracing::{debug, error, trace};

use self::again::Again;
use self::copiers::Copiers;
use self::full::BETWEEN;
use self::outlet::Outlet;
use self::problems::Problems;
pub(crate) use self::saving::Saving;
use crate::sync::history::git::committed::Committed;
use crate::watcher::{FileWatcher, GONE_DELAY};
use p2p_sync_daemon_support::worker::{self, Job, Sender, Worker};

/// Batches of changes under way to the engine.
pub(crate) const CHANGE_BATCHES: usize = 4;
/// The time between two periodic full scans.
const FULL_SCAN_INTERVAL: Duration = Duration::from_secs(3600);
/// The shortest time between two full scans, in lengths of such a scan, while the watcher is incomplete or the last
/// scan lacked descriptors or memory: they take a twentieth of one processor at most.
const UNWATCHED_LENGTHS: u32 = 20;
/// The time until a folder that could not be scanned is tried again: it may be mounted again by then.
const FAILED_SCAN_INTERVAL: Duration = Duration::from_secs(5);
/// The time between two checks that the folder is there: a scan would notice, but an idle folder is not scanned.
const ROOT_INTERVAL: Duration = Duration::from_secs(30);
/// The longest remaining wait for a postponed file when `syncctl wait` starts; its writer may have stopped.
const RETRY_AWAITED: Duration = Duration::from_secs(1);
/// Commands taken together.
const MAX_COMMANDS: usize = 1024;
/// Paths that one command may name before a full scan is cheaper.
const MAX_PATHS: usize = 10_000;

/// A command for the thread.
#[derive(Debug)]
pub(crate) enum ScanCommand {
    /// A full scan. [`ScanEvent::Finished`] reports the last request number received before it started.
    Full(ScanNo),
    /// Scan these paths, and everything below new ones. All of the folder, if the group's ignore patterns are among them.
    Hint(Vec<RelPath>),
    /// Nothing; answered by [`ScanEvent::Rested`] once all that was hinted at or asked for before was looked at, and nothing
    /// is to be looked at again or copied. Of several only the newest is answered.
    Rest(u64),
    /// Retry postponed files soon and check the root, because a user is waiting.
    Hasten,
    /// Scan these paths and everything below them.
    Paths(Vec<RelPath>),
    /// Read these files, though they look unchanged: other bytes were read from them than the index has.
    Doubt(Vec<RelPath>),
    /// The same, answered by [`ScanEvent::Looked`] once nothing of it is to be looked at again.
    Look(LookNo, Vec<RelPath>),
    /// Everything, by ignore patterns that come from there from now on.
    Rules(RuleSource),
    /// Read the ignore patterns again and add these. The engine requests a scan if the result differs.
    ReloadRules(Vec<MovedPattern>),
    /// Compare new files with these private ones.
    Private(Vec<RelPath>),
}

/// Events of the thread.
#[derive(Debug)]
pub(crate) enum ScanEvent {
    /// These paths differ from the index.
    Changes(Vec<LocalChange>),
    /// Whether git has the former content of each of these paths; their changes follow.
    Committed(BTreeMap<RelPath, bool>),
    /// These entries were seen; their changes follow.
    Sighted(Vec<Sighting>),
    /// The ignore rules, and the time before they were read.
    Rules(Arc<Rules>, Instant),
    /// The file of ignore patterns cannot be read, so the rules that hold stay; `None`: it can be read again.
    RulesFailed(Option<String>),
    /// A full scan is over that began after this one was asked for, and its saves are copied.
    Finished(ScanNo),
    /// These paths were scanned, and none of them is to be scanned again.
    Looked(LookNo),
    /// Changes before this request have been reported.
    Rested(u64),
    /// Ignored files that say that a document is open.
    LockFiles(Vec<RelPath>),
    /// From now on these paths cannot be synced or looked at, with the reasons.
    Problems(Vec<(RelPath, String)>),
    /// The daemon's own files have gone from the folder, as when all of it is deleted.
    BeingDeleted,
    /// The folder itself cannot be scanned.
    Failed(Option<Failure>, String),
}

/// The thread's handles.
#[derive(Debug)]
pub(crate) struct ScanTask {
    /// Commands; dropped to end the thread.
    pub(crate) commands: Sender<ScanCommand>,
    /// Set to make a scan end early.
    pub(crate) stop: Arc<AtomicBool>,
    pub(crate) worker: Worker,
}

/// Starts the thread.
///
/// `source` is where the scanner's ignore `rules` come from; they are read again before each full scan. The first of those
/// begins with the paths `first`. Where changes may go unheard there is one every `unwatched`, or as often as is cheap.
pub(crate) fn spawn(
    (scanner, stamp): (Scanner, FolderStamp),
    watcher: Arc<FileWatcher>,
    (committed, saving): (Committed, Saving),
    (source, rules): (RuleSource, Arc<Rules>),
    first: Vec<RelPath>,
    unwatched: Duration,
    events: mpsc::Sender<ScanEvent>,
) -> std::io::Result<ScanTask> {
    let stop = Arc::new(AtomicBool::new(false));
    let sighted = events.clone();
    let scanner = scanner.with_sightings(move |found| drop(sighted.blocking_send(ScanEvent::Sighted(found))));
    let mut worker = ScanWorker::new(source, rules, events, stop.clone());
    worker.first = first;
    worker.stamp = Some(stamp.clone());
    worker.committed = Some(Arc::new(committed));
    worker.watcher = Some(watcher);
    worker.unwatched = unwatched;
    let scanner = scanner.with_restore_check(move || stamp.detect_restore());
    let (commands, worker) = worker::start("scan", |waker| {
        worker.saving = Some(Arc::new((saving, Copiers::new(waker))));
        Scanning(worker, scanner)
    })?;
    Ok(ScanTask {
        commands,
        stop,
        worker,
    })
}

struct Scanning(ScanWorker, Scanner);

impl Job for Scanning {
    type Command = ScanCommand;

    fn step(&mut self, command: Option<ScanCommand>, inbox: &Receiver<ScanCommand>) -> ControlFlow<()> {
        if self.0.stop.load(Ordering::Relaxed) {
            return ControlFlow::Break(());
        }
        self.0.step(&mut self.1, command, inbox);
        ControlFlow::Continue(())
    }

    fn due(&mut self) -> Option<Instant> {
        let worker = &self.0;
        let due = worker.full_at.min(worker.root_at);
        Some(worker.again.next().map_or(due, |at| at.min(due)))
    }
}

struct ScanWorker {
    source: RuleSource,
    rules: Arc<Rules>,
    /// The [`RuleSource::stamp`] before `rules` were read.
    rules_stamp: u64,
    rules_failed: Option<String>,
    moved: Vec<MovedPattern>,
    events: mpsc::Sender<ScanEvent>,
    stop: Arc<AtomicBool>,
    watcher: Option<Arc<FileWatcher>>,
    committed: Option<Arc<Committed>>,
    saving: Option<Arc<(Saving, Copiers)>>,
    again: Again,
    /// Paths that a crash may have left incomplete, until they are scanned.
    first: Vec<RelPath>,
    /// Requests that are answered once none of their paths is to be scanned again.
    looks: Vec<(LookNo, Vec<RelPath>)>,
    /// Requests that are answered once no path at all is to be scanned again.
    rest: Option<u64>,
    /// The newest full scan that was asked for.
    asked: ScanNo,
    /// The full scans that are over but not reported, each with the number of [`Copiers`] that must end first.
    finished: Vec<(ScanNo, u64)>,
    /// Paths scanned since the current full scan began; `None` without one.
    between: Option<Vec<RelPath>>,
    /// The time between two checks for hints during a full scan.
    between_every: Duration,
    /// The last look came to nothing.
    failed: bool,
    problems: Problems,
    full_at: Instant,
    /// When the last full scan ended, and how long it took.
    scanned: Option<(Instant, Duration)>,
    /// Something could not be looked at for want of descriptors or memory.
    lacks: bool,
    /// The shortest time between two full scans while the watcher is incomplete.
    unwatched: Duration,
    /// When to see whether the folder is still there.
    root_at: Instant,
    root_lost: bool,
    stamp: Option<FolderStamp>,
}

/// The combined requests of several commands.
#[derive(Debug, Default)]
struct Asked {
    full: bool,
    /// Whether a user has asked for the status.
    is_awaited: bool,
    /// Paths with an observed change.
    hints: BTreeSet<RelPath>,
    /// To be looked at with everything below.
    paths: BTreeSet<RelPath>,
    /// Files to be read though they look unchanged.
    doubted: BTreeSet<RelPath>,
}

impl ScanWorker {
    fn new(
        source: RuleSource,
        rules: Arc<Rules>,
        events: mpsc::Sender<ScanEvent>,
        stop: Arc<AtomicBool>,
    ) -> Self {
        Self {
            source,
            rules,
            rules_stamp: 0,
            rules_failed: None,
            moved: Vec::new(),
            events,
            stop,
            watcher: None,
            committed: None,
            saving: None,
            again: Again::default(),
            first: Vec::new(),
            looks: Vec::new(),
            rest: None,
            asked: ScanNo::default(),
            finished: Vec::new(),
            between: None,
            between_every: BETWEEN,
            failed: false,
            problems: Problems::default(),
            full_at: Instant::now() + FULL_SCAN_INTERVAL,
            scanned: None,
            lacks: false,
            unwatched: FULL_SCAN_INTERVAL,
            root_at: Instant::now() + ROOT_INTERVAL,
            root_lost: false,
            stamp: None,
        }
    }

    fn step(&mut self, scanner: &mut Scanner, command: Option<ScanCommand>, inbox: &Receiver<ScanCommand>) {
        if let Some(command) = command {
            if self.source.stamp() != self.rules_stamp {
                self.refresh_rules();
            }
            let asked = self.gather(
                scanner,
                std::iter::once(command).chain(inbox.try_iter().take(MAX_COMMANDS)),
            );
            if asked.is_awaited {
                // No event tells of a renamed parent directory.
                self.check_root(scanner);
            }
            if asked.full || asked.paths.len() + asked.hints.len() > MAX_PATHS {
                self.full(scanner, &asked, inbox);
                self.read_again(scanner, asked.doubted);
            } else {
                self.look_at(scanner, asked, FoundBy::Watcher);
            }
        }
        self.look_again(scanner);
        if self.root_at <= Instant::now() {
            self.root_at = Instant::now() + ROOT_INTERVAL;
            self.check_root(scanner);
            scanner.expire_snapshots();
            scanner.forget_arrivals();
        }
        self.report_looked(scanner);
        if self.full_at <= Instant::now() {
            self.full(scanner, &Asked::default(), inbox);
        }
        if let Some((ended, took)) = self.scanned.filter(|_| self.lacks || !scanner.is_watched()) {
            self.full_at = self.full_at.min(ended + self.unwatched_interval(took));
        }
    }

    /// Looks at files again whose wait is over.
    fn look_again(&mut self, scanner: &Scanner) {
        let again = self.again.take_due(Instant::now());
        self.paths(scanner, again, Below::Changed, FoundBy::Look);
    }

    /// Reports the requests that are complete.
    fn report_looked(&mut self, scanner: &Scanner) {
        let ended = self.copiers().map_or(0, Copiers::ended);
        for (no, _) in self.finished.extract_if(.., |(_, copiers)| *copiers <= ended) {
            let _ = self.events.blocking_send(ScanEvent::Finished(no));
        }
        // What a look found gone is believed only once the full scan is reported.
        if self.failed || !self.finished.is_empty() {
            return;
        }
        let again = &self.again;
        let is_complete = |(no, paths): &mut (LookNo, Vec<RelPath>)| {
            again
                .within(paths)
                .all(|path| no.is_for_names() && !scanner.is_gone(path))
        };
        for (no, _) in self.looks.extract_if(.., is_complete) {
            let _ = self.events.blocking_send(ScanEvent::Looked(no));
        }
        if again.next().is_none()
            && ended == self.copiers().map_or(0, Copiers::started)
            && let Some(no) = self.rest.take()
        {
            let _ = self.events.blocking_send(ScanEvent::Rested(no));
        }
    }

    fn copiers(&self) -> Option<&Copiers> {
        self.saving.as_deref().map(|(_, copiers)| copiers)
    }

    /// Reports a missing folder; once it is back, all of it is scanned.
    fn check_root(&mut self, scanner: &Scanner) {
        match scanner.check_root() {
            Ok(()) if self.root_lost => self.full_at = Instant::now(),
            Err(error) if !self.root_lost => self.failed(&error),
            Ok(()) | Err(_) => {}
        }
    }

    /// Reports once that the folder cannot be scanned, and tries again soon: it may be mounted again by then.
    fn failed(&mut self, error: &ScanError) {
        self.root_lost = matches!(
            error,
            ScanError::RootChanged | ScanError::RootDeleted | ScanError::OwnDirGone | ScanError::Restored
        );
        let chain = p2p_sync_folder::error_chain(error);
        let (kind, text) = match error {
            ScanError::RootChanged | ScanError::RootDeleted => {
                let (kind, state) = crate::sync::missing::describe(self.source.folder());
                (Some(kind), format!("The folder {state}"))
            }
            ScanError::OwnDirGone => (Some(Failure::Replaced), chain),
            ScanError::Restored => (Some(Failure::Restored), chain),
            _ => (None, chain),
        };
        if self.failed {
            debug!(error = %text, "Still cannot scan the folder");
        } else {
            error!(error = %text, "Cannot scan the folder");
        }
        if !self.failed && matches!(error, ScanError::RootDeleted | ScanError::OwnDirGone) {
            let _ = self.events.blocking_send(ScanEvent::BeingDeleted);
        }
        self.failed = true;
        self.finished.clear();
        self.full_at = Instant::now() + FAILED_SCAN_INTERVAL;
        let _ = self.events.blocking_send(ScanEvent::Failed(kind, text));
    }

    /// Puts together what is asked for, so that many hints become one look.
    fn gather(&mut self, scanner: &Scanner, commands: impl Iterator<Item = ScanCommand>) -> Asked {
        let mut asked = Asked::default();
        for command in commands {
            match command {
                ScanCommand::Full(number) => {
                    self.asked = self.asked.max(number);
                    asked.full = true;
                }
                ScanCommand::Rules(source) => {
                    self.source = source;
                    asked.full = true;
                }
                ScanCommand::ReloadRules(moved) => {
                    self.moved = moved;
                    self.refresh_rules();
                }
                ScanCommand::Hint(more) => {
                    let rule_files = more.iter().filter(|it| it.file_name() == GROUP_FILE.as_bytes());
                    // After a failure, the outlet tries again before it reports a change there.
                    let _ = self.source.find_nested(rule_files.clone());
                    asked.full |= rule_files.count() > 0;
                    asked.hints.extend(more);
                }
                ScanCommand::Private(paths) => scanner.note_private(&paths),
                ScanCommand::Paths(more) => asked.paths.extend(more),
                ScanCommand::Doubt(more) => asked.doubted.extend(more),
                ScanCommand::Look(no, more) => {
                    asked.paths.extend(more.iter().cloned());
                    self.looks.push((no, more));
                }
                ScanCommand::Rest(no) => self.rest = Some(no),
                ScanCommand::Hasten => {
                    self.again.hasten(Instant::now() + RETRY_AWAITED);
                    asked.is_awaited = true;
                }
            }
        }
        asked
    }

    /// Scans the requested paths, without a full scan; `hinted` is how changes at hints count as found.
    fn look_at(&mut self, scanner: &Scanner, mut asked: Asked, hinted: FoundBy) {
        // A missing path has nothing below it that the scan for its hint leaves out.
        (asked.paths).retain(|path| !asked.hints.contains(path) || !scanner.is_gone(path));
        self.paths(scanner, asked.hints, Below::Changed, hinted);
        // A file that is missing where another device's version was to be installed may just have been renamed. The
        // watcher reports both ends of that in a moment; a deletion reported before would turn it into a copy.
        let due = Instant::now() + GONE_DELAY;
        let is_answered = |path: &RelPath| self.looks.iter().any(|(_, paths)| paths.contains(path));
        let is_renamed = |path: &RelPath| !is_answered(path) && scanner.is_gone(path);
        for path in asked.paths.extract_if(.., |path| is_renamed(path)) {
            self.again.add(path, due);
        }
        self.paths(scanner, asked.paths, Below::All, FoundBy::Look);
        self.read_again(scanner, asked.doubted);
    }

    fn read_again(&mut self, scanner: &Scanner, paths: BTreeSet<RelPath>) {
        if paths.is_empty() {
            return;
        }
        let paths: Vec<RelPath> = paths.into_iter().collect();
        let mut outlet = Outlet::of(self, scanner);
        let result = scanner.read_again(&paths, &self.stop, &mut |changes| outlet.send(changes));
        if let Some(report) = self.report(result.map(|report| outlet.finish(report))) {
            self.problems.replace(&paths, report.problems);
            self.report_problems();
        }
    }

    fn paths(&mut self, scanner: &Scanner, paths: BTreeSet<RelPath>, below: Below, found_by: FoundBy) {
        if paths.is_empty() {
            return;
        }
        let hints = match found_by {
            FoundBy::Watcher => paths.clone(),
            FoundBy::Look | FoundBy::Scan => BTreeSet::new(),
        };
        let paths: Vec<RelPath> = paths.into_iter().collect();
        debug!(paths = paths.len(), "Scanning paths");
        for path in &paths {
            trace!(%path, "Scanning a path");
        }
        if let Some(between) = &mut self.between {
            between.extend(paths.iter().cloned());
        }
        let suspects = self.problems.at_or_below(&paths);
        let Some(found) = self.look(scanner, &paths, below, &hints) else {
            return;
        };
        let known = if suspects.is_empty() {
            Some(Vec::new())
        } else {
            self.look(scanner, &suspects, Below::All, &hints)
        };
        if let Some(known) = known {
            self.problems.replace(&suspects, found.into_iter().chain(known));
            self.report_problems();
        }
    }

    /// Looks at paths and returns the problems there; `None` if not all were looked at.
    fn look(
        &mut self,
        scanner: &Scanner,
        paths: &[RelPath],
        below: Below,
        hints: &BTreeSet<RelPath>,
    ) -> Option<Vec<(RelPath, String)>> {
        let mut outlet = Outlet::of(self, scanner);
        let result = scanner.scan_paths(paths, below, &self.stop, &mut |changes| {
            outlet.send(witnessed(changes, hints));
        });
        let result = result.map(|report| outlet.finish(report));
        if let Ok(report) = &result {
            // A retry that has backed off would delay `syncctl wait` long after the writer has stopped.
            for path in paths.iter().filter(|path| hints.contains(*path)) {
                self.again.cancel_unless(path, &report.retry);
            }
        }
        let report = self.report(result)?;
        (!report.stopped).then_some(report.problems)
    }

    /// Returns the time between full scans of such a length while the watcher is incomplete.
    fn unwatched_interval(&self, took: Duration) -> Duration {
        let interval = took.saturating_mul(UNWATCHED_LENGTHS);
        interval.clamp(self.unwatched, FULL_SCAN_INTERVAL)
    }

    fn report_problems(&mut self) {
        if let Some(problems) = self.problems.news() {
            let _ = self.events.blocking_send(ScanEvent::Problems(problems));
        }
    }

    fn report(&mut self, result: Result<ScanReport, ScanError>) -> Option<ScanReport> {
        match result {
            Ok(mut report) => {
                self.failed = false;
                self.lacks |= report.lacks;
                if !report.lock_files.is_empty() {
                    let lock_files = std::mem::take(&mut report.lock_files);
                    let _ = self.events.blocking_send(ScanEvent::LockFiles(lock_files));
                }
                for path in &report.retry {
                    trace!(%path, "Queued for a rescan");
                }
                let now = Instant::now();
                std::mem::take(&mut report.retry)
                    .into_iter()
                    .for_each(|path| self.again.add(path, now));
                Some(report)
            }
            Err(error) => {
                self.failed(&error);
                None
            }
        }
    }
}

/// Marks changes that the watcher hinted at, there or above.
fn witnessed(mut changes: Vec<LocalChange>, hints: &BTreeSet<RelPath>) -> Vec<LocalChange> {
    if !hints.is_empty() {
        for change in &mut changes {
            let hinted = |path: &RelPath| hints.contains(path);
            if hinted(&change.path) || change.path.ancestors().any(|above| hinted(&above)) {
                change.found_by = FoundBy::Watcher;
            }
        }
    }
    changes
}

fn send(events: &mpsc::Sender<ScanEvent>, changes: Vec<LocalChange>) {
    for change in &changes {
        trace!(path = %change.path, gone = change.after.is_none(), "Found a change");
    }
    // Fails only at shutdown, when the changes are not needed: the next start finds them again.
    let _ = events.blocking_send(ScanEvent::Changes(changes));
}

#[cfg(test)]
mod tests {
    use p2p_sync_core::time::BootInstant;

    use super::*;

    #[test]
    fn scans_of_an_unwatched_folder_are_frequent_but_leave_the_machine_alone() {
        let rules = Arc::new(RuleSource::new(false, Vec::new(), "/".as_ref()).read().unwrap());
        let source = RuleSource::new(false, Vec::new(), "/".as_ref());
        let mut worker = ScanWorker::new(source, rules, mpsc::channel(1).0, Arc::default());
        worker.unwatched = Duration::from_secs(10);
        let after = |ms| worker.unwatched_interval(Duration::from_millis(ms)).as_secs();
        assert_eq!([0, 500, 3_000, 1_000_000].map(after), [10, 10, 60, 3600]);
    }

    #[test]
    fn what_the_watcher_hinted_at_was_seen_to_happen_though_a_full_scan_finds_it() {
        let rel = |s: &str| RelPath::parse(s).unwrap();
        let found = |path| LocalChange {
            path: rel(path),
            seen_at: BootInstant::default(),
            after: None,
            found_by: FoundBy::Scan,
        };
        let changes: Vec<_> = ["a", "d/e/f", "other"].map(found).into();
        let reported = witnessed(changes, &BTreeSet::from([rel("a"), rel("d")]));
        let found_by: Vec<FoundBy> = reported.iter().map(|change| change.found_by).collect();
        assert_eq!(found_by, [FoundBy::Watcher, FoundBy::Watcher, FoundBy::Scan]);
    }
}
