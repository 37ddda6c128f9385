//! Keeps root from leaving files that lock a user's own daemon out of its folder or state.

use std::path::Path;

use p2p_sync_core::engine::FolderMode;
use p2p_sync_folder::word_file;
use p2p_sync_platform::ext::MetadataExt as _;

use crate::config::Settings;
use crate::config::paths::states;
use crate::daemon::{DaemonError, read_only};

/// The file in a state directory with the user of the last run, as `1 UID`. Ownership cannot tell that: `chown -R` changes it.
const LAST_USER: &str = "last-user";

fn last_user(state_dir: &Path) -> Option<u32> {
    word_file::read(&state_dir.join(LAST_USER))
        .ok()??
        .strip_prefix("1 ")?
        .parse()
        .ok()
}

pub(super) fn record_user(state_dir: &Path) {
    let user = p2p_sync_platform::users::user_id();
    if last_user(state_dir) != Some(user)
        && let Err(error) = word_file::write(&state_dir.join(LAST_USER), format!("1 {user}"))
    {
        tracing::debug!(%error, "Cannot record the daemon's user");
    }
}

/// Refuses a folder or a state that belongs to another user's daemon. It writes nothing.
///
/// # Errors
/// [`DaemonError::OtherUser`] or [`DaemonError::NotOwner`].
pub(crate) fn check_owner(settings: &Settings, rebind: bool) -> Result<(), DaemonError> {
    let marker = settings.folder.join(".p2p-sync");
    let user = p2p_sync_platform::users::user_id();
    if user != 0 {
        let journal = marker.join("journal");
        let is_denied =
            std::fs::File::open(&journal).is_err_and(|e| e.kind() == std::io::ErrorKind::PermissionDenied);
        let is_unused = || {
            let is_new = states::id_of_state(&settings.state_dir).is_none();
            settings.mode == FolderMode::SendOnly
                && (states::is_read_only(&settings.state_dir)
                    || is_new && read_only::is_unwritable(&settings.folder))
        };
        return match owner(&journal).or_else(|| owner(&marker)) {
            Some(owner) if is_denied && owner != user && !is_unused() => Err(DaemonError::NotOwner {
                path: marker,
                state_dir: settings.state_dir.clone(),
                owner,
                user,
            }),
            _ => Ok(()),
        };
    }
    let caller = std::env::var("SUDO_UID").ok().and_then(|id| id.parse().ok());
    let of_caller = |path: &Path| {
        path.ancestors()
            .find_map(owner)
            .filter(|owner| Some(*owner) == caller)
    };
    let refuse = |path: &Path, owner: Option<u32>| match owner {
        Some(owner @ 1..) => Err(DaemonError::OtherUser {
            path: path.to_owned(),
            owner,
        }),
        _ => Ok(()),
    };
    let key = settings.state_dir.join(p2p_sync_daemon_support::identity::FILE);
    let of_state = || caller.and(owner(&key)).or_else(|| of_caller(&key));
    // Giving the state to root hands it over.
    if owner(&key) != Some(0) {
        refuse(
            &settings.state_dir,
            last_user(&settings.state_dir).or_else(of_state),
        )?;
    }
    // Root may have synced this folder all along: some file systems show one owner for all files.
    if rebind || states::id_of_state(&settings.state_dir).is_some() {
        return Ok(());
    }
    let of_daemon = states::id_of_folder(&settings.folder).and_then(|_| owner(&marker));
    refuse(&settings.folder, of_daemon.or_else(|| of_caller(&marker)))
}

fn owner(path: &Path) -> Option<u32> {
    path.metadata().ok().map(|meta| meta.uid())
}
