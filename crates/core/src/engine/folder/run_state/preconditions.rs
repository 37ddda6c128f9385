//! Checks whether the folder's state allows an operation.

use super::{Phase, RunState};
use crate::access::Role;
use crate::engine::global::GlobalState;
use crate::engine::io::CommandError;
use crate::engine::io::NextStep;
use crate::engine::io::scrub::ScrubError;
use crate::engine::replica::Replica;
use crate::engine::replica::group::Group;
use crate::lock::{Answer, Request};

impl RunState {
    /// Returns the group, if this device may publish anything about it now.
    pub(in crate::engine) fn group_to_change<'m>(
        &self,
        global: &'m GlobalState,
    ) -> Result<&'m Group, CommandError> {
        let group = global.replica.group.as_ref().ok_or(CommandError::NoGroup)?;
        if global.replica.own_events_missing() > 0 {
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
    pub(in crate::engine) fn group_to_manage<'m>(
        &self,
        global: &'m GlobalState,
    ) -> Result<&'m Group, CommandError> {
        let group = self.group_to_change(global)?;
        if group.role(&global.replica.me) < Some(Role::Admin) {
            return Err(CommandError::NotAllowed);
        }
        Ok(group)
    }

    /// Returns an error if this device can hold no locks now.
    pub(in crate::engine) fn may_hold(&self, global: &GlobalState) -> Result<(), CommandError> {
        if global.replica.group.is_none() || self.phase == Phase::Removed {
            return Err(CommandError::NoGroup);
        }
        if self.phase == Phase::CatchingUp {
            return Err(CommandError::CatchingUp);
        }
        if self.halted {
            return Err(CommandError::Blocked(
                "Sync is stopped until this device is upgraded",
                NextStep::Status,
            ));
        }
        if global.replica.own_events_missing() > 0 {
            return Err(CommandError::OwnEventsMissing);
        }
        Ok(())
    }

    /// Returns the answer to a request if this device is not a voter now.
    pub(in crate::engine) fn why_no_voter(&self, request: &Request, global: &GlobalState) -> Option<Answer> {
        let group = global.replica.group.as_ref();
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
        } else if voters.contains(&global.replica.me) {
            None
        } else if asked != epoch {
            Some(Answer::WrongEpoch { epoch })
        } else {
            Some(Answer::Denied)
        }
    }

    /// Returns whether this device takes leases now.
    pub(in crate::engine) fn takes_leases(&self, global: &GlobalState) -> bool {
        !self.is_suspended() && self.may_hold(global).is_ok()
    }

    pub(in crate::engine::folder) fn writes_anywhere(&self, replica: &Replica) -> bool {
        let role = replica.my_role().filter(|_| self.phase != Phase::Removed);
        replica.mode.sends() && role.is_some_and(crate::access::Role::may_write)
    }

    pub(in crate::engine::folder) fn check_may_answer(
        &self,
        restore: bool,
        global: &GlobalState,
    ) -> Result<(), CommandError> {
        let role = self.group_to_change(global)?.role(&global.replica.me);
        if !role.is_some_and(Role::may_write) {
            return Err(CommandError::NotAllowed);
        }
        if restore {
            global.replica.mode.check_sends()?;
            self.check_may_restore()?;
        }
        Ok(())
    }

    pub(in crate::engine) const fn check_may_restore(&self) -> Result<(), CommandError> {
        if self.is_suspended() {
            return Err(CommandError::Blocked(
                "Cannot restore while sync is paused or stopping",
                NextStep::Resume,
            ));
        }
        Ok(())
    }

    pub(in crate::engine) fn check_may_scrub(&self) -> Result<(), ScrubError> {
        if !self.takes_changes() {
            Err(ScrubError::NotReady)
        } else if self.is_suspended() {
            Err(ScrubError::Paused)
        } else {
            Ok(())
        }
    }
}
