//! The vault's setting, and who may read a vault.

use std::collections::BTreeSet;

use p2p_sync_core::access::Role;
use p2p_sync_core::engine::{Command, CommandError, CommandId, VaultAccess, VaultInput, VaultSetting};
use p2p_sync_core::ids::GroupId;

use crate::test_group::TestGroup;

impl TestGroup {
    pub(crate) fn set_vault(&mut self, index: usize, location: Option<&[u8]>) {
        let (id, now, device) = (CommandId(1 << 41), self.now(), &mut self.devices[index]);
        device
            .engine
            .handle(VaultInput::Set { id, location }, now, device.store.durable());
        self.flush(index);
        self.pass(10_000);
    }

    fn access(&mut self, index: usize, group: GroupId) -> Result<VaultAccess, CommandError> {
        let (mut result, now, device) = (Err(CommandError::Busy), self.now(), &mut self.devices[index]);
        let input = VaultInput::Access {
            group,
            result: &mut result,
        };
        device.engine.handle(input, now, device.store.durable());
        result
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
