//! A simulated device: its engine (while running), disk, store and pending service work.

mod config;

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;

use p2p_sync_core::engine::{
    BatchNo, InstallAction, InstallJob, InstallOutcome, InstallResult, LocalChange, Output, OwnLogName,
    OwnLogNotes, OwnLogSize, Status, StoredEvent, SyncEngine,
};
use p2p_sync_core::ids::{ContentHash, DeviceId, GroupId};
use p2p_sync_core::ignore::IgnoreRules;
use p2p_sync_core::rel_path::RelPath;
use p2p_sync_core::signature::key_pair;
use p2p_sync_core::time::{BootInstant, Now};
use p2p_sync_core::tree::{Fingerprint, Installed, Node};
use p2p_sync_folder::ignore_rules::{RuleSource, Rules};
use p2p_sync_folder::installer::{InstallToken, Recovery};
use p2p_sync_folder::journal::OwnLog;
use p2p_sync_folder::scrub::timestamps;

pub use self::config::Settings;
use super::disk::{Disk, Inode, Tree};
use super::plan::Plan;
use super::rng::Rng;
use super::services::{self, NotStarted, Services};
use super::store::{MemoryStore, Tables};

/// Of a hundred turns of a daemon's thread, those in which it pauses: a run takes twice as long if all do.
const PAUSES: u64 = 20;
/// Milliseconds since 1970 at the start of each run; any date would do.
const EPOCH_MS: i64 = 1_750_000_000_000;

/// A device.
#[derive(Debug)]
pub struct Device {
    /// Its place among the devices.
    pub index: usize,
    /// Its key's public half.
    pub id: DeviceId,
    /// The keys that it has lost.
    pub(crate) former_ids: Vec<DeviceId>,
    secret: [u8; 32],
    /// Its settings from the next start on.
    pub settings: Settings,
    /// The engine; `None` while the daemon is down.
    pub engine: Option<SyncEngine>,
    /// Counts starts of the daemon; what belongs to an earlier one is dropped.
    pub run: u32,
    /// Durable state.
    pub store: MemoryStore,
    /// The folder.
    pub disk: Disk,
    /// Which paths it leaves alone.
    pub rules: Arc<Rules>,
    /// The rules that its engine has; they follow an edit of the group's file after a delay.
    pub(crate) engine_rules: Arc<dyn IgnoreRules>,
    /// Outputs that were taken from the engine and are not carried out yet.
    pub(super) polled: VecDeque<Output>,
    /// What of the daemon works on the folder; `None` while it is down.
    pub services: Option<Services>,
    /// How many events this device has made, by its logs. A note in the journal that a crash takes counts only if an old
    /// copy of the store is put back after the same crash, so none is taken here.
    noted: BTreeMap<OwnLogName, OwnLogSize>,
    /// Who may use the members' protocols.
    pub members: BTreeSet<DeviceId>,
    /// What it tells the local network; `None`: nothing.
    pub announced: Option<Option<GroupId>>,
    /// Devices that it keeps dialling.
    pub dials: BTreeSet<usize>,
    /// Installs whose record is not durable yet, with the batch that has it.
    pub unfinished: VecDeque<(BatchNo, InstallToken)>,
    /// New files that are being copied, as far as the watcher knows.
    pub half_copied: BTreeSet<RelPath>,
    /// Those of them that the engine was told of.
    pub told_unfinished: BTreeSet<RelPath>,
    /// Fetches that the engine has cancelled and that are not answered yet.
    pub(super) cancelled: BTreeSet<ContentHash>,
    /// When replaced files are looked at again, milliseconds.
    pub looks_after: BTreeSet<u64>,
    /// What goes wrong between two steps of an install.
    pub ambushes: Vec<Ambush>,
    /// What the scanner found and the engine has not been told yet, oldest first.
    pub reports: VecDeque<super::services::Report>,
    /// Paths whose next report is lost.
    pub loses: Vec<RelPath>,
    /// The newest batch the engine has asked for in this run.
    pub last_batch: BatchNo,
    /// The newest batch that is durable in this run.
    pub durable_batch: BatchNo,
    /// Its clock's error in milliseconds.
    pub skew_ms: i64,
    /// What stood at paths whose deletion was held, as long as they are gone and the user has not answered.
    pub guarded: BTreeMap<RelPath, Installed>,
    /// Whether its user has noticed that deletions are held.
    pub(crate) has_seen_hold: bool,
    pub(crate) has_seen_leftovers: bool,
    /// What its user ever had in his folder by his own doing; `None`: nobody can say any more.
    pub stood: Option<BTreeSet<Node>>,
    /// The files that have rotted on this disk, with their intact versions.
    pub(crate) rotten: BTreeMap<Node, Node>,
    /// Whether somebody undid the mass changes of a device: what stood there before may be published again.
    pub undoes: bool,
    /// Where its user changed something since an install was over there; `None`: nobody can say any more.
    pub changed: Option<BTreeSet<RelPath>>,
    /// The fingerprints that its user's changes left. On a disk with coarse times, an install's can be the same.
    left_by_user: BTreeMap<RelPath, Fingerprint>,
    /// What the journal is to know of its log.
    own_notes: OwnLogNotes,
    /// An old copy of its database.
    pub backup: Option<Tables>,
    /// Another machine with its key, switched off.
    pub twin: Option<Machine>,
    /// Its share of chance.
    pub dice: Rng,
    /// The draws that `dice` had made when its initial files were created.
    pub(crate) skipped: u64,
    /// What its boot clock shows at the start of the run, milliseconds; less than nothing after a restart of the machine.
    boot_offset_ms: i64,
}

