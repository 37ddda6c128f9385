//! The commands that say that another device has this one's files, bit rot, and the check of what they say.
//!
//! **When `exclude`, `leave` or `wait --for others` succeeds, another device has had each file intact, at a path that it neither
//! ignores nor excludes, at some time since the command began.** No protocol can promise more: a disk may fail right after a read.
//!
//! The daemon of a leaving device is killed before its departure is stored, so that it stays a member for the other invariants.

use std::collections::{BTreeMap, BTreeSet};

use p2p_sync_core::engine::{
    Batch, Command, CommandId, CopyCheck, CopyDepth, CopyReport, FolderCommand, Input, Output, Reply, Write,
};
use p2p_sync_core::ids::ContentHash;
use p2p_sync_core::ignore::IgnoreRules as _;
use p2p_sync_core::rel_path::RelPath;

use super::{Event, REST_MS, World};
use crate::actions::words::escape;
use crate::device::Device;
use crate::disk::Kind;
use crate::rng::Rng;

/// A command that relies on other devices' copies.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Reliance {
    /// `syncctl exclude`.
    Exclude,
    /// `syncctl leave`.
    Leave,
    /// `syncctl wait --for others`.
    Wait,
}

/// The commands in progress, and the results of the others.
#[derive(Debug, Default)]
pub struct Claims {
    open: Vec<Claim>,
    /// The devices that wait to be killed; their outputs are dropped.
    departed: BTreeSet<usize>,
    /// The number of successes that concerned at least one file.
    pub successes: BTreeMap<Reliance, u64>,
    /// A seeded fault: devices report files as intact without reading them.
    pub skips_hashing: bool,
    /// The number of files that have rotted.
    pub rotted: u64,
    /// The paths that prevented the newest exclusion on each device.
    pub obstacles: BTreeMap<usize, Vec<RelPath>>,
    /// The result of the newest command that has ended: the reason if it failed.
    pub last: Option<Result<(), String>>,
}

#[derive(Debug)]
struct Claim {
    kind: Reliance,
    device: usize,
    run: u32,
    id: CommandId,
    /// The synced files that the device has had, unchanged, since the start.
    files: BTreeMap<RelPath, ContentHash>,
    /// The files that other devices have had since the start.
    elsewhere: BTreeSet<(RelPath, ContentHash)>,
    /// The reply to a check, until the outputs that came with it are carried out.
    reply: Option<CopyReport>,
}

impl Claim {
    fn drop_changed(&mut self, batch: &Batch) {
        for write in &batch.writes {
            if let Write::Installed(path, _) | Write::Need(path, true) = write {
                self.files.remove(path);
            }
        }
    }
}

/// Returns the files on a device's disk that it does not ignore.
fn files_on_disk(device: &Device) -> Vec<(RelPath, ContentHash)> {
    let tree = device.disk.tree();
    let synced = tree
        .iter()
        .filter(|(path, _)| !device.engine_rules.is_ignored(path, false));
    synced
        .filter_map(|(path, inode)| Some((path.clone(), inode.entry().node.content()?)))
        .collect()
}

/// Returns the files that a running device keeps for others.
fn kept_files(device: &Device) -> Vec<(RelPath, ContentHash)> {
    let mut files = files_on_disk(device);
    files.retain(|(path, _)| {
        device
            .engine
            .as_ref()
            .is_some_and(|engine| !engine.is_excluded(path))
    });
    files
}

/// Returns the files that are on a device's disk as it has recorded them, and as the group wants them.
fn synced_files(device: &Device) -> BTreeMap<RelPath, ContentHash> {
    let tables = device.store.durable();
    let is_synced = |(path, content): &(RelPath, ContentHash)| {
        let row = tables.installed.get(path).filter(|row| !row.is_set_aside());
        row.is_some_and(|row| row.entry.node.content() == Some(*content)) && !tables.needs.contains(path)
    };
    files_on_disk(device).into_iter().filter(is_synced).collect()
}

impl World {
    /// Runs `syncctl wait --for others` on a running device.
    ///
    /// # Errors
    /// What an observer found in the outputs, or that the command succeeded wrongly.
    pub fn wait_for_others(&mut self, device: usize) -> Result<(), String> {
        let id = self.begin_claim(Reliance::Wait, device);
        let command = FolderCommand::CheckCopies(CopyCheck::Folder(CopyDepth::Bytes)).into();
        self.give(device, Input::Command { id, command });
        self.drain(device)
    }

    /// Runs `syncctl leave` on a running device, up to its departure.
    ///
    /// # Errors
    /// What an observer found in the outputs, or that the command succeeded wrongly.
    pub fn leave(&mut self, device: usize, successor: Option<usize>) -> Result<(), String> {
        let id = self.begin_claim(Reliance::Leave, device);
        let successor = successor.map(|other| self.devices[other].id);
        let command = Command::Depart { successor };
        self.give(device, Input::Command { id, command });
        self.drain(device)
    }

