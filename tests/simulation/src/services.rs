//! Wires the real journal, installer and scanner to a simulated disk, with the same threads as in the daemon.

mod believes;

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::sync::atomic::AtomicBool;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use p2p_sync_core::engine::{
    FoundBy, Input, InstallAction, InstallContext, InstallJob, InstallOutcome, InstallResult, LocalChange,
    LookNo, OwnLogName, OwnLogSize, ScanNo,
};
use p2p_sync_core::file_set::IN_USE;
use p2p_sync_core::ids::ContentHash;
use p2p_sync_core::ignore::Sighting;
use p2p_sync_core::rel_path::RelPath;
use p2p_sync_folder::error_chain;
use p2p_sync_folder::ignore_rules::Rules;
use p2p_sync_folder::installer::{InstallToken, Installer, Recovery, RestoreOutcome, Saves};
use p2p_sync_folder::journal::{JournalService, OwnLog};
use p2p_sync_folder::scanner::{Below, DirWatch, ScanError, ScanReport, Scanner};
use p2p_sync_folder::vfs::{Modes, Root};

use self::believes::{Believes, Replaced};
use super::disk::{Disk, Mount};
use super::store::Tables;
use super::thread::Thread;

/// What the installer's thread is asked to do.
#[derive(Debug)]
pub enum InstallTask {
    /// Install.
    Install(Vec<InstallJob>, InstallContext),
    /// Write the result of a merge.
    Merge(InstallJob),
    /// The store has recorded installs.
    Finish(InstallToken),
    /// Nobody needs these temporary files.
    Drop(Vec<ContentHash>),
    /// This device has made so many events.
    OwnLog(OwnLogName, OwnLogSize),
    /// See whether a program wrote to a file after it was replaced.
    LookAfter,
}

/// What came of it.
#[derive(Debug)]
pub enum InstallDone {
    /// Of installs.
    Installed {
        /// For the engine.
        results: Vec<InstallResult>,
        /// To be given back when the store has them.
        token: InstallToken,
        /// Paths whose entries may have changed.
        touched: Vec<RelPath>,
    },
    /// Old versions may be looked after.
    Finished,
    /// Whether the result of a merge was written to this path.
    Merged(RelPath, bool),
    /// These were put beside their paths.
    Displaced(Vec<RelPath>),
    /// Nothing that anybody needs to know.
    Other,
}

/// What the scanner's thread is asked to look at.
#[derive(Debug, Clone)]
pub enum ScanTask {
    /// Everything.
    Full(ScanNo),
    /// These paths, which the watcher hinted at, or somebody names.
    Look(Vec<RelPath>, FoundBy),
    /// These paths and all below them; answered with the number.
    LookFor(LookNo, Vec<RelPath>),
    /// Nothing, but by other rules from now on.
    Rules(Arc<Rules>),
}

/// What the scanner tells: changes as it finds them, at last what came of a task.
#[derive(Debug)]
pub struct ScanDone {
    /// What was asked.
    pub task: ScanTask,
    /// What is left behind, or why it came to nothing.
    pub report: Result<ScanReport, ScanError>,
}

/// A message from the scanner to the engine.
#[derive(Debug)]
pub enum Report {
    /// An input.
    Input(Box<Input>),
    /// Entries that were sighted.
    Sightings(Vec<Sighting>),
}

impl From<Input> for Report {
    fn from(input: Input) -> Self {
        Self::Input(Box::new(input))
    }
}

/// The budget for the copies of own saves.
const SAVES_BYTES: u64 = 1 << 30;

/// Reports that were not taken yet.
type Found = Arc<Mutex<Vec<Report>>>;

fn push(found: &Found, report: Report) {
    found.lock().unwrap_or_else(PoisonError::into_inner).push(report);
}

/// The files that a program has locked, as SQLite does. The installer cannot see such a lock on a simulated disk.
#[derive(Debug, Clone, Default)]
struct InUse(Arc<Mutex<BTreeSet<RelPath>>>);

