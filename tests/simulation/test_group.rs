//! A scripted group of engines without randomness, loss or delay: the test supplies each input and sets the clock.
//! Writes, fetches and installs complete at once, unless the test overrides that or another file blocks them.

mod events;
mod file;
mod installed;
mod large;
mod restarts;
mod time;

use std::cell::Cell;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::rc::Rc;

use p2p_sync_core::access::{Role, Scopes};
use p2p_sync_core::engine::purging::PurgeJob;
use p2p_sync_core::engine::scrub::ScrubJob;
use p2p_sync_core::engine::{
    Command, CommandError, CommandId, DELETE_GUARD, EngineConfig, FetchChanges, FoundBy, InboundId, Input,
    InstallJob, InstallOutcome, InstallResult, LocalChange, Notification, Observed, Output, Recovered, Reply,
    Request, RequestFailed, RequestId, Response, ScanNo, Summary, SyncEngine,
};
use p2p_sync_core::ids::{DeviceId, GroupId};
use p2p_sync_core::ledger::Person;
use p2p_sync_core::rel_path::RelPath;
use p2p_sync_core::time::{BootInstant, Now};
use p2p_sync_sim::store::MemoryStore;
use p2p_sync_sim::ticket;
use p2p_sync_sim::trace::{Sink, Trace};

use self::installed::fingerprint_after;
use crate::fake_folder::FakeFolder;

pub(crate) use self::file::{File, directory};

/// Milliseconds since 1970 at the start; any date would do.
pub(crate) const EPOCH_MS: u64 = 1_750_000_000_000;

/// Says whether a question is lost: who asks, whom, what.
type LosesQuestion = Box<dyn FnMut(usize, usize, &Request) -> bool>;
/// Says whether an answer is lost, by who asked.
type LosesAnswer = Box<dyn FnMut(usize, &Response) -> bool>;
/// Returns what is answered in the place of who is asked, if anything: who asks, what.
type ForgesAnswer = Box<dyn FnMut(usize, &Request) -> Option<Response>>;

/// The outputs that wait until the group or the test carries them out.
#[derive(Default)]
pub(crate) struct Jobs {
    summaries: VecDeque<(DeviceId, Summary)>,
    pub(crate) scrubs: VecDeque<ScrubJob>,
    pub(crate) purge: Option<PurgeJob>,
    pub(crate) fetch_changes: FetchChanges,
}

/// One engine with what it asked for.
pub(crate) struct TestDevice {
    pub(crate) config: EngineConfig,
    pub(crate) engine: SyncEngine,
    pub(crate) store: MemoryStore,
    /// Installs that were asked for.
    pub(crate) installs: Vec<InstallJob>,
    /// What stands on its disk.
    pub(crate) folder: FakeFolder,
    /// Contents that were fetched.
    pub(crate) fetched: usize,
    pub(crate) replies: Vec<Result<Reply, CommandError>>,
    /// What it tells the local network.
    pub(crate) announced: Option<Option<GroupId>>,
    /// What the next full scan that it asks for finds.
    pub(crate) next_scan: Vec<(RelPath, Option<File>)>,
    /// Directories that it finds besides, with their inodes.
    pub(crate) next_dirs: Vec<(RelPath, u64)>,
    /// The newest full scan that it asked for.
    pub(crate) scan_asked: ScanNo,
    pub(crate) dialed: Vec<String>,
    /// What it told its users.
    pub(crate) notified: Vec<Notification>,
    pub(crate) jobs: Jobs,
    /// Paths that it wants looked at again.
    pub(crate) rescans: Vec<RelPath>,
}

impl TestDevice {
    pub(crate) fn id(&self) -> DeviceId {
        self.engine.device()
    }

    pub(crate) fn group(&self) -> Option<GroupId> {
        self.engine.status().group
    }

    pub(crate) fn secret(&self) -> [u8; 32] {
        self.config.secret
    }
}

