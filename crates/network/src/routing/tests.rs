use std::task::{Context, Waker};

use super::*;

const X: GroupId = GroupId::new([1; 32]);
const Y: GroupId = GroupId::new([2; 32]);
const Z: GroupId = GroupId::new([3; 32]);

/// A running folder.
fn folder(
    routing: &Routing,
    is_primary: bool,
    group: GroupId,
    members: &[PeerId],
) -> (Slot, mpsc::Receiver<Arrival>) {
    let slot = routing.add(is_primary);
    let inbox = slot.open();
    slot.set_group(Some(group));
    slot.set_members(members.iter().copied().collect());
    (slot, inbox)
}

fn selector(group: GroupId, dialer: &PeerId) -> Selector {
    Selector::new([7; NONCE_LEN], &group, dialer)
}

fn is_cut(cut: &Cut) -> bool {
    cut.check(&Context::from_waker(Waker::noop())).is_err()
}

#[test]
fn a_selector_reaches_its_folder_and_cannot_be_replayed() {
    let (routing, peer, cut) = (Routing::default(), PeerId::random(), Arc::default());
    let (x, _x) = folder(&routing, true, X, &[peer]);
    let (y, _y) = folder(&routing, false, Y, &[peer]);
    let assign = |peer, selector| routing.assign(peer, selector, &cut);
    assert_eq!(assign(peer, selector(X, &peer)), Some((x.id(), Outcome::Matched)));
    assert_eq!(assign(peer, selector(Y, &peer)), Some((y.id(), Outcome::Matched)));
    let replayed = assign(PeerId::random(), selector(Y, &peer));
    assert_eq!(replayed, Some((x.id(), Outcome::Stranger)));
    assert_ne!(
        y.selector(&peer, [1; 32]).0[NONCE_LEN..],
        y.selector(&peer, [2; 32]).0[NONCE_LEN..]
    );
}

#[test]
fn other_folders_do_not_change_the_answer_to_an_unknown_selector() {
    let (routing, peer, cut) = (Routing::default(), PeerId::random(), Arc::default());
    let (_x, _inbox) = folder(&routing, true, X, &[peer]);
    let alone = routing.assign(peer, selector(Z, &peer), &cut);
    let _y = folder(&routing, false, Y, &[]);
    assert_eq!(routing.assign(peer, selector(Z, &peer), &cut), alone);
}

#[test]
fn a_stopped_folder_refuses_its_connections_instead_of_passing_them_to_the_lobby() {
    let (routing, peer) = (Routing::default(), PeerId::random());
    let (_x, _inbox) = folder(&routing, true, X, &[]);
    let (_y, inbox) = folder(&routing, false, Y, &[peer]);
    drop(inbox);
    assert_eq!(routing.assign(peer, selector(Y, &peer), &Arc::default()), None);
}

#[test]
fn a_folder_that_starts_late_takes_its_connections_out_of_the_lobby() {
    let (routing, peer) = (Routing::default(), PeerId::random());
    let (_x, _inbox) = folder(&routing, true, X, &[]);
    let cuts: [Arc<Cut>; 2] = Default::default();
    routing.assign(peer, selector(Y, &peer), &cuts[0]).unwrap();
    routing.assign(peer, selector(Z, &peer), &cuts[1]).unwrap();
    let _y = folder(&routing, false, Y, &[peer]);
    assert_eq!(cuts.map(|cut| is_cut(&cut)), [true, false]);
}

#[test]
fn a_dialer_with_several_folders_drops_a_connection_that_one_side_would_mistake() {
    let (routing, peer, cut) = (Routing::default(), PeerId::random(), Arc::default());
    let (x, _x) = folder(&routing, true, X, &[peer]);
    assert!(x.keeps(peer, Outcome::Member, &cut));
    let (y, _y) = folder(&routing, false, Y, &[]);
    assert!(x.keeps(peer, Outcome::Matched, &cut));
    assert!(!x.keeps(peer, Outcome::Stranger, &cut));
    assert!(!y.keeps(peer, Outcome::Member, &cut));
    assert!(y.keeps(peer, Outcome::Stranger, &cut));
}

#[test]
fn a_join_replaces_the_connections_that_lead_to_other_groups() {
    let (routing, peer) = (Routing::default(), PeerId::random());
    let (x, _x) = folder(&routing, true, X, &[]);
    let cuts: [Arc<Cut>; 3] = Default::default();
    x.keeps(peer, Outcome::Stranger, &cuts[0]);
    routing.assign(peer, selector(Z, &peer), &cuts[1]).unwrap();
    routing.assign(peer, selector(Y, &peer), &cuts[2]).unwrap();
    x.begin_join(Y).unwrap();
    assert_eq!(cuts.map(|cut| is_cut(&cut)), [true, true, false]);
    assert_eq!(routing.assign(peer, selector(Z, &peer), &Arc::default()), None);
    assert!(x.selector(&peer, [9; 32]).matches(&Y, &peer));
}

#[test]
fn no_two_folders_join_one_group() {
    let routing = Routing::default();
    let (x, _x) = folder(&routing, true, X, &[]);
    let (y, _y) = folder(&routing, false, Y, &[]);
    assert_eq!(y.begin_join(X), Err(GroupTaken));
    assert_eq!(x.begin_join(Z), Ok(()));
    assert_eq!(y.begin_join(Z), Err(GroupTaken));
    x.end_join();
    routing.set_retired([Z].into());
    assert_eq!(y.begin_join(Z), Err(GroupTaken));
}
