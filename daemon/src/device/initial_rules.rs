//! Checks and writes a folder's ignore rules before it starts, because a file that was scanned once cannot be withdrawn.

use std::collections::VecDeque;
use std::fs::{self, DirBuilder};
use std::path::Path;

use p2p_sync_core::rel_path::RelPath;
use p2p_sync_folder::error_chain;
use p2p_sync_folder::ignore_rules::{self, RuleSource, Rules};
use p2p_sync_platform::ext::{DirBuilderExt as _, OsStrExt as _};

use super::FolderError;
use super::plan::Plan;

/// The entries that are searched for matches while a form waits.
const MAX_SEARCHED: usize = 100_000;

pub(super) fn check(patterns: &[String]) -> Result<(), FolderError> {
    patterns
        .iter()
        .try_for_each(|pattern| ignore_rules::check(pattern))
        .map_err(|why| FolderError::Refused(format!("Invalid ignore rule: {why}")))
}

/// Returns the patterns for which no entry was found; none if the directory has nothing to publish.
pub(super) fn unmatched(folder: &Path, patterns: &[String]) -> Vec<String> {
    let ignoring = patterns.iter().filter(|text| !text.starts_with('!'));
    let mut left: Vec<_> = ignoring.map(|text| (text, Rules::of(text))).collect();
    let (mut dirs, mut searched) = (VecDeque::from([folder.to_owned()]), 0);
    while let Some(dir) = dirs
        .pop_front()
        .filter(|_| !left.is_empty() && searched < MAX_SEARCHED)
    {
        for entry in fs::read_dir(dir)
            .into_iter()
            .flatten()
            .flatten()
            .take(MAX_SEARCHED)
        {
            let (full, is_dir) = (entry.path(), entry.file_type().is_ok_and(|kind| kind.is_dir()));
            if let Ok(inside) = full.strip_prefix(folder)
                && let Ok(path) = RelPath::parse(inside.as_os_str().as_bytes())
                && !path.is_own()
            {
                searched += 1;
                left.retain(|(_, rule)| !rule.as_ref().is_ok_and(|rule| rule.matches(&path, is_dir)));
                dirs.extend(is_dir.then_some(full));
            }
        }
    }
    left.into_iter()
        .filter(|_| searched > 0)
        .map(|(text, _)| text.clone())
        .collect()
}

/// Adds patterns to this device's rules. Fails unless all of them apply afterwards.
pub(super) fn write(plan: &Plan, patterns: &[String]) -> Result<(), FolderError> {
    let folder = plan.path();
    let failed = |why: String| {
        FolderError::Refused(format!(
            "Cannot save the ignore rules in {}: {why}",
            folder.display()
        ))
    };
    let source = RuleSource::new(true, Vec::new(), folder);
    let own = folder.join(".p2p-sync");
    if !own.symlink_metadata().is_ok_and(|found| found.is_dir()) {
        DirBuilder::new()
            .mode(0o700)
            .create(own)
            .map_err(|error| failed(error.to_string()))?;
    }
    // Reading restores the rules of a resumed folder if their file was lost.
    let backed_up = source.clone().with_backup(plan.state_dir().join("ignore"));
    backed_up.read().map_err(|error| failed(error_chain(&error)))?;
    ignore_rules::change(folder, false, patterns, &[]).map_err(|error| failed(error.to_string()))?;
    let rules = source.read().map_err(|error| failed(error_chain(&error)))?;
    let applies = |text: &String| {
        rules
            .patterns()
            .iter()
            .any(|it| it.text.trim_end() == text.trim_end())
    };
    match patterns.iter().all(applies) {
        true => Ok(()),
        false => Err(failed(rules.problems().join("; "))),
    }
}
