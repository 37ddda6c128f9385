//! The stamps of a folder: a new one is created at each start and stop, and regularly while the folder changes.
//!
//! If the newest stamp is also stored elsewhere, a folder that was restored from a backup or snapshot can be detected: it has the
//! right root id and a valid journal, but the journal does not contain that stamp.

use super::{JOURNAL, JournalError, JournalService, Sync};
use crate::vfs::Handle;

/// Identifies a moment in a folder's history: two zero bytes, a sequence number of six bytes, and eight random bytes. The first
/// versions wrote sixteen random bytes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Stamp(pub(super) [u8; 16]);

/// The age of a folder relative to a known stamp.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Age {
    /// The folder's journal contains the stamp.
    Same,
    /// The folder is in a state from before the stamp.
    Older,
    /// The folder is in a later state than the stamp.
    Newer,
}

impl Stamp {
    /// Returns a new stamp that is later than the newest one.
    pub(super) fn after(newest: Option<&Self>, dir: &Handle) -> Result<Self, JournalError> {
        let number = newest.and_then(|newest| newest.number()).unwrap_or(0) + 1;
        let mut bytes = [0; 16];
        bytes[..8].copy_from_slice(&number.to_be_bytes());
        bytes[..2].fill(0);
        dir.random(&mut bytes[8..]).map_err(JournalError::Random)?;
        Ok(Self(bytes))
    }

    /// Parses a stamp from its 32 hexadecimal digits.
    #[must_use]
    pub fn from_hex(hex: &str) -> Option<Self> {
        let bytes = data_encoding::HEXLOWER.decode(hex.as_bytes()).ok()?;
        bytes.try_into().ok().map(Self)
    }

    /// Returns the stamp as 32 hexadecimal digits.
    #[must_use]
    pub fn to_hex(self) -> String {
        data_encoding::HEXLOWER.encode(&self.0)
    }

    /// Returns the sequence number; `None` for a stamp of the first versions.
    fn number(self) -> Option<u64> {
        let mut number = [0; 8];
        number.copy_from_slice(&self.0[..8]);
        (number[..2] == [0, 0]).then(|| u64::from_be_bytes(number))
    }
}

impl JournalService {
    /// Compares the folder, as it was found at the start, with a known stamp.
    #[must_use]
    pub fn age(&self, known: Stamp) -> Age {
        let stamps = &self.found.stamps;
        let newest = stamps.last().and_then(|newest| newest.number());
        if stamps.contains(&known) {
            Age::Same
        } else if newest > known.number() {
            Age::Newer
        } else {
            Age::Older
        }
    }

    /// Returns whether the file at the journal's path is not what this run has written.
    pub(super) fn is_replaced(&self) -> bool {
        let path = self.dir_path.join(JOURNAL);
        self.lock().is_ok_and(|state| {
            path.metadata().is_ok_and(|meta| meta.len() != state.len)
// A network file system can report an outdated size.
&& state.file.sync_data().is_ok()
&& std::fs::read(&path).is_ok_and(|bytes| bytes.len() as u64 != state.len)
        })
    }

    /// Returns the newest stamp.
    ///
    /// # Errors
    /// [`JournalError::Broken`].
    pub fn stamp(&self) -> Result<Stamp, JournalError> {
        Ok(self.lock()?.stamp)
    }

    /// Creates a new stamp, durable on return. The previous one stays in the journal until it is rewritten.
    ///
    /// # Errors
    /// [`JournalError::Io`], [`JournalError::Broken`], [`JournalError::Random`].
    pub fn renew_stamp(&self) -> Result<Stamp, JournalError> {
        let mut state = self.lock()?;
        let next = Stamp::after(Some(&state.stamp), &self.dir)?;
        let before = std::mem::replace(&mut state.stamp, next);
        let open = self.open_record(&state);
        if let Err(error) = self.append(&mut state, &[open], Sync::Now) {
            state.stamp = before;
            return Err(error);
        }
        Ok(state.stamp)
    }
}

#[cfg(test)]
mod tests {
    use super::super::record::{Record, append};
    use super::*;

    #[test]
    fn a_folder_that_was_put_back_is_older_and_one_that_went_on_is_newer() {
        let dir = tempfile::tempdir().unwrap();
        let path = super::super::tests::journal_path(&dir);
        let open = || JournalService::new(dir.path()).unwrap();
        let journal = open();
        let first = journal.stamp().unwrap();
        let copy = std::fs::read(&path).unwrap();
        let second = journal.renew_stamp().unwrap();
        drop(journal);
        let journal = open();
        assert_eq!((journal.age(first), journal.age(second)), (Age::Same, Age::Same));
        let third = journal.renew_stamp().unwrap();
        journal.clear().unwrap();
        drop(journal);
        let journal = open();
        assert_eq!((journal.age(third), journal.age(first)), (Age::Same, Age::Newer));
        drop(journal);
        std::fs::write(&path, copy).unwrap();
        let journal = open();
        assert_eq!((journal.age(first), journal.age(second)), (Age::Same, Age::Older));
        drop(journal);
        std::fs::remove_file(&path).unwrap();
        assert_eq!(open().age(first), Age::Older);
    }

    #[test]
    fn a_stamp_of_the_first_versions_is_as_old_as_can_be() {
        let dir = tempfile::tempdir().unwrap();
        let own = super::super::tests::journal_path(&dir);
        std::fs::create_dir(own.parent().unwrap()).unwrap();
        let mut bytes = Vec::new();
        let stamp = Stamp([0xff; 16]);
        append(
            &mut bytes,
            &Record::Open {
                stamp,
                boot_id: [0; 16],
            },
        );
        std::fs::write(own, bytes).unwrap();
        let journal = JournalService::new(dir.path()).unwrap();
        assert_eq!(journal.age(stamp), Age::Same);
        assert_eq!(journal.age(Stamp::after(None, &journal.dir).unwrap()), Age::Older);
        assert_eq!(journal.stamp().unwrap().number(), Some(1));
    }

    #[test]
    fn digits_are_read_back() {
        let dir = Handle::from(std::fs::File::open("/").unwrap());
        let stamp = Stamp::after(None, &dir).unwrap();
        assert_eq!(Stamp::from_hex(&stamp.to_hex()), Some(stamp));
        assert_eq!(Stamp::from_hex("00"), None);
    }
}
