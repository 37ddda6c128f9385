//! Changes are durable before they are reported.

use super::*;

/// Scans, and returns the reported changes together with the inodes that had been synced by then.
fn scan_with_syncs(scanner: &Scanner) -> (Vec<(LocalChange, BTreeSet<u64>)>, ScanReport) {
    let mut reported = Vec::new();
    let report = scanner
        .scan_all(&AtomicBool::new(false), &mut |changes| {
            let synced = scanner.disk.synced.lock().unwrap().clone();
            reported.extend(changes.into_iter().map(|change| (change, synced.clone())));
        })
        .and_then(FullScan::finish)
        .unwrap();
    (reported, report)
}

fn ino(path: &Path) -> u64 {
    fs::symlink_metadata(path).unwrap().ino()
}

#[test]
fn reported_changes_are_durable_with_their_parent_directory() {
    let rig = Rig::new();
    rig.write("dir/file", "bytes");
    symlink("nowhere", rig.path("link")).unwrap();
    let (reported, _) = scan_with_syncs(&rig.scanner());
    assert_eq!(reported.len(), 3);
    for (change, synced) in reported {
        let path = rig.path(&change.path.to_string());
        assert!(synced.contains(&ino(path.parent().unwrap())), "{}", change.path);
        let is_link = path.is_symlink();
        assert!(is_link || synced.contains(&ino(&path)), "{}", change.path);
    }
}

#[test]
fn a_deletion_is_durable_before_it_is_reported_even_with_its_directory() {
    let rig = Rig::new();
    rig.write("dir/file", "bytes");
    rig.scan();
    fs::remove_dir_all(rig.path("dir")).unwrap();
    let (reported, _) = scan_with_syncs(&rig.scanner());
    assert_eq!(reported.len(), 2);
    assert!(
        reported
            .iter()
            .all(|(_, synced)| synced.contains(&ino(rig.dir.path())))
    );
}

#[test]
fn many_changes_cost_one_sync() {
    let rig = Rig::new();
    (0..40).for_each(|number| rig.write(&format!("file{number}"), "bytes"));
    let (reported, _) = scan_with_syncs(&rig.scanner());
    assert_eq!(reported.len(), 40);
    // Where the machine is slow, a few of the last files are synced by themselves.
    let is_one = |synced: &BTreeSet<u64>| synced.contains(&0) && synced.len() <= 16;
    assert!(reported.iter().all(|(_, synced)| is_one(synced)));
}

#[test]
fn changes_that_the_disk_refuses_are_reported_as_problems_only() {
    let rig = Rig::new();
    rig.write("bad/inside", "bytes");
    rig.write("file", "bytes");
    rig.write("good", "bytes");
    for refused in ["file", "bad"] {
        let scanner = rig.scanner();
        *scanner.disk.refuses.lock().unwrap() = Some(ino(&rig.path(refused)));
        let (reported, report) = scan_with_syncs(&scanner);
        let reported: Vec<String> = reported
            .iter()
            .map(|(change, _)| change.path.to_string())
            .collect();
        let named: Vec<String> = report.problems.iter().map(|(path, _)| path.to_string()).collect();
        let (expect_reported, expect_named): (&[&str], &[&str]) = match refused {
            "file" => (&["bad", "bad/inside", "good"], &["file"]),
            _ => (&["file", "good"], &["bad", "bad/inside"]),
        };
        assert_eq!(
            (reported.len(), named),
            (
                expect_reported.len(),
                expect_named.iter().map(ToString::to_string).collect()
            )
        );
        assert!(
            expect_reported
                .iter()
                .all(|path| reported.contains(&(*path).to_owned())),
            "{reported:?}"
        );
        assert!(
            expect_named.iter().all(|path| report.retry.contains(&rel(path))),
            "{:?}",
            report.retry
        );
    }
}
