//! The purges that this device knows, and the guard that bounds them. [`purging`](crate::engine::purging) states the rules.

mod schedule;
pub(in crate::engine) mod state;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use self::state::Order;
use super::Folder;
use crate::access::Role;
use crate::engine::context::{Context, Store};
use crate::engine::global::GlobalState;
use crate::engine::io::NextStep;
use crate::engine::io::purging::{MAX_FILES, PurgeJob, PurgeOutcome, PurgePreview, PurgeStage};
use crate::engine::io::{CommandError, Reply};
use crate::engine::lineage::former_versions;
use crate::engine::replica::vault::VaultErasure;
use crate::engine::timers;
use crate::fold::Version;
use crate::ids::{ContentHash, EventId, ShortId};
use crate::ledger::annotation::purge::{MAX_IDS, Purge, PurgeDone};
use crate::ledger::{Annotation as _, VerifiedEvent};
use crate::rel_path::RelPath;
use crate::time::{BootInstant, Hlc, Now};

const WINDOW_MS: u64 = 7 * 24 * 3_600_000;

const SETTING: &str = "purges";
pub(in crate::engine) const NO_VERSIONS_UNDER_NAME: CommandError = CommandError::Blocked(
    "This file's past versions are under a former name",
    NextStep::History,
);

/// The known purges, oldest first.
#[derive(Debug, Default)]
pub(in crate::engine) struct Purges {
    pub(in crate::engine) orders: Vec<Order>,
    /// Those that were erased from the vault in this run. After a restart, that is repeated for the unconfirmed ones.
    pub(in crate::engine) gone_from_vault: BTreeSet<EventId>,
    pub(in crate::engine) job: Option<PurgeJob>,
    pub(in crate::engine) is_running: bool,
    pub(in crate::engine) is_dirty: bool,
    pub(in crate::engine) retry_at: Option<BootInstant>,
    retry_delay: Duration,
}

impl Purges {
    pub(in crate::engine) fn recover(settings: &BTreeMap<String, Vec<u8>>) -> Self {
        let orders = settings.get(SETTING).and_then(|bytes| state::decode(bytes).ok());
        Self {
            orders: orders.unwrap_or_default(),
            ..Self::default()
        }
    }

    pub(in crate::engine) fn forget_group(&mut self) {
        *self = Self {
            is_dirty: !self.orders.is_empty(),
            ..Self::default()
        };
    }

    pub(in crate::engine) fn deadline(&self) -> Option<(BootInstant, &'static str)> {
        self.retry_at.map(|at| (at, "purge"))
    }

    pub(in crate::engine) fn retry_later(&mut self, now: Now) {
        self.retry_delay = (self.retry_delay * 2).clamp(timers::PURGE_RETRY_MIN, timers::PURGE_RETRY_MAX);
        self.retry_at = Some(now.boot.after(self.retry_delay));
    }

    pub(in crate::engine) const fn changed(&mut self) {
        (self.is_dirty, self.retry_at, self.retry_delay) = (true, None, Duration::ZERO);
    }

    /// Approves or rejects those of these orders that are held.
    pub(in crate::engine) fn review(
        &mut self,
        ids: &[EventId],
        approve: bool,
    ) -> Result<Reply, CommandError> {
        let mut reply = Err(CommandError::Invalid("No purge awaits approval on this device"));
        for order in &mut self.orders {
            if order.stage == PurgeStage::Held && ids.contains(&order.id) {
                order.stage = if approve {
                    PurgeStage::Approved
                } else {
                    PurgeStage::Rejected
                };
                reply = Ok(Reply::Done);
            }
        }
        self.changed();
        reply
    }

