//! The disk work of `syncctl choose`. The engine decides what is excluded and which files are removed.
//!
//! A file that a visible process has open for writing stays. A removed file becomes an old version, whose space is freed
//! unless a program still has it open. The operation continues if the caller disconnects.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use p2p_sync_core::engine::ExcludeRequest;
use p2p_sync_core::ignore::IgnoreRules as _;
use p2p_sync_core::rel_path::RelPath;
use p2p_sync_core::tree::{Installed, Node};
use p2p_sync_folder::ignore_rules::{self, IGNORE_FILE, RuleSource, Rules};
use p2p_sync_folder::installer::{KnownFile, Survey};
use p2p_sync_folder::own_dir;
use p2p_sync_platform::ext::OsStrExt as _;
use p2p_sync_platform::process;
use tokio::sync::{Semaphore, mpsc};
use tokio::time::{sleep, timeout};

use super::parts;
pub(crate) use super::parts::Selection;
use super::source::Source;
use crate::sync::api::selection::{Amount, LeaveStep, MAX_NAMED, Obstacle, Parts, TakenIn};
use crate::sync::api::{ControlError, run_to_end};

/// Paths of one directory that are removed at once: they are kept in memory, at about 300 bytes each.
const MAX_PATHS: usize = 1 << 20;
/// The time between two progress reports.
const REPORT_INTERVAL: Duration = Duration::from_millis(250);
/// How long a removed file is kept for programs that still write to it: longer than until the installer looks first.
const PAUSE: Duration = Duration::from_millis(2_500);

type Steps = mpsc::Sender<Result<LeaveStep, ControlError>>;

/// Lists, excludes and includes directories.
#[derive(Debug, Clone)]
pub(crate) struct SelectiveSync {
    source: Arc<Source>,
    choosing: Arc<Semaphore>,
}

impl SelectiveSync {
    pub(super) fn new(source: Arc<Source>) -> Self {
        let choosing = Arc::new(Semaphore::new(1));
        Self { source, choosing }
    }

    /// Lists a directory of the group's folder.
    pub(crate) async fn list(&self, dir: Option<RelPath>) -> Result<Parts, ControlError> {
        let selection = self.source.handle.selection().await?;
        let list = move |source: &Source| {
            let folder = source.installer.folder();
            let parts = source.read(|view| Ok(parts::list(view, &selection, folder, dir.as_ref())))?;
            parts.ok_or(ControlError::NoDirectory { path: dir })
        };
        self.source.blocking(list).await
    }

    /// Excludes directories and reports the progress of their removal.
    pub(crate) fn leave_out(&self, dirs: Vec<RelPath>, steps: Steps) {
        let this = self.clone();
        tokio::spawn(async move {
            let result = this.run_leave_out(dirs, &steps).await;
            let last = result.map(|step| LeaveStep { done: true, ..step });
            let _ = steps.send(last).await;
        });
    }

    async fn run_leave_out(&self, dirs: Vec<RelPath>, steps: &Steps) -> Result<LeaveStep, ControlError> {
        self.source.handle.may_choose().await?;
        let _permit = self.choosing.try_acquire().map_err(|_| ControlError::Choosing)?;
        let surveyed = dirs.clone();
        let request = self
            .source
            .blocking(move |source| exclude_request(source, surveyed))
            .await?;
        let (mut total, removed) = self.evict(request, steps).await?;
        if total.obstacles_total > 0 {
            let explain = move |source: &Source| {
                for Obstacle { path, reason } in &mut total.obstacles {
                    *reason = source.installer.database_obstacle(path).unwrap_or(*reason);
                }
                Ok(total)
            };
            return self.source.blocking(explain).await;
        }
        sleep(PAUSE).await;
        self.source
            .blocking(move |source| {
                let freed = source.installer.free(&removed);
                total.freed = freed.map_err(|e| ControlError::Read(e.to_string()))?.bytes;
                for dir in &dirs {
                    total.stayed.extend(survey(source, dir, BTreeMap::new())?.strange);
                }
                total.stayed_total = total.stayed.len() as u64;
                total.stayed.truncate(MAX_NAMED);
                Ok(total)
            })
            .await
    }

