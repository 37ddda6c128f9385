//! How a device leaves its group: it deletes the group's state and founds a group of its own; its files stay where they are.
//!
//! This is the last step of `leaving`, and all that a forced leave does. Members that have no record of the departure may
//! continue to dial it and to present their grants; it refuses them, and they ask only rarely.

use super::{Joining, LEFT};
use crate::engine::Peers;
use crate::engine::forks::Forks;
use crate::engine::lock_status::Breaks;
use crate::engine::locks::Locks;
use crate::engine::voting::Voting;
use crate::engine::{CommandError, Context, Output, OwnLogSize, Parts, Phase, Reply};
use crate::ids::DeviceId;
use crate::time::Now;

impl Peers {
    /// Handles that a device refuses this one as a member even after it received this one's grants: it left, or is in another
    /// group. Frequent requests would wake both devices for ever.
    pub(super) fn not_wanted_by(&mut self, device: DeviceId, now: Now) {
        self.leave_alone(&device, now);
    }
}

impl Parts {
    pub(in crate::engine) fn leave(&mut self, cx: &mut Context<'_>) -> Result<Reply, CommandError> {
        let group = self.merge.replica.group.as_ref().ok_or(CommandError::NoGroup)?;
        if self.joining.is_joining() {
            return Err(CommandError::Busy);
        }
        if group
            .members()
            .all(|(device, ..)| *device == self.merge.replica.me)
            && !self.joining.must_compare
            && !self.has_departed()
        {
            let alone =
                CommandError::Invalid("Nothing to leave: this device is the only member of its group");
            return self.joining.leave_former(&self.merge, cx).ok_or(alone);
        }
        let left = group.id;
        let former = std::mem::take(&mut self.joining);
        for address in former.dial {
            cx.emit(Output::Undial { address });
        }
        self.joining = Joining {
            name: former.name,
            is_renamed: former.is_renamed,
            trust_lan: former.trust_lan,
            lan_pairing: former.lan_pairing,
            lan: former.lan,
            left: Some(left),
            ..Joining::default()
        };
        self.merge.replica.presented.clear();
        let modes = self.merge.write_bits_back(cx.store());
        self.leave_group(cx);
        self.folder.put_modes_back(modes, cx);
        self.merge.replica.group = None;
        // Otherwise founding would count as the readmission of a removed device, which waits for a member's ledger.
        self.folder.phase = Phase::NoGroup;
        self.peers.forget_group();
        cx.pending.set_setting(LEFT, Some(left.as_bytes().to_vec()));
        self.found_group(cx);
        let group = self.merge.replica.group.as_ref().ok_or(CommandError::NoGroup)?.id;
        Ok(Reply::Left { group })
    }

    /// Deletes all state of the group, but keeps this device's name and whether it is paused.
    pub(super) fn leave_group(&mut self, cx: &mut Context<'_>) {
        self.merge.replica.expected_log = OwnLogSize::default();
        self.merge.replica.rebuild = None;
        self.joining.requests.clear();
        cx.pending.forget();
        self.joining.recovery = None;
        self.joining.elsewhere = super::elsewhere::Elsewhere::default();
        self.merge.replica.logs.clear();
        self.merge.replica.forks = Forks::default();
        self.merge.replica.upgrades.forget_group();
        self.purges.forget_group();
        self.leaving.forget_group(cx);
        self.breaks = Breaks::default();
        self.folder.halted = false;
        self.merge.locks = Locks::default();
        self.holding.forget_holding(&self.merge, &mut self.folder, cx);
        self.choosing.forget_choosing(cx);
        self.voting = Voting::default();
        self.peers.heads_moved();
        self.folder.work.forget();
        self.folder.local.clear();
        self.folder.scrub.forget_group();
        self.folder.mass.clear(cx);
        self.folder.installed_count = 0;
        self.folder.copies_count = 0;
        self.folder.ignoring_left_group(cx);
        if self.folder.paused {
            self.folder.save_pause(cx);
        }
        self.joining.keep_name(cx);
    }
}
