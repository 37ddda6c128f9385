//! Detects a device that is unintentionally alone in its own group: the ticket given at startup was refused,
//! or the folder belonged to a group that the state does not contain.
//!
//! Such a device continues as a group of one, so that its files have a ledger, but reports the problem until it is in a group
//! with others, or until its user confirms the present group by admitting a device or by leaving the former group for good.

use std::collections::BTreeMap;

use super::{Joining, LEFT};
use crate::engine::context::Context;
use crate::engine::context::pending::Pending;
use crate::engine::global::GlobalState;
use crate::engine::io::{CommandError, Recovered, Reply};
use crate::engine::replica::group::Group;
use crate::engine::replica::{COMPARE, GROUP};
use crate::ids::GroupId;

/// Setting: the group to which the folder belonged when this device's state was lost.
const FORMER: &str = "former";

/// The group that the user intended, if this device is alone in another.
#[derive(Debug, Default)]
pub(in crate::engine) struct Elsewhere {
    /// The group to which the folder belonged.
    former: Option<GroupId>,
    /// Why the ticket at the start was refused.
    refused: Option<CommandError>,
}

impl Elsewhere {
    pub(super) fn recover(settings: &BTreeMap<String, Vec<u8>>) -> Self {
        let former = settings.get(FORMER);
        let former = former.and_then(|bytes| <[u8; 32]>::try_from(&bytes[..]).ok());
        Self {
            former: former.map(GroupId::new),
            refused: None,
        }
    }
}

impl Recovered {
    /// Returns whether this device has never been in a group with another one, so that no other device has content of its
    /// folder, and it has none of theirs.
    #[must_use]
    pub fn was_always_alone(&self) -> bool {
        let group = self.settings.get(GROUP).map(|bytes| Group::from_bytes(bytes));
        let elsewhere = [COMPARE, LEFT, FORMER].iter();
        !elsewhere.clone().any(|name| self.settings.contains_key(*name))
            && group.map_or(self.logs.is_empty(), |group| {
                group.is_ok_and(|group| group.is_of_one())
            })
    }
}

impl Joining {
    /// Sets why the ticket at the start was refused; `None` once that is settled.
    pub(in crate::engine) fn set_refused(&mut self, reason: Option<CommandError>) {
        self.elsewhere.refused = reason;
    }

    /// Returns the group to which the folder belonged, while this device is alone in another.
    pub(in crate::engine) fn former_group(&self) -> Option<GroupId> {
        self.elsewhere.former
    }

    /// Returns why the ticket at the start was refused.
    pub(in crate::engine) fn refused(&self) -> Option<&CommandError> {
        self.elsewhere.refused.as_ref()
    }

    /// Returns whether the device is alone because its ticket was refused.
    pub(in crate::engine) fn is_turned_away(&self, global: &GlobalState) -> bool {
        let alone = |group: &Group| group.members().count() <= 1;
        self.refused().is_some() && global.replica.group.as_ref().is_none_or(alone)
    }

    /// Records that the user confirmed the present group.
    pub(in crate::engine) fn is_meant_to_be_here(&mut self, cx: &mut Context<'_>) {
        let elsewhere = std::mem::take(&mut self.elsewhere);
        if elsewhere.former.is_some() {
            cx.pending.set_setting(FORMER, None);
        }
    }

    /// Gives up the group that the user of a lone device had intended; `None` if there is none.
    pub(in crate::engine) fn leave_former(
        &mut self,
        global: &GlobalState,
        cx: &mut Context<'_>,
    ) -> Option<Reply> {
        let elsewhere = &self.elsewhere;
        if elsewhere.former.is_none() && elsewhere.refused.is_none() {
            return None;
        }
        let group = global.replica.group.as_ref()?.id;
        self.is_meant_to_be_here(cx);
        Some(Reply::Left { group })
    }

    /// Returns to a group that the store does not contain though this device is a member: the store was lost, but not the
    /// key. The members know the device and present their grants to it; it fetches the ledger from them, including its own
    /// events, and compares its folder as a joiner does. Must be called before [`Input::Start`](crate::engine::Input::Start),
    /// with [`Fact::OwnLog`](crate::engine::Fact::OwnLog).
    pub(in crate::engine) fn return_to_group(
        &mut self,
        group: GroupId,
        global: &mut GlobalState,
        pending: &mut Pending,
    ) {
        global.replica.group = Some(Group::new(group));
        if self.recovery.is_none() {
            self.may_have_lost_recovery = true;
            pending.set_setting(super::RECOVERY, Some(Vec::new()));
        }
        self.must_compare = true;
        self.keep_join_settings(pending, global);
    }

    /// Records that the folder belonged to a group of which this device has never been a member, because it has a new key.
    /// Must be called before [`Input::Start`](crate::engine::Input::Start).
    pub(in crate::engine) fn was_in_group(&mut self, group: GroupId, pending: &mut Pending) {
        self.elsewhere.former = Some(group);
        pending.set_setting(FORMER, Some(group.as_bytes().to_vec()));
    }
}