    /// Runs the engine's eviction to its end; returns the totals and the removed files.
    async fn evict(
        &self,
        request: ExcludeRequest,
        steps: &Steps,
    ) -> Result<(LeaveStep, Vec<KnownFile>), ControlError> {
        let mut ended = std::pin::pin!(self.source.handle.exclude(request));
        let mut total = LeaveStep::default();
        let report = loop {
            if let Ok(report) = timeout(REPORT_INTERVAL, &mut ended).await {
                break report?;
            }
            let removed = self.source.handle.evicted().await?;
            // The engine forgets an eviction when it ends, which may be before its reply.
            if removed.files >= total.removed.files {
                total.removed = removed;
            }
            // The caller may have gone, or be slow.
            let _ = steps.try_send(Ok(total.clone()));
        };
        let known = |(path, node, fingerprint): (_, Node, _)| KnownFile {
            path,
            content: node.content(),
            fingerprint,
        };
        let removed: Vec<KnownFile> = report.removed.into_iter().map(known).collect();
        total.removed = Amount::default();
        removed
            .iter()
            .for_each(|file| total.removed.add(file.fingerprint.size));
        total.obstacles_total = report.obstacles.len() as u64;
        let named = report.obstacles.into_iter().take(MAX_NAMED);
        total.obstacles = named.map(|(path, reason)| Obstacle { path, reason }).collect();
        Ok((total, removed))
    }

    /// Includes directories again.
    pub(crate) async fn take_in(&self, dirs: Vec<RelPath>) -> Result<TakenIn, ControlError> {
        let this = self.clone();
        run_to_end(async move { this.run_take_in(dirs).await }).await
    }

    async fn run_take_in(&self, dirs: Vec<RelPath>) -> Result<TakenIn, ControlError> {
        let selection = self.source.handle.selection().await?;
        let _permit = self.choosing.try_acquire().map_err(|_| ControlError::Choosing)?;
        let (named, mut out) = (dirs.clone(), selection.dirs.clone());
        if selection.included.is_some() {
            // The engine decides whether part of an excluded directory can be included.
            out.retain(|dir| dirs.contains(dir) || selection.rules.is_ignored(dir, true));
        }
        let (rules, files) = (Arc::clone(&selection.rules), selection.source.clone());
        let check = move |source: &Source| {
            // The file may have a pattern that is not loaded yet, and lacks those that follow a rename.
            let written = read_rules(&files)?;
            let ignored: BTreeSet<RelPath> = rules.whole_dirs().chain(written.whole_dirs()).collect();
            let taken = measure_included(source, &named, &out)?;
            for dir in named.iter().filter(|dir| ignored.contains(dir)) {
                check_nothing_private(source, dir, &written)?;
            }
            Ok(taken)
        };
        let mut taken = self.source.blocking(check).await?;
        self.source.handle.include(dirs.clone()).await?;
        self.source
            .blocking(move |source| {
                remove_patterns(source, &dirs)?;
                let rules = read_rules(&selection.source)?;
                let ignored = dirs.iter().filter(|dir| rules.is_ignored(dir, true));
                let is_below =
                    |out: &&RelPath| !dirs.contains(out) && dirs.iter().any(|dir| out.is_below(dir));
                taken.still_out = ignored
                    .chain(selection.dirs.iter().filter(is_below))
                    .take(MAX_NAMED)
                    .cloned()
                    .collect();
                Ok(taken)
            })
            .await
    }
}

fn read_rules(source: &RuleSource) -> Result<Rules, ControlError> {
    source
        .read()
        .map_err(|e| ControlError::Read(p2p_sync_folder::error_chain(&e)))
}