    /// Records the outcome of a job.
    pub(in crate::engine) fn finish(&mut self, job: &PurgeJob, outcome: PurgeOutcome, now: Now) {
        self.is_running = false;
        let Some(order) = self.orders.iter_mut().find(|order| order.id == job.id) else {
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
            PurgeOutcome::Failed => return self.retry_later(now),
        }
        self.changed();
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

impl Purges {
    /// Takes over the purges of a ledger that was recovered from a vault. The user decides about those that a member has yet to confirm.
    pub(in crate::engine) fn inherit(&mut self, global: &GlobalState) {
        for order in &mut self.orders {
            let is_done = global
                .replica
                .other_members()
                .all(|it| order.confirmed.contains(&it));
            order.stage = if is_done {
                PurgeStage::Erased
            } else {
                PurgeStage::Held
            };
        }
        self.changed();
    }

    /// Returns the contents that the known purges erase, unless they were rejected here.
    pub(super) fn contents(&self, store: Store<'_>) -> BTreeSet<ContentHash> {
        let orders = self.orders.iter().filter(|it| it.stage != PurgeStage::Rejected);
        orders
            .flat_map(|it| split_contents(&it.purge, it.hlc, store).0)
            .collect()
    }

    /// Returns whether a purge is carried out on this device, but not yet in its vault.
    pub(in crate::engine) fn awaits_vault(&self, order: &Order, global: &GlobalState) -> bool {
        order.stage == PurgeStage::Erased
            && global.replica.has_vault()
            && !order.confirmed.contains(&global.replica.me)
            && !self.gone_from_vault.contains(&order.id)
    }

    pub(in crate::engine) fn vault_erasure(
        &self,
        global: &GlobalState,
        folder: &Folder,
        store: Store<'_>,
    ) -> VaultErasure {
        let mut erasure = VaultErasure {
            is_frozen: folder.has_mass_change(global),
            ..VaultErasure::default()
        };
        for order in &self.orders {
            let (contents, _) = split_contents(&order.purge, order.hlc, store);
            if self.awaits_vault(order, global) {
                erasure.due.insert(order.id, contents.clone());
            }
            if order.stage == PurgeStage::Erased {
                erasure.erased.extend(&contents);
            }
            erasure.purged.extend(contents);
        }
        erasure
    }

    /// Records an event's purge or confirmations, if `tag` is one of theirs.
    pub(in crate::engine) fn apply_purges(
        &mut self,
        tag: u64,
        event: &VerifiedEvent,
        log: ShortId,
        now: Now,
        global: &GlobalState,
    ) {
        let header = &event.header;
        if tag == PurgeDone::TAG
            && let Some(PurgeDone(ids)) = event.annotations().pop()
        {
            for order in self.orders.iter_mut().filter(|order| ids.contains(&order.id)) {
                self.is_dirty |= order.confirmed.insert(header.author);
            }
        }
        if tag != Purge::TAG || global.replica.role_at(log, header.seq) < Some(Role::Admin) {
            return;
        }
        let Some(purge) = event.annotations::<Purge>().pop() else {
            return;
        };
        if self.orders.iter().any(|order| order.id == event.id) {
            return;
        }
        if self.orders.len() >= MAX_IDS {
            // A flood of purges must not push out those that count against the allowance.
            let is_over = |order: &Order| {
                matches!(order.stage, PurgeStage::Erased | PurgeStage::Rejected) && order.cost(now) == 0
            };
            let Some(oldest) = self.orders.iter().position(is_over) else {
                return;
            };
            self.orders.remove(oldest);
        }
        self.orders.push(Order {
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
        self.changed();
    }

    /// Holds pending purges during a mass change, and those whose author has lost its authority since.
    fn guard_purges(&mut self, global: &GlobalState, folder: &Folder) {
        let is_alarmed = folder.has_mass_change(global);
        let replica = &global.replica;
        for order in self
            .orders
            .iter_mut()
            .filter(|order| order.stage == PurgeStage::Pending)
        {
            if is_alarmed || replica.role_at(order.log, order.seq) < Some(Role::Admin) {
                order.stage = PurgeStage::Held;
                self.is_dirty = true;
            }
        }
    }
}

impl Folder {
    pub(in crate::engine) fn has_mass_change(&self, global: &GlobalState) -> bool {
        !self.mass.questions(global).is_empty() || self.unpublished.guard().asked() > 0
    }
}

impl Purges {
    /// Returns the job of a purge, unless one of its contents is in transit or has yet to be replaced in the folder.
    fn purge_job(
        &self,
        order: &Order,
        global: &GlobalState,
        folder: &Folder,
        cx: &Context<'_>,
    ) -> Option<PurgeJob> {
        let (store, work, path) = (cx.store(), &folder.work, &order.purge.path);
        let (contents, exempt) = split_contents(&order.purge, order.hlc, store);
        let installed = store.installed(path).and_then(|file| file.entry.node.content());
        let is_busy = |content: &ContentHash| {
            let is_outdated =
                |path: RelPath| global.want(&path, store).and_then(|want| want.content()) != Some(*content);
            installed == Some(*content)
                || work.is_fetching(content)
                || work.temp_files().has_users(content)
                || cx.view.path_with_content(content).is_some_and(is_outdated)
        };
        let is_durable = cx.view.event(order.log, order.seq).is_some();
        if !is_durable || work.installs().is_running() || contents.iter().any(is_busy) {
            return None;
        }
        let orders = &self.orders;
        let role = global.replica.group.as_ref()?.role(&order.author);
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
}

impl Folder {
    pub(in crate::engine) fn plan_purge(
        &self,
        path: &RelPath,
        global: &GlobalState,
        store: Store<'_>,
    ) -> Result<(Vec<Purge>, PurgePreview), CommandError> {
        if self.state.group_to_change(global)?.role(&global.replica.me) < Some(Role::Admin) {
            return Err(CommandError::NotAllowed);
        }
        if self.has_mass_change(global) {
            return Err(CommandError::Blocked(
                "Cannot purge while a mass change awaits an answer",
                NextStep::Status,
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
