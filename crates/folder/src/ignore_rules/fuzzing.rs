//! Properties that hold for any ignore file and file name (`fuzz/corpus/ignore`).

use p2p_sync_core::ignore::IgnoreRules as _;
use p2p_sync_core::rel_path::RelPath;

use super::Place;
use super::compile::{PATTERNS_MAX, RulesBuilder};
use crate::lock_files::{document_of, is_lock_file, lock_files_of};
use crate::stignore;

/// The number of lines that are also used as paths.
const MAX_PATHS: usize = 16;

/// Checks bytes as a `.stignore` and as the group's ignore file, and their last lines as paths.
///
/// # Panics
/// If a property does not hold.
pub fn check(bytes: &[u8]) {
    stignore::fuzzing::check(bytes);
    let mut building = RulesBuilder::default();
    building.add_lines(bytes.to_vec(), None, Place::Group);
    let Ok(rules) = building.build() else {
        return;
    };
    assert!(rules.patterns().len() <= PATTERNS_MAX);
    let lines = bytes.rsplit(|byte| *byte == b'\n').take(MAX_PATHS);
    for path in lines.filter_map(|line| RelPath::parse(line).ok()) {
        for is_dir in [false, true] {
            // Only `is_ignored` has a cache.
            let expected = rules
                .decider(&path, is_dir)
                .is_some_and(|pattern| !pattern.is_exception());
            assert_eq!(rules.is_ignored(&path, is_dir), expected, "{path}");
        }
        if !is_lock_file(&path) {
            check_lock_files(&path);
        }
    }
}

/// The name of an office program's lock file leads back to its document.
fn check_lock_files(document: &RelPath) {
    for lock_file in lock_files_of(document) {
        assert!(is_lock_file(&lock_file));
        let found = document_of(&lock_file, || vec![document.clone()]);
        assert_eq!(found.as_ref(), Some(document));
    }
}

#[test]
fn the_corpus_and_its_mutations_pass() {
    crate::fuzz_replay::run("ignore", 40, check);
}
