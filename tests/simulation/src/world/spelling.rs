//! Users on case-insensitive disks, who resolve a name collision by renaming the entry that blocks an
//! install.

use p2p_sync_core::engine::LockCommand;
use p2p_sync_core::lock::Resource;
use p2p_sync_core::rel_path::RelPath;

use super::{Event, World};
use crate::disk::Habits;

/// Between two looks at one device.
const LOOK_EVERY_MS: u64 = 3 * 60_000;

impl World {
    /// After the healing each user looks now and then, one after the other: two who do the same at a time make new trouble.
    pub(super) fn expect_respelling(&mut self) {
        // On the disks of scripted tests, the script resolves collisions.
        let collides = |habits: Habits| !habits.minds_case && Habits::ALL.contains(&habits.name());
        if !self.devices.iter().any(|each| collides(each.disk.habits())) {
            return;
        }
        let count = self.devices.len() as u64;
        for device in 0..self.devices.len() {
            let at = self.time_ms + (1 + device as u64) * LOOK_EVERY_MS / count;
            self.at(at, Event::Respell(device));
        }
    }

    /// Gives another name to what is in the way on a device. Whoever has locked it is asked to release it: then it stays renamed
    /// at the next look.
    pub(super) fn respell(&mut self, device: usize) -> Result<(), String> {
        self.at(self.time_ms + LOOK_EVERY_MS, Event::Respell(device));
        let tree = self.devices[device].disk.tree();
        let in_the_way = |need: &RelPath| {
            let names = std::iter::once(need.clone()).chain(need.ancestors());
            let mut others = names.flat_map(|name| {
                let is_other = move |path: &&RelPath| {
                    **path != name && path.as_bytes().eq_ignore_ascii_case(name.as_bytes())
                };
                tree.keys().filter(is_other)
            });
            others.next().cloned()
        };
        let needs = &self.devices[device].store.durable().needs;
        let Some(path) = needs.iter().find_map(in_the_way) else {
            return Ok(());
        };
        for lock in self.locks.clone() {
            let is_on_it = |resource: &Resource| resource.covers(&path) || resource.path().is_below(&path);
            for resource in lock.resources.into_iter().filter(is_on_it) {
                // Where the holder is a member no more, an admin ends it.
                for device in 0..self.devices.len() {
                    let resource = resource.clone();
                    let end = if device == lock.device {
                        LockCommand::Release { resource }
                    } else {
                        let reason = String::new();
                        LockCommand::Break { resource, reason }
                    };
                    self.lock_command(device, end)?;
                }
            }
        }
        let name = format!("{}-{device}-{}", path.file_name().escape_ascii(), self.time_ms);
        let Ok(free) = path.with_file_name(name.to_ascii_lowercase().as_bytes()) else {
            return Ok(());
        };
        let action = self.with_hand(device, |hand| hand.move_to(&path, &free));
        if let Some(action) = action {
            self.acted(device, &action);
        }
        Ok(())
    }
}