/// Compares the directories with the store.
fn exclude_request(source: &Source, dirs: Vec<RelPath>) -> Result<ExcludeRequest, ControlError> {
    let open = process::open_for_writing(source.installer.folder()).into_iter();
    let open = open.filter_map(|path| RelPath::parse(path.as_os_str().as_bytes()).ok());
    let mut request = ExcludeRequest {
        open: open.collect(),
        ..ExcludeRequest::default()
    };
    for dir in dirs {
        let (is_dir, rows) =
            source.read(|view| Ok((parts::is_dir(view, &dir), view.installed_in(&dir, MAX_PATHS))))?;
        if !is_dir {
            return Err(ControlError::NoDirectory { path: Some(dir) });
        }
        let rows = rows.ok_or_else(|| ControlError::TooMany { path: dir.clone() })?;
        let survey = survey(source, &dir, rows)?;
        let files = survey.known.into_iter().map(|file| (file.path, file.fingerprint));
        request.verified.extend(files.chain(survey.dirs));
        request.changed.extend(survey.changed);
        request.dirs.push(dir);
    }
    // A database in use remains an obstacle to the exclusion.
    for path in &request.changed {
        if source.installer.database_obstacle(path).is_some() {
            request.open.remove(path);
        }
    }
    Ok(request)
}

fn survey(
    source: &Source,
    dir: &RelPath,
    rows: BTreeMap<RelPath, Installed>,
) -> Result<Survey, ControlError> {
    source
        .installer
        .survey(dir, rows)
        .map_err(|error| ControlError::Io {
            path: source.installer.folder().join(dir.to_string()),
            source: error,
        })
}

/// Fails if removing a directory's ignore pattern would publish a file or an edit. Earlier releases stored exclusions as
/// such patterns, so including removes them; but a hand-written one looks the same.
fn check_nothing_private(source: &Source, dir: &RelPath, rules: &Rules) -> Result<(), ControlError> {
    let rows = source.read(|view| Ok(view.installed_in(dir, MAX_PATHS)))?;
    let survey = survey(
        source,
        dir,
        rows.ok_or_else(|| ControlError::TooMany { path: dir.clone() })?,
    )?;
    let stays_ignored = |path: &RelPath| {
        rules.matches(path, false)
            || path
                .ancestors()
                .any(|above| above.is_below(dir) && rules.matches(&above, true))
    };
    match survey
        .strange
        .into_iter()
        .chain(survey.changed)
        .find(|path| !stays_ignored(path))
    {
        Some(path) => Err(ControlError::Ignored { path }),
        None => Ok(()),
    }
}

/// Checks the directories to include and adds up their sizes.
fn measure_included(
    source: &Source,
    dirs: &[RelPath],
    out: &BTreeSet<RelPath>,
) -> Result<TakenIn, ControlError> {
    let mut taken = TakenIn {
        free: parts::free(source.installer.folder()),
        ..TakenIn::default()
    };
    source.read(|view| {
        for dir in dirs {
            let path = dir.clone();
            if let Some(above) = dir
                .ancestors()
                .find(|above| out.contains(above) && !dirs.contains(above))
            {
                return Err(ControlError::LeftOutAbove { path, above });
            }
            if !parts::is_dir(view, dir) && !out.contains(dir) {
                return Err(ControlError::NoDirectory { path: Some(path) });
            }
            let amount = parts::amount(view, dir);
            taken.amount.files += amount.files;
            taken.amount.bytes += amount.bytes;
        }
        Ok(taken)
    })
}

/// Removes this device's patterns that name these directories.
fn remove_patterns(source: &Source, dirs: &[RelPath]) -> Result<(), ControlError> {
    let patterns: Vec<String> = dirs.iter().filter_map(ignore_rules::pattern_of).collect();
    let folder = source.installer.folder();
    ignore_rules::change(folder, false, &[], &patterns).map_err(|error| ControlError::Write {
        path: own_dir::resolve(folder, IGNORE_FILE),
        source: error,
    })?;
    source.handle.reload_rules();
    Ok(())
}
