//! Folder modes.

use p2p_sync_core::engine::{FolderCommand, FolderMode, OverrideReport, Reply};

use super::World;

impl World {
    /// Restarts every device without the guard against mass changes, which the simulated users would answer at random.
    ///
    /// # Errors
    /// What an observer found in the outputs.
    pub fn allow_mass_changes(&mut self) -> Result<(), String> {
        for device in 0..self.devices.len() {
            self.devices[device].settings.guards_mass_changes = false;
            self.restart_with(device, self.devices[device].rules.clone())?;
        }
        Ok(())
    }

    /// Restarts a device in another mode.
    ///
    /// # Errors
    /// What an observer found in the outputs.
    pub fn set_mode(&mut self, device: usize, mode: FolderMode) -> Result<(), String> {
        self.devices[device].settings.mode = mode;
        self.restart_with(device, self.devices[device].rules.clone())
    }

    /// Runs `syncctl override` on a device.
    ///
    /// # Errors
    /// The device is down or refused, or an observer found a fault.
    pub fn override_group(&mut self, device: usize) -> Result<OverrideReport, String> {
        match self.ask(device, FolderCommand::Override)? {
            Reply::Overridden(report) => Ok(report),
            other => Err(format!("Not the report of an override: {other:?}")),
        }
    }
}
