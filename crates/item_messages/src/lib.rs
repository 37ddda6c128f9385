//! Converts ledger items to `p2psync.v1` messages.
//!
//! The daemon uses them in responses, and `syncctl` to display a proof without a daemon. This is a separate
//! crate because the core and `proto` must not depend on each other.

use std::collections::BTreeSet;
use std::time::{Duration, SystemTime};

use p2p_sync_core::access::{Role, Scopes};
use p2p_sync_core::ids::{DeviceId, Dot};
use p2p_sync_core::ledger::{
    EndReason, Grant, GrantVia, Item, Keep, LockGrant, LogHead, Person, Policy, Put, Revoke, VerifiedEvent,
    Voters,
};
use p2p_sync_core::lock::{Resource, SlotId};
use p2p_sync_core::rel_path::RelPath;
use p2p_sync_core::tree::Node;
use p2p_sync_proto::bursts::Activity;
use p2p_sync_proto::v1;
use p2p_sync_proto::v1::event_item::What;

/// Returns a device as a message, given its id, its name, and whose it is. The peer id in it needs libp2p, which `syncctl`
/// does without.
pub type ToDevice = fn(DeviceId, &str, Option<&Person>) -> v1::Device;

/// Returns the message of an item; `None` if it has none of its own.
#[must_use]
pub fn what(item: &Item, device: ToDevice) -> Option<What> {
    Some(match item {
        Item::Genesis(genesis) => What::Genesis(v1::GenesisItem {
            name: genesis.name.clone(),
            recovery_key: genesis.recovery.to_vec(),
        }),
        Item::Grant(grant) => What::Grant(granted(grant, device)),
        Item::Invite(invite) => What::Invite(v1::InviteItem {
            key: invite.key.to_vec(),
            role: role_to_proto(invite.role).into(),
            expires_at: invite.expires_ms.map(time),
            max_uses: invite.max_uses,
            scopes: scopes_to_proto(&invite.scopes),
            person: person_to_proto(invite.person.as_ref()),
        }),
        Item::Revoke(revoke) => What::Revoke(revoked(revoke, device)),
        Item::Cancel { key } => What::Cancel(v1::CancelItem { key: key.to_vec() }),
        Item::Person { device: id, person } => What::Person(v1::PersonItem {
            device: Some(device(*id, "", person.as_ref())),
        }),
        Item::Name(name) => What::Name(v1::NameItem { name: name.clone() }),
        Item::Voters(voters) => What::Voters(followed(voters)),
        Item::Policy { path, policy } => What::Policy(path_policy(path.as_ref(), *policy)),
        Item::Put(put) => What::Put(self::put(put)),
        Item::Del { path, base, moved_to } => What::Del(v1::DelItem {
            path: path.as_bytes().to_vec(),
            base: dots(base),
            moved_to: path_or_empty(moved_to.as_ref()),
        }),
        Item::Discard { path, drop } => What::Discard(v1::DiscardItem {
            path: path.as_bytes().to_vec(),
            dropped: dots(drop),
        }),
        Item::LockGrant(grant) => What::LockGrant(locked(grant)),
        Item::LockEnd(end) => What::LockEnd(v1::LockEndItem {
            grant: dot(&end.grant),
            has_lapsed: end.reason == EndReason::Lapsed,
        }),
        Item::LockBreak(broken) => What::LockBreak(v1::LockBreakItem {
            grant: dot(&broken.grant),
            reason: broken.reason.clone(),
        }),
        Item::Reviewed {
            device: id,
            size,
            restore,
        } => What::Reviewed(v1::ReviewedItem {
            device: Some(device(*id, "", None)),
            size: *size,
            restore: *restore,
        }),
        _ => return None,
    })
}

/// Returns the file changes of an event, for finding its burst.
#[must_use]
pub fn activity(event: &VerifiedEvent) -> Option<Activity> {
    let moves = event.dir_moves();
    let new_path = |path: &RelPath| moves.iter().find_map(|it| path.rebased(&it.from, &it.to));
    let merges = event.merge_notes();
    let items = (0..).zip(&event.body.items).filter(|(index, item)| {
        merges
            .iter()
            .all(|(put, _)| put != index && !matches!(item, Item::Discard { .. }))
    });
    let items = items.map(|(_, item)| v1::EventItem {
        what: match *item {
            Item::Del { ref path, .. } if let Some(to) = new_path(path) => {
                Some(What::DirMove(v1::DirMoveItem {
                    from: path.as_bytes().to_vec(),
                    to: to.as_bytes().to_vec(),
                }))
            }
            Item::Unknown { tag } => Some(What::Other(v1::OtherItem {
                tag,
                ..Default::default()
            })),
            _ => what(item, |_, _, _| v1::Device::default()),
        },
        ..Default::default()
    });
    Activity::of(event.header.seq, event.header.wall_ms, &items.collect::<Vec<_>>())
}

