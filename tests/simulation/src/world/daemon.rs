//! A device's event loop: inputs to the engine, outputs to the services, alarms.

use std::sync::Arc;

use crate::disk::Disk;
use p2p_sync_core::engine::{
    Command, CommandError, CommandId, Fact, FetchJob, FolderCommand, FoundBy, Input, Output, Reply, Request,
    Response, StateView, SyncEngine, Write, WriteEvidence,
};
use p2p_sync_core::ids::ContentHash;
use p2p_sync_core::rel_path::RelPath;
use p2p_sync_core::time::Now;
use p2p_sync_folder::ignore_rules::Rules;

use super::{Event, Moment, OUTPUTS_MAX, Work, World};
use crate::services::{InstallTask, NotStarted, ScanTask};
use crate::ticket;

/// Calls to the disk after which a daemon dies at its start, at most: about as many as it needs.
const CALLS_MAX: u64 = 120;
/// How long a scrub job takes, in milliseconds.
const SCRUB_JOB_MS: u64 = 50;

/// Like the daemon, the simulator offers birth times as evidence that a file with a reused inode is new.
impl WriteEvidence for Disk {
    fn written_at(&self, path: &RelPath, _: &RelPath) -> Option<i64> {
        let inode = self.lstat(path).filter(|_| self.habits().has_birth_times);
        inode.map(|it| it.born_ns)
    }
}

impl World {
    pub(super) fn start(&mut self, device: usize) -> Result<(), String> {
        if self.devices[device].engine.is_some() {
            return Ok(());
        }
        self.read_rules(device)?;
        self.rules_are_sent(device);
        let here = &mut self.devices[device];
        let dies = !self.healed && here.dice.percent(5);
        let calls = dies.then(|| here.dice.below(CALLS_MAX));
        let recovery = match here.start(self.time_ms, calls) {
            Ok(recovery) => recovery,
            Err(NotStarted::Refused(why)) => return Err(format!("Device {device} does not start: {why}")),
            Err(NotStarted::Died) => {
                self.trace
                    .line(format_args!("{:>8} {device} dies at its start", self.time_ms));
                self.at(self.time_ms + 100, Event::Start(device));
                return Ok(());
            }
        };
        self.wakes.remove(&device);
        self.name_in_trace();
        self.scrub_reports.remove(&device);
        self.trace
            .line(format_args!("{:>8} {device} starts: {recovery:?}", self.time_ms));
        self.last_activity_ms = self.time_ms;
        self.tell(device, Input::IgnoreRules(self.devices[device].rules.clone()))?;
        self.look_after(device);
        if self.plan.shared && device < 2 {
            self.give(device, Input::Fact(Fact::Editors(Some([].into()))));
        }
        let installs = recovery.installs;
        self.tell(device, Input::Start { installs })?;
        self.note_rights(device);
        self.note_unfinished(device, recovery.token);
        self.start_vault(device);
        self.later_check_saves(device);
        for other in 0..self.devices.len() {
            self.schedule_connect(device, other);
        }
        Ok(())
    }

    /// Lets a device's daemon die, with all that it wrote durable, and starts it again by other ignore rules.
    ///
    /// # Errors
    /// What an observer found in the outputs.
    pub fn restart_with(&mut self, device: usize, rules: Arc<Rules>) -> Result<(), String> {
        let on_their_way = self.devices[device].store.pending_len();
        self.devices[device].crash(on_their_way);
        self.drop_links(device)?;
        self.devices[device].rules = rules;
        self.start(device)
    }

    /// Gives a running device other ignore rules.
    ///
    /// # Errors
    /// What an observer found in the outputs.
    pub fn ignore(&mut self, device: usize, rules: Arc<Rules>) -> Result<(), String> {
        self.devices[device].rules = rules.clone();
        self.rules_are_sent(device);
        self.queue_scan(device, ScanTask::Rules(rules.clone()));
        self.tell(device, Input::IgnoreRules(rules))
    }

    /// Has a device's engine handle an input; returns whether it is running. The caller drains the outputs.
    pub fn give(&mut self, device: usize, mut input: Input) -> bool {
        let here = &mut self.devices[device];
        let now = here.now(self.time_ms);
        let Some(engine) = &mut here.engine else {
            return false;
        };
        match &mut input {
            Input::LocalChanges(_, evidence) => *evidence = Some(Box::new(here.disk.clone())),
            Input::IgnoreRules(rules) => here.engine_rules = rules.clone(),
            _ => {}
        }
        self.observers.iter_mut().for_each(|it| it.see_input(&input));
        engine.handle(input, now, here.store.durable());
        true
    }

