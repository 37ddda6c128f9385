//! Reports why a path is not in sync.

use super::Folder;
use super::local_only::LOCAL_ONLY;
use crate::engine::context::Store;
use crate::engine::global::GlobalState;
use crate::engine::io::{Cause, RECEIVE_ONLY_LOCAL, RestoreFailure};
use crate::rel_path::RelPath;
use crate::time::Now;

/// Why a path keeps its entry that is among the mass changes of a device.
pub const MASS_HELD: &str = "it is part of a mass deletion or rewrite that awaits confirmation";
/// Why a deletion that a start has found is not published yet.
const AWAITS_MEMBER: &str =
    "it was deleted before the daemon started, which is published when a member connects";
/// Why a damaged file is not in sync.
pub const DAMAGED: &str = "damaged on this device and not repaired yet";

impl Folder {
    pub(in crate::engine) fn cause_of(
        &self,
        path: &RelPath,
        now: Now,
        global: &GlobalState,
        store: Store<'_>,
    ) -> Cause {
        if !self.state.takes_changes() {
            Cause::Starting
        } else if self.unpublished.awaits_join_choice(path) {
            Cause::JoinHeld
        } else if self.unpublished.guard().holds(path) && self.unpublished.guard().awaits_member() {
            parked(AWAITS_MEMBER)
        } else if self.unpublished.guard().holds(path) {
            Cause::DeletionHeld
        } else if self.leftovers.contains(path) {
            parked(super::leftovers::LEFTOVER)
        } else if self.mass.is_waiting(path) {
            parked(MASS_HELD)
        } else if let Some(reason) = self
            .renames
            .why_held(path)
            .or_else(|| self.followers.blocked().get(path))
        {
            parked(reason)
        } else if let Some(retry_in) = self.leasing.waits_for_other(path, now.boot) {
            Cause::Leased { retry_in }
        } else if self.leasing.is_barred(path) {
            Cause::NeedsLock
        } else if self.scrub.awaits_repair(path) && self.work.needs(path) {
            let reason = match self.work.failure(path) {
                Some(RestoreFailure::Disk(why)) => format!("{DAMAGED}: {why}"),
                _ => format!("{DAMAGED}; a device with an intact copy must be online"),
            };
            parked(&reason)
        } else if self.unpublished.is_waiting(path) {
            Cause::Publishing
        } else if let Some(cause) = self.work.cause(path, now.boot) {
            cause
        } else if self.local_only.contains(path) {
            let reason = if global.replica.mode.sends() {
                LOCAL_ONLY
            } else {
                RECEIVE_ONLY_LOCAL
            };
            parked(reason)
        } else if store.installed(path).is_some() || global.want(path, store).is_some() {
            Cause::InSync
        } else if store.has_history(path) {
            Cause::Deleted
        } else {
            Cause::Unknown
        }
    }
}

fn parked(reason: &str) -> Cause {
    Cause::Parked {
        reason: Some(reason.to_owned()),
        retry_in: None,
    }
}