/// What a machine has of a device.
#[derive(Debug)]
pub struct Machine {
    tables: Tables,
    disk: Disk,
    noted: BTreeMap<OwnLogName, OwnLogSize>,
    guarded: BTreeMap<RelPath, Installed>,
}

/// What goes wrong after some more steps of installs.
#[derive(Debug, Clone, Copy)]
pub struct Ambush {
    /// Steps until then.
    pub steps: u64,
    /// What happens.
    pub what: AmbushKind,
}

/// See [`Ambush`].
#[derive(Debug, Clone, Copy)]
pub enum AmbushKind {
    /// A user changes the path.
    Meddle {
        /// The happening's index in the plan.
        index: usize,
    },
    /// The daemon dies.
    Die {
        /// Until when, milliseconds.
        until: u64,
        /// Whether the machine dies with it.
        power: bool,
    },
}

/// Compiles patterns into ignore rules.
///
/// # Panics
/// If a pattern makes no sense.
#[must_use]
pub fn rules(patterns: &[&str]) -> Arc<Rules> {
    let patterns = patterns.iter().map(|pattern| (*pattern).to_owned()).collect();
    let source = RuleSource::new(false, patterns, "/nowhere".as_ref());
    Arc::new(source.read().expect("the patterns make sense"))
}

impl Device {
    /// Makes a device whose daemon does not run yet.
    #[must_use]
    pub fn new(index: usize, plan: &Plan, rng: &mut Rng) -> Self {
        let secret = rng.bytes32();
        Self {
            index,
            id: DeviceId::new(key_pair(&secret).verifying_key().to_bytes()),
            former_ids: Vec::new(),
            secret,
            settings: Settings::of(plan),
            engine: None,
            run: 0,
            store: MemoryStore::default(),
            disk: Disk::new(plan.devices[index].disk, rng.bits()),
            rules: rules(&[]),
            engine_rules: rules(&[]),
            polled: VecDeque::new(),
            services: None,
            noted: BTreeMap::new(),
            members: BTreeSet::new(),
            announced: None,
            dials: BTreeSet::new(),
            unfinished: VecDeque::new(),
            half_copied: BTreeSet::new(),
            told_unfinished: BTreeSet::new(),
            cancelled: BTreeSet::new(),
            looks_after: BTreeSet::new(),
            ambushes: Vec::new(),
            reports: VecDeque::new(),
            loses: Vec::new(),
            last_batch: BatchNo(0),
            durable_batch: BatchNo(0),
            skew_ms: plan.devices[index].skew_ms,
            guarded: BTreeMap::new(),
            has_seen_hold: false,
            has_seen_leftovers: false,
            stood: Some(BTreeSet::new()),
            rotten: BTreeMap::new(),
            undoes: false,
            changed: Some(BTreeSet::new()),
            left_by_user: BTreeMap::new(),
            own_notes: OwnLogNotes::default(),
            backup: None,
            twin: None,
            dice: Rng::new(rng.bits()),
            skipped: 0,
            boot_offset_ms: i64::try_from(rng.below(1_000_000)).unwrap_or(0),
        }
    }

