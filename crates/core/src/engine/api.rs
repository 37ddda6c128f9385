//! The inputs and methods of [`SyncEngine`](crate::engine::SyncEngine), by feature. `driving` joins them.

pub(super) mod callback;
pub(super) mod copies;
pub(super) mod driving;
pub(super) mod folder;
mod locks;
pub(super) mod mass_changes;
pub(super) mod members;
pub(super) mod merges;
pub(super) mod purges;
pub(super) mod recovery;
mod repositories;
pub(super) mod rewinding;
pub(super) mod scrub;
pub(super) mod selection;
pub(super) mod vault;
