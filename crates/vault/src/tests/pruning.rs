//! Prunes, purges, and giving up damaged objects.

use std::collections::BTreeSet;
use std::sync::atomic::Ordering;
use std::sync::{Arc, Mutex};

use p2p_sync_core::ids::{ContentHash, EventId};

use super::MIB;
use super::members::plant;
use super::rig::{PHRASE, Rig, device, noise};
use super::syncing::pair;
use crate::record::{Mark, Record};
use crate::{DAY_MS, Depth, Error, Kind, Prune, Pruning, lock};

/// 10 January 2027, at noon.
pub(super) const START_MS: u64 = 1_799_582_400_000;

fn started() -> Rig {
    let mut rig = Rig::new();
    (rig.now_ms, rig.folder.wall_ms) = (START_MS, START_MS);
    rig
}

impl Rig {
    pub(super) fn pass(&mut self, days: u64) {
        for _ in 0..days {
            (self.now_ms, self.folder.wall_ms) = (self.now_ms + DAY_MS, self.folder.wall_ms + DAY_MS);
            self.writer.keep_time(self.now_ms).unwrap();
        }
    }

    pub(super) fn prune(&mut self, mode: Prune) -> Result<Pruning, Error> {
        self.run(|writer, source| writer.prune(source, mode))
    }

    pub(super) fn purge(&mut self, versions: &[&Vec<u8>]) -> Result<(), Error> {
        let erasure = &mut self.folder.erasure;
        let contents = BTreeSet::from_iter(versions.iter().map(|it| ContentHash::of(it)));
        erasure.erased.extend(&contents);
        erasure.purged.extend(&contents);
        erasure.due = [(EventId::new([1; 32]), contents)].into();
        self.run(|writer, source| writer.purge(source))
            .map(|done| assert_eq!(done.len(), 1))
    }

    fn store(&mut self, name: &str, bytes: &Vec<u8>) {
        self.folder.save([(name, bytes)]);
        assert!(self.update().faults.is_empty());
    }

    fn prune_twice(&mut self) {
        self.prune(Prune::Now).unwrap();
        self.pass(7);
        self.prune(Prune::Scheduled).unwrap();
    }

    fn holds<const N: usize>(&self, versions: [&Vec<u8>; N]) -> [bool; N] {
        versions.map(|it| self.has(&PHRASE, it))
    }
}

/// Returns a vault with one pack that has a current file and an expired version.
fn with_garbage() -> (Rig, Vec<u8>) {
    let (mut rig, old) = (started(), noise(1, 50_000));
    rig.folder.save([("edited", &old), ("same", &noise(2, 50_000))]);
    rig.update();
    rig.store("edited", &noise(3, 100));
    rig.folder.lose_old_versions();
    rig.pass(33);
    (rig, old)
}

#[track_caller]
fn assert_refused<T: std::fmt::Debug>(result: Result<T, Error>, words: &str) {
    assert!(
        matches!(&result, Err(Error::Refused(why)) if why.contains(words)),
        "{result:?}"
    );
}

#[test]
fn an_expired_version_is_deleted_a_week_after_its_retirement_and_nobody_misses_it() {
    let (mut rig, old) = with_garbage();
    let (mut other, before) = (rig.other(2), rig.storage.objects());
    other.update();
    let (objects, preview) = (rig.storage.count(), rig.prune(Prune::DryRun).unwrap());
    assert!(preview.is_due && (50_000..55_000).contains(&preview.retired) && rig.storage.count() == objects);
    assert!(rig.prune(Prune::Scheduled).unwrap().retired > 100_000);
    rig.pass(6);
    assert!(
        rig.prune(Prune::Now).unwrap().deleted == 0
            && before.keys().all(|id| rig.storage.objects().contains_key(id))
    );
    rig.pass(1);
    assert!(rig.prune(Prune::Scheduled).unwrap().deleted > 100_000 && !rig.has(&PHRASE, &old));
    // The retirement outlasts its writer's membership.
    other.folder.remove(1);
    // A check does not upload it again.
    rig.folder.gain(&old);
    let objects = rig.storage.ids(Kind::Pack);
    for device in [&mut rig, &mut other] {
        let outcome = device.try_update(Depth::Data).unwrap();
        assert!(
            outcome.faults.is_empty()
                && outcome.missing.is_empty()
                && device.storage.ids(Kind::Pack) == objects
        );
    }
    other.assert_survives_any_single_loss();
}

