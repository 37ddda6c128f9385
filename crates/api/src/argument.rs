//! Validates the paths in requests.

use p2p_sync_core::rel_path::RelPath;
use p2p_sync_proto::reason;
use tonic::Status;

use crate::status::invalid;

/// Reads a path of the folder; `None` if it is empty.
pub fn rel_path(bytes: Vec<u8>) -> Result<Option<RelPath>, Status> {
    if bytes.is_empty() {
        return Ok(None);
    }
    let path = RelPath::parse(bytes).map_err(|e| invalid(reason::BAD_PATH, e.to_string()))?;
    if path.is_own() {
        return Err(invalid(
            reason::BAD_PATH,
            "The directory .p2p-sync is internal and is never synced",
        ));
    }
    Ok(Some(path))
}

/// Reads a path that must be there.
pub fn path(bytes: Vec<u8>) -> Result<RelPath, Status> {
    rel_path(bytes)?.ok_or_else(|| invalid(reason::BAD_PATH, "Specify a path inside the synced folder"))
}
