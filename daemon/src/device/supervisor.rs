//! Runs one folder on its own thread, and starts it again after a failure (docs/internals/self-healing.md).
//!
//! Each run has its own runtime, so no task, connection or engine state of a failed run survives (I17). The next run recovers
//! from the disk as after a crash.

mod ejected;
mod last_known;
mod remount;

use std::io;
use std::sync::Arc;
use std::time::{Duration, Instant};

use p2p_sync_daemon_api::folder::Failure;
use p2p_sync_folder::error_chain;
use p2p_sync_folder::own_dir::Redirect;
use tokio::runtime::{Builder, Handle, Runtime};
use tokio::sync::watch;
use tokio::task::{block_in_place, spawn_blocking};
use tokio::time::sleep;
use tracing::{error, info};

use super::folder::{Run, Siblings, Stage};
use super::hosts::FolderEndpoint;
use super::{Device, Folder, last_failure, locked};
use crate::config::Settings;
use crate::daemon::{DaemonError, DeviceServices, FolderRun, read_only, repair, report_to_systemd, standby};
use crate::sync::api::StatusSnapshot;
use crate::sync::health::Health;
use crate::sync::hooks::notices::Notifier;
use p2p_sync_daemon_support::{memory, systemd};

/// The time between two tests of the disks, and the shortest delay before a new run.
const POLL: Duration = Duration::from_secs(2);
/// The longest delay before a new run. The delay doubles while runs fail on disks that pass the test.
const MAX_DELAY: Duration = Duration::from_mins(5);
/// The longest delay while the folder is missing, as when its disk is not mounted. Checking for it costs little.
const MAX_DELAY_MISSING: Duration = Duration::from_secs(8);
/// A run of this length resets the delay.
const HEALTHY_AFTER: Duration = Duration::from_mins(1);
/// How long a finished run's blocking tasks are waited for. They keep their file locks, so no new run overlaps them.
const TASKS_END: Duration = Duration::from_secs(3);
/// The async threads of the primary folder. Other folders have one, because these threads never exit. One encrypts a gigabyte a
/// second; files are read, hashed and written on others.
const MAX_WORKERS: usize = 4;

/// Creates a runtime for the daemon. Each thread keeps memory of its own, so there are few, and those for blocking work end
/// soon after it.
///
/// # Errors
/// The system refuses a thread or a descriptor.
pub(crate) fn runtime() -> io::Result<Runtime> {
    runtime_with(MAX_WORKERS)
}

fn runtime_with(max_workers: usize) -> io::Result<Runtime> {
    let processors = std::thread::available_parallelism().map_or(1, usize::from);
    Builder::new_multi_thread()
        .worker_threads(processors.min(max_workers))
        .thread_keep_alive(Duration::from_secs(1))
        .on_thread_park(memory::give_back_now_and_then)
        .enable_all()
        .build()
}

impl Folder {
    /// Starts the supervisor. With `must_start`, a first start that fails ends it, unless waiting can fix the cause.
    pub(super) fn start(
        self: &Arc<Self>,
        device: &Arc<Device>,
        rebind: bool,
        must_start: bool,
    ) -> Result<(), DaemonError> {
        let supervisor = Supervisor::new(Arc::clone(device), Arc::clone(self), rebind, must_start);
        let thread = std::thread::Builder::new().name("folder".to_owned());
        let spawned = thread
            .spawn(|| supervisor.supervise())
            .map_err(DaemonError::Thread);
        spawned
            .map(drop)
            .inspect_err(|_| drop(self.stage.send_replace(Stage::Ended)))
    }
}

enum Next {
    Run,
    /// Report why the start failed until another attempt makes sense.
    StandBy(DaemonError),
    /// Keep the disk free until it is mounted again.
    Eject(Arc<StatusSnapshot>),
    Exit,
}

pub(super) struct Supervisor {
    device: Arc<Device>,
    folder: Arc<Folder>,
    /// The settings of the current run, or of the next one.
    settings: Settings,
    reloads: watch::Receiver<Arc<Settings>>,
    notifier: Notifier,
    delay: Duration,
    /// Whether a start that fails ends the supervisor, unless waiting can fix the cause.
    must_start: bool,
    /// Whether the last failure may be due to a damaged database.
    is_suspect: bool,
    /// The last reason for not starting, which is logged once.
    logged: Option<String>,
    /// Set if the folder is read-only.
    redirect: Option<Redirect>,
}

