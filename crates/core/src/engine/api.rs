//! The queries of [`SyncEngine`](crate::engine::SyncEngine), by feature.

mod copies;
mod folder;
mod locks;
mod mass_changes;
mod members;
mod merges;
mod purges;
pub(super) mod recovery;
mod repositories;
pub(super) mod rewinding;
mod selection;
mod vault;
