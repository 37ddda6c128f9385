//! Takes changes back as edits of this device's user, by the core's plan (docs/internals/rewind.md).
//!
//! No progress is stored. After a crash the scanner publishes what was done, and the same request plans the rest.

mod absent;
mod apply;
mod bursts;
mod facts;
mod restore;
mod selection;

use std::collections::BTreeSet;
use std::sync::Arc;

use p2p_sync_core::engine::rewind::{Plan, Reason, Reversal, RewindStep};
use p2p_sync_core::engine::{StateView as _, Unsettled};
use p2p_sync_core::ids::ShortId;
use p2p_sync_core::ledger::Rewind;
use p2p_sync_core::rel_path::RelPath;
use p2p_sync_daemon_store::StoreView;
use p2p_sync_folder::file_set::is_locked;
use p2p_sync_folder::vfs::Root;
use tokio::time::timeout;

use self::facts::Known;
use super::availability::Availability;
use super::source::Source;
use super::source::settling::PATIENCE;
use crate::sync::api::rewind::{RewindCommand, Rewound};
use crate::sync::api::{ControlError, run_to_end};
use crate::sync::handle::LoopHandle;

/// How often a rewind waits [`PATIENCE`] for local changes to be published. A program may write for ever.
const MAX_WAITS: usize = 15;

/// Rewinds, undoes and restores.
#[derive(Debug, Clone)]
pub(crate) struct Rewinder {
    pub(super) source: Arc<Source>,
    pub(super) availability: Availability,
}

/// Marks the changes that are published until it is dropped.
struct RewindMark<'r>(&'r LoopHandle);

impl Drop for RewindMark<'_> {
    fn drop(&mut self) {
        self.0.set_rewinding(None);
    }
}

impl Rewinder {
    /// Runs a command. If its caller goes, it ends between two batches of steps.
    pub(crate) async fn rewind(&self, command: RewindCommand) -> Result<Rewound, ControlError> {
        let (this, caller) = (self.clone(), Arc::new(()));
        let waiting = Arc::downgrade(&caller);
        let result =
            run_to_end(async move { this.run(command, &|| waiting.strong_count() == 0).await }).await;
        drop(caller);
        result
    }

    /// Waits until the local changes so far are in the ledger, but not for a long download.
    async fn publish(&self) -> Result<(), ControlError> {
        for _ in 0..MAX_WAITS {
            if timeout(PATIENCE, self.source.handle.wait_for_rewind())
                .await
                .is_ok()
                || !self.source.handle.is_publishing().await?
            {
                break;
            }
        }
        Ok(())
    }

    async fn run(
        &self,
        command: RewindCommand,
        is_cancelled: &(dyn Fn() -> bool + Sync),
    ) -> Result<Rewound, ControlError> {
        let permit = (!command.dry_run).then(|| self.source.begin_restore());
        let _permit = permit.transpose()?;
        self.publish().await?;
        let unsettled = self.source.handle.unsettled().await?;
        selection::check_recorded(&command, &unsettled)?;
        let (source, missing) = (Arc::clone(&self.source), unsettled.missing.clone());
        let command = Arc::new(command);
        let wanted = Arc::clone(&command);
        let select = self
            .source
            .query(move |view| selection::changes(view, &source.dates(view).timeline, &wanted, missing));
        let (changes, mut result) = select.await??;
        let (mut changes, mut known) = (Arc::new(changes), Known::new(&unsettled, true));
        result.plan = self.plan(&changes, &mut known).await?;
        let (plan, own) = (result.plan.clone(), unsettled.device);
        result.digest = self.source.query(move |view| digest(view, &plan, own)).await?;
        self.check_keeps_versions(&result.plan).await?;
        if !command.dry_run && command.expected.as_ref().is_none_or(|it| *it == result.digest) {
            let held: BTreeSet<_> = unsettled
                .held
                .iter()
                .filter(|path| changes.changes_file(path))
                .cloned()
                .collect();
            let planned = (!held.is_empty()).then(|| result.plan.clone());
            if planned.is_some() {
                changes = self.restore_held(changes, &unsettled, held).await?;
                known = Known::new(&self.source.handle.unsettled().await?, false);
                result.plan = self.plan(&changes, &mut known).await?;
            }
            let rewind = Rewind {
                time_ms: result.time_ms,
                is_undo: result.burst.is_some(),
                path: command.request.path.clone(),
            };
            self.source.handle.set_rewinding(Some(rewind));
            let _mark = RewindMark(&self.source.handle);
            self.apply(&mut result.plan, known.fingerprints, is_cancelled)
                .await?;
            if let Some(Plan { steps, earlier, .. }) = planned {
                let left = &result.plan.left;
                result.plan.steps = steps
                    .into_iter()
                    .filter(|step| !left.contains_key(step.path()))
                    .collect();
                result.plan.earlier = earlier;
            }
        }
        if result.burst.is_none() {
            list_private(&mut result.plan, command.request.path.as_ref(), unsettled);
        }
        self.source
            .blocking(move |source| Ok(name_open_databases(source, result)))
            .await
    }

