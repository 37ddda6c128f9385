//! Publishes the daemon's status and progress.

mod healing;
mod upgrades;

use std::sync::Arc;
use std::time::Duration;

use p2p_sync_core::engine::{FolderState, Input, Lacks, StateView as _, Status, SyncEngine};
use p2p_sync_core::rel_path::RelPath;
use p2p_sync_folder::clock;
use p2p_sync_proto::findings::Code;
use tracing::info;

use super::{EventLoop, IgnoreState, LoopError, Services, Transfers, room, saves};
use crate::sync::api::{StatusSnapshot, Warning, other_members, warning};
use crate::sync::missing;
use crate::sync::progress::{DeviceSample, FileSample, Progress, Sample, Tracker};
use p2p_sync_daemon_store::StoreView;

/// The time between two measurements of the progress, while anything moves.
pub(super) const MEASURE_INTERVAL: Duration = Duration::from_secs(1);
/// The most unreadable paths that a snapshot names.
const MAX_UNREADABLE: usize = 100;
/// Displaced files that the status names.
const MAX_DISPLACED: usize = 10;

/// The warning about file systems that other machines change, too.
fn shared() -> Warning {
    Warning::new(
        Code::FOLDER_SHARED,
        "This file system (a network share or FUSE) does not report remote changes; they are found \
            by periodic scans (folder.scan_interval)",
    )
}

fn ambiguous(why: &str) -> Warning {
    warning!(
        SETTING_AMBIGUOUS,
        "{why}. Until then, the reading that keeps more versions applies"
    )
}

fn closed(dir: &RelPath) -> Warning {
    warning!(
        DIRECTORY_CLOSED,
        "Access to {dir} is restricted because its group or ACL could not be preserved when it was renamed. \
         Set them again, then open it with chmod"
    )
}

/// Events of this run that the status warns about. After a fatal failure there is no `view` to check them against.
#[derive(Debug, Default)]
pub(super) struct Notices {
    /// The newest files that a program kept writing to after they were replaced.
    displaced: Vec<RelPath>,
    pub(super) closed_dirs: Vec<RelPath>,
    /// A conflict copy of a local save, and the holder of the lock that caused it.
    pub(super) fenced: Option<(RelPath, String)>,
    /// The number of rejected changes when the folder last equalled the group's.
    pub(super) reverted: u64,
}

/// The progress at the last measurement.
#[derive(Debug, Default)]
pub(super) struct Measured {
    tracker: Tracker,
    newest: Arc<Progress>,
    /// Looks at what changed in the folder: the newest that began, and the newest that is over.
    looks: (u64, u64),
}

impl Measured {
    /// Returns the number of a look that begins.
    pub(super) const fn looks_begin(&mut self) -> u64 {
        self.looks.0 += 1;
        self.looks.0
    }

    pub(super) const fn is_looking(&self) -> bool {
        self.looks.0 != self.looks.1
    }

    /// Records that all looks up to this one are over.
    pub(super) const fn looks_ended(&mut self, no: u64) {
        self.looks.1 = no;
    }
}

/// Does the work that follows a change at most once in an interval; returns whether the status must be published again.
pub(super) fn tick(this: &mut EventLoop) -> Result<bool, LoopError> {
    this.redeem_ticket()?;
    room::check(this)?;
    let is_stale = this.repositories.check(&this.engine, &this.services);
    this.publish_status();
    Ok(saves::check(this)? || is_stale)
}

