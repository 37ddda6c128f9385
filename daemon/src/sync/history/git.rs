//! Checks a git repository after changes from other devices, and carries out the core's repair as edits of this device's user.
//!
//! Conflict copies are removed last, so a repair that a crash interrupts is computed again at the next start.

pub(crate) mod committed;
mod objects;
mod stacks;
mod survey;
mod undelete;
mod worktrees;

use std::cell::OnceCell;
use std::collections::{BTreeMap, BTreeSet};
use std::ffi::OsStr;
use std::io;
use std::path::PathBuf;
use std::sync::Arc;

use p2p_sync_core::engine::{InstallAction, InstallJob, StateView};
use p2p_sync_core::file_set::Role;
use p2p_sync_core::file_set::git::repair::{INDEX, RepairError, Repository, SHALLOW, boundary_commits};
use p2p_sync_core::file_set::git::{GitDir, names, split_worktree};
use p2p_sync_core::ids::{ContentHash, DeviceId};
use p2p_sync_core::rel_path::RelPath;
use p2p_sync_core::tree::{Entry, Node};
use p2p_sync_folder::clock;
use p2p_sync_folder::ignore_rules::register_git_dir;
use p2p_sync_folder::installer::{RestoreOutcome, removal};
use p2p_sync_platform::ext::OsStrExt as _;
use tokio::runtime::Handle;

use self::objects::ObjectStore;
use self::survey::{Row, Survey, names_refs};
use super::source::Source;
use crate::sync::api::ControlError;

/// The most bytes held in memory for a repository's files, and for one output of git.
const MAX_BYTES: u64 = 256 << 20;
/// Objects removed this long before the daemon's last removal of any file may not have been verified before it stopped.
const UNVERIFIED_MS: u64 = 3_600_000;
/// The caches that can outlive the objects they describe: git's command for each, and the start of its files' names.
const CACHES: [(&str, &str); 2] = [
    ("commit-graph", "objects/info/commit-graph"),
    ("multi-pack-index", "objects/pack/multi-pack-index"),
];

/// How much a check does.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Depth {
    /// Lists the rescue refs, on a device that may not write.
    Report,
    /// Also repairs refs, index and reflogs.
    Refs,
    /// Also restores objects that another device pruned while they were still needed.
    Objects,
}

/// The locks that users took, as far as a check needs them.
#[derive(Debug)]
pub(crate) struct UserLocks {
    /// Whether one covers any part of the git directory now.
    pub(crate) is_held: bool,
    /// The directories that are or were locked.
    pub(crate) dirs: Vec<RelPath>,
}

/// What a repaired repository leaves for its user to do.
#[derive(Debug)]
pub(crate) struct Findings {
    pub(crate) rescue_refs: Vec<String>,
    /// The names of the linked worktrees that several devices have added.
    pub(crate) shared_worktrees: Vec<String>,
}

