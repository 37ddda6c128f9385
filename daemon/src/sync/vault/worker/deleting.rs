//! The jobs of the vault's thread that delete: prunes, purges, and giving up a damaged object.

use p2p_sync_folder::{clock, error_chain};
use p2p_sync_vault::{Depth, Error, Loss, Prune, Pruning, Writer};
use tracing::info;

use super::{DAY_MS, Folder, HOUR_MS, Worker, lock, since};

/// The longest time that the writer's clock goes unrecorded. It must be well below a day, at which the writer caps each step.
const KEEP_TIME_MS: u64 = 6 * HOUR_MS;

type IsCancelled<'a> = &'a (dyn Fn() -> bool + Sync);

/// When each job last ran.
#[derive(Debug, Default)]
pub(super) struct Upkeep {
    timed_ms: u64,
    surveyed_ms: u64,
    /// Whether something that prevents a prune may have begun or ended since.
    pub(super) is_outdated: bool,
    /// With the number of purges that remained.
    purged: (u64, usize),
}

impl Worker {
    /// Versions also age while the vault is offline.
    pub(super) fn keep_time(&mut self) {
        if let Some(opened) = self
            .opened
            .as_mut()
            .filter(|_| since(self.upkeep.timed_ms) >= KEEP_TIME_MS)
        {
            self.upkeep.timed_ms = clock::now().wall_ms;
            // The next reading reports a failure.
            let _ = opened.writer.keep_time(self.upkeep.timed_ms);
        }
    }

    /// Purges at once, and then hourly. Finds out daily what a prune would free, and prunes if that is due. The report has the results.
    pub(super) fn delete_what_is_due(&mut self, is_cancelled: IsCancelled<'_>) {
        let (purges, (purged_ms, remaining)) = (self.count_purges(), self.upkeep.purged);
        if purges > remaining || (purges > 0 && since(purged_ms) >= HOUR_MS) {
            self.purge(is_cancelled);
        } else if since(self.upkeep.surveyed_ms) >= DAY_MS {
            self.upkeep.surveyed_ms = clock::now().wall_ms;
            if self
                .run_prune(Prune::DryRun, is_cancelled)
                .is_ok_and(|it| it.is_due)
            {
                let _ = self.prune(Prune::Scheduled, None, is_cancelled);
            }
        } else if self.upkeep.is_outdated {
            let _ = self.run_prune(Prune::DryRun, is_cancelled);
        }
    }

    /// Runs a step that leaves the state of the backup as it is.
    fn run_aside<T>(
        &mut self,
        is_cancelled: IsCancelled<'_>,
        step: impl FnOnce(&mut Writer, &Folder<'_>) -> Result<T, Error>,
    ) -> Result<T, Error> {
        let before = lock(&self.state.last).0.state.clone();
        let (result, _) = self.run_step(is_cancelled, step)?;
        self.state.set(before);
        Ok(result)
    }

    fn count_purges(&self) -> usize {
        let must_repeat = self
            .opened
            .as_ref()
            .is_some_and(|it| it.writer.must_repeat_purges());
        lock(&self.shared.facts).purges + usize::from(must_repeat)
    }

    /// Erases the due purges from the vault, and has the engine confirm them. Returns whether there were any.
    pub(super) fn purge(&mut self, is_cancelled: IsCancelled<'_>) -> bool {
        let purges = self.count_purges();
        if purges == 0 {
            return false;
        }
        let read = self.read(Depth::Listing, is_cancelled);
        let result = read.and_then(|_| self.run_aside(is_cancelled, |writer, source| writer.purge(source)));
        // After an outage or a pause, the next attempt does not wait.
        let may_last = !matches!(result, Ok(_) | Err(Error::Offline | Error::Cancelled));
        self.upkeep.purged = (clock::now().wall_ms, if may_last { purges } else { 0 });
        lock(&self.state.last).0.purge_obstacle = result.as_ref().err().map(|error| error_chain(error));
        if let Ok(erased) = result {
            self.shared.handle.report_vault_erased(erased);
        }
        true
    }

    pub(super) fn prune(
        &mut self,
        mode: Prune,
        keeps_all: Option<bool>,
        is_cancelled: IsCancelled<'_>,
    ) -> Result<Pruning, Error> {
        self.read(
            if mode == Prune::DryRun {
                Depth::Listing
            } else {
                Depth::Log
            },
            is_cancelled,
        )?;
        if let Some(keeps_all) = keeps_all {
            self.run_aside(is_cancelled, |writer, source| {
                writer.set_keeps_all(source, keeps_all)
            })?;
        }
        match self.run_prune(mode, is_cancelled) {
            Err(Error::Refused(_)) if keeps_all == Some(true) => Ok(Pruning::default()),
            Ok(pruning) if mode != Prune::DryRun => {
                info!(pruning.deleted, pruning.retired, "Pruned the vault");
                self.expect_space();
                // This measures the size, and reports its own failure.
                let _ = self.update(Depth::Listing, is_cancelled);
                Ok(pruning)
            }
            result => result,
        }
    }

    fn run_prune(&mut self, mode: Prune, is_cancelled: IsCancelled<'_>) -> Result<Pruning, Error> {
        let result = self.run_aside(is_cancelled, |writer, source| writer.prune(source, mode));
        self.upkeep.is_outdated = false;
        let undone = |it: &Pruning| it.retired + if mode == Prune::DryRun { it.deleted } else { 0 };
        lock(&self.state.last).0.prunable = result.as_ref().map(undone).map_err(|error| error_chain(error));
        result
    }

    pub(super) fn forget(
        &mut self,
        path: &str,
        is_dry_run: bool,
        is_cancelled: IsCancelled<'_>,
    ) -> Result<Option<Vec<Loss>>, Error> {
        self.update(Depth::Log, is_cancelled)?;
        let losses = self.run_aside(is_cancelled, |writer, source| {
            writer.forget(source, path, is_dry_run)
        })?;
        self.purge(is_cancelled);
        self.update(Depth::Listing, is_cancelled).map(|_| losses)
    }
}
