//! File systems that cannot exchange two names.

use super::*;

impl Rig {
    fn plain() -> Self {
        let mut rig = Self::new();
        rig.installer.as_mut().unwrap().plain = true;
        rig
    }
}

#[test]
fn a_file_system_that_cannot_exchange_loses_nothing_either() {
    let rig = Rig::plain();
    fs::write(rig.path("p"), "old").unwrap();
    let outcome = rig.install_one(rig.put_bytes("p", "new"));
    assert!(matches!(outcome, InstallOutcome::Done(_)), "{outcome:?}");
    assert!(rig.read("p") == "new" && rig.all_bytes().contains(&"old".into()));

    for step in [Step::Checked, Step::Aside] {
        let rig = Rig::plain();
        fs::write(rig.path("p"), "old").unwrap();
        let job = rig.put_bytes("p", "new");
        rig.at(step, save(rig.path("p"), "save"));
        assert_eq!(rig.install_one(job), InstallOutcome::Changed);
        assert_eq!(rig.read("p"), "save", "{step:?}");
        rig.sweep();
        if step == Step::Aside {
            assert!(rig.all_bytes().contains(&"old".into()), "{:?}", rig.all_bytes());
        }
    }
}

#[test]
fn a_crash_while_the_old_file_is_aside_brings_it_back() {
    quiet_panics();
    for user in [false, true] {
        let mut rig = Rig::plain();
        fs::write(rig.path("p"), "old").unwrap();
        let job = rig.put_bytes("p", "new");
        let path = rig.path("p");
        rig.hook(move |step, _| {
            if step == Step::Aside {
                if user {
                    fs::write(&path, "save").unwrap();
                }
                panic!("killed");
            }
        });
        let jobs = [job];
        std::panic::catch_unwind(AssertUnwindSafe(|| rig.wt().install(&jobs))).unwrap_err();
        rig.start();
        let recovery = rig.wt().recover().unwrap();
        assert_eq!(rig.read("p"), if user { "save" } else { "new" });
        assert_eq!(recovery.installs.len(), usize::from(!user));
        settle(&mut rig, recovery);
        assert!(rig.all_bytes().contains(&"old".into()));
    }
}

#[test]
fn a_rename_made_of_link_and_unlink_is_finished() {
    quiet_panics();
    let mut rig = Rig::new();
    let job = rig.put_bytes("p", "new");
    let tmp = rig.path(".p2p-sync/tmp");
    let path = rig.path("p");
    rig.hook(move |step, _| {
        if step == Step::Checked {
            let slot = fs::read_dir(&tmp).unwrap().next().unwrap().unwrap().path();
            fs::hard_link(slot, &path).unwrap();
            panic!("killed");
        }
    });
    let jobs = [job];
    std::panic::catch_unwind(AssertUnwindSafe(|| rig.wt().install(&jobs))).unwrap_err();
    rig.start();
    let recovery = rig.wt().recover().unwrap();
    assert_eq!(recovery.installs.len(), 1);
    settle(&mut rig, recovery);
    assert_eq!(rig.read("p"), "new");
}

#[test]
fn a_directory_gives_way_to_a_file_if_nothing_lies_in_it() {
    let rig = Rig::plain();
    fs::create_dir(rig.path("p")).unwrap();
    let job = rig.put_bytes("p", "new");
    fs::write(rig.path("p/users"), "stays").unwrap();
    let outcome = rig.install_one(job.clone());
    assert!(matches!(outcome, InstallOutcome::NotEmpty(_)), "{outcome:?}");
    assert_eq!(rig.read("p/users"), "stays");
    fs::remove_file(rig.path("p/users")).unwrap();
    let outcome = rig.install_one(job);
    assert!(matches!(outcome, InstallOutcome::Done(_)), "{outcome:?}");
    assert_eq!(rig.read("p"), "new");
}
