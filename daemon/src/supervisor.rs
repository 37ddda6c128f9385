//! Runs the daemon, and starts it again in the same process after a storage failure or a crash of the network service
//! (docs/internals/self-healing.md).
//!
//! Each run has its own runtime, so no task, connection or engine state of a failed run survives (I17). The next run recovers
//! from the disk as after a crash.

use std::io;
use std::time::{Duration, Instant};

use p2p_sync_daemon::config::{Settings, print_first_start};
use p2p_sync_daemon::configured::Reloader;
use p2p_sync_daemon::daemon::{Daemon, DaemonError, Options, repair, standby};
use p2p_sync_daemon::metrics::Exporter;
use p2p_sync_daemon::notices::Notifier;
use p2p_sync_daemon::{arrivals, error_chain, service_manager};
use tokio::task::{block_in_place, spawn_blocking};
use tokio::time::sleep;
use tracing::{error, info};

use crate::last_failure;
use crate::signals::Signals;

/// The time between two tests of the disks, and the shortest delay before a new run.
const POLL: Duration = Duration::from_secs(2);
/// The longest delay before a new run. The delay doubles while runs fail on disks that pass the test.
const MAX_DELAY: Duration = Duration::from_mins(5);
/// A run of this length resets the delay.
const HEALTHY_AFTER: Duration = Duration::from_mins(1);
/// How long a finished run's blocking tasks are waited for. They keep their file locks, so no new run overlaps them.
const TASKS_END: Duration = Duration::from_secs(3);

enum Next {
    Run,
    /// Report why the start failed until another attempt makes sense.
    StandBy(DaemonError),
    Exit,
}

pub(crate) struct Supervisor {
    settings: Settings,
    options: Options,
    reloader: Reloader,
    notifier: Notifier,
    metrics: Option<Exporter>,
    delay: Duration,
    has_failed: bool,
    /// Whether the last failure may be due to a damaged database.
    is_suspect: bool,
}

impl Supervisor {
    pub(crate) fn new(settings: Settings, options: Options, reloader: Reloader) -> Self {
        let notifier = Notifier::new(settings.notify_command.clone());
        Self {
            settings,
            options,
            reloader,
            notifier,
            metrics: None,
            delay: POLL,
            has_failed: false,
            is_suspect: false,
        }
    }

    /// Returns after a signal to stop, or an error that waiting cannot fix.
    pub(crate) fn supervise(mut self) -> Result<(), DaemonError> {
        let mut runtime = crate::runtime().map_err(DaemonError::Thread)?;
        // Signal handlers belong to the process; the current runtime delivers the signals.
        let mut signals = runtime
            .block_on(async { Signals::listen() })
            .map_err(DaemonError::Thread)?;
        if let Some(address) = self.settings.metrics_listen {
            self.metrics = Some(Exporter::start(address, &self.options).map_err(DaemonError::Thread)?);
        }
        let mut failure = None;
        loop {
            let next = match failure.take() {
                None => runtime.block_on(self.run(&mut signals)),
                Some(error) => runtime.block_on(self.stand_by(error, &mut signals)),
            };
            runtime.shutdown_timeout(TASKS_END);
            match next? {
                Next::Run => standby::drop_cached_logs(&self.options),
                Next::StandBy(error) => failure = Some(error),
                Next::Exit => return Ok(()),
            }
            self.has_failed = true;
            self.reloader.apply_to(&mut self.options);
            let note = io::Error::other("It is recovering from a failure; try again shortly");
            last_failure::record(Some(&self.options.folder), &note);
            runtime = crate::runtime().map_err(DaemonError::Thread)?;
        }
    }

