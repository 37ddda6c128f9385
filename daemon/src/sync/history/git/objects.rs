//! Reads a repository's objects with the `git` program.
//!
//! Git never runs in the synced repository, whose configuration and hooks come from other devices. It runs in a private, empty
//! repository that borrows the objects as an alternate, with a cleared environment.

use std::cell::OnceCell;
use std::collections::BTreeSet;
use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

use p2p_sync_core::file_set::git::repair::{FileStates, INDEX, Objects, RepairError};
use p2p_sync_platform::ext::symlink;
use tempfile::TempDir;

use super::MAX_BYTES;

/// The longest run of one command; enough to walk a repository of several gigabytes.
const TIMEOUT: Duration = Duration::from_secs(600);
const POLL: Duration = Duration::from_millis(5);
/// The commits against which an index is checked for staleness.
const RECENT_COMMITS: &str = "--max-count=1000";
/// Caches may describe packs and commits that another device has removed.
const NO_CACHES: [&str; 4] = ["-c", "core.commitGraph=false", "-c", "core.multiPackIndex=false"];
const RAW_DIFF: [&str; 4] = ["--raw", "-z", "--no-abbrev", "--no-renames"];

/// The objects of one repository.
pub(super) struct ObjectStore<'a> {
    pub(super) objects: PathBuf,
    pub(super) is_sha256: bool,
    /// The repository's `shallow` file.
    pub(super) shallow: Option<Vec<u8>>,
    pub(super) is_stopping: &'a dyn Fn() -> bool,
    /// The private repository, made on first use.
    pub(super) scratch: OnceCell<TempDir>,
}

