//! The saves that the intent check accounts for, recorded from what users do and not from what daemons report.

use std::collections::{BTreeMap, BTreeSet};

use p2p_sync_core::ignore::GROUP_FILE;
use p2p_sync_core::rel_path::RelPath;

/// A user's save of a file.
#[derive(Debug, Clone)]
pub struct Save {
    /// The user's device.
    pub device: usize,
    /// Where the file was saved, then each path to which the same user renamed it.
    pub paths: Vec<RelPath>,
    /// The saved bytes.
    pub bytes: Vec<u8>,
    /// The complete lines that no earlier save had.
    new_lines: Vec<Vec<u8>>,
}

impl Save {
    /// Returns whether a file has these bytes, or is a merge that has all lines which this save introduced.
    #[must_use]
    pub fn is_contained_in(&self, file: &[u8]) -> bool {
        let has = |new: &Vec<u8>| lines(file).any(|line| line == new);
        file == self.bytes || (!self.new_lines.is_empty() && self.new_lines.iter().all(has))
    }
}

/// The saves of all users.
#[derive(Debug, Default)]
pub struct Saves {
    /// The old and new paths of the `rename-dir` actions, in order.
    pub dir_renames: Vec<(RelPath, RelPath)>,
    last: BTreeMap<(usize, RelPath), Save>,
    /// The saves after which the same user saved at the same path.
    earlier: Vec<Save>,
    known_lines: BTreeSet<Vec<u8>>,
}

impl Saves {
    pub(crate) fn all(&self) -> impl Iterator<Item = &Save> {
        self.last.values().chain(&self.earlier)
    }

    pub(super) fn saved(&mut self, device: usize, path: RelPath, bytes: &[u8]) {
        // A merge of ignore patterns completes the last line, also of a file that was saved under a temporary name.
        let is_open = path.as_bytes().starts_with(GROUP_FILE.as_bytes()) && !bytes.ends_with(b"\n");
        let text = [bytes, if is_open { b"\n" } else { b"" }].concat();
        let all = lines(&text).map(<[u8]>::to_vec);
        let save = Save {
            device,
            paths: vec![path.clone()],
            bytes: bytes.to_vec(),
            new_lines: all.filter(|line| self.known_lines.insert(line.clone())).collect(),
        };
        self.earlier.extend(self.last.insert((device, path), save));
    }

    /// Records that a user has begun another save at a path.
    pub(super) fn supersede(&mut self, device: usize, path: RelPath) {
        self.earlier.extend(self.last.remove(&(device, path)));
    }

    /// Moves a user's save along with the file, unless the file has other bytes by now.
    pub(super) fn renamed(&mut self, device: usize, from: RelPath, to: &RelPath, bytes: &[u8]) {
        let key = (device, from);
        if self
            .last
            .get(&key)
            .is_some_and(|save| save.is_contained_in(bytes))
            && let Some(mut save) = self.last.remove(&key)
        {
            save.paths.push(to.clone());
            self.earlier.extend(self.last.insert((device, to.clone()), save));
        }
    }
}

fn lines(bytes: &[u8]) -> impl Iterator<Item = &[u8]> {
    bytes
        .split_inclusive(|byte| *byte == b'\n')
        .filter(|line| line.ends_with(b"\n"))
}
