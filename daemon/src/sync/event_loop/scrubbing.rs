//! Passes scrubs between the control service, the engine and the scrubber, and reports damage.

use p2p_sync_core::engine::scrub::{Damage, DamageKind, DamageState, ScrubError, ScrubReport};
use p2p_sync_core::engine::{CommandError, Fact, FolderCommand, Reply};
use p2p_sync_core::rel_path::RelPath;
use p2p_sync_folder::clock;
use p2p_sync_proto::findings::Code;
use p2p_sync_proto::words::counted;
use tokio::sync::oneshot;
use tracing::{info, warn};

use super::{EventLoop, Waiting};
use crate::sync::api::{ControlError, Warning};
use crate::sync::handle::LoopHandle;

pub(super) type ScrubReply = oneshot::Sender<Result<ScrubReport, ScrubError>>;

impl LoopHandle {
    /// Scrubs these paths, or the whole folder. Dropping the future cancels it.
    pub(crate) async fn scrub(
        &self,
        paths: Vec<RelPath>,
    ) -> Result<Result<ScrubReport, ScrubError>, ControlError> {
        self.call(|this, reply| this.submit(FolderCommand::Scrub(paths).into(), Waiting::Scrub(reply)))
            .await
    }

    /// Publishes the suspect bytes at a path.
    pub(crate) async fn accept_damage(&self, path: RelPath) -> Result<Result<(), ScrubError>, ControlError> {
        let accepted = self.call(|this, reply| {
            this.submit(FolderCommand::AcceptDamage(path).into(), Waiting::Done(reply))?;
            this.begin_look();
            Ok(())
        });
        match accepted.await? {
            Err(ControlError::Command(error)) => Ok(Err(refusal(error))),
            accepted => accepted.map(Ok),
        }
    }
}

pub(super) fn log_report(report: &ScrubReport) {
    let (files, bytes, skipped, damaged) = (report.files, report.bytes, report.skipped, report.damage.len());
    info!(files, bytes, skipped, damaged, "Scrub finished");
    if let Some((path, error)) = report.failures.first() {
        warn!(count = report.failed, %path, error, "Cannot scrub some files");
    }
}

fn refusal(error: CommandError) -> ScrubError {
    match error {
        CommandError::Scrub(error) => error,
        _ => ScrubError::NotReady,
    }
}

pub(super) fn answer_scrub(to: ScrubReply, reply: Result<Reply, CommandError>) {
    match reply {
        Ok(Reply::Scrubbed(report)) => {
            log_report(&report);
            let _ = to.send(Ok(*report));
        }
        reply => drop(to.send(Err(reply.err().map_or(ScrubError::NotReady, refusal)))),
    }
}

impl EventLoop {
    pub(super) fn cancel_abandoned_scrubs(&mut self) {
        for id in self
            .callers
            .find(|it| matches!(it, Waiting::Scrub(to) if to.is_closed()))
        {
            self.callers.waiting.remove(&id);
            self.record(Fact::Abandoned(id));
        }
    }

    pub(super) fn damage_warnings(&self) -> Vec<Warning> {
        if self.fatal.is_some() {
            return Vec::new();
        }
        let damage = self.engine.damage(clock::now(), &self.services.view);
        let kinds = [
            (
                DamageState::AwaitingRepair,
                Code::DAMAGE_UNREPAIRED,
                "Not repaired yet",
            ),
            (
                DamageState::KeptBoth,
                Code::DAMAGE_SUSPECTED,
                "Kept both versions, since it may be an edit that preserved the modification time",
            ),
            (
                DamageState::Published,
                Code::EDIT_ASSUMED,
                "Synced as an edit: it changed while p2p-sync was stopped, but kept its modification time",
            ),
            (
                DamageState::Repaired,
                Code::DAMAGE_REPAIRED,
                "Repaired; the damaged bytes are kept as an old version",
            ),
        ];
        let warnings = kinds.into_iter().filter_map(|(state, code, outcome)| {
            let mut files = damage.iter().filter(|damage| damage.state == state);
            let first = &files.next()?.path;
            let subject = match files.count() as u64 {
                0 => first.to_string(),
                more => format!("{first} and {}", counted(more, "other file", "other files")),
            };
            let message = format!("Possible disk damage in {subject}. {outcome}");
            Some(Warning::new(code, message))
        });
        warnings.collect()
    }
}

pub(super) fn log_damage(damage: &Damage) {
    let path = &damage.path;
    match (damage.state, damage.kind) {
        (DamageState::Repaired, _) => info!(%path, "Repaired a damaged file"),
        (DamageState::KeptBoth, _) => {
            warn!(%path, "A file was either damaged or edited without a new time; keeping both versions");
        }
        (DamageState::Published, _) => {
            info!(%path, "A file changed without a new modification time while the daemon was stopped; syncing it as an edit");
        }
        (_, DamageKind::Unreadable) => warn!(%path, "A file is unreadable; fetching an intact copy"),
        _ => warn!(%path, "A file changed with no sign of a write; fetching an intact copy"),
    }
}
