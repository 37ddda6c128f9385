//! The simulator's event queue and main loop.

mod accidents;
mod copies;
mod daemon;
mod disks;
mod excuses;
mod faults;
pub(crate) mod group_file;
mod guarding;
mod ignoring;
pub(super) mod intent;
mod links;
mod locks;
pub(super) mod merging;
mod modes;
mod moves;
pub(super) mod on_demand;
mod own_saves;
mod pairing;
mod rewinding;
mod roles;
mod scrubbing;
mod selection;
mod services;
mod spelling;
mod user_actions;
mod vault;
mod withholding;

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::fmt::Write as _;

use p2p_sync_core::engine::merging::MergePlan;
use p2p_sync_core::engine::scrub::{ScrubJob, ScrubReport};
use p2p_sync_core::engine::{
    Command, CommandError, CommandId, FetchJob, FoundBy, Input, LookNo, Output, Reply, RequestId,
};
use p2p_sync_core::ids::DeviceId;
use p2p_sync_core::rel_path::RelPath;

use super::actions::Copying;
use super::device::{Ambush, AmbushKind, Device};
use super::plan::{Draw, Happening, Plan};
use super::rng::Rng;
use super::trace::{Sink, Trace};
use super::users::Users;
pub use copies::{Claims, Reliance};
pub use links::StrangerSaw;
use links::{Links, Message};
pub use locks::HeldLock;

/// Things that may happen in one run. Honest runs need a few ten thousand; more is a livelock.
const STEPS_MAX: u64 = 400_000;
/// How long after the healing all must be at rest.
const REST_WITHIN_MS: u64 = 60 * 60_000;
/// How long nothing may have happened for a run to be at rest: longer than every retry and every anti-entropy round.
const REST_MS: u64 = 240_000;
/// From the first look at all folders after the healing to the second.
const SECOND_LOOK_MS: u64 = 60_000;
/// After that time, when all is healed, the other machine with a device's key is switched on.
const EXCHANGE_MS: u64 = 400_000;
/// At this interval, users whose state is an old copy stop waiting for members that do not come; less than [`REST_MS`].
const REBIND_MS: u64 = 200_000;
/// Added to a plan's seed, so that what it is drawn from is not what happens in it.
const DICE: u64 = 0x6469_6365_0000_0000;
/// Outputs of one input; an engine that gives more has no end.
const OUTPUTS_MAX: u32 = 20_000;

/// What goes wrong.
#[derive(Debug, Clone, Copy)]
enum Fault {
    Crash { device: usize, power: bool },
    Stop(usize),
    Ambush { device: usize, ambush: Ambush },
    Jump { device: usize, by: i64 },
    Cut(usize, usize),
    Mend(usize, usize),
    Deafen { from: usize, to: usize, until: u64 },
    Undeafen { from: usize, to: usize },
    Slow { a: usize, b: usize, delay: u64 },
    Quick(usize, usize),
    Empty(usize),
    Lose(usize),
    Exchange(usize),
    Backup(usize),
    Restore(usize),
}

