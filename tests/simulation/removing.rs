//! Removal and demotion: which of the device's events stay valid, and the effect on its folder.

use p2p_sync_core::access::{GrantFlags, Role, Scopes};
use p2p_sync_core::engine::{
    Command, CommandError, Cut, FolderCommand, FolderState, MembersCommand, MembersReply, Membership,
    Notification, Removal, Reply, Response, StateView,
};
use p2p_sync_core::ids::ContentHash;
use p2p_sync_core::rel_path::RelPath;

use crate::losing::{files, played};
use crate::test_group::{File, TestGroup};

fn path(text: &str) -> RelPath {
    RelPath::parse(text).expect("well-formed")
}

fn file(number: u64) -> Option<File> {
    Some(File {
        ino: number,
        content: number,
    })
}

fn content(number: u64) -> Option<ContentHash> {
    file(number).map(File::observed)?.entry.node.content()
}

impl TestGroup {
    /// What the group has at a path, as a device knows it.
    fn winner(&self, index: usize, at: &str) -> Option<ContentHash> {
        let state = self.devices[index].store.durable().path_state(&path(at))?;
        state.winner()?.entry.as_ref()?.node.content()
    }

    pub(crate) fn remove(&mut self, by: usize, whom: usize, cut: Option<Cut>) -> Result<Reply, CommandError> {
        let how = Removal {
            cut,
            ..Removal::default()
        };
        let devices = vec![self.devices[whom].id()];
        self.members(by, MembersCommand::Remove { devices, how })
    }

    pub(crate) fn change_role(
        &mut self,
        by: usize,
        whom: usize,
        role: Role,
        at_once: bool,
    ) -> Result<Reply, CommandError> {
        let wanted = Membership {
            role,
            scopes: Scopes::whole(),
            flags: GrantFlags::default(),
        };
        let device = self.devices[whom].id();
        self.members(
            by,
            MembersCommand::ChangeRole {
                device,
                wanted,
                at_once,
            },
        )
    }

    pub(crate) fn members(&mut self, by: usize, command: MembersCommand) -> Result<Reply, CommandError> {
        self.command(by, Command::Members(command));
        self.devices[by].replies.pop().expect("an answer")
    }

    pub(crate) fn role(&self, index: usize) -> Option<Role> {
        self.devices[index].engine.status().role
    }

    pub(crate) fn state(&self, index: usize) -> FolderState {
        self.devices[index].engine.status().state
    }

    /// Three members, all connected: the founder, and two in these roles.
    pub(crate) fn three(second: Role, third: Role) -> Self {
        let mut peers = Self::new(3, false);
        for (index, role) in [(1, second), (2, third)] {
            let ticket = peers.invite(0, role);
            peers.connect(0, index);
            peers.command(index, Command::Join { ticket });
            peers.pass(10_000);
        }
        peers.connect(1, 2);
        peers.pass(10_000);
        peers
    }
}

#[test]
fn edits_of_a_device_that_was_removed_meanwhile_count_nowhere_and_stay_in_its_own_folder() {
    let mut peers = TestGroup::three(Role::Editor, Role::Editor);
    peers.report(1, &[(path("a"), file(1))]);
    peers.pass(10_000);
    peers.disconnect(0, 1);
    peers.disconnect(1, 2);
    peers.remove(0, 1, None).expect("removed");
    peers.report(1, &[(path("a"), file(2)), (path("b"), file(3))]);
    peers.pass(5_000);
    assert_eq!(peers.winner(1, "a"), content(2));
    peers.connect(0, 1);
    peers.connect(1, 2);
    peers.pass(120_000);
    for index in [0, 2] {
        assert_eq!(peers.winner(index, "a"), content(1), "device {index}");
        assert_eq!(peers.winner(index, "b"), None, "device {index}");
        assert!(peers.state(index) == FolderState::InSync, "device {index}");
    }
    assert!(peers.state(1) == FolderState::Removed);
    assert_eq!(peers.role(1), None);
    let installed = &peers.devices[1].store.durable().installed;
    let here = |at: &str| installed.get(&path(at)).and_then(|row| row.entry.node.content());
    assert_eq!((here("a"), here("b")), (content(2), content(3)));
    // What it does from now on it does alone, also after a restart.
    peers.restart(1);
    peers.report(1, &[(path("c"), file(4))]);
    peers.pass(10_000);
    assert!(peers.state(1) == FolderState::Removed);
    assert_eq!(peers.winner(1, "c"), None);
}