#[test]
fn versions_stay_for_30_days_and_those_of_month_ends_for_a_year() {
    let (mut rig, versions) = (started(), [1, 2, 3, 4].map(|it| noise(it, 1000)));
    // The second one stands from 20 January to 9 February.
    for (bytes, days) in versions.iter().zip([10, 20, 3, 23]) {
        rig.store("file", bytes);
        rig.pass(days);
    }
    rig.prune_twice();
    assert_eq!(rig.holds(versions.each_ref()), [false, true, true, true]);
    rig.pass(325);
    rig.prune_twice();
    assert_eq!(rig.holds(versions.each_ref()), [false, true, false, true]);
    rig.pass(7);
    rig.prune_twice();
    assert_eq!(rig.holds(versions.each_ref()), [false, false, false, true]);
}

#[test]
fn a_wrong_clock_expires_nothing_and_ends_no_wait() {
    let (mut rig, old) = with_garbage();
    let recent = noise(3, 100);
    rig.store("edited", &noise(4, 100));
    rig.prune(Prune::Now).unwrap();
    for _ in 0..50 {
        for now_ms in [START_MS + 400 * DAY_MS, START_MS - 400 * DAY_MS] {
            rig.now_ms = now_ms;
            rig.prune(Prune::Now).unwrap();
        }
    }
    assert_eq!(rig.holds([&old, &recent]), [true, true]);
}

#[test]
fn the_newest_stored_version_stands_in_for_one_that_was_never_uploaded() {
    let (mut rig, versions) = (started(), [1, 2, 3].map(|it| noise(it, 1000)));
    versions[..2].iter().for_each(|it| rig.store("file", it));
    rig.folder.save([("file", &versions[2])]);
    rig.folder.lose(&versions[2]);
    rig.update();
    rig.pass(33);
    rig.prune_twice();
    assert_eq!(rig.holds(versions.each_ref()), [false, true, false]);
}

#[test]
fn a_chunk_that_is_needed_again_is_saved_from_its_retired_pack() {
    let (mut rig, old) = with_garbage();
    rig.prune(Prune::Now).unwrap();
    rig.folder.save([("restored", &old)]);
    rig.folder.lose(&old);
    assert_eq!(rig.update().missing.len(), 1, "nobody relies on a retired pack");
    rig.pass(7);
    assert!(rig.prune(Prune::Scheduled).unwrap().deleted > 0 && rig.update().is_complete());
    rig.assert_survives_any_single_loss();
}

#[test]
fn a_writer_that_sleeps_through_a_whole_prune_uploads_what_it_had_relied_on() {
    for step in 0..12 {
        let (pruner, old) = with_garbage();
        let (folder, storage) = (pruner.folder.clone(), pruner.storage.clone());
        let state = Arc::new(Mutex::new((pruner, usize::MAX)));
        let shared = state.clone();
        let gate = move || {
            let (pruner, countdown) = &mut *lock(&shared);
            if *countdown == 0 {
                pruner.folder.imports = true;
                pruner.prune_twice();
            }
            *countdown = countdown.wrapping_sub(1);
            Ok(())
        };
        let mut writer = Rig::with(folder, Arc::new(storage.behind(gate)), 2);
        writer.update();
        writer.folder.save([("restored", &old)]);
        writer.folder.save([("restored", &noise(9, 10))]);
        lock(&state).1 = step;
        assert!(
            writer.update().is_complete() && writer.has(&PHRASE, &old),
            "{step}"
        );
    }
}

#[test]
fn a_damaged_copy_does_not_replace_the_retired_pack() {
    let (mut rig, _) = with_garbage();
    let before = rig.storage.ids(Kind::Pack);
    rig.prune(Prune::Now).unwrap();
    let copy = rig
        .storage
        .ids(Kind::Pack)
        .into_iter()
        .find(|id| !before.contains(id));
    rig.storage.flip(copy.unwrap(), 100);
    rig.pass(7);
    assert!(rig.prune(Prune::Scheduled).unwrap().deleted > 0);
    assert!(rig.export(&PHRASE).0 == rig.folder.files());
}

