//! The recovery phrase makes a member an owner when the owners are lost or one was stolen.

use p2p_sync_core::access::{GrantFlags, Role, Scopes};
use p2p_sync_core::engine::{
    Command, CommandError, FolderState, MembersCommand, MembersReply, Membership, RecoverySecret, Reply,
};

use crate::test_group::TestGroup;

impl TestGroup {
    fn secret(&mut self, index: usize) -> Result<RecoverySecret, CommandError> {
        match self.members(index, MembersCommand::ShowRecovery)? {
            Reply::Members(MembersReply::Recovery(secret)) => Ok(secret),
            other => panic!("another answer: {other:?}"),
        }
    }

    fn use_words(&mut self, index: usize, secret: &RecoverySecret) -> Result<Reply, CommandError> {
        let secret = secret.clone();
        self.members(index, MembersCommand::UseRecovery { secret })
    }
}

#[test]
fn a_group_whose_owner_is_lost_gets_another_by_the_words() {
    let mut peers = TestGroup::three(Role::Editor, Role::Admin);
    let secret = peers.secret(0).expect("the founder has it");
    peers.disconnect(0, 1);
    peers.disconnect(0, 2);
    peers.use_words(1, &secret).expect("an owner");
    peers.pass(10_000);
    assert_eq!(peers.role(1), Some(Role::Owner));
    // It is senior to the lost owner, and so is what it does: the lost device comes back and is one no more.
    peers.remove(1, 0, None).expect("the old owner is removed");
    peers.pass(10_000);
    let before = peers.devices[2].engine.status().events;
    peers.connect(0, 2);
    peers.pass(60_000);
    assert!(peers.state(0) == FolderState::Removed);
    assert!(peers.devices[2].engine.status().events >= before);
    peers.remove(1, 2, None).expect("an owner removes an admin");
}

#[test]
fn the_old_owner_cannot_remove_whom_the_recovery_key_made_one() {
    let mut peers = TestGroup::three(Role::Editor, Role::Editor);
    let secret = peers.secret(0).expect("the founder has it");
    peers.use_words(1, &secret).expect("an owner");
    peers.pass(10_000);
    assert_eq!(peers.remove(0, 1, None), Err(CommandError::Outranked));
    // The words work again, on the device that has seen what they were used for.
    peers.use_words(2, &secret).expect("an owner");
    peers.pass(10_000);
    for index in 0..3 {
        assert_eq!(peers.role(index), Some(Role::Owner), "device {index}");
    }
    assert_eq!(peers.remove(2, 1, None), Err(CommandError::Outranked));
    peers
        .remove(1, 2, None)
        .expect("the senior one removes the junior");
}

#[test]
fn another_groups_words_are_refused_before_anything_is_published() {
    let mut peers = TestGroup::new(3, false);
    let foreign = peers.secret(2).expect("a founder");
    let ticket = peers.invite(0, Role::Editor);
    peers.connect(0, 1);
    peers.command(1, Command::Join { ticket });
    peers.pass(10_000);
    let before = peers.devices[1].engine.status().events;
    for secret in [foreign, RecoverySecret::new([7; 32])] {
        assert_eq!(peers.use_words(1, &secret), Err(CommandError::WrongRecovery));
    }
    peers.pass(10_000);
    assert_eq!(peers.devices[1].engine.status().events, before);
    assert_eq!(peers.role(1), Some(Role::Editor));
}

#[test]
fn the_secret_lies_with_the_founder_until_it_is_erased() {
    let mut peers = TestGroup::pair_as(Role::Editor);
    // Who joins another group has no use for the words of the one it left.
    assert_eq!(peers.secret(1), Err(CommandError::NoRecovery));
    assert!(!peers.devices[1].engine.status().recovery_unread);
    peers.restart(0);
    assert!(peers.devices[0].engine.status().recovery_unread);
    let secret = peers.secret(0).expect("it survives a restart");
    peers.members(0, MembersCommand::ForgetRecovery).expect("erased");
    for _ in 0..2 {
        assert_eq!(peers.secret(0), Err(CommandError::NoRecovery));
        assert!(!peers.devices[0].engine.status().recovery_unread);
        peers.restart(0);
    }
    peers.use_words(1, &secret).expect("the words still count");
}

