//! The vault's setting, who may read a vault, and the import of its events.

use std::collections::BTreeSet;

use p2p_sync_core::access::Role;
use p2p_sync_core::engine::{
    Command, CommandError, FolderCommand, FolderState, Input, MembersCommand, Reply, VaultAccess,
    VaultSetting,
};
use p2p_sync_core::ids::GroupId;
use p2p_sync_core::ledger::SignedEvent;

use crate::test_group::TestGroup;

impl TestGroup {
    pub(crate) fn set_vault(&mut self, index: usize, location: Option<&[u8]>) {
        self.command(index, Command::SetVault(location.map(Vec::from)));
        self.pass(10_000);
    }

    fn tell_vault(&mut self, index: usize, input: Input) {
        self.tell(index, input);
        self.pass(10_000);
    }

    fn import(
        &mut self,
        index: usize,
        group: GroupId,
        events: Vec<SignedEvent>,
    ) -> Result<Reply, CommandError> {
        self.command(index, FolderCommand::ImportVault(group, events));
        self.pass(10_000);
        self.reply(index)
    }

    fn access(&self, index: usize, group: GroupId) -> Result<VaultAccess, CommandError> {
        let device = &self.devices[index];
        device.engine.vault_access(group, device.store.durable())
    }
}

#[test]
fn a_removed_member_is_no_reader_and_cannot_upload() {
    let mut peers = TestGroup::three(Role::Editor, Role::Viewer);
    let group = peers.devices[0].group().unwrap();
    let [owner, editor, viewer] = [0, 1, 2].map(|index| peers.devices[index].id());
    let before = peers.access(2, group).unwrap();
    assert_eq!(before.members, [owner, editor, viewer].into());
    assert_eq!(
        (before.writers, before.removals),
        ([owner, editor].into(), BTreeSet::new())
    );
    assert_eq!(before.recovery_keys.len(), 1);
    peers.disconnect(0, 1);
    peers.remove(0, 1, None).unwrap();
    peers.pass(10_000);
    let after = peers.access(2, group).unwrap();
    assert_eq!((after.members, after.removals.len()), ([owner, viewer].into(), 1));
    assert!(
        after.removals.is_subset(&after.admin_events) && after.removals.is_disjoint(&before.admin_events)
    );
    peers.connect(0, 1);
    peers.pass(120_000);
    assert!(peers.access(1, group).is_err());
}

#[test]
fn a_vault_prevents_a_reset_of_the_ledger() {
    let mut peers = TestGroup::new(1, false);
    peers.pass(10_000);
    assert!(peers.devices[0].engine.can_reset_ledger());
    peers.set_vault(0, Some(b"/usb"));
    peers.restart(0);
    peers.pass(10_000);
    assert!(!peers.devices[0].engine.can_reset_ledger());
}

#[test]
fn a_vault_outlasts_its_group_but_never_receives_another() {
    let mut peers = TestGroup::pair();
    let group = peers.devices[1].group().unwrap();
    peers.set_vault(1, Some(b"/usb"));
    peers.command(1, Command::Leave);
    peers.pass(10_000);
    assert_ne!(peers.devices[1].group(), Some(group));
    assert_eq!(
        VaultSetting::stored(peers.devices[1].store.durable())
            .unwrap()
            .group,
        group
    );
    assert!(peers.access(1, group).is_err());
}

#[test]
fn a_lone_device_with_an_old_store_waits_for_its_vault_until_that_is_read_or_removed() {
    for way_out in ["has the event", "lacks it", "is removed"] {
        let mut peers = TestGroup::new(1, false);
        peers.pass(10_000);
        peers.set_vault(0, Some(b"/usb"));
        let (group, old) = (
            peers.devices[0].group().unwrap(),
            peers.devices[0].store.durable().clone(),
        );
        let name = "renamed".to_owned();
        peers.command(0, Command::Members(MembersCommand::Rename { name }));
        peers.pass(10_000);
        let (log, stored) = (
            peers.devices[0].engine.own_log_size(),
            peers.devices[0].store.durable().events.values(),
        );
        let mut events = Vec::from_iter(stored.map(|it| it.event.clone()));
        peers.devices[0].store.put_back(old);
        peers.restart_expecting(0, log);
        peers.tell_vault(
            0,
            Input::VaultRead {
                group,
                is_online: false,
            },
        );
        assert_eq!(peers.devices[0].engine.status().own_events_missing, 1);
        if way_out == "is removed" {
            peers.set_vault(0, None);
        } else {
            events.truncate(if way_out == "lacks it" { 1 } else { 2 });
            let result = peers.import(0, group, events);
            assert_eq!(result, Ok(Reply::Count(0)));
            peers.tell_vault(
                0,
                Input::VaultRead {
                    group,
                    is_online: true,
                },
            );
        }
        let (status, expected) = (
            peers.devices[0].engine.status(),
            1 + u64::from(way_out == "has the event"),
        );
        assert_eq!(
            (status.state, status.own_events_missing, status.events),
            (FolderState::InSync, 0, expected),
            "{way_out}"
        );
    }
}

#[test]
fn an_import_counts_gaps_skips_forgeries_and_is_not_in_sync_until_it_ends() {
    let mut peers = TestGroup::pair();
    let group = peers.devices[0].group().unwrap();
    peers.set_vault(1, Some(b"/usb"));
    peers.disconnect(0, 1);
    for name in ["first", "second"].map(str::to_owned) {
        peers.command(0, Command::Members(MembersCommand::Rename { name }));
    }
    peers.pass(10_000);
    let tables = peers.devices[0].store.durable();
    let [second, first] = [1, 2].map(|back| {
        tables.events[&tables.arrival[tables.arrival.len() - back]]
            .event
            .clone()
    });
    let mut forged = first.clone();
    forged.signature[0] ^= 1;
    let before = peers.devices[1].engine.status().events;
    for (events, waiting, gained, state) in [
        (vec![forged.clone(), second.clone()], 1, 0, FolderState::Syncing),
        (vec![forged, first, second], 0, 2, FolderState::Syncing),
        (vec![], 0, 2, FolderState::InSync),
    ] {
        let result = peers.import(1, group, events);
        let status = peers.devices[1].engine.status();
        assert_eq!(
            (result, status.events - before, status.state),
            (Ok(Reply::Count(waiting)), gained, state)
        );
    }
    assert!(peers.import(1, GroupId::new([1; 32]), Vec::new()).is_err());
}
