//! Tests of the writer and the reader together, on storage in memory.

mod damage;
mod interleaving;
mod interrupted;
mod members;
mod memory;
mod merging;
mod pruning;
mod rig;
mod s3;
mod s3_server;
mod storage;
mod syncing;

use std::collections::BTreeMap;

use p2p_sync_core::content::CHUNK_SIZE;

pub(crate) use self::interleaving::seeded_random;
use self::rig::{Folder, PHRASE, Rig, noise};
use crate::{Depth, Error, Kind};

const MIB: usize = CHUNK_SIZE as usize;

#[test]
fn only_new_chunks_are_uploaded_and_an_idle_folder_writes_nothing() {
    let (mut rig, mut big) = (Rig::new(), noise(1, 5 * MIB + 7));
    rig.folder.save([
        ("big", &big),
        ("copy", &big),
        ("empty", &Vec::new()),
        ("small", &noise(2, 100)),
    ]);
    assert!(rig.update().is_complete());
    let (objects, size) = (rig.storage.count(), rig.storage.size(Kind::Pack));
    assert!(size < 6 * MIB, "{size}");
    rig.update();
    rig.reopen(false);
    rig.update();
    assert_eq!(rig.storage.count(), objects);
    big[3 * MIB] ^= 1;
    rig.folder.save([("big", &big), ("renamed", &noise(2, 100))]);
    // Without its index, the writer learns from the vault what is there.
    rig.reopen(true);
    assert!(rig.update().is_complete());
    assert!((MIB..MIB + MIB / 8).contains(&(rig.storage.size(Kind::Pack) - size)));
    assert_eq!(rig.export(&PHRASE), (rig.folder.files(), 0));
}

#[test]
fn a_file_that_this_device_lacks_is_named_until_it_arrives() {
    let (mut rig, bytes) = (Rig::new(), noise(1, 2 * MIB));
    rig.folder.save([("absent", &bytes), ("here", &noise(2, 10))]);
    rig.folder.lose(&bytes);
    for _ in 0..2 {
        assert_eq!(
            Vec::from_iter(rig.update().missing.iter().map(ToString::to_string)),
            ["absent"]
        );
        assert_eq!(rig.writer.times().complete, None);
    }
    rig.folder.gain(&bytes);
    assert!(rig.update().is_complete() && rig.writer.times().complete.is_some());
    assert_eq!(rig.export(&PHRASE), (rig.folder.files(), 0));
}

#[test]
fn old_versions_are_uploaded_with_their_events() {
    let mut rig = Rig::new();
    let versions = [noise(1, 10), noise(2, MIB + 1), noise(3, 10)];
    versions
        .iter()
        .for_each(|bytes| rig.folder.save([("file", bytes)]));
    rig.update();
    assert!(versions.iter().all(|bytes| rig.has(&PHRASE, bytes)));
}

/// The storage fails at each of its writes in turn, before or after the object is stored, with or without a restart.
#[test]
fn an_interrupted_update_leaves_the_earlier_tree_whole_and_is_completed_later() {
    for case in 0.. {
        let (allowed, is_stored, restarts) = (case / 4, case % 2 == 0, case % 4 < 2);
        let mut rig = Rig::new();
        rig.folder
            .save([("edited", &noise(1, 100)), ("same", &noise(2, 100))]);
        rig.update();
        let before = rig.folder.files();
        rig.folder
            .save([("edited", &noise(3, MIB + 1)), ("new", &noise(4, 100))]);
        rig.folder
            .change_members(|access| access.members.extend([rig::device(9)]));
        rig.storage.fail_after(Some((allowed, is_stored)));
        let result = rig.try_update(Depth::Listing);
        let (files, problems) = rig.export(&PHRASE);
        assert!(
            problems == 0 && (files == before || files == rig.folder.files()),
            "{case}"
        );
        rig.storage.fail_after(None);
        if restarts {
            rig.reopen(false);
        }
        assert!(rig.update().is_complete());
        rig.assert_survives_any_single_loss();
        if result.is_ok() {
            assert_eq!(allowed, 5, "two key objects, a pack and two log objects");
            return;
        }
    }
}

#[test]
fn an_offline_vault_keeps_the_time_at_which_it_was_first_missed() {
    let mut rig = Rig::new();
    rig.update();
    rig.storage.set_offline(true);
    assert!(matches!(rig.try_update(Depth::Listing), Err(Error::Offline)));
    let since = rig.writer.times().offline;
    rig.reopen(false);
    assert!(rig.try_update(Depth::Log).is_err() && since.is_some() && rig.writer.times().offline == since);
    rig.storage.set_offline(false);
    assert!(rig.update().faults.is_empty() && rig.writer.times().offline.is_none());
}

#[test]
fn the_storage_shows_no_name_content_hash_or_id() {
    let mut rig = Rig::new();
    let (small, large) = (noise(1, 64), noise(2, 2 * MIB));
    rig.folder.save([("a secret name", &small), ("large", &large)]);
    rig.update();
    let mut secrets = vec![
        b"a secret name".to_vec(),
        small.clone(),
        large[MIB..MIB + 16].to_vec(),
    ];
    secrets.extend([&small, &large].map(|bytes| blake3::hash(bytes).as_bytes().to_vec()));
    secrets.extend([rig::device(1), rig::device(PHRASE[0])].map(|id| id.as_bytes().to_vec()));
    secrets.push(rig.folder.group.as_bytes().to_vec());
    for (id, bytes) in rig.storage.objects() {
        assert!(
            !secrets
                .iter()
                .any(|it| bytes.windows(8).any(|part| part == &it[..8])),
            "{id}"
        );
    }
}

#[test]
fn many_packs_are_filled_side_by_side() {
    let mut rig = Rig::new();
    let files: BTreeMap<_, _> = (0..12)
        .map(|n| (format!("f{n}"), noise(n % 10, 4 * MIB + 1)))
        .collect();
    rig.folder
        .save(files.iter().map(|(name, bytes)| (&name[..], bytes)));
    assert!(rig.update().is_complete());
    assert!(
        rig.storage.size(Kind::Pack) < 42 * MIB,
        "equal files are stored once"
    );
    assert!(rig.export(&PHRASE) == (files, 0));
}

/// The objects in `fuzz/corpus/vault` that are named by their kinds were written by the first release of the format.
#[test]
fn version_1_stays_readable() {
    let mut rig = Rig::with(Folder::new(), rig::Memory::default().into(), 1);
    rig.folder.save([("file", &b"version 1".to_vec())]);
    for (kind, name) in [(Kind::Key, "key"), (Kind::Log, "log"), (Kind::Pack, "pack")] {
        let bytes = std::fs::read(format!(
            "{}/../../fuzz/corpus/vault/{name}",
            env!("CARGO_MANIFEST_DIR")
        ));
        rig.storage.plant(kind, bytes.unwrap());
    }
    assert_eq!(rig.export(&PHRASE), (rig.folder.files(), 0));
}
