//! 19: an idle group creates no events, and writes and fetches nothing; it only compares heads periodically.

use crate::world::World;

/// Ten rounds of comparing heads.
const IDLE_MS: u64 = 10 * 60_000;

pub(super) fn check(world: &mut World) -> Result<(), String> {
    let events: Vec<usize> = counts(world);
    let before = world.last_activity_ms;
    world.pass(IDLE_MS)?;
    if world.last_activity_ms != before {
        return Err(format!("something happened at {} ms", world.last_activity_ms));
    }
    if counts(world) != events {
        return Err("new events".to_owned());
    }
    Ok(())
}

fn counts(world: &World) -> Vec<usize> {
    world
        .devices
        .iter()
        .map(|device| device.store.durable().events.len())
        .collect()
}