    /// Returns the present as this device sees it.
    #[must_use]
    pub fn now(&self, time_ms: u64) -> Now {
        // No system takes a time before 1970, and the clock of one that is near it goes on, too.
        let since_start = i64::try_from(time_ms).unwrap_or(0);
        let wall = (EPOCH_MS + since_start + self.skew_ms).max(since_start);
        Now {
            boot: BootInstant::from_millis(time_ms.saturating_add_signed(self.boot_offset_ms)),
            wall_ms: u64::try_from(wall).unwrap_or(0),
        }
    }

    /// Returns when, in the run's time, this device reaches an instant.
    #[must_use]
    pub const fn time_of(&self, instant: BootInstant) -> u64 {
        instant
            .as_millis()
            .saturating_add_signed(self.boot_offset_ms.saturating_neg())
    }

    /// Draws how often one of its threads passes a moment at which others could act.
    pub fn draw_passes(&mut self, most: u64) -> u64 {
        let few = self.dice.below(most);
        if self.dice.percent(PAUSES) { few } else { u64::MAX }
    }

    /// Sets the clocks of its disk.
    pub fn set_time(&self, time_ms: u64) {
        self.disk.set_time(self.now(time_ms), time_ms);
    }

    /// Looks at what the last run left half done, and makes the engine of a new run.
    ///
    /// # Errors
    /// [`NotStarted`]; the daemon dies after so many `calls` to the disk.
    pub fn start(&mut self, time_ms: u64, calls: Option<u64>) -> Result<Recovery, NotStarted> {
        self.set_time(time_ms);
        let opened = services::open(&self.disk, calls)?;
        let journal = opened.journal.clone();
        for (log, size) in &self.noted {
            // If it cannot, it is dead, and the next start does it.
            let _ = journal.note_own_log(OwnLog::from(*log), *size);
        }
        let (services, recovery) = Services::start(
            opened,
            self.store.durable(),
            &self.rules,
            self.settings.keeps_saves,
        )?;
        self.services = Some(services);
        self.run += 1;
        self.last_batch = BatchNo(0);
        self.durable_batch = BatchNo(0);
        let seed = self.dice.bytes32();
        let timestamps = self
            .root()
            .map(|root| timestamps(&root))
            .map_err(NotStarted::Refused)?;
        let config = self.config(seed, timestamps);
        self.engine = Some(self.bound(config, &journal));
        Ok(recovery)
    }

    /// Returns the group that the store knows.
    #[must_use]
    pub fn group_in_store(&self) -> Option<GroupId> {
        let engine = SyncEngine::new(self.passive(), self.store.recover());
        engine.own_log_name().map(|(group, _)| group)
    }

    /// Returns what the journal is to remember of the own events that are durable, as the daemon's event loop does.
    pub fn note_own_log(&mut self) -> Option<(OwnLogName, OwnLogSize)> {
        let engine = self.engine.as_mut()?;
        let noted = &self.noted;
        let known = |log: &OwnLogName| noted.get(log).copied().unwrap_or_default();
        let note = self.own_notes.durable(self.durable_batch, engine, known);
        self.noted.extend(note);
        note
    }

    /// A batch is on its way to the store.
    pub fn issued(&mut self, no: BatchNo) {
        if let Some(engine) = &self.engine {
            self.own_notes.issued(no, engine);
        }
    }

    /// The daemon dies; `survivors` of the batches on their way became durable.
    pub fn crash(&mut self, survivors: usize) {
        self.engine = None;
        self.polled.clear();
        self.services = None;
        self.run += 1;
        self.store.crash(survivors);
        if !self.store.durable().settings.contains_key("deletions_held") {
            // It died before that was durable, and nobody was told.
            self.guarded.clear();
        }
        self.members.clear();
        self.announced = None;
        self.dials.clear();
        self.unfinished.clear();
        self.looks_after.clear();
        self.half_copied.clear();
        self.told_unfinished.clear();
        self.cancelled.clear();
        self.reports.clear();
    }

