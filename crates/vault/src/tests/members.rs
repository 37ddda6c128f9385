//! Who can read a vault, and whose word counts.

use ed25519_dalek::SigningKey;
use p2p_sync_core::ids::ContentHash;

use super::MIB;
use super::rig::{PHRASE, Rig, device, noise};
use crate::keys::{self, DataKey};
use crate::object::{Header, Sealer};
use crate::pack::{Chunk, PackBuilder};
use crate::record::{self, Record};
use crate::{Depth, Error, Kind};

/// Returns a data key that a device can unwrap.
fn key_of(rig: &Rig, number: u8) -> DataKey {
    let unwrap = |(_, bytes): (_, Vec<u8>)| {
        let header = Header::read(&bytes, Kind::Key).ok()??;
        keys::unwrap(&bytes, header, &SigningKey::from_bytes(&[number; 32])).unwrap()
    };
    rig.storage.objects().into_iter().find_map(unwrap).unwrap().0
}

pub(super) fn plant(rig: &Rig, number: u8, records: &[Record]) {
    let (signer, group) = (SigningKey::from_bytes(&[number; 32]), rig.folder.group);
    let signed = Vec::from_iter(records.iter().map(|it| it.sign(&signer, group, 0)));
    let sealer = Sealer::new(Kind::Log, &key_of(rig, number), group, 0).unwrap();
    rig.storage.plant(
        Kind::Log,
        sealer.finish(&record::encode_payload(&signed)).unwrap(),
    );
}

#[test]
fn a_removed_member_opens_no_later_object_even_through_a_device_that_lags() {
    let (mut rig, old, new) = (Rig::new(), noise(1, 100), noise(2, 100));
    rig.folder
        .change_members(|access| access.members.extend([device(3)]));
    rig.folder.save([("old", &old)]);
    rig.update();
    let (mut lagging, before, logs) = (rig.other(2), rig.folder.files(), rig.storage.ids(Kind::Log).len());
    rig.folder.remove(3);
    rig.folder.save([("new", &new)]);
    rig.update();
    let later = rig.storage.ids(Kind::Log).len() - logs;
    // It reads the newer objects, but cannot apply the removal in them.
    lagging
        .folder
        .change_members(|access| access.members.extend([device(4)]));
    assert_eq!(
        (
            lagging.read(Depth::Listing).unwrap().waiting,
            lagging.update().unreadable
        ),
        (2, 0)
    );
    assert_eq!(rig.export(&[3; 32]), (before, later));
    assert!(!rig.has(&[3; 32], &new) && rig.has(&[2; 32], &new));
    assert!(rig.has(&[4; 32], &noise(1, 100)) && !rig.has(&[4; 32], &new));
    let packs = rig.storage.ids(Kind::Pack);
    lagging.folder.imports = true;
    assert!(lagging.update().is_complete() && rig.storage.ids(Kind::Pack) == packs);
    assert_eq!(
        (lagging.download(), rig.export(&[3; 32]).0.len()),
        (rig.folder.files(), 1)
    );
    assert!(rig.has(&[4; 32], &new) && !rig.has(&[3; 32], &new));
}

#[test]
fn a_new_phrase_opens_everything_that_the_writer_relies_on() {
    let mut first = Rig::new();
    first.folder.save([("old", &noise(1, 100))]);
    first.update();
    let (mut second, packs) = (first.other(2), first.storage.ids(Kind::Pack));
    second
        .folder
        .change_members(|access| access.recovery_keys.push((device(201), String::new())));
    assert!(second.export(&[201; 32]).0.is_empty());
    assert!(second.update().is_complete());
    assert_eq!(
        (second.export(&[201; 32]), second.storage.ids(Kind::Pack)),
        ((second.folder.files(), 0), packs)
    );
}

#[test]
fn two_writers_come_to_rest_and_a_removed_writers_packs_are_verified_not_uploaded_again() {
    let mut first = Rig::new();
    first.folder.save([("file", &noise(1, MIB + 1))]);
    first.update();
    let (mut second, packs) = (first.other(2), first.storage.ids(Kind::Pack));
    let mut counts = Vec::new();
    for _ in 0..3 {
        assert!(second.update().is_complete() && first.update().is_complete());
        counts.push(first.storage.count());
    }
    assert_eq!(counts[0], counts[2]);
    second.folder.remove(1);
    second.folder.lose(&noise(1, MIB + 1));
    assert!(second.update().is_complete());
    assert_eq!(second.storage.ids(Kind::Pack), packs);
    second.assert_survives_any_single_loss();
}

#[test]
fn a_former_members_claims_replace_no_upload_and_hide_nothing() {
    let (mut rig, small, large) = (Rig::new(), noise(1, 100), noise(2, MIB + 1));
    rig.update();
    rig.folder.remove(2);
    let mut builder = PackBuilder::new(&key_of(&rig, 2), rig.folder.group).unwrap();
    builder
        .add(Chunk::new(*blake3::hash(b"other").as_bytes(), 0, 1), b"other")
        .unwrap();
    let (mut pack, bytes) = builder.finish().unwrap();
    rig.storage.plant(Kind::Pack, bytes);
    pack.entries[..32].copy_from_slice(blake3::hash(&small).as_bytes());
    let manifest = Record::Manifest {
        content: ContentHash::of(&large),
        first: 0,
        hashes: vec![[1; 32]; 2],
    };
    plant(&rig, 2, &[Record::Pack(pack), manifest, Record::Unknown(200)]);
    rig.folder.save([("large", &large), ("small", &small)]);
    assert!(rig.update().is_complete());
    let packs = rig.storage.ids(Kind::Pack);
    plant(
        &rig,
        2,
        &[Record::Marked(
            crate::record::Mark::Replaced,
            packs.iter().map(|id| id.name).collect(),
        )],
    );
    rig.update();
    assert!(rig.storage.ids(Kind::Pack) == packs && rig.export(&PHRASE).0 == rig.folder.files());
}

#[test]
fn a_writer_stops_only_at_a_critical_record_of_a_later_release() {
    let mut rig = Rig::new();
    rig.update();
    plant(&rig, 2, &[Record::Unknown(127)]);
    assert!(rig.update().faults.is_empty());
    plant(&rig, 2, &[Record::Unknown(200)]);
    for _ in 0..2 {
        assert!(matches!(rig.try_update(Depth::Listing), Err(Error::Newer)));
    }
}
