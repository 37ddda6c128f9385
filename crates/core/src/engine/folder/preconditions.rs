//! Whether the folder's state allows changing the group, holding locks, voting and leaving.

use super::{Folder, Phase};
use crate::access::Role;
use crate::engine::context::Context;
use crate::engine::io::{CommandError, Notification};
use crate::engine::merge::Merge;
use crate::engine::replica::group::Group;
use crate::lock::{Answer, Request};

impl Folder {
    /// Returns the group, if this device may publish anything about it now.
    pub(in crate::engine) fn group_to_change<'m>(&self, merge: &'m Merge) -> Result<&'m Group, CommandError> {
        let group = merge.replica.group.as_ref().ok_or(CommandError::NoGroup)?;
        if merge.replica.own_events_missing() > 0 {
            return Err(CommandError::OwnEventsMissing);
        }
        match self.phase {
            Phase::Removed => return Err(CommandError::NotAllowed),
            Phase::CatchingUp => return Err(CommandError::CatchingUp),
            Phase::NoGroup | Phase::Scanning { .. } | Phase::Running => {}
        }
        Ok(group)
    }

    /// Returns the group, if this device may publish anything about other members now.
    pub(in crate::engine) fn group_to_manage<'m>(&self, merge: &'m Merge) -> Result<&'m Group, CommandError> {
        let group = self.group_to_change(merge)?;
        if group.role(&merge.replica.me) < Some(Role::Admin) {
            return Err(CommandError::NotAllowed);
        }
        Ok(group)
    }

    /// Returns an error if this device can hold no locks now.
    pub(in crate::engine) fn may_hold(&self, merge: &Merge) -> Result<(), CommandError> {
        if merge.replica.group.is_none() || self.phase == Phase::Removed {
            return Err(CommandError::NoGroup);
        }
        if self.phase == Phase::CatchingUp {
            return Err(CommandError::CatchingUp);
        }
        if self.halted {
            return Err(CommandError::Invalid(
                "Sync is stopped until this device is upgraded; see: syncctl status",
            ));
        }
        if merge.replica.own_events_missing() > 0 {
            return Err(CommandError::OwnEventsMissing);
        }
        Ok(())
    }

    /// Deletions that await confirmation do not count: the group loses nothing without them.
    pub(in crate::engine) fn has_unpublished_changes(&self) -> bool {
        let local = &self.local;
        let is_queued = local.queue_len() > 0 || local.deletions_held() == 0 && !local.is_empty();
        is_queued || self.phase != Phase::Running || !local.unfinished.is_empty()
    }

    /// Returns the answer to a request if this device is not a voter now.
    pub(in crate::engine) fn why_no_voter(&self, request: &Request, merge: &Merge) -> Option<Answer> {
        let group = merge.replica.group.as_ref();
        let epoch = group.map_or(0, |group| group.epoch());
        let voters = group.and_then(|group| group.voters(epoch)).unwrap_or_default();
        let asked = match request {
            // These are answered from the voter's own state.
            Request::Stand { .. } | Request::Unseal { .. } => return None,
            Request::Acquire(claim) => claim.token.epoch,
            Request::Renew { epoch, .. } | Request::Release { epoch, .. } | Request::Seal { epoch, .. } => {
                *epoch
            }
        };
        if self.phase == Phase::Removed {
            // It receives no further events, and so could only ever answer that the requester must wait.
            Some(Answer::Forgot)
        } else if voters.contains(&merge.replica.me) {
            None
        } else if asked != epoch {
            Some(Answer::WrongEpoch { epoch })
        } else {
            Some(Answer::Denied)
        }
    }

    /// Stops the folder while an owner's event is skipped, and resumes it when that event has lost its authority.
    pub(in crate::engine) fn update_halt(&mut self, merge: &Merge, cx: &mut Context<'_>) {
        let owner = merge.replica.upgrade_required_by();
        if std::mem::replace(&mut self.halted, owner.is_some()) == owner.is_some() {
            return;
        }
        if let Some(device) = owner {
            cx.notify(Notification::UpgradeNeeded { device });
        } else if self.phase == (Phase::Scanning { joining: true }) {
            // The results of the scan were not compared in the meantime.
            self.ask_scan(cx);
        }
    }
}