impl Drop for Supervisor {
    fn drop(&mut self) {
        // Before the folder can be added again.
        self.redirect = None;
        self.folder.stage.send_replace(Stage::Ended);
    }
}

impl Supervisor {
    pub(super) fn new(device: Arc<Device>, folder: Arc<Folder>, rebind: bool, must_start: bool) -> Self {
        let settings = &folder.plan.settings;
        Self {
            notifier: Notifier::new(settings.notify_command.clone()).or_desktop(settings.notifies_desktop),
            settings: Settings {
                rebind,
                ..settings.clone()
            },
            reloads: folder.settings.subscribe(),
            device,
            folder,
            delay: POLL,
            must_start,
            is_suspect: false,
            logged: None,
            redirect: None,
        }
    }

    /// Returns when the folder was stopped, or after an error that waiting cannot fix.
    pub(super) fn supervise(mut self) {
        let plan = &self.folder.plan;
        let span = (!plan.is_primary).then(|| tracing::info_span!("folder", name = %plan.name));
        let _entered = span.map(tracing::Span::entered);
        let result = self.run_all();
        match &result {
            Err(error) => self.record(error),
            Ok(()) => self.clear_record(),
        }
        *locked(&self.folder.error) = result.err();
    }

    fn run_all(&mut self) -> Result<(), DaemonError> {
        let mut step = match self.was_left_ejected() {
            true => Next::Eject(self.folder.last_status()),
            false => Next::Run,
        };
        let workers = if self.folder.plan.is_primary {
            MAX_WORKERS
        } else {
            1
        };
        loop {
            self.settings = self.settings.reloaded(&self.reloads.borrow_and_update());
            let runtime = runtime_with(workers).map_err(DaemonError::Thread)?;
            let next = match step {
                Next::Run => runtime.block_on(self.run()),
                Next::StandBy(error) => runtime.block_on(self.stand_by(error)),
                Next::Eject(last) => Ok(runtime.block_on(self.stay_ejected(&last))),
                Next::Exit => return Ok(()),
            };
            self.folder.stage.send_replace(Stage::Starting);
            runtime.shutdown_timeout(TASKS_END);
            step = next?;
            if matches!(step, Next::Run) {
                standby::drop_cached_logs(&self.settings);
            }
            self.must_start = false;
        }
    }

    async fn run(&mut self) -> Result<Next, DaemonError> {
        let is_own = |()| super::owner::check_owner(&self.folder.plan.settings, self.settings.rebind);
        if let Err(error) = super::plan::check_visible(&self.settings.folder).and_then(is_own) {
            return self.start_failed(error);
        }
        let keep_alive = self.keep_alive();
        self.redirect = None;
        let mode = self.folder.plan.settings.mode;
        match block_in_place(|| read_only::place_own_dir(&self.settings, mode)) {
            Ok(redirect) => self.redirect = redirect,
            Err(error) => return self.start_failed(error),
        }
        if self.waits_for_folder()
            && let Err(error) = block_in_place(|| crate::daemon::check_not_vanished(&self.settings))
        {
            return self.start_failed(error);
        }
        let (settings, is_suspect) = (self.settings.clone(), self.is_suspect);
        let repaired = tokio::select! {
            () = stopped(&self.folder) => return Ok(Next::Exit),
            done = spawn_blocking(move || repair(&settings, is_suspect)) => done,
        };
        let repaired = repaired.map_err(|error| DaemonError::Loop(error.to_string()))?;
        let daemon = match repaired.and_then(|()| self.start()) {
            Ok(daemon) => daemon,
            Err(error) => return self.start_failed(error),
        };
        self.end_ejection(&daemon).await;
        self.announce(&daemon);
        drop(keep_alive);
        self.logged = None;
        *locked(&self.folder.last_known) = None;
        let (began, failed, status) = (Instant::now(), daemon.storage_failed(), daemon.status());
        let remounted = remount::wait(self.settings.clone(), daemon.status());
        let recovered = async {
            failed.await;
            if began.elapsed() > HEALTHY_AFTER {
                self.delay = POLL;
            }
            wait_for_disks(&self.settings, &mut self.delay).await
        };
        let mut was_unwritable = None;
        let stop = async {
            tokio::select! {
                () = stopped(&self.folder) => {}
                () = ejected::requested(&self.folder) => {}
                waited = recovered => was_unwritable = Some(waited),
                () = remounted => was_unwritable = Some(true),
            }
            self.folder.stage.send_replace(Stage::Starting);
        };
        let result = daemon.run_until(stop).await;
        // These settings apply once; a ticket stays only while it has not been redeemed.
        self.settings.rebind = false;
        self.settings
            .join
            .take_if(|_| began.elapsed() > HEALTHY_AFTER && status.borrow().engine.refused.is_none());
        match (was_unwritable, result) {
            _ if *self.folder.ejecting.borrow() => Ok(Next::Eject(status.borrow().clone())),
            (Some(was_unwritable), _) => {
                info!(
                    folder = self.folder.plan.name,
                    "Reopening the database and the journal"
                );
                self.is_suspect = !was_unwritable;
                Ok(Next::Run)
            }
            (None, Err(error)) if !*self.folder.stopping.borrow() => Ok(Next::StandBy(error)),
            (None, result) => result.map(|()| Next::Exit),
        }
    }