/// See the module.
pub(crate) struct TestGroup {
    pub(crate) devices: Vec<TestDevice>,
    clock: Rc<Cell<u64>>,
    trace: Trace,
    inbox: VecDeque<(usize, Input)>,
    questions: BTreeMap<InboundId, (usize, RequestId)>,
    next: u64,
    /// The devices whose deadline [`TestGroup::pass`] has to poll again.
    changed: BTreeSet<usize>,
    /// Whether fetched contents come with the next step of the clock, and those that are under way.
    pub(crate) fetches_late: bool,
    late: Vec<(usize, Input)>,
    pub(crate) loses_question: LosesQuestion,
    /// While set, questions that are lost, or their answers, fail only when their askers give up.
    pub(crate) is_silent: bool,
    pub(crate) loses_answer: LosesAnswer,
    pub(crate) forges_answer: ForgesAnswer,
    /// Says whether a summary is lost, by sender and recipient.
    pub(crate) loses_summary: Box<dyn FnMut(usize, usize) -> bool>,
    /// While set, responses wait here until the test delivers them.
    pub(crate) delayed_responses: Option<Vec<(usize, Input)>>,
    /// Whether devices that are connected are on the same local network.
    pub(crate) near: bool,
    /// Answers to questions that the test itself asked.
    pub(crate) answers: BTreeMap<InboundId, Response>,
    /// While set, nothing that is asked for is fetched.
    pub(crate) holds_fetches: bool,
    /// While set, no file is hashed.
    pub(crate) holds_scrubs: bool,
    /// While set, no full scan that is asked for is made.
    pub(crate) holds_scans: bool,
    /// While set, installs that are asked for wait for [`TestGroup::let_install`].
    pub(crate) holds_installs: bool,
    held_installs: Vec<(usize, Vec<InstallJob>)>,
    /// While set, this comes of every install.
    pub(crate) refuses: Option<InstallOutcome>,
    /// What the scanner sees in the middle of the next install that is refused.
    pub(crate) glimpse: Vec<(RelPath, Option<File>)>,
}

impl TestGroup {
    /// Starts `count` engines that are not connected; devices are in the order of their ids.
    pub(crate) fn new(count: u8, trust_lan: bool) -> Self {
        let mut devices: Vec<TestDevice> = (1..=count).map(|seed| device(seed, trust_lan)).collect();
        devices.sort_by_key(TestDevice::id);
        let mut peers = Self {
            devices,
            clock: Rc::new(Cell::new(1_000)),
            trace: Trace::new(Sink::Drop, 0),
            inbox: VecDeque::new(),
            questions: BTreeMap::new(),
            next: 0,
            changed: BTreeSet::new(),
            fetches_late: false,
            late: Vec::new(),
            loses_question: Box::new(|_, _, _| false),
            is_silent: false,
            loses_answer: Box::new(|_, _| false),
            forges_answer: Box::new(|_, _| None),
            loses_summary: Box::new(|_, _| false),
            delayed_responses: None,
            near: true,
            answers: BTreeMap::new(),
            holds_fetches: false,
            holds_scrubs: false,
            holds_scans: false,
            holds_installs: false,
            held_installs: Vec::new(),
            refuses: None,
            glimpse: Vec::new(),
        };
        for index in 0..peers.devices.len() {
            peers.tell(index, Input::Start { installs: vec![] });
        }
        peers
    }

    pub(crate) fn now_ms(&self) -> u64 {
        self.clock.get()
    }

    /// The clock, for those who lose things up to some time.
    pub(crate) fn clock(&self) -> Rc<Cell<u64>> {
        self.clock.clone()
    }

    /// What a device is called.
    pub(crate) fn name(&self, index: usize) -> String {
        self.devices[index].config.name.clone()
    }

    /// Gives an input, and everybody what follows from it at once.
    pub(crate) fn tell(&mut self, index: usize, input: Input) {
        self.inbox.push_back((index, input));
        self.settle();
    }

    /// Makes the installs that were held.
    pub(crate) fn let_install(&mut self) {
        self.holds_installs = false;
        for (index, jobs) in std::mem::take(&mut self.held_installs) {
            self.take(index, Output::Install(jobs, Box::default()));
        }
        self.settle();
    }

    pub(crate) fn connect(&mut self, a: usize, b: usize) {
        for (one, other) in [(a, b), (b, a)] {
            let device = self.devices[other].id();
            let address = ticket::address(other);
            let local = true;
            self.tell(
                one,
                Input::Connected {
                    device,
                    address,
                    local,
                    near: self.near,
                },
            );
        }
    }

