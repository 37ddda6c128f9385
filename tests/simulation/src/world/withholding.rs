//! The invariant that a file which an ignore rule has kept back is published only after consent on its device.
//!
//! The check sees only disks and ledgers. A save at an ignored path counts as kept back once its daemon has had the time to see
//! it. From then on its bytes must not enter a ledger, whatever happens to the rules, until the user of that device removes an
//! own pattern for it, releases it, moves it out of its ignored directory, or renames it from an ignored name over another file.

use std::collections::BTreeMap;

use p2p_sync_core::engine::{FolderState, Input};
use p2p_sync_core::ids::ContentHash;
use p2p_sync_core::ignore::IgnoreRules as _;
use p2p_sync_core::rel_path::RelPath;
use p2p_sync_folder::ignore_rules::Rules;

use super::{REST_MS, World};
use crate::actions::words::escape;
use crate::disk::{Kind, Tree};
use crate::rng::Rng;

/// Longer than the simulated watcher takes to report a change.
const HINTED_WITHIN_MS: u64 = 3_000;

/// A save at an ignored path.
#[derive(Debug)]
pub(super) struct PrivateSave {
    device: usize,
    /// All paths at which it has been; the current one is last.
    paths: Vec<RelPath>,
    /// When it came to its current path; `None` once it counts as kept back.
    unseen_since: Option<u64>,
    /// The inode of its ignored directory, and the time at which that was last renamed.
    renamed_dir: Option<(u64, u64)>,
}

/// Returns whether a file has left its outermost ignored directory, or an ignored name for the place of another file.
fn is_publishing_move(
    rules: &Rules,
    (from, before): (&RelPath, &Tree),
    (to, after): (&RelPath, &Tree),
) -> bool {
    let inode = |tree: &Tree, path: &RelPath| tree.get(path).map(|inode| inode.ino);
    match from.ancestors().filter(|dir| rules.is_ignored(dir, true)).last() {
        Some(top) => to
            .ancestors()
            .all(|dir| inode(after, &dir) != inode(before, &top)),
        None => rules.is_ignored(from, false) && before.get(to).is_some_and(|old| !old.is_dir()),
    }
}

impl World {
    /// Performs a user's action, and checks and follows the private saves around it.
    pub(super) fn watch_private_saves(
        &mut self,
        device: usize,
        act: impl FnOnce(&mut Self) -> Result<(), String>,
    ) -> Result<(), String> {
        self.check_private_saves()?;
        if !self.patterns.contains_key(&device) {
            return act(self);
        }
        let before = self.files_of(device);
        let here = &self.devices[device];
        let (tree, rules) = (here.disk.tree(), here.rules.clone());
        let moved = here
            .engine
            .as_ref()
            .map(|engine| engine.moved_patterns().to_vec());
        act(self)?;
        for (content, path) in self.files_of(device) {
            if let Some(from) = before.get(&content).filter(|from| **from != path)
                && let Some(save) = self.private_saves.get_mut(&content)
                && let Ok(rules) = rules.following(moved.as_deref().unwrap_or_default())
            {
                let after = self.devices[device].disk.tree();
                // Until the daemon has seen the rename, it takes the directory for ignored.
                let has_left_unseen = save.renamed_dir.is_some_and(|(ino, at)| {
                    let is_it = |dir: RelPath| after.get(&dir).is_some_and(|it| it.ino == ino);
                    self.time_ms <= at + HINTED_WITHIN_MS && !path.ancestors().any(is_it)
                });
                let top = from.ancestors().filter(|dir| rules.is_ignored(dir, true)).last();
                let renamed = top.and_then(|top| Some((tree.get(&top)?.ino, self.time_ms)));
                save.renamed_dir = renamed.or(save.renamed_dir);
                if has_left_unseen || is_publishing_move(&rules, (from, &tree), (&path, &after)) {
                    self.private_saves.remove(&content);
                }
            }
            // A file that was moved in from outside may have been published before.
            let is_new = || {
                self.users
                    .saves
                    .all()
                    .filter(|it| ContentHash::of(&it.bytes) == content)
                    .count()
                    == 1
            };
            if !before.contains_key(&content)
                && is_new()
                && self.devices[device].rules.is_ignored(&path, false)
            {
                let (paths, unseen_since) = (vec![path], Some(self.time_ms));
                self.private_saves.insert(
                    content,
                    PrivateSave {
                        device,
                        paths,
                        unseen_since,
                        renamed_dir: None,
                    },
                );
            }
        }
        self.check_private_saves()
    }

