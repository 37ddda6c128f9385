//! Rebuilds the state after the database was damaged (docs/internals/self-healing.md).
//!
//! Invariant I39: a rebuild publishes no deletion and no outdated content. Of the damaged database only events that verify are
//! used; the members supply the rest. The folder is compared as a joiner's, and only when the ledger is as long as it was:
//! otherwise a file that another device wrote would look like this device's own.

mod backup;

use std::collections::BTreeMap;

pub use self::backup::Backup;
use super::{
    Batch, BatchNo, COMPARE, COMPARE_NOW, Context, EngineConfig, Input, Output, Parts, Pending, Phase,
    Recovered, Replica, StateView, SyncEngine,
};
use crate::encoding::{self, Decoder};
use crate::ids::ShortId;
use crate::ledger::{Header, SignedEvent};
use crate::time::Now;

/// Setting: present until the ledger is complete again. The former log sizes, as `[[author bstr8, size uint], …]`.
const REBUILD: &str = "rebuild";

/// The number of events of each author; of a forked log, that of the longest branch.
pub(super) type LogSizes = BTreeMap<ShortId, u64>;

/// Returns the former log sizes if a rebuild is in progress.
pub(super) fn recover(settings: &BTreeMap<String, Vec<u8>>) -> Option<LogSizes> {
    let bytes = settings.get(REBUILD)?;
    Some(backup::read_sizes(&mut Decoder::new(bytes)).unwrap_or_default())
}

impl Replica {
    /// Returns how many events of an author the damaged database had; 0 unless a rebuild is in progress.
    pub(super) fn former_size(&self, author: ShortId) -> u64 {
        self.rebuild
            .as_ref()
            .and_then(|sizes| sizes.get(&author))
            .copied()
            .unwrap_or(0)
    }

    /// Returns whether an event was applied before the rebuild, so that the local settings already reflect it.
    pub(super) fn was_applied_before(&self, header: &Header) -> bool {
        header.seq < self.former_size(header.author.short())
    }

    /// Returns whether events of the damaged database are still missing.
    pub(super) fn lacks_former_events(&self) -> bool {
        self.rebuild.iter().flatten().any(|(author, size)| {
            let wanted = (*size).min(self.log_limit(*author));
            wanted > 0 && self.logs_of(*author).all(|log| log.size() < wanted)
        })
    }

    pub(super) fn end_rebuild(&mut self, pending: &mut Pending) {
        if self.rebuild.take().is_some() {
            pending.set_setting(REBUILD, None);
        }
    }
}

impl SyncEngine {
    /// Returns whether the database was replaced and members have yet to complete its ledger.
    #[must_use]
    pub const fn is_rebuilding(&self) -> bool {
        self.parts.merge.replica.rebuild.is_some()
    }

    /// Ends a rebuild with the events that are here, if they include this device's admission. Call it before [`Input::Start`].
    pub fn rebuild_without_peers(&mut self) {
        if self.is_rebuilding() && self.parts.merge.replica.my_role().is_some() {
            self.parts.merge.replica.end_rebuild(&mut self.pending);
            self.parts.joining.compare_now = true;
            self.pending.set_setting(COMPARE, Some(COMPARE_NOW.to_vec()));
        }
    }
}

/// Fills an empty store from a [`Backup`] and salvaged events. It never creates an event. Each returned batch must be applied
/// to the view before the next call.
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
        settings.insert(REBUILD, encoding::to_vec(|e| backup::write_sizes(e, &sizes)));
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
        engine.return_to_group(group);
        engine.parts.folder.phase = Phase::CatchingUp;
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

    /// Returns whether all events that are known to have existed were salvaged.
    #[must_use]
    pub fn is_complete(&self) -> bool {
        let replica = &self.engine.parts.merge.replica;
        replica.my_role().is_some() && !replica.lacks_former_events()
    }

    /// Returns the last batch. With `has_peers` the engine waits for a member, since the known log sizes may be outdated.
    pub fn finish(mut self, has_peers: bool, now: Now, view: &dyn StateView) -> Option<Batch> {
        if !has_peers {
            self.engine.rebuild_without_peers();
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
        engine.parts.handle_input(Input::Persisted(self.written), &mut cx);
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
