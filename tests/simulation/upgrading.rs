//! Groups with several releases: capabilities, critical items, and replay after an upgrade.

use p2p_sync_core::access::Role;
use p2p_sync_core::engine::{Batch, BatchNo, Command, FolderState, StateView as _, UpgradeStatus, Write};
use p2p_sync_core::fold::names::copy_names;
use p2p_sync_core::ids::Dot;
use p2p_sync_core::ledger::{EventKind, Item, Put, PutFlags};
use p2p_sync_core::rel_path::RelPath;
use p2p_sync_core::tree::{Entry, Node};

use crate::test_group::{File, TestGroup};

/// A critical tag that only [`future`] understands.
const CRITICAL: u64 = 200;

fn future() -> impl Iterator<Item = u64> {
    24..=CRITICAL
}

fn path(text: &str) -> RelPath {
    RelPath::parse(text).expect("a valid path")
}

fn critical_put(name: &str) -> Vec<Item> {
    let put = Put {
        path: path(name),
        entry: Entry {
            node: Node::Dir,
            mode: 0o755,
            mtime_ns: 0,
        },
        base: Vec::new(),
        flags: PutFlags::default(),
        moved_from: None,
    };
    vec![Item::Put(put), Item::Unknown { tag: CRITICAL }]
}

fn run_release(group: &mut TestGroup, index: usize, tags: impl IntoIterator<Item = u64>) {
    group.restart_with(index, |config| {
        config.emulated_release = Some(Vec::from_iter(tags));
    });
    group.pass(10_000);
}

fn upgrades(group: &TestGroup, index: usize) -> UpgradeStatus {
    group.devices[index].engine.upgrade_status()
}

fn has(group: &TestGroup, index: usize, name: &str) -> bool {
    group.devices[index]
        .store
        .durable()
        .installed(&path(name))
        .is_some()
}

fn save(group: &mut TestGroup, index: usize, name: &str) {
    group.report(index, &[(path(name), Some(File { ino: 7, content: 7 }))]);
    group.pass(10_000);
}

#[test]
fn an_outdated_viewer_is_named_until_it_upgrades_even_while_offline() {
    let mut group = TestGroup::new(2, false);
    run_release(&mut group, 1, []);
    let ticket = group.invite(0, Role::Viewer);
    group.connect(0, 1);
    group.command(1, Command::Join { ticket });
    group.pass(10_000);
    let viewer = group.devices[1].id();
    assert_eq!(upgrades(&group, 0).older, [viewer]);
    group.restart(0);
    assert_eq!(upgrades(&group, 0).older, [viewer]);

    group.restart(1);
    assert_eq!(
        upgrades(&group, 1),
        UpgradeStatus::default(),
        "the owner's advertisement is replayed"
    );
    assert_eq!(
        group.devices[1].engine.own_seq(),
        0,
        "no event before a member was heard"
    );
    for index in [0, 1, 0] {
        group.connect(0, 1);
        group.pass(10_000);
        group.restart(index);
        assert_eq!(upgrades(&group, 0), UpgradeStatus::default());
        assert_eq!(group.devices[1].engine.own_seq(), 1);
    }
}

#[test]
fn a_member_that_is_still_joining_is_not_called_outdated() {
    let mut group = TestGroup::new(2, false);
    let ticket = group.invite(0, Role::Editor);
    group.connect(0, 1);
    group.command(1, Command::Join { ticket });
    group.disconnect(0, 1);
    assert_eq!(upgrades(&group, 0), UpgradeStatus::default());
    group.pass(300_000);
    save(&mut group, 0, "notes");
    assert_eq!(upgrades(&group, 0).older, [group.devices[1].id()]);
}

#[test]
fn both_sides_know_who_has_the_newer_release() {
    let mut group = TestGroup::pair();
    run_release(&mut group, 1, future());
    group.connect(0, 1);
    group.pass(10_000);
    assert_eq!(upgrades(&group, 0).newer, [group.devices[1].id()]);
    assert_eq!(upgrades(&group, 1).older, [group.devices[0].id()]);
    assert_eq!(group.devices[0].engine.status().state, FolderState::InSync);
}

#[test]
fn an_owners_critical_item_stops_the_folder_until_the_upgrade() {
    let mut group = TestGroup::pair();
    group.forge(0, EventKind::Work, critical_put("skipped"), None, &[1]);
    group.forge(
        0,
        EventKind::Work,
        critical_put("later")[..1].to_vec(),
        None,
        &[1],
    );
    let published = group.devices[1].engine.own_seq();
    for _ in 0..2 {
        save(&mut group, 1, "mine");
        assert_eq!(upgrades(&group, 1).required_by, Some(group.devices[0].id()));
        assert_eq!(group.devices[1].engine.status().state, FolderState::Paused);
        assert_eq!(group.devices[1].engine.own_seq(), published);
        assert!(group.devices[1].installs.is_empty());
        group.restart(1);
    }
    run_release(&mut group, 1, future());
    save(&mut group, 1, "mine");
    assert_eq!(upgrades(&group, 1).required_by, None);
    assert!(
        ["skipped", "later", "mine"]
            .iter()
            .all(|name| has(&group, 1, name))
    );
}

