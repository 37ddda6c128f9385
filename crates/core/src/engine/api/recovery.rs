//! Rebuilds a damaged database, and tracks the size of this device's log outside the store.

use crate::engine::context::Context;
use crate::engine::coordinator::{Dispatch, Parts};
use crate::engine::folder::run_state::Phase;
use crate::engine::io::{
    Batch, BatchNo, CommandError, EngineConfig, Fact, Input, Output, OwnLogSize, Recovered, RecoverySecret,
    StateView,
};
use crate::engine::replica::accept::Refused;
use crate::engine::replica::rebuild::REBUILD;
use crate::engine::replica::rebuild::backup::Backup;
use crate::engine::replica::rollback::OwnLogName;
use crate::engine::replica::vault::VaultSetting;
use crate::engine::{SyncEngine, codec};
use crate::ids::DeviceId;
use crate::ledger::SignedEvent;
use crate::rel_path::RelPath;
use crate::time::Now;

/// Fills an empty store from a [`Backup`] and salvaged events. Only a recovery from a vault creates an event. Each returned
/// batch must be applied to the view before the next call.
#[derive(Debug)]
pub struct Rebuilder {
    engine: SyncEngine,
    written: BatchNo,
}

impl Rebuilder {
    /// Starts a rebuild.
    #[must_use]
    pub fn new(config: EngineConfig, backup: Backup) -> Self {
        let Backup {
            group,
            sizes,
            mut settings,
        } = backup;
        settings.insert(REBUILD, codec::encode(&sizes));
        let recovered = Recovered {
            settings: settings
                .iter()
                .map(|(name, value)| ((*name).to_owned(), value.clone()))
                .collect(),
            ..Recovered::default()
        };
        let mut engine = SyncEngine::new(config, recovered);
        for (name, value) in settings {
            engine.pending.set_setting(name, Some(value));
        }
        engine.record(Fact::StoreLost(group));
        engine.parts.folder.state.phase = Phase::CatchingUp;
        Self {
            engine,
            written: BatchNo(0),
        }
    }

    /// Applies events in their order of arrival. One that does not verify is skipped, as are those that depend on it.
    pub fn add(&mut self, events: &[SignedEvent], now: Now, view: &dyn StateView) -> Option<Batch> {
        self.step(now, view, |parts, cx| {
            for event in events {
                let _refused = parts.accept(event, cx);
            }
        })
    }

    /// Like [`Self::add`], but leaves the skipped events in `events`, to be offered again. Also counts those of them that are
    /// neither duplicates nor ignored by the group's rules.
    pub fn offer(
        &mut self,
        events: &mut Vec<SignedEvent>,
        now: Now,
        view: &dyn StateView,
    ) -> (Option<Batch>, u64) {
        let mut failed = 0;
        let batch = self.step(now, view, |parts, cx| {
            events.retain(|event| {
                let refused = parts.accept(event, cx).err();
                failed += u64::from(refused.is_some_and(|why| why != Refused::Known));
                refused.is_some()
            });
        });
        (batch, failed)
    }

    /// Makes this device an owner with a recovery key, and gives it the vault that the events came from.
    ///
    /// # Errors
    /// [`CommandError::WrongRecovery`] unless the key is valid in the group.
    pub fn recover(
        &mut self,
        secret: [u8; 32],
        location: &[u8],
        now: Now,
        view: &dyn StateView,
    ) -> Result<Option<Batch>, CommandError> {
        let mut result = Ok(());
        let batch = self.step(now, view, |parts, cx| {
            result = parts.admit_recovered(&RecoverySecret::new(secret), cx);
            parts.purges.inherit(&parts.global);
            parts.purges.save_orders(cx);
            let replica = &mut parts.global.replica;
            replica.vault = replica.group.as_ref().map(|group| VaultSetting {
                group: group.id,
                location: location.into(),
                added_ms: now.wall_ms,
            });
            replica.save_vault(cx);
        });
        result.map(|()| batch)
    }

