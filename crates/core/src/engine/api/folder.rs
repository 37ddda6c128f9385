//! The folder's mode, pause, download priorities, local-only files, override and withdrawal.

use std::collections::{BTreeMap, BTreeSet};

use crate::engine::SyncEngine;
use crate::engine::folder::publish::overriding::OverrideReport;
use crate::engine::folder::publish::withdrawing::{self, WithdrawalReport};
use crate::engine::folder::run_state::pause::PauseEnd;
use crate::engine::folder::work::fetching::FetchChanges;
use crate::engine::folder::work::urgent::Remaining;
use crate::engine::io::{CommandError, CommandId, FolderMode, InstallContext, Output, Reply, StateView};
use crate::ids::Dot;
use crate::rel_path::RelPath;
use crate::time::Now;
use crate::tree::Fingerprint;

const S_IFMT: u32 = 0o170_000;
const S_IFDIR: u32 = 0o040_000;

/// Commands for the whole folder.
#[derive(Debug)]
pub enum FolderInput<'a> {
    /// See [`SyncEngine::pause_until`].
    PauseUntil { id: CommandId, wall_ms: u64 },
    /// See [`SyncEngine::fetch_first`].
    FetchFirst {
        path: &'a RelPath,
        remaining: &'a mut Remaining,
    },
    /// See [`SyncEngine::override_group`].
    Override {
        id: CommandId,
        result: &'a mut Result<OverrideReport, CommandError>,
    },
    /// See [`SyncEngine::withdraw_ignored`].
    Withdraw {
        id: CommandId,
        paths: &'a BTreeMap<RelPath, Option<Dot>>,
        result: &'a mut Result<WithdrawalReport, CommandError>,
    },
    /// Accepts or drops the [held entries](held_entries) at and below a path; `None`: all. The result has their paths,
    /// which is the origin for a conflict copy. Replies once that is durable.
    DecideHeld {
        id: CommandId,
        within: Option<&'a RelPath>,
        accept: bool,
        result: &'a mut Result<Vec<RelPath>, CommandError>,
    },
    /// Keeps or discards the [`leftovers`]. The result is the number of files that this has settled. Replies once that is durable.
    ResolveLeftovers {
        id: CommandId,
        keep: bool,
        result: &'a mut Result<u64, CommandError>,
    },
    /// Makes the [outdated files](SyncEngine::outdated_files) at and below a path writable; `None`: all.
    UnlockOutdated {
        path: Option<&'a RelPath>,
        files: &'a mut Result<Vec<RelPath>, CommandError>,
    },
    /// Requests an [`Output::Reply`] with `id` for when the effects of all earlier inputs are durable.
    ReplyWhenDurable { id: CommandId },
}

impl FolderInput<'_> {
    pub(super) fn apply(self, engine: &mut SyncEngine, now: Now, view: &dyn StateView) {
        match self {
            Self::PauseUntil { id, wall_ms } => engine.with(now, view, |parts, cx| {
                parts.folder.state.paused = true;
                parts.folder.state.pause_end = Some(PauseEnd {
                    wall_ms,
                    check_at: now.boot,
                });
                parts.folder.state.save_pause(cx);
                let reply = Ok(Reply::Done);
                cx.emit(Output::Reply { id, reply });
            }),
            Self::FetchFirst { path, remaining } => {
                engine.with(now, view, |parts, _| parts.folder.work.prioritize_below(path));
                *remaining = engine.parts.folder.work.remaining(path);
            }
            Self::Override { id, result } => {
                if let Err(error) = engine.parts.folder.check_may_override(&engine.parts.global) {
                    *result = Err(error);
                    return;
                }
                engine.with(now, view, |parts, cx| {
                    *result = Ok(parts.override_group(cx));
                    cx.reply(id, Ok(Reply::Done));
                });
            }
            Self::Withdraw { id, paths, result } => {
                if let Err(error) = withdrawing::check(&engine.parts.folder.state, &engine.parts.global) {
                    *result = Err(error);
                    return;
                }
                engine.with(now, view, |parts, cx| {
                    let (drafts, report) =
                        withdrawing::draft_chosen(&mut parts.folder, paths, &parts.global, cx);
                    *result = Ok(report);
                    parts.publish_drafts(drafts, cx);
                    cx.reply(id, Ok(Reply::Done));
                });
            }
            Self::DecideHeld {
                id,
                within,
                accept,
                result,
            } => engine.with(now, view, |parts, cx| {
                *result = parts.decide_held(within, accept, cx);
                if result.is_ok() {
                    cx.reply(id, Ok(Reply::Done));
                }
            }),
            Self::ResolveLeftovers { id, keep, result } => engine.with(now, view, |parts, cx| {
                *result = parts.resolve_leftovers(keep, cx);
                if result.is_ok() {
                    cx.reply(id, Ok(Reply::Done));
                }
            }),
            Self::UnlockOutdated { path, files } => engine.with(now, view, |parts, cx| {
                *files = match parts.folder.state.is_suspended() {
                    true => Err(CommandError::Invalid(
                        "Cannot unlock files while sync is paused; run syncctl resume",
                    )),
                    false => Ok(parts.folder.outdated.waive(path, &parts.global, cx)),
                };
            }),
            Self::ReplyWhenDurable { id } => engine.with(now, view, |_, cx| cx.reply(id, Ok(Reply::Done))),
        }
    }
}

