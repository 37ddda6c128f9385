//! Commands about members: granting and revoking roles, names, persons, and the use of the recovery key.
//!
//! The recovery key is the group's most senior owner, and is not a device. The founding device creates the key, and stores its
//! secret until the words were written down. With the words, any device of the group can be made an owner, by an event in the
//! recovery key's own log: when all owners are lost, or one was stolen.
//! That owner is senior to all others. Two devices that use the words independently would both write event 0 of that log, and
//! each would refuse the other's; so the words must be used on one device only.

use super::Parts;
use crate::engine::context::Context;
use crate::engine::folder::run_state::Phase;
use crate::engine::io::{CommandError, MembersCommand, MembersReply, RecoverySecret, Removal, Reply};
use crate::engine::membership::commands::{MAX_BROKEN, plan_person, plan_removing, plan_role};
use crate::engine::replica::group::departures::departure_item;
use crate::engine::replica::member_commands::PlannedRemoval;
use crate::engine::replica::recovery_keys::{RecoveryKeys, key_pair, new_secret};
use crate::ids::DeviceId;
use crate::ledger::EventKind;
use crate::ledger::annotation::{Annotation as _, Uncut, WrittenDown};

impl Parts {
    /// Handles a command about members.
    pub(super) fn members_command(
        &mut self,
        command: MembersCommand,
        cx: &mut Context<'_>,
    ) -> Result<Reply, CommandError> {
        let items = match command {
            MembersCommand::List => {
                let members = self.global.replica.member_reports();
                return Ok(Reply::Members(MembersReply::Members(members)));
            }
            MembersCommand::ListInvites => {
                let invites = self.global.replica.invite_reports();
                return Ok(Reply::Members(MembersReply::Invites(invites)));
            }
            MembersCommand::Remove { devices, how } => return self.remove_members(&devices, &how, cx),
            MembersCommand::ShowRecovery => return self.joining.show_recovery(),
            MembersCommand::ForgetRecovery => {
                let (_, key) = key_pair(&self.joining.forget_recovery(cx)?);
                // If no event can be made now, `record_phrases` makes it later.
                self.joining.has_recorded_phrases = false;
                if self.folder.state.group_to_change(&self.global).is_ok() {
                    self.publish_annotated(EventKind::Admin, Vec::new(), vec![WrittenDown(key).encode()], cx);
                }
                None
            }
            MembersCommand::UseRecovery { secret } => return self.use_recovery(&secret, cx),
            MembersCommand::ChangeRole {
                device,
                wanted,
                at_once,
            } => Some(plan_role(
                &self.folder.state,
                device,
                &wanted,
                at_once,
                &self.global,
                cx.store(),
            )?),
            MembersCommand::CancelInvite { key } => {
                let group = self.folder.state.group_to_change(&self.global)?;
                Some(self.global.replica.cancellation(group, key)?)
            }
            MembersCommand::SetPerson { device, person } => {
                plan_person(&self.folder.state, device, person, &self.global, cx.store())?
            }
            MembersCommand::Rename { name } => Some(vec![self.joining.rename_device(
                &name,
                &self.global,
                &self.folder,
                cx,
            )?]),
        };
        if let Some(items) = items {
            self.publish(EventKind::Admin, items, cx);
        }
        Ok(Reply::Done)
    }

    /// Ends the membership of devices.
    fn remove_members(
        &mut self,
        devices: &[DeviceId],
        how: &Removal,
        cx: &mut Context<'_>,
    ) -> Result<Reply, CommandError> {
        let PlannedRemoval {
            removed,
            reissued,
            items,
            outcome,
        } = plan_removing(&self.folder.state, devices, how, &self.global, cx.store())?;
        let broken = self.global.breaks_of(&removed, &outcome, &how.reason, cx.store());
        self.publish_chunks(&broken, MAX_BROKEN, cx);
        let uncut = how.cut.is_none().then(|| Uncut.encode());
        self.publish_annotated(EventKind::Admin, items, uncut.into_iter().collect(), cx);
        Ok(Reply::Members(MembersReply::Removed {
            devices: removed.into_iter().collect(),
            again: reissued,
        }))
    }

    /// Creates a replacement recovery key, and stores its secret until it is backed up.
    pub(in crate::engine) fn renew_recovery(&mut self, cx: &mut Context<'_>) -> Result<Reply, CommandError> {
        let group = self.folder.state.group_to_change(&self.global)?;
        let secret = new_secret(cx);
        let (key, id) = key_pair(&secret);
        let items = RecoveryKeys(&self.global.replica).key_replacement(group, id, cx.store())?;
        self.joining.keep_recovery(secret, cx)?;
        self.publish(EventKind::Admin, items, cx);
        self.publish_as(&key, EventKind::Admin, vec![departure_item(id)], Vec::new(), cx);
        Ok(Reply::Done)
    }

    /// Records the phrases that were reused, or written down under an earlier release. A device restored from a backup first gets
    /// its own events back; otherwise this would fork its log.
    pub(super) fn record_phrases(&mut self, cx: &mut Context<'_>) {
        let state = &self.folder.state;
        if self.joining.has_recorded_phrases
            || !self.peers.has_compared_heads()
            || state.stopping
            || state.group_to_change(&self.global).is_err()
        {
            return;
        }
        self.joining.has_recorded_phrases = true;
        for key in self.joining.unrecorded_phrases(&self.global.replica, cx.store()) {
            self.publish_annotated(EventKind::Admin, Vec::new(), vec![WrittenDown(key).encode()], cx);
        }
    }

    /// Makes a new device an owner, with the recovery key.
    pub(in crate::engine) fn admit_recovered(
        &mut self,
        secret: &RecoverySecret,
        cx: &mut Context<'_>,
    ) -> Result<(), CommandError> {
        let (key, items) =
            RecoveryKeys(&self.global.replica).recovery_grant(secret, Some(&self.joining.name))?;
        self.publish_as(&key, EventKind::Admin, items, Vec::new(), cx);
        Ok(())
    }

    /// Makes this device an owner, with the recovery key. This also makes a removed device a member again.
    fn use_recovery(&mut self, secret: &RecoverySecret, cx: &mut Context<'_>) -> Result<Reply, CommandError> {
        let (key, items) = RecoveryKeys(&self.global.replica).recovery_grant(secret, None)?;
        self.publish_as(&key, EventKind::Admin, items, Vec::new(), cx);
        // If the removal is known only from events that other devices sent, nothing in this device's ledger ends it.
        if self.folder.state.phase == Phase::Removed {
            self.joining.admitted_again(&self.global, &mut self.folder, cx);
        }
        Ok(Reply::Done)
    }
}
