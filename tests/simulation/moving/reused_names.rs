//! Work follows a moved directory although its name, and the names of its files, are in use again.

use super::{converges, each_timing};

/// Checks concurrent work on device 2, published both before and after that device has received the moves.
fn follows(setup: &str, moves: &str, work: &str, tree: &str) {
    converges(
        &format!("{setup}; rest; 2 offline; {moves}; {work}; 2 online"),
        tree,
    );
    converges(&format!("{setup}; rest; 2 stop; {moves}; {work}; 2 start"), tree);
    converges(&format!("{setup}; rest; 2 stop; {work}; {moves}; 2 start"), tree);
    each_timing(|group| {
        group.play(&format!("{setup}; rest; 2 stop; {work}; {moves}"));
        // The moves arrive before the first scan has reported anything.
        group.0.plan.report_delay_max_ms = 4_000;
        group.play("2 start").all_have(tree);
    });
}

#[test]
fn a_new_file_follows_a_subdirectory_whose_parent_is_renamed_back() {
    follows(
        "",
        "0 mv a b; 0 mv b/s b/t & 0 mv b a",
        "2 write a/s/new 3",
        "a/t/new=3 a/t/y=2 a/x=1",
    );
}

#[test]
fn an_edit_follows_its_file_and_spares_a_new_file_of_that_name() {
    for moves in ["1 mv a b; 1 write a/x 4", "1 mv a b & 1 write a/x 4"] {
        follows("", moves, "2 write a/x 3", "a/x=4 b/s/y=2 b/x=3");
    }
}

#[test]
fn an_edit_follows_its_file_through_rotations() {
    follows(
        "",
        "1 mv a b & 1 write a/x 4; 1 mv b c & 1 mv a b & 1 write a/x 5",
        "2 write a/x 3",
        "a/x=5 b/x=4 c/s/y=2 c/x=3",
    );
}

#[test]
fn edits_follow_a_swap() {
    for swap in ["1 mv a t; 1 mv b a; 1 mv t b", "1 mv a t & 1 mv b a & 1 mv t b"] {
        let work = "2 write a/x 3 & 2 write b/x 5";
        follows("0 write b/x 4", swap, work, "a/x=5 b/s/y=2 b/x=3");
    }
}

#[test]
fn a_conflict_of_the_new_file_stays() {
    each_timing(|group| {
        group.play("1 mv a b & 1 write a/x 4; rest; 2 offline; 0 write a/x 5; rest; 2 write a/x 6; 2 online");
        let tree = group.tree(0);
        let either = ["a/x=5 a/x~=6 b/s/y=2 b/x=1", "a/x=6 a/x~=5 b/s/y=2 b/x=1"];
        assert!(either.contains(&tree.as_str()), "{tree}");
        group.all_have(&tree);
    });
}

#[test]
fn a_lock_follows_its_file_and_frees_the_name() {
    each_timing(|group| {
        group
            .play("1 lock a/x; 1 mv a b & 1 write a/x 4")
            .has(2, "a/x=4 b/s/y=2 b/x=1!");
    });
    each_timing(|group| {
        group
            .play("0 write b/x 4; rest; 1 lock a/x; 1 mv a t & 1 mv b a & 1 mv t b")
            .has(2, "a/x=4 b/s/y=2 b/x=1!");
    });
}

#[test]
fn no_lock_is_lost_when_locked_files_take_each_others_names() {
    for (moves, tree) in [
        ("1 mv a t & 1 mv b a & 1 mv t b", "a/x=4! b/s/y=2 b/x=1!"),
        ("1 mv a c & 1 mv b a", "a/x=4! c/s/y=2 c/x=1!"),
    ] {
        each_timing(|group| {
            group.play(&format!("0 write b/x 4; rest; 1 lock a/x; 1 lock b/x; {moves}"));
            group.has(2, tree).is_in_sync();
        });
    }
}

#[test]
fn new_files_follow_the_directory_that_they_were_created_in() {
    for moves in ["1 mv a b; 1 write a/m 4", "1 mv a b & 1 write a/m 4"] {
        follows("", moves, "2 write a/n 3", "a/m=4 b/n=3 b/s/y=2 b/x=1");
    }
    let copy = "1 mv a b; 1 mkdir a & 1 cp b/x a/x";
    follows("", copy, "2 write a/n 3", "a/x=1 b/n=3 b/s/y=2 b/x=1");
    let swap = "1 mv a t & 1 mv b a & 1 mv t b";
    follows(
        "0 write b/x 4",
        swap,
        "2 write a/n 3",
        "a/x=4 b/n=3 b/s/y=2 b/x=1",
    );
}

