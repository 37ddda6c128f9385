//! Runs the engine's scrub jobs with the real reader.

use p2p_sync_core::engine::scrub::{Check, ScrubError, ScrubJob};
use p2p_sync_core::engine::{EngineInput, ScrubInput, StateView, SyncEngine};
use p2p_sync_core::time::Now;
use p2p_sync_folder::scrub::{check, timestamps};
use p2p_sync_folder::vfs::Root;
use p2p_sync_folder::volume::Volume;

use super::World;
use crate::disk::Mount;

impl World {
    fn scrub_root(&self, device: usize) -> Result<Root, String> {
        let disk = &self.devices[device].disk;
        let root = Mount::new(disk.clone())
            .folder()
            .map_err(|error| error.to_string())?;
        let volume = Volume {
            notes_changes: disk.habits().notes_changes,
            ..root.volume()
        };
        Ok(root.with_volume(volume))
    }

    pub(super) fn enable_scrubs(&mut self, device: usize) -> Result<(), String> {
        let timestamps = timestamps(&self.scrub_root(device)?);
        if let Some(engine) = &mut self.devices[device].engine {
            engine.configure_scrub(timestamps, self.scrub_interval);
        }
        Ok(())
    }

    pub(super) fn run_scrub(&mut self, device: usize, job: ScrubJob) -> Result<(), String> {
        self.observe_copies();
        let root = self.scrub_root(device)?;
        let checks = job
            .files
            .iter()
            .map(|(path, row)| check(&root, path, row, &mut || true));
        let checks = if self.claims.skips_hashing {
            vec![Check::Intact; job.files.len()]
        } else {
            checks.collect()
        };
        self.run_input(device, ScrubInput::Checked { job, checks })
    }

    /// Gives an input to a device that must be running, and carries out the outputs.
    pub(super) fn run_input<'a>(
        &mut self,
        device: usize,
        input: impl Into<EngineInput<'a>>,
    ) -> Result<(), String> {
        if !self.give(device, input) {
            return Err("The device is not running".to_owned());
        }
        self.drain(device)
    }

    /// Calls a running device's engine, and carries out its outputs.
    ///
    /// # Errors
    /// The call's error, or what an observer found in the outputs.
    pub fn with_engine<T>(
        &mut self,
        device: usize,
        call: impl FnOnce(&mut SyncEngine, Now, &dyn StateView) -> Result<T, ScrubError>,
    ) -> Result<T, String> {
        let here = &mut self.devices[device];
        let now = here.now(self.time_ms);
        let engine = here.engine.as_mut().ok_or("The device is not running")?;
        let result = call(engine, now, here.store.durable());
        self.drain(device)?;
        result.map_err(|error| error.to_string())
    }

    /// Disconnects two devices, or lets them connect again.
    ///
    /// # Errors
    /// What an observer found in the outputs.
    pub fn set_reachable(&mut self, a: usize, b: usize, is_reachable: bool) -> Result<(), String> {
        if !is_reachable {
            return self.cut(a, b);
        }
        self.mend(a, b);
        Ok(())
    }
}