/// What is yet to come.
#[derive(Debug)]
enum Event {
    Start(usize),
    Fault(Fault),
    Step(usize, String),
    User(usize, u64),
    Do(usize, &'static str, u64),
    EndCopy(usize, Copying),
    Decide(usize, u64),
    Lock(usize, u64),
    Rule(usize, u64),
    AnswerHeld(usize),
    AnswerMass(usize),
    AnswerLeftovers(usize),
    Pair(usize),
    Redeem(usize),
    Connect(usize, usize),
    Reconnect(usize, usize),
    Stranger,
    Daemon {
        device: usize,
        run: u32,
        work: Work,
    },
    Message {
        epoch: u64,
        from: usize,
        to: usize,
        message: Message,
    },
    RequestFails {
        device: usize,
        run: u32,
        id: RequestId,
    },
    Heal,
    Departed(usize),
    LookEverywhere,
    Respell(usize),
    /// Users give up waiting for own events that nobody brings back.
    Rebind,
}

/// What a device's services are about to do.
#[derive(Debug)]
enum Work {
    Wake,
    Commit,
    Look(Vec<RelPath>, FoundBy),
    LookFor(LookNo, Vec<RelPath>),
    Report,
    ScanStep,
    Fetch(FetchJob),
    InstallStep,
    LookAfter,
    EndRewind,
    LanPeer(usize),
    Merge(Box<MergePlan>),
    Merged(RelPath, bool),
    Scrub(ScrubJob),
    Vault,
    StoreRules,
    CheckSaves,
    Purge(p2p_sync_core::engine::purging::PurgeJob),
}

/// What an observer is shown: an output, before it takes effect.
#[derive(Debug)]
pub struct Moment<'a> {
    /// The device it comes from.
    pub device: &'a Device,
    /// The output.
    pub output: &'a Output,
}

/// Looks at each output as it comes.
pub trait Observer {
    /// Returns what is wrong.
    ///
    /// # Errors
    /// The invariant that does not hold, in words.
    fn see(&mut self, moment: &Moment<'_>) -> Result<(), String>;

    /// Is shown each input, before the engine handles it.
    fn see_input(&mut self, _input: &Input) {}
}

/// A group of simulated devices.
pub struct World {
    /// The plan.
    pub plan: Plan,
    /// The devices.
    pub devices: Vec<Device>,
    /// What users wrote and gave up.
    pub users: Users,
    /// The locks that users were told they have.
    pub locks: Vec<HeldLock>,
    /// The commands that rely on other devices' copies.
    pub claims: Claims,
    /// What the stranger was told.
    pub stranger: StrangerSaw,
    /// When something was last changed, sent or installed, milliseconds.
    pub last_activity_ms: u64,
    /// The reports of the scrubs that each device has finished since its start.
    pub scrub_reports: BTreeMap<usize, VecDeque<ScrubReport>>,
    /// Whether users answer questions about held deletions and mass changes by themselves.
    pub answers_holds: bool,
    /// The plan as it was before the healing changed its rates.
    given: Plan,
    /// The users' steps so far.
    taken: Vec<Happening>,
    rng: Rng,
    trace: Trace,
    time_ms: u64,
    steps: u64,
    queue: BTreeMap<(u64, u64), Event>,
    next_event: u64,
    wakes: BTreeMap<usize, u64>,
    links: Links,
    merges: merging::Merges,
    vault: vault::Vault,
    /// The ignore patterns that actions have given to each device.
    patterns: BTreeMap<usize, ignoring::Patterns>,
    /// Empty unless the plan has the group's ignore file.
    group_files: BTreeMap<usize, group_file::GroupFile>,
    /// Whether a user has ended the group's rule for keys, or released one.
    may_publish_keys: bool,
    own_saves: own_saves::OwnSaves,
    /// The contents of the old versions that purges have erased.
    pub(crate) purged: BTreeSet<p2p_sync_core::ids::ContentHash>,
    /// The situations that only some schedules reach, and this one has.
    pub exercised: BTreeSet<&'static str>,
    private_saves: BTreeMap<p2p_sync_core::ids::ContentHash, withholding::PrivateSave>,
    /// What each user has last moved out of the folder, with its old path.
    outside: BTreeMap<usize, (RelPath, accidents::Subtree)>,
    /// The names of the files that must stay on their device.
    secrets: Vec<Vec<u8>>,
    /// The files that each device ignored or withheld when all patterns were dropped.
    pub ignored_at_end: BTreeSet<(usize, RelPath, Vec<u8>)>,
    next_command: u64,
    /// The command that [`Self::ask`] waits for, and its reply.
    awaited: Option<(CommandId, Option<Result<Reply, CommandError>>)>,
    tickets: BTreeMap<usize, String>,
    invite_asked: BTreeMap<CommandId, usize>,
    healed: bool,
    observers: Vec<Box<dyn Observer>>,
}

impl std::fmt::Debug for World {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("World")
            .field("time_ms", &self.time_ms)
            .finish_non_exhaustive()
    }
}

