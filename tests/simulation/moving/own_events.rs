//! An event that the engine publishes by itself ends no content's last visible version, and names no bytes that are gone.

use p2p_sync_core::engine::StateView as _;

use super::*;

const CONFLICT: &str = "1 offline & 2 offline; 2 write a/x 3; 1 write a/x 4; 1 online & 2 online";

impl Group {
    /// Counts the Puts of a path.
    fn versions(&self, device: usize, path: &str) -> usize {
        let all = self.0.devices[device]
            .store
            .durable()
            .versions_of(&RelPath::parse(path).unwrap());
        all.iter().filter(|it| it.entry.is_some()).count()
    }

    /// Moves device 1's conflict copy over a file.
    fn move_copy(&mut self, to: &str) -> &mut Self {
        let device = &mut self.0.devices[1];
        let tree = device.disk.tree();
        let mut paths = tree.keys();
        let copy = paths.find(|path| path.to_string().contains("(conflict")).unwrap();
        let ends = [copy.clone(), RelPath::parse(to).unwrap()];
        device.disk.rename(&ends[0], &ends[1]);
        device.note_user(&ends);
        self.play("1 stop; 1 start")
    }
}

#[test]
fn a_conflict_copy_that_is_moved_out_of_the_scope_returns() {
    each_timing(|group| {
        let before = group.play(CONFLICT).tree(0);
        group
            .set_role(1, Role::Editor, &["a/x"])
            .move_copy("a/s/y")
            .all_have(&before);
    });
}

#[test]
fn a_conflict_copy_stays_elsewhere_while_its_new_end_waits_for_a_lock() {
    each_timing(|group| {
        group
            .play(CONFLICT)
            .command(Command::Lock(LockCommand::SetPolicy {
                path: None,
                policy: Policy::Required,
            }));
        let before = group.tree(0);
        group.move_copy("a/x").has(0, &before).reports(1, "required lock");
        group.play("1 lock a/; 1 unlock a/").all_have("a/s/y=2! a/x=3!");
    });
}

#[test]
fn a_save_whose_deletion_the_watcher_missed_is_not_carried() {
    each_timing(|group| {
        group.play(
            "2 offline; 1 mv a b; 1 stop; 0 pause; 2 write a/n 3; rest; 2 lose a/n & 2 rm a/n; 2 online",
        );
        assert_eq!(group.versions(2, "b/n"), 0);
        group.play("0 resume; 1 start").all_have("b/s/y=2 b/x=1");
    });
}

#[test]
fn an_undo_leaves_out_a_file_whose_deletion_the_watcher_missed() {
    each_timing(|group| {
        let writes: Vec<_> = (0..120).map(|n| format!("0 write d/{n} text{n}")).collect();
        group.play(&format!("2 stop; {}", writes.join(" & ")));
        group.0.answers_holds = false;
        group.play("1 rm d; 0 lose d/7 & 0 rm d/7");
        let device = group.0.devices[1].id;
        group.command(Command::ReviewChanges {
            device,
            restore: true,
        });
        assert_eq!((group.versions(0, "d/6"), group.versions(0, "d/7")), (2, 1));
    });
}