impl InUse {
    fn paths(&self) -> MutexGuard<'_, BTreeSet<RelPath>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns the result of a job that would replace, move or remove such a file.
    fn refusal(&self, job: &InstallJob) -> Option<InstallResult> {
        let is_taken = |path: &RelPath| match &job.action {
            InstallAction::Move { from, .. } if path == from || path.is_below(from) => true,
            InstallAction::SetMeta { .. } => false,
            _ => *path == job.path,
        };
        self.paths().iter().any(is_taken).then(|| InstallResult {
            path: job.path.clone(),
            outcome: InstallOutcome::Failed(IN_USE.to_owned()),
            made: Vec::new(),
            date_ns: 0,
        })
    }
}

/// The services of one run of a daemon.
#[derive(Debug)]
pub struct Services {
    mount: Arc<Mount>,
    believes: Arc<Believes>,
    found: Found,
    in_use: InUse,
    saving: Option<(Arc<Installer>, Arc<Saves>)>,
    /// The thread that changes the folder.
    pub installer: Thread<InstallTask, InstallDone>,
    /// The thread that looks at it.
    pub scanner: Thread<ScanTask, ScanDone>,
}

/// Why a daemon does not run.
#[derive(Debug)]
pub enum NotStarted {
    /// It died at its start.
    Died,
    /// It says so itself.
    Refused(String),
}

/// What is on the disk, opened.
#[derive(Debug)]
pub struct Opened {
    /// The disk.
    pub mount: Arc<Mount>,
    /// The journal.
    pub journal: Arc<JournalService>,
}

/// Opens the journal, as each start begins; the daemon dies after so many `calls` to the disk.
///
/// # Errors
/// [`NotStarted`]
pub fn open(disk: &Disk, calls: Option<u64>) -> Result<Opened, NotStarted> {
    let mount = Mount::new(disk.clone());
    if let Some(calls) = calls {
        mount.die_after(calls);
    }
    let journal = mount.folder().map_err(|error| not_started(&mount, &error))?;
    let journal = JournalService::on(&journal).map_err(|error| not_started(&mount, &error))?;
    Ok(Opened {
        mount,
        journal: Arc::new(journal),
    })
}

fn not_started(mount: &Mount, error: &dyn std::error::Error) -> NotStarted {
    if mount.is_dead() {
        NotStarted::Died
    } else {
        NotStarted::Refused(error_chain(error))
    }
}

impl Services {
    /// Puts right what the last run left half done, and starts the threads.
    ///
    /// # Errors
    /// [`NotStarted`]
    pub fn start(
        Opened { mount, journal }: Opened,
        tables: &Tables,
        rules: &Arc<Rules>,
        keeps_saves: bool,
    ) -> Result<(Self, Recovery), NotStarted> {
        let refused = |error: &dyn std::error::Error| not_started(&mount, error);
        let folder = || mount.folder().map_err(|error| refused(&error));
        let believes = Arc::new(Believes {
            installed: Mutex::new(tables.installed.clone()),
            copies: Mutex::new(tables.copy_names.clone()),
        });
        let installer = Installer::on(folder()?, journal, Modes::Full).map_err(|error| refused(&error))?;
        installer.set_believed(Box::new(Replaced(believes.clone())));
        let recovery = installer.recover().map_err(|error| refused(&error))?;
        for content in installer.sweep_tmp().map_err(|error| refused(&error))? {
            // Like the daemon, keep a fetched content that is still needed: after a restore it may be the only copy.
            let needed = tables
                .needs
                .iter()
                .map(|path| tables.copy_names.get(path).unwrap_or(path));
            let mut heads = needed
                .filter_map(|path| tables.path_states.get(path))
                .flat_map(|state| &state.heads);
            if heads.any(|head| head.node().is_some_and(|node| node.content() == Some(content))) {
                continue;
            }
            installer
                .drop_content(&content)
                .map_err(|error| refused(&error))?;
        }
        let is_first_scan = tables.installed.is_empty();
        let root = keeps_saves.then(folder).transpose()?;
        let saving = root.map(|root| {
            (
                Saves::on(root, &installer, SAVES_BYTES, is_first_scan),
                believes.clone(),
            )
        });
        let installer = Arc::new(installer);
        let (index, watch) = (believes.clone(), Arc::new(Watch::default()));
        let scanner = Scanner::on(folder()?, index, Modes::Full, watch, rules.clone());
        let found = Found::default();
        let scanner = scanner
            .map_err(|error| refused(&error))?
            .with_birth_times()
            .with_volume(installer.volume());
        if mount.is_dead() {
            return Err(NotStarted::Died);
        }
        mount.die_after(u64::MAX);
        let clock = folder()?;
        let (its, in_use) = (found.clone(), InUse::default());
        let has_kept_back =
            tables.settings.contains_key("kept_back") || !rules.patterns().is_empty() || keeps_saves;
        let mut scanner = Some(if has_kept_back {
            sighting(scanner, &found)
        } else {
            scanner
        });
        Ok((
            Self {
                mount,
                believes,
                found,
                in_use: in_use.clone(),
                saving: (saving.as_ref()).map(|(saves, _)| (installer.clone(), saves.clone())),
                installer: Thread::new(move |task| install(&installer, &clock, &in_use, task)),
                scanner: Thread::new(move |task| {
                    if matches!(task, ScanTask::Rules(_)) {
                        scanner = scanner.take().map(|scanner| sighting(scanner, &its));
                    }
                    scan(
                        scanner.as_mut().expect("it was put back"),
                        &its,
                        saving.as_ref(),
                        task,
                    )
                }),
            },
            recovery,
        ))
    }