    pub(super) fn wait_some(&mut self, device: usize, rng: &mut Rng) -> Result<(), String> {
        self.rot_elsewhere(device, rng)?;
        self.take(device, "wait-for-others".to_owned())
    }

    pub(super) fn leave_some(&mut self, device: usize, rng: &mut Rng) -> Result<(), String> {
        self.rot_elsewhere(device, rng)?;
        self.take(device, "leave".to_owned())
    }

    /// In a schedule with bit rot, often damages a file on another device, which is about to be asked for it.
    pub(super) fn rot_elsewhere(&mut self, device: usize, rng: &mut Rng) -> Result<(), String> {
        if !self.plan.has_action("rot") || !rng.percent(50) {
            return Ok(());
        }
        let other = (device + 1 + rng.index(self.devices.len() - 1)) % self.devices.len();
        self.rot_some(other, rng)
    }

    pub(super) fn rot_some(&mut self, device: usize, rng: &mut Rng) -> Result<(), String> {
        let path = rng
            .pick(&self.repairable(device))
            .map(|path| escape(path.as_bytes()));
        path.map_or(Ok(()), |path| self.take(device, format!("rot {path}")))
    }

    /// Returns the synced files that another device has intact.
    fn repairable(&self, device: usize) -> Vec<RelPath> {
        let others = self.devices.iter().filter(|other| other.index != device);
        let spare: BTreeSet<_> = others.flat_map(kept_files).collect();
        let files = synced_files(&self.devices[device]).into_iter();
        files
            .filter(|file| spare.contains(file))
            .map(|(path, _)| path)
            .collect()
    }

    /// Damages a file, if it can be repaired.
    pub(super) fn rot(&mut self, device: usize, path: &RelPath) {
        if !self.repairable(device).contains(path) {
            return;
        }
        self.trace
            .line(format_args!("{:>8} {device} rots: {path}", self.time_ms));
        let disk = &self.devices[device].disk;
        let intact = disk.lstat(path);
        disk.rot(path);
        if let Some((intact, rotten)) = intact.zip(disk.lstat(path)) {
            self.devices[device]
                .rotten
                .insert(rotten.entry().node, intact.entry().node);
            if let (Kind::File(intact), Kind::File(rotten)) = (intact.kind, rotten.kind) {
                self.users.rotten.insert(rotten, intact);
            }
        }
        self.claims.rotted += 1;
    }

    /// Records the rotten files that a user has moved from a synced path to an ignored one. That deletes the intact version
    /// from the group, and the file is a new one if it is ever synced again.
    pub(super) fn note_rot_moved_out(&mut self, device: usize, paths: &[RelPath]) {
        let here = &self.devices[device];
        let [from, to] = paths else { return };
        if here.rotten.is_empty() || here.disk.lstat(from).is_some() {
            return;
        }
        for new in here.disk.below(to).iter().chain([to]) {
            let old = RelPath::parse([from.as_bytes(), &new.as_bytes()[to.as_bytes().len()..]].concat());
            if here.rules.is_ignored(new, false)
                && old.is_ok_and(|old| !here.rules.is_ignored(&old, false))
                && let Some(Kind::File(bytes)) = here.disk.lstat(new).map(|inode| inode.kind)
                && self.users.rotten.contains_key(&bytes)
            {
                self.users.give_up(device, new, &bytes);
            }
        }
    }

    /// Scrubs every folder if a file has rotted.
    pub(super) fn scrub_everything(&mut self) -> Result<(), String> {
        if self.claims.rotted == 0 {
            return Ok(());
        }
        self.pass(REST_MS)?;
        for device in 0..self.devices.len() {
            // A device that is not a member refuses.
            let _refused = self.submit(device, CommandId(1 << 44), FolderCommand::Scrub(Vec::new()));
            self.drain(device)?;
        }
        self.pass(REST_MS)
    }

    pub(super) fn begin_claim(&mut self, kind: Reliance, device: usize) -> CommandId {
        self.next_command += 1;
        let (id, here) = (CommandId(self.next_command), &self.devices[device]);
        self.trace
            .line(format_args!("{:>8} {device} user: {kind:?}", self.time_ms));
        let mut claim = Claim {
            kind,
            device,
            run: here.run,
            id,
            files: synced_files(here),
            elsewhere: BTreeSet::new(),
            reply: None,
        };
        here.store.pending().for_each(|batch| claim.drop_changed(batch));
        self.claims.open.extend(here.engine.is_some().then_some(claim));
        self.claims.last = None;
        self.observe_copies();
        id
    }

    pub(super) fn cancel_claim(&mut self, id: CommandId) {
        self.claims.open.retain(|claim| claim.id != id);
    }

