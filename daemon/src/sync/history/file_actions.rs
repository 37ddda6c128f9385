//! Moves and deletes files and directories, as edits of this device's user.
//!
//! Every entry is checked before the first one changes: it must be synced, unchanged on disk, and writable like an upload. The
//! installer then makes the change, which keeps deleted files as old versions, and the scanner publishes it.

use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;

use p2p_sync_core::engine::{Cause, InstallAction, InstallJob, StateView as _};
use p2p_sync_core::ids::ContentHash;
use p2p_sync_core::ignore::IgnoreRules as _;
use p2p_sync_core::rel_path::RelPath;
use p2p_sync_core::tree::Fingerprint;
use p2p_sync_folder::ignore_rules::Rules;
use p2p_sync_folder::installer::{Installer, RestoreOutcome, untracked_move};
use p2p_sync_folder::vfs::{Root, is_dir_fingerprint};

use super::source::Source;
use super::uploads::Uploads;
use crate::sync::api::files::{DeletePreview, UploadError};
use crate::sync::api::{ControlError, run_to_end};
use p2p_sync_daemon_store::StoreView;

/// Bounds the time between the first check and the change.
const MAX_ENTRIES: usize = 10_000;

/// A path and everything below it on disk.
#[derive(Debug, Default)]
struct Subtree {
    entries: BTreeMap<RelPath, Fingerprint>,
    /// Without the contents of ignored directories.
    ignored: BTreeMap<RelPath, Fingerprint>,
}

impl Subtree {
    fn state(&self) -> String {
        ContentHash::of(format!("{:?}", self.entries).as_bytes()).to_hex()
    }

    /// Returns a path that differs between the disk and the store.
    fn find_unsynced(&self, view: &StoreView, top: &RelPath) -> Option<RelPath> {
        let differs = |(path, found): &(&RelPath, &Fingerprint)| {
            view.installed(path)
                .is_none_or(|known| match is_dir_fingerprint(found) {
                    true => !known.entry.node.is_dir(),
                    false => known.fingerprint != **found,
                })
        };
        let next = |after: Option<&RelPath>| view.next_live_below(Some(top), after);
        let mut live = std::iter::successors(next(None), |path| next(Some(path)));
        let changed = self.entries.iter().find(differs).map(|(path, _)| path.clone());
        changed.or_else(|| live.find(|path| !self.entries.contains_key(path)))
    }
}

/// Moves and deletes entries for the file browser.
#[derive(Debug, Clone)]
pub(crate) struct FileActions {
    pub(super) source: Arc<Source>,
    pub(super) uploads: Uploads,
}

impl FileActions {
    /// Moves each entry to its new path.
    pub(crate) async fn rename(&self, moves: Vec<(RelPath, RelPath)>) -> Result<(), UploadError> {
        let this = self.clone();
        run_to_end(async move { this.move_entries(moves).await }).await
    }

    async fn move_entries(&self, moves: Vec<(RelPath, RelPath)>) -> Result<(), UploadError> {
        let rules = self.source.handle.ignore_rules().await?;
        let (mut jobs, mut room) = (Vec::<InstallJob>::new(), MAX_ENTRIES);
        for (from, to) in &moves {
            if jobs.iter().any(|job| job.path == *to) {
                return Err(refusal(from, "another selected entry has the same name"));
            }
            let tree = self.synced_subtree(from, &rules, &mut room).await?;
            jobs.push(self.move_job(&tree, from.clone(), to.clone(), &rules).await?);
        }
        self.apply_and_publish(moves.into_iter().map(|(from, _)| from).collect(), jobs, "moved")
            .await
    }

