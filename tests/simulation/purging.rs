//! Purges: what they cover, when a device confirms, and the guard against a compromised admin.

use p2p_sync_core::access::Role;
use p2p_sync_core::engine::purging::{MAX_FILES, PurgeOutcome, PurgeStage};
use p2p_sync_core::engine::{Command, CommandError, CommandId, Input, VaultErasure};
use p2p_sync_core::ids::ContentHash;
use p2p_sync_core::rel_path::RelPath;

use crate::test_group::{File, TestGroup};

const ID: CommandId = CommandId(1 << 40);
const DAY_MS: u64 = 24 * 3_600_000;

fn path(number: u64) -> RelPath {
    RelPath::parse(format!("f{number}")).expect("a valid path")
}

fn save(group: &mut TestGroup, files: std::ops::Range<u64>, version: u64) {
    let found: Vec<_> = files
        .map(|n| {
            (
                path(n),
                Some(File {
                    ino: n + 1,
                    content: n * 10 + version,
                }),
            )
        })
        .collect();
    group.report(0, &found);
    group.pass(60_000);
}

fn hash(content: u64) -> ContentHash {
    ContentHash::of(&content.to_be_bytes())
}

fn act(group: &mut TestGroup, index: usize, input: Input) {
    group.tell(index, input);
    group.pass(2_000);
}

fn purge(group: &mut TestGroup, index: usize, file: u64) {
    let command = Command::Purge(path(file));
    act(group, index, Input::Command { id: ID, command });
}

/// Carries out a device's jobs as if each covered the old versions of one file; returns the erased contents.
fn erase(group: &mut TestGroup, index: usize) -> Vec<ContentHash> {
    group.pass(70_000);
    let mut erased = Vec::new();
    while let Some(job) = group.devices[index].jobs.purge.take() {
        let mut outcome = PurgeOutcome::OverLimit;
        if job.max_files > 0 {
            erased.extend(job.contents.iter().copied());
            outcome = PurgeOutcome::Erased { files: 1 };
        }
        act(group, index, Input::Purged(job, outcome));
    }
    erased
}

#[test]
fn a_late_viewer_installs_then_erases_then_confirms() {
    let mut group = TestGroup::pair_as(Role::Viewer);
    save(&mut group, 0..1, 1);
    group.disconnect(0, 1);
    save(&mut group, 0..1, 2);
    purge(&mut group, 0, 0);
    assert_eq!(erase(&mut group, 0), [hash(1)]);
    save(&mut group, 0..1, 3);
    save(&mut group, 0..1, 4);
    group.holds_installs = true;
    group.connect(0, 1);
    assert_eq!(erase(&mut group, 1), [], "the secret is still in the folder");
    group.holds_installs = false;
    group.let_install();
    group.pass(70_000);
    assert!(group.devices[1].jobs.purge.take().is_some());
    group.restart(1);
    group.connect(0, 1);
    assert_eq!(
        group.devices[0].engine.purges()[0].waiting,
        [group.devices[1].id()]
    );
    assert_eq!(
        erase(&mut group, 1),
        [hash(1)],
        "repeated after the crash; newer versions stay"
    );
    for device in &group.devices {
        assert_eq!(device.engine.purges()[0].confirmed.len(), 2);
    }
}

#[test]
fn an_editor_cannot_purge_and_an_older_release_purges_after_its_upgrade() {
    let mut group = TestGroup::pair();
    save(&mut group, 0..1, 1);
    save(&mut group, 0..1, 2);
    purge(&mut group, 1, 0);
    assert_eq!(
        group.devices[1].replies.pop(),
        Some(Err(CommandError::NotAllowed))
    );
    group.restart_with(1, |config| config.emulated_release = Some(Vec::from([24])));
    group.connect(0, 1);
    purge(&mut group, 0, 0);
    assert_eq!(erase(&mut group, 1), []);
    group.restart(1);
    assert_eq!(erase(&mut group, 1), [hash(1)]);
}