    /// Returns whether a device's current role allows it to change a path.
    #[must_use]
    pub fn may_write(&self, device: &DeviceId, path: &RelPath) -> bool {
        let group = self.engine.parts.global.replica.group.as_ref();
        group.is_some_and(|group| group.writable(device).covers(path))
    }

    /// Returns whether all events that are known to have existed were salvaged.
    #[must_use]
    pub fn is_complete(&self) -> bool {
        let replica = &self.engine.parts.global.replica;
        replica.my_role().is_some() && !replica.lacks_former_events()
    }

    /// Returns the last batch. With `has_peers` the engine waits for a member, since the known log sizes may be outdated.
    pub fn finish(mut self, has_peers: bool, now: Now, view: &dyn StateView) -> Option<Batch> {
        if !has_peers {
            self.engine.record(Fact::NoPeersForRebuild);
        }
        self.step(now, view, |parts, cx| parts.voting.joined_as_voter(cx))
    }

    fn step(
        &mut self,
        now: Now,
        view: &dyn StateView,
        act: impl FnOnce(&mut Parts, &mut Context<'_>),
    ) -> Option<Batch> {
        let engine = &mut self.engine;
        let mut cx = Context {
            now,
            view,
            pending: &mut engine.pending,
            outbox: &mut engine.outbox,
            random: &mut engine.random,
        };
        let parts = &mut engine.parts;
        Dispatch { parts, cx: &mut cx }.handle_input(Input::Persisted(self.written));
        act(&mut engine.parts, &mut cx);
        engine.outbox.release(&mut engine.pending);
        let mut written = None;
        while let Some(output) = engine.outbox.pop() {
            if let Output::Persist(batch) = output {
                self.written = batch.no;
                written = Some(batch);
            }
        }
        written
    }
}

/// Decides what the folder's journal records about this device's own log: its durable size. Events that are not durable are lost
/// if the machine stops now.
#[derive(Debug, Default)]
pub struct OwnLogNotes {
    /// The log whose expected size the engine has.
    expected: Option<OwnLogName>,
    /// The log and its size after each batch that is not durable yet.
    issued: Vec<(BatchNo, Option<OwnLogName>, OwnLogSize)>,
    noted: Option<(OwnLogName, OwnLogSize)>,
}

impl OwnLogNotes {
    /// Creates the notes; `expected` is the log whose expected size was passed to the engine before its start.
    #[must_use]
    pub const fn new(expected: Option<OwnLogName>) -> Self {
        Self {
            expected,
            issued: Vec::new(),
            noted: None,
        }
    }

    /// Records that a batch was passed to the store.
    pub fn issued(&mut self, no: BatchNo, engine: &SyncEngine) {
        self.issued
            .push((no, engine.own_log_name(), engine.own_log_size()));
    }

    /// Returns what the journal has to record now that all batches up to `no` are durable; `None` if that is nothing new. `known`
    /// returns the size of a log in the journal; it is called when the device has entered a group, in which it may have been
    /// before.
    pub fn durable(
        &mut self,
        no: BatchNo,
        engine: &mut SyncEngine,
        known: impl FnOnce(&OwnLogName) -> OwnLogSize,
    ) -> Option<(OwnLogName, OwnLogSize)> {
        let durable = self
            .issued
            .iter()
            .take_while(|(issued, ..)| *issued <= no)
            .count();
        let (_, log_then, size) = self.issued.drain(..durable).next_back()?;
        let log = engine.own_log_name();
        if log != self.expected {
            self.expected = log;
            engine.record(Fact::OwnLog(log.as_ref().map(known).unwrap_or_default()));
        }
        // A batch of the group that was left is no evidence about the log in the group that was joined.
        let log = log.filter(|log| log_then.as_ref() == Some(log))?;
        let note = (log, size);
        if self.noted == Some(note) || engine.own_events_missing() > 0 {
            return None;
        }
        self.noted = Some(note);
        Some(note)
    }
}

impl SyncEngine {
    /// Returns whether the database was replaced and members have yet to complete its ledger.
    #[must_use]
    pub const fn is_rebuilding(&self) -> bool {
        self.parts.global.replica.rebuild.is_some()
    }
}
