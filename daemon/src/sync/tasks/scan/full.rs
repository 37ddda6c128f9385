//! A full scan, and the paths that are scanned during it.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::mpsc::Receiver;
use std::time::{Duration, Instant};

use tracing::{debug, info};

use super::outlet::send_rules;
use super::{
    Asked, Below, FULL_SCAN_INTERVAL, FoundBy, MAX_PATHS, Outlet, RelPath, ScanCommand, ScanError, ScanEvent,
    ScanReport, ScanWorker, Scanner, witnessed,
};

/// The time between two checks for hints: each hands over the findings of the scan, and many small portions cost the
/// disk more than few large ones.
pub(super) const BETWEEN: Duration = Duration::from_millis(100);
/// Commands taken together then: as many paths as do not keep the scan waiting for long.
const FEW_COMMANDS: usize = 16;

impl ScanWorker {
    /// Scans everything; this includes the paths that are `named`.
    pub(super) fn full(&mut self, scanner: &mut Scanner, named: &Asked, inbox: &Receiver<ScanCommand>) {
        self.refresh_rules();
        scanner.set_rules(self.rules.clone());
        self.full_at = Instant::now() + FULL_SCAN_INTERVAL;
        self.lacks = false;
        let (started, asked) = (Instant::now(), self.asked);
        // The engine may know a path that the index does not contain yet, so the scan cannot find it missing.
        let paths = named.hints.union(&named.paths);
        let unlisted = paths.filter(|path| scanner.is_gone(path) && !scanner.is_recorded(path));
        let unlisted = unlisted.cloned().collect();
        self.between = Some(Vec::new());
        let result = match self.look_first(scanner) {
            Ok(()) => self.scan_all(scanner, &named.hints, inbox),
            Err(error) => Err(error),
        };
        scanner.set_told(BTreeMap::new());
        let between = self.between.take().unwrap_or_default();
        if let Some(report) = self.report(result) {
            self.root_lost = false;
            let took = started.elapsed();
            if self.scanned.replace((Instant::now(), took)).is_none() || scanner.is_watched() {
                info!(files = report.files, ms = took.as_millis(), "Scanned the folder");
            } else {
                // Every few seconds.
                debug!(files = report.files, ms = took.as_millis(), "Scanned the folder");
            }
            if !report.stopped {
                self.set_problems(report.problems, &between);
                self.paths(scanner, unlisted, Below::Changed, FoundBy::Look);
            }
            let copiers = self.copiers().map_or(0, super::Copiers::started);
            self.finished.push((asked, copiers));
            self.report_looked(scanner);
        }
    }

    fn scan_all(
        &mut self,
        scanner: &Scanner,
        hints: &BTreeSet<RelPath>,
        inbox: &Receiver<ScanCommand>,
    ) -> Result<ScanReport, ScanError> {
        let (stop, mut outlet) = (Arc::clone(&self.stop), Outlet::of(self, scanner));
        let mut emit = |changes| outlet.send(witnessed(changes, hints));
        let mut scan = scanner.scan_all(&stop, &mut emit)?;
        let mut last = Instant::now();
        while scan.step()? {
            if last.elapsed() < self.between_every {
                continue;
            }
            let commands: Vec<_> = match &self.between {
                Some(paths) if paths.len() < MAX_PATHS => inbox.try_iter().take(FEW_COMMANDS).collect(),
                _ => break,
            };
            if !commands.is_empty() || self.again.next().is_some_and(|due| due <= Instant::now()) {
                scan.hand_over()?;
                self.look_between(scanner, commands);
            }
            last = Instant::now();
        }
        let report = scan.finish()?;
        Ok(outlet.finish(report))
    }

    fn look_between(&mut self, scanner: &Scanner, commands: Vec<ScanCommand>) {
        let asked = self.gather(scanner, commands.into_iter());
        if asked.full {
            // New patterns must apply to the rest of this scan, too; the engine filters its reports.
            self.refresh_rules();
            // Another one, after this.
            self.full_at = Instant::now();
        }
        // Only the whole scan can show whether a missing entry went now or while the daemon was down.
        self.look_at(scanner, asked, FoundBy::Look);
        self.look_again(scanner);
    }

    /// Takes the problems that a full scan found. What was looked at `between` may have been mended or spoiled since
    /// the scan was there, so it is scanned once more if either reported a problem.
    fn set_problems(&mut self, found: Vec<(RelPath, String)>, between: &[RelPath]) {
        let mut doubtful = self.problems.at_or_below(between);
        self.problems.set(found);
        doubtful.extend(self.problems.at_or_below(between));
        let now = Instant::now();
        doubtful.into_iter().for_each(|path| self.again.add(path, now));
        self.report_problems();
    }

    /// Reads the ignore patterns again. The event loop receives new ones before any change that is found with them.
    pub(super) fn refresh_rules(&mut self) {
        // The patterns of a backup would count as an edit, and publish what later ones ignore.
        if self.stamp.as_ref().is_some_and(super::FolderStamp::is_restored) {
            return;
        }
        self.rules_stamp = self.source.stamp();
        let sent = send_rules(&self.source, &self.moved, &mut self.rules, &self.events);
        let failed = sent.err().map(|error| p2p_sync_folder::error_chain(&error));
        if failed != self.rules_failed {
            self.rules_failed.clone_from(&failed);
            let _ = self.events.blocking_send(ScanEvent::RulesFailed(failed));
        }
    }
}

