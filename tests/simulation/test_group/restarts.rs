//! Ends an engine and starts it again from what is durable.

use p2p_sync_core::engine::{EngineConfig, Fact, Input, OwnLogSize, RecoveredInstall, SyncEngine};
use p2p_sync_core::ids::GroupId;
use p2p_sync_sim::store::MemoryStore;

use super::TestGroup;

impl TestGroup {
    pub(crate) fn restart(&mut self, index: usize) {
        self.restart_with(index, |_| {});
    }

    /// Restarts with another configuration for this run.
    pub(crate) fn restart_with(&mut self, index: usize, adjust: impl FnOnce(&mut EngineConfig)) {
        self.start_again(index, adjust, vec![], vec![]);
    }

    /// Like [`Self::restart_with`], and connects the device to its peers again.
    pub(crate) fn reconfigure(&mut self, index: usize, adjust: impl FnOnce(&mut EngineConfig)) {
        let mut peers = self.devices[index].engine.status().peers;
        peers.retain(|peer| peer.connected);
        self.restart_with(index, adjust);
        for other in (0..self.devices.len()).filter(|other| *other != index) {
            if peers.iter().any(|peer| peer.device == self.devices[other].id()) {
                self.connect(index, other);
            }
        }
        self.pass(10_000);
    }

    /// Restarts with installs that recovery found.
    pub(crate) fn restart_after(&mut self, index: usize, installs: Vec<RecoveredInstall>) {
        self.start_again(index, |_| {}, vec![], installs);
    }

    /// Restarts with a journal that knows the size of the own log.
    pub(crate) fn restart_expecting(&mut self, index: usize, own_log: OwnLogSize) {
        self.start_again(index, |_| {}, vec![Fact::OwnLog(own_log)], vec![]);
    }

    /// Restarts without the store: the key is there, and what the folder's journal says of the group.
    pub(crate) fn restart_without_store(&mut self, index: usize) {
        let device = &mut self.devices[index];
        let (group, own_log) = (device.group().expect("a group"), device.engine.own_log_size());
        device.store = MemoryStore::default();
        self.start_again(
            index,
            |_| {},
            vec![Fact::StoreLost(group), Fact::OwnLog(own_log)],
            vec![],
        );
    }

    /// Restarts in a folder that belonged to another group.
    pub(crate) fn restart_after_finding(&mut self, index: usize, group: GroupId) {
        self.start_again(index, |_| {}, vec![Fact::KeyLost(group)], vec![]);
    }

    fn start_again(
        &mut self,
        index: usize,
        adjust: impl FnOnce(&mut EngineConfig),
        facts: Vec<Fact>,
        installs: Vec<RecoveredInstall>,
    ) {
        for other in (0..self.devices.len()).filter(|other| *other != index) {
            self.disconnect(index, other);
        }
        let (now, device) = (self.now(), &mut self.devices[index]);
        let mut config = device.config.clone();
        adjust(&mut config);
        device.engine = SyncEngine::new(config, device.store.recover());
        for fact in facts {
            device
                .engine
                .handle(Input::Fact(fact), now, device.store.durable());
        }
        (device.announced, device.jobs) = Default::default();
        self.tell(index, Input::Start { installs });
    }
}
