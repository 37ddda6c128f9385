//! Scripted scenarios for moves, and users who end the locks that hold a move back.

use std::time::Duration;

use p2p_sync_core::access::Role;
use p2p_sync_core::engine::{Command, CommandId, FoundBy, Input, LockCommand};
use p2p_sync_core::lock::Resource;
use p2p_sync_core::rel_path::RelPath;

use super::{Work, World};
use crate::disk::Kind;

impl World {
    /// Plays steps that are separated by `;`. A step is `rest`, `wait MS`, or a device's number and one of: `write PATH
    /// TEXT`, `cp FROM TO`, `mv FROM TO`, `mv-late FROM TO` (the watcher reports the old path last), `mv-unseen FROM TO`
    /// (the new path last), `mv-quiet FROM TO` (neither), `mkdir PATH`, `rm PATH`, `ln PATH TARGET`,
    /// `chmod PATH MODE`, `lock PATH`, `unlock PATH`, `open PATH`,
    /// `close PATH`, `offline`, `online`, `stop`, `start`, `remove DEVICE`, `exclude PATH`, `lose PATH` (its next report), `hold PATH` and
    /// `release PATH` (a program's lock, which keeps installs away), `pause`, `resume`, `keep` and `discard` (leftovers), `rebind` (while
    /// stopped). The group gets a few seconds after each step, unless `&` joins the next one to it.
    ///
    /// # Errors
    /// A step is malformed, or an observer found a fault.
    pub fn play(&mut self, script: &str) -> Result<(), String> {
        for steps in script.split(';') {
            let mut hints = Vec::new();
            for step in steps.split('&') {
                self.trace.line(format_args!("{:>8} step: {step}", self.time_ms));
                match step.split_whitespace().collect::<Vec<_>>()[..] {
                    ["rest"] => self.pass(180_000)?,
                    ["wait", ms] => {
                        self.hint_at(std::mem::take(&mut hints));
                        self.pass(ms.parse().map_err(|_| format!("No time in {step:?}"))?)?;
                    }
                    [device, ref words @ ..] => {
                        let device = device.parse().map_err(|_| format!("No device in {step:?}"))?;
                        hints.push((device, self.play_step(device, words)?));
                    }
                    [] => {}
                }
            }
            self.hint_at(hints);
            self.pass(5_000)?;
        }
        Ok(())
    }

    /// Has the watchers of devices report paths.
    fn hint_at(&mut self, hints: Vec<(usize, Vec<RelPath>)>) {
        for (device, paths) in hints.into_iter().filter(|(_, paths)| !paths.is_empty()) {
            self.later(device, 25, Work::Look(paths, FoundBy::Watcher));
        }
    }

    /// Plays one step; returns the paths that a watcher would report.
    fn play_step(&mut self, device: usize, words: &[&str]) -> Result<Vec<RelPath>, String> {
        let resource = |text: &str| Resource::parse(text.as_bytes()).map_err(|error| error.to_string());
        let mut others = (0..self.devices.len()).filter(|other| *other != device);
        match *words {
            ["offline"] => others.try_for_each(|other| self.cut(device, other))?,
            ["online"] => others.for_each(|other| self.mend(device, other)),
            ["stop"] => self.crash(device, false)?,
            ["start"] => self.start(device)?,
            ["rebind"] => self.devices[device].rebind(),
            [verb @ ("keep" | "discard")] => self.resolve_leftovers(device, verb == "keep")?,
            [verb @ ("pause" | "resume")] => {
                let (id, paused) = (CommandId(1 << 42), verb == "pause");
                let command = Command::SetPaused { paused };
                self.tell(device, Input::Command { id, command })?;
            }
            [verb @ ("mv-late" | "mv-unseen"), from, to] => {
                let mut paths = self.play_step(device, &["mv", from, to])?;
                if verb == "mv-unseen" {
                    paths.reverse();
                }
                let late = Vec::from_iter(paths.pop());
                self.later(device, 325, Work::Look(late, FoundBy::Watcher));
                return Ok(paths);
            }
            ["mv-quiet", from, to] => drop(self.play_step(device, &["mv", from, to])?),
            ["lose", path] => self.devices[device].loses.push(resource(path)?.path().clone()),
            [verb @ ("hold" | "release"), path] => {
                let services = self.devices[device]
                    .services
                    .as_ref()
                    .ok_or("The daemon is stopped")?;
                services.set_in_use(resource(path)?.path(), verb == "hold");
            }
            ["remove", _] => self.member_step(device, words)?,
            ["exclude", dir] => self.exclude(device, resource(dir)?.path())?,
            [verb @ ("lock" | "unlock" | "open" | "close"), text] => {
                let resource = resource(text)?;
                let path = resource.path().clone();
                let until_ms = self.devices[device].now(self.time_ms).wall_ms + 43_200_000;
                let command = match verb {
                    "lock" => LockCommand::Acquire {
                        resource,
                        until_ms: None,
                        note: String::new(),
                        wait: Duration::ZERO,
                    },
                    "unlock" => LockCommand::Release { resource },
                    "open" => LockCommand::DocumentOpened { path, until_ms },
                    _ => LockCommand::DocumentClosed { path },
                };
                self.lock_command(device, command)?;
            }
            _ => {
                return self
                    .change_files(device, words)
                    .ok_or_else(|| format!("Cannot play {words:?}"));
            }
        }
        Ok(Vec::new())
    }