    pub(crate) fn disconnect(&mut self, a: usize, b: usize) {
        for (one, other) in [(a, b), (b, a)] {
            let device = self.devices[other].id();
            self.tell(one, Input::Disconnected { device });
        }
    }

    pub(crate) fn command(&mut self, index: usize, command: impl Into<Command>) -> CommandId {
        self.next += 1;
        let (id, command) = (CommandId(self.next), command.into());
        self.tell(index, Input::Command { id, command });
        id
    }

    /// Takes the newest reply of a device.
    pub(crate) fn reply(&mut self, index: usize) -> Result<Reply, CommandError> {
        self.devices[index].replies.pop().expect("a reply")
    }

    /// Makes an invite at one and returns its ticket.
    pub(crate) fn invite(&mut self, index: usize, role: Role) -> String {
        self.invite_to(index, role, Scopes::whole())
    }

    /// As [`TestGroup::invite`], to write in these parts of the folder only.
    pub(crate) fn invite_to(&mut self, index: usize, role: Role, scopes: Scopes) -> String {
        self.invite_person(index, role, scopes, None)
    }

    /// As [`TestGroup::invite_to`], for a device of this person.
    pub(crate) fn invite_person(
        &mut self,
        index: usize,
        role: Role,
        scopes: Scopes,
        person: Option<Person>,
    ) -> String {
        self.next += 1;
        let mut secret = [0; 32];
        secret[..8].copy_from_slice(&self.next.to_be_bytes());
        let (expires_ms, max_uses) = (None, 1);
        self.command(
            index,
            Command::CreateInvite {
                role,
                expires_ms,
                max_uses,
                scopes,
                person,
                secret,
            },
        );
        let Some(Ok(Reply::Invited { group, secret })) = self.devices[index].replies.pop() else {
            panic!("no invite");
        };
        ticket::print(group, secret, &[index])
    }

    /// Two connected members of one group.
    pub(crate) fn pair() -> Self {
        Self::pair_as(Role::Editor)
    }

    /// Two connected members of one group, the second in this role.
    pub(crate) fn pair_as(role: Role) -> Self {
        let mut peers = Self::new(2, false);
        let ticket = peers.invite(0, role);
        peers.connect(0, 1);
        peers.command(1, Command::Join { ticket });
        peers.pass(10_000);
        assert_eq!(peers.devices[0].group(), peers.devices[1].group());
        peers
    }

    /// Tells an engine what its scanner found now.
    pub(crate) fn report(&mut self, index: usize, found: &[(RelPath, Option<File>)]) {
        self.found(index, observed(found), FoundBy::Look);
    }

    /// As [`TestGroup::report`], of what the watcher told of.
    pub(crate) fn witness(&mut self, index: usize, found: &[(RelPath, Option<File>)]) {
        self.found(index, observed(found), FoundBy::Watcher);
    }

    /// Tells an engine that its scanner found directories.
    pub(crate) fn report_dirs(&mut self, index: usize, dirs: &[RelPath]) {
        self.report_dirs_as(index, dirs, 0);
    }

    /// As [`TestGroup::report_dirs`], with this inode.
    pub(crate) fn report_dirs_as(&mut self, index: usize, dirs: &[RelPath], ino: u64) {
        let found = dirs.iter().map(|dir| (dir.clone(), Some(directory(ino))));
        self.found(index, found.collect(), FoundBy::Look);
    }

    /// Ends a full scan that found directories, with this inode, and whatever it told before.
    pub(crate) fn scan_dirs(&mut self, index: usize, dirs: &[RelPath], ino: u64) {
        let found = dirs.iter().map(|dir| (dir.clone(), Some(directory(ino))));
        self.found(index, found.collect(), FoundBy::Scan);
        self.scan(index, &[]);
    }

    /// Tells an engine what a full scan found now.
    pub(crate) fn scan(&mut self, index: usize, found: &[(RelPath, Option<File>)]) {
        self.part_of_scan(index, found);
        let no = self.devices[index].scan_asked;
        self.tell(index, Input::ScanFinished(no));
    }

    /// Tells an engine what a full scan found that goes on.
    pub(crate) fn part_of_scan(&mut self, index: usize, found: &[(RelPath, Option<File>)]) {
        self.found(index, observed(found), FoundBy::Scan);
    }

