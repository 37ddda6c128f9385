//! The methods of [`SyncEngine`](crate::engine::SyncEngine) beyond inputs and outputs, by feature.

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
mod scrub;
mod selection;
mod summaries;