impl World {
    /// Sets the scene of a seed.
    #[must_use]
    pub fn new(seed: u64, sink: Sink, observers: Vec<Box<dyn Observer>>) -> Self {
        Self::with_plan(Draw::default().plan(seed), sink, observers)
    }

    /// Sets the scene of a plan.
    ///
    /// # Panics
    /// If the step of an initial file is malformed.
    #[must_use]
    pub fn with_plan(plan: Plan, sink: Sink, observers: Vec<Box<dyn Observer>>) -> Self {
        let mut rng = Rng::new(plan.seed ^ DICE);
        let all = 0..plan.devices.len();
        let devices = all.map(|index| Device::new(index, &plan, &mut rng)).collect();
        let mut world = Self {
            devices,
            users: Users::default(),
            locks: Vec::new(),
            claims: Claims::default(),
            stranger: StrangerSaw::default(),
            last_activity_ms: 0,
            scrub_reports: BTreeMap::new(),
            answers_holds: true,
            trace: Trace::new(sink, plan.seed),
            time_ms: 0,
            steps: 0,
            queue: BTreeMap::new(),
            next_event: 0,
            wakes: BTreeMap::new(),
            links: Links::new(&mut rng),
            merges: merging::Merges::default(),
            vault: vault::Vault::new(plan.seed),
            patterns: BTreeMap::new(),
            private_saves: BTreeMap::new(),
            group_files: BTreeMap::new(),
            may_publish_keys: false,
            own_saves: own_saves::OwnSaves::default(),
            purged: BTreeSet::new(),
            exercised: BTreeSet::new(),
            outside: BTreeMap::new(),
            secrets: Vec::new(),
            ignored_at_end: BTreeSet::new(),
            next_command: 0,
            awaited: None,
            tickets: BTreeMap::new(),
            invite_asked: BTreeMap::new(),
            healed: false,
            observers,
            given: plan.clone(),
            taken: Vec::new(),
            plan,
            rng,
        };
        if sink == Sink::Print {
            world.devices.iter().for_each(|device| device.disk.tell());
        }
        world.prepare_group_files();
        world.schedule();
        world
    }

    /// Lets everything happen until, after the healing, nothing does any more.
    ///
    /// # Errors
    /// What an observer found, or that there is no end.
    pub fn run(&mut self) -> Result<(), String> {
        // Machines that were switched off are heard, too, and others may have waited for what only they have.
        while !self.healed {
            self.step()?;
        }
        for _ in 0..2 {
            if self.devices.iter().any(|device| device.twin.is_some()) {
                self.pass(EXCHANGE_MS)?;
                self.exchange_all()?;
            }
        }
        self.scrub_everything()?;
        // A scrub reads recorded paths, and the files of a held move are at others.
        let has_held_move = !self.locks_holding_moves().is_empty();
        self.unignore_everything()?;
        self.run_to_rest()?;
        if has_held_move {
            self.scrub_everything()?;
        }
        let homeless = self.homeless_files();
        self.include_everything()?;
        self.run_to_rest()?;
        self.check_none_returned(&homeless)?;
        self.decide_all_held()
    }

    fn run_to_rest(&mut self) -> Result<(), String> {
        let end = self.plan.span_ms.max(self.time_ms) + REST_WITHIN_MS;
        let mut unlock_at = self.time_ms + REST_MS;
        while !self.is_at_rest() || self.unlock_for_moves()? {
            self.step()?;
            if self.time_ms > unlock_at {
                unlock_at = self.time_ms + REST_MS;
                self.unlock_for_moves()?;
            }
            if self.time_ms > end {
                return Err(self.unrest());
            }
        }
        Ok(())
    }

