//! Objects that are damaged, missing or forged.

use super::MIB;
use super::rig::{PHRASE, Rig, noise};
use crate::object::HEADER_LEN;
use crate::{Depth, Kind};

fn filled() -> Rig {
    let mut rig = Rig::new();
    rig.folder.save([("a", &noise(1, 300)), ("b", &noise(2, 300))]);
    rig.update();
    rig.folder.save([("c", &noise(3, MIB + 1))]);
    rig.update();
    rig
}

#[test]
fn any_damaged_or_missing_object_is_reported_and_replaced() {
    for number in 0..filled().storage.count() {
        for harm in 0..6 {
            let mut rig = filled();
            let (id, bytes) = rig.storage.objects().into_iter().nth(number).unwrap();
            match harm {
                0 => drop(rig.storage.replace(id, None)),
                1 => drop(rig.storage.replace(id, Some(bytes[..bytes.len() / 2].to_vec()))),
                _ => rig
                    .storage
                    .flip(id, [4, 30, HEADER_LEN + 9, bytes.len() - 1][harm - 2]),
            }
            if id.kind != Kind::Pack {
                assert!(
                    rig.export(&PHRASE) == (rig.folder.files(), usize::from(harm > 0)),
                    "{id} {harm}"
                );
            }
            let depth = match (harm, id.kind) {
                (0 | 1, _) => Depth::Listing,
                (_, Kind::Pack) => Depth::Data,
                _ => Depth::Log,
            };
            let outcome = rig.try_update(depth).unwrap();
            let faults = Vec::from_iter(
                outcome
                    .faults
                    .iter()
                    .map(|it| (it.object, it.is_missing, it.lost_chunks)),
            );
            assert!(
                outcome.is_complete() && faults == [(id, harm == 0, 0)],
                "{id} {harm}: {faults:?}"
            );
            assert_eq!(rig.update().faults, outcome.faults);
            rig.writer.set_reported().unwrap();
            let objects = rig.storage.count();
            // A damaged log object stays listed, because it blocks prunes.
            let listed = rig.try_update(Depth::Data).unwrap().faults;
            assert!(listed.iter().all(|it| it.object == id && !it.is_unreported));
            assert_eq!(
                (listed.len(), rig.storage.count()),
                (usize::from(id.kind == Kind::Log && harm > 0), objects)
            );
            rig.assert_survives_any_single_loss();
        }
    }
}

#[test]
fn a_flipped_bit_costs_one_file_and_its_neighbours_are_salvaged() {
    let (mut rig, files) = (Rig::new(), [1, 2, 3].map(|seed| noise(seed, 300)));
    rig.folder.save(["a", "b", "c"].into_iter().zip(&files));
    rig.update();
    files.iter().for_each(|bytes| rig.folder.lose(bytes));
    let pack = rig.storage.ids(Kind::Pack)[0];
    rig.storage.flip(pack, HEADER_LEN + 400);
    assert_eq!(
        files.each_ref().map(|bytes| rig.has(&PHRASE, bytes)),
        [true, false, true]
    );
    let outcome = rig.try_update(Depth::Data).unwrap();
    assert_eq!((outcome.missing.len(), outcome.faults[0].lost_chunks), (1, 1));
    rig.writer.set_reported().unwrap();
    assert_eq!(rig.update().faults.len(), 1, "a loss stays listed");
    // Another writer learns of the damage from the log, and has the file.
    let mut other = rig.other(2);
    other.folder.gain(&files[1]);
    assert!(other.update().is_complete() && rig.update().is_complete());
    rig.storage.replace(pack, None);
    assert_eq!(rig.export(&PHRASE), (rig.folder.files(), 0));
}

#[test]
fn a_vault_that_lost_its_keys_and_log_is_restored_without_uploading_a_chunk() {
    let mut rig = filled();
    let packs = rig.storage.ids(Kind::Pack);
    for id in [Kind::Key, Kind::Log]
        .into_iter()
        .flat_map(|kind| rig.storage.ids(kind))
    {
        rig.storage.replace(id, None);
    }
    assert!(rig.update().is_complete());
    assert_eq!(rig.storage.ids(Kind::Pack), packs);
    rig.assert_survives_any_single_loss();
}

#[test]
fn a_pack_that_no_record_names_is_read_through_its_footer() {
    let (mut rig, bytes) = (filled(), noise(9, 100));
    rig.folder.save([("d", &bytes)]);
    rig.storage.fail_after(Some((1, false)));
    assert!(rig.try_update(Depth::Listing).is_err() && rig.has(&PHRASE, &bytes));
}

#[test]
fn forged_and_oversized_objects_are_refused_and_harm_nothing() {
    let mut rig = filled();
    let mut forged = Vec::new();
    for kind in [Kind::Key, Kind::Log] {
        let mut bytes = rig.storage.objects()[&rig.storage.ids(kind)[0]].clone();
        *bytes.last_mut().unwrap() ^= 1;
        let wraps = [&b"p2pV\x01\x00"[..], &[7; 48], &[0xff; 2], &noise(1, 112 << 16)].concat();
        for bytes in [bytes, wraps, Vec::new(), noise(1, 1000), vec![0; (32 << 20) + 1]] {
            forged.push(rig.storage.plant(kind, bytes));
        }
    }
    assert!(rig.export(&PHRASE) == (rig.folder.files(), forged.len()));
    let mut faults = Vec::from_iter(rig.update().faults.iter().map(|fault| fault.object));
    faults.sort();
    forged.sort();
    assert_eq!(faults, forged);
    assert!(rig.export(&PHRASE) == (rig.folder.files(), 0));
}