    pub(crate) fn found(&mut self, index: usize, found: Vec<(RelPath, Option<Observed>)>, found_by: FoundBy) {
        let changes = self.changes(index, found, found_by);
        self.tell(index, Input::LocalChanges(changes, None));
    }

    fn changes(
        &mut self,
        index: usize,
        found: Vec<(RelPath, Option<Observed>)>,
        found_by: FoundBy,
    ) -> Vec<LocalChange> {
        let seen_at = self.now().boot;
        let folder = &mut self.devices[index].folder;
        let changes = found.into_iter().map(|(path, after)| {
            folder.set(&path, after.as_ref().map(|after| &after.entry.node));
            LocalChange {
                path,
                seen_at,
                after,
                found_by,
            }
        });
        changes.collect()
    }

    pub(crate) fn now(&self) -> Now {
        Now {
            boot: BootInstant::from_millis(self.now_ms()),
            wall_ms: EPOCH_MS + self.now_ms(),
        }
    }

    /// Lets everybody take what was said to him.
    fn settle(&mut self) {
        while let Some((index, input)) = self.inbox.pop_front() {
            let now = self.now();
            let device = &mut self.devices[index];
            device.engine.handle(input, now, device.store.durable());
            self.drain(index);
        }
    }

    fn drain(&mut self, index: usize) {
        self.changed.insert(index);
        while let Some(output) = self.devices[index].engine.poll_output() {
            let shown: &dyn std::fmt::Debug = match &output {
                Output::Install(jobs, _) => &("Install", jobs),
                output => output,
            };
            self.trace
                .line(format_args!("{} {index} > {shown:?}", self.clock.get()));
            self.take(index, output);
        }
        self.deliver_summaries(index);
        if self.hash_files(index) {
            self.drain(index);
        }
    }

    fn take(&mut self, index: usize, output: Output) {
        let device = &mut self.devices[index];
        match output {
            Output::Persist(batch) => {
                let no = batch.no;
                device.store.push(batch);
                device.store.commit_next();
                self.inbox.push_back((index, Input::Persisted(no)));
            }
            Output::Request { to, id, request } => self.ask(index, to, id, request),
            Output::Respond { id, response } => {
                if let Some((asker, question)) = self.questions.remove(&id) {
                    let lost = (self.loses_answer)(asker, &response);
                    if lost && self.is_silent {
                        return;
                    }
                    let result = if lost { Err(RequestFailed) } else { Ok(response) };
                    let answer = Input::Response { id: question, result };
                    match &mut self.delayed_responses {
                        Some(delayed) => delayed.push((asker, answer)),
                        None => self.inbox.push_back((asker, answer)),
                    }
                } else {
                    self.answers.insert(id, response);
                }
            }
            Output::Fetch(_) if self.holds_fetches => {}
            Output::Install(jobs, _) if self.holds_installs => self.held_installs.push((index, jobs)),
            Output::Install(jobs, _) if self.refuses.is_some() => {
                let outcome = self.refuses.clone().into_iter().cycle();
                let results = jobs.into_iter().zip(outcome);
                let results = results.map(|(job, outcome)| InstallResult {
                    path: job.path,
                    outcome,
                    made: Vec::new(),
                    date_ns: 0,
                });
                self.inbox.push_back((index, Input::Installed(results.collect())));
                let seen = std::mem::take(&mut self.glimpse).into_iter();
                let seen = seen.map(|(path, file)| (path, file.map(File::observed)));
                let changes = self.changes(index, seen.collect(), FoundBy::Look);
                self.inbox.push_back((index, Input::LocalChanges(changes, None)));
            }
            Output::Fetch(jobs) => {
                device.fetched += jobs.len();
                let contents = jobs.iter().map(|job| job.content).collect();
                let input = Input::Fetched(contents);
                if self.fetches_late {
                    self.late.push((index, input));
                } else {
                    self.inbox.push_back((index, input));
                }
            }
            Output::Install(jobs, _) => {
                let first = device.installs.len();
                let results = jobs.iter().enumerate();
                let results = results
                    .map(|(i, job)| {
                        let refusal = device.folder.refusal(job);
                        let (outcome, made) = refusal.map_or_else(
                            || {
                                let done =
                                    InstallOutcome::Done(fingerprint_after(job, 1_000_000 + first + i));
                                (done, device.folder.install(job))
                            },
                            |outcome| (outcome, Vec::new()),
                        );
                        InstallResult {
                            path: job.path.clone(),
                            outcome,
                            made,
                            date_ns: 0,
                        }
                    })
                    .collect();
                device.installs.extend(jobs);
                self.inbox.push_back((index, Input::Installed(results)));
            }
            Output::Scan(no) => {
                device.scan_asked = no;
                if self.holds_scans {
                    return;
                }
                let dirs = std::mem::take(&mut device.next_dirs).into_iter();
                let dirs = dirs.map(|(path, ino)| (path, Some(directory(ino))));
                let found = std::mem::take(&mut device.next_scan).into_iter();
                let found = found.map(|(path, file)| (path, file.map(File::observed)));
                let found = dirs.chain(found);
                let changes = self.changes(index, found.collect(), FoundBy::Scan);
                self.inbox.push_back((index, Input::LocalChanges(changes, None)));
                self.inbox.push_back((index, Input::ScanFinished(no)));
            }
            Output::Reply { reply, .. } => device.replies.push(reply),
            Output::Rescan(paths) => device.rescans.extend(paths),
            Output::Look { no, .. } => self.inbox.push_back((index, Input::Looked(no))),
            Output::Announce { group } => device.announced = Some(group),
            Output::Dial { address } => device.dialed.push(address),
            Output::Summary(to, summary) => device.jobs.summaries.push_back((to, summary)),
            Output::Scrub(job) => device.jobs.scrubs.push_back(job),
            Output::Purge(job) => device.jobs.purge = Some(job),
            Output::FetchChanges(changes) => {
                let all = &mut device.jobs.fetch_changes;
                all.cancelled.extend(changes.cancelled);
                all.urgent.extend(changes.urgent);
                all.recent.extend(changes.recent);
            }
            Output::KeptBack(_)
            | Output::Merge(_)
            | Output::Merged(_)
            | Output::Damage(_)
            | Output::Scrubbed(_)
            | Output::Gossip(_)
            | Output::Members(_)
            | Output::SeekLan
            | Output::Undial { .. }
            | Output::DropContent(_) => {}
            Output::Notify(notification) => self.devices[index].notified.push(notification),
        }
    }

