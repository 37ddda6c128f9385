//! Carries out the merges that the engine plans: reads the versions, runs programs, and writes the result.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};

use p2p_sync_core::engine::merging::{MergeChange, MergeError, MergePlan, MergeRecord, MergeWrite};
use p2p_sync_core::engine::{CommandError, InstallJob};
use p2p_sync_core::ids::ContentHash;
use p2p_sync_core::rel_path::RelPath;
use p2p_sync_core::tree::Entry;
use p2p_sync_folder::error_chain;
use tokio::sync::oneshot;

use super::browsing::answer;
use super::conflicts::check;
use super::merge_program::{Mergers, Program, Sides};
use super::source::{Source, read_part};
use super::{Ask, lookup};
use crate::sync::api::history::{ConflictChoice, NewFile};
use crate::sync::api::{ControlError, ReplyTo};

/// A merge task's request to the engine.
#[derive(Debug)]
pub(crate) enum MergeAsk {
    /// Approve a change; answered when it may be written.
    Begin {
        change: MergeChange,
        reply: ReplyTo<MergeWrite>,
    },
    /// The approved change of this file was not written.
    Cancel(RelPath),
    /// An automatic merge has ended.
    Finish(MergePlan, Result<(), MergeError>),
    /// Return the file of the merge with this version id.
    PathOf(String, oneshot::Sender<Option<RelPath>>),
    /// Check that a change of this file would be published.
    MayWrite(RelPath, ReplyTo<()>),
}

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
            // The event loop is gone only at shutdown.
            let _ = this
                .source
                .ask(Ask::Merge(Box::new(MergeAsk::Finish(plan, result))));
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

    /// Runs the file's merge program for a user. Answers with its name and the choice that resolves the conflict; `None` if
    /// the file has no program, or not all versions are available files.
    pub(crate) fn merge_with_program(&self, path: RelPath, reply: ReplyTo<Option<(String, ConflictChoice)>>) {
        let this = self.clone();
        // The program ends when its caller has gone.
        tokio::spawn(async move { answer(reply, this.choose_by_program(path)).await });
    }

    async fn choose_by_program(
        &self,
        path: RelPath,
    ) -> Result<Option<(String, ConflictChoice)>, ControlError> {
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
                () = self.source.asks.closed() => return Err(ControlError::Stopping),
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
        let write = self.ask_engine(|reply| MergeAsk::Begin { change, reply }).await?;
        let MergeWrite { copies, job, .. } = write.map_err(|error| match error {
            ControlError::Command(CommandError::Merge(error)) => refusal(&path, error),
            other => other,
        })?;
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
        // After these two errors the file may have been written all the same.
        if !matches!(
            written,
            Ok(()) | Err(ControlError::Stopping | ControlError::Read(_))
        ) {
            self.source
                .ask(Ask::Merge(Box::new(MergeAsk::Cancel(path.clone()))))?;
        }
        self.source.ask(Ask::Rescan(vec![path]))?;
        written
    }

    pub(super) async fn ask_engine<T>(
        &self,
        ask: impl FnOnce(oneshot::Sender<T>) -> MergeAsk,
    ) -> Result<T, ControlError> {
        let (reply, answer) = oneshot::channel();
        self.source.ask(Ask::Merge(Box::new(ask(reply))))?;
        answer.await.map_err(|_| ControlError::Stopping)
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