    /// Tells both threads what the store says now.
    pub fn believe(&self, tables: &Tables) {
        let mut known = self.believes.rows();
        if *known != tables.installed {
            known.clone_from(&tables.installed);
        }
        drop(known);
        let mut copies = self.believes.copies();
        if *copies != tables.copy_names {
            copies.clone_from(&tables.copy_names);
        }
    }

    /// Returns the installer and the own saves while neither thread is at work.
    pub(crate) fn idle_saves(&self) -> Option<(&Installer, &Saves)> {
        let (installer, saves) = self.saving.as_ref()?;
        (self.installer.is_idle() && self.scanner.is_idle()).then_some((installer, saves))
    }

    /// Returns the path at which one of them was about to act last.
    #[must_use]
    pub fn at(&self) -> Option<RelPath> {
        self.mount.at()
    }

    /// Returns the reports since the last time.
    #[must_use]
    pub fn take_found(&self) -> Vec<Report> {
        std::mem::take(&mut self.found.lock().unwrap_or_else(PoisonError::into_inner))
    }

    /// Sets whether a program has locked a file, until the end of this run.
    pub fn set_in_use(&self, path: &RelPath, is_in_use: bool) {
        let mut paths = self.in_use.paths();
        paths.retain(|other| other != path);
        paths.extend(is_in_use.then(|| path.clone()));
    }

    /// The daemon dies after its installer has called the disk so many more times.
    pub fn die_installing(&mut self, calls: u64) {
        self.mount.die_after(calls.max(1));
        while !self.mount.is_dead() && !self.installer.is_idle() {
            self.installer.go_on(calls);
        }
    }
}

impl Drop for Services {
    fn drop(&mut self) {
        // Before the threads end, which they do as if all went on.
        self.mount.die_after(0);
    }
}

/// Turns sightings on. They have no effect on a device that never had a pattern, and their calls to the disk would shift the
/// timing on which the kept plans depend.
fn sighting(scanner: Scanner, found: &Found) -> Scanner {
    let found = found.clone();
    scanner.with_sightings(move |sightings| push(&found, Report::Sightings(sightings)))
}