/// Returns the entries that a removed device wrote after the last event that its remover had. They stay in place, unpublished,
/// until [`FolderInput::DecideHeld`].
#[must_use]
pub const fn held_entries(engine: &SyncEngine) -> &BTreeSet<RelPath> {
    &engine.parts.folder.unaccepted.held
}

/// Returns the files that a comparison found although the group has deleted them. They stay in place, unpublished, until
/// [`FolderInput::ResolveLeftovers`].
#[must_use]
pub const fn leftovers(engine: &SyncEngine) -> &BTreeSet<RelPath> {
    &engine.parts.folder.leftovers.files
}

impl SyncEngine {
    /// Sets the folder's mode. Call it before [`Input::Start`](crate::engine::Input::Start).
    pub const fn set_mode(&mut self, mode: FolderMode) {
        self.parts.global.replica.mode = mode;
    }

    /// Returns the folder's mode.
    #[must_use]
    pub const fn mode(&self) -> FolderMode {
        self.parts.global.replica.mode
    }

    /// Returns the context of the [`Output::Install`] that was polled last.
    pub fn take_install_context(&mut self) -> InstallContext {
        self.parts.folder.reconciler.take_install_context()
    }

    /// Pauses until a wall-clock time in milliseconds since 1970, replacing any other pause. Replies once that is durable.
    pub fn pause_until(&mut self, id: CommandId, wall_ms: u64, now: Now, view: &dyn StateView) {
        self.handle(FolderInput::PauseUntil { id, wall_ms }, now, view);
    }

    /// Returns whether the user has paused the folder. The shell then serves no content.
    #[must_use]
    pub const fn is_paused(&self) -> bool {
        self.parts.folder.state.paused
    }

    /// Returns the end of a timed pause, in milliseconds since 1970.
    #[must_use]
    pub fn paused_until(&self) -> Option<u64> {
        self.parts.folder.state.pause_end.map(|end| end.wall_ms)
    }

    /// Returns the changes to fetches in progress. Call it whenever [`poll_output`](Self::poll_output) has been drained.
    pub fn poll_fetch_changes(&mut self) -> FetchChanges {
        self.parts.folder.work.fetching_mut().take_changes()
    }

    /// Fetches the files at and below a path before all others; returns what remains to be done there.
    pub fn fetch_first(&mut self, path: &RelPath, now: Now, view: &dyn StateView) -> Remaining {
        let mut remaining = Remaining::default();
        let input = FolderInput::FetchFirst {
            path,
            remaining: &mut remaining,
        };
        self.handle(input, now, view);
        remaining
    }

    /// Returns whether an entry is recorded as present at a path, durably or not.
    #[must_use]
    pub fn is_installed(&self, path: &RelPath, view: &dyn StateView) -> bool {
        self.store(view).installed(path).is_some()
    }

    /// Returns the last files since the start whose edits were reverted because of the role or mode, newest first.
    #[must_use]
    pub fn reverted_edits(&self) -> &[RelPath] {
        &self.parts.folder.reverted_edits
    }

    /// Returns the files and links that exist only here because this device's role does not allow publishing them.
    pub fn local_only(&self) -> impl Iterator<Item = &RelPath> {
        let is_file = |(_, found): &(&RelPath, &Fingerprint)| found.mode & S_IFMT != S_IFDIR;
        self.parts
            .folder
            .local_only
            .entries()
            .iter()
            .filter(is_file)
            .map(|(path, _)| path)
    }

    /// Returns whether a changed file has not been published yet, including one that waits for the other end of its move.
    #[must_use]
    pub fn has_unpublished_files(&self) -> bool {
        self.parts.folder.unpublished_files().next().is_some() || !self.parts.folder.renames.is_empty()
    }

    /// Makes the group's folder equal to this send-only one. An [`Output::Reply`] with `id` follows when that is durable.
    ///
    /// # Errors
    /// [`CommandError`] if the folder is not send-only or cannot publish now; nothing has changed then, and no reply follows.
    pub fn override_group(
        &mut self,
        id: CommandId,
        now: Now,
        view: &dyn StateView,
    ) -> Result<OverrideReport, CommandError> {
        let mut result = Ok(OverrideReport::new());
        self.handle(
            FolderInput::Override {
                id,
                result: &mut result,
            },
            now,
            view,
        );
        result
    }

    /// Deletes exactly these ignored entries from the group, or returns them to the given version. They stay as they are on this
    /// device. The engine does not track ignored
    /// files, so the caller checks that they still exist. An [`Output::Reply`] with `id` follows when that is durable.
    ///
    /// # Errors
    /// [`CommandError`] if the folder cannot publish now; nothing has changed then, and no reply follows.
    pub fn withdraw_ignored(
        &mut self,
        id: CommandId,
        paths: &BTreeMap<RelPath, Option<Dot>>,
        now: Now,
        view: &dyn StateView,
    ) -> Result<WithdrawalReport, CommandError> {
        let mut result = Ok(WithdrawalReport::default());
        let input = FolderInput::Withdraw {
            id,
            paths,
            result: &mut result,
        };
        self.handle(input, now, view);
        result
    }

    /// Returns the expected result of [`Self::override_group`].
    ///
    /// # Errors
    /// As [`Self::override_group`].
    pub fn preview_override(&self, view: &dyn StateView) -> Result<OverrideReport, CommandError> {
        self.parts.folder.check_may_override(&self.parts.global)?;
        Ok(self
            .parts
            .folder
            .differences(&self.parts.purges, &self.parts.global, self.store(view)))
    }
}
