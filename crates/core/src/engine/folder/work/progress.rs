//! Counts the missing content, and how much of it has already been fetched.

use std::collections::BTreeMap;

use super::explain::NO_SOURCE;
use super::{Need, NeedStage, Work, bytes_of};
use crate::engine::io::Lacks;
use crate::ids::ContentHash;
use crate::rel_path::RelPath;

impl Work {
    /// Sets the number of bytes that are here of each incomplete content.
    pub(in crate::engine) fn set_parts(&mut self, mut parts: BTreeMap<ContentHash, u64>) {
        parts.retain(|content, _| self.is_wanted(content));
        // A path whose bytes are arriving has found a source.
        let sourced: Vec<RelPath> = parts
            .iter()
            .filter(|(content, bytes)| **bytes > self.parts.get(*content).copied().unwrap_or(0))
            .flat_map(|(content, _)| self.paths_lacking(content))
            .filter(|path| self.stage(path) != Some(NeedStage::Parked))
            .filter(|path| self.reasons.get(*path).is_some_and(|reason| reason == NO_SOURCE))
            .cloned()
            .collect();
        for path in &sourced {
            self.reasons.remove(path);
        }
        self.parts = parts;
    }

    /// Returns the amount of remaining work, for detecting changes: paths, their bytes, and the bytes of incomplete contents that
    /// are here.
    pub(in crate::engine) fn amount(&self) -> (usize, u64, u64) {
        (self.outstanding(), self.bytes, self.parts.values().sum())
    }

    /// Returns the paths that lack a content, except those in the backlog.
    pub(in crate::engine) fn paths_lacking(
        &self,
        content: &ContentHash,
    ) -> impl Iterator<Item = &RelPath> + use<'_> {
        let wanted = Some(*content);
        let lacks = move |path: &&RelPath| matches!(self.need(path), Some(Need::Put { content, .. }) if content == wanted);
        self.wanted.candidates(content).filter(lacks)
    }

    /// Returns whether any path lacks a content.
    pub(in crate::engine::folder) fn is_wanted(&self, content: &ContentHash) -> bool {
        self.paths_lacking(content).next().is_some()
    }

    /// Returns the number of needed bytes that are already here: all bytes of paths that only wait to be installed, and the
    /// fetched part for the others.
    fn bytes_at_hand(&self) -> u64 {
        let blocked = self.blocked.iter().map(|blocked| &blocked.queued.path);
        let is_complete =
            |path: &RelPath| matches!(self.stage(path), Some(NeedStage::Queued | NeedStage::Installing));
        let complete = self.installs.paths().chain(blocked);
        let complete = complete.filter(|path| is_complete(path));
        let complete: u64 = complete.map(|path| self.bytes_needed(path)).sum();
        let parts = self.parts.iter().flat_map(|(content, here)| {
            let paths = self.paths_lacking(content).filter(move |path| !is_complete(path));
            paths.map(move |path| self.bytes_needed(path).min(*here))
        });
        complete.saturating_add(parts.sum())
    }

    pub(super) fn bytes_needed(&self, path: &RelPath) -> u64 {
        self.need(path).map_or(0, bytes_of)
    }

    /// Returns how much is lacking. Content that was fetched but not installed counts as a path, but not as bytes.
    pub(in crate::engine) fn lacking(&self) -> Lacks {
        let (all, here) = (self.bytes(), self.bytes_at_hand());
        Lacks {
            paths: self.outstanding() as u64,
            bytes: all.saturating_sub(here),
            here: here.min(all),
        }
    }
}
