//! Writes under another device's directory lock.

use p2p_sync_core::access::Role;
use p2p_sync_core::engine::{Fact, Input};
use p2p_sync_core::ledger::{EndReason, Item, LockEnd};

use super::{OTHER, VOTER, path};
use crate::test_group::TestGroup;

#[test]
fn a_directory_is_locked_with_all_that_comes_into_it() {
    let mut peers = TestGroup::locked(Role::Editor);
    peers.report_dirs(OTHER, &[path("docs")]);
    peers.edit("docs/old", 2);
    peers.edit("other", 3);
    let lock = peers.lock("docs/", 1);
    peers.edit("docs/old", 4);
    peers.edit("docs/new", 5);
    peers.edit("other", 6);
    peers.expect("docs/old", Some(2), &[4]);
    peers.expect("docs/new", None, &[5]);
    peers.expect("other", Some(6), &[]);
    peers.restart(OTHER);
    peers.connect(VOTER, OTHER);
    peers.pass(20_000);
    peers.edit("docs/old", 7);
    peers.expect("docs/old", Some(2), &[4, 7]);
    let end = Item::LockEnd(LockEnd {
        grant: lock,
        reason: EndReason::Released,
    });
    peers.say(vec![end]);
    peers.expect("docs/new", Some(5), &[]);
    peers.edit("docs/old", 8);
    peers.expect("docs/old", Some(8), &[4, 7]);
}

#[test]
fn a_new_file_stays_a_copy_if_the_holder_has_used_its_name() {
    let mut peers = TestGroup::locked(Role::Editor);
    peers.report_dirs(OTHER, &[path("docs")]);
    peers.edit("docs/deleted", 2);
    let grant = peers.lock("docs/", 1);
    peers.edit("docs/deleted", 3);
    peers.edit("docs/taken", 4);
    let deletion = Item::Del {
        path: path("docs/deleted"),
        base: peers.dots("docs/deleted"),
        moved_to: None,
    };
    let end = Item::LockEnd(LockEnd {
        grant,
        reason: EndReason::Released,
    });
    peers.say(vec![deletion, peers.put("docs/taken", 5), end]);
    peers.expect("docs/deleted", None, &[3]);
    peers.expect("docs/taken", Some(5), &[4]);
}

#[test]
fn the_newest_of_a_file_servers_saves_gets_the_name() {
    let mut peers = TestGroup::locked(Role::Editor);
    peers.report_dirs(OTHER, &[path("docs")]);
    peers.tell(OTHER, Input::Fact(Fact::Editors(Some([].into()))));
    let grant = peers.lock("docs/", 1);
    peers.edit("docs/new", 2);
    peers.edit("docs/new", 3);
    peers.say(vec![Item::LockEnd(LockEnd {
        grant,
        reason: EndReason::Released,
    })]);
    peers.expect("docs/new", Some(3), &[2]);
}
