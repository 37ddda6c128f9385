//! Purges: an admin's order to erase the past versions of one file on every device.
//!
//! **A purge never touches a current file, and a device confirms it only after erasing. Without its own user's approval, a device
//! erases the versions of at most [`MAX_FILES`] files a week, and none while a mass change is held.** Each device enforces this
//! by its own clock, so a compromised admin cannot lift the bound.
//!
//! The caller carries out one [`PurgeJob`] at a time. Erasing is idempotent, and is repeated after a crash.

mod state;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use self::state::Order;
use super::lineage::former_versions;
use super::{CommandError, CommandId, Context, Output, Parts, Phase, Reply, StateView, Store, SyncEngine};
use crate::access::Role;
use crate::fold::Version;
use crate::ids::{ContentHash, DeviceId, EventId, ShortId};
use crate::ledger::annotation::purge::{MAX_IDS, Purge, PurgeDone};
use crate::ledger::{Annotation as _, EventKind, VerifiedEvent};
use crate::rel_path::RelPath;
use crate::time::{BootInstant, Hlc, Now};

/// The number of files whose versions a device erases in a week without approval.
pub const MAX_FILES: u64 = 10;
const WINDOW_MS: u64 = 7 * 24 * 3_600_000;
/// The delay before a purge that had to wait is checked again; it doubles up to [`MAX_RETRY`].
const MIN_RETRY: Duration = Duration::from_millis(500);
const MAX_RETRY: Duration = Duration::from_secs(60);
const SETTING: &str = "purges";

/// The progress of a purge on this device.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum PurgeStage {
    /// It runs once the past versions have left the folder.
    Pending = 0,
    /// The guard holds it until this device's user answers.
    Held = 1,
    /// The user has exempted it from the guard.
    Approved = 2,
    /// The user keeps the versions.
    Rejected = 3,
    /// The versions are gone.
    Erased = 4,
}

/// The bytes to erase from old versions and caches.
#[derive(Debug, Clone)]
#[non_exhaustive]
pub struct PurgeJob {
    /// The past contents of the file.
    pub contents: BTreeSet<ContentHash>,
    /// Nothing may be erased if the covered old versions belong to more files than this.
    pub max_files: u64,
    id: EventId,
    path: RelPath,
    before_ms: u64,
    exempt: BTreeSet<ContentHash>,
}

impl PurgeJob {
    /// Returns whether an old version is to be erased: a past content under any name, or an unpublished version of the file.
    #[must_use]
    pub fn covers(&self, path: Option<&RelPath>, content: Option<ContentHash>, kept_at_ms: u64) -> bool {
        let is_earlier = path == Some(&self.path) && kept_at_ms <= self.before_ms;
        content.map_or(is_earlier, |content| {
            self.contents.contains(&content) || is_earlier && !self.exempt.contains(&content)
        })
    }
}

/// The result of a [`PurgeJob`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum PurgeOutcome {
    /// The bytes are durably gone.
    Erased {
        /// The number of files that lost old versions.
        files: u64,
    },
    /// Nothing was erased, because of [`PurgeJob::max_files`].
    OverLimit,
    /// The job must be repeated.
    Failed,
}

/// What a purge of a file would do.
#[derive(Debug, Clone)]
#[non_exhaustive]
pub struct PurgePreview {
    /// The number of distinct past contents.
    pub versions: u64,
    /// Current files that stay: the file, its conflict copies, and files with one of its past contents.
    pub remaining: BTreeSet<RelPath>,
    /// Former names of the file, whose versions are purged too.
    pub former_paths: BTreeSet<RelPath>,
    /// Former names that another file has used as well. Their versions stay unless they are purged by name.
    pub shared_paths: BTreeSet<RelPath>,
}

/// A purge and who has confirmed it.
#[derive(Debug, Clone)]
#[non_exhaustive]
pub struct PurgeReport {
    /// The event that ordered it.
    pub id: EventId,
    /// The purged file.
    pub path: RelPath,
    /// The admin who ordered it.
    pub author: DeviceId,
    /// When it was ordered, in milliseconds since 1970.
    pub time_ms: u64,
    /// Its progress on this device.
    pub stage: PurgeStage,
    /// The members that have erased the versions.
    pub confirmed: Vec<DeviceId>,
    /// The other members.
    pub waiting: Vec<DeviceId>,
}

/// The known purges, oldest first.
#[derive(Debug, Default)]
pub(super) struct Purges {
    orders: Vec<Order>,
    job: Option<PurgeJob>,
    is_running: bool,
    is_dirty: bool,
    retry_at: Option<BootInstant>,
    retry_delay: Duration,
}

impl Purges {
    pub(super) fn recover(settings: &BTreeMap<String, Vec<u8>>) -> Self {
        let orders = settings.get(SETTING).and_then(|bytes| state::decode(bytes).ok());
        Self {
            orders: orders.unwrap_or_default(),
            ..Self::default()
        }
    }

