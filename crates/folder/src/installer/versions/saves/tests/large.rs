//! Events in the middle of a large copy.

use std::cell::{Cell, RefCell};

use super::*;

const SIZE: u64 = 6 * MIB;

/// Saves "video" as a plain or a packed copy, runs `event` once a part is written, and returns the content.
fn save_during(rig: &mut Rig, is_packed: bool, event: impl FnOnce(&mut Rig, ContentHash)) -> ContentHash {
    if is_packed {
        rig.files
            .insert(RelPath::parse("video").unwrap(), ContentHash::of(b"earlier"));
    }
    let (due, saves) = (
        rig.scan("video", Some(&random(1, SIZE))),
        Arc::clone(rig.kept.saves.get().unwrap()),
    );
    let (calls, pending) = (Cell::new(0), RefCell::new(Some((rig, event))));
    saves.copy(&due, &|| {
        if calls.replace(calls.get() + 1) == 3 {
            let (rig, event) = pending.take().unwrap();
            assert!(saves.store.try_lock().is_ok() && !rig.has(&due[0]));
            event(rig, due[0]);
        }
        false
    });
    assert!(pending.take().is_none());
    due[0]
}

fn on_disk(rig: &Rig) -> u64 {
    allocated(&rig.dir.path().join(".p2p-sync/versions/saves"))
}

/// Asserts that exactly these saves have a copy, that so many are reported, and that the space is counted; also after a restart.
fn check(rig: &mut Rig, kept: &[ContentHash], unkept: u64) {
    for _ in 0..2 {
        let (usage, budget) = rig.saves().usage().unwrap();
        assert!(kept.iter().all(|it| rig.has(it)));
        assert_eq!(
            (usage.files, rig.saves().unkept().map_or(0, |it| it.0)),
            (kept.len() as u64, unkept)
        );
        assert!(usage.bytes <= budget && usage.bytes.abs_diff(on_disk(rig)) < 64 << 10);
        rig.reopen();
    }
}

#[test]
fn other_saves_are_recorded_and_copied_meanwhile() {
    for is_packed in [false, true] {
        let (mut rig, mut kept) = (Rig::new(64 * MIB), Vec::new());
        let video = save_during(&mut rig, is_packed, |rig, _| {
            // The edit shares the chunks that are written already, and writes some that the video needs next.
            for bytes in [&b"note"[..], &random(1, 2 * MIB)] {
                kept.push(rig.save("note", bytes));
            }
            assert!(kept.iter().all(|it| rig.has(it)));
            assert_eq!(rig.saves().usage().unwrap().0.files, 2);
        });
        kept.push(video);
        check(&mut rig, &kept, 0);
    }
}

#[test]
fn a_purge_leaves_nothing_of_it_when_it_returns() {
    for (is_packed, is_saved_again) in [(false, false), (true, false), (false, true), (true, true)] {
        let (mut rig, mut kept) = (Rig::new(64 * MIB), Vec::new());
        save_during(&mut rig, is_packed, |rig, video| {
            assert!(on_disk(rig) > 0);
            rig.saves().erase(&[video].into()).unwrap();
            assert_eq!(on_disk(rig), 0);
            kept.extend(is_saved_again.then(|| rig.save("again", &random(1, SIZE))));
        });
        check(&mut rig, &kept, 0);
    }
}

#[test]
fn a_rule_cancels_it() {
    for is_packed in [false, true] {
        let mut rig = Rig::new(64 * MIB);
        save_during(&mut rig, is_packed, |rig, _| {
            rig.saves().note_ignored(&|_, _| true);
            rig.saves().flush();
        });
        check(&mut rig, &[], 0);
    }
}

#[test]
fn it_gives_way_like_a_complete_copy_and_is_reported() {
    let (mut rig, mut kept) = (Rig::new(SIZE + 100_000), Vec::new());
    save_during(&mut rig, false, |rig, _| {
        kept.push(rig.save("note", &random(2, 200_000)));
    });
    check(&mut rig, &kept, 1);
    for is_packed in [false, true] {
        let mut rig = Rig::new(64 * MIB);
        save_during(&mut rig, is_packed, |rig, _| {
            let mut expendable = rig.saves().expendable(&BTreeSet::new()).unwrap();
            assert!(expendable.bytes >= on_disk(rig));
            expendable.give_way(1, false).unwrap();
            assert_eq!(on_disk(rig), 0);
        });
        check(&mut rig, &[], 1);
    }
}

