//! A non-member receives neither events nor heads.

use crate::world::World;

pub(super) fn check(world: &World) -> Result<(), String> {
    match world.stranger.secrets.first() {
        Some(secret) => Err(secret.clone()),
        None => Ok(()),
    }
}
