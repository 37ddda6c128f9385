//! Merging small log objects, and deleting them.

use std::sync::atomic::Ordering;

use super::rig::{PHRASE, Rig};
use super::syncing::pair;
use crate::{Depth, Kind, Storage as _};

const HOUR_MS: u64 = 3_600_000;

/// Makes so many updates, each of which adds two log objects.
fn edit(rig: &mut Rig, times: usize) {
    for _ in 0..times {
        let number = rig.folder.events().len();
        rig.folder
            .save([(&*format!("file {}", number % 7), &number.to_be_bytes().to_vec())]);
        assert!(rig.update().faults.is_empty());
    }
}

fn logs(rig: &Rig) -> usize {
    rig.storage.ids(Kind::Log).len()
}

#[test]
fn merged_objects_are_deleted_an_hour_later_and_nobody_takes_that_for_a_loss() {
    let (mut first, mut second) = pair();
    let mut absent = second.other(2);
    edit(&mut first, 50);
    absent.update();
    edit(&mut first, 50);
    assert!(logs(&first) == 204 && first.update().has_merged);
    assert!(
        second.update().has_merged && logs(&first) == 204,
        "the work is not repeated"
    );
    // A removal must not make the merged objects unreadable for a device that has yet to learn of it.
    first.folder.remove(9);
    first.now_ms += HOUR_MS;
    assert!(!first.update().has_merged && logs(&first) == 4);
    let objects = logs(&first);
    for rig in [&mut second, &mut absent] {
        assert!(rig.update().faults.is_empty() && rig.download() == first.folder.files());
    }
    assert!(first.try_update(Depth::Data).unwrap().faults.is_empty() && logs(&first) == objects);
    first.assert_survives_any_single_loss();
}

#[test]
fn two_devices_that_merge_and_delete_at_once_keep_two_copies() {
    let (mut first, mut second) = pair();
    edit(&mut first, 100);
    let mut merged = first.storage.objects();
    merged.retain(|id, bytes| id.kind == Kind::Log && bytes.len() > 10_000);
    for id in merged.keys() {
        first.storage.replace(*id, None);
    }
    second.update();
    for (id, bytes) in merged {
        first.storage.replace(id, Some(bytes));
    }
    second.update();
    first.update();
    // Each deletes by a listing that the other has outdated.
    let all = first.storage.objects();
    let mut kept = all.clone();
    for rig in [&mut first, &mut second] {
        rig.now_ms += 2 * HOUR_MS;
        all.iter()
            .for_each(|(id, bytes)| drop(rig.storage.replace(*id, Some(bytes.clone()))));
        rig.update();
        let left = rig.storage.objects();
        kept.retain(|id, _| left.contains_key(id));
    }
    all.keys()
        .for_each(|id| drop(first.storage.replace(*id, kept.get(id).cloned())));
    assert_eq!(logs(&first), 2);
    first.assert_survives_any_single_loss();
}

#[test]
fn nothing_is_deleted_on_the_strength_of_a_damaged_copy() {
    let mut rig = Rig::new();
    edit(&mut rig, 101);
    let mut all = rig.storage.list(Kind::Log).unwrap();
    all.sort_by_key(|(_, size)| std::cmp::Reverse(*size));
    rig.storage.flip(all[0].0, 100);
    rig.now_ms += HOUR_MS;
    rig.update();
    rig.storage.replace(all[1].0, None);
    let (archive, events) = rig.open(&PHRASE).unwrap();
    assert_eq!((&events[..], archive.unusable().len()), (rig.folder.events(), 1));
}

#[test]
fn storage_that_forbids_deletion_is_not_merged_again() {
    let mut rig = Rig::new();
    rig.storage.forbids_deletion.store(true, Ordering::Relaxed);
    edit(&mut rig, 101);
    rig.now_ms += HOUR_MS;
    assert!(!rig.update().has_merged);
    let before = logs(&rig);
    edit(&mut rig, 110);
    assert_eq!(logs(&rig), before + 220);
    rig.storage.forbids_deletion.store(false, Ordering::Relaxed);
    rig.try_update(Depth::Log).unwrap();
    rig.now_ms += HOUR_MS;
    rig.update();
    assert!(logs(&rig) <= 4 && rig.has(&PHRASE, &1_usize.to_be_bytes()));
}

#[test]
fn a_save_takes_no_more_steps_while_merged_objects_wait_for_their_deletion() {
    let mut rig = Rig::new();
    let steps = [1, 120].map(|earlier| {
        edit(&mut rig, earlier);
        rig.folder.steps = 0;
        edit(&mut rig, 1);
        rig.folder.steps
    });
    assert!(rig.update().has_merged && steps[0] == steps[1], "{steps:?}");
}