    /// Queries a device's engine; `None` while it is down.
    pub fn query<T>(
        &self,
        device: usize,
        query: impl FnOnce(&SyncEngine, Now, &dyn StateView) -> T,
    ) -> Option<T> {
        let here = &self.devices[device];
        Some(query(
            here.engine.as_ref()?,
            here.now(self.time_ms),
            here.store.durable(),
        ))
    }

    pub(super) const fn new_command(&mut self) -> CommandId {
        self.next_command += 1;
        CommandId(self.next_command)
    }

    /// Gives a command, and returns its refusal, if any. The caller drains the other outputs.
    pub(super) fn submit(
        &mut self,
        device: usize,
        id: CommandId,
        command: FolderCommand,
    ) -> Result<(), CommandError> {
        let command = command.into();
        self.give(device, Input::Command { id, command });
        let here = &mut self.devices[device];
        let engine = here
            .engine
            .as_mut()
            .ok_or(CommandError::Invalid("The device is not running"))?;
        here.polled.extend(std::iter::from_fn(|| engine.poll_output()));
        let is_refusal = |it: &Output| matches!(it, Output::Reply { id: to, reply: Err(_) } if *to == id);
        match here
            .polled
            .iter()
            .position(is_refusal)
            .and_then(|at| here.polled.remove(at))
        {
            Some(Output::Reply { reply, .. }) => reply.map(drop),
            _ => Ok(()),
        }
    }

    /// Gives a command whose reply nobody waits for, and carries out the outputs.
    ///
    /// # Errors
    /// The device refused, or an observer found a fault.
    pub fn begin(&mut self, device: usize, command: FolderCommand) -> Result<CommandId, String> {
        let id = self.new_command();
        let result = self.submit(device, id, command);
        self.drain(device)?;
        result.map(|()| id).map_err(|error| error.to_string())
    }

    /// Gives a command, and lets time pass until its reply.
    ///
    /// # Errors
    /// As [`Self::begin`], or there is no reply within a minute.
    pub fn ask(&mut self, device: usize, command: FolderCommand) -> Result<Reply, String> {
        self.awaited = Some((CommandId(self.next_command + 1), None));
        self.begin(device, command)?;
        for _ in 0..60_000 {
            if let Some((_, Some(reply))) = self.awaited.take_if(|(_, reply)| reply.is_some()) {
                return reply.map_err(|error| error.to_string());
            }
            self.pass(1)?;
        }
        Err("The command has no reply".to_owned())
    }

    /// Takes what the engine gives until it gives nothing more.
    pub(super) fn drain(&mut self, device: usize) -> Result<(), String> {
        let mut jobs = Vec::new();
        for _ in 0..OUTPUTS_MAX {
            let output = match self.poll(device) {
                Some(job) if is_job(&job) => {
                    jobs.push(job);
                    continue;
                }
                output => output,
            };
            if !self.check_claims(device, output.as_ref())? {
                return Ok(());
            }
            let Some(output) = output else {
                self.poll_holds(device);
                jobs.into_iter().for_each(|job| self.start_job(device, job));
                self.follow_group_versions(device);
                self.set_alarm(device);
                return Ok(());
            };
            let shown: &dyn std::fmt::Debug = match &output {
                // The context has compiled patterns, whose caches name the thread that used them first.
                Output::Install(jobs, _) => &("Install", jobs),
                output => output,
            };
            self.trace
                .line(format_args!("{:>8} {device} > {shown:?}", self.time_ms));
            self.trace_items(device, &output);
            let moment = Moment {
                device: &self.devices[device],
                output: &output,
            };
            for observer in &mut self.observers {
                observer.see(&moment)?;
            }
            self.perform(device, output)?;
        }
        Err(format!("Device {device} gives outputs without end"))
    }

    fn poll(&mut self, device: usize) -> Option<Output> {
        let here = &mut self.devices[device];
        (here.polled.pop_front()).or_else(|| here.engine.as_mut()?.poll_output())
    }

    fn start_job(&mut self, device: usize, output: Output) {
        let here = &mut self.devices[device];
        match output {
            Output::FetchChanges(changes) => {
                here.cancelled
                    .extend(changes.cancelled.into_iter().map(|(content, _)| content));
            }
            Output::Merge(plan) => {
                let delay = here.dice.between(1, 1_000);
                self.later(device, delay, Work::Merge(plan));
            }
            Output::Scrub(job) => self.later(device, SCRUB_JOB_MS, Work::Scrub(job)),
            Output::Scrubbed(report) => self.scrub_reports.entry(device).or_default().push_back(report),
            Output::Purge(job) => self.later(device, SCRUB_JOB_MS, Work::Purge(job)),
            // The log, summaries and the copy of the kept-back entries are not simulated.
            _ => {}
        }
    }