impl ObjectStore<'_> {
    fn scratch(&self) -> io::Result<&Path> {
        if let Some(dir) = self.scratch.get() {
            return Ok(dir.path());
        }
        let private = p2p_sync_platform::ext::PermissionsExt::from_mode(0o700);
        let dir = tempfile::Builder::new()
            .prefix("p2p-sync-git")
            .permissions(private)
            .tempdir()?;
        let path = |name| dir.path().join(name);
        for name in ["refs", "objects/info", "objects/pack"] {
            fs::create_dir_all(path(name))?;
        }
        symlink(std::path::absolute(&self.objects)?, path("borrowed"))?;
        fs::write(path("objects/info/alternates"), "../borrowed\n")?;
        fs::write(path("HEAD"), "ref: refs/heads/main\n")?;
        if self.is_sha256 {
            fs::write(
                path("config"),
                "[core]\nrepositoryformatversion = 1\n[extensions]\nobjectformat = sha256\n",
            )?;
        }
        if let Some(shallow) = &self.shallow {
            fs::write(path("shallow"), shallow)?;
        }
        Ok(self.scratch.get_or_init(|| dir).path())
    }

    /// Runs git with these lines as its input; returns its exit code.
    fn run(&self, args: &[&str], input: &[&str]) -> io::Result<i32> {
        let dir = self.scratch()?;
        fs::write(
            dir.join("input"),
            input.iter().flat_map(|line| [line, "\n"]).collect::<String>(),
        )?;
        let mut child = Command::new("git")
            .args(args)
            .current_dir(dir)
            .env_clear()
            .envs(std::env::var_os("PATH").map(|path| ("PATH", path)))
            .envs([("GIT_DIR", "."), ("GIT_CONFIG_NOSYSTEM", "1")])
            .stdin(File::open(dir.join("input"))?)
            .stdout(File::create(dir.join("output"))?)
            .stderr(Stdio::null())
            .spawn()
            .map_err(|error| io::Error::new(error.kind(), format!("cannot run git: {error}")))?;
        let end = Instant::now() + TIMEOUT;
        loop {
            if let Some(status) = child.try_wait()? {
                return status.code().ok_or_else(|| io::Error::other("git was stopped"));
            }
            if Instant::now() > end || (self.is_stopping)() {
                child.kill()?;
            }
            std::thread::sleep(POLL);
        }
    }

    pub(super) fn output(&self, args: &[&str], input: &[&str]) -> io::Result<Vec<u8>> {
        match self.run(&[&NO_CACHES, args].concat(), input)? {
            0 => self.read("output"),
            _ => Err(io::Error::other(format!(
                "git {} failed; objects may be missing",
                args[0]
            ))),
        }
    }

    fn read(&self, name: &str) -> io::Result<Vec<u8>> {
        let path = self.scratch()?.join(name);
        if fs::metadata(&path)?.len() > MAX_BYTES {
            return Err(io::ErrorKind::FileTooLarge.into());
        }
        fs::read(path)
    }

    /// Returns the files of all these commits. The first must exist.
    pub(super) fn files_of(&self, commits: &[String]) -> io::Result<FileStates> {
        let Some((first, others)) = commits.split_first() else {
            return Ok(FileStates::new());
        };
        let tree = self.output(&["ls-tree", "-rz", first], &[])?;
        // `<mode> <type> <id>\t<path>\0`
        let files = tree.split(|byte| *byte == 0).filter_map(|entry| {
            let mut fields = entry.splitn(4, |byte| b" \t".contains(byte));
            let id = fields.nth(2)?;
            Some((fields.next()?.to_vec(), id.to_vec()))
        });
        let mut files: FileStates = files.collect();
        if !others.is_empty() {
            // Each line compares a commit with the first; git skips a line whose commit was pruned.
            let pairs: Vec<_> = others.iter().map(|other| format!("{other} {first}")).collect();
            let diff = [["diff-tree", "--stdin", "-r", "--no-commit-id"], RAW_DIFF].concat();
            let diff = self.output(&diff, &pairs.iter().map(String::as_str).collect::<Vec<_>>());
            match diff {
                Err(error) if (self.is_stopping)() => return Err(error),
                diff => files.extend(read_diff(&diff.unwrap_or_default()).1),
            }
        }
        Ok(files)
    }

    /// Returns whether git is installed.
    pub(super) fn is_available(&self) -> bool {
        !self
            .run(&["version"], &[])
            .is_err_and(|error| error.kind() == io::ErrorKind::NotFound)
    }

    /// Returns whether the repository has these objects themselves, which is quick to find out.
    pub(super) fn has_all(&self, ids: &[&str]) -> io::Result<bool> {
        let list = ["rev-list", "--no-walk", "--quiet", "--stdin"];
        Ok(ids.is_empty() || self.run(&[NO_CACHES, list].concat(), ids)? == 0)
    }

    /// Returns whether the repository has every object that these roots and this index need.
    pub(super) fn is_complete(&self, roots: &[&str], index: Option<&[u8]>) -> io::Result<bool> {
        if let Some(index) = index {
            fs::write(self.scratch()?.join(INDEX), index)?;
        }
        let walk = ["rev-list", "--objects", "--indexed-objects", "--quiet", "--stdin"];
        Ok(self.run(&[&NO_CACHES[..], &walk].concat(), roots)? == 0)
    }

    /// Returns whether the repository has a commit, but not all of its parents.
    pub(super) fn lacks_parents(&self, commit: &str) -> io::Result<bool> {
        Ok(self.run(&["cat-file", "-e", commit], &[])? == 0 && !self.has_all(&[&format!("{commit}^@")])?)
    }

    /// Adds the index of a linked worktree, `worktrees/<id>/`, to those whose objects are needed.
    pub(super) fn add_worktree(&self, worktree: &str, index: &[u8]) -> io::Result<()> {
        let dir = self.scratch()?.join(worktree);
        fs::create_dir_all(&dir)?;
        fs::write(dir.join("HEAD"), "ref: refs/heads/main\n")?;
        fs::write(dir.join("commondir"), "../..\n")?;
        fs::write(
            dir.join("gitdir"),
            dir.join(".git").as_os_str().as_encoded_bytes(),
        )?;
        fs::write(dir.join(INDEX), index)
    }

    /// Makes a file available to git under a name relative to the git directory, unless that name is taken.
    pub(super) fn borrow(&self, name: &str, file: &Path) -> io::Result<()> {
        let link = self.scratch()?.join(name);
        link.parent().map_or(Ok(()), fs::create_dir_all)?;
        match symlink(std::path::absolute(file)?, link) {
            Err(error) if error.kind() == io::ErrorKind::AlreadyExists => Ok(()),
            other => other,
        }
    }

    /// Packs the borrowed objects that [`Self::is_complete`] missed; returns the files to add to the git directory.
    pub(super) fn pack_missing(&self, roots: &[&str]) -> io::Result<Vec<(String, Vec<u8>)>> {
        let pack = [
            "pack-objects",
            "--revs",
            "--indexed-objects",
            "--local",
            "--threads=1",
            "--quiet",
            "pack",
        ];
        let id = self.output(&pack, roots)?;
        let files = ["pack", "idx"].into_iter().map(|extension| {
            let name = format!("pack-{}.{extension}", String::from_utf8_lossy(id.trim_ascii()));
            Ok((format!("objects/pack/{name}"), self.read(&name)?))
        });
        files.collect()
    }

    /// Returns whether a cache, `commit-graph` or `multi-pack-index`, matches the objects.
    pub(super) fn is_valid_cache(&self, cache: &str) -> io::Result<bool> {
        Ok(self.run(&[cache, "verify", "--object-dir=borrowed"], &[])? == 0)
    }
}

