//! Narrowing a scope at once rejects only the unsent work outside it.

use super::*;

#[test]
fn unsent_work_inside_the_new_scope_is_published_again() {
    for back in ["1 online", "1 pause; 1 online; rest; 1 stop; 1 start; 1 resume"] {
        each_timing(|group| {
            group.play("1 offline; 1 write a/s/y 3; 1 write a/s/y 4; 1 write a/s/d/n 5; 1 write a/x 6");
            group
                .set_role(1, Role::Editor, &["a/s"])
                .play(back)
                .all_have("a/s/d/n=5 a/s/y=4 a/x=1");
        });
    }
}

#[test]
fn a_further_save_replaces_what_the_rejected_one_replaced() {
    each_timing(|group| {
        group.play("1 offline; 1 write a/s/y 3; 1 pause; 1 write a/s/y 4");
        group
            .set_role(1, Role::Editor, &["a/s"])
            .play("1 online; rest; 1 resume")
            .all_have("a/s/y=4 a/x=1");
    });
}

#[test]
fn it_does_not_replace_an_edit_that_its_author_had_not_seen() {
    each_timing(|group| {
        group
            .play("1 offline; 1 write a/s/y 3")
            .set_role(1, Role::Editor, &["a/s"]);
        let tree = group.play("0 write a/s/y 4; 1 online").tree(0);
        assert!(tree.contains("=3") && tree.contains("=4"), "{tree}");
        group.all_have(&tree);
    });
}
