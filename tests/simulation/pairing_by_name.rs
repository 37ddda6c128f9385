//! Pairing by name: a device asks to join, and a member's user enters the code.

use p2p_sync_core::access::{GrantFlags, Role, Scopes};
use p2p_sync_core::engine::{
    Command, CommandError, CommandId, InboundId, Input, MembersCommand, Membership, PairCommand, PairError,
    PairReply, RefuseReason, Reply, Request, Response,
};
use p2p_sync_core::rel_path::RelPath;

use crate::test_group::{File, TestGroup};

/// Milliseconds after which the local network was looked at.
const LOOKED: u64 = 5_000;

/// Two devices of the same local network, each in a group of its own.
fn neighbours() -> TestGroup {
    let mut peers = TestGroup::new(2, false);
    peers.connect(0, 1);
    peers
}

/// Lets a device ask another by its name, in capitals; returns the digits that it shows, and the command.
fn ask(peers: &mut TestGroup, asker: usize, answerer: usize) -> (String, CommandId) {
    let name = peers.name(answerer).to_uppercase();
    let id = peers.command(asker, Command::Pair(PairCommand::Join { name }));
    peers.pass(LOOKED);
    match peers.devices[asker].replies.pop() {
        Some(Ok(Reply::Pair(PairReply::Code { asked, code }))) => {
            assert_eq!(asked.device, peers.devices[answerer].id());
            (code.to_string(), id)
        }
        other => panic!("no digits but {other:?}"),
    }
}

/// The user of a device approves another, and is answered.
fn approve(
    peers: &mut TestGroup,
    here: usize,
    who: usize,
    code: &str,
    role: Role,
) -> Result<Reply, CommandError> {
    let device = peers.devices[who].id().short().label();
    let code = code.to_owned();
    peers.command(
        here,
        Command::Pair(PairCommand::Approve {
            device,
            code,
            role,
            person: None,
        }),
    );
    peers.devices[here]
        .replies
        .pop()
        .expect("an approval is answered at once")
}

fn refused(error: PairError) -> Result<Reply, CommandError> {
    Err(CommandError::Pair(error))
}

impl TestGroup {
    /// As [`TestGroup::restart`], with pairing by name switched off.
    fn switch_pairing_off(&mut self, index: usize) {
        self.devices[index].config.lan_pairing = false;
        self.restart(index);
    }
}

#[test]
fn a_device_is_let_in_by_its_digits_and_syncs() {
    let mut peers = neighbours();
    let (code, _) = ask(&mut peers, 1, 0);
    let shown = peers.devices[0].engine.status().join_requests;
    assert_eq!(shown.len(), 1);
    assert_eq!(
        (shown[0].device, shown[0].code.to_string()),
        (peers.devices[1].id(), code.clone())
    );
    let (device, name, role) = (peers.devices[1].id(), peers.name(1), Role::Viewer);
    assert_eq!(
        approve(&mut peers, 0, 1, &code, role),
        Ok(Reply::Pair(PairReply::Approved { device, name, role }))
    );
    assert!(peers.devices[0].engine.status().join_requests.is_empty());
    peers.pass(10_000);
    let group = peers.devices[0].group().unwrap();
    assert_eq!(
        peers.devices[1].replies.pop(),
        Some(Ok(Reply::Joined { group, role }))
    );
    let file = File { ino: 1, content: 1 };
    peers.report(0, &[(RelPath::parse("a").expect("well-formed"), Some(file))]);
    peers.pass(10_000);
    assert_eq!(peers.devices[1].group(), Some(group));
    assert_eq!(
        peers.devices[0].engine.status().events,
        peers.devices[1].engine.status().events
    );
}

