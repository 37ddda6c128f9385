//! Classifies the failure of a folder.

/// Part of the failure of a folder that awaits the end of a restore.
pub(crate) const RESTORED: &str = "A backup was restored into the folder";

/// Returns whether a failure is that the folder is not at its path.
pub(crate) fn is_missing(failure: &str) -> bool {
    failure.contains("syncctl folder move") && !failure.contains(RESTORED)
}

/// Returns whether a failure is that nothing is at the folder's path.
pub(crate) fn is_gone(failure: &str) -> bool {
    failure.contains("Sync resumes when it is put back")
}
