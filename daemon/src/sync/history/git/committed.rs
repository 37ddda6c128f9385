//! Finds the files that git can recreate: those in a work tree's current commit, and in the one before `HEAD` last moved.

use std::cell::OnceCell;
use std::collections::{BTreeMap, BTreeSet};
use std::ffi::OsStr;
use std::fs::{self, File};
use std::io::{Read as _, Seek as _, SeekFrom};
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use p2p_sync_core::rel_path::RelPath;
use p2p_sync_platform::ext::OsStrExt as _;

use super::objects::ObjectStore;

/// The longest wait for git. Without an answer, no file counts as committed.
const PATIENCE: Duration = Duration::from_secs(3);
const MAX_LINE: u64 = 16 << 10;
const MAX_CACHED: usize = 8;

/// A cache of the file names in commits.
#[derive(Debug, Default)]
pub(crate) struct Committed(BTreeMap<(PathBuf, String), BTreeSet<Vec<u8>>>);

impl Committed {
    /// Returns for each path in a folder whether it is committed.
    pub(crate) fn check(&mut self, folder: &Path, paths: &[&RelPath]) -> Vec<bool> {
        let mut heads = BTreeMap::new();
        let is_committed = |path: &&RelPath| {
            let file = folder.join(OsStr::from_bytes(path.as_bytes()));
            file.ancestors()
                .skip(1)
                .take_while(|dir| dir.starts_with(folder))
                .any(|dir| {
                    let name = file.strip_prefix(dir).unwrap_or(&file).as_os_str().as_bytes();
                    let commits: &Vec<_> = heads
                        .entry(dir.to_owned())
                        .or_insert_with(|| commits(dir).unwrap_or_default());
                    commits.iter().any(|commit| self.names(commit).contains(name))
                })
        };
        paths.iter().map(is_committed).collect()
    }

    fn names(&mut self, commit: &(PathBuf, String)) -> &BTreeSet<Vec<u8>> {
        if self.0.len() >= MAX_CACHED && !self.0.contains_key(commit) {
            self.0.clear();
        }
        self.0.entry(commit.clone()).or_insert_with_key(|(objects, id)| {
            let end = Instant::now() + PATIENCE;
            let store = ObjectStore {
                objects: objects.clone(),
                is_sha256: id.len() == 64,
                shallow: None,
                is_stopping: &|| Instant::now() > end,
                scratch: OnceCell::new(),
            };
            let names = store
                .output(&["ls-tree", "-rz", "--name-only", id.as_str()], &[])
                .unwrap_or_default();
            names.split(|byte| *byte == 0).map(<[u8]>::to_vec).collect()
        })
    }
}

/// Returns the two commits in the last line of a work tree's reflog, newest first, each with the directory of its objects.
fn commits(work_tree: &Path) -> Option<Vec<(PathBuf, String)>> {
    let link = last_line(&work_tree.join(".git"));
    let git = work_tree.join(
        link.as_deref()
            .map_or(Some(".git"), |link| link.strip_prefix("gitdir: "))?,
    );
    let line = last_line(&git.join("logs/HEAD"))?;
    let objects = git
        .join(last_line(&git.join("commondir")).unwrap_or_default())
        .join("objects");
    let is_id = |id: &&str| id.bytes().all(|it| it.is_ascii_hexdigit()) && id.bytes().any(|it| it != b'0');
    let ids: Vec<_> = line.split(' ').take(2).filter(is_id).collect();
    Some(
        ids.iter()
            .rev()
            .map(|id| (objects.clone(), (*id).to_owned()))
            .collect(),
    )
}

fn last_line(path: &Path) -> Option<String> {
    let size = path.metadata().ok().filter(fs::Metadata::is_file)?.len();
    let (mut file, mut bytes) = (File::open(path).ok()?, Vec::new());
    file.seek(SeekFrom::Start(size.saturating_sub(MAX_LINE))).ok()?;
    file.take(MAX_LINE).read_to_end(&mut bytes).ok()?;
    String::from_utf8_lossy(&bytes)
        .lines()
        .next_back()
        .map(str::to_owned)
}
