//! Folder modes.

use p2p_sync_core::engine::{CommandId, FolderInput, FolderMode, OverrideReport};

use super::World;

impl World {
    /// Restarts a device in another mode.
    ///
    /// # Errors
    /// What an observer found in the outputs.
    pub fn set_mode(&mut self, device: usize, mode: FolderMode) -> Result<(), String> {
        self.devices[device].mode = mode;
        self.restart_with(device, self.devices[device].rules.clone())
    }

    /// Runs `syncctl override` on a device.
    ///
    /// # Errors
    /// The device is down or refused, or an observer found a fault.
    pub fn override_group(&mut self, device: usize) -> Result<OverrideReport, String> {
        self.next_command += 1;
        let (id, mut result) = (CommandId(self.next_command), Ok(OverrideReport::default()));
        if !self.give(
            device,
            FolderInput::Override {
                id,
                result: &mut result,
            },
        ) {
            return Err("The device is down".to_owned());
        }
        self.trace
            .line(format_args!("{:>8} {device} overrides: {result:?}", self.time_ms));
        self.drain(device)?;
        result.map_err(|error| error.to_string())
    }
}