#[test]
fn what_a_peer_had_received_beyond_the_cut_is_taken_back() {
    let mut peers = TestGroup::three(Role::Editor, Role::Editor);
    peers.report(0, &[(path("a"), file(1))]);
    peers.pass(10_000);
    let cut = peers.devices[1].engine.own_seq();
    peers.disconnect(0, 1);
    peers.disconnect(0, 2);
    peers.report(1, &[(path("a"), file(2)), (path("b"), file(3))]);
    peers.pass(10_000);
    assert_eq!(peers.winner(2, "a"), content(2));
    peers.remove(0, 1, Some(Cut::Number(cut))).expect("removed");
    peers.connect(0, 2);
    peers.pass(120_000);
    for index in [0, 2] {
        assert_eq!(peers.winner(index, "a"), content(1), "device {index}");
        assert_eq!(peers.winner(index, "b"), None, "device {index}");
        assert!(peers.state(index) == FolderState::InSync, "device {index}");
    }
    let installed = &peers.devices[2].store.durable().installed;
    assert_eq!(
        installed.get(&path("a")).and_then(|row| row.entry.node.content()),
        content(1)
    );
    assert!(!installed.contains_key(&path("b")));
}

#[test]
fn later_work_of_a_device_that_was_removed_without_a_cut_is_held_until_a_user_decides() {
    let (old, new) = (["d/a=old", "d/gone=old"], ["d/a=new", "d/gone=old", "d/s/b=new"]);
    for (accept, expected) in [(true, &new[..]), (false, &old[..])] {
        let mut world = played(
            3,
            "0 write d/a old; 0 write d/gone old; rest; 0 offline; 1 write d/a new; 1 write d/s/b new; 1 rm d/gone; rest; \
             0 remove 1; 0 online; rest; 2 stop; 2 start",
        );
        assert_eq!(files(&world, 0), old);
        assert_eq!(files(&world, 2), new);
        let decided = world.ask(2, FolderCommand::DecideHeld { within: None, accept });
        assert!(matches!(decided, Ok(Reply::Paths(paths)) if paths.len() == 3));
        world.play("rest").expect("no fault");
        for device in [0, 2] {
            assert_eq!(files(&world, device), expected);
            assert_eq!(world.devices[device].status().state, FolderState::InSync);
        }
    }
}

#[test]
fn accepting_a_later_version_ends_the_hold_of_an_earlier_one() {
    let mut world = played(
        4,
        "0 write d/a old; rest; 0 offline; 1 write d/a first; rest; 3 stop; 1 write d/a second; rest; 0 remove 1; 0 online; rest; \
         3 start",
    );
    assert_eq!(
        [files(&world, 2), files(&world, 3)],
        [["d/a=second"], ["d/a=first"]]
    );
    world.decide_held(2, None, true).expect("accepted");
    world.play("rest").expect("no fault");
    for device in [0, 2, 3] {
        assert_eq!(files(&world, device), ["d/a=second"]);
    }
}

#[test]
fn a_lower_cut_undoes_what_a_stolen_editor_did_on_all_peers() {
    let mut peers = TestGroup::three(Role::Editor, Role::Editor);
    peers.report(
        0,
        &[(path("a"), file(1)), (path("b"), file(2)), (path("c"), file(3))],
    );
    peers.pass(10_000);
    let before = peers.devices[1].engine.own_seq();
    peers.report(
        1,
        &[(path("a"), file(7)), (path("b"), file(8)), (path("c"), None)],
    );
    peers.pass(10_000);
    // An honest edit on top of a bad one survives: as what it is, an edit.
    peers.report(2, &[(path("b"), file(9))]);
    peers.pass(10_000);
    assert_eq!(peers.winner(0, "a"), content(7));
    peers.remove(0, 1, Some(Cut::Number(before))).expect("removed");
    peers.pass(120_000);
    for index in [0, 2] {
        assert_eq!(peers.winner(index, "a"), content(1), "device {index}");
        assert_eq!(peers.winner(index, "b"), content(9), "device {index}");
        assert_eq!(peers.winner(index, "c"), content(3), "device {index}");
        assert!(peers.state(index) == FolderState::InSync, "device {index}");
    }
}

