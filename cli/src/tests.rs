//! Runs complete command lines against a fake daemon on a real socket.

mod discovery;
mod fake;
mod folders;
mod joining;
mod ledger;
mod limits;
mod members;
mod quarantine;
mod snapshots;
mod suggestions;
mod versions;

use std::io::{self, Write};
use std::path::{Path, PathBuf};

use p2p_sync_proto::socket_path::RuntimeEnv;
use p2p_sync_proto::v1::control_service_server::ControlServiceServer;
use p2p_sync_proto::v1::folder_service_server::FolderServiceServer;
use p2p_sync_proto::v1::ledger_service_server::LedgerServiceServer;
use p2p_sync_proto::v1::limit_service_server::LimitServiceServer;
use tempfile::TempDir;
use tokio::net::UnixListener;
use tokio_stream::wrappers::UnixListenerStream;

use self::fake::{Fake, refusal};
pub(crate) use self::fake::{sample_lan_device, sample_peers, sample_status, sample_version};
use crate::client::Environment;
use crate::exit::Exit;

struct FakeDaemon {
    _dir: TempDir,
    socket: PathBuf,
}

fn start() -> FakeDaemon {
    let dir = tempfile::tempdir().unwrap();
    let socket = dir.path().join("s");
    let incoming = UnixListenerStream::new(UnixListener::bind(&socket).unwrap());
    let server = tonic::transport::Server::builder()
        .add_service(ControlServiceServer::new(Fake))
        .add_service(FolderServiceServer::new(Fake))
        .add_service(LedgerServiceServer::new(Fake))
        .add_service(LimitServiceServer::new(Fake));
    let server = members::serve(server);
    tokio::spawn(server.serve_with_incoming(incoming));
    FakeDaemon { _dir: dir, socket }
}

async fn run_at(socket: &Path, line: &str, out: &mut dyn Write) -> (Exit, String) {
    run_typing(socket, line, None, out).await
}

/// Runs a command line; `typed` is the input on a terminal, if there is one.
async fn run_typing(socket: &Path, line: &str, typed: Option<&str>, out: &mut dyn Write) -> (Exit, String) {
    let environment = Environment {
        runtime: RuntimeEnv {
            temp_dir: "/nowhere".into(),
            ..RuntimeEnv::default()
        },
        current_dir: "/".into(),
        user: None,
        run_dir: "/nowhere".into(),
    };
    let args = ["syncctl", "--socket"].map(Into::into).into_iter();
    let args = args
        .chain([socket.into()])
        .chain(line.split_whitespace().map(Into::into));
    let mut err = Vec::new();
    let is_terminal = typed.is_some();
    let mut typed = typed.unwrap_or_default().as_bytes();
    let input = crate::ui::Keyboard {
        reader: &mut typed,
        is_terminal,
    };
    // Each copy of this large future would take a part of the test thread's stack.
    let exit = Box::pin(crate::run(args, environment, input, out, None, &mut err)).await;
    (exit, String::from_utf8(err).unwrap())
}

/// Returns the exit code, stdout, and stderr after the line that names the folder.
async fn run(line: &str) -> (Exit, String, String) {
    let daemon = start();
    let mut out = Vec::new();
    let (exit, err) = run_at(&daemon.socket, line, &mut out).await;
    let err = err.strip_prefix("Folder: /srv/sync\n").unwrap_or(&err).to_owned();
    (exit, String::from_utf8(out).unwrap(), err)
}

#[tokio::test]
async fn a_daemon_that_ends_before_it_answers_is_reported_with_a_hint() {
    let dir = tempfile::tempdir().unwrap();
    let socket = dir.path().join("s");
    let listener = UnixListener::bind(&socket).unwrap();
    tokio::spawn(async move {
        while let Ok((caller, _)) = listener.accept().await {
            drop(caller);
        }
    });
    let (exit, err) = run_at(&socket, "status", &mut Vec::new()).await;
    assert_eq!(exit, Exit::Unavailable);
    assert!(
        err.contains("without responding") && err.contains("journalctl"),
        "{err}"
    );
}

#[tokio::test]
async fn answers_go_to_stdout_and_nothing_else_does() {
    for line in [
        "status",
        "peers",
        "peers list",
        "join p2ps1x",
        "rescan",
        "rescan ./docs/",
        "history docs/a",
        "restore docs/a",
        "log docs/a",
        "ledger show --genesis",
        "ledger verify --fast",
        "join lan:",
        "join lan:anna",
        "approve",
        "approve 0b0b0b0b 012345",
        "device id",
        "",
    ] {
        let (exit, out, err) = run(line).await;
        assert_eq!((exit, err.as_str()), (Exit::Ok, ""), "{line}");
        assert!(!out.is_empty() && out.ends_with('\n'), "{line}");
    }
}