#[test]
fn it_is_completed_after_its_file_is_deleted_and_then_counts_as_replaced() {
    for is_packed in [false, true] {
        let mut rig = Rig::new(64 * MIB);
        let video = save_during(&mut rig, is_packed, |rig, _| drop(rig.scan("video", None)));
        assert_eq!(rig.saves().expendable(&BTreeSet::new()).unwrap().bytes, 0);
        check(&mut rig, &[video], 0);
    }
}

#[test]
fn a_save_that_is_overwritten_in_place_is_copied_from_a_duplicate_or_forgotten() {
    for (is_packed, has_duplicate) in [(false, false), (true, false), (false, true), (true, true)] {
        let (mut rig, mut kept) = (Rig::new(64 * MIB), Vec::new());
        save_during(&mut rig, is_packed, |rig, _| {
            kept.extend(has_duplicate.then(|| rig.save("duplicate", &random(1, SIZE))));
            kept.push(rig.save("video", b"short"));
        });
        check(&mut rig, &kept, 0);
    }
}

#[test]
fn a_save_that_is_replaced_before_its_turn_is_not_reported_after_a_restart() {
    let mut rig = Rig::new(64 * MIB);
    let due = rig.scan("video", Some(&random(1, SIZE)));
    let newer = rig.save("video", b"short");
    rig.saves().copy(&due, &|| false);
    check(&mut rig, &[newer], 0);
}

#[test]
fn after_its_directory_is_emptied_it_is_reported_until_a_pass_has_repeated_it() {
    for is_packed in [false, true] {
        let mut rig = Rig::new(64 * MIB);
        let video = save_during(&mut rig, is_packed, |rig, _| {
            fs::remove_dir_all(rig.dir.path().join(".p2p-sync/versions/saves")).unwrap();
        });
        let is_not_reported = || rig.saves().unkept().is_none();
        rig.saves().copy_all(&[video], false, &is_not_reported);
        check(&mut rig, &[video], 0);
    }
}

#[test]
fn a_scan_copies_no_more_large_files_than_fit_together() {
    let mut rig = Rig::new(5 * MIB);
    let scan = |seed| rig.scan(&format!("video{seed}"), Some(&random(seed, 2 * MIB + seed)));
    let due: Vec<_> = (0..4).flat_map(scan).collect();
    rig.saves().copy(&due, &|| false);
    check(&mut rig, &due[..2], 2);
}

/// Saves "video" three times, with these sizes in MiB. The third save is copied in the middle of the second one's copy.
fn save_thrice(rig: &mut Rig, sizes: [u64; 3], spoils_second: bool) -> [ContentHash; 3] {
    let [first, second, third] = [0, 1, 2].map(|at| random(at as u64, sizes[at] * MIB));
    rig.save("video", &first);
    let (due, saves) = (
        rig.scan("video", Some(&second)),
        Arc::clone(rig.kept.saves.get().unwrap()),
    );
    let (calls, rig) = (Cell::new(0), RefCell::new(rig));
    saves.copy(&due, &|| {
        if calls.replace(calls.get() + 1) == 3 {
            let (mut rig, pause) = (rig.borrow_mut(), Duration::from_millis(2));
            if !spoils_second {
                fs::remove_file(rig.dir.path().join("video")).unwrap();
            }
            std::thread::sleep(pause);
            rig.save("video", &third);
        }
        false
    });
    [first, second, third].map(|bytes| ContentHash::of(&bytes))
}

#[test]
fn it_costs_no_earlier_save_before_it_is_complete() {
    let mut rig = Rig::new(16 * MIB);
    let [first, ..] = save_thrice(&mut rig, [10, 10, 7], true);
    assert!(rig.has(&first));
}

#[test]
fn a_later_save_is_kept_as_if_it_had_waited_for_it() {
    // The second save cannot fit, though it displaces the third in the attempt.
    let mut rig = Rig::new(16 * MIB);
    let [first, _, third] = save_thrice(&mut rig, [10, 10, 3], false);
    assert!(rig.has(&first) && rig.has(&third));
    // The third save displaces the first, but only when the second is complete.
    for sizes in [[5, 8, 5], [8, 5, 9]] {
        let mut rig = Rig::new(16 * MIB);
        let [_, second, third] = save_thrice(&mut rig, sizes, false);
        assert!(rig.has(&second) && rig.has(&third), "{sizes:?}");
    }
}
