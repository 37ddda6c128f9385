//! The local Samba server, as its own programs describe it (docs/internals/samba.md).

pub(crate) mod bridge;
pub(crate) mod check;
mod locks_table;
mod open_files;
pub(crate) mod shares;

use std::io;
use std::path::Path;
use std::process::{Command, Output};

use p2p_sync_proto::v1;
use p2p_sync_proto::v1::samba_service_client::SambaServiceClient;

use crate::exit::Failure;
use crate::{CALL_TIMEOUT, Session};

pub(crate) async fn status(session: &Session<'_>) -> Result<v1::GetSambaStatusResponse, Failure> {
    let call = async |channel| {
        SambaServiceClient::new(channel)
            .get_samba_status(v1::GetSambaStatusRequest {})
            .await
    };
    session.call_on(CALL_TIMEOUT, call).await
}

/// Runs one of Samba's programs. Blocks.
fn run(program: &str, options: &[&str]) -> io::Result<Output> {
    // Without a zone, the C library checks /etc/localtime for each time that it prints.
    let output = Command::new(program).args(options).env("TZ", "UTC0").output();
    output.map_err(|error| io::Error::new(error.kind(), format!("Cannot run {program}: {error}")))
}

/// Describes a run whose output is unusable. The programs print their errors last.
fn failure(program: &str, output: &Output) -> io::Error {
    let errors = String::from_utf8_lossy(&output.stderr);
    let lines: Vec<&str> = errors
        .lines()
        .map(str::trim)
        .filter(|line| !line.is_empty())
        .collect();
    let last = lines[lines.len().saturating_sub(3)..].join("; ");
    io::Error::other(format!(
        "Cannot read the output of {program} ({}): {last}",
        output.status
    ))
}

fn overlap(share: &Path, folder: &Path) -> bool {
    share.starts_with(folder) || folder.starts_with(share)
}
