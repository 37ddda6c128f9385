//! A plain directory move is applied with one rename.

use p2p_sync_core::rel_path::RelPath;

use super::{Group, each_timing};

impl Group {
    /// Returns the inode of a directory on device 2, and the change time of its file `y`, which a move of that file would set.
    fn identity(&self, dir: &str) -> (u64, i64) {
        let of = |path: &str| {
            self.0.devices[2]
                .disk
                .fingerprint(&RelPath::parse(path).unwrap())
                .unwrap()
        };
        (of(dir).ino, of(&format!("{dir}/y")).ctime_ns)
    }
}

#[test]
fn a_plain_move_keeps_the_directory() {
    for (script, dir, tree) in [
        ("0 mv a b", "b/s", "b/s/y=2 b/x=1"),
        ("0 mkdir n & 0 mv a n/a", "n/a/s", "n/a/s/y=2 n/a/x=1"),
        ("0 mv a/s t & 0 mv a b", "t", "b/x=1 t/y=2"),
        ("0 mv a b; 1 mv b c; 0 mv c/s t", "t", "c/x=1 t/y=2"),
        (
            "0 mv a b; 1 write b/x 3; 1 write b/n 4",
            "b/s",
            "b/n=4 b/s/y=2 b/x=3",
        ),
        ("0 mv a b; 0 write a 3", "b/s", "a=3 b/s/y=2 b/x=1"),
        ("0 mv a b; 1 rm b/x", "b/s", "b/s/y=2"),
    ] {
        for script in [script.to_owned(), format!("2 stop; {script}; 2 start")] {
            each_timing(|group| {
                let before = group.identity("a/s");
                group.play(&script).all_have(tree);
                assert_eq!(group.identity(dir), before, "{script}");
            });
        }
    }
}

#[test]
fn a_crash_during_the_rename_publishes_nothing() {
    for delay in (0..300).step_by(6) {
        each_timing(|group| {
            let own_events =
                |group: &Group| group.0.devices[2].engine.as_ref().unwrap().own_log_size().events;
            let before = (group.identity("a/s"), own_events(group));
            group
                .play(&format!("0 mv a b & wait {delay} & 2 stop; 2 start"))
                .all_have("b/s/y=2 b/x=1");
            assert_eq!((group.identity("b/s"), own_events(group)), before, "{delay} ms");
        });
    }
}