    async fn run(&mut self, signals: &mut Signals) -> Result<Next, DaemonError> {
        let keep_alive = tokio::spawn(service_manager::keep_alive());
        let (options, is_suspect) = (self.options.clone(), self.is_suspect);
        let repaired = tokio::select! {
            () = signals.wait_for_stop() => return Ok(Next::Exit),
            done = spawn_blocking(move || repair(&options, is_suspect)) => done,
        };
        let repaired = repaired.map_err(|error| DaemonError::Loop(error.to_string()))?;
        let daemon = match repaired.and_then(|()| self.start()) {
            Ok(daemon) => daemon,
            Err(error) => return self.start_failed(error),
        };
        keep_alive.abort();
        let (began, failed, status) = (Instant::now(), daemon.storage_failed(), daemon.status());
        let recovered = async {
            failed.await;
            if began.elapsed() > HEALTHY_AFTER {
                self.delay = POLL;
            }
            wait_for_disks(&self.options, &mut self.delay).await
        };
        let mut was_unwritable = None;
        let stop = async {
            tokio::select! {
                () = signals.wait(&mut self.reloader) => {}
                waited = recovered => was_unwritable = Some(waited),
            }
        };
        let result = daemon.run_until(stop).await;
        let Some(was_unwritable) = was_unwritable else {
            return result.map(|()| Next::Exit);
        };
        info!("Reopening the database and the journal");
        self.is_suspect = !was_unwritable;
        // These options apply once; a ticket stays only while it has not been redeemed.
        self.options.rebind = false;
        self.options
            .join
            .take_if(|_| began.elapsed() > HEALTHY_AFTER && status.borrow().engine.refused.is_none());
        Ok(Next::Run)
    }

    #[expect(clippy::print_stdout, reason = "the first start prints the next steps")]
    fn start(&mut self) -> Result<Daemon, DaemonError> {
        let settings = &self.settings;
        let daemon = Daemon::start(self.options.clone())?;
        last_failure::clear(&settings.folder);
        if daemon.is_fresh()
            && let Some(socket) = daemon.socket()
        {
            print!(
                "{}",
                print_first_start(settings, &daemon.device().to_hex(), socket)
            );
        }
        daemon.set_absent_after(settings.absent_after);
        if let Some(metrics) = &self.metrics {
            metrics.attach(&daemon);
        }
        tokio::spawn(self.notifier.clone().run(daemon.status()));
        if !settings.arrived_command.is_empty() {
            let (folder, command) = (settings.folder.clone(), settings.arrived_command.clone());
            tokio::spawn(arrivals::tell(daemon.notifications(), folder, command));
        }
        self.reloader.attach(daemon.changer());
        Ok(daemon)
    }

    fn start_failed(&mut self, error: DaemonError) -> Result<Next, DaemonError> {
        if error.is_damage() && !self.is_suspect && matches!(error, DaemonError::Store(_)) {
            self.is_suspect = true;
            Ok(Next::Run)
        } else if self.has_failed || error.is_damage() || error.is_disk_full() {
            Ok(Next::StandBy(error))
        } else {
            Err(error)
        }
    }

    async fn stand_by(&mut self, error: DaemonError, signals: &mut Signals) -> Result<Next, DaemonError> {
        error!(error = %error_chain(&error), "Cannot start syncing");
        let (why, damaged) = match &error {
            DaemonError::Unrecoverable { path, .. } => (error.to_string(), Some(path.clone())),
            _ => (
                format!(
                    "{}. Sync resumes automatically when this is fixed",
                    error_chain(&error)
                ),
                None,
            ),
        };
        let status = standby::report_failure(&self.options, why)?;
        if let Some(metrics) = &self.metrics {
            metrics.attach_failed(status.subscribe(), &self.options);
        }
        tokio::spawn(self.notifier.clone().run(status.subscribe()));
        tokio::spawn(service_manager::keep_alive());
        let fixed = async {
            while damaged.as_ref().is_some_and(|path| path.exists()) {
                sleep(POLL).await;
            }
            wait_for_disks(&self.options, &mut self.delay).await;
        };
        tokio::select! {
            () = signals.wait(&mut self.reloader) => Err(error),
            () = fixed => Ok(Next::Run),
        }
    }
}

/// Waits until the disks accept writes, and returns whether they refused at first. If they did not, the cause of the failure is
/// unknown and may persist, so this waits for `delay` and doubles it.
async fn wait_for_disks(options: &Options, delay: &mut Duration) -> bool {
    let is_writable = || block_in_place(|| standby::is_writable(options));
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
