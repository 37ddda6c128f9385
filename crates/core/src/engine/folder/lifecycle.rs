//! Pauses and resumes the folder, and resets it when the device leaves its group.

use std::time::Duration;

use super::Folder;
use super::follow::Followers;
use super::join_progress::JoinProgress;
use super::leftovers::Leftovers;
use super::local_only::LocalOnly;
use super::pace::Pace;
use super::reconcile::Reconciler;
use super::renames::Renames;
use super::run_state::Phase;
use super::unaccepted::UnacceptedFiles;
use super::vanished::Vanished;
use crate::engine::context::Context;
use crate::engine::global::GlobalState;
use crate::engine::io::Notification;
use crate::engine::replica::dir_moves::DirMoves;
use crate::engine::timers;
use crate::time::BootInstant;

impl Folder {
    /// Pauses indefinitely, or resumes; returns whether the folder has resumed.
    pub(in crate::engine) fn set_paused(&mut self, paused: bool, cx: &mut Context<'_>) -> bool {
        if self.state.pause_end.take().is_none() && self.state.paused == paused {
            return false;
        }
        self.state.paused = paused;
        self.state.save_pause(cx);
        if paused {
            return false;
        }
        self.followers
            .find_late_changes(&self.unpublished, &self.dir_moves);
        // Results of the scan were not compared while the folder was paused.
        if self.state.is_joining() {
            self.ask_scan(cx);
        }
        true
    }

    /// Resumes if a timed pause is over; returns whether the folder has resumed.
    pub(in crate::engine) fn end_timed_pause(&mut self, cx: &mut Context<'_>) -> bool {
        let Some(end) = &mut self.state.pause_end else {
            return false;
        };
        match end.wall_ms.saturating_sub(cx.now.wall_ms) {
            0 => self.set_paused(false, cx),
            left => {
                end.check_at = cx
                    .now
                    .boot
                    .after(Duration::from_millis(left).min(timers::PAUSE_CLOCK_CHECK));
                false
            }
        }
    }

    /// Returns the folder's next deadline and its reason.
    pub(in crate::engine) fn next_deadline(&self) -> Option<(BootInstant, &'static str)> {
        let may_publish =
            self.pace.may_publish() && !self.state.is_suspended() && self.state.phase != Phase::Removed;
        let deadlines = [
            self.work.deadline(),
            self.reconciler.deadline(),
            self.state.pause_deadline(),
            self.mass.deadline(),
            self.ignoring.deadline(&self.state),
            self.auto_merge.deadline(&self.state),
            self.scrub.deadline(),
            self.leasing.deadline(may_publish.then(|| self.pace.next_at())),
            self.followers.deadline(&self.state, &self.pace),
            self.renames.deadline(),
            self.unpublished.saves().deadline(),
            self.unpublished
                .deadline()
                .map(|at| (at, "publish files without what they were moved from")),
            (may_publish && self.has_publishable()).then(|| (self.pace.next_at(), "publish local changes")),
        ];
        deadlines.into_iter().flatten().min()
    }

    /// Deletes the folder's state of the group, but keeps whether it is paused.
    pub(in crate::engine) fn forget_folder(&mut self, cx: &mut Context<'_>) {
        self.work.forget();
        self.unaccepted = UnacceptedFiles::default();
        self.leftovers = Leftovers::default();
        self.reconciler = Reconciler::default();
        self.unpublished.clear();
        self.unsent.clear(cx);
        self.outdated.clear(cx);
        self.pace = Pace::default();
        self.renames = Renames::default();
        self.followers = Followers::default();
        self.dir_moves = DirMoves::default();
        self.vanished = Vanished::default();
        self.local_only = LocalOnly::default();
        self.join = JoinProgress::default();
        self.scrub.forget_group();
        self.mass.clear(cx);
        self.installed_count = 0;
        self.copies_count = 0;
        self.ignoring.left_group(cx);
        self.selection.left_group(cx);
        if self.state.paused {
            self.state.save_pause(cx);
        }
    }

    /// Deletions that await confirmation do not count: the group loses nothing without them.
    pub(in crate::engine) fn has_unpublished_changes(&self) -> bool {
        let is_queued = !self.unpublished.queue().is_empty()
            || self.unpublished.guard().asked() == 0 && !self.is_all_published();
        is_queued || self.state.phase != Phase::Running || self.unpublished.has_unfinished()
    }

    /// Stops the folder while an owner's event is skipped, and resumes it when that event has lost its authority.
    pub(in crate::engine) fn update_halt(&mut self, global: &GlobalState, cx: &mut Context<'_>) {
        let owner = global.replica.upgrade_required_by();
        if std::mem::replace(&mut self.state.halted, owner.is_some()) == owner.is_some() {
            return;
        }
        if let Some(device) = owner {
            cx.notify(Notification::UpgradeNeeded { device });
        } else if self.state.is_joining() {
            // The results of the scan were not compared in the meantime.
            self.ask_scan(cx);
        }
    }
}
