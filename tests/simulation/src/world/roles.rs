//! Users who manage members. A command that their device's role forbids is refused and changes nothing.

use p2p_sync_core::access::{GrantFlags, Role, Scopes};
use p2p_sync_core::engine::{
    Command, Cut, FolderCommand, FolderState, MembersCommand, Membership, Removal, SyncEngine,
};
use p2p_sync_core::rel_path::RelPath;

use super::{Event, World};
use crate::actions::words::{flag, number, option, path};
use crate::device::Device;
use crate::rng::Rng;

/// A directory that users work in, too.
const SCOPE: &str = "d";
/// The roles that admins give, by their frequency.
const ROLES: [Role; 5] = [Role::Viewer, Role::Editor, Role::Editor, Role::Admin, Role::Owner];

impl World {
    /// Returns the devices that are members by the ledger of the first, who founded the group and cannot be removed. What only
    /// a machine of its that is switched off has said, those know to whom it said it; likewise what a member said before it
    /// lost its disk.
    #[must_use]
    pub fn insiders(&self) -> Vec<&Device> {
        let founder = self.devices[0].status();
        let was_said = self.devices[0].twin.is_some() || self.plan.loses();
        let is_member = |device: &&Device| {
            let mut peers = founder.peers.iter().filter(|peer| peer.role.is_some());
            let was_told = was_said && device.status().state == FolderState::Removed;
            device.index == 0 || (peers.any(|peer| peer.device == device.id) && !was_told)
        };
        self.devices.iter().filter(is_member).collect()
    }

    /// A user changes a role, removes a device, or has one let in again that was removed.
    pub(super) fn decide(&mut self, device: usize, seed: u64) -> Result<(), String> {
        let mut rng = Rng::new(seed);
        let whom = rng.index(self.devices.len());
        if whom == device || self.devices[device].engine.is_none() {
            return Ok(());
        }
        let step = match rng.below(10) {
            0..4 => {
                let role = ROLES[rng.index(ROLES.len())];
                let scope = flag(&format!("scope {SCOPE}"), rng.percent(30));
                format!("role {whom} {role}{scope}{}", flag("now", rng.percent(50)))
            }
            4..7 => {
                let events = self.devices[whom]
                    .engine
                    .as_ref()
                    .map_or(0, |engine| engine.own_seq());
                let cut = rng.percent(50).then(|| format!(" cut {}", rng.below(events + 1)));
                let admitted = flag("with-admitted", rng.percent(25));
                format!("remove {whom}{}{admitted}", cut.unwrap_or_default())
            }
            _ => format!("invite {whom}"),
        };
        self.take(device, step)
    }

    /// Accepts or drops the held files of removed devices, until there are none. One device decides at a time, as accepted files
    /// end the question on the others.
    pub(super) fn decide_all_held(&mut self) -> Result<(), String> {
        for device in (0..self.devices.len()).cycle().take(3 * self.devices.len()) {
            let here = &mut self.devices[device];
            let held = here.engine.iter().flat_map(SyncEngine::held_entries);
            let held: Vec<RelPath> = held.cloned().collect();
            if held.is_empty() || here.status().state == FolderState::Removed {
                continue;
            }
            let wants_them = here.dice.percent(70);
            if !(wants_them && self.decide_held(device, None, true).is_ok()) {
                let files = held
                    .iter()
                    .filter_map(|path| self.devices[device].disk.lstat(path));
                (self.users.dropped).extend(files.filter_map(|inode| inode.entry().node.content()));
                self.decide_held(device, None, false)?;
            }
            self.last_activity_ms = self.time_ms;
            self.run_to_rest()?;
        }
        Ok(())
    }

    /// Runs `syncctl quarantine accept` or `drop` for the held files at and below a path; returns their paths.
    ///
    /// # Errors
    /// The device refused, or an observer found a fault.
    pub fn decide_held(
        &mut self,
        device: usize,
        within: Option<&RelPath>,
        accept: bool,
    ) -> Result<(), String> {
        let here = &mut self.devices[device];
        if let (Some(stood), Some(engine)) = (here.stood.as_mut().filter(|_| accept), &here.engine) {
            let rows = engine
                .held_entries()
                .iter()
                .filter_map(|path| here.store.durable().installed.get(path));
            stood.extend(rows.map(|row| row.entry.node.clone()));
        }
        self.trace.line(format_args!(
            "{:>8} {device} accepts held files: {accept}",
            self.time_ms
        ));
        let within = within.cloned();
        self.begin(device, FolderCommand::DecideHeld { within, accept })
            .map(drop)
    }

    pub(super) fn member_step(&mut self, device: usize, words: &[&str]) -> Result<(), String> {
        let whom: usize = number(words.get(1).unwrap_or(&""))?;
        // Shrinking may have removed the device.
        let Some(target) = self.devices.get(whom).map(|it| it.id) else {
            return Ok(());
        };
        let command = match *words {
            ["role", _, name, ..] => {
                let scope = option(words, "scope").map(path).transpose()?;
                let wanted = Membership {
                    role: (ROLES.into_iter().find(|role| role.to_string() == name))
                        .ok_or_else(|| format!("{name:?} is not a role"))?,
                    scopes: Scopes::new(scope.into_iter().collect()).unwrap_or_default(),
                    flags: GrantFlags::default(),
                };
                MembersCommand::ChangeRole {
                    device: target,
                    wanted,
                    at_once: words.contains(&"now"),
                }
            }
            ["remove", ..] => {
                let how = Removal {
                    cut: option(words, "cut").map(number).transpose()?.map(Cut::Number),
                    with_admitted: words.contains(&"with-admitted"),
                    reason: String::new(),
                };
                let devices = vec![target];
                MembersCommand::Remove { devices, how }
            }
            ["invite", _] => {
                self.at(self.time_ms, Event::Pair(whom));
                return Ok(());
            }
            _ => return Err(format!("Unknown step {words:?}")),
        };
        self.trace
            .line(format_args!("{:>8} {device} decides: {command:?}", self.time_ms));
        self.last_activity_ms = self.time_ms;
        self.command(device, Command::Members(command))?;
        Ok(())
    }
}