    async fn check_keeps_versions(&self, plan: &Plan) -> Result<(), ControlError> {
        let keeps_versions = self.source.handle.keeps_versions().await?;
        match plan
            .steps
            .iter()
            .find(|step| !keeps_versions && step.replaces_file())
        {
            Some(step) => Err(ControlError::NotChanged {
                path: step.path().clone(),
                why: "this device keeps no old versions, so the change could not be taken back".to_owned(),
            }),
            None => Ok(()),
        }
    }

    /// Has the engine undo held mass changes: their files are still on the disk, so no edit could bring them back to the ledger.
    async fn restore_held(
        &self,
        changes: Arc<Reversal>,
        unsettled: &Unsettled,
        paths: BTreeSet<RelPath>,
    ) -> Result<Arc<Reversal>, ControlError> {
        for device in &unsettled.questioned {
            // A file that is still held afterwards fails in the next plan.
            self.source.handle.restore_held(*device, paths.clone()).await?;
        }
        self.publish().await?;
        let mut changes = Arc::unwrap_or_clone(changes);
        let refresh = self.source.query(move |view| {
            for path in paths
                .iter()
                .flat_map(|path| path.ancestors().chain([path.clone()]))
                .collect::<BTreeSet<_>>()
            {
                changes.refresh(view, &path);
            }
            Arc::new(changes)
        });
        refresh.await
    }
}

/// The changes of an open database are not published either, but only closing it helps.
fn name_open_databases(source: &Source, mut result: Rewound) -> Rewound {
    let root = Root::open(source.installer.folder()).ok();
    for (path, reason) in &mut result.plan.left {
        if *reason == Reason::Unpublished
            && root.as_ref().and_then(|root| is_locked(root, path)) == Some(true)
        {
            *reason = Reason::InUse;
        }
    }
    result
}

/// Adds the local changes that the ledger, and so the plan, does not know.
fn list_private(plan: &mut Plan, top: Option<&RelPath>, unsettled: Unsettled) {
    let unpublished = unsettled
        .unpublished
        .into_iter()
        .map(|path| (path, Reason::Unpublished));
    let private = unpublished.chain(
        unsettled
            .withheld
            .into_iter()
            .map(|path| (path, Reason::Withheld)),
    );
    plan.left
        .extend(private.filter(|(path, _)| top.is_none_or(|top| path == top || path.is_below(top))));
}

/// Covers the versions by other devices, but not this one's: a program that keeps saving one file must not prevent every confirmation.
fn digest(view: &StoreView, plan: &Plan, own: Option<ShortId>) -> String {
    let mut hasher = blake3::Hasher::new();
    for step in &plan.steps {
        let kind = match step {
            RewindStep::Move { .. } => 1,
            RewindStep::Remove { .. } => 2,
            RewindStep::Put { was, .. } => {
                3 + u8::from(was.is_some()) + 2 * u8::from(plan.earlier.contains(step.path()))
            }
        };
        hasher.update(step.path().as_bytes()).update(&[0, kind]);
        let heads = step
            .replaces_file()
            .then(|| view.path_state(step.path()))
            .flatten()
            .unwrap_or_default()
            .heads;
        for version in heads.iter().filter(|it| Some(it.dot.device) != own) {
            hasher.update(version.event.as_bytes());
        }
    }
    hasher.finalize().to_hex()[..16].to_owned()
}
