//! Schedules the checks of git repositories, one at a time, and reports their results in the status.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use futures::FutureExt as _;
use p2p_sync_core::engine::{Notification, StateView as _, SyncEngine};
use p2p_sync_core::file_set::Role;
use p2p_sync_core::file_set::git::GitDir;
use p2p_sync_core::file_set::git::names::unescape;
use p2p_sync_core::rel_path::RelPath;
use p2p_sync_proto::findings::Code;
use p2p_sync_proto::words::escape;
use tokio::task::{JoinHandle, spawn_blocking};

use super::Services;
use crate::sync::api::{Warning, warning};
use crate::sync::history::git::{CheckError, Depth, Findings, UserLocks};
use p2p_sync_daemon_store::StoreView;

/// The quiet before a check, since the files of one git command may arrive in several events. Doubles with each failed attempt.
const QUIET: Duration = Duration::from_millis(200);
/// Failed attempts after which the user is warned, and the folder no longer counts as syncing.
const WARN_AFTER: u32 = 5;
/// Failed attempts after which only a change or a restart causes another.
const MAX_ATTEMPTS: u32 = 10;
/// The most repositories, and refs of each, that the status names.
const MAX_NAMED: usize = 10;

/// A check that is to come.
#[derive(Debug, Clone, Copy)]
struct Pending {
    depth: Depth,
    due: Instant,
    attempts: u32,
}

/// The result of a background task.
#[derive(Debug)]
enum Finished {
    Listed(Result<BTreeMap<GitDir, Depth>, CheckError>),
    Checked(GitDir, Pending, Result<Findings, CheckError>),
}

/// The state of the checks.
#[derive(Debug, Default)]
pub(super) struct Repositories {
    is_listed: bool,
    pending: BTreeMap<GitDir, Pending>,
    /// Repositories that were checked under a user's lock, and are checked again when it ends.
    locked: BTreeSet<GitDir>,
    running: Option<JoinHandle<Finished>>,
    warnings: BTreeMap<GitDir, Vec<Warning>>,
}

impl Repositories {
    /// Returns whether a repository may still need a repair, so that the folder is not in sync yet.
    pub(super) fn is_unchecked(&self) -> bool {
        self.running.is_some() || self.pending.values().any(|check| check.attempts < WARN_AFTER)
    }

    pub(super) fn warnings(&self) -> impl Iterator<Item = Warning> {
        self.warnings.values().flatten().take(MAX_NAMED).cloned()
    }

    fn schedule(&mut self, dir: GitDir, depth: Depth, attempts: u32) {
        let known = self.pending.get(&dir);
        let depth = known.map_or(depth, |known| known.depth.max(depth));
        let attempts = known.map_or(attempts, |known| known.attempts.min(attempts));
        let due = Instant::now() + QUIET * (1 << attempts);
        self.pending.insert(dir, Pending { depth, due, attempts });
    }

    fn finish(&mut self, finished: Finished) {
        match finished {
            Finished::Listed(Ok(all)) => all
                .into_iter()
                .for_each(|(dir, depth)| self.schedule(dir, depth, 0)),
            Finished::Listed(Err(error)) => tracing::warn!(%error, "Cannot list the git repositories"),
            Finished::Checked(dir, _, Ok(findings)) => {
                let warnings = warnings(&dir, &findings);
                self.warnings.remove(&dir);
                self.warnings
                    .extend((!warnings.is_empty()).then_some((dir, warnings)));
            }
            Finished::Checked(dir, _, Err(CheckError::Unsupported(why))) => {
                let message = format!(
                    "Cannot merge concurrent work in git repository {}: {why}. Its files are synced one by one, so work on one device \
                     at a time",
                    shown(&dir)
                );
                let code = Code::GIT_UNSUPPORTED;
                self.warnings.insert(dir, vec![Warning::new(code, message)]);
            }
            Finished::Checked(dir, check, Err(error)) => {
                tracing::debug!(repository = shown(&dir), %error, "Retrying the check of a git repository");
                if check.attempts + 1 >= WARN_AFTER {
                    let message = format!(
                        "Cannot check git repository {}: {error}. Before you commit there, run: git fsck; git status",
                        shown(&dir)
                    );
                    let code = Code::GIT_UNCHECKED;
                    self.warnings
                        .insert(dir.clone(), vec![Warning::new(code, message)]);
                }
                self.schedule(dir, check.depth, check.attempts + 1);
            }
        }
    }
}

