//! Converts locks.

use p2p_sync_core::engine::LockReport;
use p2p_sync_core::lock::Resource;
use p2p_sync_proto::v1;

use super::device::named;
use super::time;
use crate::sync::api::StatusSnapshot;

pub(in crate::control) fn lock(lock: LockReport, names: &StatusSnapshot) -> v1::Lock {
    let path = |resource: Resource| v1::LockedPath {
        path: resource.path().as_bytes().to_vec(),
        directory: resource.is_subtree(),
    };
    v1::Lock {
        paths: lock.resources.into_iter().map(path).collect(),
        holder: Some(named(lock.holder, names)),
        epoch: lock.token.epoch,
        number: lock.token.n,
        since: Some(time(lock.since_ms)),
        until: lock.until_ms.map(time),
        note: match lock.note.as_str() {
            _ if !lock.durable => v1::Lock::SAVE_NOTE.to_owned(),
            v1::Lock::SAVE_NOTE => lock.note.trim_matches(['[', ']']).to_owned(),
            _ => lock.note,
        },
        mine: lock.is_own,
        confirmed: lock.is_confirmed,
    }
}