    fn change_files(&mut self, device: usize, words: &[&str]) -> Option<Vec<RelPath>> {
        let path = RelPath::parse(*words.get(1)?).ok()?;
        self.with_hand(device, |hand| {
            let disk = hand.disk;
            let mut changed: Vec<RelPath> =
                path.ancestors().filter(|dir| disk.lstat(dir).is_none()).collect();
            changed
                .iter()
                .rev()
                .for_each(|dir| disk.create(dir, Kind::Dir, 0o755, 0));
            match (words, disk.lstat(&path)) {
                (["write", _, text], Some(_)) => disk.write(&path, (*text).into(), hand.now_ns),
                (["write", _, text], None) => {
                    disk.create(&path, Kind::File((*text).into()), 0o644, hand.now_ns);
                }
                (["mkdir", _], None) => disk.create(&path, Kind::Dir, 0o755, 0),
                (["ln", _, target], None) => {
                    disk.create(&path, Kind::Link((*target).into()), 0o777, hand.now_ns);
                }
                (["chmod", _, mode], Some(inode)) => {
                    disk.set_meta(&path, u32::from_str_radix(mode, 8).ok()?, inode.mtime_ns);
                }
                (["rm", _], Some(_)) => disk.remove_all(&path),
                ([verb @ ("mv" | "cp"), _, to], Some(inode)) => {
                    let to = RelPath::parse(*to).ok()?;
                    match *verb {
                        "mv" => disk.rename(&path, &to),
                        _ => disk.create(&to, inode.kind, inode.mode, hand.now_ns),
                    }
                    changed.push(to);
                }
                _ => return None,
            }
            changed.push(path);
            Some(changed)
        })
    }

    /// Returns the locks that a device's status names as the reason for a held move.
    pub(super) fn locks_holding_moves(&self) -> Vec<Resource> {
        let stuck = self
            .insiders()
            .into_iter()
            .flat_map(|device| device.status().stuck);
        let named = |(_, reason): (RelPath, String)| {
            let (resource, _) = reason.split_once(" has locked ")?.1.split_once(';')?;
            Resource::parse(resource.as_bytes()).ok()
        };
        stuck.filter_map(named).collect()
    }

    /// Breaks those locks; returns whether there were any.
    pub(super) fn unlock_for_moves(&mut self) -> Result<bool, String> {
        let locked = self.locks_holding_moves();
        for resource in &locked {
            // On a trusted network any device may have founded the group.
            let is_owner = |device: &usize| self.devices[*device].status().role == Some(Role::Owner);
            let owner = (0..self.devices.len()).find(is_owner).unwrap_or(0);
            let (resource, reason) = (resource.clone(), String::new());
            self.lock_command(owner, LockCommand::Break { resource, reason })?;
        }
        Ok(!locked.is_empty())
    }
}