#[test]
fn a_cut_below_a_removal_says_that_removal_again() {
    let mut peers = TestGroup::three(Role::Admin, Role::Editor);
    let before = peers.devices[1].engine.own_seq();
    let editor = peers.devices[2].id();
    peers.remove(1, 2, None).expect("an admin removes an editor");
    peers.pass(10_000);
    let reply = peers.remove(0, 1, Some(Cut::Number(before))).expect("removed");
    let Reply::Members(MembersReply::Removed { again, .. }) = reply else {
        panic!("another answer");
    };
    assert_eq!(again, [editor]);
    let reply = peers.members(0, MembersCommand::List).expect("a list");
    let Reply::Members(MembersReply::Members(members)) = reply else {
        panic!("another answer");
    };
    let roles: Vec<Option<Role>> = members.iter().map(|member| member.role).collect();
    assert_eq!(roles.iter().flatten().collect::<Vec<_>>(), [&Role::Owner]);
}

#[test]
fn who_was_let_in_by_an_admin_beyond_his_cut_hears_that_he_is_out() {
    let mut peers = TestGroup::new(3, false);
    let ticket = peers.invite(0, Role::Admin);
    peers.connect(0, 1);
    peers.command(1, Command::Join { ticket });
    peers.pass(10_000);
    let before = peers.devices[1].engine.own_seq();
    let ticket = peers.invite(1, Role::Editor);
    peers.connect(1, 2);
    peers.command(2, Command::Join { ticket });
    peers.pass(10_000);
    peers.connect(0, 2);
    peers.report(2, &[(path("a"), file(1))]);
    peers.pass(10_000);
    assert_eq!(peers.winner(0, "a"), content(1));
    peers.remove(0, 1, Some(Cut::Number(before))).expect("removed");
    peers.report(2, &[(path("b"), file(2))]);
    peers.pass(120_000);
    assert!(peers.state(1) == FolderState::Removed && peers.state(2) == FolderState::Removed);
    assert_eq!((peers.winner(0, "a"), peers.winner(0, "b")), (None, None));
    // Admitted rightly, it brings its files along.
    peers.devices[2].next_scan = vec![(path("a"), file(1)), (path("b"), file(2))];
    let ticket = peers.invite(0, Role::Editor);
    peers.command(2, Command::Join { ticket });
    peers.pass(120_000);
    assert_eq!(
        (peers.winner(0, "a"), peers.winner(0, "b")),
        (content(1), content(2))
    );
    assert!(peers.state(0) == FolderState::InSync && peers.state(2) == FolderState::InSync);
}

#[test]
fn two_admins_cannot_remove_each_other_and_nobody_an_owner() {
    let mut peers = TestGroup::three(Role::Admin, Role::Admin);
    for (by, whom) in [(1, 2), (2, 1), (1, 0), (2, 0)] {
        assert_eq!(
            peers.remove(by, whom, None),
            Err(CommandError::Outranked),
            "{by} removes {whom}"
        );
    }
    peers.pass(10_000);
    let roles = [peers.role(0), peers.role(1), peers.role(2)];
    assert_eq!(roles, [Some(Role::Owner), Some(Role::Admin), Some(Role::Admin)]);
    // An owner that the first made is its junior.
    peers
        .change_role(0, 1, Role::Owner, false)
        .expect("made an owner");
    peers.pass(10_000);
    assert_eq!(peers.role(1), Some(Role::Owner));
    assert_eq!(peers.remove(1, 0, None), Err(CommandError::Outranked));
    peers.remove(1, 2, None).expect("an owner removes an admin");
    peers
        .remove(0, 1, None)
        .expect("the senior owner removes the junior");
    peers.pass(60_000);
    assert!(peers.state(1) == FolderState::Removed && peers.state(2) == FolderState::Removed);
}

