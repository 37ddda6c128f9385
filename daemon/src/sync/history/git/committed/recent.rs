//! Finds the commits that a work tree was on recently, in either format of refs. git does not run in the repository for this.

use std::collections::BTreeSet;
use std::ffi::OsStr;
use std::fs::{self, File};
use std::io::{Read as _, Seek as _, SeekFrom};
use std::path::{Path, PathBuf};

use p2p_sync_core::file_set::git::reftable::TABLES_LIST;
use p2p_sync_core::file_set::git::repair::{PACKED_REFS, RepairError, Repository};
use p2p_sync_platform::ext::OsStrExt as _;

use super::super::MAX_BYTES;

/// Enough for the commands that can run between two scans, such as a stash, a pull and a short rebase.
const MAX_COMMITS: usize = 16;
/// The number of bytes that are read of a ref, and from the end of a reflog.
const MAX_TAIL: u64 = 16 << 10;

#[derive(Debug, PartialEq, Eq)]
pub(super) struct Recent {
    /// The git directory that has the objects.
    pub(super) common: PathBuf,
    /// The current commit first; never empty.
    pub(super) commits: Vec<String>,
}

impl Recent {
    /// Returns `None` if a directory is not the top of a work tree with a commit.
    pub(super) fn of(work_tree: &Path) -> Option<Self> {
        let mut git = work_tree.join(".git");
        if git.metadata().ok()?.is_file() {
            git = work_tree.join(as_path(tail(&git, MAX_TAIL)?.strip_prefix(b"gitdir: ")?));
        }
        let common = tail(&git.join("commondir"), MAX_TAIL).map(|dir| Refs::open(git.join(as_path(&dir))));
        let own = Refs::open(git);
        let common = common.as_ref().unwrap_or(&own);

        let head = own.read("HEAD", MAX_TAIL)?;
        let head = head
            .strip_prefix("ref:")
            .map_or_else(|| Some(head.clone()), |it| common.resolve(it.trim()));
        let named = [
            head,
            own.read("ORIG_HEAD", MAX_TAIL),
            common.read("refs/stash", MAX_TAIL),
        ];
        let log = own.read("logs/HEAD", MAX_TAIL).unwrap_or_default();
        let logged = log.lines().rev().flat_map(|line| line.split(' ').take(2));
        let mut seen = BTreeSet::new();
        let ids = named.iter().flatten().map(|id| id.trim()).chain(logged);
        let ids = ids.filter(|id| is_id(id) && seen.insert(*id));
        let commits: Vec<_> = ids.take(MAX_COMMITS).map(str::to_owned).collect();
        (!commits.is_empty()).then(|| Self {
            common: common.dir.clone(),
            commits,
        })
    }
}

/// The refs of a git directory, or those of one linked worktree.
struct Refs {
    dir: PathBuf,
    /// A reftable stack, presented as `HEAD`, `packed-refs` and reflogs.
    stack: Option<Repository>,
}

impl Refs {
    fn open(dir: PathBuf) -> Self {
        let read = || {
            let mut stack = Repository::default();
            stack.add_local_ref(TABLES_LIST, tail(&dir.join(TABLES_LIST), MAX_TAIL)?);
            let table = |name: &str| {
                tail(&dir.join(name), MAX_BYTES).ok_or_else(|| RepairError::Malformed(name.to_owned()))
            };
            stack.open_stacks(table, |_| None).ok().map(|()| stack)
        };
        // git may have compacted the tables after their list was read.
        let stack = read().or_else(read);
        Self { dir, stack }
    }

    fn read(&self, name: &str, most: u64) -> Option<String> {
        let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
        match &self.stack {
            Some(_) if name.starts_with("refs/") => self.packed(name),
            Some(stack) => stack.current(name).map(text),
            None => tail(&self.dir.join(name), most).as_deref().map(text),
        }
    }

    fn packed(&self, name: &str) -> Option<String> {
        let table = self.read(PACKED_REFS, MAX_BYTES)?;
        let id = table
            .lines()
            .find_map(|line| line.strip_suffix(name)?.strip_suffix(' '));
        id.map(str::to_owned)
    }

    fn resolve(&self, branch: &str) -> Option<String> {
        let branch = Some(branch).filter(|it| it.starts_with("refs/") && !it.contains(".."))?;
        self.read(branch, MAX_TAIL).or_else(|| self.packed(branch))
    }
}

/// Returns whether a text is an object id other than the null id.
pub(super) fn is_id(id: &str) -> bool {
    matches!(id.len(), 40 | 64)
        && id.bytes().all(|it| it.is_ascii_hexdigit())
        && id.bytes().any(|it| it != b'0')
}

fn as_path(line: &[u8]) -> &Path {
    Path::new(OsStr::from_bytes(line.trim_ascii_end()))
}

/// Returns the last bytes of a regular file.
fn tail(path: &Path, most: u64) -> Option<Vec<u8>> {
    let size = path.metadata().ok().filter(fs::Metadata::is_file)?.len();
    let (mut file, mut bytes) = (File::open(path).ok()?, Vec::new());
    file.seek(SeekFrom::Start(size.saturating_sub(most))).ok()?;
    file.take(most).read_to_end(&mut bytes).ok()?;
    Some(bytes)
}
