//! Edits an ignore file.

use std::fs::{File, OpenOptions};
use std::io::{self, Write as _};
use std::path::{Path, PathBuf};

use p2p_sync_platform::ext::OpenOptionsExt as _;

use super::{FILE_MAX, GROUP_FILE, GroupVersions, IGNORE_FILE, read_bounded};
use crate::own_dir;
use crate::saved_text;

/// The name under which a file is written before it takes the other's place: in the daemon's own directory, so that nobody sees
/// half of it.
const NEW: &str = ".p2p-sync/ignore.new";

/// Adds patterns to the end of the group's file or of this device's own, and removes others from it. Returns whether anything changed.
///
/// # Errors
/// Those of the file system.
pub fn change(folder: &Path, of_group: bool, add: &[String], remove: &[String]) -> io::Result<bool> {
    let file = RuleFile::read(folder, of_group)?;
    file.replace(&changed(&file.text(), add, remove))
}

/// The group's or this device's file of patterns, as it was read.
#[derive(Debug)]
pub struct RuleFile {
    folder: PathBuf,
    path: PathBuf,
    pub(super) of_group: bool,
    /// The contents that an edit replaces.
    pub(super) versions: Vec<Vec<u8>>,
}

impl RuleFile {
    pub fn read(folder: &Path, of_group: bool) -> io::Result<Self> {
        if of_group && own_dir::redirected(folder).is_some() {
            return Err(io::ErrorKind::ReadOnlyFilesystem.into());
        }
        let path = own_dir::resolve(folder, if of_group { GROUP_FILE } else { IGNORE_FILE });
        // The rules of a deleted group file still apply, and an edit must drop none of them by accident. A link is not
        // followed, because any editor can point it at a private file.
        let versions = match of_group && (path.is_symlink() || !path.try_exists()?) {
            true => GroupVersions::of(folder).read()?.into_values().collect(),
            false => vec![read_bounded(&path)?],
        };
        Ok(Self {
            folder: folder.to_owned(),
            path,
            of_group,
            versions,
        })
    }

    #[must_use]
    pub fn text(&self) -> Vec<u8> {
        let mut text = Vec::new();
        for version in &self.versions {
            end_line(&mut text);
            text.extend(saved_text::to_utf8(version.clone()));
        }
        text
    }

    /// Replaces the file atomically. Returns whether anything changed.
    pub fn replace(&self, new: &[u8]) -> io::Result<bool> {
        let Self { folder, path, .. } = self;
        if new == self.text() {
            return Ok(false);
        }
        if new.len() as u64 > FILE_MAX {
            let text = format!("the file would be larger than {FILE_MAX} bytes");
            return Err(io::Error::new(io::ErrorKind::FileTooLarge, text));
        }
        let temporary = own_dir::resolve(folder, NEW);
        let mut options = OpenOptions::new();
        options.write(true).create(true).truncate(true).mode(0o644);
        let mut file = options.open(&temporary)?;
        file.write_all(new)?;
        file.sync_all()?;
        std::fs::rename(temporary, path)?;
        File::open(path.parent().unwrap_or(folder))?.sync_all()?;
        if self.of_group {
            let stored = GroupVersions::of(folder);
            // This edit is deliberate, so the replaced rules end here without waiting for its publication.
            self.versions.iter().try_for_each(|text| stored.remove(text))?;
        }
        Ok(true)
    }
}

fn end_line(text: &mut Vec<u8>) {
    if !text.is_empty() && !text.ends_with(b"\n") {
        text.push(b'\n');
    }
}

fn changed(old: &[u8], add: &[String], remove: &[String]) -> Vec<u8> {
    let is_pattern = |line: &[u8], pattern: &String| line.trim_ascii_end() == pattern.trim_end().as_bytes();
    let (mut new, mut old) = (Vec::with_capacity(old.len()), old.to_vec());
    if !old.contains(&b'\n') {
        // Carriage returns end the lines only until a line feed is added.
        old.iter_mut()
            .filter(|byte| **byte == b'\r')
            .for_each(|byte| *byte = b'\n');
    }
    for line in old.split_inclusive(|byte| *byte == b'\n') {
        if !remove.iter().any(|pattern| is_pattern(line, pattern)) {
            new.extend_from_slice(line);
        }
    }
    for pattern in add {
        if new
            .split(|byte| *byte == b'\n')
            .any(|line| is_pattern(line, pattern))
        {
            continue;
        }
        end_line(&mut new);
        new.extend_from_slice(pattern.as_bytes());
        new.push(b'\n');
    }
    new
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn patterns_come_to_the_end_once_and_go_without_the_rest() {
        let words = |words: &[&str]| words.iter().map(|word| (*word).to_owned()).collect::<Vec<_>>();
        let result = |old: &str, add: &[&str], remove: &[&str]| {
            String::from_utf8(changed(old.as_bytes(), &words(add), &words(remove))).unwrap()
        };
        assert_eq!(result("", &["*.tmp", "/a/"], &[]), "*.tmp\n/a/\n");
        assert_eq!(result("# mine\n*.o", &["*.o", "x"], &[]), "# mine\n*.o\nx\n");
        assert_eq!(result("a\r\nb \n# a\n", &[], &["a", "b"]), "# a\n");
    }

    #[test]
    fn a_change_leaves_nothing_but_the_file() {
        let dir = tempfile::tempdir().unwrap();
        std::fs::create_dir(dir.path().join(".p2p-sync")).unwrap();
        let pattern = ["*.tmp".to_owned()];
        for (of_group, file) in [(true, GROUP_FILE), (false, IGNORE_FILE)] {
            assert!(change(dir.path(), of_group, &pattern, &[]).unwrap());
            assert!(!change(dir.path(), of_group, &pattern, &[]).unwrap());
            assert_eq!(std::fs::read(dir.path().join(file)).unwrap(), b"*.tmp\n");
            assert!(change(dir.path(), of_group, &[], &pattern).unwrap());
        }
        assert!(!dir.path().join(NEW).exists());
    }
}