    /// The machine dies: what is not on the disk is lost, and the boot clock begins anew. Returns what users lost.
    pub fn power_cut(&mut self, time_ms: u64) -> super::disk::Loss {
        self.set_time(time_ms);
        let all = |disk: &Disk| {
            let mut all = Tree::clone(&disk.tree());
            all.extend(disk.aside());
            all
        };
        let before = all(&self.disk);
        // Whatever the disk lost has changed, too.
        self.changed = None;
        let loss = self.disk.power_cut(&mut self.dice);
        if loss.of_users {
            // What is back, or torn, is as its user left it; also what an install took out of the folder just now.
            let is_changed = |(path, inode): &(&RelPath, &Inode)| before.get(path) != Some(inode);
            let now = all(&self.disk);
            let changed = now.iter().filter(is_changed);
            let changed: Vec<Node> = changed.map(|(_, inode)| inode.entry().node).collect();
            self.stood
                .iter_mut()
                .for_each(|stood| stood.extend(changed.clone()));
        }
        let since_boot = self.dice.between(2_000, 60_000);
        let offset = since_boot.wrapping_sub(time_ms).cast_signed();
        self.boot_offset_ms = offset;
        // A torn file may hold now what was emptied elsewhere.
        self.note_what_is_back();
        loss
    }

    /// State and key are lost; the folder stays.
    pub fn lose_state(&mut self) {
        self.former_ids.push(self.id);
        self.secret = self.dice.bytes32();
        self.id = DeviceId::new(key_pair(&self.secret).verifying_key().to_bytes());
        self.store = MemoryStore::default();
        self.backup = None;
        self.guarded.clear();
        self.stood = None;
        self.changed = None;
    }

    /// Another machine with the same key takes this one's place; if there is none, this one is copied. Nothing happens while
    /// the daemon runs, or before it came to a group.
    pub fn exchange(&mut self) {
        if self.engine.is_some() || self.group_in_store().is_none() {
            return;
        }
        let here = Machine {
            tables: self.store.durable().clone(),
            disk: self.disk.copied(),
            noted: self.noted.clone(),
            guarded: self.guarded.clone(),
        };
        if let Some(other) = self.twin.replace(here) {
            self.store.restore(other.tables);
            self.disk = other.disk;
            self.noted = other.noted;
            self.guarded = other.guarded;
        }
    }

    /// Returns this device's disk, and that of the other machine with its key.
    pub fn disks(&self) -> impl Iterator<Item = &Disk> {
        std::iter::once(&self.disk).chain(self.twin.as_ref().map(|twin| &twin.disk))
    }

    /// Says whether the other machine with this key has an event.
    #[must_use]
    pub fn twin_has(&self, event: &StoredEvent) -> bool {
        let events = self.twin.iter().flat_map(|twin| twin.tables.events.values());
        events.into_iter().any(|other| other.id == event.id)
    }

    /// The database becomes an old copy of itself, if there is one.
    pub fn restore_backup(&mut self) -> bool {
        let Some(tables) = self.backup.clone() else {
            return false;
        };
        self.store.restore(tables);
        self.guarded.clear();
        self.stood = None;
        self.changed = None;
        true
    }

    /// Takes the folder as it is, with the log as it is in the store; what the option `--rebind` does at a start.
    pub fn rebind(&mut self) {
        let engine = SyncEngine::new(self.passive(), self.store.recover());
        if let Some(log) = engine.own_log_name() {
            self.noted.insert(log, engine.own_log_size());
        }
        self.store.put_back_alone(self.store.durable().clone());
    }

    /// Lets a user's changes follow the jobs that move ignored files or whole directories.
    pub(super) fn note_untracked_moves(&mut self, jobs: &[InstallJob]) {
        for job in jobs {
            if let (InstallAction::Move { from, entry, .. }, Some(changed)) = (&job.action, &mut self.changed)
                && entry.node.is_dir()
            {
                let inside = changed.iter().filter(|path| *path == from || path.is_below(from));
                let moved = inside
                    .map(|path| [job.path.as_bytes(), &path.as_bytes()[from.as_bytes().len()..]].concat());
                let moved: Vec<RelPath> = moved.filter_map(|path| RelPath::parse(path).ok()).collect();
                changed.extend(moved);
            }
        }
    }

    /// Notes what installs did; what a user did there since is still his.
    pub fn note_installed(&mut self, results: &[InstallResult]) {
        for result in results {
            let now = self.disk.fingerprint(&result.path);
            let is_it = |(now, told): (Fingerprint, Fingerprint)| {
                let ctime_ns = told.ctime_ns;
                told == now || ctime_ns == 0 && told == Fingerprint { ctime_ns, ..now }
            };
            let is_still = match result.outcome {
                InstallOutcome::Done(told) => told == now || now.zip(told).is_some_and(is_it),
                _ => false,
            };
            // An install holds its directory open, so the file ends up wherever a user has just moved that.
            if let InstallOutcome::Done(Some(told)) = result.outcome
                && !is_still
                && let (Some(stood), Some(changed)) = (&mut self.stood, &self.changed)
            {
                let tree = self.disk.tree();
                let moved = tree.iter().filter(|(path, inode)| {
                    inode.number == told.ino
                        && **path != result.path
                        && path.parent().is_some_and(|dir| changed.contains(&dir))
                });
                stood.extend(moved.map(|(_, inode)| inode.entry().node));
            }
            let is_users = now.is_some() && self.left_by_user.remove(&result.path) == now;
            if is_still
                && !is_users
                && let Some(changed) = &mut self.changed
            {
                changed.remove(&result.path);
            }
        }
    }

