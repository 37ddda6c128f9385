//! The folders that were added, moved or removed by command, and the offers of other devices.
//!
//! The file is JSON with a `version`, and is replaced atomically. It exists only once such a command was used or a
//! folder was declared. Version 2 adds `sent`, and version 3 nicknames, the members of removed folders, and the labels, roles and
//! progress of offers.

mod moved;

use std::collections::{BTreeMap, BTreeSet};
use std::fs::File;
use std::io;
use std::path::{Path, PathBuf};

use data_encoding::HEXLOWER;
use p2p_sync_core::engine::FolderMode;
use p2p_sync_core::ids::GroupId;
use p2p_sync_folder::file_lock::FileLock;
use p2p_sync_folder::word_file;
use p2p_sync_platform::ext::OpenOptionsExt as _;
use serde::{Deserialize, Serialize};

use crate::daemon::{DaemonError, make_private_dir};

const VERSION: u64 = 3;

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Contents {
    version: u64,
    pub(super) folders: Vec<Entry>,
    /// The configured folder whose place an entry has taken, or that was removed.
    pub(super) replaced: Option<PathBuf>,
    pub(super) removed: Vec<Removed>,
    /// The states of removed folders that had no other members.
    #[serde(default)]
    pub(super) unshared: BTreeSet<PathBuf>,
    /// The states of the folders that the configuration last declared.
    #[serde(default)]
    pub(super) declared: BTreeSet<PathBuf>,
    pub(super) offers: Vec<StoredOffer>,
    #[serde(default)]
    pub(super) sent: Vec<SentOffer>,
    /// The states of the folders whose accepted offers were withdrawn, each with the sender's name.
    #[serde(default)]
    pub(super) withdrawn: BTreeMap<PathBuf, String>,
    /// What the web UI calls other devices, by their ids in hexadecimal.
    #[serde(default)]
    pub(super) nicknames: BTreeMap<String, String>,
}

/// The recipient of an offer, which its invite in the ledger does not name.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct SentOffer {
    /// The invite's public key and the recipient's id, in hexadecimal.
    pub(super) invite: String,
    pub(super) device: String,
    /// Seconds since the Unix epoch.
    pub(super) expires_at: u64,
    /// The state directory of the offered folder; empty in version 2.
    #[serde(default)]
    pub(super) state_dir: PathBuf,
    /// The ticket, until the recipient has stored it.
    pub(super) queued: Option<String>,
    #[serde(default)]
    pub(super) is_declined: bool,
    /// Its folder was removed.
    #[serde(default)]
    pub(super) is_withdrawn: bool,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Entry {
    pub(super) name: String,
    pub(super) path: PathBuf,
    pub(super) state_dir: PathBuf,
    pub(super) mode: String,
    /// Whether this is the configured folder after a move.
    pub(super) is_primary: bool,
}

/// The state of a removed folder that was in a group with other devices.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Removed {
    pub(super) state_dir: PathBuf,
    /// In hexadecimal.
    pub(super) group: String,
    #[serde(default)]
    pub(super) label: String,
    /// The names of the other members by their ids; empty if unknown.
    #[serde(default)]
    pub(super) members: BTreeMap<String, String>,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct StoredOffer {
    pub(super) name: String,
    /// The sender's id in hexadecimal, and its name.
    pub(super) device: String,
    pub(super) device_name: String,
    pub(super) ticket: String,
    /// Seconds since the Unix epoch.
    pub(super) received_at: u64,
    /// As the sender states them; empty if it does not.
    #[serde(default)]
    pub(super) label: String,
    #[serde(default)]
    pub(super) role: String,
    /// The state directory of the folder that joins once the sender connects.
    pub(super) accepted: Option<PathBuf>,
    /// Why that join was refused.
    pub(super) failure: Option<String>,
}

impl Entry {
    pub(super) fn mode(&self) -> FolderMode {
        // It was checked when the file was read.
        self.mode.parse().unwrap_or_default()
    }
}

#[derive(Debug)]
pub(super) struct Registry {
    path: PathBuf,
    contents: Contents,
    /// Keeps a second daemon out while the file exists.
    lock: Option<FileLock>,
}

impl Registry {
    fn open(path: PathBuf) -> Result<Self, DaemonError> {
        let mut registry = Self {
            path,
            contents: Contents::default(),
            lock: None,
        };
        if registry.path.exists() {
            let read = registry
                .lock()
                .and_then(|()| parse(&std::fs::read(&registry.path)?));
            registry.contents = read.map_err(|source| registry.error(source))?;
        }
        Ok(registry)
    }

    pub(super) const fn contents(&self) -> &Contents {
        &self.contents
    }

