//! Leaving with a handover: the group keeps the device's changes, an owner and working locks (I37).

use p2p_sync_core::access::Role;
use p2p_sync_core::engine::{
    Command, CommandError, CommandId, Fact, FolderState, Input, LeaveError, LeaveReport, MembersCommand,
    MembersReply, Reply, Request, Response,
};
use p2p_sync_core::rel_path::RelPath;

use crate::test_group::{File, TestGroup};

fn file(name: &str, number: u64) -> (RelPath, Option<File>) {
    let (ino, content) = (number, number);
    (RelPath::parse(name).expect("a path"), Some(File { ino, content }))
}

impl TestGroup {
    fn start_leaving(&mut self, index: usize, successor: Option<usize>) -> CommandId {
        let successor = successor.map(|other| self.devices[other].id());
        self.command(index, Command::Depart { successor })
    }

    /// Delivers the outputs of a call that bypassed the inbox.
    pub(crate) fn flush(&mut self, index: usize) {
        self.tell(index, Input::Parts(std::collections::BTreeMap::new()));
    }

    pub(crate) fn leave(
        &mut self,
        index: usize,
        successor: Option<usize>,
    ) -> Result<LeaveReport, LeaveError> {
        self.start_leaving(index, successor);
        self.pass(45_000);
        match self.reply(index) {
            Ok(Reply::Departed(report)) => Ok(*report),
            Err(CommandError::Leave(error)) => Err(*error),
            reply => Err(reply.expect_err("a report or an error").into()),
        }
    }

    /// Returns the role that one device lists for another.
    fn listed_role(&mut self, by: usize, whom: usize) -> Option<Role> {
        let Ok(Reply::Members(MembersReply::Members(all))) = self.members(by, MembersCommand::List) else {
            panic!("no list");
        };
        let id = self.devices[whom].id();
        let role = all.iter().find(|member| member.device == id).expect("known").role;
        let peers = self.devices[by].engine.status().peers;
        assert_eq!(
            peers
                .iter()
                .find(|peer| peer.device == id)
                .and_then(|peer| peer.role),
            role
        );
        role
    }

    fn has_file(&self, index: usize, name: &str) -> bool {
        self.devices[index]
            .store
            .durable()
            .installed
            .contains_key(&file(name, 0).0)
    }

    fn rejoin(&mut self, index: usize, inviter: usize, role: Role) {
        let ticket = self.invite(inviter, role);
        self.connect(inviter, index);
        self.command(index, Command::Join { ticket });
        self.pass(30_000);
        assert_eq!(self.devices[index].group(), self.devices[inviter].group());
    }
}

#[test]
fn the_founder_hands_over_its_unseen_changes_locks_vote_and_ownership() {
    let mut peers = TestGroup::three(Role::Editor, Role::Editor);
    peers.acquire(0, "mine").expect("free");
    peers.acquire(2, "theirs").expect("free");
    peers.devices[0].next_scan = vec![file("unwatched", 1)];
    let report = peers.leave(0, Some(1)).expect("left");
    assert_eq!(report.new_owner, Some(peers.name(1)));
    assert_eq!(report.new_voters, [peers.name(1)]);
    assert!(report.released_locks == 1 && report.confirmed_by.is_some() && !report.is_still_listed);
    assert_ne!(peers.devices[0].group(), peers.devices[1].group());
    for by in [1, 2] {
        assert_eq!(peers.listed_role(by, 0), None);
        assert_eq!(peers.listed_role(by, 1), Some(Role::Owner));
        assert_eq!(peers.voter_indices(by), [1]);
        assert!(peers.has_file(by, "unwatched"));
        assert_eq!(peers.state(by), FolderState::InSync);
    }
    peers.acquire(2, "mine").expect("released");
    assert!(matches!(peers.acquire(1, "theirs"), Err(CommandError::Locked(_))));
    peers.restart(2);
    assert_eq!(peers.listed_role(2, 0), None);
    peers.restart(0);
    peers.pass(10_000);
    assert_eq!(peers.state(0), FolderState::InSync, "alone in its new group");
}

