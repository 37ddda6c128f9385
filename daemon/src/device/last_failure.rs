//! Records beside the control sockets why the daemon failed, so that `syncctl` can say why it is not running.

use std::fs::{self, File};
use std::io::Write as _;
use std::path::{Path, PathBuf};

use p2p_sync_platform::ext::{MetadataExt as _, OpenOptionsExt as _};
use p2p_sync_proto::socket_path::failure_name;

use crate::config::paths::Environment;

/// Records an error, if possible; it is in the log in any case. `folder` is `None` if the configuration is invalid.
pub(crate) fn record(folder: Option<&Path>, error: &dyn std::error::Error) {
    if let Some(path) = path(folder) {
        let file = File::options()
            .write(true)
            .create(true)
            .truncate(true)
            .mode(0o600)
            .open(path);
        let _ = file.and_then(|mut file| file.write_all(p2p_sync_folder::error_chain(error).as_bytes()));
    }
}

/// Removes the records that a successful run makes obsolete.
pub(crate) fn clear(folder: &Path) {
    for path in [Some(folder), None].into_iter().filter_map(path) {
        let _absent = fs::remove_file(path);
    }
}

/// Returns the record's path if the runtime directory exists and no other user can write to it.
fn path(folder: Option<&Path>) -> Option<PathBuf> {
    let runtime = Environment::current().ok()?.runtime();
    let dir = runtime.directory();
    let meta = dir.symlink_metadata().ok()?;
    (meta.is_dir() && meta.uid() == runtime.uid && meta.mode() & 0o022 == 0)
        .then(|| dir.join(failure_name(folder)))
}
