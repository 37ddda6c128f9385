//! The disk work of `syncctl choose`. The engine decides what is excluded and which files are removed.
//!
//! A file that a visible process has open for writing stays. A removed file becomes an old version, whose space is freed
//! unless a program still has it open. The operation continues if the caller disconnects.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use p2p_sync_core::engine::{EvictionReport, ExcludeRequest, FolderCommand, SelectionRules};
use p2p_sync_core::ignore::{GROUP_FILE, IgnoreRules as _};
use p2p_sync_core::rel_path::RelPath;
use p2p_sync_core::tree::{Fingerprint, Installed, Node};
use p2p_sync_folder::ignore_rules::{self, IGNORE_FILE, RuleSource, Rules};
use p2p_sync_folder::installer::{KnownFile, Survey};
use p2p_sync_folder::own_dir;
use p2p_sync_platform::ext::OsStrExt as _;
use p2p_sync_platform::process;
use p2p_sync_proto::action::here;
use tokio::sync::{Semaphore, mpsc};
use tokio::time::{sleep, timeout};

use super::cache::Cache;
use super::parts;
pub(crate) use super::parts::Selection;
use super::source::Source;
use super::tree::live_children;
use crate::sync::api::selection::{Amount, LeaveStep, MAX_NAMED, Obstacle, Parts, TakenIn};
use crate::sync::api::{ControlError, FetchState, run_to_end};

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
    pub(super) cache: Cache,
}

impl SelectiveSync {
    pub(super) fn new(source: Arc<Source>) -> Self {
        let choosing = Arc::new(Semaphore::new(1));
        let cache = Cache::new(Arc::clone(&source));
        Self {
            source,
            choosing,
            cache,
        }
    }

    /// Lists a directory of the group's folder.
    pub(crate) async fn list(&self, dir: Option<RelPath>) -> Result<Parts, ControlError> {
        let selection = self.source.handle.selection().get().await?;
        let list = move |source: &Source| {
            let folder = source.installer.folder();
            let parts = source.read(|view| Ok(parts::list(view, &selection, folder, dir.as_ref())))?;
            parts.ok_or(ControlError::NoDirectory { path: dir })
        };
        self.source.blocking(list).await
    }

    /// Excludes paths, or the folder if there are none, and reports the progress of their removal.
    pub(crate) fn leave_out(&self, dirs: Vec<RelPath>, steps: Steps) {
        let this = self.clone();
        tokio::spawn(async move {
            let result = this.run_leave_out(dirs, &steps).await;
            let last = result.map(|step| LeaveStep { done: true, ..step });
            let _ = steps.send(last).await;
        });
    }

    async fn run_leave_out(&self, dirs: Vec<RelPath>, steps: &Steps) -> Result<LeaveStep, ControlError> {
        let handle = self.source.handle.selection();
        handle.may_choose().await?;
        let _permit = self.choosing.try_acquire().map_err(|_| ControlError::Choosing)?;
        let _turn = self.cache.turn().await;
        let request = self
            .source
            .blocking(move |source| exclude_request(source, dirs))
            .await?;
        let (dirs, is_whole_folder) = (request.dirs.clone(), request.is_whole_folder);
        let EvictionReport { removed, obstacles } = self.evict(request, steps).await?;
        let mut total = LeaveStep {
            obstacles_total: obstacles.len() as u64,
            ..LeaveStep::default()
        };
        if !obstacles.is_empty() {
            let explain = move |source: &Source| {
                for (path, reason) in obstacles.into_iter().take(MAX_NAMED) {
                    let reason = source.installer.database_obstacle(&path).unwrap_or(reason);
                    total.obstacles.push(Obstacle { path, reason });
                }
                Ok(total)
            };
            return self.source.blocking(explain).await;
        }
        removed.iter().for_each(|(.., file)| total.removed.add(file.size));
        total.freed = free(&self.source, removed).await?;
        handle.finish_exclusion(is_whole_folder).await?;
        self.source
            .blocking(move |source| {
                for dir in &dirs {
                    total.stayed.extend(survey(source, dir, BTreeMap::new())?.strange);
                }
                total.stayed_total = total.stayed.len() as u64;
                total.stayed.truncate(MAX_NAMED);
                Ok(total)
            })
            .await
    }