    pub(super) fn forget_group(&mut self) {
        *self = Self {
            is_dirty: !self.orders.is_empty(),
            ..Self::default()
        };
    }

    pub(super) fn deadline(&self) -> Option<(BootInstant, &'static str)> {
        self.retry_at.map(|at| (at, "purge"))
    }

    fn retry_later(&mut self, now: Now) {
        self.retry_delay = (self.retry_delay * 2).clamp(MIN_RETRY, MAX_RETRY);
        self.retry_at = Some(now.boot.after(self.retry_delay));
    }

    const fn changed(&mut self) {
        (self.is_dirty, self.retry_at, self.retry_delay) = (true, None, Duration::ZERO);
    }
}

impl Order {
    const fn is_due(&self) -> bool {
        matches!(self.stage, PurgeStage::Pending | PurgeStage::Approved)
    }

    /// Returns how much of the weekly allowance it uses.
    const fn cost(&self, now: Now) -> u64 {
        if now.wall_ms.saturating_sub(self.erased_at_ms) < WINDOW_MS {
            self.files
        } else {
            0
        }
    }
}

fn content_of(version: &Version) -> Option<ContentHash> {
    version.node()?.content()
}

fn current_contents(path: &RelPath, store: Store<'_>) -> BTreeSet<ContentHash> {
    let state = store.path_state(path).unwrap_or_default();
    state.standing().filter_map(content_of).collect()
}

/// Returns the contents of a file that a purge at `hlc` erases, and those that it leaves.
fn split_contents(
    purge: &Purge,
    hlc: Hlc,
    store: Store<'_>,
) -> (BTreeSet<ContentHash>, BTreeSet<ContentHash>) {
    let (mut past, mut exempt) = (
        BTreeSet::new(),
        &purge.keep | &current_contents(&purge.path, store),
    );
    exempt.insert(ContentHash::of(b""));
    for version in store.versions_of(&purge.path).values() {
        let contents = if version.hlc <= hlc {
            &mut past
        } else {
            &mut exempt
        };
        contents.extend(content_of(version));
    }
    (&past - &exempt, exempt)
}

impl Parts {
    /// Records an event's purge or confirmations, if `tag` is one of theirs.
    pub(super) fn apply_purges(&mut self, tag: u64, event: &VerifiedEvent, log: ShortId, now: Now) {
        let (purges, header) = (&mut self.purges, &event.header);
        if tag == PurgeDone::TAG
            && let Some(PurgeDone(ids)) = event.annotations().pop()
        {
            for order in purges.orders.iter_mut().filter(|order| ids.contains(&order.id)) {
                purges.is_dirty |= order.confirmed.insert(header.author);
            }
        }
        if tag != Purge::TAG || self.merge.replica.role_at(log, header.seq) < Some(Role::Admin) {
            return;
        }
        let Some(purge) = event.annotations::<Purge>().pop() else {
            return;
        };
        if purges.orders.iter().any(|order| order.id == event.id) {
            return;
        }
        if purges.orders.len() >= MAX_IDS {
            // A flood of purges must not push out those that count against the allowance.
            let is_over = |order: &Order| {
                matches!(order.stage, PurgeStage::Erased | PurgeStage::Rejected) && order.cost(now) == 0
            };
            let Some(oldest) = purges.orders.iter().position(is_over) else {
                return;
            };
            purges.orders.remove(oldest);
        }
        purges.orders.push(Order {
            id: event.id,
            author: header.author,
            log,
            seq: header.seq,
            hlc: header.hlc,
            purge,
            stage: PurgeStage::Pending,
            erased_at_ms: 0,
            files: 0,
            confirmed: BTreeSet::new(),
        });
        purges.changed();
    }

    /// Applies the guard, starts the next job, and confirms finished ones.
    pub(super) fn settle_purges(&mut self, cx: &mut Context<'_>) {
        self.purges.retry_at.take_if(|at| *at <= cx.now.boot);
        let has_due = self.purges.orders.iter().any(Order::is_due);
        if has_due {
            self.guard_purges();
        }
        if self.folder.phase == Phase::Running && !self.folder.rests() && !self.purges.is_running {
            if has_due && self.purges.retry_at.is_none() {
                let mut due = self.purges.orders.iter().filter(|order| order.is_due());
                let job = due.find_map(|order| self.purge_job(order, cx));
                self.purges.is_running = job.is_some();
                match job {
                    Some(job) => self.purges.job = Some(job),
                    None => self.purges.retry_later(cx.now),
                }
            }
            if !self.purges.is_running {
                self.confirm_purges(cx);
            }
        }
        if std::mem::take(&mut self.purges.is_dirty) {
            cx.pending
                .set_setting(SETTING, Some(state::encode(&self.purges.orders)));
        }
    }

