//! 15, 26, 27, 29: a write under another device's lock never wins; a granted lock is exclusive, and the next
//! holder knew that it had ended; tokens increase with each lock; the voters' durable locks are in the
//! ledger.

use p2p_sync_core::lock::VoterState;

use crate::oracle::{Lock, Oracle, Rules};
use crate::world::World;

pub(super) fn check(world: &World, oracle: &Oracle) -> Result<(), String> {
    let locks = &oracle.locks.0;
    // Two voters with one key do not know of each other's votes, nor does an old copy of a voter know its own.
    let is_forgetful = world.plan.restores() || world.devices.iter().any(|device| device.twin.is_some());
    for one in locks.iter().filter(|_| !is_forgetful) {
        for other in locks
            .iter()
            .filter(|other| other.holder != one.holder && one.overlaps(other))
        {
            one_after_the_other(world, &oracle.rules, one, other)?;
        }
    }
    for (path, state) in &oracle.states {
        if state.winner().is_some_and(|winner| winner.standing.fenced) {
            return Err(format!("{path} is what somebody wrote under another's lock"));
        }
    }
    kept_is_recorded(world, locks)
}

fn one_after_the_other(world: &World, rules: &Rules, one: &Lock, other: &Lock) -> Result<(), String> {
    let both = || format!("{} and {}", one.place, other.place);
    if one.token() == other.token() {
        return Err(format!("{} have one token", both()));
    }
    if other.knew(one.place) && other.token() < one.token() {
        return Err(format!("{} have tokens that fall", both()));
    }
    // An owner's word alone does not ask those before what they had granted.
    let epochs = one.token().epoch..other.token().epoch;
    let mut epochs = epochs.filter_map(|epoch| rules.epochs.get(usize::try_from(epoch).ok()? + 1));
    if epochs.any(|epoch| epoch.is_forced) {
        return Ok(());
    }
    let was_told = |lock: &Lock| {
        let mut told = world.locks.iter().filter(|told| told.place == lock.place);
        told.any(|told| told.token == lock.token() && told.resources == lock.item.resources)
    };
    let knew_end = one.ends.iter().any(|end| other.knew(*end));
    let both_told = was_told(one) && was_told(other);
    if both_told && one.token() < other.token() && !knew_end && !world.plan.changes_roles() {
        return Err(format!("{} were held at a time", both()));
    }
    Ok(())
}

/// A lock that a voter keeps until it is released must be one that the ledger shows, and is not over.
fn kept_is_recorded(world: &World, locks: &[Lock]) -> Result<(), String> {
    for device in world.insiders() {
        let state = device.store.durable().settings.get("voter");
        let Some(state) = state.and_then(|bytes| VoterState::from_bytes(bytes).ok()) else {
            continue;
        };
        for slot in state.slots.values().filter(|slot| slot.durable) {
            let is_it = |lock: &&Lock| lock.item.certificate(lock.holder).claim == slot.claim;
            if !locks.iter().filter(is_it).any(|lock| lock.ends.is_empty()) {
                return Err(format!(
                    "device {} keeps a lock that is over: {slot:?}",
                    device.index
                ));
            }
        }
    }
    Ok(())
}
