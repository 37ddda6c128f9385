//! Users who take, release and break locks. A refused request changes nothing.

use std::time::Duration;

use p2p_sync_core::engine::{Command, CommandId, FolderCommand, LockCommand, LockReply};
use p2p_sync_core::ids::Dot;
use p2p_sync_core::ledger::Policy;
use p2p_sync_core::lock::{Resource, Token};
use p2p_sync_core::rel_path::RelPath;

use super::World;
use crate::actions::draw::some_path;
use crate::actions::words::{escape, flag, number, option, path, unescape};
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
        // Where clocks jump, that time can come when all is at rest.
        let mut all = self.plan.happenings.iter();
        let jumps = all.any(|one| matches!(one, Happening::Jump { .. }));
        let held = |own: bool| {
            let of_whom = self.locks.iter().filter(|lock| (lock.device == device) == own);
            of_whom
                .flat_map(|lock| lock.resources.clone())
                .collect::<Vec<_>>()
        };
        if self.plan.shared && rng.percent(30) {
            return self.take(device, "unlock outdated files".to_owned());
        }
        let step = match rng.below(10) {
            0..6 => {
                let resource = resource_word(&some_resource(rng));
                let lasts = rng.percent(20).then(|| format!(" for {}", rng.below(FOR_MAX_MS)));
                let wait = rng
                    .percent(50)
                    .then(|| format!(" wait {}", rng.below(WAIT_MAX_MS)));
                let options = lasts.filter(|_| !jumps).into_iter().chain(wait);
                Some(format!("lock {resource}{}", options.collect::<String>()))
            }
            6..9 => rng
                .pick(&held(true))
                .map(|it| format!("unlock {}", resource_word(it))),
            _ => rng
                .pick(&held(false))
                .map(|it| format!("break {}", resource_word(it))),
        };
        step.map_or(Ok(()), |step| self.take(device, step))
    }

    /// An owner chooses who grants locks, or says where they are required.
    pub(super) fn rule(&mut self, device: usize, seed: u64) -> Result<(), String> {
        if self.devices[device].engine.is_none() {
            return Ok(());
        }
        let rng = &mut Rng::new(seed);
        let step = if rng.percent(50) {
            let mut voters: Vec<String> = (0..self.devices.len()).map(|it| it.to_string()).collect();
            while voters.len() > 3 || (voters.len() > 1 && rng.percent(30)) {
                voters.remove(rng.index(voters.len()));
            }
            voters.truncate(if voters.len() == 2 { 1 } else { 3 });
            format!("voters {}{}", voters.join(","), flag("forced", rng.percent(15)))
        } else {
            let dir = DIRS[rng.index(DIRS.len())];
            let dir = if rng.percent(80) { dir } else { "." };
            format!(
                "policy {dir} {}",
                policy_word(Policy::ALL[rng.index(Policy::ALL.len())])
            )
        };
        self.take(device, step)
    }

    pub(super) fn lock_step(&mut self, device: usize, words: &[&str]) -> Result<(), String> {
        let resource = |word| Resource::parse(&unescape(word)?).map_err(|error| error.to_string());
        let ms = |name| option(words, name).map(number::<u64>).transpose();
        let command = match *words {
            ["lock", at, ..] => LockCommand::Acquire {
                resource: resource(at)?,
                until_ms: ms("for")?.map(|ms| self.wall_ms(device) + ms),
                note: String::new(),
                wait: Duration::from_millis(ms("wait")?.unwrap_or(0)),
            },
            ["unlock", "outdated", "files"] => {
                let _refused = self.submit(device, CommandId(1 << 44), FolderCommand::UnlockOutdated(None));
                return self.drain(device);
            }
            ["unlock", at] => LockCommand::Release {
                resource: resource(at)?,
            },
            ["break", at] => LockCommand::Break {
                resource: resource(at)?,
                reason: String::new(),
            },
            ["voters", voters, ..] => {
                let voters: Result<Vec<usize>, _> = voters.split(',').map(number).collect();
                // Shrinking may have removed a device.
                let voters = voters?.into_iter().filter_map(|it| self.devices.get(it));
                LockCommand::SetVoters {
                    voters: voters.map(|device| device.id).collect(),
                    is_forced: words.contains(&"forced"),
                }
            }
            ["policy", dir, name] => LockCommand::SetPolicy {
                path: (dir != ".").then(|| path(dir)).transpose()?,
                policy: (Policy::ALL.into_iter().find(|it| policy_word(*it) == name))
                    .ok_or_else(|| format!("{name:?} is not a policy"))?,
            },
            _ => return Err(format!("Unknown step {words:?}")),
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

pub(super) fn resource_word(resource: &Resource) -> String {
    escape(resource.path().as_bytes()) + if resource.is_subtree() { "/" } else { "" }
}

fn policy_word(policy: Policy) -> String {
    format!("{policy:?}").to_lowercase()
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
