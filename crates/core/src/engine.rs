//! The engine: inputs in, outputs out; no IO, no clock (ARCHITECTURE.md).
//!
//! [`SyncEngine`] passes each input to its layers with a `Context` (the time, the store's state overlaid with
//! unsaved writes, randomness, the outbox), and releases an output once the writes that it depends on are durable.
//!
//! Each layer has one directory, which contains all its `impl` blocks and imports only from the rows below it:
//!
//! | module | types | responsibility |
//! |---|---|---|
//! | `api` | [`SyncEngine`] | the queries that are not in this file |
//! | `coordinator` | `Dispatch`, `Parts` | routing only: dispatches inputs, and passes events and results between the layers |
//! | `membership`; `locks` | `Joining`; `Holding`, `Election`, `Voting` | joining and leaving; the lock protocol |
//! | `peers` | `Peers` | connected devices, and the exchanges in progress with them |
//! | `folder` | `Folder` | changes to publish, contents to fetch, versions to install |
//! | `global` | `GlobalState` | the wanted tree, and the locks that affect it |
//! | [`merging`], [`rewind`] | | plans that the shell carries out |
//! | [`lineage`] | | traces files through renames |
//! | `replica` | `Replica` | the local ledger: logs, forks, members, roles |
//! | `context` | `Context`, `Store` | time, stored state, randomness, outbox |
//! | `io`; `codec`; `timers` | | the configuration, inputs, outputs, commands, jobs, messages and reports; the encoding of stored records; all timeouts |
//!
//! A crash loses everything that no [`Input::Persisted`] covers; no output that depends on it has left the engine.

mod api;
mod codec;
mod context;
mod coordinator;
mod folder;
mod global;
mod io;
pub mod lineage;
mod locks;
mod membership;
pub mod merging;
mod peers;
mod replica;
pub mod rewind;
mod timers;

use std::collections::BTreeSet;

pub use api::recovery::{OwnLogNotes, Rebuilder};
pub use api::rewinding::Unsettled;
pub use folder::explain::{DAMAGED, MASS_HELD};
pub use folder::follow::hidden::HiddenEdit;
pub use folder::leftovers::LEFTOVER;
pub use folder::local_only::LOCAL_ONLY;
pub use folder::mass::report::{MassReport, RestorePreview};
pub use folder::publish::lost::LostChanges;
pub use folder::revived::RevivedDir;
pub use folder::selection::rules::SelectionRules;
pub use folder::unaccepted::QUARANTINE_HELD;
pub use folder::unpublished::gap::GAP;
pub use folder::work::explain::NO_SOURCE;
pub use folder::work::urgent::Remaining;
pub use io::*;
pub use locks::status::{BrokenLock, LockStatus, VoterStatus};
pub use replica::rebuild::Taken;
pub use replica::rebuild::backup::Backup;
pub use replica::recovery_keys::RecoveryStatus;
pub use replica::rollback::OwnLogName;
pub use replica::upgrade::capabilities::UpgradeStatus;
pub use replica::vault::{VaultAccess, VaultErasure, VaultSetting};
pub use replica::verdict::Verdict;
pub use replica::versions::version_of;
pub use replica::{COMPARE, COMPARE_NOW};

use self::context::pending::Pending;
use self::context::{Context, Outbox, Random, Store};
use self::coordinator::{Dispatch, Parts};
use crate::access::Role;
use crate::ids::{ContentHash, DeviceId, Dot, ShortId};
use crate::ledger::VerifiedEvent;
use crate::lock::Resource;
use crate::rel_path::RelPath;
use crate::time::{BootInstant, Now};

/// Synchronises one folder of one group with its peers.
///
/// Only an [`Input`] changes it, through [`handle`](Self::handle). After each, drain [`poll_output`](Self::poll_output), then sleep
/// until [`poll_timeout`](Self::poll_timeout). The other methods are queries. Time must not go backwards.
/// The same inputs at the same times with the same seed give the same outputs.
#[derive(Debug)]
pub struct SyncEngine {
    parts: Parts,
    pending: Pending,
    outbox: Outbox,
    random: Random,
}

