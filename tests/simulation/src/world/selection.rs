//! Selective sync in random schedules.
//!
//! When the group has come to rest, every device includes everything again. The usual invariants then show that no eviction
//! became a deletion or removed a last copy.

use p2p_sync_core::engine::{CommandId, ExcludeRequest, FolderCommand, Input};
use p2p_sync_core::rel_path::RelPath;

use super::{Reliance, World};
use crate::actions::is_copy;
use crate::actions::words::escape;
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
        let result = self.submit(device, id, FolderCommand::Exclude(request));
        self.trace.line(format_args!(
            "{:>8} {device} excludes {dir}: {result:?}",
            self.time_ms
        ));
        if result.is_err() {
            self.cancel_claim(id);
        }
        self.drain(device)
    }

    /// Runs `syncctl choose with` on a device; the engine may refuse.
    ///
    /// # Errors
    /// What an observer found in the outputs.
    pub fn include(&mut self, device: usize, dirs: &[RelPath]) -> Result<(), String> {
        let result = self.submit(device, CommandId(1 << 44), FolderCommand::Include(dirs.to_vec()));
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
        self.give(device, Input::OptIn(is_opt_in));
        self.drain(device)
    }

    /// Returns the directories that a running device excludes.
    #[must_use]
    pub fn excluded(&self, device: usize) -> Vec<RelPath> {
        let engine = self.devices[device].engine.iter();
        engine
            .flat_map(|engine| engine.selection().excluded().clone())
            .collect()
    }

    pub(super) fn exclude_some(&mut self, device: usize, rng: &mut Rng) -> Result<(), String> {
        let Some(dir) = self.with_hand(device, |hand| hand.some_dir(rng)) else {
            return Ok(());
        };
        let step = format!("exclude {}", escape(dir.as_bytes()));
        self.rot_elsewhere(device, rng)?;
        self.take(device, step.clone())?;
        if rng.percent(20) {
            // Two devices must not rely on each other's copies.
            self.take(rng.index(self.devices.len()), step)?;
        }
        Ok(())
    }

    pub(super) fn include_some(&mut self, device: usize, rng: &mut Rng) -> Result<(), String> {
        let dir = rng.pick(&self.excluded(device)).map(|dir| escape(dir.as_bytes()));
        self.take(
            device,
            format!("include {}", dir.unwrap_or_default())
                .trim_end()
                .to_owned(),
        )
    }

    /// Saves or moves something into an excluded directory, often under a name that the group already uses there.
    pub(super) fn put_into_excluded(&mut self, device: usize, rng: &mut Rng) -> Result<(), String> {
        let excluded = self.excluded(device);
        self.take_drawn(device, |hand| {
            let to = rng
                .pick(&excluded)?
                .join(rng.pick(&["x", "v", "z", "new"])?.as_bytes())
                .ok()?;
            if rng.percent(50) {
                return hand.draw_save(&to, rng);
            }
            Some(hand.mv(&hand.some_entry(rng).filter(|path| !is_copy(path))?, &to))
        })
    }

    /// Ends all exclusions.
    pub(super) fn include_everything(&mut self) -> Result<(), String> {
        for device in 0..self.devices.len() {
            if (self.devices[device].engine.as_ref()).is_some_and(|it| it.selection().is_opt_in()) {
                self.set_opt_in(device, false)?;
            }
            let dirs = self.excluded(device);
            if !dirs.is_empty() {
                self.include(device, &dirs)?;
            }
        }
        Ok(())
    }
}
