//! Verification of locks in a proof: the voters and their votes, and the permission to end a lock.

use super::check::{Chain, EventItem};
use super::wire::Power;
use super::{Member, ProofError};
use crate::access::Role;
use crate::ids::DeviceId;
use crate::ledger::event::EventKind;
use crate::ledger::item::{EndReason, Item, LockGrant};
use crate::lock::Resource;

impl Chain {
    /// Returns whether a majority of the voters of its epoch granted this lock to `by`, and `by` may write there.
    ///
    /// # Errors
    /// If the proof does not contain the voters.
    pub(super) fn may_lock(
        &mut self,
        grant: &LockGrant,
        by: &Member,
        rests_on: Option<&Power>,
        at: EventItem<'_>,
    ) -> Result<bool, ProofError> {
        let voters = match (grant.token.epoch, rests_on) {
            (0, None) => vec![self.founder().ok_or(ProofError::Power)?],
            (0, Some(_)) => return Err(ProofError::Unused),
            (epoch, power) => match &self.reach(power, at)?.item {
                Item::Voters(named) if named.epoch == epoch => named.voters.clone(),
                _ => return Err(ProofError::Power),
            },
        };
        let certificate = grant.certificate(by.device);
        Ok(by.covers_all(&grant.resources) && certificate.check(&self.group, &voters).is_ok())
    }

    /// Returns whether `by` was allowed to end a lock.
    ///
    /// # Errors
    /// If the proof does not contain that lock.
    pub(super) fn may_end(
        &mut self,
        item: &Item,
        by: &Member,
        rests_on: Option<&Power>,
        at: EventItem<'_>,
    ) -> Result<bool, ProofError> {
        let now_ms = at.0.hlc.wall_ms();
        let granted = self.reach(rests_on, at)?;
        let (holder, lock) = (granted.header.author, granted.dot());
        let Item::LockGrant(grant) = &granted.item else {
            return Err(ProofError::Power);
        };
        if item.ended_lock() != Some(lock) {
            return Err(ProofError::Power);
        }
        Ok(match item {
            Item::LockEnd(end) => {
                let lapsed = end.reason == EndReason::Lapsed && !grant.durable;
                by.device == holder || (lapsed && grant.resources.iter().any(|one| by.covers(one)))
            }
            _ => {
                let is_over = grant.until_ms.is_some_and(|until| now_ms >= until);
                (is_over || by.role >= Role::Admin) && by.covers_all(&grant.resources)
            }
        })
    }

    /// Returns the founder of the group, who is initially the only voter. All roles derive from the Genesis event.
    fn founder(&self) -> Option<DeviceId> {
        let mut headers = self.links.iter().map(|link| &link.header);
        let founding = headers.find(|header| header.kind == EventKind::Genesis)?;
        Some(founding.author)
    }
}

impl Member {
    fn covers(&self, resource: &Resource) -> bool {
        self.role.may_write() && self.scopes.covers(resource.path())
    }

    fn covers_all(&self, resources: &[Resource]) -> bool {
        resources.iter().all(|resource| self.covers(resource))
    }
}