    async fn move_job(
        &self,
        tree: &Subtree,
        from: RelPath,
        to: RelPath,
        rules: &Rules,
    ) -> Result<InstallJob, UploadError> {
        if to.is_below(&from) {
            return Err(refusal(&from, "a directory cannot be moved into itself"));
        }
        if let Some(dir) = to.parent().filter(|_| to.parent() != from.parent()) {
            let is_dir = matches!(self.uploads.existing(dir.clone()).await, Ok(Some(found)) if is_dir_fingerprint(&found));
            if !is_dir || self.source.driver.cause(dir.clone()).await? != Cause::InSync {
                return Err(refusal(&from, format!("{dir} is not a synced directory")));
            }
        }
        // A file that has not arrived yet also has its name.
        let is_free = matches!(
            self.source.driver.cause(to.clone()).await?,
            Cause::Unknown | Cause::Deleted
        );
        if !is_free || self.uploads.existing(to.clone()).await?.is_some() {
            return Err(UploadError::Exists(to));
        }
        let renamed = |path: &RelPath| {
            let bytes = [to.as_bytes(), &path.as_bytes()[from.as_bytes().len()..]].concat();
            RelPath::parse(bytes).map_err(|error| refusal(&from, error.to_string()))
        };
        for (path, found) in &tree.ignored {
            if !rules.is_ignored(&renamed(path)?, is_dir_fingerprint(found)) {
                return Err(refusal(&from, format!("{path} would no longer be ignored")));
            }
        }
        for (path, found) in &tree.entries {
            let path = renamed(path)?;
            if rules.is_ignored(&path, is_dir_fingerprint(found)) {
                return Err(refusal(&from, format!("{path} would be ignored")));
            }
            // Unlike a new file, a move needs a required lock at its destination too.
            if self.uploads.check_writable(&path, &path).await?.needs_lock {
                return Err(UploadError::NeedsLock(path));
            }
        }
        Ok(untracked_move(from, to))
    }

    pub(crate) async fn preview_delete(&self, paths: Vec<RelPath>) -> Result<DeletePreview, UploadError> {
        let tree = self.deletable_subtrees(&paths).await?;
        let files = tree.entries.values().filter(|found| !is_dir_fingerprint(found));
        Ok(DeletePreview {
            files: files.clone().count() as u64,
            bytes: files.map(|found| found.size).sum(),
            state: tree.state(),
        })
    }

    /// Deletes paths if they still have the state of a preview.
    pub(crate) async fn delete(&self, paths: Vec<RelPath>, state: String) -> Result<(), UploadError> {
        let this = self.clone();
        run_to_end(async move { this.delete_entries(paths, state).await }).await
    }

    async fn delete_entries(&self, paths: Vec<RelPath>, state: String) -> Result<(), UploadError> {
        let tree = self.deletable_subtrees(&paths).await?;
        match &paths[..] {
            [path] if tree.state() != state => {
                return Err(refusal(path, "it has changed since the page was shown"));
            }
            [path, ..] if tree.state() != state => {
                return Err(refusal(
                    path,
                    "the selection has changed since the page was shown",
                ));
            }
            _ => {}
        }
        // In reverse order, a directory follows its contents.
        let jobs = tree.entries.into_iter().rev().map(|(path, found)| InstallJob {
            path,
            expect: Some(found),
            action: InstallAction::Remove,
        });
        self.apply_and_publish(paths, jobs.collect(), "deleted, and can be restored")
            .await
    }

    async fn deletable_subtrees(&self, tops: &[RelPath]) -> Result<Subtree, UploadError> {
        let (mut all, mut room) = (Subtree::default(), MAX_ENTRIES);
        for top in tops {
            all.entries
                .extend(self.deletable_subtree(top, &mut room).await?.entries);
        }
        Ok(all)
    }

    async fn deletable_subtree(&self, top: &RelPath, room: &mut usize) -> Result<Subtree, UploadError> {
        let tree = self
            .synced_subtree(top, &self.source.handle.ignore_rules().await?, room)
            .await?;
        if let Some(path) = tree.ignored.keys().next() {
            return Err(refusal(
                top,
                format!("{path} is ignored, so it could not be restored; use a file manager"),
            ));
        }
        if !self.source.handle.keeps_versions().await? {
            return Err(refusal(
                top,
                "this device keeps no old versions, so it could not be restored",
            ));
        }
        Ok(tree)
    }

