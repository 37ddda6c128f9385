//! Protects the files that a file server's clients have open. The server takes no kernel locks, so it has to be asked.
//!
//! **No client ends up with a handle to a replaced file.** Each open falls into one of three periods:
//!
//! 1. Before a group's files are watched. The server lists it, because it is asked afterwards.
//! 2. From then until the exchange. The watch reports it, and the install is refused or undone.
//! 3. After the exchange, by a server that had already looked up the name. The old file is read-only until the group ends, so an
//!    open for writing fails.

use std::collections::BTreeMap;
use std::sync::Arc;

use p2p_sync_core::engine::InstallOutcome;
use p2p_sync_core::rel_path::RelPath;
use p2p_sync_platform::ext::OwnedFd;
use p2p_sync_platform::fs::{self, FileType, Mode};
use p2p_sync_platform::watch::OpenWatchSet;

use super::Installer;
use super::file_sets::in_use;
use crate::journal::{Intent, IntentAction};
use crate::vfs::Handle;

/// The size of a group in a shared folder. Each job keeps up to two descriptors open.
pub(super) const GROUP_MAX: usize = 128;

/// A server that may share the folder.
pub trait FileServer: Send + Sync {
    /// Returns whether it shares the folder.
    fn is_sharing(&self) -> bool;
    /// Blocks until [`is_open`](Self::is_open) reflects all opens before this call; returns `false` if that takes too long.
    fn refresh(&self) -> bool;
    /// Returns whether a client has a file open, or may be in the middle of saving it.
    fn is_open(&self, path: &RelPath) -> bool;
}

/// The files that one group takes from their paths. It is empty in a folder that is not shared.
#[derive(Default)]
pub(super) struct Served {
    watch: Option<OpenWatchSet>,
    /// Whether the server was not asked, or has not answered.
    is_unknown: bool,
    /// The watched files with their numbers. Opening one again would look like a client.
    watched: BTreeMap<RelPath, (Handle, i32)>,
    taken: BTreeMap<RelPath, (OwnedFd, i32)>,
    /// The files that were made read-only, with their modes.
    sealed: Vec<(OwnedFd, u32)>,
}

impl Installer {
    /// Sets the server whose clients' files are protected. A second call is ignored.
    pub fn set_file_server(&self, server: Arc<dyn FileServer>) {
        let _ = self.file_server.set(server);
    }

    pub(super) fn sharing_server(&self) -> Option<&Arc<dyn FileServer>> {
        self.file_server.get().filter(|server| server.is_sharing())
    }

    pub(super) fn is_open_by_client(&self, path: &RelPath) -> bool {
        self.sharing_server().is_some_and(|server| server.is_open(path))
    }

    /// Watches the files that these intents take, and then asks the server.
    pub(super) fn watch_served<'i>(&self, intents: impl Iterator<Item = &'i Intent>) -> Served {
        let mut served = Served::default();
        let Some(server) = self.sharing_server() else {
            return served;
        };
        let entries: Vec<_> = intents
            .filter(|intent| intent.action != IntentAction::SetMeta)
            .flat_map(super::file_sets::taken_by)
            .collect();
        served.is_unknown = true;
        if entries.iter().all(|(path, _)| server.is_open(path)) {
            return served;
        }
        // Without inotify, only the server's list protects the files.
        served.watch = OpenWatchSet::new().ok();
        for (path, expect) in entries {
            if FileType::from_raw_mode(expect.mode) == FileType::RegularFile
                && let Ok(file) = self.root.open_file(path)
                && let Some((watch, fd)) = served.watch.as_ref().zip(file.kernel())
                && let Ok(number) = match expect.mode & 0o222 {
                    // Nobody can open it for writing, and a program that polls it must not keep its update out.
                    0 => watch.add_until_closed(fd),
                    _ => watch.add(fd),
                }
            {
                served.watched.insert(path.clone(), (file, number));
            }
        }
        served.is_unknown = !server.refresh();
        served
    }
}

impl Served {
    /// Returns the handle of a watched file. Fails if a client may have opened it unknown to the server's list.
    pub(super) fn take(&mut self, path: &RelPath) -> Result<Option<Handle>, InstallOutcome> {
        let watched = self.watched.remove(path);
        if self.is_unknown
            || watched
                .as_ref()
                .is_some_and(|(_, number)| self.was_opened(*number))
        {
            return Err(in_use());
        }
        let Some((file, number)) = watched else {
            return Ok(None);
        };
        let duplicate = file.kernel().and_then(|fd| fd.try_clone_to_owned().ok());
        self.taken
            .insert(path.clone(), (duplicate.ok_or_else(in_use)?, number));
        Ok(Some(file))
    }

    /// Keeps writers away from a file that has just left its path. Returns `false` if it has been opened, and must go back.
    pub(super) fn seal(&mut self, path: &RelPath) -> bool {
        let Some((file, number)) = self.taken.remove(path) else {
            return true;
        };
        // A file with another link is still in use under that name.
        let mode = fs::stat(&file)
            .ok()
            .filter(|stat| stat.links == 1)
            .map(|stat| stat.mode);
        let mode = mode.filter(|mode| set_mode(&file, mode & !0o222));
        let is_unopened = !self.was_opened(number);
        match mode {
            Some(mode) if is_unopened => self.sealed.push((file, mode)),
            Some(mode) => _ = set_mode(&file, mode),
            None => {}
        }
        is_unopened
    }

    fn was_opened(&mut self, number: i32) -> bool {
        self.watch.as_mut().is_some_and(|watch| watch.was_opened(number))
    }
}

impl Drop for Served {
    fn drop(&mut self) {
        self.watch = None;
        for (file, mode) in &self.sealed {
            set_mode(file, *mode);
        }
    }
}

/// Returns `false` for a file of another user.
fn set_mode(file: &OwnedFd, mode: u32) -> bool {
    fs::set_mode(file, Mode::from_raw_mode(mode)).is_ok()
}
