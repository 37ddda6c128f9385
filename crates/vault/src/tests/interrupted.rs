//! Updates that end early, storage that is too small, and storage that is slow to deliver.

use std::sync::atomic::Ordering;

use p2p_sync_core::ids::ContentHash;

use super::MIB;
use super::rig::{Files, PHRASE, Rig, noise};
use super::syncing::pair;
use crate::object::HEADER_LEN;
use crate::{Depth, Kind, ObjectId, Storage as _, lock};

fn photos() -> Files {
    (0..24)
        .map(|n| (format!("photo {n:02}"), noise(n, 2 * MIB)))
        .collect()
}

fn save(rig: &mut Rig, files: &Files) {
    rig.folder
        .save(files.iter().map(|(name, bytes)| (&name[..], bytes)));
}

fn names(paths: &[p2p_sync_core::rel_path::RelPath]) -> Vec<String> {
    paths.iter().map(ToString::to_string).collect()
}

#[test]
fn an_interrupted_backup_restores_every_file_whose_packs_were_stored() {
    for is_first in [true, false] {
        let (mut rig, photos) = (Rig::new(), photos());
        if !is_first {
            rig.update();
        }
        save(&mut rig, &photos);
        // The keys, the log objects, and two packs.
        rig.storage
            .fail_after(Some((if is_first { 6 } else { 4 }, false)));
        assert!(rig.try_update(Depth::Listing).is_err());
        let (archive, _) = rig.open(&PHRASE).unwrap();
        let chunks: usize = archive.undescribed.iter().map(|it| it.entries().count()).sum();
        let (files, problems) = rig.export(&PHRASE);
        assert!(
            chunks > 8 && files.len() == chunks / 2 && problems == 0 && archive.orphans().is_empty(),
            "{chunks} {}",
            files.len()
        );
        assert!(files.iter().all(|(name, bytes)| photos[name] == *bytes));

        let mut recovered = rig.other(5);
        recovered.writer.learn(&archive).unwrap();
        recovered.read(Depth::Listing).unwrap();
        assert!(recovered.download() == files);
    }
}

#[test]
fn contents_whose_events_are_lost_are_named() {
    let mut rig = Rig::new();
    rig.update();
    let logs = rig.storage.ids(Kind::Log);
    rig.folder.save([("new", &noise(1, 100))]);
    rig.update();
    for id in rig
        .storage
        .ids(Kind::Log)
        .into_iter()
        .filter(|id| !logs.contains(id))
    {
        rig.storage.replace(id, None);
    }
    assert_eq!(
        rig.open(&PHRASE).unwrap().0.orphans(),
        [(rig.storage.ids(Kind::Pack)[0], 1)]
    );
}

#[test]
fn a_file_that_does_not_fit_blocks_no_other_and_leaves_no_parts() {
    let mut rig = Rig::new();
    rig.storage.capacity.store(40 * MIB, Ordering::Relaxed);
    rig.folder.save([("thesis", &noise(1, 100))]);
    rig.update();
    rig.folder.save([("film", &noise(2, 64 * MIB))]);
    rig.folder
        .save([("thesis", &noise(3, 100)), ("notes", &noise(4, 100))]);
    let outcome = rig.update();
    assert!(names(&outcome.missing) == ["film"] && outcome.lack_of_space.is_some());
    assert_eq!(
        Vec::from_iter(rig.export(&PHRASE).0.into_values()),
        [noise(4, 100), noise(3, 100)]
    );

    // The film becomes an old version, and the space is needed.
    rig.folder.save([("film", &noise(5, 20 * MIB))]);
    let outcome = rig.update();
    assert!(
        outcome.is_complete() && outcome.lack_of_space.is_none(),
        "{outcome:?}"
    );
    assert!(rig.export(&PHRASE) == (rig.folder.files(), 0));
}

#[test]
fn an_old_version_that_does_not_fit_is_named_and_tried_again() {
    let (mut rig, image) = (Rig::new(), noise(1, 40 * MIB));
    rig.update();
    rig.storage.capacity.store(20 * MIB, Ordering::Relaxed);
    rig.folder.save([("image", &image)]);
    rig.folder.save([("image", &noise(2, 100))]);
    for _ in 0..2 {
        let outcome = rig.update();
        assert!(
            outcome.is_complete() && names(&outcome.skipped) == ["image"],
            "{outcome:?}"
        );
        assert!(rig.storage.size(Kind::Pack) < MIB);
        rig.reopen(false);
    }
    rig.storage.capacity.store(0, Ordering::Relaxed);
    assert!(rig.try_update(Depth::Log).unwrap().skipped.is_empty() && rig.has(&PHRASE, &image));
}

#[test]
fn old_versions_follow_after_an_interruption() {
    let (mut rig, old) = (Rig::new(), noise(1, 17 * MIB));
    rig.update();
    rig.folder.save([("file", &old)]);
    rig.folder.save([("file", &noise(2, 100))]);
    rig.storage.fail_after(Some((3, false)));
    assert!(rig.try_update(Depth::Listing).is_err() && rig.export(&PHRASE) == (rig.folder.files(), 0));
    rig.storage.fail_after(None);
    rig.reopen(false);
    assert!(rig.update().is_complete() && rig.has(&PHRASE, &old));
}