fn failed(error: io::Error) -> RepairError {
    RepairError::Objects(error.to_string())
}

/// Returns the states before and after the changes in a raw diff: `:<mode> <mode> <id> <id> <status>\0<path>\0`.
fn read_diff(output: &[u8]) -> (FileStates, FileStates) {
    let (mut before, mut after) = (BTreeSet::new(), BTreeSet::new());
    let mut fields = output.split(|byte| *byte == 0).filter(|field| !field.is_empty());
    while let (Some(change), Some(path)) = (fields.next(), fields.next()) {
        if let [_, _, old, new, status] = change.split(|byte| *byte == b' ').collect::<Vec<_>>()[..] {
            before.insert((path.to_vec(), old.to_vec()));
            // An unmerged path has the null id, but is not deleted.
            after.insert((path.to_vec(), if status == b"U" { status } else { new }.to_vec()));
        }
    }
    (before, after)
}

impl Objects for ObjectStore<'_> {
    fn is_ancestor(&self, old: &str, new: &str) -> Result<bool, RepairError> {
        let only_in_old = self.output(&["rev-list", "--max-count=1", old, "--not", new], &[]);
        Ok(only_in_old.map_err(failed)?.is_empty())
    }

    fn staged(&self, index: &[u8], commit: &str) -> Result<FileStates, RepairError> {
        self.scratch()
            .and_then(|dir| fs::write(dir.join(INDEX), index))
            .map_err(failed)?;
        let diff = self.output(
            &[&["diff-index", "--cached"][..], &RAW_DIFF, &[commit]].concat(),
            &[],
        );
        Ok(read_diff(&diff.map_err(failed)?).1)
    }

    fn history(&self, commits: &[&str]) -> Result<FileStates, RepairError> {
        let log = self.output(
            &[
                &["log", "--ignore-missing", "--stdin", "--format=", RECENT_COMMITS][..],
                &RAW_DIFF,
            ]
            .concat(),
            commits,
        );
        let (mut states, after) = read_diff(&log.map_err(failed)?);
        states.extend(after);
        Ok(states)
    }

    fn index_of(&self, commit: &str) -> Result<Vec<u8>, RepairError> {
        self.output(&["read-tree", commit], &[])
            .and_then(|_| self.read(INDEX))
            .map_err(failed)
    }
}