#[test]
fn nobody_is_let_in_who_did_not_ask_or_with_other_digits() {
    let mut peers = neighbours();
    let unasked = approve(&mut peers, 0, 1, "123456", Role::Editor);
    assert_eq!(unasked, refused(PairError::NoSuchRequest));
    let (code, _) = ask(&mut peers, 1, 0);
    let wrong = if code == "000000" { "000001" } else { "000000" };
    for left in [2, 1, 0] {
        let answer = approve(&mut peers, 0, 1, wrong, Role::Editor);
        assert_eq!(answer, refused(PairError::WrongCode { left }));
    }
    let late = approve(&mut peers, 0, 1, &code, Role::Editor);
    assert_eq!(late, refused(PairError::NoSuchRequest));
    peers.pass(5_000);
    assert_eq!(
        peers.devices[1].replies.pop(),
        Some(Err(CommandError::Pair(PairError::TurnedDown)))
    );
    assert_ne!(peers.devices[0].group(), peers.devices[1].group());
    assert_eq!(peers.devices[0].engine.status().events, 1, "no Grant was made");
}

#[test]
fn a_lost_answer_is_fetched_again() {
    let mut peers = neighbours();
    let (code, _) = ask(&mut peers, 1, 0);
    let mut lost = 3;
    peers.loses_answer = Box::new(move |_, response| {
        let loses = matches!(response, Response::Accepted { .. }) && lost > 0;
        lost -= i32::from(loses);
        loses
    });
    approve(&mut peers, 0, 1, &code, Role::Editor).expect("the digits are right");
    // Letting somebody in renews the connection.
    peers.disconnect(0, 1);
    peers.pass(2_000);
    peers.connect(0, 1);
    peers.pass(20_000);
    assert_eq!(peers.devices[0].group(), peers.devices[1].group());
}

#[test]
fn whoever_is_far_or_switched_it_off_says_nothing() {
    let mut peers = TestGroup::new(2, false);
    peers.near = false;
    peers.connect(0, 1);
    let answers = |peers: &mut TestGroup, request| {
        let (from, id) = (peers.devices[1].id(), InboundId(9_999));
        peers.tell(0, Input::Request { from, id, request });
        peers.answers.remove(&id)
    };
    let group = peers.devices[0].group().unwrap();
    let asks = || {
        let name = "ben".to_owned();
        let commitment = [0; 32];
        Request::JoinAsk {
            group,
            name,
            commitment,
        }
    };
    let nothing = Some(Response::Refused(RefuseReason::MayNotAdmit));
    assert_eq!(answers(&mut peers, Request::JoinWho), nothing);
    assert_eq!(answers(&mut peers, asks()), nothing);
    peers.disconnect(0, 1);
    peers.near = true;
    peers.connect(0, 1);
    assert!(matches!(
        answers(&mut peers, Request::JoinWho),
        Some(Response::Here(here)) if here.group == group
    ));
    assert!(matches!(
        answers(&mut peers, asks()),
        Some(Response::Challenge { .. })
    ));
    peers.switch_pairing_off(0);
    peers.connect(0, 1);
    assert_eq!(answers(&mut peers, Request::JoinWho), nothing);
    assert_eq!(answers(&mut peers, asks()), nothing);
}

#[test]
fn an_editor_is_not_asked_and_lets_nobody_in() {
    lets_nobody_in(Role::Editor, Scopes::whole());
}

#[test]
fn an_admin_of_a_part_of_the_folder_cannot_let_anybody_into_all_of_it() {
    let part = RelPath::parse("docs").expect("well-formed");
    lets_nobody_in(Role::Admin, Scopes::new(vec![part]).expect("one place"));
}