fn install(installer: &Installer, clock: &Root, in_use: &InUse, task: InstallTask) -> InstallDone {
    match task {
        InstallTask::Install(mut jobs, context) => {
            let refusals: Vec<_> = jobs.iter().map(|job| in_use.refusal(job)).collect();
            let mut each = refusals.iter();
            jobs.retain(|_| each.next().is_some_and(Option::is_none));
            let batch = installer.install_with(&jobs, &context);
            let failed = |outcome: &InstallOutcome| {
                matches!(
                    outcome,
                    InstallOutcome::Failed(_) | InstallOutcome::ContentMissing
                )
            };
            let tried = jobs.iter().zip(&batch.results);
            let changed =
                tried.filter(|(job, result)| !failed(&result.outcome) && job.content_to_flush().is_none());
            let touched = changed.flat_map(|(job, _)| match &job.action {
                InstallAction::Move { from, .. } => vec![from.clone(), job.path.clone()],
                _ => vec![job.path.clone()],
            });
            let touched = touched.collect();
            let mut done = batch.results.into_iter();
            let results = refusals
                .into_iter()
                .filter_map(|refusal| refusal.or_else(|| done.next()));
            InstallDone::Installed {
                touched,
                results: results.collect(),
                token: batch.token,
            }
        }
        InstallTask::Finish(token) => {
            // What failed is tried again.
            let _ = installer.finish(token);
            InstallDone::Finished
        }
        InstallTask::Merge(job) => {
            let outcomes = installer.change_for_user(std::slice::from_ref(&job));
            InstallDone::Merged(
                job.path,
                outcomes.is_ok_and(|outcomes| outcomes == [RestoreOutcome::Done]),
            )
        }
        InstallTask::Drop(contents) => {
            for content in contents {
                let _ = installer.drop_content(&content);
            }
            InstallDone::Other
        }
        InstallTask::OwnLog(log, size) => {
            let _ = installer.note_own_log(OwnLog::from(log), size);
            InstallDone::Other
        }
        InstallTask::LookAfter => {
            let now = clock.instant();
            let _ = installer.finish_late(now);
            let displaced = installer.check_displaced(now).unwrap_or_default();
            InstallDone::Displaced(displaced.into_iter().map(|displaced| displaced.kept_at).collect())
        }
    }
}

fn scan(
    scanner: &mut Scanner,
    found: &Found,
    saving: Option<&(Arc<Saves>, Arc<Believes>)>,
    task: ScanTask,
) -> ScanDone {
    let stop = AtomicBool::new(false);
    let mut tell = |mut changes: Vec<LocalChange>| {
        if let ScanTask::Look(hints, FoundBy::Watcher) = &task {
            let is_hinted = |change: &LocalChange| {
                hints
                    .iter()
                    .any(|hint| change.path == *hint || change.path.is_below(hint))
            };
            for change in changes.iter_mut().filter(|change| is_hinted(change)) {
                change.found_by = FoundBy::Watcher;
            }
        }
        let due =
            saving.map(|(saves, believes)| (saves, saves.record(changes.iter(), &**believes, &|_| false)));
        push(found, Input::LocalChanges(changes, None).into());
        due.inspect(|(saves, due)| saves.copy(due, &|| false));
    };
    let report = match &task {
        ScanTask::Full(_) => scanner
            .scan_all(&stop, &mut tell)
            .and_then(p2p_sync_folder::scanner::FullScan::finish),
        ScanTask::Look(paths, FoundBy::Watcher) => {
            scanner.scan_paths(paths, Below::Changed, &stop, &mut tell)
        }
        ScanTask::Look(paths, _) | ScanTask::LookFor(_, paths) => {
            scanner.scan_paths(paths, Below::All, &stop, &mut tell)
        }
        ScanTask::Rules(rules) => {
            scanner.set_rules(rules.clone());
            Ok(ScanReport::default())
        }
    };
    ScanDone { task, report }
}

/// Which directories were watched before; the world decides what a watcher hears.
#[derive(Debug, Default)]
struct Watch(Mutex<BTreeSet<(PathBuf, u64)>>);

impl DirWatch for Watch {
    fn watch(&self, dir: &Path, ino: u64) -> bool {
        let mut known = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        known.insert((dir.to_owned(), ino))
    }

    fn scan_begins(&self) {}

    fn scan_ended(&self) {}

    fn is_complete(&self) -> bool {
        true
    }
}

#[cfg(test)]
mod tests {
    use p2p_sync_core::time::Now;

    use super::super::disk::Habits;
    use super::*;

    #[test]
    fn the_daemon_finds_out_what_each_kind_of_disk_does() {
        let now = Now {
            wall_ms: 1_750_000_000_000,
            ..Now::default()
        };
        for name in Habits::ALL {
            let habits = Habits::of(name).unwrap();
            let disk = Disk::new(habits, 1);
            disk.set_time(now, 0);
            let opened = open(&disk, None).unwrap();
            let folder = opened.mount.folder().unwrap();
            let volume = Installer::on(folder, opened.journal, Modes::Full)
                .unwrap()
                .volume();
            let found = (volume.keeps_modes, volume.notes_changes, !volume.ignores_case);
            assert_eq!(
                found,
                (habits.keeps_modes, habits.notes_changes, habits.minds_case),
                "{name}"
            );
        }
    }
}
