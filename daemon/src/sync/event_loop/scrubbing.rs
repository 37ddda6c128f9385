//! Passes scrubs between the control service, the engine and the scrubber, and reports damage.

use std::collections::BTreeMap;

use p2p_sync_core::engine::scrub::{Damage, DamageKind, DamageState, ScrubError, ScrubId, ScrubReport};
use p2p_sync_core::engine::{ScrubInput, SyncEngine};
use p2p_sync_folder::clock;
use p2p_sync_proto::findings::Code;
use p2p_sync_proto::words::counted;
use tracing::{info, warn};

use super::{EventLoop, LoopError};
use crate::sync::api::{ScrubCommand, ScrubReply, Warning};
use p2p_sync_daemon_store::StoreView;

/// The callers that wait for the report of a scrub.
#[derive(Default)]
pub(super) struct Scrubs(BTreeMap<ScrubId, ScrubReply<ScrubReport>>);

impl Scrubs {
    pub(super) fn cancel_abandoned(&mut self, engine: &mut SyncEngine, view: &StoreView) {
        for (id, _) in self.0.extract_if(.., |_, reply| reply.is_closed()) {
            engine.handle(ScrubInput::Cancel { id }, clock::now(), view);
        }
    }

    pub(super) fn report(&mut self, id: ScrubId, report: ScrubReport) {
        let (files, bytes, skipped, damaged) =
            (report.files, report.bytes, report.skipped, report.damage.len());
        info!(files, bytes, skipped, damaged, "Scrub finished");
        if let Some((path, error)) = report.failures.first() {
            warn!(count = report.failed, %path, error, "Cannot scrub some files");
        }
        if let Some(reply) = self.0.remove(&id) {
            let _ = reply.send(Ok(report));
        }
    }
}

impl EventLoop {
    /// A caller that has gone needs no reply.
    pub(super) fn scrub_command(&mut self, command: ScrubCommand) -> Result<(), LoopError> {
        match command {
            ScrubCommand::Scrub(paths, reply) => {
                let mut result = Err(ScrubError::NotReady);
                self.apply(ScrubInput::Start {
                    paths,
                    result: &mut result,
                });
                match result {
                    Ok(id) => drop(self.scrubs.0.insert(id, reply)),
                    Err(error) => drop(reply.send(Err(error))),
                }
            }
            ScrubCommand::Accept(path, reply) => {
                let mut result = Ok(());
                self.apply(ScrubInput::Accept {
                    path: &path,
                    result: &mut result,
                });
                let _ = reply.send(result);
                self.begin_look();
            }
        }
        self.drain()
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
                "Connect a device with an intact copy; for other options run: syncctl scrub",
            ),
            (
                DamageState::KeptBoth,
                Code::DAMAGE_SUSPECTED,
                "Kept both versions, since it may be an edit that preserved the modification time",
                "Compare them and choose: syncctl conflict list",
            ),
            (
                DamageState::Published,
                Code::EDIT_ASSUMED,
                "Synced as an edit: it changed while the daemon was stopped, but kept its modification time",
                "If nobody edited it, run: syncctl restore PATH; to list and dismiss these files, run: syncctl scrub",
            ),
            (
                DamageState::Repaired,
                Code::DAMAGE_REPAIRED,
                "Repaired; the damaged bytes are kept as an old version",
                "Check the disk; for details run: syncctl scrub",
            ),
        ];
        let warnings = kinds.into_iter().filter_map(|(state, code, outcome, next)| {
            let mut files = damage.iter().filter(|damage| damage.state == state);
            let first = &files.next()?.path;
            let subject = match files.count() as u64 {
                0 => first.to_string(),
                more => format!("{first} and {}", counted(more, "other file", "other files")),
            };
            let message = format!("Possible disk damage in {subject}. {outcome}. {next}");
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