fn granted(grant: &Grant, device: ToDevice) -> v1::GrantItem {
    v1::GrantItem {
        device: Some(device(grant.device, &grant.name, grant.person.as_ref())),
        role: role_to_proto(grant.role).into(),
        invite_key: match &grant.via {
            GrantVia::Author => Vec::new(),
            GrantVia::Invite { key, .. } => key.to_vec(),
        },
        scopes: scopes_to_proto(&grant.scopes),
    }
}

fn revoked(revoke: &Revoke, device: ToDevice) -> v1::RevokeItem {
    let heads = match &revoke.keep {
        Keep::UntilSeen => &[][..],
        Keep::Heads(heads) => heads,
    };
    v1::RevokeItem {
        device: Some(device(revoke.device, "", None)),
        reason: revoke.reason.clone(),
        keep: heads.iter().map(head).collect(),
        keep_none: matches!(&revoke.keep, Keep::Heads(heads) if heads.is_empty()),
    }
}

fn head(head: &LogHead) -> v1::LogHead {
    v1::LogHead {
        size: head.size,
        root: head.root.to_vec(),
    }
}

fn put(put: &Put) -> v1::PutItem {
    let entry = &put.entry;
    let (kind, content, target) = match &entry.node {
        Node::Dir => (v1::VersionKind::Directory, Vec::new(), Vec::new()),
        Node::Link { target } => (v1::VersionKind::Link, Vec::new(), target.clone()),
        Node::File { content, .. } => (v1::VersionKind::File, content.as_bytes().to_vec(), Vec::new()),
    };
    v1::PutItem {
        path: put.path.as_bytes().to_vec(),
        kind: kind.into(),
        size: entry.node.size(),
        content,
        target,
        mode: entry.mode,
        mtime_ns: entry.mtime_ns,
        base: dots(&put.base),
        is_import: put.flags.import,
        is_metadata: put.flags.metadata,
        moved_from: path_or_empty(put.moved_from.as_ref()),
        merge: None,
    }
}

fn locked(grant: &LockGrant) -> v1::LockGrantItem {
    v1::LockGrantItem {
        epoch: grant.token.epoch,
        number: grant.token.n,
        resources: grant.resources.iter().map(Resource::to_bytes).collect(),
        is_durable: grant.durable,
        until: grant.until_ms.map(time),
        note: grant.note.clone(),
        voters: grant.votes.iter().map(|vote| vote.voter.to_hex()).collect(),
    }
}

fn followed(item: &Voters) -> v1::VotersItem {
    let seals = item.seals.as_deref().unwrap_or_default();
    let locks: BTreeSet<&SlotId> = seals.iter().flat_map(|seal| seal.slots.keys()).collect();
    v1::VotersItem {
        epoch: item.epoch,
        voters: item.voters.iter().map(DeviceId::to_hex).collect(),
        is_forced: item.seals.is_none(),
        sealed: seals.iter().map(|seal| seal.voter.to_hex()).collect(),
        locks: u32::try_from(locks.len()).unwrap_or(u32::MAX),
    }
}

fn dots(dots: &[Dot]) -> Vec<String> {
    dots.iter().map(dot).collect()
}

fn dot(dot: &Dot) -> String {
    format!("{}-{}-{}", dot.device.label(), dot.seq, dot.item)
}

fn path_or_empty(path: Option<&RelPath>) -> Vec<u8> {
    path.map(|path| path.as_bytes().to_vec()).unwrap_or_default()
}

/// Returns the lock policy of a path as a message.
#[must_use]
pub fn path_policy(path: Option<&RelPath>, policy: Policy) -> v1::PathPolicy {
    v1::PathPolicy {
        path: path.map(|path| path.as_bytes().to_vec()).unwrap_or_default(),
        policy: policy_to_proto(policy).into(),
    }
}

/// Returns a policy as a message.
#[must_use]
pub const fn policy_to_proto(policy: Policy) -> v1::LockPolicy {
    match policy {
        Policy::Auto => v1::LockPolicy::Auto,
        Policy::Required => v1::LockPolicy::Required,
        Policy::Off => v1::LockPolicy::Off,
    }
}

/// Returns a role as a message.
#[must_use]
pub fn role_to_proto(role: Role) -> v1::Role {
    match role {
        Role::Viewer => v1::Role::Viewer,
        Role::Editor => v1::Role::Editor,
        Role::Admin => v1::Role::Admin,
        Role::Owner => v1::Role::Owner,
    }
}

/// Returns the paths at and below which a device may write as a message.
#[must_use]
pub fn scopes_to_proto(scopes: &Scopes) -> Vec<Vec<u8>> {
    let paths = scopes.paths().iter();
    paths.map(|path| path.as_bytes().to_vec()).collect()
}

/// Returns the person of a device; empty if there is none.
#[must_use]
pub fn person_to_proto(person: Option<&Person>) -> String {
    person.map(ToString::to_string).unwrap_or_default()
}

/// Returns a time in milliseconds since 1970.
#[must_use]
pub fn time(ms: u64) -> prost_types::Timestamp {
    let time = SystemTime::UNIX_EPOCH.checked_add(Duration::from_millis(ms));
    // An author may write any number; what no clock shows is shown as 1970.
    time.map(Into::into).unwrap_or_default()
}
