//! Installs at databases, their sidecars and locked files.

use p2p_sync_core::file_set::{IN_USE, WITHHELD};

use super::*;

const LOG: &[u8] = b"\x37\x7f\x06\x82 frames";

fn database(text: &str) -> String {
    format!("SQLite format 3\0{text:496}")
}

fn with_database() -> Rig {
    let rig = Rig::new();
    fs::write(rig.path("db"), database("old")).unwrap();
    rig
}

#[test]
fn a_peers_log_is_not_installed_and_the_local_one_is_not_removed() {
    let rig = with_database();
    rig.fetch(LOG);
    let withheld = InstallOutcome::Done(Some(WITHHELD));
    let outcome = |job| rig.wt().install(&[job]).results.remove(0).outcome;
    assert_eq!(outcome(rig.put("db-wal", file_entry(LOG))), withheld);
    assert!(!rig.path("db-wal").exists());
    fs::write(rig.path("db-wal"), LOG).unwrap();
    assert_eq!(outcome(rig.put_bytes("db-wal", "other")), withheld);
    assert_eq!(outcome(rig.remove("db-wal")), InstallOutcome::Done(None));
    assert_eq!(fs::read(rig.path("db-wal")).unwrap(), LOG);
}

#[test]
fn a_locked_file_is_not_replaced_moved_or_removed() {
    let rig = Rig::new();
    fs::write(rig.path("a"), "old").unwrap();
    let program = fs::File::open(rig.path("a")).unwrap();
    rustix::fs::flock(&program, rustix::fs::FlockOperation::LockShared).unwrap();
    for job in [
        rig.put_bytes("a", "new"),
        rig.move_job("a", "b", file_entry(b"old")),
        rig.remove("a"),
    ] {
        assert_eq!(rig.install_one(job), InstallOutcome::Failed(IN_USE.to_owned()));
    }
    assert_eq!(rig.read("a"), "old");
}

#[test]
fn a_database_that_is_opened_in_the_instant_of_the_exchange_is_put_back() {
    let rig = with_database();
    let path = rig.path("db");
    rig.at(Step::Checked, move || drop(fs::File::open(path).unwrap()));
    assert_eq!(
        rig.install_one(rig.put_bytes("db", &database("new"))),
        InstallOutcome::Changed
    );
    assert_eq!(rig.read("db"), database("old"));
}

#[test]
fn a_database_is_not_separated_from_its_hot_journal() {
    let rig = with_database();
    fs::write(rig.path("db-journal"), b"\xd9\xd5\x05\xf9\x20\xa1\x63\xd7").unwrap();
    let outcome = rig.install_one(rig.put_bytes("db", &database("new")));
    assert!(matches!(outcome, InstallOutcome::Failed(why) if why.contains("interrupted transaction")));
    assert_eq!(rig.read("db"), database("old"));
    assert!(rig.path("db-journal").exists());
}