    fn place(&self) -> Result<FolderEndpoint, DaemonError> {
        let mut place = locked(&self.folder.place);
        match &*place {
            Some(place) => Ok(place.clone()),
            None => Ok(place.insert(self.device.hosts.attach(&self.folder.plan)?).clone()),
        }
    }

    fn start(&self) -> Result<FolderRun, DaemonError> {
        let (device, folder, place) = (&self.device, &self.folder, self.place()?);
        let settings = &folder.plan.settings;
        folder.plan.check_overrides()?;
        super::plan::record_mode(&folder.plan)?;
        let services = DeviceServices {
            reloads: self.reloads.clone(),
            attachment: place.attachment.clone(),
            limiter: Arc::clone(&device.limiter),
            lenders: device.lenders.clone(),
            traffic: Arc::clone(
                locked(&device.traffic)
                    .entry(settings.state_dir.clone())
                    .or_default(),
            ),
            offers: device.offers.clone(),
            notifications: folder.notifications.clone(),
        };
        let own = self.settings.clone();
        let daemon = on_temporary_thread(move || FolderRun::start(&own, &services))?;
        super::owner::record_user(folder.plan.state_dir());
        device.record_socket(folder.plan.path());
        device.hosts.listen(&place, &device.runtime);
        self.clear_record();
        if !settings.arrived_command.is_empty() {
            let (path, command) = (settings.folder.clone(), settings.arrived_command.clone());
            daemon.arrivals.spawn_hook(path, command);
        }
        Ok(daemon)
    }

    fn announce(&self, daemon: &FolderRun) {
        let run = Run {
            served: daemon.served(),
            handle: daemon.handle.clone(),
            device: Some(daemon.device()),
            applied: Some(daemon.applied.clone()),
            opener: Some(daemon.opener()),
            grace: Some(daemon.grace()),
        };
        tokio::spawn(super::pauses::end_with_membership(
            Arc::downgrade(&self.device),
            daemon.status(),
        ));
        self.publish(run, daemon.health());
    }

    /// Makes a run visible to callers, the metrics, the notify hook and systemd.
    fn publish(&self, run: Run, health: Health) {
        let (name, folders) = (self.folder.plan.name.clone(), self.device.folders.subscribe());
        health.lock().web_problem = Some(self.device.web_access.problem());
        health.lock().other_folders = Some(Arc::new(Siblings {
            device: Arc::downgrade(&self.device),
            of: name.clone(),
        }));
        health.lock().listen = self.device.hosts.addresses.subscribe();
        health.lock().paused = Some(self.device.pauses.devices.subscribe());
        if let Some(metrics) = &self.device.metrics {
            metrics.attach(self.folder.plan.path(), run.handle.status.clone(), health);
        }
        if self.device.is_service() {
            tokio::spawn(report_to_systemd(name.clone(), run.handle.status.clone()));
        }
        let label = move || (folders.borrow().len() > 1).then(|| name.clone());
        tokio::spawn(self.notifier.clone().run(run.handle.status.clone(), label));
        self.folder.stage.send_replace(Stage::Running(run.into()));
    }

    fn waits_for_folder(&self) -> bool {
        !self.must_start || self.device.program.as_ref().is_some_and(|it| it.waits_for_folder)
    }

