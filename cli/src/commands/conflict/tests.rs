use super::*;
use crate::tests::sample_version;

#[test]
fn a_conflict_has_its_path_and_a_line_for_each_version_whatever_they_are_called() {
    let file = v1::ConflictVersion {
        version: Some(sample_version()),
        ..Default::default()
    };
    let copy = v1::ConflictVersion {
        copy: b"d/a\n (conflict 0a0a0a0a-1)".to_vec(),
        ..file.clone()
    };
    let conflict = v1::Conflict {
        path: b"d/a\n".to_vec(),
        versions: vec![file, copy],
    };
    assert_eq!(
        render(&[conflict.clone(), conflict]),
        "d/a\\x0a\n  \
         file  atlas (Anna)  1970-01-01 00:00  5 B\n  \
         copy  atlas (Anna)  1970-01-01 00:00  5 B  d/a\\x0a (conflict 0a0a0a0a-1)\n"
            .repeat(2)
    );
    assert_eq!(render_all(&[]), "No conflicts");
}
