//! Configures a device's engine as the daemon does.

use std::time::Duration;

use p2p_sync_core::engine::merging::MergeRules;
use p2p_sync_core::engine::scrub::Timestamps;
use p2p_sync_core::engine::{EngineConfig, Fact, FolderMode, Input, OwnLogNotes, OwnLogSize, SyncEngine};
use p2p_sync_folder::journal::{JournalService, OwnLog};
use p2p_sync_folder::vfs::Root;
use p2p_sync_folder::volume::Volume;

use super::Device;
use crate::disk::Mount;
use crate::plan::Plan;
use crate::world::merging::POPULATE_TEXTS;

/// Deletions of one scan that are published without asking; folders are small here.
const DELETE_GUARD: usize = 2;
/// Shorter than the daemon's, so that the voters change while faults still happen.
const VOTER_PROBATION: Duration = Duration::from_secs(20);

/// The settings that a plan or a scenario chooses.
#[derive(Debug)]
pub struct Settings {
    /// The folder's mode.
    pub mode: FolderMode,
    /// Whether mass changes wait for the user's answer.
    pub guards_mass_changes: bool,
    /// The interval of scheduled scrubs.
    pub scrub_interval: Option<Duration>,
    pub(super) keeps_saves: bool,
    trust_lan: bool,
    automatic_locks: bool,
    merges_texts: bool,
}

impl Settings {
    pub(super) fn of(plan: &Plan) -> Self {
        Self {
            mode: FolderMode::default(),
            guards_mass_changes: true,
            scrub_interval: None,
            keeps_saves: plan.has_group_file(),
            trust_lan: plan.trust_lan,
            automatic_locks: plan.automatic_locks,
            merges_texts: plan.has_action(POPULATE_TEXTS),
        }
    }
}

impl Device {
    pub(super) fn config(&self, seed: [u8; 32], timestamps: Timestamps) -> EngineConfig {
        let (settings, keeps_modes) = (&self.settings, self.disk.habits().keeps_modes);
        EngineConfig {
            secret: self.secret,
            name: format!("device {}", self.index),
            seed,
            mode: settings.mode,
            trust_lan: settings.trust_lan,
            lan_pairing: true,
            recovery_key: None,
            delete_guard: Some(DELETE_GUARD),
            mass_guard: settings.guards_mass_changes.then_some(DELETE_GUARD),
            automatic_locks: settings.automatic_locks,
            checks_room: false,
            keeps_modes,
            enforces_locks: keeps_modes,
            voter_probation: Some(VOTER_PROBATION),
            timestamps: Some(timestamps),
            scrub_interval: settings.scrub_interval,
            merge_rules: MergeRules::new(settings.merges_texts),
            emulated_release: None,
        }
    }

    /// Returns a configuration for reading the store.
    pub(super) fn passive(&self) -> EngineConfig {
        EngineConfig::passive(self.secret, [0; 32], String::new())
    }

    /// Opens the folder for reading.
    pub(crate) fn root(&self) -> Result<Root, String> {
        let root = Mount::new(self.disk.clone())
            .folder()
            .map_err(|error| error.to_string())?;
        let volume = Volume {
            notes_changes: self.disk.habits().notes_changes,
            ..root.volume()
        };
        Ok(root.with_volume(volume))
    }

    fn tell(&self, engine: &mut SyncEngine, fact: Fact) {
        engine.handle(Input::Fact(fact), self.now(0), self.store.durable());
    }

    /// Makes the engine as the daemon does: if the journal knows of more own events than the store, the store is an old
    /// copy that was put back.
    pub(super) fn bound(&mut self, config: EngineConfig, journal: &JournalService) -> SyncEngine {
        let mut engine = SyncEngine::new(config.clone(), self.store.recover());
        let log = engine.own_log_name();
        self.own_notes = OwnLogNotes::new(log);
        let made = log.and_then(|log| journal.own_log(&OwnLog::from(log)).ok());
        let made = made.unwrap_or_default();
        if made.events <= engine.own_seq() {
            self.tell(&mut engine, Fact::OwnLog(OwnLogSize { events: 0, ..made }));
            return engine;
        }
        self.tell(&mut engine, Fact::OwnLog(made));
        let missing = engine.own_events_missing();
        let old = self.store.durable().clone();
        if missing > 0 {
            self.store.put_back(old);
        } else {
            self.store.put_back_alone(old);
        }
        engine = SyncEngine::new(config, self.store.recover());
        if missing > 0 {
            self.tell(&mut engine, Fact::OwnLog(made));
        }
        engine
    }
}
