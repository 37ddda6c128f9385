//! The commands that let a device into a group.

use super::run;
use crate::exit::Exit;

#[tokio::test]
async fn a_ticket_stands_alone_where_scripts_read_it() {
    let (exit, out, err) = run("invite create").await;
    assert_eq!((exit, out.as_str()), (Exit::Ok, "p2ps1abc\n"));
    assert!(err.contains("syncctl join TICKET"), "{err}");
    let (_, out, _) = run("invite create --short").await;
    assert_eq!(out, "p2ps1ab\n");
    let (_, out, _) = run("invite create --qr").await;
    assert!(out.starts_with("p2ps1ab\n\n\u{2588}"), "{out}");
    let (_, out, err) = run("invite create --json").await;
    assert!(
        out.contains(r#""ticket":"p2ps1abc","short_ticket":"p2ps1ab""#),
        "{out}"
    );
    assert_eq!(err, "");
}

#[tokio::test]
async fn a_join_by_name_shows_its_digits_at_once_and_gives_up_in_time() {
    let (exit, out, err) = run("join lan:slow --timeout 300ms").await;
    assert_eq!(exit, Exit::TempFail);
    assert!(out.contains("syncctl approve 0a0a0a0a 012345"), "{out}");
    assert!(err.contains("was not approved"), "{err}");
    let (exit, out, _) = run("join lan:anna --json").await;
    let schemas: Vec<_> = out.lines().map(|line| line.split(',').next().unwrap()).collect();
    assert_eq!(exit, Exit::Ok);
    assert_eq!(
        schemas,
        [
            r#"{"schema":"p2psync.join-code/1""#,
            r#"{"schema":"p2psync.join/1""#
        ]
    );
}
