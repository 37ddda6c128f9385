//! Folder modes.

use p2p_sync_core::engine::{CommandId, FolderMode, OverrideReport};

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
        let here = &mut self.devices[device];
        let now = here.now(self.time_ms);
        let engine = here.engine.as_mut().ok_or("The device is down")?;
        let result = engine.override_group(CommandId(self.next_command), now, here.store.durable());
        self.trace
            .line(format_args!("{:>8} {device} overrides: {result:?}", self.time_ms));
        self.drain(device)?;
        result.map_err(|error| error.to_string())
    }
}