impl SyncEngine {
    /// Creates the engine from the recovered durable state.
    #[must_use]
    pub fn new(config: EngineConfig, recovered: Recovered) -> Self {
        Self {
            random: Random::new(config.seed),
            parts: Parts::new(config, recovered),
            pending: Pending::new(),
            outbox: Outbox::default(),
        }
    }

    /// Handles one input. This cannot fail: an invalid message is an input as well.
    pub fn handle(&mut self, input: Input, now: Now, view: &dyn StateView) {
        match input {
            Input::Fact(fact) => self.record(fact),
            input => self.with(now, view, |parts, cx| Dispatch { parts, cx }.handle_input(input)),
        }
    }

    /// Handles changes that the scanner found; shorthand for [`Input::LocalChanges`].
    pub fn handle_fs_event(&mut self, changes: Vec<LocalChange>, now: Now, view: &dyn StateView) {
        self.handle(Input::LocalChanges(changes, None), now, view);
    }

    /// Handles a peer's broadcast; shorthand for [`Input::Gossip`].
    pub fn handle_network_event(
        &mut self,
        from: DeviceId,
        message: GossipMessage,
        now: Now,
        view: &dyn StateView,
    ) {
        self.handle(Input::Gossip { from, message }, now, view);
    }

    /// Returns the next output; call it until it returns `None`.
    pub fn poll_output(&mut self) -> Option<Output> {
        let Parts {
            folder,
            peers,
            purges,
            ..
        } = &mut self.parts;
        let pages = folder.ignoring.take_saved_pages();
        let fetches = |it| (it != FetchChanges::default()).then_some(Output::FetchChanges(it));
        ((!pages.is_empty()).then_some(Output::KeptBack(pages)))
            .or_else(|| self.outbox.pop())
            .or_else(|| peers.next_summary().map(|(to, it)| Output::Summary(to, it)))
            .or_else(|| fetches(folder.work.fetching_mut().take_changes()))
            .or_else(|| Some(Output::Merge(folder.auto_merge.plans.pop_front()?.into())))
            .or_else(|| Some(Output::Merged(folder.auto_merge.notices.pop_front()?.into())))
            .or_else(|| folder.scrub.next_job().map(Output::Scrub))
            .or_else(|| folder.scrub.next_news().map(Output::Damage))
            .or_else(|| folder.scrub.next_report().map(Output::Scrubbed))
            .or_else(|| purges.job.take().map(Output::Purge))
    }

    /// Returns the next deadline and its reason.
    #[must_use]
    pub fn poll_timeout(&self) -> Option<(BootInstant, &'static str)> {
        self.parts.deadline()
    }

    fn record(&mut self, fact: Fact) {
        self.parts.record(fact, &mut self.pending);
    }

    /// Runs `act` on the parts, then releases the resulting outputs.
    fn with(&mut self, now: Now, view: &dyn StateView, act: impl FnOnce(&mut Parts, &mut Context<'_>)) {
        let mut cx = Context {
            now,
            view,
            pending: &mut self.pending,
            outbox: &mut self.outbox,
            random: &mut self.random,
        };
        self.parts.folder.mass.recover(&self.parts.global, &cx);
        act(&mut self.parts, &mut cx);
        self.parts.settle(&mut cx);
        self.parts.folder.auto_merge.save(&mut cx);
        self.outbox.release(&mut self.pending);
    }

    const fn store<'a>(&'a self, view: &'a dyn StateView) -> Store<'a> {
        Store {
            pending: &self.pending,
            view,
        }
    }
}

/// Queries.
impl SyncEngine {
    /// Returns a snapshot of the state, for display.
    #[must_use]
    pub fn status(&self) -> Status {
        self.parts.status()
    }

    /// Returns this device's id.
    #[must_use]
    pub const fn device(&self) -> DeviceId {
        self.parts.global.replica.me
    }

    /// Returns this device's name: the one that its user gave it, else the configured one.
    #[must_use]
    pub fn name(&self) -> &str {
        &self.parts.joining.name
    }

    /// Returns the number of local changes that wait to be published; above a few thousand the caller pauses the scanner.
    #[must_use]
    pub fn local_backlog(&self) -> usize {
        self.parts.folder.unpublished.queue().len()
    }

