//! Selective sync in random schedules.
//!
//! When the group has come to rest, every device includes everything again. The usual invariants then show that no eviction
//! became a deletion or removed a last copy.

use p2p_sync_core::engine::ExcludeRequest;
use p2p_sync_core::rel_path::RelPath;

use super::{Reliance, World};
use crate::actions::is_copy;
use crate::disk::Kind;
use crate::rng::Rng;

impl World {
    /// Runs `syncctl choose without` on a device; the engine may refuse.
    ///
    /// # Errors
    /// What an observer found in the outputs.
    pub fn exclude(&mut self, device: usize, dir: &RelPath) -> Result<(), String> {
        let (id, mut request) = (
            self.begin_claim(Reliance::Exclude, device),
            ExcludeRequest::default(),
        );
        request.dirs.push(dir.clone());
        let here = &mut self.devices[device];
        let now = here.now(self.time_ms);
        let result = here
            .engine
            .as_mut()
            .map(|engine| engine.exclude(id, request, now, here.store.durable()));
        self.trace.line(format_args!(
            "{:>8} {device} excludes {dir}: {result:?}",
            self.time_ms
        ));
        if result != Some(Ok(())) {
            self.cancel_claim(id);
        }
        self.drain(device)
    }

    /// Runs `syncctl choose with` on a device; the engine may refuse.
    ///
    /// # Errors
    /// What an observer found in the outputs.
    pub fn include(&mut self, device: usize, dirs: &[RelPath]) -> Result<(), String> {
        let here = &mut self.devices[device];
        let now = here.now(self.time_ms);
        let result = here
            .engine
            .as_mut()
            .map(|engine| engine.include(dirs, now, here.store.durable()));
        self.trace.line(format_args!(
            "{:>8} {device} includes {dirs:?}: {result:?}",
            self.time_ms
        ));
        self.drain(device)
    }

    /// Starts or ends opt-in mode on a running device.
    ///
    /// # Errors
    /// What an observer found in the outputs.
    pub fn set_opt_in(&mut self, device: usize, is_opt_in: bool) -> Result<(), String> {
        let here = &mut self.devices[device];
        let now = here.now(self.time_ms);
        if let Some(engine) = &mut here.engine {
            engine.set_opt_in(is_opt_in, now, here.store.durable());
        }
        self.drain(device)
    }

    /// Returns the directories that a running device excludes.
    #[must_use]
    pub fn excluded(&self, device: usize) -> Vec<RelPath> {
        let engine = self.devices[device].engine.iter();
        engine.flat_map(|engine| engine.excluded_dirs().clone()).collect()
    }

    pub(super) fn exclude_some(&mut self, device: usize, rng: &mut Rng) -> Result<(), String> {
        let dirs = self.with_hand(device, |hand| hand.paths(|kind| *kind == Kind::Dir));
        let Some(dir) = rng.pick(&dirs) else { return Ok(()) };
        self.rot_elsewhere(device, rng);
        self.exclude(device, dir)?;
        if rng.percent(20) {
            // Two devices must not rely on each other's copies.
            self.exclude(rng.index(self.devices.len()), dir)?;
        }
        Ok(())
    }

    pub(super) fn include_some(&mut self, device: usize, rng: &mut Rng) -> Result<(), String> {
        let dir = rng.pick(&self.excluded(device)).cloned();
        self.include(device, dir.as_slice())
    }

    /// Saves or moves something into an excluded directory, often under a name that the group already uses there.
    pub(super) fn put_into_excluded(&mut self, device: usize, rng: &mut Rng) -> Result<(), String> {
        let excluded = self.excluded(device);
        self.by_hand(device, rng, |hand, rng| {
            let to = rng
                .pick(&excluded)?
                .join(rng.pick(&["x", "v", "z", "new"])?.as_bytes())
                .ok()?;
            if rng.percent(50) {
                let bytes = hand.fresh(rng);
                return hand.write_file(&to, bytes, rng);
            }
            let from = rng
                .pick(&hand.paths(|_| true))
                .filter(|path| !is_copy(path))?
                .clone();
            hand.move_to(&from, &to)
        })
    }

    /// Ends all exclusions.
    pub(super) fn include_everything(&mut self) -> Result<(), String> {
        for device in 0..self.devices.len() {
            let dirs = self.excluded(device);
            if !dirs.is_empty() {
                self.include(device, &dirs)?;
            }
        }
        Ok(())
    }
}
