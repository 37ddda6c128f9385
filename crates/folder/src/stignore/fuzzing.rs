//! Properties that hold for any `.stignore`.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use super::{BUDGET, READ_BUDGET, Reader, STIGNORE, order};
use crate::{ignore_rules, saved_text};

pub(crate) fn check(bytes: &[u8]) {
    let mut reader = Reader {
        // An invalid path, so that `#include` never reaches the file system.
        folder: PathBuf::from("\0"),
        files: BTreeSet::new(),
        lines: Vec::new(),
        size: 0,
        budget: Some(READ_BUDGET),
    };
    let text = saved_text::to_utf8(bytes.to_vec());
    reader.add_lines(&String::from_utf8_lossy(&text), Path::new(STIGNORE), STIGNORE);
    let (patterns, notes) = order::translate(reader.lines, BUDGET);
    // `/*` replaces the lines that exceed the budget.
    assert!(patterns.len() <= BUDGET.patterns + 1);
    assert!(patterns.concat().len() <= BUDGET.bytes + "/*".len());
    assert!(patterns.iter().chain(&notes).all(|line| !line.contains('\n')));
    // An invalid pattern would be skipped, and its files synced.
    for pattern in patterns.iter().filter(|pattern| !pattern.starts_with('!')) {
        assert_eq!(ignore_rules::check(pattern), Ok(()));
    }
}