#[cfg(test)]
pub(super) mod tests {
    use std::fs;
    use std::path::{Path, PathBuf};
    use std::sync::Mutex;
    use std::sync::atomic::{AtomicU32, Ordering};
    use std::sync::mpsc::{Sender, channel};

    use p2p_sync_core::engine::LookNo;
    use p2p_sync_core::tree::Installed;
    use p2p_sync_folder::ignore_rules::RuleSource;
    use p2p_sync_folder::scanner::{DirWatch, InstalledIndex};
    use p2p_sync_folder::vfs::Modes;
    use tokio::sync::mpsc;

    use super::*;

    pub(in crate::sync::tasks::scan) struct Unknown;

    impl InstalledIndex for Unknown {
        fn installed(&self, _path: &RelPath) -> Option<Installed> {
            None
        }

        fn children(&self, _dir: Option<&RelPath>) -> Vec<(RelPath, Option<Installed>)> {
            Vec::new()
        }

        fn below(&self, _dir: &RelPath) -> Vec<(RelPath, Installed)> {
            Vec::new()
        }

        fn same_file(&self, _installed: &Installed) -> Vec<RelPath> {
            Vec::new()
        }
    }

    /// A user who saves a file in `a` when the scan has come to `b`, and the watcher that hints at it.
    struct Saves {
        root: PathBuf,
        commands: Mutex<Sender<ScanCommand>>,
        /// How often `b` was named: once as an entry, and once when it is read.
        named: AtomicU32,
    }

    impl DirWatch for Saves {
        fn watch(&self, dir: &Path, _ino: u64) -> bool {
            if dir == Path::new("b") && self.named.fetch_add(1, Ordering::Relaxed) == 1 {
                fs::write(self.root.join("a/saved"), "saved").unwrap();
                let saved = vec![RelPath::parse("a/saved").unwrap()];
                let commands = self.commands.lock().unwrap();
                commands.send(ScanCommand::Hint(saved)).unwrap();
                let other = vec![RelPath::parse("other").unwrap()];
                commands.send(ScanCommand::Look(LookNo(1), other)).unwrap();
            }
            false
        }

        fn scan_begins(&self) {}

        fn scan_ended(&self) {}

        fn is_complete(&self) -> bool {
            true
        }
    }

    fn start(
        root: &Path,
    ) -> (
        ScanWorker,
        Scanner,
        Receiver<ScanCommand>,
        mpsc::Receiver<ScanEvent>,
    ) {
        fs::create_dir(root.join(".p2p-sync")).unwrap();
        fs::write(root.join(".p2p-sync/root-id"), "a".repeat(64)).unwrap();
        for name in ["a", "b", "c"] {
            fs::create_dir(root.join(name)).unwrap();
        }
        let (commands, inbox) = channel();
        let watch = Arc::new(Saves {
            root: root.to_owned(),
            commands: Mutex::new(commands),
            named: AtomicU32::new(0),
        });
        let source = RuleSource::new(true, Vec::new(), root);
        let rules = Arc::new(source.read().unwrap());
        let scanner = Scanner::new(root, Arc::new(Unknown), Modes::Full, watch, rules.clone()).unwrap();
        let (events, reported) = mpsc::channel(100);
        (
            ScanWorker::new(source, rules, events, Arc::default()),
            scanner,
            inbox,
            reported,
        )
    }

    #[test]
    fn a_hinted_deletion_is_reported_although_the_index_lacks_the_path() {
        let dir = tempfile::tempdir().unwrap();
        let (mut worker, mut scanner, inbox, mut reported) = start(dir.path());
        let gone = RelPath::parse("gone").unwrap();
        let named = worker.gather(&scanner, [ScanCommand::Hint(vec![gone.clone()])].into_iter());
        worker.full(&mut scanner, &named, &inbox);
        loop {
            match reported.try_recv().unwrap() {
                ScanEvent::Changes(all) if all.iter().any(|it| it.path == gone && it.after.is_none()) => {
                    break;
                }
                ScanEvent::Finished(_) => panic!("the deletion was dropped"),
                _ => {}
            }
        }
    }

    #[test]
    fn a_save_during_a_full_scan_is_reported_before_its_end() {
        let dir = tempfile::tempdir().unwrap();
        let (mut worker, mut scanner, inbox, mut reported) = start(dir.path());
        worker.between_every = Duration::ZERO;
        worker.full(&mut scanner, &Asked::default(), &inbox);
        drop(worker);
        let mut found = Vec::new();
        while let Some(event) = reported.blocking_recv() {
            match event {
                ScanEvent::Changes(changes) => found.extend(changes.into_iter().map(|change| change.path)),
                ScanEvent::Finished(_) => break,
                ScanEvent::Looked(no) => panic!("{no:?} before deletions are believed"),
                _ => {}
            }
        }
        assert!(matches!(
            reported.blocking_recv(),
            Some(ScanEvent::Looked(LookNo(1)))
        ));
        let saved = RelPath::parse("a/saved").unwrap();
        assert!(found.contains(&saved), "{found:?}");
    }
}