impl EventLoop {
    /// Publishes what `status` and `peers` show.
    pub(super) fn publish_status(&mut self) {
        let Services { activity, view, .. } = &mut self.services;
        if self.fatal.is_none() {
            activity.note_locks(&self.engine, view);
        }
        self.cancel_abandoned_leave();
        self.services.publish_merges(&self.engine);
        let wall_ms = clock::now().wall_ms;
        let reports = self.engine.mass_reports(wall_ms);
        let versions = &self.services.versions;
        versions.set_mass_changes(self.engine.listed_events(wall_ms), reports.clone());
        let is_frozen = self.fatal.is_some() || self.engine.needs_all_versions();
        versions.set_frozen(is_frozen);
        self.services.saves.set_frozen(is_frozen);
        let mut engine = self.engine.status();
        let has_unsent = self.scan_problems.has_unsent_database();
        if engine.state == FolderState::InSync && (has_unsent || self.repositories.is_unchecked()) {
            engine.state = FolderState::Syncing;
        }
        if self.fatal.is_none() && engine.state == FolderState::InSync && !self.left.is_empty() {
            let left = std::mem::take(&mut self.left);
            self.drop_content(left);
        }
        if self.fatal.is_none() && self.last_state != Some(engine.state) {
            self.last_state = Some(engine.state);
            let (files, needed, conflicts) = (engine.files_total, engine.files_needed, engine.conflicts);
            info!(state = ?engine.state, files, needed, conflicts, "Folder state changed");
        }
        let unread = self.scan_problems.unread_paths(&self.engine).len() as u64;
        self.services.monitor.announce_unread(unread);
        let releases = self.engine.upgrade_status();
        let failure = self
            .publish_failure()
            .or_else(|| upgrades::failure(&releases, &engine));
        self.notices.note_reverted(&self.engine, &engine);
        let author_bytes = match self.fatal {
            None => self.services.view.author_bytes(),
            Some(_) => self.services.status.borrow().author_bytes.clone(),
        };
        let vault = super::vault::observe(self, &engine, failure.is_some(), &author_bytes);
        let connections = self.update_health(&engine);
        let view = self.fatal.is_none().then_some(&self.services.view);
        let mut warnings = self.warnings(&engine, connections.into_iter().chain(vault));
        warnings.extend(upgrades::warnings(&releases, &engine, &self.services));
        let progress = view.map(|_| self.progress.newest.clone()).unwrap_or_default();
        let failure_actions = missing::actions(self.services.monitor.health.lock().failure);
        let mut next = StatusSnapshot {
            name: self.engine.name().to_owned(),
            engine,
            progress,
            author_bytes,
            listen: self.listening.all(),
            watcher_degraded: self.services.watcher.degraded(),
            failure,
            failure_actions,
            warnings,
            left_out: view.map_or_else(Vec::new, |view| self.ignore.left_out(&self.engine, view)),
            unread,
            unreadable: Vec::from_iter(self.scan_problems.0.iter().take(MAX_UNREADABLE).cloned()),
            cache_limit: room::cache_limit(self),
            unreadable_count: self.scan_problems.0.len() as u64,
            bytes_in: self.transfers.stats.bytes_in(),
            bytes_out: self.transfers.stats.bytes_out(),
            limits: self.transfers.limits.limiter.now(),
            ..StatusSnapshot::clone(&self.services.status.borrow())
        };
        let questions = crate::sync::api::mass_change_warnings(&next, &reports);
        next.warnings.splice(..0, questions);
        self.services.status.send_if_modified(|current| {
            let changed = **current != next;
            if changed {
                *current = Arc::new(next);
            }
            changed
        });
    }

    fn warnings(&self, engine: &Status, of_services: impl Iterator<Item = Warning>) -> Vec<Warning> {
        let view = self.fatal.is_none().then_some(&self.services.view);
        self.ignore
            .pattern_warnings()
            .chain(self.ignore.warnings(self.engine.waits_for_group_rules()))
            .chain(self.ignore.deleted_rules_warning(&self.engine))
            .chain(IgnoreState::withheld_warning(&self.engine))
            .chain(self.services.monitor.recorded_warning(&self.engine))
            .chain(self.services.monitor.undelivered_warning())
            .chain(self.ignore.hidden_warnings(&self.engine))
            .chain(self.notices.mode_warnings(&self.engine, engine))
            .chain(self.local_only_warning())
            .chain(room::warning(self))
            .chain(self.ignore.stignore_warnings())
            .chain(self.repositories.warnings())
            .chain(self.notices.displaced_warnings(view))
            .chain(self.notices.closed_dirs.iter().map(closed))
            .chain(self.purge_warning())
            .chain(self.services.saves.warning())
            .chain(self.healing_warnings(engine))
            .chain(self.device_warnings(engine))
            .chain(self.damage_warnings())
            .chain(self.services.lock_files.warnings(self.engine.outdated_files()))
            .chain(self.notices.fenced_warning(view))
            .chain(self.approval_warning())
            .chain(of_services)
            .chain(
                self.services
                    .changing
                    .now
                    .ambiguous
                    .values()
                    .map(|why| ambiguous(why)),
            )
            .chain(self.services.is_shared.then(shared))
            .collect()
    }
}