    pub(super) fn check_private_saves(&mut self) -> Result<(), String> {
        self.check_keys()?;
        let mut saves = std::mem::take(&mut self.private_saves);
        saves.retain(|content, save| {
            let path = self.files_of(save.device).remove(content);
            if path.as_ref() != save.paths.last() {
                save.paths.extend(path.clone());
                save.unseen_since = save.unseen_since.map(|_| self.time_ms);
            }
            let Some(since) = save.unseen_since else {
                return true;
            };
            let is_ignored =
                path.is_some_and(|path| self.devices[save.device].rules.is_ignored(&path, false));
            if self.time_ms > since + HINTED_WITHIN_MS && self.has_seen_everything(save.device) {
                save.unseen_since = None;
            }
            is_ignored
        });
        for (content, save) in saves.iter().filter(|(_, save)| save.unseen_since.is_none()) {
            let ledger = &self.devices[save.device].store.durable().versions;
            for (path, versions) in ledger {
                if versions.values().any(|version| {
                    version
                        .node()
                        .is_some_and(|node| node.content() == Some(*content))
                }) {
                    return Err(format!(
                        "withheld: {path} was published without consent [{save:?}]"
                    ));
                }
            }
        }
        self.private_saves = saves;
        Ok(())
    }

    /// Records the user's consent for the saves that have been at one of some paths.
    pub(super) fn consent(&mut self, device: usize, covers: impl Fn(&RelPath) -> bool) {
        (self.private_saves).retain(|_, save| save.device != device || !save.paths.iter().any(&covers));
    }

    pub(super) fn release_some(&mut self, device: usize, rng: &mut Rng) -> Result<(), String> {
        let path = rng
            .pick(&self.withheld(device))
            .map(|path| escape(path.as_bytes()));
        self.take(
            device,
            format!("release {}", path.unwrap_or_default())
                .trim_end()
                .to_owned(),
        )
    }

    /// Releases entries until none is withheld.
    pub(super) fn release_everything(&mut self, device: usize) -> Result<(), String> {
        for _ in 0..3 {
            let paths = self.withheld(device);
            if paths.is_empty() {
                return Ok(());
            }
            self.release(device, &paths)?;
            self.pass(REST_MS)?;
        }
        Err(format!("withheld: releases have no effect on device {device}"))
    }

    /// Returns the entries that a device lists as withheld.
    #[must_use]
    pub fn withheld(&self, device: usize) -> Vec<RelPath> {
        let engine = self.devices[device].engine.iter();
        engine.flat_map(|engine| engine.withheld().cloned()).collect()
    }

    /// Does what `syncctl ignore release` does.
    ///
    /// # Errors
    /// What an observer found in the outputs.
    pub fn release(&mut self, device: usize, paths: &[RelPath]) -> Result<(), String> {
        self.trace.line(format_args!(
            "{:>8} {device} user: release {paths:?}",
            self.time_ms
        ));
        self.consent(device, |path| {
            paths.iter().any(|top| path == top || path.is_below(top))
        });
        let is_key = |path: &RelPath| {
            path.as_bytes().ends_with(b".key") && paths.iter().any(|top| path.is_within(top))
        };
        self.may_publish_keys |= self.devices[device].disk.tree().keys().any(is_key);
        self.give(device, Input::ReleaseWithheld(paths.iter().cloned().collect()));
        self.drain(device)
    }

    fn has_seen_everything(&self, device: usize) -> bool {
        let here = &self.devices[device];
        self.plan.missed_hints == 0
            && here
                .services
                .as_ref()
                .is_some_and(|services| services.scanner.is_idle())
            && here.reports.is_empty()
            && here.store.pending_len() == 0
            && matches!(here.status().state, FolderState::InSync | FolderState::Syncing)
    }

    fn files_of(&self, device: usize) -> BTreeMap<ContentHash, RelPath> {
        let tree = self.devices[device].disk.tree();
        let files = tree.iter().filter_map(|(path, inode)| match &inode.kind {
            Kind::File(bytes) => Some((ContentHash::of(bytes), path.clone())),
            Kind::Dir | Kind::Link(_) => None,
        });
        files.collect()
    }
}
