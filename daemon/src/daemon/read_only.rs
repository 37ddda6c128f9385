//! Keeps the `.p2p-sync` of a send-only folder in the state directory if the folder cannot be written.
//!
//! It stays there while the folder is send-only, so that a temporary remount changes nothing. Other modes rename downloads
//! into place, and need it inside the folder.

use std::fs::{self, File};
use std::io::{self, ErrorKind};
use std::path::Path;

use p2p_sync_core::engine::FolderMode;
use p2p_sync_folder::ignore_rules::IGNORE_FILE;
use p2p_sync_folder::own_dir::Redirect;
use p2p_sync_folder::saved_text::to_utf8;
use p2p_sync_folder::word_file;
use p2p_sync_platform::ext::{DirBuilderExt as _, OsStrExt as _};
use p2p_sync_platform::fs::{make_link, open_dir};

use super::{DaemonError, binding};
use crate::config::Settings;
use crate::config::paths::states;

const OWN_DIR: &str = ".p2p-sync";

/// Returns whether the daemon can read a folder, but write neither to it nor to a `.p2p-sync` in it.
pub(crate) fn is_unwritable(folder: &Path) -> bool {
    let own = folder.join(OWN_DIR);
    let is_refusal = |error: io::Error| {
        matches!(
            error.kind(),
            ErrorKind::ReadOnlyFilesystem | ErrorKind::PermissionDenied
        )
    };
    let refuses = |dir: &Path| tempfile::tempfile_in(dir).is_err_and(is_refusal);
    folder.read_dir().is_ok() && (!own.exists() || refuses(&own)) && refuses(folder)
}

/// Puts `.p2p-sync` where the mode needs it. The result must outlive the folder's run. Blocks.
pub(crate) fn place_own_dir(settings: &Settings, mode: FolderMode) -> Result<Option<Redirect>, DaemonError> {
    let (folder, state_dir) = (&settings.folder, &settings.state_dir);
    let parent = state_dir.join(states::READ_ONLY);
    let cannot_make = |parent: &Path, source| DaemonError::MakeDir {
        path: parent.join(OWN_DIR),
        source,
    };
    match (mode == FolderMode::SendOnly, states::is_read_only(state_dir)) {
        (true, true) => {}
        (true, false) if is_unwritable(folder) => {
            // The mount point of a missing disk is often unwritable too.
            binding::check(settings)?;
            binding::make_private_dir(&parent)?;
            if states::belongs_to(state_dir, folder) {
                return Err(DaemonError::OwnDirReadOnly {
                    path: folder.join(OWN_DIR),
                    target: parent,
                });
            }
            make_dir(&parent.join(OWN_DIR))
                .and_then(|()| sync_with_parent(&parent))
                .map_err(|source| cannot_make(&parent, source))?;
        }
        (false, true) => {
            binding::check(settings)?;
            move_into(folder, &parent).map_err(|source| cannot_make(folder, source))?;
            return Ok(None);
        }
        (_, false) => return Ok(None),
    }
    let redirect = Redirect::new(folder, parent);
    let taken = || DaemonError::Loop(format!("This process already syncs {}", folder.display()));
    redirect.map(Some).ok_or_else(taken)
}

/// The source stays valid until the copy is durable, so the next start repeats a move that a crash has interrupted.
fn move_into(folder: &Path, parent: &Path) -> io::Result<()> {
    let (from, to, id) = (
        parent.join(OWN_DIR),
        folder.join(OWN_DIR),
        states::id_of_folder(parent),
    );
    if states::id_of_folder(folder).is_some_and(|found| Some(found) != id) {
        return Err(io::Error::other(
            "it belongs to another daemon; delete it if that no longer syncs the folder",
        ));
    }
    // Fails before anything is changed if the folder is still read-only.
    make_dir(&to).and_then(|()| tempfile::tempfile_in(&to))?;
    if let Ok(inside) = fs::read(folder.join(IGNORE_FILE)).map(to_utf8) {
        // Both files have applied so far.
        let own = to_utf8(fs::read(parent.join(IGNORE_FILE)).unwrap_or_default());
        word_file::write(&parent.join(IGNORE_FILE), [own, inside].join(&b'\n'))?;
    }
    copy_tree(&from, &to)?;
    let _absent = fs::remove_dir_all(parent.join("moved"));
    fs::rename(from, parent.join("moved"))?;
    sync_with_parent(parent)?;
    fs::remove_dir_all(parent)
}

fn copy_tree(from: &Path, to: &Path) -> io::Result<()> {
    make_dir(to)?;
    for entry in from.read_dir()? {
        let entry = entry?;
        let (meta, name) = (entry.metadata()?, entry.file_name());
        let target = to.join(&name);
        let _absent = fs::remove_file(&target);
        if meta.is_dir() {
            copy_tree(&entry.path(), &target)?;
        } else if meta.is_symlink() {
            make_link(
                open_dir(to)?,
                name.as_bytes(),
                fs::read_link(entry.path())?.as_os_str().as_bytes(),
            )?;
        } else if meta.is_file() {
            let mut copy = File::create_new(target)?;
            let _unsupported = copy.set_permissions(meta.permissions());
            io::copy(&mut File::open(entry.path())?, &mut copy)?;
            let _unsupported = copy.set_modified(meta.modified()?);
            copy.sync_all()?;
        }
    }
    sync_with_parent(to)
}

fn make_dir(dir: &Path) -> io::Result<()> {
    fs::DirBuilder::new().recursive(true).mode(0o700).create(dir)
}

fn sync_with_parent(dir: &Path) -> io::Result<()> {
    dir.ancestors()
        .take(2)
        .try_for_each(|dir| File::open(dir)?.sync_all())
}
