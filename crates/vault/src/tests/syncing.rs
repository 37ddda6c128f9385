//! Devices that exchange events and contents through a vault.

use std::sync::atomic::Ordering;

use p2p_sync_core::ids::ContentHash;

use super::MIB;
use super::members::plant;
use super::rig::{PHRASE, Rig, device, noise};
use crate::record::Record;
use crate::{Depth, Kind};

/// Returns a device that has made the first backup, and one that imports.
pub(super) fn pair() -> (Rig, Rig) {
    let mut first = Rig::new();
    first.update();
    let mut second = first.other(2);
    second.folder.imports = true;
    second.update();
    first.update();
    (first, second)
}

#[test]
fn a_poll_is_one_request_and_finds_the_changes_of_others() {
    let (mut first, mut second) = pair();
    first
        .folder
        .save([("large", &noise(1, 2 * MIB + 1)), ("small", &noise(2, 9))]);
    let before = first.storage.requests.load(Ordering::Relaxed);
    assert!(!second.writer.has_news(0).unwrap());
    assert_eq!(first.storage.requests.load(Ordering::Relaxed), before + 1);
    first.update();
    assert!(!first.writer.has_news(0).unwrap() && second.writer.has_news(0).unwrap());
    let reading = second.read(Depth::Listing).unwrap();
    assert_eq!(
        (
            reading.imported,
            reading.waiting,
            reading.locked,
            reading.poll_cost
        ),
        (1, 0, 0, 1)
    );
    assert_eq!(Vec::from_iter(reading.writers.iter().map(|it| it.0)), [device(1)]);
    let objects = first.storage.count();
    assert!(second.download() == first.folder.files() && second.update().is_complete());
    assert_eq!(
        first.storage.count(),
        objects,
        "it uploads nothing of what it imported"
    );
}

#[test]
fn objects_may_arrive_in_any_order_without_counting_as_damage() {
    for late in [Kind::Key, Kind::Log, Kind::Pack] {
        let (mut first, mut second) = pair();
        let known = first.storage.objects();
        first
            .folder
            .change_members(|access| access.members.extend([device(3)]));
        first.folder.save([("a", &noise(1, 9))]);
        first.update();
        let new = first
            .storage
            .ids(late)
            .into_iter()
            .filter(|id| !known.contains_key(id));
        let new = Vec::from_iter(new);
        first.folder.save([("b", &noise(2, 9))]);
        first.update();
        let delayed = Vec::from_iter(new.into_iter().map(|id| (id, first.storage.replace(id, None))));
        let reading = second.read(Depth::Listing).unwrap();
        let expected = [(0, 0, 4), (0, 1, 0), (2, 0, 0)][late as usize];
        assert_eq!(
            (reading.imported, reading.waiting, reading.locked),
            expected,
            "{late:?}"
        );
        assert!(second.update().faults.is_empty() && !second.writer.has_news(0).unwrap());
        second.reopen(false);
        for (id, bytes) in delayed {
            first.storage.replace(id, bytes);
        }
        assert!(second.writer.has_news(0).unwrap(), "{late:?}");
        assert!(
            second.update().is_complete() && second.download() == first.folder.files(),
            "{late:?}"
        );
    }
}

#[test]
fn a_forged_copy_of_an_event_hides_nothing() {
    let (mut first, mut second) = pair();
    first.folder.save([("file", &noise(1, 9))]);
    let mut forged = first.folder.events()[1].clone();
    forged.body = [0].into();
    plant(&first, 1, &[Record::Events(vec![forged])]);
    assert_eq!(second.read(Depth::Listing).unwrap().imported, 0);
    plant(&first, 1, &[Record::Events(first.folder.events()[1..].to_vec())]);
    second.read(Depth::Listing).unwrap();
    assert_eq!(second.folder.events(), first.folder.events());
}

#[test]
fn a_ledger_that_was_restored_from_an_older_copy_gets_its_own_events_back() {
    let mut rig = Rig::new();
    rig.folder.imports = true;
    rig.update();
    let old = rig.folder.clone();
    rig.folder.save([("file", &noise(1, 9))]);
    rig.update();
    let files = std::mem::replace(&mut rig.folder, old).files();
    rig.reopen(false);
    assert_eq!(
        (rig.read(Depth::Listing).unwrap().imported, rig.download()),
        (1, files)
    );
}

#[test]
fn neighbouring_chunks_share_a_request_and_a_truncated_pack_loses_only_its_end() {
    let (mut rig, files) = (
        Rig::new(),
        Vec::from_iter((0..100).map(|n| (n.to_string(), noise(n, 1000)))),
    );
    rig.folder
        .save(files.iter().map(|(name, bytes)| (&name[..], bytes)));
    rig.update();
    let reader = rig.writer.reader().unwrap();
    let chunks = Vec::from_iter(files.iter().map(|(_, bytes)| ((ContentHash::of(bytes), 1000), 0)));
    let before = rig.storage.requests.load(Ordering::Relaxed);
    assert!(
        reader
            .read(&chunks)
            .unwrap()
            .into_iter()
            .eq(files.iter().map(|it| Some(it.1.clone())))
    );
    assert_eq!(rig.storage.requests.load(Ordering::Relaxed), before + 1);
    assert_eq!(
        reader
            .read(&[((chunks[0].0.0, 999), 0), (chunks[0].0, 1)])
            .unwrap(),
        [None, None]
    );
    let pack = rig.storage.ids(Kind::Pack)[0];
    rig.storage
        .replace(pack, Some(rig.storage.objects()[&pack][..52_000].to_vec()));
    assert_eq!(reader.read(&chunks).unwrap().iter().flatten().count(), 50);
    assert!(reader.has(chunks[0].0).unwrap());
    rig.storage.replace(pack, None);
    rig.read(Depth::Listing).unwrap();
    assert!(!reader.has(chunks[0].0).unwrap());
}

#[test]
fn a_recovered_device_reads_what_the_phrase_opens_and_uploads_none_of_it_again() {
    let mut first = Rig::new();
    first.folder.save([("file", &noise(1, MIB + 1))]);
    first.update();
    let (mut recovered, packs) = (first.other(5), first.storage.ids(Kind::Pack));
    recovered
        .folder
        .change_members(|access| access.members.extend([device(5)]));
    assert!(recovered.read(Depth::Listing).unwrap().locked > 0);
    recovered.writer.learn(&first.open(&PHRASE).unwrap().0).unwrap();
    assert!(recovered.update().is_complete() && recovered.download() == first.folder.files());
    assert!(first.update().faults.is_empty() && first.storage.ids(Kind::Pack) == packs);
    recovered.assert_survives_any_single_loss();
}
