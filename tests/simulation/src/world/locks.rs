//! Users who take, release and break locks. A refused request changes nothing.

use std::time::Duration;

use p2p_sync_core::engine::{Command, LockCommand, LockReply};
use p2p_sync_core::ids::{DeviceId, Dot};
use p2p_sync_core::ledger::Policy;
use p2p_sync_core::lock::{Resource, Token};
use p2p_sync_core::rel_path::RelPath;

use super::World;
use crate::actions::some_path;
use crate::plan::Happening;
use crate::rng::Rng;

/// How long a user waits at most for what somebody else has.
const WAIT_MAX_MS: u64 = 20_000;
/// After what time a lock is to be released by itself at most.
const FOR_MAX_MS: u64 = 120_000;
/// Directories that are locked with all that is in them.
const DIRS: [&str; 3] = ["d", "d/e", "f"];

/// A lock that a user was told he has.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct HeldLock {
    /// On which device.
    pub device: usize,
    /// The item that granted it; who joins another group begins a log anew.
    pub place: Dot,
    /// Its token.
    pub token: Token,
    /// The locked files and directories.
    pub resources: Vec<Resource>,
}

impl World {
    /// A user does something about locks.
    pub(super) fn lock(&mut self, device: usize, seed: u64) -> Result<(), String> {
        if self.devices[device].engine.is_none() {
            return Ok(());
        }
        let rng = &mut Rng::new(seed);
        let wall_ms = self.devices[device].now(self.time_ms).wall_ms;
        // Where clocks jump, that time can come when all is at rest.
        let mut all = self.plan.happenings.iter();
        let jumps = all.any(|one| matches!(one, Happening::Jump { .. }));
        let held = |own: bool| {
            let of_whom = self.locks.iter().filter(|lock| (lock.device == device) == own);
            of_whom
                .flat_map(|lock| lock.resources.clone())
                .collect::<Vec<_>>()
        };
        let command = match rng.below(10) {
            0..6 => Some(LockCommand::Acquire {
                resource: some_resource(rng),
                until_ms: rng
                    .percent(20)
                    .then(|| wall_ms + rng.below(FOR_MAX_MS))
                    .filter(|_| !jumps),
                note: String::new(),
                wait: Duration::from_millis(if rng.percent(50) {
                    rng.below(WAIT_MAX_MS)
                } else {
                    0
                }),
            }),
            6..9 => rng
                .pick(&held(true))
                .cloned()
                .map(|resource| LockCommand::Release { resource }),
            _ => rng
                .pick(&held(false))
                .cloned()
                .map(|resource| LockCommand::Break {
                    resource,
                    reason: String::new(),
                }),
        };
        command.map_or(Ok(()), |command| self.lock_command(device, command))
    }

    /// An owner chooses who grants locks, or says where they are required.
    pub(super) fn rule(&mut self, device: usize, seed: u64) -> Result<(), String> {
        if self.devices[device].engine.is_none() {
            return Ok(());
        }
        let rng = &mut Rng::new(seed);
        let command = if rng.percent(50) {
            let mut voters: Vec<DeviceId> = self.devices.iter().map(|device| device.id).collect();
            while voters.len() > 3 || (voters.len() > 1 && rng.percent(30)) {
                voters.remove(rng.index(voters.len()));
            }
            voters.truncate(if voters.len() == 2 { 1 } else { 3 });
            LockCommand::SetVoters {
                voters,
                is_forced: rng.percent(15),
            }
        } else {
            let dir = DIRS[rng.index(DIRS.len())];
            LockCommand::SetPolicy {
                path: RelPath::parse(dir).ok().filter(|_| rng.percent(80)),
                policy: Policy::ALL[rng.index(Policy::ALL.len())],
            }
        };
        self.lock_command(device, command)
    }

    /// An owner takes back that locks are required anywhere: what users changed without them shows then.
    pub(super) fn unrule(&mut self) -> Result<(), String> {
        if !self.plan.has_rules() {
            return Ok(());
        }
        let dirs = DIRS.iter().filter_map(|dir| RelPath::parse(*dir).ok());
        for path in dirs.map(Some).chain([None]) {
            // Only those are heard who are owners.
            for device in 0..self.devices.len() {
                let (path, policy) = (path.clone(), Policy::Auto);
                self.lock_command(device, LockCommand::SetPolicy { path, policy })?;
            }
        }
        Ok(())
    }

    pub(super) fn lock_command(&mut self, device: usize, command: LockCommand) -> Result<(), String> {
        self.trace
            .line(format_args!("{:>8} {device} user: {command:?}", self.time_ms));
        self.last_activity_ms = self.time_ms;
        self.command(device, Command::Lock(command)).map(drop)
    }

    /// Notes what a user was told of a lock.
    pub(super) fn note_lock(&mut self, device: usize, reply: &LockReply) {
        let LockReply::Held(lock) = reply else { return };
        let held = HeldLock {
            device,
            place: lock.place,
            token: lock.token,
            resources: lock.resources.clone(),
        };
        if !self.locks.contains(&held) {
            self.locks.push(held);
        }
    }
}

fn some_resource(rng: &mut Rng) -> Resource {
    let tree = DIRS[rng.index(DIRS.len())];
    let tree = RelPath::parse(tree).ok().filter(|_| rng.percent(30));
    let resource = match tree {
        Some(path) => Resource::subtree(path),
        None => Resource::file(some_path(rng)),
    };
    resource.expect("the paths are short")
}
