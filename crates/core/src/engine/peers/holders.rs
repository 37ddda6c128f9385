//! Finds out whether other members have this device's files (docs/internals/copies.md).
//!
//! **Another device has a file only if it neither ignores nor excludes the path, and has hashed its bytes after it was asked.**
//! `exclude`, `leave`, `wait --for others` and `why` all use this check. [`Request::InSync`] is not sufficient: a device that
//! ignores a file, or whose disk has damaged it, is in sync without having it.
//!
//! Two devices that evict the same file concurrently must not rely on each other. Each excludes the path before it asks, and never
//! confirms an excluded path, so the later request is refused.

mod answering;
mod check;
pub(in crate::engine) mod commands;
mod wire;

use std::collections::BTreeMap;

pub(super) use self::answering::Answers;
use self::check::RunningCheck;
pub(in crate::engine) use self::check::{Scope, VerifiedFiles};
use super::{Asked, Peers};
use crate::engine::context::Context;
use crate::engine::folder::Folder;
use crate::engine::global::GlobalState;
use crate::engine::io::{
    CommandId, CopyDepth, CopyReport, CopyState, RefuseReason, Request, RequestFailed, Response,
};
use crate::ids::DeviceId;
use crate::time::BootInstant;

/// The checks that have not been collected, by the command that started them.
#[derive(Debug, Default)]
pub(super) struct Checks {
    running: BTreeMap<CommandId, RunningCheck>,
}

impl Checks {
    pub(super) fn deadline(&self) -> Option<(BootInstant, &'static str)> {
        let first = self.running.values().filter_map(|check| check.wake_at).min()?;
        Some((first, "continue a check for copies"))
    }
}

impl Peers {
    /// Starts a check, whose result [`Self::take_check`] returns.
    pub(in crate::engine) fn start_check(
        &mut self,
        id: CommandId,
        scope: Scope,
        depth: CopyDepth,
        global: &GlobalState,
        folder: &Folder,
        cx: &mut Context<'_>,
    ) {
        self.advance_check(
            id,
            RunningCheck::new(scope, depth, folder, cx),
            global,
            folder,
            cx,
        );
    }

    /// Returns what a check has found so far; `None` if there is no such check.
    pub(in crate::engine) fn check_progress(&self, id: CommandId) -> Option<&CopyReport> {
        self.checks.running.get(&id).map(|check| &check.report)
    }

    pub(in crate::engine) fn is_checking(&self, id: CommandId) -> bool {
        self.checks.running.get(&id).is_some_and(|check| !check.is_done)
    }

    /// Removes a check that has ended, and returns its scope and result.
    pub(in crate::engine) fn take_check(&mut self, id: CommandId) -> Option<(Scope, CopyReport)> {
        self.checks.running.get(&id).filter(|check| check.is_done)?;
        let check = self.checks.running.remove(&id)?;
        Some((check.scope, check.report))
    }

    pub(in crate::engine) fn cancel_check(&mut self, id: CommandId) {
        self.checks.running.remove(&id);
        self.requests.retain(|_, (_, asked)| *asked != Asked::Holds(id));
    }

    fn advance_check(
        &mut self,
        id: CommandId,
        mut check: RunningCheck,
        global: &GlobalState,
        folder: &Folder,
        cx: &mut Context<'_>,
    ) {
        let members = || {
            let mut members = self.online_members(global);
            members.sort_by_key(|device| {
                (self.get(device)).map(|peer| (self.holds_all(peer), !peer.leaves_out, peer.near))
            });
            members
        };
        for device in check.advance(&members, folder, cx) {
            self.send_question(id, &check, device, cx);
        }
        self.checks.running.insert(id, check);
    }

    fn send_question(&mut self, id: CommandId, check: &RunningCheck, device: DeviceId, cx: &mut Context<'_>) {
        if let Some(question) = check.questions.get(&device) {
            let (digest, files) = (question.digest, question.files.clone());
            self.ask(device, Asked::Holds(id), Request::Holds { digest, files }, cx);
        }
    }

    /// Handles a member's answer to a question of a check.
    pub(in crate::engine) fn holders_answered(
        &mut self,
        id: CommandId,
        from: DeviceId,
        result: Result<Response, RequestFailed>,
        cx: &mut Context<'_>,
    ) {
        let Some(mut check) = self.checks.running.remove(&id) else {
            return;
        };
        if result == Ok(Response::Refused(RefuseReason::Busy)) {
            self.send_question(id, &check, from, cx);
        } else if let Some(question) = check.questions.remove(&from) {
            let count = question.files.len();
            let states = match result {
                Ok(Response::Holds(flags)) => wire::states(&flags, count, check.depth),
                _ => None,
            };
            let states = states.unwrap_or_else(|| vec![CopyState::NoAnswer; count]);
            check.answered(from, &question.files, &states);
        }
        self.checks.running.insert(id, check);
    }

    /// Advances this device's checks, and its answers to those of the members.
    pub(in crate::engine) fn settle_copies(
        &mut self,
        global: &GlobalState,
        folder: &mut Folder,
        cx: &mut Context<'_>,
    ) {
        self.answers.settle(global, folder, cx);
        for (id, check) in std::mem::take(&mut self.checks.running) {
            self.advance_check(id, check, global, folder, cx);
        }
        self.evict(global, folder, cx);
    }

    /// Advances the eviction in progress. It runs between two groups of installs, so that it sees every downloaded file.
    fn evict(&mut self, global: &GlobalState, folder: &mut Folder, cx: &mut Context<'_>) {
        while !folder.work.installs().is_running()
            && !folder.state.stopping
            && let Some(id) = folder.selection.eviction.as_ref().map(|eviction| eviction.id)
        {
            if let Some((_, report)) = self.take_check(id) {
                folder.selection.note_lacking(report.lacking);
            }
            let is_asking = self.is_checking(id);
            let Some(mut eviction) = folder.selection.eviction.take_if(|_| !is_asking) else {
                return;
            };
            let files = folder.check_evictable(&mut eviction, global, cx);
            let is_refused = !folder.selection.report.obstacles.is_empty();
            if !files.is_empty() {
                folder.selection.eviction = Some(eviction);
                // After a refusal the other obstacles are only listed, which is not worth reading any file.
                let (scope, depth) = if is_refused {
                    (Scope::Poll(files), CopyDepth::Records)
                } else {
                    (Scope::Removal(files), CopyDepth::Bytes)
                };
                self.start_check(id, scope, depth, global, folder, cx);
            } else if !is_refused
                && folder.selection.evict_batch(
                    &mut eviction,
                    &folder.unpublished,
                    &mut folder.work,
                    global,
                    cx,
                )
            {
                folder.selection.eviction = Some(eviction);
            } else {
                folder.selection.end_eviction(&eviction, &mut folder.ignoring, cx);
            }
        }
    }
}