    fn ask(&mut self, asker: usize, to: DeviceId, id: RequestId, request: Request) {
        if let Some(forged) = (self.forges_answer)(asker, &request) {
            let result = Ok(forged);
            self.inbox.push_back((asker, Input::Response { id, result }));
            return;
        }
        let asked = self.devices.iter().position(|device| device.id() == to);
        let asked = asked.filter(|asked| !(self.loses_question)(asker, *asked, &request));
        let Some(asked) = asked else {
            if self.is_silent {
                return;
            }
            let result = Err(RequestFailed);
            self.inbox.push_back((asker, Input::Response { id, result }));
            return;
        };
        self.next += 1;
        let inbound = InboundId(self.next);
        self.questions.insert(inbound, (asker, id));
        let (id, from) = (inbound, self.devices[asker].id());
        self.inbox
            .push_back((asked, Input::Request { from, id, request }));
    }
}

fn observed(found: &[(RelPath, Option<File>)]) -> Vec<(RelPath, Option<Observed>)> {
    let found = found.iter();
    found
        .map(|(path, file)| (path.clone(), file.map(File::observed)))
        .collect()
}

fn device(seed: u8, trust_lan: bool) -> TestDevice {
    let config = EngineConfig {
        trust_lan,
        lan_pairing: true,
        delete_guard: Some(DELETE_GUARD),
        mass_guard: Some(DELETE_GUARD),
        ..EngineConfig::passive([seed; 32], [seed; 32], format!("device {seed}"))
    };
    TestDevice {
        engine: SyncEngine::new(config.clone(), Recovered::default()),
        config,
        store: MemoryStore::default(),
        installs: Vec::new(),
        folder: FakeFolder::default(),
        fetched: 0,
        replies: Vec::new(),
        announced: None,
        next_scan: Vec::new(),
        next_dirs: Vec::new(),
        scan_asked: ScanNo::default(),
        rescans: Vec::new(),
        jobs: Jobs::default(),
        dialed: Vec::new(),
        notified: Vec::new(),
    }
}
