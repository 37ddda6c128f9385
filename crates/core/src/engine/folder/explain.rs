//! Reports on single paths: why one is not in sync, and whether this device can vouch for its content.

use super::Folder;
use super::publish::local_only::LOCAL_ONLY;
use crate::engine::context::{Context, Store};
use crate::engine::io::{
    Cause, CommandId, FileAt, Holders, InboundId, Output, RECEIVE_ONLY_LOCAL, Reply, RestoreFailure, Vouch,
};
use crate::engine::merge::Merge;
use crate::rel_path::RelPath;
use crate::time::Now;
use crate::tree::Fingerprint;

/// Why a path keeps its entry that is among the mass changes of a device.
const MASS_HELD: &str =
    "it is part of a mass deletion or rewrite that awaits confirmation: syncctl confirm-deletes";
/// Why a damaged file is not in sync.
const DAMAGED: &str = "damaged on this device and not repaired yet";

impl Folder {
    pub(in crate::engine) fn cause_of(
        &self,
        path: &RelPath,
        now: Now,
        merge: &Merge,
        store: Store<'_>,
    ) -> Cause {
        if !self.takes_changes() {
            Cause::Starting
        } else if self.local.holds(path) {
            Cause::JoinHeld
        } else if self.local.holds_deletion(path) {
            Cause::DeletionHeld
        } else if self.mass.is_waiting(path) {
            Cause::Parked {
                reason: Some(MASS_HELD.to_owned()),
                retry_in: None,
            }
        } else if let Some(reason) = self.local.why_not_moved(path) {
            Cause::Parked {
                reason: Some(reason.clone()),
                retry_in: None,
            }
        } else if let Some(retry_in) = self.leasing.waits_for_other(path, now.boot) {
            Cause::Leased { retry_in }
        } else if self.leasing.is_barred(path) {
            Cause::NeedsLock
        } else if self.scrub.findings.pending(path).is_some() && self.work.needs(path) {
            let reason = match self.work.failure(path) {
                Some(RestoreFailure::Disk(why)) => format!("{DAMAGED}: {why}"),
                _ => format!("{DAMAGED}; a device with an intact copy must be online; see: syncctl scrub"),
            };
            Cause::Parked {
                reason: Some(reason),
                retry_in: None,
            }
        } else if self.local.is_waiting(path) {
            Cause::Publishing
        } else if let Some(cause) = self.work.cause(path, now.boot) {
            cause
        } else if self.local.is_local_only(path) {
            let reason = if merge.replica.mode.sends() {
                LOCAL_ONLY
            } else {
                RECEIVE_ONLY_LOCAL
            };
            Cause::Parked {
                reason: Some(reason.to_owned()),
                retry_in: None,
            }
        } else if store.installed(path).is_some() || merge.want(path, store).is_some() {
            Cause::InSync
        } else if store.has_history(path) {
            Cause::Deleted
        } else {
            Cause::Unknown
        }
    }

    /// Returns the fingerprint of a file if it is here and stays as it is.
    pub(in crate::engine) fn held(
        &self,
        file: &FileAt,
        merge: &Merge,
        cx: &Context<'_>,
    ) -> Option<Fingerprint> {
        let have = cx.store().installed(&file.path)?;
        let is_it = have.entry.node.content() == Some(file.content) && !have.is_set_aside();
        let settled = || self.cause_of(&file.path, cx.now, merge, cx.store()) == Cause::InSync;
        let stays = !self.selection.excludes(&file.path) && !self.work.is_busy(&file.path);
        let holds = is_it && stays && !self.is_ignored(&file.path, None, Some(&have)) && settled();
        holds.then_some(have.fingerprint)
    }

    pub(in crate::engine) fn holders_known(&mut self, id: CommandId, holders: Holders, cx: &mut Context<'_>) {
        if !self.selection.take_holders(id, &holders) {
            let reply = Ok(Reply::Holders(holders));
            cx.emit(Output::Reply { id, reply });
        }
    }

    /// Answers a member which files are here.
    pub(in crate::engine) fn vouch(
        &self,
        id: InboundId,
        files: &[FileAt],
        merge: &Merge,
        cx: &mut Context<'_>,
    ) {
        let held = |file: &FileAt| {
            let fingerprint = self.held(file, merge, cx)?;
            Some((file.path.clone(), fingerprint))
        };
        let files = files.iter().map(held).collect();
        cx.emit(Output::Vouch(Vouch { id, files }));
    }
}
