//! The part of the state that no member can supply, which the shell keeps outside the database.
//!
//! The format is the CBOR `[1, group bstr32, [[author bstr8, size uint], …], [[name tstr, value bstr], …]]`, followed by its
//! BLAKE3 hash.

use std::collections::BTreeMap;
use std::sync::Arc;

use super::{LogSizes, recover};
use crate::encoding::ShapeError;
use crate::engine::codec;
use crate::engine::codec::Format;
use crate::engine::io::Write;
use crate::engine::replica::GROUP;
use crate::engine::replica::group::Group;
use crate::engine::replica::vault::{self, VaultSetting};
use crate::ids::{GroupId, ShortId};
use crate::ledger::LogState;

/// The user's choices on this device, which apply in any group.
const LOCAL_SETTINGS: &[&str] = &["left", "moved_patterns", "name", "paused", "selection", "vault"];
/// Settings that belong to the group but do not follow from its ledger.
const GROUP_SETTINGS: &[&str] = &["choosing", "dial", "former", "purges", "recovery", "removed"];

type Stored = (Format<1>, GroupId, LogSizes, Vec<(String, Arc<[u8]>)>);

/// Returns a setting's name if backups include it.
fn included(name: &str) -> Option<&'static str> {
    LOCAL_SETTINGS
        .iter()
        .chain(GROUP_SETTINGS)
        .copied()
        .find(|known| *known == name)
}

/// The group, the sizes of its logs, and the settings that do not follow from them.
#[derive(Clone, PartialEq, Eq)]
pub struct Backup {
    pub(in crate::engine) group: GroupId,
    pub(in crate::engine) sizes: LogSizes,
    pub(in crate::engine) settings: BTreeMap<&'static str, Vec<u8>>,
}

/// Omits the settings, which may contain the recovery secret.
impl std::fmt::Debug for Backup {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Backup")
            .field("group", &self.group)
            .field("sizes", &self.sizes)
            .finish_non_exhaustive()
    }
}

impl Backup {
    /// Returns a backup that only names the group.
    #[must_use]
    pub const fn empty(group: GroupId) -> Self {
        Self {
            group,
            sizes: BTreeMap::new(),
            settings: BTreeMap::new(),
        }
    }

    /// Extracts the backup from a store's settings and logs; `None` without a readable group.
    #[must_use]
    pub fn of<'a>(
        settings: &BTreeMap<String, Vec<u8>>,
        logs: impl IntoIterator<Item = &'a LogState>,
    ) -> Option<Self> {
        let mut backup = Self {
            group: Group::from_bytes(settings.get(GROUP)?).ok()?.id,
            sizes: recover(settings).unwrap_or_default(),
            settings: settings
                .iter()
                .filter_map(|(name, value)| Some((included(name)?, value.clone())))
                .collect(),
        };
        for log in logs {
            backup.note_log(log.author.short(), log.size());
        }
        Some(backup)
    }

    /// Returns whether a write must be backed up before it is acknowledged. Log sizes may lag.
    #[must_use]
    pub fn is_outdated_by(write: &Write) -> bool {
        matches!(write, Write::Setting(name, _) if *name == GROUP || included(name).is_some())
    }

    /// Returns the group.
    #[must_use]
    pub const fn group(&self) -> GroupId {
        self.group
    }

    /// Returns whether the device had a vault for the group, which may have its events.
    #[must_use]
    pub fn has_vault(&self) -> bool {
        let setting = self.settings.get(vault::SETTING);
        setting
            .and_then(|bytes| VaultSetting::decode(bytes))
            .is_some_and(|it| it.group == self.group)
    }

    /// Returns the devices that had events.
    pub fn authors(&self) -> impl Iterator<Item = ShortId> + '_ {
        self.sizes.keys().copied()
    }

    /// Records that an author had at least this many events.
    pub fn note_log(&mut self, author: ShortId, size: u64) {
        if size > self.sizes.get(&author).copied().unwrap_or(0) {
            self.sizes.insert(author, size);
        }
    }

    /// Returns the writes that carry the user's choices over to a new group.
    #[must_use]
    pub fn local_choices(self) -> Vec<Write> {
        let local = self
            .settings
            .into_iter()
            .filter(|(name, _)| LOCAL_SETTINGS.contains(name));
        local
            .map(|(name, value)| Write::Setting(name, Some(value)))
            .collect()
    }

    /// Encodes the backup with a checksum.
    #[must_use]
    pub fn to_bytes(&self) -> Vec<u8> {
        let settings = self.settings.iter();
        let settings = settings.map(|(name, value)| ((*name).to_owned(), value.as_slice().into()));
        codec::encode_checked::<Stored>(&(Format, self.group, self.sizes.clone(), settings.collect()))
    }

    /// Decodes the result of [`Self::to_bytes`].
    ///
    /// # Errors
    /// [`ShapeError`] if the bytes are damaged or have another format.
    pub fn from_bytes(bytes: &[u8]) -> Result<Self, ShapeError> {
        let (_, group, sizes, settings) = codec::decode_checked::<Stored>(bytes)?;
        let settings = settings
            .iter()
            .filter_map(|(name, value)| Some((included(name)?, value.to_vec())));
        Ok(Self {
            group,
            sizes,
            settings: settings.collect(),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn encoding_is_stable_and_detects_damage() {
        let mut backup = Backup::empty(GroupId::new([7; 32]));
        backup.note_log(ShortId::new(*b"12345678"), 5);
        backup.settings.insert("name", b"nas".to_vec());
        let bytes = backup.to_bytes();
        let body: [&[u8]; 3] = [
            b"\x84\x01\x58\x20",
            &[7; 32],
            b"\x81\x82\x4812345678\x05\x81\x82\x64name\x43nas",
        ];
        assert!(bytes.starts_with(&body.concat()));
        assert_eq!(Backup::from_bytes(&bytes).unwrap(), backup);
        for at in 0..bytes.len() {
            let mut flipped = bytes.clone();
            flipped[at] ^= 1;
            assert!(Backup::from_bytes(&flipped).is_err() && Backup::from_bytes(&bytes[..at]).is_err());
        }
    }
}
