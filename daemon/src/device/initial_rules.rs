//! Checks and writes a folder's ignore rules before it starts, because a file that was scanned once cannot be withdrawn.

use std::fs::DirBuilder;

use p2p_sync_folder::error_chain;
use p2p_sync_folder::ignore_rules::{self, RuleSource};
use p2p_sync_platform::ext::DirBuilderExt as _;

use super::FolderError;
use super::plan::Plan;

pub(super) fn check(patterns: &[String]) -> Result<(), FolderError> {
    patterns
        .iter()
        .try_for_each(|pattern| ignore_rules::check_rule(pattern))
        .map_err(|why| FolderError::Refused(format!("Invalid ignore rule: {why}")))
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
