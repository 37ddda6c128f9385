//! Installs in a folder that a file server shares.

use std::os::unix::fs::PermissionsExt as _;
use std::sync::atomic::{AtomicBool, Ordering};

use p2p_sync_core::file_set::IN_USE;

use super::*;

/// A server whose answer to a refresh says whether all files are open; `None` is a timeout.
struct Server<F>(F, AtomicBool);

impl<F: Fn() -> Option<bool> + Send + Sync> FileServer for Server<F> {
    fn is_sharing(&self) -> bool {
        true
    }

    fn refresh(&self) -> bool {
        self.0()
            .inspect(|is_open| self.1.store(*is_open, Ordering::Relaxed))
            .is_some()
    }

    fn is_open(&self, _: &RelPath) -> bool {
        self.1.load(Ordering::Relaxed)
    }
}

type Answer = fn(&Path) -> Option<bool>;

fn shared(answer: Answer) -> Rig {
    let rig = Rig::with(Modes::Exec);
    let path = rig.path("a");
    rig.install_one(rig.put_bytes("a", "old"));
    rig.wt()
        .set_file_server(Arc::new(Server(move || answer(&path), AtomicBool::new(false))));
    rig
}

fn mode(file: &fs::File) -> u32 {
    file.metadata().unwrap().permissions().mode() & 0o777
}

#[test]
fn a_file_stays_if_it_is_listed_or_opened_meanwhile_or_the_server_is_silent() {
    let answers: [Answer; 3] = [
        |_| Some(true),
        |path| fs::read(path).ok().map(|_| false),
        |_| None,
    ];
    for rig in answers.map(shared) {
        for job in [
            rig.put_bytes("a", "new"),
            rig.move_job("a", "b", file_entry(b"old")),
            rig.remove("a"),
        ] {
            assert_eq!(rig.install_one(job), InstallOutcome::Failed(IN_USE.to_owned()));
        }
        assert_eq!(rig.read("a"), "old");
    }
}

#[test]
fn a_file_that_is_opened_in_the_instant_of_the_exchange_is_put_back() {
    let rig = shared(|_| Some(false));
    for removes in [false, true] {
        let path = rig.path("a");
        rig.at(Step::Checked, move || drop(fs::File::open(path).unwrap()));
        let job = if removes {
            rig.remove("a")
        } else {
            rig.put_bytes("a", "new")
        };
        assert_eq!(rig.install_one(job), InstallOutcome::Changed);
        assert_eq!(rig.read("a"), "old");
        assert_eq!(mode(&fs::File::open(rig.path("a")).unwrap()), 0o660);
    }
}

#[test]
fn a_replaced_file_refuses_writers_until_its_group_ends() {
    let rig = shared(|_| Some(false));
    let old = Arc::new(fs::File::open(rig.path("a")).unwrap());
    let during = Arc::clone(&old);
    rig.at(Step::Synced, move || assert_eq!(mode(&during), 0o440));
    rig.install_one(rig.put_bytes("a", "new"));
    assert_eq!((rig.read("a").as_str(), mode(&old)), ("new", 0o660));
}

#[test]
fn the_installers_own_opens_do_not_hold_up_a_database() {
    let rig = shared(|_| Some(false));
    for text in ["one", "two"] {
        let database = format!("SQLite format 3\0{text:496}");
        rig.install_one(rig.put_bytes("a", &database));
        assert_eq!(rig.read("a"), database);
    }
}

#[test]
fn a_read_only_file_is_replaced_once_its_readers_have_closed_it() {
    let rig = shared(|path| fs::read(path).ok().map(|_| false));
    fs::set_permissions(rig.path("a"), fs::Permissions::from_mode(0o440)).unwrap();
    let (path, reader) = (rig.path("a"), Arc::new(std::sync::OnceLock::new()));
    let kept = Arc::clone(&reader);
    rig.at(Step::Checked, move || _ = kept.set(fs::File::open(path).unwrap()));
    assert_eq!(
        rig.install_one(rig.put_bytes("a", "new")),
        InstallOutcome::Changed
    );
    drop(reader);
    rig.install_one(rig.put_bytes("a", "new"));
    assert_eq!(rig.read("a"), "new");
}
