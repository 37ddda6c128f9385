//! 1: equal sets of events give equal path states and members in any arrival order, and these match the
//! oracle.

use std::collections::BTreeMap;

use p2p_sync_core::fold::PathState;
use p2p_sync_core::rel_path::RelPath;

use crate::device::Device;
use crate::oracle::Oracle;
use crate::world::World;

pub(super) fn check(world: &World, oracle: &Oracle) -> Result<(), String> {
    let wrong = world.devices[0].status().peers.into_iter().find(|peer| {
        let role = oracle.rights.role(&peer.device);
        peer.role != role
    });
    if let Some(peer) = wrong {
        let role = oracle.rights.role(&peer.device);
        return Err(format!(
            "{} is {:?}, the rules say {role:?}",
            peer.device, peer.role
        ));
    }
    let expected = oracle.states.iter();
    // Of some paths only devices without the right to spoke.
    let expected = expected.filter(|(_, state)| is_told_of(state));
    let first = world.devices[0].store.durable();
    let expected: BTreeMap<RelPath, PathState> = expected
        .map(|(path, state)| (path.clone(), first.told(state)))
        .collect();
    let roles = roles(&world.devices[0]);
    for device in world.insiders() {
        let tables = device.store.durable();
        let states = &tables.path_states;
        for (path, state) in &expected {
            let has = states
                .get(path)
                .map(|state| tables.told(state))
                .unwrap_or_default();
            if (&has.heads, &has.fenced) != (&state.heads, &state.fenced) {
                let index = device.index;
                return Err(format!(
                    "device {index} has {:?} at {path} and {:?} fenced, the rules say {:?} and {:?}",
                    has.heads, has.fenced, state.heads, state.fenced
                ));
            }
        }
        if let Some(path) = invented(states, &expected) {
            return Err(format!(
                "device {} has a state for {path}, which no event names",
                device.index
            ));
        }
        if self::roles(device) != roles {
            return Err(format!(
                "device {} knows other members than device 0",
                device.index
            ));
        }
    }
    Ok(())
}

/// Says whether somebody who may has written there.
fn is_told_of(state: &PathState) -> bool {
    !state.heads.is_empty() || !state.fenced.is_empty()
}

fn invented<'a>(
    states: &'a BTreeMap<RelPath, PathState>,
    expected: &BTreeMap<RelPath, PathState>,
) -> Option<&'a RelPath> {
    let told = states.iter().filter(|(_, state)| is_told_of(state));
    told.map(|(path, _)| path)
        .find(|path| !expected.contains_key(*path))
}

fn roles(device: &Device) -> Vec<String> {
    let members = device
        .status()
        .peers
        .into_iter()
        .filter(|peer| peer.role.is_some());
    members
        .map(|peer| format!("{} {} {:?}", peer.device, peer.name, peer.role))
        .collect()
}
