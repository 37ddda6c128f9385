//! An edit stays where its author expects it.

use super::*;

#[test]
fn an_edit_does_not_follow_its_file_into_a_trash_of_any_case() {
    converges(
        "2 stop; 1 mkdir .trash; 1 mv a/x .trash/x; 2 write a/x 3; 2 start",
        ".trash/x=1 a/s/y=2 a/x=3",
    );
}

#[test]
fn a_renamed_and_edited_file_keeps_its_old_name_until_its_content_arrives() {
    for (changes, tree) in [
        ("1 mv a/x a/v; 1 mv a/v a/w; 1 write a/w 3", "a/s/y=2 a/w=3"),
        ("1 mv a/x w; 1 write w 3", "a/s/y=2 w=3"),
        ("1 mv a/s/y w; 1 write w 3; 1 rm a/s", "a/x=1 w=3"),
    ] {
        each_timing(|group| {
            group.play(&format!(
                "0 pause & 2 pause; {changes}; 1 stop; 0 resume & 2 resume"
            ));
            group
                .has(0, "a/s/y=2 a/x=1")
                .play("2 stop; 2 start")
                .has(2, "a/s/y=2 a/x=1");
            group.play("1 start").all_have(tree);
        });
    }
}

#[test]
fn the_later_save_gets_the_name_whichever_is_published_first() {
    for back in ["2 start", "2 offline; 2 start; rest; 2 online"] {
        converges(
            &format!(
                "2 stop; 0 offline; 2 write a/x 3; rest; 0 write a/x 4; 0 write a/x 5; 0 online; {back}"
            ),
            "a/s/y=2 a/x=5 a/x~=3",
        );
        converges(
            &format!("2 stop; 0 offline; 0 write a/x 4; rest; 2 write a/x 3; 0 online; rest; {back}"),
            "a/s/y=2 a/x=3 a/x~=4",
        );
    }
}
