//! Conversions between `p2psync.v1` messages and domain types.

mod argument;
mod change;
mod device;
mod journal;
mod lock;
mod status;
#[cfg(test)]
mod tests;
mod why;

use std::path::Path;

use p2p_sync_platform::ext::OsStrExt as _;

pub(super) use p2p_sync_item_messages::{
    path_policy, person_to_proto, policy_to_proto, role_to_proto, scopes_to_proto, time, what,
};

pub(super) use self::argument::{address, invite_terms, join_choice, person, rel_path, role, scopes, ticket};
pub(super) use self::change::change;
pub(super) use self::device::{device, join_request, named, own_device, peer_device, peers, persons_device};
pub(super) use self::journal::journal;
pub(super) use self::lock::lock;
pub(crate) use self::status::summary;
pub(super) use self::status::{folder_state, status};
pub(super) use self::why::{join_counts, stuck_path, why};

fn path_bytes(path: &Path) -> Vec<u8> {
    path.as_os_str().as_bytes().to_vec()
}
