//! The local Samba server, as its own programs describe it (docs/internals/samba.md).

pub(crate) mod bridge;
pub(crate) mod check;
mod open_files;
pub(crate) mod shares;

use std::io;
use std::process::Command;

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

/// Runs one of Samba's programs, and returns its output. Blocks.
fn output_of(program: &str, option: &str) -> io::Result<String> {
    let output = Command::new(program).arg(option).output();
    let output =
        output.map_err(|error| io::Error::new(error.kind(), format!("Cannot run {program}: {error}")))?;
    if output.status.success() {
        return Ok(String::from_utf8_lossy(&output.stdout).into_owned());
    }
    let errors = String::from_utf8_lossy(&output.stderr);
    let errors: Vec<&str> = errors
        .lines()
        .map(str::trim)
        .filter(|line| !line.is_empty())
        .take(3)
        .collect();
    Err(io::Error::other(format!(
        "{program} {option} failed: {}",
        errors.join("; ")
    )))
}