    /// Runs the engine's eviction to its end, and reports its progress.
    async fn evict(&self, request: ExcludeRequest, steps: &Steps) -> Result<EvictionReport, ControlError> {
        let handle = self.source.handle.selection();
        let mut ended = std::pin::pin!(handle.evict(FolderCommand::Exclude(request)));
        let mut total = LeaveStep::default();
        loop {
            if let Ok(report) = timeout(REPORT_INTERVAL, &mut ended).await {
                return report;
            }
            let removed = handle.evicted().await?;
            // The engine forgets an eviction when it ends, which may be before its reply.
            if removed.files >= total.removed.files {
                total.removed = removed;
            }
            // The caller may have gone, or be slow.
            let _ = steps.try_send(Ok(total.clone()));
        }
    }

    /// Downloads a path before all others, even if it is excluded, and returns what remains of it.
    pub(crate) async fn fetch(&self, path: RelPath) -> Result<FetchState, ControlError> {
        self.source.handle.selection().may_choose().await?;
        self.make_room_for(path.clone()).await?;
        self.source.handle.selection().fetch_first(path).await
    }

    /// Makes room for the absent files at and below an excluded path, or fails if they cannot be downloaded for lack of it.
    pub(crate) async fn make_room_for(&self, path: RelPath) -> Result<(), ControlError> {
        let (this, handle) = (self.clone(), self.source.handle.selection());
        if let Some(shortage) = handle.shortage().await? {
            return Err(
                ControlError::from(shortage).suggest(here("to download files on demand", "exclude ."))
            );
        } else if !handle.needs_request(path.clone()).await? {
            return Ok(());
        }
        let selection = handle.get().await?;
        let ignore = Arc::clone(&selection.ignore);
        let amount = self
            .absent(vec![Some(path)], move |file| !ignore.is_ignored(file, false))
            .await?;
        run_to_end(async move { this.cache.make_room(&selection, amount, true).await }).await
    }

    /// Adds up the absent files at and below some paths that pass a filter.
    async fn absent(
        &self,
        tops: Vec<Option<RelPath>>,
        counts: impl Fn(&RelPath) -> bool + Send + 'static,
    ) -> Result<Amount, ControlError> {
        let add_up = move |view: &_| {
            let mut amount = Amount::default();
            for top in tops {
                parts::for_each_absent(view, top.as_ref(), |file, size| {
                    if counts(file) {
                        amount.add(size);
                    }
                    true
                });
            }
            amount
        };
        self.source.query(add_up).await
    }

    /// Makes room for what including these paths, or the folder, adds to the pending downloads.
    async fn make_room_to_include(
        &self,
        selection: &Selection,
        paths: &[RelPath],
    ) -> Result<(), ControlError> {
        let mut before = selection.rules.clone();
        if selection.shortage.is_some() {
            before.opt_in();
        }
        let (mut after, ignore): (SelectionRules, _) = (before.clone(), Arc::clone(&selection.ignore));
        after.include(paths);
        let tops = paths
            .iter()
            .cloned()
            .map(Some)
            .chain(paths.is_empty().then_some(None));
        let is_added = move |file: &RelPath| {
            before.excludes(file) && !after.excludes(file) && !ignore.is_ignored(file, false)
        };
        let mut amount = self.absent(tops.collect(), is_added).await?;
        // Downloads that do not fit anyway must not block all others.
        if amount.bytes > 0 && selection.pending.bytes <= super::cache::room(&self.source, selection).await? {
            amount.bytes += selection.pending.bytes;
        }
        self.cache.make_room(selection, amount, false).await
    }

    /// Ends opt-in mode if the folder fits; returns whether that was a change.
    pub(crate) async fn take_all(&self) -> Result<bool, ControlError> {
        let this = self.clone();
        run_to_end(async move {
            let handle = this.source.handle.selection();
            match handle.get().await {
                Ok(selection) => this.make_room_to_include(&selection, &[]).await?,
                // A folder that has not started has no files to download.
                Err(ControlError::NotReady) => {}
                Err(error) => return Err(error),
            }
            handle.set_opt_in(false).await
        })
        .await
    }

    /// Includes files and directories.
    pub(crate) async fn take_in(&self, dirs: Vec<RelPath>) -> Result<TakenIn, ControlError> {
        let this = self.clone();
        run_to_end(async move { this.run_take_in(dirs).await }).await
    }

