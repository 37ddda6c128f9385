//! Runs the jobs that change the modes of [outdated](crate::engine::folder::outdated) files.

use crate::engine::context::Context;
use crate::engine::folder::Folder;
use crate::engine::folder::outdated::with_mode;
use crate::engine::global::{GlobalState, WRITE_BITS};
use crate::engine::io::{InstallAction, InstallContext, InstallJob, InstallOutcome, Output};
use crate::rel_path::RelPath;

/// Starts a group of these jobs, unless another group is in progress.
pub(super) fn start(folder: &mut Folder, global: &GlobalState, cx: &mut Context<'_>) {
    // These restore the write bits of files that have become ignored.
    folder.work.installs_mut().start_unrecorded(cx);
    if folder.work.installs().is_running() || folder.join.is_releasing() {
        return;
    }
    let jobs = folder
        .outdated
        .take_jobs(&folder.work, &folder.unpublished, global, cx);
    if jobs.is_empty() {
        return;
    }
    let mut context = folder.install_context(&jobs, cx.store());
    for InstallJob { path, action, .. } in &jobs {
        folder.work.installs_mut().begin(path.clone(), None, None);
        if matches!(action, InstallAction::SetMeta { entry } if entry.mode & WRITE_BITS == 0) {
            context.locked.insert(path.clone());
        }
    }
    cx.emit(Output::Install(jobs, context.into()));
}

/// Records the outcome of a job; returns whether its path must be scanned.
pub(super) fn end(
    folder: &mut Folder,
    (path, mode): (&RelPath, u32),
    outcome: &InstallOutcome,
    global: &GlobalState,
    cx: &mut Context<'_>,
) -> bool {
    // Reports of the changed directory must stay valid.
    if !matches!(outcome, InstallOutcome::Failed(reason) if reason == InstallContext::DIR_CHANGED) {
        folder.work.installs_mut().note_done(path, cx.now.boot);
    }
    let (InstallOutcome::Done(Some(fingerprint)), Some(row)) = (outcome, cx.store().installed(path)) else {
        return matches!(outcome, InstallOutcome::Changed | InstallOutcome::Gone);
    };
    folder.replace_row(path, Some(with_mode(&row, mode, *fingerprint)), global, cx);
    false
}
