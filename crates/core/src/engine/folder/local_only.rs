//! Files that exist only on this device.
//!
//! A file that the role does not allow to publish has no installed row, so the scanner reports it in every full scan but never
//! misses it. It leaves the list when its directory is reported gone, or when a full scan did not report it.

use std::collections::{BTreeMap, BTreeSet};

use crate::engine::context::path_map::below;
use crate::engine::io::LocalChange;
use crate::rel_path::RelPath;
use crate::tree::Fingerprint;

/// The reason in [`Cause::Parked`](crate::engine::Cause::Parked) for a file that this device may not publish.
pub const LOCAL_ONLY: &str = "not synced (this device has no write access to it)";

/// The maximum number of such files that are remembered, so that each is reported once; any others are reported at every scan.
const MAX_REFUSED: usize = 16_384;

/// Entries that this device may not publish, at paths where the group has nothing.
#[derive(Debug, Default)]
pub(in crate::engine) struct LocalOnly {
    refused: BTreeMap<RelPath, Fingerprint>,
    /// Those that the next full scan has yet to report.
    unconfirmed: BTreeSet<RelPath>,
}

impl LocalOnly {
    pub(in crate::engine) const fn entries(&self) -> &BTreeMap<RelPath, Fingerprint> {
        &self.refused
    }

    pub(super) fn insert(&mut self, path: &RelPath, found: Fingerprint) {
        if self.refused.len() < MAX_REFUSED {
            self.refused.insert(path.clone(), found);
        }
    }

    pub(super) fn clear(&mut self) {
        self.refused.clear();
    }

    /// Returns whether a directory contains files that this device may not publish. The directory stays until the user removes
    /// them; retrying would change nothing.
    pub(super) fn is_any_within(&self, holds: &[RelPath]) -> bool {
        let refused =
            |held: &RelPath| self.refused.contains_key(held) || below(&self.refused, held).next().is_some();
        holds.iter().any(refused)
    }

    pub(super) fn contains(&self, path: &RelPath) -> bool {
        self.refused.contains_key(path)
    }

    /// Removes a path; returns whether it was listed.
    pub(super) fn remove(&mut self, path: &RelPath) -> bool {
        self.refused.remove(path).is_some()
    }

    /// Updates the list from a report; returns whether entries below the path have gone.
    pub(super) fn note_report(&mut self, change: &LocalChange) -> bool {
        self.unconfirmed.remove(&change.path);
        if change
            .after
            .as_ref()
            .is_some_and(|after| after.entry.node.is_dir())
        {
            return false;
        }
        let gone: Vec<RelPath> = below(&self.refused, &change.path)
            .map(|(path, _)| path.clone())
            .collect();
        for path in &gone {
            self.remove(path);
        }
        !gone.is_empty()
    }

    /// Expects the next full scan to report every listed file again.
    pub(super) fn expect_reports(&mut self) {
        self.unconfirmed = self.refused.keys().cloned().collect();
    }

    /// Drops the files that the full scan did not report: they are gone or ignored.
    pub(super) fn prune(&mut self) {
        self.refused.retain(|path, _| !self.unconfirmed.contains(path));
        self.expect_reports();
    }
}