    async fn run_take_in(&self, dirs: Vec<RelPath>) -> Result<TakenIn, ControlError> {
        let handle = self.source.handle.selection();
        let selection = handle.get().await?;
        let _permit = self.choosing.try_acquire().map_err(|_| ControlError::Choosing)?;
        let (named, excluded) = (dirs.clone(), selection.rules.excluded().clone());
        let (rules, files) = (Arc::clone(&selection.ignore), selection.source.clone());
        let check = move |source: &Source| {
            // The file may have a pattern that is not loaded yet, and lacks those that follow a rename.
            let written = read_rules(&files)?;
            let taken = measure_included(source, &named, &rules.whole_dirs().collect(), &excluded)?;
            let ignored: BTreeSet<RelPath> = rules.whole_dirs().chain(written.whole_dirs()).collect();
            for dir in named.iter().filter(|dir| ignored.contains(dir)) {
                check_nothing_private(source, dir, &written)?;
            }
            Ok(taken)
        };
        let mut taken = self.source.blocking(check).await?;
        self.make_room_to_include(&selection, &dirs).await?;
        if selection.shortage.is_some() {
            handle.set_opt_in(true).await?;
        }
        handle.include(dirs.clone()).await?;
        self.source
            .blocking(move |source| {
                remove_patterns(source, &dirs)?;
                let rules = read_rules(&selection.source)?;
                let ignored = dirs.iter().filter(|dir| rules.is_ignored(dir, true)).cloned();
                let out: BTreeSet<_> = (selection.ignore.whole_dirs())
                    .chain(selection.rules.excluded().clone())
                    .collect();
                let is_below =
                    |out: &RelPath| !dirs.contains(out) && dirs.iter().any(|dir| out.is_below(dir));
                taken.still_out = ignored
                    .chain(out.into_iter().filter(is_below))
                    .take(MAX_NAMED)
                    .collect();
                Ok(taken)
            })
            .await
    }
}

/// Deletes the old versions that evicted files have become, unless a program still writes to them. Returns the bytes freed.
pub(super) async fn free(
    source: &Arc<Source>,
    removed: Vec<(RelPath, Node, Fingerprint)>,
) -> Result<u64, ControlError> {
    if removed.is_empty() {
        return Ok(0);
    }
    let known = |(path, node, fingerprint): (_, Node, _)| KnownFile {
        path,
        content: node.content(),
        fingerprint,
    };
    let removed: Vec<KnownFile> = removed.into_iter().map(known).collect();
    sleep(PAUSE).await;
    let free = move |source: &Source| {
        source
            .installer
            .free(&removed)
            .map_err(|e| ControlError::Read(e.to_string()))
    };
    Ok(source.blocking(free).await?.bytes)
}

fn read_rules(source: &RuleSource) -> Result<Rules, ControlError> {
    source
        .read()
        .map_err(|e| ControlError::Read(p2p_sync_folder::error_chain(&e)))
}

/// Compares the paths, or all entries of the folder, with the store.
fn exclude_request(source: &Source, mut dirs: Vec<RelPath>) -> Result<ExcludeRequest, ControlError> {
    let open = process::open_for_writing(source.installer.folder()).into_iter();
    let open = open.filter_map(|path| RelPath::parse(path.as_os_str().as_bytes()).ok());
    let mut request = ExcludeRequest {
        open: open.collect(),
        is_whole_folder: dirs.is_empty(),
        ..ExcludeRequest::default()
    };
    if request.is_whole_folder {
        let mut entries: BTreeSet<_> = source.read(|view| Ok(live_children(view, None).collect()))?;
        entries.retain(|path| path.as_bytes() != GROUP_FILE.as_bytes());
        dirs.extend(entries);
    }
    for dir in dirs {
        let (exists, rows) =
            source.read(|view| Ok((parts::exists(view, &dir), view.installed_in(&dir, MAX_PATHS))))?;
        if !exists {
            return Err(ControlError::NoEntry(dir));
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

/// Checks the paths to include and adds up their sizes. `ignored` has the directories that a pattern names.
fn measure_included(
    source: &Source,
    dirs: &[RelPath],
    ignored: &BTreeSet<RelPath>,
    excluded: &BTreeSet<RelPath>,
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
                .find(|above| ignored.contains(above) && !dirs.contains(above))
            {
                return Err(ControlError::LeftOutAbove { path, above });
            }
            if !parts::exists(view, dir) && !ignored.contains(dir) && !excluded.contains(dir) {
                return Err(ControlError::NoEntry(path));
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
