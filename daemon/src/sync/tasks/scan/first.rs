//! Scans the paths that a crash may have affected first, so that they recover quickly even in a large folder.

use std::collections::BTreeMap;
use std::sync::Arc;

use p2p_sync_core::engine::FoundBy;
use p2p_sync_folder::scanner::Below;
use tracing::info;

use super::{ScanError, ScanWorker, Scanner, send};

impl ScanWorker {
    /// Begins a full scan with these paths. Their changes are reported as those of the scan, since the watcher did not
    /// observe them either.
    pub(super) fn look_first(&mut self, scanner: &mut Scanner) -> Result<(), ScanError> {
        if self.first.is_empty() {
            return Ok(());
        }
        info!(
            paths = self.first.len(),
            "Scanning the paths that were in use at the last shutdown first"
        );
        let (events, stop) = (self.events.clone(), Arc::clone(&self.stop));
        let mut reported = BTreeMap::new();
        scanner.scan_paths(&self.first, Below::Changed, &stop, &mut |mut changes| {
            for change in &mut changes {
                change.found_by = FoundBy::Scan;
                let fingerprint = change.after.as_ref().map(|after| after.fingerprint);
                reported.extend(fingerprint.map(|fingerprint| (change.path.clone(), fingerprint)));
            }
            send(&events, changes);
        })?;
        // What could not be looked at, or must be once more, the scan comes to.
        scanner.set_told(reported);
        self.first.clear();
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use std::fs;
    use std::path::Path;
    use std::sync::mpsc::channel;
    use std::time::{Duration, SystemTime};

    use p2p_sync_core::rel_path::RelPath;
    use p2p_sync_folder::ignore_rules::RuleSource;
    use p2p_sync_folder::scanner::DirWatch;
    use p2p_sync_folder::vfs::Modes;
    use tokio::sync::mpsc;

    use super::super::full::tests::Unknown;
    use super::*;
    use crate::sync::tasks::scan::ScanEvent;

    struct Unwatched;

    impl DirWatch for Unwatched {
        fn watch(&self, _dir: &Path, _ino: u64) -> bool {
            false
        }

        fn scan_begins(&self) {}

        fn scan_ended(&self) {}

        fn is_complete(&self) -> bool {
            true
        }
    }

    #[test]
    fn paths_in_use_are_reported_first_and_read_once() {
        let dir = tempfile::tempdir().unwrap();
        let root = dir.path();
        fs::create_dir(root.join(".p2p-sync")).unwrap();
        fs::write(root.join(".p2p-sync/root-id"), "a".repeat(64)).unwrap();
        for name in ["a", "b", "used"] {
            fs::write(root.join(name), name).unwrap();
            // A fresh file would be read again in any case.
            let file = fs::File::options().write(true).open(root.join(name)).unwrap();
            file.set_modified(SystemTime::now() - Duration::from_secs(100))
                .unwrap();
        }
        let source = RuleSource::new(true, Vec::new(), root);
        let rules = Arc::new(source.read().unwrap());
        let watch = Arc::new(Unwatched);
        let mut scanner = Scanner::new(root, Arc::new(Unknown), Modes::Full, watch, rules.clone()).unwrap();
        let (events, mut reported) = mpsc::channel(100);
        let mut worker = ScanWorker::new(source, rules, events, Arc::default());
        let rel = |path: &str| RelPath::parse(path).unwrap();
        worker.first = vec![rel("gone"), rel("used")];
        let (_commands, inbox) = channel();
        for _ in 0..2 {
            worker.full(&mut scanner, &super::super::Asked::default(), &inbox);
        }
        drop(worker);
        let mut portions = Vec::new();
        while let Some(event) = reported.blocking_recv() {
            if let ScanEvent::Changes(changes) = event {
                assert!(changes.iter().all(|change| change.found_by == FoundBy::Scan));
                let mut paths: Vec<_> = changes.iter().map(|change| change.path.to_string()).collect();
                paths.sort();
                portions.push(paths);
            }
        }
        // The second scan does not know the reports before the first.
        assert_eq!(portions.concat(), ["gone", "used", "a", "b", "a", "b", "used"]);
    }
}
