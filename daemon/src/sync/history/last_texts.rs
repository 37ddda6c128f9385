//! A cache of the latest versions of edited text files, for use as merge ancestors.
//!
//! When two devices overwrite a file concurrently, both lose the common ancestor. So a copy of each
//! previously edited text file is kept here, named by its hash. The oldest copies are evicted when the cache
//! is full. A crash may leave a partial copy, so reads are verified.

use std::collections::BTreeSet;
use std::fs::DirBuilder;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, SystemTime};
use std::{fs, process};

use p2p_sync_core::ids::ContentHash;
use p2p_sync_platform::ext::DirBuilderExt as _;

/// The largest text that is kept, and merged without being asked.
pub(super) const MAX_TEXT: u64 = 256 << 10;
/// The largest file that is kept for a program that merges it: some of them must fit beside the texts.
pub(super) const MAX_FILE: u64 = 4 << 20;
/// Bytes of all copies; when there are more, the older half goes.
const MAX_BYTES: u64 = 64 << 20;

#[derive(Debug, Clone)]
pub(crate) struct LastTexts {
    dir: PathBuf,
    /// Bytes that the copies have; `None` before they were counted.
    bytes: Arc<Mutex<Option<u64>>>,
}

impl LastTexts {
    pub(crate) fn new(dir: PathBuf) -> Self {
        let bytes = Arc::default();
        Self { dir, bytes }
    }

    /// Keeps a text.
    pub(super) fn keep(&self, text: &[u8]) -> io::Result<()> {
        let mut total = self.bytes.lock().unwrap_or_else(PoisonError::into_inner);
        let path = self.dir.join(ContentHash::of(text).to_hex());
        if path.exists() {
            return Ok(());
        }
        // The daemon's umask is empty.
        DirBuilder::new().recursive(true).mode(0o700).create(&self.dir)?;
        let part = self.dir.join(format!("new.{}", process::id()));
        fs::write(&part, text)?;
        fs::rename(&part, &path)?;
        let known = match *total {
            Some(bytes) => bytes + text.len() as u64,
            None => self.list()?.iter().map(|(_, size, _)| size).sum(),
        };
        *total = Some(if known > MAX_BYTES { self.purge()? } else { known });
        Ok(())
    }

    /// Returns a text by its content.
    pub(super) fn read(&self, content: &ContentHash) -> Option<Vec<u8>> {
        let text = fs::read(self.dir.join(content.to_hex())).ok()?;
        (ContentHash::of(&text) == *content).then_some(text)
    }

    /// Durably removes these texts, and any partial copy.
    pub(crate) fn erase(&self, contents: &BTreeSet<ContentHash>) -> io::Result<()> {
        self.retain(|content, _, _| Ok(!contents.contains(content)))
    }

    /// Removes the texts that no file has had for `keep`. The time of a copy records when it was last seen in the folder.
    pub(crate) fn expire(
        &self,
        keep: Duration,
        is_current: impl Fn(&ContentHash) -> io::Result<bool>,
    ) -> io::Result<()> {
        self.retain(|content, age, path| {
            if !is_current(content)? {
                return Ok(age < keep);
            }
            if age > keep / 8 {
                fs::File::open(path)?.set_modified(SystemTime::now())?;
            }
            Ok(true)
        })
    }

    fn retain(&self, stays: impl Fn(&ContentHash, Duration, &Path) -> io::Result<bool>) -> io::Result<()> {
        let mut total = self.bytes.lock().unwrap_or_else(PoisonError::into_inner);
        if !self.dir.try_exists()? {
            return Ok(());
        }
        let mut has_removed = false;
        for (time, _, path) in self.list()? {
            let content = ContentHash::from_hex(&path.file_name().unwrap_or_default().to_string_lossy());
            let age = time.elapsed().unwrap_or_default();
            if !content.map_or(Ok(false), |content| stays(&content, age, &path))? {
                (*total, has_removed) = (None, true);
                fs::remove_file(path)?;
            }
        }
        if has_removed {
            fs::File::open(&self.dir)?.sync_all()?;
        }
        Ok(())
    }

    /// Returns the copies with their sizes, the oldest first.
    fn list(&self) -> io::Result<Vec<(std::time::SystemTime, u64, PathBuf)>> {
        let mut files = Vec::new();
        for entry in fs::read_dir(&self.dir)? {
            let entry = entry?;
            let metadata = entry.metadata()?;
            files.push((metadata.modified()?, metadata.len(), entry.path()));
        }
        files.sort();
        Ok(files)
    }

    fn purge(&self) -> io::Result<u64> {
        let files = self.list()?;
        let mut total: u64 = files.iter().map(|(_, size, _)| size).sum();
        for (_, size, path) in files {
            if total <= MAX_BYTES / 2 {
                break;
            }
            fs::remove_file(path)?;
            total -= size;
        }
        Ok(total)
    }
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::PermissionsExt as _;

    use super::*;

    #[test]
    fn a_text_comes_back_by_its_content_and_a_damaged_one_does_not() {
        let dir = tempfile::tempdir().unwrap();
        let texts = LastTexts::new(dir.path().join("texts"));
        let content = ContentHash::of(b"one\n");
        assert_eq!(texts.read(&content), None);
        texts.keep(b"one\n").unwrap();
        texts.keep(b"one\n").unwrap();
        let mode = fs::metadata(&texts.dir).unwrap().permissions().mode();
        assert_eq!(mode & 0o777, 0o700, "others do not read what people write");
        assert_eq!(texts.read(&content).as_deref(), Some(&b"one\n"[..]));
        fs::write(texts.dir.join(content.to_hex()), "on").unwrap();
        assert_eq!(texts.read(&content), None);
    }

    #[test]
    fn the_older_half_goes_when_there_are_too_many() {
        let dir = tempfile::tempdir().unwrap();
        let texts = LastTexts::new(dir.path().to_owned());
        let text = |number: u8| vec![number; 16 << 20];
        for number in 0..5 {
            texts.keep(&text(number)).unwrap();
            let time = std::time::SystemTime::UNIX_EPOCH + std::time::Duration::from_secs(number.into());
            let path = dir.path().join(ContentHash::of(&text(number)).to_hex());
            if let Ok(file) = fs::File::options().write(true).open(path) {
                file.set_modified(time).unwrap();
            }
        }
        let left: Vec<u8> = (0..5)
            .filter(|number| texts.read(&ContentHash::of(&text(*number))).is_some())
            .collect();
        assert_eq!(left, [3, 4]);
    }

    #[test]
    fn retention_removes_only_texts_that_are_no_longer_current() {
        let dir = tempfile::tempdir().unwrap();
        let texts = LastTexts::new(dir.path().to_owned());
        let [old, new] = [b"old", b"new"].map(|text| {
            texts.keep(text).unwrap();
            ContentHash::of(text)
        });
        for (keep, stays) in [(Duration::from_hours(1), true), (Duration::ZERO, false)] {
            texts.expire(keep, |content| Ok(*content == new)).unwrap();
            assert_eq!(texts.read(&old).is_some(), stays);
            assert!(texts.read(&new).is_some());
        }
    }
}
