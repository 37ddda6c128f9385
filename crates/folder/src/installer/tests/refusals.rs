//! Disks and journals that refuse operations.

use super::*;

#[test]
fn a_move_whose_mode_or_time_the_disk_refuses_did_not_happen() {
    for over in [None, Some("there")] {
        let mut rig = Rig::new();
        rig.install_one(rig.put_bytes("from", "bytes"));
        over.into_iter()
            .for_each(|old| fs::write(rig.path("to"), old).unwrap());
        rig.installer.as_mut().unwrap().refuses_meta = true;
        let outcome = rig.install_one(rig.move_job("from", "to", file_entry(b"bytes")));
        assert!(matches!(outcome, InstallOutcome::Failed(_)), "{outcome:?}");
        assert_eq!(rig.read("from"), "bytes");
        assert_eq!(fs::read_to_string(rig.path("to")).ok().as_deref(), over);
    }
}

#[test]
fn a_job_that_the_disk_refuses_stops_no_other_of_its_group() {
    let rig = Rig::new();
    fs::write(rig.path("in the way"), "a file").unwrap();
    let mut jobs: Vec<_> = (0..40)
        .map(|n| rig.put_bytes(&format!("good/{n}"), &format!("bytes {n}")))
        .collect();
    // The system refuses a link with such a long target.
    jobs.insert(0, rig.put_over("link", None, link_entry(&"t".repeat(5000))));
    for (at, bad) in [(20, "in the way/below"), (30, "gone")] {
        let entry = file_entry(format!("lost {bad}").as_bytes());
        if bad != "gone" {
            rig.fetch(format!("lost {bad}").as_bytes());
        }
        jobs.insert(at, rig.put_over(bad, None, entry));
    }
    let batch = rig.wt().install(&jobs);
    let bad: Vec<_> = batch
        .results
        .iter()
        .filter(|result| !matches!(result.outcome, InstallOutcome::Done(_)))
        .map(|result| &result.outcome)
        .collect();
    assert!(
        matches!(
            bad[..],
            [
                InstallOutcome::Failed(_),
                InstallOutcome::Changed,
                InstallOutcome::ContentMissing
            ]
        ),
        "{bad:?}"
    );
    for n in 0..40 {
        assert_eq!(rig.read(&format!("good/{n}")), format!("bytes {n}"));
    }
    rig.wt().finish(batch.token).unwrap();
}

#[test]
fn no_room_in_the_journal_fails_the_group_and_the_next_try_succeeds() {
    let rig = Rig::new();
    let jobs = [rig.put_bytes("a", "first"), rig.put_bytes("b", "second")];
    rig.wt()
        .journal
        .fail_next("write", p2p_sync_platform::Errno::NOSPC);
    let batch = rig.wt().install(&jobs);
    for result in &batch.results {
        let InstallOutcome::Failed(why) = &result.outcome else {
            panic!("{result:?}")
        };
        assert!(why.contains("No space left"), "{why}");
    }
    assert!(!rig.wt().journal_failed() && !rig.path("a").exists());
    let batch = rig.wt().install(&jobs);
    assert!(
        batch
            .results
            .iter()
            .all(|result| matches!(result.outcome, InstallOutcome::Done(_)))
    );
    assert_eq!((rig.read("a"), rig.read("b")), ("first".into(), "second".into()));
    rig.wt().finish(batch.token).unwrap();
}

#[test]
fn a_content_that_the_disk_did_not_take_is_not_installed_at_the_next_attempt() {
    for size in [3, stage::LARGE as usize] {
        let mut rig = Rig::new();
        let job = rig.put_bytes("f", &"x".repeat(size));
        rig.installer.as_mut().unwrap().refuses_sync = true;
        assert!(matches!(rig.install_one(job.clone()), InstallOutcome::Failed(_)));
        rig.installer.as_mut().unwrap().refuses_sync = false;
        assert_eq!(rig.install_one(job), InstallOutcome::ContentMissing, "{size}");
    }
}
