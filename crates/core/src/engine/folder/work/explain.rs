//! The reasons why a path is not in sync yet.

use std::borrow::Cow;
use std::collections::BTreeSet;

use super::{Need, NeedStage, Work};
use crate::engine::io::{Cause, RestoreFailure};
use crate::engine::timers;
use crate::ids::ContentHash;
use crate::rel_path::RelPath;
use crate::time::{BootInstant, Now};

/// The maximum number of stuck paths in `status`.
pub(in crate::engine) const MAX_STUCK: usize = 100;
/// The reason for a path whose content cannot be downloaded now.
pub const NO_SOURCE: &str = "no connected device has its content";
pub(in crate::engine::folder) const JOIN_HELD: &str =
    "it differs from the group's version; choose which to keep";
pub(in crate::engine::folder) const DELETION_HELD: &str =
    "it is missing, and its deletion awaits confirmation";

impl Work {
    /// Returns stuck paths with their reasons, at most [`MAX_STUCK`].
    pub(in crate::engine) fn stuck(&self) -> Vec<(RelPath, String)> {
        let some = self.reasons.iter().take(MAX_STUCK);
        some.map(|(path, reason)| (path.clone(), reason.to_string()))
            .collect()
    }

    /// Returns why the fetch or install of a path has failed.
    pub(in crate::engine::folder) fn failure(&self, path: &RelPath) -> Option<RestoreFailure> {
        match &**self.reasons.get(path)? {
            NO_SOURCE => Some(RestoreFailure::NoSource),
            DELETION_HELD => None,
            reason => Some(RestoreFailure::Disk(reason.to_owned())),
        }
    }

    /// Returns whether nothing is being fetched or installed.
    pub(in crate::engine) fn is_idle(&self) -> bool {
        self.fetching.is_empty() && !self.installs.is_running()
    }

    /// Returns the number of stuck paths.
    pub(in crate::engine) fn stuck_count(&self) -> u64 {
        self.reasons.len() as u64
    }

    /// Suspends a path until the user has answered.
    pub(in crate::engine) fn wait_for_answer(&mut self, path: RelPath, reason: &'static str) {
        self.set_stage(&path, NeedStage::Parked);
        self.reasons.insert(path, Cow::Borrowed(reason));
    }

    /// Suspends a path until its need is looked at again.
    pub(in crate::engine::folder) fn hold_back(&mut self, path: &RelPath) {
        self.set_stage(path, NeedStage::Parked);
    }

    /// Ends [`Work::hold_back`].
    pub(in crate::engine::folder) fn resume(&mut self, path: &RelPath) {
        if self.stage(path) == Some(NeedStage::Parked) {
            self.make_ready(path);
        }
    }

    /// Suspends a path until a peer reports its content; without such a report, peers are asked again at growing intervals. Paths
    /// that have waited long are retried together. `forked`: two machines have one key, and the other one may answer the next
    /// request.
    pub(in crate::engine::folder) fn has_no_source(&mut self, path: &RelPath, forked: bool, now: Now) {
        self.set_stage(path, NeedStage::Parked);
        let Some(state) = self.state_mut(path) else {
            return;
        };
        let wait = if forked {
            timers::TWIN_RETRY * (1 << (state.unsourced / 4).min(3))
        } else {
            timers::SOURCE_RETRY * (1 << state.unsourced.min(6))
        };
        state.unsourced += 1;
        let due = now.boot.after(wait).as_millis();
        let whole = match u64::try_from(wait.as_millis()) {
            Ok(step) if wait > timers::SOURCE_RETRY => due.next_multiple_of(step),
            _ => due,
        };
        self.retry.insert((BootInstant::from_millis(whole), path.clone()));
        self.unsourced.insert(path.clone());
        self.reasons.insert(path.clone(), Cow::Borrowed(NO_SOURCE));
    }

    /// Returns the paths whose content no connected device had.
    pub(in crate::engine) const fn unsourced(&self) -> &BTreeSet<RelPath> {
        &self.unsourced
    }

    /// Retries the paths without a source. After a new connection, they are not stuck unless that member lacks their content too.
    pub(in crate::engine) fn sources_changed(&mut self, is_new_connection: bool) {
        if is_new_connection {
            self.reasons.retain(|_, reason| reason != NO_SOURCE);
        }
        for path in std::mem::take(&mut self.unsourced) {
            self.resume(&path);
        }
    }

    /// Notes that a file with this content was added to the folder, or removed from it.
    pub(in crate::engine::folder) fn may_be_here(&mut self, content: Option<ContentHash>) {
        let Some(content) = content.filter(|_| !self.unsourced.is_empty()) else {
            return;
        };
        if self.is_wanted(&content) {
            self.appeared.insert(content);
        }
    }

    /// Schedules a retry of paths without a source whose content may now be available locally. The delay lets a replaced file
    /// become an old version first.
    pub(in crate::engine) fn retry_appeared(&mut self, now: Now) {
        for content in std::mem::take(&mut self.appeared) {
            let paths: Vec<RelPath> = self.paths_lacking(&content).cloned().collect();
            for path in paths.into_iter().filter(|path| self.unsourced.remove(path)) {
                self.retry.insert((now.boot.after(timers::SOURCE_RETRY), path));
            }
        }
    }

    /// Returns why a path is not in sync yet; `None` if nothing is to be done there.
    pub(in crate::engine::folder) fn cause(&self, path: &RelPath, now: BootInstant) -> Option<Cause> {
        let state = self.state(path)?;
        let size = match state.need {
            Need::Put { bytes, .. } => bytes,
            Need::Remove { .. } => 0,
        };
        let retries = self.retry.iter().filter(|(_, waiting)| waiting == path);
        let retry_in = retries.map(|(at, _)| at.since(now)).min();
        Some(match state.stage {
            NeedStage::Ready => Cause::Waiting,
            NeedStage::Fetching => Cause::Fetching {
                size,
                from: Vec::new(),
            },
            NeedStage::Queued => Cause::Queued,
            NeedStage::Installing => Cause::Installing,
            NeedStage::Parked if self.unsourced.contains(path) => Cause::NoSource { size, retry_in },
            NeedStage::Parked => {
                let reason = self.reasons.get(path).map(|reason| reason.to_string());
                Cause::Parked { reason, retry_in }
            }
        })
    }
}