    fn exchange_all(&mut self) -> Result<(), String> {
        for device in 0..self.devices.len() {
            if self.devices[device].twin.is_none() {
                continue;
            }
            self.crash(device, false)?;
            self.devices[device].exchange();
            self.start(device)?;
            self.at(self.time_ms + SECOND_LOOK_MS, Event::LookEverywhere);
        }
        Ok(())
    }

    /// Lets time pass.
    ///
    /// # Errors
    /// As [`World::run`].
    pub fn pass(&mut self, duration_ms: u64) -> Result<(), String> {
        let end = self.time_ms + duration_ms;
        while self
            .queue
            .first_key_value()
            .is_some_and(|((at, _), _)| *at <= end)
        {
            self.step()?;
        }
        self.time_ms = end;
        Ok(())
    }

    /// Returns a plan that repeats this run so far, with the steps that were drawn instead of their seeds.
    #[must_use]
    pub fn concrete_plan(&self) -> Plan {
        let mut plan = self.given.clone();
        plan.happenings.retain(|one| !one.is_by_user());
        plan.happenings.splice(..0, self.taken.iter().cloned());
        plan.happenings.sort_by_key(Happening::at);
        for (planned, device) in plan.devices.iter_mut().zip(&self.devices) {
            (planned.files, planned.skip) = (0, device.skipped);
        }
        plan
    }

    /// Returns the trace.
    #[must_use]
    pub const fn trace(&self) -> &Trace {
        &self.trace
    }

    /// Returns milliseconds since the start.
    #[must_use]
    pub const fn time_ms(&self) -> u64 {
        self.time_ms
    }

    /// Gives a device an input at once.
    ///
    /// # Errors
    /// What an observer found in the outputs.
    pub fn tell(&mut self, device: usize, input: Input) -> Result<(), String> {
        if self.devices[device].engine.is_none() {
            return Ok(());
        }
        let shown: &dyn std::fmt::Debug = match &input {
            // Compiled patterns have caches that name the thread which used them first.
            Input::IgnoreRules(rules) => &("IgnoreRules", rules.id()),
            input => input,
        };
        self.trace
            .line(format_args!("{:>8} {device} < {shown:?}", self.time_ms));
        self.give(device, input);
        self.drain(device)
    }

    /// Says whether the device with this id is one of the simulated ones, and which.
    #[must_use]
    pub fn index_of(&self, id: &DeviceId) -> Option<usize> {
        self.devices.iter().position(|device| device.id == *id)
    }

    fn schedule(&mut self) {
        for index in 0..self.devices.len() {
            let plan = self.plan.devices[index].clone();
            self.create_initial_files(index).expect("valid initial files");
            self.at(plan.start_ms, Event::Start(index));
            if let Some(join_ms) = plan.join_ms {
                self.at(join_ms, Event::Pair(index));
            }
        }
        for (index, happening) in self.plan.happenings.clone().into_iter().enumerate() {
            self.expect(index, happening);
        }
        if self.plan.stranger {
            for _ in 0..10 {
                let at = self.rng.below(self.plan.span_ms);
                self.at(at, Event::Stranger);
            }
        }
        self.at(self.plan.span_ms, Event::Heal);
    }

    fn is_at_rest(&self) -> bool {
        self.healed
            && self.time_ms > self.last_activity_ms + REST_MS
            && self.time_ms > self.plan.span_ms + REST_MS
    }

    /// Says who is still busy, and with what.
    fn unrest(&self) -> String {
        let mut text = format!("No rest {REST_WITHIN_MS} ms after the healing:");
        for device in &self.devices {
            let status = device.status();
            let needs: Vec<&RelPath> = device.store.durable().needs.iter().collect();
            let _ = write!(text, " [{} {:?}, needs {needs:?}]", device.index, status.state);
        }
        text
    }