    /// Returns the paths whose deletions are held until the user answers, or until a member confirms the log.
    #[must_use]
    pub const fn held_deletions(&self) -> &BTreeSet<RelPath> {
        self.parts.folder.unpublished.guard().held()
    }

    /// Returns whether this device may publish changes of a path.
    #[must_use]
    pub fn may_write(&self, path: &RelPath) -> bool {
        self.parts.global.replica.may_write(path)
    }

    /// Returns whether a group of installs is in progress.
    #[must_use]
    pub fn is_installing(&self) -> bool {
        self.parts.folder.work.installs().is_running()
    }

    /// Returns whether a content is being fetched for the engine.
    #[must_use]
    pub fn is_fetching(&self, content: &ContentHash) -> bool {
        self.parts.folder.work.is_fetching(content)
    }

    /// Returns whether the engine needs the temporary file of a content: the content is being fetched, or waits to be installed.
    #[must_use]
    pub fn uses_content(&self, content: &ContentHash) -> bool {
        self.parts.folder.work.is_fetching(content) || self.parts.folder.work.temp_files().has_users(content)
    }

    /// Returns the paths that lack a content.
    pub fn paths_lacking(&self, content: &ContentHash) -> impl Iterator<Item = &RelPath> {
        self.parts.folder.work.paths_lacking(content)
    }

    /// Returns how much this device lacks. A path whose content is complete and only waits to be installed counts as a path, but
    /// adds no bytes.
    #[must_use]
    pub fn lacking(&self) -> Lacks {
        self.parts.folder.work.lacking()
    }

    /// Returns what a connected device reports as missing; `None` if it reported nothing, or that it has everything.
    #[must_use]
    pub fn lacked_by(&self, device: &DeviceId) -> Option<Lacks> {
        self.parts.peers.lacked_by(device)
    }

    /// Returns whether a connected device has yet to acknowledge events of this device that were sent to it.
    #[must_use]
    pub fn is_telling(&self) -> bool {
        self.parts.peers.is_pushing()
    }

    /// Returns the items that grant this device's locks, including automatic ones; in order.
    pub fn own_locks(&self) -> impl Iterator<Item = Dot> + '_ {
        self.parts.holding.own_locks()
    }

    /// Returns the resources that this device's locks cover, including automatic ones.
    #[must_use]
    pub fn own_locked(&self, view: &dyn StateView) -> BTreeSet<Resource> {
        self.parts.holding.own_locked(self.store(view))
    }

    /// Returns the strongest role that the author of event `seq` of a log had when making it, by the rights known here; `None` if
    /// it had none.
    #[must_use]
    pub fn role_at(&self, log: ShortId, seq: u64) -> Option<Role> {
        self.parts.global.replica.role_at(log, seq)
    }

    /// Returns which items of an event take effect; `log` is the local name of its author's log, or of a branch of it.
    #[must_use]
    pub fn verdict(&self, log: ShortId, event: &VerifiedEvent) -> Verdict {
        self.parts.global.replica.verdict(log, event)
    }

    /// Returns the number of events in this device's own log.
    #[must_use]
    pub fn own_seq(&self) -> u64 {
        self.parts.global.replica.own_seq()
    }

    /// Returns the name of this device's log; `None` without a group.
    #[must_use]
    pub fn own_log_name(&self) -> Option<OwnLogName> {
        self.parts.global.replica.own_log_name()
    }

    /// Returns the size of this device's log, including events that are not durable yet.
    #[must_use]
    pub fn own_log_size(&self) -> OwnLogSize {
        self.parts.voting.own_log_size(&self.parts.global)
    }

    /// Returns the number of this device's own events that it lacks; 0 as well if it has always been the only member, since no
    /// peer could return them.
    #[must_use]
    pub fn own_events_missing(&self) -> u64 {
        self.parts.global.replica.own_events_missing()
    }

    /// Returns whether this device is joining a group.
    #[must_use]
    pub const fn is_joining(&self) -> bool {
        self.parts.joining.is_joining()
    }
}
