//! Counts the local entries that ignore rules match, so that a mistyped rule is noticed, and those that a join would share.

use std::path::PathBuf;
use std::time::Duration;

use p2p_sync_core::rel_path::RelPath;
use p2p_sync_folder::ignore_rules::{RuleSource, Rules};
use p2p_sync_proto::words::counted;

use super::walk::{self, Walk};

#[derive(Debug, Clone, Copy, Default)]
pub struct Matches {
    /// Includes the files in matched directories.
    pub files: u64,
    pub has_directory: bool,
    /// Whether the whole folder was searched.
    pub is_complete: bool,
}

impl Matches {
    pub const fn is_empty(self) -> bool {
        self.files == 0 && !self.has_directory
    }

    pub fn text(self) -> String {
        match (self.files, self.is_complete) {
            (0, _) if self.has_directory => "a directory".to_owned(),
            (0, true) => "nothing".to_owned(),
            (0, false) => "an unknown number of files".to_owned(),
            (files, true) => counted(files, "file", "files"),
            (files, false) => format!("at least {}", counted(files, "file", "files")),
        }
    }
}

/// Searches breadth first for at most `limit`. Returns one result for each pattern; a leading `!` is disregarded.
pub async fn count(folder: PathBuf, patterns: Vec<String>, limit: Duration) -> Vec<Matches> {
    let unknown = vec![Matches::default(); patterns.len()];
    if patterns.is_empty() {
        return unknown;
    }
    walk::within(folder, limit, move |walk| search(walk, &patterns))
        .await
        .unwrap_or(unknown)
}

/// Counts the files that no rule ignores, for at most `limit`, and returns the paths of the first few.
pub async fn unignored(source: RuleSource, limit: Duration) -> (Matches, Vec<RelPath>) {
    const NAMED: usize = 3;
    let folder = source.folder().to_owned();
    let search = move |walk: &Walk| {
        let (rules, mut found, mut named) = (source.read().ok(), Matches::default(), Vec::new());
        found.is_complete = walk.run(|path, is_dir, ()| {
            let is_shared = !rules.as_ref().is_some_and(|rules| rules.matches(path, is_dir));
            if is_shared && !is_dir {
                found.files += 1;
                named.extend((named.len() < NAMED).then(|| path.clone()));
            }
            is_shared.then_some(())
        });
        (found, named)
    };
    walk::within(folder, limit, search).await.unwrap_or_default()
}

fn search(walk: &Walk, patterns: &[String]) -> Vec<Matches> {
    let rules: Vec<_> = patterns
        .iter()
        .map(|text| Rules::of(text.strip_prefix('!').unwrap_or(text)))
        .collect();
    let mut found = vec![Matches::default(); rules.len()];
    // Each directory has the indexes of the rules that match it or a parent.
    let is_complete = walk.run(|path, is_dir, above: &Vec<usize>| {
        let applies = |at: &usize| {
            above.contains(at) || rules[*at].as_ref().is_ok_and(|rule| rule.matches(path, is_dir))
        };
        let matching: Vec<usize> = (0..rules.len()).filter(applies).collect();
        for &at in &matching {
            found[at].files += u64::from(!is_dir);
            found[at].has_directory |= is_dir;
        }
        Some(matching)
    });
    found
        .into_iter()
        .map(|it| Matches { is_complete, ..it })
        .collect()
}