#[test]
fn purges_beyond_the_allowance_stay_held_until_the_user_answers() {
    let mut group = TestGroup::pair();
    save(&mut group, 0..MAX_FILES + 2, 1);
    save(&mut group, 0..MAX_FILES + 2, 2);
    (0..MAX_FILES).for_each(|file| purge(&mut group, 0, file));
    assert_eq!(erase(&mut group, 1).len() as u64, MAX_FILES);
    group.restart(1);
    group.connect(0, 1);
    purge(&mut group, 0, MAX_FILES);
    assert_eq!(erase(&mut group, 1), [], "a restart does not renew the allowance");
    group.disconnect(0, 1);
    group.pass(8 * DAY_MS);
    group.connect(0, 1);
    purge(&mut group, 0, MAX_FILES + 1);
    assert_eq!(
        erase(&mut group, 1),
        [],
        "nor does waiting, while a purge is held"
    );
    let held = group.devices[1].engine.purges().split_off(MAX_FILES as usize);
    for (report, approve) in held.iter().zip([true, false]) {
        assert_eq!(report.stage, PurgeStage::Held);
        let command = Command::ReviewPurges {
            purges: vec![report.id],
            approve,
        };
        act(&mut group, 1, Input::Command { id: ID, command });
    }
    assert_eq!(erase(&mut group, 1), [hash(MAX_FILES * 10 + 1)]);
    assert_eq!(group.devices[1].engine.held_purges(), 0);
}

#[test]
fn a_purge_during_a_mass_change_is_held() {
    let mut group = TestGroup::pair();
    save(&mut group, 0..300, 1);
    group.pass(2 * DAY_MS);
    // A compromised device does not guard itself.
    group.reconfigure(0, |config| config.mass_guard = None);
    save(&mut group, 0..300, 2);
    assert!(group.devices[1].engine.needs_all_versions());
    purge(&mut group, 0, 0);
    assert_eq!(erase(&mut group, 1), []);
    assert_eq!(
        group.devices[1].engine.held_purges(),
        1,
        "{:?}",
        group.devices[0].replies.last()
    );
}

#[test]
fn a_purge_by_an_admin_who_was_demoted_meanwhile_erases_nothing() {
    for at_once in [true, false] {
        let mut group = TestGroup::pair_as(Role::Admin);
        save(&mut group, 0..1, 1);
        save(&mut group, 0..1, 2);
        group.disconnect(0, 1);
        purge(&mut group, 1, 0);
        assert_eq!(group.devices[1].engine.purges().len(), 1);
        group
            .change_role(0, 1, Role::Editor, at_once)
            .expect("the owner may");
        group.connect(0, 1);
        assert_eq!(erase(&mut group, 0), []);
        assert_eq!(group.devices[0].engine.held_purges(), usize::from(!at_once));
    }
}

#[test]
fn a_device_with_a_vault_confirms_only_after_the_vault_is_erased_or_removed() {
    let mut group = TestGroup::pair();
    group.set_vault(1, Some(b"/usb"));
    save(&mut group, 0..1, 1);
    save(&mut group, 0..1, 2);
    purge(&mut group, 0, 0);
    assert_eq!([erase(&mut group, 0), erase(&mut group, 1)], [[hash(1)]; 2]);
    for device in &group.devices {
        assert_eq!(device.engine.purges()[0].waiting, [group.devices[1].id()]);
    }
    let due = erasure(&mut group, 1);
    assert_eq!((due.due.len(), &due.erased), (1, &[hash(1)].into()));

    save(&mut group, 0..1, 3);
    purge(&mut group, 0, 0);
    let ordered = erasure(&mut group, 1);
    assert_eq!(
        (&ordered.due, &ordered.erased, ordered.purged.len()),
        (&due.due, &due.erased, 2)
    );
    erase(&mut group, 0);
    erase(&mut group, 1);
    act(&mut group, 1, Input::VaultErased(due.due.into_keys().collect()));
    let waiting = |group: &TestGroup| {
        Vec::from_iter(group.devices[0].engine.purges().iter().map(|it| it.waiting.len()))
    };
    assert_eq!(waiting(&group), [0, 1]);
    group.set_vault(1, None);
    assert_eq!(waiting(&group), [0, 0]);
}

fn erasure(group: &mut TestGroup, index: usize) -> VaultErasure {
    group.pass(2_000);
    let device = &group.devices[index];
    device.engine.vault_erasure(device.store.durable())
}