    /// Holds pending purges during a mass change, and those whose author has lost its authority since.
    fn guard_purges(&mut self) {
        let is_alarmed = self.has_mass_change();
        let replica = &self.merge.replica;
        for order in self
            .purges
            .orders
            .iter_mut()
            .filter(|order| order.stage == PurgeStage::Pending)
        {
            if is_alarmed || replica.role_at(order.log, order.seq) < Some(Role::Admin) {
                order.stage = PurgeStage::Held;
                self.purges.is_dirty = true;
            }
        }
    }

    fn has_mass_change(&self) -> bool {
        !self.folder.mass_changes(&self.merge).is_empty() || self.folder.local.deletions_held() > 0
    }

    /// Returns the job of a purge, unless one of its contents is in transit or has yet to be replaced in the folder.
    fn purge_job(&self, order: &Order, cx: &Context<'_>) -> Option<PurgeJob> {
        let (store, work, path) = (cx.store(), &self.folder.work, &order.purge.path);
        let (contents, exempt) = split_contents(&order.purge, order.hlc, store);
        let installed = store.installed(path).and_then(|file| file.entry.node.content());
        let is_busy = |content: &ContentHash| {
            let is_outdated = |path: RelPath| {
                self.merge.want(&path, store).and_then(|want| want.content()) != Some(*content)
            };
            installed == Some(*content)
                || work.is_fetching(content)
                || work.is_holding(content)
                || cx.view.path_with_content(content).is_some_and(is_outdated)
        };
        let is_durable = cx.view.event(order.log, order.seq).is_some();
        if !is_durable || work.is_installing() || contents.iter().any(is_busy) {
            return None;
        }
        let orders = &self.purges.orders;
        let role = self.merge.replica.group.as_ref()?.role(&order.author);
        let max_files = if order.stage == PurgeStage::Approved {
            u64::MAX
        } else if role < Some(Role::Admin) || orders.iter().any(|other| other.stage == PurgeStage::Held) {
            0
        } else {
            MAX_FILES.saturating_sub(orders.iter().map(|other| other.cost(cx.now)).sum())
        };
        Some(PurgeJob {
            contents,
            max_files,
            id: order.id,
            path: path.clone(),
            before_ms: order.hlc.wall_ms(),
            exempt,
        })
    }

    fn confirm_purges(&mut self, cx: &mut Context<'_>) {
        let me = self.merge.replica.me;
        let erased = self
            .purges
            .orders
            .iter()
            .filter(|order| order.stage == PurgeStage::Erased && !order.confirmed.contains(&me));
        let ids: BTreeSet<EventId> = erased.map(|order| order.id).collect();
        // A device restored from a backup first gets its own events back; otherwise this would fork its log.
        if !ids.is_empty()
            && self.group_to_change().is_ok()
            && self.peers.connected().any(|(_, peer)| peer.caught_up)
        {
            self.publish_annotated(EventKind::Work, Vec::new(), vec![PurgeDone(ids).encode()], cx);
        }
    }

    fn plan_purge(
        &self,
        path: &RelPath,
        store: Store<'_>,
    ) -> Result<(Vec<Purge>, PurgePreview), CommandError> {
        if self.group_to_change()?.role(&self.merge.replica.me) < Some(Role::Admin) {
            return Err(CommandError::NotAllowed);
        }
        if self.has_mass_change() {
            return Err(CommandError::Invalid(
                "Cannot purge while a mass change awaits an answer; see syncctl status",
            ));
        }
        let keep = current_contents(path, store);
        let past_of = |path: &RelPath| {
            let (path, keep) = (path.clone(), keep.clone());
            let purge = Purge { path, keep };
            let (past, _) = split_contents(&purge, Hlc::from_bits(u64::MAX), store);
            (purge, past)
        };
        let (purge, mut past) = past_of(path);
        let mut purges = Vec::new();
        if !past.is_empty() || !store.mentions(path).is_empty() {
            purges.push(purge);
        }
        let (mut former_paths, mut shared_paths) = (BTreeSet::new(), BTreeSet::new());
        for (name, own) in former_versions(store.view, path) {
            let (purge, contents) = past_of(&name);
            if contents.is_empty() && store.mentions(&name).is_empty() {
                continue;
            }
            // An order covers a whole path, so it must not be given for one that has another file's history.
            let own: BTreeSet<_> = own.iter().map(|version| version.dot).collect();
            let is_foreign = |version: &Version| version.entry.is_some() && !own.contains(&version.dot);
            if store.versions_of(&name).values().any(is_foreign) {
                shared_paths.insert(name);
            } else {
                past.extend(contents);
                purges.push(purge);
                former_paths.insert(name);
            }
        }
        if purges.is_empty() && shared_paths.is_empty() {
            return Err(CommandError::Invalid(if keep.is_empty() {
                "No file with past versions has this path; a purge takes one file, not a directory"
            } else {
                "This file has no past versions; to purge its current contents, delete or edit it first"
            }));
        }
        let contents = past.iter().chain(&keep);
        let remaining = contents
            .filter_map(|content| store.view.path_with_content(content))
            .collect();
        let preview = PurgePreview {
            versions: past.len() as u64,
            remaining,
            former_paths,
            shared_paths,
        };
        Ok((purges, preview))
    }
}