#[test]
fn whom_a_stolen_owner_removed_comes_back_by_the_words_and_removes_it() {
    let mut peers = TestGroup::three(Role::Editor, Role::Editor);
    let secret = peers.secret(0).expect("the founder has it");
    peers.remove(0, 1, None).expect("the thief removes one");
    peers.remove(0, 2, None).expect("and the other");
    peers.pass(60_000);
    assert!(peers.state(1) == FolderState::Removed && peers.state(2) == FolderState::Removed);
    peers.use_words(1, &secret).expect("an owner again");
    peers.pass(120_000);
    assert_eq!(peers.role(1), Some(Role::Owner));
    assert!(
        peers.state(1) == FolderState::InSync,
        "{:?}",
        peers.devices[1].engine.status()
    );
    peers.remove(1, 0, None).expect("the thief is removed");
    peers.pass(60_000);
    assert!(peers.state(0) == FolderState::Removed);
}

impl TestGroup {
    /// Creates a replacement phrase, and backs it up.
    fn renew(&mut self, index: usize) -> Result<RecoverySecret, CommandError> {
        self.command(index, Command::RenewRecovery);
        self.restart(index);
        for other in (0..self.devices.len()).filter(|other| *other != index) {
            self.connect(index, other);
        }
        let secret = self.secret(index)?;
        self.members(index, MembersCommand::ForgetRecovery)?;
        self.pass(10_000);
        Ok(secret)
    }

    fn give_role(&mut self, index: usize, role: Role) {
        let wanted = Membership {
            role,
            scopes: Scopes::whole(),
            flags: GrantFlags::default(),
        };
        let device = self.devices[index].id();
        self.members(
            0,
            MembersCommand::ChangeRole {
                device,
                wanted,
                at_once: true,
            },
        )
        .expect("the role changes");
        self.pass(10_000);
    }
}

#[test]
fn only_an_owner_creates_a_replacement_phrase_and_its_key_is_never_a_member() {
    let mut peers = TestGroup::three(Role::Editor, Role::Admin);
    assert_eq!(peers.renew(2), Err(CommandError::NoRecovery));
    peers.give_role(1, Role::Owner);
    let (first, second) = (peers.renew(1).unwrap(), peers.renew(1).unwrap());
    assert_eq!(peers.use_words(2, &first), Err(CommandError::WrongRecovery));
    peers.use_words(2, &second).expect("an owner");
    peers.pass(10_000);
    for device in &peers.devices[..3] {
        let members = device.engine.status().peers;
        assert_eq!(
            members.iter().map(|it| it.role).collect::<Vec<_>>(),
            [Some(Role::Owner); 3]
        );
    }
    // Otherwise any owner could take over the group.
    assert_eq!(peers.remove(2, 0, None), Err(CommandError::Outranked));
    // Replacing a phrase keeps the owners that it has made.
    peers.renew(1).unwrap();
    assert_eq!(peers.role(2), Some(Role::Owner));
}

#[test]
fn a_phrase_that_awaits_backup_is_not_replaced() {
    let mut peers = TestGroup::pair_as(Role::Editor);
    assert_eq!(peers.secret(0), peers.renew(0));
}

#[test]
fn a_former_owner_cannot_return_with_its_replacement_phrase() {
    for is_removed in [false, true] {
        let mut peers = TestGroup::three(Role::Editor, Role::Editor);
        peers.give_role(1, Role::Owner);
        let secret = peers.renew(1).unwrap();
        peers.disconnect(0, 1);
        peers.disconnect(1, 2);
        if is_removed {
            peers.remove(0, 1, None).expect("removed");
        } else {
            peers.give_role(1, Role::Viewer);
        }
        peers.use_words(1, &secret).expect("it knows of no change");
        peers.connect(0, 1);
        peers.pass(60_000);
        assert_eq!(peers.use_words(2, &secret), Err(CommandError::WrongRecovery));
        let members = peers.devices[0].engine.status().peers;
        assert_eq!(
            members.iter().filter(|it| it.role == Some(Role::Owner)).count(),
            1
        );
    }
}
