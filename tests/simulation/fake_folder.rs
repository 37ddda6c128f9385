//! A minimal disk for a [`TestGroup`](crate::test_group::TestGroup)'s engine, which models only paths blocking each other.

use std::collections::BTreeMap;

use p2p_sync_core::engine::{InstallAction, InstallJob, InstallOutcome};
use p2p_sync_core::rel_path::RelPath;
use p2p_sync_core::tree::{Fingerprint, Node};

use crate::test_group::directory;

/// See the module.
#[derive(Debug, Default)]
pub(crate) struct FakeFolder(pub(crate) BTreeMap<RelPath, Node>);

impl FakeFolder {
    /// Puts something at a path, or takes it away.
    pub(crate) fn set(&mut self, path: &RelPath, node: Option<&Node>) {
        match node {
            Some(node) => self.0.insert(path.clone(), node.clone()),
            None => self.0.remove(path),
        };
    }

    /// Returns why an install cannot be done, as the installer would.
    pub(crate) fn refusal(&self, job: &InstallJob) -> Option<InstallOutcome> {
        let is_dir = |path: &RelPath| self.0.get(path).is_some_and(Node::is_dir);
        let is_other = |path: &RelPath| self.0.contains_key(path) && !is_dir(path);
        if job.path.ancestors().any(|above| is_other(&above)) {
            return Some(InstallOutcome::Changed);
        }
        let stays = match &job.action {
            InstallAction::Put { entry, .. } => entry.node.is_dir(),
            // Like a disk without stable inodes.
            InstallAction::Move { entry, .. } if entry.node.is_dir() && job.untracked_source().is_none() => {
                return Some(InstallOutcome::Changed);
            }
            InstallAction::SetMeta { .. } | InstallAction::Move { .. } => true,
            InstallAction::Remove => false,
        };
        if stays || !is_dir(&job.path) {
            return None;
        }
        let below = self.0.keys().filter(|path| path.is_below(&job.path));
        let holds: Vec<RelPath> = below.cloned().collect();
        (!holds.is_empty()).then_some(InstallOutcome::NotEmpty(holds))
    }

    /// Does an install that nothing speaks against; returns the directories that it made for it.
    pub(crate) fn install(&mut self, job: &InstallJob) -> Vec<(RelPath, Fingerprint)> {
        match &job.action {
            _ if job.content_to_flush().is_some() => return Vec::new(),
            InstallAction::Put { entry, .. } | InstallAction::SetMeta { entry } => {
                self.set(&job.path, Some(&entry.node));
            }
            InstallAction::Move { from, entry, .. } => {
                self.set(from, None);
                self.set(&job.path, Some(&entry.node));
            }
            InstallAction::Remove => {
                self.set(&job.path, None);
                return Vec::new();
            }
        }
        let mut made = Vec::new();
        for dir in job.path.ancestors().filter(|dir| !dir.is_own()) {
            if !self.0.contains_key(&dir) {
                self.set(&dir, Some(&Node::Dir));
                made.push((dir, directory(0).fingerprint));
            }
        }
        made
    }
}