#[tokio::test]
async fn every_answer_exists_as_one_line_of_json_with_a_schema() {
    let lines = [
        "status",
        "peers",
        "invite create --role viewer",
        "join x --keep-both",
        "join --prefer-group",
    ];
    for line in lines.into_iter().chain([
        "rescan",
        "wait --for connected",
        "join x --dry-run",
        "history a",
        "restore a",
        "log",
        "ledger show 01234567",
        "ledger verify --fast",
        "join lan:",
        "join lan:anna --dry-run",
        "approve",
        "approve 0b0b 012345 --role viewer",
        "device id",
        "",
    ]) {
        let (exit, out, _) = run(&format!("{line} --json")).await;
        let json: serde_json::Value = serde_json::from_str(&out).unwrap();
        assert_eq!((exit, out.lines().count()), (Exit::Ok, 1), "{line}");
        assert!(json["schema"].as_str().unwrap().starts_with("p2psync."), "{line}");
    }
    let (_, out, _) = run("invite create --role editor --json").await;
    assert!(out.contains(r#""ticket":"p2ps1abc""#), "{out}");
}

#[tokio::test]
async fn failures_have_their_exit_code_and_a_hint() {
    let checks = [
        ("bogus", Exit::Usage),
        ("wait", Exit::Usage),
        ("join", Exit::Usage),
        ("join x --keep-both --prefer-group", Exit::Usage),
        ("invite create --role owner", Exit::Usage),
        ("invite create --uses 0", Exit::Usage),
        ("rescan ../x", Exit::Usage),
        ("rescan /elsewhere", Exit::Usage),
        ("join bad", Exit::Data),
        ("join away", Exit::TempFail),
        ("join lan:nobody", Exit::No),
        ("approve 0b0b0b0b", Exit::Usage),
        ("approve 0b0b0b0b 012345 --role owner", Exit::Usage),
        ("approve 0b0b0b0b 999999", Exit::No),
        ("peers connect /ip4/1.2.3.4 --timeout 50ms", Exit::TempFail),
        ("wait --for in-sync --timeout 300ms", Exit::TempFail),
        ("invite create --role admin", Exit::NoPerm),
        ("journal", Exit::NoPerm),
    ];
    for (line, expected) in checks {
        let (exit, out, err) = run(line).await;
        assert_eq!((exit, out.as_str()), (expected, ""), "{line}: {err}");
        assert!(err.starts_with("error:"), "{line}: {err}");
    }
    let (_, _, err) = run("join bad").await;
    assert!(
        err.contains("hint:") && err.contains("syncctl invite create"),
        "{err}"
    );
}

#[tokio::test]
async fn without_a_daemon_the_socket_and_the_way_to_start_it_are_named() {
    let temp = tempfile::tempdir().unwrap();
    let socket = temp.path().join("none");
    let (exit, err) = run_at(&socket, "status --timeout 1s", &mut Vec::new()).await;
    assert_eq!(exit, Exit::Unavailable);
    assert!(
        err.contains(socket.to_str().unwrap()) && err.contains("p2p_sync_daemon"),
        "{err}"
    );
    let (exit, err) = run_at(
        &socket,
        "wait --for in-sync --timeout 200ms --json",
        &mut Vec::new(),
    )
    .await;
    assert_eq!(exit, Exit::Unavailable, "{err}");
    assert!(
        err.starts_with(r#"{"schema":"p2psync.error/1","reason":"NOT_RUNNING","#),
        "{err}"
    );
    let mut out = Vec::new();
    let (exit, _) = run_at(&socket, "", &mut out).await;
    assert_eq!(exit, Exit::Ok);
    assert!(String::from_utf8(out).unwrap().contains("syncctl invite create"));
}

#[tokio::test]
async fn a_path_with_escapes_reaches_the_daemon_as_bytes() {
    let (exit, out, _) = run("rescan a\\xff --json").await;
    assert_eq!(exit, Exit::Ok);
    assert!(out.contains(r#""path_hex":"61ff""#), "{out}");
    let (exit, _, _) = run("rescan /srv/sync/docs").await;
    assert_eq!(exit, Exit::Ok);
}

#[tokio::test]
async fn what_goes_on_by_itself_ends_when_the_time_is_up() {
    let (exit, out, err) = run("watch --timeout 300ms").await;
    assert_eq!(exit, Exit::TempFail, "{err}");
    assert!(
        out.starts_with("  status") && err.contains("Timed out after 300ms"),
        "{out}{err}"
    );
}

#[tokio::test]
async fn a_reader_that_closes_the_pipe_ends_a_stream_with_success() {
    struct Closed;
    impl Write for Closed {
        fn write(&mut self, _: &[u8]) -> io::Result<usize> {
            Err(io::ErrorKind::BrokenPipe.into())
        }
        fn flush(&mut self) -> io::Result<()> {
            Ok(())
        }
    }
    let daemon = start();
    for line in ["watch", "watch --json", "status"] {
        let (exit, err) = run_at(&daemon.socket, line, &mut Closed).await;
        assert_eq!((exit, err.as_str()), (Exit::Ok, ""), "{line}");
    }
}

#[tokio::test]
async fn help_goes_to_stdout_with_success() {
    for line in [
        "--help",
        "status --help",
        "invite create --help",
        "ledger prove --help",
        "--version",
    ] {
        let (exit, out, err) = run(line).await;
        assert_eq!((exit, err.as_str()), (Exit::Ok, ""), "{line}");
        assert!(!out.is_empty());
    }
    let (_, out, _) = run("--help").await;
    let (_, listed) = out.split_once("Exit codes:").unwrap();
    for exit in [
        Exit::Ok,
        Exit::No,
        Exit::Usage,
        Exit::Data,
        Exit::NoInput,
        Exit::Unavailable,
        Exit::Software,
        Exit::CantCreate,
        Exit::TempFail,
        Exit::Protocol,
        Exit::NoPerm,
    ] {
        let code = format!("\n  {:<4}", exit as u8);
        assert!(listed.contains(&code), "{exit:?}");
    }
}

#[tokio::test]
async fn a_very_long_error_message_arrives_whole() {
    let (exit, _, err) = run("rescan long").await;
    assert_eq!((exit, err.matches('\u{e9}').count()), (Exit::No, 8_000));
}

#[tokio::test]
async fn json_lists_non_members_without_all() {
    assert!(run("peers --json").await.1.contains("stranger"));
}
