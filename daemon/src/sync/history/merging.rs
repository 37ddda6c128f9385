//! Carries out the merges that the engine plans: reads the versions, runs programs, and writes the result.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};

use p2p_sync_core::engine::merging::{MergeChange, MergeError, MergePlan, MergeRecord, MergeWrite};
use p2p_sync_core::engine::{CommandError, InstallJob};
use p2p_sync_core::ids::ContentHash;
use p2p_sync_core::rel_path::RelPath;
use p2p_sync_core::tree::Entry;
use p2p_sync_folder::error_chain;

use super::conflicts::check;
use super::lookup;
use super::merge_program::{Mergers, Program, Sides};
use super::source::{Source, read_part};
use crate::sync::api::ControlError;
use crate::sync::api::history::{ConflictChoice, NewFile};

/// Carries out, lists and undoes merges.
#[derive(Debug, Clone)]
pub(crate) struct Merges {
    pub(super) source: Arc<Source>,
    mergers: Arc<Mergers>,
    pub(super) recent: Arc<Mutex<Vec<MergeRecord>>>,
}

impl Merges {
    pub(super) fn new(source: Arc<Source>, mergers: Arc<Mergers>) -> Self {
        Self {
            source,
            mergers,
            recent: Arc::default(),
        }
    }

    /// Carries out an automatic merge in a task of its own.
    pub(crate) fn start(&self, plan: MergePlan) {
        let this = self.clone();
        tokio::spawn(async move {
            let result = this.run_merge(&plan).await.unwrap_or_else(|error| {
                tracing::debug!(path = %plan.path(), %error, "Cannot carry out a merge");
                Err(MergeError::Unavailable)
            });
            if let Err(reason) = result {
                tracing::debug!(path = %plan.path(), %reason, "A conflict was not merged");
            }
            this.source.handle.finish_merge(plan, result);
        });
    }

    /// The inner error is a verdict on the versions; the outer one may not recur.
    async fn run_merge(&self, plan: &MergePlan) -> Result<Result<(), MergeError>, ControlError> {
        if let Some(change) = plan.known_change() {
            return self.write_merge(change, None, Vec::new()).await.map(Ok);
        }
        let merged = if let Some(program) = self.mergers.program(plan.path()) {
            match self.run_program(program, plan).await {
                Err(error @ ControlError::NotMerged { .. }) => {
                    tracing::warn!(%error, "A merge program failed; see: syncctl conflict");
                    Err(MergeError::Rejected)
                }
                merged => Ok(merged?),
            }
        } else {
            let (contents, plan) = (self.read_versions(plan).await?, plan.clone());
            self.source
                .blocking(move |_| Ok(plan.merge_lines(&contents)))
                .await?
        };
        match merged {
            Ok(bytes) => self
                .write_merge(plan.change(&bytes), Some(bytes.into()), Vec::new())
                .await
                .map(Ok),
            Err(reason) => Ok(Err(reason)),
        }
    }

    /// Runs the file's merge program for a user, and ends it if the caller goes. Returns its name and the choice that resolves the
    /// conflict; `None` if the file has no program, or not all versions are available files.
    pub(crate) async fn choose_by_program(
        &self,
        path: RelPath,
    ) -> Result<Option<(String, ConflictChoice)>, ControlError> {
        self.source.handle.may_write(path.clone()).await?;
        let Some(program) = self.mergers.program(&path) else {
            return Ok(None);
        };
        let (file, mergers) = (path.clone(), Arc::clone(&self.mergers));
        let plan = self
            .source
            .blocking(move |source| source.read(|view| Ok(MergePlan::new(view, &file, &mergers.rules))));
        let plan = match plan.await? {
            Ok(plan) => plan,
            Err(error @ MergeError::NoAncestor) => return Err(refusal(&path, error)),
            Err(_) => return Ok(None),
        };
        let merged = match self.run_program(program, &plan).await {
            Err(ControlError::NotAtHand) => return Ok(None),
            merged => merged?,
        };
        let ids = plan.parents().iter().copied().map(lookup::id_of);
        let choice = ConflictChoice {
            path,
            seen: ids.clone().collect(),
            file: NewFile::Content(merged),
            give_up: ids.skip(1).collect(),
            own: Vec::new(),
        };
        Ok(Some((program.name().to_owned(), choice)))
    }

    async fn run_program(&self, program: &Arc<Program>, plan: &MergePlan) -> Result<Vec<u8>, ControlError> {
        let contents = self.read_versions(plan).await?;
        let bytes = |entry: &Entry| contents.get(&entry.node.content()?).cloned();
        let mut ours = bytes(plan.file()).ok_or(ControlError::NotAtHand)?;
        for step in plan.steps() {
            let base = step.base.as_ref().and_then(bytes).unwrap_or_default();
            let theirs = bytes(&step.theirs).ok_or(ControlError::NotAtHand)?;
            let merged = tokio::select! {
                () = self.source.handle.closed() => return Err(ControlError::Stopping),
                merged = Arc::clone(program).merge(plan.path(), Sides { base, ours, theirs }) => merged,
            };
            ours = merged.map_err(|error| ControlError::NotMerged {
                program: program.name().to_owned(),
                why: error_chain(&error),
            })?;
        }
        Ok(ours)
    }

    /// Returns the contents of a plan that this device or a connected one has.
    async fn read_versions(&self, plan: &MergePlan) -> Result<BTreeMap<ContentHash, Vec<u8>>, ControlError> {
        let mut contents = BTreeMap::new();
        for (content, size) in plan.contents() {
            if size == 0 {
                contents.insert(content, Vec::new());
                continue;
            }
            let (file, _, _held) = match self.source.open(content, size).await {
                Err(ControlError::NotAtHand) => continue,
                opened => opened?,
            };
            let bytes = self.source.blocking(move |_| {
                let bytes = read_part(&Mutex::new(file), usize::try_from(size).unwrap_or_default());
                bytes.map_err(|error| ControlError::Read(error.to_string()))
            });
            contents.insert(content, bytes.await?);
        }
        Ok(contents)
    }

    /// Has the engine approve a change, creates the files in `first`, and writes the change. `bytes` are its contents, unless
    /// they are those of an existing version.
    pub(super) async fn write_merge(
        &self,
        change: MergeChange,
        bytes: Option<Arc<[u8]>>,
        first: Vec<InstallJob>,
    ) -> Result<(), ControlError> {
        let path = change.path().clone();
        let MergeWrite { copies, job, .. } = match self.source.handle.begin_merge(change).await {
            Err(ControlError::Command(CommandError::Merge(error))) => return Err(refusal(&path, error)),
            approved => approved?,
        };
        let written = async {
            let unchanged = move |source: &Source| {
                copies
                    .iter()
                    .try_for_each(|(copy, seen)| check(&source.installer, copy, seen))
            };
            self.source.blocking(unchanged).await?;
            self.source.put_files(None, first).await?;
            self.source.put_files(bytes, vec![job]).await
        };
        let written = written.await;
        // After these errors the file may have been written all the same.
        if !matches!(
            written,
            Ok(()) | Err(ControlError::Stopping | ControlError::Failed(_) | ControlError::Read(_))
        ) {
            self.source.handle.cancel_merge(path.clone());
        }
        self.source.handle.scan_paths(vec![path]);
        written
    }
}

/// Returns the error for a user whose merge or undo the engine refused.
pub(super) fn refusal(path: &RelPath, error: MergeError) -> ControlError {
    match error {
        MergeError::Busy => ControlError::Changed { path: path.clone() },
        _ => ControlError::NotMerged {
            program: format!("Cannot change {path}:"),
            why: error.to_string(),
        },
    }
}
