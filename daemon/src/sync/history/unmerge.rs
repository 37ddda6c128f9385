//! Looks up merges and undoes them.

use std::sync::PoisonError;

use p2p_sync_core::engine::merging::{MergeRecord, Unmerge, merges_of};
use p2p_sync_core::rel_path::RelPath;

use super::conflicts::{free_name, put};
use super::lookup;
use super::merging::{Merges, refusal};
use super::source::Source;
use crate::sync::api::history::{NameFor, OwnFile, Unmerged};
use crate::sync::api::{ControlError, run_to_end};

impl Merges {
    pub(crate) fn set_recent(&self, merges: Vec<MergeRecord>) {
        *self.recent.lock().unwrap_or_else(PoisonError::into_inner) = merges;
    }

    /// Returns the recent merges, newest first, without blocking.
    pub(crate) fn recent(&self) -> Vec<MergeRecord> {
        self.recent.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }

    /// Returns the merges of a file and their undos, oldest first.
    pub(crate) async fn merges_of(&self, path: RelPath) -> Result<Vec<MergeRecord>, ControlError> {
        self.source
            .blocking(move |source| source.read(|view| Ok(merges_of(view, &path))))
            .await
    }

    async fn find_merge(&self, path: Option<RelPath>, version: &str) -> Result<MergeRecord, ControlError> {
        let path = match path {
            Some(path) => Some(path),
            None => self.source.handle.path_of_merge(version.to_owned()).await?,
        };
        let path =
            path.ok_or_else(|| ControlError::NoVersion(format!("Version {version} is not a merge")))?;
        let records = self.merges_of(path.clone()).await?;
        let mut merges = records.into_iter().filter(|record| record.note.kind.is_merge());
        let found = merges.rfind(|record| version.is_empty() || lookup::id_of(record.dot) == version);
        found.ok_or_else(|| ControlError::NoVersion(format!("Found no matching merge of {path}")))
    }

    /// Undoes the merge with this version id, or the last merge of `path` if the id is empty.
    pub(crate) async fn undo(
        &self,
        path: Option<RelPath>,
        version: String,
        name_for: NameFor,
    ) -> Result<Unmerged, ControlError> {
        let this = self.clone();
        run_to_end(async move { this.run_undo(path, version, name_for).await }).await
    }

    async fn run_undo(
        &self,
        path: Option<RelPath>,
        version: String,
        name_for: NameFor,
    ) -> Result<Unmerged, ControlError> {
        let _permit = self.source.begin_restore()?;
        let record = self.find_merge(path, &version).await?;
        let (plan, files) = self
            .source
            .blocking(move |source| plan_unmerge(source, &record, &name_for))
            .await?;
        let path = plan.path.clone();
        for file in std::iter::once(&path).chain(&files) {
            self.source.handle.may_write(file.clone()).await?;
        }
        if let Some(change) = &plan.restore {
            self.source.check_write(path.clone(), change.node(), true).await?;
        }
        // Nothing is written unless every version is available.
        let restored = plan.restore.as_ref().map(|change| change.node().clone());
        let mut nodes: Vec<_> = plan
            .separate
            .iter()
            .map(|(_, entry)| entry.node.clone())
            .collect();
        nodes.extend(restored.clone());
        let mut held = Vec::new();
        for node in nodes {
            if let Some(content) = node.content().filter(|_| node.size() > 0) {
                held.push(self.source.get(content, node.size()).await?);
            }
        }
        let jobs = files
            .iter()
            .zip(plan.separate)
            .filter_map(|(file, (_, entry))| put(file.clone(), Some(entry)))
            .collect();
        match plan.restore {
            Some(change) => self.write_merge(change, None, jobs).await?,
            None => self.source.put_files(None, jobs).await?,
        }
        self.source.handle.scan_paths(files.clone());
        let is_restored = restored.is_some();
        self.source.recorded(&path, &[], restored).await?;
        Ok(Unmerged {
            path,
            is_restored,
            files,
        })
    }
}

/// Plans an undo, and picks an unused name for each separate version.
fn plan_unmerge(
    source: &Source,
    record: &MergeRecord,
    name_for: &NameFor,
) -> Result<(Unmerge, Vec<RelPath>), ControlError> {
    let path = &record.note.path;
    source.read(|view| {
        let plan = Unmerge::new(view, record).map_err(|error| refusal(path, error))?;
        let mut files = Vec::new();
        for (author, _) in &plan.separate {
            let wanted = name_for(&plan.path, *author).unwrap_or_else(|| plan.path.clone());
            let path = free_name(view, &source.installer, &wanted, &files)?;
            files.push(OwnFile {
                version: String::new(),
                path,
            });
        }
        Ok((plan, files.into_iter().map(|file| file.path).collect()))
    })
}