    /// Says whether an automatic lock on a path is for something that its user did; so is one for what gave way to a directory
    /// that he needed, or lay below one that he took away.
    #[must_use]
    pub fn has_changed(&self, path: &RelPath) -> bool {
        self.changed.as_ref().is_none_or(|changed| {
            let is_gone = self.disk.lstat(path).is_none();
            let at_or_below = |other: &RelPath| other == path || other.is_below(path);
            changed.iter().any(at_or_below)
                || is_gone && path.ancestors().any(|above| changed.contains(&above))
        })
    }

    /// Notes what a user has at these paths, and below them, by his own doing.
    pub fn note_user(&mut self, paths: &[RelPath]) {
        let below = paths.iter().flat_map(|path| self.disk.below(path));
        let all: BTreeSet<RelPath> = paths.iter().cloned().chain(below).collect();
        self.changed
            .iter_mut()
            .for_each(|changed| changed.extend(all.iter().cloned()));
        let prints = all
            .iter()
            .filter_map(|path| Some((path.clone(), self.disk.fingerprint(path)?)));
        self.left_by_user.extend(prints);
        let stand = all
            .into_iter()
            .filter_map(|path| Some(self.disk.lstat(&path)?.entry().node));
        let mut stand: Vec<Node> = stand.collect();
        // A user who moves a rotten file moves the version that it was.
        let intact: Vec<Node> = stand
            .iter()
            .filter_map(|node| self.rotten.get(node))
            .cloned()
            .collect();
        stand.extend(intact);
        if paths.is_empty() {
            // He wrote to a file that was taken away under him.
            stand.extend(self.disk.aside().values().map(|inode| inode.entry().node));
            // It may be back already.
            let taken = self.disk.taken().and_then(|ino| self.disk.inode(ino));
            stand.extend(taken.map(|inode| inode.entry().node));
        }
        self.stood
            .iter_mut()
            .for_each(|stood| stood.extend(stand.clone()));
    }

    /// Notes the deletions that the user is asked about.
    pub fn note_held(&mut self) {
        let asking = self.engine.iter().filter(|it| it.status().deletions_held > 0);
        let held = asking.flat_map(SyncEngine::held_deletions);
        let rows = held.filter_map(|path| {
            let row = self.store.durable().installed.get(path)?;
            Some((path.clone(), row.clone()))
        });
        self.guarded.extend(rows);
        // The engine has not heard yet of what is back.
        self.note_what_is_back();
    }

    /// Returns which files are not finished after these were looked at, as the daemon's event loop does.
    #[must_use]
    pub fn unfinished_after(&self, changes: &[LocalChange]) -> BTreeSet<RelPath> {
        let mut now = self.told_unfinished.clone();
        for change in changes {
            if change
                .after
                .as_ref()
                .is_none_or(|after| !after.entry.node.is_dir())
            {
                now.retain(|path| !path.is_below(&change.path));
            }
            if change.after.is_some() && self.half_copied.contains(&change.path) {
                now.insert(change.path.clone());
            } else {
                now.remove(&change.path);
            }
        }
        now
    }

    /// Drops the notes of paths that hold something again, and of what stands elsewhere, even if only for an instant: it
    /// passes for renamed.
    pub fn note_what_is_back(&mut self) {
        let (disk, tree) = (&self.disk, self.disk.tree());
        let is_elsewhere = |row: &Installed| {
            let same = |ino, node| ino == row.fingerprint.ino || node == row.entry.node;
            tree.values().any(|inode| same(inode.number, inode.entry().node))
        };
        self.guarded
            .retain(|path, row| disk.lstat(path).is_none() && !is_elsewhere(row));
    }

    /// Returns the engine's own words about itself; the default while it is down.
    #[must_use]
    pub fn status(&self) -> Status {
        self.engine.as_ref().map(SyncEngine::status).unwrap_or_default()
    }
}