    /// Prints the items of the events that a device has just made.
    fn trace_items(&self, device: usize, output: &Output) {
        let (Output::Persist(batch), true) = (output, self.trace.is_printed()) else {
            return;
        };
        for write in &batch.writes {
            if let Write::Event(stored) = write
                && stored.author == self.devices[device].id
                && let Ok(event) = stored.event.read_stored()
            {
                for (index, item) in event.body.items.iter().enumerate() {
                    let (time, seq) = (self.time_ms, stored.seq);
                    self.trace
                        .print(format_args!("{time:>8} {device} item {seq}.{index}: {item:?}"));
                }
            }
        }
    }

    /// Has devices printed by their numbers, and contents by their text.
    pub(super) fn name_in_trace(&mut self) {
        if !self.trace.is_printed() {
            return;
        }
        for device in &self.devices {
            let name = format!("dev{}", device.index);
            self.trace.name(&device.id, name.clone());
            self.trace.name(&device.id.short(), name);
        }
        for bytes in self.users.written.iter().filter(|bytes| !bytes.contains(&b'\n')) {
            self.trace
                .name(&ContentHash::of(bytes), format!("\"{}\"", bytes.escape_ascii()));
        }
    }

    fn set_alarm(&mut self, device: usize) {
        let here = &self.devices[device];
        let Some((due, _)) = here.engine.as_ref().and_then(|engine| engine.poll_timeout()) else {
            return;
        };
        let due = here.time_of(due).max(self.time_ms);
        if self.wakes.get(&device).is_none_or(|set| due < *set) {
            self.wakes.insert(device, due);
            self.later(device, due - self.time_ms, Work::Wake);
        }
    }

    fn perform(&mut self, device: usize, output: Output) -> Result<(), String> {
        let in_vain = |jobs: &[FetchJob]| jobs.iter().all(|job| self.is_out_of_reach(&job.content));
        let waits = matches!(&output, Output::Fetch(jobs) if in_vain(jobs));
        if is_activity(&output) && !waits {
            self.last_activity_ms = self.time_ms;
        }
        match output {
            Output::Persist(batch) => self.persist(device, batch),
            Output::Request { to, id, request } => self.send_request(device, &to, id, request),
            Output::Respond { id, response } => return self.send_response(device, id, response),
            Output::Gossip(message) => self.broadcast(device, &message),
            // The engine is in the middle of its outputs; links change after them.
            Output::Members(members) => self.set_members(device, members),
            Output::Announce { group } => self.announce(device, group),
            Output::SeekLan => {}
            Output::Dial { address } => {
                if let Some(to) = ticket::resolve(&address) {
                    self.devices[device].dials.insert(to);
                    self.schedule_connect(device, to);
                }
            }
            Output::Undial { address } => {
                if let Some(to) = ticket::resolve(&address) {
                    self.devices[device].dials.remove(&to);
                }
            }
            Output::Fetch(jobs) => {
                for job in jobs {
                    let longest = 2 + self.plan.delay_max_ms;
                    let delay = self.devices[device].dice.between(1, longest);
                    self.later(device, delay, Work::Fetch(job));
                }
            }
            Output::DropContent(contents) => self.queue_install(device, InstallTask::Drop(contents)),
            Output::Install(jobs, context) => {
                self.devices[device].note_untracked_moves(&jobs);
                self.note_local_copies(device, &context);
                self.queue_install(device, InstallTask::Install(jobs, *context));
            }
            Output::Scan(no) => {
                self.feed_moved_patterns(device);
                self.queue_scan(device, ScanTask::Full(no));
            }
            Output::Rescan(paths) => {
                let delay = self.devices[device].dice.between(1, 500);
                self.later(device, delay, Work::Look(paths, FoundBy::Look));
            }
            Output::Look { no, paths } => {
                let delay = self.devices[device].dice.between(1, 500);
                self.later(device, delay, Work::LookFor(no, paths));
            }
            Output::Reply { id, reply } => {
                self.write_merge(device, id, &reply);
                self.note_held_saves(device, id, &reply)?;
                self.replied(device, id, reply);
            }
            job => self.start_job(device, job),
        }
        Ok(())
    }