#[test]
fn who_is_lowered_gently_keeps_what_he_did_before_he_heard_of_it() {
    for at_once in [false, true] {
        let mut peers = TestGroup::three(Role::Editor, Role::Editor);
        peers.disconnect(0, 1);
        peers.disconnect(1, 2);
        peers.change_role(0, 1, Role::Viewer, at_once).expect("lowered");
        peers.report(1, &[(path("a"), file(1))]);
        peers.pass(5_000);
        peers.connect(0, 1);
        peers.pass(60_000);
        let expected = if at_once { None } else { content(1) };
        assert_eq!(peers.winner(0, "a"), expected, "at once: {at_once}");
        let device = peers.devices[1].id();
        let denied = Notification::Denied {
            device,
            path: Some(path("a")),
        };
        assert_eq!(peers.devices[0].notified.contains(&denied), at_once);
        assert_eq!(peers.winner(2, "a"), expected, "at once: {at_once}");
        assert_eq!(peers.role(1), Some(Role::Viewer));
        peers.report(1, &[(path("later"), file(2))]);
        peers.pass(10_000);
        assert_eq!(peers.winner(0, "later"), None);
        assert_eq!(peers.winner(1, "later"), None);
    }
}

#[test]
fn a_viewers_edit_is_put_right_and_his_new_file_left_alone_until_he_may_write() {
    let mut peers = TestGroup::pair_as(Role::Viewer);
    peers.report(0, &[(path("a"), file(1)), (path("gone"), file(2))]);
    peers.pass(10_000);
    peers.report(
        1,
        &[
            (path("a"), file(7)),
            (path("gone"), None),
            (path("mine"), file(8)),
        ],
    );
    peers.pass(30_000);
    let rejected = |notification: &Notification| matches!(notification, Notification::ChangeRejected { .. });
    assert_eq!(
        peers.devices[1].notified.iter().filter(|n| rejected(n)).count(),
        3
    );
    for index in [0, 1] {
        assert_eq!(peers.winner(index, "a"), content(1), "device {index}");
        assert_eq!(peers.winner(index, "gone"), content(2), "device {index}");
        assert_eq!(peers.winner(index, "mine"), None, "device {index}");
    }
    let installed = peers.devices[1].store.durable().installed.clone();
    let here = |at: &str| installed.get(&path(at)).and_then(|row| row.entry.node.content());
    assert_eq!(
        (here("a"), here("gone"), here("mine")),
        (content(1), content(2), None)
    );
    assert_eq!(peers.devices[1].engine.status().rejected, 3);
    let touched = peers.devices[1]
        .installs
        .iter()
        .any(|job| job.path == path("mine"));
    assert!(!touched, "A file that nobody else has was taken away");
    peers.devices[1].next_scan = vec![(path("mine"), file(8))];
    peers.change_role(0, 1, Role::Editor, false).expect("raised");
    peers.pass(30_000);
    assert_eq!(peers.winner(0, "mine"), content(8));
}

#[test]
fn who_is_admitted_again_keeps_what_he_did_alone_as_a_copy() {
    check_readmission(false);
}

#[test]
fn a_readmitted_device_keeps_its_edits_if_the_reply_to_its_join_is_lost() {
    check_readmission(true);
}

fn check_readmission(loses_reply: bool) {
    let mut peers = TestGroup::three(Role::Editor, Role::Editor);
    peers.report(0, &[(path("a"), file(1))]);
    peers.pass(10_000);
    peers.disconnect(0, 1);
    peers.disconnect(1, 2);
    peers.remove(0, 1, None).expect("removed");
    peers.report(1, &[(path("a"), file(2))]);
    peers.pass(5_000);
    peers.connect(0, 1);
    peers.pass(60_000);
    assert!(peers.state(1) == FolderState::Removed);
    peers.devices[1].next_scan = vec![(path("a"), file(2))];
    let ticket = peers.invite(0, Role::Editor);
    peers.loses_answer =
        Box::new(move |_, response| loses_reply && matches!(response, Response::Accepted { .. }));
    peers.command(1, Command::Join { ticket });
    if loses_reply {
        peers.pass(120_000);
        peers.disconnect(0, 1);
        peers.loses_answer = Box::new(|_, _| false);
        peers.connect(0, 1);
    }
    peers.pass(120_000);
    assert_eq!(peers.role(1), Some(Role::Editor));
    assert!(
        peers.state(1) == FolderState::InSync,
        "{:?}",
        peers.devices[1].engine.status()
    );
    for index in [0, 1] {
        let state = peers.devices[index]
            .store
            .durable()
            .path_state(&path("a"))
            .expect("known");
        let contents: Vec<_> = state
            .heads
            .iter()
            .filter_map(|head| head.entry.as_ref()?.node.content())
            .collect();
        assert!(
            contents.contains(&content(1).expect("a hash")),
            "device {index}: {state:?}"
        );
        assert!(
            contents.contains(&content(2).expect("a hash")),
            "device {index}: {state:?}"
        );
        assert_eq!(state.shown.len(), 1, "device {index}");
    }
}