#[test]
fn replay_does_not_revive_what_a_later_event_deleted() {
    let mut group = TestGroup::pair();
    let log = group.log(1, 0);
    let delete = Item::Del {
        path: path("gone"),
        base: vec![Dot {
            device: log.name,
            seq: log.size(),
            item: 0,
        }],
        moved_to: None,
    };
    group.forge(0, EventKind::Work, critical_put("gone"), None, &[1]);
    group.forge(0, EventKind::Work, vec![delete], None, &[1]);
    run_release(&mut group, 1, future());
    assert_eq!(
        group.devices[1].store.durable().versions_of(&path("gone")).len(),
        2
    );
    assert!(!has(&group, 1, "gone"));
}

#[test]
fn an_owners_critical_kind_stops_the_folder_and_a_harmless_one_does_not() {
    let mut group = TestGroup::pair();
    for (kind, stops) in [(9, false), (0x8009, true)] {
        group.forge(0, EventKind::Unknown(kind), Vec::new(), None, &[1]);
        assert_eq!(upgrades(&group, 1).required_by.is_some(), stops);
    }
}

#[test]
fn critical_items_of_other_roles_stop_nothing_and_never_apply() {
    for role in [Role::Viewer, Role::Editor, Role::Admin] {
        let mut group = TestGroup::pair_as(role);
        group.forge(1, EventKind::Work, critical_put("void"), None, &[0]);
        save(&mut group, 0, "mine");
        assert_eq!(upgrades(&group, 0).required_by, None);
        assert!(has(&group, 0, "mine"));
        run_release(&mut group, 0, future());
        assert!(!has(&group, 0, "void"));
    }
}

/// Changes a device's store to what a release that keeps no record of skipped items would have left.
fn rewrite_store(group: &mut TestGroup, index: usize, record: Option<Vec<u8>>, mut writes: Vec<Write>) {
    writes.push(Write::Setting("upgrades", record));
    let store = &mut group.devices[index].store;
    store.push(Batch {
        no: BatchNo(0),
        writes,
    });
    store.commit_next();
}

#[test]
fn events_skipped_without_a_record_are_found_also_after_a_downgrade() {
    for was_downgraded in [false, true] {
        let mut group = TestGroup::pair();
        let record = group.devices[1].store.durable().settings["upgrades"].clone();
        group.forge(0, EventKind::Work, critical_put("skipped"), None, &[1]);
        rewrite_store(&mut group, 1, was_downgraded.then_some(record), Vec::new());
        group.restart(1);
        assert_eq!(upgrades(&group, 1).required_by, Some(group.devices[0].id()));
        run_release(&mut group, 1, future());
        assert!(has(&group, 1, "skipped"));
    }
}

#[test]
fn a_conflict_copy_named_without_its_byline_is_renamed_after_the_upgrade() {
    let mut group = TestGroup::pair();
    let notes = path("notes");
    group.disconnect(0, 1);
    group.report(0, &[(notes.clone(), Some(File { ino: 1, content: 1 }))]);
    save(&mut group, 1, "notes");
    group.connect(0, 1);
    group.pass(10_000);

    let device = &mut group.devices[1];
    let mut state = device.store.durable().path_state(&notes).unwrap();
    let (name, dot) = state.shown[0].clone();
    let [old_name, ..] = copy_names(&notes, dot, &state.head(dot).unwrap().event.to_hex());
    assert_ne!(old_name, name);
    state.shown[0].0 = old_name.clone();
    let copy = device.store.durable().installed(&name).unwrap();
    device.folder.set(&name, None);
    device.folder.set(&old_name, Some(&copy.entry.node));
    let writes = vec![
        Write::PathState(notes.clone(), Some(state)),
        Write::CopyName {
            name: name.clone(),
            origin: None,
        },
        Write::CopyName {
            name: old_name.clone(),
            origin: Some(notes),
        },
        Write::Installed(name.clone(), None),
        Write::Installed(old_name.clone(), Some(copy.clone())),
    ];
    rewrite_store(&mut group, 1, None, writes);
    group.restart(1);
    group.pass(10_000);

    let tables = group.devices[1].store.durable();
    assert_eq!(tables.installed(&old_name), None);
    assert_eq!(
        tables.installed(&name).unwrap().fingerprint.ino,
        copy.fingerprint.ino
    );
}