    pub(super) fn work(&mut self, device: usize, work: Work) -> Result<(), String> {
        if self.devices[device].engine.is_none() {
            return Ok(());
        }
        match work {
            Work::Wake => self.wake(device),
            Work::Commit => self.commit(device),
            Work::Look(paths, found_by) => {
                self.queue_scan(device, ScanTask::Look(paths, found_by));
                Ok(())
            }
            Work::LookFor(no, paths) => {
                self.queue_scan(device, ScanTask::LookFor(no, paths));
                Ok(())
            }
            Work::Report => self.next_report(device),
            Work::ScanStep => self.scan_step(device),
            Work::StoreRules => self.store_group_versions(device),
            Work::CheckSaves => self.ask_about_saves(device),
            Work::Purge(job) => self.run_purge(device, job),
            Work::Fetch(job) => self.fetch(device, job),
            Work::InstallStep => self.install_step(device),
            Work::LookAfter => {
                self.queue_install(device, InstallTask::LookAfter);
                Ok(())
            }
            Work::EndRewind => {
                self.set_rewinding(device, false);
                Ok(())
            }
            Work::Merge(plan) => self.run_merge(device, &plan),
            Work::Merged(path, is_written) => self.merge_written(device, path, is_written),
            Work::Scrub(job) => self.run_scrub(device, job),
            Work::Vault => self.vault_step(device),
            Work::LanPeer(other) => self.lan_peer(device, other),
        }
    }

    fn wake(&mut self, device: usize) -> Result<(), String> {
        // An alarm that was set before an earlier one is still in the queue; it finds nothing due.
        if self.wakes.get(&device).is_some_and(|set| *set <= self.time_ms) {
            self.wakes.remove(&device);
        }
        let now = self.devices[device].now(self.time_ms);
        let Some(engine) = &self.devices[device].engine else {
            return Ok(());
        };
        let Some((due, reason)) = engine.poll_timeout() else {
            return Ok(());
        };
        if due <= now.boot {
            self.trace
                .line(format_args!("{:>8} {device} wakes: {reason}", self.time_ms));
            self.give(device, Input::Timeout);
        }
        self.drain(device)
    }

    /// Asks a device something in its user's name.
    pub(super) fn command(&mut self, device: usize, command: Command) -> Result<CommandId, String> {
        let id = self.new_command();
        self.tell(device, Input::Command { id, command })?;
        Ok(id)
    }

    pub(super) fn schedule_connect(&mut self, a: usize, b: usize) {
        if a != b {
            let delay = self.links.dice(a, b).between(10, 3_000);
            self.at(self.time_ms + delay, Event::Connect(a, b));
        }
    }
}

/// Says whether an output shows that something is still going on; comparing heads and scanning goes on for ever, and so
/// does asking of one that was removed.
fn is_activity(output: &Output) -> bool {
    match output {
        Output::Persist(_)
        | Output::Fetch(_)
        | Output::Install(..)
        | Output::Rescan(_)
        | Output::Look { .. }
        | Output::Gossip(_) => true,
        Output::Members(_)
        | Output::Announce { .. }
        | Output::SeekLan
        | Output::Dial { .. }
        | Output::Undial { .. }
        | Output::Reply { .. } => true,
        Output::Request { request, .. } => {
            let idle = Request::is_join(request)
                || matches!(request, Request::Heads { .. } | Request::InSync { .. });
            !idle
        }
        Output::Respond { response, .. } => {
            let idle = matches!(response, Response::Same | Response::Ack | Response::Refused(_));
            !idle && !matches!(response, Response::Removed { .. })
        }
        _ => false,
    }
}

/// Returns whether an output is one of those that the engine returns after all others.
#[deny(
    clippy::wildcard_enum_match_arm,
    reason = "a new output needs an arm here, and one that carries it out"
)]
const fn is_job(output: &Output) -> bool {
    match output {
        Output::KeptBack(_)
        | Output::Summary(..)
        | Output::FetchChanges(_)
        | Output::Merge(_)
        | Output::Merged(_)
        | Output::Scrub(_)
        | Output::Damage(_)
        | Output::Scrubbed(_)
        | Output::Purge(_) => true,
        Output::Persist(_)
        | Output::Request { .. }
        | Output::Respond { .. }
        | Output::Gossip(_)
        | Output::Members(_)
        | Output::Announce { .. }
        | Output::SeekLan
        | Output::Dial { .. }
        | Output::Undial { .. }
        | Output::Fetch(_)
        | Output::DropContent(_)
        | Output::Install(..)
        | Output::Scan(_)
        | Output::Rescan(_)
        | Output::Look { .. }
        | Output::Reply { .. }
        | Output::Notify(_) => false,
    }
}
