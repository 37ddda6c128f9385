//! Handles the requests of a rewind.

use std::collections::BTreeSet;

use p2p_sync_core::engine::rewind::Reason;
use p2p_sync_core::engine::{Cause, Command, Fact, Unsettled, WhyReport};
use p2p_sync_core::file_set::IN_USE;
use p2p_sync_core::ids::DeviceId;
use p2p_sync_core::ledger::Rewind;
use p2p_sync_core::rel_path::RelPath;
use p2p_sync_daemon_store::StoreView;
use p2p_sync_folder::clock;
use p2p_sync_proto::words::escape;

use super::EventLoop;
use crate::sync::api::{ControlError, Obstacle};
use crate::sync::handle::LoopHandle;

impl LoopHandle {
    /// Returns the changes that the ledger does not show yet. Fails if this device cannot publish changes.
    pub(crate) async fn unsettled(&self) -> Result<Unsettled, ControlError> {
        self.may_restore().await?;
        self.read(|this| this.engine.unsettled(clock::now().wall_ms))
            .await
    }

    /// Returns whether local changes are being scanned or published.
    pub(crate) async fn is_publishing(&self) -> Result<bool, ControlError> {
        self.read(|this| this.has_unscanned_changes() || this.engine.local_backlog() > 0)
            .await
    }

    /// Returns why the engine would not publish a change of each path, or would overwrite it. The flag says that the disk is
    /// expected to differ from the ledger there.
    pub(crate) async fn refusals(
        &self,
        paths: Vec<(RelPath, bool)>,
    ) -> Result<Vec<Option<Reason>>, ControlError> {
        self.may_restore().await?;
        self.run(|this| {
            let (paths, expected): (_, Vec<bool>) = paths.into_iter().unzip();
            let explain = |view: &StoreView| WhyReport::of_all(paths, &mut this.engine, clock::now(), view);
            let reports = this.services.view.together(explain).into_iter().zip(expected);
            let reasons = reports
                .map(|(report, is_expected)| refusal(this, report, is_expected))
                .collect();
            this.drain().map(|()| reasons)
        })
        .await
    }

    /// Marks the changes that are published from now on as those of a rewind, or ends that.
    pub(crate) fn set_rewinding(&self, rewind: Option<Rewind>) {
        self.post(|this| {
            this.record(Fact::Rewinding(rewind));
            Ok(())
        });
    }

    /// Undoes a device's held changes at these paths, as far as the engine can.
    pub(crate) async fn restore_held(
        &self,
        device: DeviceId,
        paths: BTreeSet<RelPath>,
    ) -> Result<(), ControlError> {
        let (change, within) = ((device, None), Some(paths));
        match self.command(Command::RestoreChanges { change, within }).await {
            Ok(_) | Err(ControlError::Command(_)) => Ok(()),
            Err(error) => Err(error),
        }
    }

    /// Returns once the changes so far are synced, or at once while paused.
    pub(crate) async fn wait_for_rewind(&self) -> Result<(), ControlError> {
        let settled = self.call(|this, reply| {
            if this.engine.is_paused() {
                let _ = reply.send(Ok(None));
                return Ok(());
            }
            // The wait must cover the scans that the rewind asked for, which no watcher has to report.
            this.begin_look();
            this.settle(true, false, reply)
        });
        settled.await?.map(drop)
    }
}

fn refusal(event_loop: &EventLoop, why: WhyReport, is_expected: bool) -> Option<Reason> {
    let refused = |why: &str| Some(Reason::Refused(why.to_owned()));
    match event_loop.path_refusal(&why.path) {
        Some(ControlError::MayNotWrite { .. }) => {
            return refused("this device's role does not allow changing it");
        }
        // The caller applies the ignore rules: only it knows which paths are directories.
        Some(ControlError::Ignored { .. }) | None => {}
        // A file that is saved in an excluded directory syncs like any other, and an absent one needs no disk.
        Some(_) if is_expected || event_loop.engine.is_excluded(&why.path) => {}
        Some(error) => return refused(&error.to_string()),
    }
    // A write waits for a lease to end, so only durable locks are refused.
    if let Some(lock) = why.locks.iter().find(|lock| lock.durable && !lock.is_own) {
        return refused(&format!(
            "it is locked by {}",
            escape(event_loop.name_of(lock.holder).as_bytes())
        ));
    }
    if let Some(Obstacle::Unreadable(why)) = event_loop.scan_problems.obstacle(&why.path) {
        return refused(&why);
    }
    match why.cause {
        _ if event_loop.engine.is_withheld(&why.path) => Some(Reason::Withheld),
        _ if why.needs_lock && why.present => Some(Reason::NeedsLock),
        _ if is_expected => None,
        Cause::InSync | Cause::Deleted | Cause::Unknown => None,
        Cause::Publishing | Cause::Leased { .. } | Cause::NeedsLock | Cause::JoinHeld => {
            Some(Reason::Unpublished)
        }
        Cause::Parked {
            reason: Some(why), ..
        } if why == IN_USE => Some(Reason::InUse),
        Cause::Parked {
            reason: Some(why), ..
        } => refused(&why),
        _ => refused("its latest version has not arrived here; try again when it is in sync"),
    }
}