    /// Applies a change if it can be stored.
    pub(super) fn change(&mut self, change: impl FnOnce(&mut Contents)) -> Result<(), DaemonError> {
        let mut next = self.contents.clone();
        change(&mut next);
        if next == self.contents {
            return Ok(());
        }
        next.version = VERSION;
        make_private_dir(self.path.parent().unwrap_or(Path::new("/")))?;
        let mut write = || {
            if self.lock.is_none() && self.path.exists() {
                return Err(io::Error::other(
                    "another daemon has created it; restart this one",
                ));
            }
            self.lock()?;
            word_file::write(&self.path, serde_json::to_vec_pretty(&next)?)
        };
        write().map_err(|source| self.error(source))?;
        self.contents = next;
        Ok(())
    }

    /// Returns the state directory of the configured folder, if that was moved.
    pub(super) fn primary_state(&self, configured: &Path) -> Option<&PathBuf> {
        let is_moved = self.contents.replaced.as_deref() == Some(configured);
        let entry = self
            .contents
            .folders
            .iter()
            .find(|entry| entry.is_primary && is_moved)?;
        Some(&entry.state_dir)
    }

    /// Returns the groups of removed folders whose states still exist.
    pub(super) fn retired_groups(&self) -> BTreeSet<GroupId> {
        let kept = self
            .contents
            .removed
            .iter()
            .filter(|removed| removed.state_dir.exists());
        let bytes =
            kept.filter_map(|removed| HEXLOWER.decode(removed.group.as_bytes()).ok()?.try_into().ok());
        bytes.map(GroupId::new).collect()
    }

    fn lock(&mut self) -> io::Result<()> {
        if self.lock.is_none() {
            let mut options = File::options();
            let file = options.append(true).create(true).mode(0o600);
            let lock = FileLock::acquire(file.open(self.path.with_extension("lock"))?)?;
            self.lock = Some(lock.ok_or_else(|| io::Error::other("another daemon is using it"))?);
        }
        Ok(())
    }

    fn error(&self, source: io::Error) -> DaemonError {
        let path = self.path.clone();
        DaemonError::Registry { path, source }
    }
}

/// Returns the path of another file of the device that has this list of folders.
pub(super) fn sibling(registry: &Path, name: &str) -> PathBuf {
    let own = registry.file_name().unwrap_or_default().to_string_lossy();
    registry.with_file_name(own.replacen("folders", name, 1))
}

fn parse(bytes: &[u8]) -> io::Result<Contents> {
    let invalid = |why: String| io::Error::new(io::ErrorKind::InvalidData, why);
    let damaged = |error: &dyn std::fmt::Display| {
        invalid(format!(
            "{error}; move it away and add the folders again, which keeps their states"
        ))
    };
    let value: serde_json::Value = serde_json::from_slice(bytes).map_err(|error| damaged(&error))?;
    if value["version"].as_u64().is_some_and(|version| version > VERSION) {
        return Err(invalid("it was written by a newer release".to_owned()));
    }
    let contents: Contents = serde_json::from_value(value).map_err(|error| damaged(&error))?;
    for entry in &contents.folders {
        entry
            .mode
            .parse::<FolderMode>()
            .map_err(|error| damaged(&error))?;
    }
    Ok(contents)
}

#[cfg(test)]
mod tests {
    use super::*;

    const FIRST_VERSION: &str = r#"{"version":1,"replaced":"/home/a/Sync","removed":[],"offers":[],"folders":[
        {"name":"work","path":"/home/a/Work","state_dir":"/s/1","mode":"send-only","is_primary":true}]}"#;

    #[test]
    fn the_first_version_is_read_and_damage_is_refused() {
        let contents = parse(FIRST_VERSION.as_bytes()).unwrap();
        assert_eq!(contents.folders[0].mode(), FolderMode::SendOnly);
        for (from, to) in [("send-only", "send"), (":1,", ":4,"), ("]}", "]")] {
            assert!(parse(FIRST_VERSION.replace(from, to).as_bytes()).is_err(), "{to}");
        }
    }

    #[test]
    fn offers_of_the_second_version_are_read_as_delivered() {
        let offers = r#""offers":[{"name":"a","device":"01","device_name":"nas","ticket":"t","received_at":5}],
            "sent":[{"invite":"02","device":"01","expires_at":9}]"#;
        let text = FIRST_VERSION
            .replace(":1,", ":2,")
            .replace(r#""offers":[]"#, offers);
        let contents = parse(text.as_bytes()).unwrap();
        assert_eq!(
            (&*contents.offers[0].ticket, &contents.sent[0].queued),
            ("t", &None)
        );
    }

    #[test]
    fn a_second_daemon_can_neither_open_nor_overwrite_it() {
        let dir = tempfile::tempdir().unwrap();
        let open = || Registry::open(dir.path().join("folders.json"));
        let (mut first, mut second) = (open().unwrap(), open().unwrap());
        let replace = |contents: &mut Contents| contents.replaced = Some("/a".into());
        first.change(replace).unwrap();
        assert!(open().is_err());
        drop(first);
        assert!(second.change(replace).is_err());
        assert_eq!(open().unwrap().contents().replaced, Some("/a".into()));
    }
}
