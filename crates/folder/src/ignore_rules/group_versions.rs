//! Private copies of the current versions of the group's ignore file, in `.p2p-sync/group-ignore/`, each named by its hash.
//!
//! They make the group's rules independent of which version is installed in the folder, also across a restart.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::{fs, io};

use p2p_sync_core::ids::ContentHash;

use super::compile::WITHHOLDS;
use super::{Rules, read_bounded};
use crate::own_dir;
use crate::word_file;

/// The stored versions of the group's ignore file.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct GroupVersions {
    pub(super) dir: PathBuf,
}

impl GroupVersions {
    /// Returns the store of a synced folder.
    #[must_use]
    pub fn of(folder: &Path) -> Self {
        Self {
            dir: own_dir::resolve(folder, ".p2p-sync/group-ignore"),
        }
    }

    fn files(&self) -> io::Result<Vec<PathBuf>> {
        match fs::read_dir(&self.dir) {
            Ok(entries) => entries.map(|entry| Ok(entry?.path())).collect(),
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(Vec::new()),
            Err(error) => Err(error),
        }
    }

    /// Returns the intact versions.
    ///
    /// # Errors
    /// Those of the file system.
    pub fn read(&self) -> io::Result<BTreeMap<ContentHash, Vec<u8>>> {
        let mut versions = BTreeMap::new();
        for file in self.files()? {
            let text = read_bounded(&file)?;
            let content = ContentHash::of(&text);
            if file.ends_with(content.to_hex()) {
                versions.insert(content, text);
            }
        }
        Ok(versions)
    }

    /// Returns one version, if it is stored and intact.
    #[must_use]
    pub fn get(&self, content: &ContentHash) -> Option<Vec<u8>> {
        let text = read_bounded(&self.dir.join(content.to_hex())).ok()?;
        (!text.is_empty() && ContentHash::of(&text) == *content).then_some(text)
    }

    /// Stores a version durably.
    ///
    /// # Errors
    /// Those of the file system.
    pub fn add(&self, text: &[u8]) -> io::Result<()> {
        if !self.dir.is_dir() {
            fs::create_dir(&self.dir)?;
            fs::File::open(self.dir.join(".."))?.sync_all()?;
        }
        word_file::write(&self.dir.join(ContentHash::of(text).to_hex()), text)
    }

    pub(super) fn remove(&self, text: &[u8]) -> io::Result<()> {
        remove_file(self.dir.join(ContentHash::of(text).to_hex()))
    }

    /// Removes all versions but these.
    ///
    /// # Errors
    /// Those of the file system.
    pub fn retain(&self, current: &[ContentHash]) -> io::Result<()> {
        let is_old = |file: &PathBuf| !current.iter().any(|content| file.ends_with(content.to_hex()));
        self.files()?.into_iter().filter(is_old).try_for_each(remove_file)
    }
}

fn remove_file(path: PathBuf) -> io::Result<()> {
    match fs::remove_file(path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        result => result,
    }
}

impl Rules {
    /// Adds the rules from other files, or other versions of the group's. A path is ignored if any of them ignores it, so a
    /// `!pattern` in one cannot cancel a rule that its author had not seen.
    pub(super) fn united_with(mut self, mut others: Vec<Self>) -> Self {
        self.sources.is_partial |= others.iter().any(|other| other.sources.is_partial);
        for problem in others.iter().flat_map(|other| &other.problems) {
            if !self.problems.contains(problem) {
                self.problems.push(problem.clone());
            }
        }
        self.problems.sort_by_key(|problem| !problem.ends_with(WITHHOLDS));
        others.retain(|other| other.id != self.id);
        if others.is_empty() {
            return self;
        }
        let mut ids = vec![self.id];
        for other in &others {
            ids.push(other.id);
            self.anchors.extend_from_slice(&other.anchors);
            for pattern in &other.patterns {
                if self
                    .patterns
                    .iter()
                    .all(|known| known.readings != pattern.readings)
                {
                    self.patterns.push(pattern.clone());
                }
            }
        }
        ids.sort_unstable();
        self.id = *blake3::hash(ids.as_flattened()).as_bytes();
        self.anchors.sort();
        self.anchors.dedup();
        self.others = others;
        self
    }
}

#[cfg(test)]
mod tests {
    use p2p_sync_core::ignore::IgnoreRules as _;
    use p2p_sync_core::rel_path::RelPath;

    use super::*;
    use crate::ignore_rules::{GROUP_FILE, IGNORE_FILE, RuleSource};

    #[test]
    fn every_stored_version_applies_until_it_is_removed() {
        let folder = tempfile::tempdir().unwrap();
        let folder = folder.path();
        fs::create_dir(folder.join(".p2p-sync")).unwrap();
        fs::write(folder.join(GROUP_FILE), "a\n!b\n").unwrap();
        fs::write(folder.join(IGNORE_FILE), "!c\n").unwrap();
        let versions = GroupVersions::of(folder);
        versions.add(b"b\nc\n!a\n").unwrap();
        fs::write(versions.dir.join("torn.new"), "*").unwrap();
        let read = || RuleSource::new(false, Vec::new(), folder).read().unwrap();
        let paths = ["a", "b/x", "c", "d"].map(|name| RelPath::parse(name).unwrap());
        let ignored = || paths.each_ref().map(|path| read().is_ignored(path, false));
        assert_eq!(ignored(), [true, true, false, false]);
        assert_eq!(read().decider(&paths[1], false).unwrap().text, "b");
        assert!(read().has_group_version(&ContentHash::of(b"b\nc\n!a\n")));
        assert!(!read().has_group_version(&ContentHash::of(b"a\n!b\n")));
        versions.retain(&[]).unwrap();
        assert_eq!(ignored(), [true, false, false, false]);
    }
}