#[test]
fn a_pack_with_an_unreadable_needed_chunk_stays_until_it_is_forgotten() {
    let (mut rig, _) = with_garbage();
    rig.folder.lose(&noise(2, 50_000));
    let pack = rig
        .storage
        .objects()
        .into_iter()
        .find(|(_, bytes)| bytes.len() > 100_000)
        .unwrap()
        .0;
    for at in [100, 90_000] {
        rig.storage.flip(pack, at);
    }
    rig.prune_twice();
    assert!(rig.storage.objects().contains_key(&pack) && rig.update().faults[0].object == pack);
    let forget = |rig: &mut Rig, path: &str, is_dry_run| {
        rig.run(|writer, source| writer.forget(source, path, is_dry_run))
    };
    assert_refused(forget(&mut rig, "packs/other", false), "No damaged");
    for is_dry_run in [true, false] {
        let lost = forget(&mut rig, &pack.to_string(), is_dry_run).unwrap().unwrap();
        let lost = Vec::from_iter(lost.iter().map(|it| (it.path.to_string(), it.is_current)));
        assert_eq!(lost, [("edited".to_owned(), false), ("same".to_owned(), true)]);
        assert_eq!(rig.storage.objects().contains_key(&pack), is_dry_run);
    }
    let outcome = rig.try_update(Depth::Data).unwrap();
    assert!(outcome.faults.is_empty() && outcome.missing.len() == 1);
}

#[test]
fn nothing_is_deleted_while_a_record_is_unreadable_or_a_mass_change_is_held() {
    let (mut rig, old) = with_garbage();
    rig.prune(Prune::Now).unwrap();
    rig.pass(7);
    rig.folder.erasure.is_frozen = true;
    assert_refused(rig.prune(Prune::Now), "mass change");
    assert_refused(rig.purge(&[&old]), "mass change");
    rig.folder.erasure.is_frozen = false;

    let mut later = rig.storage.objects()[&rig.storage.ids(Kind::Log)[0]].clone();
    later[4] = 2;
    let locked = rig.storage.plant(Kind::Log, later);
    assert_refused(rig.prune(Prune::Now), "cannot read");
    rig.storage.replace(locked, None);

    let damaged = rig.storage.ids(Kind::Log)[0];
    rig.storage.flip(damaged, 60);
    rig.try_update(Depth::Log).unwrap();
    assert_refused(rig.prune(Prune::Now), &format!("--forget {damaged}"));
    assert_refused(rig.purge(&[&old]), "--forget");
    assert!(rig.has(&PHRASE, &old));
    assert_eq!(
        rig.run(|writer, source| writer.forget(source, &damaged.to_string(), false))
            .unwrap(),
        None
    );
    assert!(rig.prune(Prune::Now).unwrap().deleted > 0);
    rig.assert_survives_any_single_loss();
}

#[test]
fn only_an_admin_or_the_only_writer_prunes_and_a_stranger_retires_nothing() {
    let (mut rig, old) = with_garbage();
    rig.folder.change_members(|access| access.admins.clear());
    rig.prune(Prune::DryRun).unwrap();
    rig.other(2).update();
    assert_refused(rig.prune(Prune::Now), "only an admin");
    // Any member carries out an admin's purge.
    rig.purge(&[&old]).unwrap();
    assert!(!rig.has(&PHRASE, &old));
    let packs = rig.storage.ids(Kind::Pack);
    // It has a key, but the ledger does not know it.
    rig.folder
        .change_members(|access| (access.known, access.writers) = ([device(1)].into(), [device(1)].into()));
    plant(
        &rig,
        2,
        &[Record::Marked(
            Mark::Retired,
            packs.iter().map(|id| id.name).collect(),
        )],
    );
    assert!(rig.update().is_complete() && rig.storage.ids(Kind::Pack) == packs);
}

#[test]
fn any_member_can_make_the_vault_keep_everything_until_it_or_an_admin_ends_that() {
    let (mut admin, old) = with_garbage();
    admin
        .folder
        .change_members(|access| access.admins = [device(1)].into());
    let mut editor = admin.other(2);
    let set = |rig: &mut Rig, keeps_all| rig.run(|writer, source| writer.set_keeps_all(source, keeps_all));
    admin.prune(Prune::Now).unwrap();
    set(&mut editor, true).unwrap();
    admin.pass(7);
    assert_refused(admin.prune(Prune::Now), "keeps everything");
    set(&mut editor, false).unwrap();
    admin.prune(Prune::DryRun).unwrap();
    set(&mut admin, true).unwrap();
    assert_refused(set(&mut editor, false), "Another device");
    assert_refused(admin.prune(Prune::Scheduled), "keeps everything");
    assert!(admin.has(&PHRASE, &old));
    set(&mut admin, false).unwrap();
    assert!(admin.prune(Prune::Scheduled).unwrap().deleted > 0);
}