impl SyncEngine {
    /// Returns what a purge of a file would do.
    ///
    /// # Errors
    /// If this device is not an admin, a mass change is held, or the file has no past versions.
    pub fn preview_purge(&self, path: &RelPath, view: &dyn StateView) -> Result<PurgePreview, CommandError> {
        Ok(self.parts.plan_purge(path, self.store(view))?.1)
    }

    /// Orders a purge, with one order for each name of the file. The reply to `id` follows once it is durable, or has an error of [`Self::preview_purge`].
    pub fn purge(&mut self, id: CommandId, path: &RelPath, now: Now, view: &dyn StateView) {
        self.with(now, view, |parts, cx| {
            let planned = parts.plan_purge(path, cx.store());
            let reply = planned.and_then(|(purges, _)| {
                for purge in &purges {
                    parts.publish_annotated(EventKind::Work, Vec::new(), vec![purge.encode()], cx);
                }
                purges.first().map(|_| Reply::Done).ok_or(CommandError::Invalid(
                    "This file's past versions are under a former name; see: syncctl history PATH",
                ))
            });
            cx.emit(Output::Reply { id, reply });
        });
    }

    /// Approves or rejects those of `purges` that are held on this device. The reply to `id` follows once that is durable.
    pub fn review_purges(
        &mut self,
        id: CommandId,
        purges: &[EventId],
        approve: bool,
        now: Now,
        view: &dyn StateView,
    ) {
        self.with(now, view, |parts, cx| {
            let mut reply = Err(CommandError::Invalid("No purge awaits approval on this device"));
            for order in &mut parts.purges.orders {
                if order.stage == PurgeStage::Held && purges.contains(&order.id) {
                    order.stage = if approve {
                        PurgeStage::Approved
                    } else {
                        PurgeStage::Rejected
                    };
                    reply = Ok(Reply::Done);
                }
            }
            parts.purges.changed();
            cx.emit(Output::Reply { id, reply });
        });
    }

    /// Returns the next job; answer it with [`Self::finish_purge`].
    pub const fn poll_purge(&mut self) -> Option<PurgeJob> {
        self.parts.purges.job.take()
    }

    /// Records the result of a job.
    pub fn finish_purge(&mut self, job: &PurgeJob, outcome: PurgeOutcome, now: Now, view: &dyn StateView) {
        self.with(now, view, |parts, _| {
            let purges = &mut parts.purges;
            purges.is_running = false;
            let Some(order) = purges.orders.iter_mut().find(|order| order.id == job.id) else {
                return;
            };
            match outcome {
                PurgeOutcome::Erased { files } => {
                    order.files = if order.stage == PurgeStage::Approved {
                        0
                    } else {
                        files
                    };
                    (order.stage, order.erased_at_ms) = (PurgeStage::Erased, now.wall_ms);
                }
                PurgeOutcome::OverLimit => order.stage = PurgeStage::Held,
                PurgeOutcome::Failed => return purges.retry_later(now),
            }
            purges.changed();
        });
    }

    /// Returns the number of purges that wait for this device's user.
    #[must_use]
    pub fn held_purges(&self) -> usize {
        self.parts
            .purges
            .orders
            .iter()
            .filter(|order| order.stage == PurgeStage::Held)
            .count()
    }

    /// Returns whether old versions must not be removed automatically, because the ledger is incomplete or an undo may need them.
    #[must_use]
    pub fn needs_all_versions(&self) -> bool {
        self.parts.folder.phase == Phase::CatchingUp || self.parts.has_mass_change()
    }

    /// Returns the known purges, oldest first.
    #[must_use]
    pub fn purges(&self) -> Vec<PurgeReport> {
        let replica = &self.parts.merge.replica;
        let report = |order: &Order| {
            let members = replica
                .group
                .iter()
                .flat_map(|group| group.members())
                .map(|(device, ..)| *device);
            let (confirmed, waiting) = members.partition(|device| {
                if *device == replica.me {
                    order.stage == PurgeStage::Erased
                } else {
                    order.confirmed.contains(device)
                }
            });
            PurgeReport {
                id: order.id,
                path: order.purge.path.clone(),
                author: order.author,
                time_ms: order.hlc.wall_ms(),
                stage: order.stage,
                confirmed,
                waiting,
            }
        };
        self.parts.purges.orders.iter().map(report).collect()
    }
}
