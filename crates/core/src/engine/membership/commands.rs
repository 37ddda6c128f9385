//! Checks the commands about members, and returns the items to publish.
//!
//! The items of a command are first evaluated as all devices will evaluate them, and published only if they have the wanted
//! outcome.

use crate::access::Role;
use crate::engine::context::Store;
use crate::engine::folder::run_state::RunState;
use crate::engine::global::GlobalState;
use crate::engine::io::{CommandError, Membership, Removal};
use crate::engine::replica::member_commands::PlannedRemoval;
use crate::ids::DeviceId;
use crate::ledger::{Item, MAX_REASON, Person, Policy};
use crate::rel_path::RelPath;

/// The maximum number of locks that one event breaks: with reasons of full length, they fit.
pub(in crate::engine) const MAX_BROKEN: usize = 256;

/// Plans a change of a member's role and rights.
///
/// Lost rights end once the member has seen the change, or (`at_once`) for all its events that are not known here.
pub(in crate::engine) fn plan_role(
    state: &RunState,
    device: DeviceId,
    wanted: &Membership,
    at_once: bool,
    global: &GlobalState,
    store: Store<'_>,
) -> Result<Vec<Item>, CommandError> {
    let group = state.group_to_manage(global)?;
    global.replica.role_change(group, device, wanted, at_once, store)
}

/// Plans the end of the membership of devices.
pub(in crate::engine) fn plan_removing(
    state: &RunState,
    devices: &[DeviceId],
    how: &Removal,
    global: &GlobalState,
    store: Store<'_>,
) -> Result<PlannedRemoval, CommandError> {
    if how.reason.len() > MAX_REASON {
        return Err(CommandError::Invalid(
            "The reason is too long (at most 1024 bytes)",
        ));
    }
    let group = state.group_to_manage(global)?;
    global.replica.plan_removal(group, devices, how, store)
}

/// Plans to set whose device a member is; `None` if that is already known.
pub(in crate::engine) fn plan_person(
    state: &RunState,
    device: DeviceId,
    person: Option<Person>,
    global: &GlobalState,
    store: Store<'_>,
) -> Result<Option<Vec<Item>>, CommandError> {
    let group = state.group_to_manage(global)?;
    global.replica.person_change(group, device, person, store)
}

/// Plans to set the policy at and below a path; `None` if it is the present one.
pub(in crate::engine) fn plan_policy(
    state: &RunState,
    path: Option<RelPath>,
    policy: Policy,
    global: &GlobalState,
) -> Result<Option<Item>, CommandError> {
    let group = state.group_to_change(global)?;
    if group.role(&global.replica.me) != Some(Role::Owner) {
        return Err(CommandError::NotAllowed);
    }
    Ok((group.policy_set_at(path.as_ref()) != Some(policy)).then_some(Item::Policy { path, policy }))
}

/// Plans to make a member the owner that succeeds this device.
pub(in crate::engine) fn plan_succession(
    state: &RunState,
    device: DeviceId,
    global: &GlobalState,
    store: Store<'_>,
) -> Result<Vec<Item>, CommandError> {
    let group = state.group_to_change(global)?;
    let flags = group.current_grants(&device).map(|grant| grant.flags).max();
    let wanted = Membership {
        role: Role::Owner,
        scopes: group
            .scopes_to_give(&global.replica.me, Role::Owner)
            .unwrap_or_default(),
        flags: flags.unwrap_or_default(),
    };
    plan_role(state, device, &wanted, false, global, store)
}
