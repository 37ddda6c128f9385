//! The engine: inputs in, outputs out; no IO, no clock (ARCHITECTURE.md).
//!
//! [`SyncEngine`] passes each input to its layers with a `Context` (the time, the store's state overlaid with
//! unsaved writes, randomness, the outbox), and releases an output once the writes that it depends on are durable.
//!
//! Each layer has one directory, which contains all its `impl` blocks and imports only from the rows below it:
//!
//! | module | types | responsibility |
//! |---|---|---|
//! | `api` | [`SyncEngine`] | the public methods that are not in this file; `EngineInput` and `EngineOutput` |
//! | `coordinator` | `Parts` | routing only: dispatches inputs, and passes events and results between the layers |
//! | `membership`; `locks` | `Joining`; `Holding`, `Election`, `Voting` | joining and leaving; the lock protocol |
//! | `peers` | `Peers` | connected devices, and the exchanges in progress with them |
//! | `folder` | `Folder` | changes to publish, contents to fetch, versions to install |
//! | `global` | `GlobalState` | the wanted tree, and the locks that affect it |
//! | [`merging`], [`purging`], [`scrub`] | | plans and jobs that the shell carries out |
//! | [`lineage`] | | traces files through renames |
//! | `replica` | `Replica` | the local ledger: logs, forks, members, roles |
//! | `context` | `Context`, `Store` | time, stored state, randomness, outbox |
//! | `io`; `codec`; `timers` | | inputs, outputs, commands, messages and reports; the encoding of stored records; all timeouts |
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
pub mod purging;
mod replica;
pub mod rewind;
pub mod scrub;
mod timers;

use std::collections::BTreeSet;

pub use api::recovery::{OwnLogNotes, Rebuilder};
pub use api::rewinding::Unsettled;
pub use api::{
    callback::Callback, copies::CopiesInput, driving::EngineInput, driving::EngineOutput,
    folder::FolderInput, folder::held_entries, folder::leftovers, mass_changes::MassInput,
    members::MemberInput, merges::MergeInput, purges::PurgeInput, scrub::ScrubInput,
    selection::SelectionInput, vault::VaultInput,
};
pub use folder::follow::hidden::HiddenEdit;
pub use folder::local_only::LOCAL_ONLY;
pub use folder::mass::report::{MassReport, RestorePreview};
pub use folder::publish::lost::LostChanges;
pub use folder::publish::overriding::{OverrideOutcome, OverrideReport};
pub use folder::publish::withdrawing::WithdrawalReport;
pub use folder::revived::RevivedDir;
pub use folder::selection::SelectionError;
pub use folder::selection::evict::{EvictionReport, ExcludeRequest};
pub use folder::unaccepted::QUARANTINE_HELD;
pub use folder::unpublished::gap::GAP;
pub use folder::work::fetching::FetchChanges;
pub use folder::work::urgent::Remaining;
pub use global::editors::Editor;
pub use io::*;
pub use locks::status::{BrokenLock, LockStatus, VoterStatus};
pub use replica::rebuild::Taken;
pub use replica::rebuild::backup::Backup;
pub use replica::recovery_keys::RecoveryStatus;
pub use replica::rollback::{OwnLogName, OwnLogSize};
pub use replica::upgrade::capabilities::UpgradeStatus;
pub use replica::vault::{VaultAccess, VaultErasure, VaultSetting};
pub use replica::verdict::Verdict;
pub use replica::versions::version_of;
pub use replica::{COMPARE, COMPARE_NOW};

use self::context::pending::Pending;
use self::context::{Context, Outbox, Random, Store};
use self::coordinator::Parts;
use crate::access::Role;
use crate::ids::{ContentHash, DeviceId, Dot, GroupId, ShortId};
use crate::ledger::VerifiedEvent;
use crate::lock::Resource;
use crate::rel_path::RelPath;
use crate::time::{BootInstant, Now};

/// Synchronises one folder of one group with its peers.
///
/// Besides getters there are `handle_*` methods for inputs, and `poll_*` methods for what the caller must do next. After each
/// `handle_*` call, drain [`poll_output`](Self::poll_output), then sleep until [`poll_timeout`](Self::poll_timeout). Time must
/// not go backwards. The same inputs at the same times with the same seed give the same outputs.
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

    /// Sets how many deletions and rewrites by another device are installed without a confirmation, if that is not
    /// [`EngineConfig::delete_guard`].
    pub const fn guard_mass_changes(&mut self, limit: Option<usize>) {
        self.parts.folder.mass.set_limit(limit);
    }

    /// Sets by how many minutes local time is ahead of UTC, for the names of conflict copies; 0 if it is never called.
    pub const fn set_utc_offset(&mut self, minutes: i16) {
        self.parts.folder.utc_offset = minutes;
    }

    /// Handles one input. This cannot fail: an invalid message is an input as well.
    pub fn handle_input(&mut self, input: Input, now: Now, view: &dyn StateView) {
        self.handle(input, now, view);
    }

    /// Handles changes that the scanner found; shorthand for [`Input::LocalChanges`].
    pub fn handle_fs_event(&mut self, changes: Vec<LocalChange>, now: Now, view: &dyn StateView) {
        self.handle_input(Input::LocalChanges(changes), now, view);
    }

    /// Handles a peer's broadcast; shorthand for [`Input::Gossip`].
    pub fn handle_network_event(
        &mut self,
        from: DeviceId,
        message: GossipMessage,
        now: Now,
        view: &dyn StateView,
    ) {
        self.handle_input(Input::Gossip { from, message }, now, view);
    }

    /// Performs all actions whose deadline has passed.
    pub fn handle_timeout(&mut self, now: Now, view: &dyn StateView) {
        self.handle(EngineInput::Timeout, now, view);
    }

    /// Returns the next output; call it until it returns `None`.
    pub fn poll_output(&mut self) -> Option<Output> {
        self.outbox.pop()
    }

    /// Returns the next deadline and its reason.
    #[must_use]
    pub fn poll_timeout(&self) -> Option<(BootInstant, &'static str)> {
        self.parts.deadline()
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

/// Queries, and changes that are not inputs.
impl SyncEngine {
    /// Updates the two settings of [`EngineConfig`] that can change while the engine runs.
    pub const fn reconfigure(&mut self, lan_pairing: bool, automatic_locks: bool) {
        self.parts.joining.lan_pairing = lan_pairing;
        self.parts.folder.leasing.set_automatic(automatic_locks);
    }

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

    /// Sets the size that this device's log in its group is known to have had, from sources other than the store. Call it before
    /// [`Input::Start`], and when the group has changed.
    pub const fn expect_own_log(&mut self, size: OwnLogSize) {
        self.parts.global.replica.expected_log = size;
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

    /// Returns to a group that the store does not contain although this device was a member: the store was lost, the key was not.
    /// The members know the device and present their own admission to it; it fetches the ledger from them, its own events
    /// included, and compares its folder as a joiner does. Call it before [`Input::Start`], with
    /// [`expect_own_log`](Self::expect_own_log).
    pub fn return_to_group(&mut self, group: GroupId) {
        self.parts
            .joining
            .return_to_group(group, &mut self.parts.global, &mut self.pending);
    }

    /// Records that the folder belonged to a group of which this device was never a member, because it has a new key. Call it
    /// before [`Input::Start`].
    pub fn was_in_group(&mut self, group: GroupId) {
        self.parts.joining.was_in_group(group, &mut self.pending);
    }

    /// Records why the ticket that the device was started with was refused; `None` once that is resolved.
    pub fn set_refused(&mut self, reason: Option<CommandError>) {
        self.parts.joining.set_refused(reason);
    }
}