#[test]
fn a_pack_that_is_still_arriving_is_no_damage() {
    let (mut writer, mut other) = pair();
    let (before, bytes) = (writer.storage.ids(Kind::Pack), noise(1, 4 * MIB));
    writer.folder.save([("new", &bytes)]);
    writer.update();
    let (packs, objects) = (writer.storage.ids(Kind::Pack), writer.storage.objects());
    let pack = *packs.iter().find(|id| !before.contains(id)).unwrap();
    writer
        .storage
        .replace(pack, Some(objects[&pack][..2 * MIB].to_vec()));
    assert!(other.update().faults.is_empty());
    writer.storage.replace(pack, Some(objects[&pack].clone()));
    assert!(other.writer.has_news(0).unwrap() && other.update().is_complete());
    assert_eq!(other.storage.ids(Kind::Pack), packs);
}

#[test]
fn rot_is_found_within_a_week_or_by_a_download() {
    for is_downloaded in [false, true] {
        let mut rig = Rig::new();
        rig.folder.save([("file", &noise(1, 300))]);
        rig.update();
        rig.storage.flip(rig.storage.ids(Kind::Pack)[0], HEADER_LEN + 9);
        assert!(rig.update().faults.is_empty());
        if is_downloaded {
            assert!(rig.download().is_empty() && rig.writer.has_news(0).unwrap());
        } else {
            rig.pass(7);
        }
        assert_eq!(rig.update().faults.len(), 1);
        assert!(rig.export(&PHRASE) == (rig.folder.files(), 0));
    }
}

#[test]
fn a_purge_waits_until_a_cloud_drive_has_uploaded_the_copies() {
    let (mut rig, secret) = (Rig::new(), noise(1, 300));
    rig.storage.uploads_late.store(true, Ordering::Relaxed);
    rig.folder.save([("secret", &secret), ("thesis", &noise(2, 300))]);
    rig.update();
    rig.folder.save([("secret", &noise(3, 10))]);
    rig.update();
    assert!(rig.purge(&[&secret]).is_err() && rig.has(&PHRASE, &secret));
    rig.pass(1);
    assert!(rig.purge(&[&secret]).is_ok() && !rig.has(&PHRASE, &secret));
}

#[test]
fn a_long_list_of_packs_is_read_daily_and_when_another_writer_adds_one() {
    let (mut rig, mut other) = pair();
    for number in 0..1001_u32 {
        rig.storage
            .put(
                ObjectId::of(Kind::Pack, &number.to_be_bytes()),
                &number.to_be_bytes(),
            )
            .unwrap();
    }
    rig.update();
    other.update();
    let listings = |rig: &mut Rig| {
        let before = rig.storage.pack_listings.load(Ordering::Relaxed);
        assert!(rig.update().is_complete());
        rig.storage.pack_listings.load(Ordering::Relaxed) - before
    };
    rig.folder.save([("new", &noise(1, 100))]);
    assert_eq!(
        [listings(&mut rig), listings(&mut other), listings(&mut other)],
        [0, 1, 0]
    );
    rig.pass(1);
    assert_eq!(listings(&mut rig), 1);
}

#[test]
fn a_large_file_that_fits_is_stored_beside_a_slightly_larger_one_that_does_not() {
    let mut rig = Rig::new();
    rig.storage.capacity.store(40 * MIB, Ordering::Relaxed);
    rig.folder
        .save([("film", &noise(1, 48 * MIB)), ("talk", &noise(2, 33 * MIB))]);
    assert_eq!(names(&rig.update().missing), ["film"]);
    assert!(rig.has(&PHRASE, &noise(2, 33 * MIB)));
}

#[test]
fn edits_that_wait_for_an_upload_are_named_once() {
    let mut rig = Rig::new();
    save(
        &mut rig,
        &photos().into_keys().map(|name| (name, vec![1])).collect(),
    );
    rig.update();
    let before = rig.folder.files();
    save(&mut rig, &photos());
    // Two log objects and a pack, and then nothing but packs.
    for allowed in [3, 1] {
        rig.storage.fail_after(Some((allowed, false)));
        assert!(rig.try_update(Depth::Listing).is_err());
        let archive = rig.open(&PHRASE).unwrap().0;
        let has = |bytes: &Vec<u8>| archive.has((ContentHash::of(bytes), bytes.len() as u64)).unwrap();
        assert!(archive.upcoming().len() == 1 && photos().values().any(has));
        assert!(rig.export(&PHRASE) == (before.clone(), 0));
    }
    rig.storage.fail_after(None);
    assert!(rig.update().is_complete() && rig.open(&PHRASE).unwrap().0.upcoming().is_empty());
}

#[test]
fn a_backup_is_incomplete_while_a_pack_is_archived() {
    let mut rig = Rig::new();
    rig.folder.save([("file", &noise(1, 300))]);
    assert!(rig.update().is_complete());
    lock(&rig.storage.archived).extend(rig.storage.ids(Kind::Pack));
    assert!(rig.update().gap.unwrap().contains("archived"));
    lock(&rig.storage.archived).clear();
    assert!(rig.update().is_complete());
}