/// A member who may do this much is asked, and his user approves all the same.
fn lets_nobody_in(role: Role, scopes: Scopes) {
    let mut peers = TestGroup::new(3, false);
    let ticket = peers.invite(0, Role::Viewer);
    peers.connect(0, 1);
    peers.command(1, Command::Join { ticket });
    peers.pass(10_000);
    let (device, at_once) = (peers.devices[1].id(), false);
    let wanted = Membership {
        role,
        scopes,
        flags: GrantFlags::default(),
    };
    let change = MembersCommand::ChangeRole {
        device,
        wanted,
        at_once,
    };
    peers.command(0, Command::Members(change));
    peers.pass(10_000);
    assert_eq!(peers.devices[1].engine.status().role, Some(role));
    peers.connect(1, 2);
    let name = peers.name(1);
    peers.command(2, Command::Pair(PairCommand::Join { name }));
    peers.pass(LOOKED);
    assert_eq!(
        peers.devices[2].replies.pop(),
        Some(Err(CommandError::Pair(PairError::MayNotAdmit)))
    );
    let answer = approve(&mut peers, 1, 2, "123456", Role::Viewer);
    assert_eq!(answer, Err(CommandError::NotAllowed));
}

#[test]
fn a_join_that_is_given_up_is_forgotten_there_and_another_can_begin() {
    let mut peers = neighbours();
    let (code, join) = ask(&mut peers, 1, 0);
    let name = peers.name(0);
    peers.command(1, Command::Pair(PairCommand::Join { name }));
    assert_eq!(peers.devices[1].replies.pop(), Some(Err(CommandError::Busy)));
    give_up(&mut peers, join);
    peers.pass(1_000);
    assert!(peers.devices[0].engine.status().join_requests.is_empty());
    let late = approve(&mut peers, 0, 1, &code, Role::Editor);
    assert_eq!(late, refused(PairError::NoSuchRequest));
    ask(&mut peers, 1, 0);
}

#[test]
fn who_is_let_in_without_wanting_it_any_more_stays_where_it_is() {
    let mut peers = neighbours();
    let before = peers.devices[1].group();
    let (code, join) = ask(&mut peers, 1, 0);
    give_up(&mut peers, join);
    approve(&mut peers, 0, 1, &code, Role::Editor).expect("it asked a moment ago");
    peers.disconnect(0, 1);
    peers.connect(0, 1);
    peers.pass(60_000);
    assert_eq!(peers.devices[1].group(), before);
}

#[test]
fn nobody_who_is_in_a_group_with_others_asks() {
    let mut peers = TestGroup::pair();
    let name = "anybody".to_owned();
    peers.command(1, Command::Pair(PairCommand::Join { name }));
    assert_eq!(
        peers.devices[1].replies.pop(),
        Some(Err(CommandError::AlreadyInGroup))
    );
}

#[test]
fn a_name_that_nobody_has_is_an_error_that_says_who_is_there() {
    let mut peers = neighbours();
    let name = "nobody".to_owned();
    peers.command(1, Command::Pair(PairCommand::Join { name }));
    peers.pass(10_000);
    let Some(Err(CommandError::Pair(PairError::NoSuchName { found, .. }))) = peers.devices[1].replies.pop()
    else {
        panic!("another answer");
    };
    assert_eq!(found[0].device, peers.devices[0].id());
}

/// The user of the second device gives its join up.
fn give_up(peers: &mut TestGroup, join: CommandId) {
    peers.command(1, Command::Pair(PairCommand::Cancel { join }));
    let given_up = refused(PairError::GivenUp);
    assert!(peers.devices[1].replies.contains(&given_up));
}

#[test]
fn who_looks_around_is_told_who_is_there() {
    let mut peers = TestGroup::new(3, false);
    peers.connect(0, 1);
    peers.connect(0, 2);
    peers.command(0, Command::Pair(PairCommand::List));
    peers.pass(LOOKED);
    let Some(Ok(Reply::Pair(PairReply::Found(found)))) = peers.devices[0].replies.pop() else {
        panic!("no list");
    };
    let ids: Vec<_> = found.iter().map(|found| found.device).collect();
    assert_eq!(ids, [peers.devices[1].id(), peers.devices[2].id()]);
    assert_eq!(found[0].here.group_name, found[0].here.device_name);
}
