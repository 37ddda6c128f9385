//! Finds the daemon and calls it. Nothing here prints or asks.

mod daemon;
mod discovery;
pub(crate) mod place;
pub(crate) mod queries;
mod selection;
pub(crate) mod tree;

use std::io;
use std::path::{Path, PathBuf};
use std::time::Duration;

use hyper_util::rt::TokioIo;
use p2p_sync_proto::socket_path::{self, RuntimeEnv};
use p2p_sync_proto::v1::conflict_service_client::ConflictServiceClient;
use p2p_sync_proto::v1::control_service_client::ControlServiceClient;
use p2p_sync_proto::v1::folder_service_client::FolderServiceClient;
use p2p_sync_proto::v1::invite_service_client::InviteServiceClient;
use p2p_sync_proto::v1::ledger_service_client::LedgerServiceClient;
use p2p_sync_proto::v1::lock_service_client::LockServiceClient;
use p2p_sync_proto::v1::member_service_client::MemberServiceClient;
use p2p_sync_proto::v1::quarantine_service_client::QuarantineServiceClient;
use p2p_sync_proto::v1::recovery_service_client::RecoveryServiceClient;
use p2p_sync_proto::v1::vault_service_client::VaultServiceClient;
use tokio::net::UnixStream;
use tonic::transport::{self, Endpoint};
use tower::service_fn;

pub(crate) use self::daemon::{CALL_TIMEOUT, Daemon, time_is_up, within};
pub(crate) use self::discovery::{MARKER, Purpose, folder_of, folder_paths};
pub(crate) use self::selection::{Ambiguity, Channel};
use crate::exit::{Exit, Failure, SEE_LOG};

pub(crate) type Client = ControlServiceClient<Channel>;
pub(crate) type Conflicts = ConflictServiceClient<Channel>;
pub(crate) type Folders = FolderServiceClient<Channel>;
pub(crate) type Locks = LockServiceClient<Channel>;
pub(crate) type Members = MemberServiceClient<Channel>;
pub(crate) type Invites = InviteServiceClient<Channel>;
pub(crate) type Quarantine = QuarantineServiceClient<Channel>;
pub(crate) type Recovery = RecoveryServiceClient<Channel>;
pub(crate) type Vaults = VaultServiceClient<Channel>;
pub(crate) type LedgerClient = LedgerServiceClient<Channel>;

/// How long a socket that is missing or refuses is tried: a daemon that restarts is away for less.
pub(crate) const CONNECT_PATIENCE: Duration = Duration::from_millis(500);
const CONNECT_PAUSE: Duration = Duration::from_millis(25);
const HOW_TO_START: &str = "start the user service: systemctl --user start p2p-sync
or the system service: sudo systemctl start p2p-sync
or run it directly: p2p_sync_daemon";
/// Size limit for responses that list paths. gRPC's default of 4 MiB is reached at about 70,000 paths.
pub(crate) const MAX_RESPONSE: usize = 1 << 30;
/// Size limit for response headers. They carry error messages, which can name several 4 KiB paths.
const MAX_HEADERS: u32 = 1 << 20;

/// Where to look, and what that depends on.
#[derive(Debug, Clone)]
pub(crate) struct Environment {
    pub(crate) runtime: RuntimeEnv,
    pub(crate) current_dir: PathBuf,
    pub(crate) user: Option<String>,
    /// The directory with the sockets of system services: `/run`.
    pub(crate) run_dir: PathBuf,
}

impl Environment {
    /// Reads the process's environment.
    pub(crate) fn current() -> Self {
        let dir = |name| {
            std::env::var_os(name)
                .map(PathBuf::from)
                .filter(|p| p.is_absolute())
        };
        let runtime = RuntimeEnv {
            runtime_directory: None,
            xdg_runtime_dir: dir("XDG_RUNTIME_DIR"),
            temp_dir: dir("TMPDIR").unwrap_or_else(|| PathBuf::from("/tmp")),
            uid: p2p_sync_platform::users::user_id(),
        };
        // A directory that was deleted, perhaps by another device, still tells which folder is meant.
        let current_dir =
            std::env::current_dir().or_else(|_| p2p_sync_platform::process::deleted_current_dir());
        let current_dir = current_dir.unwrap_or_else(|_| PathBuf::from("/"));
        Self {
            runtime,
            current_dir,
            run_dir: PathBuf::from("/run"),
            user: std::env::var("USER").ok().filter(|u| !u.is_empty()),
        }
    }
}

/// Tries once to connect to a socket.
async fn connect(path: &Path) -> Result<transport::Channel, Failure> {
    if !socket_path::fits(path) {
        let text = format!(
            "Socket path is longer than {} bytes: {}",
            socket_path::MAX_LEN,
            path.display()
        );
        return Err(Failure::new(Exit::Usage, "SOCKET_PATH_TOO_LONG", text));
    }
    let stream = UnixStream::connect(path)
        .await
        .map_err(|error| unreachable(path, &error))?;
    let mut stream = Some(TokioIo::new(stream));
    let connector = service_fn(move |_| {
        let stream = stream
            .take()
            .ok_or_else(|| io::Error::from(io::ErrorKind::NotConnected));
        std::future::ready(stream)
    });
    // The name goes into :authority and means nothing on a Unix socket.
    let channel = Endpoint::from_static("http://localhost")
        .http2_max_header_list_size(MAX_HEADERS)
        .connect_with_connector(connector)
        .await;
    channel.map_err(|e| {
        Failure::new(
            Exit::Unavailable,
            "UNAVAILABLE",
            format!("The daemon closed the connection: {e}"),
        )
        .hint(SEE_LOG)
    })
}

fn unreachable(path: &Path, error: &io::Error) -> Failure {
    let shown = path.display();
    match error.kind() {
        io::ErrorKind::PermissionDenied => Failure::new(
            Exit::NoPerm,
            "SOCKET_PERMISSION",
            format!("Cannot connect to {shown}: permission denied"),
        )
        .hint("use sudo, or log in again after: sudo usermod -aG p2p-sync $USER"),
        _ => Failure::new(
            Exit::Unavailable,
            "NOT_RUNNING",
            format!("p2p-sync is not running: cannot connect to {shown}: {error}"),
        )
        .hint(HOW_TO_START),
    }
}
