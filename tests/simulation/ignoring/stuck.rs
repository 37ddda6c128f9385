//! A rule cancels the changes for which every member waits in vain, and takes nothing that one of them has.

use p2p_sync_core::engine::{Command, CommandId, Input};
use p2p_sync_sim::plan::Plan;
use p2p_sync_sim::trace::Sink;
use p2p_sync_sim::world::World;

use super::{CHOOSY, PLAIN, Rig, both_ways};

const THIRD: usize = 2;

impl Rig {
    pub(super) fn pause(&mut self, device: usize, paused: bool) {
        let input = Input::Command {
            id: CommandId(1 << 42),
            command: Command::SetPaused { paused },
        };
        self.world.tell(device, input).unwrap();
    }

    fn play(&mut self, script: &str) {
        self.world.play(script).unwrap();
        self.rest();
    }

    fn needed(&self) -> u64 {
        self.world.devices[PLAIN].status().files_needed
    }
}

#[test]
fn a_member_that_was_paused_keeps_what_it_had() {
    both_ways(|rig| {
        rig.play("1 mkdir d; 1 write d/edited one; 1 write d/same one; 0 write d/theirs one");
        rig.pause(PLAIN, true);
        for text in ["two", "three"] {
            for name in ["d/edited", "d/new", "d/theirs"] {
                rig.write(CHOOSY, name, &format!("{name} {text}"));
            }
            rig.rest();
        }
        let own = rig.files(CHOOSY);
        rig.ignore(&["d"]);
        rig.rest();
        rig.pause(PLAIN, false);
        rig.rest_in_sync();
        assert_eq!(rig.files(PLAIN), ["d/edited=one", "d/same=one", "d/theirs=one"]);
        rig.ignore(&[]);
        rig.rest_in_sync();
        assert_eq!([rig.files(PLAIN), rig.files(CHOOSY)], [own.clone(), own]);
    });
}

#[test]
fn a_move_is_left_to_the_user() {
    both_ways(|rig| {
        rig.play("1 write old one");
        rig.pause(PLAIN, true);
        rig.play("1 mv old new; rest; 1 write new two");
        rig.ignore(&["new"]);
        rig.pause(PLAIN, false);
        rig.rest();
        assert_ne!(rig.needed(), 0);
    });
}

fn three() -> Rig {
    let mut rig = Rig {
        world: World::with_plan(
            Plan {
                lan: true,
                ..Plan::quiet(3)
            },
            Sink::Drop,
            Vec::new(),
        ),
        restarts: false,
        clock: 1,
    };
    rig.rest();
    rig
}

#[test]
fn a_member_that_is_away_may_have_the_file() {
    let mut rig = three();
    rig.pause(PLAIN, true);
    rig.play("1 write delivered one; rest; 2 offline; 1 write lacking two");
    rig.ignore(&["delivered", "lacking"]);
    rig.pause(PLAIN, false);
    rig.rest();
    assert_eq!(rig.needed(), 2);
    rig.play("2 online");
    rig.rest_in_sync();
    assert_eq!([rig.files(PLAIN), rig.files(THIRD)], [["delivered=one"]; 2]);
}

#[test]
fn no_member_returns_to_an_older_version() {
    let mut rig = three();
    rig.play("1 write x one");
    rig.pause(PLAIN, true);
    rig.play("1 write x two");
    rig.pause(THIRD, true);
    rig.play("1 write x three");
    rig.ignore(&["x"]);
    for device in [PLAIN, THIRD] {
        rig.pause(device, false);
    }
    rig.rest();
    assert_eq!(rig.files(THIRD), ["x=two"]);
}

#[test]
fn a_paused_folder_cancels_too() {
    both_ways(|rig| {
        rig.pause(PLAIN, true);
        rig.play("1 write x one");
        rig.pause(CHOOSY, true);
        rig.world.set_reachable(PLAIN, CHOOSY, false).unwrap();
        rig.pause(PLAIN, false);
        rig.rest();
        rig.ignore(&["x"]);
        rig.world.set_reachable(PLAIN, CHOOSY, true).unwrap();
        rig.rest();
        rig.pause(CHOOSY, false);
        rig.rest_in_sync();
        rig.expect(&[], &["x=one"]);
    });
}

#[test]
fn nothing_is_cancelled_if_either_device_has_a_vault() {
    for keeper in [PLAIN, CHOOSY] {
        both_ways(|rig| {
            rig.world.set_vault(keeper, Some(b"/usb")).unwrap();
            rig.pause(PLAIN, true);
            rig.play("1 write new one");
            rig.ignore(&["new"]);
            rig.rest();
            rig.pause(PLAIN, false);
            rig.rest();
            assert_eq!(rig.needed(), 1);
        });
    }
}