fn warnings(dir: &GitDir, findings: &Findings) -> Vec<Warning> {
    let (dir, refs) = (shown(dir), &findings.rescue_refs);
    let diverged = (!refs.is_empty()).then(|| {
        warning!(
            GIT_DIVERGED,
            "Git repository {dir} was changed on two devices at once; the other work is kept as {}. Merge it \
         (git stash --include-untracked; git merge REF), then delete the ref (git update-ref -d REF)",
            escape(&unescape(refs[..refs.len().min(MAX_NAMED)].join(", "))),
        )
    });
    let shared = findings.shared_worktrees.iter().map(|name| warning!(
        GIT_WORKTREE_SHARED,
        "Two devices added a worktree named {} to git repository {dir}, so both now use one branch and index. Do not commit \
         there. On each device, rename its directory, run git worktree prune, and add a worktree with a different name",
        escape(&unescape(name)),
    ));
    diverged.into_iter().chain(shared).collect()
}

fn shown(dir: &GitDir) -> String {
    dir.path().map_or_else(|| ".".to_owned(), ToString::to_string)
}

impl Repositories {
    /// Schedules a check of the repository in which a file changed.
    pub(super) fn note(&mut self, view: &StoreView, notification: &Notification) {
        let (path, was_removed) = match notification {
            Notification::PathSynced { path, removed, .. } => (path, *removed),
            Notification::PathPublished { path, .. } | Notification::ConflictCopy { origin: path, .. } => {
                (path, false)
            }
            _ => return,
        };
        let exists = |entry: &RelPath| view.has_history(entry);
        // The configuration decides whether the repository can be repaired.
        let configured = || {
            let dir = (path.file_name() == b"config").then(|| GitDir::containing(path, exists));
            Some((dir??, Role::Plain))
        };
        if let Some((dir, role)) = GitDir::member(path, exists).or_else(configured) {
            let may_lack_objects = match role {
                Role::Object => was_removed,
                Role::Ref | Role::RefTable | Role::StackList => SyncEngine::was_moved_here(path, view),
                _ => false,
            };
            let depth = if may_lack_objects {
                Depth::Objects
            } else {
                Depth::Refs
            };
            self.schedule(dir, depth, 0);
        }
    }

    /// Collects a finished check and starts the next; returns whether it must be called again even if nothing else happens.
    pub(super) fn check(&mut self, engine: &SyncEngine, services: &Services) -> bool {
        let (view, git) = (&services.view, services.history.git.clone());
        if let Some(task) = &mut self.running {
            let Some(finished) = task.now_or_never() else {
                return true;
            };
            self.running = None;
            finished.into_iter().for_each(|finished| self.finish(finished));
        }
        if !std::mem::replace(&mut self.is_listed, true) {
            self.running = Some(spawn_blocking(move || Finished::Listed(git.repositories())));
            return true;
        }
        if !self.locked.is_empty() {
            let before = std::mem::take(&mut self.locked);
            self.locked = view.together(|view| engine.locked_repositories(&before, view));
            for dir in &before - &self.locked {
                self.schedule(dir, Depth::Refs, 0);
            }
        }
        let ready = self
            .pending
            .iter()
            .filter(|(dir, check)| check.attempts < MAX_ATTEMPTS && engine.is_settled(dir));
        let Some((dir, &check)) = ready.min_by_key(|(_, check)| check.due) else {
            return false;
        };
        if check.due <= Instant::now() {
            let dir = dir.clone();
            self.pending.remove(&dir);
            // An excluded repository is incomplete here by design.
            if dir
                .file("objects")
                .is_some_and(|objects| engine.is_excluded(&objects))
            {
                self.warnings.remove(&dir);
                return true;
            }
            if view.together(|view| engine.awaits_move(&dir, view)) {
                self.finish(Finished::Checked(dir, check, Err(CheckError::Moving)));
                return true;
            }
            self.locked
                .extend(view.together(|view| engine.locked_repositories([&dir], view)));
            let locks = UserLocks {
                is_held: self.locked.contains(&dir),
                dirs: engine.ever_locked_dirs().cloned().collect(),
            };
            // A repair of a send-only folder would apply what other devices did.
            let may_write = engine.mode() != p2p_sync_core::engine::FolderMode::SendOnly
                && dir.file("HEAD").is_some_and(|head| engine.may_write(&head));
            let me = engine.device();
            self.running = Some(spawn_blocking(move || {
                let result = git.check_repository(
                    &dir,
                    me,
                    if may_write { check.depth } else { Depth::Report },
                    &locks,
                );
                Finished::Checked(dir, check, result)
            }));
        }
        true
    }
}