    /// `room` is the number of entries that the action may still take.
    async fn synced_subtree(
        &self,
        top: &RelPath,
        rules: &Arc<Rules>,
        room: &mut usize,
    ) -> Result<Subtree, UploadError> {
        if self.uploads.existing(top.clone()).await?.is_none() {
            return Err(refusal(top, "it is not on this device"));
        }
        let is_paused = self.uploads.check_writable(top, top).await?.paused;
        let (path, rules, limit) = (top.clone(), Arc::clone(rules), *room);
        let tree = self
            .source
            .blocking(move |source| Ok(walk_subtree(&source.installer, path, &rules, limit)))
            .await?;
        let (tree, path) = (
            tree.map_err(|error| refusal(top, error.to_string()))?,
            top.clone(),
        );
        *room -= tree.entries.len();
        if tree.entries.is_empty() {
            return Err(ControlError::Ignored { path }.into());
        }
        let not_synced = |path: &RelPath| refusal(top, format!("{path} is not synced; try again when it is"));
        let (unsynced, tree) = self
            .source
            .query(move |view| (tree.find_unsynced(view, &path), tree))
            .await?;
        if let Some(path) = unsynced {
            // On a disk with coarse times, a fresh file's record is provisional until the next scan.
            self.source.handle.scan_paths(tree.entries.into_keys().collect());
            return Err(not_synced(&path));
        }
        if is_paused {
            return Err(refusal(top, "sync is paused"));
        }
        for path in tree.entries.keys() {
            let report = self.uploads.check_writable(path, path).await?;
            if report.copy_of.is_some() || !report.copies.is_empty() {
                return Err(refusal(top, format!("resolve the conflict in {path} first")));
            }
            if report.cause != Cause::InSync {
                return Err(not_synced(path));
            }
        }
        Ok(tree)
    }

    /// Runs the jobs that take `sources` away, and waits briefly until the ledger shows it.
    async fn apply_and_publish(
        &self,
        sources: Vec<RelPath>,
        jobs: Vec<InstallJob>,
        done: &str,
    ) -> Result<(), UploadError> {
        let outcomes = self.source.change(jobs).await?;
        let targets = outcomes.iter().map(|(job, _)| job.path.clone());
        self.source
            .handle
            .scan_paths(targets.chain(sources.clone()).collect());
        let is_partial = outcomes
            .iter()
            .any(|(_, outcome)| *outcome == RestoreOutcome::Done);
        let rest = if is_partial {
            format!(". Other entries were {done}")
        } else {
            String::new()
        };
        for (job, outcome) in outcomes {
            if let RestoreOutcome::Failed(why) = outcome {
                return Err(refusal(&job.path, why + &rest));
            }
        }
        if let Some(first) = sources.first() {
            self.source.recorded(first, &sources, None).await?;
        }
        Ok(())
    }
}

fn refusal(path: &RelPath, why: impl Into<String>) -> UploadError {
    let (path, why) = (path.clone(), why.into());
    ControlError::NotChanged { path, why }.into()
}

/// Follows no symbolic link. Blocks.
fn walk_subtree(installer: &Installer, top: RelPath, rules: &Rules, limit: usize) -> io::Result<Subtree> {
    let root = Root::open(installer.folder()).map_err(io::Error::other)?;
    let (mut tree, mut pending) = (Subtree::default(), vec![top]);
    while let Some(path) = pending.pop() {
        let found = installer.examine(&path)?.ok_or(io::ErrorKind::NotFound)?;
        if rules.is_ignored(&path, is_dir_fingerprint(&found)) {
            tree.ignored.insert(path, found);
            continue;
        }
        if is_dir_fingerprint(&found) {
            for name in root.open_dir(Some(&path))?.names()? {
                pending.push(path.join(&name).map_err(io::Error::other)?);
            }
        }
        tree.entries.insert(path, found);
        if tree.entries.len() + pending.len() > limit {
            return Err(io::Error::other(format!(
                "the selection has over {MAX_ENTRIES} entries; use a file manager"
            )));
        }
    }
    Ok(tree)
}
