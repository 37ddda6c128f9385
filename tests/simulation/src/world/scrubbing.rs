//! Runs the engine's scrub jobs with the real reader.

use p2p_sync_core::engine::Input;
use p2p_sync_core::engine::scrub::{Check, ScrubJob};
use p2p_sync_folder::scrub::check;

use super::World;

impl World {
    pub(super) fn run_scrub(&mut self, device: usize, job: ScrubJob) -> Result<(), String> {
        self.observe_copies();
        let root = self.devices[device].root()?;
        let checks = job
            .files
            .iter()
            .map(|(path, row)| check(&root, path, row, &mut || true));
        let checks = if self.claims.skips_hashing {
            vec![Check::Intact; job.files.len()]
        } else {
            checks.collect()
        };
        self.give(device, Input::ScrubChecked(job, checks));
        self.drain(device)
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
