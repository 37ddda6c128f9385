//! Lists of directories on which the rules depend. Each is a cache in `.p2p-sync`, with a NUL after each path.

use std::collections::BTreeSet;
use std::ffi::OsStr;
use std::path::{Path, PathBuf};
use std::sync::{Mutex, PoisonError};
use std::{fs, io};

use p2p_sync_platform::ext::OsStrExt as _;

use crate::{own_dir, word_file};

/// Several threads add directories, and would drop each other's.
static WRITING: Mutex<()> = Mutex::new(());

pub(super) struct DirList {
    pub(super) file: &'static str,
    /// Returns whether the directory at a full path belongs in the list.
    pub(super) belongs: fn(&Path) -> bool,
}

impl DirList {
    /// Returns the listed directories that still belong in the list.
    pub(super) fn read(&self, folder: &Path) -> BTreeSet<PathBuf> {
        let list = fs::read(own_dir::resolve(folder, self.file)).unwrap_or_default();
        let names = list
            .split_inclusive(|byte| *byte == 0)
            .filter_map(|name| name.strip_suffix(b"\0"));
        names
            .map(|name| PathBuf::from(OsStr::from_bytes(name)))
            .filter(|dir| (self.belongs)(&folder.join(dir)))
            .collect()
    }

    /// Lists a directory if it belongs in the list; returns whether it is new there.
    pub(super) fn add(&self, folder: &Path, dir: &Path) -> io::Result<bool> {
        if !(self.belongs)(&folder.join(dir)) {
            return Ok(false);
        }
        let _writing = WRITING.lock().unwrap_or_else(PoisonError::into_inner);
        let mut dirs = self.read(folder);
        let is_new = dirs.insert(dir.to_owned());
        if is_new {
            word_file::write(&own_dir::resolve(folder, self.file), encode(&dirs))?;
        }
        Ok(is_new)
    }
}

pub(super) fn encode(dirs: &BTreeSet<PathBuf>) -> Vec<u8> {
    dirs.iter()
        .flat_map(|dir| dir.as_os_str().as_bytes().iter().copied().chain([0]))
        .collect()
}