#[test]
fn the_only_owner_must_name_an_online_successor_unless_there_is_no_choice() {
    let mut peers = TestGroup::three(Role::Editor, Role::Viewer);
    let events = peers.devices[0].engine.own_seq();
    assert!(matches!(peers.leave(0, None), Err(LeaveError::OnlyOwner { .. })));
    assert_eq!(peers.leave(1, Some(2)), Err(CommandError::NotAllowed.into()));
    peers.disconnect(0, 1);
    assert_eq!(
        peers.leave(0, Some(1)),
        Err(LeaveError::SuccessorOffline(peers.name(1)))
    );
    assert_eq!(
        peers.devices[0].engine.own_seq(),
        events,
        "a refusal changes nothing"
    );

    let mut pair = TestGroup::pair_as(Role::Viewer);
    assert_eq!(pair.leave(0, None).expect("left").new_owner, Some(pair.name(1)));
    assert_eq!(pair.role(1), Some(Role::Owner));
    pair.acquire(1, "a").expect("it votes");
}

#[test]
fn a_device_stays_while_no_member_has_its_files() {
    let mut peers = TestGroup::pair();
    peers.holds_fetches = true;
    peers.report(1, &[file("work", 1)]);
    assert_eq!(
        peers.leave(1, None),
        Err(LeaveError::Undelivered(vec![peers.name(0)]))
    );
    peers.disconnect(0, 1);
    assert!(matches!(peers.leave(1, None), Err(LeaveError::Alone(_))));
    assert_eq!(peers.role(1), Some(Role::Editor));

    let mut paused = TestGroup::pair();
    paused.command(1, Command::SetPaused { paused: true });
    paused.report(1, &[file("work", 1)]);
    assert_eq!(paused.leave(1, None), Err(LeaveError::Paused));
}

#[test]
fn an_offline_device_leaves_only_if_the_group_needs_nothing_from_it() {
    let mut peers = TestGroup::three(Role::Editor, Role::Editor);
    peers.acquire(2, "a").expect("free");
    for (a, b) in [(0, 1), (0, 2), (1, 2)] {
        peers.disconnect(a, b);
    }
    assert_eq!(peers.leave(0, Some(1)), Err(LeaveError::Alone("is an owner")));
    assert_eq!(peers.leave(2, None), Err(LeaveError::Alone("holds locks")));
    assert!(peers.leave(1, None).expect("harmless").is_still_listed);
}

#[test]
fn a_departure_that_nobody_confirmed_is_finished_after_a_restart() {
    let mut peers = TestGroup::pair();
    let group = peers.devices[0].group();
    peers.loses_question = Box::new(|_, _, _| true);
    assert_eq!(peers.leave(1, None), Err(LeaveError::Unconfirmed));
    assert_eq!(peers.listed_role(0, 1), Some(Role::Editor));
    peers.restart(1);
    assert!(peers.devices[1].engine.is_leave_unfinished());
    assert_eq!(peers.devices[1].group(), group);
    // The member accepts this device's proof of membership before it has the departure.
    peers.loses_question = Box::new(|_, _, request| !matches!(request, Request::Present { .. }));
    peers.connect(0, 1);
    peers.pass(10_000);
    assert!(peers.devices[1].engine.is_leave_unfinished());
    peers.loses_question = Box::new(|_, _, _| false);
    assert_eq!(
        peers.leave(1, None).expect("left").confirmed_by,
        Some(peers.name(0))
    );
    assert_eq!(peers.listed_role(0, 1), None);
}

#[test]
fn heads_confirm_a_departure_only_if_they_include_it() {
    let mut peers = TestGroup::pair();
    peers.loses_question = Box::new(|_, _, _| true);
    let answer_heads = |response: Response| {
        Box::new(move |asker, request: &Request| {
            (asker == 1 && matches!(request, Request::Heads { .. })).then(|| response.clone())
        })
    };
    peers.forges_answer = answer_heads(Response::Heads(Vec::new()));
    assert_eq!(peers.leave(1, None), Err(LeaveError::Unconfirmed));
    peers.forges_answer = answer_heads(Response::Same);
    assert!(peers.leave(1, None).is_ok());
}