#[test]
fn who_is_admitted_again_hears_of_its_new_role() {
    let mut peers = TestGroup::three(Role::Admin, Role::Editor);
    peers.pass(10_000);
    peers.remove(0, 1, None).expect("removed");
    peers.pass(60_000);
    assert!(peers.state(1) == FolderState::Removed);
    let ticket = peers.invite(0, Role::Editor);
    peers.command(1, Command::Join { ticket });
    peers.pass(60_000);
    let replies = &peers.devices[1].replies;
    let joined = replies.iter().rev().find_map(|reply| match reply {
        Ok(Reply::Joined { role, .. }) => Some(*role),
        _ => None,
    });
    assert_eq!(joined, Some(Role::Editor), "{replies:?}");
}

#[test]
fn an_invite_for_a_part_of_the_folder_lets_write_there_only() {
    let mut peers = TestGroup::new(2, false);
    let docs = Scopes::new(vec![path("docs")]).expect("one path");
    let ticket = peers.invite_to(0, Role::Editor, docs);
    peers.connect(0, 1);
    peers.command(1, Command::Join { ticket });
    peers.pass(10_000);
    assert_eq!(peers.role(1), Some(Role::Editor));
    peers.report_dirs(1, &[path("docs")]);
    peers.report(1, &[(path("docs/a"), file(1)), (path("b"), file(2))]);
    peers.pass(30_000);
    assert_eq!(
        (peers.winner(0, "docs/a"), peers.winner(0, "b")),
        (content(1), None)
    );
}

#[test]
fn who_may_write_one_path_may_give_up_a_copy_of_it_wherever_it_is_shown() {
    for at in ["docs/.git/HEAD", "plan"] {
        let mut peers = TestGroup::new(2, false);
        let scopes = Scopes::new(vec![path("docs"), path("plan")]).expect("two paths");
        let ticket = peers.invite_to(0, Role::Editor, scopes);
        peers.connect(0, 1);
        peers.command(1, Command::Join { ticket });
        peers.pass(10_000);
        peers.disconnect(0, 1);
        for (index, number) in [(0, 1), (1, 2)] {
            peers.report(index, &[(path(at), file(number))]);
        }
        peers.pass(1_000);
        peers.connect(0, 1);
        peers.pass(30_000);
        let shown = |peers: &TestGroup, index: usize| {
            let state = peers.devices[index].store.durable().path_state(&path(at));
            state
                .expect("a file")
                .shown
                .into_iter()
                .map(|(name, _)| name)
                .next()
        };
        let copy = shown(&peers, 1).expect("a copy");
        assert_eq!(shown(&peers, 0), Some(copy.clone()));
        peers.report(1, &[(copy, None)]);
        peers.pass(30_000);
        assert_eq!((shown(&peers, 0), shown(&peers, 1)), (None, None), "{at}");
    }
}

#[test]
fn a_cancelled_invite_lets_nobody_in() {
    let mut peers = TestGroup::new(2, false);
    let ticket = peers.invite(0, Role::Editor);
    let Ok(Reply::Members(MembersReply::Invites(invites))) = peers.members(0, MembersCommand::ListInvites)
    else {
        panic!("no list");
    };
    assert!(invites[0].is_open);
    let key = invites[0].key;
    peers
        .members(0, MembersCommand::CancelInvite { key })
        .expect("cancelled");
    let Ok(Reply::Members(MembersReply::Invites(invites))) = peers.members(0, MembersCommand::ListInvites)
    else {
        panic!("no list");
    };
    assert!(!invites[0].is_open);
    peers.connect(0, 1);
    peers.command(1, Command::Join { ticket });
    peers.pass(120_000);
    assert_ne!(peers.devices[0].group(), peers.devices[1].group());
}