    /// Notes what the disks have now.
    pub(super) fn observe_copies(&mut self) {
        let (devices, open) = (&self.devices, &mut self.claims.open);
        open.retain(|claim| devices[claim.device].engine.is_some() && devices[claim.device].run == claim.run);
        for claim in open {
            let others = devices.iter().filter(|other| other.index != claim.device);
            claim.elsewhere.extend(others.flat_map(kept_files));
            let here: BTreeMap<_, _> = files_on_disk(&devices[claim.device]).into_iter().collect();
            claim
                .files
                .retain(|path, content| here.get(path) == Some(content));
        }
    }

    /// Checks the commands that have just ended, given the device's next output. Returns whether to carry that out.
    pub(super) fn check_claims(&mut self, device: usize, output: Option<&Output>) -> Result<bool, String> {
        let mut ended = Vec::new();
        let (now, here) = (self.devices[device].now(self.time_ms), &mut self.devices[device]);
        for claim in self
            .claims
            .open
            .iter_mut()
            .filter(|claim| (claim.device, claim.run) == (device, here.run))
        {
            let Some(engine) = &mut here.engine else { break };
            if let Some(Output::Persist(batch)) = output
                && !batch.writes.contains(&Write::Forget)
            {
                claim.drop_changed(batch);
            }
            let reply = match output {
                Some(Output::Reply { id, reply }) if *id == claim.id => Some(reply.clone()),
                // A device that leaves at once is killed before it forgets the group, so its reply is taken early.
                Some(Output::Persist(batch))
                    if claim.kind == Reliance::Leave && batch.writes.contains(&Write::Forget) =>
                {
                    engine.handle(Input::Persisted(batch.no), now, here.store.durable());
                    std::iter::from_fn(|| engine.poll_output()).find_map(|output| match output {
                        Output::Reply { id, reply } if id == claim.id => Some(reply),
                        _ => None,
                    })
                }
                _ => None,
            };
            let outcome = match (claim.kind, reply) {
                (_, Some(Ok(Reply::Copies(report)))) => {
                    claim.reply = Some(*report);
                    None
                }
                (Reliance::Wait, None) if output.is_none() => {
                    (claim.reply.take()).map(|report| report.describe_lacking().map_or(Ok(None), Err))
                }
                // The input that completes the check may also outdate files, which only its batch shows.
                (Reliance::Leave, _) if engine.is_leave_unfinished() => {
                    matches!(output, None | Some(Output::Persist(_))).then_some(Ok(None))
                }
                // A device that is no longer a member cannot ask, and says that it has verified nothing.
                (_, Some(Ok(Reply::Departed(report)))) => {
                    Some(Ok(report.unverified.map(|_| BTreeMap::new())))
                }
                (_, Some(Err(error))) => Some(Err(error.to_string())),
                (_, Some(Ok(Reply::Excluded(report)))) => {
                    let removed = report.removed.into_iter();
                    let removed = removed.filter_map(|(path, node, _)| Some((path, node.content()?)));
                    let obstacles = report.obstacles;
                    self.claims
                        .obstacles
                        .insert(device, obstacles.keys().cloned().collect());
                    Some(if obstacles.is_empty() {
                        Ok(Some(removed.collect()))
                    } else {
                        Err(format!("{obstacles:?}"))
                    })
                }
                _ => None,
            };
            ended.extend(outcome.map(|outcome| (claim.id, outcome)));
        }
        for (id, outcome) in ended {
            self.end_claim(id, outcome)?;
        }
        Ok(!self.claims.departed.contains(&device))
    }

    /// A successful `outcome` has the files that the command vouches for, unless those are all synced files.
    fn end_claim(
        &mut self,
        id: CommandId,
        outcome: Result<Option<BTreeMap<RelPath, ContentHash>>, String>,
    ) -> Result<(), String> {
        self.observe_copies();
        let Some(claim) = self.claims.open.extract_if(.., |claim| claim.id == id).next() else {
            return Ok(());
        };
        let Claim { kind, device, .. } = claim;
        let result = outcome.clone().map(drop);
        self.trace.line(format_args!(
            "{:>8} {device} {kind:?} ends: {result:?}",
            self.time_ms
        ));
        self.claims.last = Some(result);
        let Ok(removed) = outcome else { return Ok(()) };
        let files = removed.unwrap_or(claim.files);
        *self.claims.successes.entry(kind).or_default() += u64::from(!files.is_empty());
        if let Some((path, _)) = files.into_iter().find(|file| !claim.elsewhere.contains(file)) {
            return Err(format!(
                "copies: {kind:?} succeeded on {device}, but no other device had {path} intact"
            ));
        }
        if kind == Reliance::Leave {
            self.claims.departed.insert(device);
            self.at(self.time_ms, Event::Departed(device));
        }
        Ok(())
    }

    pub(super) fn kill_departed(&mut self, device: usize) -> Result<(), String> {
        self.claims.departed.remove(&device);
        self.crash(device, false)?;
        self.start(device)
    }
}