#[test]
fn a_cancelled_leave_does_not_happen_later() {
    let mut peers = TestGroup::pair();
    peers.holds_scans = true;
    let id = peers.start_leaving(1, None);
    peers.pass(60_000);
    assert!(peers.devices[1].engine.is_departing(id));
    peers.tell(1, Input::Fact(Fact::Abandoned(id)));
    assert!(!peers.devices[1].engine.is_departing(id));
    peers.scan(1, &[]);
    peers.pass(60_000);
    assert_eq!(peers.listed_role(0, 1), Some(Role::Editor));
}

#[test]
fn an_owner_revokes_a_departed_editor_and_a_late_one_does_not_undo_its_return() {
    let mut peers = TestGroup::three(Role::Admin, Role::Editor);
    peers.disconnect(0, 1);
    peers.disconnect(0, 2);
    let events = peers.devices[1].engine.own_seq();
    peers.leave(2, None).expect("left");
    assert_eq!(
        peers.devices[1].engine.own_seq(),
        events + 1,
        "the Revoke that older releases follow"
    );
    peers.rejoin(2, 1, Role::Editor);
    peers.report(2, &[file("after", 1)]);
    peers.connect(0, 2);
    peers.connect(0, 1);
    peers.pass(120_000);
    assert_eq!(peers.listed_role(0, 2), Some(Role::Editor));
    assert!(peers.has_file(0, "after"));
}

#[test]
fn a_founder_that_returns_has_the_role_of_its_invite() {
    let mut peers = TestGroup::three(Role::Editor, Role::Editor);
    peers.leave(0, Some(1)).expect("left");
    assert_eq!(peers.remove(1, 0, None), Err(CommandError::Outranked));
    peers.rejoin(0, 1, Role::Viewer);
    for by in [0, 1, 2] {
        assert_eq!(peers.listed_role(by, 0), Some(Role::Viewer));
    }
    peers.report(0, &[file("forbidden", 1)]);
    peers.report(1, &[file("new", 2)]);
    peers.pass(10_000);
    assert!(peers.has_file(0, "new") && !peers.has_file(1, "forbidden"));
    peers.remove(1, 0, None).expect("it is a viewer");
    assert_eq!(peers.listed_role(2, 0), None);
}

#[test]
fn an_owner_replaces_a_chosen_voter_that_left() {
    let mut peers = TestGroup::three(Role::Editor, Role::Editor);
    peers.set_voters(0, &[2], false).expect("set");
    assert_eq!(peers.leave(2, None), Err(LeaveError::StillVoter));
    peers.set_voters(0, &[0, 1, 2], false).expect("set");
    peers.disconnect(1, 2);
    assert_eq!(
        peers.leave(2, None),
        Err(LeaveError::VotersOffline(vec![peers.name(1)]))
    );
    peers.connect(1, 2);
    peers.acquire(1, "a").expect("free");
    peers.leave(2, None).expect("left");
    assert_eq!(peers.voter_indices(1).len(), 1);
    assert!(!peers.lock_status(1).is_automatic && peers.voter_indices(1) != [2]);
    assert!(matches!(peers.acquire(0, "a"), Err(CommandError::Locked(_))));
    peers.acquire(0, "b").expect("locks work");
}

#[test]
fn only_a_ledger_that_no_other_device_has_seen_can_be_reset() {
    let mut peers = TestGroup::new(2, false);
    let reset = |peers: &mut TestGroup| {
        let (before, expected) = (
            peers.devices[0].group(),
            peers.devices[0].engine.can_reset_ledger(),
        );
        peers.command(0, Command::ResetLedger);
        peers.pass(10_000);
        assert_eq!(peers.devices[0].group() != before, expected);
        expected
    };
    peers.report(0, &[file("private", 1), file("public", 2)]);
    peers.pass(10_000);
    assert!(peers.has_file(0, "private"));
    for _ in 0..2 {
        peers.members(0, MembersCommand::ForgetRecovery).expect("stored");
        peers.command(0, Command::RenewRecovery);
    }
    peers.devices[0].next_scan = vec![file("public", 2)];
    assert!(reset(&mut peers));
    peers.rejoin(1, 0, Role::Editor);
    assert!(peers.has_file(1, "public") && !peers.has_file(1, "private"));
    assert!(!reset(&mut peers));
    peers.leave(1, None).expect("left");
    assert!(
        !reset(&mut peers),
        "a former member's events are part of the audit trail"
    );
}