    fn step(&mut self) -> Result<(), String> {
        self.steps += 1;
        if self.steps > STEPS_MAX {
            return Err(format!("No end after {STEPS_MAX} steps"));
        }
        let Some(((at, _), event)) = self.queue.pop_first() else {
            self.time_ms += REST_MS;
            return Ok(());
        };
        self.time_ms = self.time_ms.max(at);
        self.happen(event)
    }

    fn happen(&mut self, event: Event) -> Result<(), String> {
        match event {
            Event::Start(device) => self.start(device),
            Event::Fault(fault) => self.fault(fault),
            Event::Step(device, step) => self.take(device, step),
            Event::User(device, seed) => self.act(device, seed),
            Event::EndCopy(device, copying) => {
                self.end_copy(device, copying);
                Ok(())
            }
            Event::Do(device, action, seed) => self.perform_action(device, action, seed),
            Event::Decide(device, seed) => self.decide(device, seed),
            Event::Lock(device, seed) => self.lock(device, seed),
            Event::Rule(device, seed) => self.rule(device, seed),
            Event::AnswerHeld(device) => self.answer_held(device),
            Event::AnswerLeftovers(device) => self.answer_leftovers(device),
            Event::AnswerMass(device) => self.answer_mass(device),
            Event::Pair(device) => self.pair(device),
            Event::Redeem(device) => self.redeem(device),
            Event::Connect(a, b) => self.connect(a, b),
            Event::Reconnect(a, b) => self.disconnect(a, b),
            Event::Stranger => self.stranger_asks(),
            Event::Daemon { device, run, work } if self.devices[device].run == run => self.work(device, work),
            Event::Daemon { .. } => Ok(()),
            Event::Message {
                epoch,
                from,
                to,
                message,
            } => self.deliver(epoch, from, to, message),
            Event::RequestFails { device, run, id } => self.request_fails(device, run, id),
            Event::Departed(device) => self.kill_departed(device),
            Event::Heal => self.heal(),
            Event::LookEverywhere => self.look_everywhere(),
            Event::Respell(device) => self.respell(device),
            Event::Rebind => self.rebind(),
        }
    }

    /// Ends all faults; each user asks for a look at the whole folder, as some watcher may have missed something.
    fn heal(&mut self) -> Result<(), String> {
        self.trace.line(format_args!("{:>8} all is healed", self.time_ms));
        self.healed = true;
        self.last_activity_ms = self.time_ms;
        self.plan.loss = 0;
        self.plan.bad_fetches = 0;
        self.plan.missed_hints = 0;
        self.links.heal();
        for a in 0..self.devices.len() {
            self.devices[a].ambushes.clear();
            self.start(a)?;
            if self.plan.has_action("pause") {
                self.set_paused(a, false)?;
            }
            for b in 0..a {
                self.mend(b, a);
            }
        }
        self.at(self.time_ms, Event::LookEverywhere);
        // A scan compares with what is durable: what was published at its start and changed since is found by the next.
        self.at(self.time_ms + SECOND_LOOK_MS, Event::LookEverywhere);
        self.at(self.time_ms + REBIND_MS, Event::Rebind);
        self.expect_respelling();
        Ok(())
    }

    fn look_everywhere(&mut self) -> Result<(), String> {
        self.unrule()?;
        for device in 0..self.devices.len() {
            let path = None;
            self.command(device, Command::Rescan { path })?;
        }
        Ok(())
    }

    fn at(&mut self, at_ms: u64, event: Event) {
        self.next_event += 1;
        self.queue
            .insert((at_ms.max(self.time_ms), self.next_event), event);
    }

    /// Has a device's services do something after a while, unless the daemon dies before.
    fn later(&mut self, device: usize, delay_ms: u64, work: Work) {
        let run = self.devices[device].run;
        self.at(self.time_ms + delay_ms, Event::Daemon { device, run, work });
    }
}
