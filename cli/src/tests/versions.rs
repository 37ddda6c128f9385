//! The commands about versions of paths.

use super::run;
use crate::exit::Exit;

#[tokio::test]
async fn a_restore_that_misses_something_names_it_and_fails() {
    let (exit, out, err) = run("restore --before 2h docs/").await;
    assert_eq!(exit, Exit::No);
    assert!(out.contains("Restored 1,200 paths; 3 unchanged"), "{out}");
    assert!(
        err.contains("docs/b: nobody has it") && err.contains("hint: see where"),
        "{err}"
    );
    let (exit, out, _) = run("restore --before 2h docs/ --json").await;
    assert_eq!(exit, Exit::No);
    assert!(
        out.contains(r#""problems":[{"path":"docs/b","path_hex":null,"not_at_hand":true"#),
        "{out}"
    );
    let (exit, _, err) = run("restore secret").await;
    assert_eq!(exit, Exit::NoPerm);
    assert!(err.contains("syncctl restore secret -o FILE"), "{err}");
    let (exit, _, err) = run("history unknown").await;
    assert_eq!(exit, Exit::No);
    assert!(err.contains("hint: check the path"), "{err}");
}

#[tokio::test]
async fn a_version_is_written_to_a_new_file_and_over_none() {
    use std::os::unix::fs::{MetadataExt as _, PermissionsExt as _};
    let dir = tempfile::tempdir().unwrap();
    let file = dir.path().join("old");
    let line = |path: &str| format!("restore {path} -o {}", file.display());
    let (exit, _, err) = run(&line("short")).await;
    assert_eq!(exit, Exit::Unavailable, "{err}");
    assert!(!file.exists(), "half a file is none");
    let (exit, _, err) = run(&line("docs/a")).await;
    assert_eq!((exit, err.as_str()), (Exit::Ok, ""));
    assert_eq!(std::fs::read(&file).unwrap(), b"bytes");
    let meta = file.metadata().unwrap();
    assert_eq!(meta.permissions().mode() & 0o777, 0o640);
    assert_eq!((meta.mtime(), meta.mtime_nsec()), (1_500_000_000, 123_456_789));
    assert!(
        meta.atime() > meta.mtime(),
        "the last access is no business of it"
    );
    let (exit, _, err) = run(&line("docs/a")).await;
    assert_eq!(exit, Exit::CantCreate);
    assert!(err.contains("already exists"), "{err}");
}