    fn start_failed(&mut self, error: DaemonError) -> Result<Next, DaemonError> {
        if error.is_damage() && !self.is_suspect && matches!(error, DaemonError::Store(_)) {
            self.is_suspect = true;
            Ok(Next::Run)
        } else if !self.must_start
            || error.is_damage()
            || error.is_disk_full()
            || (matches!(error, DaemonError::OtherFolder { .. }) && self.waits_for_folder())
        {
            Ok(Next::StandBy(error))
        } else {
            Err(error)
        }
    }

    async fn stand_by(&mut self, error: DaemonError) -> Result<Next, DaemonError> {
        let (name, chain) = (&self.folder.plan.name, error_chain(&error));
        let (kind, why, damaged) = match &error {
            DaemonError::Unrecoverable { path, .. } => (None, error.to_string(), Some(path.clone())),
            DaemonError::PrivateTmp { .. } => (None, chain.clone(), None),
            DaemonError::OtherFolder { folder, .. } => {
                self.delay = self.delay.min(MAX_DELAY_MISSING);
                if locked(&self.folder.last_known).is_none() {
                    let known = block_in_place(|| last_known::read(&self.settings));
                    *locked(&self.folder.last_known) = known;
                }
                let (kind, state) = crate::sync::missing::describe(folder);
                (Some(kind), format!("{} {state}", folder.display()), None)
            }
            _ => (
                Some(Failure::Temporary),
                format!("{chain}. Sync resumes automatically when this is fixed"),
                None,
            ),
        };
        if self.logged.replace(chain.clone()).as_ref() != Some(&chain) {
            error!(folder = name, error = chain, "Cannot start syncing");
        }
        let (_running, stopping) = watch::channel(false);
        let (_status, service) = standby::report_failure(&self.settings, name, kind, why);
        let run = Run {
            handle: service.handle.clone(),
            served: service.into_served(stopping),
            device: None,
            applied: None,
            opener: None,
            grace: None,
        };
        self.publish(run, Health::of(&self.settings));
        let _keep_alive = self.keep_alive();
        let fixed = async {
            while damaged.as_ref().is_some_and(|path| path.exists()) {
                sleep(POLL).await;
            }
            wait_for_disks(&self.settings, &mut self.delay).await;
        };
        tokio::select! {
            () = stopped(&self.folder) => Err(error),
            () = ejected::requested(&self.folder) => Ok(Next::Eject(self.folder.last_status())),
            () = fixed => Ok(Next::Run),
        }
    }

    /// Feeds the watchdog while no event loop does, until the result is dropped.
    fn keep_alive(&self) -> tokio::task::JoinSet<()> {
        let mut task = tokio::task::JoinSet::new();
        if self.device.is_service() {
            task.spawn(systemd::keep_alive());
        }
        task
    }

    fn record(&self, error: &DaemonError) {
        if self.device.is_service() {
            last_failure::record(Some(&self.settings.folder), error);
        }
    }

    fn clear_record(&self) {
        if self.device.is_service() {
            last_failure::clear(&self.settings.folder);
        }
    }
}

/// Runs `start` on a thread that exits afterwards. The supervisor's thread sleeps during a run, so it would keep the stack and
/// the heap pages that `start` used.
fn on_temporary_thread(
    start: impl FnOnce() -> Result<FolderRun, DaemonError> + Send + 'static,
) -> Result<FolderRun, DaemonError> {
    let (runtime, span) = (Handle::current(), tracing::Span::current());
    let thread = std::thread::Builder::new().name("start".to_owned());
    let thread = thread.spawn(move || {
        let _runtime = runtime.enter();
        span.in_scope(start)
    });
    let started = thread.map_err(DaemonError::Thread)?.join();
    started.unwrap_or_else(|panic| std::panic::resume_unwind(panic))
}

async fn stopped(folder: &Folder) {
    // The folder has the sender, so this cannot fail.
    let _stopped = folder.stopping.subscribe().wait_for(|stop| *stop).await.map(drop);
}

/// Waits until the disks accept writes, and returns whether they refused at first. If they did not, the cause of the failure is
/// unknown and may persist, so this waits for `delay` and doubles it.
async fn wait_for_disks(settings: &Settings, delay: &mut Duration) -> bool {
    let is_writable = || block_in_place(|| standby::is_writable(settings));
    let was_unwritable = !is_writable();
    if was_unwritable {
        sleep(POLL).await;
    } else {
        sleep(*delay).await;
        *delay = (*delay * 2).min(MAX_DELAY);
    }
    while !is_writable() {
        sleep(POLL).await;
    }
    was_unwritable
}