#[test]
fn storage_that_forbids_deletion_gets_no_copies_and_confirms_no_purge() {
    let (mut rig, old) = with_garbage();
    rig.storage.forbids_deletion.store(true, Ordering::Relaxed);
    let objects = rig.storage.count();
    for mode in [Prune::Scheduled, Prune::Now, Prune::DryRun] {
        assert_refused(rig.prune(mode), "forbids deletion");
    }
    assert_refused(rig.purge(&[&old]), "forbids deletion");
    assert!(rig.update().is_complete() && rig.storage.count() == objects + 1);
    rig.storage.forbids_deletion.store(false, Ordering::Relaxed);
    rig.purge(&[&old]).unwrap();
}

#[test]
fn a_purge_erases_only_its_own_chunks_at_once_and_they_are_never_uploaded_again() {
    let (mut rig, mut other) = pair();
    let (secret, neighbour, shared) = (noise(1, 2 * MIB + 9), noise(2, 100), noise(3, 100));
    let mut edited = secret.clone();
    edited[0] ^= 1;
    rig.folder
        .save([("file", &secret), ("old", &neighbour), ("copy", &shared)]);
    // An interrupted upload leaves a pack that no record describes.
    rig.storage.fail_after(Some((0, true)));
    rig.try_update(Depth::Listing).unwrap_err();
    rig.storage.fail_after(None);
    rig.store("file", &shared);
    rig.folder.save([("file", &edited), ("old", &shared)]);
    rig.update();
    other.update();
    rig.purge(&[&secret, &shared]).unwrap();
    let outcome = rig.try_update(Depth::Data).unwrap();
    assert!(
        outcome.faults.is_empty()
            && other.update().faults.is_empty()
            && other.download() == rig.folder.files()
    );
    assert_eq!(
        rig.holds([&secret, &neighbour, &shared, &edited]),
        [false, true, true, true]
    );
    rig.assert_survives_any_single_loss();
}

#[test]
fn a_purge_is_repeated_on_a_second_disk() {
    let (mut rig, secret) = with_garbage();
    let second = rig.storage.objects();
    rig.purge(&[&secret]).unwrap();
    rig.folder.erasure.due.clear();
    rig.update();
    assert!(!rig.writer.must_repeat_purges());
    for id in rig.storage.objects().keys().chain(second.keys()) {
        rig.storage.replace(*id, second.get(id).cloned());
    }
    rig.update();
    assert!(rig.has(&PHRASE, &secret) && rig.writer.must_repeat_purges());
    rig.run(|writer, source| writer.purge(source)).unwrap();
    assert!(!rig.has(&PHRASE, &secret) && rig.export(&PHRASE).0 == rig.folder.files());
}

/// A cloud drive may show neither device what the other does.
#[test]
fn two_purges_that_cannot_see_each_other_lose_nothing() {
    let (mut first, secrets) = (started(), [1, 2].map(|it| noise(it, 100)));
    first
        .folder
        .save([("a", &secrets[0]), ("b", &secrets[1]), ("kept", &noise(3, 100))]);
    first.folder.save([("a", &noise(4, 9)), ("b", &noise(5, 9))]);
    first.update();
    let mut second = first.other(2);
    second.update();
    for round in 0..2 {
        let (before, mut ends) = (first.storage.objects(), Vec::new());
        for (index, rig) in [&mut first, &mut second].into_iter().enumerate() {
            rig.purge(&[&secrets[(index + round) % 2]]).unwrap();
            let end = rig.storage.objects();
            end.keys()
                .chain(before.keys())
                .for_each(|id| drop(rig.storage.replace(*id, before.get(id).cloned())));
            ends.push(end);
        }
        for (id, bytes) in ends.iter().flatten().chain(&before) {
            let is_deleted = before.contains_key(id) && !ends.iter().all(|end| end.contains_key(id));
            first.storage.replace(*id, (!is_deleted).then(|| bytes.clone()));
        }
    }
    assert!(first.export(&PHRASE).0 == first.folder.files() && first.holds(secrets.each_ref()) == [false; 2]);
}
