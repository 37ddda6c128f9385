//! Warnings about members: roles, cloned keys and ledger quotas.

use p2p_sync_core::access::Role;
use p2p_sync_core::engine::Status as Engine;
use p2p_sync_core::ids::DeviceId;
use p2p_sync_folder::free_space::Size;
use p2p_sync_proto::action::{here, see};
use p2p_sync_proto::findings::Code;

use crate::sync::api::{StatusSnapshot, Warning, warning};

/// Members that `status` names for their events' bytes; who has that many should look at `member list --json`.
const MAX_OVER_QUOTA: usize = 10;

/// Returns the warning about changes that this device's role forbids.
pub(crate) fn rejected_by_role(engine: &Engine) -> Option<Warning> {
    (engine.rejected > 0).then(|| match engine.role {
        Some(Role::Viewer) => warning!(
            CHANGES_REJECTED,
            "Changes made here are not sent, because this device is a viewer"
        ),
        _ => warning!(
            CHANGES_REJECTED,
            "Some changes made here are not sent, because this device has no write access there"
        )
        .and(see("member list")),
    })
}

/// Returns what a person should know about who may do what.
pub(super) fn warnings(engine: &Engine) -> Vec<Warning> {
    let mut list = Vec::new();
    if engine.recovery_unread {
        let message = "Recovery phrase not backed up. You need it if every owner device is lost";
        list.push(Warning::new(Code::RECOVERY_UNREAD, message.to_owned()));
    }
    list.extend(engine.forked.iter().map(|device| forked(*device, engine)));
    let members = engine.peers.iter().filter_map(|peer| peer.role);
    let owners = members.clone().filter(|role| *role == Role::Owner).count();
    if engine.role == Some(Role::Owner) && owners == 1 && members.count() > 1 {
        let message = "This device is the only owner. Make another device an owner, in case this one is lost";
        list.push(Warning::new(Code::LONE_OWNER, message.to_owned()));
    }
    list
}

/// Returns the warning about a key on two machines.
fn forked(device: DeviceId, engine: &Engine) -> Warning {
    let known = engine.peers.iter().find(|peer| peer.device == device);
    let name = known.map_or("", |peer| peer.name.as_str());
    let id = device.short().to_hex();
    if engine.device == Some(device) {
        let rejoin = here(
            "If it was cloned, leave the group on one machine and join again",
            "leave --force",
        );
        return warning!(
            DEVICE_FORKED,
            "Another machine has this device's key, or its state was restored from a backup"
        )
        .instead([rejoin]);
    }
    warning!(
        DEVICE_FORKED,
        "Two machines have the key of \"{name}\", or its state was restored from a backup. Changes from both are accepted"
    ).fill("DEVICE", &id)
}

/// Returns what a person should know of members whose events take more than the quota.
pub(super) fn over_quota(snapshot: &StatusSnapshot) -> Vec<Warning> {
    let quota = snapshot.author_quota;
    let is_over = |bytes: u64| quota > 0 && bytes > quota;
    let members = snapshot.engine.peers.iter().filter(|peer| peer.role.is_some());
    let over = members.filter_map(|peer| {
        let bytes = snapshot.event_bytes(peer.device);
        is_over(bytes).then_some((peer, bytes))
    });
    over.take(MAX_OVER_QUOTA)
        .map(|(peer, bytes)| {
            let (id, own) = (peer.device.short().to_hex(), snapshot.engine.device);
            let whose = match peer.name.as_str() {
                _ if own == Some(peer.device) => "this device".to_owned(),
                "" => id.clone(),
                name => format!("\"{name}\""),
            };
            warning!(
                LEDGER_QUOTA,
                "Events from {whose} use {} of the ledger, more than {} (ledger.author_quota). They are \
                 still accepted",
                Size(bytes),
                Size(quota)
            )
            .fill("DEVICE", &id)
        })
        .collect()
}

#[cfg(test)]
mod tests {
    use std::time::SystemTime;

    use p2p_sync_core::engine::PeerStatus;

    use super::*;

    fn engine(roles: &[Role]) -> Engine {
        let peers = (0..).zip(roles).map(|(seed, role)| PeerStatus {
            device: DeviceId::new([seed; 32]),
            name: String::new(),
            person: None,
            role: Some(*role),
            connected: false,
            address: None,
            near: false,
            in_sync: false,
            leaves_out: false,
        });
        Engine {
            device: Some(DeviceId::new([0; 32])),
            role: roles.first().copied(),
            peers: peers.collect(),
            ..Engine::default()
        }
    }

    fn codes(engine: &Engine) -> Vec<&'static str> {
        warnings(engine).into_iter().map(|warning| warning.code).collect()
    }

    #[test]
    fn only_the_lone_owner_of_others_is_warned() {
        assert!(codes(&engine(&[Role::Owner])).is_empty());
        assert_eq!(codes(&engine(&[Role::Owner, Role::Admin])), ["LONE_OWNER"]);
        assert!(codes(&engine(&[Role::Owner, Role::Owner])).is_empty());
        assert!(codes(&engine(&[Role::Admin, Role::Owner])).is_empty());
    }

    #[test]
    fn unread_recovery_words_are_a_warning() {
        let mut founder = engine(&[Role::Owner]);
        founder.recovery_unread = true;
        assert_eq!(codes(&founder), ["RECOVERY_UNREAD"]);
    }

    #[test]
    fn changes_that_were_not_published_are_reported_with_the_reason() {
        let mut viewer = engine(&[Role::Viewer, Role::Owner]);
        viewer.rejected = 3;
        let text = rejected_by_role(&viewer).unwrap().message;
        assert_eq!(
            text,
            "Changes made here are not sent, because this device is a viewer"
        );
        let mut editor = engine(&[Role::Editor, Role::Owner]);
        editor.rejected = 1;
        let text = rejected_by_role(&editor).unwrap().message;
        assert!(
            text.ends_with("because this device has no write access there"),
            "{text}"
        );
    }

    #[test]
    fn members_whose_events_take_more_than_the_quota_are_named_with_what_to_do() {
        let mut snapshot = StatusSnapshot::starting("atlas".into(), "/srv".into(), SystemTime::UNIX_EPOCH);
        snapshot.engine = engine(&[Role::Owner, Role::Editor, Role::Viewer]);
        snapshot.engine.peers[1].name = "laptop".into();
        // The last one is a former member.
        let bytes = [(0, 2_000), (1, 3 << 20), (2, 1_000), (3, 9 << 30)];
        snapshot.author_bytes = bytes
            .map(|(seed, bytes)| (DeviceId::new([seed; 32]), bytes))
            .into();
        let texts = |quota| {
            let mut snapshot = snapshot.clone();
            snapshot.author_quota = quota;
            let warnings = over_quota(&snapshot).into_iter();
            warnings
                .map(|warning| (warning.code, warning.text()))
                .collect::<Vec<_>>()
        };
        assert!(texts(0).is_empty(), "0 is no quota");
        assert!(texts(3 << 20).is_empty(), "it is what they may take");
        let over = texts((3 << 20) - 1);
        let expected = "Events from \"laptop\" use 3.0 MiB of the ledger, more than 2.9 MiB \
            (ledger.author_quota). They are still accepted; to review them: syncctl log --device \
            0101010101010101";
        assert_eq!(over, [("LEDGER_QUOTA", expected.to_owned())]);
        assert_eq!(texts(1_500).len(), 2);
        assert!(texts(1_500)[0].1.starts_with("Events from this device use"));
    }
}