impl Notices {
    pub(super) fn note_displaced(&mut self, paths: &[RelPath]) {
        self.displaced = paths
            .iter()
            .chain(&self.displaced)
            .take(MAX_DISPLACED)
            .cloned()
            .collect();
    }

    fn displaced_warnings(&self, view: Option<&StoreView>) -> impl Iterator<Item = Warning> {
        let exists = move |path: &&RelPath| view.is_some_and(|view| view.installed(path).is_some());
        self.displaced.iter().filter(exists).map(|path| warning!(
            FILE_DISPLACED,
            "A program kept writing to a replaced file; its data is in {path}. Compare the two, then rename \
             or delete that file"
        ))
    }
}

impl IgnoreState {
    fn pattern_warnings(&self) -> impl Iterator<Item = Warning> {
        let bad = self.rules.iter().flat_map(|it| it.problems()).take(20);
        let bad = bad.map(|why| format!("Bad ignore pattern: {why}"));
        let failed = self.reload_error.iter();
        let failed =
            failed.map(|why| format!("Cannot reload the ignore patterns; the previous ones apply, and new files are withheld: {why}"));
        bad.chain(failed)
            .map(|message| Warning::new(Code::BAD_PATTERN, message))
    }
}

impl EventLoop {
    /// Measures the progress; returns whether work remains, here or on a connected device.
    pub(super) fn measure(&mut self) -> Result<bool, LoopError> {
        self.sent.observe(&self.engine, &self.transfers.stats);
        let stats = self.transfers.stats.clone();
        stats.keep_coming(|content| self.engine.paths_lacking(content).next().is_some());
        let parts = stats.coming().into_iter().map(|(content, it)| (content, it.here));
        self.input(Input::Parts(parts.collect()))?;
        let sample = self.sample();
        let progress = self.progress.tracker.take(sample);
        stats.keep_going(|(device, content)| self.progress.tracker.is_going(*device, *content));
        let is_moving = progress.is_moving();
        self.progress.newest = Arc::new(progress);
        Ok(is_moving)
    }

    fn sample(&self) -> Sample {
        let status = self.engine.status();
        let devices = other_members(&status).map(|peer| DeviceSample {
            device: peer.device,
            is_connected: peer.connected,
            has_all: peer.in_sync,
            leaves_out: peer.leaves_out,
            unread: self.services.monitor.unread_on(peer.device),
            lacks: self.engine.lacked_by(&peer.device),
        });
        Sample {
            at: clock::now().boot,
            is_known: self.failure.is_none()
                && matches!(status.state, FolderState::Syncing | FolderState::InSync),
            lacks: to_download(&self.engine),
            content_in: self.transfers.stats.content_in(),
            receiving: self.transfers.stats.receiving(),
            unpublished: (self.engine.local_backlog() + self.scan_problems.unsent_databases()) as u64,
            is_looking: self.is_looking()
                || self.engine.has_unpublished_files()
                || self.scan_problems.has_unsent_database(),
            has_local_only: self
                .engine
                .local_only()
                .chain(self.engine.withheld())
                .chain(self.engine.leftovers())
                .next()
                .is_some(),
            held: status.join_held,
            files: self
                .transfers
                .files_in_progress(&self.engine, &self.services.view),
            devices: devices.collect(),
        }
    }
}

impl Transfers {
    fn files_in_progress(&self, engine: &SyncEngine, view: &StoreView) -> Vec<FileSample> {
        let stats = &self.stats;
        let downloads = stats.coming().into_iter().filter_map(|(content, it)| {
            Some(FileSample {
                content,
                to: None,
                path: engine.paths_lacking(&content).next()?.clone(),
                size: it.size,
                done: it.here,
            })
        });
        let uploads = stats.going().into_iter().filter_map(|((device, content), it)| {
            Some(FileSample {
                content,
                to: Some(device),
                path: view.path_with_content(&content)?,
                size: it.size,
                done: it.reached,
            })
        });
        downloads.chain(uploads).collect()
    }
}

/// Returns the remaining downloads, without the changes that await confirmation.
fn to_download(engine: &SyncEngine) -> Lacks {
    let mut lacks = engine.lacking();
    lacks.paths = lacks.paths.saturating_sub(engine.installs_held() as u64);
    if lacks.paths == 0 { Lacks::default() } else { lacks }
}