#[test]
fn an_edit_follows_its_file_and_spares_a_copy_at_the_old_path() {
    let tree = "a/x=1 b/s/y=2 b/x=3";
    for moves in [
        "1 mv a b; 1 mkdir a & 1 cp b/x a/x",
        "1 mv a b & 1 mkdir a & 1 cp b/x a/x",
    ] {
        follows("", moves, "2 write a/x 3", tree);
        follows("", moves, "2 write a/x 4; 2 write a/x 3", tree);
        converges(&format!("1 stop; 2 write a/x 3; {moves}; 1 start"), tree);
        converges(&format!("{moves}; rest; 2 write a/x 3"), "a/x=3 b/s/y=2 b/x=1");
        let deleted = format!("2 offline; {moves}; 1 rm a/x; 2 write a/x 3; 2 online");
        each_timing(|group| {
            // Under the mover's lease, the edit is a conflict.
            let tree = group.play(&deleted).tree(0);
            let either = ["a/ b/s/y=2 b/x=3", "a/ b/s/y=2 b/x=1 b/x~=3"];
            assert!(either.contains(&tree.as_str()), "{tree}");
            group.all_have(&tree);
        });
    }
}

#[test]
fn git_objects_go_to_both_repositories() {
    let init = |head: u8| {
        format!(
            "1 write r/.git/HEAD {head} & 1 write r/.git/objects/aa/{head} {head} & 1 write r/.git/refs/heads/m {head}"
        )
    };
    for (reuse, is_shared) in [(init(7), true), ("1 write r/readme 7".to_owned(), false)] {
        each_timing(|group| {
            group.play(&format!(
                "{}; rest; 2 stop; 1 mv r q; {reuse}; 2 write r/.git/objects/bb/c 8; 2 start",
                init(6)
            ));
            let tree = group.tree(0);
            assert!(tree.contains("q/.git/objects/bb/c=8"), "{tree}");
            assert_eq!(tree.contains("r/.git/objects/bb/c=8"), is_shared, "{tree}");
            group.all_have(&tree);
        });
    }
}

#[test]
fn a_carried_edit_waits_for_the_movers_lock() {
    each_timing(|group| {
        group.play("2 stop; 1 lock a/x; 1 mv a b; rest; 1 write b/x 4; 2 write a/x 3; 2 start");
        assert!(group.tree(1).contains("b/x=4"), "{}", group.tree(1));
        group.reports(1, "you have locked");
        group.play("1 unlock b/x").all_have("b/s/y=2 b/x=4 b/x~=3");
    });
}

#[test]
fn a_move_waits_for_the_report_of_its_new_path() {
    converges(
        "2 offline; 2 write a/x 3; 1 mv-unseen a b & 1 write a/x 4; 2 online",
        "a/x=4 b/s/y=2 b/x=3",
    );
}

#[test]
fn a_file_that_is_created_after_a_swap_has_arrived_stays() {
    let swap = "1 mv a t & 1 mv b a & 1 mv t b";
    for (away, back) in [("", ""), ("2 stop", "2 start")] {
        converges(
            &format!("0 write b/x 4; rest; {away}; {swap}; {back}; rest; 2 write a/n 3"),
            "a/n=3 a/x=4 b/s/y=2 b/x=1",
        );
    }
}

#[test]
fn work_that_the_mover_received_before_it_published_the_move_follows() {
    let (work, moves) = ("2 write a/x 3 & 2 write a/n 5", "1 mv a b & 1 write a/x 4");
    let tree = "a/x=4 b/n=5 b/s/y=2 b/x=3";
    converges(&format!("1 stop; {work}; {moves}; 1 start"), tree);
    let all_reused = format!("{moves} & 1 write a/s/y 6");
    converges(
        &format!("1 stop; 2 write a/n 5; {all_reused}; 1 start"),
        "a/s/y=6 a/x=4 b/n=5 b/s/y=2 b/x=1",
    );
    for delay in (0..3_000).step_by(250) {
        converges(
            &format!("1 stop; {work}; {moves}; 1 start & wait {delay} & 1 stop; 1 start"),
            tree,
        );
    }
}

#[test]
fn a_late_edit_follows_a_file_whose_name_is_in_use_again() {
    follows(
        "",
        "1 mv a/x a/z; 1 write a/x 4",
        "2 write a/x 3",
        "a/s/y=2 a/x=4 a/z=3",
    );
}

#[test]
fn an_edit_stays_with_a_file_that_was_moved_back_into_a_new_directory() {
    converges(
        "1 offline; 1 write a/x 3; 0 mv a b; 0 mkdir a; 0 mv b/x a/x; 1 online",
        "a/x=3 b/s/y=2",
    );
}

#[test]
fn a_rename_that_is_taken_back_does_not_beat_an_earlier_edit() {
    for moves in ["0 mv a b; 0 mv b a", "0 mv a/x z; 0 mv z a/x"] {
        let apart = format!("1 offline; 1 write a/x 3; {moves}");
        converges(&format!("{apart}; 1 online"), "a/s/y=2 a/x=3");
        converges(
            &format!("{apart}; 0 stop; 1 online; rest; 0 start"),
            "a/s/y=2 a/x=3",
        );
        converges(
            &format!("{apart}; 0 write a/x 4; 1 online"),
            "a/s/y=2 a/x=4 a/x~=3",
        );
    }
}