/// Why a check did not end with a sound repository.
#[derive(Debug, thiserror::Error)]
pub(crate) enum CheckError {
    /// The disk is ahead of the ledger, because of git or the check's own repair. The check is to be repeated.
    #[error("its files keep changing")]
    Changing,
    #[error("it contains changes that have yet to follow a renamed directory; resolve its conflicts")]
    Moving,
    #[error("it was deleted on one device and changed on another; restore the rest, or delete it")]
    HalfDeleted,
    #[error(
        "the branch {0} is not synced; if a pattern ignores it, add the pattern !**/refs/heads/** for all devices"
    )]
    LocalBranch(RelPath),
    /// Nothing was changed, and another attempt would end the same way.
    #[error("{0}")]
    Unsupported(String),
    #[error("{0} is missing, and no connected device has it as an old version")]
    MissingTable(String),
    #[error("{0}")]
    Failed(String),
    #[error(transparent)]
    Repair(#[from] RepairError),
    #[error(transparent)]
    Io(#[from] io::Error),
    #[error(transparent)]
    Control(#[from] ControlError),
}

/// Checks and repairs git repositories. Its methods block.
#[derive(Debug, Clone)]
pub(crate) struct GitRepair {
    pub(super) source: Arc<Source>,
}

impl GitRepair {
    /// Returns all git directories, with the check that each needs after a start. Blocks.
    pub(crate) fn repositories(&self) -> Result<BTreeMap<GitDir, Depth>, CheckError> {
        let mut found: BTreeMap<GitDir, Depth> = self.source.read(|view| {
            let heads = view.live_ending_in(b"HEAD");
            let members = heads
                .iter()
                .filter_map(|path| GitDir::member(path, |entry| view.has_history(entry)));
            Ok(members.map(|(dir, _)| (dir, Depth::Refs)).collect())
        })?;
        let removed = if found.is_empty() {
            Vec::new()
        } else {
            self.source.old_versions.all()?
        };
        let last = removed
            .iter()
            .map(|file| file.kept_at_ms)
            .max()
            .unwrap_or_default();
        for file in removed
            .iter()
            .filter(|file| last - file.kept_at_ms < UNVERIFIED_MS)
        {
            if let Some((dir, Role::Object)) =
                file.path.as_ref().and_then(|path| GitDir::member(path, |_| true))
            {
                found.entry(dir).and_modify(|depth| *depth = Depth::Objects);
            }
        }
        Ok(found)
    }

    /// Checks and repairs a repository. Writes against a user's lock stay while it is held. Blocks.
    pub(crate) fn check_repository(
        &self,
        dir: &GitDir,
        me: DeviceId,
        depth: Depth,
        locks: &UserLocks,
    ) -> Result<Findings, CheckError> {
        if register_git_dir(self.source.installer.folder(), dir.path())? {
            self.source.handle.reload_rules();
            return Err(CheckError::Changing);
        }
        let survey = self
            .source
            .read(|view| Ok(view.together(|view| Survey::of(dir, view, locks))))?;
        let mut repository = survey.read(&self.source.installer)?;
        if depth > Depth::Report && !locks.is_held {
            self.undelete_repository(dir)?;
            if survey.files.contains_key("HEAD") {
                self.restore_worktrees(dir, me)?;
            }
        }
        self.open_stacks(dir, &survey, &mut repository)?;
        if !repository.roots().is_empty()
            && dir
                .file("HEAD")
                .is_some_and(|head| !self.source.installer.is_taken(&head))
        {
            return Err(CheckError::HalfDeleted);
        }
        let objects = dir
            .file("objects")
            .filter(|_| survey.files.contains_key("objects") && survey.files.contains_key("HEAD"));
        if let Some(objects) = objects.filter(|_| depth > Depth::Report) {
            let local = survey.local_branches(dir, &self.source.installer);
            for (name, path) in &local {
                repository.add_local_ref(name, self.source.installer.read_up_to(path, MAX_BYTES)?);
            }
            let store = ObjectStore {
                objects: self.on_disk(&objects),
                is_sha256: repository.roots().first().is_some_and(|id| id.len() == 64),
                shallow: repository.shallow(),
                is_stopping: &|| self.source.handle.check_running().is_err(),
                scratch: OnceCell::new(),
            };
            let check = Check {
                git: self,
                dir,
                me,
                survey: &survey,
                repository: &repository,
                store,
            };
            match check.run(depth) {
                // The devices that made the commits have git, and repair the repository for all.
                Err(CheckError::Io(_) | CheckError::Repair(RepairError::Objects(_)))
                    if survey.copies.is_empty() && !check.store.is_available() => {}
                other => other?,
            }
            if let Some((_, path)) = local.into_iter().next() {
                return Err(CheckError::LocalBranch(path));
            }
        }
        Ok(Findings {
            rescue_refs: repository.rescue_refs().into_iter().map(str::to_owned).collect(),
            shared_worktrees: self.source.read(|view| Ok(survey.shared_worktrees(dir, view)))?,
        })
    }

    /// Returns the bytes of an old version on this device, unless it has over `most`.
    fn read_old_version(&self, place: &RelPath, most: u64) -> Option<Vec<u8>> {
        let (file, size) = self.source.old_versions.open_version(place).ok()?;
        let mut bytes = vec![0; usize::try_from(size).ok().filter(|_| size <= most)?];
        file.read_exact_at(&mut bytes, 0).ok()?;
        Some(bytes)
    }

    fn change_repository(&self, jobs: Vec<InstallJob>) -> Result<(), CheckError> {
        let paths = jobs.iter().map(|job| job.path.clone()).collect();
        let changed = self.source.handle.change_files(jobs);
        let outcomes = Handle::current().block_on(changed)?.map_err(CheckError::Failed)?;
        self.source.handle.scan_paths(paths);
        outcomes.into_iter().try_for_each(|outcome| match outcome {
            RestoreOutcome::Done => Ok(()),
            RestoreOutcome::ContentMissing => Err(CheckError::Changing),
            RestoreOutcome::Failed(why) => Err(CheckError::Failed(why)),
        })
    }

    fn on_disk(&self, path: &RelPath) -> PathBuf {
        self.source
            .installer
            .folder()
            .join(OsStr::from_bytes(path.as_bytes()))
    }
}

/// A check of one repository.
struct Check<'a> {
    git: &'a GitRepair,
    dir: &'a GitDir,
    me: DeviceId,
    survey: &'a Survey,
    repository: &'a Repository,
    store: ObjectStore<'a>,
}

impl Check<'_> {
    fn run(&self, depth: Depth) -> Result<(), CheckError> {
        for (name, (path, _)) in &self.survey.files {
            let (worktree, own) = split_worktree(name);
            // A split index names this file. Every index is compared in the place of the main one.
            if own.starts_with("sharedindex.") && !own.contains('/') {
                self.store.borrow(name, &self.git.on_disk(path))?;
                self.store.borrow(own, &self.git.on_disk(path))?;
            } else if own == INDEX
                && !worktree.is_empty()
                && let Some(index) = self.repository.current(name)
            {
                self.store.add_worktree(worktree, index)?;
            }
        }
        self.restore_fenced_objects()?;
        // The lock's holder may have pruned the history of a fenced commit.
        let depth = if self.survey.fenced.is_empty() {
            depth
        } else {
            Depth::Objects
        };
        // Refs are rescued even if some object is lost for good.
        let objects = self.restore_objects(depth);
        if matches!(objects, Err(CheckError::Changing)) {
            return objects;
        }
        let writes = self.git.source.read(|view| {
            Ok(self
                .repository
                .repair(&self.store, &(self.dir, view as &dyn StateView, self.me)))
        })??;
        self.apply(&writes, self.survey.copies.iter().map(|(_, row)| row))?;
        objects
    }

    /// Writes the objects that exist only as conflict copies.
    fn restore_fenced_objects(&self) -> Result<(), CheckError> {
        if self.survey.fenced_objects.is_empty() {
            return Ok(());
        }
        for (name, (path, row)) in &self.survey.fenced_objects {
            if row.entry.node.size() > MAX_BYTES {
                return Err(CheckError::Failed(format!(
                    "{path} is too large to restore; copy it to {name} in the repository"
                )));
            }
            let bytes = self.git.source.installer.read_up_to(path, MAX_BYTES)?;
            if row.entry.node.content() != Some(ContentHash::of(&bytes)) {
                return Err(CheckError::Changing);
            }
            self.write(name, &bytes)?;
        }
        Err(CheckError::Changing)
    }

    /// Takes missing objects from the old versions, and removes caches that no longer match.
    fn restore_objects(&self, depth: Depth) -> Result<(), CheckError> {
        let roots: Vec<&str> = self.repository.roots().into_iter().collect();
        if self.survey.is_partial || (depth < Depth::Objects && self.store.has_all(&roots)?) {
            return Ok(());
        }
        if !self.store.is_complete(&roots, self.repository.current(INDEX))? {
            let now_ms = clock::now().wall_ms;
            if self
                .git
                .source
                .read(|view| Ok(self.dir.may_be_half_deleted(view, now_ms)))?
            {
                return Err(CheckError::Changing);
            }
            // Waits until the installer has moved the removed files to the old versions.
            self.git.change_repository(Vec::new())?;
            let mut boundaries = Vec::new();
            for file in self
                .git
                .source
                .old_versions
                .all()?
                .iter()
                .filter(|file| !file.is_link())
            {
                if file
                    .path
                    .as_ref()
                    .is_some_and(|path| path.file_name() == SHALLOW.as_bytes())
                {
                    boundaries.extend(self.git.read_old_version(&file.place, MAX_BYTES));
                }
                // The repository may have had another path then. An object has the same name in every repository.
                let name = file
                    .path
                    .as_ref()
                    .and_then(|path| match GitDir::member(path, |_| true)? {
                        (dir, Role::Object) => dir.name_of(path),
                        _ => None,
                    });
                if let Some(name) = name.filter(|name| name.split('/').count() == 3) {
                    self.store.borrow(name, &self.git.on_disk(&file.place))?;
                }
            }
            self.restore_boundary(&boundaries)?;
            return self.apply(&self.store.pack_missing(&roots)?, std::iter::empty());
        }
        for (cache, prefix) in CACHES {
            let files = self
                .survey
                .files
                .iter()
                .filter(|(name, (_, row))| name.starts_with(prefix) && !row.entry.node.is_dir());
            if files.clone().next().is_some() && !self.store.is_valid_cache(cache)? {
                self.apply(&[], files.map(|(_, row)| row))?;
            }
        }
        Ok(())
    }

    /// Lists those commits of former `shallow` files again whose parents are missing. `git gc` drops the line of a commit that it
    /// prunes, while another device may still build on it.
    fn restore_boundary(&self, former: &[Vec<u8>]) -> Result<(), CheckError> {
        let before = self.repository.shallow().unwrap_or_default();
        let (listed, mut lines): (BTreeSet<&str>, _) = (boundary_commits(&before).collect(), before.clone());
        let former: BTreeSet<&str> = former.iter().flat_map(|file| boundary_commits(file)).collect();
        for commit in former.difference(&listed) {
            if self.store.lacks_parents(commit)? {
                lines.extend(format!("{commit}\n").as_bytes());
            }
        }
        let writes = (lines != before).then(|| (SHALLOW.to_owned(), lines));
        self.apply(writes.as_slice(), std::iter::empty())
    }

    /// Writes files and then removes others, stopping at the first failure. Any change ends the check as
    /// [`CheckError::Changing`], so that its result is checked too.
    fn apply<'r>(
        &self,
        writes: &[(String, Vec<u8>)],
        removals: impl Iterator<Item = &'r Row>,
    ) -> Result<(), CheckError> {
        let removals: Vec<InstallJob> = removals
            .map(|(path, row)| removal(path, row.fingerprint))
            .collect();
        if writes.is_empty() && removals.is_empty() {
            return Ok(());
        }
        for (name, bytes) in writes {
            let unescaped = names_refs(name).then(|| names::unescape(bytes));
            self.write(name, unescaped.as_ref().unwrap_or(bytes))?;
        }
        self.git.change_repository(removals)?;
        Err(CheckError::Changing)
    }

    fn write(&self, name: &str, bytes: &[u8]) -> Result<(), CheckError> {
        let path = self
            .dir
            .file(name)
            .ok_or_else(|| RepairError::Malformed(name.to_owned()))?;
        let row = |name| self.survey.files.get(name).map(|(_, row)| row);
        if row(name).is_none() && self.git.source.installer.is_taken(&path) {
            let is_written = self
                .git
                .source
                .installer
                .read_up_to(&path, MAX_BYTES)
                .is_ok_and(|there| there == bytes);
            return if is_written {
                Ok(())
            } else {
                Err(CheckError::Changing)
            };
        }
        let content = self.git.source.installer.provide(bytes)?;
        let entry = Entry {
            node: Node::File {
                content,
                size: bytes.len() as u64,
            },
            mode: row(name).or(row("HEAD")).map_or(0o644, |row| row.entry.mode),
            mtime_ns: self.mtime_of(name, content),
        };
        let expect = row(name).map(|row| row.fingerprint);
        let written = self.git.change_repository(vec![InstallJob {
            path,
            expect,
            action: InstallAction::Put { entry, keep: true },
        }]);
        self.git.source.handle.discard_content(content);
        written
    }

    /// A version that is put back keeps its time: git trusts index entries that are older than the index file.
    fn mtime_of(&self, name: &str, content: ContentHash) -> i64 {
        let mut copies = self
            .survey
            .copies
            .iter()
            .filter(|(origin, _)| origin == name)
            .map(|(_, (_, row))| &row.entry);
        let now = i64::try_from(clock::now().wall_ms)
            .unwrap_or_default()
            .saturating_mul(1_000_000);
        copies
            .find(|entry| entry.node.content() == Some(content))
            .map_or(now, |entry| entry.mtime_ns)
    }
}
